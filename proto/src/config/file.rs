//! Reads configuration files.

use figment::providers::Format;
use serde::de::{DeserializeOwned, Error as _};

/// A TOML format for figment that reports errors with their line and column.
pub struct Toml;

impl Format for Toml {
    type Error = toml::de::Error;

    const NAME: &'static str = "TOML";

    fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, Self::Error> {
        toml::from_str(text).map_err(|error| Self::Error::custom(describe_toml_error(text, &error)))
    }
}

/// Describes a syntax error and its position. Unlike the parser's own message, this does not quote the offending line,
/// which may hold a secret.
#[must_use]
pub fn describe_toml_error(text: &str, error: &toml::de::Error) -> String {
    let Some(span) = error.span() else {
        return error.message().to_string();
    };
    let before = text.get(..span.start).unwrap_or(text);
    let line = before.matches('\n').count() + 1;
    let column = before
        .chars()
        .rev()
        .take_while(|character| *character != '\n');
    format!(
        "line {line}, column {}: {}",
        column.count() + 1,
        error.message()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn toml_error_has_position_but_no_secret() {
        let text = "[cluster]\nsecret = \"geheim\n";
        let error = Toml::from_str::<toml::Table>(text).unwrap_err().to_string();
        assert!(error.contains("line 2, column "), "{error}");
        assert!(!error.contains("geheim"), "{error}");
    }
}
