//! Binds and runs the node's HTTP listeners: the main one, and optionally one for ClickHouse's HTTP interface.

use std::io;
use std::net::{IpAddr, SocketAddr};

use config::Config;
use http_server::server::{
    CONNECTIONS_MAX, DrainingServer, Listeners, Server, ServerSettings, UnixSocket, listen,
    raise_open_file_limit,
};
use tokio::sync::watch;

use super::{AppError, settings};
use crate::http::{ClickHouseBackends, ClickHouseService, HttpService};

/// The ClickHouse port gets this fraction of `server.max_connections`, and the main port the rest. Together they stay
/// within the open file limit, and SQL clients cannot take the connections of writers.
const CLICKHOUSE_CONNECTIONS_DIVISOR: usize = 8;

/// The bound listeners.
pub struct HttpServers {
    main: Server,
    clickhouse: Option<Server>,
    connections_max: usize,
}

impl HttpServers {
    /// Binds the listeners and loads the certificates.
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
        self,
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
            Some(self.clickhouse?.run(clickhouse_service, stop).await)
        };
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
        Some(bind_unix_socket(&keys.unix_socket_path)?)
    } else {
        None
    };
    Ok(Server::new(Listeners { tcp, unix }, settings)?)
}

fn bind_unix_socket(path: &str) -> Result<UnixSocket, AppError> {
    let socket = UnixSocket::bind(path).map_err(|error| AppError::Listen {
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
