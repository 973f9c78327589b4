//! The protocols between the processes of a cluster. A node consists of two processes, the database and its replicator,
//! which talk over gRPC ([`v1::database_server`], [`v1::replicator_server`]). Replicators talk to each other over gRPC
//! ([`v1::peer_server`]), and send entries to the databases of peers over HTTP ([`frame`]).

pub mod config;
pub mod entry;
pub mod error;
pub mod frame;
pub mod ids;
pub mod limits;
pub mod member;
pub mod member_list;
pub mod peer_auth;
pub mod protocol;
pub mod routes;

pub use error::{ClusterError, ErrorCode};
pub use ids::{ClusterId, NodeId, RaftId, WalId, WalPosition};

/// The package `hyperbytedb.v1`, generated from the files in `proto/`.
#[allow(clippy::all, clippy::too_many_lines)]
pub mod v1 {
    tonic::include_proto!("hyperbytedb.v1");
}
