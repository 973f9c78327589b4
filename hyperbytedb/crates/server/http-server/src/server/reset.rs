//! Resets the connection if a response in HTTP/1.0 breaks off.
//!
//! That version, which nginx speaks by default, has no chunks. A response of unknown length ends when its connection is
//! closed, so a client would take a part for the whole. While such a response is sent, the socket therefore has a linger
//! time of zero, which turns any close into a reset, even that of a killed process. Only the library's orderly shutdown
//! takes that back. A Unix socket cannot be reset.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::{set_socket_linger, set_socket_send_buffer_size};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::server::TlsStream;

/// How long a client may take to fetch the last bytes of a broken response, which usually give the reason.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
const DRAIN_INTERVAL: Duration = Duration::from_millis(50);

/// Any kind of stream. It is boxed so that the large connection-serving code is compiled only once.
pub trait DuplexStream: AsyncRead + AsyncWrite + Unpin + Send {
    fn tcp_socket(&self) -> Option<&TcpStream>;
}

impl DuplexStream for TcpStream {
    fn tcp_socket(&self) -> Option<&TcpStream> {
        Some(self)
    }
}

impl DuplexStream for TlsStream<TcpStream> {
    fn tcp_socket(&self) -> Option<&TcpStream> {
        Some(self.get_ref().0)
    }
}

impl DuplexStream for UnixStream {
    fn tcp_socket(&self) -> Option<&TcpStream> {
        None
    }
}

/// The last response of a connection, if only the close tells its end.
#[derive(Debug, Default)]
pub struct UndelimitedResponse {
    has_begun: AtomicBool,
    /// Keeps the connection open after the library has given up the response.
    broken_socket: Mutex<Option<OwnedFd>>,
}

impl UndelimitedResponse {
    /// Call it before the response is written.
    pub fn begin(&self) {
        self.has_begun.store(true, Ordering::Relaxed);
    }

    /// Resets the connection if the response has broken off. A reset discards what the kernel has not sent yet, so this
    /// waits for the client first.
    pub async fn reset_if_broken(&self) {
        let Some(socket) = self.broken_socket.lock().take() else {
            return;
        };
        // With the smallest buffer, the socket is writable only when next to nothing is left in it.
        if set_socket_send_buffer_size(&socket, 1).is_err() {
            return;
        }

        let deadline = Instant::now() + DRAIN_TIMEOUT;
        loop {
            let is_drained = is_writable_or_closed(&socket);
            tokio::time::sleep(DRAIN_INTERVAL).await;
            if is_drained || Instant::now() >= deadline {
                return;
            }
        }
    }
}

fn is_writable_or_closed(socket: &OwnedFd) -> bool {
    let no_wait = Timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    poll(&mut [PollFd::new(socket, PollFlags::OUT)], Some(&no_wait)) != Ok(0)
}

/// A stream whose close is a reset from the beginning of an [`UndelimitedResponse`] until its shutdown.
pub struct ResettingStream {
    stream: Box<dyn DuplexStream>,
    response: Arc<UndelimitedResponse>,
    resets_on_close: bool,
}

impl ResettingStream {
    pub fn new(stream: Box<dyn DuplexStream>, response: Arc<UndelimitedResponse>) -> Self {
        Self {
            stream,
            response,
            resets_on_close: false,
        }
    }

    fn set_reset_on_close(&mut self, resets: bool) -> io::Result<()> {
        if resets != self.resets_on_close
            && let Some(socket) = self.stream.tcp_socket()
        {
            set_socket_linger(socket, resets.then_some(Duration::ZERO))?;
            self.resets_on_close = resets;
        }
        Ok(())
    }

    fn prepare_write(&mut self) -> io::Result<()> {
        self.set_reset_on_close(self.response.has_begun.load(Ordering::Relaxed))
    }
}

impl Drop for ResettingStream {
    fn drop(&mut self) {
        if self.resets_on_close
            && let Some(socket) = self.stream.tcp_socket()
        {
            // If no descriptor is left, the connection is reset at once.
            *self.response.broken_socket.lock() = socket.as_fd().try_clone_to_owned().ok();
        }
    }
}

impl AsyncRead for ResettingStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for ResettingStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.prepare_write()?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.prepare_write()?;
        Pin::new(&mut self.stream).poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.set_reset_on_close(false)?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
