//! Decides whether a client gets the answers of InfluxDB 1.x or those of 2.x.

use auth::{Authenticator, Identity, header_token, session_key};
use http_server::layers::query_string;
use hyper::http::request::Parts;
use hyper::{HeaderMap, Response};
use storage::Engine;

/// The kind of a client. It is decided once, when a request is admitted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ClientKind {
    /// It has no token and no session.
    #[default]
    V1,
    /// It has a token that the node does not know, while authentication is off. Applications of 2.x need plain bucket
    /// names to start, so it gets the bucket routes and the errors of 2.x. But its writes stay partial: agents that have
    /// always sent some token would otherwise lose whole batches to one broken line.
    UnknownToken,
    /// It has a token or a session of this node, even if authentication is off.
    V2,
}

impl ClientKind {
    #[must_use]
    pub fn identified(
        request: &Parts,
        identity: &Identity,
        authenticator: &Authenticator,
        engine: &Engine,
    ) -> Self {
        if authenticator.is_enabled() {
            return if identity.has_v2_login() {
                Self::V2
            } else {
                Self::V1
            };
        }
        let query = || query_string(&request.uri, &request.extensions);
        let is_unused = engine.with_schema(|schema| schema.organization.is_unused());
        if !is_unused && authenticator.has_v2_login(request, query()) {
            return Self::V2;
        }
        Self::unidentified(&request.headers)
    }

    /// Tells the outer layers. Only errors and the access log depend on it, so the answer to a successful request of 1.x
    /// is spared the allocation.
    pub fn mark<B>(self, response: &mut Response<B>) {
        if self != Self::V1 || !response.status().is_success() {
            response.extensions_mut().insert(self);
        }
    }

    /// The kind of a client whose credentials are not known to be valid.
    #[must_use]
    pub fn unidentified(headers: &HeaderMap) -> Self {
        // A text with a colon is a user and a password.
        let has_token = header_token(headers).is_some_and(|token| !token.contains(':'));
        if has_token || session_key(headers).is_some() {
            Self::UnknownToken
        } else {
            Self::V1
        }
    }
}
