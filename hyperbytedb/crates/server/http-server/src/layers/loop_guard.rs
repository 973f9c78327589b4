//! Distinguishes writes that a peer replicates from writes that a client sends. A replicated write is stored but not
//! forwarded. A client that forged the replication header could therefore keep its points from the other nodes.

use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::Either;
use hyper::header::{HeaderMap, HeaderName};
use hyper::http::Extensions;
use hyper::{Request, Response};
use tower::{Layer, Service};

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
    "X-Hyperbytedb-Replicated is reserved for nodes of this cluster, and the sender is not an authenticated node"
)]
pub struct ForgedReplicationHeader;

/// The criteria for authenticated peers.
#[derive(Debug, Clone, Default)]
pub struct PeerAuth {
    /// Empty if the cluster has no secret.
    pub secret: String,
    /// If true, a connection with a client certificate counts as a peer.
    pub trusts_certificates: bool,
    /// True if authentication is enabled. A peer must then present the secret or a certificate to be trusted.
    pub auth_enabled: bool,
}

impl PeerAuth {
    /// Checks whether a request is a replicated write.
    ///
    /// # Errors
    /// When the request has a replication header but its sender is not an authenticated peer.
    pub fn check<C: Send + Sync + 'static>(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<Option<Replicated>, ForgedReplicationHeader> {
        let Some(header) = headers.get(REPLICATED) else {
            return Ok(None);
        };
        if !header.as_bytes().eq_ignore_ascii_case(b"true") {
            return Ok(None);
        }
        let is_unsecured =
            self.secret.is_empty() && !self.trusts_certificates && !self.auth_enabled;
        if self.is_authenticated::<C>(headers, extensions) || is_unsecured {
            Ok(Some(Replicated))
        } else {
            Err(ForgedReplicationHeader)
        }
    }

    /// Returns true if a request proves that a node sent it.
    #[must_use]
    pub fn is_authenticated<C: Send + Sync + 'static>(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> bool {
        let provided = headers.get(CLUSTER_SECRET);
        let has_secret = !self.secret.is_empty()
            && provided
                .is_some_and(|provided| secrets_match(provided.as_bytes(), self.secret.as_bytes()));
        has_secret || (self.trusts_certificates && extensions.get::<C>().is_some())
    }
}

/// Compares two secrets in constant time, so that timing does not reveal where they differ.
#[must_use]
pub fn secrets_match(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len()
        && a.iter()
            .zip(b)
            .fold(0, |difference, (a, b)| difference | (a ^ b))
            == 0
}

/// Wraps services in [`LoopGuard`]. `reject` creates the response to a forged header. `C` is the extension that the
/// server sets for connections with a client certificate.
pub struct LoopGuardLayer<Out, C> {
    peers: Arc<PeerAuth>,
    reject: fn(ForgedReplicationHeader) -> Response<Out>,
    certificate: std::marker::PhantomData<fn() -> C>,
}

impl<Out, C> LoopGuardLayer<Out, C> {
    pub fn new(peers: PeerAuth, reject: fn(ForgedReplicationHeader) -> Response<Out>) -> Self {
        Self {
            peers: Arc::new(peers),
            reject,
            certificate: std::marker::PhantomData,
        }
    }
}

impl<S, Out, C> Layer<S> for LoopGuardLayer<Out, C> {
    type Service = LoopGuard<S, Out, C>;

    fn layer(&self, inner: S) -> Self::Service {
        LoopGuard {
            inner,
            peers: self.peers.clone(),
            reject: self.reject,
            certificate: std::marker::PhantomData,
        }
    }
}

/// See [`LoopGuardLayer`].
pub struct LoopGuard<S, Out, C> {
    inner: S,
    peers: Arc<PeerAuth>,
    reject: fn(ForgedReplicationHeader) -> Response<Out>,
    certificate: std::marker::PhantomData<fn() -> C>,
}

impl<S: Clone, Out, C> Clone for LoopGuard<S, Out, C> {
    fn clone(&self) -> Self {
        Self {
            inner: self.inner.clone(),
            peers: self.peers.clone(),
            reject: self.reject,
            certificate: std::marker::PhantomData,
        }
    }
}

impl<S, In, Out, C> Service<Request<In>> for LoopGuard<S, Out, C>
where
    S: Service<Request<In>, Response = Response<Out>>,
    C: Send + Sync + 'static,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<Response<Out>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<In>) -> Self::Future {
        match self
            .peers
            .check::<C>(request.headers(), request.extensions())
        {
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

    #[derive(Clone)]
    struct Certificate;

    fn is_replicated(
        peers: &PeerAuth,
        headers: &[(HeaderName, &str)],
        has_certificate: bool,
    ) -> Result<bool, ForgedReplicationHeader> {
        let headers = headers
            .iter()
            .map(|(name, value)| (name.clone(), value.parse().unwrap()));
        let mut extensions = Extensions::new();
        if has_certificate {
            extensions.insert(Certificate);
        }
        let result = peers.check::<Certificate>(&headers.collect(), &extensions);
        result.map(|replicated| replicated.is_some())
    }

    #[test]
    fn replication_header_is_trusted_only_from_peers() {
        let header = || (REPLICATED, "true");
        let unsecured = PeerAuth::default();
        let with_auth = PeerAuth {
            auth_enabled: true,
            ..PeerAuth::default()
        };
        let with_secret = PeerAuth {
            secret: "s".into(),
            ..with_auth.clone()
        };
        let with_certificates = PeerAuth {
            trusts_certificates: true,
            ..with_auth.clone()
        };
        assert_eq!(is_replicated(&with_secret, &[], false), Ok(false));
        assert_eq!(
            is_replicated(&with_secret, &[(REPLICATED, "false")], false),
            Ok(false)
        );
        assert_eq!(is_replicated(&unsecured, &[header()], false), Ok(true));
        assert_eq!(
            is_replicated(&with_auth, &[header()], true),
            Err(ForgedReplicationHeader)
        );
        assert_eq!(
            is_replicated(&with_secret, &[header()], true),
            Err(ForgedReplicationHeader)
        );
        assert_eq!(
            is_replicated(&with_secret, &[header(), (CLUSTER_SECRET, "t")], false),
            Err(ForgedReplicationHeader)
        );
        assert_eq!(
            is_replicated(&with_secret, &[header(), (CLUSTER_SECRET, "s")], false),
            Ok(true)
        );
        assert_eq!(
            is_replicated(&with_certificates, &[header()], false),
            Err(ForgedReplicationHeader)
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
        let peers = PeerAuth {
            auth_enabled: true,
            ..PeerAuth::default()
        };
        let service = LoopGuardLayer::<(), Certificate>::new(peers, reject).layer(inner);
        let plain = Request::new(String::from("m v=1"));
        assert_eq!(service.clone().oneshot(plain).await.unwrap().status(), 200);
        let mut forged = Request::new(String::from("m v=1"));
        forged
            .headers_mut()
            .insert(REPLICATED, "true".parse().unwrap());
        assert_eq!(service.oneshot(forged).await.unwrap().status(), 403);
    }
}
