//! Turns the rows of a result into points.

use std::collections::HashMap;
use std::sync::Arc;

use arrow_array::Array;
use influxql::ast::{Measurement, MeasurementName};
use points::{FieldColumn, Strings, TagSet, Values};
use query::expression::column::Column;
use query::output::{SeriesChunk, SeriesKey};

/// Like a [`points::Table`], but with a place for each column of the result, even if that has no values.
pub struct ResultPoints {
    pub measurement: String,
    /// The names of the result's columns, starting with the time.
    pub columns: Arc<Vec<String>>,
    pub series: Vec<TagSet>,
    pub series_indexes: Vec<u32>,
    pub times: Vec<i64>,
    pub fields: Vec<Option<FieldColumn>>,
}

impl ResultPoints {
    /// The rows of a chunk that have at least one value and do not lie before `from_ns`, as points of the target.
    pub fn new(
        target: &Measurement,
        chunk: &SeriesChunk,
        written_tags: &[String],
        from_ns: i64,
    ) -> Self {
        let measurement = match &target.name {
            MeasurementName::Name(name) => name.clone(),
            // The parser does not accept a regular expression here.
            MeasurementName::Regex(_) | MeasurementName::BackReference => chunk.key.name.clone(),
        };
        let field_count = chunk.values.len().saturating_sub(written_tags.len());
        let (values, tags) = chunk.values.split_at(field_count);
        let values: Vec<Column> = values.iter().map(Column::without_fill_numbers).collect();
        let row_indices: Vec<usize> = (0..chunk.rows())
            .filter(|row| {
                chunk
                    .times
                    .as_ref()
                    .is_none_or(|times| times[*row] >= from_ns)
            })
            .filter(|row| values.iter().any(|column| is_storable(column, *row)))
            .collect();

        let fields = chunk
            .columns
            .iter()
            .skip(1)
            .zip(&values)
            .map(|(name, column)| build_field(name, column, &row_indices))
            .collect();
        let (series, series_indexes) = build_series(&chunk.key, written_tags, tags, &row_indices);
        Self {
            measurement,
            columns: Arc::clone(&chunk.columns),
            series,
            series_indexes,
            times: match &chunk.times {
                Some(times) => row_indices.iter().map(|row| times[*row]).collect(),
                None => vec![0; row_indices.len()],
            },
            fields,
        }
    }

    /// The number of columns that have values.
    pub fn field_count(&self) -> usize {
        self.fields.iter().flatten().count()
    }
}

/// Returns the distinct tag sets of the rows, and for each row the index of its tag set. Tags come from the result's
/// key and from tag columns.
fn build_series(
    key: &SeriesKey,
    names: &[String],
    columns: &[Column],
    row_indices: &[usize],
) -> (Vec<TagSet>, Vec<u32>) {
    let columns: Vec<Column> = columns.iter().map(Column::without_fill_numbers).collect();
    let tags_at = |row: usize| {
        let row_tags = names.iter().zip(&columns).filter_map(|(name, column)| {
            let value = column.text(row)?;
            Some((name.clone(), value.to_owned()))
        });
        let mut tags: Vec<(String, String)> = key.tags.iter().cloned().chain(row_tags).collect();
        tags.retain(|(_, value)| !value.is_empty());
        tags.sort();
        TagSet(tags)
    };
    if columns.is_empty() {
        return (vec![tags_at(0)], vec![0; row_indices.len()]);
    }

    let mut series = SeriesList::default();
    let series_indexes = row_indices
        .iter()
        .map(|row| series.insert(tags_at(*row)))
        .collect();
    (series.into_vec(), series_indexes)
}

/// Distinct tag sets, numbered in the order in which they first occur.
#[derive(Default)]
pub struct SeriesList(HashMap<TagSet, u32>);

impl SeriesList {
    /// Returns the number of a tag set.
    pub fn insert(&mut self, tags: TagSet) -> u32 {
        let next = self.0.len() as u32;
        *self.0.entry(tags).or_insert(next)
    }

    pub fn into_vec(self) -> Vec<TagSet> {
        let mut series = vec![TagSet::default(); self.0.len()];
        for (tags, index) in self.0 {
            series[index as usize] = tags;
        }
        series
    }
}

/// Returns true if a row has a value that a field can hold. Like InfluxDB, this leaves out infinity and NaN.
fn is_storable(column: &Column, row: usize) -> bool {
    match column {
        Column::Float(array) => !array.is_null(row) && array.value(row).is_finite(),
        other => !other.is_null(row),
    }
}

fn build_field(name: &str, column: &Column, row_indices: &[usize]) -> Option<FieldColumn> {
    if column.null_count() == column.len() {
        return None;
    }
    let present: Vec<bool> = row_indices
        .iter()
        .map(|row| is_storable(column, *row))
        .collect();
    if !present.contains(&true) {
        return None;
    }
    let rows = row_indices.iter().copied();
    let values = match column {
        Column::Float(array) => Values::Float(rows.map(|row| array.value(row)).collect()),
        Column::Integer(array) => Values::Integer(rows.map(|row| array.value(row)).collect()),
        Column::Unsigned(array) => Values::Unsigned(rows.map(|row| array.value(row)).collect()),
        Column::Boolean(array) => Values::Boolean(rows.map(|row| array.value(row)).collect()),
        Column::String(array) => {
            let mut strings = Strings::default();
            for row in rows {
                strings.push(if array.is_null(row) {
                    b""
                } else {
                    array.value(row).as_bytes()
                });
            }
            Values::String(strings)
        }
        Column::Mixed(_) | Column::Null(_) => return None,
    };
    Some(FieldColumn {
        name: name.to_string(),
        values,
        present: present.contains(&false).then_some(present),
    })
}
