//! Receives datagrams.

use std::io;

use daemon::throttle::{SOCKET_ERROR_PAUSE, WarningThrottle};
use services::monitor::ListenerStatistics;
use socket2::SockRef;
use tokio::net::UdpSocket;
use tokio::sync::watch;

use crate::batcher::Batcher;

/// The largest possible UDP datagram.
const MAX_DATAGRAM_BYTES: usize = 64 << 10;
/// A lower bound of what the kernel charges to a socket's buffer for each datagram, besides its content.
const DATAGRAM_OVERHEAD_BYTES: usize = 256;

/// Passes datagrams to the batcher until `stop` is closed. Reading never waits for storage: the kernel would drop
/// datagrams instead, and nobody would count them.
pub async fn receive(
    socket: UdpSocket,
    mut batcher: Batcher,
    listener: &ListenerStatistics,
    mut stop: watch::Receiver<()>,
) {
    let mut datagram = vec![0; MAX_DATAGRAM_BYTES];
    let mut warnings = WarningThrottle::default();
    loop {
        tokio::select! {
            biased;
            _closed = stop.changed() => break,
            () = batcher.write_when_due() => {}
            received = socket.recv_from(&mut datagram) => match received {
                Ok((length, sender)) => {
                    listener.bytes_received.add(length as u64);
                    batcher.add(&datagram[..length], sender.ip());
                }
                Err(error) => {
                    listener.read_failed.add(1);
                    if warnings.is_due() {
                        tracing::warn!(%listener, %error, "cannot receive a datagram");
                    }
                    tokio::time::sleep(SOCKET_ERROR_PAUSE).await;
                }
            },
        }
    }
    if let Err(error) = drain(socket, &mut datagram, &mut batcher).await
        && error.kind() != io::ErrorKind::WouldBlock
    {
        tracing::warn!(%listener, %error, "cannot receive the last datagrams");
    }
    batcher.finish().await;
}

/// Reads the datagrams that arrived before the stop. It reads no more than the socket's buffer holds, so that a sender
/// cannot delay the shutdown.
async fn drain(socket: UdpSocket, datagram: &mut [u8], batcher: &mut Batcher) -> io::Result<()> {
    // Tokio may not have noticed yet that the socket is readable.
    let socket = socket.into_std()?;
    let mut remaining_bytes = SockRef::from(&socket).recv_buffer_size()?;
    while remaining_bytes > 0 {
        let (length, sender) = socket.recv_from(datagram)?;
        remaining_bytes = remaining_bytes.saturating_sub(length + DATAGRAM_OVERHEAD_BYTES);
        while !batcher.has_room() {
            batcher.write_when_due().await;
        }
        batcher.add(&datagram[..length], sender.ip());
    }
    Ok(())
}
