//! Finds out whether deletes have left a column any value in memory.
//!
//! The answer is exact, so a type whose last value is deleted stops counting at once. Otherwise it would refuse a sensor's
//! correct points until the next flush, which in a home is hours away.

use points::TimeSpan;

use super::Tombstones;
use super::search::{self, Match};
use crate::memtable::run::SortedRun;
use crate::rows::ColumnId;

impl Tombstones {
    /// Returns true if a run has a value of a column in a time range that is not deleted.
    #[must_use]
    pub fn leave_values(&self, run: &SortedRun, column: ColumnId, time: TimeSpan) -> bool {
        if !run.has_values(column, time) {
            return false;
        }

        let time = time.intersect(run.time_span());
        let deletes: Vec<Match<'_>> = self
            .iter()
            .filter(|resolved| resolved.applies_to_column(column) && resolved.applies_to_run(run))
            .map(|resolved| resolved.as_match())
            .collect();
        if deletes.is_empty() {
            return true;
        }

        let hides_everything = |matched: &Match<'_>| {
            let delete = matched.tombstone;
            let range = delete.tombstone.whole_range();
            range.is_some_and(|range| range.covers(time)) && delete.hides_versions(run.versions())
        };
        if deletes.iter().any(hides_everything) {
            return false;
        }

        // Runs merge with newer rows, so their bounds do not tell.
        run.rows.column(column).is_some_and(|column| {
            search::has_visible_value(&run.rows, column, time, deletes.into_iter())
        })
    }
}
