//! Makes `avg` add integers in 128 bits. ClickHouse adds them in 64, and the sum wraps around.
//!
//! This runs after planning, and only if the plan may have such a mean, so that other statements are spared its
//! questions. It changes neither the columns nor the rows that a statement needs.

use super::edits::Edits;
use super::outline::Outline;
use super::{Analyzer, Rewriter, names};

/// The combinators that keep the type of the result whatever integers they are given. `State` does not.
const COMBINATORS: [&str; 8] = [
    "if",
    "distinct",
    "ornull",
    "ordefault",
    "array",
    "foreach",
    "argmin",
    "argmax",
];

/// Casts the one element of an array to its own type, with `Int128` in place of a 64-bit integer. Any other type stays,
/// since the mean of times is a time. Outside a lambda, the type of an aggregate would not count as a constant.
const WIDEN_START: &str = r"arrayMap(x -> CAST(x, replaceRegexpOne(toTypeName(x), '^((Array.|Nullable.)*)U?Int64', '\\1Int128')), [";

/// Returns the text to run in place of `body`, if it has a mean.
#[must_use]
pub fn widen_means(body: &str, analyzer: &dyn Analyzer) -> Option<String> {
    let outline = &Outline::new(body);
    let mut rewriter = Rewriter::new(outline, analyzer);
    let is_mean = |&index: &usize| outline.function(index).is_some_and(|name| is_avg(&name));
    for index in outline.all().filter(is_mean) {
        let Some(mut value) = outline.arguments(index).into_iter().next() else {
            continue;
        };
        if value.len() > 1 && outline.is_any_keyword(value.start, &["distinct", "all"]) {
            value.start += 1;
        }
        rewriter.edits.wrap(value, WIDEN_START, "])[1]");
    }
    if rewriter.edits.is_empty() {
        return None;
    }
    names::keep(&mut rewriter);
    // Tokens can mislead, as in `WITH avg(a) AS (…)`. Such a statement runs as it is.
    let is_same = names::describe(&rewriter, &rewriter.edits)
        == names::describe(&rewriter, &Edits::default());
    is_same.then(|| rewriter.text(outline.all()))
}

fn is_avg(name: &str) -> bool {
    let mut stems = std::iter::successors(Some(name), |stem| {
        COMBINATORS.iter().find_map(|end| stem.strip_suffix(end))
    });
    stems.any(|stem| stem == "avg")
}
