//! Conversions, and the other functions of values that need no package of their own.

use super::{Call, Function, maybe, piped, required};
use crate::error::{Error, Result};
use crate::machine::equal;
use crate::text;
use crate::time::{DAY_NS, Duration};
use crate::value::Value;
use crate::vector::{Builder, Cell, Type, Vector};
use crate::windows::INFINITE;

/// A longer set is hashed, since it is usually searched once for each table or row.
const MAX_UNHASHED_SET: usize = 8;

const V: &[super::Parameter] = &[required("v")];

pub(super) const FUNCTIONS: &[Function] = &[
    Function::scalar(
        "bool",
        V,
        "Converts 0, 1, \"true\" or \"false\" to bool.",
        |call| convert(call.value("v")?, Type::Bool),
    ),
    Function::scalar("float", V, "Converts a value to float.", |call| {
        convert(call.value("v")?, Type::Float)
    }),
    Function::scalar(
        "int",
        V,
        "Converts a value to int. Times and durations give nanoseconds.",
        |call| convert(call.value("v")?, Type::Int),
    ),
    Function::scalar("uint", V, "Converts a value to uint.", |call| {
        convert(call.value("v")?, Type::UInt)
    }),
    Function::scalar("string", V, "Converts a value to string.", |call| {
        convert(call.value("v")?, Type::String)
    }),
    Function::scalar(
        "time",
        V,
        "Converts nanoseconds or a string to time.",
        |call| convert(call.value("v")?, Type::Time),
    ),
    Function::scalar(
        "duration",
        V,
        "Converts nanoseconds or a string to duration.",
        duration,
    ),
    Function::constant("inf", "The longest duration.", || Value::Duration(INFINITE)),
    Function::scalar(
        "contains",
        &[required("value"), required("set")],
        "Tells whether an array has a value.",
        contains,
    ),
    Function::scalar(
        "length",
        &[piped("arr")],
        "The number of elements of an array.",
        |call| Ok(Value::Int(call.array("arr")?.len() as i64)),
    ),
    Function::scalar(
        "now",
        &[],
        "The time of the request, or of the option `now`.",
        |call| Ok(Value::Time(call.now())),
    ),
    Function::scalar("today", &[], "The last midnight before `now()`.", |call| {
        call.location()?
            .truncate(call.now(), Duration::from_ns(DAY_NS))
            .map(Value::Time)
    }),
    Function::scalar("system.time", &[], "The time of the node's clock.", |_| {
        Ok(Value::Time(
            chrono::Utc::now().timestamp_nanos_opt().unwrap_or(i64::MAX),
        ))
    }),
    Function::scalar(
        "experimental.addDuration",
        &[required("d"), required("to"), maybe("location")],
        "Adds a duration to a time.",
        |call| {
            call.location()?
                .add(call.time("to")?, call.duration("d")?)
                .map(Value::Time)
        },
    ),
    Function::scalar(
        "experimental.subDuration",
        &[required("d"), required("from"), maybe("location")],
        "Subtracts a duration from a time.",
        |call| {
            call.location()?
                .add(call.time("from")?, call.duration("d")?.negated())
                .map(Value::Time)
        },
    ),
];

fn cannot_convert(value: &Value, wanted: &str) -> Error {
    let shown = match value.cell() {
        Some(Cell::String(text)) => format!(" {:?}", text.chars().take(40).collect::<String>()),
        Some(cell) => format!(" {}", text::to_string(cell)),
        None => String::new(),
    };
    Error::script(format!(
        "cannot convert the {}{shown} to {wanted}",
        value.type_name()
    ))
}

/// Converts to any type but string.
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

fn convert(value: &Value, kind: Type) -> Result<Value> {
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
    let mut builder = Builder::new(kind, rows)?;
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

fn duration(call: &Call<'_>) -> Result<Value> {
    let value = call.value("v")?;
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

fn contains(call: &Call<'_>) -> Result<Value> {
    let (value, set) = (call.value("value")?, call.array("set")?);
    if let Value::Array(array) = call.value("set")?
        && set.len() > MAX_UNHASHED_SET
    {
        call.work(if array.is_unhashed() { set.len() } else { 1 })?;
        if let Some(is_member) = array.has(value) {
            return Ok(is_member.into());
        }
    }
    if value.is_null() {
        return Ok(false.into());
    }
    call.work(set.len() / 4)?;
    for member in set.iter().filter(|member| !member.is_null()) {
        if std::mem::discriminant(member) != std::mem::discriminant(value) {
            // ioBroker finds boolean fields by the beginning of InfluxDB's message.
            return Err(Error::script(format!(
                "type conflict: {} != {}; the value must have the type of the elements of set",
                member.type_name(),
                value.type_name()
            )));
        }
        if equal(call.machine, value, member)? {
            return Ok(true.into());
        }
    }
    Ok(false.into())
}
