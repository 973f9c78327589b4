//! The database's side of replication: its exchange with the local replicator process.

mod alter_message;
mod anti_entropy;
mod apply;
mod backfill;
mod change;
mod change_message;
mod cluster;
mod convert;
mod error;
mod follow;
mod last_runs;
mod progress;
mod quorum;
mod schema;
mod server;
mod service;
mod snapshot;

pub use change::SchemaChanger;
pub use cluster::Cluster;
pub use error::ReplicationError;
pub use quorum::ConsistencyLevel;
pub use server::{ReplicationServer, ReplicationServerError};
