//! Accepts connections: from peers and scrapers over TCP, and from the database over its socket.

pub mod access;
pub mod admin;
pub mod database;
pub mod peers;

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use proto::frame::header;
use proto::limits::MESSAGE_BYTES_MAX;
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
use self::peers::PeerService;
use crate::node::Node;
use crate::sockets::{Listener, Stream};

const HANDSHAKE_LIMIT: Duration = Duration::from_secs(5);
/// Maximum number of connections from peers and scrapers.
const CONNECTIONS_MAX: usize = 1024;

/// Binds the socket for the database. A socket file without a listener was left by a killed process and is replaced.
///
/// # Errors
/// When another process listens there, or the operating system refuses.
pub fn bind_unix(path: &Path) -> io::Result<UnixListener> {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    if path.exists() {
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

/// Whether a request carries the cluster secret.
fn is_known(headers: &HeaderMap, secret: &str) -> bool {
    let given = headers
        .get(header::CLUSTER_SECRET)
        .map_or(&[][..], |given| given.as_bytes());
    let wanted = secret.as_bytes();
    // Compares in constant time, so that the duration does not reveal where the secrets differ.
    let differ = given
        .iter()
        .zip(wanted)
        .fold(0, |all, (a, b)| all | (a ^ b));
    given.len() == wanted.len() && differ == 0
}

fn wrong_secret(who: &str) -> Response<Body> {
    let message =
        format!("{who} sent a different cluster.secret: it must be the same on all nodes");
    tracing::error!("{message}");
    Status::from(ClusterError::new(ErrorCode::WrongSecret, message)).into_http()
}

/// Serves peers and scrapers. Never returns.
pub async fn serve_peers(node: Arc<Node>, listener: Box<dyn Listener>) {
    let places = Arc::new(tokio::sync::Semaphore::new(CONNECTIONS_MAX));
    let access = Arc::new(MetricsAccess::default());
    let mut connections = tokio::task::JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let Ok(place) = places.clone().acquire_owned().await else {
            return;
        };
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let (node, access) = (node.clone(), access.clone());
        let acceptor = node.directory.tls().get().server.map(TlsAcceptor::from);
        connections.spawn(async move {
            let _place = place;
            let Some(acceptor) = acceptor else {
                return peer_connection(node, access, stream, from).await;
            };
            match tokio::time::timeout(HANDSHAKE_LIMIT, acceptor.accept(stream)).await {
                Ok(Ok(stream)) => peer_connection(node, access, Box::new(stream), from).await,
                Ok(Err(error)) => tracing::debug!(%from, %error, "TLS handshake failed"),
                Err(_) => tracing::debug!(%from, "TLS handshake timed out after 5 s"),
            }
        });
    }
}

async fn peer_connection(
    node: Arc<Node>,
    access: Arc<MetricsAccess>,
    stream: Stream,
    from: String,
) {
    let calls = PeerServer::new(PeerService { node: node.clone() })
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    serve(stream, move |request: Request<Incoming>| {
        let (node, mut calls, from) = (node.clone(), calls.clone(), from.clone());
        let access = access.clone();
        async move {
            let path = request.uri().path();
            if path == "/metrics" && !access.allows(&node, request.headers()).await {
                return admin::ask_who()
                    .map(|body| Body::new(body.map_err(|never| match never {})));
            }
            if !path.starts_with("/hyperbytedb.v1.") {
                let answer = admin::answer(&node, path);
                return answer.map(|body| Body::new(body.map_err(|never| match never {})));
            }
            let secret = &node.config.cluster.secret;
            if !secret.is_empty() && !is_known(request.headers(), secret) {
                return wrong_secret(&from);
            }
            match calls.call(request).await {
                Ok(answer) => answer,
                Err(never) => match never {},
            }
        }
    })
    .await;
}

/// Serves the database. Never returns. Over TCP, the database must send the cluster secret. A socket file is protected
/// by its mode.
pub async fn serve_database(node: Arc<Node>, listener: Box<dyn Listener>, asks_secret: bool) {
    let mut connections = tokio::task::JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((stream, _)) => {
                connections.spawn(database_connection(node.clone(), stream, asks_secret));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept the database's connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn database_connection(node: Arc<Node>, stream: Stream, asks_secret: bool) {
    let calls = ReplicatorServer::new(ReplicatorService { node: node.clone() })
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    serve(stream, move |request: Request<Incoming>| {
        let (node, mut calls) = (node.clone(), calls.clone());
        async move {
            if asks_secret && !is_known(request.headers(), &node.config.cluster.secret) {
                return wrong_secret("the database of this node");
            }
            match calls.call(request).await {
                Ok(answer) => answer,
                Err(never) => match never {},
            }
        }
    })
    .await;
}

async fn serve<F, A>(stream: Stream, answer: F)
where
    F: Fn(Request<Incoming>) -> A + Send + Sync + 'static,
    A: Future<Output = Response<Body>> + Send + 'static,
{
    let service = hyper::service::service_fn(move |request| {
        let answering = answer(request);
        async move { Ok::<_, std::convert::Infallible>(answering.await) }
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
