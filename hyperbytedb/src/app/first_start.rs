//! Runs the first start of a node, and serves its init scripts in the meantime.
//!
//! Scripts written for InfluxDB's image expect plain HTTP on 127.0.0.1:8086, whatever the configuration says, and many
//! begin by waiting for `/ping`. A container's health check asks for the same URL, and must not pass yet. So the node's
//! own listeners are closed while scripts run, and that port accepts only connections from the node's child processes.

mod peer_process;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use bootstrap::{FirstAdmin, FirstStart, FirstStartError};
use config::Config;
use config::influxdb2::FOLLOWS_FILE_MARKER;
use daemon::sockets::listen;
use daemon::throttle::SOCKET_ERROR_PAUSE;
use http_server::server::{Listeners, Server, raise_open_file_limit};
use procfs::ProcError;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::listeners::HttpServers;
use super::{AppError, NodeServices, settings};
use crate::http::{HttpService, StartGate};

/// The port on which scripts reach the node.
const DEFAULT_SCRIPT_PORT: u16 = 8086;
/// The variable that names another port; 0 picks a free one.
const SCRIPT_PORT_VARIABLE: &str = "HYPERBYTEDB_INIT_PORT";

/// Sets up a new node, and gives any node that requires credentials the admin that it lacks. No listener but `servers`
/// may be open yet. They are started anew if they had to make way for scripts.
pub(super) async fn run(
    config: &Config,
    services: &NodeServices,
    http: &HttpService,
    servers: &mut HttpServers,
    with_users: bool,
) -> Result<(), AppError> {
    let engine = &services.components.engine;
    let first_start = if engine.is_new()? {
        Some(prepare(config, with_users)?)
    } else {
        None
    };
    let first_admin = config.auth.enabled.then(FirstAdmin::from_environment);

    if let Some(cluster) = services.components.cluster.clone() {
        if config.auth.enabled {
            tokio::spawn(bootstrap::secure_cluster(cluster.clone()));
        }
        let service = services.query.clone();
        let authenticator = services.authenticator.clone();
        bootstrap::spawn_in_cluster(first_start, first_admin, service, authenticator, cluster)?;
        return Ok(());
    }

    if let Some(first_start) = first_start {
        run_standalone(first_start, config, services, http, servers).await?;
    }
    if let Some(first_admin) = first_admin {
        first_admin.create_standalone(engine, &services.query).await;
    }
    Ok(())
}

/// Reads the steps for a new node, and marks one that takes the place of an InfluxDB 2.x.
fn prepare(config: &Config, with_users: bool) -> Result<FirstStart, FirstStartError> {
    if config.influxdb2.is_replaced {
        let path = Path::new(&config.storage.meta_dir).join(FOLLOWS_FILE_MARKER);
        std::fs::write(&path, "").map_err(|error| FirstStartError::Io { path, error })?;
    }
    FirstStart::from_environment(with_users, config.cluster.enabled)
}

async fn run_standalone(
    first_start: FirstStart,
    config: &Config,
    services: &NodeServices,
    http: &HttpService,
    servers: &mut HttpServers,
) -> Result<(), AppError> {
    let engine = &services.components.engine;
    let meta_dir = Path::new(&config.storage.meta_dir);
    if !first_start.has_scripts() {
        first_start
            .run_standalone(engine, &services.query, meta_dir, 0)
            .await?;
        return Ok(());
    }

    let were_bound = servers.are_bound();
    servers.close().await;
    let (listener, address) = listen_on_loopback(script_port()?)?;
    let (server, server_address) = bind_plain_server(config)?;
    let result = tokio::select! {
        // The signal handler must be in place before a script starts.
        biased;
        () = daemon::shutdown::wait_for_signal() => Err(FirstStartError::Interrupted),
        _ = server.run(StartGate::Open(http.clone()), forward_children(listener, server_address)) =>
            Err(FirstStartError::Interrupted),
        result = first_start.run_standalone(engine, &services.query, meta_dir, address.port()) => result,
    };
    result?;

    if were_bound {
        *servers = HttpServers::start(config, None)?;
    }
    Ok(())
}

fn script_port() -> Result<u16, AppError> {
    let Ok(text) = std::env::var(SCRIPT_PORT_VARIABLE) else {
        return Ok(DEFAULT_SCRIPT_PORT);
    };
    text.parse().map_err(|error| AppError::Listen {
        address: format!("port {text:?} ({SCRIPT_PORT_VARIABLE})"),
        error: std::io::Error::other(error),
    })
}

fn listen_on_loopback(port: u16) -> Result<(TcpListener, SocketAddr), AppError> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let bound = listen(address).and_then(|listener| Ok((listener.local_addr()?, listener)));
    let (address, listener) = bound.map_err(|error| AppError::Listen {
        address: format!("{address} for init scripts ({SCRIPT_PORT_VARIABLE})"),
        error,
    })?;
    Ok((listener, address))
}

/// Binds a server without TLS to a free loopback port.
fn bind_plain_server(config: &Config) -> Result<(Server, SocketAddr), AppError> {
    let mut settings = settings::connections(&config.server, raise_open_file_limit());
    settings.tls = None;
    let (tcp, address) = listen_on_loopback(0)?;
    let server = Server::new(Listeners::from(tcp), &settings)?;
    Ok((server, address))
}

/// Forwards the connections of child processes to `server`, and closes all others. Never returns; dropping the future
/// closes the connections.
async fn forward_children(listener: TcpListener, server: SocketAddr) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((client, _)) => drop(connections.spawn(forward_if_child(client, server))),
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection from an init script");
                tokio::time::sleep(SOCKET_ERROR_PAUSE).await;
            }
        }
    }
}

async fn forward_if_child(mut client: TcpStream, server: SocketAddr) -> std::io::Result<()> {
    let client_port = client.peer_addr()?.port();
    let server_port = client.local_addr()?.port();
    let lookup = move || peer_process::is_descendant(client_port, server_port);
    let is_admitted = match tokio::task::spawn_blocking(lookup).await? {
        // Without `/proc`, every local process gets in, as in InfluxDB's image.
        Err(ProcError::NotFound(_) | ProcError::PermissionDenied(_)) => true,
        result => result.map_err(std::io::Error::other)?,
    };
    if !is_admitted {
        tracing::info!("refused a connection: only init scripts are served during the first start");
        return Ok(());
    }
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}
