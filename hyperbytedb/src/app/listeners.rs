//! Binds and runs the node's HTTP listeners: the main one, and optionally one for ClickHouse's HTTP interface.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use config::Config;
use http_server::server::{
    CONNECTIONS_MAX, DrainingServer, Listeners, Server, ServerError, ServerSettings, SocketAccess,
    UnixSocket, listen, raise_open_file_limit,
};
use tokio::sync::watch;

use super::{AppError, settings};
use crate::http::{AccessLog, ClickHouseBackends, ClickHouseService, HttpService, ResponseHeaders};

/// The ClickHouse port gets this fraction of `server.max_connections`, and the main port the rest. Together they stay
/// within the open file limit, and SQL clients cannot take the connections of writers.
const CLICKHOUSE_CONNECTIONS_DIVISOR: usize = 8;

/// The bound listeners.
pub struct HttpServers {
    main: Server,
    clickhouse: Option<Server>,
    connections_max: usize,
    outer_layers: OuterLayers,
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

    fn wrap(&self, server: &mut Server, service: HttpService) -> HttpService {
        let service = self.response_headers.wrap(service);
        let Some(access_log) = &self.access_log else {
            return service;
        };
        server.attach_client_addresses();
        access_log.wrap(service)
    }
}

impl HttpServers {
    /// Binds the listeners, loads the certificates and opens the access log.
    pub fn bind(config: &Config) -> Result<Self, AppError> {
        let mut settings = settings::connections(&config.server, raise_open_file_limit());
        let connections_max = settings.connections_max;
        if connections_max < config.server.max_connections {
            tracing::warn!(
                connections = connections_max,
                "server.max_connections: reduced because of the open file limit"
            );
        }
        let mut clickhouse = None;
        if let Some(address) = config.sql.clickhouse_address() {
            settings.connections_max = connections_max.div_ceil(CLICKHOUSE_CONNECTIONS_DIVISOR);
            clickhouse = Some(bind_clickhouse(address, &settings)?);
            settings.connections_max = (connections_max - settings.connections_max).max(1);
        }
        Ok(Self {
            outer_layers: OuterLayers::new(config)?,
            main: bind_main(&config.server, &settings)?,
            clickhouse,
            connections_max,
        })
    }

    /// Logs the addresses. Scripts wait for the line with `listening on http`, so it is the last and the only such line.
    pub fn log_addresses(&self) {
        if let Some(server) = &self.clickhouse {
            tracing::info!(
                "ClickHouse HTTP interface listening on URL {}",
                server.url()
            );
        }
        tracing::info!("listening on {}", self.main.url());
    }

    /// Accepts connections until `stop` completes. Open connections then finish their running requests.
    pub async fn run(
        mut self,
        stack: HttpService,
        backends: ClickHouseBackends,
        stop: impl Future<Output = ()>,
    ) -> Vec<DrainingServer> {
        let (running, mut stopped) = watch::channel(());
        // With one service type for both servers, the large connection code is compiled only once.
        let clickhouse_service = HttpService::new(ClickHouseService::new(stack.clone(), backends));
        let clickhouse = async {
            // The value never changes, so this returns when the sender is dropped.
            let stop = async { drop(stopped.changed().await) };
            let mut server = self.clickhouse?;
            let service = self.outer_layers.wrap(&mut server, clickhouse_service);
            Some(server.run(service, stop).await)
        };
        let stack = self.outer_layers.wrap(&mut self.main, stack);
        let main = self.main.run(stack, async {
            stop.await;
            drop(running);
        });
        // Each server reports only its own share when it starts.
        let report_limit =
            async { metrics::gauge!(CONNECTIONS_MAX).set(self.connections_max as f64) };
        let (main, clickhouse, ()) = tokio::join!(biased; main, clickhouse, report_limit);
        std::iter::once(main).chain(clickhouse).collect()
    }
}

fn bind_main(keys: &config::Server, settings: &ServerSettings) -> Result<Server, AppError> {
    let address = format!("{}:{}", keys.bind_address, keys.port);
    let listener = match keys.bind_address.parse::<IpAddr>() {
        Ok(ip) => listen(SocketAddr::new(ip, keys.port)),
        Err(_) => Err(io::ErrorKind::InvalidInput.into()),
    };
    let tcp = listener.map_err(|error| AppError::Listen { address, error })?;
    let unix = if keys.unix_socket_enabled {
        Some(bind_unix_socket(keys)?)
    } else {
        None
    };
    Ok(Server::new(Listeners { tcp, unix }, settings)?)
}

fn bind_unix_socket(keys: &config::Server) -> Result<UnixSocket, AppError> {
    let (path, group) = (&keys.unix_socket_path, &keys.unix_socket_group);
    let socket = match keys.unix_socket_mode() {
        Some(mode) => UnixSocket::bind(path, SocketAccess { mode, group }),
        None => Err(io::ErrorKind::InvalidInput.into()),
    };
    let socket = socket.map_err(|error| AppError::Listen {
        address: format!("unix://{path}"),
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
    Ok(Server::new(Listeners { tcp, unix: None }, settings)?)
}
