//! Conditions on the tags of series.

use std::borrow::Cow;
use std::sync::Arc;

use regex::Regex;
use regex_syntax::hir::literal::{ExtractKind, Extractor};
use regex_syntax::hir::{Hir, HirKind, Look};

use crate::series::tag_index::{Postings, TagValues};
use crate::series::{SeriesIndex, tag_pairs};

/// [`SeriesFilter::may_match`] runs under a table's lock, so it does not look at longer lists of conditions or values.
const MAX_LOOKUPS: usize = 32;

/// A condition on tags. A missing tag has the empty value.
#[derive(Debug, Clone)]
pub enum SeriesFilter {
    /// All series, or none.
    Const(bool),
    Equal {
        key: String,
        value: String,
    },
    Match {
        key: String,
        pattern: ValuePattern,
    },
    /// Two tags have the same value.
    EqualKeys(String, String),
    Not(Box<SeriesFilter>),
    And(Vec<SeriesFilter>),
    Or(Vec<SeriesFilter>),
}

/// A regular expression and the tag values that it can match, or just a list of values.
///
/// Copies share the expression, because each new copy of a [`Regex`] builds its automaton again.
#[derive(Debug, Clone)]
pub struct ValuePattern(Arc<(Option<Regex>, PatternScope)>);

/// The values that a pattern can match.
#[derive(Debug, PartialEq, Eq)]
enum PatternScope {
    /// It matches these values and no others; sorted. Dashboards express "one of these values" as `^(a1|b2)$`.
    Values(Vec<String>),
    /// Every match begins with one of these. They are sorted, and none is a prefix of another.
    Prefixes(Vec<String>),
    /// It may match any value.
    Any,
}

/// The number of literals that are extracted from a short pattern, at most.
const MIN_LITERAL_LIMIT: usize = 250;
/// The same for a long pattern. The time to extract the literals grows with the square of their number.
const MAX_LITERAL_LIMIT: usize = 4096;

impl ValuePattern {
    #[must_use]
    pub fn new(regex: Regex) -> Self {
        let scope = anchored_scope(regex.as_str()).unwrap_or(PatternScope::Any);
        Self(Arc::new((Some(regex), scope)))
    }

    /// Matches exactly these values.
    #[must_use]
    pub fn one_of(mut values: Vec<String>) -> Self {
        values.sort_unstable();
        values.dedup();
        Self(Arc::new((None, PatternScope::Values(values))))
    }

    fn scope(&self) -> &PatternScope {
        &self.0.1
    }

    #[must_use]
    pub fn is_match(&self, value: &str) -> bool {
        match &*self.0 {
            (_, PatternScope::Values(values)) => {
                let position = values.binary_search_by(|listed| listed.as_str().cmp(value));
                position.is_ok()
            }
            (regex, _) => regex.as_ref().is_some_and(|regex| regex.is_match(value)),
        }
    }

    /// All values that match, if they are known.
    pub(super) fn listed_values(&self) -> Option<&[String]> {
        match self.scope() {
            PatternScope::Values(values) => Some(values),
            PatternScope::Prefixes(_) | PatternScope::Any => None,
        }
    }

    /// Returns true if not all values of a tag are candidates.
    pub(super) fn is_anchored(&self) -> bool {
        *self.scope() != PatternScope::Any
    }

    /// The values of a tag from `first` on that may match, sorted, with their series.
    pub(super) fn candidates<'a>(
        &'a self,
        values: &'a TagValues,
        first: &'a str,
    ) -> Box<dyn Iterator<Item = (&'a str, &'a Postings)> + 'a> {
        match self.scope() {
            PatternScope::Values(listed) => {
                let rest = listed[listed.partition_point(|value| value.as_str() < first)..].iter();
                Box::new(rest.filter_map(|value| Some((value.as_str(), values.get(value)?))))
            }
            PatternScope::Prefixes(prefixes) => {
                let is_passed =
                    |prefix: &String| prefix.as_str() < first && !first.starts_with(prefix);
                let rest = prefixes[prefixes.partition_point(is_passed)..].iter();
                Box::new(rest.flat_map(move |prefix| {
                    let values = values.starting_at(first.max(prefix));
                    values.take_while(move |(value, _)| value.starts_with(prefix))
                }))
            }
            PatternScope::Any => Box::new(values.starting_at(first)),
        }
    }
}

/// The scope of a pattern that is anchored at the start and begins with literal text.
fn anchored_scope(pattern: &str) -> Option<PatternScope> {
    let hir: Hir = regex_syntax::parse(pattern).ok()?;
    if !hir.properties().look_set_prefix().contains(Look::Start) {
        return None;
    }
    let mut extractor = Extractor::new();
    extractor.kind(ExtractKind::Prefix);
    // A list of values has fewer alternatives than characters.
    extractor.limit_total(pattern.len().clamp(MIN_LITERAL_LIMIT, MAX_LITERAL_LIMIT));
    let sequence = extractor.extract(&hir);
    let mut literals = sequence
        .literals()?
        .iter()
        .map(|literal| String::from_utf8(literal.as_bytes().to_vec()).ok())
        .collect::<Option<Vec<String>>>()?;
    literals.sort();
    // The extractor ignores assertions, so its exact literals are the matches only if there are no others.
    if sequence.is_exact() && has_only_outer_anchors(&hir) {
        literals.dedup();
        return Some(PatternScope::Values(literals));
    }
    // In sorted order, a prefix comes directly before the strings that start with it.
    literals.dedup_by(|next, previous| next.starts_with(previous.as_str()));
    let has_empty_prefix = literals.iter().any(String::is_empty);
    (!has_empty_prefix).then_some(PatternScope::Prefixes(literals))
}

/// Returns true if a pattern begins with `^`, ends with `$`, and has no assertion in between.
fn has_only_outer_anchors(hir: &Hir) -> bool {
    let HirKind::Concat(parts) = hir.kind() else {
        return false;
    };
    let [first, inner @ .., last] = parts.as_slice() else {
        return false;
    };
    let has_no_assertion = |part: &Hir| part.properties().look_set().is_empty();
    *first.kind() == HirKind::Look(Look::Start)
        && *last.kind() == HirKind::Look(Look::End)
        && inner.iter().all(has_no_assertion)
}

impl SeriesFilter {
    /// The negation of the condition.
    #[must_use]
    pub fn negated(self) -> Self {
        match self {
            SeriesFilter::Const(value) => SeriesFilter::Const(!value),
            SeriesFilter::Not(inner) => *inner,
            other => SeriesFilter::Not(Box::new(other)),
        }
    }

    /// The condition itself if `positive`, otherwise its negation.
    #[must_use]
    pub fn negated_unless(self, positive: bool) -> Self {
        if positive { self } else { self.negated() }
    }

    /// Returns true if a series with these tags matches. `tag_value` returns an empty string for a missing tag.
    pub fn matches<'v>(&self, tag_value: &dyn Fn(&str) -> &'v str) -> bool {
        match self {
            SeriesFilter::Const(result) => *result,
            SeriesFilter::Equal {
                key,
                value: expected,
            } => tag_value(key) == expected,
            SeriesFilter::Match { key, pattern } => pattern.is_match(tag_value(key)),
            SeriesFilter::EqualKeys(left, right) => tag_value(left) == tag_value(right),
            SeriesFilter::Not(inner) => !inner.matches(tag_value),
            SeriesFilter::And(parts) => parts.iter().all(|part| part.matches(tag_value)),
            SeriesFilter::Or(parts) => parts.iter().any(|part| part.matches(tag_value)),
        }
    }

    /// Returns true if the series with this key matches.
    #[must_use]
    pub fn matches_key(&self, key: &[u8]) -> bool {
        let tags: Vec<_> = tag_pairs(key).collect();
        self.matches_tags(&tags)
    }

    /// Returns true if the series with these tag keys and values matches.
    pub(super) fn matches_tags(&self, tags: &[(Cow<'_, str>, Cow<'_, str>)]) -> bool {
        self.matches(&|tag_key| {
            let pair = tags.iter().find(|(tag, _)| tag == tag_key);
            pair.map_or("", |(_, value)| value)
        })
    }

    /// Returns false if the index lacks a tag or a value that the condition needs. This only looks them up, and builds no set.
    pub(crate) fn may_match(&self, index: &SeriesIndex) -> bool {
        let has_value = |key: &str, value: &str| {
            let values = index.tag_index().values(key);
            value.is_empty() || values.is_some_and(|values| values.get(value).is_some())
        };

        match self {
            Self::Const(result) => *result,
            Self::Equal { key, value } => has_value(key, value),
            Self::Match { key, pattern } => match pattern.listed_values() {
                Some(listed) if listed.len() <= MAX_LOOKUPS => {
                    listed.iter().any(|value| has_value(key, value))
                }
                _ => index.value_count(key) > 0 || pattern.is_match(""),
            },
            Self::And(parts) => {
                let mut first_parts = parts.iter().take(MAX_LOOKUPS);
                first_parts.all(|part| part.may_match(index))
            }
            Self::Or(parts) => {
                parts.len() > MAX_LOOKUPS || parts.iter().any(|part| part.may_match(index))
            }
            Self::Not(_) | Self::EqualKeys(..) => true,
        }
    }

    /// The cost of evaluating the condition. Cheaper conditions also tend to select fewer series.
    pub(super) fn cost(&self) -> u8 {
        match self {
            SeriesFilter::Const(_) => 0,
            SeriesFilter::Equal { .. } => 1,
            SeriesFilter::Match { pattern, .. } if pattern.is_anchored() => 2,
            SeriesFilter::And(parts) => parts.iter().map(SeriesFilter::cost).min().unwrap_or(0),
            SeriesFilter::Or(parts) => parts.iter().map(SeriesFilter::cost).max().unwrap_or(0),
            SeriesFilter::Not(_) => 3,
            SeriesFilter::Match { .. } | SeriesFilter::EqualKeys(..) => 4,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::series::select::SeriesSource;
    use crate::series::{SeriesIndex, encode_key};

    fn strings(list: &[&str]) -> Vec<String> {
        list.iter().map(|text| (*text).to_owned()).collect()
    }

    fn host_index(hosts: impl IntoIterator<Item = String>) -> SeriesIndex {
        let mut index = SeriesIndex::default();
        for host in hosts {
            index.insert(&encode_key(&points::TagSet(vec![("host".into(), host)])));
        }
        index
    }

    #[test]
    fn anchored_pattern_yields_its_values_or_prefixes() {
        let values = |list| Some(PatternScope::Values(strings(list)));
        let prefixes = |list| Some(PatternScope::Prefixes(strings(list)));
        assert_eq!(anchored_scope("^(b2|a1)$"), values(&["a1", "b2"]));
        assert_eq!(anchored_scope("^$"), values(&[""]));
        assert_eq!(anchored_scope("^a(b|bc)"), prefixes(&["ab"]));
        assert_eq!(anchored_scope("^a$b$"), prefixes(&["ab"]));
        assert_eq!(anchored_scope("a"), None);
        assert_eq!(anchored_scope("^a|b"), None);
        assert_eq!(anchored_scope("^a*"), None);
        assert_eq!(anchored_scope("(?m)^a"), None);
    }

    #[test]
    fn anchored_pattern_is_tested_only_on_values_with_its_prefix() {
        let index = host_index((0..20_000).map(|i| format!("host{i:05}")));
        let many: Vec<String> = (0..1_000).map(|i| format!("host{:05}", i * 7)).collect();
        for (text, count) in [
            ("^(host00017|host1999.)$".to_owned(), 11),
            (format!("^({})$", many.join("|")), 1_000),
        ] {
            let pattern = ValuePattern::new(Regex::new(&text).unwrap());
            let values = index.tag_index().values("host").unwrap();
            assert_eq!(pattern.candidates(values, "").count(), count);
            let key = "host".into();
            let filter = SeriesFilter::Match { key, pattern };
            assert_eq!(index.select(&filter).len(), count as u64);
        }
    }

    fn pattern() -> impl Strategy<Value = String> {
        let atoms = [
            "a",
            "b",
            "ab",
            "",
            "[ab]",
            ".",
            "^",
            "$",
            r"(?-u:\b)",
            "(?i:a)",
        ];
        let atom = prop::sample::select(atoms.to_vec()).prop_map(str::to_owned);
        let repeats = ["?", "*", "+", "{2}", "{0,2}"];
        let inner = atom.prop_recursive(3, 8, 2, move |inner| {
            prop_oneof![
                (inner.clone(), inner.clone()).prop_map(|(a, b)| format!("{a}{b}")),
                (inner.clone(), inner.clone()).prop_map(|(a, b)| format!("({a}|{b})")),
                (inner, prop::sample::select(repeats.to_vec()))
                    .prop_map(|(a, repeat)| format!("({a}){repeat}")),
            ]
        });
        (inner, any::<bool>())
            .prop_map(|(inner, to_end)| format!("^{inner}{}", if to_end { "$" } else { "" }))
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(test_support::random::seed_or(1)),
            ..ProptestConfig::default()
        })]

        #[test]
        fn pattern_selects_the_values_that_its_regex_matches(
            pattern in pattern(),
            hosts in prop::collection::btree_set("[abA\n]{0,4}", 0..60),
        ) {
            let regex = Regex::new(&pattern).unwrap();
            let matching = (0..).zip(&hosts).filter(|(_, host)| regex.is_match(host));
            let expected: Vec<u32> = matching.map(|(id, _)| id).collect();
            let (key, pattern) = ("host".to_owned(), ValuePattern::new(regex));
            let selected = host_index(hosts).select(&SeriesFilter::Match { key, pattern });
            prop_assert_eq!(selected.iter().collect::<Vec<_>>(), expected);
        }
    }
}
