//! Collects the selected rows of a column's pages into one array.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::builder::{ArrayBuilder, StringBuilder};
use arrow_array::{
    Array, ArrayRef, BooleanArray, DictionaryArray, Float64Array, Int32Array, Int64Array,
    StringArray, TimestampNanosecondArray, UInt64Array,
};
use arrow_buffer::{BooleanBuffer, BooleanBufferBuilder, Buffer, NullBuffer};
use arrow_schema::{DataType, TimeUnit};

use super::decoded_page::{DecodedPage, PageValues};
use super::levels::PresentRows;
use crate::rows::values::ColumnValues;

/// An array of texts holds at most twice as much, and one page or dictionary far less.
const MAX_TEXT_BYTES: usize = 1 << 30;

/// Decoded values and their validity bits.
pub struct ColumnBuilder {
    /// For each row its number, or the position of its text in `texts`. 0 for null, unless nulls are left out.
    pub numbers: Vec<i64>,
    nulls: Nulls,
    /// The texts that the rows use, which may be few of a large dictionary. Allocated at the first text.
    texts: Option<StringBuilder>,
    /// For each entry of the current dictionary, its position in `texts` plus one, or 0 if no row has used it.
    positions: Vec<u32>,
    /// The values of some rows of a page, without their nulls.
    values: Vec<i64>,
}

/// Where the nulls are. Rows after the last null may be left out, so that pages without nulls cost nothing here.
enum Nulls {
    /// `numbers` has an entry for each null, and here is a bit for each row.
    Marked(BooleanBufferBuilder),
    /// `numbers` lacks `count` nulls, and `rows` has the row of each number.
    Omitted { rows: Vec<u32>, count: usize },
}

impl ColumnBuilder {
    /// Builds a column with an entry for each of about so many rows.
    #[must_use]
    pub fn dense(rows: usize) -> Self {
        Self::new(rows, Nulls::Marked(BooleanBufferBuilder::new(0)))
    }

    /// Builds a column of at most about so many values, which is sparse if they turn out to be few for its rows.
    #[must_use]
    pub fn sparse(values: usize) -> Self {
        let rows = Vec::new();
        Self::new(values, Nulls::Omitted { rows, count: 0 })
    }

    fn new(capacity: usize, nulls: Nulls) -> Self {
        Self {
            numbers: Vec::with_capacity(capacity),
            nulls,
            texts: None,
            positions: Vec::new(),
            values: Vec::new(),
        }
    }

    #[must_use]
    pub fn row_count(&self) -> usize {
        match self.nulls {
            Nulls::Marked(_) => self.numbers.len(),
            Nulls::Omitted { count, .. } => self.numbers.len() + count,
        }
    }

    #[must_use]
    pub fn has_nulls(&self) -> bool {
        match &self.nulls {
            Nulls::Marked(validity) => !validity.is_empty(),
            Nulls::Omitted { count, .. } => *count > 0,
        }
    }

    /// Must be called before the first page that uses a dictionary of texts.
    pub fn begin_dictionary(&mut self, dictionary: &StringArray) {
        self.positions = vec![0; dictionary.len()];
    }

    /// Appends ascending parts of a page. Returns `None` if a code is not in the dictionary, or the texts are too long.
    #[must_use]
    pub fn append_page(
        &mut self,
        page: &DecodedPage,
        parts: &[Range<usize>],
        dictionary: Option<&StringArray>,
    ) -> Option<()> {
        let mut next_row = 0;
        let mut next_value = 0;
        for part in parts {
            let first = next_value + page.present.count(next_row..part.start, next_value);
            next_row = part.end;
            next_value = first + page.present.count(part.clone(), first);

            self.load_values(&page.values, first..next_value, dictionary)?;
            let has_nulls = self.values.len() < part.len();
            match &page.present {
                PresentRows::Marked(bits) if has_nulls => {
                    let bits = bits.slice(part.start, part.len());
                    self.append_with_nulls(part.len(), bits.set_indices(), Some(&bits));
                }
                PresentRows::Listed(rows) if has_nulls => {
                    let positions = rows[first..next_value]
                        .iter()
                        .map(|row| *row as usize - part.start);
                    self.append_with_nulls(part.len(), positions, None);
                }
                _ => self.numbers.extend_from_slice(&self.values),
            }
        }
        Some(())
    }

    /// Puts some values of a page into `self.values`.
    fn load_values(
        &mut self,
        values: &PageValues,
        range: Range<usize>,
        dictionary: Option<&StringArray>,
    ) -> Option<()> {
        self.values.clear();
        if range.is_empty() {
            return Some(());
        }

        match values {
            PageValues::Numbers(numbers) => numbers.append(range, &mut self.values),
            PageValues::Codes(codes) => {
                let dictionary = dictionary?;
                let texts = self.texts.get_or_insert_default();
                codes.append(range, &mut self.values);
                for value in &mut self.values {
                    let position = self.positions.get_mut(*value as usize)?;
                    if *position == 0 {
                        texts.append_value(dictionary.value(*value as usize));
                        *position = texts.len() as u32;
                    }
                    *value = i64::from(*position) - 1;
                }
            }
            PageValues::Texts(page_texts) => {
                let texts = self.texts.get_or_insert_default();
                for index in range {
                    self.values.push(texts.len() as i64);
                    texts.append_value(page_texts.value(index));
                }
            }
        }

        let texts = self.texts.as_ref();
        let text_bytes = texts.map_or(0, |texts| texts.values_slice().len());
        (text_bytes <= MAX_TEXT_BYTES).then_some(())
    }

    /// Appends `length` rows, and gives `self.values` to those at `positions`. `bits` marks the same rows, if it is at hand.
    fn append_with_nulls(
        &mut self,
        length: usize,
        positions: impl Iterator<Item = usize>,
        bits: Option<&BooleanBuffer>,
    ) {
        let start = self.row_count();
        self.record_rows_without_nulls();

        match (&mut self.nulls, bits) {
            (Nulls::Omitted { rows, count }, _) => {
                rows.extend(positions.map(|position| (start + position) as u32));
                *count += length - self.values.len();
                self.numbers.extend_from_slice(&self.values);
            }
            (Nulls::Marked(validity), Some(bits)) => {
                validity.append_buffer(bits);
                append_spread(&self.values, positions, length, &mut self.numbers);
            }
            (Nulls::Marked(validity), None) => {
                validity.append_n(length, false);
                let positions = positions.inspect(|it| validity.set_bit(start + it, true));
                append_spread(&self.values, positions, length, &mut self.numbers);
            }
        }
    }

    /// Adds the rows that [`Nulls`] leaves out.
    fn record_rows_without_nulls(&mut self) {
        let end = self.row_count();
        match &mut self.nulls {
            Nulls::Marked(validity) => validity.append_n(end - validity.len(), true),
            Nulls::Omitted { rows, count } => rows.extend((rows.len() + *count) as u32..end as u32),
        }
    }

    /// Texts become a dictionary array.
    #[must_use]
    pub fn finish(mut self, data_type: &DataType) -> Option<ColumnValues> {
        if !self.has_nulls() {
            return self.into_array(data_type, None).map(ColumnValues::from);
        }

        let row_count = self.row_count();
        self.record_rows_without_nulls();
        match &mut self.nulls {
            Nulls::Marked(validity) => {
                let nulls = Some(NullBuffer::new(validity.finish()));
                self.into_array(data_type, nulls).map(ColumnValues::from)
            }
            Nulls::Omitted { rows, .. } => {
                let rows = std::mem::take(rows);
                self.numbers.shrink_to_fit();
                let values = self.into_array(data_type, None)?;
                Some(ColumnValues::from_present(values, rows, row_count))
            }
        }
    }

    fn into_array(self, data_type: &DataType, nulls: Option<NullBuffer>) -> Option<ArrayRef> {
        let numbers = self.numbers;
        Some(match data_type {
            DataType::Int64 => Arc::new(Int64Array::new(numbers.into(), nulls)),
            DataType::UInt64 => Arc::new(UInt64Array::new(Buffer::from_vec(numbers).into(), nulls)),
            DataType::Float64 => {
                Arc::new(Float64Array::new(Buffer::from_vec(numbers).into(), nulls))
            }
            DataType::Timestamp(TimeUnit::Nanosecond, zone) => {
                let times = TimestampNanosecondArray::new(numbers.into(), nulls);
                Arc::new(times.with_timezone_opt(zone.clone()))
            }
            DataType::Boolean => {
                let values = BooleanBuffer::collect_bool(numbers.len(), |row| numbers[row] != 0);
                Arc::new(BooleanArray::new(values, nulls))
            }
            DataType::Utf8 => {
                let keys = numbers.iter().map(|position| *position as i32).collect();
                let texts = Arc::new(self.texts.unwrap_or_default().finish());
                Arc::new(DictionaryArray::try_new(Int32Array::new(keys, nulls), texts).ok()?)
            }
            _ => return None,
        })
    }
}

/// Appends `length` numbers: the values at their positions, and zeros between them.
fn append_spread(
    values: &[i64],
    positions: impl Iterator<Item = usize>,
    length: usize,
    numbers: &mut Vec<i64>,
) {
    let start = numbers.len();
    numbers.resize(start + length, 0);

    let appended = &mut numbers[start..];
    for (position, value) in positions.zip(values) {
        appended[position] = *value;
    }
}
