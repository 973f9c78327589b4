//! Limits the work of searches in the series index.
//!
//! The size of the index says little about the cost of a search: the first hundred of a million tag values take
//! microseconds. Searches therefore count their steps, so that a caller who must not be delayed can try any of them.
//! One step takes about 20 ns.

use std::cell::Cell;
use std::fmt;

use crate::series::tag_index::{SeriesRef, SeriesSet};

/// The steps to visit one tag value.
pub(crate) const VALUE_STEPS: u64 = 2;
/// The steps to test one tag value against a regular expression.
pub(crate) const REGEX_STEPS: u64 = 4;
/// The steps to read the key of one series and to sort or test it.
pub(crate) const KEY_STEPS: u64 = 12;
/// The steps between two questions whether a search must stop.
const CHECK_STEPS: u64 = 256;
/// The number of series in a sparse set that are merged or copied in one step.
const SPARSE_SERIES_PER_STEP: u64 = 16;
/// The number of ids in the range of a dense set that are merged or copied in one step.
const DENSE_IDS_PER_STEP: u64 = 512;
/// A set is stored as sorted lists if it has fewer than one in this many ids, and as bitmaps otherwise.
const SPARSE_RATIO: u64 = 16;

/// The steps that searches may still take.
///
/// Once it is exhausted, searches stop early and their results are incomplete. Whoever sets a limit must check
/// [`IndexBudget::is_exhausted`] before using a result.
#[derive(Default)]
pub struct IndexBudget {
    /// `None` for no limit.
    remaining: Cell<Option<u64>>,
    is_exhausted: Cell<bool>,
    /// Exhausts the budget by returning true.
    must_stop: Option<Box<dyn Fn() -> bool + Send>>,
    /// The steps since `must_stop` was last asked.
    unchecked_steps: Cell<u64>,
}

impl fmt::Debug for IndexBudget {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("IndexBudget")
            .field("remaining", &self.remaining)
            .finish_non_exhaustive()
    }
}

impl IndexBudget {
    /// A budget of `max_steps` steps; `None` means no limit.
    #[must_use]
    pub fn new(max_steps: Option<u64>) -> Self {
        Self {
            remaining: Cell::new(max_steps),
            ..Self::default()
        }
    }

    /// Also ends searches once `must_stop` returns true. It is called every few microseconds, maybe under a table's lock.
    #[must_use]
    pub fn with_stop(self, must_stop: impl Fn() -> bool + Send + 'static) -> Self {
        Self {
            must_stop: Some(Box::new(must_stop)),
            ..self
        }
    }

    /// A budget that is never exhausted.
    #[must_use]
    pub fn unlimited() -> Self {
        Self::new(None)
    }

    /// Returns true if `steps` are left, and exhausts the budget otherwise. Work that is known to be too much is thus
    /// not begun.
    #[inline]
    #[must_use]
    pub fn require(&self, steps: u64) -> bool {
        if self.remaining.get().is_some_and(|left| left < steps) {
            self.is_exhausted.set(true);
        }
        !self.is_exhausted()
    }

    /// Like [`IndexBudget::require`], but also deducts the steps.
    #[inline]
    #[must_use]
    pub fn spend(&self, steps: u64) -> bool {
        let unchecked = self.unchecked_steps.get().saturating_add(steps);
        self.unchecked_steps.set(if unchecked < CHECK_STEPS {
            unchecked
        } else {
            0
        });
        if unchecked >= CHECK_STEPS && self.must_stop.as_ref().is_some_and(|stop| stop()) {
            self.is_exhausted.set(true);
        }
        let is_allowed = self.require(steps);
        let left = self.remaining.get();
        self.remaining
            .set(left.map(|left| left.saturating_sub(steps)));
        is_allowed
    }

    /// Returns true if a search ran out of steps.
    #[inline]
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        self.is_exhausted.get()
    }
}

fn id_range(series: &SeriesSet) -> u64 {
    u64::from(series.max().unwrap_or(0) - series.min().unwrap_or(0))
}

/// The steps to copy a set, or to merge it into another.
pub(crate) fn set_steps(series: &SeriesSet) -> u64 {
    1 + (series.len() / SPARSE_SERIES_PER_STEP).min(id_range(series) / DENSE_IDS_PER_STEP)
}

/// Tests the series of many tag values against one set, and estimates the steps that each test takes.
pub(crate) struct OverlapTest<'a> {
    series: &'a SeriesSet,
    /// The size of the set if it is sparse, because every test may then go through all of it.
    sparse_len: u64,
}

impl<'a> OverlapTest<'a> {
    pub fn new(series: &'a SeriesSet) -> Self {
        let is_sparse = series.len() < id_range(series) / SPARSE_RATIO;
        let sparse_len = if is_sparse { series.len() } else { 0 };
        Self { series, sparse_len }
    }

    /// The steps to compare all series of `other` with the set.
    #[inline]
    pub fn max_steps(&self, other: SeriesRef<'_>) -> u64 {
        match other {
            SeriesRef::List(list) => list.len() as u64,
            SeriesRef::Set(set) => 1 + (set.len() + self.sparse_len) / SPARSE_SERIES_PER_STEP,
        }
    }

    /// Returns whether one of the series is in the set, and the steps taken to find that out.
    #[inline]
    pub fn run(&self, other: SeriesRef<'_>) -> (bool, u64) {
        let overlaps = other.intersects(self.series);
        let steps = self.max_steps(other);
        // The test ends at the first common series, which usually comes early.
        (overlaps, if overlaps { 1 + steps / 16 } else { steps })
    }
}
