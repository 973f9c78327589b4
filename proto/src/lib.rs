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
pub mod routes;

pub use error::{ClusterError, ErrorCode};
pub use ids::{ClusterId, NodeId, RaftId, WalId, WalPosition};

/// The lowest and highest version of the protocol between replicators that this build supports.
pub const PROTOCOL_VERSIONS: (u32, u32) = (1, 5);
/// The first version of the protocol whose nodes know tokens, bucket ids, mappings and tasks.
pub const ORGANIZATION_PROTOCOL: u32 = 2;
/// The first version whose nodes know replication streams.
pub const STREAMS_PROTOCOL: u32 = 3;
/// The first version whose nodes know secrets.
pub const SECRETS_PROTOCOL: u32 = 4;
/// The first version whose nodes know corrections.
pub const CORRECTIONS_PROTOCOL: u32 = 5;

impl v1::StateResponse {
    /// The highest version of the protocol whose changes the database is known to understand.
    #[must_use]
    pub fn known_protocol(&self) -> u32 {
        // Earlier releases do not report it.
        self.protocol.max(self.required_protocol())
    }

    /// The lowest version of the protocol whose nodes understand the database's schema.
    #[must_use]
    pub fn required_protocol(&self) -> u32 {
        let features = SchemaFeatures {
            organization: self.uses_organization,
            streams: self.uses_streams,
            secrets: self.uses_secrets,
            corrections: self.uses_corrections,
        };
        features.required_protocol()
    }
}

/// What a schema has or had that the nodes of earlier protocols do not know.
#[derive(Debug, Clone, Copy)]
pub struct SchemaFeatures {
    pub organization: bool,
    pub streams: bool,
    pub secrets: bool,
    pub corrections: bool,
}

impl SchemaFeatures {
    /// The lowest version of the protocol whose nodes understand the schema.
    #[must_use]
    pub fn required_protocol(self) -> u32 {
        if self.corrections {
            CORRECTIONS_PROTOCOL
        } else if self.secrets {
            SECRETS_PROTOCOL
        } else if self.streams {
            STREAMS_PROTOCOL
        } else if self.organization {
            ORGANIZATION_PROTOCOL
        } else {
            PROTOCOL_VERSIONS.0
        }
    }
}

/// The package `hyperbytedb.v1`, generated from the files in `proto/`.
#[allow(clippy::all, clippy::too_many_lines)]
pub mod v1 {
    tonic::include_proto!("hyperbytedb.v1");
}
