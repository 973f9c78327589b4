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
use super::page::{Header, Packing, PageError, Scratch};
use super::page_cache::{Key, PageCache};
use crate::files::ReadAt;
use crate::long_work;

/// The approximate number of bytes that are read at once.
const READ_BYTES: i64 = 1 << 20;
/// The maximum number of rows for which memory is reserved before they are read.
const CAPACITY_MAX: u64 = 1 << 20;
const FEWER_ROWS: &str = "row count is lower than the series list declares";
/// No page is this large, so a larger size is a sign of corruption.
const READ_BYTES_MAX: usize = 1 << 28;

/// Reads the rows (numbered in the whole file, ascending and disjoint). Returns `None` if only the Parquet library can
/// read the column. With `again`, the pages are cached.
///
/// # Errors
/// When the file cannot be read or is damaged.
pub fn read(
    file: &dyn ReadAt,
    footer: &Footer,
    leaf: usize,
    rows: &[Range<u64>],
    again: bool,
    scratch: &mut Scratch,
) -> Result<Option<ArrayRef>, PageError> {
    let metadata = footer.metadata.metadata();
    let data_type = footer.metadata.schema().field(leaf).data_type();
    if !is_readable(metadata, leaf, data_type) {
        return Ok(None);
    }
    let Some(offsets) = metadata.offset_index() else {
        return Ok(None);
    };
    let total: u64 = rows.iter().map(|rows| rows.end - rows.start).sum();
    let there: i64 = metadata
        .row_groups()
        .iter()
        .map(|group| group.num_rows())
        .sum();
    if rows
        .last()
        .is_some_and(|rows| rows.end > there.unsigned_abs())
    {
        return Err(PageError::Damaged(FEWER_ROWS));
    }
    let mut out = Values::with_capacity(total.min(CAPACITY_MAX) as usize);
    let picked = key_of_single_rows(footer, leaf, rows).filter(|_| again);
    if let Some(numbers) = picked.and_then(|key| footer.page_cache.get(key))
        && numbers.len() as u64 == total
    {
        numbers.append(0..numbers.len(), &mut out.bits);
        return Ok(out.into_array(data_type));
    }
    let (mut start, mut rest) = (0_u64, rows);
    for (group, places) in metadata.row_groups().iter().zip(offsets) {
        let end = start + group.num_rows() as u64;
        let count = rest.partition_point(|rows| rows.start < end);
        if count > 0 {
            let places = places
                .get(leaf)
                .map_or(&[][..], |places| places.page_locations());
            let chunk = ChunkReader {
                file,
                footer,
                cache: Some(&*footer.page_cache).filter(|cache| again && cache.has_room()),
                places,
                dictionary_at: group.column(leaf).dictionary_page_offset(),
                start,
                end,
            };
            if !chunk.read(&rest[..count], scratch, &mut out)? {
                return Ok(None);
            }
            // The last range may continue in the next row group.
            let done = rest[..count].partition_point(|rows| rows.end <= end);
            rest = &rest[done..];
        }
        start = end;
    }
    if out.bits.len() as u64 != total {
        return Err(PageError::Damaged(FEWER_ROWS));
    }
    if let Some(key) = picked.filter(|_| out.valid.is_none()) {
        footer.page_cache.keep(key, &out.bits);
    }
    Ok(out.into_array(data_type))
}

/// The key in the page cache for single rows, such as the newest one of each series. Each costs a whole page, so they
/// still fit into the cache when their pages do not.
fn key_of_single_rows(footer: &Footer, leaf: usize, rows: &[Range<u64>]) -> Option<Key> {
    let are_single = rows.iter().all(|rows| rows.end - rows.start == 1);
    are_single.then(|| {
        let bytes: Vec<u8> = rows
            .iter()
            .flat_map(|rows| rows.start.to_le_bytes())
            .collect();
        Key::Rows {
            file: footer.number,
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
    let plain = |column: &parquet::schema::types::ColumnDescPtr| {
        matches!(column.physical_type(), Type::INT64 | Type::DOUBLE)
            && column.max_rep_level() == 0
            && column.max_def_level() <= 1
    };
    let columns = metadata.file_metadata().schema_descr().columns();
    is_number
        && columns.get(leaf).is_some_and(plain)
        && metadata
            .row_groups()
            .iter()
            .all(|group| group.column(leaf).compression_codec() == CompressionCodec::ZSTD)
}

/// Decoded values and their validity bits.
struct Values {
    bits: Vec<i64>,
    /// Starts at the first null.
    valid: Option<BooleanBufferBuilder>,
}

impl Values {
    fn with_capacity(rows: usize) -> Self {
        Self {
            bits: Vec::with_capacity(rows),
            valid: None,
        }
    }

    /// Marks the latest rows as having values.
    fn mark_valid(&mut self) {
        if let Some(valid) = &mut self.valid {
            valid.append_n(self.bits.len() - valid.len(), true);
        }
    }

    fn into_array(mut self, data_type: &DataType) -> Option<ArrayRef> {
        self.mark_valid();
        let nulls = self.valid.map(|mut valid| NullBuffer::new(valid.finish()));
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
struct ChunkReader<'a> {
    file: &'a dyn ReadAt,
    footer: &'a Footer,
    cache: Option<&'a PageCache>,
    places: &'a [PageLocation],
    dictionary_at: Option<i64>,
    /// The row of the file with which the row group begins.
    start: u64,
    end: u64,
}

impl ChunkReader<'_> {
    /// Appends the rows. Returns `false` if a page has a format that is not supported here.
    fn read(
        &self,
        rows: &[Range<u64>],
        scratch: &mut Scratch,
        out: &mut Values,
    ) -> Result<bool, PageError> {
        let wanted = self.pages_of(rows);
        let mut dictionary: Option<Arc<[i64]>> = None;
        let mut read = std::mem::take(&mut scratch.read);
        let mut rest = wanted.as_slice();
        while let [first, ..] = rest {
            long_work::yield_if_due();
            let key = self.key_of(&self.places[*first]);
            if let Some(numbers) = self.cache.and_then(|cache| cache.get(key)) {
                for part in self.parts_of(*first, rows, numbers.len())? {
                    numbers.append(part, &mut out.bits);
                }
                out.mark_valid();
                rest = &rest[1..];
                continue;
            }
            let count = self.together(rest);
            let from = self.places[*first].offset;
            let to = end_of(&self.places[rest[count - 1]]);
            read_at(self.file, from..to, &mut read)?;
            for page in &rest[..count] {
                let place = &self.places[*page];
                let at = (place.offset - from) as usize;
                let bytes = read.get(at..).unwrap_or_default();
                let (header, body) = header_of(bytes)?;
                let Some(packing) = header.packing() else {
                    return Ok(false);
                };
                if packing == Packing::Dictionary && dictionary.is_none() {
                    dictionary = Some(self.dictionary(scratch)?);
                }
                let dictionary = dictionary.as_deref().unwrap_or_default();
                self.append(*page, rows, &header, body, dictionary, scratch, out)?;
            }
            rest = &rest[count..];
        }
        scratch.read = read;
        Ok(true)
    }

    fn key_of(&self, page: &PageLocation) -> Key {
        Key::Page {
            file: self.footer.number,
            offset: page.offset,
        }
    }

    /// The rows of the file that a page contains.
    fn rows_of(&self, page: usize) -> Range<u64> {
        let at = |page: &PageLocation| self.start + page.first_row_index.max(0) as u64;
        let end = self.places.get(page + 1).map_or(self.end, at);
        at(&self.places[page])..end
    }

    /// The pages that contain some of the rows.
    fn pages_of(&self, rows: &[Range<u64>]) -> Vec<usize> {
        let mut pages: Vec<usize> = Vec::new();
        for rows in rows {
            let begins_before = |place: &PageLocation| {
                self.start + place.first_row_index.max(0) as u64 <= rows.start
            };
            let first = self.places.partition_point(begins_before).saturating_sub(1);
            let first = pages.last().map_or(first, |last| first.max(last + 1));
            let reached =
                (first..self.places.len()).take_while(|page| self.rows_of(*page).start < rows.end);
            pages.extend(reached);
        }
        pages
    }

    /// The number of pages that are adjacent in the file and can be read at once.
    fn together(&self, pages: &[usize]) -> usize {
        let first = self.places[pages[0]].offset;
        let is_kept =
            |page: &PageLocation| self.cache.is_some_and(|cache| cache.has(self.key_of(page)));
        let near = pages.windows(2).take_while(|pair| {
            let next = &self.places[pair[1]];
            let is_near = end_of(next).saturating_sub(first) <= READ_BYTES;
            pair[1] == pair[0] + 1 && is_near && !is_kept(next)
        });
        near.count() + 1
    }

    fn dictionary(&self, scratch: &mut Scratch) -> Result<Arc<[i64]>, PageError> {
        let damaged = PageError::Damaged("dictionary page is missing");
        let (Some(at), Some(first)) = (self.dictionary_at, self.places.first()) else {
            return Err(damaged);
        };
        let place = (self.footer.number, at);
        if let Some(values) = self.footer.dictionaries.get(place) {
            return Ok(values);
        }
        let mut bytes = Vec::new();
        read_at(self.file, at..first.offset, &mut bytes)?;
        let (header, body) = header_of(&bytes)?;
        if !header.is_dictionary() {
            return Err(damaged);
        }
        let values: Arc<[i64]> = scratch.dictionary(&header, body)?.into();
        self.footer.dictionaries.keep(place, values.clone());
        Ok(values)
    }

    /// The positions of the requested rows within a page of `length` rows.
    fn parts_of(
        &self,
        page: usize,
        rows: &[Range<u64>],
        length: usize,
    ) -> Result<Vec<Range<usize>>, PageError> {
        let of_page = self.rows_of(page);
        if of_page.end.checked_sub(of_page.start) != Some(length as u64) {
            return Err(PageError::Damaged(
                "page row count does not match the page index",
            ));
        }
        let first = rows.partition_point(|rows| rows.end <= of_page.start);
        let parts = rows[first..]
            .iter()
            .take_while(|rows| rows.start < of_page.end)
            .map(|rows| {
                let from = rows.start.max(of_page.start) - of_page.start;
                let to = rows.end.min(of_page.end) - of_page.start;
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
        header: &Header,
        body: &[u8],
        dictionary: &[i64],
        scratch: &mut Scratch,
        out: &mut Values,
    ) -> Result<(), PageError> {
        let parts = self.parts_of(page, rows, header.values)?;
        let cache = self.cache.filter(|_| header.nulls == 0);
        let wanted = match cache {
            Some(_) => header.values,
            None => parts.last().map_or(0, |part| part.end),
        };
        let key = self.key_of(&self.places[page]);
        let is_whole = matches!(parts.as_slice(), [part] if *part == (0..wanted));
        if header.nulls == 0 && is_whole {
            // Decodes directly into the result.
            let from = out.bits.len();
            scratch.values(header, body, dictionary, wanted, &mut out.bits)?;
            out.mark_valid();
            if let Some(cache) = cache {
                cache.keep(key, &out.bits[from..]);
            }
            return Ok(());
        }
        let mut values = std::mem::take(&mut scratch.values);
        values.clear();
        let levels = scratch.levels(header, body, wanted)?.map(<[u32]>::to_vec);
        let present = match &levels {
            Some(levels) => levels.iter().filter(|level| **level == 1).count(),
            None => wanted,
        };
        scratch.values(header, body, dictionary, present, &mut values)?;
        if let Some(cache) = cache {
            cache.keep(key, &values);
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
        scratch.values = values;
        Ok(())
    }
}

fn append_nullable(parts: &[Range<usize>], levels: &[u32], values: &[i64], out: &mut Values) {
    let before = out.bits.len();
    let valid = out.valid.get_or_insert_with(|| {
        let mut valid = BooleanBufferBuilder::new(before);
        valid.append_n(before, true);
        valid
    });
    let mut rest = values.iter();
    let mut at = 0;
    for part in parts {
        let skipped = levels[at..part.start]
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
        at = part.end;
    }
}

fn header_of(bytes: &[u8]) -> Result<(Header, &[u8]), PageError> {
    let damaged = PageError::Damaged("page header is corrupt");
    let Some(header) = Header::read(bytes) else {
        return Err(damaged);
    };
    match bytes.get(header.length..header.length + header.compressed) {
        Some(body) => Ok((header, body)),
        None => Err(damaged),
    }
}

fn end_of(page: &PageLocation) -> i64 {
    page.offset
        .saturating_add(i64::from(page.compressed_page_size))
}

/// Replaces the contents of the buffer by bytes of a file.
fn read_at(file: &dyn ReadAt, bytes: Range<i64>, out: &mut Vec<u8>) -> Result<(), PageError> {
    let length = usize::try_from(bytes.end.saturating_sub(bytes.start));
    let (Ok(from), Ok(length @ ..=READ_BYTES_MAX)) = (u64::try_from(bytes.start), length) else {
        return Err(PageError::Damaged("page index is corrupt"));
    };
    out.clear();
    out.resize(length, 0);
    file.read_exact_at(out, from)?;
    Ok(())
}
