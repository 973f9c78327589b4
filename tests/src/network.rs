//! Separate hosts for the nodes of a cluster: network namespaces on a bridge, between which packets can be dropped.
//! Needs root, iproute2 and nftables.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use crate::tools;

/// The range of the third octet of all addresses.
const SUBNETS: u32 = 250;

/// Several hosts and the test's own address in their network. Removed on drop.
#[derive(Debug)]
pub struct Network {
    name: String,
    subnet: String,
    hosts: usize,
}

fn run(program: &str, arguments: &[&str]) -> Result<(), String> {
    let ran = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output();
    let failed = |why: &str| Err(format!("{program} {}: {why}", arguments.join(" ")));
    match ran {
        Ok(ended) if ended.status.success() => Ok(()),
        Ok(ended) => failed(String::from_utf8_lossy(&ended.stderr).trim()),
        Err(error) => failed(&error.to_string()),
    }
}

/// Runs `ip` with the given arguments.
fn ip(words: &str) {
    let words: Vec<&str> = words.split_whitespace().collect();
    run("ip", &words).unwrap_or_else(|why| panic!("{why}"));
}

impl Network {
    /// Creates hosts that can reach each other. Returns `None`, and reports that `test` is skipped, if this machine
    /// does not support it.
    #[must_use]
    pub fn new(test: &str, hosts: usize) -> Option<Self> {
        let user = Command::new("id").arg("-u").output();
        if user.is_ok_and(|told| told.stdout != b"0\n") {
            tools::skip(test, "creating network namespaces needs root");
            return None;
        }
        if let Err(reason) = run("nft", &["--version"]).and_then(|()| run("ip", &["-V"])) {
            tools::cannot_run(test, &format!("{reason} (scripts/setup tests)"));
            return None;
        }
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let (process, next) = (std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let network = Self {
            name: format!("hb{process}n{next}"),
            subnet: format!(
                "10.213.{}",
                process.wrapping_mul(7).wrapping_add(next) % SUBNETS
            ),
            hosts,
        };
        let (name, subnet) = (&network.name, &network.subnet);
        ip(&format!("link add {name} type bridge"));
        ip(&format!("addr add {subnet}.254/24 dev {name}"));
        ip(&format!("link set {name} up"));
        for host in 0..hosts {
            let (space, link) = (network.space(host), format!("{name}v{host}"));
            ip(&format!("netns add {space}"));
            ip(&format!(
                "link add {link} type veth peer name eth0 netns {space}"
            ));
            ip(&format!("link set {link} master {name} up"));
            ip(&format!(
                "-n {space} addr add {}/24 dev eth0",
                network.address(host)
            ));
            ip(&format!("-n {space} link set eth0 up"));
            ip(&format!("-n {space} link set lo up"));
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
        Some(network)
    }

    #[must_use]
    pub fn hosts(&self) -> usize {
        self.hosts
    }

    /// The IP address of a host.
    #[must_use]
    pub fn address(&self, host: usize) -> String {
        format!("{}.{}", self.subnet, host + 1)
    }

    /// The IP address of this process for the hosts.
    #[must_use]
    pub fn own_address(&self) -> String {
        format!("{}.254", self.subnet)
    }

    /// The command prefix that starts a process on a host.
    #[must_use]
    pub fn launcher(&self, host: usize) -> Vec<String> {
        let words = ["ip", "netns", "exec", &self.space(host)];
        words.map(str::to_string).to_vec()
    }

    fn space(&self, host: usize) -> String {
        format!("{}-{host}", self.name)
    }

    fn nft(&self, host: usize, rule: &str) {
        let (space, words) = (self.space(host), rule.split_whitespace());
        let arguments = ["netns", "exec", &space, "nft"].into_iter().chain(words);
        let arguments: Vec<&str> = arguments.collect();
        run("ip", &arguments).unwrap_or_else(|why| panic!("{why}"));
    }

    /// Drops packets from one host to another, but not those in the other direction.
    pub fn cut(&self, from: usize, to: usize) {
        let from = self.address(from);
        self.nft(
            to,
            &format!("add rule ip faults input ip saddr {from} drop"),
        );
    }

    /// Cuts a host off from all others. This process can still reach it.
    pub fn cut_off(&self, host: usize) {
        for other in (0..self.hosts).filter(|other| *other != host) {
            self.cut(host, other);
            self.cut(other, host);
        }
    }

    /// Redirects new connections of a host from one address to another.
    pub fn redirect(&self, host: usize, address: &str, to: &str) {
        let (ip, port) = address.rsplit_once(':').expect("a port");
        let rule = format!("add rule ip faults output ip daddr {ip} tcp dport {port} dnat to {to}");
        self.nft(host, &rule);
    }

    /// Restores all connections.
    pub fn heal(&self) {
        for host in 0..self.hosts {
            self.nft(host, "flush chain ip faults input");
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Delete the links first, because closing connections keep their namespaces alive for a while.
        let links = (0..self.hosts).map(|host| format!("link del {}v{host}", self.name));
        let spaces = (0..self.hosts).map(|host| format!("netns del {}", self.space(host)));
        let mut left: Vec<String> = links.chain(spaces).collect();
        left.push(format!("link del {}", self.name));
        for words in left {
            let words: Vec<&str> = words.split_whitespace().collect();
            if let Err(why) = run("ip", &words) {
                eprintln!("{why}");
            }
        }
    }
}
