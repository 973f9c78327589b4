//! Tests a condition on points that have been read whether they meet it or not.

use arrow_array::BooleanArray;
use influxql::ast::{DataType, Expr};

use crate::blocks::Block;
use crate::distinct::DistinctList;
use crate::error::QueryError;
use crate::expression::Expression;
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::plan::predicate::field_ref;
use crate::scan::FieldRef;

/// What a name in the condition refers to.
#[derive(PartialEq)]
enum ConditionInput {
    /// An index into the key of a series.
    Tag(usize),
    /// An index among the fields of the scan.
    Field(usize),
}

/// The whole condition of a table. Its tags cannot be left out, because `OR` may join a tag and the field.
pub(super) struct PointCondition {
    expression: Expression,
    inputs: Vec<ConditionInput>,
}

impl PointCondition {
    /// Compiles a condition that has been specialized for a table, and adds what it reads to `fields`. `dimensions` are
    /// the keys of the scan, which include all tags. Returns `None` if the condition concerns only tags.
    pub fn compile(
        condition: &Expr,
        dimensions: &[String],
        fields: &mut DistinctList<FieldRef>,
    ) -> Result<Option<Self>, QueryError> {
        let is_field =
            |expr: &Expr| matches!(expr, Expr::VarRef { cast, .. } if *cast != Some(DataType::Tag));
        if !condition.any(is_field) {
            return Ok(None);
        }

        let mut inputs = Vec::new();
        let expression = Expression::compile_condition(condition, &mut |name, cast| {
            let input = match cast? {
                DataType::Tag => {
                    ConditionInput::Tag(dimensions.iter().position(|key| key == name)?)
                }
                cast => ConditionInput::Field(fields.insert(field_ref(name, cast)?)),
            };
            let known = inputs.iter().position(|other| *other == input);
            known.or_else(|| {
                inputs.push(input);
                Some(inputs.len() - 1)
            })
        })?;
        Ok(Some(Self { expression, inputs }))
    }

    /// Tells which rows of a series meet the condition. `read_field` returns their values of a field of the scan.
    pub fn evaluate(
        &self,
        block: &Block,
        read_field: impl Fn(usize) -> Result<Column, QueryError>,
    ) -> Result<BooleanArray, QueryError> {
        let read_input = |input: &ConditionInput| match *input {
            ConditionInput::Tag(index) => {
                let value = Value::String(block.key.values[index].clone());
                Ok(Column::repeated(&value, block.len()))
            }
            ConditionInput::Field(index) => read_field(index),
        };
        let columns: Vec<Column> = self
            .inputs
            .iter()
            .map(read_input)
            .collect::<Result<_, _>>()?;
        Ok(self.expression.evaluate_mask(&columns, block.len()))
    }
}
