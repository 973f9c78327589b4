//! Gives each row of a merged range the value that only the range's first cell holds.
//!
//! Titles and headers are merged too, and must not be repeated. So a range is filled only from a row of data, and only
//! into rows of data, which are those with a number or a time.

use std::collections::BTreeMap;

use calamine::Dimensions;

use super::cell::CellCount;
use crate::csv::is_number_or_time;

/// The cells of a row as CSV, with their columns, in order.
pub(super) type Row = Vec<(u32, String)>;

pub(super) struct MergedCells {
    /// Those that span several rows, sorted by their first cell.
    ranges: Vec<Dimensions>,
    /// For each column in which a range has begun, its last row and its value.
    open: BTreeMap<u32, (u32, String)>,
    filled: CellCount,
}

impl MergedCells {
    pub(super) fn new(mut ranges: Vec<Dimensions>) -> Self {
        ranges.retain(|range| range.start.0 < range.end.0);
        ranges.sort_unstable_by_key(|range| range.start);
        Self {
            ranges,
            open: BTreeMap::new(),
            filled: CellCount::default(),
        }
    }

    /// Adds the values of the ranges that cover a row. The rows must come in order.
    pub(super) fn fill(&mut self, row: u32, cells: &mut Row) {
        self.open.retain(|_, (last_row, _)| *last_row >= row);
        let start = self.ranges.partition_point(|range| range.start.0 < row);
        let end = self.ranges.partition_point(|range| range.start.0 <= row);
        if self.open.is_empty() && start == end {
            return;
        }

        let own_texts = cells.iter().map(|(_, text)| text);
        let mut texts = own_texts.chain(self.open.values().map(|(_, text)| text));
        if !texts.any(|text| is_number_or_time(text.trim_matches('"'))) {
            return;
        }

        for (column, (_, text)) in &self.open {
            if let Err(index) = find(cells, *column) {
                cells.insert(index, (*column, text.clone()));
                self.filled.add((row, *column));
            }
        }
        for range in &self.ranges[start..end] {
            if let Ok(index) = find(cells, range.start.1) {
                self.open
                    .entry(range.start.1)
                    .or_insert_with(|| (range.end.0, cells[index].1.clone()));
            }
        }
    }

    pub(super) fn note(&self) -> Option<String> {
        let cells = self.filled.describe()?;
        Some(format!(
            "the value of merged cells is repeated in each of their rows ({cells}); unmerge them if it must count only once"
        ))
    }
}

fn find(cells: &Row, column: u32) -> Result<usize, usize> {
    cells.binary_search_by_key(&column, |(column, _)| *column)
}
