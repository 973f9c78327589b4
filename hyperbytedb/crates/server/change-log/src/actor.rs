//! Who makes a change.

use std::net::IpAddr;

use auth::Identity;

/// Whoever has asked for a change.
#[derive(Debug, Clone)]
pub enum Actor {
    /// The node itself, for example for a listener that needs its database.
    Node,
    Client(ClientActor),
}

/// The sender of a request.
#[derive(Debug, Clone)]
pub struct ClientActor {
    pub identity: Identity,
    /// `None` on the Unix socket.
    pub address: Option<IpAddr>,
    /// The client of a proxy, as the header `X-Forwarded-For` names it. Nothing verifies that header.
    pub forwarded_for: Option<IpAddr>,
}

impl Actor {
    /// The identity whose rights apply.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        match self {
            Self::Node => &Identity::Server,
            Self::Client(client) => &client.identity,
        }
    }
}
