//! Distinguishes writes that a peer replicates from writes that a client sends. A replicated write is stored but not
//! forwarded. A client that forged the replication header could therefore keep its points from the other nodes.

use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::Either;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use hyper::http::Extensions;
use hyper::{Request, Response};
use proto::peer_auth::{PeerAuth, PeerCredentials, PeerRefusal};
use tower::{Layer, Service};

use super::{ClientAddress, PeerCertificate};

/// The header that marks a replicated write if its value is `true`.
pub const REPLICATED: HeaderName = HeaderName::from_static("x-hyperbytedb-replicated");
/// Carries the secret that the nodes of a cluster share.
pub const CLUSTER_SECRET: HeaderName = HeaderName::from_static("x-hyperbytedb-cluster-secret");

/// Request extension: an authenticated peer has already accepted this write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replicated;

/// A replication header from a sender that is not an authenticated peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "X-Hyperbytedb-Replicated is reserved for nodes of this cluster, and the sender is not an authenticated node. It {0}"
)]
pub struct ForgedReplicationHeader(PeerRefusal);

/// What the sender of a request has presented to prove that it is a node.
#[must_use]
pub fn peer_credentials<'a>(
    headers: &'a HeaderMap,
    extensions: &Extensions,
) -> PeerCredentials<'a> {
    PeerCredentials {
        secret: headers.get(CLUSTER_SECRET).map(HeaderValue::as_bytes),
        has_certificate: extensions.get::<PeerCertificate>().is_some(),
        address: extensions.get::<ClientAddress>().map(|address| address.0),
    }
}

/// Checks whether a request is a replicated write.
///
/// # Errors
/// When the request has a replication header but its sender may not act as a peer.
pub fn check_replication_header(
    peers: &PeerAuth,
    headers: &HeaderMap,
    extensions: &Extensions,
) -> Result<Option<Replicated>, ForgedReplicationHeader> {
    let Some(header) = headers.get(REPLICATED) else {
        return Ok(None);
    };
    if !header.as_bytes().eq_ignore_ascii_case(b"true") {
        return Ok(None);
    }

    match peers.admit(peer_credentials(headers, extensions)) {
        Ok(_) => Ok(Some(Replicated)),
        Err(refusal) => Err(ForgedReplicationHeader(refusal)),
    }
}

/// Wraps services in [`LoopGuard`]. `reject` creates the response to a forged header.
pub struct LoopGuardLayer<Out> {
    peers: Arc<PeerAuth>,
    reject: fn(ForgedReplicationHeader) -> Response<Out>,
}

impl<Out> LoopGuardLayer<Out> {
    pub fn new(peers: PeerAuth, reject: fn(ForgedReplicationHeader) -> Response<Out>) -> Self {
        Self {
            peers: Arc::new(peers),
            reject,
        }
    }
}

impl<S, Out> Layer<S> for LoopGuardLayer<Out> {
    type Service = LoopGuard<S, Out>;

    fn layer(&self, inner: S) -> Self::Service {
        LoopGuard {
            inner,
            peers: self.peers.clone(),
            reject: self.reject,
        }
    }
}

/// See [`LoopGuardLayer`].
pub struct LoopGuard<S, Out> {
    inner: S,
    peers: Arc<PeerAuth>,
    reject: fn(ForgedReplicationHeader) -> Response<Out>,
}

impl<S: Clone, Out> Clone for LoopGuard<S, Out> {
    fn clone(&self) -> Self {
        Self {
            inner: self.inner.clone(),
            peers: self.peers.clone(),
            reject: self.reject,
        }
    }
}

impl<S, In, Out> Service<Request<In>> for LoopGuard<S, Out>
where
    S: Service<Request<In>, Response = Response<Out>>,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<Response<Out>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<In>) -> Self::Future {
        match check_replication_header(&self.peers, request.headers(), request.extensions()) {
            Ok(None) => Either::Left(self.inner.call(request)),
            Ok(Some(replicated)) => {
                request.extensions_mut().insert(replicated);
                Either::Left(self.inner.call(request))
            }
            Err(forged) => Either::Right(ready(Ok((self.reject)(forged)))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requiring_users() -> PeerAuth {
        let mut peers = PeerAuth::default();
        peers.security.auth_enabled = true;
        peers
    }

    fn is_replicated(
        peers: &PeerAuth,
        headers: &[(HeaderName, &str)],
        has_certificate: bool,
    ) -> Result<bool, PeerRefusal> {
        let headers = headers
            .iter()
            .map(|(name, value)| (name.clone(), value.parse().unwrap()));
        let mut extensions = Extensions::new();
        if has_certificate {
            extensions.insert(PeerCertificate(Arc::from([])));
        }
        let result = check_replication_header(peers, &headers.collect(), &extensions);
        result
            .map(|replicated| replicated.is_some())
            .map_err(|forged| forged.0)
    }

    #[test]
    fn replication_header_is_trusted_only_from_peers() {
        let header = || (REPLICATED, "true");
        let unsecured = PeerAuth {
            is_open: true,
            ..PeerAuth::default()
        };
        let with_auth = requiring_users();
        let with_secret = PeerAuth {
            secret: "s".into(),
            ..with_auth.clone()
        };
        let mut with_certificates = requiring_users();
        with_certificates.security.has_client_ca = true;
        assert_eq!(is_replicated(&with_secret, &[], false), Ok(false));
        assert_eq!(
            is_replicated(&with_secret, &[(REPLICATED, "false")], false),
            Ok(false)
        );
        assert_eq!(is_replicated(&unsecured, &[header()], false), Ok(true));
        assert_eq!(
            is_replicated(&with_auth, &[header()], true),
            Err(PeerRefusal::NoProofConfigured)
        );
        assert_eq!(
            is_replicated(&with_secret, &[header()], true),
            Err(PeerRefusal::WrongSecret)
        );
        assert_eq!(
            is_replicated(&with_secret, &[header(), (CLUSTER_SECRET, "t")], false),
            Err(PeerRefusal::WrongSecret)
        );
        assert_eq!(
            is_replicated(&with_secret, &[header(), (CLUSTER_SECRET, "s")], false),
            Ok(true)
        );
        assert_eq!(
            is_replicated(&with_certificates, &[header()], false),
            Err(PeerRefusal::NoCertificate)
        );
        assert_eq!(
            is_replicated(&with_certificates, &[header()], true),
            Ok(true)
        );
    }

    #[tokio::test]
    async fn forged_header_never_reaches_inner_service() {
        use tower::ServiceExt;
        let inner = tower::service_fn(|request: Request<String>| async move {
            assert!(request.extensions().get::<Replicated>().is_none());
            Ok::<_, std::convert::Infallible>(Response::new(()))
        });
        let reject = |_| Response::builder().status(403).body(()).unwrap();
        let peers = requiring_users();
        let service = LoopGuardLayer::<()>::new(peers, reject).layer(inner);
        let plain = Request::new(String::from("m v=1"));
        assert_eq!(service.clone().oneshot(plain).await.unwrap().status(), 200);
        let mut forged = Request::new(String::from("m v=1"));
        forged
            .headers_mut()
            .insert(REPLICATED, "true".parse().unwrap());
        assert_eq!(service.oneshot(forged).await.unwrap().status(), 403);
    }
}
