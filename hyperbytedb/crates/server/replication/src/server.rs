//! The server for calls from the local replicator.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream as StdUnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use proto::config::DATABASE_SOCKET;
use proto::limits::MAX_MESSAGE_BYTES;
use proto::peer_auth::secrets_match;
use proto::v1::database_server::DatabaseServer;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio_util::either::Either;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};

use super::cluster::Cluster;
use super::error::ReplicationError;
use super::service::DatabaseService;

/// The flow-control window of each stream and of the connection, in bytes.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 2 << 20;
/// A replicator that is started together with the database gets this long before it counts as missing.
const REPLICATOR_START_GRACE: Duration = Duration::from_secs(2);
const REPLICATOR_WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// The reason why the server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ReplicationServerError {
    #[error("cannot listen on {address} for the replicator ({key}): {message}")]
    Listen {
        key: &'static str,
        address: String,
        message: String,
    },
}

/// A bound listener for the replicator.
pub struct ReplicationServer {
    listener: ReplicatorListener,
    cluster: Arc<Cluster>,
}

enum ReplicatorListener {
    Unix(UnixListener, PathBuf),
    Tcp(TcpListener),
}

impl ReplicationServer {
    /// Binds the unix socket, or a TCP address if the processes share no directory.
    ///
    /// # Errors
    /// When another process is listening there, or the address cannot be bound.
    pub async fn bind(cluster: Arc<Cluster>) -> Result<Self, ReplicationServerError> {
        let address = cluster.config.database_grpc_addr.clone();
        let listener = if address.is_empty() {
            let path = PathBuf::from(cluster.config.socket_path(DATABASE_SOCKET));
            ReplicatorListener::Unix(bind_unix(&path)?, path)
        } else {
            let result = TcpListener::bind(&address).await;
            ReplicatorListener::Tcp(result.map_err(|error| ReplicationServerError::Listen {
                key: "cluster.database_grpc_addr",
                address,
                message: error.to_string(),
            })?)
        };
        Ok(Self { listener, cluster })
    }

    /// Serves calls until the future is dropped.
    pub async fn run(self) {
        tokio::join!(self.accept(), warn_until_replicator_responds(&self.cluster));
    }

    async fn accept(&self) {
        let secret = match &self.listener {
            // The socket's file permissions control access.
            ReplicatorListener::Unix(..) => String::new(),
            ReplicatorListener::Tcp(_) => self.cluster.config.secret.clone(),
        };
        loop {
            let cluster = self.cluster.clone();
            let accepted = match &self.listener {
                ReplicatorListener::Unix(listener, _) => {
                    let accepted = listener.accept().await;
                    accepted.map(|(stream, _)| Either::Left(stream))
                }
                ReplicatorListener::Tcp(listener) => {
                    let accepted = listener.accept().await;
                    accepted.map(|(stream, _)| Either::Right(stream))
                }
            };
            match accepted {
                Ok(stream) => spawn_connection(stream, cluster, &secret),
                Err(error) => {
                    tracing::warn!(%error, "cannot accept the replicator's connection");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }
}

impl Drop for ReplicationServer {
    fn drop(&mut self) {
        if let ReplicatorListener::Unix(_, path) = &self.listener
            && let Err(error) = std::fs::remove_file(path)
        {
            tracing::debug!(%error, path = %path.display(), "cannot remove the socket file");
        }
    }
}

/// Nothing else in the log would tell an operator who has started only the database what is missing.
async fn warn_until_replicator_responds(cluster: &Cluster) {
    tokio::time::sleep(REPLICATOR_START_GRACE).await;
    while let Err(error @ ReplicationError::ReplicatorDown { .. }) = cluster.status().await {
        tracing::warn!("{error}");
        tokio::time::sleep(REPLICATOR_WARNING_INTERVAL).await;
    }
}

/// Binds a socket that only this user may open. A stale socket file of a killed process is replaced.
fn bind_unix(path: &Path) -> Result<UnixListener, ReplicationServerError> {
    let listen_error = |message: String| ReplicationServerError::Listen {
        key: "cluster.socket_dir",
        address: path.display().to_string(),
        message,
    };
    let io_error = |error: std::io::Error| listen_error(error.to_string());
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory).map_err(io_error)?;
    }
    if path.try_exists().map_err(io_error)? {
        if StdUnixStream::connect(path).is_ok() {
            return Err(listen_error(
                "another process is listening on it".to_string(),
            ));
        }
        std::fs::remove_file(path).map_err(io_error)?;
    }
    let listener = UnixListener::bind(path).map_err(io_error)?;
    let owner_only = std::fs::Permissions::from_mode(0o600);
    std::fs::set_permissions(path, owner_only).map_err(io_error)?;
    Ok(listener)
}

fn spawn_connection(stream: Either<UnixStream, TcpStream>, cluster: Arc<Cluster>, secret: &str) {
    let service = DatabaseServer::new(DatabaseService::new(cluster))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let expected = secret.to_string();
    let check = move |request: Request<()>| -> Result<Request<()>, Status> {
        let provided = request.metadata().get(proto::frame::header::CLUSTER_SECRET);
        let provided = provided.map_or(&[][..], |provided| provided.as_encoded_bytes());
        if secrets_match(provided, expected.as_bytes()) {
            Ok(request)
        } else {
            Err(Status::unauthenticated(
                "cluster.secret does not match; the database and its replicator must use the same configuration file",
            ))
        }
    };
    let service = TowerToHyperService::new(InterceptedService::new(service, check));
    tokio::spawn(async move {
        let connection = http2::Builder::new(TokioExecutor::new())
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .timer(hyper_util::rt::TokioTimer::new())
            .keep_alive_interval(Some(Duration::from_secs(10)))
            .serve_connection(TokioIo::new(stream), service);
        if let Err(error) = connection.await {
            tracing::debug!(%error, "the replicator's connection ended");
        }
    });
}
