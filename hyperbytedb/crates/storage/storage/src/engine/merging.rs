//! The engine's method for `restore --merge`. It reads files, so it blocks.

use points::Batch;

use crate::catalog::record::PolicyName;
use crate::engine::Engine;
use crate::error::Result;
use crate::merging::{self, MergeFindings};

impl Engine {
    /// Reduces a batch to the unexpired values that this node lacks. Measurements get their new names, if a rename
    /// still forwards writes. `policy` has the current name of its database.
    ///
    /// If the policy does not exist, the node lacks all values, and `assumed_duration_ns` (0 = forever) decides which
    /// of them have expired.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or a cluster node knows that it lacks points. It cannot tell then which
    /// values it would overwrite.
    pub fn retain_missing_values(
        &self,
        policy: PolicyName<'_>,
        assumed_duration_ns: i64,
        batch: &mut Batch,
    ) -> Result<MergeFindings> {
        if self.state.replication.source.is_some() {
            self.check_nothing_missing()?;
        }

        merging::retain_missing(&self.state, policy, assumed_duration_ns, batch)
    }
}
