//! The table of all functions and constants. The manual's list and the console's completion are made from it.

pub(crate) mod aggregate_window;
mod aggregates;
mod call;
pub(crate) mod columns;
mod convert;
mod date;
mod dict;
mod find;
pub(crate) mod group;
mod join;
pub(crate) mod listings;
pub(crate) mod map;
mod math;
pub(crate) mod pivot;
pub(crate) mod reducers;
mod regexp;
pub(crate) mod rows;
#[cfg(test)]
mod scalar_tests;
mod schema;
mod sequences;
pub(crate) mod sources;
mod states;
mod strings;
mod timezone;
pub(crate) mod to;
pub(crate) mod window;

use std::fmt::Write;
use std::sync::LazyLock;

use foldhash::HashMap;

use crate::error::Result;
use crate::time::Duration;
use crate::value::{Array, Callable, Value};

pub(crate) use call::Call;

const PACKAGES: &[&[Function]] = &[
    sources::FUNCTIONS,
    rows::FUNCTIONS,
    columns::FUNCTIONS,
    group::FUNCTIONS,
    window::FUNCTIONS,
    aggregates::FUNCTIONS,
    sequences::FUNCTIONS,
    states::FUNCTIONS,
    listings::FUNCTIONS,
    pivot::FUNCTIONS,
    join::FUNCTIONS,
    find::FUNCTIONS,
    to::FUNCTIONS,
    convert::FUNCTIONS,
    schema::SCHEMA,
    schema::V1,
    date::FUNCTIONS,
    timezone::FUNCTIONS,
    strings::FUNCTIONS,
    regexp::FUNCTIONS,
    dict::FUNCTIONS,
    math::FUNCTIONS,
];

/// The first parts of the paths in InfluxDB's library. A script may import any of its packages; it only fails if it uses
/// a function that is not in the table.
const STANDARD_PACKAGES: &str = "array bitwise contrib csv date dict experimental generate http influxdata internal \
    interpolate join json kafka math pagerduty planner profiler pushbullet regexp runtime sampledata slack socket sql \
    strings system testing timezone types universe";

/// All functions and constants.
pub fn functions() -> impl Iterator<Item = &'static Function> {
    PACKAGES.iter().copied().flatten()
}

/// Finds a member of a package. What needs no import is in `universe`.
pub(crate) fn find(path: &str, member: &str) -> Option<&'static Function> {
    static BY_PATH: LazyLock<HashMap<&str, HashMap<&str, &Function>>> = LazyLock::new(|| {
        let mut packages: HashMap<_, HashMap<_, _>> = HashMap::default();
        for function in functions() {
            let member = function.name.rsplit('.').next().unwrap_or_default();
            packages
                .entry(function.import_path().unwrap_or("universe"))
                .or_default()
                .insert(member, function);
        }
        packages
    });
    let path = match (path, member) {
        ("influxdata/influxdb", "from" | "to" | "buckets") => "universe",
        ("experimental/array", "from") => "array",
        _ => path,
    };
    BY_PATH.get(path)?.get(member).copied()
}

pub(crate) fn is_standard_package(path: &str) -> bool {
    STANDARD_PACKAGES
        .split(' ')
        .any(|known| path.split('/').next() == Some(known))
}

/// The path of the package with this name.
pub(crate) fn import_path(name: &str) -> Option<&'static str> {
    functions()
        .filter_map(Function::import_path)
        .find(|path| path.rsplit('/').next() == Some(name))
}

/// A function or a constant that scripts can use.
#[derive(Debug)]
pub struct Function {
    /// With the name of its package, if it needs an import: `mean`, `schema.tagValues`.
    pub name: &'static str,
    pub parameters: &'static [Parameter],
    /// One sentence.
    pub summary: &'static str,
    pub(crate) body: Body,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Body {
    /// Computes a value from values. It may be called for rows whose result is not used.
    Scalar(fn(&Call<'_>) -> Result<Value>),
    /// Takes or returns a stream.
    Tables(fn(&Call<'_>) -> Result<Value>),
    Constant(fn() -> Value),
}

impl Function {
    const fn scalar(
        name: &'static str,
        parameters: &'static [Parameter],
        summary: &'static str,
        body: fn(&Call<'_>) -> Result<Value>,
    ) -> Self {
        Self {
            name,
            parameters,
            summary,
            body: Body::Scalar(body),
        }
    }

    const fn tables(
        name: &'static str,
        parameters: &'static [Parameter],
        summary: &'static str,
        body: fn(&Call<'_>) -> Result<Value>,
    ) -> Self {
        Self {
            name,
            parameters,
            summary,
            body: Body::Tables(body),
        }
    }

    const fn constant(name: &'static str, summary: &'static str, value: fn() -> Value) -> Self {
        Self {
            name,
            parameters: &[],
            summary,
            body: Body::Constant(value),
        }
    }

    /// What a script must import, if anything.
    #[must_use]
    pub fn import_path(&self) -> Option<&'static str> {
        Some(match self.name.split_once('.')?.0 {
            "schema" => "influxdata/influxdb/schema",
            "v1" => "influxdata/influxdb/v1",
            "aggregate" => "experimental/aggregate",
            package => package,
        })
    }

    #[must_use]
    pub fn is_constant(&self) -> bool {
        matches!(self.body, Body::Constant(_))
    }

    /// Such as `limit(<-tables, n, offset: 0)`. An optional parameter without a fixed default ends in `?`.
    #[must_use]
    pub fn signature(&self) -> String {
        if self.is_constant() {
            return self.name.to_string();
        }
        let parameters: Vec<_> = self.parameters.iter().map(Parameter::signature).collect();
        format!("{}({})", self.name, parameters.join(", "))
    }

    pub(crate) fn value(&'static self) -> Value {
        match self.body {
            Body::Constant(value) => value(),
            _ => Value::Function(Callable::Builtin(self)),
        }
    }

    pub(crate) fn writes(&self) -> bool {
        to::FUNCTIONS
            .iter()
            .any(|function| function.name == self.name)
    }

    /// The place of a parameter, or the message for an unknown one.
    pub(crate) fn position(&self, name: &str) -> Result<usize, String> {
        self.parameters.iter().position(|parameter| parameter.name == name).ok_or_else(|| {
            if matches!(name, "host" | "token") && self.parameters.iter().any(|parameter| parameter.name == "org") {
                format!("the parameter {name} of {} is not supported: a script cannot reach other servers", self.name)
            } else {
                format!("there is no parameter {name} in {}", self.signature())
            }
        })
    }
}

#[derive(Debug)]
pub struct Parameter {
    pub name: &'static str,
    passing: Passing,
}

#[derive(Debug)]
enum Passing {
    Required,
    Piped,
    Optional(Literal),
}

/// The default of a parameter.
#[derive(Debug, Clone, Copy)]
enum Literal {
    /// The function decides what it means that the argument is not given.
    Absent,
    Bool(bool),
    Int(i64),
    Float(f64),
    String(&'static str),
    /// In nanoseconds.
    Duration(i64),
    Strings(&'static [&'static str]),
}

const fn required(name: &'static str) -> Parameter {
    Parameter {
        name,
        passing: Passing::Required,
    }
}

const fn piped(name: &'static str) -> Parameter {
    Parameter {
        name,
        passing: Passing::Piped,
    }
}

const fn optional(name: &'static str, default: Literal) -> Parameter {
    Parameter {
        name,
        passing: Passing::Optional(default),
    }
}

/// An optional parameter without a default.
const fn maybe(name: &'static str) -> Parameter {
    optional(name, Literal::Absent)
}

const TABLES: Parameter = piped("tables");
const COLUMN: Parameter = optional("column", Literal::String("_value"));
const COLUMNS: Parameter = optional("columns", Literal::Strings(&["_value"]));
const TIME_COLUMN: Parameter = optional("timeColumn", Literal::String("_time"));
const UNIT: Parameter = optional("unit", Literal::Duration(crate::time::SECOND_NS));

impl Parameter {
    #[must_use]
    pub fn is_piped(&self) -> bool {
        matches!(self.passing, Passing::Piped)
    }

    /// Returns true if a call that does not name this parameter lacks it.
    pub(crate) fn is_lacking(&self, call_is_piped: bool) -> bool {
        match self.passing {
            Passing::Required => true,
            Passing::Piped => !call_is_piped,
            Passing::Optional(_) => false,
        }
    }

    pub(crate) fn default(&self) -> Option<Value> {
        let Passing::Optional(default) = self.passing else {
            return None;
        };
        Some(match default {
            Literal::Absent => return None,
            Literal::Bool(value) => value.into(),
            Literal::Int(number) => number.into(),
            Literal::Float(number) => number.into(),
            Literal::String(text) => text.into(),
            Literal::Duration(nanoseconds) => Value::Duration(Duration::from_ns(nanoseconds)),
            Literal::Strings(texts) => {
                Value::Array(Array::new(texts.iter().map(|&text| text.into()).collect()))
            }
        })
    }

    fn signature(&self) -> String {
        let mut text = format!("{}{}", if self.is_piped() { "<-" } else { "" }, self.name);
        // Writing to a string cannot fail.
        let _ = match self.passing {
            Passing::Required | Passing::Piped => Ok(()),
            Passing::Optional(Literal::Absent) => write!(text, "?"),
            Passing::Optional(Literal::Bool(value)) => write!(text, ": {value}"),
            Passing::Optional(Literal::Int(number)) => write!(text, ": {number}"),
            Passing::Optional(Literal::Float(number)) => write!(text, ": {number:?}"),
            Passing::Optional(Literal::String(default)) => write!(text, ": {default:?}"),
            Passing::Optional(Literal::Duration(0)) => write!(text, ": 0s"),
            Passing::Optional(Literal::Duration(nanoseconds)) => {
                write!(text, ": {}", Duration::from_ns(nanoseconds))
            }
            Passing::Optional(Literal::Strings(texts)) => write!(text, ": {texts:?}"),
        };
        text
    }
}
