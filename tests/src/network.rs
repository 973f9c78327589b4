//! Separate hosts for the nodes of a cluster. Each is a network namespace on a bridge, and tests can drop packets
//! between them.
//! Needs root, iproute2 and nftables.

use std::process::Stdio;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::{environment, privileges, tools};

/// The number of subnets, which differ in the third octet of their addresses.
const SUBNET_COUNT: u32 = 250;

/// A bridge network that connects several hosts and the test process. Removed on drop.
#[derive(Debug)]
pub struct Network {
    name: String,
    subnet: String,
    host_count: usize,
}

fn run(program: &str, arguments: &[&str]) -> Result<(), String> {
    let result = environment::command(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output();
    let to_error = |reason: &str| Err(format!("{program} {}: {reason}", arguments.join(" ")));
    match result {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => to_error(String::from_utf8_lossy(&output.stderr).trim()),
        Err(error) => to_error(&error.to_string()),
    }
}

/// Runs `ip` with the given arguments.
fn ip(words: &str) {
    let words: Vec<&str> = words.split_whitespace().collect();
    run("ip", &words).unwrap_or_else(|reason| panic!("{reason}"));
}

impl Network {
    /// Creates hosts that can reach each other.
    #[must_use]
    pub fn new(host_count: usize) -> Self {
        privileges::require_root();
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let (pid, sequence) = (std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let mut subnets = (0..SUBNET_COUNT)
            .map(|offset| format!("10.213.{}", pid.wrapping_add(offset) % SUBNET_COUNT));
        let network = Self {
            name: format!("hb{pid}n{sequence}"),
            subnet: subnets
                .find(|subnet| tools::reserve(subnet))
                .expect("a free subnet"),
            host_count,
        };
        let (name, subnet) = (&network.name, &network.subnet);
        ip(&format!("link add {name} type bridge"));
        ip(&format!("addr add {subnet}.254/24 dev {name}"));
        ip(&format!("link set {name} up"));
        for host in 0..host_count {
            let (namespace, link) = (network.namespace(host), format!("{name}v{host}"));
            ip(&format!("netns add {namespace}"));
            ip(&format!(
                "link add {link} type veth peer name eth0 netns {namespace}"
            ));
            ip(&format!("link set {link} master {name} up"));
            ip(&format!(
                "-n {namespace} addr add {}/24 dev eth0",
                network.address(host)
            ));
            ip(&format!("-n {namespace} link set eth0 up"));
            ip(&format!("-n {namespace} link set lo up"));
            network.nft(host, "add table ip faults");
            network.nft(
                host,
                "add chain ip faults input { type filter hook input priority 0 ; }",
            );
            network.nft(
                host,
                "add chain ip faults output { type nat hook output priority -100 ; }",
            );
        }
        network
    }

    #[must_use]
    pub fn host_count(&self) -> usize {
        self.host_count
    }

    /// The IP address of a host.
    #[must_use]
    pub fn address(&self, host: usize) -> String {
        format!("{}.{}", self.subnet, host + 1)
    }

    /// The IP address at which the hosts reach this process.
    #[must_use]
    pub fn gateway_address(&self) -> String {
        format!("{}.254", self.subnet)
    }

    /// The command prefix that starts a process on a host.
    #[must_use]
    pub fn launcher(&self, host: usize) -> Vec<String> {
        let words = ["ip", "netns", "exec", &self.namespace(host)];
        words.map(str::to_string).to_vec()
    }

    /// Gives a host a further address.
    pub fn add_address(&self, host: usize, address: &str) {
        let namespace = self.namespace(host);
        ip(&format!("-n {namespace} addr add {address}/24 dev eth0"));
    }

    fn namespace(&self, host: usize) -> String {
        format!("{}-{host}", self.name)
    }

    fn nft(&self, host: usize, rule: &str) {
        let (namespace, words) = (self.namespace(host), rule.split_whitespace());
        let arguments = ["netns", "exec", &namespace, "nft"]
            .into_iter()
            .chain(words);
        let arguments: Vec<&str> = arguments.collect();
        run("ip", &arguments).unwrap_or_else(|reason| panic!("{reason}"));
    }

    /// Drops packets from one host to another, but not those in the other direction.
    pub fn drop_packets(&self, from: usize, to: usize) {
        let from = self.address(from);
        self.nft(
            to,
            &format!("add rule ip faults input ip saddr {from} drop"),
        );
    }

    /// Cuts a host off from all others. This process can still reach it.
    pub fn isolate(&self, host: usize) {
        for other in (0..self.host_count).filter(|other| *other != host) {
            self.drop_packets(host, other);
            self.drop_packets(other, host);
        }
    }

    /// Redirects the connections that `host` opens to `address` from now on, so that they reach `to` instead.
    pub fn redirect(&self, host: usize, address: &str, to: &str) {
        let (ip, port) = address.rsplit_once(':').expect("a port");
        let rule = format!("add rule ip faults output ip daddr {ip} tcp dport {port} dnat to {to}");
        self.nft(host, &rule);
    }

    /// Restores all connections.
    pub fn heal(&self) {
        for host in 0..self.host_count {
            self.nft(host, "flush chain ip faults input");
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Delete the links first, because connections that are still closing keep their namespaces alive for a while.
        let links = (0..self.host_count).map(|host| format!("link del {}v{host}", self.name));
        let namespaces =
            (0..self.host_count).map(|host| format!("netns del {}", self.namespace(host)));
        let mut commands: Vec<String> = links.chain(namespaces).collect();
        commands.push(format!("link del {}", self.name));
        for words in commands {
            let words: Vec<&str> = words.split_whitespace().collect();
            if let Err(reason) = run("ip", &words) {
                eprintln!("{reason}");
            }
        }
    }
}
