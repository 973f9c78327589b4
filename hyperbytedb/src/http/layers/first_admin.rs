//! Decides who may become the first admin of a node that requires credentials.
//!
//! An empty node accepts anybody, as InfluxDB does, whose set-up scripts rely on that. A node that has points may have lost
//! its users with its catalog, so it accepts only a client on its own machine.

use std::net::IpAddr;

use auth::AuthError;
use http_server::layers::ClientAddress;
use hyper::http::request::Parts;
use storage::Engine;

/// A request with one of these comes from wherever the proxy's client is.
const PROXY_HEADERS: [&str; 6] = [
    "forwarded",
    "via",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-proto",
    "x-real-ip",
];

/// `own_address` is that of the main port, from which the node's machine connects to it.
///
/// # Errors
/// When the node has points, and the request may come from another machine.
pub(super) fn check_first_admin(
    request: &Parts,
    own_address: Option<IpAddr>,
    engine: &Engine,
) -> Result<(), AuthError> {
    if is_from_this_machine(request, own_address) || !engine.may_have_user_points() {
        Ok(())
    } else {
        Err(AuthError::FirstAdminMustBeLocal)
    }
}

fn is_from_this_machine(request: &Parts, own_address: Option<IpAddr>) -> bool {
    // Only the Unix socket and the port of init scripts give no address.
    let is_local = request
        .extensions
        .get::<ClientAddress>()
        .is_none_or(|client| client.0.is_loopback() || Some(client.0) == own_address);

    let is_proxied = PROXY_HEADERS
        .iter()
        .any(|name| request.headers.contains_key(*name));
    is_local && !is_proxied
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::*;

    #[test]
    fn request_is_local_only_from_loopback_a_socket_or_the_nodes_address_and_without_a_proxy() {
        for (client, expected) in [
            (None, true),
            (Some("127.0.0.1"), true),
            (Some("::1"), true),
            (Some("10.0.0.1"), true),
            (Some("10.0.0.9"), false),
        ] {
            let (mut request, ()) = Request::new(()).into_parts();
            if let Some(client) = client {
                request
                    .extensions
                    .insert(ClientAddress(client.parse().unwrap()));
            }
            let own_address = "10.0.0.1".parse().ok();
            assert_eq!(
                is_from_this_machine(&request, own_address),
                expected,
                "{client:?}"
            );

            request
                .headers
                .insert("x-forwarded-for", "127.0.0.1".parse().unwrap());
            assert!(!is_from_this_machine(&request, own_address), "{client:?}");
        }
    }
}
