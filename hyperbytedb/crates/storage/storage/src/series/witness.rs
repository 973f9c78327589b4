//! Finds the tags of the series that pass a costly test, while testing only a few of them.
//!
//! A listing of tag keys or values does not need all series that satisfy its condition. One series with each key or
//! value is enough: its witness. This matters for conditions on time and for patterns on tags with many values, which
//! take tens of milliseconds for a million series.
//!
//! The search runs in rounds. Each round samples some untested series of every key or value that has no witness yet,
//! and the caller tests the sample without holding the table lock. Samples grow from round to round. The highest ids
//! are sampled first: dashboards ask about recent time, and series created since the last start have the highest ids.
//!
//! A key or value that has no witness is ruled out only after all its series have failed. Samples are costlier per series
//! than one test of all candidates, so the search gives up before it costs as much as that.
//!
//! The size of the index says little about the cost of a statement: the first hundred of a million tag values take
//! microseconds. Searches therefore count their steps, and a statement leaves the thread that received it only if it runs
//! out of them. The results are exact either way, and the index needs no additional memory.

use std::time::{Duration, Instant};

use crate::series::budget::{IndexBudget, OverlapTest, VALUE_STEPS};
use crate::series::tag_index::{SeriesRef, SeriesSet, collect_series};
use crate::series::{SeriesId, SeriesIndex};

/// The factor by which samples grow in each round.
const SAMPLE_GROWTH: usize = 4;
/// The estimated steps to test one sampled series.
const SAMPLE_STEPS: u64 = 128;
/// The steps that the search may take for each candidate, if the table has many more series than candidates.
const MAX_STEPS_PER_CANDIDATE: u64 = 16;

/// The search gives up if one sample takes longer.
const MAX_SAMPLE_TIME: Duration = Duration::from_millis(100);

/// The tags that a statement lists.
#[derive(Clone, Copy)]
pub enum TagListing<'a> {
    Keys,
    /// The first `count` pairs of a matching key and a matching value.
    Values {
        key_filter: &'a dyn Fn(&str) -> bool,
        value_filter: &'a dyn Fn(&str) -> bool,
        count: usize,
    },
}

/// The state of a search for witnesses.
pub(crate) struct WitnessSearch<'a> {
    listing: TagListing<'a>,
    /// The candidates that have not failed the test.
    candidates: SeriesSet,
    witnesses: SeriesSet,
    /// The number of series to sample for each key or value.
    sample_len: usize,
    tested_count: u64,
    is_complete: bool,
    /// The search gives up when this is exhausted.
    allowance: IndexBudget,
    budget: &'a IndexBudget,
}

/// The steps after which a search among some of a table's series gives up.
pub(crate) fn max_search_steps(index: &SeriesIndex, candidates: &SeriesSet) -> u64 {
    (index.len() as u64 / 2).min(candidates.len() * MAX_STEPS_PER_CANDIDATE)
}

impl<'a> WitnessSearch<'a> {
    pub fn new(
        listing: TagListing<'a>,
        candidates: SeriesSet,
        max_steps: u64,
        budget: &'a IndexBudget,
    ) -> Self {
        Self {
            listing,
            candidates,
            witnesses: SeriesSet::new(),
            sample_len: 1,
            tested_count: 0,
            is_complete: false,
            allowance: IndexBudget::new(Some(max_steps)),
            budget,
        }
    }

    /// The series to test next; `None` when the search has ended.
    pub fn next_sample(&mut self, index: &SeriesIndex) -> Option<SeriesSet> {
        if self.is_complete {
            return None;
        }
        let keys = index.tag_index().keys();
        let sample = match self.listing {
            TagListing::Keys => {
                let groups = keys.map(|(_, values)| Some(SeriesRef::Set(values.series())));
                self.sample(groups, usize::MAX)?
            }
            TagListing::Values {
                key_filter,
                value_filter,
                count,
            } => {
                let keys: Vec<_> = keys.filter(|(key, _)| key_filter(key)).collect();
                let value_count: usize = keys.iter().map(|(_, values)| values.len()).sum();
                let first_steps = value_count.min(count) as u64 * SAMPLE_STEPS;
                if self.sample_len == 1 && !self.allowance.require(first_steps) {
                    return None;
                }
                let values = keys.iter().flat_map(|(_, values)| values.iter());
                let groups =
                    values.map(|(value, postings)| value_filter(value).then(|| postings.series()));
                self.sample(groups, count)?
            }
        };
        self.is_complete = sample.is_empty();
        (!self.is_complete).then(|| collect_series(sample))
    }

    /// Samples series until the first `count` groups with candidates are likely to get witnesses. A group is the series
    /// of one key or value, or `None` if that is not listed. Returns `None` to give up.
    fn sample<'g>(
        &self,
        groups: impl Iterator<Item = Option<SeriesRef<'g>>>,
        count: usize,
    ) -> Option<Vec<SeriesId>> {
        let spend = |steps| self.allowance.spend(steps) && self.budget.spend(steps);
        let overlaps = |test: &OverlapTest<'_>, group| {
            let (overlaps, steps) = test.run(group);
            spend(steps).then_some(overlaps)
        };

        let candidates = OverlapTest::new(&self.candidates);
        let witnesses = OverlapTest::new(&self.witnesses);
        let mut witnessed = 0;
        let mut sampled = 0;
        let mut sample = Vec::new();
        let started = Instant::now();

        for (turn, group) in groups.enumerate() {
            // The statement's filter of values runs under the table's lock here, and may be very long.
            if turn % 64 == 63 && started.elapsed() > MAX_SAMPLE_TIME {
                return None;
            }
            // The more rounds have failed, the fewer of the sampled groups are expected to get a witness.
            if witnessed + sampled / self.sample_len >= count {
                break;
            }

            if !spend(VALUE_STEPS) {
                return None;
            }
            let Some(group) = group else {
                continue;
            };
            if !overlaps(&candidates, group)? {
                continue;
            }
            if !self.witnesses.is_empty() && overlaps(&witnesses, group)? {
                witnessed += 1;
                continue;
            }

            sampled += 1;
            let end = sample.len() + self.sample_len;
            for id in group.newest_first() {
                if !spend(1) {
                    return None;
                }
                if self.candidates.contains(id) {
                    // The test itself charges the budget.
                    if !self.allowance.spend(SAMPLE_STEPS) {
                        return None;
                    }
                    sample.push(id);
                }
                if sample.len() == end {
                    break;
                }
            }
        }

        // Give up early if so few series have passed that the missing witnesses are out of reach.
        let missing_count = sampled.min(count - witnessed) as u64;
        let tests_per_witness = self.tested_count / (self.witnesses.len() + 1);
        let steps = missing_count * tests_per_witness * SAMPLE_STEPS;
        self.allowance.require(steps).then_some(sample)
    }

    /// Records which series of the last sample have passed the test.
    pub fn record(&mut self, sample: &SeriesSet, passed: &SeriesSet) {
        let failed = sample - passed;
        // If none failed, every sampled group has a witness, and the next round would find nothing to sample.
        self.is_complete = failed.is_empty();
        self.candidates -= failed;
        self.witnesses |= passed;
        self.tested_count += sample.len();
        self.sample_len = self.sample_len.saturating_mul(SAMPLE_GROWTH);
    }

    /// Series that have passed the test, and that give the same listing as all candidates that would pass it. `None` if
    /// the search gave up.
    pub fn into_witnesses(self) -> Option<SeriesSet> {
        self.is_complete.then_some(self.witnesses)
    }
}
