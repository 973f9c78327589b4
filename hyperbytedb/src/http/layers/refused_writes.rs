//! Counts the writes of clients, and warns in the log of those that are refused. An agent drops its batch after a 4xx,
//! and its owner then looks there.
//!
//! Anybody can cause such a warning, and a request may hold secrets in any place. So a warning has no text of the
//! request or of the answer, and takes even the name of the database from the schema.

use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use daemon::throttle::CauseThrottle;
use http_server::layers::{ClientAddress, FinishFuture, FinishResponse};
use hyper::body::Body;
use hyper::header::AUTHORIZATION;
use hyper::{Method, Request, StatusCode, Uri};
use metrics::{Counter, counter};
use parking_lot::Mutex;
use services::monitor::metrics::{CLIENT_WRITES, WriteRefusal};
use storage::{Engine, Schema};
use tower::{Layer, Service};

use super::challenges::OpenChallenges;
use crate::http::common::error::ErrorKind;
use crate::http::common::request::RequestParameters;
use crate::http::common::response::HttpResponse;
use crate::http::route_table::{self, RouteAction};

/// Wraps services in [`LogRefusedWrites`].
pub struct LogRefusedWritesLayer(Arc<RefusalLog>);

/// See [`LogRefusedWritesLayer`].
#[derive(Clone)]
pub struct LogRefusedWrites<S> {
    inner: S,
    log: Arc<RefusalLog>,
}

/// A request that waits for its response.
pub struct PendingRequest {
    /// `None` if it cannot be a client's write.
    key: Option<RequestKey>,
    has_authorization: bool,
    log: Arc<RefusalLog>,
}

/// What stays the same when a client repeats a request with its credentials.
#[derive(Hash)]
struct RequestKey {
    /// `None` on the Unix socket, and while nothing needs addresses.
    address: Option<IpAddr>,
    uri: Uri,
    /// `None` for a body that is sent in chunks.
    length: Option<u64>,
}

impl RequestKey {
    fn new(request: &Request<impl Body>) -> Self {
        let address = request.extensions().get::<ClientAddress>();
        Self {
            address: address.map(|address| address.0),
            uri: request.uri().clone(),
            length: request.body().size_hint().exact(),
        }
    }
}

struct RefusalLog {
    engine: Arc<Engine>,
    writes: Counter,
    /// By the status, the kind and the database.
    throttle: Mutex<CauseThrottle<(u16, ErrorKind, Option<String>)>>,
    challenges: Mutex<OpenChallenges>,
}

impl LogRefusedWritesLayer {
    #[must_use]
    pub fn new(engine: Arc<Engine>) -> Self {
        Self(Arc::new(RefusalLog {
            engine,
            writes: counter!(CLIENT_WRITES),
            throttle: Mutex::default(),
            challenges: Mutex::default(),
        }))
    }
}

impl<S> Layer<S> for LogRefusedWritesLayer {
    type Service = LogRefusedWrites<S>;

    fn layer(&self, inner: S) -> Self::Service {
        LogRefusedWrites {
            inner,
            log: self.0.clone(),
        }
    }
}

impl<S, B> Service<Request<B>> for LogRefusedWrites<S>
where
    S: Service<Request<B>, Response = HttpResponse>,
    B: Body,
{
    type Response = HttpResponse;
    type Error = S::Error;
    type Future = FinishFuture<S::Future, PendingRequest>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        // Tools probe with an empty body, which loses nothing. A peer's replicator keeps its entries, and logs their
        // refusal itself.
        let may_be_write = request.method() == Method::POST
            && !request.body().is_end_stream()
            && !route_table::has_wal_entries(request.headers());
        let key = may_be_write.then(|| RequestKey::new(&request));
        let has_authorization = request.headers().contains_key(AUTHORIZATION);

        // This cannot wait for the response, because the body may take longer than a challenge stays open.
        if has_authorization && let Some(key) = &key {
            let failed = self.log.challenges.lock().answer(key, Instant::now());
            count_failed_challenges(failed);
        }

        let pending = PendingRequest {
            key,
            has_authorization,
            log: self.log.clone(),
        };
        FinishFuture::new(self.inner.call(request), pending)
    }
}

impl<E> FinishResponse<Result<HttpResponse, E>> for PendingRequest {
    type Output = Result<HttpResponse, E>;

    fn finish(self, result: Self::Output) -> Self::Output {
        if let (Some(key), Ok(response)) = (&self.key, &result) {
            self.log.record(key, self.has_authorization, response);
        }
        result
    }
}

impl RefusalLog {
    fn record(&self, key: &RequestKey, has_authorization: bool, response: &HttpResponse) {
        let uri = &key.uri;
        let Some(route) = route_table::find(uri.path()) else {
            return;
        };
        // The person who imports a file sees the answer, and a preview is refused whenever it lacks an option.
        if !route.action.is_write() || route.action == RouteAction::Import {
            return;
        }

        self.writes.increment(1);
        if response.status().is_success() {
            return;
        }

        let parameters = RequestParameters::from_query_string(uri.query().unwrap_or_default());
        let database = self
            .engine
            .with_schema(|schema| existing_database(schema, route.action, &parameters));
        let status = response.status().as_u16();
        let kind = response
            .extensions()
            .get()
            .copied()
            .unwrap_or(ErrorKind::OTHER);

        let has_credentials = has_authorization || parameters.get("p").is_some();
        // Telegraf sends no length, so behind a proxy any healthy agent would pass for the return of a refused one.
        let is_recognizable = key.length.is_some();
        if response.status() == StatusCode::UNAUTHORIZED && !has_credentials && is_recognizable {
            let failed = self.challenges.lock().add(key, Instant::now());
            count_failed_challenges(failed);
        } else if response.status().is_server_error() {
            WriteRefusal::ServerError.count();
        } else if kind == ErrorKind::UNSUPPORTED_VALUES {
            WriteRefusal::UnsupportedValues.count();
        } else {
            WriteRefusal::ClientError.count();
        }

        let is_due = self
            .throttle
            .lock()
            .is_due((status, kind, database.clone()));
        if is_due {
            tracing::warn!(
                status,
                kind = kind.0,
                route = route.path,
                database = database.as_deref(),
                "a write was refused, wholly or in part; its client has the details"
            );
        }
    }
}

fn count_failed_challenges(count: usize) {
    for _ in 0..count {
        WriteRefusal::ClientError.count();
    }
}

/// The database to which the parameters of a write lead, even if its retention policy is missing.
fn existing_database(
    schema: &Schema,
    action: RouteAction,
    parameters: &RequestParameters,
) -> Option<String> {
    let names_bucket = action == RouteAction::WriteV2;
    let target = parameters.get(if names_bucket { "bucket" } else { "db" })?;
    let bucket = if names_bucket {
        schema.bucket(target)
    } else {
        schema.resolve_names(target, parameters.get("rp"))
    };

    let database = match bucket {
        Some(bucket) => bucket.database,
        None => schema.database(target.split('/').next()?).ok()?,
    };
    Some(database.name.clone())
}
