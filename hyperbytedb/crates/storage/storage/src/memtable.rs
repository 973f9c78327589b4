//! Points in memory that have not been flushed yet.
//!
//! A memtable is a small log-structured tree: every write adds a sorted run, and eight runs of similar size are merged
//! into one. Readers therefore see few runs, each sorted by series and time and without duplicate keys, and a written
//! row is copied a few times instead of once for every later write.

use std::sync::Arc;

use crate::config::TINY_BYTES;
use crate::error::Result;
use crate::memtable::run::SortedRun;
use crate::rows::Rows;
use crate::rows::merge::{MergeOptions, merge};

pub mod run;

/// The number of runs in a tier that triggers their merge.
const FAN_IN: usize = 8;
/// Runs with more rows are not merged any further.
const MAX_MERGEABLE_ROWS: usize = 1 << 20;

/// The runs of one measurement.
#[derive(Debug, Clone, Default)]
pub struct Memtable {
    runs: Vec<SortedRun>,
    bytes: usize,
}

fn tier(run: &SortedRun) -> u32 {
    (run.rows.len().max(1) as u64).ilog2() / FAN_IN.ilog2()
}

impl Memtable {
    /// Adds a run; returns true if there are runs to merge.
    pub fn push(&mut self, run: SortedRun) -> bool {
        self.bytes += run.bytes;
        let run_tier = tier(&run);
        let is_large = run.rows.len() >= MAX_MERGEABLE_ROWS;
        self.runs.push(run);
        !is_large
            && self
                .runs
                .iter()
                .filter(|other| tier(other) == run_tier)
                .count()
                >= FAN_IN
    }

    #[must_use]
    pub fn runs(&self) -> &[SortedRun] {
        &self.runs
    }

    pub(crate) fn tiny_runs(&self) -> impl Iterator<Item = &SortedRun> {
        self.runs.iter().filter(|run| run.bytes < TINY_BYTES)
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Removes and returns all runs.
    pub fn take(&mut self) -> Vec<SortedRun> {
        self.bytes = 0;
        std::mem::take(&mut self.runs)
    }

    /// The runs of the lowest tier that is full, with at most `max_text_bytes` of text in all.
    #[must_use]
    pub fn mergeable_runs(&self, max_text_bytes: usize) -> Option<Vec<SortedRun>> {
        let candidates = self
            .runs
            .iter()
            .filter(|run| run.text_bytes <= max_text_bytes / FAN_IN);
        let mut tiers: Vec<u32> = candidates
            .clone()
            .filter(|run| run.rows.len() < MAX_MERGEABLE_ROWS)
            .map(tier)
            .collect();
        tiers.sort_unstable();
        tiers.dedup();
        tiers.into_iter().find_map(|candidate| {
            let mut text_bytes = 0;
            let runs: Vec<SortedRun> = candidates
                .clone()
                .filter(|run| tier(run) == candidate)
                .take_while(|run| {
                    text_bytes += run.text_bytes;
                    text_bytes <= max_text_bytes
                })
                .cloned()
                .collect();
            (runs.len() >= FAN_IN).then_some(runs)
        })
    }

    /// Replaces the runs `old` with `merged`; does nothing if they have left the memtable in the meantime.
    pub fn replace(&mut self, old: &[SortedRun], merged: Option<SortedRun>) {
        let is_old = |run: &SortedRun| old.iter().any(|other| Arc::ptr_eq(&run.rows, &other.rows));
        if self.runs.iter().filter(|run| is_old(run)).count() != old.len() {
            return;
        }
        self.runs.retain(|run| !is_old(run));
        self.runs.extend(merged);
        self.bytes = self.runs.iter().map(|run| run.bytes).sum();
    }
}

/// Merges several runs into one.
///
/// # Errors
/// See [`merge`].
pub fn merge_runs(runs: &[SortedRun]) -> Result<Option<SortedRun>> {
    let sources: Vec<&Rows> = runs.iter().map(|run| run.rows.as_ref()).collect();
    merge(&sources, &MergeOptions::default()).map(SortedRun::new)
}
