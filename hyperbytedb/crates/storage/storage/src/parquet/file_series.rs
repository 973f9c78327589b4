//! The series of one file, and their ids in the table's index.

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;

use super::series_list::SeriesList;
use super::series_ranges::{SeriesReader, SeriesSpan};
use crate::series::SeriesId;
use crate::series::moment::SeriesAt;
use crate::series::tag_index::SeriesSet;

/// Higher than any series id.
const NO_SERIES: SeriesId = SeriesId::MAX;

/// Returns true if searching a file for each selected series is faster than visiting all its series.
#[must_use]
pub fn is_narrow_selection(selection: &SeriesSet, file_series: u64) -> bool {
    selection.len() < file_series / 32
}

/// A file's list of series. Its owner keeps the compressed text, which alone has the keys.
pub struct FileSeries {
    list: SeriesList,
    is_sorted: bool,
    /// For the present index, and for the latest reader of an outdated one, so that neither evicts the other's ids.
    ids: Mutex<[Option<Arc<FileSeriesIds>>; 2]>,
}

/// The series ids of a file, valid until the index changes them.
struct FileSeriesIds {
    /// [`NO_SERIES`] for series that are missing in the index.
    ids: Vec<SeriesId>,
    /// The state of the index when `ids` was computed. `drop_count` is its number of dropped series. `first_unknown`
    /// is its lowest unused id, and is set only if one of the file's series was missing from the index.
    drop_count: u64,
    first_unknown: Option<SeriesId>,
}

impl FileSeriesIds {
    /// Returns true if the ids below `index.first_unknown()` are those of `index`, and none is missing.
    fn fit(&self, index: &SeriesAt<'_>) -> bool {
        self.drop_count == index.drop_count()
            && self
                .first_unknown
                .is_none_or(|id| id >= index.first_unknown())
    }
}

impl FileSeries {
    /// `is_sorted` tells whether the series are in the order of their keys.
    #[must_use]
    pub fn new(list: SeriesList, is_sorted: bool) -> Self {
        Self {
            list,
            is_sorted,
            ids: Mutex::default(),
        }
    }

    #[must_use]
    pub fn is_sorted(&self) -> bool {
        self.is_sorted
    }

    /// The rows of the series at a position.
    #[must_use]
    pub fn span(&self, position: usize) -> SeriesSpan {
        self.list.span(position)
    }

    /// The size in memory in bytes, including the ids that the first read looks up.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.list.bytes() + self.list.count() * size_of::<SeriesId>()
    }

    /// Calls `visit` with the position and the id of each selected series, in row order. Without a selection, visits
    /// all series. `text` is what the list was decoded from.
    pub fn visit(
        &self,
        text: &str,
        index: &SeriesAt<'_>,
        selection: Option<&SeriesSet>,
        mut visit: impl FnMut(usize, SeriesId),
    ) {
        match selection {
            Some(selection)
                if self.is_sorted && is_narrow_selection(selection, self.list.count() as u64) =>
            {
                let locate = |id| Some((self.list.find(index.key(id))?, id));
                let live = selection.iter().filter(|id| index.contains(*id));
                let mut positions: Vec<(usize, SeriesId)> = live.filter_map(locate).collect();
                positions.sort_unstable();
                for (position, id) in positions {
                    visit(position, id);
                }
            }
            selection => self.visit_at(text, 0..self.list.count(), index, selection, visit),
        }
    }

    /// As [`FileSeries::visit`], but only for some positions.
    pub fn visit_at(
        &self,
        text: &str,
        positions: Range<usize>,
        index: &SeriesAt<'_>,
        selection: Option<&SeriesSet>,
        mut visit: impl FnMut(usize, SeriesId),
    ) {
        let first_unknown = index.first_unknown();
        let ids = self.ids(text, index);
        let ids = ids.ids.iter().enumerate().take(positions.end);
        for (position, id) in ids.skip(positions.start) {
            if *id < first_unknown && selection.is_none_or(|selection| selection.contains(*id)) {
                visit(position, *id);
            }
        }
    }

    fn ids(&self, text: &str, index: &SeriesAt<'_>) -> Arc<FileSeriesIds> {
        if let Some(cached) = self.ids.lock().iter().flatten().find(|ids| ids.fit(index)) {
            return cached.clone();
        }

        let ids = self
            .look_up_ids(text, index)
            .expect("the same reader has decoded the list from this text");
        let first_unknown = ids.contains(&NO_SERIES).then(|| index.first_unknown());
        let computed = Arc::new(FileSeriesIds {
            ids,
            drop_count: index.drop_count(),
            first_unknown,
        });
        self.ids.lock()[usize::from(index.is_outdated())] = Some(computed.clone());
        computed
    }

    /// The id at each position; `None` if the text is corrupt.
    fn look_up_ids(&self, text: &str, index: &SeriesAt<'_>) -> Option<Vec<SeriesId>> {
        let mut reader = SeriesReader::new(text)?;
        let mut ids = Vec::with_capacity(self.list.count());
        let mut next_id = 0;
        for _ in 0..self.list.count() {
            let (key, _) = reader.current()?;
            ids.push(index.find_next(key, &mut next_id).unwrap_or(NO_SERIES));
            reader.advance()?;
        }
        Some(ids)
    }
}
