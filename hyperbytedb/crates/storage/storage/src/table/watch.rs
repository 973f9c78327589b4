//! Records which series are written to during a search for empty series.

use parking_lot::Mutex;

use crate::clock::Version;
use crate::memtable::run::SortedRun;
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

/// Records the writes to a table, as long as this value lives.
pub struct WriteWatch {
    /// Rows up to this version are ignored.
    after: Version,
    /// Whether all rows that existed when the watch started have versions below `after`.
    pub all_older: bool,
    written: Mutex<SeriesSet>,
}

impl WriteWatch {
    #[must_use]
    pub fn new(after: Version, newest: Version) -> Self {
        Self {
            after,
            all_older: newest < after,
            written: Mutex::default(),
        }
    }

    /// Records the series of a run as written, unless the run is too old to count.
    pub fn record(&self, run: &SortedRun) {
        // A migration opened after the delete writes rows with old versions, but the delete does not hide them.
        if run.max_version > self.after || run.min_version.is_migrated() {
            let series = run.series_rows(None).map(|series_rows| series_rows.series);
            self.written.lock().extend(series);
        }
    }

    /// Returns true if no series was written to.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.written.lock().is_empty()
    }

    /// Those of the given series that were not written to.
    #[must_use]
    pub fn unwritten(&self, series: &[SeriesId]) -> Vec<SeriesId> {
        let written = self.written.lock();
        let series = series.iter().copied();
        series.filter(|id| !written.contains(*id)).collect()
    }
}
