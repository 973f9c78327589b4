//! The HTTP interface: routes, parameters, bodies, and the single table that maps errors to responses.

mod backup;
mod body;
mod buckets;
mod cardinality;
mod cluster;
mod compaction;
mod compress;
mod console;
mod cors;
mod cost;
mod delete;
mod error;
mod files;
mod format;
mod gate;
mod import;
mod migration;
mod operate;
mod origin;
mod params;
mod ping;
mod prometheus;
mod query;
mod read_only;
mod replicate;
mod request;
mod rescue;
pub mod route;
mod routes;
mod service;
mod target;
mod write;

pub use backup::Backups;
pub use body::AnswerBody;
pub use compaction::Compactions;
pub use compress::{COMPRESSED_BYTES_MIN, COMPRESSION_LEVEL};
pub use error::HttpError;
pub use format::Format;
pub use gate::HttpGate;
pub use origin::HttpOriginGuard;
pub use request::{Admitted, Parameters};
pub use rescue::{Rescue, RescueLayer};
pub use route::{class_of, label_of};
pub use routes::{Backends, Routes};
pub use service::HttpService;

/// A response to the client.
pub type Answer = hyper::Response<AnswerBody>;
