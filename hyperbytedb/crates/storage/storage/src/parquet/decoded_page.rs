//! The form in which the page cache keeps all pages but those of numbers without nulls.

use arrow_array::{Array, StringArray};

use super::levels::PresentRows;
use super::packed_numbers::PackedNumbers;
use super::page_reader::{PageBuffers, PageError, PageHeader};
use super::{rle, text_pages};

/// Parquet's numbers for encodings.
const PLAIN: i64 = 0;
const PLAIN_DICTIONARY: i64 = 2;
const RLE: i64 = 3;
const DELTA_LENGTH_BYTE_ARRAY: i64 = 6;
const DELTA_BYTE_ARRAY: i64 = 7;
const RLE_DICTIONARY: i64 = 8;

/// What a column holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueKind {
    /// Numbers of 64 bits.
    Number,
    Boolean,
    Text,
}

/// The first rows of a page, or all.
pub struct DecodedPage {
    pub rows: usize,
    pub present: PresentRows,
    /// One value for each row that has one, so that a sparse field takes little memory.
    pub values: PageValues,
}

pub enum PageValues {
    /// Booleans are 0 and 1.
    Numbers(PackedNumbers),
    /// Positions in the dictionary of texts that the page's column has in its row group.
    Codes(PackedNumbers),
    Texts(StringArray),
}

/// A page as it is stored.
#[derive(Clone, Copy)]
pub struct StoredPage<'a> {
    pub header: &'a PageHeader,
    pub body: &'a [u8],
}

impl DecodedPage {
    /// Decodes the first `rows` rows of a page of numbers.
    ///
    /// # Errors
    /// When the page is corrupt.
    pub fn from_number_page(
        page: StoredPage<'_>,
        rows: usize,
        dictionary: &[i64],
        buffers: &mut PageBuffers,
    ) -> Result<Self, PageError> {
        let present = page.header.decode_levels(page.body, rows)?;
        let count = present.count(0..rows, 0);

        let mut values = std::mem::take(&mut buffers.values);
        values.clear();
        buffers.decode_values(page.header, page.body, dictionary, count, &mut values)?;
        let numbers = PackedNumbers::new(&values);
        buffers.values = values;

        Ok(Self {
            rows,
            present,
            values: PageValues::Numbers(numbers),
        })
    }

    /// Decodes a whole page of booleans or texts. Returns `None` for one that is left to the Parquet library, which also
    /// judges whether it is corrupt.
    #[must_use]
    pub fn from_other_page(
        kind: ValueKind,
        page: StoredPage<'_>,
        buffers: &mut PageBuffers,
    ) -> Option<Self> {
        let encoding = page.header.data_encoding()?;
        let rows = page.header.value_count;
        if page.header.uncompressed_size > text_pages::MAX_TEXT_PAGE_BYTES {
            return None;
        }

        let present = page.header.decode_levels(page.body, rows).ok()?;
        let count = present.count(0..rows, 0);
        let bytes = buffers.decompress(page.header, page.body).ok()?;
        let values = match (kind, encoding) {
            _ if count == 0 => PageValues::Numbers(PackedNumbers::new(&[])),
            (ValueKind::Boolean, RLE) => {
                // The length of the runs comes first.
                PageValues::Numbers(decode_runs(bytes.get(4..)?, 1, count)?)
            }
            (ValueKind::Text, PLAIN_DICTIONARY | RLE_DICTIONARY) => {
                let (width, runs) = bytes.split_first()?;
                PageValues::Codes(decode_runs(runs, *width, count)?)
            }
            (ValueKind::Text, PLAIN) => PageValues::Texts(text_pages::decode_plain(bytes, count)?),
            (ValueKind::Text, DELTA_LENGTH_BYTE_ARRAY) => {
                PageValues::Texts(text_pages::decode_delta_lengths(bytes, count)?)
            }
            (ValueKind::Text, DELTA_BYTE_ARRAY) => {
                PageValues::Texts(text_pages::decode_delta_prefixes(bytes, count)?)
            }
            _ => return None,
        };

        Some(Self {
            rows,
            present,
            values,
        })
    }

    /// The size in memory in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let values = match &self.values {
            PageValues::Numbers(numbers) | PageValues::Codes(numbers) => numbers.bytes(),
            PageValues::Texts(texts) => texts.get_array_memory_size(),
        };
        size_of::<Self>() + self.present.bytes() + values
    }
}

fn decode_runs(bytes: &[u8], width: u8, count: usize) -> Option<PackedNumbers> {
    let mut numbers = Vec::new();
    rle::decode(bytes, usize::from(width), count, &mut numbers)?;
    let numbers: Vec<i64> = numbers.into_iter().map(i64::from).collect();
    Some(PackedNumbers::new(&numbers))
}
