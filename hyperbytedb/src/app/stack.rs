//! The order of the middleware layers, with the reasons.
//!
//! A request that can be refused by its headers alone is refused before its body is read, and the routes check again
//! whatever may have changed since. Health probes bypass all limits (`http::request_class`).

use std::convert::Infallible;

use bytes::Bytes;
use config::Config;
use http_server::layers::{
    AuthenticateLayer, CheckOriginLayer, DrainLayer, IdentifyLayer, InFlightLayer,
    InFlightRequests, LoopGuardLayer, MetricsLayer, PeerCertificate, RateLimitLayer, ReceiveLayer,
    ShedLayer, TimeoutLayer, TraceLayer,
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
    COMPRESSION_LEVEL, Dispatcher, HandleErrorLayer, HttpError, HttpGate, HttpOriginGuard,
    MIN_COMPRESSED_BYTES, ResponseFormat, metric_label, request_class,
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
    ServiceBuilder::new()
        // Outermost, so that every response, including errors of the layers below, carries the version that clients
        // look for and a request id.
        .layer(IdentifyLayer)
        .layer(InFlightLayer(in_flight))
        .layer(TraceLayer)
        .layer(MetricsLayer::new(metric_label))
        // Below these layers, so that they see and modify uncompressed responses.
        .layer(
            CompressionLayer::new()
                .gzip(true)
                .zstd(true)
                .quality(CompressionLevel::Precise(COMPRESSION_LEVEL.into()))
                .compress_when(SizeAbove::new(MIN_COMPRESSED_BYTES).and(is_success)),
        )
        // Above all layers that may respond before the body is complete.
        .layer(DrainLayer::new(body_limits))
        // The only place where errors of the layers below become responses.
        .layer(HandleErrorLayer)
        // Above the limits, so that a cross-origin web page cannot use them up.
        .layer(CheckOriginLayer::new(
            settings::origin_policy(&config.server),
            HttpOriginGuard::new(config, gate.engine.clone()),
        ))
        .layer(RateLimitLayer::new(
            config.rate_limit.per_second(),
            request_class,
        ))
        // Above the layer that reads the body, so that unauthorized clients are refused before they send it.
        .layer(AuthenticateLayer::new(gate))
        // Inside authentication, because the identity decides whether the replication header is trusted.
        .layer(LoopGuardLayer::<_, PeerCertificate>::new(
            settings::peer_auth(config),
            |error| HttpError::from(error).to_response(ResponseFormat::default()),
        ))
        // Above the concurrency limits: a slow sender must not occupy a slot that a complete request could use.
        .layer(ReceiveLayer::new(body_limits))
        // Above load shedding, so that a write keeps its slot after its client has timed out.
        .layer(TimeoutLayer::new(
            config.server.write_timeout(),
            request_class,
        ))
        .layer(ShedLayer::new(
            settings::concurrency(&config.server),
            request_class,
        ))
        .service(routes)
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
