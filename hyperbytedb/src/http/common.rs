//! Code shared by all handlers: requests, responses, errors and formats.

pub mod client;
pub mod compress;
pub mod cors;
pub mod error;
pub mod format;
pub mod gzip;
pub mod prometheus_path;
pub mod query_cost;
pub mod request;
pub mod response;
pub mod retry;
pub mod target;
pub mod version;
