//! A pool with a fixed number of connections that run queries.

use std::any::Any;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use arrow_array::{RecordBatch, RecordBatchReader};

use crate::error::ChdbError;
use crate::library;
use crate::worker::{QueryJob, run_worker};

/// Arrow data that a query can read once, as `ArrowStream('name')`.
pub type TableReader = Box<dyn RecordBatchReader + Send>;

/// The number of batches that may wait for their reader.
const MAX_BUFFERED_BATCHES: usize = 4;

/// A query.
pub struct Query {
    pub sql: String,
    /// Each table is consumed by its first scan.
    pub tables: Vec<(String, TableReader)>,
    /// If true, batches are returned while the query runs. This limits memory, and stops the query when its reader is
    /// dropped. Otherwise the whole result is computed first, which is faster for small ones.
    pub streamed: bool,
    /// Data that the engine may read during the query. It is released as soon as the engine finishes the query, even if
    /// the caller has not read all batches yet.
    pub keep_alive: Option<Arc<dyn Any + Send + Sync>>,
}

/// A pool of connections, each on its own thread. The threads start with the first query.
pub struct Pool {
    connection_count: usize,
    scratch_dir: String,
    workers: OnceLock<Result<WorkerThreads, ChdbError>>,
    load: Arc<PoolLoad>,
}

/// The threads, and the channel through which they receive queries.
struct WorkerThreads {
    jobs: SyncSender<QueryJob>,
    threads: Vec<JoinHandle<()>>,
}

/// The counters that track the load of a pool.
#[derive(Debug, Default)]
pub(crate) struct PoolLoad {
    pub waiting: AtomicUsize,
    pub busy: AtomicUsize,
}

/// A snapshot of the load of a pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PoolStatus {
    pub connections: usize,
    /// Connections that are running a query.
    pub busy: usize,
    /// Queries that are waiting for a connection.
    pub waiting: usize,
}

/// The batches of a result; dropping it stops the query.
pub struct ResultBatches {
    receiver: Receiver<Result<RecordBatch, ChdbError>>,
}

impl ResultBatches {
    /// Returns the next batch, or [`ChdbError::Timeout`] if it does not arrive in time. If the caller then drops
    /// `self`, the engine stops the query at its next batch.
    pub fn next_within(
        &mut self,
        timeout: Option<Duration>,
    ) -> Option<Result<RecordBatch, ChdbError>> {
        let Some(timeout) = timeout else {
            return self.next();
        };
        match self.receiver.recv_timeout(timeout) {
            Ok(batch) => Some(batch),
            Err(RecvTimeoutError::Timeout) => Some(Err(ChdbError::Timeout)),
            Err(RecvTimeoutError::Disconnected) => None,
        }
    }
}

impl Iterator for ResultBatches {
    type Item = Result<RecordBatch, ChdbError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.receiver.recv().ok()
    }
}

impl Pool {
    /// Creates a pool with the given number of connections. The engine writes temporary files below `scratch_dir`, a
    /// directory for this process alone, which is emptied first. Without such a directory, a killed engine would leave
    /// files in the system's temporary directory.
    ///
    /// # Errors
    /// When the directory cannot be created.
    pub fn new(connection_count: usize, scratch_dir: &Path) -> Result<Self, ChdbError> {
        Ok(Self {
            connection_count: connection_count.max(1),
            scratch_dir: prepare_scratch_dir(scratch_dir)?,
            workers: OnceLock::new(),
            load: Arc::default(),
        })
    }

    /// Starts the engine unless it is already running. Queries also start it. A failed start is not retried.
    ///
    /// # Errors
    /// When the engine cannot be loaded or does not start.
    pub fn start(&self) -> Result<(), ChdbError> {
        self.workers().map(|_| ())
    }

    fn workers(&self) -> Result<&WorkerThreads, ChdbError> {
        let result = self.workers.get_or_init(|| {
            let start = Instant::now();
            let workers =
                WorkerThreads::start(self.connection_count, &self.scratch_dir, &self.load);
            match &workers {
                Ok(_) => tracing::info!(elapsed = ?start.elapsed(), "embedded ClickHouse started"),
                Err(error) => tracing::warn!(%error, "embedded ClickHouse is unavailable"),
            }
            workers
        });
        result.as_ref().map_err(Clone::clone)
    }

    /// Starts a query, after waiting for a free connection.
    ///
    /// # Errors
    /// When the engine does not start or has stopped. Errors of the query itself are returned with the batches.
    pub fn query(&self, query: Query) -> Result<ResultBatches, ChdbError> {
        let workers = self.workers()?;
        let (batches, receiver) = sync_channel(MAX_BUFFERED_BATCHES);
        self.load.waiting.fetch_add(1, Ordering::Relaxed);
        let send_result = workers.jobs.send(QueryJob { query, batches });
        self.load.waiting.fetch_sub(1, Ordering::Relaxed);
        send_result.map_err(|_| ChdbError::Stopped)?;
        Ok(ResultBatches { receiver })
    }

    /// The current load.
    #[must_use]
    pub fn status(&self) -> PoolStatus {
        PoolStatus {
            connections: self.connection_count,
            busy: self.load.busy.load(Ordering::Relaxed),
            waiting: self.load.waiting.load(Ordering::Relaxed),
        }
    }
}

impl WorkerThreads {
    fn start(
        connection_count: usize,
        scratch_dir: &str,
        load: &Arc<PoolLoad>,
    ) -> Result<Self, ChdbError> {
        let functions = library::load()?;
        // SAFETY: this function may be called at any time. It disables the engine's signal handlers, since the process
        // has its own.
        unsafe { (functions.chdb_set_signal_handlers_enabled)(0) };
        let (jobs, queue) = sync_channel::<QueryJob>(0);
        let queue = Arc::new(Mutex::new(queue));
        let mut threads = Vec::with_capacity(connection_count);
        for index in 0..connection_count {
            let (ready_sender, ready_receiver) = sync_channel(1);
            let (queue, load, path) = (queue.clone(), load.clone(), scratch_dir.to_string());
            let thread = std::thread::Builder::new()
                .name(format!("chdb-{index}"))
                .spawn(move || run_worker(&path, &ready_sender, &queue, &load))
                .map_err(|error| ChdbError::Start(error.to_string()))?;
            ready_receiver.recv().unwrap_or_else(|_| {
                Err(ChdbError::Start("its worker thread exited".to_string()))
            })?;
            threads.push(thread);
        }
        Ok(Self { jobs, threads })
    }
}

/// Empties the directory and returns its absolute path, since the engine has its own working directory.
fn prepare_scratch_dir(scratch_dir: &Path) -> Result<String, ChdbError> {
    let to_start_error =
        |error: std::io::Error| ChdbError::Start(format!("{}: {error}", scratch_dir.display()));
    match std::fs::remove_dir_all(scratch_dir) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(to_start_error(error)),
        _ => {}
    }
    std::fs::create_dir_all(scratch_dir).map_err(to_start_error)?;
    let path = scratch_dir.canonicalize().map_err(to_start_error)?;
    let text = path.to_str().map(str::to_string);
    text.ok_or_else(|| ChdbError::Start(format!("{} is not UTF-8", path.display())))
}

impl Drop for Pool {
    fn drop(&mut self) {
        let Some(Ok(WorkerThreads { jobs, threads })) = self.workers.take() else {
            return;
        };
        drop(jobs);
        for thread in threads {
            // A worker that panicked has already reported it.
            let _join_result = thread.join();
        }
    }
}
