//! A typed column of values, backed by an Arrow array.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::builder::{
    BooleanBuilder, Float64Builder, Int64Builder, StringBuilder, UInt64Builder,
};
use arrow_array::{
    Array, ArrayRef, BooleanArray, Float64Array, Int64Array, StringArray, UInt64Array,
    new_null_array,
};
use arrow_schema::DataType as ArrowType;
use arrow_select::concat::concat;
use arrow_select::filter::filter;
use arrow_select::take::take;
use influxql::ast::DataType;

use super::value::Value;
use crate::error::QueryError;

/// Nullable values of one type. Cheap to clone and slice.
#[derive(Debug, Clone, PartialEq)]
pub enum Column {
    Float(Float64Array),
    Integer(Int64Array),
    Unsigned(UInt64Array),
    String(StringArray),
    Boolean(BooleanArray),
    /// Values of several types. This occurs only in results: when `fill(n)` fills the gaps in a string or boolean
    /// column with a number (as in InfluxDB), when the values come from several subqueries, or when they are lists.
    Mixed(Arc<[Value]>),
    /// This many nulls of unknown type.
    Null(usize),
}

/// Binds the Arrow array of a typed column to a name and evaluates an expression.
macro_rules! with_array {
    (
        $column:expr,
        $array:ident => $body:expr,
        mixed($values:ident) => $mixed:expr,
        null($count:ident) => $null:expr
    ) => {
        match $column {
            Column::Float($array) => $body,
            Column::Integer($array) => $body,
            Column::Unsigned($array) => $body,
            Column::String($array) => $body,
            Column::Boolean($array) => $body,
            Column::Mixed($values) => $mixed,
            Column::Null($count) => $null,
        }
    };
}

/// Converts an error of an Arrow kernel.
pub(crate) fn arrow_error(error: &arrow_schema::ArrowError) -> QueryError {
    QueryError::Internal(format!("arrow: {error}"))
}

impl Column {
    /// Converts an Arrow array that a reader returned.
    ///
    /// # Errors
    /// [`QueryError::Internal`] for a type that [`crate::scan::BatchStream`] does not allow.
    pub fn from_array(array: &ArrayRef) -> Result<Column, QueryError> {
        let data = array.to_data();
        match array.data_type() {
            ArrowType::Float64 => Ok(Column::Float(data.into())),
            ArrowType::Int64 => Ok(Column::Integer(data.into())),
            ArrowType::UInt64 => Ok(Column::Unsigned(data.into())),
            ArrowType::Utf8 => Ok(Column::String(data.into())),
            ArrowType::Boolean => Ok(Column::Boolean(data.into())),
            ArrowType::Null => Ok(Column::Null(array.len())),
            other => Err(QueryError::Internal(format!(
                "scan reader returned a column of unsupported type {other}"
            ))),
        }
    }

    /// Converts the column to an Arrow array.
    #[must_use]
    pub fn to_array(&self) -> ArrayRef {
        match self {
            Column::Float(a) => Arc::new(a.clone()),
            Column::Integer(a) => Arc::new(a.clone()),
            Column::Unsigned(a) => Arc::new(a.clone()),
            Column::String(a) => Arc::new(a.clone()),
            Column::Boolean(a) => Arc::new(a.clone()),
            Column::Mixed(_) => self.without_fill_numbers().to_array(),
            Column::Null(len) => new_null_array(&ArrowType::Null, *len),
        }
    }

    /// Replaces every null in a column of strings or booleans by `number`.
    #[must_use]
    pub fn fill_nulls_mixed(&self, number: &Value) -> Column {
        let value = |row| match self.value(row) {
            Value::Null => number.clone(),
            value => value,
        };
        Column::Mixed((0..self.len()).map(value).collect())
    }

    /// Removes the numbers that [`Column::fill_nulls_mixed`] inserted.
    #[must_use]
    pub fn without_fill_numbers(&self) -> Column {
        let Column::Mixed(values) = self else {
            return self.clone();
        };
        let is_original = |v: &&Value| matches!(v, Value::String(_) | Value::Boolean(_));
        let mut out = ColumnBuilder::new(None);
        for value in values.iter() {
            out.push(Some(value).filter(is_original).unwrap_or(&Value::Null));
        }
        out.finish()
    }

    /// A column of `len` nulls; untyped if `data_type` is `None`.
    #[must_use]
    pub fn nulls(data_type: Option<DataType>, len: usize) -> Column {
        match data_type {
            Some(DataType::Float) => Column::Float(Float64Array::new_null(len)),
            Some(DataType::Integer) => Column::Integer(Int64Array::new_null(len)),
            Some(DataType::Unsigned) => Column::Unsigned(UInt64Array::new_null(len)),
            Some(DataType::String | DataType::Tag) => Column::String(StringArray::new_null(len)),
            Some(DataType::Boolean) => Column::Boolean(BooleanArray::new_null(len)),
            Some(DataType::AnyField) | None => Column::Null(len),
        }
    }

    /// A column that repeats `value` `len` times.
    #[must_use]
    pub fn repeated(value: &Value, len: usize) -> Column {
        match value {
            Value::Null => Column::Null(len),
            Value::Float(v) => Column::Float(Float64Array::from_value(*v, len)),
            Value::Integer(v) => Column::Integer(Int64Array::from_value(*v, len)),
            Value::Unsigned(v) => Column::Unsigned(UInt64Array::from_value(*v, len)),
            Value::String(v) => {
                Column::String(StringArray::from_iter_values(std::iter::repeat_n(v, len)))
            }
            Value::Boolean(v) => Column::Boolean(BooleanArray::from(vec![*v; len])),
            Value::StringList(_) => Column::Mixed(vec![value.clone(); len].into()),
        }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        with_array!(self, a => a.len(), mixed(v) => v.len(), null(n) => *n)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[must_use]
    pub fn is_null(&self, row: usize) -> bool {
        with_array!(self, a => a.is_null(row), mixed(v) => v[row] == Value::Null, null(_n) => true)
    }

    #[must_use]
    pub fn null_count(&self) -> usize {
        let is_null = |v: &&Value| **v == Value::Null;
        with_array!(self, a => a.null_count(), mixed(v) => v.iter().filter(is_null).count(), null(n) => *n)
    }

    /// The type of the values; `None` if there are only untyped nulls.
    #[must_use]
    pub fn data_type(&self) -> Option<DataType> {
        match self {
            Column::Float(_) => Some(DataType::Float),
            Column::Integer(_) => Some(DataType::Integer),
            Column::Unsigned(_) => Some(DataType::Unsigned),
            Column::String(_) => Some(DataType::String),
            Column::Boolean(_) => Some(DataType::Boolean),
            Column::Mixed(_) => self.without_fill_numbers().data_type(),
            Column::Null(_) => None,
        }
    }

    /// The value of a row.
    #[must_use]
    pub fn value(&self, row: usize) -> Value {
        if self.is_null(row) {
            return Value::Null;
        }
        match self {
            Column::Float(a) => Value::Float(a.value(row)),
            Column::Integer(a) => Value::Integer(a.value(row)),
            Column::Unsigned(a) => Value::Unsigned(a.value(row)),
            Column::String(a) => Value::String(a.value(row).to_owned()),
            Column::Boolean(a) => Value::Boolean(a.value(row)),
            Column::Mixed(values) => values[row].clone(),
            Column::Null(_) => Value::Null,
        }
    }

    /// The string in a row, if the value is one.
    #[must_use]
    pub fn text(&self, row: usize) -> Option<&str> {
        match self {
            Column::String(a) if a.is_valid(row) => Some(a.value(row)),
            _ => None,
        }
    }

    #[must_use]
    pub fn slice(&self, offset: usize, len: usize) -> Column {
        match self {
            Column::Float(a) => Column::Float(a.slice(offset, len)),
            Column::Integer(a) => Column::Integer(a.slice(offset, len)),
            Column::Unsigned(a) => Column::Unsigned(a.slice(offset, len)),
            Column::String(a) => Column::String(a.slice(offset, len)),
            Column::Boolean(a) => Column::Boolean(a.slice(offset, len)),
            Column::Mixed(values) => Column::Mixed(values[offset..offset + len].into()),
            Column::Null(_) => Column::Null(len),
        }
    }

    /// The rows at `indices`; a null index yields a null.
    ///
    /// # Errors
    /// [`QueryError::Internal`] when the Arrow kernel fails.
    pub fn take(&self, indices: &UInt64Array) -> Result<Column, QueryError> {
        if let Column::Null(_) = self {
            return Ok(Column::Null(indices.len()));
        }
        if let Column::Mixed(values) = self {
            let to_index = |row| usize::try_from(row).unwrap_or(usize::MAX);
            let value = |row: Option<u64>| row.and_then(|row| values.get(to_index(row)).cloned());
            let taken = indices.iter().map(|row| value(row).unwrap_or(Value::Null));
            return Ok(Column::Mixed(taken.collect()));
        }
        let taken = take(&*self.to_array(), indices, None).map_err(|e| arrow_error(&e))?;
        Column::from_array(&taken)
    }

    /// The rows where `mask` is true.
    ///
    /// # Errors
    /// [`QueryError::Internal`] when the Arrow kernel fails.
    pub fn filter(&self, mask: &BooleanArray) -> Result<Column, QueryError> {
        if let Column::Null(_) = self {
            return Ok(Column::Null(mask.true_count()));
        }
        if let Column::Mixed(values) = self {
            let selected = values
                .iter()
                .zip(mask)
                .filter(|(_, keep)| *keep == Some(true));
            return Ok(Column::Mixed(
                selected.map(|(value, _)| value.clone()).collect(),
            ));
        }
        let filtered = filter(&*self.to_array(), mask).map_err(|e| arrow_error(&e))?;
        Column::from_array(&filtered)
    }

    /// Concatenates columns. Untyped nulls take the type of the others.
    ///
    /// # Errors
    /// [`QueryError::Internal`] when the Arrow kernel fails, such as for more than 2 GiB of text.
    pub fn concat(columns: &[Column]) -> Result<Column, QueryError> {
        let data_type = columns.iter().find_map(Column::data_type);
        if let [only] = columns {
            return Ok(only.clone());
        }
        let has_other_type = |column: &Column| {
            let column_type = column.data_type();
            matches!(column, Column::Mixed(_)) || column_type.is_some() && column_type != data_type
        };
        if columns.iter().any(has_other_type) {
            let rows = |column: &Column| (0..column.len()).map(|row| column.value(row)).collect();
            let values: Vec<Vec<Value>> = columns.iter().map(rows).collect();
            return Ok(Column::Mixed(values.concat().into()));
        }
        if data_type.is_none() {
            return Ok(Column::Null(columns.iter().map(Column::len).sum()));
        }
        let arrays: Vec<ArrayRef> = columns
            .iter()
            .map(|column| {
                if column.data_type() == data_type {
                    column.to_array()
                } else {
                    Column::nulls(data_type, column.len()).to_array()
                }
            })
            .collect();
        let parts: Vec<&dyn Array> = arrays.iter().map(AsRef::as_ref).collect();
        let joined = concat(&parts).map_err(|e| arrow_error(&e))?;
        Column::from_array(&joined)
    }

    /// Returns true if [`Column::cast`] can convert this column to `to` without turning its values into nulls.
    #[must_use]
    pub fn can_cast_to(&self, to: DataType) -> bool {
        let is_number = |t| matches!(t, DataType::Float | DataType::Integer | DataType::Unsigned);
        self.data_type().is_none_or(|from| match to {
            DataType::AnyField => true,
            DataType::Tag => from == DataType::String,
            to => from == to || is_number(from) && is_number(to),
        })
    }

    /// Converts the column to another type by the rules of [`Value::cast`].
    #[must_use]
    pub fn cast(&self, to: DataType) -> Column {
        let is_same_type = match to {
            DataType::Tag => self.data_type() == Some(DataType::String),
            DataType::AnyField => true,
            other => self.data_type() == Some(other),
        };
        if is_same_type {
            return self.clone();
        }
        match (to, self) {
            (DataType::Float, Column::Integer(a)) => Column::Float(a.unary(|v| v as f64)),
            (DataType::Float, Column::Unsigned(a)) => Column::Float(a.unary(|v| v as f64)),
            (DataType::Integer, Column::Float(a)) => Column::Integer(a.unary(|v| v as i64)),
            (DataType::Integer, Column::Unsigned(a)) => Column::Integer(a.unary(|v| v as i64)),
            (DataType::Unsigned, Column::Float(a)) => Column::Unsigned(a.unary(|v| v as u64)),
            (DataType::Unsigned, Column::Integer(a)) => Column::Unsigned(a.unary(|v| v as u64)),
            _ => Column::nulls(Some(to), self.len()),
        }
    }

    /// The memory that the rows occupy, in bytes. Only this column's slice of a shared buffer is counted.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Column::Float(a) => a.len() * 8,
            Column::Integer(a) => a.len() * 8,
            Column::Unsigned(a) => a.len() * 8,
            Column::Boolean(a) => a.len() / 8 + 1,
            Column::String(a) => a.len() * 4 + self.text_bytes(0..a.len()),
            Column::Mixed(values) => values.iter().map(Value::bytes).sum(),
            Column::Null(_) => 0,
        }
    }

    /// The length of the texts in some rows, in bytes.
    #[must_use]
    pub fn text_bytes(&self, rows: Range<usize>) -> usize {
        match self {
            Column::String(a) => {
                let offsets = a.value_offsets();
                (offsets[rows.end] - offsets[rows.start]) as usize
            }
            Column::Mixed(values) => values[rows].iter().map(Value::heap_bytes).sum(),
            _ => 0,
        }
    }
}

/// The rows for which a new builder has room. Arrow's default takes 8 KiB for each column of a wide result with one row.
const INITIAL_CAPACITY: usize = 32;

/// Builds a column value by value. The first non-null value determines the type unless one is given. Values of other
/// types become nulls.
#[derive(Debug)]
pub struct ColumnBuilder {
    inner: TypedBuilder,
}

#[derive(Debug)]
enum TypedBuilder {
    Float(Float64Builder),
    Integer(Int64Builder),
    Unsigned(UInt64Builder),
    String(StringBuilder),
    Boolean(BooleanBuilder),
    Unknown(usize),
}

impl ColumnBuilder {
    #[must_use]
    pub fn new(data_type: Option<DataType>) -> ColumnBuilder {
        let inner = match data_type {
            Some(DataType::Float) => {
                TypedBuilder::Float(Float64Builder::with_capacity(INITIAL_CAPACITY))
            }
            Some(DataType::Integer) => {
                TypedBuilder::Integer(Int64Builder::with_capacity(INITIAL_CAPACITY))
            }
            Some(DataType::Unsigned) => {
                TypedBuilder::Unsigned(UInt64Builder::with_capacity(INITIAL_CAPACITY))
            }
            Some(DataType::String | DataType::Tag) => TypedBuilder::String(
                StringBuilder::with_capacity(INITIAL_CAPACITY, INITIAL_CAPACITY),
            ),
            Some(DataType::Boolean) => TypedBuilder::Boolean(BooleanBuilder::new()),
            Some(DataType::AnyField) | None => TypedBuilder::Unknown(0),
        };
        ColumnBuilder { inner }
    }

    fn infer_type(&mut self, value: &Value) {
        let TypedBuilder::Unknown(nulls) = self.inner else {
            return;
        };
        let data_type = match value {
            Value::Null | Value::StringList(_) => return,
            Value::Float(_) => DataType::Float,
            Value::Integer(_) => DataType::Integer,
            Value::Unsigned(_) => DataType::Unsigned,
            Value::String(_) => DataType::String,
            Value::Boolean(_) => DataType::Boolean,
        };
        *self = ColumnBuilder::new(Some(data_type));
        for _ in 0..nulls {
            self.push(&Value::Null);
        }
    }

    pub fn push(&mut self, value: &Value) {
        self.infer_type(value);
        match (&mut self.inner, value) {
            (TypedBuilder::Float(b), Value::Float(v)) => b.append_value(*v),
            (TypedBuilder::Integer(b), Value::Integer(v)) => b.append_value(*v),
            (TypedBuilder::Unsigned(b), Value::Unsigned(v)) => b.append_value(*v),
            (TypedBuilder::String(b), Value::String(v)) => b.append_value(v),
            (TypedBuilder::Boolean(b), Value::Boolean(v)) => b.append_value(*v),
            (TypedBuilder::Float(b), _) => b.append_null(),
            (TypedBuilder::Integer(b), _) => b.append_null(),
            (TypedBuilder::Unsigned(b), _) => b.append_null(),
            (TypedBuilder::String(b), _) => b.append_null(),
            (TypedBuilder::Boolean(b), _) => b.append_null(),
            (TypedBuilder::Unknown(nulls), _) => *nulls += 1,
        }
    }

    #[must_use]
    pub fn finish(self) -> Column {
        match self.inner {
            TypedBuilder::Float(mut b) => Column::Float(b.finish()),
            TypedBuilder::Integer(mut b) => Column::Integer(b.finish()),
            TypedBuilder::Unsigned(mut b) => Column::Unsigned(b.finish()),
            TypedBuilder::String(mut b) => Column::String(b.finish()),
            TypedBuilder::Boolean(mut b) => Column::Boolean(b.finish()),
            TypedBuilder::Unknown(nulls) => Column::Null(nulls),
        }
    }
}
