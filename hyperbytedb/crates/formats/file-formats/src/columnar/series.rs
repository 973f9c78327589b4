//! Finds the series of a batch's rows, and divides tables by them.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;

use arrow_array::RecordBatch;
use foldhash::fast::{FixedState, RandomState};
use points::{FieldColumn, Strings, Table, TagSet, Values};

use super::ColumnarError;
use super::roles::{ColumnRoles, Label};
use super::values::with_texts;

/// The distinct texts of a label, and for each row the index of its own. A missing text is empty.
struct Codes {
    texts: Vec<String>,
    /// Empty for a constant.
    rows: Vec<u32>,
}

impl Codes {
    fn new(label: &Label, batch: &RecordBatch, roles: &ColumnRoles) -> Result<Self, ColumnarError> {
        let index = match label {
            Label::Column(index) => *index,
            Label::Constant(text) => {
                return Ok(Self {
                    texts: vec![text.clone()],
                    rows: Vec::new(),
                });
            }
        };

        let name = batch.schema_ref().field(roles.position(index)).name();
        let array = roles.column(batch, index);
        with_texts(array, name, |cells| {
            let labels: Vec<&str> = cells
                .iter()
                .map(|cell| match *cell {
                    // pandas makes floats of whole numbers if one is missing.
                    Some("NaN") if array.data_type().is_floating() => "",
                    Some(number) if array.data_type().is_floating() => {
                        number.strip_suffix(".0").unwrap_or(number)
                    }
                    text => text.unwrap_or_default(),
                })
                .collect();
            let (rows, first_rows) = number_distinct(labels.iter().copied());
            let texts = first_rows
                .iter()
                .map(|row| labels[*row].to_string())
                .collect();
            Self { texts, rows }
        })
    }

    fn code(&self, row: usize) -> u32 {
        self.rows.get(row).copied().unwrap_or_default()
    }
}

/// Returns the number of each item among the distinct ones, and the position at which each of those first occurs.
fn number_distinct<T: Copy + Eq + std::hash::Hash>(
    items: impl Iterator<Item = T>,
) -> (Vec<u32>, Vec<usize>) {
    let mut numbers: HashMap<T, u32, RandomState> = HashMap::default();
    let mut first_positions = Vec::new();
    let number = |(position, item): (usize, T)| {
        *numbers.entry(item).or_insert_with(|| {
            first_positions.push(position);
            first_positions.len() as u32 - 1
        })
    };
    (items.enumerate().map(number).collect(), first_positions)
}

pub(super) struct RowSeries {
    /// For each row, the index of its series.
    pub(super) indexes: Vec<u32>,
    /// For each series, its tags and the index of its measurement.
    pub(super) tags: Vec<TagSet>,
    pub(super) measurement_indexes: Vec<u32>,
    pub(super) measurements: Vec<String>,
}

impl RowSeries {
    pub(super) fn new(batch: &RecordBatch, roles: &ColumnRoles) -> Result<Self, ColumnarError> {
        let measurement = Codes::new(&roles.measurement, batch, roles)?;
        let mut tags = Vec::new();
        for (key, label) in &roles.tags {
            tags.push((key, Codes::new(label, batch, roles)?));
        }

        let mut indexes = vec![0; batch.num_rows()];
        let mut first_rows = vec![0];
        let labels = tags.iter().map(|(_, codes)| codes).chain([&measurement]);
        for codes in labels.filter(|codes| codes.texts.len() > 1) {
            (indexes, first_rows) = number_distinct(
                indexes
                    .iter()
                    .zip(&codes.rows)
                    .map(|(index, code)| (*index, *code)),
            );
        }

        let tag_set = |row: &usize| {
            let pairs = tags
                .iter()
                .map(|(key, codes)| (key, &codes.texts[codes.code(*row) as usize]));
            let present = pairs.filter(|(_, value)| !value.is_empty());
            TagSet(
                present
                    .map(|(key, value)| (key.to_string(), value.clone()))
                    .collect(),
            )
        };
        Ok(Self {
            indexes,
            tags: first_rows.iter().map(tag_set).collect(),
            measurement_indexes: first_rows
                .iter()
                .map(|row| measurement.code(*row))
                .collect(),
            measurements: measurement.texts,
        })
    }

    /// For each row, a number that identifies its series in all batches.
    pub(super) fn hashes(&self) -> Vec<u64> {
        let series = self.tags.iter().zip(&self.measurement_indexes);
        let hashes: Vec<u64> = series
            .map(|(tags, measurement)| {
                FixedState::default().hash_one((&self.measurements[*measurement as usize], tags))
            })
            .collect();
        self.indexes
            .iter()
            .map(|index| hashes[*index as usize])
            .collect()
    }
}

fn select<T: Copy>(values: &[T], rows: &[u32]) -> Vec<T> {
    rows.iter().map(|row| values[*row as usize]).collect()
}

/// Returns `None` if none of the rows has the field.
fn select_field(field: &FieldColumn, rows: &[u32]) -> Option<FieldColumn> {
    let present = field.present.as_ref().map(|present| select(present, rows));
    if present
        .as_ref()
        .is_some_and(|present| !present.contains(&true))
    {
        return None;
    }

    let values = match &field.values {
        Values::Float(values) => Values::Float(select(values, rows)),
        Values::Integer(values) => Values::Integer(select(values, rows)),
        Values::Unsigned(values) => Values::Unsigned(select(values, rows)),
        Values::Boolean(values) => Values::Boolean(select(values, rows)),
        Values::String(texts) => {
            let mut selected = Strings::default();
            for row in rows {
                selected.push(texts.get(*row as usize));
            }
            Values::String(selected)
        }
    };
    Some(FieldColumn {
        name: field.name.clone(),
        values,
        present,
    })
}

/// Copies some rows, with only the series and the fields that they have.
pub(super) fn select_rows(table: &Table, rows: &[u32]) -> Table {
    let old_indexes = select(&table.series_indexes, rows);
    let (series_indexes, first_rows) = number_distinct(old_indexes.iter().copied());
    Table {
        measurement: table.measurement.clone(),
        series: first_rows
            .iter()
            .map(|row| table.series[old_indexes[*row] as usize].clone())
            .collect(),
        series_indexes,
        times: select(&table.times, rows),
        fields: table
            .fields
            .iter()
            .filter_map(|field| select_field(field, rows))
            .collect(),
    }
}

/// Divides a table into what the encoder of requests takes: tables of one series, in which each field has one type. The
/// rows of a series keep their order.
pub fn split_series(table: &Table) -> impl Iterator<Item = Table> {
    let mut rows_by_series = vec![Vec::new(); table.series.len()];
    for (row, series) in table.series_indexes.iter().enumerate() {
        rows_by_series[*series as usize].push(row as u32);
    }

    let mut names = HashSet::new();
    let repeated: HashSet<&str> = table
        .fields
        .iter()
        .map(|field| field.name.as_str())
        .filter(|name| !names.insert(*name))
        .collect();
    let mixed: Vec<&FieldColumn> = table
        .fields
        .iter()
        .filter(|field| repeated.contains(field.name.as_str()))
        .collect();

    rows_by_series.into_iter().flat_map(move |rows| {
        let have_same_types = |first: &u32, second: &u32| {
            mixed.iter().all(|field| {
                field.is_present(*first as usize) == field.is_present(*second as usize)
            })
        };
        let runs = rows.chunk_by(have_same_types);
        runs.map(|run| select_rows(table, run))
            .collect::<Vec<Table>>()
    })
}
