//! Authorizes requests for metrics by checking their credentials with the database.

use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HeaderValue};
use parking_lot::Mutex;
use proto::config::{PeerAddress, UrlScheme};

use crate::node::Node;
use crate::peer::client::PeerClient;

/// Remembers the last credentials that the database accepted, as a fallback while the database is down.
#[derive(Default)]
pub struct MetricsAccess(Mutex<Option<HeaderValue>>);

impl MetricsAccess {
    /// Whether the sender of these headers may read the metrics.
    pub async fn allows(&self, node: &Node, headers: &HeaderMap) -> bool {
        if !(node.config.metrics.require_auth && may_require_credentials(node)) {
            return true;
        }
        let Some(credentials) = headers.get(AUTHORIZATION) else {
            return false;
        };
        let database = PeerAddress {
            address: node.address().to_string(),
            scheme: if node.config.server.tls_enabled {
                UrlScheme::Https
            } else {
                UrlScheme::Http
            },
        };
        let mut client = PeerClient::new(database, &node.directory);
        match client.accepts_credentials("/metrics", credentials).await {
            Ok(is_accepted) => {
                if is_accepted {
                    *self.0.lock() = Some(credentials.clone());
                }
                is_accepted
            }
            Err(error) => {
                tracing::debug!(%error, "cannot verify metrics credentials with the database");
                self.0.lock().as_ref() == Some(credentials)
            }
        }
    }
}

/// Without the key, the database decides. Until it has responded, it may be a secured one.
pub(super) fn may_require_credentials(node: &Node) -> bool {
    let is_secured = node.database_status.identity.read().is_secured;
    node.config.auth.enabled || is_secured.unwrap_or(true)
}
