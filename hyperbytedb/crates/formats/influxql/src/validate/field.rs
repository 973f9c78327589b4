//! Checks the items of the select list.

use super::{Result, SelectValidator, ValidateError, argument, is_math_function, statement_error};
use crate::ast::{BinaryOp, Expr};
use crate::depth::ensure_stack;

/// The maximum number of transformations around an aggregate. They are built and evaluated by plain recursion.
const MAX_TRANSFORMATION_DEPTH: usize = 100;

/// The context of an expression within its select list item.
#[derive(Clone, Copy)]
pub(super) struct ExprContext {
    /// True if wildcards are expanded here, which is not the case inside operators.
    pub(super) allow_wildcards: bool,
}

impl SelectValidator {
    pub(super) fn check_field(&mut self, expr: &Expr) -> Result<()> {
        self.check_expr(
            expr,
            &mut ExprContext {
                allow_wildcards: true,
            },
        )
    }

    /// Checks an expression. `context` is mutable because an operator makes wildcards invalid for the rest of the item.
    pub(super) fn check_expr(&mut self, expr: &Expr, context: &mut ExprContext) -> Result<()> {
        match expr {
            Expr::VarRef { .. } => {
                self.has_columns = true;
                Ok(())
            }
            Expr::Wildcard(_) => {
                self.has_columns = true;
                if context.allow_wildcards {
                    Ok(())
                } else {
                    statement_error("unable to use wildcard in a binary expression")
                }
            }
            Expr::Regex(_) if !context.allow_wildcards => {
                statement_error("unable to use regex in a binary expression")
            }
            Expr::Regex(_) => {
                self.has_columns = true;
                Ok(())
            }
            Expr::Call { name, args } if is_math_function(name) => {
                ensure_stack(|| self.check_math_function(name, args, context))
            }
            Expr::Call { .. } if self.call_depth > MAX_TRANSFORMATION_DEPTH => {
                Err(ValidateError::NestedTooDeeply(MAX_TRANSFORMATION_DEPTH))
            }
            Expr::Call { name, args } => {
                self.call_count += 1;
                self.call_depth += 1;
                let result = ensure_stack(|| self.check_call(name, args, context));
                self.call_depth -= 1;
                result
            }
            Expr::Distinct(_) => {
                self.call_count += 1;
                self.check_distinct(std::slice::from_ref(&distinct_column(expr)), false)
            }
            // Any other arithmetic on two integers has been folded.
            Expr::Binary {
                op: BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mul,
                lhs,
                rhs,
            } if let (
                Expr::Integer(_) | Expr::Unsigned(_),
                Expr::Integer(_) | Expr::Unsigned(_),
            ) = (&**lhs, &**rhs) =>
            {
                statement_error(
                    "the result of two integers does not fit 64 bits: add .0 to a number",
                )
            }
            Expr::Binary { lhs, rhs, .. } => {
                context.allow_wildcards = false;
                match (lhs.is_literal(), rhs.is_literal()) {
                    (true, true) => {
                        statement_error("cannot perform a binary expression on two literals")
                    }
                    (true, false) => ensure_stack(|| self.check_expr(rhs, context)),
                    (false, true) => ensure_stack(|| self.check_expr(lhs, context)),
                    (false, false) => ensure_stack(|| {
                        self.check_expr(lhs, context)?;
                        self.check_expr(rhs, context)
                    }),
                }
            }
            Expr::Paren(inner) => ensure_stack(|| self.check_expr(inner, context)),
            _ => statement_error("field must contain at least one variable"),
        }
    }

    /// Checks the aggregate inside a transformation. `distinct` may be combined with other functions there.
    pub(super) fn check_nested(&mut self, expr: &Expr, context: &mut ExprContext) -> Result<()> {
        match expr {
            Expr::Call { name, args } if name == "distinct" => self.check_distinct(args, true),
            _ => self.check_expr(expr, context),
        }
    }

    pub(super) fn check_distinct(&mut self, args: &[Expr], nested: bool) -> Result<()> {
        match args {
            [] => statement_error("distinct function requires at least one argument"),
            [Expr::VarRef { .. }] => {
                self.has_distinct |= !nested;
                self.only_selectors = false;
                Ok(())
            }
            [_] => Err(ValidateError::FieldExpected("distinct".to_string())),
            _ => statement_error("distinct function can only have one argument"),
        }
    }

    /// Checks the argument that a function reads: a column, a wildcard or a regular expression.
    pub(super) fn check_column(
        &mut self,
        function: &str,
        arg: &Expr,
        context: ExprContext,
    ) -> Result<()> {
        match arg {
            Expr::VarRef { .. } => Ok(()),
            Expr::Wildcard(_) if !context.allow_wildcards => {
                Err(ValidateError::Wildcard(function.to_string()))
            }
            Expr::Regex(_) if !context.allow_wildcards => {
                Err(ValidateError::Regex(function.to_string()))
            }
            Expr::Wildcard(_) | Expr::Regex(_) => {
                self.only_selectors = false;
                Ok(())
            }
            _ => Err(ValidateError::FieldExpected(function.to_string())),
        }
    }

    fn check_math_function(
        &mut self,
        name: &str,
        args: &[Expr],
        context: &mut ExprContext,
    ) -> Result<()> {
        let expected = if matches!(name, "atan2" | "pow" | "log") {
            2
        } else {
            1
        };
        argument::check_arg_count(name, args, expected)?;
        args.iter()
            .filter(|arg| !arg.is_literal())
            .try_for_each(|arg| self.check_expr(arg, context))
    }
}

/// The column of `DISTINCT name`.
fn distinct_column(distinct: &Expr) -> Expr {
    match distinct {
        Expr::Distinct(name) => Expr::VarRef {
            name: name.clone(),
            cast: None,
        },
        other => other.clone(),
    }
}
