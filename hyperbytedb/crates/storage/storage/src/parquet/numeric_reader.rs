//! Reads selected rows of a column of 64-bit numbers.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::{ArrayRef, Float64Array, Int64Array, TimestampNanosecondArray, UInt64Array};
use arrow_buffer::{BooleanBufferBuilder, Buffer, NullBuffer, ScalarBuffer};
use arrow_schema::{DataType, TimeUnit};
use parquet::basic::{CompressionCodec, Type};
use parquet::file::metadata::ParquetMetaData;
use parquet::file::page_index::offset_index::PageLocation;
use twox_hash::XxHash3_128;

use super::footer::Footer;
use super::page_cache::{PageCache, PageCacheKey};
use super::page_reader::{PageBuffers, PageError, PageHeader, ValueEncoding};
use crate::files::ReadAt;
use crate::long_work;

/// The approximate number of bytes that are read at once.
const READ_BYTES: i64 = 1 << 20;
/// The maximum number of rows for which memory is reserved before they are read.
const MAX_RESERVED_ROWS: u64 = 1 << 20;
const TOO_FEW_ROWS_MESSAGE: &str = "row count is lower than the series list declares";
/// No page is this large, so a larger size is a sign of corruption.
const MAX_READ_BYTES: usize = 1 << 28;

/// Reads `rows` from a column. The ranges are ascending, disjoint, and numbered across the whole file. Returns `None`
/// if only the Parquet library can read the column. With `use_cache`, the pages are cached.
///
/// # Errors
/// When the file cannot be read or is corrupt.
pub fn read(
    file: &dyn ReadAt,
    footer: &Footer,
    leaf: usize,
    rows: &[Range<u64>],
    use_cache: bool,
    buffers: &mut PageBuffers,
) -> Result<Option<ArrayRef>, PageError> {
    debug_assert!(rows.is_sorted_by(|a, b| a.end <= b.start));
    let metadata = footer.metadata.metadata();
    let data_type = footer.metadata.schema().field(leaf).data_type();
    if !is_readable(metadata, leaf, data_type) {
        return Ok(None);
    }
    let Some(offsets) = metadata.offset_index() else {
        return Ok(None);
    };

    let row_count: u64 = rows.iter().map(|rows| rows.end - rows.start).sum();
    let file_rows: i64 = metadata
        .row_groups()
        .iter()
        .map(|group| group.num_rows())
        .sum();
    if rows
        .last()
        .is_some_and(|rows| rows.end > file_rows.unsigned_abs())
    {
        return Err(PageError::Corrupt(TOO_FEW_ROWS_MESSAGE));
    }

    let mut out = ColumnBuilder::with_capacity(row_count.min(MAX_RESERVED_ROWS) as usize);
    let rows_key = if use_cache {
        single_rows_key(footer, leaf, rows)
    } else {
        None
    };
    if let Some(numbers) = rows_key.and_then(|key| footer.page_cache.get(key))
        && numbers.len() as u64 == row_count
    {
        numbers.append(0..numbers.len(), &mut out.bits);
        return Ok(out.into_array(data_type));
    }

    let mut start = 0_u64;
    let mut rest = rows;
    for (group, offset_indexes) in metadata.row_groups().iter().zip(offsets) {
        let end = start + group.num_rows() as u64;
        let count = rest.partition_point(|rows| rows.start < end);
        if count > 0 {
            let locations = offset_indexes
                .get(leaf)
                .map_or(&[][..], |offset_index| offset_index.page_locations());
            let chunk = ColumnChunkReader {
                file,
                footer,
                cache: Some(&*footer.page_cache).filter(|cache| use_cache && cache.is_enabled()),
                locations,
                dictionary_offset: group.column(leaf).dictionary_page_offset(),
                start,
                end,
            };
            if !chunk.read(&rest[..count], buffers, &mut out)? {
                return Ok(None);
            }
            // The last range may continue in the next row group.
            let finished_count = rest[..count].partition_point(|rows| rows.end <= end);
            rest = &rest[finished_count..];
        }
        start = end;
    }

    if out.bits.len() as u64 != row_count {
        return Err(PageError::Corrupt(TOO_FEW_ROWS_MESSAGE));
    }

    if out.validity.is_none()
        && let Some(key) = rows_key
    {
        footer.page_cache.insert(key, &out.bits);
    }
    Ok(out.into_array(data_type))
}

/// Returns a page cache key if every selected range is a single row, such as the newest row of each series. Reading
/// such a row decodes a whole page, so the rows themselves are cached: they fit even when their pages do not.
fn single_rows_key(footer: &Footer, leaf: usize, rows: &[Range<u64>]) -> Option<PageCacheKey> {
    let are_single = rows.iter().all(|rows| rows.end - rows.start == 1);
    are_single.then(|| {
        let bytes: Vec<u8> = rows
            .iter()
            .flat_map(|rows| rows.start.to_le_bytes())
            .collect();
        PageCacheKey::Rows {
            file: footer.cache_id,
            leaf: leaf as u32,
            digest: XxHash3_128::oneshot(&bytes).to_le_bytes(),
        }
    })
}

fn is_readable(metadata: &ParquetMetaData, leaf: usize, data_type: &DataType) -> bool {
    let is_number = matches!(
        data_type,
        DataType::Int64
            | DataType::UInt64
            | DataType::Float64
            | DataType::Timestamp(TimeUnit::Nanosecond, _)
    );
    let is_flat_64_bit = |column: &parquet::schema::types::ColumnDescPtr| {
        matches!(column.physical_type(), Type::INT64 | Type::DOUBLE)
            && column.max_rep_level() == 0
            && column.max_def_level() <= 1
    };
    let columns = metadata.file_metadata().schema_descr().columns();
    is_number
        && columns.get(leaf).is_some_and(is_flat_64_bit)
        && metadata
            .row_groups()
            .iter()
            .all(|group| group.column(leaf).compression_codec() == CompressionCodec::ZSTD)
}

/// Decoded values and their validity bits.
struct ColumnBuilder {
    bits: Vec<i64>,
    /// Allocated at the first null.
    validity: Option<BooleanBufferBuilder>,
}

impl ColumnBuilder {
    fn with_capacity(rows: usize) -> Self {
        Self {
            bits: Vec::with_capacity(rows),
            validity: None,
        }
    }

    /// Marks the rows appended since the last call as non-null.
    fn mark_valid(&mut self) {
        if let Some(valid) = &mut self.validity {
            valid.append_n(self.bits.len() - valid.len(), true);
        }
    }

    fn into_array(mut self, data_type: &DataType) -> Option<ArrayRef> {
        self.mark_valid();
        let nulls = self
            .validity
            .map(|mut valid| NullBuffer::new(valid.finish()));
        let length = self.bits.len();
        let buffer = Buffer::from_vec(self.bits);
        Some(match data_type {
            DataType::Int64 => {
                Arc::new(Int64Array::new(ScalarBuffer::new(buffer, 0, length), nulls))
            }
            DataType::UInt64 => Arc::new(UInt64Array::new(
                ScalarBuffer::new(buffer, 0, length),
                nulls,
            )),
            DataType::Float64 => Arc::new(Float64Array::new(
                ScalarBuffer::new(buffer, 0, length),
                nulls,
            )),
            DataType::Timestamp(TimeUnit::Nanosecond, zone) => {
                let values = ScalarBuffer::new(buffer, 0, length);
                let array = TimestampNanosecondArray::new(values, nulls);
                Arc::new(array.with_timezone_opt(zone.clone()))
            }
            _ => return None,
        })
    }
}

/// A column in one row group.
struct ColumnChunkReader<'a> {
    file: &'a dyn ReadAt,
    footer: &'a Footer,
    cache: Option<&'a PageCache>,
    locations: &'a [PageLocation],
    dictionary_offset: Option<i64>,
    /// The first row of the row group, numbered within the file.
    start: u64,
    end: u64,
}

impl ColumnChunkReader<'_> {
    /// Appends the rows. Returns `false` if a page has a format that is not supported here.
    fn read(
        &self,
        rows: &[Range<u64>],
        buffers: &mut PageBuffers,
        out: &mut ColumnBuilder,
    ) -> Result<bool, PageError> {
        let pages = self.pages_for_rows(rows);
        let mut dictionary: Option<Arc<[i64]>> = None;
        let mut buffer = std::mem::take(&mut buffers.file_bytes);
        let mut rest = pages.as_slice();

        while let [first, ..] = rest {
            long_work::yield_if_due();
            let key = self.cache_key(&self.locations[*first]);
            if let Some(numbers) = self.cache.and_then(|cache| cache.get(key)) {
                for part in self.ranges_in_page(*first, rows, numbers.len())? {
                    numbers.append(part, &mut out.bits);
                }
                out.mark_valid();
                rest = &rest[1..];
                continue;
            }

            let count = self.adjacent_page_count(rest);
            let from = self.locations[*first].offset;
            let to = end_offset(&self.locations[rest[count - 1]]);
            read_at(self.file, from..to, &mut buffer)?;

            for page in &rest[..count] {
                let location = &self.locations[*page];
                let offset = (location.offset - from) as usize;
                let bytes = buffer.get(offset..).unwrap_or_default();
                let (header, body) = split_header(bytes)?;
                let Some(encoding) = header.value_encoding() else {
                    return Ok(false);
                };
                if encoding == ValueEncoding::Dictionary && dictionary.is_none() {
                    dictionary = Some(self.read_dictionary(buffers)?);
                }
                let dictionary = dictionary.as_deref().unwrap_or_default();
                self.append(*page, rows, &header, body, dictionary, buffers, out)?;
            }
            rest = &rest[count..];
        }

        buffers.file_bytes = buffer;
        Ok(true)
    }

    fn cache_key(&self, page: &PageLocation) -> PageCacheKey {
        PageCacheKey::Page {
            file: self.footer.cache_id,
            offset: page.offset,
        }
    }

    /// The rows of the file that a page contains.
    fn page_rows(&self, page: usize) -> Range<u64> {
        let first_row = |page: &PageLocation| self.start + page.first_row_index.max(0) as u64;
        let end = self.locations.get(page + 1).map_or(self.end, first_row);
        first_row(&self.locations[page])..end
    }

    /// Returns the pages that contain any of `rows`.
    fn pages_for_rows(&self, rows: &[Range<u64>]) -> Vec<usize> {
        let mut pages: Vec<usize> = Vec::new();
        for rows in rows {
            let begins_before = |location: &PageLocation| {
                self.start + location.first_row_index.max(0) as u64 <= rows.start
            };
            let first = self
                .locations
                .partition_point(begins_before)
                .saturating_sub(1);
            let first = pages.last().map_or(first, |last| first.max(last + 1));
            let overlapping = (first..self.locations.len())
                .take_while(|page| self.page_rows(*page).start < rows.end);
            pages.extend(overlapping);
        }
        pages
    }

    /// The number of pages that are adjacent in the file and can be read at once.
    fn adjacent_page_count(&self, pages: &[usize]) -> usize {
        let first = self.locations[pages[0]].offset;
        let is_cached = |page: &PageLocation| {
            self.cache
                .is_some_and(|cache| cache.contains(self.cache_key(page)))
        };
        let adjacent = pages.windows(2).take_while(|pair| {
            let next = &self.locations[pair[1]];
            let fits_in_read = end_offset(next).saturating_sub(first) <= READ_BYTES;
            pair[1] == pair[0] + 1 && fits_in_read && !is_cached(next)
        });
        adjacent.count() + 1
    }

    fn read_dictionary(&self, buffers: &mut PageBuffers) -> Result<Arc<[i64]>, PageError> {
        let error = PageError::Corrupt("dictionary page is missing");
        let Some(offset) = self.dictionary_offset else {
            return Err(error);
        };
        let Some(first) = self.locations.first() else {
            return Err(error);
        };
        let key = (self.footer.cache_id, offset);
        if let Some(values) = self.footer.dictionaries.get(key) {
            return Ok(values);
        }
        let mut bytes = Vec::new();
        read_at(self.file, offset..first.offset, &mut bytes)?;
        let (header, body) = split_header(&bytes)?;
        if !header.is_dictionary() {
            return Err(error);
        }
        let values: Arc<[i64]> = buffers.decode_dictionary(&header, body)?.into();
        self.footer.dictionaries.insert(key, values.clone());
        Ok(values)
    }

    /// The positions of the requested rows within a page of `length` rows.
    fn ranges_in_page(
        &self,
        page: usize,
        rows: &[Range<u64>],
        length: usize,
    ) -> Result<Vec<Range<usize>>, PageError> {
        let page_rows = self.page_rows(page);
        if page_rows.end.checked_sub(page_rows.start) != Some(length as u64) {
            return Err(PageError::Corrupt(
                "page row count does not match the page index",
            ));
        }
        let first = rows.partition_point(|rows| rows.end <= page_rows.start);
        let parts = rows[first..]
            .iter()
            .take_while(|rows| rows.start < page_rows.end)
            .map(|rows| {
                let from = rows.start.max(page_rows.start) - page_rows.start;
                let to = rows.end.min(page_rows.end) - page_rows.start;
                from as usize..to as usize
            });
        Ok(parts.collect())
    }

    /// Appends the requested rows of the page.
    #[allow(clippy::too_many_arguments)]
    fn append(
        &self,
        page: usize,
        rows: &[Range<u64>],
        header: &PageHeader,
        body: &[u8],
        dictionary: &[i64],
        buffers: &mut PageBuffers,
        out: &mut ColumnBuilder,
    ) -> Result<(), PageError> {
        let parts = self.ranges_in_page(page, rows, header.value_count)?;

        let cache = if header.null_count == 0 {
            self.cache
        } else {
            None
        };
        let decode_count = match cache {
            Some(_) => header.value_count,
            None => parts.last().map_or(0, |part| part.end),
        };
        let key = self.cache_key(&self.locations[page]);
        let is_single_prefix = matches!(parts.as_slice(), [part] if *part == (0..decode_count));

        if header.null_count == 0 && is_single_prefix {
            // Decodes directly into the result.
            let from = out.bits.len();
            buffers.decode_values(header, body, dictionary, decode_count, &mut out.bits)?;
            out.mark_valid();
            if let Some(cache) = cache {
                cache.insert(key, &out.bits[from..]);
            }
            return Ok(());
        }

        let mut values = std::mem::take(&mut buffers.values);
        values.clear();
        let levels = buffers
            .decode_levels(header, body, decode_count)?
            .map(<[u32]>::to_vec);
        let non_null_count = match &levels {
            Some(levels) => levels.iter().filter(|level| **level == 1).count(),
            None => decode_count,
        };
        buffers.decode_values(header, body, dictionary, non_null_count, &mut values)?;
        if let Some(cache) = cache {
            cache.insert(key, &values);
        }

        match &levels {
            None => {
                for part in parts {
                    out.bits.extend_from_slice(&values[part]);
                }
                out.mark_valid();
            }
            Some(levels) => append_nullable(&parts, levels, &values, out),
        }

        buffers.values = values;
        Ok(())
    }
}

fn append_nullable(
    parts: &[Range<usize>],
    levels: &[u32],
    values: &[i64],
    out: &mut ColumnBuilder,
) {
    let previous_len = out.bits.len();
    let valid = out.validity.get_or_insert_with(|| {
        let mut valid = BooleanBufferBuilder::new(previous_len);
        valid.append_n(previous_len, true);
        valid
    });
    let mut rest = values.iter();
    let mut position = 0;
    for part in parts {
        let skipped = levels[position..part.start]
            .iter()
            .filter(|level| **level == 1)
            .count();
        if skipped > 0 {
            rest.nth(skipped - 1);
        }
        for level in &levels[part.clone()] {
            let value = (*level == 1).then(|| rest.next().copied()).flatten();
            valid.append(value.is_some());
            out.bits.push(value.unwrap_or(0));
        }
        position = part.end;
    }
}

fn split_header(bytes: &[u8]) -> Result<(PageHeader, &[u8]), PageError> {
    let error = PageError::Corrupt("page header is corrupt");
    let Some(header) = PageHeader::read(bytes) else {
        return Err(error);
    };
    match bytes.get(header.length..header.length + header.compressed_size) {
        Some(body) => Ok((header, body)),
        None => Err(error),
    }
}

fn end_offset(page: &PageLocation) -> i64 {
    page.offset
        .saturating_add(i64::from(page.compressed_page_size))
}

/// Replaces the contents of the buffer with a byte range of a file.
fn read_at(file: &dyn ReadAt, bytes: Range<i64>, out: &mut Vec<u8>) -> Result<(), PageError> {
    let error = PageError::Corrupt("page index is corrupt");
    let Ok(from) = u64::try_from(bytes.start) else {
        return Err(error);
    };
    let length = usize::try_from(bytes.end.saturating_sub(bytes.start));
    let Ok(length @ ..=MAX_READ_BYTES) = length else {
        return Err(error);
    };
    out.clear();
    out.resize(length, 0);
    file.read_exact_at(out, from)?;
    Ok(())
}
