//! The package `dict`. A dictionary never changes: `insert` and `remove` return another one.

use super::arguments::Any;
use super::declare::declare;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::value::{Array, Dictionary, Value};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// A dictionary of records with `key` and `value`.
    "dict.fromList"(pairs: Array) => from_list(call, pairs);
    /// The value of a key, or else `default`.
    "dict.get"(dict: Dictionary, key: Any, default: Any) => Ok(dict.get(key)?.unwrap_or(default).clone());
    /// A copy in which a key has this value.
    "dict.insert"(dict: Dictionary, key: Any, value: Any) => build(call, [dict.entries(), &[(key.clone(), value.clone())]].concat());
    /// A copy without a key.
    "dict.remove"(dict: Dictionary, key: Any) => remove(call, dict, key);
};

fn from_list(call: &Call<'_>, pairs: &[Value]) -> Result<Value> {
    let entry = |pair: &Value| match pair {
        Value::Record(record) => record.get("key").cloned().zip(record.get("value").cloned()),
        _ => None,
    };
    let entries: Option<_> = pairs.iter().map(entry).collect();
    build(
        call,
        entries.ok_or_else(|| Error::script("pairs must be records with key and value"))?,
    )
}

fn remove(call: &Call<'_>, dictionary: &Dictionary, key: &Value) -> Result<Value> {
    let removed = dictionary.get(key)?;
    let kept = dictionary
        .entries()
        .iter()
        .filter(|(_, value)| removed.is_none_or(|removed| !std::ptr::eq(value, removed)));
    build(call, kept.cloned().collect())
}

fn build(call: &Call<'_>, entries: Vec<(Value, Value)>) -> Result<Value> {
    call.charge_steps(entries.len())?;
    call.reserve(size_of_val(entries.as_slice()))?;
    Dictionary::new(entries).map(Value::Dictionary)
}
