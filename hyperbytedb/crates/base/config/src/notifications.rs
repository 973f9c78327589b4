//! The origins that tasks may send to.

use std::net::IpAddr;

use url::{Host, Origin, Url};

use super::keys::Config;

/// Parses an entry of `notifications.allowed_origins`. A path is refused, since it would not limit anything.
#[must_use]
pub fn parse_origin(text: &str) -> Option<Origin> {
    let url = Url::parse(text).ok()?;
    let origin = url.origin();
    let is_bare = url.as_str() == format!("{}/", origin.ascii_serialization());
    let is_http = matches!(url.scheme(), "http" | "https");
    (is_bare && is_http && !url.as_str().contains('*')).then_some(origin)
}

/// Returns true if this node would accept `text` as an entry of `notifications.allowed_origins`.
#[must_use]
pub fn may_allow(text: &str, config: &Config) -> bool {
    parse_origin(text).is_some_and(|origin| !is_own(&origin, config))
}

/// Returns true if an origin is this node, as far as that shows without resolving a name.
fn is_own(origin: &Origin, config: &Config) -> bool {
    let Origin::Tuple(_, host, port) = origin else {
        return false;
    };
    let is_own_address = |address: IpAddr| {
        let address = address.to_canonical();
        address.is_loopback()
            || address.is_unspecified()
            || config.server.bind_address.parse() == Ok(address)
    };
    let is_own_host = match host {
        Host::Domain(name) => name.trim_end_matches('.').rsplit('.').next() == Some("localhost"),
        Host::Ipv4(address) => is_own_address((*address).into()),
        Host::Ipv6(address) => is_own_address((*address).into()),
    };

    let is_cluster_address =
        format!("{host}:{port}").eq_ignore_ascii_case(&config.cluster.cluster_addr);
    config.cluster.enabled && is_cluster_address || is_own_host && *port == config.server.port
}

pub(super) fn check_notifications(config: &Config, check: &mut impl FnMut(bool, String)) {
    let section = &config.notifications;
    // An invalid entry is not quoted, because the path of a webhook is a key.
    for (number, text) in (1..).zip(&section.allowed_origins) {
        match parse_origin(text) {
            Some(origin) => check(
                !is_own(&origin, config),
                format!(
                    "notifications.allowed_origins: {text:?} is this node, whose routes tasks must not reach"
                ),
            ),
            None => check(
                false,
                format!(
                    "notifications.allowed_origins: entry {number} is not an origin such as https://hooks.slack.com, \
                     without a path or a wildcard"
                ),
            ),
        }
    }

    check(
        section.max_delay.positive().is_some(),
        format!(
            "notifications.max_delay: {:?} is not a duration such as 1h",
            section.max_delay
        ),
    );
    check(
        section.start_delay.is_valid_with_unit(),
        format!(
            "notifications.start_delay: {:?} is not a duration such as 15s",
            section.start_delay
        ),
    );
}
