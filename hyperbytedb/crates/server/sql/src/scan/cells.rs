//! Estimates how many partial aggregates a scan would compute and send.

use std::collections::HashSet;

use storage::{ReadView, SeriesSet, TimeSpan};

/// Bounds the time that an estimate spends on looking up tags.
const SAMPLED_SERIES: usize = 5000;

/// The number of combinations of a series or a group with a time bucket that have a row.
#[derive(Default)]
pub(super) struct CellCounts {
    pub series_buckets: u64,
    pub group_buckets: u64,
}

/// Assumes that each file and run has its rows spread evenly over its time and its series. The series that agree in
/// `tags` form a group.
pub(super) fn estimate_cells(view: &ReadView, tags: &[&str], bucket_ns: u64) -> CellCounts {
    let max_groups = count_groups(view, tags);
    let selected = view.selection().map_or(u64::MAX, SeriesSet::len);
    let files = view
        .files
        .iter()
        .map(|file| (file.time_span(), file.series, file.rows));
    let runs = view.runs.iter().map(|run| {
        (
            run.time_span(),
            run.max_series_count(),
            run.rows.len() as u64,
        )
    });

    let mut counts = CellCounts::default();
    for (time, series, rows) in files.chain(runs) {
        let read_time = time.intersect(view.time);
        if read_time.is_empty() {
            continue;
        }

        let buckets = length(read_time) / bucket_ns as f64;
        let rows_per_series = rows as f64 / series.max(1) as f64 * length(read_time) / length(time);
        let series = series.min(selected);
        let series_buckets = series as f64 * buckets.ceil().min(rows_per_series);
        let group_buckets = series.min(max_groups) as f64 * buckets.ceil();

        counts.series_buckets += series_buckets as u64;
        counts.group_buckets += group_buckets.min(series_buckets) as u64;
    }
    counts
}

/// In nanoseconds.
fn length(time: TimeSpan) -> f64 {
    time.last.abs_diff(time.first) as f64 + 1.0
}

/// The number of groups. Tags often depend on each other, as a city and its region do, so their numbers of values cannot be
/// multiplied.
fn count_groups(view: &ReadView, tags: &[&str]) -> u64 {
    view.table.with_series(|index| {
        let series = view.selection().unwrap_or_else(|| index.live());
        let sampled: HashSet<Vec<_>> = series
            .iter()
            .take(SAMPLED_SERIES)
            .filter(|id| index.is_live(*id))
            .map(|id| tags.iter().map(|tag| index.tag(id, tag)).collect())
            .collect();
        if series.len() <= SAMPLED_SERIES as u64 {
            return sampled.len() as u64;
        }

        let value_counts = tags
            .iter()
            .filter_map(|tag| index.tag_index().values(tag))
            .map(|values| values.len());
        value_counts.fold(sampled.len(), usize::max) as u64
    })
}
