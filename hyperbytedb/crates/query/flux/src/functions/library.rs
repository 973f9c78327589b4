//! The functions that are written in Flux, in the crate's folder `library`.
//!
//! The sources are compiled into the program and parsed once, on first use. The comment above a definition is its line
//! in the manual. A definition that only names another function is an alias, and needs no comment. A name that begins
//! with `_` is private. `program` resolves a definition when a script first uses it.

use std::sync::LazyLock;

use flux_syntax::{Expr, ExprKind, Import, ParameterKind, Script, Span, Statement};

use super::{Body, Function, Parameter, UNIVERSE, find};

macro_rules! sources {
    ($($path:literal)*) => { &[$(($path, include_str!(concat!("../../library/", $path, ".flux")))),*] };
}

/// The path and the text of each package.
const SOURCES: &[(&str, &str)] = sources! {
    "contrib/anaisdg/anomalydetection"
    "contrib/anaisdg/statsmodels"
    "contrib/bonitoo-io/tickscript"
    "contrib/jsternberg/influxdb"
    "contrib/sranka/telegram"
    "date/boundaries"
    "experimental"
    "experimental/aggregate"
    "experimental/array"
    "experimental/bitwise"
    "experimental/date/boundaries"
    "experimental/oee"
    "experimental/prometheus"
    "experimental/query"
    "http"
    "hyperbytedb/alert"
    "influxdata/influxdb"
    "influxdata/influxdb/monitor"
    "influxdata/influxdb/sample"
    "influxdata/influxdb/schema"
    "influxdata/influxdb/tasks"
    "influxdata/influxdb/v1"
    "internal/debug"
    "join"
    "pagerduty"
    "planner"
    "sampledata"
    "slack"
    "testing"
    "universe"
};

/// A variable or an option at the top level of a library source.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Definition {
    pub path: &'static str,
    pub imports: &'static [Import],
    pub value: &'static Expr,
    pub is_option: bool,
}

impl Definition {
    /// The path of a package that the source imports.
    pub fn import(&self, name: &str) -> Option<&'static str> {
        self.imports
            .iter()
            .find(|import| &*import.name.text == name)
            .map(|import| &*import.path)
    }

    /// What a name without a package means in the source.
    pub fn find(&self, name: &str) -> Option<&'static Function> {
        find(self.path, name).or_else(|| find(UNIVERSE, name))
    }

    /// The function that the definition merely names, if it is an alias.
    pub(super) fn alias_target(&self) -> Option<&'static Function> {
        match &self.value.kind {
            _ if self.is_option => None,
            ExprKind::Identifier(name) => self.find(name),
            ExprKind::Member { object, name } => match &object.kind {
                ExprKind::Identifier(package) => find(self.import(package)?, &name.text),
                _ => None,
            },
            _ => None,
        }
    }
}

pub(super) fn functions() -> &'static [Function] {
    static FUNCTIONS: LazyLock<Vec<Function>> = LazyLock::new(|| {
        // A test shows that every source parses.
        let parsed = SOURCES
            .iter()
            .filter_map(|&(path, text)| Some((path, text, flux_syntax::parse(text).ok()?)));
        parsed
            .flat_map(|(path, text, script)| members(path, text, Box::leak(Box::new(script))))
            .collect()
    });
    &FUNCTIONS
}

/// The registry entries for one source. What they refer to is leaked, which happens once for each process.
fn members(
    path: &'static str,
    text: &'static str,
    script: &'static Script,
) -> impl Iterator<Item = Function> {
    script.statements.iter().filter_map(move |statement| {
        let (name, is_option) = match statement {
            Statement::Variable(variable) => (&variable.name, false),
            Statement::Option { name, .. } => (name, true),
            Statement::Expr(_) => return None,
        };
        let value = statement.value();
        let imports = &script.imports[..];
        let above = text[..name.span.start as usize].rsplit('\n').nth(1);
        Some(Function {
            name: if path == UNIVERSE {
                &name.text
            } else {
                format!("{path}.{}", name.text).leak()
            },
            parameters: parameters(text, value).leak(),
            summary: above
                .and_then(|line| line.strip_prefix("//"))
                .unwrap_or_default(),
            body: Body::Defined(Definition {
                path,
                imports,
                value,
                is_option,
            }),
        })
    })
}

fn parameters(text: &'static str, value: &'static Expr) -> Vec<Parameter> {
    let ExprKind::Function(function) = &value.kind else {
        return Vec::new();
    };
    let written = |Span { start, end }: Span| &text[start as usize..end as usize];
    let parameters = function.parameters.iter().map(|parameter| {
        let default = match &parameter.kind {
            ParameterKind::Default(default) => Some(written(default.span)),
            _ => None,
        };
        Parameter {
            name: &parameter.name.text,
            is_piped: parameter.kind == ParameterKind::Piped,
            is_optional: default.is_some(),
            default,
        }
    });
    parameters.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::Limits;
    use crate::program::Program;

    #[test]
    fn every_source_parses_and_every_member_resolves_and_has_a_summary() {
        for (path, text) in SOURCES {
            flux_syntax::parse(text).unwrap_or_else(|error| panic!("{path}: {error:?}"));
        }
        for function in functions().iter().filter(|function| !function.is_private()) {
            let (path, member) = function.path_and_member();
            let script = flux_syntax::parse(&format!("import p {path:?}\nx = p.{member}")).unwrap();
            let resolved = Program::new(&script, None, &Limits::default());
            assert!(resolved.is_ok(), "{}: {:?}", function.name, resolved.err());
            assert!(!function.original().summary.is_empty(), "{}", function.name);
        }
    }
}
