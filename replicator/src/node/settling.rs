//! The version below which all writes of this node have reached all peers.

use parking_lot::Mutex;

/// Tracks a version until all peers have confirmed the WAL position that belongs to it.
#[derive(Debug, Default)]
pub struct Settling(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// A position of this node's WAL, and a version above all entries up to it.
    awaited: Option<(u64, u64)>,
    settled: u64,
}

impl Settling {
    /// Takes the current position and version of the database, and the position that all peers have confirmed. Returns
    /// the replicated version.
    pub fn look(&self, written: (u64, u64), answered: u64) -> u64 {
        let mut state = self.0.lock();
        let (position, version) = *state.awaited.get_or_insert(written);
        if answered >= position {
            state.settled = state.settled.max(version);
            state.awaited = None;
        }
        state.settled
    }

    /// Starts over with a new WAL.
    pub fn forget(&self) {
        *self.0.lock() = State::default();
    }

    /// The replicated version; 0 if there is none yet.
    #[must_use]
    pub fn settled(&self) -> u64 {
        self.0.lock().settled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_settled_when_all_before_it_was_answered() {
        let settling = Settling::default();
        assert_eq!(settling.look((10, 100), 7), 0);
        // Later writes do not move the awaited position.
        assert_eq!(settling.look((20, 200), 9), 0);
        assert_eq!(settling.look((30, 300), 10), 100);
        assert_eq!(settling.look((30, 300), 25), 100);
        assert_eq!(settling.look((40, 400), 30), 300);
        settling.forget();
        assert_eq!(settling.settled(), 0);
    }
}
