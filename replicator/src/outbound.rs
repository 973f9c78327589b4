//! Sends entries to the databases of peers, in one ordered pipeline per peer.

pub mod pipeline;
pub mod pipeline_set;
pub mod wals;
