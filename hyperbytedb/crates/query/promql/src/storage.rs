//! What the evaluator needs of a node: samples, time and memory.

use std::ops::RangeInclusive;

use crate::{Labels, Reduced, Reducer, Result};

/// A condition on one label. A series that lacks the label has the empty text there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Matcher {
    pub label: String,
    /// A pattern is valid, has the syntax of Go, and includes its anchors.
    pub value: String,
    pub is_pattern: bool,
    pub is_negated: bool,
}

impl Matcher {
    /// The only value of `label` that this matcher accepts, if it names one.
    #[must_use]
    pub fn requires(&self, label: &str) -> Option<&str> {
        (self.label == label && !self.is_pattern && !self.is_negated).then_some(&self.value)
    }
}

/// The series that satisfy all matchers, within a range of times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selector {
    pub matchers: Vec<Matcher>,
    pub time: RangeInclusive<i64>,
    /// The number of windows within that time.
    pub step_count: usize,
    /// The markers stay for a plain selector, where they end the series, and are left out of a range.
    pub keeps_markers: bool,
}

/// The samples of one series. The times ascend strictly, and a value may be [`STALE`](crate::STALE).
#[derive(Debug, Clone, Copy)]
pub struct Samples<'a> {
    pub times: &'a [i64],
    pub values: &'a [f64],
}

/// Receives one series. It may select other series meanwhile.
pub type SeriesVisitor<'a> = dyn FnMut(Labels, Reduced) -> Result<()> + 'a;

pub trait Storage: Sync {
    /// Visits each series that has samples for the selector with this index in [`Plan::selectors`](crate::Plan::selectors),
    /// after `reducer` has been given these samples, on any thread. No two series have the same labels, and their order
    /// depends only on the data.
    ///
    /// # Errors
    /// When the samples cannot be read, or `reducer` or `visit` fails.
    fn select(
        &self,
        selector: usize,
        reducer: Reducer<'_>,
        visit: &mut SeriesVisitor<'_>,
    ) -> Result<()>;

    /// # Errors
    /// When the query must stop.
    fn check(&self) -> Result<()>;

    /// Counts bytes against the query's memory.
    ///
    /// # Errors
    /// When they exceed it. Nothing is counted then.
    fn reserve(&self, bytes: usize) -> Result<()>;

    /// Returns reserved bytes.
    fn release(&self, bytes: usize);
}

/// Bytes that count against the query's memory until this is dropped.
pub(crate) struct Reserved<'a> {
    storage: &'a dyn Storage,
    bytes: usize,
}

impl<'a> Reserved<'a> {
    pub fn new(storage: &'a dyn Storage) -> Self {
        Self { storage, bytes: 0 }
    }

    pub fn grow(&mut self, bytes: usize) -> Result<()> {
        if bytes > 0 {
            self.storage.reserve(bytes)?;
            self.bytes += bytes;
        }
        Ok(())
    }
}

impl Drop for Reserved<'_> {
    fn drop(&mut self) {
        self.storage.release(self.bytes);
    }
}
