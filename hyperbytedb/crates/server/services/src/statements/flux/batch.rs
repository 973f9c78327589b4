//! Turns the rows that `to` writes into a batch. It refuses what a write of line protocol could not store either.

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef};
use flux::Points;
use points::line_protocol::{FieldValue, MAX_TIME, MIN_TIME, write_line};
use points::{Batch, DecodeOptions, FieldColumn, Strings, Table, TagSet, Values, decode};

use super::error::FluxError;

/// # Errors
/// When a name, a time or a value cannot be stored.
pub fn to_batch(points: &[Points]) -> Result<Batch, FluxError> {
    let tables = points.iter().map(to_table).collect::<Result<_, _>>();
    let tables = tables.map_err(|reason| FluxError::Script(format!("to: {reason}")))?;
    Ok(Batch { tables })
}

fn to_table(points: &Points) -> Result<Table, String> {
    let tags = points.tags.iter();
    let tags = TagSet(
        tags.map(|(key, value)| (key.to_string(), value.to_string()))
            .collect(),
    );
    check_names(points, &tags)?;
    let times = points.times.values().to_vec();
    if times
        .iter()
        .any(|time| !(MIN_TIME..=MAX_TIME).contains(time))
    {
        return Err("a time lies outside the range that can be stored".to_owned());
    }
    let fields = points.fields.iter();
    let fields = fields.filter(|(_, values)| values.null_count() < values.len());
    let fields = fields.map(|(name, values)| to_field(name, values));
    Ok(Table {
        measurement: points.measurement.to_string(),
        series: vec![tags],
        series_indexes: vec![0; times.len()],
        times,
        fields: fields.collect::<Result<_, _>>()?,
    })
}

/// The names must survive an export, so line protocol decides which are valid.
fn check_names(points: &Points, tags: &TagSet) -> Result<(), String> {
    let names = || points.fields.iter().map(|(name, _)| &**name);
    if tags.get("time").is_some() || names().any(|name| name == "time") {
        return Err("no tag or field can be called \"time\"; rename the column".to_owned());
    }
    let mut line = Vec::new();
    let fields = names().map(|name| (name, FieldValue::Boolean(true)));
    write_line(&mut line, &points.measurement, tags, fields, None)
        .map_err(|error| error.to_string())?;
    match decode(&line, &DecodeOptions::default()).errors.first() {
        Some(error) => Err(error.reason.to_string()),
        None => Ok(()),
    }
}

fn to_field(name: &str, array: &ArrayRef) -> Result<FieldColumn, String> {
    let values = if let Some(floats) = array.as_primitive_opt::<Float64Type>() {
        let floats: Vec<f64> = floats.iter().map(Option::unwrap_or_default).collect();
        if !floats.iter().all(|value| value.is_finite()) {
            return Err(format!("the field {name:?} cannot store NaN or infinity"));
        }
        Values::Float(floats)
    } else if let Some(integers) = array.as_primitive_opt::<Int64Type>() {
        Values::Integer(integers.values().to_vec())
    } else if let Some(integers) = array.as_primitive_opt::<UInt64Type>() {
        Values::Unsigned(integers.values().to_vec())
    } else if let Some(flags) = array.as_boolean_opt() {
        Values::Boolean(flags.values().iter().collect())
    } else if let Some(texts) = array.as_string_opt::<i32>() {
        let mut strings = Strings::default();
        for text in texts {
            strings.push(text.unwrap_or_default().as_bytes());
        }
        Values::String(strings)
    } else {
        return Err(format!(
            "the field {name:?} has a type that cannot be stored"
        ));
    };
    let nulls = array.nulls().filter(|nulls| nulls.null_count() > 0);
    Ok(FieldColumn {
        name: name.to_owned(),
        values,
        present: nulls.map(|nulls| nulls.iter().collect()),
    })
}
