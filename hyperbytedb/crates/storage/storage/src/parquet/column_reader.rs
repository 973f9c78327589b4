//! Reads selected rows of a column, from the page cache where possible.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::StringArray;
use arrow_schema::{DataType, TimeUnit};
use parquet::basic::{CompressionCodec, Type};
use parquet::file::metadata::ParquetMetaData;
use parquet::file::page_index::offset_index::PageLocation;
use twox_hash::XxHash3_128;

use super::column_builder::ColumnBuilder;
use super::decoded_page::{DecodedPage, PageValues, StoredPage, ValueKind};
use super::density::count_nulls;
use super::footer::Footer;
use super::page_cache::{CachedPage, PageCache, PageCacheKey};
use super::page_reader::{PageBuffers, PageError, PageHeader, ValueEncoding};
use super::text_pages::{self, MAX_TEXT_PAGE_BYTES};
use super::text_writer::MAX_TEXT_BYTES;
use crate::files::ReadAt;
use crate::long_work;
use crate::rows::values::{ColumnValues, are_sparse};

/// The approximate number of bytes that are read at once.
const READ_BYTES: i64 = 1 << 20;
/// The maximum number of rows for which memory is reserved before they are read.
const MAX_RESERVED_ROWS: u64 = 1 << 20;
const TOO_FEW_ROWS_MESSAGE: &str = "row count is lower than the series list declares";
/// No page is this large, so a larger size is a sign of corruption.
const MAX_READ_BYTES: usize = 1 << 28;

/// Reads `rows` from a column. The ranges are ascending, disjoint, and numbered across the whole file. Returns `None`
/// if only the Parquet library can read the column. With `use_cache`, the pages are cached. A column with few values
/// may be sparse. Texts come as a dictionary array.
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
) -> Result<Option<ColumnValues>, PageError> {
    debug_assert!(rows.is_sorted_by(|a, b| a.end <= b.start));
    let metadata = footer.metadata.metadata();
    let data_type = footer.metadata.schema().field(leaf).data_type();
    let cache = Some(&*footer.page_cache).filter(|cache| use_cache && cache.is_enabled());
    let Some(kind) = value_kind(metadata, leaf, data_type) else {
        return Ok(None);
    };
    // Texts are decoded in whole pages, which pays only if these are kept or small.
    if kind == ValueKind::Text && cache.is_none() && !has_little_text(metadata, leaf) {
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

    let mut out = new_builder(
        row_count,
        file_rows.unsigned_abs(),
        count_nulls(metadata, leaf),
        use_cache,
    );
    let rows_key = if use_cache && kind != ValueKind::Text {
        single_rows_key(footer, leaf, rows)
    } else {
        None
    };
    if let Some(CachedPage::Numbers(numbers)) = rows_key.and_then(|key| footer.page_cache.get(key))
        && numbers.len() as u64 == row_count
    {
        numbers.append(0..numbers.len(), &mut out.numbers);
        return Ok(out.finish(data_type));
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
                kind,
                cache,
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

    if out.row_count() as u64 != row_count {
        return Err(PageError::Corrupt(TOO_FEW_ROWS_MESSAGE));
    }

    if !out.has_nulls()
        && let Some(key) = rows_key
    {
        footer.page_cache.insert_numbers(key, &out.numbers);
    }
    Ok(out.finish(data_type))
}

/// A builder for `rows` rows of a column. A query builds it dense at once if most of its reads would end so, which is
/// quicker. Background work counts on sparse columns wherever a row group has few values.
fn new_builder(
    rows: u64,
    file_rows: u64,
    file_nulls: Option<u64>,
    is_query: bool,
) -> ColumnBuilder {
    let capacity = rows.min(MAX_RESERVED_ROWS);
    let values = file_rows.saturating_sub(file_nulls.unwrap_or(0));

    if !is_query || are_sparse(values as usize, file_rows as usize) {
        ColumnBuilder::sparse(capacity.min(values) as usize)
    } else {
        ColumnBuilder::dense(capacity as usize)
    }
}

fn has_little_text(metadata: &ParquetMetaData, leaf: usize) -> bool {
    metadata.row_groups().iter().all(|group| {
        let bytes = group.column(leaf).unencoded_byte_array_data_bytes();
        bytes.is_some_and(|bytes| bytes <= MAX_TEXT_BYTES as i64)
    })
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

/// Returns `None` for a column that only the Parquet library can read.
fn value_kind(metadata: &ParquetMetaData, leaf: usize, data_type: &DataType) -> Option<ValueKind> {
    let columns = metadata.file_metadata().schema_descr().columns();
    let column = columns.get(leaf)?;
    let is_flat = column.max_rep_level() == 0 && column.max_def_level() <= 1;
    let mut chunks = metadata.row_groups().iter().map(|group| group.column(leaf));
    if !is_flat || !chunks.all(|chunk| chunk.compression_codec() == CompressionCodec::ZSTD) {
        return None;
    }

    match (data_type, column.physical_type()) {
        (
            DataType::Int64
            | DataType::UInt64
            | DataType::Float64
            | DataType::Timestamp(TimeUnit::Nanosecond, _),
            Type::INT64 | Type::DOUBLE,
        ) => Some(ValueKind::Number),
        (DataType::Boolean, Type::BOOLEAN) => Some(ValueKind::Boolean),
        (DataType::Utf8, Type::BYTE_ARRAY) => Some(ValueKind::Text),
        _ => None,
    }
}

/// The dictionary of a column in one row group, once a page has needed it.
#[derive(Default)]
struct Dictionary {
    numbers: Option<Arc<[i64]>>,
    texts: Option<Arc<StringArray>>,
}

/// What the read of a column in one row group works with.
struct ChunkRead<'a> {
    rows: &'a [Range<u64>],
    dictionary: Dictionary,
    buffers: &'a mut PageBuffers,
    out: &'a mut ColumnBuilder,
}

/// A column in one row group.
struct ColumnChunkReader<'a> {
    file: &'a dyn ReadAt,
    footer: &'a Footer,
    kind: ValueKind,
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
        let is_large = |page: &usize| {
            self.locations[*page].compressed_page_size as usize > MAX_TEXT_PAGE_BYTES
        };
        if self.kind == ValueKind::Text && pages.iter().any(is_large) {
            return Ok(false);
        }

        let mut buffer = std::mem::take(&mut buffers.file_bytes);
        let mut read = ChunkRead {
            rows,
            dictionary: Dictionary::default(),
            buffers,
            out,
        };
        let mut rest = pages.as_slice();
        while let [first, ..] = rest {
            long_work::yield_if_due();
            let key = self.cache_key(self.locations[*first].offset);
            if let Some(cached) = self.cache.and_then(|cache| cache.get(key)) {
                if !self.append_cached(*first, &cached, &mut read)? {
                    return Ok(false);
                }
                rest = &rest[1..];
                continue;
            }

            let count = self.adjacent_page_count(rest);
            let from = self.locations[*first].offset;
            let to = end_offset(&self.locations[rest[count - 1]]);
            read_at(self.file, from..to, &mut buffer)?;

            for page in &rest[..count] {
                let offset = (self.locations[*page].offset - from) as usize;
                let bytes = buffer.get(offset..).unwrap_or_default();
                if !self.append_stored(*page, bytes, &mut read)? {
                    return Ok(false);
                }
            }
            rest = &rest[count..];
        }

        read.buffers.file_bytes = buffer;
        Ok(true)
    }

    fn cache_key(&self, offset: i64) -> PageCacheKey {
        PageCacheKey::Page {
            file: self.footer.cache_id,
            offset,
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
        let mut covered_end = 0;
        for rows in rows {
            // Many short series share a page.
            if rows.end <= covered_end {
                continue;
            }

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
            covered_end = pages.last().map_or(0, |last| self.page_rows(*last).end);
        }
        pages
    }

    /// The number of pages that are adjacent in the file and can be read at once.
    fn adjacent_page_count(&self, pages: &[usize]) -> usize {
        let first = self.locations[pages[0]].offset;
        let is_cached = |page: &PageLocation| {
            self.cache
                .is_some_and(|cache| cache.contains(self.cache_key(page.offset)))
        };
        let adjacent = pages.windows(2).take_while(|pair| {
            let next = &self.locations[pair[1]];
            let fits_in_read = end_offset(next).saturating_sub(first) <= READ_BYTES;
            pair[1] == pair[0] + 1 && fits_in_read && !is_cached(next)
        });
        adjacent.count() + 1
    }

    /// The bytes of the file that the dictionary's page takes.
    fn dictionary_bytes(&self) -> Option<Range<i64>> {
        Some(self.dictionary_offset?..self.locations.first()?.offset)
    }

    fn read_number_dictionary(&self, buffers: &mut PageBuffers) -> Result<Arc<[i64]>, PageError> {
        let error = PageError::Corrupt("dictionary page is missing");
        let Some(location) = self.dictionary_bytes() else {
            return Err(error);
        };
        let key = (self.footer.cache_id, location.start);
        if let Some(values) = self.footer.dictionaries.get(key) {
            return Ok(values);
        }

        let mut bytes = Vec::new();
        read_at(self.file, location, &mut bytes)?;
        let (header, body) = split_header(&bytes)?;
        if !header.is_dictionary() {
            return Err(error);
        }
        let values: Arc<[i64]> = buffers.decode_dictionary(&header, body)?.into();
        self.footer.dictionaries.insert(key, values.clone());
        Ok(values)
    }

    /// Returns `None` for a dictionary that is left to the Parquet library.
    fn read_text_dictionary(
        &self,
        buffers: &mut PageBuffers,
    ) -> Result<Option<Arc<StringArray>>, PageError> {
        let is_small =
            |bytes: &Range<i64>| bytes.end.abs_diff(bytes.start) <= MAX_TEXT_PAGE_BYTES as u64;
        let Some(location) = self.dictionary_bytes().filter(is_small) else {
            return Ok(None);
        };
        let key = self.cache_key(location.start);
        if let Some(CachedPage::Texts(texts)) = self.cache.and_then(|cache| cache.get(key)) {
            return Ok(Some(texts));
        }

        let mut bytes = Vec::new();
        read_at(self.file, location, &mut bytes)?;
        let texts = decode_text_dictionary(&bytes, buffers).map(Arc::new);
        if let Some(cache) = self.cache
            && let Some(texts) = &texts
        {
            cache.insert(key, CachedPage::Texts(texts.clone()));
        }
        Ok(texts)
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

    /// Appends the requested rows of a page from the cache. Returns `false` as [`ColumnChunkReader::read`] does.
    fn append_cached(
        &self,
        page: usize,
        cached: &CachedPage,
        read: &mut ChunkRead<'_>,
    ) -> Result<bool, PageError> {
        match cached {
            CachedPage::Numbers(numbers) => {
                for part in self.ranges_in_page(page, read.rows, numbers.len())? {
                    numbers.append(part, &mut read.out.numbers);
                }
                Ok(true)
            }
            CachedPage::Decoded(decoded) => {
                let parts = self.ranges_in_page(page, read.rows, decoded.rows)?;
                self.append_decoded(decoded, &parts, read)
            }
            CachedPage::Texts(_) => Ok(false),
        }
    }

    /// As [`ColumnChunkReader::append_cached`], for a page that `bytes` begin with. It is added to the cache.
    fn append_stored(
        &self,
        page: usize,
        bytes: &[u8],
        read: &mut ChunkRead<'_>,
    ) -> Result<bool, PageError> {
        let (header, body) = match split_header(bytes) {
            Ok(parts) => parts,
            // A page of texts may be larger than any that a header can describe here.
            Err(_) if self.kind == ValueKind::Text => return Ok(false),
            Err(error) => return Err(error),
        };
        if header.data_encoding().is_none() {
            return Ok(false);
        }
        let stored = StoredPage {
            header: &header,
            body,
        };
        let parts = self.ranges_in_page(page, read.rows, header.value_count)?;
        let key = self.cache_key(self.locations[page].offset);

        let decoded = if self.kind == ValueKind::Number {
            let Some(encoding) = header.value_encoding() else {
                return Ok(false);
            };
            if encoding == ValueEncoding::Dictionary && read.dictionary.numbers.is_none() {
                read.dictionary.numbers = Some(self.read_number_dictionary(read.buffers)?);
            }
            let rows = match self.cache {
                Some(_) => header.value_count,
                None => parts.last().map_or(0, |part| part.end),
            };
            if header.null_count == 0 {
                self.append_numbers(key, stored, rows, &parts, read)?;
                return Ok(true);
            }
            let dictionary = read.dictionary.numbers.as_deref().unwrap_or_default();
            Some(DecodedPage::from_number_page(
                stored,
                rows,
                dictionary,
                read.buffers,
            )?)
        } else {
            DecodedPage::from_other_page(self.kind, stored, read.buffers)
        };

        let Some(decoded) = decoded.map(Arc::new) else {
            return Ok(false);
        };
        if let Some(cache) = self.cache {
            cache.insert(key, CachedPage::Decoded(decoded.clone()));
        }
        self.append_decoded(&decoded, &parts, read)
    }

    /// Decodes the first `rows` rows of a page of numbers without nulls, and appends some parts of them.
    fn append_numbers(
        &self,
        key: PageCacheKey,
        StoredPage { header, body }: StoredPage<'_>,
        rows: usize,
        parts: &[Range<usize>],
        read: &mut ChunkRead<'_>,
    ) -> Result<(), PageError> {
        let dictionary = read.dictionary.numbers.as_deref().unwrap_or_default();
        let out = &mut read.out.numbers;
        let keep = |values: &[i64]| {
            if let Some(cache) = self.cache {
                cache.insert_numbers(key, values);
            }
        };

        if matches!(parts, [part] if *part == (0..rows)) {
            // Decodes directly into the result.
            let from = out.len();
            (read.buffers).decode_values(header, body, dictionary, rows, out)?;
            keep(&out[from..]);
            return Ok(());
        }

        let mut values = std::mem::take(&mut read.buffers.values);
        values.clear();
        (read.buffers).decode_values(header, body, dictionary, rows, &mut values)?;
        keep(&values);
        for part in parts {
            out.extend_from_slice(&values[part.clone()]);
        }
        read.buffers.values = values;
        Ok(())
    }

    fn append_decoded(
        &self,
        page: &DecodedPage,
        parts: &[Range<usize>],
        read: &mut ChunkRead<'_>,
    ) -> Result<bool, PageError> {
        if matches!(page.values, PageValues::Codes(_)) && read.dictionary.texts.is_none() {
            let Some(texts) = self.read_text_dictionary(read.buffers)? else {
                return Ok(false);
            };
            read.out.begin_dictionary(&texts);
            read.dictionary.texts = Some(texts);
        }

        let dictionary = read.dictionary.texts.as_deref();
        Ok(read.out.append_page(page, parts, dictionary).is_some())
    }
}

fn decode_text_dictionary(bytes: &[u8], buffers: &mut PageBuffers) -> Option<StringArray> {
    let (header, body) = split_header(bytes).ok()?;
    if !header.is_dictionary() || header.uncompressed_size > MAX_TEXT_PAGE_BYTES {
        return None;
    }
    text_pages::decode_plain(buffers.decompress(&header, body).ok()?, header.value_count)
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
