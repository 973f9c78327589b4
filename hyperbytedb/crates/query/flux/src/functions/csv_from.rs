//! `csv.from`, which parses CSV from a string of the script. It cannot read files.
//!
//! The text is parsed during the evaluation, so its tables count against the limits of that evaluation. In annotated
//! CSV, each block of annotations and a header can hold several tables, which the column `table` tells apart.

use csv::StringRecord;

use super::arguments::{Text, choice};
use super::declare::declare;
use super::sources::ParsedTables;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::table::{Column, Table};
use crate::value::Value;
use crate::vector::{Cell, Type, Vector, VectorBuilder};

/// In annotated CSV, the data follows the annotation's name, `result` and `table`.
const FIRST_COLUMN: usize = 3;
const TABLE_COLUMN: usize = 2;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Reads annotated CSV from a string. With the mode `raw`, the first line has the names, and all columns are strings.
    "csv.from"(csv: Text, mode: Text = "annotations") => {
        let is_raw = choice("mode", mode, &[("annotations", false), ("raw", true)])?;
        let lines = lines(call, csv)?;
        call.source(ParsedTables(if is_raw { raw(call, &lines)? } else { annotated(call, &lines)? }))
    };
};

fn lines(call: &Call<'_>, text: &str) -> Result<Vec<StringRecord>> {
    let mut reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes());
    let mut lines = Vec::new();
    for line in reader.records() {
        let line = line.map_err(|error| Error::script(error.to_string()))?;
        call.reserve(128 + line.as_slice().len() + 8 * line.len())?;
        // Scripts indent the quote that ends their CSV.
        if line.len() > 1 || !line.as_slice().trim().is_empty() {
            lines.push(line);
        }
    }
    Ok(lines)
}

fn line_error(line: &StringRecord, message: &str) -> Error {
    Error::script(format!(
        "line {} of the CSV {message}",
        line.position().map_or(0, csv::Position::line)
    ))
}

/// A column, as the lines above the rows describe it.
struct ColumnSpec<'a> {
    field_index: usize,
    name: &'a str,
    kind: Type,
    in_key: bool,
    default: &'a str,
}

impl ColumnSpec<'_> {
    /// Parses a field. An empty one is the column's default, or else null. `None` if the text is not of the column's
    /// type.
    fn cell<'t>(&'t self, text: &'t str) -> Option<Cell<'t>> {
        let text = if text.is_empty() { self.default } else { text };
        Some(match self.kind {
            _ if text.is_empty() => Cell::Null,
            Type::String => Cell::String(text),
            Type::Int => Cell::Int(text.parse().ok()?),
            Type::UInt => Cell::UInt(text.parse().ok()?),
            Type::Float => Cell::Float(text.parse().ok()?),
            Type::Time => Cell::Time(flux_syntax::parse_time(text)?),
            Type::Bool => Cell::Bool(match text {
                "true" | "True" | "TRUE" | "t" | "T" | "1" => true,
                "false" | "False" | "FALSE" | "f" | "F" | "0" => false,
                _ => return None,
            }),
        })
    }

    fn column(
        &self,
        call: &Call<'_>,
        header: &StringRecord,
        rows: &[StringRecord],
    ) -> Result<Column> {
        let wrong = |line| {
            line_error(
                line,
                &format!("has no {} in the column {:?}", self.kind.name(), self.name),
            )
        };
        call.charge_steps(1 + rows.len() / 4)?;
        call.reserve(
            size_of::<Column>()
                + self.name.len()
                + self.default.len()
                + rows.len() * (8 + self.default.len()),
        )?;
        let values = if rows.is_empty() && self.in_key {
            Vector::Constant(Value::from_cell(
                self.cell("").ok_or_else(|| wrong(header))?,
                self.kind,
            ))
        } else {
            let mut builder = VectorBuilder::new(self.kind, rows.len())?;
            for row in rows {
                builder.push(
                    self.cell(&row[self.field_index])
                        .ok_or_else(|| wrong(row))?,
                )?;
            }
            builder.finish()
        };
        Ok(Column {
            name: self.name.into(),
            in_key: self.in_key,
            values,
        })
    }
}

/// Fails if the header repeats a name from the field `first` on, or if a line has another number of fields.
fn check_shape<'a>(
    header: &StringRecord,
    first: usize,
    lines: impl IntoIterator<Item = &'a StringRecord>,
) -> Result<()> {
    let mut names = foldhash::HashSet::default();
    if let Some(name) = header.iter().skip(first).find(|name| !names.insert(*name)) {
        return Err(line_error(
            header,
            &format!("names the column {name:?} twice"),
        ));
    }
    match lines.into_iter().find(|line| line.len() != header.len()) {
        Some(line) => Err(line_error(
            line,
            &format!(
                "has {} fields, but the header has {}",
                line.len(),
                header.len()
            ),
        )),
        None => Ok(()),
    }
}

fn table(
    call: &Call<'_>,
    specs: &[ColumnSpec<'_>],
    header: &StringRecord,
    rows: &[StringRecord],
) -> Result<Table> {
    let columns = specs.iter().map(|spec| spec.column(call, header, rows));
    Ok(Table::new(columns.collect::<Result<_>>()?, rows.len()))
}

fn raw(call: &Call<'_>, lines: &[StringRecord]) -> Result<Vec<Table>> {
    let Some((header, rows)) = lines.split_first() else {
        return Ok(Vec::new());
    };
    check_shape(header, 0, rows)?;
    let spec = |(field_index, name)| ColumnSpec {
        field_index,
        name,
        kind: Type::String,
        in_key: false,
        default: "",
    };
    Ok(vec![table(
        call,
        &header.iter().enumerate().map(spec).collect::<Vec<_>>(),
        header,
        rows,
    )?])
}

fn annotated(call: &Call<'_>, lines: &[StringRecord]) -> Result<Vec<Table>> {
    let is_annotation = |line: &StringRecord| !line[0].trim().is_empty();
    let mut tables = Vec::new();
    for block in lines.chunk_by(|line, next| is_annotation(line) || !is_annotation(next)) {
        let (annotations, rest) = block.split_at(block.partition_point(is_annotation));
        let missing = || {
            line_error(
                &block[0],
                "must begin the annotations #datatype and #group and then a header; or use mode: \"raw\"",
            )
        };
        let (header, rows) = rest.split_first().ok_or_else(missing)?;

        let annotation = |name: &str| {
            annotations
                .iter()
                .find(|line| line[0].trim().trim_start_matches('#') == name)
        };
        let (types, key) = annotation("datatype")
            .zip(annotation("group"))
            .ok_or_else(missing)?;
        let defaults = annotation("default");

        check_shape(
            header,
            FIRST_COLUMN,
            [types, key].into_iter().chain(defaults).chain(rows),
        )?;
        if header.get(1) != Some("result") || header.get(TABLE_COLUMN) != Some("table") {
            return Err(line_error(header, "must begin with \",result,table\""));
        }

        let spec = |field_index: usize| {
            let kind = column_type(&types[field_index]).ok_or_else(|| {
                line_error(
                    types,
                    &format!("has the unknown type {:?}", &types[field_index]),
                )
            })?;
            let default = defaults.map_or("", |line| &line[field_index]);
            Ok(ColumnSpec {
                field_index,
                name: &header[field_index],
                kind,
                in_key: &key[field_index] == "true",
                default,
            })
        };
        let specs = (FIRST_COLUMN..header.len())
            .map(spec)
            .collect::<Result<Vec<_>>>()?;

        let same_table =
            |row: &StringRecord, next: &StringRecord| row[TABLE_COLUMN] == next[TABLE_COLUMN];
        // A block without rows still yields a table.
        for rows in rows
            .chunk_by(same_table)
            .chain(rows.is_empty().then_some(rows))
        {
            tables.push(table(call, &specs, header, rows)?);
        }
    }
    Ok(tables)
}

fn column_type(name: &str) -> Option<Type> {
    Some(match name {
        "string" => Type::String,
        "long" => Type::Int,
        "unsignedLong" => Type::UInt,
        "double" => Type::Float,
        "boolean" => Type::Bool,
        "dateTime" | "dateTime:RFC3339" | "dateTime:RFC3339Nano" => Type::Time,
        _ => return None,
    })
}
