//! Schema changes, in the same order on all nodes.

pub mod no_leader;
pub mod propose;
mod protocol_gate;
pub mod read_index;
pub mod voters;
mod wait_for_peers;
