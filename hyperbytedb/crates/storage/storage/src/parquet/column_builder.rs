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
use crate::rows::values::ColumnValues;

/// An array of texts holds at most twice as much, and one page or dictionary far less.
const MAX_TEXT_BYTES: usize = 1 << 30;

/// Decoded values and their validity bits.
pub struct ColumnBuilder {
    /// For each row its number, or the position of its text in `texts`. 0 for null, unless nulls are left out.
    pub numbers: Vec<i64>,
    /// The number of nulls that `numbers` lacks; `None` if it has an entry for each.
    omitted_nulls: Option<usize>,
    /// Allocated at the first null. It lacks the valid rows at the end.
    validity: Option<BooleanBufferBuilder>,
    /// The texts that the rows use, which may be few of a large dictionary. Allocated at the first text.
    texts: Option<StringBuilder>,
    /// For each entry of the current dictionary, its position in `texts` plus one, or 0 if no row has used it.
    positions: Vec<u32>,
    /// The values of some rows of a page, without their nulls.
    values: Vec<i64>,
}

impl ColumnBuilder {
    /// With `may_be_sparse`, a column with few values becomes a sparse one.
    #[must_use]
    pub fn new(rows: usize, may_be_sparse: bool) -> Self {
        Self {
            numbers: Vec::with_capacity(rows),
            omitted_nulls: may_be_sparse.then_some(0),
            validity: None,
            texts: None,
            positions: Vec::new(),
            values: Vec::new(),
        }
    }

    #[must_use]
    pub fn row_count(&self) -> usize {
        self.numbers.len() + self.omitted_nulls.unwrap_or(0)
    }

    #[must_use]
    pub fn has_nulls(&self) -> bool {
        self.validity.is_some()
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
        let count_values = |rows: Range<usize>| match &page.validity {
            Some(bits) => {
                (bits.inner()).count_set_bits_offset(bits.offset() + rows.start, rows.len())
            }
            None => rows.len(),
        };

        let mut next_row = 0;
        let mut next_value = 0;
        for part in parts {
            let first = next_value + count_values(next_row..part.start);
            next_row = part.end;
            next_value = first + count_values(part.clone());

            self.load_values(&page.values, first..next_value, dictionary)?;
            match &page.validity {
                Some(bits) if self.values.len() < part.len() => {
                    self.append_with_nulls(&bits.slice(part.start, part.len()));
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

    /// Appends a row for each bit, and gives `self.values` to those that are set.
    fn append_with_nulls(&mut self, bits: &BooleanBuffer) {
        let start = self.row_count();
        let validity = (self.validity).get_or_insert_with(|| BooleanBufferBuilder::new(start));
        validity.append_n(start - validity.len(), true);
        validity.append_buffer(bits);

        if let Some(omitted_nulls) = &mut self.omitted_nulls {
            *omitted_nulls += bits.len() - self.values.len();
            self.numbers.extend_from_slice(&self.values);
            return;
        }

        self.numbers.resize(start + bits.len(), 0);
        let rows = &mut self.numbers[start..];
        for (row, value) in bits.set_indices().zip(&self.values) {
            rows[row] = *value;
        }
    }

    /// Texts become a dictionary array.
    #[must_use]
    pub fn finish(mut self, data_type: &DataType) -> Option<ColumnValues> {
        let row_count = self.row_count();
        let validity = self.validity.take().map(|mut validity| {
            validity.append_n(row_count - validity.len(), true);
            validity.finish()
        });

        match validity {
            Some(validity) if self.omitted_nulls.is_some() => {
                self.numbers.shrink_to_fit();
                let values = self.into_array(data_type, None)?;
                let rows = validity.set_indices_u32().collect();
                Some(ColumnValues::from_present(values, rows, row_count))
            }
            validity => {
                let nulls = validity.map(NullBuffer::new);
                self.into_array(data_type, nulls).map(ColumnValues::from)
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
