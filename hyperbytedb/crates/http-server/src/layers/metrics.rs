//! Counts requests and responses and measures latency.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::{Method, Request, Response, StatusCode};
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use tower::{Layer, Service};

use super::{Finish, Finished, names};
use crate::metric_cache::Labelled;

/// Route, method and status class.
type Labels = [&'static str; 3];

/// The metrics of responses.
struct Answers {
    requests: Counter,
    seconds: Histogram,
}

impl Answers {
    fn find([route, method, status]: Labels) -> Self {
        Self {
            requests: counter!(names::HTTP_REQUESTS, "route" => route, "method" => method, "status" => status),
            seconds: histogram!(names::HTTP_SECONDS, "route" => route),
        }
    }

    fn add(&self, took: Duration) {
        self.requests.increment(1);
        self.seconds.record(took);
    }
}

/// Wraps services in [`Metrics`].
#[derive(Clone)]
pub struct MetricsLayer {
    in_flight: Gauge,
    answers: Arc<Labelled<Labels, Answers>>,
    route_of: fn(&str) -> &'static str,
}

impl MetricsLayer {
    /// `route_of` returns the route of a path. All unknown paths must share one name, so that clients cannot create
    /// labels.
    #[must_use]
    pub fn new(route_of: fn(&str) -> &'static str) -> Self {
        Self {
            in_flight: gauge!(names::HTTP_IN_FLIGHT),
            answers: Arc::default(),
            route_of,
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

/// Counts a request in the gauge until it is answered or its client disconnects.
struct InFlight(Gauge);

impl InFlight {
    fn begin(gauge: Gauge) -> Self {
        gauge.increment(1.0);
        Self(gauge)
    }
}

impl Drop for InFlight {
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
    type Future = Finished<S::Future, Measure>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        let measure = Measure {
            route: (self.settings.route_of)(request.uri().path()),
            method: method_name(request.method()),
            answers: self.settings.answers.clone(),
            in_flight: InFlight::begin(self.settings.in_flight.clone()),
            started: Instant::now(),
        };
        Finished::new(self.inner.call(request), measure)
    }
}

/// Records a response.
pub struct Measure {
    route: &'static str,
    method: &'static str,
    answers: Arc<Labelled<Labels, Answers>>,
    in_flight: InFlight,
    started: Instant,
}

impl<Out, E> Finish<Result<Response<Out>, E>> for Measure {
    type Output = Result<Response<Out>, E>;

    fn finish(self, answered: Self::Output) -> Self::Output {
        let response = answered?;
        drop(self.in_flight);
        let labels = [self.route, self.method, class(response.status())];
        let took = self.started.elapsed();
        self.answers
            .count(labels, Answers::find, |all| all.add(took));
        Ok(response)
    }
}

/// Groups unknown methods, because clients can send any name.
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

fn class(status: StatusCode) -> &'static str {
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
        let seen = handle.clone();
        let inner = tower::service_fn(move |request: Request<()>| {
            assert!(seen.render().contains("requests_in_flight 1"));
            let mut response = Response::new(());
            if request.uri().path() == "/nosuch" {
                *response.status_mut() = StatusCode::NOT_FOUND;
            }
            std::future::ready(Ok::<_, Infallible>(response))
        });
        let route_of = |path: &str| if path == "/write" { "/write" } else { "other" };
        let mut service = MetricsLayer::new(route_of).layer(inner);
        for (method, path) in [
            ("POST", "/write"),
            ("BREW", "/nosuch"),
            ("GET", "/nosuch?x"),
        ] {
            let request = Request::builder().method(method).uri(path);
            let _answer = service.call(request.body(()).unwrap()).await;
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
    async fn a_request_whose_client_has_gone_is_in_flight_no_longer() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        let _recording = metrics::set_default_local_recorder(&recorder);
        let inner = tower::service_fn(|_: Request<()>| {
            std::future::pending::<Result<Response<()>, Infallible>>()
        });
        let mut service = MetricsLayer::new(|_| "other").layer(inner);
        let waiting = service.call(Request::new(()));
        assert!(handle.render().contains("requests_in_flight 1"));
        drop(waiting);
        assert!(handle.render().contains("requests_in_flight 0"));
    }
}
