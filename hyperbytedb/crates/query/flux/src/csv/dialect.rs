//! The CSV options that a request sets in its member `dialect`.

use serde_json::Value as Json;

use crate::error::{Error, Result};

/// The form of a CSV response. The default has a header, commas and no annotations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dialect {
    /// Whether a line of column names precedes the rows.
    pub header: bool,
    pub delimiter: char,
    /// In the order in which they are written.
    pub annotations: Vec<Annotation>,
}

/// A line above the header that describes each column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Annotation {
    /// `#datatype`: the column's type.
    Datatype,
    /// `#group`: whether the column is in the group key.
    Group,
    /// `#default`: the value that an empty cell stands for.
    Default,
}

impl Default for Dialect {
    fn default() -> Self {
        Self {
            header: true,
            delimiter: ',',
            annotations: Vec::new(),
        }
    }
}

fn invalid(member: &str, wanted: &str) -> Error {
    Error::script(format!("dialect{member} must be {wanted}"))
}

impl Dialect {
    /// Reads the member `dialect` of a request. As in InfluxDB, `commentPrefix` and `dateTimeFormat` are only checked.
    ///
    /// # Errors
    /// Fails if a member has a value that is not allowed.
    pub fn from_json(json: &Json) -> Result<Self> {
        if !json.is_null() && !json.is_object() {
            return Err(invalid("", "an object"));
        }

        let member = |name: &str| {
            json.get(name)
                .filter(|value| !value.is_null() && value.as_str() != Some(""))
        };
        let letter = |value: &Json| value.as_str()?.parse::<char>().ok();

        let mut dialect = Self::default();
        if let Some(header) = member("header") {
            dialect.header = header
                .as_bool()
                .ok_or_else(|| invalid(".header", "true or false"))?;
        }
        if let Some(delimiter) = member("delimiter") {
            let delimiter =
                letter(delimiter).filter(|letter| !matches!(letter, '"' | '\r' | '\n' | '\0'));
            dialect.delimiter = delimiter.ok_or_else(|| {
                invalid(".delimiter", "one character, but no quote or line break")
            })?;
        }

        if member("commentPrefix").is_some_and(|prefix| letter(prefix).is_none()) {
            return Err(invalid(".commentPrefix", "one character"));
        }
        if member("dateTimeFormat")
            .is_some_and(|format| !matches!(format.as_str(), Some("RFC3339" | "RFC3339Nano")))
        {
            return Err(invalid(".dateTimeFormat", "RFC3339 or RFC3339Nano"));
        }

        if let Some(names) = member("annotations") {
            let wrong = || invalid(".annotations", "an array of datatype, group and default");
            for name in names.as_array().ok_or_else(wrong)? {
                let annotation = match name.as_str() {
                    Some("datatype") => Annotation::Datatype,
                    Some("group") => Annotation::Group,
                    Some("default") => Annotation::Default,
                    _ => return Err(wrong()),
                };
                if !dialect.annotations.contains(&annotation) {
                    dialect.annotations.push(annotation);
                }
            }
        }

        Ok(dialect)
    }
}
