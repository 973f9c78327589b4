//! The parts of HTTP that need no server: [`client`] connects to other servers, [`write_response`] and [`size_limit`]
//! serve all who write line protocol to them, and [`origins`] has the rules for web origins that the configuration and
//! the server share.

pub mod client;
pub mod origins;
pub mod size_limit;
pub mod write_response;

/// A header that the web console sends. It proves that the request is same-origin, even if a proxy has replaced `Host`.
pub const CONSOLE_HEADER: &str = "x-hyperbytedb-console";
