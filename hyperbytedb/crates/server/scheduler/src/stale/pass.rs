//! A pass that is in progress, and the outcome of one of its steps.

use std::time::Instant;

use storage::{PassProgress, TimeSpan, WrittenTimes};

use super::ledger::Finding;
use crate::late_writes::LateWrites;

#[derive(Debug, Clone)]
pub struct Pass {
    pub progress: PassProgress,
    /// Where its points have come from. The times are in `progress`.
    pub cause: LateWrites,
    /// True if it is for points that other members have delivered after the runs that should have read them.
    pub has_arrivals: bool,
    pub(super) is_retry: bool,
    pub(super) has_just_failed: bool,
    pub(super) paused_until: Option<Instant>,
}

impl Pass {
    pub(super) fn new(mut writes: LateWrites, whole: Option<TimeSpan>) -> Self {
        Self {
            progress: PassProgress {
                points: std::mem::take(&mut writes.times),
                whole,
                is_missed: false,
                reached_ns: None,
                results: WrittenTimes::default(),
            },
            cause: writes,
            has_arrivals: false,
            is_retry: false,
            has_just_failed: false,
            paused_until: None,
        }
    }

    /// Merges this pass into `other`, which then covers both.
    pub(super) fn add_to(self, other: &mut Option<Self>) {
        let Some(other) = other else {
            *other = Some(self);
            return;
        };

        let (own, all) = (self.progress, &mut other.progress);
        all.points.merge(&own.points);
        all.whole = all
            .whole
            .into_iter()
            .chain(own.whole)
            .reduce(TimeSpan::hull);
        all.reached_ns = all.reached_ns.min(own.reached_ns);
        other.cause.merge(&self.cause);
        other.has_arrivals |= self.has_arrivals;
    }
}

/// What a step has done.
#[derive(Default)]
pub struct StepEnd {
    /// `None` if nothing is left to do.
    pub reached_ns: Option<i64>,
    pub findings: Vec<Finding>,
    pub results: WrittenTimes,
    /// The times of the results that stay outdated.
    pub outdated_results: WrittenTimes,
}
