//! Metrics with labels.

use std::hash::Hash;

use foldhash::HashMap;
use parking_lot::RwLock;

/// Caches the metric handles `M` for each combination of labels `L`, because looking up a metric by name costs more
/// than updating it. A handle that was looked up before a recorder was installed records nothing.
#[derive(Debug)]
pub struct LabelledMetrics<L, M>(RwLock<HashMap<L, M>>);

impl<L, M> Default for LabelledMetrics<L, M> {
    fn default() -> Self {
        Self(RwLock::default())
    }
}

impl<L: Copy + Eq + Hash, M> LabelledMetrics<L, M> {
    /// Updates the metrics of `labels`; `register` looks them up on first use.
    pub fn record(&self, labels: L, register: impl FnOnce(L) -> M, update: impl FnOnce(&M)) {
        if let Some(metrics) = self.0.read().get(&labels) {
            return update(metrics);
        }
        let mut cache = self.0.write();
        update(cache.entry(labels).or_insert_with(|| register(labels)));
    }
}
