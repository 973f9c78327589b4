//! Checks aggregates, selectors and transformations.

use super::argument::{
    arg_count_error, argument_error, check_arg_count, check_arg_count_between, check_hold_period,
    check_period, check_unit, check_warmup,
};
use super::field::ExprContext;
use super::{Result, SelectValidator, ValidateError};
use crate::ast::Expr;

/// How the aggregate inside a transformation is checked.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InnerAggregateRule {
    /// A `distinct` inside the transformation is exempt from the ban on combining it with other functions.
    DistinctAllowed,
    Plain,
}

impl SelectValidator {
    pub(super) fn check_call(
        &mut self,
        name: &str,
        args: &[Expr],
        context: &mut ExprContext,
    ) -> Result<()> {
        match name {
            "percentile" => self.check_percentile(args, *context),
            "sample" => self.check_sample(args, *context),
            "distinct" => self.check_distinct(args, false),
            "top" | "bottom" => self.check_top_bottom(name, args),
            "derivative" | "non_negative_derivative" | "elapsed" => {
                check_arg_count_between(name, args, 1, 2)?;
                check_unit(args.get(1), |unit| {
                    format!(
                        "second argument to {name} must be a duration, got {}",
                        unit.kind()
                    )
                })?;
                self.check_transformation(name, args, InnerAggregateRule::DistinctAllowed, context)
            }
            "difference" | "non_negative_difference" | "cumulative_sum" => {
                check_arg_count(name, args, 1)?;
                self.check_transformation(name, args, InnerAggregateRule::DistinctAllowed, context)
            }
            "moving_average" => {
                check_arg_count(name, args, 2)?;
                check_window(&args[1])?;
                self.check_transformation(name, args, InnerAggregateRule::DistinctAllowed, context)
            }
            "exponential_moving_average"
            | "double_exponential_moving_average"
            | "triple_exponential_moving_average"
            | "relative_strength_index"
            | "triple_exponential_derivative" => {
                check_arg_count_between(name, args, 2, 4)?;
                check_period(name, &args[1])?;
                let min = i64::from(name == "triple_exponential_derivative");
                check_hold_period(name, args.get(2), min)?;
                check_warmup(name, args.get(3), &["exponential", "simple"])?;
                self.check_transformation(name, args, InnerAggregateRule::Plain, context)
            }
            "kaufmans_efficiency_ratio" | "kaufmans_adaptive_moving_average" => {
                check_arg_count_between(name, args, 2, 3)?;
                check_period(name, &args[1])?;
                check_hold_period(name, args.get(2), 0)?;
                self.check_transformation(name, args, InnerAggregateRule::Plain, context)
            }
            "chande_momentum_oscillator" => {
                check_arg_count_between(name, args, 2, 4)?;
                check_period(name, &args[1])?;
                check_hold_period(name, args.get(2), 0)?;
                check_warmup(name, args.get(3), &["none", "exponential", "simple"])?;
                self.check_transformation(name, args, InnerAggregateRule::Plain, context)
            }
            "integral" | "time_held" => {
                check_arg_count_between(name, args, 1, 2)?;
                check_unit(args.get(1), |_| {
                    "second argument must be a duration".to_string()
                })?;
                self.only_selectors = false;
                self.check_column(name, &args[0], *context)
            }
            "holt_winters" | "holt_winters_with_fit" => {
                self.check_holt_winters(name, args, context)
            }
            "count_hll" => self.check_count_hll(args, *context),
            "sum_hll" => argument_error(
                "sum_hll() can only be used as count_hll(sum_hll(field))".to_string(),
            ),
            _ => self.check_aggregate(name, args, *context),
        }
    }

    /// Checks an aggregate or selector whose only argument is a column.
    fn check_aggregate(&mut self, name: &str, args: &[Expr], context: ExprContext) -> Result<()> {
        match name {
            "max" | "min" | "first" | "last" => {}
            "count" | "sum" | "mean" | "median" | "mode" | "stddev" | "spread" | "increase" => {
                self.only_selectors = false;
            }
            _ => return Err(ValidateError::UndefinedFunction(name.to_string())),
        }
        check_arg_count(name, args, 1)?;
        match &args[0] {
            Expr::Call {
                name: inner_name,
                args: inner_args,
            } if name == "count" && inner_name == "distinct" => {
                self.check_distinct(inner_args, true)
            }
            Expr::Distinct(_) if name == "count" => Ok(()),
            arg => self.check_column(name, arg, context),
        }
    }

    /// Checks `count_hll(sum_hll(field))`.
    fn check_count_hll(&mut self, args: &[Expr], context: ExprContext) -> Result<()> {
        check_arg_count("count_hll", args, 1)?;
        self.only_selectors = false;
        match &args[0] {
            Expr::Call { name, args } if name == "sum_hll" => {
                check_arg_count(name, args, 1)?;
                self.check_column(name, &args[0], context)
            }
            _ => argument_error("expected sum_hll() as the argument of count_hll()".to_string()),
        }
    }

    fn check_percentile(&mut self, args: &[Expr], context: ExprContext) -> Result<()> {
        check_arg_count("percentile", args, 2)?;
        if !matches!(args[1], Expr::Integer(_) | Expr::Number(_)) {
            return argument_error("expected float argument in percentile()".to_string());
        }
        self.check_column("percentile", &args[0], context)
    }

    fn check_sample(&mut self, args: &[Expr], context: ExprContext) -> Result<()> {
        check_arg_count("sample", args, 2)?;
        match args[1] {
            Expr::Integer(1..) => self.check_column("sample", &args[0], context),
            Expr::Integer(size) => {
                argument_error(format!("sample window must be greater than 1, got {size}"))
            }
            _ => argument_error("expected integer argument in sample()".to_string()),
        }
    }

    /// Checks a transformation, which operates on successive points or on the aggregates of successive buckets.
    fn check_transformation(
        &mut self,
        name: &str,
        args: &[Expr],
        inner_rule: InnerAggregateRule,
        context: &mut ExprContext,
    ) -> Result<()> {
        self.only_selectors = false;
        match &args[0] {
            Expr::Call { .. } if self.interval == 0 => {
                Err(ValidateError::IntervalRequired(name.to_string()))
            }
            call @ Expr::Call { .. } if inner_rule == InnerAggregateRule::DistinctAllowed => {
                self.check_nested(call, context)
            }
            call @ Expr::Call { .. } => self.check_expr(call, context),
            _ if self.interval != 0 && !self.interval_is_inherited => {
                Err(ValidateError::AggregateRequired(name.to_string()))
            }
            column => self.check_column(name, column, *context),
        }
    }

    fn check_holt_winters(
        &mut self,
        name: &str,
        args: &[Expr],
        context: &mut ExprContext,
    ) -> Result<()> {
        check_arg_count(name, args, 3)?;
        match args[1] {
            Expr::Integer(1..) => {}
            Expr::Integer(count) => {
                return argument_error(format!(
                    "second arg to {name} must be greater than 0, got {count}"
                ));
            }
            _ => {
                return argument_error(format!(
                    "expected integer argument as second arg in {name}"
                ));
            }
        }
        match args[2] {
            Expr::Integer(0..) => {}
            Expr::Integer(season) => {
                return argument_error(format!(
                    "third arg to {name} cannot be negative, got {season}"
                ));
            }
            _ => {
                return argument_error(format!("expected integer argument as third arg in {name}"));
            }
        }
        self.only_selectors = false;
        match &args[0] {
            Expr::Call { .. } if self.interval == 0 => {
                Err(ValidateError::IntervalRequired(name.to_string()))
            }
            call @ Expr::Call { .. } => self.check_nested(call, context),
            _ => argument_error(format!("must use aggregate function with {name}")),
        }
    }

    /// Checks `top(field, tag, …, n)`.
    fn check_top_bottom(&mut self, name: &str, args: &[Expr]) -> Result<()> {
        if let Some(other) = &self.top_or_bottom {
            return Err(ValidateError::SelectorCombined(other.clone()));
        }

        let [field, tags @ .., count] = args else {
            return arg_count_error(name, args, "at least 2".to_string());
        };
        let Expr::Integer(count) = count else {
            return argument_error(format!(
                "expected integer as last argument in {name}(), found {count}"
            ));
        };
        if *count <= 0 {
            return argument_error(format!(
                "limit ({count}) in {name} function must be at least 1"
            ));
        }
        if self.limit > 0 && count.unsigned_abs() > self.limit {
            return argument_error(format!(
                "limit ({count}) in {name} function can not be larger than the LIMIT ({}) in the select statement",
                self.limit
            ));
        }

        if !matches!(field, Expr::VarRef { .. }) {
            return argument_error(format!(
                "expected first argument to be a field in {name}(), found {field}"
            ));
        }
        for tag in tags {
            if !matches!(tag, Expr::VarRef { .. }) {
                return argument_error(format!(
                    "only fields or tags are allowed in {name}(), found {tag}"
                ));
            }
            // Each tag becomes a column of the result unless there is an `INTO` clause.
            if !self.has_target {
                self.field_count += 1;
                self.has_columns = true;
            }
        }

        self.top_or_bottom = Some(name.to_string());
        Ok(())
    }
}

fn check_window(arg: &Expr) -> Result<()> {
    match arg {
        Expr::Integer(2..) => Ok(()),
        Expr::Integer(window) => argument_error(format!(
            "moving_average window must be greater than 1, got {window}"
        )),
        other => argument_error(format!(
            "second argument for moving_average must be an integer, got {}",
            other.kind()
        )),
    }
}
