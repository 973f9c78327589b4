//! Tells a node's status 404 from that of a proxy.
//!
//! A node answers 404 for a route that its release lacks. But Traefik also answers 404 while a container restarts, and other
//! proxies do so for a route that they do not pass on.

use hyper::{HeaderMap, StatusCode};

use super::{ConnectionError, HttpSession};

/// Every release adds these to every response. A proxy may hide those that tell the version, so one of them is enough.
const NODE_HEADERS: [&str; 3] = ["x-influxdb-version", "x-influxdb-build", "request-id"];

/// Returns true if a response has a header that a proxy's own responses lack.
#[must_use]
pub fn is_from_node(headers: &HeaderMap) -> bool {
    NODE_HEADERS.iter().any(|name| headers.contains_key(*name))
}

impl HttpSession {
    /// Call this before you conclude anything about the node from status 404.
    ///
    /// # Errors
    /// When the response has that status, and nothing shows that a node has sent it.
    pub fn refuse_foreign_not_found(
        &self,
        status: u16,
        headers: &HeaderMap,
    ) -> Result<(), ConnectionError> {
        if status != StatusCode::NOT_FOUND || is_from_node(headers) {
            return Ok(());
        }

        Err(ConnectionError::Rejected(format!(
            "{} has answered 404 without the headers of a node. If a proxy has answered for a node that is restarting, run \
             the command again. Otherwise check the address, and that the proxy passes all routes on",
            self.connection.redacted_url()
        )))
    }
}
