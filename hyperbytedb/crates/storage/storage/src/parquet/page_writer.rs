//! The pages of a column chunk as they are written, with their metadata.

use std::ops::Range;

use arrow_buffer::BooleanBuffer;
use bytes::Bytes;
use parquet::basic::{Encoding, PageType};
use parquet::column::page::{CompressedPage, Page, PageWriter};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::ParquetError;
use parquet::file::metadata::{
    ColumnChunkMetaData, ColumnIndexBuilder, OffsetIndexBuilder, PageEncodingStats,
};
use parquet::file::page_index::column_index::ColumnIndexMetaData;
use parquet::file::statistics::Statistics;
use parquet::file::writer::{SerializedPageWriter, TrackedWrite};
use parquet::schema::types::ColumnDescPtr;

use super::compressors::{FAST_ZSTD_LEVEL, ZSTD_LEVEL, compress, compression};
use super::encoding::Effort;
use super::levels;
use crate::rows::values::ColumnValues;

/// A page is stored compressed only if that saves more than 1/16 of its size. A smaller saving is not worth the cost of
/// decompression.
const MIN_SAVING_DIVISOR: usize = 16;
/// In a page of at most this many bytes, zstd's own headers outweigh what it can save.
const MAX_INCOMPRESSIBLE_BYTES: usize = 20;

/// An encoded column chunk. The offsets in its metadata are relative to the start of the chunk.
pub struct EncodedChunk {
    pub bytes: Bytes,
    pub close_result: ColumnCloseResult,
}

/// How a column chunk is divided into pages, whatever its encoding.
pub struct ChunkLayout<'a> {
    column: &'a ColumnDescPtr,
    pub pages: Vec<PageLayout>,
    pub effort: Effort,
}

/// The rows of one page.
#[derive(Clone)]
pub struct PageLayout {
    rows: usize,
    /// The positions of its values among those of the column, not counting nulls.
    pub values: Range<usize>,
    /// The encoded definition levels, which mark the rows with a value; empty if the column is not nullable.
    levels: Vec<u8>,
}

impl PageLayout {
    #[must_use]
    pub fn null_count(&self) -> usize {
        self.rows - self.values.len()
    }
}

impl<'a> ChunkLayout<'a> {
    /// `pages` are adjacent ranges of rows that cover the column.
    #[must_use]
    pub fn new(
        column: &'a ColumnDescPtr,
        values: &ColumnValues,
        pages: &[Range<usize>],
        effort: Effort,
    ) -> Self {
        let mut next_value = 0;
        let page = |rows: &Range<usize>| {
            let mut levels = Vec::new();
            if column.max_def_level() > 0 {
                encode_levels(values, rows.clone(), &mut levels);
            }

            let first_value = next_value;
            next_value += values.count_values(rows.clone());
            PageLayout {
                rows: rows.len(),
                values: first_value..next_value,
                levels,
            }
        };

        Self {
            column,
            pages: pages.iter().map(page).collect(),
            effort,
        }
    }

    /// The layout of only the pages at these positions.
    #[must_use]
    pub fn with_pages(&self, pages: impl Iterator<Item = usize>) -> Self {
        Self {
            pages: pages.map(|page| self.pages[page].clone()).collect(),
            ..*self
        }
    }

    #[must_use]
    pub fn rows(&self) -> usize {
        self.pages.iter().map(|page| page.rows).sum()
    }

    #[must_use]
    pub fn null_count(&self) -> u64 {
        self.pages.iter().map(|page| page.null_count() as u64).sum()
    }
}

fn encode_levels(values: &ColumnValues, page: Range<usize>, out: &mut Vec<u8>) {
    if let Some(rows) = values.sparse_rows() {
        return levels::encode_list(&rows[values.entry_range(page.clone())], page, out);
    }

    let bits = match values.validity() {
        Some(bits) => bits.slice(page.start, page.len()),
        None => BooleanBuffer::new_set(page.len()),
    };
    levels::encode_bits(&bits, out);
}

/// The pages written so far.
pub struct ChunkPageWriter<'a> {
    column: &'a ColumnDescPtr,
    out: Vec<u8>,
    offsets: OffsetIndexBuilder,
    uncompressed_size: usize,
    /// The offset of the first data page; set only if a dictionary page precedes it.
    data_page_offset: Option<usize>,
    encoding: Option<Encoding>,
    page_count: usize,
    rows: usize,
    /// The level of zstd; `None` until the levels have been tried on a page.
    zstd_level: Option<i32>,
    /// The length of all texts of a field.
    pub text_bytes: Option<i64>,
}

impl<'a> ChunkPageWriter<'a> {
    #[must_use]
    pub fn new(layout: &ChunkLayout<'a>) -> Self {
        Self {
            column: layout.column,
            out: Vec::new(),
            offsets: OffsetIndexBuilder::default(),
            uncompressed_size: 0,
            data_page_offset: None,
            encoding: None,
            page_count: 0,
            rows: 0,
            zstd_level: (layout.effort == Effort::Quick).then_some(FAST_ZSTD_LEVEL),
            text_bytes: None,
        }
    }

    fn push(&mut self, page: Page, uncompressed_size: usize) -> Result<usize, ParquetError> {
        let mut out = TrackedWrite::new(&mut self.out);
        let spec = SerializedPageWriter::new(&mut out)
            .write_page(CompressedPage::new(page, uncompressed_size))?;
        std::io::Write::flush(&mut out)?;
        drop(out);
        self.uncompressed_size += spec.uncompressed_size;
        Ok(spec.compressed_size)
    }

    /// Writes the dictionary that the pages of values refer to.
    ///
    /// # Errors
    /// When zstd fails, or the page is too large for the format.
    pub fn write_dictionary(&mut self, plain: &[u8], entries: usize) -> Result<(), ParquetError> {
        let page = Page::DictionaryPage {
            buf: compress(plain, ZSTD_LEVEL)?.into(),
            num_values: entries as u32,
            encoding: Encoding::PLAIN,
            is_sorted: false,
        };
        self.push(page, plain.len())?;
        self.data_page_offset = Some(self.out.len());
        Ok(())
    }

    /// Writes a page of values, compressed if that saves enough.
    ///
    /// # Errors
    /// When the page is too large for the format.
    pub fn write_data_page(
        &mut self,
        page: &PageLayout,
        encoding: Encoding,
        plain: &[u8],
    ) -> Result<(), ParquetError> {
        let compressed = self.compress(plain)?;
        let content = compressed.as_deref().unwrap_or(plain);
        let offset = self.out.len() as i64;
        let data_page = Page::DataPageV2 {
            buf: [&page.levels, content].concat().into(),
            num_values: page.rows as u32,
            encoding,
            num_nulls: page.null_count() as u32,
            num_rows: page.rows as u32,
            def_levels_byte_len: page.levels.len() as u32,
            rep_levels_byte_len: 0,
            is_compressed: compressed.is_some(),
            statistics: None,
        };
        let size = self.push(data_page, page.levels.len() + plain.len())?;

        self.offsets.append_row_count(page.rows as i64);
        self.offsets.append_offset_and_size(offset, size as i32);
        self.encoding = Some(encoding);
        self.page_count += 1;
        self.rows += page.rows;
        Ok(())
    }

    /// Compresses with the level that makes the first page smallest. Returns `None` if that saves too little.
    fn compress(&mut self, plain: &[u8]) -> Result<Option<Vec<u8>>, ParquetError> {
        if plain.len() <= MAX_INCOMPRESSIBLE_BYTES {
            return Ok(None);
        }

        let mut compressed = compress(plain, self.zstd_level.unwrap_or(ZSTD_LEVEL))?;
        if self.zstd_level.is_none() {
            self.zstd_level = Some(ZSTD_LEVEL);
            let fast = compress(plain, FAST_ZSTD_LEVEL)?;
            if fast.len() < compressed.len() {
                self.zstd_level = Some(FAST_ZSTD_LEVEL);
                compressed = fast;
            }
        }

        let saves_enough = compressed.len() + plain.len() / MIN_SAVING_DIVISOR < plain.len();
        Ok(saves_enough.then_some(compressed))
    }

    /// Finishes the chunk. `index` holds the bounds of each page, and `statistics` those of the whole chunk.
    ///
    /// # Errors
    /// When the library rejects the metadata.
    pub fn close(
        self,
        index: ColumnIndexBuilder,
        statistics: Option<Statistics>,
    ) -> Result<EncodedChunk, ParquetError> {
        let metadata = self.metadata(statistics)?;
        let column_index: Option<ColumnIndexMetaData> = if index.valid() {
            Some(index.build()?)
        } else {
            None
        };
        let close_result = ColumnCloseResult {
            bytes_written: metadata.compressed_size() as u64,
            rows_written: self.rows as u64,
            metadata,
            bloom_filter: None,
            column_index,
            offset_index: Some(self.offsets.build()),
        };
        Ok(EncodedChunk {
            bytes: self.out.into(),
            close_result,
        })
    }

    fn metadata(
        &self,
        statistics: Option<Statistics>,
    ) -> Result<ColumnChunkMetaData, ParquetError> {
        let encoding = self.encoding.unwrap_or(Encoding::PLAIN);
        let mut encodings = vec![Encoding::RLE, encoding];
        let mut stats = vec![PageEncodingStats {
            page_type: PageType::DATA_PAGE_V2,
            encoding,
            count: self.page_count as i32,
        }];
        if self.data_page_offset.is_some() {
            encodings.insert(0, Encoding::PLAIN);
            let dictionary = PageEncodingStats {
                page_type: PageType::DICTIONARY_PAGE,
                encoding: Encoding::PLAIN,
                count: 1,
            };
            stats.insert(0, dictionary);
        }
        let mut builder = ColumnChunkMetaData::builder(self.column.clone())
            .set_compression(compression())
            .set_encodings(encodings)
            .set_page_encoding_stats(stats)
            .set_total_compressed_size(self.out.len() as i64)
            .set_total_uncompressed_size(self.uncompressed_size as i64)
            .set_unencoded_byte_array_data_bytes(self.text_bytes)
            .set_num_values(self.rows as i64)
            .set_data_page_offset(self.data_page_offset.unwrap_or(0) as i64)
            .set_dictionary_page_offset(self.data_page_offset.map(|_| 0));
        if let Some(statistics) = statistics {
            builder = builder.set_statistics(statistics);
        }
        builder.build()
    }
}
