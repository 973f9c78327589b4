//! The package `dict`. A dictionary never changes: `insert` and `remove` return another one.

use super::{Call, Function, required};
use crate::error::{Error, Result};
use crate::value::{Dictionary, Value};

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    Function::scalar("dict.fromList", &[required("pairs")], "A dictionary of records with `key` and `value`.",
        from_list),
    Function::scalar("dict.get", &[required("dict"), required("key"), required("default")],
        "The value of a key, or else `default`.", get),
    Function::scalar("dict.insert", &[required("dict"), required("key"), required("value")],
        "A copy in which a key has this value.", insert),
    Function::scalar("dict.remove", &[required("dict"), required("key")], "A copy without a key.", remove),
];

fn from_list(call: &Call<'_>) -> Result<Value> {
    let entry = |pair: &Value| match pair {
        Value::Record(record) => record.get("key").cloned().zip(record.get("value").cloned()),
        _ => None,
    };
    let entries: Option<_> = call.array("pairs")?.iter().map(entry).collect();
    build(
        call,
        entries.ok_or_else(|| Error::script("pairs must be records with key and value"))?,
    )
}

fn get(call: &Call<'_>) -> Result<Value> {
    let found = call.dictionary("dict")?.get(call.value("key")?)?;
    Ok(found.unwrap_or(call.value("default")?).clone())
}

fn insert(call: &Call<'_>) -> Result<Value> {
    let mut entries = call.dictionary("dict")?.entries().to_vec();
    entries.push((call.value("key")?.clone(), call.value("value")?.clone()));
    build(call, entries)
}

fn remove(call: &Call<'_>) -> Result<Value> {
    let dictionary = call.dictionary("dict")?;
    let removed = dictionary.get(call.value("key")?)?;
    let kept = dictionary
        .entries()
        .iter()
        .filter(|(_, value)| removed.is_none_or(|removed| !std::ptr::eq(value, removed)));
    build(call, kept.cloned().collect())
}

fn build(call: &Call<'_>, entries: Vec<(Value, Value)>) -> Result<Value> {
    call.work(entries.len())?;
    call.reserve(size_of_val(entries.as_slice()))?;
    Dictionary::new(entries).map(Value::Dictionary)
}
