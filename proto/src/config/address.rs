//! Node addresses, peer lists, and the seed set from which a cluster is bootstrapped.

use std::fmt;

use twox_hash::XxHash3_64;

/// The URL scheme used to reach a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum UrlScheme {
    Http,
    Https,
}

/// A configured peer.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PeerAddress {
    /// `host:port`
    pub address: String,
    pub scheme: UrlScheme,
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.scheme {
            UrlScheme::Http => "http",
            UrlScheme::Https => "https",
        };
        write!(f, "{scheme}://{}", self.address)
    }
}

/// The error for an invalid address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a valid address: {reason}")]
pub struct AddressError {
    text: String,
    reason: &'static str,
}

/// Fails unless `text` has the form `host:port`.
pub(super) fn check(text: &str) -> Result<(), AddressError> {
    let invalid = |reason| {
        Err(AddressError {
            text: text.to_string(),
            reason,
        })
    };
    let Some((host, port)) = text.rsplit_once(':') else {
        return invalid("missing port, as in host:8086");
    };
    if !port.parse().is_ok_and(|port: u16| port != 0) || port.starts_with('+') {
        return invalid("the port must be a number from 1 to 65535");
    }
    let hostname = match host.strip_prefix('[') {
        Some(inner) => match inner.strip_suffix(']') {
            Some(v6) if v6.parse::<std::net::Ipv6Addr>().is_ok() => "v6",
            _ => return invalid("invalid IPv6 address in brackets"),
        },
        None => host,
    };
    let is_hostname_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    match hostname {
        "" => invalid("missing host"),
        hostname if hostname.len() > 253 => invalid("the host is longer than 253 characters"),
        hostname if !hostname.bytes().all(is_hostname_byte) => {
            invalid("invalid character in the host; IPv6 addresses need brackets")
        }
        _ => Ok(()),
    }
}

/// The host of `host:port`, with brackets if it is IPv6.
#[must_use]
pub fn host_part(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Parses `host:port, …`. An address without `http://` or `https://` uses TLS if this node does.
///
/// # Errors
/// Returns one error for each invalid address.
pub fn parse_peers(text: &str, tls_enabled: bool) -> Result<Vec<PeerAddress>, Vec<AddressError>> {
    let default_scheme = if tls_enabled {
        UrlScheme::Https
    } else {
        UrlScheme::Http
    };
    let mut peers = Vec::new();
    let mut errors = Vec::new();
    let entries = text.split(',').map(str::trim);
    for text in entries.filter(|text| !text.is_empty()) {
        let (scheme, address) = if let Some(rest) = text.strip_prefix("http://") {
            (UrlScheme::Http, rest)
        } else if let Some(rest) = text.strip_prefix("https://") {
            (UrlScheme::Https, rest)
        } else {
            (default_scheme, text)
        };
        let address = address.strip_suffix('/').unwrap_or(address);
        match check(address) {
            Ok(()) => peers.push(PeerAddress {
                address: address.to_string(),
                scheme,
            }),
            Err(error) => errors.push(error),
        }
    }
    if errors.is_empty() {
        Ok(peers)
    } else {
        Err(errors)
    }
}

/// The nodes that bootstrap a cluster, according to one node's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeedSet {
    /// Sorted, without duplicates.
    pub addresses: Vec<String>,
}

/// The seed set of a node: itself and its peers.
pub fn seed_set<'a>(cluster_addr: &'a str, peers: impl Iterator<Item = &'a str>) -> SeedSet {
    let mut addresses: Vec<String> = std::iter::once(cluster_addr)
        .chain(peers)
        .map(str::to_string)
        .collect();
    addresses.sort();
    addresses.dedup();
    SeedSet { addresses }
}

impl SeedSet {
    /// The canonical form, which is equal on all nodes with the same configuration.
    #[must_use]
    pub fn text(&self) -> String {
        self.addresses.join(",")
    }

    /// The hash of the canonical form; never 0.
    #[must_use]
    pub fn hash(&self) -> u64 {
        fingerprint(&self.text())
    }

    /// The number of nodes that form a majority.
    #[must_use]
    pub fn majority(&self) -> usize {
        self.addresses.len() / 2 + 1
    }
}

/// A hash (XXH3) that is stable across versions and machines; never 0.
#[must_use]
pub fn fingerprint(text: &str) -> u64 {
    XxHash3_64::oneshot(text.as_bytes()).max(1)
}
