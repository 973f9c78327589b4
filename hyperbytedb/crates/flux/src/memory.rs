//! Counts the memory of a running script.
//!
//! Every column reserves its bytes when it is built and returns them when its last user drops it, so no function has to
//! remember that. A script runs on one thread, which therefore knows the limit. Functions themselves count only what is
//! no column: lists of rows, and the tables that they keep.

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

/// Fails unless there is room for `bytes` beside what is held. It suits memory that is freed before anything else grows.
pub(crate) fn check_memory(bytes: usize) -> Result<()> {
    Reservation::with_bytes(bytes).map(drop)
}

/// Memory that counts against the limit until this is dropped.
pub(crate) struct Reservation {
    limit: SharedLimit,
    bytes: usize,
}

impl Reservation {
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

    pub fn add(&mut self, bytes: usize) -> Result<()> {
        // An absurd estimate must not overflow the counter.
        let bytes = bytes.min(usize::MAX >> 8);
        if let Some(limit) = self.limit.as_ref().filter(|_| bytes > 0) {
            limit.reserve(bytes)?;
        }
        self.bytes += bytes;
        Ok(())
    }

    pub fn release(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        if let Some(limit) = self.limit.as_ref().filter(|_| bytes > 0) {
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
