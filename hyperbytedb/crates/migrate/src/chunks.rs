//! Decodes the rows of a MessagePack response as it streams in.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::io::{self, BufRead, BufReader, Write};
use std::panic::resume_unwind;
use std::thread;

use client::connection::Session;
use client::output::Failed;
use hyper::body::Incoming;
use points::{FieldColumn, FieldType, Table, TagSet, Values};
use serde::de::{Deserialize, Deserializer, Visitor};

#[derive(serde::Deserialize)]
struct Chunk {
    #[serde(default)]
    results: Vec<Answer>,
    error: Option<String>,
}

#[derive(serde::Deserialize)]
struct Answer {
    #[serde(default)]
    series: Vec<Series>,
    error: Option<String>,
}

#[derive(serde::Deserialize)]
struct Series {
    name: String,
    #[serde(default)]
    tags: BTreeMap<String, String>,
    columns: Vec<String>,
    #[serde(default)]
    values: Vec<Vec<Cell>>,
}

#[derive(Debug, Clone, PartialEq)]
enum Cell {
    Null,
    Float(f64),
    Integer(i64),
    Unsigned(u64),
    Boolean(bool),
    String(String),
}

impl<'de> Deserialize<'de> for Cell {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(CellVisitor)
    }
}

struct CellVisitor;

impl Visitor<'_> for CellVisitor {
    type Value = Cell;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field value")
    }

    fn visit_unit<E>(self) -> Result<Cell, E> {
        Ok(Cell::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Cell, E> {
        Ok(Cell::Boolean(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Cell, E> {
        Ok(Cell::Integer(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Cell, E> {
        Ok(i64::try_from(value).map_or(Cell::Unsigned(value), Cell::Integer))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Cell, E> {
        Ok(Cell::Float(value))
    }

    fn visit_str<E>(self, value: &str) -> Result<Cell, E> {
        Ok(Cell::String(value.to_string()))
    }

    /// Texts that are not UTF-8.
    fn visit_bytes<E>(self, value: &[u8]) -> Result<Cell, E> {
        Ok(Cell::String(String::from_utf8_lossy(value).into_owned()))
    }
}

/// Reads a response and passes its rows to `take`. `unsigned` names the fields with unsigned integers.
///
/// # Errors
/// When the response is truncated or contains an error, and the errors of `take`.
pub fn read_chunks(
    session: &mut Session,
    body: Incoming,
    unsigned: &HashSet<String>,
    take: &mut dyn FnMut(Table) -> Result<(), Failed>,
) -> Result<(), Failed> {
    let (reader, mut writer) = io::pipe()?;
    let (read, received) = thread::scope(|scope| {
        let receiving =
            scope.spawn(move || session.read(body, &mut |bytes| writer.write_all(bytes)));
        let read = read_all(BufReader::new(reader), unsigned, take);
        let received = receiving
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic));
        (read, received)
    });
    // If both failed, the receive error is usually just the closed pipe, so the decode error is reported.
    match (read, received) {
        (Ok(()), received) => Ok(received?),
        (Err(error), _) => Err(error),
    }
}

fn read_all(
    mut reader: impl BufRead,
    unsigned: &HashSet<String>,
    take: &mut dyn FnMut(Table) -> Result<(), Failed>,
) -> Result<(), Failed> {
    while !reader.fill_buf()?.is_empty() {
        let chunk: Chunk = rmp_serde::from_read(&mut reader)?;
        if let Some(error) = chunk.error {
            return Err(error.into());
        }
        for answer in chunk.results {
            if let Some(error) = answer.error {
                return Err(error.into());
            }
            for series in answer.series {
                take(table_of(series, unsigned)?)?;
            }
        }
    }
    Ok(())
}

fn table_of(series: Series, unsigned: &HashSet<String>) -> Result<Table, Failed> {
    let mut times = Vec::with_capacity(series.values.len());
    for row in &series.values {
        match row.first() {
            Some(Cell::Integer(time)) if row.len() == series.columns.len() => times.push(*time),
            _ => return Err("the server returned rows without a timestamp".into()),
        }
    }
    let tags = series.tags.into_iter();
    let mut fields = Vec::new();
    for (at, name) in series.columns.iter().enumerate().skip(1) {
        let column = series.values.iter().map(|row| &row[at]);
        fields.extend(columns_of(name, column, unsigned.contains(name)));
    }
    Ok(Table {
        measurement: series.name,
        series: vec![TagSet(
            tags.filter(|(_, value)| !value.is_empty()).collect(),
        )],
        series_of_row: vec![0; times.len()],
        times,
        fields,
    })
}

/// The values of a field, in a column for each type.
fn columns_of<'a>(
    name: &str,
    cells: impl Iterator<Item = &'a Cell>,
    is_unsigned: bool,
) -> Vec<FieldColumn> {
    let mut columns: Vec<FieldColumn> = Vec::new();
    let mut rows = 0;
    for (row, cell) in cells.enumerate() {
        rows = row + 1;
        let field_type = match cell {
            Cell::Null => continue,
            Cell::Float(_) => FieldType::Float,
            Cell::Integer(_) if !is_unsigned => FieldType::Integer,
            Cell::Integer(_) | Cell::Unsigned(_) => FieldType::Unsigned,
            Cell::Boolean(_) => FieldType::Boolean,
            Cell::String(_) => FieldType::String,
        };
        let own = columns
            .iter()
            .position(|own| own.field_type() == field_type);
        let own = own.unwrap_or_else(|| {
            columns.push(FieldColumn {
                name: name.to_string(),
                values: Values::new(field_type),
                present: Some(Vec::new()),
            });
            columns.len() - 1
        });
        push(&mut columns[own], row, cell);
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

fn push(column: &mut FieldColumn, row: usize, cell: &Cell) {
    column.values.pad(row);
    if let Some(present) = &mut column.present {
        present.resize(row, false);
        present.push(true);
    }
    match (&mut column.values, cell) {
        (Values::Float(values), Cell::Float(value)) => values.push(*value),
        (Values::Integer(values), Cell::Integer(value)) => values.push(*value),
        (Values::Unsigned(values), Cell::Integer(value)) => values.push(value.cast_unsigned()),
        (Values::Unsigned(values), Cell::Unsigned(value)) => values.push(*value),
        (Values::Boolean(values), Cell::Boolean(value)) => values.push(*value),
        (Values::String(values), Cell::String(value)) => values.push(value.as_bytes()),
        // The column was chosen by the type of the value.
        _ => column.values.pad(row + 1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_type_of_a_field_has_a_column() {
        let cells = [
            Cell::Null,
            Cell::Integer(1),
            Cell::Float(2.0),
            Cell::Integer(3),
        ];
        let columns = columns_of("f", cells.iter(), false);
        assert_eq!(columns[0].values, Values::Integer(vec![0, 1, 0, 3]));
        assert_eq!(columns[0].present, Some(vec![false, true, false, true]));
        assert_eq!(columns[1].values, Values::Float(vec![0.0, 0.0, 2.0, 0.0]));
        let unsigned = columns_of("f", cells[1..2].iter(), true);
        assert_eq!(unsigned[0].values, Values::Unsigned(vec![1]));
        assert_eq!(unsigned[0].present, None);
    }
}
