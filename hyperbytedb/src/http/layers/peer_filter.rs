//! Restricts the peer port to the requests that replicators send.
//!
//! The node's other routes may have no authentication, because its operator relies on them being on loopback. So this
//! filter comes before all other layers, and compares paths literally. What it lets through is checked as on the main
//! port.

use std::future::ready;

use http_server::layers::{DrainLayer, REPLICATED};
use hyper::{Method, Request};
use tower::{BoxError, ServiceBuilder, ServiceExt, service_fn};

use super::error_response::HandleErrorLayer;
use super::start_gate::StartGate;
use crate::http::common::error::PeersOnly;
use crate::http::common::response::HttpResponse;
use crate::http::common::version::VersionRule;
use crate::http::route_table::has_wal_entries;
use crate::http::service::HttpService;

/// Passes the requests of peers to `gate`, and all others to `refusal`, whether or not the node has started.
#[must_use]
pub fn serve_only_peers(gate: StartGate, refusal: HttpService) -> HttpService {
    HttpService::new(service_fn(move |request| {
        let service = if is_peer_request(&request) {
            gate.clone()
        } else {
            StartGate::Open(refusal.clone())
        };
        service.oneshot(request)
    }))
}

/// A service that answers every request with 403.
#[must_use]
pub fn client_refusal(
    versions: VersionRule,
    drain: DrainLayer,
    errors: HandleErrorLayer,
) -> HttpService {
    let layers = ServiceBuilder::new()
        .layer(versions.identify_layer())
        .layer(drain)
        .layer(errors);
    let refuse = |_request| ready(Err::<HttpResponse, BoxError>(PeersOnly.into()));
    HttpService::new(layers.service_fn(refuse))
}

fn is_peer_request<B>(request: &Request<B>) -> bool {
    let headers = request.headers();
    match (request.method(), request.uri().path()) {
        (&Method::GET | &Method::HEAD, "/ping") | (&Method::GET, "/cluster/nodes") => true,
        // Without a secret, any program on a peer's machine may set the header. It must not make the port accept line protocol.
        (&Method::POST, "/write") => {
            has_wal_entries(headers) && headers.get(REPLICATED).is_some_and(|value| value == "true")
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use hyper::header::CONTENT_TYPE;

    use super::*;
    use crate::http::route_table::ROUTES;

    #[test]
    fn of_all_routes_and_methods_only_those_of_peers_pass_even_with_their_headers() {
        let mut passed = Vec::new();
        for route in ROUTES {
            for method in "GET HEAD POST PUT PATCH DELETE OPTIONS CONNECT TRACE get".split(' ') {
                let request = Request::builder()
                    .method(method)
                    .uri(route.path.replace(['{', '}'], ""))
                    .header(REPLICATED, "true")
                    .header(CONTENT_TYPE, proto::frame::CONTENT_TYPE);
                if is_peer_request(&request.body(()).unwrap()) {
                    passed.push(format!("{method} {}", route.path));
                }
            }
        }

        passed.sort();
        assert_eq!(
            passed,
            [
                "GET /cluster/nodes",
                "GET /ping",
                "HEAD /ping",
                "POST /write"
            ]
        );
    }
}
