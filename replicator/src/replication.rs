//! The state of replication to peers: the entries to send, and the position of each peer.

pub mod pipeline_state;
pub mod shared;
pub mod state;

pub use pipeline_state::PipelineState;
