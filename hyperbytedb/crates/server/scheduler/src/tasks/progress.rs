//! How far a task has come in its schedule. Times are in nanoseconds since 1970, and without the task's offset unless
//! they are called due.

use task_script::{RunTimes, SECOND_NS};

/// A task waits out a smaller step back of the clock, so that a correction by NTP repeats no run.
const MAX_CLOCK_STEP_NS: i64 = 60 * SECOND_NS;
/// A task that has fallen further behind with so many runs in a row is not catching up, so nothing waits for it.
const MAX_GROWING_LAG_RUNS: u32 = 3;

/// Returns true if the clock, which has shown `earlier_ns` before, was set back too far to wait for that time.
pub fn was_clock_set_back(earlier_ns: i64, now_ns: i64) -> bool {
    earlier_ns.saturating_sub(now_ns) > MAX_CLOCK_STEP_NS
}

#[derive(Clone, Copy)]
pub struct ScheduleProgress {
    /// The stored `latest_completed_ns`.
    pub completed_ns: i64,
    /// `None` if the task is inactive, or its schedule has no further time.
    pub next_ns: Option<i64>,
}

impl ScheduleProgress {
    /// Continues after the stored run, whatever the clock shows.
    pub fn after(completed_ns: i64, times: Option<&RunTimes>) -> Self {
        Self {
            completed_ns,
            next_ns: times.and_then(|times| times.after(completed_ns)),
        }
    }

    /// Continues after the stored run. One in the future comes from a wrong clock, unless a negative offset explains it.
    pub fn resume(
        completed_ns: i64,
        times: Option<&RunTimes>,
        offset_ns: i64,
        now_ns: i64,
    ) -> Self {
        let after_ns = completed_ns.min(now_ns.saturating_sub(offset_ns.min(0)));
        Self {
            completed_ns,
            next_ns: times.and_then(|times| times.after(after_ns)),
        }
    }

    /// Goes back to the first run after `time_ns`, if the schedule has come further.
    pub fn rewind(&mut self, time_ns: i64, times: &RunTimes) {
        self.next_ns = self.next_ns.into_iter().chain(times.after(time_ns)).min();
    }

    /// Goes on to the first run after `time_ns`, unless the schedule has come further.
    pub fn pass(&mut self, time_ns: i64, times: &RunTimes) {
        if self.next_ns.is_some_and(|next_ns| next_ns <= time_ns) {
            self.next_ns = times.after(time_ns);
        }
    }
}

/// How far a task is behind its schedule.
#[derive(Default)]
pub struct ScheduleLag {
    /// How long after its due time the last run started.
    last_ns: i64,
    /// The number of consecutive runs that skipped others, or whose lag exceeded both that of the run before and one
    /// interval.
    growing_runs: u32,
}

impl ScheduleLag {
    /// Records a run that starts `lag_ns` after its due time.
    pub fn track(&mut self, lag_ns: i64, interval_ns: i64, has_skipped: bool) {
        if has_skipped || lag_ns > self.last_ns.max(interval_ns) {
            self.growing_runs = self.growing_runs.saturating_add(1);
        } else {
            self.growing_runs = 0;
        }
        self.last_ns = lag_ns;
    }

    pub fn keeps_growing(&self) -> bool {
        self.growing_runs >= MAX_GROWING_LAG_RUNS
    }
}
