//! Functions of arrays and records: `contains`, `length`, the package `array`, and access to members by name.

use super::arguments::{Any, Text, wrong_type};
use super::declare::declare;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::machine::{equal, expected};
use crate::value::{Array, Record, Value};

/// A longer set is hashed, since it is usually searched once for each table or row.
const MAX_UNHASHED_SET: usize = 8;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// Tells whether an array has a value.
    "contains"(value: Any, set: Array) => contains(call, value, set);
    /// The number of elements of an array or a dictionary.
    arr: Any |> "length"() => match arr {
        Value::Array(array) => Ok(Value::Int(array.len() as i64)),
        Value::Dictionary(dictionary) => Ok(Value::Int(dictionary.entries().len() as i64)),
        other => Err(wrong_type("arr", "an array", other)),
    };
    /// The elements of both arrays.
    arr: Array |> "array.concat"(v: Array) => call.new_array(arr.iter().chain(v.iter()).cloned().map(Ok));
    /// The names of a record's members.
    "experimental.objectKeys"(o: Record) => call.new_array(o.names().iter().map(|name| Ok(Value::String(name.clone()))));
    /// The member of a record with this name, or else `default`.
    "experimental/record.get"(r: Record, key: Text, default: Any) => {
        call.charge_steps(r.values().len() / 32)?;
        Ok(r.get(key).unwrap_or(default).clone())
    };
};

/// These call a function of the script, so they cannot be declared as `Scalar`.
pub(super) const HIGHER_ORDER_FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// The results of `fn: (x) => …` for all elements.
    arr: Array |> "array.map"(r#fn: Any) =>
        call.new_array(arr.iter().map(|element| call.invoke(r#fn, &mut [("x", element.clone())], None)));
    /// The elements for which `fn: (x) => …` is true.
    arr: Array |> "array.filter"(r#fn: Any) => call.new_array(arr.iter().filter_map(|element| {
        match call.invoke(r#fn, &mut [("x", element.clone())], None) {
            Ok(Value::Bool(true)) => Some(Ok(element.clone())),
            Ok(Value::Bool(false) | Value::Null | Value::TypedNull(_)) => None,
            other => Some(other.and_then(|other| Err(expected("fn to return a bool", &other)))),
        }
    }));
};

/// A null is in no set. An element of another type is an error, unless an equal one precedes it.
fn contains(call: &Call<'_>, value: &Value, set: &Array) -> Result<Value> {
    if set.len() > MAX_UNHASHED_SET {
        call.charge_steps(if set.is_unhashed() { set.len() } else { 1 })?;
        if let Some(is_member) = set.contains_hashed(value) {
            return Ok(is_member.into());
        }
    }
    if value.is_null() {
        return Ok(false.into());
    }
    call.charge_steps(set.len() / 4)?;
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
