//! Reads YAML as JSON values, within limits on its memory, and writes it.

use serde_json::Value;
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::{DuplicateKeyPolicy, Error, NonFiniteFloatPolicy, SerializeError};

use crate::documents::MAX_VALUES;
use crate::template::TemplateError;

pub(crate) const MAX_DEPTH: usize = 64;
/// The bytes of text that anchors and aliases may copy in one file.
const MAX_COPIED_BYTES: usize = 16 << 20;

/// The documents of a file.
pub(crate) fn parse(text: &str) -> Result<Vec<Value>, TemplateError> {
    let options = serde_saphyr::options! {
        // An axis is named `y`, which YAML 1.1 takes for true.
        strict_booleans: true,
        // The last one wins, as in JSON.
        duplicate_keys: DuplicateKeyPolicy::PassThrough,
        // JSON has no infinity, so `.inf` stays a text.
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        // Names such as `007` and `2024_01` keep their spelling.
        leading_zero_numbers_as_strings: true,
        allow_numeric_underscores: false,
        // A key is a text, even if it is `null`.
        null_as_string: true,
        with_snippet: false,
        budget: serde_saphyr::budget! {
            max_depth: MAX_DEPTH,
            max_nodes: MAX_VALUES,
            max_documents: MAX_VALUES,
            max_total_scalar_bytes: text.len() + MAX_COPIED_BYTES,
            max_recorded_anchor_bytes: MAX_COPIED_BYTES,
            // All cells of a template may share one list of colours.
            enforce_alias_anchor_ratio: false,
        },
    };

    serde_saphyr::from_str_multiple_with_options(text, options).map_err(|error| explain(&error))
}

fn explain(error: &Error) -> TemplateError {
    match error.original_error() {
        Error::Budget {
            breach: BudgetBreach::Depth { .. },
            ..
        } => TemplateError::TooDeep,
        Error::Budget { .. } | Error::AliasReplayLimitExceeded { .. } => {
            TemplateError::TooManyValues
        }
        _ => TemplateError::Syntax("YAML", error.to_string()),
    }
}

/// Writes each value as a document. Each begins with `---`, so that files can be joined.
///
/// # Errors
/// When the library cannot write a value.
pub fn to_yaml(documents: &[Value]) -> Result<String, SerializeError> {
    documents
        .iter()
        .map(|document| Ok(format!("---\n{}", serde_saphyr::to_string(document)?)))
        .collect()
}
