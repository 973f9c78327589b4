//! The other nodes: their addresses, their last heartbeats, and connections to them.

pub mod client;
pub mod cluster_time;
pub mod connect;
pub mod directory;
pub mod tls;
