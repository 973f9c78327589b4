//! The version below which all writes of this node have reached all peers.

use parking_lot::Mutex;

/// Remembers a WAL position together with the version at that time, until all peers have confirmed the position.
#[derive(Debug, Default)]
pub struct ReplicatedVersion(Mutex<TrackerState>);

#[derive(Debug, Default)]
struct TrackerState {
    /// A position of this node's WAL, and a version above all entries up to it.
    pending: Option<(u64, u64)>,
    replicated: u64,
}

impl ReplicatedVersion {
    /// Advances the replicated version if possible, and returns it. `wal_head` is the database's current WAL position
    /// and version. `confirmed` is the position that all peers have confirmed.
    pub fn update(&self, wal_head: (u64, u64), confirmed: u64) -> u64 {
        let mut state = self.0.lock();
        let (position, version) = *state.pending.get_or_insert(wal_head);
        if confirmed >= position {
            state.replicated = state.replicated.max(version);
            state.pending = None;
        }
        state.replicated
    }

    /// Starts over with a new WAL.
    pub fn reset(&self) {
        *self.0.lock() = TrackerState::default();
    }

    /// The replicated version; 0 if there is none yet.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.lock().replicated
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_replicated_once_its_position_is_confirmed() {
        let tracker = ReplicatedVersion::default();
        assert_eq!(tracker.update((10, 100), 7), 0);
        // The tracker keeps waiting for position 10, even though later writes have arrived.
        assert_eq!(tracker.update((20, 200), 9), 0);
        assert_eq!(tracker.update((30, 300), 10), 100);
        assert_eq!(tracker.update((30, 300), 25), 100);
        assert_eq!(tracker.update((40, 400), 30), 300);
        tracker.reset();
        assert_eq!(tracker.get(), 0);
    }
}
