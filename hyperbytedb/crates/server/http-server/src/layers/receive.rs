//! Reads the body of a request before the inner services see it. A slow client therefore costs only the memory of the
//! bytes that it has sent.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::ErrInto;
use futures_util::{FutureExt, TryFutureExt};
use http_body_util::BodyExt;
use hyper::Request;
use hyper::body::{Body, Frame};
use metrics::{Gauge, gauge};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tower::{BoxError, Layer, Service};

use super::drain::{DrainingBody, MinimumRate};
use super::staged::{StagedFuture, take_ready};
use super::{Replicated, names};

/// The unit in which memory is counted, in bytes.
const UNIT_BYTES: usize = 1024;
/// The largest buffer that is allocated before the body arrives.
const MAX_PREALLOCATED_BYTES: usize = 256 << 10;

/// The reason why a body was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReceiveError {
    /// Uses InfluxDB's error text.
    #[error("Request Entity Too Large")]
    TooLarge,
    #[error("timed out reading the request body (server.body_timeout_secs); try again")]
    Timeout,
    /// The bodies of all requests together have reached the memory limit.
    #[error(
        "the server is overloaded: request bodies have reached the memory limit (server.body_memory_max_mb); try again"
    )]
    MemoryLimit,
    /// The client disconnected or sent an invalid body.
    #[error("{0}")]
    ReadFailed(String),
}

/// Size and time limits for request bodies.
#[derive(Debug, Clone, Copy)]
pub struct ReceiveLimits {
    /// The largest body in bytes, before decompression.
    pub body_bytes_max: usize,
    /// The same limit for requests from other nodes.
    pub peer_body_bytes_max: usize,
    /// The total memory limit for the bodies of requests that are still being processed.
    pub memory_bytes_max: usize,
    /// The longest pause between two reads of a body.
    pub read_timeout: Duration,
}

/// Wraps services in [`Receive`].
#[derive(Clone)]
pub struct ReceiveLayer {
    limits: ReceiveLimits,
    memory: BodyMemory,
}

impl ReceiveLayer {
    #[must_use]
    pub fn new(limits: ReceiveLimits) -> Self {
        gauge!(names::BODY_LIMIT_BYTES).set(limits.memory_bytes_max as f64);
        Self {
            limits,
            memory: BodyMemory::new(limits.memory_bytes_max),
        }
    }
}

impl<S> Layer<S> for ReceiveLayer {
    type Service = Receive<S>;

    fn layer(&self, inner: S) -> Receive<S> {
        Receive {
            inner,
            settings: self.clone(),
        }
    }
}

/// See [`ReceiveLayer`].
#[derive(Clone)]
pub struct Receive<S> {
    inner: S,
    settings: ReceiveLayer,
}

impl<S, In> Service<Request<DrainingBody<In>>> for Receive<S>
where
    S: Service<Request<Bytes>> + Clone + Send + 'static,
    S::Response: Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
    In: Body<Data = Bytes> + Unpin + Send + 'static,
    In::Error: std::fmt::Display,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = StagedFuture<ErrInto<S::Future, BoxError>, Result<S::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<DrainingBody<In>>) -> Self::Future {
        let (mut head, mut body) = request.into_parts();
        if body.is_end_stream() {
            let request = Request::from_parts(head, Bytes::new());
            return StagedFuture::called(self.inner.call(request).err_into());
        }
        let body_bytes_max = match head.extensions.get::<Replicated>() {
            Some(_) => self.settings.limits.peer_body_bytes_max,
            None => self.settings.limits.body_bytes_max,
        };
        head.extensions.insert(self.settings.memory.clone());
        let mut reader = BodyReader::new(&self.settings, body_bytes_max);
        let mut inner = take_ready(&mut self.inner);
        StagedFuture::waiting(async move {
            match reader.read_all(&mut body).await {
                Ok(received) => {
                    let received = reader.reservation.attach_to(received);
                    Ok(inner.call(Request::from_parts(head, received)).err_into())
                }
                Err(error) => {
                    if matches!(error, ReceiveError::Timeout | ReceiveError::ReadFailed(_)) {
                        body.abandon();
                    }
                    Err(Err(error.into()))
                }
            }
        })
    }
}

/// The memory budget shared by the bodies of all requests. It is passed on as a request extension, so that inner
/// services can count decompressed and decoded bodies against it as well.
#[derive(Debug, Clone)]
pub struct BodyMemory(Arc<BodyMemoryPool>);

#[derive(Debug)]
struct BodyMemoryPool {
    /// In units of [`UNIT_BYTES`].
    free: Arc<Semaphore>,
    used: Gauge,
}

impl BodyMemory {
    fn new(bytes_max: usize) -> Self {
        let units = (bytes_max / UNIT_BYTES).min(Semaphore::MAX_PERMITS);
        Self(Arc::new(BodyMemoryPool {
            free: Arc::new(Semaphore::new(units)),
            used: gauge!(names::BODY_BYTES),
        }))
    }

    /// An empty reservation, which can grow.
    #[must_use]
    pub fn empty_reservation(&self) -> BodyReservation {
        BodyReservation {
            memory: self.clone(),
            permit: None,
        }
    }
}

/// Counts the points that are decoded from a body against the memory for bodies, while they wait to be stored.
#[derive(Debug, Clone)]
pub struct DecodedMemory {
    pub memory: BodyMemory,
    /// The most that is reserved. The memory for bodies has this much room beside the body, so a lone request fits.
    pub bytes_max: usize,
}

impl DecodedMemory {
    /// # Errors
    /// When the memory limit is reached ([`ReceiveError::MemoryLimit`]).
    pub fn reserve(&self, bytes: usize) -> Result<BodyReservation, ReceiveError> {
        let mut reservation = self.memory.empty_reservation();
        reservation.grow(bytes.min(self.bytes_max))?;
        Ok(reservation)
    }
}

/// The memory reserved for one body. It counts towards the body memory gauge.
pub struct BodyReservation {
    memory: BodyMemory,
    permit: Option<OwnedSemaphorePermit>,
}

impl BodyReservation {
    fn units(&self) -> usize {
        let permit = self.permit.as_ref();
        permit.map_or(0, OwnedSemaphorePermit::num_permits)
    }

    /// Grows the reservation to `bytes` in total.
    ///
    /// # Errors
    /// When the memory limit is reached ([`ReceiveError::MemoryLimit`]).
    pub fn grow(&mut self, bytes: usize) -> Result<(), ReceiveError> {
        let extra_units = bytes.div_ceil(UNIT_BYTES).saturating_sub(self.units());
        if extra_units == 0 {
            return Ok(());
        }
        let permits = u32::try_from(extra_units).unwrap_or(u32::MAX);
        let acquired = self.memory.0.free.clone().try_acquire_many_owned(permits);
        let acquired = acquired.map_err(|_| ReceiveError::MemoryLimit)?;
        let used = &self.memory.0.used;
        used.increment((extra_units * UNIT_BYTES) as f64);
        match &mut self.permit {
            Some(permit) => permit.merge(acquired),
            None => self.permit = Some(acquired),
        }
        Ok(())
    }

    /// Ties the reservation to `bytes`, so that it is released when the last clone of the returned buffer is dropped.
    #[must_use]
    pub fn attach_to(self, bytes: Bytes) -> Bytes {
        struct ReservedBytes {
            bytes: Bytes,
            _reservation: BodyReservation,
        }
        impl AsRef<[u8]> for ReservedBytes {
            fn as_ref(&self) -> &[u8] {
                &self.bytes
            }
        }
        match self.permit {
            Some(_) => Bytes::from_owner(ReservedBytes {
                bytes,
                _reservation: self,
            }),
            None => bytes,
        }
    }
}

impl Drop for BodyReservation {
    fn drop(&mut self) {
        let bytes = self.units() * UNIT_BYTES;
        self.memory.0.used.decrement(bytes as f64);
    }
}

/// The state of a body while it is read.
struct BodyReader {
    body_bytes_max: usize,
    minimum_rate: MinimumRate,
    received_bytes: usize,
    /// The memory reserved so far.
    reservation: BodyReservation,
}

impl BodyReader {
    fn new(settings: &ReceiveLayer, body_bytes_max: usize) -> Self {
        Self {
            minimum_rate: MinimumRate::new(settings.limits.read_timeout),
            reservation: settings.memory.empty_reservation(),
            body_bytes_max,
            received_bytes: 0,
        }
    }

    async fn read_all<B>(&mut self, body: &mut B) -> Result<Bytes, ReceiveError>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: std::fmt::Display,
    {
        let limit = self.body_bytes_max;
        let declared_length = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        if declared_length > limit {
            return Err(ReceiveError::TooLarge);
        }
        let mut first_chunk = Bytes::new();
        let mut buffer = BytesMut::new();
        while let Some(data) = self.next_chunk(body).await? {
            if self.received_bytes > limit {
                return Err(ReceiveError::TooLarge);
            }
            self.reservation.grow(self.received_bytes)?;
            if first_chunk.is_empty() && buffer.is_empty() {
                first_chunk = data;
                continue;
            }
            if buffer.is_empty() {
                // Most bodies arrive in one piece and are never copied.
                buffer.reserve(
                    declared_length
                        .min(MAX_PREALLOCATED_BYTES)
                        .max(first_chunk.len() + data.len()),
                );
                buffer.extend_from_slice(&first_chunk);
                first_chunk = Bytes::new();
            }
            buffer.extend_from_slice(&data);
        }
        let complete_body = if buffer.is_empty() {
            first_chunk
        } else {
            buffer.freeze()
        };
        Ok(complete_body)
    }

    /// Reads the next chunk, subject to the minimum transfer rate.
    async fn next_chunk<B>(&mut self, body: &mut B) -> Result<Option<Bytes>, ReceiveError>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: std::fmt::Display,
    {
        loop {
            // A small body arrives with its head, and needs no timer.
            let frame = match read_frame(body).now_or_never() {
                Some(frame) => frame,
                None => {
                    let deadline = self.minimum_rate.deadline(self.received_bytes);
                    let frame = tokio::time::timeout_at(deadline, read_frame(body)).await;
                    frame.map_err(|_| ReceiveError::Timeout)?
                }
            };
            let Some(frame) = frame? else {
                return Ok(None);
            };
            // Trailers are ignored.
            if let Ok(data) = frame.into_data()
                && !data.is_empty()
            {
                self.received_bytes += data.len();
                return Ok(Some(data));
            }
        }
    }
}

async fn read_frame<B>(body: &mut B) -> Result<Option<Frame<Bytes>>, ReceiveError>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: std::fmt::Display,
{
    let frame = body.frame().await.transpose();
    frame.map_err(|error| ReceiveError::ReadFailed(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::Full;
    use std::collections::VecDeque;
    use std::convert::Infallible;
    use std::pin::Pin;

    /// A body in chunks, which then either ends or stays pending.
    struct ChunkedBody {
        chunks: VecDeque<&'static str>,
        is_finite: bool,
    }

    fn chunked_body(chunks: Vec<&'static str>, is_finite: bool) -> ChunkedBody {
        ChunkedBody {
            chunks: chunks.into(),
            is_finite,
        }
    }

    impl Body for ChunkedBody {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _context: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            match self.chunks.pop_front() {
                Some(chunk) => Poll::Ready(Some(Ok(Frame::data(Bytes::from(chunk))))),
                None if self.is_finite => Poll::Ready(None),
                None => Poll::Pending,
            }
        }
    }

    fn limits(body_bytes_max: usize, memory_bytes_max: usize) -> ReceiveLimits {
        ReceiveLimits {
            body_bytes_max,
            peer_body_bytes_max: body_bytes_max,
            memory_bytes_max,
            read_timeout: Duration::from_millis(1),
        }
    }

    async fn receive_body(
        layer: &ReceiveLayer,
        body: impl Body<Data = Bytes, Error = Infallible> + Unpin + Send + 'static,
    ) -> Result<Bytes, ReceiveError> {
        let inner = tower::service_fn(|request: Request<Bytes>| async move {
            Ok::<_, Infallible>(request.into_body())
        });
        let request = Request::new(DrainingBody::new(body, layer.limits));
        let result = layer.layer(inner).call(request).await;
        result.map_err(|error| *error.downcast::<ReceiveError>().unwrap())
    }

    #[tokio::test]
    async fn bodies_are_reassembled_and_their_memory_is_released_on_drop() {
        let layer = ReceiveLayer::new(limits(5, UNIT_BYTES));
        let first = receive_body(&layer, chunked_body(vec!["abc"], true))
            .await
            .unwrap();
        assert_eq!(first, "abc");
        let rejected = receive_body(&layer, chunked_body(vec!["a"], true)).await;
        assert_eq!(rejected, Err(ReceiveError::MemoryLimit));
        drop(first);
        let second = receive_body(&layer, chunked_body(vec!["abc", "", "de"], true)).await;
        assert_eq!(second.unwrap(), "abcde");
        let empty = receive_body(&layer, Full::default()).await;
        assert_eq!(empty.unwrap(), "");
    }

    #[tokio::test]
    async fn oversized_and_slow_bodies_get_distinct_errors() {
        let layer = ReceiveLayer::new(limits(4, 1 << 20));
        let large = receive_body(&layer, chunked_body(vec!["abc", "de"], true)).await;
        assert_eq!(large, Err(ReceiveError::TooLarge));
        let declared = receive_body(&layer, Full::new(Bytes::from("abcde"))).await;
        assert_eq!(declared, Err(ReceiveError::TooLarge));
        let slow = receive_body(&layer, chunked_body(vec!["abc"], false)).await;
        assert_eq!(slow, Err(ReceiveError::Timeout));
    }
}
