//! Makes a `sum` of integers fail where it does not fit its type. In ClickHouse, it wraps around.

use super::Rewriter;
use super::outline::{Outline, Span};
use super::types::{self, base_type};
use crate::pushdown::partial_column_type;

const FUNCTIONS: [&str; 5] = ["sum", "sumif", "sumdistinct", "sumornull", "sumifornull"];

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) {
    let outline = rewriter.outline;
    let (calls, values): (Vec<_>, Vec<_>) = (outline.outside_apply().into_iter())
        .filter_map(|index| sum_at(outline, index))
        .unzip();

    let open: Vec<_> = (values.iter().cloned())
        .filter(|value| merged_type(outline, value).is_none())
        .collect();
    let mut found = types::of_values(rewriter, &open, "Int64").into_iter();

    for (call, value) in calls.into_iter().zip(values) {
        let data_type = match merged_type(outline, &value) {
            Some(data_type) => data_type.to_owned(),
            None => found.next().flatten().unwrap_or_default(),
        };
        let widening = match base_type(&data_type) {
            "Int64" => "toInt128(",
            "UInt64" => "toUInt128(",
            _ => continue,
        };

        rewriter.edits.wrap(value, widening, ")");
        (rewriter.edits).wrap(call, "accurateCast(", &format!(", '{data_type}')"));
    }
}

/// The whole call at `index`, and the value that it adds up.
fn sum_at(outline: &Outline<'_>, index: usize) -> Option<(Span, Span)> {
    if !FUNCTIONS.contains(&outline.call(index)?.as_str()) {
        return None;
    }

    let value = outline.without_quantifier(outline.arguments(index).into_iter().next()?);
    // A sum of hashes is a checksum, and is meant to wrap around.
    let is_hash = |name: String| {
        ["hash", "fingerprint", "halfmd5", "crc64", "xxh3"]
            .iter()
            .any(|it| name.contains(it))
    };
    let is_checksum = outline.call(value.start).is_some_and(is_hash);
    (!is_checksum).then(|| (outline.aggregate_span(index), value))
}

/// The type of a partial aggregate from the node, if the value is one. It is empty unless their sum can overflow.
fn merged_type(outline: &Outline<'_>, value: &Span) -> Option<&'static str> {
    partial_column_type(&outline.column(value.clone())?)
}
