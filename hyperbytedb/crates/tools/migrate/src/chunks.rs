//! Decodes the rows of a MessagePack response as it streams in.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::io::{self, BufRead, BufReader, Write};
use std::panic::resume_unwind;
use std::thread;

use client::connection::HttpSession;
use client::output::CommandError;
use hyper::body::Incoming;
use points::{FieldColumn, FieldType, Table, TagSet, Values};
use serde::de::{Deserialize, Deserializer, Visitor};

#[derive(serde::Deserialize)]
struct ResponseChunk {
    #[serde(default)]
    results: Vec<StatementResult>,
    error: Option<String>,
}

#[derive(serde::Deserialize)]
struct StatementResult {
    #[serde(default)]
    series: Vec<ResultSeries>,
    error: Option<String>,
}

#[derive(serde::Deserialize)]
struct ResultSeries {
    name: String,
    #[serde(default)]
    tags: BTreeMap<String, String>,
    columns: Vec<String>,
    #[serde(default)]
    values: Vec<Vec<CellValue>>,
}

#[derive(Debug, Clone, PartialEq)]
enum CellValue {
    Null,
    Float(f64),
    Integer(i64),
    Unsigned(u64),
    Boolean(bool),
    String(String),
}

impl<'de> Deserialize<'de> for CellValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(CellVisitor)
    }
}

struct CellVisitor;

impl Visitor<'_> for CellVisitor {
    type Value = CellValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field value")
    }

    fn visit_unit<E>(self) -> Result<CellValue, E> {
        Ok(CellValue::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<CellValue, E> {
        Ok(CellValue::Boolean(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<CellValue, E> {
        Ok(CellValue::Integer(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<CellValue, E> {
        Ok(i64::try_from(value).map_or(CellValue::Unsigned(value), CellValue::Integer))
    }

    fn visit_f64<E>(self, value: f64) -> Result<CellValue, E> {
        Ok(CellValue::Float(value))
    }

    fn visit_str<E>(self, value: &str) -> Result<CellValue, E> {
        Ok(CellValue::String(value.to_string()))
    }

    /// Handles strings that are not valid UTF-8.
    fn visit_bytes<E>(self, value: &[u8]) -> Result<CellValue, E> {
        Ok(CellValue::String(
            String::from_utf8_lossy(value).into_owned(),
        ))
    }
}

/// Reads a response and passes its rows to `on_table`. `unsigned_fields` names the fields with unsigned integers.
///
/// # Errors
/// When the response is truncated or contains an error, or `on_table` fails.
pub fn read_chunks(
    session: &mut HttpSession,
    body: Incoming,
    unsigned_fields: &HashSet<String>,
    on_table: &mut dyn FnMut(Table) -> Result<(), CommandError>,
) -> Result<(), CommandError> {
    let (reader, mut writer) = io::pipe()?;
    let (decode_result, receive_result) = thread::scope(|scope| {
        let receiver =
            scope.spawn(move || session.read_body(body, &mut |bytes| writer.write_all(bytes)));
        let decode_result = decode_chunks(BufReader::new(reader), unsigned_fields, on_table);
        let receive_result = receiver.join().unwrap_or_else(|panic| resume_unwind(panic));
        (decode_result, receive_result)
    });
    // If both failed, the receive error is usually just the closed pipe, so the decode error is reported.
    match (decode_result, receive_result) {
        (Ok(()), receive_result) => Ok(receive_result?),
        (Err(error), _) => Err(error),
    }
}

fn decode_chunks(
    mut reader: impl BufRead,
    unsigned_fields: &HashSet<String>,
    on_table: &mut dyn FnMut(Table) -> Result<(), CommandError>,
) -> Result<(), CommandError> {
    while !reader.fill_buf()?.is_empty() {
        let chunk: ResponseChunk = rmp_serde::from_read(&mut reader)?;
        if let Some(error) = chunk.error {
            return Err(error.into());
        }
        for result in chunk.results {
            if let Some(error) = result.error {
                return Err(error.into());
            }
            for series in result.series {
                on_table(series_to_table(series, unsigned_fields)?)?;
            }
        }
    }
    Ok(())
}

fn series_to_table(
    series: ResultSeries,
    unsigned_fields: &HashSet<String>,
) -> Result<Table, CommandError> {
    let mut times = Vec::with_capacity(series.values.len());
    for row in &series.values {
        match row.first() {
            Some(CellValue::Integer(time)) if row.len() == series.columns.len() => {
                times.push(*time);
            }
            _ => return Err("the server returned rows without a timestamp".into()),
        }
    }
    let tags = series.tags.into_iter();
    let mut fields = Vec::new();
    for (index, name) in series.columns.iter().enumerate().skip(1) {
        let column = series.values.iter().map(|row| &row[index]);
        fields.extend(split_by_type(name, column, unsigned_fields.contains(name)));
    }
    Ok(Table {
        measurement: series.name,
        series: vec![TagSet(
            tags.filter(|(_, value)| !value.is_empty()).collect(),
        )],
        series_indexes: vec![0; times.len()],
        times,
        fields,
    })
}

/// Splits the values of a field into one column per type.
fn split_by_type<'a>(
    name: &str,
    cells: impl Iterator<Item = &'a CellValue>,
    is_unsigned: bool,
) -> Vec<FieldColumn> {
    let mut columns: Vec<FieldColumn> = Vec::new();
    let mut rows = 0;
    for (row, cell) in cells.enumerate() {
        rows = row + 1;
        let field_type = match cell {
            CellValue::Null => continue,
            CellValue::Float(_) => FieldType::Float,
            CellValue::Integer(_) if !is_unsigned => FieldType::Integer,
            CellValue::Integer(_) | CellValue::Unsigned(_) => FieldType::Unsigned,
            CellValue::Boolean(_) => FieldType::Boolean,
            CellValue::String(_) => FieldType::String,
        };

        let position = columns
            .iter()
            .position(|column| column.field_type() == field_type);
        let index = position.unwrap_or_else(|| {
            columns.push(FieldColumn {
                name: name.to_string(),
                values: Values::new(field_type),
                present: Some(Vec::new()),
            });
            columns.len() - 1
        });
        push_cell(&mut columns[index], row, cell);
    }

    for column in &mut columns {
        column.values.pad(rows);
        if let Some(present) = &mut column.present {
            present.resize(rows, false);
        }
        if column
            .present
            .as_ref()
            .is_some_and(|present| !present.contains(&false))
        {
            column.present = None;
        }
    }

    columns
}

fn push_cell(column: &mut FieldColumn, row: usize, cell: &CellValue) {
    column.values.pad(row);
    if let Some(present) = &mut column.present {
        present.resize(row, false);
        present.push(true);
    }
    match (&mut column.values, cell) {
        (Values::Float(values), CellValue::Float(value)) => values.push(*value),
        (Values::Integer(values), CellValue::Integer(value)) => values.push(*value),
        (Values::Unsigned(values), CellValue::Integer(value)) => values.push(value.cast_unsigned()),
        (Values::Unsigned(values), CellValue::Unsigned(value)) => values.push(*value),
        (Values::Boolean(values), CellValue::Boolean(value)) => values.push(*value),
        (Values::String(values), CellValue::String(value)) => values.push(value.as_bytes()),
        // Unreachable: the caller picks the column that matches the value's type.
        _ => column.values.pad(row + 1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mixed_type_field_gets_one_column_per_type() {
        let cells = [
            CellValue::Null,
            CellValue::Integer(1),
            CellValue::Float(2.0),
            CellValue::Integer(3),
        ];
        let columns = split_by_type("f", cells.iter(), false);
        assert_eq!(columns[0].values, Values::Integer(vec![0, 1, 0, 3]));
        assert_eq!(columns[0].present, Some(vec![false, true, false, true]));
        assert_eq!(columns[1].values, Values::Float(vec![0.0, 0.0, 2.0, 0.0]));
        let unsigned = split_by_type("f", cells[1..2].iter(), true);
        assert_eq!(unsigned[0].values, Values::Unsigned(vec![1]));
        assert_eq!(unsigned[0].present, None);
    }
}
