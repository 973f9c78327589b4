//! Converts Parquet and Arrow files to points, with the types that the file has, and without passing through text.
//!
//! A file is read in batches, and can be read several times. So an import first reads all of it to find what it must
//! refuse, and only then writes. Memory does not grow with the number of rows.

mod arrow_sizes;
mod error;
mod roles;
mod series;
mod source;
mod times;
mod values;

#[cfg(test)]
mod tests;

use std::fs::File;

use arrow_array::RecordBatch;
use points::Table;

pub use error::ColumnarError;
use roles::ColumnRoles;
pub use series::split_series;
use series::{RowSeries, select_rows};
use source::Source;
pub(crate) use source::has_magic;
use times::TimeReader;

use crate::{CsvOptions, RowError};

/// Some rows of a file.
#[derive(Debug, Default)]
pub struct ConvertedRows {
    /// One for each measurement. Each of their rows has a value.
    pub tables: Vec<Table>,
    /// The rows that are no points, with their numbers from 1.
    pub rejected: Vec<(u64, RowError)>,
    pub rows: u64,
    /// The rows with a valid time but no values.
    pub empty_rows: u64,
    /// The cells of fields that are null or NaN.
    pub missing_values: u64,
}

/// A file whose columns have their roles.
pub struct ColumnarFile {
    source: Source,
    roles: ColumnRoles,
    times: TimeReader,
}

impl ColumnarFile {
    /// Takes those options of CSV that concern the roles and types of columns, and times.
    ///
    /// # Errors
    /// When the file is damaged, or the options do not say what its columns are.
    pub fn open(file: File, options: &CsvOptions) -> Result<Self, ColumnarError> {
        let source = Source::open(file)?;
        let roles = ColumnRoles::new(source.schema(), options)?;
        let times = TimeReader::new(source.schema(), roles.time, options)?;
        let mut file = Self {
            source,
            roles,
            times,
        };

        if file.times.may_repeat() {
            let mut first_row = 1;
            for batch in file.source.batches(file.roles.used())? {
                let batch = batch?;
                let series = RowSeries::new(&batch, &file.roles)?;
                let times = file.roles.column(&batch, file.roles.time);
                file.times.observe(times, &series.hashes(), first_row)?;
                first_row += batch.num_rows() as u64;
            }
            file.times.check_repeated_hours()?;
        }
        Ok(file)
    }

    /// Returns true for an export that has cut its times to microseconds.
    #[must_use]
    pub fn is_coarse_export(&self) -> bool {
        self.roles.is_coarse_export
    }

    /// Returns true if the options or the file say which columns are tags.
    #[must_use]
    pub fn has_declared_tags(&self) -> bool {
        self.roles.has_declared_tags
    }

    /// The columns that become fields although neither an option nor the file says so.
    pub fn undeclared_fields(&self) -> impl Iterator<Item = &str> {
        let fields = self.roles.fields.iter().filter(|field| !field.is_declared);
        fields.map(|field| field.key.as_str())
    }

    /// Reads the file from its start.
    ///
    /// # Errors
    /// When the file is damaged, or a value cannot be stored.
    pub fn read(
        &self,
    ) -> Result<impl Iterator<Item = Result<ConvertedRows, ColumnarError>>, ColumnarError> {
        let mut next_row = 1;
        Ok(self.source.batches(self.roles.used())?.map(move |batch| {
            let batch = batch?;
            let first_row = next_row;
            next_row += batch.num_rows() as u64;
            self.convert(&batch, first_row)
        }))
    }

    fn convert(&self, batch: &RecordBatch, first_row: u64) -> Result<ConvertedRows, ColumnarError> {
        let roles = &self.roles;
        let row_count = batch.num_rows();
        let series = RowSeries::new(batch, roles)?;
        let (times, rejected) =
            self.times
                .read(roles.column(batch, roles.time), &series, first_row)?;

        let mut fields = Vec::new();
        for field in &roles.fields {
            fields.push(values::convert(
                roles.column(batch, field.index),
                field,
                first_row,
            )?);
        }
        let absent = fields.iter().filter_map(|field| field.present.as_ref());
        let missing_values = absent.flatten().filter(|is_present| !**is_present).count();
        values::keep_last_of_each_name(&mut fields);

        let mut converted = ConvertedRows {
            rejected,
            rows: row_count as u64,
            missing_values: missing_values as u64,
            ..ConvertedRows::default()
        };
        let mut is_rejected = vec![false; row_count];
        for (row, _) in &converted.rejected {
            is_rejected[(row - first_row) as usize] = true;
        }

        let mut rows_by_measurement = vec![Vec::new(); series.measurements.len()];
        for row in (0..row_count).filter(|row| !is_rejected[*row]) {
            let measurement = series.measurement_indexes[series.indexes[row] as usize] as usize;
            if series.measurements[measurement].is_empty() {
                converted
                    .rejected
                    .push((first_row + row as u64, RowError::NoMeasurement));
            } else if fields.iter().any(|field| field.is_present(row)) {
                rows_by_measurement[measurement].push(row as u32);
            } else {
                converted.empty_rows += 1;
            }
        }

        let mut all = Table {
            measurement: String::new(),
            series: series.tags,
            series_indexes: series.indexes,
            times,
            fields,
        };
        for (measurement, rows) in series.measurements.into_iter().zip(rows_by_measurement) {
            let table = match rows.len() {
                0 => continue,
                count if count == row_count => std::mem::take(&mut all),
                _ => select_rows(&all, &rows),
            };
            converted.tables.push(Table {
                measurement,
                ..table
            });
        }
        Ok(converted)
    }
}
