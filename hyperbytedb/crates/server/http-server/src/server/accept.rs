//! Listeners and the accept loop.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use certificates::{ServerTlsFiles, TlsError};
use daemon::throttle::SOCKET_ERROR_PAUSE;
use hyper::body::{Body, Incoming};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use hyper_util::server::conn::auto;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tower::{BoxError, Service, ServiceBuilder, ServiceExt};

use super::activity::ConnectionTimeouts;
use super::connection::{Connection, ConnectionHandler, ConnectionService};
use super::connection_limit::{ConnectionLimit, ConnectionPermit};
use super::request_head::{HeadLimits, MAX_TARGET_BYTES};
use super::tls::{self, SharedTls, TlsLayer};
use super::unix::UnixSocket;
use crate::layers::{Classify, ClientAddress};

/// The maximum number of concurrent requests on an HTTP/2 connection.
const MAX_STREAMS: u32 = 256;
/// The flow-control window of an HTTP/2 connection, in bytes.
const WINDOW_BYTES: u32 = 1 << 20;
/// The maximum number of headers in a request, as imposed by the HTTP library.
const MAX_HEADERS: usize = 100;

/// The sockets on which the server listens.
pub struct Listeners {
    /// `None` for a server that only its Unix socket may reach.
    pub tcp: Option<TcpListener>,
    /// The optional Unix socket. It is never encrypted, because its traffic does not leave the machine.
    pub unix: Option<UnixSocket>,
}

impl From<TcpListener> for Listeners {
    fn from(tcp: TcpListener) -> Self {
        Self {
            tcp: Some(tcp),
            unix: None,
        }
    }
}

/// The settings of the accept loop.
#[derive(Debug, Clone)]
pub struct ServerSettings {
    /// The maximum number of connections.
    pub connections_max: usize,
    /// The maximum size of a request head, in bytes.
    pub head_bytes_max: usize,
    pub timeouts: ConnectionTimeouts,
    /// Finds the writes, which are completed even if their sender leaves.
    pub classify: Classify,
    /// Accept only HTTPS on the TCP listener.
    pub tls: Option<ServerTlsFiles>,
}

/// The reason why the server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error("{0}")]
    Tls(#[from] TlsError),
    #[error("logging.access_log_path: cannot open {path}: {error}")]
    AccessLog { path: String, error: io::Error },
    #[error("server.response_headers: {0}")]
    ResponseHeaders(hyper::http::Error),
}

/// The HTTP server, ready to run.
pub struct Server {
    listeners: Listeners,
    tls: Option<SharedTls>,
    limit: Arc<ConnectionLimit>,
    handler: ConnectionHandler,
    stop: watch::Sender<bool>,
    attaches_client_address: bool,
}

/// A server that accepts no more connections.
pub struct DrainingServer {
    limit: Arc<ConnectionLimit>,
}

impl DrainingServer {
    /// Waits until the last connection has closed.
    pub async fn finished(self) {
        self.limit.wait_until_empty().await;
    }
}

impl Server {
    /// Loads the certificates, if TLS is configured.
    ///
    /// # Errors
    /// When a file cannot be used; the error contains its path.
    pub fn new(listeners: Listeners, settings: &ServerSettings) -> Result<Self, ServerError> {
        let tls = settings.tls.clone().map(tls::load).transpose()?;
        let (stop, stopping) = watch::channel(false);
        Ok(Self {
            listeners,
            tls,
            limit: ConnectionLimit::new(settings.connections_max),
            handler: ConnectionHandler {
                protocol: protocol_builder(settings.head_bytes_max),
                timeouts: settings.timeouts,
                head_limits: HeadLimits {
                    max_bytes: settings.head_bytes_max,
                    max_headers: MAX_HEADERS,
                },
                classify: settings.classify,
                stopping,
            },
            stop,
            attaches_client_address: false,
        })
    }

    /// Gives every request over TCP a [`ClientAddress`]. This is optional, because it costs an allocation each time.
    pub fn attach_client_addresses(&mut self) {
        self.attaches_client_address = true;
    }

    /// The URL of the listener.
    #[must_use]
    pub fn url(&self) -> String {
        let unspecified = SocketAddr::from(([0, 0, 0, 0], 0));
        let tcp = self.listeners.tcp.as_ref();
        let address = tcp
            .and_then(|tcp| tcp.local_addr().ok())
            .unwrap_or(unspecified);
        match self.tls {
            Some(_) => format!("https://{address}"),
            None => format!("http://{address}"),
        }
    }

    /// Accepts connections until `stop` completes. Open connections then finish their running requests.
    pub async fn run<S, B>(self, service: S, stop: impl Future<Output = ()>) -> DrainingServer
    where
        S: Service<Request<Incoming>, Response = Response<B>> + Clone + Send + 'static,
        S::Future: Send + 'static,
        S::Error: Into<BoxError>,
        B: Body<Data = Bytes> + Unpin + Send + 'static,
        B::Error: Into<BoxError>,
    {
        let reload_task = tokio::spawn(tls::watch(self.tls.clone()));

        let plain = ConnectionService {
            handler: self.handler.clone(),
            requests: service,
        };
        let tls = self
            .tls
            .clone()
            .map(|tls| TlsLayer::new(tls, self.handler.timeouts.head));
        let tcp = ServiceBuilder::new()
            .option_layer(tls)
            .service(plain.clone());

        let mut stop = std::pin::pin!(stop);
        loop {
            let permit = tokio::select! {
                permit = self.limit.acquire() => permit,
                () = &mut stop => break,
            };

            let accepted = tokio::select! {
                accepted = accept_tcp(self.listeners.tcp.as_ref()) => accepted.map(|(stream, client)| {
                    tokio::spawn(tcp.clone().oneshot(self.tcp_connection(stream, client, permit)));
                }),
                accepted = UnixSocket::accept(self.listeners.unix.as_ref()) => accepted.map(|stream| {
                    let permit = permit.activate();
                    let connection = Connection { stream, permit, client_address: None, certificate: None };
                    tokio::spawn(plain.clone().oneshot(connection));
                }),
                () = &mut stop => break,
            };

            if let Err(error) = accepted {
                // This happens, for example, when the process has run out of file descriptors.
                tracing::warn!(%error, "cannot accept connection");
                self.limit.close_idle();
                tokio::time::sleep(SOCKET_ERROR_PAUSE).await;
            }
        }

        reload_task.abort();
        // Every connection task holds a receiver. Sending fails only if there are no connections.
        let _sent = self.stop.send(true);
        DrainingServer { limit: self.limit }
    }

    fn tcp_connection(
        &self,
        stream: TcpStream,
        client: SocketAddr,
        permit: ConnectionPermit,
    ) -> Connection<TcpStream> {
        let _ignored = stream.set_nodelay(true);
        let address = ClientAddress(client.ip().to_canonical());
        Connection {
            stream,
            permit: permit.activate(),
            client_address: self.attaches_client_address.then_some(address),
            certificate: None,
        }
    }
}

/// Waits forever if there is no listener.
async fn accept_tcp(listener: Option<&TcpListener>) -> io::Result<(TcpStream, SocketAddr)> {
    match listener {
        Some(listener) => listener.accept().await,
        None => std::future::pending().await,
    }
}

fn protocol_builder(head_bytes_max: usize) -> auto::Builder<TokioExecutor> {
    let mut protocol = auto::Builder::new(TokioExecutor::new());
    protocol
        .http1()
        .timer(TokioTimer::new())
        // Hand-written clients search the response for `Content-Length` in exactly this spelling.
        .title_case_headers(true)
        // `ConnectionActivity` enforces this timeout, and also covers the first bytes, TLS and HTTP/2.
        .header_read_timeout(None)
        // The head reader enforces the size limit. Leave extra room, since percent-encoding can enlarge a head.
        .max_buf_size(head_bytes_max + MAX_TARGET_BYTES);
    protocol
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(u32::try_from(head_bytes_max).unwrap_or(u32::MAX))
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .keep_alive_interval(Duration::from_secs(30))
        .keep_alive_timeout(Duration::from_secs(20));
    protocol
}
