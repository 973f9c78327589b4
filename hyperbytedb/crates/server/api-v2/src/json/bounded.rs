//! JSON of a free shape within a limit on its memory. As a tree, `{"a":0}` takes sixty times the size of its text.

use std::cell::Cell;
use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// What an element or a member takes, with its name and the spare room of its list.
const VALUE_BYTES: usize = 128;
/// What an array or an object allocates at least.
const CONTAINER_BYTES: usize = 256;

/// A value whose tree takes about `KIB` KiB at most. Texts do not count, since the size of the body limits them.
#[derive(Debug, Default)]
pub struct BoundedValue<const KIB: usize>(pub Value);

impl<'de, const KIB: usize> Deserialize<'de> for BoundedValue<KIB> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let builder = TreeBuilder {
            used_bytes: &Cell::new(0),
            limit_kib: KIB,
        };
        builder.deserialize(deserializer).map(Self)
    }
}

/// Builds a value, and fails as soon as the estimated size of the whole tree exceeds the limit.
#[derive(Clone, Copy)]
struct TreeBuilder<'a> {
    used_bytes: &'a Cell<usize>,
    limit_kib: usize,
}

impl TreeBuilder<'_> {
    fn reserve<E: Error>(self, bytes: usize) -> Result<(), E> {
        self.used_bytes.set(self.used_bytes.get() + bytes);
        if self.used_bytes.get() > self.limit_kib << 10 {
            return Err(E::custom(format_args!(
                "a member has so many parts that it would take more than {} KiB of memory",
                self.limit_kib
            )));
        }
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for TreeBuilder<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        self.reserve(VALUE_BYTES)?;
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for TreeBuilder<'_> {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any JSON value")
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Value, A::Error> {
        self.reserve(CONTAINER_BYTES)?;
        let mut array = Vec::new();
        while let Some(element) = elements.next_element_seed(self)? {
            array.push(element);
        }
        Ok(array.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        self.reserve(CONTAINER_BYTES)?;
        let mut object = Map::new();
        while let Some(name) = members.next_key()? {
            object.insert(name, members.next_value_seed(self)?);
        }
        Ok(object.into())
    }
}
