//! Translates a table's `WHERE` condition into the filter of a scan.

use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_buffer::BooleanBuffer;
use influxql::ast::{BinaryOp, DataType, Expr};
use storage::SeriesFilter;

use crate::error::QueryError;
use crate::expression::column::Column;
use crate::expression::{Expression, TextPattern};
use crate::scan::{
    Comparison, Condition, FieldComparison, FieldRef, FieldType, Number, Predicate, RowTest,
    TestInput,
};
use crate::system_names::TIME_KEY;

/// Translates the condition of a [`TableFilter::Where`](super::filter::TableFilter::Where).
///
/// # Errors
/// [`QueryError::Invalid`] when the expression cannot be computed for a row.
pub fn translate(expr: Expr) -> Result<Predicate, QueryError> {
    let condition = translate_within(&expr, Condition::MAX_DEPTH)?;
    Ok(Predicate::with_text(condition, expr))
}

fn translate_within(expr: &Expr, max_depth: usize) -> Result<Condition, QueryError> {
    let expr = expr.without_parentheses();
    if let Some(op) = logical_operator(expr)
        && max_depth > 0
    {
        let parts = operands(expr, op).into_iter();
        let parts = parts.map(|part| translate_within(part, max_depth - 1));
        let parts = parts.collect::<Result<_, _>>()?;
        return Ok(match op {
            BinaryOp::And => Condition::all(parts),
            _ => Condition::any(parts),
        });
    }
    if let Expr::Binary { op, lhs, rhs } = expr {
        if let Some(filter) = tag_comparison(*op, lhs, rhs)? {
            return Ok(Condition::Tags(filter));
        }
        if let Some(comparison) = field_comparison(*op, lhs, rhs) {
            return Ok(Condition::Field(comparison));
        }
    }
    Ok(Condition::Computed(Arc::new(ExpressionTest::new(expr)?)))
}

/// `AND` or `OR`, if the expression is one whose sides can be evaluated apart. An `OR` with a number or a string is
/// never true, whatever its other side is.
fn logical_operator(expr: &Expr) -> Option<BinaryOp> {
    let is_condition = |side: &Expr| matches!(side.without_parentheses(), Expr::Binary { op, .. } if op.is_condition());
    let Expr::Binary { op, lhs, rhs } = expr else {
        return None;
    };
    let can_split =
        *op == BinaryOp::And || (*op == BinaryOp::Or && is_condition(lhs) && is_condition(rhs));
    can_split.then_some(*op)
}

/// The operands of a chain of `op`, from left to right. The chain may have any length.
fn operands(expr: &Expr, op: BinaryOp) -> Vec<&Expr> {
    let mut operands = Vec::new();
    let mut stack = vec![expr];
    while let Some(expr) = stack.pop() {
        let expr = expr.without_parentheses();
        match expr {
            Expr::Binary { lhs, rhs, .. } if logical_operator(expr) == Some(op) => {
                stack.extend([&**rhs, &**lhs]);
            }
            operand => operands.push(operand),
        }
    }
    operands
}

fn tag_comparison(
    op: BinaryOp,
    lhs: &Expr,
    rhs: &Expr,
) -> Result<Option<SeriesFilter>, QueryError> {
    let Expr::VarRef {
        name,
        cast: Some(DataType::Tag),
    } = lhs
    else {
        return Ok(None);
    };
    let key = name.clone();
    Ok(match (op, rhs) {
        (BinaryOp::Eq | BinaryOp::NotEq, Expr::String(value)) => {
            let value = value.clone();
            Some(SeriesFilter::Equal { key, value }.negated_unless(op == BinaryOp::Eq))
        }
        (BinaryOp::EqRegex | BinaryOp::NotEqRegex, Expr::Regex(pattern)) => {
            let pattern = TextPattern::new(pattern)?.for_index();
            Some(SeriesFilter::Match { key, pattern }.negated_unless(op == BinaryOp::EqRegex))
        }
        _ => None,
    })
}

fn field_comparison(op: BinaryOp, lhs: &Expr, rhs: &Expr) -> Option<FieldComparison> {
    let operator = match op {
        BinaryOp::Eq => Comparison::Equal,
        BinaryOp::NotEq => Comparison::NotEqual,
        BinaryOp::Lt => Comparison::Less,
        BinaryOp::LtEq => Comparison::LessOrEqual,
        BinaryOp::Gt => Comparison::Greater,
        BinaryOp::GtEq => Comparison::GreaterOrEqual,
        _ => return None,
    };
    let compare = |field: &Expr, operator, number: &Expr| {
        let Expr::VarRef { name, cast } = field else {
            return None;
        };
        let number = match number {
            Expr::Number(value) => Number::Float(*value),
            Expr::Integer(value) => Number::Integer(*value),
            Expr::Unsigned(value) => Number::Unsigned(*value),
            _ => return None,
        };
        let field = field_ref(name, (*cast)?).filter(|_| name != TIME_KEY)?;
        let is_numeric = !matches!(field.field_type, FieldType::String | FieldType::Boolean);
        is_numeric.then_some(FieldComparison {
            field,
            operator,
            number,
        })
    };
    compare(lhs, operator, rhs).or_else(|| compare(rhs, operator.mirrored(), lhs))
}

/// The field that a reference reads; `None` for a tag.
pub fn field_ref(name: &str, cast: DataType) -> Option<FieldRef> {
    let field_type = match cast {
        DataType::Float => FieldType::Float,
        DataType::Integer => FieldType::Integer,
        DataType::Unsigned => FieldType::Unsigned,
        DataType::String => FieldType::String,
        DataType::Boolean => FieldType::Boolean,
        DataType::Tag | DataType::AnyField => return None,
    };
    Some(FieldRef {
        name: name.to_owned(),
        field_type,
    })
}

/// Any other condition, evaluated by the rules of InfluxQL.
#[derive(Debug)]
struct ExpressionTest {
    expression: Expression,
    inputs: Vec<TestInput>,
}

impl ExpressionTest {
    fn new(expr: &Expr) -> Result<Self, QueryError> {
        let mut inputs = Vec::new();
        let expression = Expression::compile_condition(expr, &mut |name, cast| {
            inputs.push(match cast? {
                DataType::Tag => TestInput::Tag(name.to_owned()),
                _ if name == TIME_KEY => TestInput::Time,
                cast => TestInput::Field(field_ref(name, cast)?),
            });
            Some(inputs.len() - 1)
        })?;
        Ok(Self { expression, inputs })
    }
}

impl RowTest for ExpressionTest {
    fn inputs(&self) -> &[TestInput] {
        &self.inputs
    }

    fn evaluate(&self, inputs: &[ArrayRef], rows: usize) -> BooleanBuffer {
        let to_column = |array| Column::from_array(array).unwrap_or(Column::Null(rows));
        let columns: Vec<Column> = inputs.iter().map(to_column).collect();
        self.expression
            .evaluate_mask(&columns, rows)
            .values()
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `v` is a float field, and every other name is a tag.
    fn condition(text: &str) -> Condition {
        let text = text.replace('v', "v::float").replace("host", "host::tag");
        let expr = influxql::parse_expr(&text.replace("rack", "rack::tag")).unwrap();
        translate(expr).unwrap().condition
    }

    fn selects(condition: &Condition, host: &'static str) -> bool {
        let filter = condition.series_filter().unwrap();
        filter.matches(&|key| if key == "host" { host } else { "" })
    }

    #[test]
    fn field_conditions_never_exclude_series() {
        assert!(condition("v > 1").series_filter().is_none());
        assert!(condition("host = 'a' OR v > 1").series_filter().is_none());
        let both = condition("host = 'a' AND v > 1");
        assert!(selects(&both, "a") && !selects(&both, "b"));
        let either = condition("(host = 'a' OR host =~ /^b/) AND rack != 'x'");
        assert!(selects(&either, "bc") && !selects(&either, "c"));
    }

    #[test]
    fn chain_longer_than_the_depth_limit_is_answered_by_the_index() {
        let hosts = (0..3 * Condition::MAX_DEPTH).map(|index| format!("host = '{index}'"));
        let chain = condition(&hosts.collect::<Vec<_>>().join(" OR "));
        assert!(matches!(chain, Condition::Tags(_)));
        assert!(selects(&chain, "599") && !selects(&chain, "600"));
    }

    #[test]
    fn number_on_the_left_mirrors_the_comparison() {
        let Condition::Field(comparison) = condition("1 < v") else {
            panic!("not a comparison of a field");
        };
        assert_eq!(comparison.operator, Comparison::Greater);
    }
}
