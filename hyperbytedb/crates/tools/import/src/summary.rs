//! Summarizes the rows and values of a CSV file after an import.

use std::fmt;

use client::output::format_count;
use file_formats::csv::CsvCounts;
use points::{DecodeOptions, decode};
use serde::Serialize;

/// Counts of the lines and values that the node rejected.
#[derive(Debug, Default)]
pub struct NodeRejections {
    lines: u64,
    values: u64,
    /// True if the values of some rejected lines are not counted.
    pub is_incomplete: bool,
}

impl NodeRejections {
    /// Records that the node rejected some points, of which it is unknown how many values they have.
    pub fn add_uncounted(&mut self, rejected_count: u64) {
        self.lines += rejected_count;
        self.is_incomplete = true;
    }

    /// Records that the node rejected some lines of a request.
    pub fn add(&mut self, rejected_count: u64, body: &[u8]) {
        self.lines += rejected_count;
        let decoded = decode(body, &DecodeOptions::default());
        if decoded.points as u64 != rejected_count || decoded.failed_lines > 0 {
            self.is_incomplete = true;
            return;
        }
        for table in &decoded.batch.tables {
            let count_values = |row: usize| {
                table
                    .fields
                    .iter()
                    .filter(|field| field.is_present(row))
                    .count() as u64
            };
            self.values += (0..table.rows()).map(count_values).sum::<u64>();
        }
    }
}

/// The outcome of a CSV import.
#[derive(Debug, Serialize)]
pub struct CsvSummary {
    rows: u64,
    points: u64,
    values: u64,
    /// The rows that replaced a value of an earlier row.
    replaced: u64,
    /// How many of them had a different value.
    conflicts: u64,
    empty_rows: u64,
    missing_values: u64,
    /// False if `points` and `values` are upper bounds.
    exact: bool,
    #[serde(skip)]
    has_rejected_unsigned: bool,
}

impl CsvSummary {
    pub fn new(counts: &CsvCounts, rejections: &NodeRejections) -> Self {
        let CsvCounts { rows, overwrites } = counts;
        // If rows share points and the node rejects some rows, it is unknown which points remain.
        let overlaps = overwrites.merged_rows > 0 && rejections.lines > 0;
        let is_all_rejected = rejections.lines == rows.converted_rows;
        Self {
            rows: rows.rows,
            points: rows
                .converted_rows
                .saturating_sub(overwrites.merged_rows.max(rejections.lines)),
            values: rows
                .values
                .saturating_sub(overwrites.replaced_values.max(rejections.values)),
            replaced: overwrites.replacing_rows,
            conflicts: overwrites
                .conflicts
                .as_ref()
                .map_or(0, |conflicts| conflicts.rows),
            empty_rows: rows.empty_rows,
            missing_values: rows.missing_values,
            exact: !rejections.is_incomplete && (!overlaps || is_all_rejected),
            has_rejected_unsigned: rows.has_unsigned_values && rejections.lines > 0,
        }
    }

    /// Extra advice on rejected lines, beyond the reason that the node gives.
    pub fn advice(&self) -> Option<&'static str> {
        self.has_rejected_unsigned.then_some(
            "the file has unsigned integers, which a node rejects as \"invalid number\" unless write.unsigned_integers is set; \
             --types COLUMN=integer stores them as integers",
        )
    }
}

impl fmt::Display for CsvSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = if self.exact { "" } else { "at most " };
        write!(
            f,
            "{} read, {bound}{} stored, {bound}{} stored, {} replaced",
            format_count(self.rows, "row"),
            format_count(self.points, "point"),
            format_count(self.values, "value"),
            format_count(self.replaced, "point"),
        )?;
        if self.empty_rows > 0 {
            write!(
                f,
                ", {} without values",
                format_count(self.empty_rows, "row")
            )?;
        }
        if self.missing_values > 0 {
            write!(
                f,
                ", {} marked as missing",
                format_count(self.missing_values, "cell")
            )?;
        }
        Ok(())
    }
}

/// Warnings about the data that an import of the file would not store.
pub fn dry_run_warnings(counts: &CsvCounts) -> Vec<String> {
    let invalid = counts.rows.rows - counts.rows.converted_rows - counts.rows.empty_rows;
    let invalid = (invalid > 0).then(|| {
        format!(
            "{} of the file would be rejected",
            format_count(invalid, "row")
        )
    });
    invalid
        .into_iter()
        .chain(
            counts
                .overwrites
                .conflicts
                .as_ref()
                .map(ToString::to_string),
        )
        .collect()
}
