//! Delays the removal of expired points, so that a mistyped duration can be taken back. Queries hide the points at
//! once, which is how the mistake gets noticed.
//!
//! A hold begins whenever a duration may be new to this node: with a shortening, a snapshot of the schema, or a start.
//! Nothing is stored. A stored time of the change would help neither somebody who has stopped the node in a panic, nor
//! a member that applies the change hours later.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::catalog::database::{Database, Policy};
use crate::clock::{MonotonicClock, Version};

pub(crate) struct ExpiryHolds {
    length: Duration,
    monotonic: Arc<dyn MonotonicClock>,
    /// By the version at which the policy was created. Policies that a rebuild has dated back share one hold.
    ends: Mutex<HashMap<Version, Instant>>,
    are_waived: AtomicBool,
}

impl ExpiryHolds {
    pub fn new(length: Duration, monotonic: Arc<dyn MonotonicClock>) -> Self {
        Self {
            length,
            monotonic,
            ends: Mutex::default(),
            are_waived: AtomicBool::new(false),
        }
    }

    /// Call it before other threads can see the policy's duration, and wake the retention worker afterwards.
    pub fn begin(&self, policy: &Policy) {
        if policy.duration_ns > 0 {
            let end = self.monotonic.now() + self.length;
            self.ends.lock().insert(policy.created, end);
        }
    }

    /// Like [`Self::begin`], for all policies of the databases.
    pub fn begin_all<'a>(&self, databases: impl Iterator<Item = &'a Database>) {
        for policy in databases.flat_map(|database| &database.policies) {
            self.begin(policy);
        }
    }

    /// Returns true during a policy's hold, even if it is waived.
    pub fn is_held(&self, policy: &Policy) -> bool {
        let now = self.monotonic.now();
        self.ends
            .lock()
            .get(&policy.created)
            .is_some_and(|end| now < *end)
    }

    /// The time at which the next hold ends; `None` if no policy is held.
    pub fn next_end(&self) -> Option<Instant> {
        let now = self.monotonic.now();
        let mut ends = self.ends.lock();
        ends.retain(|_, end| now < *end);
        ends.values().min().copied()
    }

    /// Returns true while this node removes its own expired points in spite of the holds.
    pub fn are_waived(&self) -> bool {
        self.are_waived.load(Ordering::Relaxed)
    }

    pub fn set_waived(&self, are_waived: bool) {
        self.are_waived.store(are_waived, Ordering::Relaxed);
    }
}
