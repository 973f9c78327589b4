//! Produces the parts of a file one at a time, for files with very many series.
//!
//! [`ReadView::file_parts`] decodes a file's whole list of series and returns a row range for each. With millions of
//! series, both take far more memory than the rows of a part. A stream decompresses the list as it goes instead, so
//! its memory is constant, but it must look up each series in the index again for every query.
//!
//! An aggregate reads a file in this way unless it uses `first` or `last`, or has to merge points from overlapping files.

use std::ops::Range;
use std::sync::Arc;

use points::TimeSpan;

use crate::error::Result;
use crate::files::FileHandle;
use crate::parquet::file_series::is_narrow_selection;
use crate::parquet::footer::{Footer, MANY_SERIES};
use crate::parquet::read::{RowRange, select_series_rows};
use crate::parquet::series_ranges::{SeriesReader, SeriesSpan};
use crate::read::file_part::FilePart;
use crate::read::view::ReadView;
use crate::series::SeriesId;

/// The number of series that are looked up while the table's lock is held once.
const SERIES_PER_STEP: u64 = 16_384;

/// Consecutive series of a file.
#[derive(Debug, Clone)]
pub struct FileSection {
    file: Arc<FileHandle>,
    /// Positions in the file's list of series.
    positions: Range<u64>,
}

impl FileSection {
    /// Divides a file into `count` sections of about the same number of series. `count` must not be 0.
    pub fn split(file: &Arc<FileHandle>, count: u64) -> impl Iterator<Item = Self> {
        let start = move |index: u64| file.series * index / count;
        (0..count).map(move |index| Self {
            file: file.clone(),
            positions: start(index)..start(index + 1),
        })
    }
}

/// The selected rows of a section within a view's time range.
pub struct PartStream<'a> {
    view: &'a ReadView,
    /// The series that are still to come.
    section: FileSection,
    footer: Arc<Footer>,
    /// At the next series. `None` if the footer has a decoded list, which is faster.
    reader: Option<SeriesReader>,
}

impl ReadView {
    /// Returns true if the view needs so many of a file's series that a stream would save memory.
    #[must_use]
    pub fn is_worth_streaming(&self, file: &FileHandle) -> bool {
        let is_narrow = |selection| is_narrow_selection(selection, file.series);
        file.series >= MANY_SERIES && !self.selection().is_some_and(is_narrow)
    }

    /// The bytes that the parts of all files would take that are [worth streaming](Self::is_worth_streaming).
    #[must_use]
    pub fn streamable_part_bytes(&self) -> u64 {
        let files = self
            .files
            .iter()
            .filter(|file| self.is_worth_streaming(file));
        files.map(|file| file.series).sum::<u64>() * size_of::<RowRange>() as u64
    }

    /// # Errors
    /// When the file is missing or corrupt.
    pub fn stream_parts(&self, section: &FileSection) -> Result<PartStream<'_>> {
        let file = &section.file;
        let data = &self.data_files;
        let footer = data.footer_for_rows(file)?;
        let mut reader = None;
        if !footer.has_series_list() {
            let reader = reader.insert(data.series_reader(file, &footer)?);
            for _ in 0..section.positions.start {
                (reader.advance()).ok_or_else(|| data.corrupt_series_error(file))?;
            }
        }
        Ok(PartStream {
            view: self,
            section: section.clone(),
            footer,
            reader,
        })
    }
}

impl PartStream<'_> {
    /// Returns the rows of the next series in parts of about `max_rows` rows, or `None` after the last series. A step
    /// is short, and so may find no rows.
    ///
    /// # Errors
    /// When the file's list of series is corrupt.
    pub fn next_parts(&mut self, max_rows: u64) -> Result<Option<Vec<FilePart>>> {
        let footer = self.footer.clone();
        let time = self.view.time;
        let mut ranges = Vec::new();
        let mut select = |span, id| select_series_rows(&footer, span, id, time, &mut ranges);
        let has_series = self.visit_next_spans(time, &mut select)?;

        Ok(has_series.then(|| FilePart::from_ranges(&self.section.file, ranges, max_rows)))
    }

    /// Calls `visit` for the next selected series, but may skip those without rows in `time`. Returns false if no series
    /// was left.
    pub(super) fn visit_next_spans(
        &mut self,
        time: TimeSpan,
        visit: &mut dyn FnMut(SeriesSpan, SeriesId),
    ) -> Result<bool> {
        let FileSection { file, positions } = &mut self.section;
        if positions.is_empty() {
            return Ok(false);
        }
        let step = positions.start..positions.end.min(positions.start + SERIES_PER_STEP);
        positions.start = step.end;

        let view = self.view;
        let inner = view.table.read();
        let index = &inner.series.at(&view.moment);
        let Some(reader) = &mut self.reader else {
            let positions = step.start as usize..step.end as usize;
            (self.footer).visit_spans_at(positions, index, view.selection(), visit);
            return Ok(true);
        };

        let is_selected = |id: &_| view.selection().is_none_or(|series| series.contains(*id));
        let mut next_id = 0;
        for _ in step {
            if let Some((key, span)) = reader.current()
                && span.time().overlaps(time)
                && let Some(id) = index.find_next(key, &mut next_id).filter(is_selected)
            {
                visit(span, id);
            }
            if reader.advance().is_none() {
                return Err(view.data_files.corrupt_series_error(file));
            }
        }
        Ok(true)
    }
}
