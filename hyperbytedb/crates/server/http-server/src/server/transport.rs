//! The bytes of a connection as the HTTP library sees them.
//!
//! The library drops a running request as soon as its client's input ends or a response cannot be sent. That is how a
//! read is cancelled. Small devices, however, send writes and close the connection without waiting, and netcat shuts
//! its half and still expects the response. The transport therefore hides both events from the library for as long as
//! [`ConnectionActivity::on_departure`] says so. Such a request keeps its connection and passes through all layers, so
//! the usual limits apply to it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

use super::activity::{ConnectionActivity, Departure};
use super::request_head::HeadReader;

/// A transport that records its activity, and lets writes outlast their sender.
pub struct Transport<T> {
    stream: HeadReader<T>,
    activity: Arc<ConnectionActivity>,
    /// The state that `activity` was last told. It rarely changes, whereas every poll of a connection flushes.
    is_stalled: bool,
    /// Runs for [`Departure::CancelAt`].
    cancel_timer: Option<Pin<Box<Sleep>>>,
}

impl<T: AsyncRead> Transport<T> {
    pub fn new(stream: HeadReader<T>, activity: Arc<ConnectionActivity>) -> Self {
        Self {
            stream,
            activity,
            is_stalled: false,
            cancel_timer: None,
        }
    }

    /// Waits until the HTTP library may learn that the input has ended.
    fn poll_departure(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match self.activity.on_departure(context.waker()) {
            Departure::Close => Poll::Ready(()),
            Departure::Finish => Poll::Pending,
            Departure::CancelAt(deadline) => {
                let timer = Box::pin(tokio::time::sleep_until(deadline.into()));
                self.cancel_timer.insert(timer).as_mut().poll(context)
            }
        }
    }

    /// Records the result of sending. If the client is gone, `discarded` stands in for it, because more writes may have
    /// arrived behind the one that is being answered.
    fn record_write<R>(
        &mut self,
        polled: Poll<io::Result<R>>,
        discarded: impl FnOnce() -> R,
    ) -> Poll<io::Result<R>> {
        if self.is_stalled != polled.is_pending() {
            self.is_stalled = polled.is_pending();
            self.activity.set_stalled(self.is_stalled, Instant::now());
        }
        match ready!(polled) {
            Err(_gone) if self.activity.may_discard_output() => Poll::Ready(Ok(discarded())),
            result => Poll::Ready(result),
        }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Transport<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let filled_before = buffer.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        let has_bytes = buffer.filled().len() > filled_before;
        // The head reader drops stray line ends, so they do not start the header timeout.
        if has_bytes || self.stream.has_partial_head() {
            self.activity.record_received(Instant::now());
        }
        let result = ready!(polled);
        // A body that was cut short must fail at once.
        if !has_bytes && self.stream.is_between_requests() {
            ready!(self.poll_departure(context));
        }
        Poll::Ready(result)
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Transport<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.record_write(polled, || bytes.len())
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let stream = Pin::new(&mut self.stream);
        let polled = match buffers {
            // `send` goes straight to the socket, whereas `writev` passes through the kernel's file layer.
            [bytes] => stream.poll_write(context, bytes),
            _ => stream.poll_write_vectored(context, buffers),
        };
        self.record_write(polled, || buffers.iter().map(|bytes| bytes.len()).sum())
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_flush(context);
        self.record_write(polled, || ())
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
