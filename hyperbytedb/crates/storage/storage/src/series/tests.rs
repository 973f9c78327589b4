//! Tests the index of series and tags against a plain list of tag sets.

use std::collections::{BTreeMap, BTreeSet};

use points::TagSet;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use regex::Regex;

use crate::series::budget::IndexBudget;
use crate::series::filter::{SeriesFilter, ValuePattern};
use crate::series::keys::KeyBatch;
use crate::series::select::SeriesSource;
use crate::series::tag_index::{SeriesSet, collect_series};
use crate::series::witness::{TagListing, WitnessSearch, max_search_steps};
use crate::series::{KEYS_READ, SeriesId, SeriesIndex, encode_key};

type Tags = BTreeMap<String, String>;

const KEYS: [&str; 3] = ["a", "b", "c"];
const PATTERNS: [&str; 8] = ["", "x", "^x", "^(x1|y2)$", "^x.*2$", "^$", "[12]$", "^xx|y"];

fn tags() -> impl Strategy<Value = Tags> {
    prop::collection::btree_map(
        prop::sample::select(KEYS.to_vec()).prop_map(str::to_owned),
        "[xy]{1,2}[0-9\u{0}]{0,2}",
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

/// The series of each tag key, followed by those of each of its values.
fn tag_index_contents(index: &SeriesIndex) -> Vec<(String, Vec<SeriesId>)> {
    let mut contents = Vec::new();
    for (key, values) in index.tag_index().keys() {
        contents.push((key.to_owned(), values.series().iter().collect()));
        for (value, postings) in values.iter() {
            contents.push((value.to_owned(), postings.series().newest_first().collect()));
        }
    }
    contents
}

fn series_tags(index: &SeriesIndex, id: SeriesId) -> Tags {
    index.tags(id).0.into_iter().collect()
}

fn sorted_tags(index: &SeriesIndex, series: &SeriesSet) -> Vec<Tags> {
    let mut result = Vec::new();
    index.visit_sorted(series, &IndexBudget::unlimited(), &mut |id| {
        result.push(series_tags(index, id));
        true
    });
    result
}

/// The first `count` values of a tag in some series.
fn first_values(
    index: &SeriesIndex,
    key: &str,
    series: Option<&SeriesSet>,
    count: usize,
    budget: &IndexBudget,
) -> Vec<String> {
    let mut values = Vec::new();
    index.visit_values(key, series, count, budget, &mut |value| {
        values.push(value.to_owned());
        values.len() < count
    });
    values
}

/// Runs a search to its end. Returns the witnesses, and the number of series that were tested.
fn find_witnesses(
    index: &SeriesIndex,
    mut search: WitnessSearch<'_>,
    test: impl Fn(SeriesSet) -> SeriesSet,
) -> (Option<SeriesSet>, u64) {
    let mut tested_count = 0;
    while let Some(sample) = search.next_sample(index) {
        tested_count += sample.len();
        search.record(&sample, &test(sample.clone()));
    }
    (search.into_witnesses(), tested_count)
}

/// What a statement lists for some series, computed without the index. Keys are listed with empty values.
fn model_listing(series: Vec<Tags>, listing: TagListing<'_>) -> Vec<(String, String)> {
    let pairs = series.into_iter().flatten();
    let TagListing::Values {
        key_filter,
        value_filter,
        count,
    } = listing
    else {
        let keys: BTreeSet<_> = pairs.map(|(key, _)| (key, String::new())).collect();
        return keys.into_iter().collect();
    };
    let matching = pairs.filter(|(key, value)| key_filter(key) && value_filter(value));
    let sorted: BTreeSet<_> = matching.collect();
    sorted.into_iter().take(count).collect()
}

fn value_count() -> impl Strategy<Value = usize> {
    prop_oneof![1_usize..20, Just(usize::MAX)]
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(test_support::random::seed_or(1)),
        ..ProptestConfig::default()
    })]

    #[test]
    fn find_next_agrees_with_find_in_any_order(steps in steps()) {
        let (index, _) = apply_steps(&steps);
        let mut next_id = 0;
        for (_, tags) in steps {
            let key = encode_key(&TagSet(tags.into_iter().collect()));
            prop_assert_eq!(index.find_next(&key, &mut next_id), index.find(&key));
        }
    }

    #[test]
    fn index_counts_no_bytes_once_all_its_series_are_dropped(steps in steps()) {
        let (mut index, _) = apply_steps(&steps);
        prop_assert_eq!(index.bytes() == 0, index.is_empty());

        for id in index.live().clone() {
            index.drop_series(id);
        }

        prop_assert_eq!(index.bytes(), 0);
    }

    #[test]
    fn loaded_index_equals_one_that_was_built_series_by_series(
        steps in steps(),
        is_sorted: bool,
        batch_len in 1..50_usize,
    ) {
        let (written, _) = apply_steps(&steps);
        let mut keys: Vec<&[u8]> = written.ids().map(|id| written.key(id)).collect();
        if is_sorted {
            keys.sort_unstable();
        }
        let mut loaded = SeriesIndex::load(keys.chunks(batch_len).map(|keys| {
            let mut batch = KeyBatch::default();
            keys.iter().for_each(|key| batch.push(key));
            batch
        })).unwrap();
        let mut inserted = SeriesIndex::default();
        for key in &keys {
            prop_assert_eq!(loaded.find(key), Some(inserted.insert(key).0));
        }
        prop_assert_eq!(loaded.first_unpersisted, keys.len());
        prop_assert_eq!(loaded.live(), inserted.live());
        prop_assert_eq!(loaded.bytes(), inserted.bytes());
        prop_assert_eq!(tag_index_contents(&loaded), tag_index_contents(&inserted));
        for (_, tags) in steps {
            let key = encode_key(&TagSet(tags.into_iter().collect()));
            prop_assert_eq!(loaded.insert(&key), inserted.insert(&key));
        }
        prop_assert_eq!(tag_index_contents(&loaded), tag_index_contents(&inserted));
    }

    #[test]
    fn search_is_exact_unless_its_budget_is_exhausted(
        steps in steps(),
        filter in filter(),
        count in value_count(),
        max_steps in prop_oneof![0_u64..50, 0_u64..5_000],
    ) {
        let (index, model) = apply_steps(&steps);
        let expected = model.selected(&filter);
        for key in KEYS {
            let budget = IndexBudget::new(Some(max_steps));
            let series = index.select_within(&filter, &budget);
            let actual = first_values(&index, key, Some(&series), count, &budget);
            let values: BTreeSet<&String> = expected.iter().filter_map(|tags| tags.get(key)).collect();
            prop_assert!(budget.is_exhausted() || actual.iter().eq(values.into_iter().take(count)));
        }
        let budget = IndexBudget::new(Some(max_steps));
        let mut actual = Vec::new();
        index.visit_sorted(&index.select_within(&filter, &budget), &budget, &mut |id| {
            actual.push(series_tags(&index, id));
            true
        });
        prop_assert!(budget.is_exhausted() || actual == expected);
    }

    #[test]
    fn witnesses_give_the_same_listing_as_all_matching_series(
        steps in steps(),
        filters in (filter(), filter()),
        (count, skipped_key, skipped_end) in (value_count(), "[a-d]", "[1-3]"),
        max_steps in prop_oneof![0_u64..5_000, Just(u64::MAX)],
    ) {
        let (index, model) = apply_steps(&steps);
        let budget = IndexBudget::unlimited();
        // The second filter stands for a test that the index knows nothing about, like a condition on time.
        let (filter, opaque) = filters;
        let (candidates, costly) = index.select_cheaply(&filter, &budget);
        let tested = SeriesFilter::And(costly.into_iter().chain([opaque.clone()]).collect());
        let matching = model.selected(&SeriesFilter::And(vec![filter, opaque]));
        let values = TagListing::Values {
            key_filter: &|key| key != skipped_key,
            value_filter: &|value| !value.ends_with(&skipped_end),
            count,
        };
        for listing in [TagListing::Keys, values] {
            let search = WitnessSearch::new(listing, candidates.clone(), max_steps, &budget);
            let (witnesses, _) = find_witnesses(&index, search, |sample| index.retain(sample, &tested, &budget));
            prop_assert!(witnesses.is_some() || max_steps < u64::MAX);
            if let Some(witnesses) = witnesses {
                let actual = model_listing(sorted_tags(&index, &witnesses), listing);
                prop_assert_eq!(actual, model_listing(matching.clone(), listing));
            }
        }
    }

    #[test]
    fn set_is_collected_from_ids_in_any_order(
        ids in prop_oneof![prop::collection::vec(0_u32..500, 0..50), prop::collection::vec(any::<u32>(), 0..50)],
    ) {
        let expected: BTreeSet<u32> = ids.iter().copied().collect();
        prop_assert!(collect_series(ids).iter().eq(expected));
    }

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
            let actual = first_values(&index, key, Some(&series), usize::MAX, &IndexBudget::unlimited());
            prop_assert_eq!(actual, values.into_iter().collect::<Vec<_>>());
        }
        // The longer lists are not grouped through the tag index.
        for keys in ["bda", "cdabc", "dbeb"] {
            let dimensions: Vec<String> = keys.chars().map(String::from).collect();
            let mut groups: BTreeMap<Vec<String>, Vec<Tags>> = BTreeMap::new();
            for tags in &expected {
                let values = dimensions.iter().map(|key| tags.get(key).cloned().unwrap_or_default());
                groups.entry(values.collect()).or_default().push(tags.clone());
            }
            let mut actual = Vec::new();
            index.visit_groups(&series, &dimensions, &mut |values, ids| {
                let values: Vec<String> = values.iter().map(ToString::to_string).collect();
                actual.push((values, sorted_tags(&index, &ids.collect::<SeriesSet>())));
            });
            prop_assert_eq!(actual, groups.into_iter().collect::<Vec<_>>());
        }
    }

    #[test]
    fn quick_checks_of_the_index_agree_with_its_series(steps in steps(), filter in filter()) {
        let (index, model) = apply_steps(&steps);

        prop_assert!(filter.may_match(&index) || model.selected(&filter).is_empty());
        let all = model.selected(&SeriesFilter::Const(true));
        for key in KEYS {
            let values: BTreeSet<_> = all.iter().map(|tags| tags.get(key)).collect();
            prop_assert_eq!(index.is_uniform(key), values.len() <= 1);
        }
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
fn filter_that_needs_a_missing_tag_or_value_cannot_match() {
    let index = large_index();
    let matching = |key: &str, pattern| SeriesFilter::Match {
        key: key.to_owned(),
        pattern: ValuePattern::new(Regex::new(pattern).unwrap()),
    };

    for filter in [
        equal("region", "r10"),
        equal("zone", "r01"),
        matching("region", "^(r10|r11)$"),
        matching("zone", "r"),
        SeriesFilter::And(vec![equal("region", "r01"), equal("host", "none")]),
        SeriesFilter::Or(vec![equal("region", "r10"), equal("host", "none")]),
    ] {
        assert!(!filter.may_match(&index), "{filter:?}");
    }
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
    let budget = IndexBudget::new(Some(2_000));
    for series in [None, Some(index.select(&equal("region", "r03")))] {
        let key_reads = keys_read(|| {
            let values = first_values(&index, "host", series.as_ref(), 5, &budget);
            assert_eq!(values.len(), 5);
        });
        assert_eq!(key_reads, 0);
    }
    // The values of a few series are read from their keys.
    let single_host = index.select(&equal("host", "host00003"));
    let key_reads = keys_read(|| {
        let values = first_values(&index, "region", Some(&single_host), 5, &budget);
        assert_eq!(values, ["r03"]);
    });
    assert!(key_reads <= 1, "{key_reads}");
    assert!(!budget.is_exhausted());
}

#[test]
fn listing_that_exceeds_the_budget_is_not_begun() {
    let budget = IndexBudget::new(Some(2_000));
    let values = first_values(&large_index(), "host", None, usize::MAX, &budget);
    assert!(values.is_empty() && budget.is_exhausted());
}

#[test]
fn witness_search_tests_few_series_whether_or_not_any_pass() {
    let index = large_index();
    let budget = IndexBudget::unlimited();
    let listing = TagListing::Values {
        key_filter: &|key| key == "region",
        value_filter: &|_| true,
        count: usize::MAX,
    };
    let max_steps = max_search_steps(&index, index.live());
    let search = || WitnessSearch::new(listing, index.live().clone(), max_steps, &budget);
    let newest: SeriesSet = (19_900..20_000).collect();
    let (witnesses, tested_count) = find_witnesses(&index, search(), |sample| sample & &newest);
    assert_eq!(
        (witnesses.map(|set| set.len()), tested_count),
        (Some(10), 10)
    );
    let (witnesses, tested_count) = find_witnesses(&index, search(), |_| SeriesSet::new());
    assert!(witnesses.is_none() && tested_count < 100, "{tested_count}");
}

#[test]
fn first_series_are_visited_without_sorting_all_series() {
    let index = large_index();
    let mut first = Vec::new();
    let key_reads = keys_read(|| {
        index.visit_sorted(index.live(), &IndexBudget::unlimited(), &mut |id| {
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
        let mut regions = 0;
        index.visit_groups(index.live(), &["region".to_owned()], &mut |_, _| {
            regions += 1
        });
        assert_eq!(regions, 10);
    });
    assert_eq!(key_reads, 0);
}

fn many_tag_keys() -> Vec<String> {
    (0..20_000).map(|n| format!("job{n:05}")).collect()
}

#[test]
fn series_with_a_tag_key_each_are_grouped_without_overflowing_the_stack() {
    let keys = many_tag_keys();
    let writes: Vec<_> = keys
        .iter()
        .map(|key| (true, Tags::from([(key.clone(), "done".to_owned())])))
        .collect();
    let (index, _) = apply_steps(&writes);

    let mut groups = Vec::new();
    index.visit_groups(index.live(), &keys, &mut |_, ids| {
        groups.push(ids.collect::<Vec<_>>());
    });

    let expected = index.live().iter().rev().map(|id| vec![id]);
    assert!(expected.eq(groups));
}

#[test]
fn series_that_share_many_tags_are_sorted_without_overflowing_the_stack() {
    let shared: Tags = many_tag_keys()
        .into_iter()
        .map(|key| (key, "done".to_owned()))
        .collect();
    let writes = ["c", "e", "a", "d", "b"].map(|zone| {
        let mut tags = shared.clone();
        tags.insert("zone".to_owned(), zone.to_owned());
        (true, tags)
    });
    let (index, _) = apply_steps(&writes);

    let sorted = sorted_tags(&index, index.live());

    let zones: String = sorted.iter().map(|tags| tags["zone"].as_str()).collect();
    assert_eq!(zones, "abcde");
}

/// An index to which a series is added each time that a search has released it.
struct Growing(std::cell::RefCell<SeriesIndex>, std::cell::Cell<usize>);

impl SeriesSource for Growing {
    fn with_index<R>(&self, f: impl FnOnce(&SeriesIndex) -> R) -> R {
        let host = format!("new{}", self.1.replace(self.1.get() + 1));
        self.0
            .borrow_mut()
            .insert(&encode_key(&TagSet(vec![("host".into(), host)])));
        f(&self.0.borrow())
    }
}

#[test]
fn long_search_lets_writes_in_and_ends_when_its_statement_stops() {
    let filter = SeriesFilter::Match {
        key: "host".into(),
        pattern: ValuePattern::new(Regex::new("t.*7$").unwrap()),
    };
    let search = |budget: &IndexBudget| {
        let source = Growing(large_index().into(), 0.into());
        (source.select_within(&filter, budget).len(), source.1.get())
    };
    let (found, locks) = search(&IndexBudget::unlimited());
    assert!(found == 2000 && locks > 1000, "{found} {locks}");
    let stopping = IndexBudget::unlimited().with_stop(|| true);
    assert!(search(&stopping).1 < locks / 10 && stopping.is_exhausted());
}
