//! Counts the writes of clients, and reports those that are refused in the log and in the list of clients. An agent drops
//! its batch after a 4xx, and its owner then looks there.
//!
//! Anybody can cause such a warning, and a request may hold secrets in any place. So a warning has no text of the
//! request or of the answer, and takes even the names of the database and the user from the schema.

use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use daemon::throttle::CauseThrottle;
use http_server::layers::{ClientAddress, FinishFuture, FinishResponse};
use hyper::body::Body;
use hyper::header::HeaderValue;
use hyper::{Method, Request, StatusCode, Uri};
use metrics::{Counter, counter};
use parking_lot::Mutex;
use services::clients::{Problem, Receipt, Sender, SenderLogin};
use services::monitor::metrics::{CLIENT_WRITES, WriteRefusal};
use storage::Engine;
use tower::{Layer, Service};

use crate::http::client_writes::{self, ClientWrites, Refused, SenderHead, SenderHeaders};
use crate::http::common::error::ErrorKind;
use crate::http::common::request::RequestParameters;
use crate::http::common::response::HttpResponse;
use crate::http::route_table;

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
    write: Option<PendingWrite>,
    log: Arc<RefusalLog>,
}

struct PendingWrite {
    key: RequestKey,
    has_authorization: bool,
}

/// What stays the same when a client repeats a request with its credentials.
#[derive(Hash)]
struct RequestKey {
    /// `None` on the Unix socket.
    address: Option<IpAddr>,
    forwarded_for: Option<IpAddr>,
    agent: Option<HeaderValue>,
    uri: Uri,
    /// `None` for a body that is sent in chunks.
    length: Option<u64>,
}

impl PendingWrite {
    fn new(request: &Request<impl Body>) -> Self {
        let address = request.extensions().get::<ClientAddress>();
        let headers = SenderHeaders::find(request.headers());

        Self {
            key: RequestKey {
                address: address.map(|address| address.0),
                forwarded_for: headers.forwarded_for,
                agent: headers.agent.cloned(),
                uri: request.uri().clone(),
                length: request.body().size_hint().exact(),
            },
            has_authorization: headers.has_authorization,
        }
    }
}

struct RefusalLog {
    engine: Arc<Engine>,
    writes: Counter,
    /// By the status, the kind and the database.
    throttle: Mutex<CauseThrottle<(u16, ErrorKind, Option<String>)>>,
    clients: Arc<ClientWrites>,
}

impl LogRefusedWritesLayer {
    #[must_use]
    pub fn new(engine: Arc<Engine>, clients: Arc<ClientWrites>) -> Self {
        Self(Arc::new(RefusalLog {
            engine,
            writes: counter!(CLIENT_WRITES),
            throttle: Mutex::default(),
            clients,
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
        let write = may_be_write.then(|| PendingWrite::new(&request));

        // This cannot wait for the response, because the body may take longer than a challenge stays open.
        if let Some(write) = write.as_ref().filter(|write| write.has_authorization) {
            self.log.clients.answer_challenge(&write.key);
        }

        let pending = PendingRequest {
            write,
            log: self.log.clone(),
        };
        FinishFuture::new(self.inner.call(request), pending)
    }
}

impl<E> FinishResponse<Result<HttpResponse, E>> for PendingRequest {
    type Output = Result<HttpResponse, E>;

    fn finish(self, result: Self::Output) -> Self::Output {
        if let (Some(write), Ok(response)) = (&self.write, &result) {
            self.log.record(write, response);
        }
        result
    }
}

impl RefusalLog {
    fn record(&self, write: &PendingWrite, response: &HttpResponse) {
        let key = &write.key;
        let Some(route) = route_table::find(key.uri.path()) else {
            return;
        };
        let Some(protocol) = client_writes::protocol(route.action) else {
            return;
        };

        self.writes.increment(1);
        if response.status().is_success() {
            return;
        }

        let parameters =
            RequestParameters::from_url(key.uri.path(), key.uri.query().unwrap_or_default());
        let refused = response.extensions().get::<Refused>();
        let head = SenderHead {
            address: key.address,
            forwarded_for: key.forwarded_for,
            agent: key.agent.as_ref(),
            parameters: &parameters,
        };
        let login = refused.map_or(SenderLogin::Nobody, |refused| (&refused.identity).into());
        let sender = head.into_sender(route, protocol, login);
        let kind = response
            .extensions()
            .get()
            .copied()
            .unwrap_or(ErrorKind::OTHER);
        self.warn(&sender, response.status(), kind);

        let has_credentials = write.has_authorization || parameters.get("p").is_some();
        if response.status() == StatusCode::UNAUTHORIZED && !has_credentials {
            // Telegraf sends no length, so behind a proxy any healthy agent would pass for the return of a refused one.
            // The metrics therefore count it at once. The list would rather miss it than blame a healthy client.
            let is_counted = key.length.is_none();
            if is_counted {
                WriteRefusal::ClientError.count();
            }

            self.clients.add_challenge(key, &sender, is_counted);
            return;
        }

        if response.status().is_server_error() {
            WriteRefusal::ServerError.count();
        } else if kind == ErrorKind::UNSUPPORTED_VALUES {
            WriteRefusal::UnsupportedValues.count();
        } else {
            WriteRefusal::ClientError.count();
        }
        if !refused.is_some_and(|refused| refused.is_from_peer) {
            self.clients
                .record(&sender, &receipt(refused, response, kind));
        }
    }

    fn warn(&self, sender: &Sender<'_>, status: StatusCode, kind: ErrorKind) {
        let now_ns = self.engine.now_ns();
        let database = self
            .engine
            .with_schema(|schema| sender.existing_database(schema, now_ns).map(str::to_string));
        let status = status.as_u16();
        if !self
            .throttle
            .lock()
            .is_due((status, kind, database.clone()))
        {
            return;
        }

        let (user, token) = sender.login.for_log();
        tracing::warn!(
            status,
            kind = kind.0,
            route = &*sender.route,
            database = database.as_deref(),
            address = sender.address.map(tracing::field::display),
            user,
            token,
            "a write was refused, wholly or in part; `hyperbytedb clients` has the details"
        );
    }
}

/// Combines what the handler has found out with what the error says.
fn receipt(refused: Option<&Refused>, response: &HttpResponse, kind: ErrorKind) -> Receipt {
    let mut receipt = refused
        .map(|refused| refused.receipt.clone())
        .unwrap_or_default();
    // Healthy senders produce such values too.
    if kind == ErrorKind::UNSUPPORTED_VALUES {
        return receipt;
    }

    match response.extensions().get::<Receipt>() {
        Some(Receipt {
            refused_points,
            problem: Some(problem),
            ..
        }) => {
            receipt.refused_points = receipt.refused_points.max(*refused_points);
            receipt.add_problem(Problem::clone(problem));
        }
        _ => receipt.add_problem(Problem::Other),
    }
    receipt
}
