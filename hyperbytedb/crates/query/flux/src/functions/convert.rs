//! Type conversions such as `int` and `string`, and the functions that read the clock.
//!
//! `toInt` and its relatives apply the same conversions to a column.

use super::Function;
use super::arguments::Any;
use super::declare::{constants, declare};
use crate::error::{Error, MAX_QUOTED_CHARS, Result};

use crate::text;
use crate::time::{DAY_NS, Duration};
use crate::value::Value;
use crate::vector::{Cell, Type, Vector, VectorBuilder};
use crate::windows::INFINITE;

pub(super) const CONSTANTS: &[Function] = constants! {
    /// The longest duration.
    "inf" => Value::Duration(INFINITE);
};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// Converts 0, 1, "true" or "false" to bool.
    "bool"(v: Any) => convert(v, Type::Bool);
    /// Converts a value to float.
    "float"(v: Any) => convert(v, Type::Float);
    /// Converts a value to int. Times and durations give nanoseconds.
    "int"(v: Any) => convert(v, Type::Int);
    /// Converts a value to uint.
    "uint"(v: Any) => convert(v, Type::UInt);
    /// Converts a value to string.
    "string"(v: Any) => match v.without_dynamic() {
        Value::Bytes(bytes) => call.new_string(String::from_utf8_lossy(bytes)),
        _ => convert(v, Type::String),
    };
    /// Converts nanoseconds or a string to time.
    "time"(v: Any) => convert(v, Type::Time);
    /// Converts nanoseconds or a string to duration.
    "duration"(v: Any) => duration(v.without_dynamic());
    /// Converts a string to bytes.
    "bytes"(v: Any) => match v.without_dynamic() {
        Value::String(text) => call.new_bytes(text.as_bytes()),
        same @ Value::Bytes(_) => Ok(same.clone()),
        other => Err(cannot_convert(other, "bytes")),
    };
    /// The time of the request, or of the option `now`.
    "now"() => Ok(Value::Time(call.now()));
    /// The last midnight before `now()`.
    "today"() => call.location().truncate(call.now(), Duration::from_ns(DAY_NS)).map(Value::Time);
    /// The time of the node's clock.
    "system.time"() => Ok(Value::Time(system_time_ns()));
    /// The version of Flux that is followed.
    "runtime.version"() => Ok("v0.200.0".into());
};

/// The node's clock, in nanoseconds since 1970.
pub(super) fn system_time_ns() -> i64 {
    chrono::Utc::now().timestamp_nanos_opt().unwrap_or(i64::MAX)
}

fn cannot_convert(value: &Value, wanted: &str) -> Error {
    let shown = match value.cell() {
        Some(Cell::String(text)) => format!(
            " {:?}",
            text.chars().take(MAX_QUOTED_CHARS).collect::<String>()
        ),
        Some(cell) => format!(" {}", text::to_string(cell)),
        None => String::new(),
    };
    Error::script(format!(
        "cannot convert the {}{shown} to {wanted}",
        value.type_name()
    ))
}

/// Converts to any type but string. `None` if the value has no such conversion.
#[inline]
fn convert_cell(cell: Cell<'_>, kind: Type) -> Option<Cell<'static>> {
    let flag = |number: f64| (number == 0.0 || number == 1.0).then_some(Cell::Bool(number == 1.0));
    Some(match (kind, cell) {
        (_, Cell::Null) => Cell::Null,
        (Type::Bool, Cell::Bool(value)) => Cell::Bool(value),
        (Type::Bool, Cell::String(text)) => Cell::Bool(text.parse().ok()?),
        (Type::Bool, Cell::Int(number)) => flag(number as f64)?,
        (Type::Bool, Cell::UInt(number)) => flag(number as f64)?,
        (Type::Bool, Cell::Float(number)) => flag(number)?,
        (Type::Int, Cell::Bool(value)) => Cell::Int(value.into()),
        (Type::Int, Cell::Int(number) | Cell::Time(number)) => Cell::Int(number),
        (Type::Int, Cell::UInt(number)) => Cell::Int(number.cast_signed()),
        (Type::Int, Cell::Float(number)) => Cell::Int(number as i64),
        (Type::Int, Cell::String(text)) => Cell::Int(text.parse().ok()?),
        (Type::UInt, Cell::Bool(value)) => Cell::UInt(value.into()),
        (Type::UInt, Cell::Int(number) | Cell::Time(number)) => Cell::UInt(number.cast_unsigned()),
        (Type::UInt, Cell::UInt(number)) => Cell::UInt(number),
        (Type::UInt, Cell::Float(number)) => Cell::UInt(if number < 0.0 {
            (number as i64).cast_unsigned()
        } else {
            number as u64
        }),
        (Type::UInt, Cell::String(text)) => Cell::UInt(text.parse().ok()?),
        (Type::Float, Cell::Bool(value)) => Cell::Float(value.into()),
        (Type::Float, Cell::Int(number)) => Cell::Float(number as f64),
        (Type::Float, Cell::UInt(number)) => Cell::Float(number as f64),
        (Type::Float, Cell::Float(number)) => Cell::Float(number),
        (Type::Float, Cell::String(text)) => Cell::Float(text.parse().ok()?),
        (Type::Time, Cell::Int(time) | Cell::Time(time)) => Cell::Time(time),
        (Type::Time, Cell::UInt(time)) => Cell::Time(time.cast_signed()),
        (Type::Time, Cell::String(text)) => Cell::Time(flux_syntax::parse_time(text)?),
        _ => return None,
    })
}

pub(super) fn convert(value: &Value, kind: Type) -> Result<Value> {
    let value = value.without_dynamic();
    let converted = match (value, kind) {
        (Value::Null | Value::TypedNull(_), _) => Some(Value::TypedNull(kind)),
        (Value::String(_), Type::String) => Some(value.clone()),
        (Value::Duration(duration), Type::String) => Some(duration.to_string().as_str().into()),
        (Value::Regex(pattern), Type::String) => Some(pattern.source().into()),
        (Value::Duration(duration), Type::Int | Type::UInt) => {
            return convert(&Value::Int(duration.approximate_ns()), kind);
        }
        (_, Type::String) => value
            .cell()
            .map(|cell| text::to_string(cell).as_str().into()),
        _ => value
            .cell()
            .and_then(|cell| convert_cell(cell, kind))
            .map(|cell| Value::from_cell(cell, kind)),
    };
    converted.ok_or_else(|| cannot_convert(value, kind.name()))
}

pub(super) fn convert_column(values: &Vector, rows: usize, kind: Type) -> Result<Vector> {
    if let Some(value) = values.constant() {
        return convert(value, kind).map(Vector::Constant);
    }
    if values.kind() == kind {
        return Ok(values.clone());
    }
    let mut builder = VectorBuilder::new(kind, rows)?;
    for row in 0..rows {
        match values.cell(row) {
            cell if kind == Type::String && values.is_valid(row) => {
                builder.push(Cell::String(&text::to_string(cell)))?
            }
            cell => builder.push(
                convert_cell(cell, kind)
                    .ok_or_else(|| cannot_convert(&values.value(row), kind.name()))?,
            )?,
        }
    }
    Ok(builder.finish())
}

fn duration(value: &Value) -> Result<Value> {
    let duration = match value {
        Value::Null => return Ok(Value::Null),
        Value::Duration(duration) => Some(*duration),
        Value::Int(nanoseconds) => Some(Duration::from_ns(*nanoseconds)),
        Value::UInt(nanoseconds) => Some(Duration::from_ns(nanoseconds.cast_signed())),
        Value::String(text) => Duration::parse(text),
        _ => None,
    };
    duration
        .map(Value::Duration)
        .ok_or_else(|| cannot_convert(value, "duration"))
}
