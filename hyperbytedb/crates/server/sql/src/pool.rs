//! The engine processes of a node.
//!
//! A process belongs to one user, because chDB shows every connection the statements of the others. It runs one
//! statement at a time, so that killing it cancels exactly that statement. It ends when it has been idle for too long,
//! when its user's privileges change, or when another user needs its place.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use auth::{FairSlots, Identity, Slot};
use metrics::gauge;
use parking_lot::Mutex;
use storage::Engine;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::catalog::EngineCatalog;
use crate::error::SqlError;
use crate::metrics::STATEMENTS_WAITING;
use crate::process::{EngineLimits, EngineProcess, remove_directory};

/// A waiting statement counts towards `server.max_concurrent_requests`. This limit leaves at least half of the default
/// to InfluxQL, however slow the engines are.
const WAITING_MAX: usize = 128;

#[derive(Debug, Clone)]
pub struct PoolSettings {
    /// Holds a subdirectory for each process. Nothing else may use it.
    pub directory: PathBuf,
    pub processes_max: usize,
    pub idle_timeout: Duration,
    pub limits: EngineLimits,
}

/// A process together with its user and the tables that it knows.
pub(crate) struct EngineSession {
    pub process: EngineProcess,
    pub catalog: EngineCatalog,
    user: Identity,
    last_used: Instant,
}

impl EngineSession {
    fn is_usable(&self) -> bool {
        !self.process.has_exited() && !self.process.is_stopped()
    }
}

pub struct EnginePool {
    settings: PoolSettings,
    slots: FairSlots,
    queue: Semaphore,
    /// The least recently used session comes first.
    idle: Mutex<Vec<EngineSession>>,
    /// Held while sessions that were taken from `idle` end. They have no slot, so nothing else counts their processes.
    ending: Mutex<()>,
    next_directory: AtomicU64,
}

/// The right to run one statement.
pub struct EngineSlot {
    pool: Arc<EnginePool>,
    _slot: Slot,
}

/// Counts a waiting statement.
struct QueueEntry<'a> {
    _permit: SemaphorePermit<'a>,
}

impl Drop for QueueEntry<'_> {
    fn drop(&mut self) {
        gauge!(STATEMENTS_WAITING).decrement(1);
    }
}

impl EnginePool {
    /// Removes the files that engines of an earlier run left behind. Starts no process.
    #[must_use]
    pub fn new(settings: PoolSettings) -> Self {
        remove_directory(&settings.directory);
        Self {
            slots: FairSlots::new(settings.processes_max),
            queue: Semaphore::new(WAITING_MAX),
            idle: Mutex::default(),
            ending: Mutex::default(),
            next_directory: AtomicU64::new(1),
            settings,
        }
    }

    /// Waits until fewer than `processes_max` statements are running, and `user` is within their share.
    ///
    /// # Errors
    /// When too many statements are waiting.
    pub async fn reserve(self: &Arc<Self>, user: &Identity) -> Result<EngineSlot, SqlError> {
        let share = self.slots.share(user);
        // A free engine is taken without queueing, because another user may have filled the queue.
        let slot = match share.try_acquire() {
            Some(slot) => slot,
            None => {
                let permit = self.queue.try_acquire();
                let permit = permit.map_err(|_| SqlError::Busy(WAITING_MAX))?;
                gauge!(STATEMENTS_WAITING).increment(1);
                let _entry = QueueEntry { _permit: permit };
                share.acquire().await
            }
        };
        Ok(EngineSlot {
            pool: self.clone(),
            _slot: slot,
        })
    }

    #[must_use]
    pub fn has_idle_processes(&self) -> bool {
        !self.idle.lock().is_empty()
    }

    /// Ends the idle processes that have timed out or died, or whose user's privileges have changed. May block.
    pub fn end_stale_processes(&self, storage: &Engine) {
        let is_stale = |session: &mut EngineSession| {
            session.last_used.elapsed() >= self.settings.idle_timeout
                || !session.is_usable()
                || storage.with_schema(|schema| session.user.refreshed(schema)) != session.user
        };
        let _ending = self.ending.lock();
        let stale: Vec<EngineSession> = self.idle.lock().extract_if(.., is_stale).collect();
        drop(stale);
    }

    fn take_idle(&self, user: &Identity) -> Option<EngineSession> {
        let mut idle = self.idle.lock();
        let index = idle.iter().rposition(|session| session.user == *user)?;
        Some(idle.remove(index))
    }

    /// Ends idle processes until every taken slot can have one. May block.
    fn make_room(&self) {
        let _ending = self.ending.lock();
        let evicted: Vec<EngineSession> = {
            let mut idle = self.idle.lock();
            let excess = idle.len().saturating_sub(self.slots.available());
            idle.drain(..excess).collect()
        };
        drop(evicted);
    }
}

impl EngineSlot {
    /// The number of threads that a statement may use.
    pub(crate) fn threads(&self) -> usize {
        self.pool.settings.limits.threads as usize
    }

    /// Returns an idle session of `user`, or starts a new one. May block.
    pub(crate) fn check_out(&self, user: &Identity) -> Result<EngineSession, SqlError> {
        let pool = &self.pool;
        if let Some(session) = pool.take_idle(user).filter(EngineSession::is_usable) {
            return Ok(session);
        }
        pool.make_room();
        let number = pool.next_directory.fetch_add(1, Ordering::Relaxed);
        let directory = pool.settings.directory.join(number.to_string());
        let process = EngineProcess::start(directory, pool.settings.limits);
        Ok(EngineSession {
            process: process.inspect_err(|error| tracing::warn!(%error, "no SQL engine"))?,
            catalog: EngineCatalog::default(),
            user: user.clone(),
            last_used: Instant::now(),
        })
    }

    /// Keeps a session for its user's next statement.
    pub(crate) fn check_in(self, mut session: EngineSession) {
        session.last_used = Instant::now();
        self.pool.idle.lock().push(session);
    }
}
