//! What the body of a function sees: its arguments, the options and the limits.

use std::sync::Arc;

use flux_syntax::Span;

use super::Function;
use crate::error::{Error, Result};
use crate::machine::{Machine, check_parameters};
use crate::pattern::Pattern;
use crate::stream::{Operation, Stream};
use crate::time::{Duration, Location};
use crate::value::{Callable, Closure, Dictionary, Name, Record, Value, depth_above};

/// What one operation costs, which bounds the size of the graph.
const OPERATION_STEPS: usize = 100;
/// The columns that one argument may name. Operations search such lists for every table.
const MAX_COLUMN_NAMES: usize = 4096;

pub(crate) struct Call<'a> {
    pub function: &'static Function,
    /// One for each parameter, with the defaults filled in.
    pub arguments: &'a [Option<Value>],
    pub machine: &'a Machine<'a>,
    pub span: Span,
}

/// Defines a method that returns an argument of one type.
macro_rules! typed {
    ($($method:ident -> $result:ty, $wanted:literal, $pattern:pat => $value:expr;)*) => {$(
        pub fn $method(&self, name: &str) -> Result<$result> {
            match self.value(name)? {
                $pattern => Ok($value),
                other => Err(wrong_type(name, $wanted, other)),
            }
        }
    )*};
}

pub(super) fn wrong_type(name: &str, wanted: &str, found: &Value) -> Error {
    Error::script(format!(
        "the argument {name} must be {wanted}, but is of type {}",
        found.type_name()
    ))
}

impl<'a> Call<'a> {
    pub fn given(&self, name: &str) -> Option<&'a Value> {
        let place = self
            .function
            .parameters
            .iter()
            .position(|parameter| parameter.name == name)?;
        self.arguments[place].as_ref()
    }

    pub fn value(&self, name: &str) -> Result<&'a Value> {
        self.given(name)
            .ok_or_else(|| Error::script(format!("the argument {name} is missing")))
    }

    typed! {
        string -> &'a str, "a string", Value::String(text) => text;
        name -> Name, "a string", Value::String(text) => text.clone();
        int -> i64, "an int", Value::Int(number) => *number;
        float -> f64, "a float", Value::Float(number) => *number;
        bool -> bool, "a bool", Value::Bool(value) => *value;
        duration -> Duration, "a duration", Value::Duration(duration) => *duration;
        array -> &'a [Value], "an array", Value::Array(array) => array;
        record -> &'a Record, "a record", Value::Record(record) => record;
        dictionary -> &'a Dictionary, "a dictionary", Value::Dictionary(dictionary) => dictionary;
        regex -> &'a Arc<Pattern>, "a regular expression", Value::Regex(pattern) => pattern;
        stream -> Stream, "a stream of tables", Value::Stream(stream) => stream.clone();
    }

    /// Reads an argument with `read` if it is given.
    pub fn optional<T>(
        &self,
        name: &str,
        read: impl FnOnce(&Self, &str) -> Result<T>,
    ) -> Result<Option<T>> {
        self.given(name).map(|_| read(self, name)).transpose()
    }

    pub fn strings(&self, name: &str) -> Result<Vec<Arc<str>>> {
        let elements = self.array(name)?;
        self.work(elements.len() / 4)?;
        let strings = elements.iter().map(|element| match element {
            Value::String(text) => Ok(text.clone()),
            other => Err(wrong_type(name, "an array of strings; an element", other)),
        });
        strings.collect()
    }

    /// An array of names of columns, without repetitions.
    pub fn names(&self, name: &str) -> Result<Vec<Name>> {
        let mut names = self.strings(name)?;
        if names.len() > MAX_COLUMN_NAMES {
            return Err(Error::limit(format!(
                "the argument {name} names more than {MAX_COLUMN_NAMES} columns"
            )));
        }
        self.work(names.len())?;
        let mut seen = foldhash::HashSet::default();
        names.retain(|name| seen.insert(name.clone()));
        Ok(names)
    }

    /// An int that is not negative.
    pub fn count(&self, name: &str) -> Result<usize> {
        usize::try_from(self.int(name)?)
            .map_err(|_| Error::script(format!("the argument {name} must not be negative")))
    }

    /// An int above 0.
    pub fn positive(&self, name: &str) -> Result<usize> {
        let number = usize::try_from(self.int(name)?)
            .ok()
            .filter(|&number| number > 0);
        number.ok_or_else(|| Error::script(format!("the argument {name} must be greater than 0")))
    }

    /// A duration above 0, in nanoseconds.
    pub fn positive_ns(&self, name: &str) -> Result<i64> {
        let length = Some(self.duration(name)?.approximate_ns()).filter(|&length| length > 0);
        length.ok_or_else(|| Error::script(format!("the argument {name} must be longer than 0s")))
    }

    /// One of some strings, as its place among them.
    pub fn choice(&self, name: &str, choices: &[&str]) -> Result<usize> {
        let given = self.string(name)?;
        let place = choices.iter().position(|choice| *choice == given);
        place
            .ok_or_else(|| Error::script(format!("the argument {name} must be one of {choices:?}")))
    }

    /// A time, or a duration from now.
    pub fn time(&self, name: &str) -> Result<i64> {
        match self.value(name)? {
            Value::Time(time) => Ok(*time),
            Value::Duration(duration) => Location::default().add(self.now(), *duration),
            other => Err(wrong_type(name, "a time or a duration", other)),
        }
    }

    /// A function of the script that takes exactly these arguments.
    pub fn closure(&self, name: &str, parameters: &[&str]) -> Result<Arc<Closure>> {
        match self.value(name)? {
            Value::Function(Callable::Script(closure)) => {
                check_parameters(&closure.lambda, parameters)?;
                Ok(closure.clone())
            }
            other => Err(wrong_type(
                name,
                &format!("a function of the form ({}) => …", parameters.join(", ")),
                other,
            )),
        }
    }

    /// The argument `location`, or else the option.
    pub fn location(&self) -> Result<Location> {
        self.given("location")
            .map_or(Ok(self.machine.settings().location), Location::from_value)
    }

    pub fn now(&self) -> i64 {
        self.machine.settings().now_ns
    }

    pub fn new_string(&self, text: String) -> Result<Value> {
        self.machine.reserve_string(text.len())?;
        Ok(Value::String(text.into()))
    }

    /// Counts the bytes of a value before it is built.
    pub fn reserve(&self, bytes: usize) -> Result<()> {
        self.machine.reserve(bytes)
    }

    pub fn work(&self, steps: usize) -> Result<()> {
        self.machine.work(steps)
    }

    pub fn compile_regex(&self, source: &str) -> Result<Arc<Pattern>> {
        self.machine.pattern(source)
    }

    /// Adds an operation to the graph.
    pub fn combine(&self, inputs: Vec<Stream>, operation: impl Operation) -> Result<Stream> {
        self.work(OPERATION_STEPS + inputs.len())?;
        // The operation may keep any of the arguments.
        let depth = inputs
            .iter()
            .map(|input| input.depth + 1)
            .fold(depth_above(self.arguments.iter().flatten()), usize::max);
        Ok(Stream::new(
            Arc::new(operation),
            inputs,
            (self.function.name, self.span),
            depth,
        ))
    }

    /// Adds an operation behind a stream.
    pub fn behind(&self, input: Stream, operation: impl Operation) -> Result<Stream> {
        self.combine(vec![input], operation)
    }

    /// Adds an operation behind the argument `tables`.
    pub fn then(&self, operation: impl Operation) -> Result<Value> {
        self.behind(self.stream("tables")?, operation)
            .map(Value::Stream)
    }
}
