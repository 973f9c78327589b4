//! Turns a syntax tree into the operations that the evaluator runs. Whatever is not supported is refused here, before
//! anything is read. Each operation gets its times, which subqueries, `offset` and `@` have moved.

mod calls;

use std::time::{Duration, UNIX_EPOCH};

use promql_parser::parser::value::ValueType;
use promql_parser::parser::{
    AggregateExpr, AtModifier, BinaryExpr, Expr, LabelModifier, Offset, VectorMatchCardinality,
    VectorSelector,
};

use crate::accumulators::Reduction;
use crate::binary::{Join, Operator, SetOperation, SetOperator};
use crate::functions::{Relabeling, ValueFunction};
use crate::labels::Grouping;
use crate::patterns::PatternBudget;
use crate::series::Steps;
use crate::windows::{WindowFunction, Windows};
use crate::{Error, Labels, NAME_LABEL, Result, Selector, syntax};

/// The evaluator recurses.
const MAX_DEPTH: usize = 200;
/// The step of a subquery that names none, as in Prometheus' default configuration.
const DEFAULT_SUBQUERY_STEP_MS: i64 = 60_000;
/// About 300 years, which is a little more than stored times span on either side of 1970. No sum of such times overflows.
const MAX_TIME_MS: i64 = 10_000_000_000_000;

/// When a query is evaluated.
#[derive(Debug, Clone, Copy)]
pub struct Schedule {
    pub steps: Steps,
    /// The time for `@ end()`. It may lie after the last step.
    pub end: i64,
    pub is_instant: bool,
    /// For how long a sample is the value of its series.
    pub lookback_ms: i64,
}

/// An expression with a number for each step.
#[derive(Debug)]
pub(crate) enum Scalar {
    Number(f64),
    Time,
    Binary(Operator, Box<[Scalar; 2]>),
    /// The value of the only series.
    Only(Vector),
}

/// Where the samples in windows come from.
#[derive(Debug)]
pub(crate) enum Source {
    Stored {
        /// An index into [`Plan::selectors`].
        selector: usize,
        has_one_name: bool,
    },
    Subquery(Vector),
}

#[derive(Debug)]
pub(crate) struct Matrix {
    pub source: Source,
    pub windows: Windows,
}

/// An expression with series.
#[derive(Debug)]
pub(crate) struct Vector {
    pub operation: Box<Operation>,
    pub steps: Steps,
    /// True if its series certainly differ in more than the name of their metric.
    pub has_one_name: bool,
}

#[derive(Debug)]
pub(crate) enum Operation {
    Window {
        function: WindowFunction,
        matrix: Matrix,
        parameter: Option<Scalar>,
    },
    Map {
        function: ValueFunction,
        input: Vector,
        parameters: Vec<Scalar>,
    },
    WithScalar {
        operator: Operator,
        input: Vector,
        scalar: Scalar,
        is_scalar_left: bool,
    },
    /// Replaces each value by the time of its step.
    StepTime(Vector),
    Relabel(Relabeling, Vector),
    Join(Join),
    Set(SetOperation),
    Aggregate {
        aggregator: Aggregator,
        input: Vector,
        grouping: Grouping,
    },
    HistogramQuantile(Scalar, Vector),
    HistogramFraction([Scalar; 2], Vector),
    Absent(Labels, Vector),
    /// Sorts by the value at the first step, times this sign, from the highest.
    Sort(f64, Vector),
    FromScalar(Scalar),
    Empty,
}

#[derive(Debug)]
pub(crate) enum Aggregator {
    Reduce(Reduction, Option<Scalar>),
    /// `topk` has the sign 1, and `bottomk` -1.
    Rank(f64, Scalar),
    CountValues(String),
}

#[derive(Debug)]
pub(crate) enum Root {
    Text(String),
    Scalar(Scalar),
    Vector(Vector),
    Matrix(Matrix),
}

/// A query that is ready to be evaluated.
#[derive(Debug)]
pub struct Plan {
    pub(crate) root: Root,
    pub(crate) schedule: Schedule,
    pub(crate) warnings: Vec<String>,
    pub(crate) infos: Vec<String>,
    selectors: Vec<Selector>,
}

impl Plan {
    /// # Errors
    /// When the expression is invalid or not supported.
    pub fn new(text: &str, schedule: Schedule) -> Result<Self> {
        let steps = schedule.steps;
        for time in [steps.start, schedule.end, schedule.lookback_ms] {
            check_time(time.into())?;
        }

        let expr = syntax::parse(text)?;
        let mut planner = Planner {
            schedule,
            depth: 0,
            selectors: Vec::new(),
            patterns: PatternBudget::default(),
            warnings: Vec::new(),
            infos: Vec::new(),
        };
        let root = match expr.value_type() {
            ValueType::Scalar => Root::Scalar(planner.scalar(&expr, steps)?),
            ValueType::Vector => Root::Vector(planner.vector(&expr, steps)?),
            ValueType::Matrix if schedule.is_instant => Root::Matrix(planner.matrix(&expr, steps)?),
            ValueType::String if schedule.is_instant => Root::Text(text_argument(&expr)?),
            other => {
                return Err(Error::Invalid(format!(
                    "invalid expression type \"{other}\" for range query, must be Scalar or instant Vector"
                )));
            }
        };

        Ok(Self {
            root,
            schedule,
            warnings: planner.warnings,
            infos: planner.infos,
            selectors: planner.selectors,
        })
    }

    /// Everything that the evaluation will select.
    #[must_use]
    pub fn selectors(&self) -> &[Selector] {
        &self.selectors
    }
}

fn check_time(milliseconds: i128) -> Result<i64> {
    let time = i64::try_from(milliseconds).ok();
    time.filter(|time| (-MAX_TIME_MS..=MAX_TIME_MS).contains(time))
        .ok_or_else(|| Error::Invalid("a time or a duration exceeds 300 years".to_string()))
}

fn duration_ms(duration: Duration) -> Result<i64> {
    check_time(duration.as_millis().cast_signed())
}

fn without_parentheses(mut expr: &Expr) -> &Expr {
    while let Expr::Paren(inner) = expr {
        expr = &inner.expr;
    }
    expr
}

fn wrong_type(expected: &str, expr: &Expr) -> Error {
    Error::Invalid(format!(
        "parse error: expected type {expected}, got {}",
        expr.value_type()
    ))
}

fn text_argument(expr: &Expr) -> Result<String> {
    match without_parentheses(expr) {
        Expr::StringLiteral(literal) => Ok(literal.val.clone()),
        other => Err(wrong_type("string", other)),
    }
}

fn label_argument(expr: &Expr) -> Result<String> {
    let name = text_argument(expr)?;
    if name.is_empty() {
        return Err(Error::Execution("invalid label name \"\"".to_string()));
    }
    Ok(name)
}

fn grouping(modifier: &LabelModifier) -> Grouping {
    match modifier {
        LabelModifier::Include(names) => Grouping::Only(names.labels.clone()),
        LabelModifier::Exclude(names) => Grouping::Except(names.labels.clone()),
    }
}

impl Vector {
    fn new(operation: Operation, steps: Steps, has_one_name: bool) -> Self {
        Self {
            operation: Box::new(operation),
            steps,
            has_one_name,
        }
    }

    /// An operation on this vector that leaves its labels alone.
    fn then(self, operation: impl FnOnce(Self) -> Operation) -> Self {
        let (steps, has_one_name) = (self.steps, self.has_one_name);
        Self::new(operation(self), steps, has_one_name)
    }

    fn without_name(self) -> Self {
        let steps = self.steps;
        Self::new(Operation::Relabel(Relabeling::DropName, self), steps, true)
    }

    fn from_windows(
        function: WindowFunction,
        matrix: Matrix,
        parameter: Option<Scalar>,
        steps: Steps,
    ) -> Self {
        let has_one_name = match &matrix.source {
            Source::Stored { has_one_name, .. } => *has_one_name,
            Source::Subquery(inner) => inner.has_one_name,
        };
        let operation = Operation::Window {
            function,
            matrix,
            parameter,
        };
        Self::new(operation, steps, has_one_name)
    }
}

struct Planner {
    schedule: Schedule,
    depth: usize,
    selectors: Vec<Selector>,
    patterns: PatternBudget,
    warnings: Vec<String>,
    infos: Vec<String>,
}

impl Planner {
    fn nested<T>(&mut self, plan: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == MAX_DEPTH {
            return Err(Error::Invalid(format!(
                "the expression is nested more than {MAX_DEPTH} levels deep; put parts of a long chain in parentheses"
            )));
        }

        self.depth += 1;
        let planned = plan(self);
        self.depth -= 1;
        planned
    }

    fn scalar(&mut self, expr: &Expr, steps: Steps) -> Result<Scalar> {
        self.nested(|planner| match without_parentheses(expr) {
            Expr::NumberLiteral(literal) => Ok(Scalar::Number(literal.val)),
            Expr::Unary(unary) => {
                let operands = [Scalar::Number(-1.0), planner.scalar(&unary.expr, steps)?];
                let multiply = Operator::Arithmetic(|a, b| a * b);
                Ok(Scalar::Binary(multiply, Box::new(operands)))
            }
            Expr::Binary(binary) => {
                let left = planner.scalar(&binary.lhs, steps)?;
                let right = planner.scalar(&binary.rhs, steps)?;
                Ok(Scalar::Binary(operator(binary)?, Box::new([left, right])))
            }
            Expr::Call(call) => planner.scalar_call(call, steps),
            other => Err(wrong_type("scalar", other)),
        })
    }

    fn vector(&mut self, expr: &Expr, steps: Steps) -> Result<Vector> {
        self.nested(|planner| match without_parentheses(expr) {
            Expr::VectorSelector(selector) => planner.latest(WindowFunction::Last, selector, steps),
            Expr::Unary(unary) => {
                let negated = planner
                    .vector(&unary.expr, steps)?
                    .then(|input| Operation::Map {
                        function: |value, _| Some(-value),
                        input,
                        parameters: Vec::new(),
                    });
                Ok(negated.without_name())
            }
            Expr::Binary(binary) => planner.binary(binary, steps),
            Expr::Aggregate(aggregate) => planner.aggregate(aggregate, steps),
            Expr::Call(call) => planner.vector_call(call, steps),
            other => Err(wrong_type("instant vector", other)),
        })
    }

    /// A function of the latest sample at each step.
    fn latest(
        &mut self,
        function: WindowFunction,
        selector: &VectorSelector,
        steps: Steps,
    ) -> Result<Vector> {
        let matrix = self.stored(selector, self.schedule.lookback_ms, true, steps)?;
        Ok(Vector::from_windows(function, matrix, None, steps))
    }

    fn stored(
        &mut self,
        selector: &VectorSelector,
        length: i64,
        keeps_markers: bool,
        steps: Steps,
    ) -> Result<Matrix> {
        let matchers = syntax::matchers(selector, &mut self.patterns)?;
        let ends = self.shifted(steps, selector.at.as_ref(), selector.offset.as_ref())?;
        let windows = Windows { ends, length };

        let source = Source::Stored {
            selector: self.selectors.len(),
            has_one_name: matchers
                .iter()
                .any(|matcher| matcher.requires(NAME_LABEL).is_some()),
        };
        self.selectors.push(Selector {
            matchers,
            time: windows.span(),
            step_count: ends.count,
            keeps_markers,
        });
        Ok(Matrix { source, windows })
    }

    fn matrix(&mut self, expr: &Expr, steps: Steps) -> Result<Matrix> {
        let subquery = match without_parentheses(expr) {
            Expr::MatrixSelector(selector) => {
                return self.stored(&selector.vs, duration_ms(selector.range)?, false, steps);
            }
            Expr::Subquery(subquery) => subquery,
            other => return Err(wrong_type("range vector", other)),
        };

        let windows = Windows {
            ends: self.shifted(steps, subquery.at.as_ref(), subquery.offset.as_ref())?,
            length: duration_ms(subquery.range)?,
        };
        let step = subquery.step.map(duration_ms).transpose()?;
        let interval = step
            .filter(|step| *step > 0)
            .unwrap_or(DEFAULT_SUBQUERY_STEP_MS);

        // The steps are multiples of their interval, so that they do not depend on the outer query.
        let (first, last) = windows.span().into_inner();
        let start = first + (-first).rem_euclid(interval);
        let count = ((last - start).div_euclid(interval) + 1).max(0) as usize;
        let inner = Steps {
            start,
            interval,
            count,
        };
        let source = Source::Subquery(self.vector(&subquery.expr, inner)?);
        Ok(Matrix { source, windows })
    }

    fn shifted(
        &self,
        steps: Steps,
        at: Option<&AtModifier>,
        offset: Option<&Offset>,
    ) -> Result<Steps> {
        let offset_ms = match offset {
            None => 0,
            Some(Offset::Pos(duration)) => duration_ms(*duration)?,
            Some(Offset::Neg(duration)) => -duration_ms(*duration)?,
        };
        let pinned = match at {
            None => None,
            Some(AtModifier::Start) => Some(self.schedule.steps.start),
            Some(AtModifier::End) => Some(self.schedule.end),
            Some(AtModifier::At(time)) => Some(match time.duration_since(UNIX_EPOCH) {
                Ok(after) => duration_ms(after)?,
                Err(before) => -duration_ms(before.duration())?,
            }),
        };

        Ok(Steps {
            start: pinned.unwrap_or(steps.start) - offset_ms,
            interval: if pinned.is_some() { 0 } else { steps.interval },
            count: steps.count,
        })
    }

    fn binary(&mut self, binary: &BinaryExpr, steps: Steps) -> Result<Vector> {
        let is_scalar = |expr: &Expr| expr.value_type() == ValueType::Scalar;
        let (vector, scalar, is_scalar_left) = match (&*binary.lhs, &*binary.rhs) {
            (left, right) if is_scalar(right) => (left, right, false),
            (left, right) if is_scalar(left) => (right, left, true),
            _ => return self.matched(binary, steps),
        };

        let operator = operator(binary)?;
        let scalar = self.scalar(scalar, steps)?;
        let result = self
            .vector(vector, steps)?
            .then(|input| Operation::WithScalar {
                operator,
                input,
                scalar,
                is_scalar_left,
            });
        Ok(if operator.keeps_name() {
            result
        } else {
            result.without_name()
        })
    }

    /// An operator between two vectors.
    fn matched(&mut self, binary: &BinaryExpr, steps: Steps) -> Result<Vector> {
        let left = self.vector(&binary.lhs, steps)?;
        let right = self.vector(&binary.rhs, steps)?;
        let modifier = binary.modifier.as_ref();
        let matching = modifier
            .and_then(|modifier| modifier.matching.as_ref())
            .map_or(Grouping::Except(Vec::new()), grouping);

        let set_operator = match binary.op.to_string().as_str() {
            "and" => Some(SetOperator::And),
            "or" => Some(SetOperator::Or),
            "unless" => Some(SetOperator::Unless),
            _ => None,
        };
        if let Some(operator) = set_operator {
            let has_one_name = left.has_one_name && operator != SetOperator::Or;
            let set = SetOperation {
                operator,
                left,
                right,
                matching,
            };
            return Ok(Vector::new(Operation::Set(set), steps, has_one_name));
        }

        let cardinality = modifier.map(|modifier| &modifier.card);
        let is_swapped = matches!(cardinality, Some(VectorMatchCardinality::OneToMany(_)));
        let (many, one) = if is_swapped {
            (right, left)
        } else {
            (left, right)
        };
        let included = cardinality
            .and_then(VectorMatchCardinality::labels)
            .map(|names| names.labels.clone());
        let operator = operator(binary)?;

        let takes_name = included.iter().flatten().any(|name| name == NAME_LABEL);
        let has_one_name = !takes_name && (many.has_one_name || !operator.keeps_name());
        let join = Join {
            operator,
            many,
            one,
            is_swapped,
            matching,
            included,
        };
        Ok(Vector::new(Operation::Join(join), steps, has_one_name))
    }

    fn aggregate(&mut self, aggregate: &AggregateExpr, steps: Steps) -> Result<Vector> {
        let name = aggregate.op.to_string();
        let parameter = aggregate.param.as_deref();
        let aggregator = match (name.as_str(), parameter, Reduction::from_name(&name)) {
            ("topk", Some(count), _) => Aggregator::Rank(1.0, self.scalar(count, steps)?),
            ("bottomk", Some(count), _) => Aggregator::Rank(-1.0, self.scalar(count, steps)?),
            ("count_values", Some(label), _) => Aggregator::CountValues(label_argument(label)?),
            (_, _, Some(reduction)) => {
                let parameter = parameter.map(|expr| self.scalar(expr, steps)).transpose()?;
                Aggregator::Reduce(reduction, parameter)
            }
            _ => return Err(Error::Unsupported(format!("the aggregation {name}"))),
        };

        let input = self.vector(&aggregate.expr, steps)?;
        let grouping = aggregate
            .modifier
            .as_ref()
            .map_or(Grouping::Only(Vec::new()), grouping);
        let has_one_name = match (&aggregator, &grouping) {
            (Aggregator::CountValues(label), _) if label == NAME_LABEL => false,
            (Aggregator::Rank(..), _) => input.has_one_name,
            (_, Grouping::Only(names)) => {
                input.has_one_name || names.iter().all(|name| name != NAME_LABEL)
            }
            (_, Grouping::Except(_)) => true,
        };

        let operation = Operation::Aggregate {
            aggregator,
            input,
            grouping,
        };
        Ok(Vector::new(operation, steps, has_one_name))
    }
}

fn operator(binary: &BinaryExpr) -> Result<Operator> {
    let fills = binary
        .modifier
        .as_ref()
        .map(|modifier| &modifier.fill_values);
    if fills.is_some_and(|fills| fills.lhs.is_some() || fills.rhs.is_some()) {
        return Err(Error::Unsupported("the modifier fill".to_string()));
    }

    let symbol = binary.op.to_string();
    Operator::from_symbol(&symbol, binary.return_bool())
        .ok_or_else(|| Error::Unsupported(format!("the operator {symbol} in this place")))
}
