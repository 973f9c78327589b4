//! The remaining budget of a statement: its memory, and the time until its deadline.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::context::QueryContext;
use crate::error::QueryError;

/// Counts the bytes that a statement's operators hold. Cheap to clone.
#[derive(Debug, Clone)]
pub struct MemoryBudget {
    context: QueryContext,
    reserved_bytes: Arc<AtomicUsize>,
}

impl MemoryBudget {
    #[must_use]
    pub fn new(context: &QueryContext) -> MemoryBudget {
        MemoryBudget {
            context: context.clone(),
            reserved_bytes: Arc::new(AtomicUsize::new(0)),
        }
    }

    /// Fails if the statement must stop, see [`QueryContext::check`].
    pub fn check(&self) -> Result<(), QueryError> {
        self.context.check()
    }

    /// Reserves `bytes`.
    pub fn reserve(&self, bytes: usize) -> Result<(), QueryError> {
        let reserved_bytes = self.reserved_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if reserved_bytes > self.context.max_memory_bytes {
            return Err(QueryError::MemoryLimit {
                limit_bytes: self.context.max_memory_bytes,
            });
        }
        Ok(())
    }

    /// Releases `bytes`.
    pub fn release(&self, bytes: usize) {
        let _ = self.reserved_bytes.fetch_update(
            Ordering::Relaxed,
            Ordering::Relaxed,
            |reserved_bytes| Some(reserved_bytes.saturating_sub(bytes)),
        );
    }
}
