//! Writes tag columns, and fields with little text, and their page index.
//!
//! The rows of a series are adjacent, so in a tag column each series takes one index and a run length. The Parquet
//! library would look up the value of every row instead. For a field, it would work on every row without a value, and
//! its setup alone costs more than a small column.

use std::collections::HashMap;
use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::types::Int32Type;
use arrow_array::{Array, StringArray};
use parquet::basic::{Encoding, Type};
use parquet::data_type::ByteArray;
use parquet::errors::ParquetError;
use parquet::file::metadata::ColumnIndexBuilder;
use parquet::file::statistics::Statistics;
use parquet::schema::types::ColumnDescPtr;

use super::delta::{self, BitWidths};
use super::encoding::Effort;
use super::page_writer::{ChunkLayout, ChunkPageWriter, EncodedChunk};
use super::{TAG_PAGE_ROWS, rle};
use crate::rows::values::ColumnValues;

/// The most text that a dictionary of tags, or a whole column of a field, may have here. If most values are unique, a
/// dictionary saves nothing, and the library limits the size of pages.
pub const MAX_TEXT_BYTES: usize = 1 << 20;
/// Longer values are not stored as bounds, since they would make footers large.
const MAX_BOUND_BYTES: usize = 64;

/// The encoding of a field's texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TextEncoding {
    Dictionary,
    /// The lengths of a page's texts, and then their bytes.
    Lengths,
}

/// Texts without nulls, as positions in a dictionary.
pub struct TextColumn<'a> {
    dictionary: Vec<&'a str>,
    codes: Vec<u32>,
    /// The length of all texts, which the footer states for a field.
    text_bytes: Option<i64>,
}

impl<'a> TextColumn<'a> {
    #[must_use]
    pub fn new(texts: &'a StringArray) -> Self {
        let mut dictionary = Vec::new();
        let mut known = HashMap::with_hasher(foldhash::fast::RandomState::default());
        let code = |text: &'a str| {
            *known.entry(text).or_insert_with(|| {
                dictionary.push(text);
                dictionary.len() as u32 - 1
            })
        };
        let codes = texts.iter().flatten().map(code).collect();

        Self {
            dictionary,
            codes,
            text_bytes: Some(text_bytes(texts) as i64),
        }
    }

    /// Returns true if a dictionary would have more than half of the texts.
    #[must_use]
    pub fn are_mostly_distinct(&self) -> bool {
        self.dictionary.len() * 2 > self.codes.len()
    }

    fn texts(&self, values: Range<usize>) -> impl Iterator<Item = &'a str> {
        self.codes[values]
            .iter()
            .map(|code| self.dictionary[*code as usize])
    }

    /// The lowest and the highest of some texts; `None` if there are none.
    fn bounds(&self, values: Range<usize>) -> Option<Bounds<'a>> {
        self.codes[values]
            .chunk_by(|a, b| a == b)
            .map(|run| self.dictionary[run[0] as usize])
            .map(|text| Bounds {
                low: text,
                high: text,
            })
            .reduce(Bounds::join)
    }
}

#[derive(Clone, Copy)]
struct Bounds<'a> {
    low: &'a str,
    high: &'a str,
}

impl Bounds<'_> {
    fn join(self, other: Self) -> Self {
        Self {
            low: self.low.min(other.low),
            high: self.high.max(other.high),
        }
    }

    fn are_short(&self) -> bool {
        self.low.len().max(self.high.len()) <= MAX_BOUND_BYTES
    }
}

fn text_bytes(texts: &StringArray) -> usize {
    let offsets = texts.value_offsets();
    (offsets[texts.len()] - offsets[0]) as usize
}

/// Returns false for a field with too much text.
#[must_use]
pub fn can_write(values: &ColumnValues) -> bool {
    let texts = values.entries().as_string_opt();
    texts.is_none_or(|texts| text_bytes(texts) <= MAX_TEXT_BYTES)
}

/// Writes a tag column; `None` if it has too many values.
///
/// # Errors
/// When zstd fails, or a page is too large for the format.
pub fn write_tags(
    column: &ColumnDescPtr,
    values: &ColumnValues,
) -> Result<Option<EncodedChunk>, ParquetError> {
    let Some(tags) = values.entries().as_dictionary_opt::<Int32Type>() else {
        return Ok(None);
    };
    let dictionary = tags.values().as_string::<i32>();
    if text_bytes(dictionary) + 4 * dictionary.len() > MAX_TEXT_BYTES || tags.null_count() > 0 {
        return Ok(None);
    }

    let keys = tags.keys().values();
    let texts = TextColumn {
        dictionary: dictionary.iter().flatten().collect(),
        codes: keys.iter().map(|key| key.cast_unsigned()).collect(),
        text_bytes: None,
    };
    let pages: Vec<Range<usize>> = (0..keys.len())
        .step_by(TAG_PAGE_ROWS)
        .map(|start| start..keys.len().min(start + TAG_PAGE_ROWS))
        .collect();

    let layout = ChunkLayout::new(column, values, &pages, Effort::Thorough);
    write(&layout, &texts, TextEncoding::Dictionary).map(Some)
}

/// Writes a column of texts.
///
/// # Errors
/// When zstd fails, or a page is too large for the format.
pub fn write(
    layout: &ChunkLayout<'_>,
    texts: &TextColumn<'_>,
    encoding: TextEncoding,
) -> Result<EncodedChunk, ParquetError> {
    let mut pages = ChunkPageWriter::new(layout);
    if encoding == TextEncoding::Dictionary {
        write_dictionary(&mut pages, &texts.dictionary)?;
    }

    let mut index = ColumnIndexBuilder::new(Type::BYTE_ARRAY);
    let mut chunk_bounds: Option<Bounds<'_>> = None;
    for page in &layout.pages {
        let (encoding, plain) = encode_page(texts, page.values.clone(), encoding);
        pages.write_data_page(page, encoding, &plain)?;

        let nulls = page.null_count() as i64;
        let bounds = texts.bounds(page.values.clone());
        match bounds {
            None => index.append(true, Vec::new(), Vec::new(), nulls),
            Some(it) if it.are_short() => index.append(false, it.low.into(), it.high.into(), nulls),
            Some(_) => index.to_invalid(),
        }
        chunk_bounds = chunk_bounds.into_iter().chain(bounds).reduce(Bounds::join);
    }

    let (low, high) = chunk_bounds
        .filter(Bounds::are_short)
        .map(|bounds| (ByteArray::from(bounds.low), ByteArray::from(bounds.high)))
        .unzip();
    let statistics = Statistics::byte_array(low, high, None, Some(layout.null_count()), false);
    pages.text_bytes = texts.text_bytes;
    pages.close(index, Some(statistics))
}

fn write_dictionary(pages: &mut ChunkPageWriter<'_>, texts: &[&str]) -> Result<(), ParquetError> {
    // Some readers refuse a dictionary without entries.
    let texts = if texts.is_empty() { &[""] } else { texts };

    let mut plain = Vec::new();
    for text in texts {
        plain.extend_from_slice(&(text.len() as u32).to_le_bytes());
        plain.extend_from_slice(text.as_bytes());
    }
    pages.write_dictionary(&plain, texts.len())
}

fn encode_page(
    texts: &TextColumn<'_>,
    values: Range<usize>,
    encoding: TextEncoding,
) -> (Encoding, Vec<u8>) {
    match encoding {
        TextEncoding::Dictionary => {
            let width = rle::code_width(texts.dictionary.len());
            let mut plain = vec![width as u8];
            rle::encode(&texts.codes[values], width, &mut plain);
            (Encoding::RLE_DICTIONARY, plain)
        }
        TextEncoding::Lengths => {
            let page: Vec<&str> = texts.texts(values).collect();
            let lengths: Vec<i64> = page.iter().map(|text| text.len() as i64).collect();
            let mut plain = Vec::new();
            delta::encode(&lengths, BitWidths::Exact, &mut plain);
            plain.extend_from_slice(page.concat().as_bytes());
            (Encoding::DELTA_LENGTH_BYTE_ARRAY, plain)
        }
    }
}
