//! Binds and runs the node's HTTP listeners: the main one, and optionally one for ClickHouse's HTTP interface and one
//! for peers.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use config::Config;
use daemon::sockets::listen;
use http_server::layers::DrainLayer;
use http_server::server::{
    CONNECTIONS_MAX, DrainingServer, Listeners, Server, ServerError, ServerSettings, SocketAccess,
    UnixSocket, raise_open_file_limit,
};
use storage::StartupProgress;
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::{AppError, peer_port, settings};
use crate::http::{
    AccessLog, ClickHouseBackends, ClickHouseService, GateOpener, HandleErrorLayer, HttpService,
    ResponseHeaders, StartAnswers, StartGate, VersionRule, client_refusal, serve_only_peers,
};

/// Each optional port gets this fraction of `server.max_connections`, and the main port the rest. Together they stay
/// within the open file limit, and neither SQL clients nor strangers can take the connections of writers.
const OPTIONAL_PORT_CONNECTIONS_DIVISOR: usize = 8;

/// The servers. They accept connections from the beginning, but serve the node only after [`HttpServers::open`].
pub struct HttpServers {
    /// `None` once the servers are closed.
    main: Option<Port>,
    clickhouse: Option<Port>,
    peers: Option<Port>,
    /// A second handle of the main port, which keeps it open while the node restarts.
    main_socket: Option<OwnedFd>,
    connections_max: usize,
    outer_layers: OuterLayers,
    answers: StartAnswers,
    pub progress: Arc<StartupProgress>,
}

/// One running server.
struct Port {
    /// Empty for the peer port, which logs its address once it has one.
    url: String,
    opener: GateOpener,
    /// The server stops when this is dropped.
    running: oneshot::Sender<()>,
    /// Returns `None` if the server never got its address.
    task: JoinHandle<Option<DrainingServer>>,
}

/// The optional layers around the service of each port. One that is off is not in the request's path at all.
struct OuterLayers {
    response_headers: ResponseHeaders,
    access_log: Option<Arc<AccessLog>>,
}

impl OuterLayers {
    fn new(config: &Config) -> Result<Self, ServerError> {
        let logging = &config.logging;
        let access_log = logging.access_log.then(|| AccessLog::open(logging));
        Ok(Self {
            response_headers: ResponseHeaders::new(&config.server.response_headers)
                .map_err(ServerError::ResponseHeaders)?,
            access_log: access_log
                .transpose()
                .map_err(|error| ServerError::AccessLog {
                    path: logging.access_log_path.clone(),
                    error,
                })?,
        })
    }

    fn wrap(&self, service: HttpService) -> HttpService {
        let service = self.response_headers.wrap(service);
        match &self.access_log {
            Some(access_log) => access_log.wrap(service),
            None => service,
        }
    }
}

impl Port {
    fn start(mut server: Server, layers: &OuterLayers, refusal: &HttpService) -> Self {
        server.attach_client_addresses();

        let (gate, opener) = StartGate::closed(layers.wrap(refusal.clone()));
        let (running, stopped) = oneshot::channel();
        Self {
            url: server.url(),
            opener,
            running,
            task: tokio::spawn(async {
                Some(server.run(gate, async { drop(stopped.await) }).await)
            }),
        }
    }

    /// Starts the peer port. It is bound in the background, because its address may not exist yet.
    fn start_for_peers(
        config: &Config,
        settings: ServerSettings,
        layers: &OuterLayers,
        refusal: &HttpService,
        client_refusal: HttpService,
    ) -> Self {
        let address = config.cluster.cluster_addr.clone();
        let main_address = SocketAddr::from((Ipv4Addr::LOCALHOST, config.server.port));
        let (gate, opener) = StartGate::closed(layers.wrap(refusal.clone()));
        let service = serve_only_peers(gate, layers.wrap(client_refusal));
        let (running, mut stopped) = oneshot::channel();

        let serve = async move {
            let tcp = tokio::select! {
                tcp = peer_port::bind(&address, main_address) => tcp?,
                _ = &mut stopped => return None,
            };
            let mut server = Server::new(Listeners::from(tcp), &settings)
                .inspect_err(|error| tracing::error!("cannot listen for peers: {error}"))
                .ok()?;
            server.attach_client_addresses();

            tracing::info!("listening for peers at {}", server.url());
            Some(server.run(service, async { drop(stopped.await) }).await)
        };
        Self {
            url: String::new(),
            opener,
            running,
            task: tokio::spawn(serve),
        }
    }

    async fn close(self) -> Option<DrainingServer> {
        drop(self.running);
        // A panic of the task has been printed.
        self.task.await.ok().flatten()
    }
}

impl HttpServers {
    /// Binds the listeners, loads the certificates, opens the access log and begins to accept connections. `inherited`
    /// is the main port from before a restart.
    pub fn start(config: &Config, inherited: Option<BorrowedFd<'_>>) -> Result<Self, AppError> {
        let mut settings = settings::connections(&config.server, raise_open_file_limit());
        let connections_max = settings.connections_max;
        if connections_max < config.server.max_connections {
            tracing::warn!(
                connections = connections_max,
                "server.max_connections: reduced because of the open file limit"
            );
        }

        let optional_settings = ServerSettings {
            connections_max: connections_max.div_ceil(OPTIONAL_PORT_CONNECTIONS_DIVISOR),
            ..settings.clone()
        };
        let mut clickhouse = None;
        if let Some(address) = config.sql.clickhouse_address() {
            clickhouse = Some(bind_clickhouse(address, &optional_settings)?);
        }
        let optional_ports = usize::from(clickhouse.is_some()) + usize::from(config.has_peer_port);
        let reserved = optional_ports * optional_settings.connections_max;
        settings.connections_max = connections_max.saturating_sub(reserved).max(1);

        let unbound = Self::unbound(config)?;
        let (main, main_socket) = bind_main(&config.server, &settings, inherited)?;

        let layers = &unbound.outer_layers;
        let refusal = unbound.answers.while_starting(unbound.progress.clone());
        let peers = config.has_peer_port.then(|| {
            let StartAnswers {
                versions,
                drain,
                errors,
            } = unbound.answers.clone();
            let forbidden = client_refusal(versions, drain, errors);
            Port::start_for_peers(config, optional_settings, layers, &refusal, forbidden)
        });
        Ok(Self {
            peers,
            main: Some(Port::start(main, layers, &refusal)),
            clickhouse: clickhouse.map(|server| Port::start(server, layers, &refusal)),
            main_socket,
            connections_max,
            ..unbound
        })
    }

    /// Servers without ports, for a node that only makes its first start.
    pub fn unbound(config: &Config) -> Result<Self, AppError> {
        let body_limits = settings::body_limits(&config.server, config.cluster.body_limit_bytes());
        let answers = StartAnswers {
            versions: VersionRule::new(&config.server),
            drain: DrainLayer::new(body_limits),
            errors: HandleErrorLayer {
                replaces_v2: config.influxdb2.is_replaced,
            },
        };

        Ok(Self {
            main: None,
            clickhouse: None,
            peers: None,
            main_socket: None,
            connections_max: 0,
            outer_layers: OuterLayers::new(config)?,
            answers,
            progress: Arc::default(),
        })
    }

    pub fn are_bound(&self) -> bool {
        self.main.is_some()
    }

    /// Answers every request at once from now on, with what `progress` says.
    pub fn answer_for_takeover(&self, progress: watch::Receiver<String>) {
        let service = self
            .outer_layers
            .wrap(self.answers.while_taking_over(progress));
        for port in [&self.main, &self.clickhouse].into_iter().flatten() {
            port.opener.open(service.clone());
        }
    }

    /// Passes requests to the node from now on, including those that are being held.
    pub fn open(&self, stack: HttpService, backends: ClickHouseBackends) {
        metrics::gauge!(CONNECTIONS_MAX).set(self.connections_max as f64);
        if let Some(port) = &self.clickhouse {
            let service = HttpService::new(ClickHouseService::new(stack.clone(), backends));
            port.opener.open(self.outer_layers.wrap(service));
        }
        for port in [&self.peers, &self.main].into_iter().flatten() {
            port.opener.open(self.outer_layers.wrap(stack.clone()));
        }
    }

    /// Logs the addresses. Scripts wait for the line with `listening on http`, so it is the last and the only such line.
    pub fn log_addresses(&self) {
        if let Some(port) = &self.clickhouse {
            tracing::info!("ClickHouse HTTP interface listening on URL {}", port.url);
        }
        if let Some(port) = &self.main {
            tracing::info!("listening on {}", port.url);
        }
    }

    /// Returns a handle that keeps the main port open after [`HttpServers::close`]. New connections then wait.
    pub fn keep_main_port(&mut self) -> Option<OwnedFd> {
        self.main_socket.take()
    }

    /// Stops accepting connections. Open connections finish their running requests, and held requests are refused.
    pub async fn close(&mut self) -> Vec<DrainingServer> {
        self.main_socket = None;
        let mut draining = Vec::new();
        for port in [self.main.take(), self.clickhouse.take(), self.peers.take()]
            .into_iter()
            .flatten()
        {
            draining.extend(port.close().await);
        }
        draining
    }
}

fn bind_main(
    keys: &config::Server,
    settings: &ServerSettings,
    inherited: Option<BorrowedFd<'_>>,
) -> Result<(Server, Option<OwnedFd>), AppError> {
    if takeover::is_temporary() {
        let unix = Some(bind_unix_socket(keys)?);
        return Ok((Server::new(Listeners { tcp: None, unix }, settings)?, None));
    }

    let ip = keys
        .bind_address
        .parse::<IpAddr>()
        .map_err(|error| AppError::Listener {
            key: "server.bind_address".to_string(),
            reason: error.to_string(),
        })?;
    let address = SocketAddr::new(ip, keys.port);

    let (tcp, socket) =
        listen_on_main_port(address, inherited).map_err(|error| AppError::Listen {
            address: format!("{address} (server.bind_address, server.port)"),
            error,
        })?;
    let unix = if keys.unix_socket_enabled {
        Some(bind_unix_socket(keys)?)
    } else {
        None
    };
    let tcp = Some(tcp);
    Ok((
        Server::new(Listeners { tcp, unix }, settings)?,
        Some(socket),
    ))
}

/// Returns the listener, and a second handle of it.
fn listen_on_main_port(
    address: SocketAddr,
    inherited: Option<BorrowedFd<'_>>,
) -> io::Result<(TcpListener, OwnedFd)> {
    let listener = match inherited {
        Some(socket) => TcpListener::from_std(socket.try_clone_to_owned()?.into())?,
        None => listen(address)?,
    };
    let socket = listener.as_fd().try_clone_to_owned()?;
    Ok((listener, socket))
}

fn bind_unix_socket(keys: &config::Server) -> Result<UnixSocket, AppError> {
    let path = &keys.unix_socket_path;
    let group = &keys.unix_socket_group;
    let socket = match keys.unix_socket_mode() {
        Some(mode) => UnixSocket::bind(path, SocketAccess { mode, group }),
        None => Err(io::ErrorKind::InvalidInput.into()),
    };
    let socket = socket.map_err(|error| AppError::Listen {
        address: format!("unix://{path} (server.unix_socket_path)"),
        error,
    })?;
    tracing::info!("listening on unix://{path}");
    Ok(socket)
}

fn bind_clickhouse(address: SocketAddr, settings: &ServerSettings) -> Result<Server, AppError> {
    let tcp = listen(address).map_err(|error| AppError::Listen {
        address: format!("{address} (sql.clickhouse_bind_address)"),
        error,
    })?;
    Ok(Server::new(Listeners::from(tcp), settings)?)
}
