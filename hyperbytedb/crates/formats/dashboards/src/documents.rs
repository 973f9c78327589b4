//! Parses the text of a file as JSON or YAML, within limits on its memory.

use serde_json::Value;

use crate::template::TemplateError;
use crate::yaml;

/// The values that a file may have. A tree takes far more memory than its text, which a limit on bytes would not bound.
pub(crate) const MAX_VALUES: usize = 500_000;

/// The documents of a file.
pub(crate) fn parse(text: &str) -> Result<Vec<Value>, TemplateError> {
    let text = text.trim_start_matches('\u{feff}');
    if !text.trim_start().starts_with(['{', '[']) {
        return yaml::parse(text);
    }
    if count_json_values(text) > MAX_VALUES {
        return Err(TemplateError::TooManyValues);
    }

    // YAML may begin with a bracket too, but whoever wrote such a file has most likely meant JSON.
    let documents = serde_json::Deserializer::from_str(text).into_iter();
    documents.collect::<Result<_, _>>().or_else(|error| {
        yaml::parse(text).map_err(|_| TemplateError::Syntax("JSON", error.to_string()))
    })
}

/// An upper bound of the values in JSON: each one follows a bracket or a comma outside of texts.
fn count_json_values(text: &str) -> usize {
    let mut count = 0;
    let mut is_in_text = false;
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_text = !is_in_text,
            b'\\' => _ = bytes.next(),
            b'[' | b'{' | b',' if !is_in_text => count += 1,
            _ => {}
        }
    }
    count
}
