//! Counts the memory of a running script against the node's limit.
//!
//! Every column reserves its bytes when it is built and releases them when its last user drops it, so no function has
//! to remember that. A script runs on one thread, so the limit is a thread-local instead of a parameter of every
//! constructor. Functions themselves count only what is not a column: lists of rows, and the tables that they keep.

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

use crate::error::Result;
use crate::storage::MemoryLimit;

type SharedLimit = Option<Arc<dyn MemoryLimit>>;

thread_local! {
    /// `None` while a script is compiled, when the limits of its evaluation bound the memory.
    static LIMIT: RefCell<SharedLimit> = const { RefCell::new(None) };
}

/// Counts what `work` builds against `limit`.
pub(crate) fn with_limit<T>(limit: Arc<dyn MemoryLimit>, work: impl FnOnce() -> T) -> T {
    struct Restore(SharedLimit);
    impl Drop for Restore {
        fn drop(&mut self) {
            LIMIT.set(self.0.take());
        }
    }
    let _restore = Restore(LIMIT.replace(Some(limit)));
    work()
}

/// Fails unless `bytes` more could be reserved, but reserves nothing. It suits memory that is freed before anything
/// else grows.
pub(crate) fn check_memory(bytes: usize) -> Result<()> {
    Reservation::with_bytes(bytes).map(drop)
}

/// Memory that counts against the limit until this is dropped.
pub(crate) struct Reservation {
    limit: SharedLimit,
    bytes: usize,
}

impl Reservation {
    /// An empty reservation against the limit of the script that runs on this thread.
    pub fn new() -> Self {
        Self {
            limit: LIMIT.with_borrow(Clone::clone),
            bytes: 0,
        }
    }

    pub fn with_bytes(bytes: usize) -> Result<Self> {
        let mut reservation = Self::new();
        reservation.add(bytes).map(|()| reservation)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Reserves more. On failure, the reservation is unchanged.
    pub fn add(&mut self, bytes: usize) -> Result<()> {
        // An absurd estimate must not overflow the counter.
        let bytes = bytes.min(usize::MAX >> 8);
        if let Some(limit) = &self.limit
            && bytes > 0
        {
            limit.reserve(bytes)?;
        }
        self.bytes += bytes;
        Ok(())
    }

    /// Releases some of the bytes early; at most those that are reserved.
    pub fn release(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        if let Some(limit) = &self.limit
            && bytes > 0
        {
            limit.release(bytes);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release(self.bytes);
    }
}

impl fmt::Debug for Reservation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} bytes", self.bytes)
    }
}
