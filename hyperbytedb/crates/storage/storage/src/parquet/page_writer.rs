//! The pages of a column chunk as they are written, with their metadata.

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
use zstd::bulk::Compressor;

use super::encoding::{ZSTD_LEVEL, compression};

/// A page is stored compressed only if that saves more than 1/16 of its size. A smaller saving is not worth the cost of
/// decompression.
const MIN_SAVING_DIVISOR: usize = 16;

/// An encoded column chunk. The offsets in its metadata are relative to the start of the chunk.
pub struct EncodedChunk {
    pub bytes: Bytes,
    pub close_result: ColumnCloseResult,
}

/// A page of values.
pub struct DataPage<'a> {
    pub rows: usize,
    pub nulls: usize,
    pub encoding: Encoding,
    /// The encoded definition levels, which mark the non-null rows; empty if the column is not nullable.
    pub levels: &'a [u8],
    pub plain: &'a [u8],
    /// `plain`, compressed.
    pub compressed: &'a [u8],
}

/// The pages written so far.
#[derive(Default)]
pub struct ChunkPageWriter {
    out: Vec<u8>,
    offsets: OffsetIndexBuilder,
    uncompressed_size: usize,
    /// The offset of the first data page; set only if a dictionary page precedes it.
    data_page_offset: Option<usize>,
    encoding: Option<Encoding>,
    page_count: usize,
    rows: usize,
}

impl ChunkPageWriter {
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
            buf: Compressor::new(ZSTD_LEVEL)?.compress(plain)?.into(),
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
    pub fn write_data_page(&mut self, page: &DataPage<'_>) -> Result<(), ParquetError> {
        let plain = page.plain;
        let compressed = page.compressed;
        let is_compressed = compressed.len() + plain.len() / MIN_SAVING_DIVISOR < plain.len();
        let content = if is_compressed { compressed } else { plain };
        let offset = self.out.len() as i64;
        let data_page = Page::DataPageV2 {
            buf: [page.levels, content].concat().into(),
            num_values: page.rows as u32,
            encoding: page.encoding,
            num_nulls: page.nulls as u32,
            num_rows: page.rows as u32,
            def_levels_byte_len: page.levels.len() as u32,
            rep_levels_byte_len: 0,
            is_compressed,
            statistics: None,
        };
        let size = self.push(data_page, page.levels.len() + plain.len())?;
        self.offsets.append_row_count(page.rows as i64);
        self.offsets.append_offset_and_size(offset, size as i32);
        self.encoding = Some(page.encoding);
        self.page_count += 1;
        self.rows += page.rows;
        Ok(())
    }

    /// Finishes the chunk. `index` holds the bounds of each page, and `statistics` those of the whole chunk.
    ///
    /// # Errors
    /// When the library rejects the metadata.
    pub fn close(
        self,
        column: &ColumnDescPtr,
        index: ColumnIndexBuilder,
        statistics: Option<Statistics>,
    ) -> Result<EncodedChunk, ParquetError> {
        let metadata = self.metadata(column, statistics)?;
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
        column: &ColumnDescPtr,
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
        let mut builder = ColumnChunkMetaData::builder(column.clone())
            .set_compression(compression())
            .set_encodings(encodings)
            .set_page_encoding_stats(stats)
            .set_total_compressed_size(self.out.len() as i64)
            .set_total_uncompressed_size(self.uncompressed_size as i64)
            .set_num_values(self.rows as i64)
            .set_data_page_offset(self.data_page_offset.unwrap_or(0) as i64)
            .set_dictionary_page_offset(self.data_page_offset.map(|_| 0));
        if let Some(statistics) = statistics {
            builder = builder.set_statistics(statistics);
        }
        builder.build()
    }
}
