//! Keeps other machines out of a node that is open only because it listens on loopback.
//!
//! A proxy on the node's machine connects from loopback, so only its headers show where a request comes from. Its
//! clients may still write points, because many sensors never repeat a write that was refused.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use auth::Authenticator;
use config::{AuthBasis, Config};
use daemon::throttle::WarningThrottle;
use http_server::layers::REPLICATED;
use hyper::header::USER_AGENT;
use hyper::http::request::Parts;
use hyper::{HeaderMap, Version};
use parking_lot::Mutex;

use super::client_writes;
use super::common::error::{HttpError, PROXY_ADVICE};
use super::common::request::{FORWARDED_FOR, forwarded_for};
use super::route_table::{self, RouteAccess, RouteAction};
use super::v1::write::IMPORT_HEADER;

/// Sensors may write through the proxy for as long as the node runs.
const WARNING_INTERVAL: Duration = Duration::from_mins(10);

/// Decides what the clients of a proxy may do, and tells the owner of them.
pub struct ProxyGuard {
    authenticator: Arc<Authenticator>,
    is_auth_unset: bool,
    /// `None` until such a client has written or been refused.
    warnings: Mutex<Option<WarningThrottle>>,
}

impl ProxyGuard {
    #[must_use]
    pub fn new(config: &Config, authenticator: Arc<Authenticator>) -> Self {
        Self {
            authenticator,
            is_auth_unset: config.auth_basis == AuthBasis::Unset,
            warnings: Mutex::default(),
        }
    }

    fn is_active(&self) -> bool {
        self.is_auth_unset && !self.authenticator.is_enabled()
    }

    /// Returns true if a request comes from another machine, although the node is open only to its own.
    #[must_use]
    pub fn applies_to(&self, headers: &HeaderMap) -> bool {
        self.is_active() && names_other_machine(headers)
    }

    /// Checks a request to which the guard applies. `access` is what a secured node would require of it. The handlers of
    /// queries refuse changes themselves, since only the body shows them.
    ///
    /// # Errors
    /// When the request is neither public, nor a write of points, nor a query of Grafana.
    pub fn check(&self, request: &Parts, access: RouteAccess) -> Result<(), HttpError> {
        let action = route_table::find(request.uri.path()).map(|route| route.action);
        // The set-up is public, but would make a stranger the node's admin.
        let is_public = access == RouteAccess::Public
            && (action != Some(RouteAction::Setup) || request.method.is_safe());
        if is_public || action.is_some_and(RouteAction::is_query) && is_from_grafana(request) {
            return Ok(());
        }

        // An import is exempt from the limits, and without a secret the proxy's address would pass for that of a peer.
        let is_plain_write = action.and_then(client_writes::protocol).is_some()
            && !request.headers.contains_key(IMPORT_HEADER)
            && !request.headers.contains_key(REPLICATED);
        self.log(request, !is_plain_write);
        if is_plain_write {
            Ok(())
        } else {
            Err(HttpError::Proxied)
        }
    }

    fn log(&self, request: &Parts, is_refused: bool) {
        let is_due = self
            .warnings
            .lock()
            .get_or_insert_with(|| WarningThrottle::new(WARNING_INTERVAL))
            .is_due();
        if is_due {
            tracing::warn!(
                route = route_table::metric_label(request.uri.path()),
                forwarded_for = forwarded_for(&request.headers).map(tracing::field::display),
                is_refused,
                "{}",
                warning_text()
            );
        }
    }

    /// What the owner should know, if other machines have used a proxy since the start.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        (self.is_active() && self.warnings.lock().is_some()).then(warning_text)
    }
}

fn warning_text() -> String {
    format!(
        "a proxy forwards requests from other machines, but auth.enabled is not set, so they can write points without \
         credentials, and their other requests are refused. {PROXY_ADVICE}"
    )
}

/// Returns true if a proxy names a client beyond loopback. Every entry counts, because the client itself can add some.
fn names_other_machine(headers: &HeaderMap) -> bool {
    headers.iter().any(|(name, value)| {
        let text = || String::from_utf8_lossy(value.as_bytes());
        match name.as_str() {
            FORWARDED_FOR | "x-real-ip" => !text().split(',').all(is_this_machine),
            "forwarded" => text()
                .split([',', ';'])
                .filter_map(|pair| pair.split_once('='))
                .any(|(key, client)| {
                    key.trim().eq_ignore_ascii_case("for") && !is_this_machine(client)
                }),
            _ => false,
        }
    })
}

/// A client that the proxy hides, as with `unknown`, may be anywhere. nginx writes `unix:` for one on a Unix socket.
fn is_this_machine(client: &str) -> bool {
    let client = client.trim().trim_matches('"');
    let address = client
        .parse::<SocketAddr>()
        .map(|socket| socket.ip())
        .or_else(|_| client.trim_matches(['[', ']']).parse::<IpAddr>());

    matches!(client, "" | "unix:")
        || address.is_ok_and(|address| address.to_canonical().is_loopback())
}

/// Grafana names its visitor in `X-Forwarded-For`, even if it runs on the node's machine. Anybody can send Grafana's
/// headers, so the request must also lack the signs of another proxy, which its client cannot remove. Grafana removes
/// these two headers (`PrepareProxyRequest` in its `pkg/util/proxyutil`), and never speaks HTTP/1.0.
fn is_from_grafana(request: &Parts) -> bool {
    let headers = &request.headers;
    let names_grafana = headers.iter().any(|(name, value)| {
        name.as_str().starts_with("x-grafana-")
            || name == USER_AGENT && value.as_bytes().starts_with(b"Grafana/")
    });
    let has_passed_other_proxy = request.version == Version::HTTP_10
        || headers.contains_key("x-forwarded-proto")
        || headers.contains_key("x-forwarded-host");

    names_grafana && !has_passed_other_proxy
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    #[test]
    fn request_is_from_another_machine_unless_every_client_that_it_names_is_on_loopback() {
        for (name, value, expected) in [
            (FORWARDED_FOR, "127.0.0.1, ::1, unix:", false),
            (FORWARDED_FOR, "::ffff:127.0.0.1, 127.0.0.2:5000", false),
            (FORWARDED_FOR, "", false),
            (FORWARDED_FOR, "127.0.0.1, 192.0.2.7", true),
            (FORWARDED_FOR, "192.0.2.7, 127.0.0.1", true),
            (FORWARDED_FOR, "\u{e4}, 192.0.2.7", true),
            (FORWARDED_FOR, "unknown", true),
            ("x-real-ip", "[::1]", false),
            ("x-real-ip", "192.0.2.7:5000", true),
            ("forwarded", "for=\"[::1]:5000\";by=192.0.2.1", false),
            ("forwarded", "proto=https;host=db.example", false),
            ("forwarded", "for=::1, proto=https; For=192.0.2.7", true),
            ("forwarded", "a=\", for=\"[2001:db8::7]\"", true),
            ("forwarded", "for=_hidden", true),
            ("via", "1.1 192.0.2.1", false),
        ] {
            let mut headers = HeaderMap::new();
            headers.append(FORWARDED_FOR, HeaderValue::from_static("127.0.0.1"));
            headers.append(name, HeaderValue::from_bytes(value.as_bytes()).unwrap());

            assert_eq!(names_other_machine(&headers), expected, "{name}: {value}");
        }
    }
}
