//! The order of the middleware layers, with the reasons.
//!
//! If the headers are enough to refuse a request, it is refused before its body is read. The routes then recheck
//! anything that may have changed while the body was read. Health probes bypass all limits (`http::request_class`).
//!
//! One instance serves all ports; see `http::clickhouse` and `http::layers::peer_filter`.

use std::convert::Infallible;

use bytes::Bytes;
use config::Config;
use http_server::layers::{
    AuthenticateLayer, CheckOriginLayer, DrainLayer, InFlightLayer, InFlightRequests,
    LoopGuardLayer, MetricsLayer, RateLimitLayer, ReceiveLayer, ShedLayer, TimeoutLayer,
    TraceLayer,
};
use hyper::body::Body;
use hyper::http::Extensions;
use hyper::{HeaderMap, Request, Response, StatusCode, Version};
use tower::{BoxError, Service, ServiceBuilder};
use tower_http::CompressionLevel;
use tower_http::compression::CompressionLayer;
use tower_http::compression::predicate::{Predicate, SizeAbove};

use super::settings;
use crate::http::{
    COMPRESSION_LEVEL, ClickHouseSwitch, Dispatcher, HandleErrorLayer, HttpError, HttpGate,
    HttpOriginGuard, LogRefusedWritesLayer, MIN_COMPRESSED_BYTES, ResponseFormat, VersionRule,
    allow_plain_response, metric_label, request_class,
};

/// Builds the middleware stack, outermost layer first.
pub fn stack<In>(
    config: &Config,
    in_flight: InFlightRequests,
    gate: HttpGate,
    routes: Dispatcher,
) -> impl Service<
    Request<In>,
    Response = Response<impl Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static>,
    Error = Infallible,
    Future: Send + 'static,
> + Clone
+ Send
+ Sync
+ 'static
where
    In: Body<Data = Bytes, Error: std::fmt::Display> + Unpin + Send + 'static,
{
    let body_limits = settings::body_limits(&config.server, config.cluster.body_limit_bytes());
    // The loop guard relies on the addresses that the gate has looked up.
    let peer_auth = gate.peer_auth.clone();
    ServiceBuilder::new()
        // This layer is outermost, so that every response, including errors from the layers below, carries a request id
        // and the version header that clients look for.
        .layer(VersionRule::new(&config.server).identify_layer())
        .layer(InFlightLayer(in_flight))
        .layer(TraceLayer::new(metric_label))
        .layer(MetricsLayer::new(metric_label))
        .map_request(allow_plain_response)
        // Compression sits above the remaining layers, so that they see and modify uncompressed responses.
        .layer(
            CompressionLayer::new()
                .gzip(true)
                .zstd(true)
                .quality(CompressionLevel::Precise(COMPRESSION_LEVEL.into()))
                .compress_when(SizeAbove::new(MIN_COMPRESSED_BYTES).and(is_success)),
        )
        // Draining sits above all layers that may respond before the request body has been fully received.
        .layer(DrainLayer::new(body_limits))
        // The log of refused writes sits here, so that it also sees the refusals of the layers below.
        .layer(LogRefusedWritesLayer::new(
            gate.engine.clone(),
            routes.client_writes(),
        ))
        // The only place where errors of the layers below become responses.
        .layer(HandleErrorLayer {
            replaces_v2: config.influxdb2.is_replaced,
        })
        // The origin check precedes the limits, so that a cross-origin web page cannot exhaust them.
        .layer(CheckOriginLayer::new(
            settings::origin_policy(config),
            HttpOriginGuard {
                engine: gate.engine.clone(),
                authenticator: gate.authenticator.clone(),
                serves_other_machines: config.serves_other_machines(),
            },
        ))
        .layer(RateLimitLayer::new(
            config.rate_limit.per_second(),
            request_class,
        ))
        // Authentication precedes reading the body, so that unauthorized clients are refused before they send it.
        .layer(AuthenticateLayer::new(gate))
        // The loop guard follows authentication, because the identity decides whether to trust the replication header.
        .layer(LoopGuardLayer::new(peer_auth, |error| {
            HttpError::from(error).to_response(ResponseFormat::default())
        }))
        // The body is read before the concurrency limits apply, so that a slow sender does not occupy a slot that a
        // complete request could use.
        .layer(ReceiveLayer::new(body_limits))
        // The timeout wraps load shedding, so that a write keeps its slot even after its client has timed out.
        .layer(TimeoutLayer::new(
            config.server.write_timeout(),
            request_class,
        ))
        .layer(ShedLayer::new(
            settings::concurrency(&config.server),
            request_class,
        ))
        .service(ClickHouseSwitch(routes))
}

/// InfluxDB compresses results but never errors.
fn is_success(
    status: StatusCode,
    _version: Version,
    _headers: &HeaderMap,
    _extensions: &Extensions,
) -> bool {
    status.is_success()
}
