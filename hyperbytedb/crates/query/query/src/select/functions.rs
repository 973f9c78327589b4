//! Translates the calls of a select list to evaluation steps.

use influxql::Interval;
use influxql::ast::{DataType, Expr, Fill, FillNumber};
use points::calendar::SECOND_NS;

use super::call::{CallNode, LeafCall};
use super::source::ColumnRequest;
use crate::aggregate::{FollowedFunction, ReduceFunction};
use crate::distinct::DistinctList;
use crate::error::QueryError;
use crate::expression::{call_type, expression_type};
use crate::scan::{Percent, TimeSpan};
use crate::transform::{AverageFunction, Transform, Warmup};
use crate::window::TimeBuckets;

/// Builds the evaluation steps for the calls of one statement.
pub struct CallBuilder {
    pub leaves: DistinctList<LeafCall>,
    /// The auxiliary columns that partition the values of `top(f, tag, n)`.
    pub partition_indices: Vec<usize>,
    /// True if the only call is a selector, which returns the time of its point.
    pub is_lone_selector: bool,
    /// True under `fill(hold, …)`.
    pub holds_values: bool,
    /// True if the rows of each group arrive in the order of their times.
    pub has_ordered_rows: bool,
    pub fill: Fill,
    pub timezone: Option<time_zones::Zone>,
    pub interval: Option<Interval>,
    pub ascending: bool,
}

fn invalid(message: String) -> QueryError {
    QueryError::Invalid(message)
}

fn integer_arg(args: &[Expr], index: usize) -> Option<i64> {
    match args.get(index) {
        Some(Expr::Integer(v)) => Some(*v),
        _ => None,
    }
}

fn count_arg(args: &[Expr], index: usize) -> usize {
    integer_arg(args, index)
        .and_then(|v| usize::try_from(v).ok())
        .unwrap_or(0)
}

/// The duration that follows a function's field, in nanoseconds.
fn unit_arg(args: &[Expr]) -> Option<i64> {
    match args.get(1) {
        Some(Expr::Duration(unit)) => Some(*unit),
        _ => None,
    }
}

fn argument_type(expr: &Expr) -> Result<Option<DataType>, QueryError> {
    expression_type(expr, &|_, cast| cast)
}

impl CallBuilder {
    fn buckets(&self, time: TimeSpan) -> TimeBuckets {
        let interval = self.interval;
        TimeBuckets {
            every: interval.map_or(0, |i| i.every),
            offset: interval.map_or(0, |i| i.offset),
            months: interval.map_or(0, |i| i.months),
            timezone: self.timezone,
            time,
            ascending: self.ascending,
        }
    }

    fn build_leaf(
        &mut self,
        function: ReduceFunction,
        input: &Expr,
        time: TimeSpan,
    ) -> Result<CallNode, QueryError> {
        let Expr::VarRef { name, cast } = input else {
            return Err(invalid(format!("invalid expression type: {input}")));
        };
        function.check_type(*cast)?;
        let leaf = LeafCall {
            function,
            input: ColumnRequest {
                name: name.clone(),
                data_type: *cast,
                hidden: false,
            },
            buckets: self.buckets(time),
        };
        Ok(CallNode::Leaf(self.leaves.insert(leaf)))
    }

    /// Builds the steps of a call over the rows in a time range.
    ///
    /// # Errors
    /// [`QueryError::Invalid`] for unknown functions and for functions that do not accept the type of their argument.
    pub fn build_call(&mut self, expr: &Expr, time: TimeSpan) -> Result<CallNode, QueryError> {
        let Expr::Call { name, args } = expr else {
            return self.build_leaf(ReduceFunction::Rows, expr, time);
        };
        let Some(first) = args.first() else {
            return Err(invalid(format!("undefined function {name}()")));
        };

        match name.as_str() {
            "distinct" => {
                let input = self.build_leaf(ReduceFunction::Distinct, first, time)?;
                Ok(self.wrap_in_buckets(input, None, time))
            }
            "sample" => self.build_leaf(ReduceFunction::Sample(count_arg(args, 1)), first, time),
            "top" | "bottom" => {
                let function = self.top_function(name == "bottom", args);
                self.build_leaf(function, first, time)
            }
            "count" => {
                let input = match first {
                    Expr::Call { name, args } if name == "distinct" && args.len() == 1 => {
                        self.build_leaf(ReduceFunction::CountDistinct, &args[0], time)?
                    }
                    Expr::Call { .. } => CallNode::Count {
                        input: Box::new(self.build_call(first, time)?),
                        buckets: self.buckets(time),
                    },
                    _ => self.build_leaf(ReduceFunction::Count, first, time)?,
                };
                let fill = match self.fill {
                    Fill::Null => Fill::Number(FillNumber::Integer(0)),
                    other => other,
                };
                Ok(self.wrap_aggregate(input, fill, time))
            }
            // InfluxDB estimates this number from a sketch, which is the only use of `sum_hll()`.
            "count_hll" => {
                let Expr::Call { args, .. } = first else {
                    return Err(invalid(format!("undefined function {name}()")));
                };
                let field = args.first().unwrap_or(first);
                let input = self.build_leaf(ReduceFunction::CountDistinct, field, time)?;
                Ok(self.wrap_aggregate(input, self.fill, time))
            }
            _ => match self.reduce_function(name, args) {
                Some(function) => {
                    let input = self.build_leaf(function, first, time)?;
                    Ok(self.wrap_aggregate(input, self.fill, time))
                }
                None => self.build_transform(name, args, time),
            },
        }
    }

    /// The aggregate or selector with one result for each bucket that a call stands for, if any.
    fn reduce_function(&self, name: &str, args: &[Expr]) -> Option<ReduceFunction> {
        if self.holds_values || name == "increase" {
            parse_followed(name, args).map(ReduceFunction::Followed)
        } else {
            parse_aggregate(name, args)
        }
    }

    /// Wraps the input in a bucket step. Without `GROUP BY time`, a lone selector is left unwrapped, so that it keeps
    /// the time of its point.
    fn wrap_aggregate(&self, input: CallNode, fill: Fill, time: TimeSpan) -> CallNode {
        if self.is_lone_selector && self.interval.is_none() {
            return input;
        }
        let fill = (self.interval.is_some() && fill != Fill::None).then_some(fill);
        self.wrap_in_buckets(input, fill, time)
    }

    fn wrap_in_buckets(&self, input: CallNode, fill: Option<Fill>, time: TimeSpan) -> CallNode {
        CallNode::Bucket {
            input: Box::new(input),
            fill,
            buckets: self.buckets(time),
        }
    }

    fn top_function(&self, bottom: bool, args: &[Expr]) -> ReduceFunction {
        ReduceFunction::Top {
            n: count_arg(args, args.len() - 1),
            bottom,
            by_columns: (args.len() > 2).then(|| self.partition_indices.clone()),
        }
    }

    fn build_transform(
        &mut self,
        name: &str,
        args: &[Expr],
        time: TimeSpan,
    ) -> Result<CallNode, QueryError> {
        let every = self.interval.map(|interval| interval.every);
        let unit = unit_arg(args);

        let transform = match name {
            "derivative" | "non_negative_derivative" => Transform::Derivative {
                unit,
                non_negative: name.starts_with("non_"),
            },
            "difference" | "non_negative_difference" => Transform::Difference {
                non_negative: name.starts_with("non_"),
            },
            "moving_average" => Transform::MovingAverage(count_arg(args, 1)),
            "elapsed" => Transform::Elapsed {
                unit: unit.unwrap_or(1),
            },
            "cumulative_sum" => Transform::CumulativeSum,
            "integral" => Transform::Integral {
                unit: unit.unwrap_or(SECOND_NS),
            },
            "holt_winters" | "holt_winters_with_fit"
                if self.interval.is_some_and(|interval| interval.months > 0) =>
            {
                return Err(invalid(format!(
                    "{name}() needs buckets of the same length"
                )));
            }
            "holt_winters" | "holt_winters_with_fit" => Transform::HoltWinters {
                horizon: count_arg(args, 1),
                season: count_arg(args, 2),
                fit: name.ends_with("_fit"),
                every: every.unwrap_or(0),
            },
            _ => Transform::Average(parse_average(name, args)?),
        };

        let input_time = match self.interval {
            Some(_) if transform.needs_previous_bucket() => {
                self.buckets(time).with_previous_bucket()
            }
            _ => time,
        };

        let argument = &args[0];
        transform.check_type(argument_type(argument)?)?;
        if let Transform::Integral { unit } = transform
            && self.has_ordered_rows
            && matches!(argument, Expr::VarRef { .. })
        {
            return self.build_leaf(ReduceFunction::Integral { unit }, argument, time);
        }

        let input = self.build_call(argument, input_time)?;
        Ok(CallNode::Transform {
            input: Box::new(input),
            transform,
            buckets: self.buckets(time),
            kept_times: None,
        })
    }
}

fn parse_aggregate(name: &str, args: &[Expr]) -> Option<ReduceFunction> {
    Some(match name {
        "sum" => ReduceFunction::Sum,
        "mean" => ReduceFunction::Mean,
        "min" => ReduceFunction::Min,
        "max" => ReduceFunction::Max,
        "first" => ReduceFunction::First,
        "last" => ReduceFunction::Last,
        "spread" => ReduceFunction::Spread,
        "median" => ReduceFunction::Median,
        "mode" => ReduceFunction::Mode,
        "stddev" => ReduceFunction::Stddev,
        "percentile" => ReduceFunction::Percentile(Percent::new(match args.get(1) {
            Some(Expr::Integer(v)) => *v as f64,
            Some(Expr::Number(v)) => *v,
            _ => return None,
        })),
        _ => return None,
    })
}

fn parse_followed(name: &str, args: &[Expr]) -> Option<FollowedFunction> {
    let unit_ns = unit_arg(args).unwrap_or(SECOND_NS);
    Some(match name {
        "mean" => FollowedFunction::Mean,
        "integral" => FollowedFunction::Integral { unit_ns },
        "time_held" => FollowedFunction::TimeHeld { unit_ns },
        "min" => FollowedFunction::Min,
        "max" => FollowedFunction::Max,
        "last" => FollowedFunction::Last,
        "increase" => FollowedFunction::Increase,
        _ => return None,
    })
}

fn parse_average(name: &str, args: &[Expr]) -> Result<AverageFunction, QueryError> {
    let kind = AverageFunction::parse_kind(name)
        .ok_or_else(|| invalid(format!("undefined function {name}()")))?;
    let is_chande = name == "chande_momentum_oscillator";
    let warmup = match args.get(3) {
        Some(Expr::String(text)) if text == "simple" => Warmup::Simple,
        Some(Expr::String(text)) if text == "none" => Warmup::None,
        None if is_chande => Warmup::None,
        _ => Warmup::Exponential,
    };
    Ok(AverageFunction {
        kind,
        period: count_arg(args, 1),
        hold_period: integer_arg(args, 2).and_then(|hold| usize::try_from(hold).ok()),
        warmup,
    })
}

/// Returns true if a call selects points instead of computing a value.
#[must_use]
pub fn is_selector(call: &Expr) -> bool {
    matches!(
        call,
        Expr::Call { name, .. } if matches!(
            name.as_str(),
            "first" | "last" | "min" | "max" | "percentile" | "sample" | "top" | "bottom"
        )
    )
}

/// The type of a call's values.
pub fn result_type(call: &Expr) -> Result<Option<DataType>, QueryError> {
    match call {
        Expr::Call { name, args } => {
            let args = args
                .iter()
                .map(argument_type)
                .collect::<Result<Vec<_>, _>>()?;
            call_type(name, &args)
        }
        other => argument_type(other),
    }
}
