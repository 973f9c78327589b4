//! Serves one connection until it closes or times out.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either};
use hyper::body::{Body, Incoming};
use hyper::{Request, Response, Version};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use parking_lot::Mutex;
use tokio::sync::watch;
use tower::util::Oneshot;
use tower::{BoxError, Service, ServiceExt};

use super::activity::{
    CloseReason, ConnectionActivity, ConnectionTimeouts, RequestGuard, RequestKind, TimeoutCheck,
};
use super::connection_limit::ConnectionPermit;
use super::request_head::{AnnotationQueue, HeadLimits, HeadReader, RequestAnnotation};
use super::reset::{DuplexStream, ResettingStream, UndelimitedResponse};
use super::response_body::{ResponseBody, WrapBody};
use super::transport::Transport;
use super::wake_filter::WakeFilter;
use crate::layers::{
    BusyGuard, Classify, ClientAddress, FinishFuture, LongQuery, PeerCertificate, RequestClass,
};

/// The time limit for a closing connection to send its remaining output.
const CLOSE_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// The settings of a connection.
#[derive(Clone)]
pub struct ConnectionHandler {
    pub protocol: auto::Builder<TokioExecutor>,
    pub timeouts: ConnectionTimeouts,
    pub head_limits: HeadLimits,
    pub classify: Classify,
    /// True once the server is stopping.
    pub stopping: watch::Receiver<bool>,
}

/// An accepted connection: the request of the connection service.
pub struct Connection<T> {
    pub stream: T,
    pub permit: ConnectionPermit,
    /// Attached to each request, if set.
    pub client_address: Option<ClientAddress>,
    /// Set by the TLS layer, and attached to each request.
    pub certificate: Option<PeerCertificate>,
}

/// Completes when a connection has closed.
pub type ConnectionFuture = BoxFuture<'static, Result<(), Infallible>>;

/// The connection service: passes the requests of each connection to `requests`.
#[derive(Clone)]
pub struct ConnectionService<S> {
    pub handler: ConnectionHandler,
    pub requests: S,
}

impl<S, B, T> Service<Connection<T>> for ConnectionService<S>
where
    S: Service<Request<Incoming>, Response = Response<B>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
    B: Body<Data = Bytes> + Unpin + Send + 'static,
    B::Error: Into<BoxError>,
    T: DuplexStream + 'static,
{
    type Response = ();
    type Error = Infallible;
    type Future = ConnectionFuture;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, connection: Connection<T>) -> ConnectionFuture {
        let Self { handler, requests } = self.clone();
        let Connection {
            stream,
            permit,
            client_address,
            certificate,
        } = connection;
        Box::pin(async move {
            let undelimited = Arc::<UndelimitedResponse>::default();
            let service = TrackedService {
                classify: handler.classify,
                inner: Mutex::new(requests),
                activity: permit.activity.clone(),
                annotations: Arc::default(),
                undelimited: undelimited.clone(),
                certificate,
                client_address,
            };

            handler.serve(Box::new(stream), service).await;
            undelimited.reset_if_broken().await;
            drop(permit);
            Ok(())
        })
    }
}

impl ConnectionHandler {
    /// Serves requests until the client disconnects, a timeout expires, or the server stops and the running request
    /// has completed.
    async fn serve<S, B>(mut self, stream: Box<dyn DuplexStream>, service: TrackedService<S>)
    where
        S: Service<Request<Incoming>, Response = Response<B>> + Clone + Send + 'static,
        S::Future: Send + 'static,
        S::Error: Into<BoxError>,
        B: Body<Data = Bytes> + Unpin + Send + 'static,
        B::Error: Into<BoxError>,
    {
        let activity = service.activity.clone();
        let annotations = service.annotations.clone();
        let stream = HeadReader::new(
            ResettingStream::new(stream, service.undelimited.clone()),
            self.head_limits,
            self.timeouts.head,
            annotations.clone(),
        );
        let stream = Transport::new(stream, activity.clone());

        let connection = self
            .protocol
            .serve_connection(TokioIo::new(stream), service);
        let mut connection = std::pin::pin!(connection);

        let mut closing_since: Option<Instant> = None;
        let mut connection_filter = WakeFilter::new();
        let mut event_filter = WakeFilter::new();
        loop {
            let wait = match (
                activity.check_timeouts(&self.timeouts, Instant::now()),
                closing_since,
            ) {
                // Mark the head as expired. On the next poll, the head reader then sends the client a timeout error.
                (TimeoutCheck::Close(CloseReason::Head), None) if annotations.is_in_head() => {
                    annotations.expire();
                    closing_since = Some(Instant::now());
                    CLOSE_GRACE_PERIOD
                }
                // Close without a response, because this client is not reading.
                (TimeoutCheck::Close(reason @ (CloseReason::Head | CloseReason::Reader)), _) => {
                    tracing::debug!(?reason, "connection ended");
                    return;
                }
                (TimeoutCheck::Close(CloseReason::Idle), None) => Duration::ZERO,
                (_, Some(since))
                    if !activity.is_busy() && since.elapsed() >= CLOSE_GRACE_PERIOD =>
                {
                    return;
                }
                (_, Some(_)) => CLOSE_GRACE_PERIOD,
                (TimeoutCheck::Wait(wait), None) => wait,
            };

            let event = next_event(wait, closing_since.is_some(), &activity, &mut self.stopping);
            let event = tokio::select! {
                result = connection_filter.run(connection.as_mut()) => {
                    if let Err(error) = result {
                        tracing::debug!(%error, "connection ended");
                    }
                    return;
                }
                event = event_filter.run(event) => event,
            };

            if event == ConnectionEvent::Close {
                connection.as_mut().graceful_shutdown();
                closing_since = Some(Instant::now());
            }
        }
    }
}

/// What interrupts the serving of a connection.
#[derive(PartialEq, Eq)]
enum ConnectionEvent {
    CheckTimeouts,
    /// The connection must close after its running request.
    Close,
}

/// Waits for a reason to close a connection, at most for `wait`. A `wait` of zero means that it has been idle too long.
async fn next_event(
    wait: Duration,
    is_closing: bool,
    activity: &ConnectionActivity,
    stopping: &mut watch::Receiver<bool>,
) -> ConnectionEvent {
    if wait.is_zero() && !is_closing {
        return ConnectionEvent::Close;
    }
    tokio::select! {
        () = tokio::time::sleep(wait) => ConnectionEvent::CheckTimeouts,
        () = activity.close_signal.notified(), if !is_closing => ConnectionEvent::Close,
        _ = stopping.wait_for(|stopping| *stopping), if !is_closing => ConnectionEvent::Close,
    }
}

/// The response future of a cloned service, which first waits until the clone is ready.
type ClonedServiceFuture<S> = Oneshot<S, Request<Incoming>>;

/// Records the start and end of each request in the connection's [`ConnectionActivity`].
struct TrackedService<S> {
    inner: Mutex<S>,
    classify: Classify,
    activity: Arc<ConnectionActivity>,
    annotations: Arc<AnnotationQueue>,
    undelimited: Arc<UndelimitedResponse>,
    certificate: Option<PeerCertificate>,
    client_address: Option<ClientAddress>,
}

impl<S, B> hyper::service::Service<Request<Incoming>> for TrackedService<S>
where
    S: Service<Request<Incoming>, Response = Response<B>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    B: Body + 'static,
{
    type Response = Response<ResponseBody<B>>;
    type Error = S::Error;
    type Future = FinishFuture<Either<S::Future, ClonedServiceFuture<S>>, WrapBody>;

    fn call(&self, mut request: Request<Incoming>) -> Self::Future {
        let kind = if request.version() == Version::HTTP_2 {
            RequestKind::Multiplexed
        } else if (self.classify)(request.uri().path(), request.headers()) == RequestClass::Write {
            RequestKind::Write
        } else {
            RequestKind::Other
        };
        let guard = Arc::new(RequestGuard::new(&self.activity, kind));
        let undelimited = (request.version() == Version::HTTP_10).then(|| self.undelimited.clone());
        let extensions = request.extensions_mut();
        match self.annotations.begin_request() {
            Some(RequestAnnotation::Query(query)) => {
                extensions.insert(LongQuery(query));
            }
            Some(RequestAnnotation::Rejected(error)) => {
                extensions.insert(error);
            }
            None => {}
        }
        if !request.body().is_end_stream() {
            request
                .extensions_mut()
                .insert(BusyGuard::new(guard.clone()));
        }
        if let Some(certificate) = &self.certificate {
            request.extensions_mut().insert(certificate.clone());
        }
        if let Some(address) = self.client_address {
            request.extensions_mut().insert(address);
        }
        // If the service is ready, which it usually is, call it directly. Cloning the whole stack of layers for each
        // request would cost more than running some of those layers.
        let mut service = self.inner.lock();
        let response = match service.poll_ready(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok(())) => Either::Left(service.call(request)),
            _ => Either::Right(service.clone().oneshot(request)),
        };
        FinishFuture::new(response, WrapBody { guard, undelimited })
    }
}
