//! Gives each row of a merged range the value that only the range's first cell holds.
//!
//! Titles, headers and remarks are merged too, and must not be repeated. So a range is filled only into rows of data, which
//! are those with a number or a time, and not if it begins among the names of a header.

use std::collections::BTreeMap;

use calamine::Dimensions;

use super::cell::CellCount;
use super::doubts::{Cause, CellsByColumn, SheetDoubt};
use crate::csv::is_number_or_time;

/// The cells of a row as CSV, with their columns, in order.
pub(super) type Row = Vec<(u32, String)>;

pub(super) struct MergedCells {
    /// Those that span several rows, sorted by their first cell.
    ranges: Vec<Dimensions>,
    /// The ranges that have begun, by their columns.
    open: BTreeMap<u32, OpenRange>,
    filled: CellsByColumn,
    /// The cells in rows of data whose range has begun in a header.
    left_empty: CellCount,
}

struct OpenRange {
    last_row: u32,
    text: String,
    is_heading: bool,
    /// Kept, because a long text would otherwise be examined again for each row, and no limit counts that.
    is_data: bool,
}

impl MergedCells {
    pub(super) fn new(mut ranges: Vec<Dimensions>) -> Self {
        ranges.retain(|range| range.start.0 < range.end.0);
        ranges.sort_unstable_by_key(|range| range.start);
        Self {
            ranges,
            open: BTreeMap::new(),
            filled: CellsByColumn::default(),
            left_empty: CellCount::default(),
        }
    }

    /// Adds the values of the ranges that cover a row. The rows must come in order.
    pub(super) fn fill(&mut self, row: u32, cells: &mut Row) {
        self.open.retain(|_, range| range.last_row >= row);
        let start = self.ranges.partition_point(|range| range.start.0 < row);
        let end = self.ranges.partition_point(|range| range.start.0 <= row);
        if self.open.is_empty() && start == end {
            return;
        }

        let is_row_of_data = self.is_row_of_data(cells);
        if is_row_of_data {
            self.add_open_values(row, cells);
        }

        for range in &self.ranges[start..end] {
            if let Some(text) = find(cells, range.start.1) {
                self.open.entry(range.start.1).or_insert_with(|| OpenRange {
                    last_row: range.end.0,
                    text: text.to_string(),
                    // A text that is alone in its row names the group of rows below it.
                    is_heading: !is_row_of_data && cells.len() > 1,
                    is_data: is_data(text),
                });
            }
        }
    }

    fn is_row_of_data(&self, cells: &Row) -> bool {
        self.open.values().any(|range| range.is_data) || cells.iter().any(|(_, text)| is_data(text))
    }

    fn add_open_values(&mut self, row: u32, cells: &mut Row) {
        let own_count = cells.len();
        for (&column, range) in &self.open {
            if find(&cells[..own_count], column).is_some() {
                continue;
            }

            if range.is_heading {
                self.left_empty.add((row, column));
                continue;
            }
            cells.push((column, range.text.clone()));
            self.filled.add((row, column));
        }
        cells.sort_by_key(|(column, _)| *column);
    }

    pub(super) fn doubts(&self) -> impl Iterator<Item = SheetDoubt> {
        self.filled.doubts(Cause::MergedNumber)
    }

    pub(super) fn note(&self) -> Option<String> {
        self.left_empty.describe().map(|cells| {
            format!(
                "merged cells that begin in a row without a number or a time count as a heading, and are empty below it \
                 ({cells}); if their text belongs to the points, unmerge them, and enter it in each row"
            )
        })
    }
}

fn is_data(text: &str) -> bool {
    is_number_or_time(text.trim_matches('"'))
}

fn find(cells: &[(u32, String)], column: u32) -> Option<&str> {
    let index = cells
        .binary_search_by_key(&column, |(column, _)| *column)
        .ok()?;
    Some(&cells[index].1)
}
