//! Accepts connections: from peers and scrapers over TCP, and from the database over its socket.

pub mod access;
pub mod admin;
pub mod database;
mod peer_gate;
pub mod peers;

use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::header::HeaderValue;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use proto::frame::header;
use proto::limits::MAX_MESSAGE_BYTES;
use proto::peer_auth::{PeerCredentials, PeerRefusal, secrets_match};
use proto::v1::peer_server::PeerServer;
use proto::v1::replicator_server::ReplicatorServer;
use proto::{ClusterError, ErrorCode};
use tokio::net::UnixListener;
use tokio_rustls::TlsAcceptor;
use tonic::Status;
use tonic::body::Body;
use tower::Service;

use self::access::MetricsAccess;
use self::database::ReplicatorService;
use self::peer_gate::PeerGate;
use self::peers::PeerService;
use crate::node::Node;
use crate::sockets::{Listener, Stream};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of connections from peers and scrapers.
const MAX_CONNECTIONS: usize = 1024;

/// Binds the Unix socket to which the database connects. If the socket file exists but nothing listens on it, it was
/// left by a killed process and is replaced.
///
/// # Errors
/// When another process is listening on the path, or the socket cannot be created.
pub fn bind_unix(path: &Path) -> io::Result<UnixListener> {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    if path.try_exists()? {
        if std::os::unix::net::UnixStream::connect(path).is_ok() {
            return Err(io::Error::new(
                io::ErrorKind::AddrInUse,
                "another process is listening on this socket",
            ));
        }
        std::fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600))?;
    Ok(listener)
}

/// The other end of a connection to the replicator's port.
#[derive(Clone)]
struct Caller {
    address: String,
    /// The handshake has verified its certificate. It cannot insist on one, since probes and scrapers have none.
    has_certificate: bool,
}

fn provided_secret(headers: &HeaderMap) -> Option<&[u8]> {
    headers
        .get(header::CLUSTER_SECRET)
        .map(HeaderValue::as_bytes)
}

fn refusal_response(caller: &str, refusal: PeerRefusal) -> Response<Body> {
    let message = format!("{caller} {refusal}");
    tracing::error!("{message}");
    Status::from(ClusterError::new(ErrorCode::WrongSecret, message)).into_http()
}

/// Serves peers and scrapers. Never returns.
pub async fn serve_peers(node: Arc<Node>, listener: Box<dyn Listener>) {
    let permits = Arc::new(tokio::sync::Semaphore::new(MAX_CONNECTIONS));
    let access = Arc::new(MetricsAccess::default());
    let gate = PeerGate::default();
    let mut connections = tokio::task::JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let Ok(permit) = permits.clone().acquire_owned().await else {
            return;
        };
        let (stream, remote_addr) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let node = node.clone();
        let access = access.clone();
        let gate = gate.clone();
        let acceptor = node.directory.tls().get().server.map(TlsAcceptor::from);
        connections.spawn(async move {
            let _permit = permit;
            let Some(acceptor) = acceptor else {
                let caller = Caller {
                    address: remote_addr,
                    has_certificate: false,
                };
                return serve_peer_connection(node, access, gate, stream, caller).await;
            };
            match tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await {
                Ok(Ok(stream)) => {
                    let (_, session) = stream.get_ref();
                    let certificates = session.peer_certificates().unwrap_or_default();
                    let caller = Caller {
                        address: remote_addr,
                        has_certificate: !certificates.is_empty(),
                    };
                    serve_peer_connection(node, access, gate, Box::new(stream), caller).await;
                }
                Ok(Err(error)) => {
                    tracing::debug!(from = %remote_addr, %error, "TLS handshake failed");
                }
                Err(_) => tracing::debug!(from = %remote_addr, "TLS handshake timed out after 5 s"),
            }
        });
    }
}

async fn serve_peer_connection(
    node: Arc<Node>,
    access: Arc<MetricsAccess>,
    gate: PeerGate,
    stream: Stream,
    caller: Caller,
) {
    let address = caller
        .address
        .parse::<SocketAddr>()
        .ok()
        .map(|address| address.ip());
    let service = PeerServer::new(PeerService { node: node.clone() })
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    serve(stream, move |mut request: Request<Incoming>| {
        let node = node.clone();
        let mut service = service.clone();
        let caller = caller.clone();
        let gate = gate.clone();
        let access = access.clone();
        async move {
            let path = request.uri().path();
            if path == "/metrics" && !access.allows(&node, request.headers()).await {
                return admin::unauthorized_response()
                    .map(|body| Body::new(body.map_err(|never| match never {})));
            }
            if !path.starts_with("/hyperbytedb.v1.") {
                let response = admin::handle_request(&node, path);
                return response.map(|body| Body::new(body.map_err(|never| match never {})));
            }

            let credentials = PeerCredentials {
                secret: provided_secret(request.headers()),
                has_certificate: caller.has_certificate,
                address,
            };
            let verdict = gate.admit(&node, path, credentials).await;
            match verdict {
                Ok(None) => {}
                Ok(Some(former_member)) => {
                    request.extensions_mut().insert(former_member);
                }
                Err(refusal) => return refusal_response(&caller.address, refusal),
            }
            match service.call(request).await {
                Ok(response) => response,
                Err(never) => match never {},
            }
        }
    })
    .await;
}

/// Serves requests from this node's database. Never returns. Over TCP, the database must send the cluster secret. A
/// Unix socket is protected by its file permissions instead.
pub async fn serve_database(node: Arc<Node>, listener: Box<dyn Listener>, requires_secret: bool) {
    let mut connections = tokio::task::JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((stream, _)) => {
                connections.spawn(serve_database_connection(
                    node.clone(),
                    stream,
                    requires_secret,
                ));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept the database's connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn serve_database_connection(node: Arc<Node>, stream: Stream, requires_secret: bool) {
    let service = ReplicatorServer::new(ReplicatorService { node: node.clone() })
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    serve(stream, move |request: Request<Incoming>| {
        let node = node.clone();
        let mut service = service.clone();
        async move {
            let provided = provided_secret(request.headers()).unwrap_or_default();
            if requires_secret && !secrets_match(provided, node.config.cluster.secret.as_bytes()) {
                return refusal_response("the database of this node", PeerRefusal::WrongSecret);
            }
            match service.call(request).await {
                Ok(response) => response,
                Err(never) => match never {},
            }
        }
    })
    .await;
}

async fn serve<F, A>(stream: Stream, handler: F)
where
    F: Fn(Request<Incoming>) -> A + Send + Sync + 'static,
    A: Future<Output = Response<Body>> + Send + 'static,
{
    let service = hyper::service::service_fn(move |request| {
        let response = handler(request);
        async move { Ok::<_, std::convert::Infallible>(response.await) }
    });
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(Duration::from_secs(30));
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(Some(Duration::from_secs(10)))
        .keep_alive_timeout(Duration::from_secs(10));
    if let Err(error) = builder
        .serve_connection(TokioIo::new(stream), service)
        .await
    {
        tracing::debug!(%error, "a connection ended");
    }
}
