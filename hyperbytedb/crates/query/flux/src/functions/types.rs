//! Functions that inspect types, wrap dynamic values, and raise and catch errors.
//!
//! `experimental.catch` catches only errors of the script, so it cannot get around a limit or a cancellation.

use super::Function;
use super::arguments::{Any, Dynamic, Nullable, Text, choice};
use super::declare::{constants, declare};
use crate::error::{Error, ErrorKind, Result};
use crate::machine::expected;
use crate::value::{Record, Value};
use crate::vector::Type;

/// InfluxDB's error code for an invalid script.
const INVALID: u64 = 3;

pub(super) const CONSTANTS: &[Function] = constants! {
    /// A record without members, as a default for any record.
    "experimental/record.any" => Value::Record(Record::new([].into(), Vec::new()));
};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// Tells whether a value is a `string`, `bytes`, `int`, `uint`, `float`, `bool`, `time`, `duration` or `regexp`. A null is none.
    "types.isType"(v: Any, r#type: Text) => Ok(is_type(v, r#type).into());
    /// Tells whether a value is an int, a uint or a float.
    "types.isNumeric"(v: Any) => Ok(v.column_type().is_some_and(Type::is_number).into());
    /// Wraps a value of any type. Its members and elements are dynamic too, and conversions such as `int` unwrap it.
    "experimental/dynamic.dynamic"(v: Any) => Ok(v.to_dynamic());
    /// The elements of a dynamic array, each of them dynamic.
    v: Dynamic |> "experimental/dynamic.asArray"() => match v {
        Value::Array(array) => call.new_array(array.iter().map(|element| Ok(element.to_dynamic()))),
        other => Err(expected("an array in the dynamic value", other)),
    };
    /// Like `types.isType`, also for `array`, `object`, `dictionary` and `function`.
    "experimental/dynamic.isType"(v: Nullable<Dynamic>, r#type: Text) => Ok(v.is_some_and(|v| is_type(v, r#type)).into());
    /// Fails with a message.
    "die"(msg: Text) => Err(Error::script(msg));
    /// A null of a type of `types.isType`.
    "internal/debug.null"(r#type: Option<Text>) => r#type.map_or(Ok(Value::Null), null);
};

pub(super) const CATCH: &[Function] = declare! {
    Tables, call;
    /// Calls `fn: () => …`, and returns its `value`, or the `code` and `msg` of its error. A limit still ends the script.
    "experimental.catch"(r#fn: Any) => {
        let members = match call.invoke(r#fn, &mut [], None) {
            Ok(value) => vec![("value", value)],
            Err(error) if error.kind() == ErrorKind::Script => {
                vec![("code", Value::UInt(INVALID)), ("msg", call.new_string(error.to_string())?)]
            }
            Err(error) => return Err(error),
        };
        Ok(Value::Record(Record::from_pairs(members)))
    };
};

fn is_type(value: &Value, name: &str) -> bool {
    match value {
        Value::Null | Value::TypedNull(_) => false,
        Value::Regex(_) => name == "regexp",
        Value::Record(_) => name == "object",
        other => name == other.type_name(),
    }
}

fn null(name: &str) -> Result<Value> {
    let in_columns = [
        Type::String,
        Type::Int,
        Type::UInt,
        Type::Float,
        Type::Bool,
        Type::Time,
    ];
    let mut kinds = in_columns.map(|kind| (kind.name(), Some(kind))).to_vec();
    kinds.extend([("bytes", None), ("duration", None), ("regexp", None)]);
    Ok(choice("type", name, &kinds)?.map_or(Value::Null, Value::TypedNull))
}
