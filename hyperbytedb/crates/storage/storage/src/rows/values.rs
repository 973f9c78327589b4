//! The values of one column, for rows that may lack them.
//!
//! A dense column has an entry for every row, which may be null. A sparse column has entries only for the rows with a
//! value, and lists these rows. Without it, a measurement whose lines each carry one of a thousand fields would take a
//! thousand entries for each line.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{
    Array, ArrayRef, ArrowPrimitiveType, BooleanArray, PrimitiveArray, UInt32Array, new_null_array,
};
use arrow_buffer::bit_iterator::BitIndexIterator;
use arrow_buffer::{BooleanBuffer, BooleanBufferBuilder, NullBuffer};
use arrow_schema::DataType;
use arrow_select::filter::filter;
use arrow_select::take::take;

/// A column is kept sparse if it has more than this many rows for each value. Many readers need dense arrays, so a
/// column with few gaps is better left as it is.
pub const SPARSE_ROWS_PER_VALUE: usize = 8;

/// Returns true if so many values in so many rows are better kept in a sparse column.
#[must_use]
pub fn are_sparse(value_count: usize, row_count: usize) -> bool {
    value_count.saturating_mul(SPARSE_ROWS_PER_VALUE) < row_count
}

/// The values of a column. Methods that take or return a row treat both layouts alike.
#[derive(Debug, Clone)]
pub struct ColumnValues {
    entries: ArrayRef,
    /// Set if the column is sparse. Its entries then have no nulls.
    sparse: Option<Box<SparseRows>>,
}

#[derive(Debug, Clone)]
struct SparseRows {
    /// The row of each entry, ascending.
    rows: Vec<u32>,
    row_count: usize,
}

impl From<ArrayRef> for ColumnValues {
    fn from(entries: ArrayRef) -> Self {
        Self {
            entries,
            sparse: None,
        }
    }
}

impl ColumnValues {
    /// A sparse column. `rows` has the row of each of the `values`, in ascending order, and no value is null.
    #[must_use]
    pub fn sparse(values: ArrayRef, rows: Vec<u32>, row_count: usize) -> Self {
        debug_assert_eq!(values.len(), rows.len());
        debug_assert_eq!(values.null_count(), 0);
        debug_assert!(rows.is_sorted_by(|a, b| a < b));
        debug_assert!(rows.last().is_none_or(|row| (*row as usize) < row_count));

        Self {
            entries: values,
            sparse: Some(Box::new(SparseRows { rows, row_count })),
        }
    }

    /// As [`ColumnValues::sparse`], but the column is dense if many rows have a value.
    #[must_use]
    pub fn from_present(values: ArrayRef, rows: Vec<u32>, row_count: usize) -> Self {
        let is_sparse = are_sparse(rows.len(), row_count);
        let column = Self::sparse(values, rows, row_count);

        if is_sparse {
            column
        } else {
            column.to_array().into()
        }
    }

    /// The number of rows.
    #[must_use]
    pub fn len(&self) -> usize {
        match &self.sparse {
            Some(sparse) => sparse.row_count,
            None => self.entries.len(),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The number of rows with a value.
    #[must_use]
    pub fn value_count(&self) -> usize {
        self.entries.len() - self.entries.null_count()
    }

    /// The number of rows without a value.
    #[must_use]
    pub fn null_count(&self) -> usize {
        self.len() - self.value_count()
    }

    #[must_use]
    pub fn data_type(&self) -> &DataType {
        self.entries.data_type()
    }

    /// The array in which the values are kept. Its indices are rows only if the column is dense.
    #[must_use]
    pub fn entries(&self) -> &ArrayRef {
        &self.entries
    }

    /// The row of each entry; `None` if the column is dense.
    #[must_use]
    pub fn sparse_rows(&self) -> Option<&[u32]> {
        Some(&self.sparse.as_ref()?.rows)
    }

    #[must_use]
    pub fn is_sparse(&self) -> bool {
        self.sparse.is_some()
    }

    /// The entry with a row's value, if it has one.
    #[must_use]
    pub fn find_entry(&self, row: usize) -> Option<usize> {
        match self.sparse_rows() {
            Some(rows) => rows.binary_search(&(row as u32)).ok(),
            None => self.entries.is_valid(row).then_some(row),
        }
    }

    /// Returns true if a row has a value.
    #[must_use]
    pub fn is_valid(&self, row: usize) -> bool {
        self.find_entry(row).is_some()
    }

    /// The entries of a range of rows.
    #[must_use]
    pub fn entry_range(&self, rows: Range<usize>) -> Range<usize> {
        let Some(sparse_rows) = self.sparse_rows() else {
            return rows;
        };

        let start = sparse_rows.partition_point(|row| (*row as usize) < rows.start);
        let count = sparse_rows[start..].partition_point(|row| (*row as usize) < rows.end);
        start..start + count
    }

    /// The first row at or after `row` that has an entry.
    #[must_use]
    pub fn next_row_with_entry(&self, row: usize) -> Option<usize> {
        let Some(rows) = self.sparse_rows() else {
            return Some(row);
        };

        let entry = rows.partition_point(|other| (*other as usize) < row);
        Some(*rows.get(entry)? as usize)
    }

    /// The number of values in a range of rows.
    #[must_use]
    pub fn count_values(&self, rows: Range<usize>) -> usize {
        match self.entries.nulls() {
            Some(nulls) if !self.is_sparse() => {
                let first_bit = nulls.offset() + rows.start;
                nulls.buffer().count_set_bits_offset(first_bit, rows.len())
            }
            _ => self.entry_range(rows).len(),
        }
    }

    /// Calls `visit` with the row and the entry of each value in a range of rows.
    pub fn visit(&self, rows: Range<usize>, mut visit: impl FnMut(usize, usize)) {
        if let Some(sparse_rows) = self.sparse_rows() {
            for entry in self.entry_range(rows) {
                visit(sparse_rows[entry] as usize, entry);
            }
        } else if let Some(nulls) = self.entries.nulls() {
            let first_bit = nulls.offset() + rows.start;
            for offset in BitIndexIterator::new(nulls.validity(), first_bit, rows.len()) {
                visit(rows.start + offset, rows.start + offset);
            }
        } else {
            for row in rows {
                visit(row, row);
            }
        }
    }

    /// The rows that have a value.
    #[must_use]
    pub fn present_rows(&self) -> Cow<'_, [u32]> {
        if let Some(rows) = self.sparse_rows() {
            return Cow::Borrowed(rows);
        }

        let mut rows = Vec::with_capacity(self.value_count());
        self.visit(0..self.len(), |row, _| rows.push(row as u32));
        Cow::Owned(rows)
    }

    /// The values without nulls.
    #[must_use]
    pub fn present_values(&self) -> ArrayRef {
        let Some(nulls) = self.entries.nulls().filter(|nulls| nulls.null_count() > 0) else {
            return self.entries.clone();
        };

        let is_present = BooleanArray::new(nulls.inner().clone(), None);
        filter(&self.entries, &is_present).expect("the mask is as long as the array")
    }

    /// A bit for each row, set if it has a value; `None` if all have one.
    #[must_use]
    pub fn validity(&self) -> Option<BooleanBuffer> {
        if self.null_count() == 0 {
            return None;
        }
        let Some(rows) = self.sparse_rows() else {
            return Some(self.entries.nulls()?.inner().clone());
        };

        let mut bits = BooleanBufferBuilder::new(self.len());
        bits.append_n(self.len(), false);
        for row in rows {
            bits.set_bit(*row as usize, true);
        }
        Some(bits.finish())
    }

    /// An array with an entry for every row. For a sparse column this takes time and memory for every row.
    #[must_use]
    pub fn to_array(&self) -> ArrayRef {
        let Some(rows) = self.sparse_rows() else {
            return self.entries.clone();
        };
        let Some(nulls) = self.validity().map(NullBuffer::new) else {
            return self.entries.clone();
        };

        match self.data_type() {
            data_type if rows.is_empty() => new_null_array(data_type, self.len()),
            DataType::Float64 => spread_numbers::<Float64Type>(&self.entries, rows, nulls),
            DataType::Int64 => spread_numbers::<Int64Type>(&self.entries, rows, nulls),
            DataType::UInt64 => spread_numbers::<UInt64Type>(&self.entries, rows, nulls),
            _ => {
                let entries = spread(0.., rows, self.len());
                let entries = UInt32Array::new(entries.into(), Some(nulls));
                take(&self.entries, &entries, None).expect("each entry is taken once")
            }
        }
    }

    /// A range of rows. The entries are not copied.
    #[must_use]
    pub fn slice(&self, rows: Range<usize>) -> Self {
        let range = self.entry_range(rows.clone());
        let entries = self.entries.slice(range.start, range.len());
        let Some(sparse_rows) = self.sparse_rows() else {
            return entries.into();
        };

        let shifted = sparse_rows[range].iter().map(|row| row - rows.start as u32);
        Self::sparse(entries, shifted.collect(), rows.len())
    }

    /// The same rows with other entries, which have their nulls in the same places.
    #[must_use]
    pub fn with_entries(self, entries: ArrayRef) -> Self {
        debug_assert_eq!(entries.len(), self.entries.len());
        Self { entries, ..self }
    }

    /// The size of the buffers in bytes, including what other columns share.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.entries.get_array_memory_size() + self.sparse_rows().map_or(0, size_of_val)
    }

    /// The size of the texts in a range of rows, in bytes; 0 for other types.
    pub(super) fn text_bytes(&self, rows: Range<usize>) -> usize {
        let Some(texts) = self.entries.as_string_opt::<i32>() else {
            return 0;
        };

        let entries = self.entry_range(rows);
        let offsets = texts.value_offsets();
        (offsets[entries.end] - offsets[entries.start]) as usize
    }

    /// The size in bytes, regardless of buffers shared with other columns.
    #[must_use]
    pub fn data_bytes(&self) -> usize {
        let entries = self.entries.to_data().get_slice_memory_size().unwrap_or(0);
        entries + self.sparse_rows().map_or(0, size_of_val)
    }
}

/// Puts each item at its row, and the default at all others.
pub(super) fn spread<T: Clone + Default>(
    items: impl IntoIterator<Item = T>,
    rows: &[u32],
    row_count: usize,
) -> Vec<T> {
    let mut by_row = vec![T::default(); row_count];
    for (row, item) in rows.iter().zip(items) {
        by_row[*row as usize] = item;
    }
    by_row
}

fn spread_numbers<T: ArrowPrimitiveType>(
    values: &ArrayRef,
    rows: &[u32],
    nulls: NullBuffer,
) -> ArrayRef {
    let numbers = values.as_primitive::<T>().values().iter().copied();
    let numbers = spread(numbers, rows, nulls.len());
    Arc::new(PrimitiveArray::<T>::new(numbers.into(), Some(nulls)))
}
