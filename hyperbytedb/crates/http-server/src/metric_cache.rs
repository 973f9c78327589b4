//! Metrics with labels.

use std::hash::Hash;

use foldhash::HashMap;
use parking_lot::RwLock;

/// Caches the metrics `M` of each combination of labels `L` seen so far, because a lookup by name costs more than the
/// increment. Metrics that are looked up before a recorder is installed count nothing.
#[derive(Debug)]
pub struct Labelled<L, M>(RwLock<HashMap<L, M>>);

impl<L, M> Default for Labelled<L, M> {
    fn default() -> Self {
        Self(RwLock::default())
    }
}

impl<L: Copy + Eq + Hash, M> Labelled<L, M> {
    /// Updates the metrics of `labels`; `find` looks them up on first use.
    pub fn count(&self, labels: L, find: impl FnOnce(L) -> M, count: impl FnOnce(&M)) {
        if let Some(known) = self.0.read().get(&labels) {
            return count(known);
        }
        let mut all = self.0.write();
        count(all.entry(labels).or_insert_with(|| find(labels)));
    }
}
