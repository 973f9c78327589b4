//! Binds the peer port: the listener at `cluster.cluster_addr` of a node whose main port is on loopback by default.
//!
//! Nothing here stops the node. The address may be that of a proxy or a NAT gateway, which forwards to the main port.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use daemon::sockets::listen;
use daemon::throttle::FailureThrottle;
use replication::Cluster;
use tokio::net::{TcpListener, lookup_host};

const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Listens at `address` as soon as it belongs to this machine, which at boot may take a while. Returns `None` if the
/// main port or another program listens there.
pub async fn bind(address: &str, main_address: SocketAddr) -> Option<TcpListener> {
    let mut warnings = FailureThrottle::default();
    loop {
        match try_bind(address, main_address).await {
            Ok(listener) => return listener,
            // Trying again would take the address from a proxy while that restarts.
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                tracing::warn!(
                    "cannot listen for peers at {address} (cluster.cluster_addr): {error}. They can deliver writes \
                     only if the program there forwards to {main_address}; if it does, set server.bind_address"
                );
                return None;
            }
            Err(error) => {
                if warnings.is_due(&error.to_string()) {
                    tracing::warn!(
                        "cannot listen for peers at {address} (cluster.cluster_addr), and will try again: {error}. \
                         If the address is not this machine's, set server.bind_address to one to which it is forwarded"
                    );
                }
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Has the log and `cluster status` say so if the node's own name puts the port on loopback. It does not wait for the
/// name server.
pub fn warn_of_loopback(cluster: Arc<Cluster>) {
    tokio::task::spawn_blocking(move || {
        let config = &cluster.config;
        if let Some(warning) = config.loopback_warning(&config.cluster_addr) {
            tracing::warn!("{warning}");
            cluster.loopback_warning.get_or_init(|| warning);
        }
    });
}

/// Of several addresses of a host, takes the first that is local, as the replicator does.
async fn try_bind(address: &str, main_address: SocketAddr) -> io::Result<Option<TcpListener>> {
    let candidates: Vec<SocketAddr> = lookup_host(address).await?.collect();
    if candidates.contains(&main_address) {
        return Ok(None);
    }

    let mut last_error = io::ErrorKind::AddrNotAvailable.into();
    for candidate in candidates {
        match listen(candidate) {
            Ok(listener) => return Ok(Some(listener)),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}
