//! Decides who may read the metrics, by asking the database, which knows its users.

use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HeaderValue};
use parking_lot::Mutex;
use proto::config::{Peer, Scheme};

use crate::node::Node;
use crate::peer::client::PeerClient;

/// Remembers the last credentials that the database accepted, for use while it does not respond.
#[derive(Default)]
pub struct MetricsAccess(Mutex<Option<HeaderValue>>);

impl MetricsAccess {
    /// Whether the sender of these headers may read the metrics.
    pub async fn allows(&self, node: &Node, headers: &HeaderMap) -> bool {
        if !(node.config.auth.enabled && node.config.metrics.require_auth) {
            return true;
        }
        let Some(given) = headers.get(AUTHORIZATION) else {
            return false;
        };
        let database = Peer {
            address: node.address().to_string(),
            scheme: match node.config.server.tls_enabled {
                true => Scheme::Https,
                false => Scheme::Http,
            },
        };
        let mut client = PeerClient::new(database, &node.directory);
        match client.lets_in("/metrics", given).await {
            Ok(is_known) => {
                if is_known {
                    *self.0.lock() = Some(given.clone());
                }
                is_known
            }
            Err(error) => {
                tracing::debug!(%error, "cannot verify metrics credentials with the database");
                self.0.lock().as_ref() == Some(given)
            }
        }
    }
}
