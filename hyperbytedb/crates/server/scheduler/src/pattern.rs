//! Matches many regular expressions against many names without trying every pair.
//!
//! Nearly every measurement pattern has a literal that each match must begin or end with, such as `cpu_` in
//! `/^cpu_.*/`. A pattern is tried only against the names that contain its literal. If there are none, the pattern is
//! not even compiled.

use std::collections::{BTreeSet, HashMap};

use query::expression::compile_regex;
use regex_syntax::hir::literal::{ExtractKind, Extractor};

/// A regular expression for the names of measurements.
#[derive(Debug, Clone, PartialEq)]
pub struct MeasurementPattern {
    pub text: String,
    /// Every matching name contains one of these. The empty literal matches any name.
    literals: Vec<Vec<u8>>,
}

impl MeasurementPattern {
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self {
            text: text.to_string(),
            literals: required_literals(text).unwrap_or_else(|| vec![Vec::new()]),
        }
    }
}

/// Extracts the literals that every match must start with, or those that it must end with, whichever are longer.
/// Returns `None` if they cannot be determined.
fn required_literals(text: &str) -> Option<Vec<Vec<u8>>> {
    // Compile the pattern first, to translate it from Go's syntax to that of the `regex` crate.
    let hir = regex_syntax::parse(compile_regex(text).ok()?.as_str()).ok()?;
    let affixes = [ExtractKind::Prefix, ExtractKind::Suffix];
    let affixes = affixes.map(|kind| Extractor::new().kind(kind).extract(&hir));
    let longest = affixes.iter().max_by_key(|affix| affix.min_literal_len())?;
    let literals = longest.literals()?.iter();
    Some(
        literals
            .map(|literal| literal.as_bytes().to_vec())
            .collect(),
    )
}

/// For each pattern, the indexes of the names that it matches, in ascending order.
#[must_use]
pub fn match_all(patterns: &[&MeasurementPattern], names: &[&str]) -> Vec<Vec<usize>> {
    let literals = patterns.iter().flat_map(|pattern| &pattern.literals);
    let mut names_by_literal: HashMap<&[u8], Vec<usize>> = literals
        .map(|literal| (literal.as_slice(), Vec::new()))
        .collect();
    let lengths: BTreeSet<usize> = names_by_literal
        .keys()
        .map(|literal| literal.len())
        .collect();
    for (index, name) in names.iter().map(|name| name.as_bytes()).enumerate() {
        for length in lengths.range(..=name.len()) {
            for start in 0..=name.len() - length {
                if let Some(indexes) = names_by_literal.get_mut(&name[start..start + length])
                    && indexes.last() != Some(&index)
                {
                    indexes.push(index);
                }
            }
        }
    }
    let matching = patterns.iter().map(|pattern| {
        let literals = pattern.literals.iter();
        let candidates = literals.flat_map(|literal| &names_by_literal[literal.as_slice()]);
        let mut candidates: Vec<usize> = candidates.copied().collect();
        if candidates.is_empty() {
            return candidates;
        }
        let Ok(regex) = compile_regex(&pattern.text) else {
            return Vec::new();
        };
        candidates.retain(|index| regex.is_match(names[*index]));
        candidates.sort_unstable();
        candidates.dedup();
        candidates.shrink_to_fit();
        candidates
    });
    matching.collect()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    const REGEX_PARTS: &[&str] = &[
        "a", "b", "ab", "ä", "^", "$", ".*", ".", "|", "(a|b1)", "a?", "b+", "[ab]", r"\d", r"\b",
        "(?i)A", r"\Qa.\E",
    ];

    proptest! {
        #[test]
        fn match_all_agrees_with_brute_force(
            texts in vec(vec(select(REGEX_PARTS), 0..4).prop_map(|parts| parts.concat()), 1..4),
            names in vec("[abä1.]{0,4}", 0..12),
        ) {
            let patterns: Vec<MeasurementPattern> = texts.iter().map(|text| MeasurementPattern::new(text)).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let actual = match_all(&patterns.iter().collect::<Vec<_>>(), &names);
            for (text, actual) in texts.iter().zip(actual) {
                let regex = compile_regex(text).unwrap();
                let expected: Vec<usize> = (0..names.len()).filter(|index| regex.is_match(names[*index])).collect();
                prop_assert_eq!(actual, expected, "{}", text);
            }
        }
    }
}
