//! Counts overwrites among decoded points, with the same two passes as for the rows of a CSV file.

use points::line_protocol::FieldValue;
use points::{Batch, Table};

use super::overwrites::{DuplicateFilter, OverwriteCounter};
use super::series::hash;
use super::time::{ParsedTime, TimeZoneSpec};
use super::{CsvError, OverwriteStats};

/// The first pass: finds the points that may occur more than once.
#[derive(Default)]
pub struct BatchDuplicates(DuplicateFilter);

/// The second pass: compares the values of those points.
pub struct BatchOverwrites {
    filter: DuplicateFilter,
    counter: OverwriteCounter,
    rows: u64,
}

/// The hash of the series and the time of each row.
fn point_keys(table: &Table) -> impl Iterator<Item = (u64, i64)> {
    let series = table.series.iter();
    let hashes: Vec<u64> = series
        .map(|tags| hash((&table.measurement, tags)))
        .collect();
    let rows = table.series_indexes.iter().zip(&table.times);
    rows.map(move |(index, time)| (hashes[*index as usize], *time))
}

impl BatchDuplicates {
    pub fn observe(&mut self, batch: &Batch) {
        for (series, time) in batch.tables.iter().flat_map(point_keys) {
            self.0.observe(series, ParsedTime::Exact(time));
        }
    }

    /// Starts the second pass. Returns `None` if it is unnecessary, because all points are distinct.
    #[must_use]
    pub fn second_pass(self) -> Option<BatchOverwrites> {
        (!self.0.is_empty()).then(|| BatchOverwrites {
            filter: self.0,
            counter: OverwriteCounter::new(),
            rows: 0,
        })
    }
}

impl BatchOverwrites {
    /// # Errors
    /// When the temporary file cannot be written.
    pub fn observe(&mut self, batch: &Batch) -> Result<(), CsvError> {
        for table in &batch.tables {
            for (row, (series, time)) in point_keys(table).enumerate() {
                self.rows += 1;
                if !self.filter.contains(series, time) {
                    continue;
                }
                let fields = table.fields.iter().filter(|field| field.is_present(row));
                let values: Vec<(&str, FieldValue<'_>)> = fields
                    .filter_map(|field| {
                        Some((
                            field.name.as_str(),
                            FieldValue::from_column(&field.values, row)?,
                        ))
                    })
                    .collect();
                self.counter.push(series, time, self.rows, &values)?;
            }
        }
        Ok(())
    }

    /// Returns the counts. The line numbers and the cause of the conflicts have no meaning.
    ///
    /// # Errors
    /// When the temporary file cannot be read.
    pub fn finish(self) -> Result<OverwriteStats, CsvError> {
        self.counter.finish(TimeZoneSpec::UTC, true)
    }
}
