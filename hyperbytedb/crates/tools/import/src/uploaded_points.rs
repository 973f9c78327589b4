//! Describes the points of an upload: where to find them, and how many overwrite each other.

use file_formats::csv::OverwriteStats;
use points::{Batch, FieldType};
use serde::Serialize;

const MILLISECOND_NS: i64 = 1_000_000;

/// The measurement of the first point of a file.
#[derive(Debug, Serialize)]
pub struct FirstMeasurement {
    name: String,
    numeric_field: Option<String>,
    start_ms: i64,
    /// Exclusive.
    end_ms: i64,
}

impl FirstMeasurement {
    /// Extends `first` by the next batch of the file.
    pub fn update(first: &mut Option<Self>, batch: &Batch) {
        for table in batch.tables.iter().filter(|table| table.rows() > 0) {
            let first = first.get_or_insert_with(|| Self {
                name: table.measurement.clone(),
                numeric_field: None,
                start_ms: i64::MAX,
                end_ms: i64::MIN,
            });
            if first.name != table.measurement {
                continue;
            }
            if first.numeric_field.is_none() {
                let mut fields = table.fields.iter();
                let numeric = fields.find(|field| {
                    !matches!(field.field_type(), FieldType::String | FieldType::Boolean)
                });
                first.numeric_field = numeric.map(|field| field.name.clone());
            }
            for time in table
                .times
                .iter()
                .map(|time| time.div_euclid(MILLISECOND_NS))
            {
                first.start_ms = first.start_ms.min(time);
                first.end_ms = first.end_ms.max(time + 1);
            }
        }
    }
}

/// How the lines of a line protocol file overlap, including any that the node rejected.
#[derive(Debug, Default, Serialize)]
pub struct LineOverlap {
    /// The lines with the series and time of an earlier line.
    merged: u64,
    /// How many of them replaced a value with a different one.
    conflicts: u64,
}

impl From<OverwriteStats> for LineOverlap {
    fn from(stats: OverwriteStats) -> Self {
        Self {
            merged: stats.merged_rows,
            conflicts: stats.conflicts.map_or(0, |conflicts| conflicts.rows),
        }
    }
}
