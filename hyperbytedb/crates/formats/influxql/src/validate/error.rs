//! Validation errors of `SELECT` statements.

use crate::time_range::ConditionError;

/// The reason why a `SELECT` is invalid. `Display` prints InfluxDB's message, if it has one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ValidateError {
    #[error(transparent)]
    Condition(#[from] ConditionError),
    #[error("invalid function call in condition: {0}")]
    CallInCondition(String),
    #[error("invalid number of arguments for {function}, expected {expected}, got {actual}")]
    ArgumentCount {
        function: String,
        expected: String,
        actual: usize,
    },
    #[error("undefined function {0}()")]
    UndefinedFunction(String),
    #[error("expected field argument in {0}()")]
    FieldExpected(String),
    #[error("unsupported expression with wildcard: {0}()")]
    Wildcard(String),
    #[error("unsupported expression with regex field: {0}()")]
    Regex(String),
    #[error("{0} aggregate requires a GROUP BY interval")]
    IntervalRequired(String),
    #[error("aggregate function required inside the call to {0}")]
    AggregateRequired(String),
    #[error("duration argument must be positive, got {0}")]
    NonPositiveDuration(String),
    #[error("selector function {0}() cannot be combined with other functions")]
    SelectorCombined(String),
    #[error("transformations are nested more than {0} levels deep; move some into a subquery")]
    NestedTooDeeply(usize),
    #[error("fill(hold) cannot be used with {function}() of a field; {remedy}")]
    FunctionWithHold {
        function: String,
        remedy: &'static str,
    },
    /// A statement that follows its series has a part that rules this out. `obstacle` ends with the remedy.
    #[error("{feature} cannot be used with {obstacle}")]
    Unsupported {
        feature: &'static str,
        obstacle: &'static str,
    },
    #[error(
        "{feature} cannot use {name:?}, because its subquery drops that name; select a field in the subquery, or add a \
         tag to its GROUP BY"
    )]
    DroppedName { feature: &'static str, name: String },
    /// A continuous query follows series, and has a part that could make it store wrong totals. `obstacle` ends with the
    /// remedy.
    #[error("a continuous query with {feature} cannot have {obstacle}")]
    UnsupportedInContinuousQuery {
        feature: &'static str,
        obstacle: String,
    },
    /// An argument has the wrong kind or size.
    #[error("{0}")]
    Argument(String),
    /// A `GROUP BY` term is not allowed.
    #[error("{0}")]
    Dimension(&'static str),
    /// Two clauses are incompatible.
    #[error("{0}")]
    Statement(&'static str),
}
