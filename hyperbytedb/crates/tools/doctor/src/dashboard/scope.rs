//! Interpolates variables into queries, as Grafana's InfluxDB data source does.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::date::format_date;
use super::interval::auto_interval;
use super::panel::Panel;

/// The number of points in a panel of typical width.
const PANEL_POINTS: i64 = 1000;
/// The maximum size of an interpolated query. Variables can refer to each other, so even a small dashboard could expand
/// without bound.
const MAX_QUERY_BYTES: usize = 1 << 20;

/// Stands in a Flux script for a value that is not known. It is valid as a name, in a string and in a regular expression.
pub(super) const PLACEHOLDER: &str = "_grafana_variable";

/// `$name`, `[[name:format]]` and `${name.path:format}`.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$(\w+)|\[\[(\w+)(?::(\w+))?\]\]|\$\{(\w[^:}]*)(?::([^}]+))?\}")
        .expect("the pattern is valid")
});
/// Matches an InfluxQL regex literal, including the preceding operator or keyword that tells it apart from a division.
static REGEX_LITERAL: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?i)(?:[=!]~|\bfrom|\bselect|\bby|[.,(])\s*/(?:\\.|[^/\\\n])+/")
        .expect("the pattern is valid")
});

/// Why a query cannot be rebuilt.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InterpolationError {
    #[error(
        "the variable ${0} is not defined in the dashboard, or its value is known only to Grafana"
    )]
    Undefined(String),
    #[error("the variable ${0} has no saved value, and its options do not come from InfluxQL")]
    NoValue(String),
    #[error("the format in {0} is not supported")]
    UnsupportedFormat(String),
    #[error("the query exceeds {} MiB after its variables are interpolated", MAX_QUERY_BYTES >> 20)]
    TooLong,
}

/// The selected options of a variable.
#[derive(Debug, Clone)]
pub(super) struct VariableSelection {
    values: Vec<String>,
    texts: Vec<String>,
    /// True for a custom "All" value, which is never escaped or quoted.
    is_verbatim: bool,
}

/// The values of all variables for one time range.
#[derive(Debug, Clone)]
pub struct VariableScope {
    /// A variable without a value fails only the queries that use it.
    variables: BTreeMap<String, Result<VariableSelection, InterpolationError>>,
    /// Grafana's built-in variables. Dashboard variables override them, which matters for `$interval`.
    built_in: BTreeMap<&'static str, VariableSelection>,
    /// In milliseconds.
    range_ms: i64,
    timezone: String,
}

impl VariableSelection {
    pub fn new(values: Vec<String>, texts: Vec<String>) -> Self {
        Self {
            values,
            texts,
            is_verbatim: false,
        }
    }

    pub fn verbatim(value: String) -> Self {
        Self {
            values: vec![value],
            texts: vec!["All".to_string()],
            is_verbatim: true,
        }
    }

    fn join(&self, separator: &str, format_value: impl Fn(&str) -> String) -> String {
        let values: Vec<String> = self
            .values
            .iter()
            .map(|value| format_value(value))
            .collect();
        values.join(separator)
    }

    fn as_regex(&self) -> String {
        let alternatives = self.join("|", |value| {
            let mut escaped = String::new();
            for character in value.chars() {
                if r"\^$*+?.()|[]{}/".contains(character) {
                    escaped.push('\\');
                }
                escaped.push(character);
            }
            escaped
        });
        match self.values.len() {
            0 | 1 => alternatives,
            _ => format!("({alternatives})"),
        }
    }

    /// `None` if the format is not supported.
    fn format(&self, format: Option<&str>, is_in_regex: bool, timezone: &str) -> Option<String> {
        let is_list = self.values.len() > 1;
        Some(match format {
            Some("text") => self.texts.join(" + "),
            _ if self.is_verbatim => self.values.concat(),
            Some("regex") => self.as_regex(),
            None if is_list || is_in_regex => self.as_regex(),
            Some("glob") if is_list => format!("{{{}}}", self.values.join(",")),
            Some("json") if is_list => serde_json::Value::from(self.values.clone()).to_string(),
            None | Some("raw" | "csv" | "glob" | "json") => self.values.join(","),
            Some("pipe") => self.values.join("|"),
            Some("singlequote") => self.join(",", |value| quoted(value, "'", "\\'")),
            Some("doublequote") => self.join(",", |value| quoted(value, "\"", "\\\"")),
            Some("sqlstring") => self.join(",", |value| quoted(value, "'", "''")),
            Some(format) => {
                let (name, pattern) = format.split_once(':').unwrap_or((format, "iso"));
                if name != "date" {
                    return None;
                }
                let time = self.values.first()?;
                format_date(time.parse().ok()?, pattern, timezone)?
            }
        })
    }
}

fn quoted(value: &str, quote: &str, escaped_quote: &str) -> String {
    format!("{quote}{}{quote}", value.replace(quote, escaped_quote))
}

impl VariableScope {
    /// Times are in milliseconds. `filters` are conditions to add to `$timeFilter`.
    pub(super) fn new(from: i64, to: i64, timezone: &str, filters: &[String]) -> Self {
        // There is no browser to take the time zone from, so use UTC.
        let timezone = match timezone {
            "" | "browser" | "utc" => "UTC",
            name => name,
        };
        let range_ms = to.saturating_sub(from);
        let mut scope = Self {
            variables: BTreeMap::new(),
            built_in: BTreeMap::new(),
            range_ms,
            timezone: timezone.to_string(),
        };
        let time_filter = format!("time >= {from}ms and time <= {to}ms");
        scope.define(
            "timeFilter",
            [&[time_filter], filters].concat().join(" AND "),
        );
        scope.define("__from", from);
        scope.define("__to", to);
        scope.define("__range", format!("{}s", range_ms / 1000));
        scope.define("__range_s", range_ms / 1000);
        scope.define("__range_ms", range_ms);
        scope.define("__timezone", timezone);
        // What the user has typed into a drop-down list.
        scope.define("__searchFilter", "");
        scope.define_interval("");
        scope
    }

    fn define(&mut self, name: &'static str, value: impl ToString) {
        let value = vec![value.to_string()];
        self.built_in
            .insert(name, VariableSelection::new(value.clone(), value));
    }

    fn define_interval(&mut self, minimum: &str) {
        let (text, milliseconds) = auto_interval(self.range_ms, PANEL_POINTS, minimum);
        self.define("__interval", &text);
        self.define("interval", &text);
        self.define("__interval_ms", milliseconds);
    }

    pub(super) fn insert(
        &mut self,
        name: &str,
        selection: Result<VariableSelection, InterpolationError>,
    ) {
        self.variables.insert(name.to_string(), selection);
    }

    /// The length of the time range in milliseconds.
    pub(super) fn range_ms(&self) -> i64 {
        self.range_ms
    }

    /// The scope of a panel's queries. A repeated panel uses the scope of its first copy.
    #[must_use]
    pub fn for_panel(&self, panel: &Panel) -> Self {
        let mut scope = self.clone();
        scope.define_interval(&self.interpolate(&panel.min_interval).unwrap_or_default());
        for name in &panel.repeats {
            if let Some(Ok(selection)) = scope.variables.get_mut(name) {
                selection.values.truncate(1);
                selection.texts.truncate(1);
            }
        }
        scope
    }

    /// Replaces the references to variables by their values.
    ///
    /// # Errors
    /// When a value or a format is unknown.
    pub fn interpolate(&self, query: &str) -> Result<String, InterpolationError> {
        let mut literals = REGEX_LITERAL.find_iter(query).peekable();
        let mut output = String::new();
        let mut copied_len = 0;
        for reference in REFERENCE.captures_iter(query) {
            let span = reference.get(0).map_or(0..0, |matched| matched.range());
            while literals
                .next_if(|literal| literal.end() <= span.start)
                .is_some()
            {}
            let is_in_regex = literals
                .peek()
                .is_some_and(|literal| literal.start() < span.start);
            output.push_str(&query[copied_len..span.start]);
            output.push_str(&self.expand(&reference, is_in_regex)?);
            copied_len = span.end;
            if output.len() > MAX_QUERY_BYTES {
                return Err(InterpolationError::TooLong);
            }
        }
        Ok(output + &query[copied_len..])
    }

    /// Replaces the references in a Flux script by their values where they are known and wanted, and otherwise by
    /// [`PLACEHOLDER`].
    pub(super) fn interpolate_flux(&self, script: &str, wants_values: bool) -> String {
        let mut expanded_bytes = 0;
        let replace = |reference: &Captures| {
            let matched = &reference[0];
            let name = variable_name(reference);
            let is_defined = self.variables.contains_key(name) || self.built_in.contains_key(name);
            // Flux has `${…}` and `[[…]]` of its own.
            if !is_defined && (wants_values || matched.starts_with('[')) {
                return matched.to_string();
            }
            let value = (wants_values && expanded_bytes <= MAX_QUERY_BYTES)
                .then(|| self.expand(reference, false));
            let value = value
                .and_then(Result::ok)
                .unwrap_or_else(|| PLACEHOLDER.to_string());
            expanded_bytes += value.len();
            value
        };
        REFERENCE.replace_all(script, replace).into_owned()
    }

    fn expand(
        &self,
        reference: &Captures,
        is_in_regex: bool,
    ) -> Result<String, InterpolationError> {
        let matched = &reference[0];
        let name = variable_name(reference);
        let selection = match (self.variables.get(name), self.built_in.get(name)) {
            (Some(Err(error)), _) => return Err(error.clone()),
            (Some(Ok(selection)), _) | (None, Some(selection)) => selection,
            _ if name.starts_with("__") || matched.starts_with("${") => {
                return Err(InterpolationError::Undefined(name.to_string()));
            }
            // Like Grafana, leave an unknown name unchanged, since it may be plain text, as in `AS "$USD"`.
            _ => return Ok(matched.to_string()),
        };
        let format = reference.get(3).or(reference.get(5));
        selection
            .format(
                format.map(|part| part.as_str()),
                is_in_regex,
                &self.timezone,
            )
            .ok_or_else(|| InterpolationError::UnsupportedFormat(matched.to_string()))
    }
}

fn variable_name<'a>(reference: &Captures<'a>) -> &'a str {
    let name = [1, 2, 4].into_iter().find_map(|group| reference.get(group));
    name.map_or("", |name| name.as_str())
}

/// The names of the variables that a text refers to.
pub(super) fn references(text: &str) -> impl Iterator<Item = &str> {
    let references = REFERENCE.captures_iter(text);
    references.map(|reference| variable_name(&reference))
}
