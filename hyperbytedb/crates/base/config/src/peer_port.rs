//! Decides whether a cluster node opens a port for its peers, and explains who can reach the node.

use std::net::IpAddr;

use proto::config::host_part;

use super::Config;

/// The hosts at which the main port is reached by default.
const DEFAULT_HOSTS: [&str; 2] = ["127.0.0.1", "localhost"];

fn is_in_network_cluster(config: &Config) -> bool {
    config.cluster.enabled && !DEFAULT_HOSTS.contains(&host_part(&config.cluster.cluster_addr))
}

/// Returns true if peers look for the node's port at another address. With another port, `cluster_addr` is a proxy's.
pub fn is_possible(config: &Config) -> bool {
    let port = config.cluster.cluster_addr.rsplit(':').next();
    is_in_network_cluster(config) && port.map(str::parse) == Some(Ok(config.server.port))
}

/// Explains the peer port or its absence.
pub fn warnings(config: &Config) -> Vec<String> {
    let mut warnings = Vec::new();
    if !is_in_network_cluster(config) {
        return warnings;
    }

    let address = &config.cluster.cluster_addr;
    let server = &config.server;
    if parse_ip(host_part(address)).is_some_and(|ip| ip.is_unspecified()) {
        warnings.push(format!(
            "cluster.cluster_addr: peers cannot connect to {address}. Name the address at which they reach this \
             node; server.bind_address says where it listens"
        ));
    } else if config.has_peer_port {
        warnings.push(format!(
            "server.bind_address: is not set, so clients are served only on 127.0.0.1. The node also listens at \
             {address} (cluster.cluster_addr), but serves only its peers there. Setting server.bind_address turns \
             that off; with \"0.0.0.0\", both clients and peers are served on all addresses"
        ));
    } else if is_loopback(&server.bind_address) && !is_loopback(host_part(address)) {
        warnings.push(format!(
            "server.bind_address: the node listens only at {}, port {}, so peers cannot deliver writes unless \
             something forwards {address} (cluster.cluster_addr) there",
            server.bind_address, server.port
        ));
    }

    if config.has_peer_port && config.metrics.require_auth {
        warnings.push(
            "metrics.require_auth: the replicator's /metrics refuses all credentials unless server.bind_address is set"
                .to_string(),
        );
    }
    warnings
}

impl Config {
    /// Warns of each host name at which one of the node's programs would listen on loopback, out of its peers' reach.
    /// Blocks while it looks up names.
    #[must_use]
    pub fn loopback_warnings(&self) -> Vec<String> {
        let cluster = &self.cluster;
        let mut warnings = Vec::new();
        if self.has_peer_port {
            warnings.extend(cluster.loopback_warning(&cluster.cluster_addr));
        }
        if cluster.enabled {
            warnings.extend(cluster.loopback_warning(&cluster.replicator_address()));
        }
        warnings.dedup();
        warnings
    }
}

fn parse_ip(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

fn is_loopback(host: &str) -> bool {
    parse_ip(host).is_some_and(|ip| ip.is_loopback())
}
