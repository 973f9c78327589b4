//! Reads the rest of a request body after the response is ready. Many clients send the whole request before they read
//! the response. If the body were left unread, they would see a connection reset. The response itself is not delayed.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{CONNECTION, EXPECT, HeaderValue};
use hyper::{Request, Response, Version};
use tokio::time::Instant;
use tower::{Layer, Service};

use super::receive::ReceiveLimits;
use super::{FinishFuture, FinishResponse};

/// The minimum average transfer rate of a body, in bytes per second. A body times out once it has fallen behind this
/// rate by more than the stall timeout.
const MIN_BYTES_PER_SECOND: u64 = 1024;

/// A request extension that marks the connection as busy for as long as any clone of it exists.
#[derive(Clone)]
pub struct BusyGuard(
    /// Held only for its drop.
    #[allow(dead_code)]
    Arc<dyn Any + Send + Sync>,
);

impl BusyGuard {
    #[must_use]
    pub fn new(guard: Arc<dyn Any + Send + Sync>) -> Self {
        Self(guard)
    }
}

/// Enforces the minimum rate of a body.
#[derive(Debug, Clone, Copy)]
pub struct MinimumRate {
    started: Instant,
    /// The longest pause between two reads.
    stall_timeout: Duration,
}

impl MinimumRate {
    #[must_use]
    pub fn new(stall_timeout: Duration) -> Self {
        Self {
            started: Instant::now(),
            stall_timeout,
        }
    }

    /// The deadline for the next read after `bytes` bytes have arrived.
    #[must_use]
    pub fn deadline(&self, bytes: usize) -> Instant {
        let allowance = Duration::from_secs(bytes as u64 / MIN_BYTES_PER_SECOND);
        (self.started + self.stall_timeout + allowance).min(Instant::now() + self.stall_timeout)
    }
}

/// Wraps services in [`Drain`].
#[derive(Debug, Clone)]
pub struct DrainLayer {
    limits: ReceiveLimits,
}

impl DrainLayer {
    /// Creates a layer that reads the rest of each body, up to the body size limit in `limits`.
    #[must_use]
    pub fn new(limits: ReceiveLimits) -> Self {
        Self { limits }
    }
}

impl<S> Layer<S> for DrainLayer {
    type Service = Drain<S>;

    fn layer(&self, inner: S) -> Drain<S> {
        Drain {
            inner,
            limits: self.limits,
        }
    }
}

/// See [`DrainLayer`].
#[derive(Debug, Clone)]
pub struct Drain<S> {
    inner: S,
    limits: ReceiveLimits,
}

impl<S, In, Out> Service<Request<In>> for Drain<S>
where
    S: Service<Request<DrainingBody<In>>, Response = Response<Out>>,
    In: Body<Data = Bytes> + Unpin + Send + 'static,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = FinishFuture<S::Future, ContinueTracker>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        let (head, body) = request.into_parts();
        let mut body = DrainingBody::new(body, self.limits);
        body.busy_guard = head.extensions.get::<BusyGuard>().cloned();
        // HTTP/2 can respond before the request is complete.
        let expects_continue =
            head.headers.contains_key(EXPECT) && head.version <= Version::HTTP_11;
        body.continued = expects_continue.then(Arc::default);
        let tracker = ContinueTracker(body.continued.clone());
        FinishFuture::new(self.inner.call(Request::from_parts(head, body)), tracker)
    }
}

/// Records whether a client that sent `Expect: 100-continue` was told to continue. If not, its connection is closed
/// after the response, because the server cannot know whether the client still sends the body.
#[derive(Debug)]
pub struct ContinueTracker(Option<Arc<AtomicBool>>);

impl<Out, E> FinishResponse<Result<Response<Out>, E>> for ContinueTracker {
    type Output = Result<Response<Out>, E>;

    fn finish(self, result: Self::Output) -> Self::Output {
        let mut response = result?;
        if self
            .0
            .is_some_and(|continued| !continued.load(Ordering::Relaxed))
        {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(CONNECTION, close);
        }
        Ok(response)
    }
}

/// A body whose unread remainder is read and discarded in the background on drop.
pub struct DrainingBody<B: Body<Data = Bytes> + Unpin + Send + 'static> {
    body: Option<B>,
    limits: ReceiveLimits,
    busy_guard: Option<BusyGuard>,
    /// Set once the client has received `100 Continue`, which the first read of the body triggers.
    continued: Option<Arc<AtomicBool>>,
}

impl<B: Body<Data = Bytes> + Unpin + Send + 'static> DrainingBody<B> {
    #[must_use]
    pub fn new(body: B, limits: ReceiveLimits) -> Self {
        Self {
            body: Some(body),
            limits,
            busy_guard: None,
            continued: None,
        }
    }

    /// Skips the rest of the body, because it is missing or unusable.
    pub fn abandon(&mut self) {
        self.body = None;
    }
}

impl<B: Body<Data = Bytes> + Unpin + Send + 'static> Body for DrainingBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let this = self.get_mut();
        let Some(body) = &mut this.body else {
            return Poll::Ready(None);
        };
        if let Some(continued) = this.continued.take() {
            continued.store(true, Ordering::Relaxed);
        }
        let polled = Pin::new(body).poll_frame(context);
        if matches!(polled, Poll::Ready(None | Some(Err(_)))) {
            this.body = None;
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        let hint = self.body.as_ref().map(Body::size_hint);
        hint.unwrap_or_default()
    }
}

impl<B: Body<Data = Bytes> + Unpin + Send + 'static> Drop for DrainingBody<B> {
    fn drop(&mut self) {
        let Some(body) = self.body.take() else {
            return;
        };
        if body.is_end_stream() || self.continued.is_some() {
            return;
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(discard(body, self.limits, self.busy_guard.take()));
        }
    }
}

/// Reads and discards a body until it ends, exceeds the size limit or times out.
async fn discard<B>(mut body: B, limits: ReceiveLimits, _busy_guard: Option<BusyGuard>)
where
    B: Body<Data = Bytes> + Unpin,
{
    let rate = MinimumRate::new(limits.read_timeout);
    let mut bytes = 0;
    while bytes <= limits.body_bytes_max {
        let frame = tokio::time::timeout_at(rate.deadline(bytes), body.frame()).await;
        let Ok(Some(Ok(frame))) = frame else {
            return;
        };
        bytes += frame.data_ref().map_or(0, Bytes::len);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::convert::Infallible;
    use tokio::sync::mpsc;

    const LIMITS: ReceiveLimits = ReceiveLimits {
        body_bytes_max: 8,
        peer_body_bytes_max: 8,
        memory_bytes_max: 8,
        read_timeout: Duration::from_secs(60),
    };

    /// A body that arrives through a channel.
    struct ChannelBody(mpsc::Receiver<&'static str>);

    impl Body for ChannelBody {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            context: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            let chunk = self.0.poll_recv(context);
            chunk.map(|chunk| Some(Ok(Frame::data(Bytes::from(chunk?)))))
        }
    }

    /// Responds without reading the body, which the test can send through the channel.
    async fn respond_without_reading(
        expects_continue: bool,
    ) -> (Response<()>, mpsc::Sender<&'static str>) {
        let inner = tower::service_fn(|_request: Request<DrainingBody<ChannelBody>>| async move {
            Ok::<_, Infallible>(Response::new(()))
        });
        let (sender, receiver) = mpsc::channel(1);
        let mut request = Request::post("/");
        if expects_continue {
            request = request.header(EXPECT, "100-continue");
        }
        let request = request.body(ChannelBody(receiver)).unwrap();
        let response = DrainLayer::new(LIMITS).layer(inner).call(request).await;
        (response.unwrap(), sender)
    }

    #[tokio::test]
    async fn body_is_drained_up_to_the_limit_after_the_response() {
        let (response, sender) = respond_without_reading(false).await;
        assert!(!response.headers().contains_key(CONNECTION));
        for _ in 0..3 {
            sender.send("four").await.unwrap();
        }
        // The body exceeds the limit of eight bytes, so nobody reads it any more.
        sender.closed().await;
    }

    #[tokio::test]
    async fn expect_continue_body_is_not_drained() {
        let (response, sender) = respond_without_reading(true).await;
        assert_eq!(response.headers()[CONNECTION], "close");
        assert!(sender.is_closed());
    }
}
