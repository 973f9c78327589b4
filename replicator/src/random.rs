//! Random numbers. Tests and simulations provide their own source.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};

/// A source of random numbers.
pub trait Random: Send + Sync + 'static {
    fn next(&self) -> u64;

    /// A number from 0 to 1.
    fn next_f64(&self) -> f64 {
        (self.next() >> 11) as f64 / (1_u64 << 53) as f64
    }
}

/// Random numbers derived from the operating system's randomness, by way of the seeds of `RandomState`.
#[derive(Debug, Default)]
pub struct SystemRandom {
    calls: AtomicU64,
}

impl Random for SystemRandom {
    fn next(&self) -> u64 {
        let call = self.calls.fetch_add(1, Ordering::Relaxed);
        // Each `RandomState` has its own keys.
        RandomState::new().hash_one(call)
    }
}
