//! The engine of the package `hyperbytedb/alert`. Its Flux source keeps the reads and the receivers, and
//! `functions::alert` connects them to these modules:
//!
//! - `observation` reduces the points that a run has read to one verdict for each subject.
//! - `missed_spell` finds the spells that earlier runs could not see.
//! - `state` is the state machine, a pure function of those verdicts, the previous state and the time.
//! - `message` words the changes, and `subject_label` names the series in it.
//! - `snapshot` stores the state as points, and loads it again.
//!
//! The node keeps the state in memory from one run to the next. When in doubt, an alert repeats a message rather than
//! staying silent.

pub(crate) mod message;
pub(crate) mod missed_spell;
pub(crate) mod observation;
pub(crate) mod snapshot;
pub(crate) mod state;
mod subject_label;

use std::sync::Arc;

pub use state::AlertState;

/// What the run of an alert hands back to the node.
#[derive(Debug, Clone)]
pub struct AlertOutcome {
    /// The state for the next run.
    pub state: Arc<AlertState>,
    /// Whether the snapshot of that state has been written.
    pub is_stored: bool,
    /// True if the alert has found no series, although it is meant to have some.
    pub lacks_series: bool,
    /// Why the alert can never fire, although it has run.
    pub warning: Option<String>,
}
