//! The memory of a statement. Its scans and its operators share one limit, [`QueryContext::max_memory_bytes`].
//!
//! Whatever holds data that grows with the input keeps a [`Reservation`] next to it. Dropping both together returns the
//! memory, also after an error, so that a caller can try again in a way that needs less.
//!
//! A finished result is counted apart, and may bring the total to twice the limit. It is built while the scan still holds
//! its input, and must not take the memory by which the next scan is sized.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan_budget::ScanBudget;

/// [`Reservation::track`] reserves this fraction more than it needs, and [`SPARE_BYTES`].
const SPARE_DIVISOR: usize = 16;
const SPARE_BYTES: usize = 256;
/// [`Reservation::track`] returns memory only if this much more than the spare part is unused.
const UNUSED_BYTES: usize = 64 << 10;

/// The bytes that a statement may still reserve.
#[must_use]
pub fn available_bytes(context: &QueryContext) -> usize {
    let reserved_bytes = context.scan_budget.reserved_bytes.load(Ordering::Relaxed);
    context.max_memory_bytes.saturating_sub(reserved_bytes)
}

/// Bytes that count towards a statement's memory limit until this is dropped.
#[derive(Debug)]
pub struct Reservation {
    budget: Arc<ScanBudget>,
    limit_bytes: usize,
    bytes: usize,
    is_result: bool,
}

impl Reservation {
    /// Creates a reservation of no bytes.
    #[must_use]
    pub fn new(context: &QueryContext) -> Reservation {
        Reservation {
            budget: Arc::clone(&context.scan_budget),
            limit_bytes: context.max_memory_bytes,
            bytes: 0,
            is_result: false,
        }
    }

    /// Creates a reservation of no bytes for a finished result.
    #[must_use]
    pub fn for_result(context: &QueryContext) -> Reservation {
        let mut reservation = Reservation::new(context);
        reservation.is_result = true;
        reservation
    }

    /// The sum of all reservations of this kind.
    fn total(&self) -> &AtomicUsize {
        if self.is_result {
            &self.budget.result_bytes
        } else {
            &self.budget.reserved_bytes
        }
    }

    fn max_total_bytes(&self) -> usize {
        if !self.is_result {
            return self.limit_bytes;
        }
        let reserved_bytes = self.budget.reserved_bytes.load(Ordering::Relaxed);
        self.limit_bytes
            .saturating_mul(2)
            .saturating_sub(reserved_bytes)
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Reserves `bytes` more.
    ///
    /// # Errors
    /// [`QueryError::MemoryLimit`] if the statement would exceed its limit. Nothing is added then.
    pub fn grow(&mut self, bytes: usize) -> Result<(), QueryError> {
        let limit_bytes = self.limit_bytes;
        let max_bytes = self.max_total_bytes();
        let add = |total: usize| total.checked_add(bytes).filter(|sum| *sum <= max_bytes);
        self.total()
            .try_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .map_err(|_| QueryError::MemoryLimit { limit_bytes })?;
        self.bytes += bytes;
        Ok(())
    }

    /// Returns up to `bytes`.
    pub fn shrink(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        self.total().fetch_sub(bytes, Ordering::Relaxed);
        self.bytes -= bytes;
    }

    /// Reserves exactly `bytes` in total.
    ///
    /// # Errors
    /// As [`Reservation::grow`].
    pub fn resize(&mut self, bytes: usize) -> Result<(), QueryError> {
        if bytes > self.bytes {
            return self.grow(bytes - self.bytes);
        }
        self.shrink(self.bytes - bytes);
        Ok(())
    }

    /// Reserves at least `bytes` in total, and usually a little more. Most calls thus only compare numbers, and loops
    /// can make one for each row that they keep.
    ///
    /// # Errors
    /// As [`Reservation::grow`].
    #[inline]
    pub fn track(&mut self, bytes: usize) -> Result<(), QueryError> {
        let generous = bytes.saturating_add(bytes / SPARE_DIVISOR + SPARE_BYTES);
        if bytes <= self.bytes && self.bytes <= generous.saturating_add(UNUSED_BYTES) {
            return Ok(());
        }
        self.resize(generous).or_else(|_| self.resize(bytes))
    }

    /// Keeps the reservation for as long as `items` exists.
    pub fn attach<I: Iterator>(self, items: I) -> impl Iterator<Item = I::Item> {
        items.inspect(move |_| {
            let _held = &self;
        })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

/// What an operator may use: memory, and the time until the deadline. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct MemoryBudget {
    context: Arc<QueryContext>,
}

impl MemoryBudget {
    pub fn new(context: &QueryContext) -> MemoryBudget {
        MemoryBudget {
            context: Arc::new(context.clone()),
        }
    }

    #[must_use]
    pub fn scan_budget(&self) -> Arc<ScanBudget> {
        Arc::clone(&self.context.scan_budget)
    }

    /// Fails if the statement must stop, see [`QueryContext::check`].
    pub fn check(&self) -> Result<(), QueryError> {
        self.context.check()
    }

    /// Creates a reservation of no bytes.
    pub fn reservation(&self) -> Reservation {
        Reservation::new(&self.context)
    }

    /// Creates a reservation of no bytes for a finished result.
    pub fn result_reservation(&self) -> Reservation {
        Reservation::for_result(&self.context)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const LIMIT_BYTES: usize = 300_000;

    #[test]
    fn results_fill_twice_the_limit_and_take_nothing_from_scans() {
        let context = QueryContext {
            max_memory_bytes: 100,
            ..crate::tests::context()
        };
        let mut scan = Reservation::new(&context);
        let mut first = Reservation::for_result(&context);
        let mut second = Reservation::for_result(&context);

        scan.grow(60).unwrap();
        first.grow(130).unwrap();

        assert_eq!(available_bytes(&context), 40);
        assert_eq!(
            second.grow(11),
            Err(QueryError::MemoryLimit { limit_bytes: 100 })
        );
        assert_eq!(second.grow(10), Ok(()));
        drop(first);
        assert_eq!(second.grow(130), Ok(()));
    }

    proptest! {
        #[test]
        fn reservations_share_one_limit_and_a_refusal_reserves_nothing(
            steps in prop::collection::vec((0_usize..3, 0_u8..5, 0..LIMIT_BYTES), 0..40),
        ) {
            let context = QueryContext { max_memory_bytes: LIMIT_BYTES, ..crate::tests::context() };
            let mut all = [(); 3].map(|()| Reservation::new(&context));
            for (index, operation, bytes) in steps {
                let (free, one) = (available_bytes(&context), &mut all[index]);
                let before = one.bytes();
                let (result, needed) = match operation {
                    0 => (one.grow(bytes), before + bytes),
                    1 => (one.resize(bytes), bytes),
                    2 => (one.track(bytes), bytes),
                    3 => {
                        one.shrink(bytes);
                        (Ok(()), before.saturating_sub(bytes))
                    }
                    _ => {
                        *one = Reservation::new(&context);
                        (Ok(()), 0)
                    }
                };
                prop_assert_eq!(result.is_ok(), needed <= before + free);
                let expected = if result.is_ok() { needed } else { before };
                prop_assert!(one.bytes() == expected || operation == 2 && result.is_ok() && one.bytes() > needed);
                let total: usize = all.iter().map(Reservation::bytes).sum();
                prop_assert_eq!(total + available_bytes(&context), LIMIT_BYTES);
            }
        }
    }
}
