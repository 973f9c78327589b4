//! What this node tells a copy of its data about its history; see the crate `ownership`.

use ownership::{Mark, NodeHistory, Writer};

use crate::engine::Engine;
use crate::error::Result;

impl Engine {
    /// The id of this node's cluster or, without one, that of its catalog.
    #[must_use]
    pub fn origin(&self) -> String {
        self.state.writer(Mark(0)).origin
    }

    /// When this node first started after a restore, in nanoseconds since 1970; `None` if it was never restored.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn restored_ns(&self) -> Result<Option<i64>> {
        self.state.catalog.restored_ns()
    }

    /// Answers an export that has `copy_mark`. The new mark covers all files and deletes that were read before the call.
    ///
    /// # Errors
    /// When the catalog cannot be read, or cannot be written for its first mark.
    pub fn history(&self, copy_mark: Option<Mark>) -> Result<NodeHistory> {
        self.describe_history(copy_mark, self.state.catalog.hand_out_mark()?)
    }

    /// Like [`Engine::history`], but only for a decision: the answer's mark must not be stored.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn peek_history(&self, copy_mark: Option<Mark>) -> Result<NodeHistory> {
        self.describe_history(copy_mark, Mark(0))
    }

    /// Returns a writer for the mirror, with a mark that no clone of this node knows. `in_bucket` is its previous mark,
    /// and `peer_runs` identifies the running processes of the other nodes.
    ///
    /// # Errors
    /// When the catalog has no mark at all, and cannot be written.
    pub fn renew_mirror_mark(&self, in_bucket: Option<Mark>, peer_runs: &[u64]) -> Result<Writer> {
        let catalog = &self.state.catalog;
        // On a full disk, it is the mirror that makes room.
        if self.disk_full().is_none() {
            match self.commit_mirror_mark(in_bucket, peer_runs) {
                Ok(mark) => return Ok(self.state.writer(mark)),
                Err(error) => {
                    tracing::debug!(%error, "the mirror gets the mark of the last commit")
                }
            }
        }
        Ok(self.state.writer(catalog.hand_out_mark()?))
    }

    fn commit_mirror_mark(&self, in_bucket: Option<Mark>, peer_runs: &[u64]) -> Result<Mark> {
        let catalog = &self.state.catalog;
        let now_ms = self.state.clock.now_ms();
        // A clock that has jumped ahead would make all marks look old.
        if self.state.is_clock_trusted() {
            catalog.expire_mirror_marks(now_ms, in_bucket)?;
        }
        catalog.commit_mirror_mark(now_ms, peer_runs)
    }

    /// The `peer_runs` from the time when this node last renewed the mirror's mark.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn mirrored_peer_runs(&self) -> Result<Vec<u64>> {
        self.state.catalog.peer_runs()
    }

    fn describe_history(&self, copy_mark: Option<Mark>, mark: Mark) -> Result<NodeHistory> {
        let knows_mark = match copy_mark {
            Some(copy_mark) => self.state.catalog.knows_mark(copy_mark)?,
            None => false,
        };
        Ok(NodeHistory {
            writer: self.state.writer(mark),
            knows_mark,
            runs_in_cluster: self.state.replication.source.is_some(),
        })
    }
}
