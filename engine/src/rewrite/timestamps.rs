//! Gives a result's `DateTime` columns a type that Arrow gets as a timestamp. ClickHouse writes them as integers, and
//! has no setting for that.
//!
//! This runs after planning. It changes neither the columns nor the rows that a statement needs.

use sql_syntax::{TokenKind, quote_identifier, quote_string};

use super::Analyzer;
use super::edits::Edits;
use super::outline::Outline;
use super::types::columns;

/// A cast cannot change a time inside these.
const OPAQUE_TYPES: [&str; 3] = ["AggregateFunction", "JSON", "Variant"];

/// Returns the text to run in place of `query`, if its result has a `DateTime`.
#[must_use]
pub fn cast_to_timestamps(query: &str, analyzer: &dyn Analyzer) -> Option<String> {
    let query = query.trim_end_matches(',');
    let original = columns(query, analyzer)?;
    let mut casts: Vec<_> = (original.iter())
        .filter_map(|(name, data_type)| {
            let data_type = quote_string(&with_timestamps(data_type)?);
            let name = quote_identifier(name);
            Some(format!("CAST({name}, {data_type}) AS {name}"))
        })
        .collect();
    if casts.is_empty() {
        return None;
    }
    // A result may have a column twice.
    casts.sort();
    casts.dedup();

    let cast = format!("SELECT * REPLACE ({}) FROM ({query})", casts.join(", "));
    let changed = columns(&cast, analyzer)?;
    let names = |columns: &[(String, String)]| -> Vec<String> {
        columns
            .iter()
            .map(|(name, _)| without_subquery_numbers(name))
            .collect()
    };
    (names(&changed) == names(&original)).then_some(cast)
}

/// ClickHouse numbers the subqueries in the names of columns, and the cast adds one.
fn without_subquery_numbers(name: &str) -> String {
    let mut parts = name.split("_subquery");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    plain.extend(
        parts.map(|part| part.trim_start_matches(|c: char| c == '_' || c.is_ascii_digit())),
    );
    plain
}

/// The type with `DateTime64(0)` for each `DateTime` in it, if it has one.
fn with_timestamps(data_type: &str) -> Option<String> {
    let outline = &Outline::new(data_type);
    let mut edits = Edits::default();
    let mut has_time = false;
    // The name of a tuple's element is followed by its type.
    let is_type = |&index: &usize| !outline.is_kind(index + 1, TokenKind::Word);
    for index in outline.all().filter(is_type) {
        match outline.tokens[index].text {
            "DateTime" => {
                has_time = true;
                if outline.is_symbol(index + 1, '(') {
                    edits.replace_all(index..index + 2, "DateTime64(0,");
                } else {
                    edits.replace(index, "DateTime64(0)");
                }
            }
            // It cannot hold a `DateTime64`.
            "LowCardinality" => {
                edits.replace_all(index..index + 2, "");
                edits.replace(outline.partner(index + 1), "");
            }
            name if OPAQUE_TYPES.contains(&name) => return None,
            _ => {}
        }
    }
    has_time.then(|| edits.apply(outline, outline.all()))
}
