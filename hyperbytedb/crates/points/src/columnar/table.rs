//! Reads the table of one measurement.

use foldhash::{HashSet, HashSetExt};

use super::column::{integers, read_column};
use super::reader::{Item, Reader};
use super::tags::{Tag, read_tag, series};
use super::{ColumnarError, ColumnarOptions, Result};
use crate::batch::{FieldColumn, Table};
use crate::line_protocol::{MAX_TIME, MIN_TIME, Precision};

/// The positions of a table's parts.
#[derive(Default)]
struct Parts<'a> {
    measurement: Option<&'a str>,
    tags: Option<Reader<'a>>,
    fields: Option<Reader<'a>>,
    field: Option<&'a str>,
    values: Option<Reader<'a>>,
    timestamps: Option<Reader<'a>>,
}

/// Reads a table after the beginning of its map.
///
/// # Errors
/// When the table is malformed.
pub fn read(reader: &mut Reader<'_>, keys: usize, options: &ColumnarOptions) -> Result<Table> {
    let mut parts = Parts::default();
    for _ in 0..keys {
        let key = reader.text_item()?;
        let value = reader.skip().map_err(|error| error.within(key))?;
        let text = || value.clone().text_item().map_err(|error| error.within(key));
        match key {
            "measurement" => parts.measurement = Some(text()?),
            "field" => parts.field = Some(text()?),
            "tags" => parts.tags = Some(value),
            "fields" => parts.fields = Some(value),
            "values" => parts.values = Some(value),
            "timestamps" => parts.timestamps = Some(value),
            other => return Err(ColumnarError::new(format!("unknown key {other:?}"))),
        }
    }
    let measurement = parts.measurement.filter(|name| !name.is_empty());
    let measurement = measurement.ok_or_else(|| ColumnarError::new("missing measurement"))?;
    let fields = read_fields(&parts, options)?;
    let rows = fields.first().map_or(0, |field| field.values.len());
    let times = match &parts.timestamps {
        None => vec![options.default_time_ns; rows],
        Some(reader) => times_of(reader.clone(), options.precision)
            .and_then(|times| same_length(rows, times.len()).map(|()| times))
            .map_err(|error| error.within("timestamps"))?,
    };
    if rows > options.max_points {
        return Err(ColumnarError::TooManyPoints(options.max_points));
    }
    let tags = read_tags(&parts, rows)?;
    let (series, series_of_row) = series(&tags, rows)?;
    if parts.timestamps.is_none() && series.len() < rows {
        let message = "several rows of a series without timestamps would be one point";
        return Err(ColumnarError::new(message));
    }
    Ok(Table {
        measurement: measurement.to_owned(),
        series,
        series_of_row,
        times,
        fields,
    })
}

fn read_fields(parts: &Parts<'_>, options: &ColumnarOptions) -> Result<Vec<FieldColumn>> {
    let mut fields: Vec<FieldColumn> = Vec::new();
    let mut names: HashSet<String> = HashSet::new();
    let mut add = |name: &str, reader: Reader<'_>, place: String| {
        let column = read_column(reader, options.unsigned).and_then(|(values, present)| {
            check_name(name, "a field")?;
            if !names.insert(name.to_owned()) {
                return Err(ColumnarError::new("duplicate field"));
            }
            if let Some(first) = fields.first() {
                same_length(first.values.len(), values.len())?;
            }
            Ok(FieldColumn {
                name: name.to_owned(),
                values,
                present,
            })
        });
        fields.push(column.map_err(|error| error.within(&place))?);
        Ok(())
    };
    match (&parts.fields, parts.field, &parts.values) {
        (Some(reader), None, None) => {
            let mut reader = reader.clone();
            let length = reader.map().map_err(|error| error.within("fields"))?;
            for _ in 0..length {
                let name = reader.text_item().map_err(|error| error.within("fields"))?;
                let column = reader.skip()?;
                add(name, column, format!("fields[{name:?}]"))?;
            }
        }
        (None, Some(name), Some(values)) => add(name, values.clone(), "values".to_string())?,
        _ => {
            let message = "expected either fields, or field and values";
            return Err(ColumnarError::new(message));
        }
    }
    let has_value = |field: &FieldColumn| {
        let present = field.present.as_ref();
        present.is_none_or(|present| present.contains(&true))
    };
    fields.retain(has_value);
    match fields.is_empty() {
        true => Err(ColumnarError::new("no field with a value")),
        false => without_empty_rows(fields),
    }
}

/// Rejects rows without any field.
fn without_empty_rows(fields: Vec<FieldColumn>) -> Result<Vec<FieldColumn>> {
    let rows = fields.first().map_or(0, |field| field.values.len());
    if fields.iter().all(|field| field.present.is_some())
        && let Some(row) = (0..rows).find(|row| !fields.iter().any(|field| field.is_present(*row)))
    {
        return Err(ColumnarError::new(format!("row {row} has no field")));
    }
    Ok(fields)
}

fn read_tags(parts: &Parts<'_>, rows: usize) -> Result<Vec<(String, Tag)>> {
    let Some(mut reader) = parts.tags.clone() else {
        return Ok(Vec::new());
    };
    let length = reader.map().map_err(|error| error.within("tags"))?;
    let mut tags: Vec<(String, Tag)> = Vec::new();
    for _ in 0..length {
        let key = reader.text_item().map_err(|error| error.within("tags"))?;
        let tag = reader.skip().and_then(|value| {
            check_name(key, "a tag")?;
            read_tag(value, rows)
        });
        let tag = tag.map_err(|error| error.within(&format!("tags[{key:?}]")))?;
        tags.push((key.to_owned(), tag));
    }
    tags.sort_by(|a, b| a.0.cmp(&b.0));
    match tags.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        Some(pair) => {
            let message = format!("duplicate tag {:?}", pair[0].0);
            Err(ColumnarError::new(message))
        }
        None => Ok(tags),
    }
}

fn check_name(name: &str, what: &str) -> Result<()> {
    match name {
        "" => Err(ColumnarError::new(format!("{what} name cannot be empty"))),
        "time" => {
            let message = format!("{what} cannot be called time; send times in timestamps");
            Err(ColumnarError::new(message))
        }
        _ => Ok(()),
    }
}

fn times_of(reader: Reader<'_>, precision: Precision) -> Result<Vec<i64>> {
    let mut times = integers(reader)?;
    for (row, time) in times.iter_mut().enumerate() {
        let nanoseconds = time.checked_mul(precision.nanoseconds());
        let within = nanoseconds.filter(|time| (MIN_TIME..=MAX_TIME).contains(time));
        *time = within.ok_or_else(|| {
            ColumnarError::new(format!("row {row}: timestamp {time} is out of range"))
        })?;
    }
    Ok(times)
}

/// Fails unless a column has as many values as the others.
///
/// # Errors
/// Names both lengths.
pub fn same_length(rows: usize, found: usize) -> Result<()> {
    match rows == found {
        true => Ok(()),
        false => Err(ColumnarError::new(format!(
            "{found} values for {rows} rows"
        ))),
    }
}

/// Passes each key of a map to `take`, which reads its value.
///
/// # Errors
/// The errors of the function, and when the next item is not a map.
pub fn each_of<'a>(
    reader: &mut Reader<'a>,
    mut take: impl FnMut(&'a str, &mut Reader<'a>) -> Result<()>,
) -> Result<()> {
    for _ in 0..reader.map()? {
        let key = reader.text_item()?;
        take(key, reader)?;
    }
    Ok(())
}

/// Passes each item of an array to `take`, and returns the results.
///
/// # Errors
/// The errors of the function, and when the next item is not an array.
pub fn each<T>(
    reader: &mut Reader<'_>,
    mut take: impl FnMut(Item<'_>) -> Result<T>,
) -> Result<Vec<T>> {
    match reader.item()? {
        Item::Array(length) => (0..length).map(|_| take(reader.item()?)).collect(),
        other => Err(other.unexpected("an array")),
    }
}
