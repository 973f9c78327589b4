//! The IP addresses of the hosts on which a cluster's nodes run.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::host_part;

/// The shortest time between two lookups of a name, however many strangers call.
const MIN_LOOKUP_INTERVAL: Duration = Duration::from_secs(1);
/// A name is looked up again after this time even without a miss, so that its old address does not stay trusted.
const MAX_AGE: Duration = Duration::from_secs(60);
/// The longest time that a request waits for name servers. Heartbeats time out after two seconds.
const MAX_WAIT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct Host {
    addresses: Vec<IpAddr>,
    looked_up_at: Option<Instant>,
    is_pending: bool,
}

impl Host {
    /// Returns true if the caller must look the name up now.
    fn begin_lookup(&mut self, is_miss: bool, now: Instant) -> bool {
        let interval = if is_miss {
            MIN_LOOKUP_INTERVAL
        } else {
            MAX_AGE
        };
        if self.is_pending || self.looked_up_at.is_some_and(|at| now < at + interval) {
            return false;
        }

        self.is_pending = true;
        self.looked_up_at = Some(now);
        true
    }
}

/// By name or literal address.
type Hosts = BTreeMap<String, Host>;

fn includes(hosts: &Hosts, caller: IpAddr) -> bool {
    let caller = caller.to_canonical();
    // Loopback is the node's own machine, whichever of these addresses the kernel has chosen.
    caller.is_loopback() || hosts.values().any(|host| host.addresses.contains(&caller))
}

/// The addresses of the nodes, as of the last request that needed them. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct NodeAddresses(Arc<watch::Sender<Hosts>>);

impl NodeAddresses {
    pub(super) fn contains(&self, caller: IpAddr) -> bool {
        includes(&self.0.borrow(), caller)
    }

    /// Replaces the nodes, each given as `host:port`. Waits for name servers only while `caller` is unknown.
    pub(super) async fn update(&self, caller: IpAddr, nodes: &[String]) {
        let mut due = Vec::new();
        self.0.send_modify(|hosts| {
            replace_hosts(hosts, nodes);

            let is_miss = !includes(hosts, caller);
            let now = Instant::now();
            for (name, host) in hosts.iter_mut() {
                match name.parse::<IpAddr>() {
                    Ok(address) if host.addresses.is_empty() => {
                        host.addresses.push(address.to_canonical());
                    }
                    Err(_) if host.begin_lookup(is_miss, now) => due.push(name.clone()),
                    _ => {}
                }
            }
        });
        for name in due {
            tokio::spawn(self.clone().resolve(name));
        }

        let is_decided =
            |hosts: &Hosts| includes(hosts, caller) || hosts.values().all(|host| !host.is_pending);
        let mut changes = self.0.subscribe();
        let decided = async { changes.wait_for(is_decided).await.is_ok() };
        // After the timeout, the caller is refused, and a peer tries again.
        let _timed_out = tokio::time::timeout(MAX_WAIT, decided).await;
    }

    async fn resolve(self, name: String) {
        let found: Option<Vec<IpAddr>> = lookup_host((name.as_str(), 0_u16))
            .await
            .ok()
            .map(|found| found.map(|address| address.ip().to_canonical()).collect());

        self.0.send_modify(|hosts| {
            if let Some(host) = hosts.get_mut(&name) {
                host.is_pending = false;
                // A name server that is down must not split a cluster whose connections work.
                if let Some(found) = found {
                    host.addresses = found;
                }
            }
        });
    }
}

/// Keeps what is known of the hosts that stay.
fn replace_hosts(hosts: &mut Hosts, nodes: &[String]) {
    let mut previous = std::mem::take(hosts);
    for node in nodes {
        let name = host_part(node).trim_matches(['[', ']']);
        if !name.is_empty() {
            let known = previous.remove(name).unwrap_or_default();
            hosts.entry(name.to_string()).or_insert(known);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn is_node(addresses: &NodeAddresses, caller: &str, nodes: &[&str]) -> bool {
        let caller = caller.parse().unwrap();
        let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        addresses.update(caller, &nodes).await;
        addresses.contains(caller)
    }

    #[tokio::test]
    async fn only_loopback_and_the_current_nodes_count_in_any_spelling() {
        let addresses = NodeAddresses::default();
        let nodes = ["192.0.2.1:1", "[2001:db8::1]:1", "[::ffff:192.0.2.2]:1", ""];

        for caller in [
            "192.0.2.1",
            "::ffff:192.0.2.1",
            "192.0.2.2",
            "2001:db8::1",
            "127.0.1.1",
            "::ffff:127.0.0.1",
            "::1",
        ] {
            assert!(is_node(&addresses, caller, &nodes).await, "{caller}");
        }
        assert!(!is_node(&addresses, "192.0.2.3", &nodes).await);
        assert!(!is_node(&addresses, "192.0.2.1", &nodes[1..]).await);
    }

    #[test]
    fn name_is_looked_up_once_at_a_time_and_soon_again_only_after_a_miss() {
        let start = Instant::now();
        let mut host = Host::default();
        assert!(host.begin_lookup(false, start));
        assert!(!host.begin_lookup(true, start + MAX_AGE));

        host.is_pending = false;
        let soon = start + MIN_LOOKUP_INTERVAL;
        assert!(!host.begin_lookup(true, start + MIN_LOOKUP_INTERVAL / 2));
        assert!(!host.begin_lookup(false, soon));
        assert!(host.begin_lookup(true, soon));

        host.is_pending = false;
        assert!(host.begin_lookup(false, soon + MAX_AGE));
    }
}
