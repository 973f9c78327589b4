//! Reads the points of a snapshot with all their fields, for exports and corrections.

use std::sync::Arc;

use points::{Table as PointTable, TimeSpan};

use crate::error::Result;
use crate::files::FileHandle;
use crate::read::file_slices::slices_of;
use crate::read::point_batch::{CHUNK_LIMITS, chunk_to_batch};
use crate::read::series_merge::{KeyFilter, SeriesKeyFn, SeriesMergeSpec, SeriesMerger};
use crate::read::snapshot::TableSnapshot;
use crate::rows::{Rows, push_range};
use crate::series::filter::SeriesFilter;
use crate::table::tombstone::DatabaseTombstone;

/// An export copies each batch several times, so that one takes this fraction of its memory limit at most.
const EXPORT_BATCH_DIVISOR: usize = 8;

/// The order in which the points of a table are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PointOrder {
    /// By tags, then by time.
    BySeries,
    /// As `BySeries`, but in one slice of time after the other if there are evicted files, so that each is downloaded
    /// about once.
    FewestDownloads,
}

impl TableSnapshot {
    /// Passes the points of the series that match a filter, or of all, to `visit` until it returns false. Each batch takes
    /// a small part of `memory_bytes_max`.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn visit_points(
        &self,
        series: Option<&SeriesFilter>,
        order: PointOrder,
        memory_bytes_max: usize,
        visit: &mut dyn FnMut(PointTable) -> bool,
    ) -> Result<()> {
        let view = &self.whole;
        let name = &view.table.name();
        let tombstones = self.tombstones_with_effect();
        let series_key: SeriesKeyFn<'_> = &|id| view.table.series_key(id);
        let is_selected = |key: &[u8]| series.is_none_or(|filter| filter.matches_key(key));

        for slice in self.time_slices(order) {
            let files: Vec<Arc<FileHandle>> = view.files_within(slice).cloned().collect();
            let runs: Vec<_> = view
                .runs_within(slice)
                .map(|run| (&*run.rows, series_key))
                .collect();
            let spec = SeriesMergeSpec {
                data_files: &view.data_files,
                files: &files,
                runs: &runs,
                filter: Some(&is_selected as KeyFilter<'_>),
                columns: &view.columns,
                tombstones: &tombstones,
                time: slice,
                max_rows: CHUNK_LIMITS.0,
                max_bytes: CHUNK_LIMITS.1,
            };

            let mut merger = SeriesMerger::new(spec)?
                .with_strict_limit((memory_bytes_max / EXPORT_BATCH_DIVISOR) as u64);
            while let Some(mut chunk) = merger.next_batch()? {
                if !view.multi_type_fields.is_empty() {
                    // A cast may hide the only value of a point.
                    chunk.rows = without_empty_rows(view.multi_type_fields.cast(chunk.rows))?;
                }

                let (batch, _) = chunk_to_batch(name, chunk, &view.columns);
                if !batch.tables.into_iter().all(&mut *visit) {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn time_slices(&self, order: PointOrder) -> Vec<TimeSpan> {
        let view = &self.whole;
        if order == PointOrder::FewestDownloads && view.has_evicted_files() {
            slices_of(&view.files, view.time)
        } else {
            vec![view.time]
        }
    }

    fn tombstones_with_effect(&self) -> Vec<Arc<DatabaseTombstone>> {
        let view = &self.whole;
        view.tombstones
            .iter()
            .filter(|tombstone| {
                view.files
                    .iter()
                    .any(|file| tombstone.applies_to_file(file))
                    || view.runs.iter().any(|run| tombstone.applies_to_run(run))
            })
            .map(|tombstone| tombstone.definition.clone())
            .collect()
    }
}

fn without_empty_rows(rows: Rows) -> Result<Rows> {
    let mut kept = Vec::new();
    for row in 0..rows.len() {
        if rows
            .columns
            .iter()
            .any(|column| column.values.is_valid(row))
        {
            push_range(&mut kept, row..row + 1);
        }
    }

    if kept.first() == Some(&(0..rows.len())) {
        return Ok(rows);
    }
    rows.take_ranges(&kept, None)
}
