//! Makes `avg` add integers in 128 bits. ClickHouse adds them in 64, and the sum wraps around.

use std::collections::BTreeMap;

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

/// Returns the text to run in place of `body`, if it has a mean.
pub(super) fn widen_means(body: &str, analyzer: &dyn Analyzer) -> Option<String> {
    let outline = &Outline::new(body);
    let mut rewriter = Rewriter::new(outline, analyzer, BTreeMap::new());
    let is_mean = |&index: &usize| outline.function(index).is_some_and(|name| is_avg(&name));
    let has_window = outline.all().any(|index| outline.is_keyword(index, "over"));
    for index in outline.all().filter(is_mean) {
        let Some(value) = outline.arguments(index).into_iter().next() else {
            continue;
        };
        let value = outline.without_quantifier(value);
        if outline.column(value.clone()).is_some() && !has_window {
            let wide_type = wide_type(&Edits::default().apply(outline, value.clone()));
            (rewriter.edits).wrap(value, "CAST(", &format!(", {wide_type})"));
        } else {
            // This is slower, but an expression may define an alias and so cannot be repeated. And the type of an
            // aggregate, which a window may average, counts as a constant only inside a lambda.
            let start = format!("arrayMap(x -> CAST(x, {}), [", wide_type("x"));
            rewriter.edits.wrap(value, &start, "])[1]");
        }
    }
    if rewriter.edits.is_empty() {
        return None;
    }
    // The error of an invalid statement must quote the user's text.
    let columns = names::describe(&rewriter, &Edits::default())?;
    names::keep(&mut rewriter, None);
    // Tokens can mislead, as in `WITH avg(a) AS (…)`. Such a statement runs as it is.
    let is_same = names::describe(&rewriter, &rewriter.edits) == Some(columns);
    is_same.then(|| rewriter.text(outline.all()))
}

/// A constant expression for the type of `value`, with `Int128` in place of a 64-bit integer. Any other type stays,
/// since the mean of times is a time. ClickHouse refuses a cast to a `LowCardinality` number.
fn wide_type(value: &str) -> String {
    let plain = format!(r"replaceRegexpOne(toTypeName({value}), '^LowCardinality.(.*).$', '\\1')");
    format!(r"replaceRegexpOne({plain}, '^((Array.|Nullable.)*)U?Int64', '\\1Int128')")
}

fn is_avg(name: &str) -> bool {
    let mut stems = std::iter::successors(Some(name), |stem| {
        COMBINATORS.iter().find_map(|end| stem.strip_suffix(end))
    });
    stems.any(|stem| stem == "avg")
}
