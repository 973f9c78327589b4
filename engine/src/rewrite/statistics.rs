//! Variances and the aggregates that follow from them.
//!
//! ClickHouse computes them from sums of squares, which cancel out if large values vary little. Its `Stable` functions
//! keep the digits. They give infinity for too few values, where standard SQL has null.

use super::Rewriter;
use super::corrections::Rule;

/// The names of each function in lower case, and its stable counterpart.
const FUNCTIONS: [(&[&str], &str); 7] = [
    (&["stddev", "stddev_samp", "stddevsamp"], "stddevSampStable"),
    (&["std", "stddev_pop", "stddevpop"], "stddevPopStable"),
    (&["var_samp", "varsamp"], "varSampStable"),
    (&["var_pop", "varpop"], "varPopStable"),
    (&["covar_samp", "covarsamp"], "covarSampStable"),
    (&["covar_pop", "covarpop"], "covarPopStable"),
    (&["corr"], "corrStable"),
];

/// The combinators whose result is still one number.
const COMBINATORS: [&str; 4] = ["If", "Distinct", "OrNull", "Array"];

/// The name of an aggregate function without its [`COMBINATORS`], and those.
pub(super) fn split_combinators(name: &str) -> (&str, &str) {
    let mut stem = name;
    while let Some(shorter) = COMBINATORS.iter().find_map(|end| stem.strip_suffix(end)) {
        stem = shorter;
    }
    name.split_at(stem.len())
}

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) {
    let outline = rewriter.outline;
    let tokens = outline.outside_apply().into_iter();
    for index in tokens.filter(|&index| outline.call(index).is_some()) {
        let name = outline.tokens[index].value();
        let (stem, combinators) = split_combinators(&name);
        let lowercase = stem.to_ascii_lowercase();
        let function = (FUNCTIONS.iter()).find(|(names, _)| names.contains(&lowercase.as_str()));
        let Some((_, stable)) = function else {
            continue;
        };
        let end = outline.aggregate_span(index).end;
        if !rewriter.corrects(Rule::StableStatistic, index..end) {
            continue;
        }

        (rewriter.edits).replace(index, &format!("{stable}{combinators}"));

        if !rewriter.corrects(Rule::NullableStatistic, index..end) {
            rewriter.edits.wrap(index..end, "ifNotFinite(", ", nan)");
        } else if lowercase == "corr" {
            // The correlation with a constant is null, too.
            rewriter.edits.wrap(index..end, "ifNotFinite(", ", NULL)");
        } else {
            rewriter.edits.wrap(index..end, "nullIf(", ", inf)");
        }
    }
}
