//! The server for calls from the local replicator.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream as StdUnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use proto::config::DATABASE_SOCKET;
use proto::limits::MESSAGE_BYTES_MAX;
use proto::v1::database_server::DatabaseServer;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio_util::either::Either;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};

use super::cluster::Cluster;
use super::service::DatabaseService;

/// The flow-control window of each stream and of the connection, in bytes.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 2 << 20;

/// The reason why the server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum FeedServerError {
    #[error("cannot listen on {address} for the replicator (cluster.socket_dir): {message}")]
    Listen { address: String, message: String },
}

/// A bound listener for the replicator.
pub struct FeedServer {
    listener: Listener,
    cluster: Arc<Cluster>,
}

enum Listener {
    Unix(UnixListener, PathBuf),
    Tcp(TcpListener),
}

impl FeedServer {
    /// Binds the unix socket, or a TCP address if the processes share no directory.
    ///
    /// # Errors
    /// When another process listens there, or the system refuses.
    pub async fn bind(cluster: Arc<Cluster>) -> Result<Self, FeedServerError> {
        let address = cluster.config.database_grpc_addr.clone();
        let listener = if address.is_empty() {
            let path = PathBuf::from(cluster.config.socket(DATABASE_SOCKET));
            Listener::Unix(bind_unix(&path)?, path)
        } else {
            let bound = TcpListener::bind(&address).await;
            Listener::Tcp(bound.map_err(|error| FeedServerError::Listen {
                address,
                message: error.to_string(),
            })?)
        };
        Ok(Self { listener, cluster })
    }

    /// Serves calls until the future is dropped.
    pub async fn run(self) {
        let secret = match &self.listener {
            // The mode of the socket decides who may open it.
            Listener::Unix(..) => String::new(),
            Listener::Tcp(_) => self.cluster.config.secret.clone(),
        };
        loop {
            let cluster = self.cluster.clone();
            let accepted = match &self.listener {
                Listener::Unix(listener, _) => {
                    let accepted = listener.accept().await;
                    accepted.map(|(stream, _)| Either::Left(stream))
                }
                Listener::Tcp(listener) => {
                    let accepted = listener.accept().await;
                    accepted.map(|(stream, _)| Either::Right(stream))
                }
            };
            match accepted {
                Ok(stream) => spawn(stream, cluster, &secret),
                Err(error) => {
                    tracing::warn!(%error, "cannot accept the replicator's connection");
                    tokio::time::sleep(std::time::Duration::from_millis(100)).await;
                }
            }
        }
    }
}

impl Drop for FeedServer {
    fn drop(&mut self) {
        if let Listener::Unix(_, path) = &self.listener
            && let Err(error) = std::fs::remove_file(path)
        {
            tracing::debug!(%error, path = %path.display(), "cannot remove the socket file");
        }
    }
}

/// Binds a socket that only this user may open. A stale socket file of a killed process is replaced.
fn bind_unix(path: &Path) -> Result<UnixListener, FeedServerError> {
    let failed = |message: String| FeedServerError::Listen {
        address: path.display().to_string(),
        message,
    };
    let failed_io = |error: std::io::Error| failed(error.to_string());
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory).map_err(failed_io)?;
    }
    if path.exists() {
        if StdUnixStream::connect(path).is_ok() {
            return Err(failed("another process is listening on it".to_string()));
        }
        std::fs::remove_file(path).map_err(failed_io)?;
    }
    let listener = UnixListener::bind(path).map_err(failed_io)?;
    let only_this_user = std::fs::Permissions::from_mode(0o600);
    std::fs::set_permissions(path, only_this_user).map_err(failed_io)?;
    Ok(listener)
}

fn spawn(stream: Either<UnixStream, TcpStream>, cluster: Arc<Cluster>, secret: &str) {
    let service = DatabaseServer::new(DatabaseService::new(cluster))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let wanted = secret.to_string();
    let check = move |request: Request<()>| -> Result<Request<()>, Status> {
        let given = request.metadata().get(proto::frame::header::CLUSTER_SECRET);
        let given = given.map_or(&[][..], |given| given.as_encoded_bytes());
        match http_server::layers::same_secret(given, wanted.as_bytes()) {
            true => Ok(request),
            false => Err(Status::unauthenticated(
                "cluster.secret does not match; the database and its replicator must use the same configuration file",
            )),
        }
    };
    let service = TowerToHyperService::new(InterceptedService::new(service, check));
    tokio::spawn(async move {
        let connection = http2::Builder::new(TokioExecutor::new())
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .timer(hyper_util::rt::TokioTimer::new())
            .keep_alive_interval(Some(std::time::Duration::from_secs(10)))
            .serve_connection(TokioIo::new(stream), service);
        if let Err(error) = connection.await {
            tracing::debug!(%error, "the replicator's connection ended");
        }
    });
}
