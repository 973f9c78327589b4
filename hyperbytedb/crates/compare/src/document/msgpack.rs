//! MessagePack responses. Unlike JSON, they distinguish integral floats from integers.

use rmpv::Value as Packed;
use rmpv::decode::read_value_with_max_depth;
use serde_json::{Map, Number, Value};

/// Enough for lists nested in cells; the library counts each level twice.
const DEPTH_MAX: usize = 64;
/// The extension type of times.
const TIME: i8 = 5;

pub fn read(mut body: &[u8]) -> Option<Vec<Value>> {
    let mut parts = Vec::new();
    while !body.is_empty() {
        let part = read_value_with_max_depth(&mut body, DEPTH_MAX).ok()?;
        parts.push(value(part)?);
    }
    Some(parts)
}

fn value(packed: Packed) -> Option<Value> {
    Some(match packed {
        Packed::Nil => Value::Null,
        Packed::Boolean(flag) => flag.into(),
        Packed::Integer(number) => match number.as_i64() {
            Some(number) => number.into(),
            None => number.as_u64()?.into(),
        },
        Packed::F32(number) => Number::from_f64(number.into()).map_or(Value::Null, Value::Number),
        Packed::F64(number) => Number::from_f64(number).map_or(Value::Null, Value::Number),
        Packed::String(text) => String::from_utf8_lossy(text.as_bytes()).into(),
        Packed::Binary(bytes) => String::from_utf8_lossy(&bytes).into(),
        Packed::Array(items) => Value::Array(items.into_iter().map(value).collect::<Option<_>>()?),
        Packed::Map(pairs) => {
            let mut map = Map::with_capacity(pairs.len());
            for (key, item) in pairs {
                map.insert(key.as_str()?.to_string(), value(item)?);
            }
            Value::Object(map)
        }
        Packed::Ext(TIME, bytes) => time(&bytes)?.into(),
        Packed::Ext(kind, bytes) => format!("type {kind}: {bytes:?}").into(),
    })
}

/// Seconds and nanoseconds, big endian, as nanoseconds.
fn time(bytes: &[u8]) -> Option<i64> {
    let (seconds, nanoseconds) = bytes.split_first_chunk::<8>()?;
    let nanoseconds = i32::from_be_bytes(nanoseconds.try_into().ok()?);
    let seconds = i64::from_be_bytes(*seconds).checked_mul(1_000_000_000)?;
    seconds.checked_add(nanoseconds.into())
}
