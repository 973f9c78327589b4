//! Decides from the head of a request whether a foreign web page may have sent it.
//!
//! A browser lets any page send requests to any address that the user can reach, and tells the server little about
//! which page sent them:
//!
//! - `Origin` is sent with every cross-origin request whose response the page may read, and with every method except
//!   GET and HEAD. A page can make it `null`, but cannot forge it.
//! - `Referer` is sent with most other requests. A page can suppress it.
//! - `Sec-Fetch-Site` cannot be forged or suppressed, but is sent only to HTTPS and loopback addresses.
//! - A page can add custom headers only to requests to its own origin, since we reject its preflight request.
//!
//! So a GET over plain HTTP to a LAN address may carry none of these headers, whether the user typed the URL or a
//! foreign page sent it. A foreign page could not see the response, so such a request is allowed to read, but not to
//! change anything.
//!
//! In a DNS rebinding attack, a foreign page points its own host name at this node and so becomes same-origin. Only the
//! `Host` header reveals this. The attack only works over plain HTTP, because neither the node nor a proxy has a
//! certificate for that name. It needs a public host name, or else a machine of the local network that answers for a
//! local name.
//!
//! Credentials are no proof of a trusted page if they are Basic, because a browser adds a password that it remembers
//! to the requests of any page. It shows that page no response, since we never allow credentials in CORS.

use http_common::CONSOLE_HEADER;
use http_common::origins::{AllowedOrigins, PageOrigin, Site};
use hyper::header::{
    ACCEPT, ACCEPT_LANGUAGE, AUTHORIZATION, AsHeaderName, CONNECTION, HOST, ORIGIN,
};
use hyper::header::{FORWARDED, HeaderName, REFERER, USER_AGENT};
use hyper::{HeaderMap, Method, Request};
use url::Host;

/// Parsed once, because every request looks it up.
const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const FETCH_MODE: &str = "sec-fetch-mode";
const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED_HOST: &str = "x-forwarded-host";
const HTTP_PORT: u16 = 80;

/// The reason why a request from a browser is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OriginError {
    #[error(
        "web pages at {0} may not use this server; to allow it, add \"{0}\" to server.allowed_origins"
    )]
    ForeignPage(String),
    #[error(
        "the browser does not say which web page sent this request; use POST or a program such as curl, or allow \
         all pages with server.allowed_origins = [\"*\"]"
    )]
    UnknownPage,
    #[error(
        "web pages without an origin, such as local files, may not use this server; \"null\" in \
         server.allowed_origins allows them, but any page can hide its origin"
    )]
    OpaquePage,
}

impl OriginError {
    /// The refusal of a change by a request that may only read.
    #[must_use]
    pub fn for_change(headers: &HeaderMap) -> Self {
        header_text(headers, ORIGIN)
            .map_or(Self::UnknownPage, |page| PageOrigin::parse(page).into())
    }
}

impl From<PageOrigin> for OriginError {
    fn from(page: PageOrigin) -> Self {
        match page {
            PageOrigin::Opaque => Self::OpaquePage,
            PageOrigin::Site(site) => Self::ForeignPage(site.to_string()),
        }
    }
}

/// The decision about a request.
#[derive(Debug, PartialEq, Eq)]
pub enum OriginVerdict {
    Allow,
    /// The request may read, but must not change anything.
    ReadOnly,
    Reject(OriginError),
}

/// The allowed origins, and the listener settings that the DNS rebinding check needs.
#[derive(Debug, Clone)]
pub struct OriginPolicy {
    pub allowed: AllowedOrigins,
    pub uses_tls: bool,
    /// The main port, and that of ClickHouse's interface.
    pub ports: Vec<u16>,
}

/// What keeps strangers from a server's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    None,
    /// Only clients on the server's machine get in, so other machines must not use a browser there.
    OwnMachine,
    Credentials,
}

/// The pages that are trusted without an entry, besides the node's own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trust {
    Loopback,
    LocalNetwork,
}

impl Trust {
    fn covers(self, site: &Site) -> bool {
        match self {
            Self::Loopback => site.is_loopback(),
            Self::LocalNetwork => site.is_local(),
        }
    }
}

impl OriginPolicy {
    pub(super) fn decide<B>(&self, request: &Request<B>, protection: Protection) -> OriginVerdict {
        if self.allowed.allows_all() {
            return OriginVerdict::Allow;
        }

        let verdict = match protection {
            Protection::None => return self.decide_by_page(request, Trust::LocalNetwork),
            Protection::OwnMachine => return self.decide_by_page(request, Trust::Loopback),
            Protection::Credentials if self.allowed.is_empty() => OriginVerdict::Allow,
            Protection::Credentials => self.decide_by_page(request, Trust::LocalNetwork),
        };
        if verdict == OriginVerdict::Allow && self.may_misuse_password(request) {
            return OriginVerdict::ReadOnly;
        }
        verdict
    }

    /// Returns true if the browser may have added a remembered password to a link, or to the request of a foreign page.
    /// DNS rebinding does not matter here, because a browser remembers a password for one host name.
    fn may_misuse_password<B>(&self, request: &Request<B>) -> bool {
        let headers = request.headers();
        let scheme = header_text(headers, AUTHORIZATION).and_then(|text| text.split(' ').next());
        let is_basic = scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case("basic"));
        if !is_basic || headers.contains_key(CONSOLE_HEADER) {
            return false;
        }

        // Even a page of this node is no excuse for a GET, because the notes of dashboards can contain links.
        let Some(page) = header_text(headers, ORIGIN) else {
            let is_from_page = has_password_dialog(headers) || headers.contains_key(REFERER);
            return may_lack_origin(request) && is_from_page;
        };
        let page = PageOrigin::parse(page);
        let is_trusted = match &page {
            PageOrigin::Site(site) => site.is_loopback() || is_same_origin(site, request),
            PageOrigin::Opaque => header_text(headers, FETCH_SITE) == Some("same-origin"),
        };
        !is_trusted && !self.allowed.contains(&page)
    }

    fn decide_by_page<B>(&self, request: &Request<B>, trust: Trust) -> OriginVerdict {
        let headers = request.headers();
        let Some(page) = header_text(headers, ORIGIN).or_else(|| header_text(headers, REFERER))
        else {
            return self.decide_without_page(request, trust);
        };
        let page = PageOrigin::parse(page);
        let is_trusted = match &page {
            PageOrigin::Site(site) => trust.covers(site) || self.is_own_site(site, request, trust),
            PageOrigin::Opaque => header_text(headers, FETCH_SITE) == Some("same-origin"),
        };
        if is_trusted || self.allowed.contains(&page) {
            return OriginVerdict::Allow;
        }
        OriginVerdict::Reject(page.into())
    }

    fn decide_without_page<B>(&self, request: &Request<B>, trust: Trust) -> OriginVerdict {
        let headers = request.headers();
        match header_text(headers, FETCH_SITE) {
            Some("same-origin") => return OriginVerdict::Allow,
            // The user navigated directly, but possibly to a foreign address that redirects here.
            Some("none") => return OriginVerdict::ReadOnly,
            Some(_) => return OriginVerdict::Reject(OriginError::UnknownPage),
            None => {}
        }
        if !may_lack_origin(request) || !is_browser(headers) {
            return OriginVerdict::Allow;
        }
        if let Some(page) = self.rebindable_origin(request, trust) {
            return OriginVerdict::Reject(page.into());
        }
        if headers.contains_key(CONSOLE_HEADER) {
            return OriginVerdict::Allow;
        }
        if header_text(headers, ACCEPT).is_some_and(|accepted| accepted.starts_with("image/")) {
            return OriginVerdict::Reject(OriginError::UnknownPage);
        }
        OriginVerdict::ReadOnly
    }

    /// Returns true if a page comes from this node or from the proxy in front of it.
    fn is_own_site<B>(&self, page: &Site, request: &Request<B>, trust: Trust) -> bool {
        is_same_origin(page, request)
            && (page.scheme == "https" || self.rebindable_origin(request, trust).is_none())
    }

    /// Returns the origin that a request is addressed to if its DNS name could be under an attacker's control.
    fn rebindable_origin<B>(&self, request: &Request<B>, trust: Trust) -> Option<PageOrigin> {
        let Some(site) = Site::from_authority("http", authority(request)?) else {
            // Browsers accept some names that are not valid in a URL.
            return Some(PageOrigin::Opaque);
        };
        // A page can forge proxy headers, but not the port in `Host`, so require both as evidence of a proxy.
        let headers = request.headers();
        let is_proxied = site.port.is_none()
            && !self.ports.contains(&HTTP_PORT)
            && [FORWARDED_FOR, FORWARDED_HOST, FORWARDED.as_str()]
                .iter()
                .any(|name| headers.contains_key(*name));
        // A name that is rebound to the node comes with the node's port, so another port is that of a proxy.
        let is_local_proxy =
            site.is_local() && !self.ports.contains(&site.port.unwrap_or(HTTP_PORT));
        let is_safe = self.uses_tls
            || is_proxied
            || is_local_proxy
            || !matches!(site.host, Host::Domain(_))
            || trust.covers(&site)
            || self.allowed.contains_host(&site.host);
        (!is_safe).then_some(PageOrigin::Site(site))
    }
}

fn is_same_origin<B>(page: &Site, request: &Request<B>) -> bool {
    let headers = request.headers();
    let mut authorities = authority(request)
        .into_iter()
        .chain(header_text(headers, FORWARDED_HOST));
    header_text(headers, FETCH_SITE) == Some("same-origin")
        || headers.contains_key(CONSOLE_HEADER)
        || authorities.any(|host| Site::from_authority(&page.scheme, host).as_ref() == Some(page))
}

fn may_lack_origin<B>(request: &Request<B>) -> bool {
    matches!(*request.method(), Method::GET | Method::HEAD)
}

/// Returns false for a request that the policy allows in any case.
pub(super) fn may_come_from_browser(headers: &HeaderMap) -> bool {
    headers.contains_key(ORIGIN)
        || headers.contains_key(REFERER)
        || headers.contains_key(FETCH_SITE)
        || is_browser(headers)
}

/// Returns true if the sender would answer a Basic challenge with a dialog, and then remember the password.
///
/// This guess is narrower than that of the origin check, because a wrong one locks out a program that waits for the
/// challenge. The HTTP libraries of Qt and Apple send the headers of a browser, but only browsers name Gecko.
#[must_use]
pub fn has_password_dialog(headers: &HeaderMap) -> bool {
    headers.contains_key(FETCH_SITE)
        || header_text(headers, USER_AGENT).is_some_and(|agent| agent.contains("Gecko"))
}

/// Guesses whether a browser sent a request that has no `Origin`, `Referer` or `Sec-Fetch-Site` header.
fn is_browser(headers: &HeaderMap) -> bool {
    // Browsers send either all `Sec-Fetch` headers or none. Node.js sends only `Sec-Fetch-Mode`.
    if headers.contains_key(FETCH_MODE) {
        return false;
    }
    let agent = header_text(headers, USER_AGENT).unwrap_or_default();
    let is_program = agent.contains("PowerShell") || agent.contains("compatible;");
    // Some browsers let a page replace `User-Agent`, but none lets it remove these two headers.
    let has_browser_headers = headers.contains_key(ACCEPT_LANGUAGE)
        && header_text(headers, CONNECTION) == Some("keep-alive");
    has_browser_headers || (agent.starts_with("Mozilla/") && !is_program)
}

/// The host and port that a request is addressed to. HTTP/2 has them in the URI.
fn authority<B>(request: &Request<B>) -> Option<&str> {
    let uri_authority = request
        .uri()
        .authority()
        .map(|authority| authority.as_str());
    uri_authority.or_else(|| header_text(request.headers(), HOST))
}

/// The value of a header. A non-ASCII value counts as empty, not as absent.
fn header_text(headers: &HeaderMap, name: impl AsHeaderName) -> Option<&str> {
    let value = headers.get(name)?;
    Some(value.to_str().unwrap_or_default())
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
