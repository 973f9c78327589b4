//! Decides which web origins and host names are local, and which ones the operator has allowed.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};

use url::{Host, Url};

/// Domains that nobody can register in the public DNS.
const LOCAL_DOMAINS: [&str; 9] = [
    "localhost",
    "local",
    "localdomain",
    "internal",
    "intranet",
    "lan",
    "corp",
    "home",
    "home.arpa",
];

/// The origin of a web page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PageOrigin {
    /// A local file, a sandboxed frame, or a page that hides its origin. Any page can obtain this origin.
    Opaque,
    Site(Site),
}

/// A scheme, a host and a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Site {
    pub scheme: String,
    pub host: Host,
    /// `None` for the default port of the scheme.
    pub port: Option<u16>,
}

impl PageOrigin {
    /// Parses the value of `Origin` or `Referer`. Anything but a URL with a host is opaque.
    pub fn parse(text: &str) -> Self {
        let site = Url::parse(text).ok().and_then(|url| Site::from_url(&url));
        site.map_or(Self::Opaque, Self::Site)
    }
}

impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { scheme, host, port } = self;
        write!(f, "{scheme}://{host}")?;
        port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

impl Site {
    fn from_url(url: &Url) -> Option<Self> {
        Some(Self {
            scheme: url.scheme().to_string(),
            host: url.host()?.to_owned(),
            port: url.port(),
        })
    }

    /// Parses the value of `Host` as the address of a site with this scheme.
    pub fn from_authority(scheme: &str, authority: &str) -> Option<Self> {
        Self::from_url(&Url::parse(&format!("{scheme}://{authority}")).ok()?)
    }

    /// Returns true if only machines of the local network can serve pages at this site.
    pub fn is_local(&self) -> bool {
        match &self.host {
            Host::Domain(name) => is_local_name(name),
            Host::Ipv4(address) => is_local_ipv4(*address),
            Host::Ipv6(address) => is_local_ipv6(*address),
        }
    }

    /// Returns true if only the browser's own machine can serve pages at this site.
    pub fn is_loopback(&self) -> bool {
        match &self.host {
            Host::Domain(name) => {
                name.trim_end_matches('.').rsplit('.').next() == Some("localhost")
            }
            Host::Ipv4(address) => address.is_loopback() || address.is_unspecified(),
            Host::Ipv6(address) => address.to_canonical().is_loopback(),
        }
    }
}

fn is_local_name(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_subdomain = |domain: &&str| {
        let prefix = name.strip_suffix(domain);
        prefix.is_some_and(|prefix| prefix.ends_with('.'))
    };
    !name.contains('.') || LOCAL_DOMAINS.iter().any(is_subdomain)
}

fn is_local_ipv4(address: Ipv4Addr) -> bool {
    // 100.64.0.0/10, which VPNs such as Tailscale use.
    let is_shared = matches!(address.octets(), [100, 64..=127, _, _]);
    address.is_loopback()
        || address.is_private()
        || address.is_link_local()
        || address.is_unspecified()
        || is_shared
}

fn is_local_ipv6(address: Ipv6Addr) -> bool {
    address.is_loopback()
        || address.is_unique_local()
        || address.is_unicast_link_local()
        || address.to_ipv4_mapped().is_some_and(is_local_ipv4)
}

/// An entry of `server.allowed_origins` that could never match.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "server.allowed_origins: {0:?} is not an origin; write a scheme, a host and optionally a port, such as \
     \"https://grafana.example.com:3000\", or \"*\" for all"
)]
pub struct InvalidOrigin(String);

/// The value of `server.allowed_origins`.
#[derive(Debug, Clone, Default)]
pub struct AllowedOrigins {
    allows_all: bool,
    origins: Vec<PageOrigin>,
}

impl AllowedOrigins {
    /// # Errors
    /// When an entry is not `*`, `null` or an origin.
    pub fn parse(entries: &[String]) -> Result<Self, InvalidOrigin> {
        let mut allowed = Self::default();
        for entry in entries {
            match entry.as_str() {
                "*" => allowed.allows_all = true,
                "null" => allowed.origins.push(PageOrigin::Opaque),
                text => {
                    let site = parse_entry(text).ok_or_else(|| InvalidOrigin(entry.clone()))?;
                    allowed.origins.push(PageOrigin::Site(site));
                }
            }
        }
        Ok(allowed)
    }

    pub fn allows_all(&self) -> bool {
        self.allows_all
    }

    pub fn is_empty(&self) -> bool {
        !self.allows_all && self.origins.is_empty()
    }

    pub fn contains(&self, origin: &PageOrigin) -> bool {
        self.origins.contains(origin)
    }

    pub fn contains_host(&self, host: &Host) -> bool {
        let mut origins = self.origins.iter();
        origins.any(|origin| matches!(origin, PageOrigin::Site(site) if site.host == *host))
    }
}

fn parse_entry(text: &str) -> Option<Site> {
    let url = Url::parse(text).ok()?;
    let is_bare = matches!(url.path(), "" | "/") && !text.contains(['*', '@', '?', '#', ',']);
    if !is_bare {
        return None;
    }
    Site::from_url(&url)
}
