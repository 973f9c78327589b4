//! The listeners for protocols without responses: line protocol over UDP, Graphite and collectd.
//!
//! Every listener is the same pipeline, and differs only in its transport and its parser:
//!
//! ```text
//! socket ──▶ batcher (parses and queues) ──▶ writer ──▶ write service
//! ```
//!
//! The writer stores one batch at a time, so a later value for a point overwrites an earlier one. While the node cannot
//! take writes, the writer retries and the queue fills. TCP senders then wait. Datagrams cannot wait, so their points
//! are dropped and counted.

mod batcher;
mod datagrams;
mod lines;
mod rejections;
mod senders;
mod tcp;
mod writer;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use daemon::sockets::{bind_udp, listen};
use listener_formats::Parser;
use points::Precision;
use services::clients::ClientList;
use services::monitor::{ListenerProtocol, ListenerStatistics, Statistics};
use socket2::SockRef;
use tokio::net::{TcpListener, UdpSocket};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use batcher::Batcher;
use senders::Senders;
pub use tcp::TcpLimits;
use writer::BatchWriter;
pub use writer::{Destination, WriteBackend};

/// The settings of a listener.
#[derive(Debug, Clone)]
pub struct ListenerSettings {
    pub protocol: ListenerProtocol,
    /// IP address and port.
    pub address: String,
    /// `None` for UDP.
    pub tcp: Option<TcpLimits>,
    /// The size of the socket's receive buffer in bytes; 0 = the system's default.
    pub read_buffer_bytes: usize,
    pub destination: Destination,
    /// The unit in which the parser reads timestamps.
    pub precision: Precision,
    /// The number of points at which a batch is written.
    pub batch_points: usize,
    /// The longest time that a point waits for its batch to fill.
    pub batch_timeout: Duration,
    /// The number of batches that may wait for the writer.
    pub max_pending_batches: usize,
}

enum Socket {
    Udp(UdpSocket),
    Tcp(TcpListener, TcpLimits),
}

/// A listener that is bound but does not read yet.
pub struct Listener {
    socket: Socket,
    settings: ListenerSettings,
    parser: Box<dyn Parser>,
    statistics: Arc<ListenerStatistics>,
    clients: Arc<ClientList>,
}

impl Listener {
    /// Binds the socket, logs its address and registers its counters.
    ///
    /// # Errors
    /// When the address is not available, or the buffer size cannot be set.
    pub fn bind(
        settings: ListenerSettings,
        parser: Box<dyn Parser>,
        statistics: &Statistics,
    ) -> io::Result<Self> {
        let configured: SocketAddr = settings.address.parse().map_err(io::Error::other)?;
        let (socket, transport, address) = match settings.tcp {
            Some(limits) => {
                let socket = listen(configured)?;
                let address = configure(&SockRef::from(&socket), settings.read_buffer_bytes)?;
                (Socket::Tcp(socket, limits), "tcp", address)
            }
            None => {
                let socket = bind_udp(configured)?;
                let address = configure(&SockRef::from(&socket), settings.read_buffer_bytes)?;
                (Socket::Udp(socket), "udp", address)
            }
        };
        let subject = match settings.protocol {
            ListenerProtocol::LineProtocol => "",
            ListenerProtocol::Graphite => "Graphite ",
            ListenerProtocol::Collectd => "collectd ",
        };
        let database = &settings.destination.database;
        tracing::info!("{subject}listening on {transport}://{address} for database {database:?}");
        Ok(Self {
            statistics: statistics.add_listener(settings.protocol, transport, address),
            clients: statistics.clients.clone(),
            socket,
            settings,
            parser,
        })
    }

    /// Receives until `stop` is closed, then stores what has arrived.
    async fn run(self, backend: WriteBackend, stop: watch::Receiver<()>) {
        let (queue, batches) = mpsc::unbounded_channel();
        let engine = backend.engine.clone();
        let statistics = self.statistics;
        let senders = Arc::new(Senders::new(
            &self.settings,
            &statistics,
            self.clients,
            engine.clone(),
        ));
        let batcher = Batcher::new(
            &self.settings,
            self.parser,
            engine,
            queue,
            &statistics,
            senders.clone(),
        );
        let writer = BatchWriter::new(
            self.settings.destination,
            backend,
            statistics.clone(),
            senders.clone(),
        );

        // A separate task, so that one batch is parsed while another is written.
        let mut tasks = JoinSet::new();
        tasks.spawn(writer.run(batches));
        match self.socket {
            Socket::Udp(socket) => datagrams::receive(socket, batcher, &statistics, stop).await,
            Socket::Tcp(socket, limits) => {
                tcp::receive(socket, limits, batcher, &statistics, senders, stop).await;
            }
        }
        tasks.join_all().await;
    }
}

/// Sets the size of the receive buffer, and returns the socket's address.
fn configure(socket: &SockRef<'_>, read_buffer_bytes: usize) -> io::Result<SocketAddr> {
    if read_buffer_bytes > 0 {
        socket.set_recv_buffer_size(read_buffer_bytes)?;
        // Linux reports twice the size that it grants, and silently grants less than requested.
        let granted_bytes = socket.recv_buffer_size()? / 2;
        if granted_bytes < read_buffer_bytes {
            tracing::warn!(
                "read_buffer: the kernel grants {granted_bytes} of {read_buffer_bytes} bytes; raise the sysctl \
                 net.core.rmem_max"
            );
        }
    }
    let address = socket.local_addr()?.as_socket();
    address.ok_or_else(|| io::ErrorKind::AddrNotAvailable.into())
}

/// The listeners of a node while they receive.
pub struct RunningListeners {
    tasks: JoinSet<()>,
    statistics: Vec<Arc<ListenerStatistics>>,
    /// Dropped to stop the listeners.
    stop: watch::Sender<()>,
}

impl RunningListeners {
    #[must_use]
    pub fn start(listeners: Vec<Listener>, backend: &WriteBackend) -> Self {
        let mut running = Self {
            tasks: JoinSet::new(),
            statistics: Vec::new(),
            stop: watch::Sender::new(()),
        };
        for listener in listeners {
            running.statistics.push(listener.statistics.clone());
            let stop = running.stop.subscribe();
            running.tasks.spawn(listener.run(backend.clone(), stop));
        }
        running
    }

    /// Stores the points that have arrived. Those that are not stored by `deadline` are lost, and logged.
    pub async fn stop(mut self, deadline: Instant) {
        drop(self.stop);
        let finished = async { while self.tasks.join_next().await.is_some() {} };
        let is_late = tokio::time::timeout_at(deadline, finished).await.is_err();
        for listener in &self.statistics {
            let points = listener.pending_points();
            if points > 0 {
                let cause = if is_late {
                    "server.shutdown_grace_secs has passed"
                } else {
                    "the listener has failed"
                };
                tracing::warn!(%listener, points, "received points were not stored: {cause}");
            }
        }
    }
}
