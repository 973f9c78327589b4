//! The replicator of a node. It sends the writes of the node's database to its peers, stores them as hints while a peer
//! is unreachable, and orders schema changes with the other replicators through Raft.
//!
//! Decisions are made by pure functions, which are tested with random histories; tasks then carry them out. The clock,
//! random numbers and sockets come from an environment that simulations replace.

// Tests may use `Path::exists`.
#![cfg_attr(test, allow(clippy::disallowed_methods))]

pub mod anti_entropy;
pub mod app;
pub mod blocking;
pub mod boxed;
pub mod clock;
pub mod cluster;
pub mod config;
pub mod database;
pub mod database_monitor;
pub mod heartbeat;
pub mod hints;
pub mod last_runs;
pub mod lifecycle;
pub mod node;
pub mod outbound;
pub mod peer;
pub mod raft;
pub mod random;
pub mod replication;
mod rocks;
pub mod schema;
pub mod server;
pub mod sockets;
pub mod status;
pub mod wal_reader;
