//! MessagePack responses. Unlike JSON, they distinguish integral floats from integers.

use rmpv::Value as MsgpackValue;
use rmpv::decode::read_value_with_max_depth;
use serde_json::{Map, Number, Value};

/// The maximum nesting depth, which is enough for lists inside cells. The library counts each level twice.
const MAX_DEPTH: usize = 64;
/// The extension type of times.
const TIME_EXTENSION: i8 = 5;

pub fn read(mut body: &[u8]) -> Option<Vec<Value>> {
    let mut chunks = Vec::new();
    while !body.is_empty() {
        let chunk = read_value_with_max_depth(&mut body, MAX_DEPTH).ok()?;
        chunks.push(to_json(chunk)?);
    }
    Some(chunks)
}

fn to_json(value: MsgpackValue) -> Option<Value> {
    Some(match value {
        MsgpackValue::Nil => Value::Null,
        MsgpackValue::Boolean(flag) => flag.into(),
        MsgpackValue::Integer(number) => match number.as_i64() {
            Some(number) => number.into(),
            None => number.as_u64()?.into(),
        },
        MsgpackValue::F32(number) => {
            Number::from_f64(number.into()).map_or(Value::Null, Value::Number)
        }
        MsgpackValue::F64(number) => Number::from_f64(number).map_or(Value::Null, Value::Number),
        MsgpackValue::String(text) => String::from_utf8_lossy(text.as_bytes()).into(),
        MsgpackValue::Binary(bytes) => String::from_utf8_lossy(&bytes).into(),
        MsgpackValue::Array(items) => {
            Value::Array(items.into_iter().map(to_json).collect::<Option<_>>()?)
        }
        MsgpackValue::Map(pairs) => {
            let mut map = Map::with_capacity(pairs.len());
            for (key, item) in pairs {
                map.insert(key.as_str()?.to_string(), to_json(item)?);
            }
            Value::Object(map)
        }
        MsgpackValue::Ext(TIME_EXTENSION, bytes) => parse_time(&bytes)?.into(),
        MsgpackValue::Ext(kind, bytes) => format!("type {kind}: {bytes:?}").into(),
    })
}

/// Converts big-endian seconds and nanoseconds to nanoseconds.
fn parse_time(bytes: &[u8]) -> Option<i64> {
    let (seconds, nanoseconds) = bytes.split_first_chunk::<8>()?;
    let nanoseconds = i32::from_be_bytes(nanoseconds.try_into().ok()?);
    let seconds = i64::from_be_bytes(*seconds).checked_mul(1_000_000_000)?;
    seconds.checked_add(nanoseconds.into())
}
