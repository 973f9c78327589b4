//! Wraps the transport of a connection with the head reader.

use std::future::Future;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf, Take};
use tokio::time::Sleep;

use super::annotations::{AnnotationQueue, RequestAnnotation};
use super::framing::{FramingTracker, HeadLimits, StopReason};
use crate::layers::HeadError;

/// The size of each read while a head is incomplete.
const READ_BYTES: usize = 8 << 10;
/// The maximum size of a read into the HTTP library's buffer. That buffer is large enough for the largest head after
/// percent-encoding, but filling it in one read would evict the data from the CPU cache before the library consumes it.
/// That made large bodies 5 to 10 % slower.
const PASSTHROUGH_READ_BYTES: u64 = 64 << 10;
/// A placeholder for a refused head. Its response closes the connection.
const PLACEHOLDER_HEAD: &[u8] = b"GET / HTTP/1.1\r\nconnection: close\r\n\r\n";
/// How long a closing connection keeps reading from its client. If unread data remained, the operating system would
/// reset the connection and discard the response. `MAX_LINGER_BYTES` limits the number of bytes read.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_LINGER_BYTES: usize = 16 << 20;

/// Passes bytes through if the HTTP library can parse them, and replaces or refuses heads that it cannot.
pub struct HeadReader<T> {
    /// The underlying stream. Its read limit is reset before each read into the HTTP library's buffer.
    stream: Take<T>,
    framing: FramingTracker,
    annotations: Arc<AnnotationQueue>,
    header_timeout: Duration,
    /// Bytes that were read but not parsed: an incomplete head, or the bytes after a replaced one.
    unparsed: BytesMut,
    /// Bytes to return before anything else.
    pending_output: BytesMut,
    state: ReaderState,
    linger: LingerState,
}

/// The state of the reader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReaderState {
    Open,
    /// A head was refused.
    Rejected,
    /// A chunked body was invalid.
    InvalidBody,
}

#[derive(Default)]
struct LingerState {
    is_shut_down: bool,
    timer: Option<Pin<Box<Sleep>>>,
    bytes: usize,
}

impl<T: AsyncRead> HeadReader<T> {
    /// `header_timeout` appears in the error for a head that took too long.
    pub fn new(
        stream: T,
        limits: HeadLimits,
        header_timeout: Duration,
        annotations: Arc<AnnotationQueue>,
    ) -> Self {
        Self {
            stream: stream.take(PASSTHROUGH_READ_BYTES),
            framing: FramingTracker::new(limits),
            annotations,
            header_timeout,
            unparsed: BytesMut::new(),
            pending_output: BytesMut::new(),
            state: ReaderState::Open,
            linger: LingerState::default(),
        }
    }

    /// Returns true if every HTTP/1 request that was forwarded is complete.
    pub fn is_between_requests(&self) -> bool {
        self.framing.is_in_head()
    }

    /// Returns true if a head has begun but was not forwarded yet.
    pub fn has_partial_head(&self) -> bool {
        self.framing.is_in_head() && !self.unparsed.is_empty()
    }

    /// Acts on the reason why a scan stopped. `rest` holds the bytes that follow the forwarded ones.
    fn handle_stop(&mut self, rest: &[u8], stop: StopReason) {
        match stop {
            StopReason::Incomplete => self.unparsed.extend_from_slice(rest),
            StopReason::Replaced {
                length,
                replacement,
            } => {
                self.unparsed.extend_from_slice(&rest[length..]);
                self.pending_output.extend_from_slice(&replacement.head);
                if let Some(query) = replacement.query {
                    self.annotations
                        .add(self.framing.head_count(), RequestAnnotation::Query(query));
                }
            }
            StopReason::Skipped(length) => self.unparsed.extend_from_slice(&rest[length..]),
            StopReason::Rejected(error) => self.reject(error),
            StopReason::InvalidBody => self.state = ReaderState::InvalidBody,
        }
        self.annotations.set_in_head(self.has_partial_head());
    }

    fn reject(&mut self, error: HeadError) {
        self.framing.end();
        self.annotations.add(
            self.framing.head_count(),
            RequestAnnotation::Rejected(error),
        );
        self.pending_output.extend_from_slice(PLACEHOLDER_HEAD);
        self.unparsed.clear();
        self.state = ReaderState::Rejected;
    }

    /// Parses buffered bytes; returns false if more are needed.
    fn scan_buffered(&mut self) -> bool {
        let unparsed = std::mem::take(&mut self.unparsed);
        let scan = self.framing.scan(&unparsed);
        if scan.bytes == 0 && scan.stop == StopReason::Incomplete {
            // Nothing was consumed.
            self.unparsed = unparsed;
            return false;
        }
        let mut rest = unparsed;
        let passed = rest.split_to(scan.bytes);
        if self.pending_output.is_empty() {
            self.pending_output = passed;
        } else {
            self.pending_output.extend_from_slice(&passed);
        }
        self.handle_stop(&rest, scan.stop);
        true
    }

    /// Copies pending output into the library's buffer.
    fn copy_pending_output(&mut self, out: &mut ReadBuf<'_>) {
        let count = self.pending_output.len().min(out.remaining());
        out.put_slice(&self.pending_output[..count]);
        self.pending_output.advance(count);
    }
}

impl<T: AsyncRead + Unpin> HeadReader<T> {
    /// Reads directly into the library's buffer and removes the bytes that must not be forwarded.
    fn poll_read_through(
        &mut self,
        context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<bool>> {
        let filled_before = out.filled().len();
        self.stream.set_limit(PASSTHROUGH_READ_BYTES);
        ready!(Pin::new(&mut self.stream).poll_read(context, out))?;
        let received = &out.filled()[filled_before..];
        if received.is_empty() {
            return Poll::Ready(Ok(true));
        }
        let scan = self.framing.scan(received);
        if scan.bytes < received.len() || scan.stop != StopReason::Incomplete {
            self.handle_stop(&received[scan.bytes..], scan.stop);
            out.set_filled(filled_before + scan.bytes);
        }
        Poll::Ready(Ok(scan.bytes > 0))
    }

    /// Reads more of an incomplete head; returns false at the end of the stream.
    fn poll_read_more(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        let mut storage = [const { MaybeUninit::<u8>::uninit() }; READ_BYTES];
        let mut buffer = ReadBuf::uninit(&mut storage);
        ready!(Pin::new(self.stream.get_mut()).poll_read(context, &mut buffer))?;
        self.unparsed.extend_from_slice(buffer.filled());
        Poll::Ready(Ok(!buffer.filled().is_empty()))
    }

    /// Keeps reading from the client until it stops sending, or for a limited time.
    fn poll_linger(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let linger = &mut self.linger;
        let timer = linger
            .timer
            .get_or_insert_with(|| Box::pin(tokio::time::sleep(LINGER_TIMEOUT)));
        let mut storage = [const { MaybeUninit::<u8>::uninit() }; READ_BYTES];
        while timer.as_mut().poll(context).is_pending() && linger.bytes < MAX_LINGER_BYTES {
            let mut buffer = ReadBuf::uninit(&mut storage);
            match ready!(Pin::new(self.stream.get_mut()).poll_read(context, &mut buffer)) {
                Ok(()) if buffer.filled().is_empty() => break,
                Ok(()) => linger.bytes += buffer.filled().len(),
                // The client is gone.
                Err(_error) => break,
            }
        }
        Poll::Ready(())
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for HeadReader<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        loop {
            if !this.pending_output.is_empty() {
                this.copy_pending_output(out);
                return Poll::Ready(Ok(()));
            }
            match this.state {
                ReaderState::Open => {}
                // Stay pending until the error response closes the connection. Signalling end of stream would make the
                // HTTP library think that the client had disconnected.
                ReaderState::Rejected => return Poll::Pending,
                ReaderState::InvalidBody => {
                    let message = "invalid chunked encoding in the request body";
                    return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, message)));
                }
            }
            if this.unparsed.is_empty() {
                if ready!(this.poll_read_through(context, out))? {
                    return Poll::Ready(Ok(()));
                }
                continue;
            }
            if this.scan_buffered() {
                continue;
            }
            if this.annotations.is_expired() && this.framing.is_in_head() {
                this.reject(HeadError::Timeout(this.header_timeout));
                continue;
            }
            if !ready!(this.poll_read_more(context))? {
                // The client disconnected in the middle of a head.
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncWrite for HeadReader<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(self.stream.get_mut()).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(self.stream.get_mut()).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.get_ref().is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self.stream.get_mut()).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.linger.is_shut_down {
            ready!(Pin::new(this.stream.get_mut()).poll_shutdown(context))?;
            this.linger.is_shut_down = true;
        }
        if this.state != ReaderState::Open || this.framing.is_in_body() || this.framing.is_closing()
        {
            ready!(this.poll_linger(context));
        }
        Poll::Ready(Ok(()))
    }
}
