//! The functions that follow each series by itself: `increase()`, and those under `fill(hold, …)`.
//!
//! These are the rules for the result of one bucket. [`super::follower`] finds what happens in each bucket.

use std::cmp::Ordering;

use influxql::ast::DataType;

use crate::error::QueryError;
use crate::expression::type_name;
use crate::expression::value::Value;

/// A function of the values that hold in a bucket, or of the changes of a meter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowedFunction {
    Mean,
    Integral { unit_ns: i64 },
    TimeHeld { unit_ns: i64 },
    Min,
    Max,
    Last,
    Increase,
}

impl FollowedFunction {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Mean => "mean",
            Self::Integral { .. } => "integral",
            Self::TimeHeld { .. } => "time_held",
            Self::Min => "min",
            Self::Max => "max",
            Self::Last => "last",
            Self::Increase => "increase",
        }
    }

    /// The type of the results for values of the type `input`.
    pub(super) fn result_type(self, input: Option<DataType>) -> Option<DataType> {
        match (self, input) {
            (Self::Mean | Self::Integral { .. } | Self::TimeHeld { .. }, _) => {
                Some(DataType::Float)
            }
            (Self::Increase, Some(DataType::Unsigned)) => Some(DataType::Integer),
            _ => input,
        }
    }

    /// Checks that the function accepts values of a type.
    pub(super) fn check_type(self, data_type: Option<DataType>) -> Result<(), QueryError> {
        let is_supported = match data_type {
            Some(DataType::String) => matches!(self, Self::TimeHeld { .. } | Self::Last),
            Some(DataType::Boolean) => matches!(
                self,
                Self::TimeHeld { .. } | Self::Last | Self::Min | Self::Max
            ),
            _ => true,
        };
        if is_supported {
            return Ok(());
        }

        Err(QueryError::Invalid(format!(
            "{}() needs numbers, but its field has the type {}",
            self.name(),
            type_name(data_type)
        )))
    }
}

/// A value of a series, and the time at which it was reported.
#[derive(Debug, Clone)]
pub(crate) struct SeriesPoint {
    pub time: i64,
    pub value: Value,
}

impl SeriesPoint {
    /// Returns true if `last()` prefers this point: it is later, or has the same time and a larger value.
    pub fn supersedes(&self, other: &Self) -> bool {
        let by_value = || compare(&self.value, &other.value);
        self.time.cmp(&other.time).then_with(by_value).is_gt()
    }
}

/// What one function has seen in one bucket. A new one stands for a bucket in which no value has met the condition.
#[derive(Debug)]
pub(super) enum BucketTotal {
    Weighted {
        /// The sum of each value times its nanoseconds.
        area: f64,
        nanos: f64,
        /// The value if it has never changed. Dividing the area would turn some means of 21.3 into 21.299999999999997.
        constant: Option<f64>,
    },
    Selected(Option<SeriesPoint>),
    FloatChange(f64),
    IntegerChange(i128),
    /// A change in the bucket may depend on an expired reading. The result is null, whatever else is added.
    Unknown,
}

impl BucketTotal {
    pub fn new(function: FollowedFunction, input: Option<DataType>) -> Self {
        match function {
            FollowedFunction::Mean
            | FollowedFunction::Integral { .. }
            | FollowedFunction::TimeHeld { .. } => Self::Weighted {
                area: 0.0,
                nanos: 0.0,
                constant: None,
            },
            FollowedFunction::Min | FollowedFunction::Max | FollowedFunction::Last => {
                Self::Selected(None)
            }
            FollowedFunction::Increase if input == Some(DataType::Float) => Self::FloatChange(0.0),
            FollowedFunction::Increase => Self::IntegerChange(0),
        }
    }

    /// Adds a value that meets the condition, and holds in the bucket for some time.
    pub fn add_held(&mut self, function: FollowedFunction, point: &SeriesPoint, held_ns: u64) {
        match self {
            Self::Weighted {
                area,
                nanos,
                constant,
            } => {
                // `time_held` also takes strings and booleans, which have no area.
                if let Value::Float(number) = point.value.cast(DataType::Float) {
                    let is_constant = *nanos == 0.0 || *constant == Some(number);
                    *constant = is_constant.then_some(number);
                    *area += number * held_ns as f64;
                }
                *nanos += held_ns as f64;
            }
            Self::Selected(selected) => {
                if selected
                    .as_ref()
                    .is_none_or(|other| beats(function, point, other))
                {
                    *selected = Some(point.clone());
                }
            }
            Self::FloatChange(_) | Self::IntegerChange(_) | Self::Unknown => {}
        }
    }

    /// Adds what a meter has counted between two readings.
    pub fn add_change(&mut self, change: MeterChange) -> Result<(), QueryError> {
        match (self, change) {
            (Self::FloatChange(sum), MeterChange::Float(change)) => *sum += change,
            (Self::IntegerChange(sum), MeterChange::Integer(change)) => *sum += change,
            (Self::Unknown, _) => {}
            _ => return Err(unplanned_type()),
        }
        Ok(())
    }

    /// The memory that a selected text occupies, in bytes.
    pub fn heap_bytes(&self) -> usize {
        match self {
            Self::Selected(Some(point)) => point.value.heap_bytes(),
            _ => 0,
        }
    }

    /// The result of the bucket, which may be null.
    pub fn into_value(self, function: FollowedFunction) -> Result<Value, QueryError> {
        Ok(match self {
            Self::Weighted {
                area,
                nanos,
                constant,
            } => match function {
                FollowedFunction::Integral { unit_ns } => Value::Float(area / unit_ns as f64),
                FollowedFunction::TimeHeld { unit_ns } => Value::Float(nanos / unit_ns as f64),
                _ if nanos == 0.0 => Value::Null,
                _ => Value::Float(constant.unwrap_or(area / nanos)),
            },
            Self::Selected(selected) => selected.map_or(Value::Null, |point| point.value),
            Self::Unknown => Value::Null,
            Self::FloatChange(sum) => Value::Float(sum),
            Self::IntegerChange(sum) => Value::Integer(i64::try_from(sum).map_err(|_| {
                QueryError::Invalid(
                    "the result of increase() is too large for an integer; add ::float to its field"
                        .to_owned(),
                )
            })?),
        })
    }
}

/// What a meter has counted between two readings.
#[derive(Debug, Clone, Copy)]
pub(super) enum MeterChange {
    Float(f64),
    Integer(i128),
}

impl From<f64> for MeterChange {
    fn from(change: f64) -> Self {
        Self::Float(change)
    }
}

impl From<i128> for MeterChange {
    fn from(change: i128) -> Self {
        Self::Integer(change)
    }
}

#[cold]
pub(super) fn unplanned_type() -> QueryError {
    QueryError::Internal("the readings of increase() do not have the planned type".to_owned())
}

/// Returns true if a selector prefers `point` to `other`.
fn beats(function: FollowedFunction, point: &SeriesPoint, other: &SeriesPoint) -> bool {
    let by_value = || compare(&point.value, &other.value);
    match function {
        FollowedFunction::Min => by_value().is_lt(),
        FollowedFunction::Max => by_value().is_gt(),
        _ => point.supersedes(other),
    }
}

/// Orders two values of one column.
fn compare(a: &Value, b: &Value) -> Ordering {
    match (a, b) {
        (Value::Float(a), Value::Float(b)) => a.total_cmp(b),
        (Value::Integer(a), Value::Integer(b)) => a.cmp(b),
        (Value::Unsigned(a), Value::Unsigned(b)) => a.cmp(b),
        (Value::String(a), Value::String(b)) => a.cmp(b),
        (Value::Boolean(a), Value::Boolean(b)) => a.cmp(b),
        _ => Ordering::Equal,
    }
}
