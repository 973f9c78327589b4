//! The operators on whole columns.
//!
//! Arithmetic, comparisons and logic run as loops over typed slices. Other operations go through
//! [`Machine::for_each_row`], which applies the code for single values. A result that one column cannot hold, such as
//! values of different types, ends the vectorized evaluation with [`needs_row_by_row`].

use std::borrow::Cow;

use arrow_buffer::NullBuffer;
use flux_syntax::{BinaryOperator, UnaryOperator};

use super::{Machine, operators};
use crate::error::{Error, Result};
use crate::value::Value;
use crate::vector::{Cell, Type, Vector, VectorBuilder};

/// The error that makes a function run row by row. No user sees it.
pub(super) fn needs_row_by_row() -> Error {
    Error::script("this must be evaluated row by row")
}

/// A value as a column. A missing column gets the type `kind`.
fn vector(value: &Value, kind: Type) -> Result<Cow<'_, Vector>> {
    match value {
        Value::Vector(vector) => Ok(Cow::Borrowed(vector)),
        Value::Null => Ok(Cow::Owned(Vector::Constant(Value::TypedNull(kind)))),
        other if other.cell().is_some() => Ok(Cow::Owned(Vector::Constant(other.clone()))),
        _ => Err(needs_row_by_row()),
    }
}

fn truths(vector: &Vector, rows: usize) -> Result<impl Iterator<Item = Option<bool>>> {
    if vector.kind() != Type::Bool {
        return Err(needs_row_by_row());
    }
    let values = vector.ints(rows);
    Ok((0..rows).map(move |row| vector.is_valid(row).then(|| values[row] != 0)))
}

impl Machine<'_> {
    /// The number of rows of the vectorized evaluation; 0 outside one.
    pub(super) fn row_count(&self) -> usize {
        self.rows.get().unwrap_or(0)
    }

    fn new_vector(&self, vector: Result<Vector>) -> Result<Value> {
        let vector = vector?;
        self.reserve(vector.bytes())?;
        Ok(vector.into())
    }

    /// Calls `compute` once if no operand is a vector, and otherwise for each row. A row whose vector operands are all
    /// strings and equal those of the previous row reuses its result. Each row has the limits to itself.
    pub(super) fn for_each_row(
        &self,
        operands: &[Value],
        mut compute: impl FnMut(&[Value]) -> Result<Value>,
    ) -> Result<Value> {
        let vectors = operands
            .iter()
            .enumerate()
            .filter_map(|(index, operand)| match operand {
                Value::Vector(vector) => Some((index, &**vector)),
                _ => None,
            });
        let vectors: Vec<_> = vectors.collect();
        if vectors.is_empty() {
            return compute(operands);
        }

        let rows = self.row_count();
        let usage = self.usage.get();
        let max_bytes = self.settings().limits.max_value_bytes;
        let mut current = operands.to_vec();
        let mut result = Value::Null;
        let mut builder: Option<VectorBuilder> = None;
        for row in 0..rows {
            // Tags come in long runs.
            let is_same = |(_, vector): &(usize, &Vector)| {
                vector.kind() == Type::String && vector.cell(row - 1) == vector.cell(row)
            };
            if row == 0 || !vectors.iter().all(is_same) {
                vectors
                    .iter()
                    .for_each(|&(index, vector)| current[index] = vector.value(row));
                self.usage.set(usage);
                self.charge_steps(1)?;
                if builder
                    .as_ref()
                    .is_some_and(|builder| builder.bytes() > max_bytes)
                {
                    return Err(needs_row_by_row());
                }
                result = compute(&current)?;
            }

            let kind = result.column_type().ok_or_else(needs_row_by_row)?;
            let cell = result.cell().ok_or_else(needs_row_by_row)?;
            let builder = match &mut builder {
                Some(builder) => builder,
                unset => unset.insert(VectorBuilder::new(kind, rows)?),
            };
            if builder.kind() != kind {
                return Err(needs_row_by_row());
            }
            builder.push(cell)?;
        }

        self.usage.set(usage);
        self.new_vector(
            builder
                .map(VectorBuilder::finish)
                .ok_or_else(needs_row_by_row),
        )
    }

    pub(super) fn binary(
        &self,
        operator: BinaryOperator,
        left: Value,
        right: Value,
    ) -> Result<Value> {
        if !matches!(left, Value::Vector(_)) && !matches!(right, Value::Vector(_)) {
            return operators::binary(self, operator, &left, &right);
        }

        let Some(kind) = operators::result_type(operator, &left, &right)? else {
            return Ok(Value::Null);
        };
        if left.is_null() || right.is_null() {
            return Ok(Value::TypedNull(kind));
        }
        if kind == Type::String || matches!(right, Value::Regex(_)) {
            return self.for_each_row(&[left, right], |row| {
                operators::binary(self, operator, &row[0], &row[1])
            });
        }

        let rows = self.row_count();
        let left = vector(&left, kind)?;
        let right = vector(&right, kind)?;
        let nulls = NullBuffer::union(left.nulls(rows).as_ref(), right.nulls(rows).as_ref());
        let has_float =
            kind == Type::Float || left.kind() == Type::Float || right.kind() == Type::Float;

        self.new_vector(match operators::comparison(operator) {
            Some(comparison) if has_float => {
                let left = left.floats(rows);
                let right = right.floats(rows);
                let results = left
                    .iter()
                    .zip(&*right)
                    .map(|(left, right)| comparison.accepts(left.partial_cmp(right)));
                Vector::new(kind, results.map(u64::from).collect(), nulls)
            }
            Some(comparison) => {
                let results = (0..rows).map(|row| {
                    comparison.accepts(operators::order(left.cell(row), right.cell(row)))
                });
                Vector::new(kind, results.map(u64::from).collect(), nulls)
            }
            None if has_float => {
                let left = left.floats(rows);
                let right = right.floats(rows);
                let results = left
                    .iter()
                    .zip(&*right)
                    .map(|(&left, &right)| operators::float_arithmetic(operator, left, right));
                Vector::new(kind, results.collect(), nulls)
            }
            None => {
                let left = left.ints(rows);
                let right = right.ints(rows);
                let mut results = vec![0; rows];
                for (row, result) in results.iter_mut().enumerate() {
                    if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)) {
                        *result =
                            operators::integer_arithmetic(operator, kind, left[row], right[row])?;
                    }
                }
                Vector::new(kind, results, nulls)
            }
        })
    }

    pub(super) fn unary_vector(&self, operator: UnaryOperator, operand: &Vector) -> Result<Value> {
        let rows = self.row_count();
        let nulls = operand.nulls(rows);
        self.new_vector(match (operator, operand.kind()) {
            (UnaryOperator::Exists, _) if nulls.is_none() => {
                Ok(Vector::Constant(Value::Bool(true)))
            }
            (UnaryOperator::Exists, _) => {
                Vector::from_bools((0..rows).map(|row| Some(operand.is_valid(row))))
            }
            (UnaryOperator::Not, _) => {
                Vector::from_bools(truths(operand, rows)?.map(|truth| truth.map(|value| !value)))
            }
            (UnaryOperator::Minus, Type::Float) => Vector::new(
                Type::Float,
                operand.floats(rows).iter().map(|number| -number).collect(),
                nulls,
            ),
            (UnaryOperator::Minus, Type::Int) => {
                return self.binary(
                    BinaryOperator::Subtract,
                    Value::Int(0),
                    operand.clone().into(),
                );
            }
            _ => return Err(needs_row_by_row()),
        })
    }

    pub(super) fn logical_vector(
        &self,
        decisive: bool,
        left: &Value,
        right: &Value,
    ) -> Result<Value> {
        if matches!(left, Value::Bool(_)) && right.column_type() == Some(Type::Bool) {
            return Ok(right.clone());
        }
        let rows = self.row_count();
        let left = vector(left, Type::Bool)?;
        let right = vector(right, Type::Bool)?;
        let pairs = truths(&left, rows)?.zip(truths(&right, rows)?);
        let results = pairs.map(|(left, right)| {
            operators::apply_logical(decisive, self.has_three_valued_logic, left, right)
        });
        self.new_vector(Vector::from_bools(results))
    }

    /// `if test then result else otherwise` for each row. A null test counts as false.
    pub(super) fn choose(&self, test: &Vector, result: &Value, otherwise: &Value) -> Result<Value> {
        let kind = result
            .column_type()
            .or(otherwise.column_type())
            .ok_or_else(needs_row_by_row)?;
        let result = vector(result, kind)?;
        let otherwise = vector(otherwise, kind)?;
        if otherwise.kind() != kind {
            return Err(needs_row_by_row());
        }
        let rows = self.row_count();
        let cell = |(row, truth): (usize, Option<bool>)| {
            if truth == Some(true) {
                result.cell(row)
            } else {
                otherwise.cell(row)
            }
        };
        if kind == Type::String {
            let lengths = truths(test, rows)?.enumerate().map(|row| {
                if let Cell::String(text) = cell(row) {
                    text.len()
                } else {
                    0
                }
            });
            self.reserve(lengths.sum())?;
        }
        self.new_vector(Vector::from_cells(
            kind,
            truths(test, rows)?.enumerate().map(cell),
        ))
    }

    /// The conversions between numbers that dashboards apply to every row; `None` for any other call.
    pub(super) fn convert_vector(
        &self,
        function: &str,
        arguments: &[Value],
    ) -> Option<Result<Value>> {
        let [Value::Vector(vector)] = arguments else {
            return None;
        };
        let rows = self.row_count();
        let converted = match (function, vector.kind()) {
            ("float", Type::Float) | ("int", Type::Int) | ("string", Type::String) => {
                return Some(Ok(arguments[0].clone()));
            }
            ("float", Type::Int | Type::UInt | Type::Bool) => Vector::new(
                Type::Float,
                vector.floats(rows).into_owned(),
                vector.nulls(rows),
            ),
            ("int", Type::UInt | Type::Time | Type::Bool) => Vector::new(
                Type::Int,
                vector.ints(rows).into_owned(),
                vector.nulls(rows),
            ),
            _ => return None,
        };
        Some(self.new_vector(converted))
    }
}
