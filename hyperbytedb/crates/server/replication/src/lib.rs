//! The database's side of replication: its exchange with the local replicator process.

mod alter_message;
mod anti_entropy;
mod apply;
mod backfill;
mod change;
mod change_message;
mod cluster;
mod convert;
mod correction;
mod error;
mod follow;
mod last_runs;
mod member;
mod progress;
mod quorum;
mod schema;
mod server;
mod service;
mod snapshot;

pub use change::SchemaChanger;
pub use cluster::Cluster;
pub use error::ReplicationError;
pub use member::{check_duty, member_state};
pub use proto::member::{Duty, MemberState};
pub use quorum::ConsistencyLevel;
pub use server::{ReplicationServer, ReplicationServerError};
