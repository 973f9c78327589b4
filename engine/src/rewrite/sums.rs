//! Makes a `sum` of integers fail where it does not fit its type. In ClickHouse, it wraps around.

use super::Rewriter;
use super::outline::{Outline, Span};
use super::statistics::split_combinators;
use super::types::{self, base_type};
use crate::pushdown::partial_column_type;

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) {
    let outline = rewriter.outline;
    let (calls, values): (Vec<_>, Vec<_>) = (outline.outside_apply().into_iter())
        .filter_map(|index| sum_at(outline, index))
        .unzip();

    let mut open = values.clone();
    open.retain(|value| merged_type(outline, value).is_none());
    let mut found = types::of_values(rewriter, &open, "Int64").into_iter();

    for (call, value) in calls.into_iter().zip(values) {
        let data_type = match merged_type(outline, &value) {
            Some(data_type) => data_type.to_owned(),
            None => found.next().flatten().unwrap_or_default(),
        };
        let element = data_type
            .strip_prefix("Array(")
            .and_then(|it| it.strip_suffix(')'));
        let result_type = element.unwrap_or(&data_type);
        let widening = match base_type(result_type) {
            "Int64" => "toInt128",
            "UInt64" => "toUInt128",
            _ => continue,
        };

        let before = match element {
            Some(_) => format!("arrayMap(_n -> {widening}(_n), "),
            None => format!("{widening}("),
        };
        rewriter.edits.wrap(value, &before, ")");
        (rewriter.edits).wrap(call, "accurateCast(", &format!(", '{result_type}')"));
    }
}

/// The whole call at `index`, and the value that it adds up.
fn sum_at(outline: &Outline<'_>, index: usize) -> Option<(Span, Span)> {
    outline.call(index)?;
    let name = outline.tokens[index].value();
    if !split_combinators(&name).0.eq_ignore_ascii_case("sum") {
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
