//! Parsed and cached footers of Parquet files: the positions of each series' rows, and the times of the pages.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use lru::LruCache;
use parking_lot::Mutex;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData};
use parquet::file::page_index::column_index::ColumnIndexMetaData;

use super::chunk_reader::FileChunkReader;
use super::density::{largest_row_bytes, most_values_per_row, sparse_cost};
use super::dictionary_cache::DictionaryCache;
use super::file_series::FileSeries;
use super::intervals::RegularIntervals;
use super::page_cache::PageCache;
use super::series_list::SeriesList;
use super::series_ranges::{SeriesReader, SeriesSpan};
use super::{INTERVALS_KEY, SERIES_KEY};
use crate::error::{Result, StorageError};
use crate::files::ReadAt;
use crate::metrics::record_footer_cache_miss;
use crate::series::SeriesId;
use crate::series::moment::SeriesAt;
use crate::series::tag_index::SeriesSet;

/// From this many series on, a file's list of series is decoded only for readers that search it.
pub const MANY_SERIES: u64 = 32_768;

/// The parsed footer of a file.
pub struct Footer {
    pub metadata: ArrowReaderMetadata,
    /// The indices of the columns, sorted by their names.
    leaves_by_name: Vec<usize>,
    /// Empty unless `has_series_list` is set: see [`Footer::series_reader`].
    series: FileSeries,
    has_series_list: bool,
    /// The pages of the column `time`, over all row groups.
    pub pages: Vec<TimePage>,
    pub intervals: RegularIntervals,
    /// The cache for the dictionaries of all files.
    pub dictionaries: Arc<DictionaryCache>,
    pub page_cache: Arc<PageCache>,
    /// The id of the file in both caches.
    pub cache_id: u64,
    most_values_per_row: OnceLock<f64>,
    /// The approximate size in memory in bytes.
    bytes: usize,
}

impl Footer {
    /// Reads the series of the file one by one; `None` if their list is corrupt.
    #[must_use]
    pub fn series_reader(&self) -> Option<SeriesReader> {
        SeriesReader::new(self.series_text())
    }

    fn series_text(&self) -> &str {
        self.metadata_value(SERIES_KEY)
            .expect("a footer without a list of series is rejected when it is read")
    }

    /// Returns true if the list of series is decoded, which visiting the spans requires.
    #[must_use]
    pub fn has_series_list(&self) -> bool {
        self.has_series_list
    }

    /// The index of a column in the file.
    #[must_use]
    pub fn column_index(&self, name: &str) -> Option<usize> {
        let leaves = self.metadata.parquet_schema().columns();
        let sorted = &self.leaves_by_name;
        let position = sorted.binary_search_by_key(&name, |leaf| leaves[*leaf].name());
        Some(sorted[position.ok()?])
    }

    /// The value of a key in the footer's metadata.
    #[must_use]
    pub fn metadata_value(&self, key: &str) -> Option<&str> {
        find_metadata_value(&self.metadata, key)
    }

    /// Returns true if the series are sorted by key. Only files from older releases are unsorted.
    #[must_use]
    pub fn is_sorted(&self) -> bool {
        self.series.is_sorted()
    }

    /// Estimates the in-memory size of a row in bytes, based on the row group with the largest rows.
    #[must_use]
    pub fn row_bytes(&self) -> u64 {
        largest_row_bytes(self.metadata.metadata(), |_, _| 1.0)
    }

    /// As [`Footer::row_bytes`], for a reader that keeps columns with few values sparse. Each column counts as in its
    /// fullest page.
    #[must_use]
    pub fn sparse_row_bytes(&self) -> u64 {
        let metadata = self.metadata.metadata();
        largest_row_bytes(metadata, |group, leaf| sparse_cost(metadata, group, leaf))
    }

    /// As [`Footer::row_bytes`], for the texts alone.
    #[must_use]
    pub fn row_text_bytes(&self) -> u64 {
        largest_row_bytes(self.metadata.metadata(), |_, _| 0.0)
    }

    /// The mean number of fields that a row has, in the pages where it is highest.
    #[must_use]
    pub fn most_values_per_row(&self) -> f64 {
        let count = || most_values_per_row(self.metadata.metadata());
        *self.most_values_per_row.get_or_init(count)
    }

    /// The mean length of a row's text in a column, in the row group where it is longest.
    #[must_use]
    pub fn text_bytes(&self, name: &str) -> u64 {
        let Some(leaf) = self.column_index(name) else {
            return 0;
        };
        let groups = self.metadata.metadata().row_groups().iter();
        let lengths = groups.filter_map(|group| {
            let bytes = group.column(leaf).unencoded_byte_array_data_bytes()?;
            u64::try_from(bytes / group.num_rows().max(1)).ok()
        });
        lengths.max().unwrap_or(0)
    }

    /// Returns each page of the `time` column that contains rows of a series, with the number of those rows.
    pub fn pages_in_span(&self, span: SeriesSpan) -> impl Iterator<Item = (&TimePage, u64)> {
        let end = span.first_row + span.rows;
        let from = self
            .pages
            .partition_point(|page| page.end_row <= span.first_row);
        self.pages[from..]
            .iter()
            .take_while(move |page| page.first_row < end)
            .map(move |page| {
                let rows = page.end_row.min(end) - page.first_row.max(span.first_row);
                (page, rows)
            })
    }

    /// Calls `visit` for each selected series of the file in row order. Without a selection, visits all series.
    pub fn visit_spans(
        &self,
        index: &SeriesAt<'_>,
        selection: Option<&SeriesSet>,
        visit: &mut dyn FnMut(SeriesSpan, SeriesId),
    ) {
        let visit_position = |position, id| visit(self.series.span(position), id);
        self.series
            .visit(self.series_text(), index, selection, visit_position);
    }

    /// As [`Footer::visit_spans`], but only for some positions in the list of series.
    pub fn visit_spans_at(
        &self,
        positions: Range<usize>,
        index: &SeriesAt<'_>,
        selection: Option<&SeriesSet>,
        visit: &mut dyn FnMut(SeriesSpan, SeriesId),
    ) {
        let visit_position = |position, id| visit(self.series.span(position), id);
        self.series.visit_at(
            self.series_text(),
            positions,
            index,
            selection,
            visit_position,
        );
    }
}

/// The row range and time bounds of one page of the `time` column.
pub struct TimePage {
    pub first_row: u64,
    pub end_row: u64,
    pub min_time: i64,
    pub max_time: i64,
}

/// Opens a file.
pub type OpenFileFn<'a> = dyn Fn() -> Result<Arc<dyn ReadAt>> + 'a;

/// A cache of recently used footers, by their paths in the catalog.
pub struct FooterCache {
    footers: Mutex<LruCache<String, Arc<Footer>>>,
    /// The maximum size of all footers in bytes. A footer that exceeds it is cached as the only entry.
    max_bytes: usize,
    /// The size of all footers.
    bytes: AtomicUsize,
    dictionaries: Arc<DictionaryCache>,
    page_cache: Arc<PageCache>,
}

impl FooterCache {
    /// Creates caches for footers and pages with the given sizes in bytes. Dictionaries get an eighth of the size for
    /// footers in addition, up to 32 MiB.
    #[must_use]
    pub fn new(max_bytes: usize, max_page_bytes: usize) -> Self {
        Self {
            footers: Mutex::new(LruCache::unbounded()),
            max_bytes,
            bytes: AtomicUsize::new(0),
            dictionaries: Arc::new(DictionaryCache::new((max_bytes / 8).min(32 << 20))),
            page_cache: Arc::new(PageCache::new(max_page_bytes)),
        }
    }

    #[must_use]
    pub fn page_cache(&self) -> &PageCache {
        &self.page_cache
    }

    /// A new id for entries in the page cache.
    #[must_use]
    pub fn allocate_cache_id(&self) -> u64 {
        self.dictionaries.allocate_file_id()
    }

    fn read(&self, local_path: &Path, open: &OpenFileFn<'_>, with_series: bool) -> Result<Footer> {
        let dictionaries = self.dictionaries.clone();
        let pages = self.page_cache.clone();
        read_footer(local_path, open()?, dictionaries, pages, with_series)
    }

    /// The footer of a file. `open` opens the file, and errors name it as `local_path`. Without `with_series`, the
    /// footer may lack its list of series.
    ///
    /// # Errors
    /// When the file is missing or corrupt; the message names it.
    pub fn get(
        &self,
        local_path: &Path,
        path: &str,
        open: &OpenFileFn<'_>,
        with_series: bool,
    ) -> Result<Arc<Footer>> {
        if let Some(footer) = self.footers.lock().get(path)
            && (footer.has_series_list || !with_series)
        {
            return Ok(footer.clone());
        }

        record_footer_cache_miss();
        let footer = Arc::new(self.read(local_path, open, with_series)?);

        let mut footers = self.footers.lock();
        let mut bytes = self.bytes.load(Ordering::Relaxed) + footer.bytes;
        if let Some((_, replaced)) = footers.push(path.to_owned(), footer.clone()) {
            bytes -= replaced.bytes;
        }
        while bytes > self.max_bytes && footers.len() > 1 {
            let Some((_, oldest)) = footers.pop_lru() else {
                break;
            };
            bytes -= oldest.bytes;
        }
        self.bytes.store(bytes, Ordering::Relaxed);
        Ok(footer)
    }

    /// Returns the footer of a file that will be read only once. A cached footer is reused. Otherwise the footer is
    /// read without its list of series, and is not added to the cache.
    ///
    /// # Errors
    /// As [`FooterCache::get`].
    pub fn get_uncached(
        &self,
        local_path: &Path,
        path: &str,
        open: &OpenFileFn<'_>,
    ) -> Result<Arc<Footer>> {
        if let Some(footer) = self.footers.lock().peek(path) {
            return Ok(footer.clone());
        }
        let footer = self.read(local_path, open, false)?;
        Ok(Arc::new(footer))
    }

    /// The number of footers, and the size of footers and dictionaries in bytes.
    #[must_use]
    pub fn size(&self) -> (usize, usize) {
        let entries = self.footers.lock().len();
        let bytes = self.bytes.load(Ordering::Relaxed) + self.dictionaries.bytes();
        (entries, bytes)
    }

    /// Returns true if the footer of a file is in the cache, with its list of series.
    #[must_use]
    pub fn contains(&self, path: &str) -> bool {
        let footers = self.footers.lock();
        footers
            .peek(path)
            .is_some_and(|footer| footer.has_series_list)
    }

    /// Removes the footer of a file from the cache.
    pub fn forget(&self, path: &str) {
        let mut footers = self.footers.lock();
        if let Some(footer) = footers.pop(path) {
            self.bytes.fetch_sub(footer.bytes, Ordering::Relaxed);
        }
    }
}

pub(super) fn corruption_error(path: &Path, message: impl std::fmt::Display) -> StorageError {
    StorageError::CorruptFile {
        path: path.to_path_buf(),
        message: message.to_string(),
    }
}

/// Converts a read error. An I/O failure may be temporary, so it must not count as corruption.
pub(super) fn read_error(path: &Path, error: &io::Error) -> StorageError {
    match error.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData => corruption_error(path, error),
        _ => StorageError::io("cannot read file", path, error),
    }
}

fn read_footer(
    path: &Path,
    file: Arc<dyn ReadAt>,
    dictionaries: Arc<DictionaryCache>,
    page_cache: Arc<PageCache>,
    with_series: bool,
) -> Result<Footer> {
    let file =
        FileChunkReader::new(file).map_err(|error| StorageError::io("cannot read", path, error))?;

    // Skips the Arrow schema that is stored for other readers: Parquet's own types suffice, and the library panics on a
    // corrupt schema.
    let options = ArrowReaderOptions::new()
        .with_skip_arrow_metadata(true)
        .with_page_index_policy(PageIndexPolicy::Optional);
    let metadata = ArrowReaderMetadata::load(&file, options)
        .map_err(|error| file.read_error().to_storage_error(path, error))?;

    let text = find_metadata_value(&metadata, SERIES_KEY);
    let intervals = find_metadata_value(&metadata, INTERVALS_KEY);
    let decoded = if with_series {
        text.and_then(|text| {
            let series = SeriesList::decode(text)?;
            let sorted = series.is_sorted();
            let intervals = intervals.map(|text| RegularIntervals::decode(text, series.spans()));
            Some((series, sorted, intervals))
        })
    } else {
        text.and_then(|text| {
            let mut spans = SeriesSpans::new(text)?;
            let intervals = intervals.map(|text| RegularIntervals::decode(text, &mut spans));
            // Read any series that decoding the intervals did not consume, to check their order and integrity.
            spans.by_ref().for_each(drop);
            (!spans.is_corrupt).then(|| (SeriesList::default(), spans.sorted, intervals))
        })
    };

    let (series, sorted, intervals) = decoded.ok_or_else(|| {
        corruption_error(path, "series list in the footer is missing or unreadable")
    })?;
    let intervals = match intervals {
        Some(intervals) => intervals
            .ok_or_else(|| corruption_error(path, "interval list in the footer is unreadable"))?,
        // Older files have none.
        None => RegularIntervals::default(),
    };

    let pages = time_pages(metadata.metadata()).unwrap_or_default();
    let leaves = metadata.parquet_schema().columns();
    let mut leaves_by_name: Vec<usize> = (0..leaves.len()).collect();
    leaves_by_name.sort_by_key(|leaf| leaves[*leaf].name());
    let series = FileSeries::new(series, sorted);

    let bytes = metadata.metadata().memory_size()
        + size_of_val(leaves_by_name.as_slice())
        + series.bytes()
        + intervals.bytes()
        + pages.len() * size_of::<TimePage>();

    Ok(Footer {
        metadata,
        leaves_by_name,
        series,
        has_series_list: with_series,
        pages,
        intervals,
        cache_id: dictionaries.allocate_file_id(),
        dictionaries,
        page_cache,
        most_values_per_row: OnceLock::new(),
        bytes,
    })
}

/// Iterates over the row range of each series in a file, without keeping them in memory.
struct SeriesSpans {
    reader: SeriesReader,
    last_key: Vec<u8>,
    /// Whether the keys are in ascending order.
    sorted: bool,
    is_corrupt: bool,
}

impl SeriesSpans {
    fn new(text: &str) -> Option<Self> {
        Some(Self {
            reader: SeriesReader::new(text)?,
            last_key: Vec::new(),
            sorted: true,
            is_corrupt: false,
        })
    }
}

impl Iterator for SeriesSpans {
    type Item = SeriesSpan;

    fn next(&mut self) -> Option<SeriesSpan> {
        if self.is_corrupt {
            return None;
        }
        let (key, span) = self.reader.current()?;
        self.sorted &= span.first_row == 0 || self.last_key.as_slice() < key;
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        self.is_corrupt = self.reader.advance().is_none();
        Some(span)
    }
}

/// The value of a key in the footer's metadata.
fn find_metadata_value<'a>(metadata: &'a ArrowReaderMetadata, key: &str) -> Option<&'a str> {
    let pairs = metadata.metadata().file_metadata().key_value_metadata()?;
    let pair = pairs.iter().find(|pair| pair.key == key)?;
    pair.value.as_deref()
}

/// The page index of `time`; `None` if the file has none.
fn time_pages(metadata: &ParquetMetaData) -> Option<Vec<TimePage>> {
    let columns = metadata.file_metadata().schema_descr();
    let time_index = columns
        .columns()
        .iter()
        .position(|column| column.name() == "time")?;
    let bounds = metadata.column_index()?;
    let offset_index = metadata.offset_index()?;
    let mut pages = Vec::new();
    let mut group_start = 0_u64;
    for (group, row_group) in metadata.row_groups().iter().enumerate() {
        let group_end = group_start + row_group.num_rows() as u64;
        let ColumnIndexMetaData::INT64(bounds) = bounds.get(group)?.get(time_index)? else {
            return None;
        };
        let locations = offset_index.get(group)?.get(time_index)?.page_locations();
        for (page, location) in locations.iter().enumerate() {
            let end_row = locations
                .get(page + 1)
                .map_or(group_end, |next| group_start + next.first_row_index as u64);
            pages.push(TimePage {
                first_row: group_start + location.first_row_index as u64,
                end_row,
                min_time: *bounds.min_value(page)?,
                max_time: *bounds.max_value(page)?,
            });
        }
        group_start = group_end;
    }
    Some(pages)
}
