//! Adds a sparse column to an accumulator, in time that grows with its values and not with the rows or the buckets.

use std::ops::Range;

use storage::SeriesId;

use crate::read::direct::accumulate::Accumulator;
use crate::read::direct::entries::Entries;

/// Consecutive rows of one series that lie in one bucket.
pub struct BucketRows {
    pub series: SeriesId,
    pub slot: usize,
    pub rows: Range<usize>,
}

/// Adds the entries that lie in `buckets`. `rows` has the row of each entry. Both are ascending.
pub fn update(
    accumulator: &mut dyn Accumulator,
    entries: &Entries<'_>,
    rows: &[u32],
    mut buckets: &[BucketRows],
) {
    let count_before = |rows: &[u32], end: usize| count_leading(rows, |row| (*row as usize) < end);

    let mut end = 0;
    while let Some(row) = rows.get(end) {
        let skipped = count_leading(buckets, |bucket| bucket.rows.end <= *row as usize);
        let [bucket, later @ ..] = &buckets[skipped..] else {
            return;
        };
        buckets = later;

        let start = end + count_before(&rows[end..], bucket.rows.start);
        end = start + count_before(&rows[start..], bucket.rows.end);
        if start < end {
            accumulator.begin_series(bucket.series);
            accumulator.update(bucket.slot, entries, start..end);
        }
    }
}

/// As [`slice::partition_point`], but quicker if the result is small.
pub fn count_leading<T>(items: &[T], is_leading: impl Fn(&T) -> bool) -> usize {
    let mut upper = 1;
    while upper < items.len() && is_leading(&items[upper]) {
        upper *= 2;
    }

    let from = upper / 2;
    from + items[from..upper.min(items.len())].partition_point(is_leading)
}
