//! Accepts TCP connections and passes their lines to one batcher.
//!
//! Senders keep their connections open for months, and some vanish without closing them. So there is no idle timeout,
//! and at the limit a new connection replaces the one that has been silent the longest.

mod connection;
mod losses;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use daemon::throttle::{SOCKET_ERROR_PAUSE, WarningThrottle};
use services::monitor::ListenerStatistics;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{self, JoinError, JoinSet};

use self::connection::{Connection, ConnectionHandle, ReceivedLines};
use self::losses::LossLog;
use crate::batcher::Batcher;
use crate::senders::Senders;

/// The number of reads that may wait for the batcher, over all connections.
const MAX_PENDING_READS: usize = 4;

/// The limits of a TCP listener.
#[derive(Debug, Clone, Copy)]
pub struct TcpLimits {
    pub max_connections: usize,
    pub max_line_bytes: usize,
}

/// Passes lines to the batcher until `stop` is closed and all connections have been drained.
pub async fn receive(
    socket: TcpListener,
    limits: TcpLimits,
    mut batcher: Batcher,
    statistics: &Arc<ListenerStatistics>,
    senders: Arc<Senders>,
    stop: watch::Receiver<()>,
) {
    let (lines, mut received) = mpsc::channel::<ReceivedLines>(MAX_PENDING_READS);
    let connections = ConnectionSet {
        limits,
        lines,
        statistics: statistics.clone(),
        tasks: JoinSet::new(),
        handles: HashMap::new(),
        losses: Arc::new(LossLog::new(
            statistics.clone(),
            senders,
            limits.max_line_bytes,
        )),
        accept_warnings: WarningThrottle::default(),
        eviction_warnings: WarningThrottle::default(),
    };
    let parse = async {
        loop {
            tokio::select! {
                biased;
                () = batcher.write_when_due() => {}
                lines = received.recv(), if batcher.has_room() => match lines {
                    Some(lines) => batcher.add(&lines.text, lines.sender),
                    None => break,
                },
            }
        }
        batcher.finish().await;
    };
    tokio::join!(connections.accept(socket, stop), parse);
}

struct ConnectionSet {
    limits: TcpLimits,
    lines: mpsc::Sender<ReceivedLines>,
    statistics: Arc<ListenerStatistics>,
    tasks: JoinSet<()>,
    /// The connections that have not been told to close.
    handles: HashMap<task::Id, ConnectionHandle>,
    losses: Arc<LossLog>,
    accept_warnings: WarningThrottle,
    eviction_warnings: WarningThrottle,
}

impl ConnectionSet {
    async fn accept(mut self, socket: TcpListener, mut stop: watch::Receiver<()>) {
        loop {
            tokio::select! {
                biased;
                _closed = stop.changed() => break,
                Some(ended) = self.tasks.join_next_with_id() => self.remove(ended),
                accepted = socket.accept() => match accepted {
                    Ok((stream, sender)) => self.add(stream, sender.ip()).await,
                    Err(error) => {
                        self.statistics.read_failed.add(1);
                        if self.accept_warnings.is_due() {
                            tracing::warn!(listener = %self.statistics, %error, "cannot accept a connection");
                        }
                        tokio::time::sleep(SOCKET_ERROR_PAUSE).await;
                    }
                },
            }
        }
        self.handles.clear();
        self.accept_waiting(socket).await;
        self.tasks.join_all().await;
    }

    /// Drains the connections that the kernel accepted before the stop, since their senders have already written.
    async fn accept_waiting(&mut self, socket: TcpListener) {
        // Tokio may not have noticed them yet.
        let Ok(socket) = socket.into_std() else {
            return;
        };
        let waiting = std::iter::from_fn(|| socket.accept().ok());
        let waiting: Vec<_> = waiting.take(self.limits.max_connections).collect();
        drop(socket);
        for (stream, sender) in waiting {
            match stream
                .set_nonblocking(true)
                .and_then(|()| TcpStream::from_std(stream))
            {
                Ok(stream) => self.add(stream, sender.ip()).await,
                Err(_) => self.statistics.read_failed.add(1),
            }
            self.handles.clear();
        }
    }

    async fn add(&mut self, stream: TcpStream, sender: IpAddr) {
        if self.tasks.len() >= self.limits.max_connections {
            self.close_longest_silent();
            if let Some(ended) = self.tasks.join_next_with_id().await {
                self.remove(ended);
            }
        }
        let statistics = self.statistics.clone();
        let lines = self.lines.clone();
        let losses = self.losses.clone();
        let (connection, handle) = Connection::new(
            stream,
            sender,
            self.limits.max_line_bytes,
            lines,
            statistics,
            losses,
        );
        let task = self.tasks.spawn(connection.run());
        self.handles.insert(task.id(), handle);
    }

    fn close_longest_silent(&mut self) {
        let handles = self.handles.iter();
        let Some((&id, _)) = handles.min_by_key(|(_, handle)| handle.last_read()) else {
            return;
        };
        self.handles.remove(&id);
        self.statistics.connections_evicted.add(1);
        if self.eviction_warnings.is_due() {
            tracing::warn!(
                listener = %self.statistics,
                "too many connections; closing the one that has been silent the longest (graphite.max_connections)"
            );
        }
    }

    fn remove(&mut self, ended: Result<(task::Id, ()), JoinError>) {
        let id = ended.map_or_else(|error| error.id(), |(id, ())| id);
        self.handles.remove(&id);
    }
}
