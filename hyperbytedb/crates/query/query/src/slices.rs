//! Cuts rows into slices of bounded size, for the steps that make them wider or copy them.

use std::ops::Range;

use crate::expression::column::Column;

/// The memory of a value, besides its text.
pub const CELL_BYTES: usize = 8;

/// The largest slice that a step takes. A single row is never too large.
#[derive(Debug, Clone, Copy)]
pub struct SliceLimit {
    pub max_bytes: usize,
    pub max_rows: usize,
    /// The bytes that the step adds to each row.
    pub added_row_bytes: usize,
}

impl SliceLimit {
    #[must_use]
    pub const fn bytes(max_bytes: usize) -> SliceLimit {
        SliceLimit {
            max_bytes,
            max_rows: usize::MAX,
            added_row_bytes: 0,
        }
    }

    /// How many of the first `rows` make a slice.
    fn fitting_rows(self, columns: &[Column], rows: Range<usize>) -> usize {
        let fixed_row_bytes = self.added_row_bytes + CELL_BYTES * (columns.len() + 1);
        let slice_bytes = |count: usize| {
            let text_bytes = columns
                .iter()
                .map(|column| column.text_bytes(rows.start..rows.start + count));
            count * fixed_row_bytes + text_bytes.sum::<usize>()
        };

        let max_count = (self.max_bytes / fixed_row_bytes).clamp(1, self.max_rows);
        let mut count = rows.len().min(max_count);
        while count > 1 && slice_bytes(count) > self.max_bytes {
            count /= 2;
        }
        count
    }
}

/// Rows that are stored by column.
pub trait Sliceable: Sized {
    fn row_count(&self) -> usize;

    /// The columns besides the time.
    fn value_columns(&self) -> &[Column];

    #[must_use]
    fn slice_rows(&self, offset: usize, len: usize) -> Self;

    /// Returns all rows in order. If they fit the limit, or there are none, they are the only slice.
    fn into_slices(self, limit: SliceLimit) -> Slices<Self> {
        Slices {
            rows: Some(self),
            offset: 0,
            limit,
        }
    }
}

/// See [`Sliceable::into_slices`].
pub struct Slices<T> {
    /// `None` after the last slice.
    rows: Option<T>,
    offset: usize,
    limit: SliceLimit,
}

impl<T: Sliceable> Iterator for Slices<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        let rows = self.rows.as_ref()?;
        let total = rows.row_count();
        let count = self
            .limit
            .fitting_rows(rows.value_columns(), self.offset..total);
        if count == total {
            return self.rows.take();
        }

        let slice = rows.slice_rows(self.offset, count);
        self.offset += count;
        if self.offset == total {
            self.rows = None;
        }
        Some(slice)
    }
}

#[cfg(test)]
mod tests {
    use arrow_array::StringArray;
    use proptest::prelude::*;

    use super::*;

    impl Sliceable for Column {
        fn row_count(&self) -> usize {
            self.len()
        }

        fn value_columns(&self) -> &[Column] {
            std::slice::from_ref(self)
        }

        fn slice_rows(&self, offset: usize, len: usize) -> Self {
            self.slice(offset, len)
        }
    }

    proptest! {
        #[test]
        fn slices_of_uneven_texts_have_all_rows_and_keep_the_limit(
            lengths in prop::collection::vec(prop_oneof![9 => 0..10_usize, 1 => 0..900_usize], 0..200),
            max_bytes in 1..2_000_usize,
            max_rows in 1..50_usize,
            added_row_bytes in 0..40_usize,
        ) {
            let texts: Vec<String> = lengths.iter().map(|length| "x".repeat(*length)).collect();
            let column = Column::String(StringArray::from(texts));
            let limit = SliceLimit { max_bytes, max_rows, added_row_bytes };

            let slices: Vec<Column> = column.clone().into_slices(limit).collect();

            for slice in slices.iter().filter(|slice| slice.len() > 1) {
                prop_assert!(slice.len() <= max_rows);
                prop_assert!(slice.bytes() + slice.len() * added_row_bytes <= max_bytes);
            }
            prop_assert_eq!(Column::concat(&slices).unwrap(), column);
        }
    }
}
