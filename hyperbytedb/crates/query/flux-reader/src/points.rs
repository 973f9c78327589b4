//! Reads points: one scan for each measurement, whose series are then taken apart by field.
//!
//! Fields may share the rows of a scan, so each field drops the rows in which it is null or fails its own predicate.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray, Int64Array};
use arrow_buffer::BooleanBuffer;
use arrow_select::filter::filter;
use flux::{Predicate, Read, Series, Tags};
use query::error::QueryError;
use query::read::{FieldPoints, SeriesPoints, SeriesScan};
use storage::tag_pairs;

use crate::condition::{matching_values, scan_filter};
use crate::selection::{TableSelection, time_span};
use crate::{BucketReader, SeriesStream, arrow_error, chain};

impl<'a> BucketReader<'a> {
    /// Implements [`flux::Storage::read`].
    ///
    /// # Errors
    /// When a table is known to lack points, or the script must stop. The stream may also return errors.
    pub fn read(self, read: &Read) -> Result<SeriesStream<'a>, QueryError> {
        let tables = self.select(&read.predicate, time_span(read))?;
        Ok(chain(tables, move |table| self.read_table(table)))
    }

    fn read_table(&self, table: TableSelection) -> Result<SeriesStream<'a>, QueryError> {
        let scan = SeriesScan {
            table: table.name.clone(),
            time: table.time,
            filter: scan_filter(&table),
            fields: table
                .fields
                .iter()
                .map(|selected| selected.field.clone())
                .collect(),
        };
        let series = self.reader.scan_series(scan, self.context)?;
        let measurement: Arc<str> = table.name.measurement.as_str().into();
        let is_filtered = table.has_one_filter();
        let context = self.context;
        Ok(chain(series.into_iter().flatten(), move |points| {
            // A long predicate may reject series after series, and then the interpreter has no turn to check.
            if !is_filtered {
                context.check()?;
            }
            let fields = split_fields(&points?, &measurement, &table, is_filtered)?;
            let fields: SeriesStream<'a> = Box::new(fields.into_iter().map(Ok));
            Ok(fields)
        }))
    }
}

/// The matching values of each field that has any. `is_filtered` is true if the scan has applied the predicates.
pub fn split_fields(
    points: &SeriesPoints,
    measurement: &Arc<str>,
    table: &TableSelection,
    is_filtered: bool,
) -> Result<Vec<Series>, QueryError> {
    let pairs = tag_pairs(&points.key);
    let tags: Tags = pairs
        .map(|(key, value)| (key.into(), value.into()))
        .collect();
    let tag_value = |key: &str| {
        let tag = tags.iter().find(|(tag, _)| &**tag == key);
        Some(tag.map_or("", |(_, value)| &**value))
    };
    let mut series = Vec::new();
    for FieldPoints {
        field,
        times,
        values,
    } in &points.fields
    {
        let field = &table.fields[*field];
        let predicate = if is_filtered {
            Predicate::Constant(true)
        } else {
            field.predicate.with_tags(tag_value)
        };
        let rows = RowMask::new(matching_values(&predicate, values));
        if let Some(rows) = rows {
            series.push(Series {
                measurement: measurement.clone(),
                field: field.name.clone(),
                field_type: field.field_type,
                tags: tags.clone(),
                times: rows.integers(times)?,
                values: rows.values(values)?,
                counts: None,
            });
        }
    }
    Ok(series)
}

/// The rows to keep of some arrays; `None` inside keeps all.
pub struct RowMask(Option<BooleanArray>);

impl RowMask {
    /// Returns `None` if no row is kept.
    pub fn new(mask: BooleanBuffer) -> Option<Self> {
        match mask.count_set_bits() {
            0 => None,
            count if count == mask.len() => Some(Self(None)),
            _ => Some(Self(Some(BooleanArray::new(mask, None)))),
        }
    }

    /// The kept rows of an array. If all are kept, nothing is copied.
    pub fn values(&self, values: &dyn Array) -> Result<ArrayRef, QueryError> {
        match &self.0 {
            Some(mask) => filter(values, mask).map_err(|error| arrow_error(&error)),
            None => Ok(values.slice(0, values.len())),
        }
    }

    /// Like [`RowMask::values`], for times and counts.
    pub fn integers(&self, values: &dyn Array) -> Result<Int64Array, QueryError> {
        let integers = self.values(values)?.as_primitive_opt().cloned();
        integers.ok_or_else(|| {
            QueryError::Internal("a scan returned no integers for times or counts".to_owned())
        })
    }
}
