//! Counts requests and responses and measures latency.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::{Method, Request, Response, StatusCode};
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use tower::{Layer, Service};

use super::{FinishFuture, FinishResponse, names};
use crate::metric_cache::LabelledMetrics;

/// Route, method and status class.
type Labels = [&'static str; 3];

/// The metrics of responses.
struct ResponseMetrics {
    requests: Counter,
    duration: Histogram,
}

impl ResponseMetrics {
    fn register([route, method, status]: Labels) -> Self {
        Self {
            requests: counter!(names::HTTP_REQUESTS, "route" => route, "method" => method, "status" => status),
            duration: histogram!(names::HTTP_SECONDS, "route" => route),
        }
    }

    fn add(&self, elapsed: Duration) {
        self.requests.increment(1);
        self.duration.record(elapsed);
    }
}

/// Wraps services in [`Metrics`].
#[derive(Clone)]
pub struct MetricsLayer {
    in_flight: Gauge,
    responses: Arc<LabelledMetrics<Labels, ResponseMetrics>>,
    route_name: fn(&str) -> &'static str,
}

impl MetricsLayer {
    /// `route_name` maps a path to its route. It must map all unknown paths to the same name, so that clients cannot
    /// create arbitrary label values.
    #[must_use]
    pub fn new(route_name: fn(&str) -> &'static str) -> Self {
        Self {
            in_flight: gauge!(names::HTTP_IN_FLIGHT),
            responses: Arc::default(),
            route_name,
        }
    }
}

impl<S> Layer<S> for MetricsLayer {
    type Service = Metrics<S>;

    fn layer(&self, inner: S) -> Metrics<S> {
        Metrics {
            inner,
            settings: self.clone(),
        }
    }
}

/// See [`MetricsLayer`].
#[derive(Clone)]
pub struct Metrics<S> {
    inner: S,
    settings: MetricsLayer,
}

/// Counts a request in the gauge until its response is ready or its client disconnects.
struct InFlightGaugeGuard(Gauge);

impl InFlightGaugeGuard {
    fn begin(gauge: Gauge) -> Self {
        gauge.increment(1.0);
        Self(gauge)
    }
}

impl Drop for InFlightGaugeGuard {
    fn drop(&mut self) {
        self.0.decrement(1.0);
    }
}

impl<S, In, Out> Service<Request<In>> for Metrics<S>
where
    S: Service<Request<In>, Response = Response<Out>>,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = FinishFuture<S::Future, RecordResponse>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        let recorder = RecordResponse {
            route: (self.settings.route_name)(request.uri().path()),
            method: method_name(request.method()),
            responses: self.settings.responses.clone(),
            in_flight: InFlightGaugeGuard::begin(self.settings.in_flight.clone()),
            started: Instant::now(),
        };
        FinishFuture::new(self.inner.call(request), recorder)
    }
}

/// Records a response.
pub struct RecordResponse {
    route: &'static str,
    method: &'static str,
    responses: Arc<LabelledMetrics<Labels, ResponseMetrics>>,
    in_flight: InFlightGaugeGuard,
    started: Instant,
}

impl<Out, E> FinishResponse<Result<Response<Out>, E>> for RecordResponse {
    type Output = Result<Response<Out>, E>;

    fn finish(self, result: Self::Output) -> Self::Output {
        let response = result?;
        drop(self.in_flight);
        let labels = [self.route, self.method, status_class(response.status())];
        let elapsed = self.started.elapsed();
        self.responses
            .record(labels, ResponseMetrics::register, |metrics| {
                metrics.add(elapsed);
            });
        Ok(response)
    }
}

/// Returns the label for a method. All unknown methods share one label, because clients can send any name.
fn method_name(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::DELETE => "DELETE",
        Method::OPTIONS => "OPTIONS",
        _ => "other",
    }
}

fn status_class(status: StatusCode) -> &'static str {
    match status.as_u16() {
        100..200 => "1xx",
        200..300 => "2xx",
        300..400 => "3xx",
        400..500 => "4xx",
        _ => "5xx",
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    #[tokio::test]
    async fn requests_are_counted_by_route_method_and_class() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        let _recording = metrics::set_default_local_recorder(&recorder);
        let observer = handle.clone();
        let inner = tower::service_fn(move |request: Request<()>| {
            assert!(observer.render().contains("requests_in_flight 1"));
            let mut response = Response::new(());
            if request.uri().path() == "/nosuch" {
                *response.status_mut() = StatusCode::NOT_FOUND;
            }
            std::future::ready(Ok::<_, Infallible>(response))
        });
        let route_name = |path: &str| if path == "/write" { "/write" } else { "other" };
        let mut service = MetricsLayer::new(route_name).layer(inner);
        for (method, path) in [
            ("POST", "/write"),
            ("BREW", "/nosuch"),
            ("GET", "/nosuch?x"),
        ] {
            let request = Request::builder().method(method).uri(path);
            let _response = service.call(request.body(()).unwrap()).await;
        }
        let text = handle.render();
        for line in [
            r#"hyperbytedb_http_requests_total{route="/write",method="POST",status="2xx"} 1"#,
            r#"hyperbytedb_http_requests_total{route="other",method="other",status="4xx"} 1"#,
            r#"hyperbytedb_http_requests_total{route="other",method="GET",status="4xx"} 1"#,
            r#"hyperbytedb_http_requests_in_flight 0"#,
        ] {
            assert!(text.contains(line), "{line} is not in {text}");
        }
        assert!(!text.contains("nosuch"));
    }

    #[tokio::test]
    async fn disconnect_decrements_in_flight_gauge() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        let _recording = metrics::set_default_local_recorder(&recorder);
        let inner = tower::service_fn(|_: Request<()>| {
            std::future::pending::<Result<Response<()>, Infallible>>()
        });
        let mut service = MetricsLayer::new(|_| "other").layer(inner);
        let pending = service.call(Request::new(()));
        assert!(handle.render().contains("requests_in_flight 1"));
        drop(pending);
        assert!(handle.render().contains("requests_in_flight 0"));
    }
}
