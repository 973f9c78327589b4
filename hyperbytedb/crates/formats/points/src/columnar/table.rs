//! Reads the table of one measurement.

use foldhash::{HashSet, HashSetExt};

use super::column::{read_column, read_integers};
use super::reader::{MsgpackItem, MsgpackReader};
use super::tags::{TagColumn, TagSetBudget, build_series, read_tag};
use super::{ColumnarError, ColumnarOptions, Result};
use crate::batch::{FieldColumn, Table};
use crate::excerpt::word_excerpt;
use crate::line_protocol::{MAX_TIME, MIN_TIME, Precision};

/// The members of a table's map. Large ones are held as readers and decoded later.
#[derive(Default)]
struct TableParts<'a> {
    measurement: Option<&'a str>,
    tags: Option<MsgpackReader<'a>>,
    fields: Option<MsgpackReader<'a>>,
    field: Option<&'a str>,
    values: Option<MsgpackReader<'a>>,
    timestamps: Option<MsgpackReader<'a>>,
}

/// Reads a table. The map header has already been read.
///
/// # Errors
/// When the table is malformed.
pub fn read_table(
    reader: &mut MsgpackReader<'_>,
    key_count: usize,
    options: &ColumnarOptions,
    budget: &mut TagSetBudget,
) -> Result<Table> {
    let mut parts = TableParts::default();
    for _ in 0..key_count {
        let key = reader.read_string()?;
        let value = reader.skip().map_err(|error| error.with_context(key))?;
        let text = || {
            value
                .clone()
                .read_string()
                .map_err(|error| error.with_context(key))
        };
        match key {
            "measurement" => parts.measurement = Some(text()?),
            "field" => parts.field = Some(text()?),
            "tags" => parts.tags = Some(value),
            "fields" => parts.fields = Some(value),
            "values" => parts.values = Some(value),
            "timestamps" => parts.timestamps = Some(value),
            other => {
                return Err(ColumnarError::new(format!(
                    "unknown key {:?}",
                    word_excerpt(other)
                )));
            }
        }
    }

    let measurement = parts
        .measurement
        .filter(|name| options.allow_stored_names || !name.is_empty());
    let measurement = measurement.ok_or_else(|| ColumnarError::new("missing measurement"))?;

    let fields = read_fields(&parts, options)?;
    let rows = fields.first().map_or(0, |field| field.values.len());
    let times = match &parts.timestamps {
        None => vec![options.default_time_ns; rows],
        Some(reader) => read_timestamps(reader.clone(), options.precision)
            .and_then(|times| check_row_count(rows, times.len()).map(|()| times))
            .map_err(|error| error.with_context("timestamps"))?,
    };
    if rows > options.max_points {
        return Err(ColumnarError::TooManyPoints(options.max_points));
    }

    let tags = read_tags(&parts, rows, options)?;
    let (series, series_indexes) = build_series(&tags, rows, budget)?;
    if parts.timestamps.is_none() && series.len() < rows {
        let message = "several rows of a series without timestamps would overwrite each other";
        return Err(ColumnarError::new(message));
    }

    Ok(Table {
        measurement: measurement.to_owned(),
        series,
        series_indexes,
        times,
        fields,
    })
}

fn read_fields(parts: &TableParts<'_>, options: &ColumnarOptions) -> Result<Vec<FieldColumn>> {
    let mut fields: Vec<FieldColumn> = Vec::new();
    let mut names: HashSet<String> = HashSet::new();
    let mut add = |name: &str, reader: MsgpackReader<'_>, path: String| {
        let column = read_column(reader, options.allow_unsigned).and_then(|(values, present)| {
            if !options.allow_stored_names {
                check_name(name, "a field")?;
            }
            if !names.insert(name.to_owned()) {
                return Err(ColumnarError::new("duplicate field"));
            }
            if let Some(first) = fields.first() {
                check_row_count(first.values.len(), values.len())?;
            }
            Ok(FieldColumn {
                name: name.to_owned(),
                values,
                present,
            })
        });
        fields.push(column.map_err(|error| error.with_context(&path))?);
        Ok(())
    };

    match (&parts.fields, parts.field, &parts.values) {
        (Some(reader), None, None) => {
            let mut reader = reader.clone();
            let length = reader
                .read_map_len()
                .map_err(|error| error.with_context("fields"))?;
            for _ in 0..length {
                let name = reader
                    .read_string()
                    .map_err(|error| error.with_context("fields"))?;
                let column = reader.skip()?;
                add(name, column, format!("fields[{:?}]", word_excerpt(name)))?;
            }
        }
        (None, Some(name), Some(values)) => add(name, values.clone(), "values".to_string())?,
        _ => {
            let message = r#"expected either the key "fields", or the keys "field" and "values""#;
            return Err(ColumnarError::new(message));
        }
    }

    let has_value = |field: &FieldColumn| {
        let present = field.present.as_ref();
        present.is_none_or(|present| present.contains(&true))
    };
    fields.retain(has_value);
    if fields.is_empty() {
        Err(ColumnarError::new("no field with a value"))
    } else {
        reject_empty_rows(fields)
    }
}

/// Rejects rows without any field.
fn reject_empty_rows(fields: Vec<FieldColumn>) -> Result<Vec<FieldColumn>> {
    let rows = fields.first().map_or(0, |field| field.values.len());
    if fields.iter().all(|field| field.present.is_some())
        && let Some(row) = (0..rows).find(|row| !fields.iter().any(|field| field.is_present(*row)))
    {
        return Err(ColumnarError::new(format!("row {row} has no field")));
    }
    Ok(fields)
}

fn read_tags(
    parts: &TableParts<'_>,
    rows: usize,
    options: &ColumnarOptions,
) -> Result<Vec<(String, TagColumn)>> {
    let Some(mut reader) = parts.tags.clone() else {
        return Ok(Vec::new());
    };
    let length = reader
        .read_map_len()
        .map_err(|error| error.with_context("tags"))?;
    let mut tags: Vec<(String, TagColumn)> = Vec::new();
    for _ in 0..length {
        let key = reader
            .read_string()
            .map_err(|error| error.with_context("tags"))?;
        let tag = reader.skip().and_then(|value| {
            if !(options.allow_stored_names && key.is_empty()) {
                check_name(key, "a tag")?;
            }
            read_tag(value, rows)
        });
        let tag =
            tag.map_err(|error| error.with_context(&format!("tags[{:?}]", word_excerpt(key))))?;
        tags.push((key.to_owned(), tag));
    }
    tags.sort_by(|a, b| a.0.cmp(&b.0));
    match tags.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        Some(pair) => {
            let message = format!("duplicate tag {:?}", word_excerpt(pair[0].0.as_bytes()));
            Err(ColumnarError::new(message))
        }
        None => Ok(tags),
    }
}

fn check_name(name: &str, kind: &str) -> Result<()> {
    match name {
        "" => Err(ColumnarError::new(format!("{kind} name cannot be empty"))),
        "time" => {
            let message = format!("{kind} cannot be called time; send times in timestamps");
            Err(ColumnarError::new(message))
        }
        _ => Ok(()),
    }
}

fn read_timestamps(reader: MsgpackReader<'_>, precision: Precision) -> Result<Vec<i64>> {
    let mut times = read_integers(reader)?;
    for (row, time) in times.iter_mut().enumerate() {
        let nanoseconds = time.checked_mul(precision.nanoseconds());
        let in_range = nanoseconds.filter(|time| (MIN_TIME..=MAX_TIME).contains(time));
        *time = in_range.ok_or_else(|| {
            ColumnarError::new(format!("row {row}: timestamp {time} is out of range"))
        })?;
    }
    Ok(times)
}

/// Fails unless a column has as many values as the others.
///
/// # Errors
/// When the lengths differ.
pub fn check_row_count(rows: usize, actual: usize) -> Result<()> {
    if rows == actual {
        Ok(())
    } else {
        Err(ColumnarError::new(format!(
            "{actual} values for {rows} rows"
        )))
    }
}

/// Passes each key of a map to `visit`, which reads its value.
///
/// # Errors
/// When the next item is not a map, or `visit` fails.
pub fn for_each_entry<'a>(
    reader: &mut MsgpackReader<'a>,
    mut visit: impl FnMut(&'a str, &mut MsgpackReader<'a>) -> Result<()>,
) -> Result<()> {
    for _ in 0..reader.read_map_len()? {
        let key = reader.read_string()?;
        visit(key, reader)?;
    }
    Ok(())
}

/// Passes each item of an array to `convert`, and returns the results.
///
/// # Errors
/// When the next item is not an array, or `convert` fails.
pub fn map_array<T>(
    reader: &mut MsgpackReader<'_>,
    mut convert: impl FnMut(MsgpackItem<'_>) -> Result<T>,
) -> Result<Vec<T>> {
    match reader.read_item()? {
        MsgpackItem::Array(length) => (0..length).map(|_| convert(reader.read_item()?)).collect(),
        other => Err(other.unexpected("an array")),
    }
}
