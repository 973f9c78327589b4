//! Answers for a node that is still starting.
//!
//! The port is open from the beginning, and many scripts wait for nothing else. So a request is held, and passed on if
//! the node gets ready in time. Otherwise it gets 503 and learns how far the start has come.
//!
//! A takeover of InfluxDB's data lasts too long for that. It holds no request, and lets the probes of liveness pass, since an
//! orchestrator would otherwise kill the node before it has finished.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http_server::layers::{DrainLayer, DrainingBody, query_string};
use hyper::body::Incoming;
use hyper::header::{HeaderValue, RETRY_AFTER};
use hyper::{Request, StatusCode};
use storage::StartupProgress;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tower::{BoxError, Service, ServiceBuilder, ServiceExt};

use super::error_response::HandleErrorLayer;
use crate::http::common::error::{RETRY_AFTER_SECONDS, Starting};
use crate::http::common::request::RequestParameters;
use crate::http::common::response::{HttpResponse, json};
use crate::http::common::version::VersionRule;
use crate::http::service::HttpService;
use crate::http::v1::ping::{health_body, ping};

/// The longest time for which a request is held.
const MAX_HOLD: Duration = Duration::from_secs(10);

/// Passes requests to a service that may not exist yet. Connections that arrive once it does bypass the gate.
pub enum StartGate {
    Open(HttpService),
    Closed(Arc<ClosedGate>),
}

/// See [`StartGate::closed`].
pub struct ClosedGate {
    opened: watch::Receiver<Option<HttpService>>,
    refusal: HttpService,
    since: Instant,
}

/// Opens a [`StartGate`]. If it is dropped before that, all requests are refused at once.
pub struct GateOpener(watch::Sender<Option<HttpService>>);

impl GateOpener {
    pub fn open(&self, service: HttpService) {
        self.0.send_replace(Some(service));
    }
}

impl StartGate {
    /// A gate that gives requests to `refusal` when they have waited too long.
    #[must_use]
    pub fn closed(refusal: HttpService) -> (Self, GateOpener) {
        let (opener, opened) = watch::channel(None);
        let gate = ClosedGate {
            opened,
            refusal,
            since: Instant::now(),
        };
        (Self::Closed(Arc::new(gate)), GateOpener(opener))
    }
}

impl Clone for StartGate {
    fn clone(&self) -> Self {
        match self {
            Self::Open(service) => Self::Open(service.clone()),
            Self::Closed(gate) => match &*gate.opened.borrow() {
                Some(service) => Self::Open(service.clone()),
                None => Self::Closed(gate.clone()),
            },
        }
    }
}

impl Service<Request<Incoming>> for StartGate {
    type Response = <HttpService as Service<Request<Incoming>>>::Response;
    type Error = Infallible;
    type Future = <HttpService as Service<Request<Incoming>>>::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        match self {
            Self::Open(service) => service.poll_ready(context),
            Self::Closed(_) => Poll::Ready(Ok(())),
        }
    }

    fn call(&mut self, request: Request<Incoming>) -> Self::Future {
        match self {
            Self::Open(service) => service.call(request),
            Self::Closed(gate) => {
                let gate = gate.clone();
                Box::pin(async move {
                    let service = gate.wait(is_probe(&request)).await;
                    service.oneshot(request).await
                })
            }
        }
    }
}

impl ClosedGate {
    /// Returns the node's service, or the refusal if that takes too long. Probes have short timeouts of their own, so
    /// they are held only at the beginning of a start.
    async fn wait(&self, is_probe: bool) -> HttpService {
        let held_since = if is_probe { self.since } else { Instant::now() };
        let mut opened = self.opened.clone();
        let _timed_out = timeout_at(held_since + MAX_HOLD, opened.wait_for(Option::is_some))
            .await
            .is_err();

        let service = opened.borrow().clone();
        service.unwrap_or_else(|| self.refusal.clone())
    }
}

fn is_probe<B>(request: &Request<B>) -> bool {
    matches!(request.uri().path(), "/health" | "/ready")
}

/// The layers and the version of the answers that a node gives before it serves.
#[derive(Clone)]
pub struct StartAnswers {
    pub versions: VersionRule,
    pub drain: DrainLayer,
    pub errors: HandleErrorLayer,
}

impl StartAnswers {
    /// A service that answers every request with 503 and the progress of the start.
    #[must_use]
    pub fn while_starting(&self, progress: Arc<StartupProgress>) -> HttpService {
        let versions = self.versions;
        self.service(move |request| {
            refuse(request, Starting(progress.step().to_string()), versions)
        })
    }

    /// Like [`StartAnswers::while_starting`], but `/ping` and `/health` pass. `progress` says what the takeover is doing.
    #[must_use]
    pub fn while_taking_over(&self, progress: watch::Receiver<String>) -> HttpService {
        let versions = self.versions;
        self.service(move |request| {
            answer_during_takeover(request, Starting(progress.borrow().clone()), versions)
        })
    }

    fn service<F>(&self, answer: F) -> HttpService
    where
        F: Fn(&Request<DrainingBody<Incoming>>) -> Result<HttpResponse, BoxError>
            + Clone
            + Send
            + Sync
            + 'static,
    {
        let layers = ServiceBuilder::new()
            .layer(self.versions.identify_layer())
            .layer(self.drain.clone())
            .layer(self.errors);
        HttpService::new(layers.service_fn(move |request| ready(answer(&request))))
    }
}

fn parameters<B>(request: &Request<B>) -> RequestParameters {
    RequestParameters::from_query_string(query_string(request.uri(), request.extensions()))
}

fn answer_during_takeover<B>(
    request: &Request<B>,
    starting: Starting,
    versions: VersionRule,
) -> Result<HttpResponse, BoxError> {
    let parameters = parameters(request);
    match request.uri().path() {
        "/ping" => {
            let version = versions.choose_for_ping(&parameters, request.headers());
            Ok(ping(&parameters, version))
        }
        "/health" => {
            let version = versions.choose(&parameters, request.headers());
            let mut body = health_body("pass", &starting.to_string(), version);
            body["is_taking_over"] = true.into();
            Ok(json(StatusCode::OK, &body))
        }
        _ => refuse(request, starting, versions),
    }
}

fn refuse<B>(
    request: &Request<B>,
    starting: Starting,
    versions: VersionRule,
) -> Result<HttpResponse, BoxError> {
    if !is_probe(request) {
        return Err(starting.into());
    }

    let version = versions.choose(&parameters(request), request.headers());
    let body = health_body("fail", &starting.to_string(), version);

    let mut response = json(StatusCode::SERVICE_UNAVAILABLE, &body);
    let retry_after = HeaderValue::from_static(RETRY_AFTER_SECONDS);
    response.headers_mut().insert(RETRY_AFTER, retry_after);
    Ok(response)
}
