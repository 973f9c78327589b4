//! The registry of all functions, constants and options.
//!
//! Native functions are declared in the submodules, with the macro in `declare`. The others are written in Flux
//! (`library`). Name resolution, the manual's list of functions and the console's completions all read this registry.

pub(crate) mod aggregate_window;
mod aggregates;
pub(crate) mod alert;
mod arguments;
mod arrays;
mod bitwise;
mod call;
pub(crate) mod columns;
mod convert;
mod csv_from;
mod date;
mod declare;
mod dict;
mod diff;
mod display;
mod encodings;
mod find;
mod forecasts;
pub(crate) mod group;
mod histograms;
mod indicators;
mod join;
mod json;
mod library;
pub(crate) mod listings;
pub(crate) mod map;
mod math;
pub(crate) mod notifications;
pub(crate) mod pivot;
mod polyline;
pub(crate) mod rate;
pub(crate) mod reducers;
mod regexp;
pub(crate) mod rows;
#[cfg(test)]
mod scalar_tests;
pub(crate) mod sequences;
pub(crate) mod sources;
mod states;
mod strings;
mod timezone;
pub(crate) mod to;
mod types;
pub(crate) mod window;

use std::sync::LazyLock;

use flux_syntax::{Expr, ExprKind, Statement};
use foldhash::HashMap;

use self::arguments::Argument;
use crate::error::Result;
use crate::time::Duration;
use crate::value::{Array, Value};

pub(crate) use call::Call;
pub(crate) use library::Definition;

/// All lists of native functions and constants. A new list has no effect until it is added here.
const PACKAGES: &[&[Function]] = &[
    aggregates::FUNCTIONS,
    alert::FUNCTIONS,
    arrays::FUNCTIONS,
    arrays::HIGHER_ORDER_FUNCTIONS,
    bitwise::FUNCTIONS,
    columns::FUNCTIONS,
    convert::CONSTANTS,
    convert::FUNCTIONS,
    csv_from::FUNCTIONS,
    date::CONSTANTS,
    date::FUNCTIONS,
    dict::FUNCTIONS,
    diff::FUNCTIONS,
    display::FUNCTIONS,
    encodings::FUNCTIONS,
    encodings::TABLE_FUNCTIONS,
    find::FUNCTIONS,
    forecasts::FUNCTIONS,
    group::FUNCTIONS,
    histograms::BINS,
    histograms::FUNCTIONS,
    indicators::FUNCTIONS,
    join::FUNCTIONS,
    json::FUNCTIONS,
    json::TABLE_FUNCTIONS,
    listings::FUNCTIONS,
    math::CONSTANTS,
    math::FUNCTIONS,
    notifications::FUNCTIONS,
    pivot::FUNCTIONS,
    polyline::FUNCTIONS,
    regexp::FUNCTIONS,
    rows::FUNCTIONS,
    sequences::FUNCTIONS,
    sources::FUNCTIONS,
    states::FUNCTIONS,
    strings::FUNCTIONS,
    timezone::CONSTANTS,
    timezone::FUNCTIONS,
    to::FUNCTIONS,
    types::CATCH,
    types::CONSTANTS,
    types::FUNCTIONS,
    window::FUNCTIONS,
];

/// The path of the package that needs no import.
pub(crate) const UNIVERSE: &str = "universe";

/// The first parts of the paths in InfluxDB's library, and our own. A script may import any of their packages; it only
/// fails if it uses a member that is missing here.
const STANDARD_PACKAGES: &str = "array bitwise contrib csv date dict experimental generate http hyperbytedb influxdata \
    internal interpolate join json kafka math pagerduty planner profiler pushbullet regexp runtime sampledata slack \
    socket sql strings system testing timezone types universe";

fn natives() -> impl Iterator<Item = &'static Function> {
    PACKAGES.iter().copied().flatten()
}

/// Every function, constant and option that a script can name.
pub fn functions() -> impl Iterator<Item = &'static Function> {
    natives()
        .chain(library::functions())
        .filter(|function| !function.is_private())
}

/// Finds a member of a package, also a private one.
pub(crate) fn find(path: &str, member: &str) -> Option<&'static Function> {
    static BY_PATH: LazyLock<HashMap<&str, HashMap<&str, &Function>>> = LazyLock::new(|| {
        let mut packages: HashMap<_, HashMap<_, _>> = HashMap::default();
        for function in natives().chain(library::functions()) {
            let (path, member) = function.path_and_member();
            packages.entry(path).or_default().insert(member, function);
        }
        packages
    });
    BY_PATH.get(path)?.get(member).copied()
}

/// The shortest import path of a package with this name, to suggest a forgotten import.
pub(crate) fn import_path(name: &str) -> Option<&'static str> {
    functions()
        .filter_map(Function::import_path)
        .filter(|path| short_name(path) == name)
        .min_by_key(|path| path.len())
}

/// Returns true if the first part of `path` is one of [`STANDARD_PACKAGES`].
pub(crate) fn is_standard_package(path: &str) -> bool {
    STANDARD_PACKAGES
        .split(' ')
        .any(|package| path.split('/').next() == Some(package))
}

/// The last part of a path, or of a name that begins with one.
pub(crate) fn short_name(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

/// A function, a constant or an option.
#[derive(Debug)]
pub struct Function {
    /// With the path of its package, if it needs an import: `mean`, `experimental/json.parse`.
    pub name: &'static str,
    pub parameters: &'static [Parameter],
    /// One or two sentences for the manual, taken from the comment on the declaration.
    pub summary: &'static str,
    pub(crate) body: Body,
}

/// How a registry entry is implemented.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Body {
    /// Computes a value from values. It may be called for rows whose result is not used.
    Scalar(fn(&Call<'_>) -> Result<Value>),
    /// Takes or returns a stream, or calls a function. It never gets the values of several rows at once.
    Tables(fn(&Call<'_>) -> Result<Value>),
    Constant(fn() -> Value),
    /// Written in Flux.
    Defined(Definition),
}

impl Function {
    /// The path of the package and the name within it. The path is `universe` if no import is needed.
    #[must_use]
    pub fn path_and_member(&self) -> (&'static str, &'static str) {
        self.name.split_once('.').unwrap_or((UNIVERSE, self.name))
    }

    /// The path to import, or `None` if the function needs no import.
    #[must_use]
    pub fn import_path(&self) -> Option<&'static str> {
        self.name.split_once('.').map(|(path, _)| path)
    }

    /// As a script writes it after the import: `json.parse`.
    #[must_use]
    pub fn short_name(&self) -> &'static str {
        short_name(self.name)
    }

    /// The function of which this is an alias, or else this one.
    #[must_use]
    pub fn original(&self) -> &Self {
        let alias_target = match self.body {
            Body::Defined(definition) => definition.alias_target(),
            _ => None,
        };
        alias_target.map_or(self, Self::original)
    }

    /// Returns true if this is a value rather than a function.
    #[must_use]
    pub fn is_constant(&self) -> bool {
        match self.original().body {
            Body::Scalar(_) | Body::Tables(_) => false,
            Body::Constant(_) => true,
            Body::Defined(definition) => !matches!(definition.value.kind, ExprKind::Function(_)),
        }
    }

    /// Returns true if `option package.name = …` may set it.
    #[must_use]
    pub fn is_option(&self) -> bool {
        matches!(self.body, Body::Defined(definition) if definition.is_option)
    }

    /// Returns true if only the library may use it.
    pub(crate) fn is_private(&self) -> bool {
        self.path_and_member().1.starts_with('_')
    }

    /// Such as `limit(<-tables, n, offset: 0)`.
    #[must_use]
    pub fn signature(&self) -> String {
        if self.is_constant() {
            return self.short_name().to_string();
        }
        let parameters: Vec<_> = self
            .original()
            .parameters
            .iter()
            .map(Parameter::signature)
            .collect();
        format!("{}({})", self.short_name(), parameters.join(", "))
    }

    /// Returns true for the native functions that write to a bucket.
    pub(crate) fn writes(&self) -> bool {
        let is_to = to::FUNCTIONS
            .iter()
            .any(|function| function.name == self.name);
        is_to || self.name == alert::COMMIT
    }

    /// The index of a parameter, or the error message for an unknown one.
    pub(crate) fn position(&self, name: &str) -> Result<usize, String> {
        let index = self
            .parameters
            .iter()
            .position(|parameter| parameter.name == name);
        index.ok_or_else(|| unknown_parameter(name, self.short_name(), &self.signature()))
    }
}

fn unknown_parameter(name: &str, function: &str, signature: &str) -> String {
    match name {
        "host" | "token" | "url" | "file" => {
            format!(
                "the parameter {name} of {function} is not supported: a script cannot reach files or other servers"
            )
        }
        _ => format!("there is no parameter {name} in {signature}"),
    }
}

/// A parameter of a [`Function`].
#[derive(Debug)]
pub struct Parameter {
    pub name: &'static str,
    /// Whether it receives the input of `|>`.
    pub is_piped: bool,
    pub is_optional: bool,
    /// The default value, as a script would write it.
    pub(crate) default: Option<&'static str>,
}

impl Parameter {
    /// `default` has at most one element.
    const fn new<T: Argument>(
        name: &'static str,
        is_piped: bool,
        default: &[&'static str],
    ) -> Self {
        Self {
            // Some names are keywords of Rust.
            name: if let [b'r', b'#', ..] = name.as_bytes() {
                name.split_at(2).1
            } else {
                name
            },
            is_piped,
            is_optional: T::IS_OPTIONAL || !default.is_empty(),
            default: if let [text] = default {
                Some(text)
            } else {
                None
            },
        }
    }

    /// Returns true if a call must pass this parameter by name.
    pub(crate) fn is_required(&self, call_is_piped: bool) -> bool {
        !(self.is_optional || self.is_piped && call_is_piped)
    }

    /// The default of a native function's parameter.
    pub(crate) fn default_value(&self) -> Option<Value> {
        static DEFAULTS: LazyLock<HashMap<&str, Value>> = LazyLock::new(|| {
            let texts = natives()
                .flat_map(|function| function.parameters)
                .filter_map(|parameter| parameter.default);
            texts
                .filter_map(|text| Some((text, parse_literal(text)?)))
                .collect()
        });
        DEFAULTS.get(self.default?).cloned()
    }

    /// An optional parameter without a fixed default ends in `?`.
    pub(crate) fn signature(&self) -> String {
        match self.default {
            _ if self.is_piped => format!("<-{}", self.name),
            Some(default) => format!("{}: {default}", self.name),
            None if self.is_optional => format!("{}?", self.name),
            None => self.name.to_string(),
        }
    }
}

/// Evaluates a default value of `declare!`. `None` if it is not a literal or an array of literals.
fn parse_literal(text: &str) -> Option<Value> {
    fn value(expr: &Expr) -> Option<Value> {
        Some(match &expr.kind {
            ExprKind::Identifier(name) => Value::Bool(name.parse().ok()?),
            ExprKind::Int(number) => Value::Int(*number),
            ExprKind::Float(number) => Value::Float(*number),
            ExprKind::String(text) => Value::String(text.clone()),
            ExprKind::Duration(duration) => Value::Duration(Duration::from(*duration)),
            ExprKind::Array(elements) => Value::Array(Array::new(
                elements.iter().map(value).collect::<Option<_>>()?,
            )),
            _ => return None,
        })
    }
    flux_syntax::parse(text)
        .ok()?
        .statements
        .first()
        .map(Statement::value)
        .and_then(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_is_a_literal_and_every_name_is_declared_once() {
        for function in natives() {
            for parameter in function.parameters {
                assert_eq!(
                    parameter.default.is_some(),
                    parameter.default_value().is_some(),
                    "{}",
                    function.name
                );
            }
        }
        for function in functions() {
            let (path, member) = function.path_and_member();
            assert!(
                std::ptr::eq(find(path, member).unwrap(), function),
                "{}",
                function.name
            );
        }
    }
}
