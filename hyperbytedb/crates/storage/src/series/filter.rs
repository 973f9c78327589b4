//! Conditions on the tags of series, and the selection of series by them.

use regex::Regex;
use regex_syntax::hir::literal::{ExtractKind, Extractor};
use regex_syntax::hir::{Hir, Look};

use crate::series::tag_index::{SeriesSet, TagValues};
use crate::series::{SeriesIndex, tag_pairs};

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

/// A regular expression, and the prefixes of all values that it matches.
#[derive(Debug, Clone)]
pub struct ValuePattern {
    regex: Regex,
    /// Sorted, and none is a prefix of another; `None` if matching values may begin with anything.
    prefixes: Option<Vec<String>>,
}

/// Up to this number of series, testing each one is faster than scanning the values of a tag.
const MAX_SERIES_TO_TEST: u64 = if cfg!(test) { 4 } else { 256 };

impl ValuePattern {
    #[must_use]
    pub fn new(regex: Regex) -> Self {
        let prefixes = literal_prefixes(regex.as_str());
        Self { regex, prefixes }
    }

    #[must_use]
    pub fn is_match(&self, value: &str) -> bool {
        self.regex.is_match(value)
    }

    /// Visits the non-empty values that match, with their series. Tests only values with a possible prefix.
    fn visit(
        &self,
        values: &TagValues,
        on_match: &mut dyn FnMut(&crate::series::tag_index::Postings),
    ) {
        match &self.prefixes {
            None => {
                for (value, postings) in values.iter() {
                    if self.regex.is_match(value) {
                        on_match(postings);
                    }
                }
            }
            Some(prefixes) => {
                for prefix in prefixes {
                    for (value, postings) in values.with_prefix(prefix) {
                        if self.regex.is_match(value) {
                            on_match(postings);
                        }
                    }
                }
            }
        }
    }
}

/// If the pattern is anchored at the start, returns literal prefixes such that every match begins with one of them.
/// This matters because dashboards express "one of these values" as `^(a1|b2)$`.
fn literal_prefixes(pattern: &str) -> Option<Vec<String>> {
    let hir: Hir = regex_syntax::parse(pattern).ok()?;
    if !hir.properties().look_set_prefix().contains(Look::Start) {
        return None;
    }
    let mut extractor = Extractor::new();
    extractor.kind(ExtractKind::Prefix);
    let sequence = extractor.extract(&hir);
    let mut prefixes = sequence
        .literals()?
        .iter()
        .map(|literal| String::from_utf8(literal.as_bytes().to_vec()).ok())
        .collect::<Option<Vec<String>>>()?;
    prefixes.sort();
    // In sorted order, a prefix comes directly before the strings that start with it.
    prefixes.dedup_by(|next, previous| next.starts_with(previous.as_str()));
    let has_empty_prefix = prefixes.iter().any(String::is_empty);
    (!has_empty_prefix).then_some(prefixes)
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
        self.matches(&|tag_key| {
            let pair = tags.iter().find(|(tag, _)| tag == tag_key);
            pair.map_or("", |(_, value)| value)
        })
    }

    /// The cost of evaluating the condition. Cheaper conditions also tend to select fewer series.
    fn cost(&self) -> u8 {
        match self {
            SeriesFilter::Const(_) => 0,
            SeriesFilter::Equal { .. } => 1,
            SeriesFilter::Match { pattern, .. } if pattern.prefixes.is_some() => 2,
            SeriesFilter::And(parts) => parts.iter().map(SeriesFilter::cost).min().unwrap_or(0),
            SeriesFilter::Or(parts) => parts.iter().map(SeriesFilter::cost).max().unwrap_or(0),
            SeriesFilter::Not(_) => 3,
            SeriesFilter::Match { .. } | SeriesFilter::EqualKeys(..) => 4,
        }
    }
}

impl SeriesIndex {
    /// The live series that match a filter.
    #[must_use]
    pub fn select(&self, filter: &SeriesFilter) -> SeriesSet {
        match filter {
            SeriesFilter::Const(true) => self.live().clone(),
            SeriesFilter::Const(false) => SeriesSet::new(),
            SeriesFilter::Equal { key, value } => self.select_equal(key, value),
            SeriesFilter::Match { key, pattern } => self.select_matching(key, pattern),
            SeriesFilter::EqualKeys(left, right) => self.select_equal_keys(left, right),
            SeriesFilter::Not(inner) => self.live() - self.select(inner),
            SeriesFilter::And(parts) => self.select_matching_all(parts),
            SeriesFilter::Or(parts) => {
                let mut matched = SeriesSet::new();
                for part in parts {
                    matched |= self.select(part);
                }
                matched
            }
        }
    }

    fn select_matching_all(&self, parts: &[SeriesFilter]) -> SeriesSet {
        let mut parts: Vec<&SeriesFilter> = parts.iter().collect();
        parts.sort_by_key(|part| part.cost());
        let mut parts = parts.into_iter();
        let Some(first) = parts.next() else {
            return self.live().clone();
        };
        let mut matched = self.select(first);
        for part in parts {
            if matched.len() <= MAX_SERIES_TO_TEST {
                matched = matched
                    .into_iter()
                    .filter(|id| part.matches_key(self.key(*id)))
                    .collect();
            } else {
                matched &= self.select(part);
            }
        }
        matched
    }

    /// The series that lack a tag.
    fn select_without_tag(&self, key: &str) -> SeriesSet {
        match self.tag_index().values(key) {
            None => self.live().clone(),
            Some(values) => self.live() - values.series(),
        }
    }

    fn select_equal(&self, key: &str, value: &str) -> SeriesSet {
        let mut matched = if value.is_empty() {
            self.select_without_tag(key)
        } else {
            SeriesSet::new()
        };
        if let Some(values) = self.tag_index().values(key)
            && let Some(postings) = values.get(value)
        {
            postings.add_to(&mut matched);
        }
        matched
    }

    fn select_matching(&self, key: &str, pattern: &ValuePattern) -> SeriesSet {
        let mut matched = if pattern.is_match("") {
            self.select_without_tag(key)
        } else {
            SeriesSet::new()
        };
        let Some(values) = self.tag_index().values(key) else {
            return matched;
        };
        // Collect and sort the ids of single-series values first, because a set is built faster from ascending ids.
        let mut single_ids = Vec::new();
        pattern.visit(values, &mut |postings| match postings {
            crate::series::tag_index::Postings::One(id) => single_ids.push(*id),
            postings => postings.add_to(&mut matched),
        });
        single_ids.sort_unstable();
        matched.extend(single_ids);
        matched
    }

    fn select_equal_keys(&self, left: &str, right: &str) -> SeriesSet {
        if left == right {
            return self.live().clone();
        }
        let mut matched = self.select_without_tag(left) & self.select_without_tag(right);
        let (Some(left), Some(right)) = (
            self.tag_index().values(left),
            self.tag_index().values(right),
        ) else {
            return matched;
        };
        for (value, postings) in left.iter() {
            if let Some(other) = right.get(value) {
                let mut series = SeriesSet::new();
                postings.add_to(&mut series);
                matched |= other.intersection(&series);
            }
        }
        matched
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchored_pattern_yields_literal_prefixes() {
        let prefixes = |pattern| literal_prefixes(pattern);
        let expected = |list: &[&str]| Some(list.iter().map(|text| (*text).to_owned()).collect());
        assert_eq!(prefixes("^(b2|a1)$"), expected(&["a1", "b2"]));
        assert_eq!(prefixes("^a(b|bc)"), expected(&["ab"]));
        assert_eq!(prefixes("a"), None);
        assert_eq!(prefixes("^a|b"), None);
        assert_eq!(prefixes("^a*"), None);
        assert_eq!(prefixes("(?m)^a"), None);
        assert_eq!(prefixes("^$"), None);
    }

    #[test]
    fn anchored_pattern_is_tested_only_on_values_with_its_prefix() {
        let mut index = SeriesIndex::default();
        for i in 0..20_000 {
            let tags = points::TagSet(vec![("host".into(), format!("host{i:05}"))]);
            index.insert(&crate::series::encode_key(&tags));
        }
        let pattern = ValuePattern::new(Regex::new("^(host00017|host1999.)$").unwrap());
        let values = index.tag_index().values("host").unwrap();
        let mut tested_count = 0;
        for prefix in pattern.prefixes.as_ref().unwrap() {
            tested_count += values.with_prefix(prefix).count();
        }
        assert_eq!(tested_count, 11);
        let filter = SeriesFilter::Match {
            key: "host".into(),
            pattern,
        };
        assert_eq!(index.select(&filter).len(), 11);
    }
}
