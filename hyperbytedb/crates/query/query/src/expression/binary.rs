//! Binary operators over columns.

use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{
    Array, ArrowPrimitiveType, BooleanArray, Float64Array, Int64Array, PrimitiveArray, StringArray,
    UInt64Array,
};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use influxql::ast::{BinaryOp, DataType};

use super::column::Column;
use super::pattern::TextPattern;
use super::value::Value;
use super::{Evaluation, IntegerResults, Operand, integer};

/// A numeric operand: one value per row, or a constant for all rows.
pub(super) enum Numbers<T: ArrowPrimitiveType> {
    Array(PrimitiveArray<T>),
    Scalar(T::Native),
}

impl<T: ArrowPrimitiveType> Numbers<T> {
    #[inline]
    pub fn value(&self, row: usize) -> T::Native {
        match self {
            Numbers::Array(array) => array.value(row),
            Numbers::Scalar(value) => *value,
        }
    }

    fn nulls(&self) -> Option<&NullBuffer> {
        match self {
            Numbers::Array(array) => array.nulls(),
            Numbers::Scalar(_) => None,
        }
    }
}

/// Applies `op` row by row. `is_from_unsigned` is true if an operand comes from unsigned values.
pub(super) fn evaluate_binary(
    op: BinaryOp,
    lhs: &Operand,
    rhs: &Operand,
    is_from_unsigned: bool,
    evaluation: &mut Evaluation,
) -> Operand {
    use DataType::{Boolean, Float, Integer, String, Unsigned};
    let len = evaluation.len;
    let types = (data_type(lhs), data_type(rhs));
    let column = match types {
        (Some(Boolean), Some(Boolean) | None) | (None, Some(Boolean)) => {
            boolean_op(op, lhs, rhs, len)
        }
        (Some(Float), Some(Float | Integer | Unsigned))
        | (Some(Integer | Unsigned), Some(Float)) => float_op(op, &floats(lhs), &floats(rhs), len),
        (Some(left @ (Integer | Unsigned)), Some(right @ (Integer | Unsigned))) => {
            let gives_float = match evaluation.integers {
                IntegerResults::Always => false,
                IntegerResults::ExceptQuotients => {
                    op == BinaryOp::Div && left == Integer && right == Integer && !is_from_unsigned
                }
                IntegerResults::Never => is_arithmetic(op),
            };
            if gives_float {
                float_op(op, &floats(lhs), &floats(rhs), len)
            } else {
                integer::evaluate(op, lhs, rhs, evaluation)
            }
        }
        (Some(String), Some(String)) => string_op(op, lhs, rhs, len),
        _ => None,
    };
    match column {
        Some(column) => Operand::Column(column),
        None if is_comparison(op) => Operand::Scalar(Value::Boolean(false)),
        None => Operand::Scalar(Value::Null),
    }
}

/// Evaluates `=~` and `!~`.
pub(super) fn evaluate_regex(
    op: BinaryOp,
    lhs: &Operand,
    pattern: &TextPattern,
    len: usize,
) -> Operand {
    let should_match = match op {
        BinaryOp::EqRegex => true,
        BinaryOp::NotEqRegex => false,
        _ => return Operand::Scalar(Value::Null),
    };
    match lhs {
        Operand::Column(Column::String(array)) => {
            let mut last: Option<(&str, bool)> = None;
            let mask = BooleanBuffer::collect_bool(len, |row| {
                if array.is_null(row) {
                    return false;
                }
                let text = array.value(row);
                // Tag columns are sorted, so adjacent values are mostly equal and the last match is reused.
                let matched = match last {
                    Some((previous, result)) if previous == text => result,
                    _ => pattern.is_match(text),
                };
                last = Some((text, matched));
                matched == should_match
            });
            Operand::Column(Column::Boolean(BooleanArray::new(mask, None)))
        }
        Operand::Scalar(Value::String(text)) => {
            Operand::Scalar(Value::Boolean(pattern.is_match(text) == should_match))
        }
        _ => Operand::Scalar(Value::Null),
    }
}

pub(super) fn data_type(operand: &Operand) -> Option<DataType> {
    match operand {
        Operand::Column(column) => column.data_type(),
        Operand::Scalar(Value::Null | Value::StringList(_)) => None,
        Operand::Scalar(Value::Float(_)) => Some(DataType::Float),
        Operand::Scalar(Value::Integer(_)) => Some(DataType::Integer),
        Operand::Scalar(Value::Unsigned(_)) => Some(DataType::Unsigned),
        Operand::Scalar(Value::String(_)) => Some(DataType::String),
        Operand::Scalar(Value::Boolean(_)) => Some(DataType::Boolean),
    }
}

pub(crate) fn is_comparison(op: BinaryOp) -> bool {
    matches!(
        op,
        BinaryOp::Eq
            | BinaryOp::NotEq
            | BinaryOp::Lt
            | BinaryOp::LtEq
            | BinaryOp::Gt
            | BinaryOp::GtEq
    )
}

pub(super) fn is_arithmetic(op: BinaryOp) -> bool {
    matches!(
        op,
        BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mul | BinaryOp::Div | BinaryOp::Mod
    )
}

pub(super) fn is_bitwise(op: BinaryOp) -> bool {
    matches!(op, BinaryOp::BitAnd | BinaryOp::BitOr | BinaryOp::BitXor)
}

macro_rules! numbers {
    ($name:ident, $cast:expr, $variant:ident, $value:ident, $arrow:ty, $array:ty) => {
        pub(super) fn $name(operand: &Operand) -> Numbers<$arrow> {
            match operand {
                Operand::Column(column) => match column.cast($cast) {
                    Column::$variant(array) => Numbers::Array(array),
                    other => Numbers::Array(<$array>::new_null(other.len())),
                },
                Operand::Scalar(value) => match value.cast($cast) {
                    Value::$value(v) => Numbers::Scalar(v),
                    _ => Numbers::Scalar(Default::default()),
                },
            }
        }
    };
}
numbers!(
    floats,
    DataType::Float,
    Float,
    Float,
    Float64Type,
    Float64Array
);
numbers!(
    integers,
    DataType::Integer,
    Integer,
    Integer,
    Int64Type,
    Int64Array
);
numbers!(
    unsigneds,
    DataType::Unsigned,
    Unsigned,
    Unsigned,
    UInt64Type,
    UInt64Array
);

pub(super) fn combined_nulls<T: ArrowPrimitiveType, U: ArrowPrimitiveType>(
    l: &Numbers<T>,
    r: &Numbers<U>,
) -> Option<NullBuffer> {
    NullBuffer::union(l.nulls(), r.nulls())
}

pub(super) fn arithmetic<T: ArrowPrimitiveType>(
    l: &Numbers<T>,
    r: &Numbers<T>,
    len: usize,
    f: impl Fn(T::Native, T::Native) -> T::Native,
) -> PrimitiveArray<T> {
    let values = (0..len).map(|row| f(l.value(row), r.value(row))).collect();
    PrimitiveArray::new(values, combined_nulls(l, r))
}

/// Compares numbers in the type `T`, which contains those of both sides. `None` if `op` is no comparison.
pub(super) fn comparison<L, R, T>(
    op: BinaryOp,
    l: &Numbers<L>,
    r: &Numbers<R>,
    len: usize,
) -> Option<Column>
where
    L: ArrowPrimitiveType<Native: Into<T>>,
    R: ArrowPrimitiveType<Native: Into<T>>,
    T: PartialOrd,
{
    Some(match op {
        BinaryOp::Eq => compare(l, r, len, |a, b| T::eq(&a.into(), &b.into())),
        BinaryOp::NotEq => compare(l, r, len, |a, b| T::ne(&a.into(), &b.into())),
        BinaryOp::Lt => compare(l, r, len, |a, b| T::lt(&a.into(), &b.into())),
        BinaryOp::LtEq => compare(l, r, len, |a, b| T::le(&a.into(), &b.into())),
        BinaryOp::Gt => compare(l, r, len, |a, b| T::gt(&a.into(), &b.into())),
        BinaryOp::GtEq => compare(l, r, len, |a, b| T::ge(&a.into(), &b.into())),
        _ => return None,
    })
}

/// Compares numbers. Null rows yield false.
fn compare<L: ArrowPrimitiveType, R: ArrowPrimitiveType>(
    l: &Numbers<L>,
    r: &Numbers<R>,
    len: usize,
    f: impl Fn(L::Native, R::Native) -> bool,
) -> Column {
    // Most comparisons are between a column and a constant. A dedicated loop for that case is several times faster than
    // the general one.
    let values = match (l, r) {
        (Numbers::Array(column), Numbers::Scalar(number)) if column.len() == len => {
            let number = *number;
            let words = storage::simd::mask(column.values(), move |value| f(value, number));
            BooleanBuffer::new(words.into(), 0, len)
        }
        _ => BooleanBuffer::collect_bool(len, |row| f(l.value(row), r.value(row))),
    };
    let values = match combined_nulls(l, r) {
        Some(nulls) => &values & nulls.inner(),
        None => values,
    };
    Column::Boolean(BooleanArray::new(values, None))
}

fn float_op(
    op: BinaryOp,
    l: &Numbers<Float64Type>,
    r: &Numbers<Float64Type>,
    len: usize,
) -> Option<Column> {
    let column = match op {
        BinaryOp::Add => Column::Float(arithmetic(l, r, len, |a, b| a + b)),
        BinaryOp::Sub => Column::Float(arithmetic(l, r, len, |a, b| a - b)),
        BinaryOp::Mul => Column::Float(arithmetic(l, r, len, |a, b| a * b)),
        BinaryOp::Div => Column::Float(arithmetic(
            l,
            r,
            len,
            |a, b| {
                if b == 0.0 { 0.0 } else { a / b }
            },
        )),
        BinaryOp::Mod => Column::Float(arithmetic(l, r, len, |a, b| a % b)),
        _ => return comparison::<_, _, f64>(op, l, r, len),
    };
    Some(column)
}

/// Returns two masks for a boolean operand: the rows that are true, and the rows that are not null.
pub(super) fn boolean_masks(operand: &Operand, len: usize) -> (BooleanBuffer, BooleanBuffer) {
    let none = || BooleanBuffer::new_unset(len);
    let all = || BooleanBuffer::new_set(len);
    match operand {
        Operand::Column(Column::Boolean(array)) => match array.nulls() {
            Some(nulls) => (array.values() & nulls.inner(), nulls.inner().clone()),
            None => (array.values().clone(), all()),
        },
        Operand::Scalar(Value::Boolean(true)) => (all(), all()),
        Operand::Scalar(Value::Boolean(false)) => (none(), all()),
        _ => (none(), none()),
    }
}

/// Applies `op` to booleans. A null counts as false if the other side has a value. However, `=` and `!=` both yield
/// false if either side is null.
fn boolean_op(op: BinaryOp, lhs: &Operand, rhs: &Operand, len: usize) -> Option<Column> {
    let (a, has_a) = boolean_masks(lhs, len);
    let (b, has_b) = boolean_masks(rhs, len);
    let values = match op {
        BinaryOp::And | BinaryOp::BitAnd => &a & &b,
        BinaryOp::Or | BinaryOp::BitOr => &a | &b,
        BinaryOp::BitXor => &a ^ &b,
        BinaryOp::NotEq => &(&a ^ &b) & &(&has_a & &has_b),
        BinaryOp::Eq => &!&(&a ^ &b) & &(&has_a & &has_b),
        _ => return None,
    };
    let nulls = is_bitwise(op).then(|| NullBuffer::new(&has_a | &has_b));
    Some(Column::Boolean(BooleanArray::new(values, nulls)))
}

/// Compares strings for equality. InfluxDB does not order strings.
fn string_op(op: BinaryOp, lhs: &Operand, rhs: &Operand, len: usize) -> Option<Column> {
    let equal = match op {
        BinaryOp::Eq => true,
        BinaryOp::NotEq => false,
        _ => return None,
    };
    let string_array = |operand: &Operand| -> Option<StringArray> {
        match operand {
            Operand::Column(Column::String(array)) => Some(array.clone()),
            _ => None,
        }
    };
    let mask = match (string_array(lhs), string_array(rhs), lhs, rhs) {
        (Some(l), Some(r), _, _) => BooleanBuffer::collect_bool(len, |row| {
            l.is_valid(row) && r.is_valid(row) && (l.value(row) == r.value(row)) == equal
        }),
        (Some(array), None, _, Operand::Scalar(Value::String(text)))
        | (None, Some(array), Operand::Scalar(Value::String(text)), _) => {
            BooleanBuffer::collect_bool(len, |row| {
                array.is_valid(row) && (array.value(row) == text) == equal
            })
        }
        (None, None, Operand::Scalar(Value::String(a)), Operand::Scalar(Value::String(b))) => {
            BooleanBuffer::collect_bool(len, |_| (a == b) == equal)
        }
        _ => return None,
    };
    Some(Column::Boolean(BooleanArray::new(mask, None)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boolean_ops_treat_null_as_false_and_never_equal() {
        let sides = [None, Some(false), Some(true)];
        let pairs = || sides.iter().flat_map(|a| sides.map(|b| (*a, b)));
        let column = |side: Vec<Option<bool>>| Operand::Column(Column::Boolean(side.into()));
        let lhs = column(pairs().map(|(a, _)| a).collect());
        let rhs = column(pairs().map(|(_, b)| b).collect());
        let truth_table = |op: BinaryOp| match boolean_op(op, &lhs, &rhs, 9) {
            Some(Column::Boolean(array)) => {
                let letter = |value| match value {
                    None => '-',
                    Some(true) => 't',
                    Some(false) => 'f',
                };
                array.iter().map(letter).collect::<String>()
            }
            _ => String::new(),
        };
        // Each string covers nine rows. The left side is null, false, then true, for three rows each; within those, the
        // right side is null, false, true. `-` is a null result.
        assert_eq!(truth_table(BinaryOp::And), "fffffffft");
        assert_eq!(truth_table(BinaryOp::Or), "fftfftttt");
        assert_eq!(truth_table(BinaryOp::BitAnd), "-ffffffft");
        assert_eq!(truth_table(BinaryOp::BitOr), "-ftfftttt");
        assert_eq!(truth_table(BinaryOp::BitXor), "-ftfftttf");
        assert_eq!(truth_table(BinaryOp::Eq), "fffftffft");
        assert_eq!(truth_table(BinaryOp::NotEq), "ffffftftf");
        assert_eq!(truth_table(BinaryOp::Lt), "");
    }
}
