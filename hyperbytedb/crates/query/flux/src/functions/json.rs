//! Encodes values as JSON and parses them from it, and reads the JSON response of InfluxQL as tables.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value as Json;

use super::arguments::{Any, Bytes, Dynamic, Text};
use super::declare::declare;
use super::display::{CountedText, sorted_members};
use super::sources::ParsedTables;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::machine::expected;
use crate::storage::{FIELD, MEASUREMENT};
use crate::table::{Column, TIME, Table, VALUE};
use crate::text::{self, TimePrinter};
use crate::value::{Record, Value};
use crate::vector::{Cell, Type, Vector};

/// What one byte of a document can take once it is parsed.
const PARSED_BYTES: usize = 16;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// A value as JSON, in bytes. Times and durations become strings.
    "json.encode"(v: Any) => encode(call, v);
    /// Reads bytes as JSON. All numbers become floats.
    "experimental/json.parse"(data: Bytes) => from_json(call, &parse(call, data)?);
    /// A dynamic value as JSON, in bytes.
    "experimental/dynamic.jsonEncode"(v: Dynamic) => encode(call, v);
    /// Reads bytes as JSON, and returns a dynamic value.
    "experimental/dynamic.jsonParse"(data: Bytes) => Ok(from_json(call, &parse(call, data)?)?.to_dynamic());
};

pub(super) const TABLE_FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Reads the JSON of an answer to InfluxQL, with a table for each series and field.
    "influxdata/influxdb/v1.json"(json: Text) => {
        let answer = parse(call, json.as_bytes())?;
        let mut tables = Vec::new();
        let results = answer["results"].as_array().ok_or_else(|| Error::script("the JSON has no array results"))?;
        for series in results.iter().flat_map(|result| elements(&result["series"])) {
            tables.extend(series_tables(call, series)?);
        }
        call.source(ParsedTables(tables))
    };
};

fn parse(call: &Call<'_>, data: &[u8]) -> Result<Json> {
    call.reserve(data.len() * PARSED_BYTES)?;
    serde_json::from_slice(data)
        .map_err(|error| Error::script(format!("the data is not JSON: {error}")))
}

/// Converts parsed JSON, in which every number becomes a float. The parser has limited the depth.
fn from_json(call: &Call<'_>, json: &Json) -> Result<Value> {
    call.charge_steps(1)?;
    crate::with_stack(|| match json {
        Json::Null => Ok(Value::Null),
        Json::Bool(value) => Ok(Value::Bool(*value)),
        Json::Number(number) => Ok(Value::Float(number.as_f64().unwrap_or(f64::NAN))),
        Json::String(text) => call.new_string(text),
        Json::Array(elements) => {
            call.new_array(elements.iter().map(|element| from_json(call, element)))
        }
        Json::Object(members) => {
            let members = members
                .iter()
                .map(|(name, member)| Ok((name.as_str(), from_json(call, member)?)));
            Ok(Value::Record(Record::from_pairs(
                members.collect::<Result<Vec<_>>>()?,
            )))
        }
    })
}

fn encode(call: &Call<'_>, value: &Value) -> Result<Value> {
    let mut out = CountedText::new(call);
    write(&mut out, value)?;
    call.new_bytes(out.text)
}

/// Like InfluxDB, this escapes what has a meaning in HTML.
fn write_string(out: &mut CountedText<'_>, text: &str) -> Result<()> {
    let quoted = Json::from(text).to_string();
    out.push(
        &quoted
            .replace('<', "\\u003c")
            .replace('>', "\\u003e")
            .replace('&', "\\u0026"),
    )
}

fn write_parts<'v>(
    out: &mut CountedText<'_>,
    brackets: [&str; 2],
    parts: impl Iterator<Item = (Option<String>, &'v Value)>,
) -> Result<()> {
    out.push(brackets[0])?;
    for (index, (name, value)) in parts.enumerate() {
        out.push(if index > 0 { "," } else { "" })?;
        if let Some(name) = name {
            write_string(out, &name)?;
            out.push(":")?;
        }
        crate::with_stack(|| write(out, value))?;
    }
    out.push(brackets[1])
}

fn write(out: &mut CountedText<'_>, value: &Value) -> Result<()> {
    let as_text = |value: &Value| text::to_string(value.cell().unwrap_or(Cell::Null));
    match value {
        Value::Null | Value::TypedNull(_) => out.push("null"),
        Value::Float(number) if !number.is_finite() => {
            Err(Error::script(format!("JSON has no number {number}")))
        }
        Value::Bool(_) | Value::Int(_) | Value::UInt(_) | Value::Float(_) => {
            out.push(&as_text(value))
        }
        Value::String(text) => write_string(out, text),
        Value::Bytes(bytes) => write_string(out, &BASE64.encode(bytes)),
        Value::Duration(duration) => write_string(out, &duration.to_string()),
        Value::Regex(pattern) => write_string(out, pattern.source()),
        Value::Time(time) => {
            let mut text = Vec::new();
            TimePrinter::default().push(&mut text, *time);
            write_string(out, &String::from_utf8_lossy(&text))
        }
        Value::Dynamic(inner) => write(out, inner),
        Value::Array(array) => {
            write_parts(out, ["[", "]"], array.iter().map(|element| (None, element)))
        }
        Value::Record(record) => {
            let members = sorted_members(record).into_iter();
            write_parts(
                out,
                ["{", "}"],
                members.map(|(name, value)| (Some(name.to_string()), value)),
            )
        }
        Value::Dictionary(dictionary) => write_parts(
            out,
            ["{", "}"],
            dictionary
                .entries()
                .iter()
                .map(|(key, value)| (Some(as_text(key)), value)),
        ),
        Value::Function(_) | Value::Stream(_) | Value::Vector(_) => {
            Err(expected("a value that JSON can hold", value))
        }
    }
}

fn elements(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

fn cell(json: &Json) -> Cell<'_> {
    match json {
        Json::Bool(value) => Cell::Bool(*value),
        Json::Number(number) => number.as_f64().map_or(Cell::Null, Cell::Float),
        Json::String(text) => Cell::String(text),
        _ => Cell::Null,
    }
}

/// A table for each field of one series of an InfluxQL response.
fn series_tables(call: &Call<'_>, series: &Json) -> Result<Vec<Table>> {
    let names = elements(&series["columns"]);
    let rows = elements(&series["values"]);
    let time_index = names.iter().position(|name| name == "time");

    let time = |row: &Json| {
        let time = &row[time_index?];
        time.as_i64()
            .or_else(|| flux_syntax::parse_time(time.as_str()?))
    };
    let times: Option<Vec<_>> = rows.iter().map(time).collect();
    let times = Vector::new(
        Type::Time,
        times.ok_or_else(|| Error::script("a row of the JSON has no time"))?,
        None,
    )?;

    let text = |json: &Json| call.new_string(json.as_str().unwrap_or_default());
    let mut tables = Vec::new();
    for (index, name) in names
        .iter()
        .enumerate()
        .filter(|(index, _)| Some(*index) != time_index)
    {
        let tags = series["tags"].as_object().into_iter().flatten();
        call.charge_steps(rows.len() + tags.clone().count())?;

        let cells = rows.iter().map(|row| cell(&row[index]));
        let kind = cells.clone().find_map(Cell::kind).unwrap_or(Type::Float);
        if cells
            .clone()
            .any(|cell| cell.kind().is_some_and(|other| other != kind))
        {
            return Err(Error::script(format!(
                "the column {name} of the JSON has values of several types"
            )));
        }

        let mut table = Table::new(
            vec![
                Column::new(TIME, times.clone()),
                Column::key(MEASUREMENT, text(&series["name"])?),
            ],
            rows.len(),
        );
        table.put_all(
            tags.map(|(tag, value)| Ok(Column::key(tag.as_str(), text(value)?)))
                .collect::<Result<Vec<_>>>()?,
        );
        table.put_all([
            Column::key(FIELD, text(name)?),
            Column::new(VALUE, Vector::from_cells(kind, cells)?),
        ]);

        call.reserve(table.overhead_bytes())?;
        tables.push(table);
    }
    Ok(tables)
}
