//! Keeps a member from writing below the cursor of a replication stream after a restart.
//!
//! A member promises its peers that its later writes get versions above a given one, and the leader moves the cursors up to
//! the lowest such promise. After a restart, the clock may be slow and the replicator absent. So the member stores a
//! *ceiling* before it promises anything below it, and its versions start there. The ceiling lies a little ahead of the
//! clock, or each promise would cost a sync.

use std::time::Duration;

use crate::catalog::CatalogTransaction;
use crate::clock::Version;
use crate::engine::Engine;

const CEILING_LEAD_NS: i64 = 3_000_000_000;
/// For versions that are ahead of the clock already. They only count up, and quick restarts must not push them far.
const MIN_CEILING_LEAD_NS: i64 = 100_000_000;

impl Engine {
    /// Like [`Engine::write_position`]. If there are streams, later writes get higher versions even after a restart.
    /// May write to the catalog.
    #[must_use]
    pub fn promise_write_position(&self) -> (u64, Version) {
        let (position, version) = self.write_position();
        if self.with_schema(|schema| schema.streams().next().is_none()) {
            return (position, version);
        }

        let mut ceiling = self.state.replication.version_ceiling.lock();
        if version > *ceiling {
            let above_clock_ns = self.now_ns().saturating_add(CEILING_LEAD_NS);
            let above_version_ns = version.time_ns().saturating_add(MIN_CEILING_LEAD_NS);
            let raised = Version::first_at(above_clock_ns.max(above_version_ns));

            let mut transaction = CatalogTransaction::default();
            transaction.put_version_ceiling(raised);
            match self.state.catalog.commit(transaction) {
                Ok(()) => *ceiling = raised,
                Err(error) => {
                    tracing::debug!(%error, "cannot raise the version ceiling; streams will lag");
                }
            }
        }

        (position, version.min(*ceiling))
    }

    /// How long writes should wait after a start. Until then, their versions would lie ahead of a correct clock, and win
    /// over later writes to other members.
    #[must_use]
    pub fn time_until_version_ceiling(&self) -> Duration {
        let ceiling_ns = self.state.replication.version_ceiling.lock().time_ns();
        let ahead_ns = ceiling_ns.saturating_sub(self.now_ns());
        Duration::from_nanos(ahead_ns.clamp(0, CEILING_LEAD_NS).unsigned_abs())
    }
}
