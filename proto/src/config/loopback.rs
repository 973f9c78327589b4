//! Notices that a node's own host name is a loopback address, as Debian and Ubuntu make it in `/etc/hosts`.
//!
//! A node listens at the address that its name has on its own machine. That suits a cluster on one machine, so it is a
//! mistake only if a peer is elsewhere.

use std::net::{IpAddr, ToSocketAddrs};

use super::Cluster;
use super::address::{host_part, parse_peers};

impl Cluster {
    /// A warning if listening at `address` would hide this node from its peers. Blocks while it looks up names.
    #[must_use]
    pub fn loopback_warning(&self, address: &str) -> Option<String> {
        explain(address, &self.peers, |address| {
            // The listeners try the addresses in the same order.
            let first = address.to_socket_addrs().ok()?.next()?;
            Some(first.ip())
        })
    }
}

/// Returns true if the host of `host:port` is a name whose address depends on the machine that asks.
#[must_use]
pub fn has_host_name(address: &str) -> bool {
    let host = host_part(address).trim_matches(['[', ']']);
    host != "localhost" && host.parse::<IpAddr>().is_err()
}

fn explain(address: &str, peers: &str, resolve: impl Fn(&str) -> Option<IpAddr>) -> Option<String> {
    if !has_host_name(address) {
        return None;
    }
    let ip = resolve(address).filter(IpAddr::is_loopback)?;

    let peers = parse_peers(peers, false).unwrap_or_default();
    let is_one_machine = peers
        .iter()
        .all(|peer| resolve(&peer.address).is_some_and(|ip| ip.is_loopback()));
    if is_one_machine {
        return None;
    }

    Some(format!(
        "{} resolves to the loopback address {ip} on this machine, so the node listens there and no peer can reach \
         it. Give that name the machine's network address in /etc/hosts, and restart both processes",
        host_part(address)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warns(address: &str, peers: &str) -> bool {
        let resolve = |address: &str| {
            let ip = match host_part(address) {
                "debian" => "127.0.1.1",
                "ipv6" => "::1",
                "alias" | "localhost" => "127.0.0.1",
                "remote" | "fixed" => "192.0.2.1",
                literal => literal,
            };
            ip.parse().ok()
        };
        explain(address, peers, resolve).is_some()
    }

    #[test]
    fn own_name_on_loopback_is_a_mistake_if_a_peer_is_elsewhere() {
        assert!(warns("debian:8086", "remote:8086"));
        assert!(warns("debian:8086", "debian:8086, https://192.0.2.2:8086"));
        assert!(warns("ipv6:8086", "not-in-dns-yet:8086"));
    }

    #[test]
    fn cluster_on_one_machine_and_addresses_that_are_meant_get_no_warning() {
        assert!(!warns(
            "debian:8086",
            "debian:8186, alias:8286, 127.0.0.2:8086"
        ));
        assert!(!warns("debian:8086", ""));
        assert!(!warns("fixed:8086", "remote:8086"));
        assert!(!warns("not-in-dns-yet:8086", "remote:8086"));
        assert!(!warns("127.0.0.1:8086", "remote:8086"));
        assert!(!warns("localhost:8086", "remote:8086"));
    }
}
