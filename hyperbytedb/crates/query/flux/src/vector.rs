//! The values of one column.
//!
//! A column with one value for all rows stores it once, which covers the group key and most tags. Every other column is
//! an Arrow buffer of 64-bit words, whatever its type, so that one piece of code moves rows for all types. The words of
//! a string column are indexes into a pool of strings, which columns may share. Building a column reserves its memory,
//! and so can fail.
//!
//! A constant does not know its length, which is why many methods take the number of rows.

mod builder;
mod rows;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::ops::{Deref, Range};
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{
    Array, ArrayRef, BooleanArray, Float64Array, Int64Array, LargeStringArray, StringArray,
    UInt64Array,
};
use arrow_buffer::{ArrowNativeType, BooleanBuffer, Buffer, NullBuffer, ScalarBuffer};
use arrow_schema::DataType;

use crate::error::{Error, Result};
use crate::memory::{Reservation, check_memory};
use crate::value::Value;

pub(crate) use builder::VectorBuilder;
pub(crate) use rows::{RowClasses, first_sorted_rows, sorted_rows};

/// The number of a row in its table.
pub(crate) type Row = u32;

/// Stands for a row of nulls in a list of rows.
pub(crate) const NO_ROW: Row = Row::MAX;

/// The types that a column can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Type {
    Bool,
    Int,
    UInt,
    Float,
    String,
    Time,
}

impl Type {
    pub fn name(self) -> &'static str {
        match self {
            Self::Bool => "bool",
            Self::Int => "int",
            Self::UInt => "uint",
            Self::Float => "float",
            Self::String => "string",
            Self::Time => "time",
        }
    }

    pub fn is_number(self) -> bool {
        matches!(self, Self::Int | Self::UInt | Self::Float)
    }
}

/// One value of a column. Cells are totally ordered, with null first and then NaN.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Cell<'a> {
    Null,
    Bool(bool),
    Int(i64),
    UInt(u64),
    Float(f64),
    String(&'a str),
    Time(i64),
}

impl<'a> Cell<'a> {
    #[inline]
    pub fn kind(self) -> Option<Type> {
        Some(match self {
            Self::Null => return None,
            Self::Bool(_) => Type::Bool,
            Self::Int(_) => Type::Int,
            Self::UInt(_) => Type::UInt,
            Self::Float(_) => Type::Float,
            Self::String(_) => Type::String,
            Self::Time(_) => Type::Time,
        })
    }

    /// The word that stores the cell; 0 for a null or a string.
    #[inline]
    fn word(self) -> u64 {
        match self {
            Self::Null | Self::String(_) => 0,
            Self::Bool(value) => value.into(),
            Self::Int(number) | Self::Time(number) => number.cast_unsigned(),
            Self::UInt(number) => number,
            Self::Float(number) => number.to_bits(),
        }
    }

    /// What cells are compared by.
    #[inline]
    fn identity(self) -> (Option<Type>, u64, Option<&'a str>) {
        match self {
            Self::String(text) => (Some(Type::String), 0, Some(text)),
            other => (
                other.kind(),
                other.kind().map_or(0, |kind| rank(other.word(), kind)),
                None,
            ),
        }
    }
}

/// Maps the word of any type but string to an unsigned number that sorts like its value.
#[inline]
fn rank(word: u64, kind: Type) -> u64 {
    const SIGN: u64 = 1 << 63;
    match kind {
        Type::Int | Type::Time => word ^ SIGN,
        Type::Float if f64::from_bits(word).is_nan() => 0,
        // Both zeros get the same rank.
        Type::Float if word > SIGN => !word,
        Type::Float => word | SIGN,
        Type::Bool | Type::UInt | Type::String => word,
    }
}

impl PartialEq for Cell<'_> {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.identity() == other.identity()
    }
}

impl Eq for Cell<'_> {}

impl PartialOrd for Cell<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Cell<'_> {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.identity().cmp(&other.identity())
    }
}

impl Hash for Cell<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self.identity() {
            (_, _, Some(text)) => text.hash(state),
            (_, rank, None) => rank.hash(state),
        }
    }
}

/// The values of a column. Cloning shares them.
#[derive(Debug, Clone)]
pub(crate) enum Vector {
    /// A value with a column type. The table knows the number of rows.
    Constant(Value),
    Varying(Arc<WordBuffer>),
}

/// The words of a column that is not constant.
#[derive(Debug)]
pub(crate) struct WordBuffer {
    kind: Type,
    /// The word of a null is arbitrary.
    words: ScalarBuffer<u64>,
    nulls: Option<NullBuffer>,
    strings: Option<Arc<StringPool>>,
    _memory: Reservation,
}

/// The strings that the words of some columns refer to.
#[derive(Debug)]
struct StringPool {
    array: LargeStringArray,
    _memory: Reservation,
}

impl Deref for StringPool {
    type Target = LargeStringArray;

    fn deref(&self) -> &LargeStringArray {
        &self.array
    }
}

/// The memory of a varying column apart from its values.
const WORDS_BYTES: usize = 256;

impl WordBuffer {
    #[inline]
    fn cell(&self, row: usize) -> Cell<'_> {
        if self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return Cell::Null;
        }
        let word = self.words[row];
        match self.kind {
            Type::Bool => Cell::Bool(word != 0),
            Type::Int => Cell::Int(word.cast_signed()),
            Type::UInt => Cell::UInt(word),
            Type::Float => Cell::Float(f64::from_bits(word)),
            Type::Time => Cell::Time(word.cast_signed()),
            Type::String => self
                .strings
                .as_ref()
                .map_or(Cell::Null, |all| Cell::String(all.value(word as usize))),
        }
    }

    fn typed<T: ArrowNativeType>(&self) -> &[T] {
        self.words.inner().typed_data()
    }
}

impl Vector {
    /// A column of any type but string. `T` must have 64 bits.
    pub fn new<T: ArrowNativeType>(
        kind: Type,
        values: Vec<T>,
        nulls: Option<NullBuffer>,
    ) -> Result<Self> {
        Self::from_buffer(kind, Buffer::from_vec(values), nulls)
    }

    fn from_buffer(kind: Type, words: Buffer, nulls: Option<NullBuffer>) -> Result<Self> {
        let memory = Reservation::with_bytes(WORDS_BYTES + words.len())?;
        Ok(Self::from_parts(kind, words.into(), nulls, None, memory))
    }

    fn from_parts(
        kind: Type,
        words: ScalarBuffer<u64>,
        nulls: Option<NullBuffer>,
        strings: Option<Arc<StringPool>>,
        memory: Reservation,
    ) -> Self {
        let nulls = nulls.filter(|nulls| nulls.null_count() > 0);
        Self::Varying(Arc::new(WordBuffer {
            kind,
            words,
            nulls,
            strings,
            _memory: memory,
        }))
    }

    pub fn from_options<T: ArrowNativeType>(
        kind: Type,
        values: impl IntoIterator<Item = Option<T>>,
    ) -> Result<Self> {
        let (values, valid): (Vec<T>, Vec<bool>) = values
            .into_iter()
            .map(|value| (value.unwrap_or_default(), value.is_some()))
            .unzip();
        Self::new(kind, values, valid.contains(&false).then(|| valid.into()))
    }

    pub fn from_bools(values: impl IntoIterator<Item = Option<bool>>) -> Result<Self> {
        Self::from_options(
            Type::Bool,
            values.into_iter().map(|value| value.map(u64::from)),
        )
    }

    pub fn from_cells<'a>(kind: Type, cells: impl IntoIterator<Item = Cell<'a>>) -> Result<Self> {
        let mut cells = cells.into_iter();
        let mut builder = VectorBuilder::new(kind, cells.size_hint().0)?;
        cells.try_for_each(|cell| builder.push(cell))?;
        Ok(builder.finish())
    }

    pub fn from_strings<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<Self> {
        Self::from_cells(Type::String, texts.into_iter().map(Cell::String))
    }

    pub fn from_times(times: &Int64Array) -> Result<Self> {
        Self::from_buffer(Type::Time, times.values().inner().clone(), None)
    }

    /// Converts the values of a field that storage returned. Numbers are not copied.
    pub fn from_arrow(array: &dyn Array) -> Result<Self> {
        let (kind, words) = match array.data_type() {
            DataType::Float64 => (
                Type::Float,
                array.as_primitive::<Float64Type>().values().inner(),
            ),
            DataType::Int64 => (
                Type::Int,
                array.as_primitive::<Int64Type>().values().inner(),
            ),
            DataType::UInt64 => (
                Type::UInt,
                array.as_primitive::<UInt64Type>().values().inner(),
            ),
            DataType::Boolean => return Self::from_bools(array.as_boolean()),
            DataType::Utf8 => {
                let cells = array
                    .as_string::<i32>()
                    .iter()
                    .map(|text| text.map_or(Cell::Null, Cell::String));
                return Self::from_cells(Type::String, cells);
            }
            other => {
                return Err(Error::node(format!(
                    "storage returned values of type {other}"
                )));
            }
        };
        Self::from_buffer(kind, words.clone(), array.nulls().cloned())
    }

    /// Converts to the values of a field to be written. Times become integers. Strings must add up to less than 2 GiB.
    pub fn to_arrow(&self, rows: usize) -> ArrayRef {
        let nulls = self.nulls(rows);
        match self.kind() {
            Type::Float => Arc::new(Float64Array::new(
                self.floats(rows).into_owned().into(),
                nulls,
            )),
            Type::Int | Type::Time => {
                Arc::new(Int64Array::new(self.ints(rows).into_owned().into(), nulls))
            }
            Type::UInt => Arc::new(UInt64Array::new(
                self.words(rows).into_owned().into(),
                nulls,
            )),
            Type::Bool => Arc::new(BooleanArray::new(
                self.words(rows).iter().map(|&word| word != 0).collect(),
                nulls,
            )),
            Type::String => Arc::new(
                (0..rows)
                    .map(|row| self.string(row))
                    .collect::<StringArray>(),
            ),
        }
    }

    pub fn kind(&self) -> Type {
        match self {
            Self::Constant(value) => value.column_type().unwrap_or(Type::String),
            Self::Varying(words) => words.kind,
        }
    }

    pub fn constant(&self) -> Option<&Value> {
        match self {
            Self::Constant(value) => Some(value),
            Self::Varying(_) => None,
        }
    }

    #[inline]
    pub fn cell(&self, row: usize) -> Cell<'_> {
        match self {
            Self::Constant(value) => value.cell().unwrap_or(Cell::Null),
            Self::Varying(words) => words.cell(row),
        }
    }

    pub fn string(&self, row: usize) -> Option<&str> {
        match self.cell(row) {
            Cell::String(text) => Some(text),
            _ => None,
        }
    }

    pub fn value(&self, row: usize) -> Value {
        match self {
            Self::Constant(value) => value.clone(),
            Self::Varying(words) => Value::from_cell(words.cell(row), words.kind),
        }
    }

    #[inline]
    pub fn is_valid(&self, row: usize) -> bool {
        match self {
            Self::Constant(value) => !value.is_null(),
            Self::Varying(words) => words.nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)),
        }
    }

    /// `None` if no row is null.
    pub fn nulls(&self, rows: usize) -> Option<NullBuffer> {
        match self {
            Self::Constant(value) => {
                (value.is_null() && rows > 0).then(|| NullBuffer::new_null(rows))
            }
            Self::Varying(words) => words.nulls.clone(),
        }
    }

    fn words(&self, rows: usize) -> Cow<'_, [u64]> {
        match self {
            Self::Constant(_) => vec![self.cell(0).word(); rows].into(),
            Self::Varying(words) => words.typed().into(),
        }
    }

    /// The values of an integer or time column, the bits of an unsigned one, or 0 and 1. Nulls are arbitrary.
    pub fn ints(&self, rows: usize) -> Cow<'_, [i64]> {
        match self {
            Self::Constant(_) => vec![self.cell(0).word().cast_signed(); rows].into(),
            Self::Varying(words) => words.typed().into(),
        }
    }

    /// The values of a numeric column, converted. Nulls are arbitrary.
    pub fn floats(&self, rows: usize) -> Cow<'_, [f64]> {
        match (self, self.kind()) {
            (Self::Varying(words), Type::Float) => words.typed().into(),
            (_, Type::Float) => vec![f64::from_bits(self.cell(0).word()); rows].into(),
            (_, Type::UInt) => self
                .words(rows)
                .iter()
                .map(|&number| number as f64)
                .collect(),
            _ => self
                .ints(rows)
                .iter()
                .map(|&number| number as f64)
                .collect(),
        }
    }

    /// Unsigned numbers that sort like the values, for any type but string. The rank of a null is arbitrary.
    pub fn ranks(&self, rows: usize) -> Vec<u64> {
        let kind = self.kind();
        self.words(rows)
            .iter()
            .map(|&word| rank(word, kind))
            .collect()
    }

    /// A column that sorts like this one, with each string replaced by its rank, so that sorting compares only numbers.
    fn without_strings(&self) -> Result<Self> {
        let Self::Varying(source) = self else {
            return Ok(self.clone());
        };
        let Some(all) = self.strings() else {
            return Ok(self.clone());
        };
        let WordBuffer { words, nulls, .. } = &**source;
        check_memory(24 * all.len())?;
        let mut order: Vec<_> = (0..all.len()).collect();
        order.sort_by_key(|&index| all.value(index));
        let mut ranks = vec![0_u64; all.len()];
        for (same, rank) in order
            .chunk_by(|&one, &next| all.value(one) == all.value(next))
            .zip(0..)
        {
            same.iter().for_each(|&index| ranks[index] = rank);
        }
        let ranked = words
            .iter()
            .map(|&word| ranks.get(word as usize).copied().unwrap_or(0));
        Self::new(Type::UInt, ranked.collect(), nulls.clone())
    }

    /// An upper bound on the length of the column's strings. The pool may have strings that no row uses.
    pub fn longest_string(&self) -> usize {
        match self {
            Self::Constant(_) => self.bytes(),
            Self::Varying(_) => self
                .strings()
                .and_then(|all| all.offsets().lengths().max())
                .unwrap_or(0),
        }
    }

    fn strings(&self) -> Option<&LargeStringArray> {
        match self {
            Self::Varying(words) => words.strings.as_ref().map(|all| &all.array),
            Self::Constant(_) => None,
        }
    }

    fn text_bytes(&self, rows: &[Row]) -> usize {
        let texts = rows
            .iter()
            .filter(|&&row| row != NO_ROW)
            .filter_map(|&row| self.string(row as usize));
        texts.map(str::len).sum()
    }

    /// Copies some rows, in the given order. [`NO_ROW`] gives a null.
    pub fn take(&self, rows: &[Row]) -> Result<Self> {
        let has_gaps = rows.contains(&NO_ROW);
        match self {
            Self::Constant(_) if !has_gaps => Ok(self.clone()),
            // This needs no buffer, which makes tables of one row much smaller.
            Self::Varying(source) if rows.len() == 1 && !has_gaps && source.strings.is_none() => {
                Ok(Self::Constant(self.value(rows[0] as usize)))
            }
            // Sharing the strings would keep many alive for the sake of a few; copying could repeat long ones.
            Self::Varying(source)
                if source.strings.as_ref().is_none_or(|all| {
                    all.len() <= 2 * rows.len() || self.text_bytes(rows) > all.value_data().len()
                }) =>
            {
                let memory = Reservation::with_bytes(WORDS_BYTES + 8 * rows.len())?;
                let words = rows
                    .iter()
                    .map(|&row| source.words.get(row as usize).copied().unwrap_or(0));
                let is_valid =
                    |index: usize| rows[index] != NO_ROW && self.is_valid(rows[index] as usize);
                let nulls = (has_gaps || source.nulls.is_some())
                    .then(|| NullBuffer::new(BooleanBuffer::collect_bool(rows.len(), is_valid)));
                Ok(Self::from_parts(
                    source.kind,
                    words.collect(),
                    nulls,
                    source.strings.clone(),
                    memory,
                ))
            }
            _ => {
                let cell = |&row: &Row| {
                    if row == NO_ROW {
                        Cell::Null
                    } else {
                        self.cell(row as usize)
                    }
                };
                Self::from_cells(self.kind(), rows.iter().map(cell))
            }
        }
    }

    /// A short-lived column of some rows. Numbers are not copied, so it keeps the whole buffer alive without counting
    /// it.
    pub fn view(&self, rows: Range<usize>) -> Result<Self> {
        match self {
            Self::Constant(_) => Ok(self.clone()),
            Self::Varying(source) if source.strings.is_none() => {
                let nulls = source
                    .nulls
                    .as_ref()
                    .map(|nulls| nulls.slice(rows.start, rows.len()));
                let words = source.words.slice(rows.start, rows.len());
                Ok(Self::from_parts(
                    source.kind,
                    words,
                    nulls,
                    None,
                    Reservation::new(),
                ))
            }
            Self::Varying(_) => {
                self.take(&(rows.start as Row..rows.end as Row).collect::<Vec<_>>())
            }
        }
    }

    /// The memory that the values occupy.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Constant(Value::String(text)) => text.len(),
            Self::Constant(_) => 0,
            Self::Varying(words) => {
                let strings = words.strings.as_ref();
                8 * words.words.len()
                    + strings.map_or(0, |all| 8 * all.len() + all.value_data().len())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn take_copies_no_more_text_than_its_source_has() {
        let texts = ["a".repeat(1000), "b".repeat(1000)];
        let texts: Vec<_> = texts
            .into_iter()
            .chain((0..1000).map(|number| number.to_string()))
            .collect();
        let source = Vector::from_strings(texts.iter().map(String::as_str)).unwrap();
        let taken = source.take(&[0, 1].repeat(100)).unwrap();
        assert_eq!(taken.string(199), Some(&*texts[1]));
        assert!(taken.bytes() <= source.bytes());
    }
}
