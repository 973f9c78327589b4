//! Finds out whether deletes have left a column any value in memory.

use points::TimeSpan;

use super::{DatabaseTombstone, Tombstones};
use crate::catalog::record::SeriesPredicate;
use crate::memtable::run::SortedRun;
use crate::rows::ColumnId;

impl Tombstones {
    /// Returns true if a run has a value of a column in a time range that is not deleted. As for a file, only the deletes
    /// of all series count, such as `DROP SHARD`.
    #[must_use]
    pub fn leave_values(&self, run: &SortedRun, column: ColumnId, time: TimeSpan) -> bool {
        if !run.has_values(column, time) {
            return false;
        }

        let time = time.intersect(run.time_span());
        let deletes: Vec<&DatabaseTombstone> = self
            .iter()
            .filter(|resolved| resolved.applies_to_column(column) && resolved.applies_to_run(run))
            .map(|resolved| resolved.definition.as_ref())
            .filter(|delete| delete.tombstone.series == SeriesPredicate::All)
            .collect();
        if deletes.is_empty() {
            return true;
        }
        if deletes.iter().any(|delete| {
            delete.hides_versions(run.versions()) && delete.tombstone.time_span().covers(time)
        }) {
            return false;
        }

        // Runs merge with newer rows, so their bounds do not tell.
        let rows = &run.rows;
        rows.column(column).is_some_and(|column| {
            let is_left = |row: usize| {
                time.contains(rows.times[row])
                    && !deletes.iter().any(|delete| {
                        delete.hides_at(rows.times[row], rows.value_version(column, row))
                    })
            };
            match column.values.sparse_rows() {
                Some(present) => present.iter().any(|row| is_left(*row as usize)),
                None => (0..rows.len()).any(|row| column.values.is_valid(row) && is_left(row)),
            }
        })
    }
}
