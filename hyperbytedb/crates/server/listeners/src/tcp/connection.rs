//! Reads the lines of one TCP connection.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use services::monitor::ListenerStatistics;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::losses::{LossLog, StreamLoss};
use crate::lines::LineSplitter;

const READ_BYTES: usize = 64 << 10;
/// A connection that is told to close first reads what is on its way, up to more than the kernel's buffers hold.
const MAX_DRAIN_BYTES: usize = 16 << 20;
/// The total time that it waits for this data. Waiting for storage does not count.
const MAX_DRAIN_WAIT: Duration = Duration::from_millis(200);
/// The start of the only request with a body that a web page can send to any port without asking first.
const HTTP_POST: &[u8] = b"POST /";

/// Closes the connection when dropped.
pub struct ConnectionHandle(watch::Receiver<Instant>);

impl ConnectionHandle {
    pub fn last_read(&self) -> Instant {
        *self.0.borrow()
    }
}

pub struct ReceivedLines {
    pub text: Vec<u8>,
    pub sender: IpAddr,
}

pub struct Connection {
    stream: TcpStream,
    sender: IpAddr,
    splitter: LineSplitter,
    lines: mpsc::Sender<ReceivedLines>,
    last_read: watch::Sender<Instant>,
    bytes_read: usize,
    statistics: Arc<ListenerStatistics>,
    losses: Arc<LossLog>,
}

impl Connection {
    pub fn new(
        stream: TcpStream,
        sender: IpAddr,
        max_line_bytes: usize,
        lines: mpsc::Sender<ReceivedLines>,
        statistics: Arc<ListenerStatistics>,
        losses: Arc<LossLog>,
    ) -> (Self, ConnectionHandle) {
        let (last_read, handle) = watch::channel(Instant::now());
        let connection = Self {
            stream,
            sender,
            splitter: LineSplitter::new(max_line_bytes),
            lines,
            last_read,
            bytes_read: 0,
            statistics,
            losses,
        };
        (connection, ConnectionHandle(handle))
    }

    pub async fn run(mut self) {
        let statistics = self.statistics.clone();
        statistics.connections_accepted.add(1);
        statistics.connections_open.add(1);
        let has_ended = self.read_to_end().await.unwrap_or_else(|error| {
            statistics.read_failed.add(1);
            tracing::debug!(listener = %statistics, %error, "connection failed");
            false
        });
        let last_line = ReceivedLines {
            text: self.splitter.finish(),
            sender: self.sender,
        };
        // Unless the sender ended the stream, the last line may be cut off in the middle of a number.
        if !last_line.text.is_empty() && (!has_ended || self.lines.send(last_line).await.is_err()) {
            statistics.parse_failed.add(1);
            self.losses.record(self.sender, StreamLoss::LineCutOff, 1);
        }
        statistics.connections_open.decrement();
    }

    /// Returns true if the sender ended the stream, and false if the listener did.
    async fn read_to_end(&mut self) -> io::Result<bool> {
        loop {
            tokio::select! {
                () = self.last_read.closed() => return self.drain().await,
                readable = self.stream.readable() => readable?,
            }
            if self.read().await? {
                return Ok(true);
            }
        }
    }

    async fn drain(&mut self) -> io::Result<bool> {
        let max_bytes = self.bytes_read.saturating_add(MAX_DRAIN_BYTES);
        let mut remaining_wait = MAX_DRAIN_WAIT;
        while self.bytes_read < max_bytes && !remaining_wait.is_zero() {
            let started = Instant::now();
            match tokio::time::timeout(remaining_wait, self.stream.readable()).await {
                Ok(readable) => readable?,
                Err(_elapsed) => break,
            }
            remaining_wait = remaining_wait.saturating_sub(started.elapsed());
            if self.read().await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads once, and returns true at the end of the stream. The buffer exists only while the batcher has room, so a
    /// connection that is idle or waiting takes no memory beyond its partial line.
    async fn read(&mut self) -> io::Result<bool> {
        let permit = self.lines.reserve().await.map_err(io::Error::other)?;
        let mut input = Vec::with_capacity(READ_BYTES);
        match self.stream.try_read_buf(&mut input) {
            Ok(0) => return Ok(true),
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
            Err(error) => return Err(error),
        }
        if self.bytes_read == 0 && input.starts_with(HTTP_POST) {
            self.losses.record(self.sender, StreamLoss::HttpRequest, 1);
            return Err(io::Error::other("the sender speaks HTTP"));
        }
        self.bytes_read = self.bytes_read.saturating_add(input.len());
        self.last_read.send_replace(Instant::now());
        self.statistics.bytes_received.add(input.len() as u64);
        let lines = self.splitter.push(&input);
        self.statistics.parse_failed.add(lines.too_long as u64);
        self.losses
            .record(self.sender, StreamLoss::LineTooLong, lines.too_long);
        if !lines.text.is_empty() {
            permit.send(ReceivedLines {
                text: lines.text,
                sender: self.sender,
            });
        }
        Ok(false)
    }
}
