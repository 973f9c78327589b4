//! Decides where the pages of a row group end.

use std::ops::Range;

use super::PAGE_ROWS;
use super::series_ranges::SeriesRange;

/// Splits rows `start` to `end` of a file into pages, and returns their row ranges relative to `start`. A series with
/// many rows gets its own pages, so that they hold no timestamps of other series and no jump from one series' values to
/// the next. Series with few rows share pages.
#[must_use]
pub fn split_into_pages(ranges: &[SeriesRange], start: usize, end: usize) -> Vec<Range<usize>> {
    let mut pages: Vec<Range<usize>> = Vec::new();
    // Whether more series may be added to the last page.
    let mut last_page_open = false;
    let first = ranges.partition_point(|range| range.first_row + range.rows <= start as u64);
    for range in &ranges[first..] {
        let from = (range.first_row as usize).max(start);
        let to = ((range.first_row + range.rows) as usize).min(end);
        if from >= to {
            break;
        }
        let from = from - start;
        let to = to - start;
        let rows = to - from;
        match pages.last_mut() {
            Some(page)
                if last_page_open && rows < PAGE_ROWS / 2 && page.len() + rows <= PAGE_ROWS =>
            {
                page.end = to;
            }
            _ => {
                let page_count = ((rows + PAGE_ROWS / 2) / PAGE_ROWS).max(1);
                let page_rows = rows.div_ceil(page_count);
                let page_starts = (from..to).step_by(page_rows);
                pages.extend(
                    page_starts.map(|page_start| page_start..(page_start + page_rows).min(to)),
                );
                last_page_open = rows < PAGE_ROWS / 2;
            }
        }
    }
    pages
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn ranges_with_lengths(lengths: &[usize]) -> Vec<SeriesRange> {
        let mut first_row = 0;
        let range = |rows: &usize| {
            let range = SeriesRange {
                key: Vec::new(),
                first_row,
                rows: *rows as u64,
                min_time: 0,
                max_time: 0,
            };
            first_row += *rows as u64;
            range
        };
        lengths.iter().map(range).collect()
    }

    #[test]
    fn only_short_series_share_pages() {
        let ranges = ranges_with_lengths(&[8_640, 100, 8_000, 100, 20_000]);
        let pages = super::split_into_pages(&ranges, 0, 36_840);
        let lengths: Vec<usize> = pages.iter().map(Range::len).collect();
        assert_eq!(lengths, [8_640, 100, 8_000, 100, 10_000, 10_000]);
        let shared_pages = super::split_into_pages(&ranges_with_lengths(&[60; 1_000]), 0, 60_000);
        assert_eq!(shared_pages[0], 0..8_160);
    }

    proptest! {
        #[test]
        fn pages_cover_every_row_once(
            lengths in prop::collection::vec(prop_oneof![1..100_usize, 1..30_000_usize], 1..40),
            fractions in (0.0..1.0_f64, 0.0..1.0_f64),
        ) {
            let ranges = ranges_with_lengths(&lengths);
            let rows: usize = lengths.iter().sum();
            let row_at = |fraction: f64| (fraction * rows as f64) as usize;
            let (start, end) = (row_at(fractions.0.min(fractions.1)), row_at(fractions.0.max(fractions.1)));
            let pages = super::split_into_pages(&ranges, start, end);
            let mut next = 0;
            for page in pages {
                prop_assert_eq!(page.start, next);
                prop_assert!(!page.is_empty() && page.len() <= PAGE_ROWS + PAGE_ROWS / 2);
                next = page.end;
            }
            prop_assert_eq!(next, end - start);
        }
    }
}
