//! Tests the index of series and tags against a plain list of tag sets.

use std::collections::{BTreeMap, BTreeSet};

use points::TagSet;
use proptest::prelude::*;
use regex::Regex;

use crate::series::filter::{SeriesFilter, ValuePattern};
use crate::series::tag_index::SeriesSet;
use crate::series::{KEYS_READ, SeriesId, SeriesIndex, encode_key};

type Tags = BTreeMap<String, String>;

const KEYS: [&str; 3] = ["a", "b", "c"];
const PATTERNS: [&str; 8] = ["", "x", "^x", "^(x1|y2)$", "^x.*2$", "^$", "[12]$", "^xx|y"];

fn tags() -> impl Strategy<Value = Tags> {
    prop::collection::btree_map(
        prop::sample::select(KEYS.to_vec()).prop_map(str::to_owned),
        "[xy]{1,2}[0-9]{0,2}",
        0..4,
    )
}

/// Steps that write (true) or drop (false) a series.
fn steps() -> impl Strategy<Value = Vec<(bool, Tags)>> {
    let few = || prop::collection::vec((prop::bool::weighted(0.7), tags()), 0..60);
    // Writes enough series with the same tag value to turn posting lists into sets, then drops some of them.
    let many = (0_u32..400, 0_u32..400).prop_map(|(written, dropped)| {
        let series = |n: u32| {
            let tag = |key: &str, value: String| (key.to_owned(), value);
            Tags::from([tag("a", format!("x{n}")), tag("b", format!("y{}", n % 3))])
        };
        let writes = (0..written).map(move |n| (true, series(n)));
        let drops = (0..dropped).map(move |n| (false, series(n)));
        writes.chain(drops).collect::<Vec<_>>()
    });
    (
        few(),
        prop_oneof![4 => Just(Vec::new()).boxed(), 1 => many.boxed()],
        few(),
    )
        .prop_map(|(a, b, c)| [a, b, c].concat())
}

fn filter() -> impl Strategy<Value = SeriesFilter> {
    let key = || prop::sample::select(vec!["a", "b", "c", "d"]).prop_map(str::to_owned);
    let pattern = prop::sample::select(PATTERNS.to_vec());
    let leaf = prop_oneof![
        any::<bool>().prop_map(SeriesFilter::Const),
        (key(), "([xy]{1,2}[0-9]{0,2})?")
            .prop_map(|(key, value)| SeriesFilter::Equal { key, value }),
        (key(), pattern).prop_map(|(key, pattern)| SeriesFilter::Match {
            key,
            pattern: ValuePattern::new(Regex::new(pattern).unwrap()),
        }),
        (key(), key()).prop_map(|(left, right)| SeriesFilter::EqualKeys(left, right)),
    ];
    leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            inner.clone().prop_map(SeriesFilter::negated),
            prop::collection::vec(inner.clone(), 0..3).prop_map(SeriesFilter::And),
            prop::collection::vec(inner, 0..3).prop_map(SeriesFilter::Or),
        ]
    })
}

/// The model: the live series, and the ones that match a filter.
struct Model(BTreeSet<Vec<(String, String)>>);

impl Model {
    fn selected(&self, filter: &SeriesFilter) -> Vec<Tags> {
        let tags = self.0.iter().map(|list| list.iter().cloned().collect());
        tags.filter(|tags| model_matches(filter, tags)).collect()
    }
}

fn model_matches(filter: &SeriesFilter, tags: &Tags) -> bool {
    let value = |key: &String| tags.get(key).cloned().unwrap_or_default();
    match filter {
        SeriesFilter::Const(result) => *result,
        SeriesFilter::Equal {
            key,
            value: expected,
        } => value(key) == *expected,
        SeriesFilter::Match { key, pattern } => pattern.is_match(&value(key)),
        SeriesFilter::EqualKeys(left, right) => value(left) == value(right),
        SeriesFilter::Not(inner) => !model_matches(inner, tags),
        SeriesFilter::And(parts) => parts.iter().all(|part| model_matches(part, tags)),
        SeriesFilter::Or(parts) => parts.iter().any(|part| model_matches(part, tags)),
    }
}

fn apply_steps(steps: &[(bool, Tags)]) -> (SeriesIndex, Model) {
    let mut index = SeriesIndex::default();
    let mut model = Model(BTreeSet::new());
    for (is_write, tags) in steps {
        let list: Vec<_> = tags.clone().into_iter().collect();
        let key = encode_key(&TagSet(list.clone()));
        if *is_write {
            let (_, is_new) = index.insert(&key);
            assert_eq!(is_new, model.0.insert(list));
        } else {
            let existing = index.find(&key);
            assert_eq!(existing.is_some(), model.0.remove(&list));
            if let Some(id) = existing {
                index.drop_series(id);
            }
        }
    }
    (index, model)
}

fn series_tags(index: &SeriesIndex, id: SeriesId) -> Tags {
    index.tags(id).0.into_iter().collect()
}

fn sorted_tags(index: &SeriesIndex, series: &SeriesSet) -> Vec<Tags> {
    let mut result = Vec::new();
    index.visit_sorted(series, &mut |id| {
        result.push(series_tags(index, id));
        true
    });
    result
}

proptest! {
    #[test]
    fn index_behaves_like_a_plain_list_of_series(steps in steps(), filter in filter()) {
        let (index, model) = apply_steps(&steps);
        let series = index.select(&filter);
        // Sort the model's series in key order, by comparing their tag lists lexicographically.
        let mut expected = model.selected(&filter);
        expected.sort_by_key(|tags| tags.clone().into_iter().collect::<Vec<_>>());
        prop_assert_eq!(sorted_tags(&index, &series), expected.clone());
        let keys: BTreeSet<String> = expected.iter().flat_map(|tags| tags.keys().cloned()).collect();
        let actual: Vec<&str> = index.tag_keys(Some(&series), |_| true).collect();
        prop_assert_eq!(actual, keys.iter().collect::<Vec<_>>());
        for key in KEYS {
            let values: BTreeSet<String> = expected.iter().filter_map(|tags| tags.get(key).cloned()).collect();
            let mut actual = Vec::new();
            index.visit_values(key, Some(&series), &mut |value| {
                actual.push(value.to_owned());
                true
            });
            prop_assert_eq!(actual, values.into_iter().collect::<Vec<_>>());
        }
        let dimensions = ["b".to_owned(), "d".to_owned(), "a".to_owned()];
        let mut groups: BTreeMap<Vec<String>, Vec<Tags>> = BTreeMap::new();
        for tags in &expected {
            let values = dimensions.iter().map(|key| tags.get(key).cloned().unwrap_or_default());
            groups.entry(values.collect()).or_default().push(tags.clone());
        }
        let actual: Vec<_> = index.groups(&series, &dimensions).into_iter().map(|(values, ids)| {
            let set: SeriesSet = ids.into_iter().collect();
            (values, sorted_tags(&index, &set))
        }).collect();
        prop_assert_eq!(actual, groups.into_iter().collect::<Vec<_>>());
    }

    #[test]
    fn index_holds_only_tags_of_live_series(steps in steps()) {
        let (index, model) = apply_steps(&steps);
        prop_assert_eq!(index.len(), model.0.len());
        let pairs: BTreeSet<(String, String)> = model.0.iter().flatten().cloned().collect();
        let mut actual = BTreeSet::new();
        for (key, values) in index.tag_index().keys() {
            for (value, postings) in values.iter() {
                prop_assert!(postings.len() > 0);
                actual.insert((key.to_owned(), value.to_owned()));
            }
        }
        prop_assert_eq!(actual, pairs);
    }
}

/// 20,000 series, each with a host of its own, in 10 regions.
fn large_index() -> SeriesIndex {
    let mut index = SeriesIndex::default();
    for n in 0..20_000_u32 {
        let n = n * 7_919 % 20_000;
        let tag = |key: &str, value: String| (key.to_owned(), value);
        let tags = vec![
            tag("host", format!("host{n:05}")),
            tag("region", format!("r{:02}", n % 10)),
        ];
        index.insert(&encode_key(&TagSet(tags)));
    }
    index
}

fn equal(key: &str, value: &str) -> SeriesFilter {
    let (key, value) = (key.to_owned(), value.to_owned());
    SeriesFilter::Equal { key, value }
}

/// The number of series keys that `work` reads.
fn keys_read(work: impl FnOnce()) -> usize {
    KEYS_READ.set(0);
    work();
    KEYS_READ.get()
}

#[test]
fn filters_do_not_scan_series_keys() {
    let index = large_index();
    let pattern = ValuePattern::new(Regex::new("^r0[1-9]$").unwrap());
    let key = "region".to_owned();
    let matching = SeriesFilter::Match { key, pattern };
    let both = SeriesFilter::And(vec![matching, equal("host", "host00003").negated()]);
    let key_reads = keys_read(|| assert_eq!(index.select(&both).len(), 17_999));
    assert_eq!(key_reads, 0);
    // Only one series is left to be tested.
    let single_host = SeriesFilter::And(vec![both, equal("host", "host00004")]);
    let key_reads = keys_read(|| assert_eq!(index.select(&single_host).len(), 1));
    assert!(key_reads <= 1, "{key_reads}");
}

#[test]
fn few_keys_are_read_to_visit_the_first_tag_values() {
    let index = large_index();
    for series in [None, Some(index.select(&equal("region", "r03")))] {
        let mut visit_count = 0;
        let key_reads = keys_read(|| {
            index.visit_values("host", series.as_ref(), &mut |_| {
                visit_count += 1;
                visit_count < 5
            });
        });
        assert_eq!((visit_count, key_reads), (5, 0));
    }
    // The values of a few series are read from their keys.
    let single_host = index.select(&equal("host", "host00003"));
    let key_reads =
        keys_read(|| index.visit_values("region", Some(&single_host), &mut |value| value == "r03"));
    assert!(key_reads <= 1, "{key_reads}");
}

#[test]
fn first_series_are_visited_without_sorting_all_series() {
    let index = large_index();
    let mut first = Vec::new();
    let key_reads = keys_read(|| {
        index.visit_sorted(index.live(), &mut |id| {
            first.push(id);
            first.len() < 3
        });
    });
    assert!(key_reads <= 100, "{key_reads}");
    let hosts: Vec<_> = first
        .iter()
        .map(|id| series_tags(&index, *id)["host"].clone())
        .collect();
    assert_eq!(hosts, ["host00000", "host00001", "host00002"]);
}

#[test]
fn grouping_by_low_cardinality_tag_reads_no_keys() {
    let index = large_index();
    let key_reads = keys_read(|| {
        assert_eq!(index.groups(index.live(), &["region".to_owned()]).len(), 10);
    });
    assert_eq!(key_reads, 0);
}
