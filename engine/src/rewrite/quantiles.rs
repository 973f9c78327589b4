//! `median`, `quantile` and `quantiles`, which ClickHouse takes from a sample of 8,192 values.

use super::outline::Outline;
use super::types::{self, base_type};
use super::{Rewriter, statistics};

/// The types that `quantileExactInclusive` takes. It refuses the others, or turns them into floats.
#[rustfmt::skip]
const PLAIN_NUMBERS: [&str; 12] = [
    "Float64", "Float32", "Int64", "Int32", "Int16", "Int8", "UInt64", "UInt32", "UInt16", "UInt8", "Bool", "Nothing",
];

/// The function's name without its combinators, and those, if it takes a sample.
pub(super) fn sampling_function(name: &str) -> Option<(&'static str, &str)> {
    match statistics::split_combinators(name) {
        ("median" | "quantile", combinators) => Some(("quantile", combinators)),
        ("quantiles", combinators) => Some(("quantiles", combinators)),
        _ => None,
    }
}

/// Returns true if the text names a quantile that keeps all values in memory once it is corrected.
#[must_use]
pub fn has_exact_quantile(text: &str) -> bool {
    let outline = Outline::new(text);
    let mut names = outline.all().filter_map(|index| outline.call(index));
    names.any(|name| sampling_function(name.trim_end_matches("if")).is_some())
}

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) {
    let outline = rewriter.outline;
    let mut calls = Vec::new();
    let mut values = Vec::new();
    for index in outline.outside_apply() {
        if outline.call(index).is_none() || outline.is_keyword(index.wrapping_sub(1), "apply") {
            continue;
        }
        let name = outline.tokens[index].value();
        let Some((function, combinators)) = sampling_function(&name) else {
            continue;
        };

        // The levels have brackets of their own.
        let close = outline.partner(index + 1);
        let before_arguments = if outline.is_symbol(close + 1, '(') {
            close
        } else {
            index
        };
        if let Some(value) = outline.arguments(before_arguments).into_iter().next() {
            calls.push((index, function, combinators.to_owned()));
            values.push(outline.without_quantifier(value));
        }
    }

    let found = types::of_values(rewriter, &values, "Date|Time|Decimal|Int128|Int256");
    for (((index, function, combinators), value), data_type) in
        calls.into_iter().zip(values).zip(found)
    {
        let variant = match data_type.as_deref().map(element_type) {
            None => "ExactInclusive",
            Some(name) if PLAIN_NUMBERS.contains(&name) => "ExactInclusive",
            Some(_) if combinators.contains("Array") => "Exact",
            Some(_) => {
                // The weight must stay outside of what later rules put around the value.
                let end = outline.tokens[value.end].text;
                rewriter.edits.replace(value.end, &format!(", 1{end}"));
                "ExactWeightedInterpolated"
            }
        };
        (rewriter.edits).replace(index, &format!("{function}{variant}{combinators}"));
    }
}

fn element_type(data_type: &str) -> &str {
    let element = data_type.strip_prefix("Array(");
    base_type(
        element
            .and_then(|it| it.strip_suffix(')'))
            .unwrap_or(data_type),
    )
}
