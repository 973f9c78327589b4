//! Receives datagrams, combines them into batches and passes these to the write service.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use auth::Identity;
use points::line_protocol::Precision;
use points::{Batch, DecodeOptions, decode};
use replication::SchemaChanger;
use socket2::SockRef;
use storage::{Engine, OldNamePolicy, SchemaChange};
use tokio::net::UdpSocket;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::batch::BatchBuilder;
use crate::monitor::Statistics;
use crate::write::{WriteDestination, WriteError, WriteService};

/// The largest possible UDP datagram.
const MAX_DATAGRAM_BYTES: usize = 64 << 10;
/// A batch is written once its datagrams reach this many bytes, even if it has few points.
const MAX_BATCH_BYTES: usize = 4 << 20;

/// The settings of a UDP listener.
#[derive(Debug, Clone)]
pub struct UdpSettings {
    /// Address and port.
    pub address: String,
    /// The database for the points, created if it does not exist.
    pub database: String,
    /// `None` for the default policy.
    pub policy: Option<String>,
    pub precision: Precision,
    /// The number of points in a batch.
    pub batch_points: usize,
    /// The number of batches that may wait for the storage engine. Further points are dropped.
    pub max_pending_batches: usize,
    /// The longest time that a point waits for its batch to fill.
    pub batch_timeout: Duration,
    /// The size of the socket's receive buffer in bytes; 0 = the system's default.
    pub read_buffer_bytes: usize,
    /// Accept unsigned integers such as `42u`.
    pub accepts_unsigned: bool,
}

/// A bound socket.
pub struct UdpListener {
    socket: UdpSocket,
    settings: UdpSettings,
    statistics: Arc<Statistics>,
}

impl UdpListener {
    /// Binds the socket and logs its address.
    ///
    /// # Errors
    /// When the address is not available, or the buffer size cannot be set.
    pub async fn bind(settings: UdpSettings, statistics: Arc<Statistics>) -> io::Result<Self> {
        let socket = UdpSocket::bind(&settings.address).await?;
        if settings.read_buffer_bytes > 0 {
            SockRef::from(&socket).set_recv_buffer_size(settings.read_buffer_bytes)?;
        }
        let address = socket.local_addr()?;
        statistics.udp.set_address(address);
        tracing::info!(
            "listening on udp://{address} for database {:?}",
            settings.database
        );
        Ok(Self {
            socket,
            settings,
            statistics,
        })
    }

    /// Receives datagrams until `stop` completes, then stores the remaining points.
    pub async fn run(
        self,
        engine: Arc<Engine>,
        changes: SchemaChanger,
        write: WriteService,
        mut stop: oneshot::Receiver<()>,
    ) {
        let (batches, pending) = mpsc::channel(self.settings.max_pending_batches.max(1));
        let writer = BatchWriter {
            database: self.settings.database.clone(),
            policy: self.settings.policy.clone(),
            engine: engine.clone(),
            changes,
            write,
            statistics: self.statistics.clone(),
            database_exists: false,
        };
        let writer = tokio::spawn(writer.run(pending));
        let mut receiver = DatagramReceiver {
            listener: self,
            engine,
            builder: BatchBuilder::default(),
            batch_bytes: 0,
            batches,
        };
        let mut datagram = vec![0; MAX_DATAGRAM_BYTES];
        let mut deadline = None;
        loop {
            tokio::select! {
                _stopped = &mut stop => break,
                () = sleep_until_deadline(deadline) => receiver.flush(),
                received = receiver.listener.socket.recv(&mut datagram) => match received {
                    Ok(length) => receiver.add_datagram(&datagram[..length]),
                    Err(error) => receiver.handle_error(&error).await,
                },
            }
            deadline = match receiver.builder.points() {
                0 => None,
                _ => deadline
                    .or_else(|| Some(Instant::now() + receiver.listener.settings.batch_timeout)),
            };
        }
        // Drain the socket's buffer, since those datagrams were sent before the stop.
        while let Ok(length) = receiver.listener.socket.try_recv(&mut datagram) {
            receiver.add_datagram(&datagram[..length]);
        }
        receiver.finish().await;
        if let Err(error) = writer.await {
            tracing::warn!(%error, "UDP: writer stopped unexpectedly");
        }
    }
}

/// Sleeps until `deadline`, or forever without one.
async fn sleep_until_deadline(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Combines datagrams into batches.
struct DatagramReceiver {
    listener: UdpListener,
    engine: Arc<Engine>,
    builder: BatchBuilder,
    /// The size of the datagrams in the current batch.
    batch_bytes: usize,
    batches: mpsc::Sender<Batch>,
}

impl DatagramReceiver {
    /// Decodes a datagram. Lines that cannot be parsed are counted and skipped.
    fn add_datagram(&mut self, datagram: &[u8]) {
        let settings = &self.listener.settings;
        let counters = &self.listener.statistics.udp;
        counters.bytes_received.add(datagram.len() as u64);
        let decoded = decode(
            datagram,
            &DecodeOptions {
                precision: settings.precision,
                default_time_ns: self.engine.now_ns(),
                max_points: usize::MAX,
                allow_unsigned: settings.accepts_unsigned,
            },
        );
        counters.points_received.add(decoded.points as u64);
        counters.points_dropped.add(decoded.dropped.points as u64);
        if let Some(text) = decoded.error_text() {
            counters.parse_failed.add(decoded.failed_lines as u64);
            tracing::debug!(error = text, "UDP: invalid lines skipped");
        }
        self.builder.add(decoded.batch);
        self.batch_bytes += datagram.len();
        let is_full = self.builder.points() >= self.listener.settings.batch_points;
        if is_full || self.batch_bytes >= MAX_BATCH_BYTES {
            self.flush();
        }
    }

    /// Passes the batch to the writer. If too many batches are already waiting, drops it instead, because reading from
    /// the socket must never wait for the disk.
    fn flush(&mut self) {
        self.batch_bytes = 0;
        let batch = self.builder.take();
        if batch.rows() == 0 {
            return;
        }
        let waiting = &self.listener.statistics.udp.batches_waiting;
        waiting.add(1);
        if let Err(error) = self.batches.try_send(batch) {
            waiting.decrement();
            self.record_dropped(error.into_inner().rows());
        }
    }

    fn record_dropped(&self, points: usize) {
        let counters = &self.listener.statistics.udp;
        counters.points_dropped.add(points as u64);
        counters.batches_failed.add(1);
        tracing::warn!(points, "UDP: points dropped, the storage engine is behind");
    }

    async fn handle_error(&self, error: &io::Error) {
        self.listener.statistics.udp.read_failed.add(1);
        tracing::warn!(%error, "UDP: receive failed");
        // Avoids a busy loop if the error persists.
        tokio::time::sleep(Duration::from_millis(50)).await;
    }

    /// Queues the last batch, waiting if the queue is full.
    async fn finish(mut self) {
        let batch = self.builder.take();
        if batch.rows() == 0 {
            return;
        }
        let waiting = &self.listener.statistics.udp.batches_waiting;
        waiting.add(1);
        if let Err(error) = self.batches.send(batch).await {
            waiting.decrement();
            self.record_dropped(error.0.rows());
        }
    }
}

/// Stores batches one after another.
struct BatchWriter {
    database: String,
    policy: Option<String>,
    engine: Arc<Engine>,
    /// Creates the database.
    changes: SchemaChanger,
    write: WriteService,
    statistics: Arc<Statistics>,
    /// The database is assumed to exist.
    database_exists: bool,
}

impl BatchWriter {
    async fn run(mut self, mut batches: mpsc::Receiver<Batch>) {
        while let Some(batch) = batches.recv().await {
            self.statistics.udp.batches_waiting.decrement();
            let points = batch.rows() as u64;
            let result = match self.ensure_database().await {
                Ok(()) => {
                    let (database, policy) = (self.database.clone(), self.policy.clone());
                    let destination =
                        WriteDestination::new(database, policy, OldNamePolicy::Forward);
                    self.write.store(Identity::Server, destination, batch).await
                }
                Err(error) => Err(error),
            };
            let counters = &self.statistics.udp;
            match result {
                Ok(()) => {
                    counters.batches_written.add(1);
                    counters.points_written.add(points);
                }
                Err(WriteError::Partial {
                    reason, dropped, ..
                }) => {
                    counters.batches_written.add(1);
                    counters
                        .points_written
                        .add(points.saturating_sub(dropped as u64));
                    counters.points_dropped.add(dropped as u64);
                    tracing::warn!(reason, dropped, "UDP: points dropped");
                }
                Err(error) => {
                    // The database may have been dropped.
                    self.database_exists = false;
                    counters.batches_failed.add(1);
                    counters.points_dropped.add(points);
                    tracing::warn!(%error, points, "UDP: batch not stored");
                }
            }
        }
    }

    /// Creates the database before the first batch.
    async fn ensure_database(&mut self) -> Result<(), WriteError> {
        if !self.database_exists {
            let (changes, name) = (self.changes.clone(), self.database.clone());
            if self.engine.write_target(&name).is_err() {
                let create = SchemaChange::CreateDatabase { name, policy: None };
                let task = tokio::task::spawn_blocking(move || changes.apply(&create));
                task.await.map_err(|_| WriteError::Interrupted)??;
            }
            self.database_exists = true;
        }
        Ok(())
    }
}
