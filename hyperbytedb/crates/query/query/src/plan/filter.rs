//! Specializes `WHERE` conditions for a table.

use influxql::ast::{BinaryOp, DataType, Expr};
use influxql::ensure_stack;

use super::SourceTable;
use crate::error::QueryError;
use crate::expression::{Expression, TextPattern, column_type, integer_cast};
use crate::system_names::{MEASUREMENT_KEY, TIME_KEY};

/// What remains of a condition after it has been simplified for one table.
#[derive(Debug, Clone, PartialEq)]
pub enum TableFilter {
    MatchAll,
    MatchNone,
    /// Every reference names either a field of the table and is cast to the type to read, or a tag and is cast to
    /// `tag`.
    Where(Expr),
}

/// Simplifies a condition with the schema of a table. Tags that the table lacks are empty strings, and `_name` is
/// its measurement. Comparisons with missing fields or between incompatible types are false.
///
/// # Errors
/// [`QueryError::Invalid`] for invalid regular expressions.
pub fn for_table(condition: Option<&Expr>, table: &SourceTable) -> Result<TableFilter, QueryError> {
    let Some(condition) = condition else {
        return Ok(TableFilter::MatchAll);
    };
    let TypedExpr { expr, kind } = simplify(condition, table)?;
    Ok(match expr {
        Expr::Boolean(true) => TableFilter::MatchAll,
        Expr::Boolean(false) => TableFilter::MatchNone,
        expr if kind == OperandKind::Boolean || expr.any(|e| matches!(e, Expr::Binary { .. })) => {
            TableFilter::Where(expr)
        }
        _ => TableFilter::MatchNone,
    })
}

/// The kind of an operand; determines which comparisons are valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OperandKind {
    Number,
    Text,
    Boolean,
    Pattern,
    /// A field that does not exist, or a mix of types.
    Invalid,
}

/// An expression and its kind.
struct TypedExpr {
    expr: Expr,
    kind: OperandKind,
}

impl TypedExpr {
    fn boolean(expr: Expr) -> TypedExpr {
        TypedExpr {
            expr,
            kind: OperandKind::Boolean,
        }
    }

    fn leaf(expr: Expr) -> TypedExpr {
        let kind = match &expr {
            Expr::VarRef { cast, .. } => match cast {
                Some(DataType::Float | DataType::Integer | DataType::Unsigned) => {
                    OperandKind::Number
                }
                Some(DataType::String | DataType::Tag) => OperandKind::Text,
                Some(DataType::Boolean) => OperandKind::Boolean,
                Some(DataType::AnyField) | None => OperandKind::Invalid,
            },
            Expr::Number(_) | Expr::Integer(_) | Expr::Unsigned(_) | Expr::Duration(_) => {
                OperandKind::Number
            }
            Expr::String(_) => OperandKind::Text,
            Expr::Boolean(_) => OperandKind::Boolean,
            Expr::Regex(_) => OperandKind::Pattern,
            _ => OperandKind::Invalid,
        };
        TypedExpr { expr, kind }
    }
}

/// The result kind of an operator that is not a comparison.
fn result_kind(op: BinaryOp, lhs: OperandKind, rhs: OperandKind) -> OperandKind {
    let is_bitwise = matches!(op, BinaryOp::BitAnd | BinaryOp::BitOr | BinaryOp::BitXor);
    match (lhs, rhs) {
        (OperandKind::Number, OperandKind::Number) => OperandKind::Number,
        (OperandKind::Boolean, OperandKind::Boolean) if is_bitwise => OperandKind::Boolean,
        _ => OperandKind::Invalid,
    }
}

/// Resolves a reference against the table.
fn resolve(name: &str, cast: Option<DataType>, table: &SourceTable) -> TypedExpr {
    let info = &table.info;
    let reference = |cast| Expr::VarRef {
        name: name.to_owned(),
        cast,
    };
    let is_numeric = |t| matches!(t, DataType::Float | DataType::Integer | DataType::Unsigned);
    let stored_type = info.field_type(name).map(column_type);
    TypedExpr::leaf(match (cast, stored_type) {
        _ if name == TIME_KEY && cast == Some(DataType::Integer) => reference(cast),
        _ if name == MEASUREMENT_KEY => Expr::String(table.name.measurement.clone()),
        (Some(DataType::Tag) | None, _) if info.has_tag(name) => reference(Some(DataType::Tag)),
        (Some(DataType::Tag) | None, _) => Expr::String(String::new()),
        (Some(requested), Some(stored)) if requested == stored => reference(cast),
        // Readers convert to floats themselves. The other numbers are read as for the select list, and then cast.
        (Some(DataType::Float), Some(stored)) if is_numeric(stored) => reference(cast),
        (Some(requested), Some(stored))
            if is_numeric(requested)
                && is_numeric(stored)
                && (stored == DataType::Float || !info.has_other_type(name, requested)) =>
        {
            return TypedExpr {
                expr: integer_cast(reference(stored_type), requested),
                kind: OperandKind::Number,
            };
        }
        (Some(requested), Some(_)) if info.has_other_type(name, requested) => reference(cast),
        _ => reference(None),
    })
}

fn simplify(expr: &Expr, table: &SourceTable) -> Result<TypedExpr, QueryError> {
    Ok(match expr {
        Expr::VarRef { name, cast } => resolve(name, *cast, table),
        Expr::Paren(inner) => match ensure_stack(|| simplify(inner, table))? {
            TypedExpr {
                expr: expr @ Expr::Binary { .. },
                kind,
            } => TypedExpr {
                expr: Expr::Paren(Box::new(expr)),
                kind,
            },
            inner => inner,
        },
        Expr::Call { name, args } => {
            let args = args
                .iter()
                .map(|arg| ensure_stack(|| simplify(arg, table)))
                .collect::<Result<Vec<TypedExpr>, _>>()?;
            let all_numeric = args.iter().all(|arg| arg.kind == OperandKind::Number);
            TypedExpr {
                kind: if all_numeric {
                    OperandKind::Number
                } else {
                    OperandKind::Invalid
                },
                expr: Expr::Call {
                    name: name.clone(),
                    args: args.into_iter().map(|arg| arg.expr).collect(),
                },
            }
        }
        Expr::Binary { op, lhs, rhs } => {
            let both_are_tags = is_tag(lhs) && is_tag(rhs);
            let lhs = ensure_stack(|| simplify(lhs, table))?;
            let rhs = ensure_stack(|| simplify(rhs, table))?;
            match op {
                BinaryOp::Eq | BinaryOp::NotEq if both_are_tags => {
                    TypedExpr::boolean(compare_tags(*op, lhs.expr, rhs.expr))
                }
                BinaryOp::And | BinaryOp::Or => simplify_logical(*op, lhs, rhs),
                _ => simplify_binary(*op, lhs, rhs)?,
            }
        }
        other => TypedExpr::leaf(other.clone()),
    })
}

/// Returns true if an expression refers to a tag or to an unknown column.
fn is_tag(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::VarRef {
            name,
            cast: Some(DataType::Tag) | None,
        } if name != MEASUREMENT_KEY
    )
}

/// Builds the comparison of two tags. They are equal only if both are present.
fn compare_tags(op: BinaryOp, lhs: Expr, rhs: Expr) -> Expr {
    let binary = |op, lhs: &Expr, rhs: Expr| Expr::Binary {
        op,
        lhs: Box::new(lhs.clone()),
        rhs: Box::new(rhs),
    };
    let is_negated = op == BinaryOp::NotEq;
    if matches!(lhs, Expr::String(_)) || matches!(rhs, Expr::String(_)) {
        return Expr::Boolean(is_negated);
    }
    let (presence_op, join_op) = if is_negated {
        (BinaryOp::Eq, BinaryOp::Or)
    } else {
        (BinaryOp::NotEq, BinaryOp::And)
    };
    let presence_check = binary(presence_op, &lhs, Expr::String(String::new()));
    let combined = binary(join_op, &binary(op, &lhs, rhs), presence_check);
    Expr::Paren(Box::new(combined))
}

fn simplify_logical(op: BinaryOp, lhs: TypedExpr, rhs: TypedExpr) -> TypedExpr {
    let short_circuit = op == BinaryOp::Or;
    match (&lhs.expr, &rhs.expr) {
        (Expr::Boolean(v), _) if *v == short_circuit => lhs,
        (_, Expr::Boolean(v)) if *v == short_circuit => rhs,
        (Expr::Boolean(_), _) => rhs,
        (_, Expr::Boolean(_)) => lhs,
        _ => TypedExpr::boolean(Expr::Binary {
            op,
            lhs: Box::new(lhs.expr),
            rhs: Box::new(rhs.expr),
        }),
    }
}

fn simplify_binary(op: BinaryOp, lhs: TypedExpr, rhs: TypedExpr) -> Result<TypedExpr, QueryError> {
    let kinds = (lhs.kind, rhs.kind);
    let is_valid = match op {
        BinaryOp::EqRegex | BinaryOp::NotEqRegex => {
            kinds == (OperandKind::Text, OperandKind::Pattern)
        }
        BinaryOp::Eq | BinaryOp::NotEq => {
            kinds.0 == kinds.1 && kinds.0 != OperandKind::Invalid && kinds.0 != OperandKind::Pattern
        }
        BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq => {
            kinds == (OperandKind::Number, OperandKind::Number)
        }
        _ => true,
    };
    if !is_valid {
        return Ok(TypedExpr::boolean(Expr::Boolean(false)));
    }

    if let Expr::Regex(pattern) = &rhs.expr {
        // Report an invalid pattern here, so that readers do not have to.
        TextPattern::new(pattern)?;
    }

    let combined = TypedExpr {
        kind: if op.is_condition() {
            OperandKind::Boolean
        } else {
            result_kind(op, lhs.kind, rhs.kind)
        },
        expr: Expr::Binary {
            op,
            lhs: Box::new(lhs.expr),
            rhs: Box::new(rhs.expr),
        },
    };

    let is_constant = |expr: &Expr| !expr.any(|part| matches!(part, Expr::VarRef { .. }));
    if combined.kind == OperandKind::Boolean && is_constant(&combined.expr) {
        let constant = Expression::compile_condition(&combined.expr, &mut |_, _| None)?;
        let value = constant.evaluate_mask(&[], 1).value(0);
        return Ok(TypedExpr::boolean(Expr::Boolean(value)));
    }
    Ok(combined)
}

/// The part of a table's condition that restricts tags alone. Every row that matches the condition also matches this
/// part. `None` if the condition does not restrict tags.
#[must_use]
pub fn tag_condition(condition: &Expr) -> Option<Expr> {
    let is_field =
        |expr: &Expr| matches!(expr, Expr::VarRef { cast, .. } if *cast != Some(DataType::Tag));
    match condition {
        Expr::Paren(inner) => ensure_stack(|| tag_condition(inner)),
        Expr::Binary {
            op: op @ (BinaryOp::And | BinaryOp::Or),
            lhs,
            rhs,
        } => match ensure_stack(|| (tag_condition(lhs), tag_condition(rhs))) {
            (Some(lhs), Some(rhs)) => Some(Expr::Paren(Box::new(Expr::Binary {
                op: *op,
                lhs: Box::new(lhs),
                rhs: Box::new(rhs),
            }))),
            (Some(side), None) | (None, Some(side)) if *op == BinaryOp::And => Some(side),
            _ => None,
        },
        other if other.any(is_field) => None,
        other => Some(other.clone()),
    }
}
