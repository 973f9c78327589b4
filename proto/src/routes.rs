//! The JSON responses of `/cluster/…` and `/internal/drain`. The database writes them; the commands and the replicators
//! of other nodes read them.
//!
//! Operators stop nodes on the strength of these responses, so nothing that is absent may count as good news. A member
//! that every release sends is required. A newer one has a default, and an unknown state is kept as such.

mod comparison;
mod membership;
mod states;
mod status;

pub use comparison::{
    ComparisonState, DifferingDay, LastSession, PeerComparison, RaftCheck, Replicas,
};
pub use membership::{AcceptedLosses, AddedNode, Drain, Removal, RemovedNode};
pub use states::{NodeState, RaftRole, ReplicatorState, ReportedMemberState};
pub use status::{Leader, Metrics, Node, NodeList, PeerMetrics};
