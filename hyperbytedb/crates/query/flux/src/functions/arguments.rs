//! The parameter types of `declare!`. Each checks an argument and converts it to what the function's body works with.
//!
//! Many are markers that are never constructed. A parameter of type [`Count`], for example, rejects a negative int, and
//! the body gets a `usize`. Checks of a single argument belong here, so that all functions give the same messages.

use std::marker::PhantomData;
use std::sync::Arc;

use super::Call;
use crate::error::{Error, Result};
use crate::machine::check_parameters;
use crate::pattern::Pattern;
use crate::stream::Stream;
use crate::time::{Duration, Location, SECOND_NS};
use crate::value::{Array, Callable, Closure, Dictionary, Name, Record, Value};

/// The columns that one argument may name. Operations search such lists for every table.
const MAX_COLUMN_NAMES: usize = 4096;

/// A type that a parameter of a native function can be declared with.
pub(crate) trait Argument {
    /// What the body of the function gets.
    type Read<'a>;

    /// Whether a call may leave the argument out although it has no default.
    const IS_OPTIONAL: bool = false;

    /// Checks and converts an argument. `name` is the parameter's name, for errors.
    fn read<'a>(value: &'a Value, name: &str, call: &Call<'a>) -> Result<Self::Read<'a>>;

    /// The value if the argument is left out.
    fn absent<'a>(name: &str, _: &Call<'a>) -> Result<Self::Read<'a>> {
        Err(Error::script(format!("the argument {name} is missing")))
    }
}

pub(super) fn wrong_type(name: &str, wanted: &str, found: &Value) -> Error {
    Error::script(format!(
        "the argument {name} must be {wanted}, but is of type {}",
        found.type_name()
    ))
}

/// Implements [`Argument`] for the types that are one variant of a value.
macro_rules! variants {
    ($($type:ty as $read:ty, $wanted:literal, $pattern:pat => $value:expr;)*) => {$(
        impl Argument for $type {
            type Read<'a> = $read;

            fn read<'a>(value: &'a Value, name: &str, _: &Call<'a>) -> Result<$read> {
                match value {
                    $pattern => Ok($value),
                    other => Err(wrong_type(name, $wanted, other)),
                }
            }
        }
    )*};
}

/// Defines types whose arguments need more than a look at their variant.
macro_rules! checked {
    ($($(#[$doc:meta])* $type:ident as $read:ty = |$value:ident, $name:ident, $call:ident| $body:expr;)*) => {$(
        $(#[$doc])*
        pub(crate) struct $type;

        impl Argument for $type {
            type Read<'a> = $read;

            #[allow(unused_variables)]
            fn read<'a>($value: &'a Value, $name: &str, $call: &Call<'a>) -> Result<$read> {
                $body
            }
        }
    )*};
}

/// A string that the function does not keep.
pub(crate) struct Text;
pub(crate) struct Bytes;
pub(crate) struct Regex;
/// The value inside a dynamic one.
pub(crate) struct Dynamic;

variants! {
    Text as &'a str, "a string", Value::String(text) => text;
    Name as Name, "a string", Value::String(text) => text.clone();
    Bytes as &'a [u8], "bytes", Value::Bytes(bytes) => bytes;
    i64 as i64, "an int", Value::Int(number) => *number;
    u64 as u64, "a uint", Value::UInt(number) => *number;
    f64 as f64, "a float", Value::Float(number) => *number;
    bool as bool, "a bool", Value::Bool(value) => *value;
    Duration as Duration, "a duration", Value::Duration(duration) => *duration;
    Array as &'a Array, "an array", Value::Array(array) => array;
    Record as &'a Record, "a record", Value::Record(record) => record;
    Dictionary as &'a Dictionary, "a dictionary", Value::Dictionary(dictionary) => dictionary;
    Regex as &'a Arc<Pattern>, "a regular expression", Value::Regex(pattern) => pattern;
    Dynamic as &'a Value, "dynamic", Value::Dynamic(inner) => inner;
    Stream as Stream, "a stream of tables", Value::Stream(stream) => stream.clone();
}

checked! {
    Any as &'a Value = |value, name, call| Ok(value);
    /// An int that is not negative.
    Count as usize = |value, name, call| {
        usize::try_from(i64::read(value, name, call)?)
            .map_err(|_| Error::script(format!("the argument {name} must not be negative")))
    };
    /// An int above 0.
    PositiveCount as usize = |value, name, call| {
        let number = usize::try_from(i64::read(value, name, call)?).ok().filter(|&number| number > 0);
        number.ok_or_else(|| Error::script(format!("the argument {name} must be greater than 0")))
    };
    /// An int, of which a negative one means no limit.
    MaxCount as usize = |value, name, call| Ok(usize::try_from(i64::read(value, name, call)?).unwrap_or(usize::MAX));
    /// A duration above 0, in nanoseconds.
    PositiveDuration as i64 = |value, name, call| {
        let length = Some(Duration::read(value, name, call)?.approximate_ns()).filter(|&length| length > 0);
        length.ok_or_else(|| Error::script(format!("the argument {name} must be longer than 0s")))
    };
    /// A time, or a duration from now.
    Time as i64 = |value, name, call| match value {
        Value::Time(time) => Ok(*time),
        Value::Duration(duration) => Location::default().add(call.now(), *duration),
        other => Err(wrong_type(name, "a time or a duration", other)),
    };
    /// An end of a range: also seconds since 1970. A month before now has its mean length here.
    Bound as i64 = |value, name, call| match value {
        Value::Time(time) => Ok(*time),
        Value::Duration(duration) => Ok(call.now().saturating_add(duration.approximate_ns())),
        Value::Int(seconds) => seconds.checked_mul(SECOND_NS).ok_or_else(|| {
            Error::script(format!(
                "the argument {name} counts seconds and is too large; for nanoseconds use time(v: …)"
            ))
        }),
        other => Err(wrong_type(name, "a time, a duration or an int", other)),
    };
    /// Names of columns, without repetitions.
    ColumnNames as Vec<Name> = |value, name, call| {
        let mut names = List::<Name>::read(value, name, call)?;
        if names.len() > MAX_COLUMN_NAMES {
            return Err(Error::limit(format!("the argument {name} names more than {MAX_COLUMN_NAMES} columns")));
        }
        call.charge_steps(names.len())?;
        let mut seen = foldhash::HashSet::default();
        names.retain(|name| seen.insert(name.clone()));
        Ok(names)
    };
    RowFn as Arc<Closure> = |value, name, call| closure(value, name, &["r"]);
    KeyFn as Arc<Closure> = |value, name, call| closure(value, name, &["key"]);
    ColumnFn as Arc<Closure> = |value, name, call| closure(value, name, &["column"]);
    FoldFn as Arc<Closure> = |value, name, call| closure(value, name, &["r", "accumulator"]);
    PairFn as Arc<Closure> = |value, name, call| closure(value, name, &["l", "r"]);
    SidesFn as Arc<Closure> = |value, name, call| closure(value, name, &["left", "right"]);
}

/// A function of the script that takes exactly these arguments.
fn closure(value: &Value, name: &str, parameters: &[&str]) -> Result<Arc<Closure>> {
    match value {
        Value::Function(Callable::Script(closure)) => {
            check_parameters(&closure.lambda, parameters).map(|()| closure.clone())
        }
        other => Err(wrong_type(
            name,
            &format!("a function of the form ({}) => …", parameters.join(", ")),
            other,
        )),
    }
}

/// An array whose elements all have one type.
pub(crate) struct List<T>(PhantomData<T>);

impl<T: Argument> Argument for List<T> {
    type Read<'a> = Vec<T::Read<'a>>;

    fn read<'a>(value: &'a Value, name: &str, call: &Call<'a>) -> Result<Self::Read<'a>> {
        let elements = Array::read(value, name, call)?;
        let name = format!("{name} has an element that");
        call.charge_steps(elements.len() / 4)?;
        elements
            .iter()
            .map(|element| T::read(element, &name, call))
            .collect()
    }
}

/// An argument that must be given, but may be null.
pub(crate) struct Nullable<T>(PhantomData<T>);

impl<T: Argument> Argument for Nullable<T> {
    type Read<'a> = Option<T::Read<'a>>;

    fn read<'a>(value: &'a Value, name: &str, call: &Call<'a>) -> Result<Self::Read<'a>> {
        (!value.is_null())
            .then(|| T::read(value, name, call))
            .transpose()
    }
}

impl<T: Argument> Argument for Option<T> {
    type Read<'a> = Option<T::Read<'a>>;

    const IS_OPTIONAL: bool = true;

    fn read<'a>(value: &'a Value, name: &str, call: &Call<'a>) -> Result<Self::Read<'a>> {
        T::read(value, name, call).map(Some)
    }

    fn absent<'a>(_: &str, _: &Call<'a>) -> Result<Self::Read<'a>> {
        Ok(None)
    }
}

/// It defaults to the option `location`.
impl Argument for Location {
    type Read<'a> = Self;

    const IS_OPTIONAL: bool = true;

    fn read<'a>(value: &'a Value, _: &str, _: &Call<'a>) -> Result<Self> {
        Self::from_value(value)
    }

    fn absent<'a>(_: &str, call: &Call<'a>) -> Result<Self::Read<'a>> {
        Ok(call.location())
    }
}

/// Looks up a string argument among its allowed values. The error lists them.
pub(super) fn choice<T: Copy>(name: &str, given: &str, choices: &[(&str, T)]) -> Result<T> {
    let chosen = choices.iter().find(|(choice, _)| *choice == given);
    chosen.map(|(_, meaning)| *meaning).ok_or_else(|| {
        let names: Vec<_> = choices.iter().map(|(choice, _)| choice).collect();
        Error::script(format!("the argument {name} must be one of {names:?}"))
    })
}
