//! Decides whether an aggregate with many results is computed in ranges of groups, although it would fit in memory.
//!
//! The results of one range are consumed before the next is computed, so the ranges reuse the same memory. That also
//! saves the time for clearing fresh pages. But files are sorted by series key. If the groups are those of a later tag,
//! each range has series in all pages, and would decode them all again.

use foldhash::HashMap;
use storage::{PAGE_ROWS, SeriesId};

use crate::read::direct::aggregates::count_windows;
use crate::read::direct::units::{ScanUnit, ScanUnits};
use crate::scan::{Scan, ScanOutput};

/// The approximate number of results in a range.
const RANGE_RESULTS: u64 = if cfg!(test) { 10_000 } else { 250_000 };
/// Each range opens all files again, so very many results get larger ranges instead of more.
const MAX_RANGES: u64 = 16;
/// Splitting saves about as much time for each result as it takes to decode this many rows.
const REPEATED_ROWS_PER_RESULT: u64 = 2;

/// The approximate number of results of an aggregate in time buckets, if it has `group_count` groups. 0 for other scans.
pub fn estimate_results(scan: &Scan, units: &ScanUnits, group_count: u64) -> u64 {
    match scan.output {
        ScanOutput::Aggregates {
            window: window @ Some(_),
            ..
        } if !scan.dimensions.is_empty() => group_count
            .saturating_mul(count_windows(window, &units.view))
            .min(units.rows),
        _ => 0,
    }
}

/// The number of ranges that so many results need.
pub fn count_ranges(results: u64) -> u64 {
    results.div_ceil(RANGE_RESULTS).min(MAX_RANGES)
}

/// Returns true if reading the series range by range repeats little work, compared with the number of results.
pub fn is_worth_splitting(units: &ScanUnits, ranges: &[&[SeriesId]], results: u64) -> bool {
    let range_by_series: HashMap<SeriesId, usize> = ranges
        .iter()
        .enumerate()
        .flat_map(|(index, members)| members.iter().map(move |series| (*series, index)))
        .collect();

    // Wherever the range changes within a file, both ranges decode the page.
    let mut shared_pages = 0;
    let mut located_rows = 0;
    let mut previous = None;
    for (_, unit) in units.all() {
        match unit {
            ScanUnit::File(part) => {
                located_rows += part.rows;
                for (series, _) in part.series_rows() {
                    let range = range_by_series.get(&series);
                    if let Some((file, previous_range)) = previous.replace((part.file().id, range))
                    {
                        shared_pages +=
                            u64::from(file == part.file().id && previous_range != range);
                    }
                }
            }
            ScanUnit::Run(part) => located_rows += part.rows,
            ScanUnit::Merge(_) | ScanUnit::Slice(_) => {}
        }
    }

    // Each range goes through the files' lists of series. At worst, it also decodes all rows whose pages are not known
    // here: those of merges, summaries and streamed files.
    let listed_series: u64 = units.view.files.iter().map(|file| file.series).sum();
    let rows_per_range = listed_series + units.rows.saturating_sub(located_rows);
    let further_ranges = ranges.len().saturating_sub(1) as u64;

    let repeated_rows = shared_pages * PAGE_ROWS as u64 + further_ranges * rows_per_range;
    repeated_rows <= results * REPEATED_ROWS_PER_RESULT
}
