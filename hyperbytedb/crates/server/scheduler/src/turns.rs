//! Shares the slots among the jobs that are due, by weighted fair queueing.
//!
//! Each job has a *virtual time*, which grows by the duration of each of its runs. The job whose virtual time will be
//! lowest after its next run goes first; that run is assumed to take as long as the last one. Round robin would not do:
//! a quick job that was kept waiting needs several runs to catch up.

use std::time::Duration;

/// How much slot time a job has used.
#[derive(Debug, Clone, Copy, Default)]
pub struct SlotUsage {
    /// `None` until the job has been planned.
    virtual_time: Option<Duration>,
    last_duration: Duration,
}

/// The highest virtual time with which a run has started. New and idle jobs are moved up to it.
#[derive(Debug, Default)]
pub struct VirtualClock(Duration);

impl VirtualClock {
    /// Keeps a job from saving up time while it has no run to start, with which it could later starve the others.
    pub fn mark_idle(&self, usage: &mut SlotUsage) {
        usage.virtual_time = usage.virtual_time.max(Some(self.0));
    }

    /// The virtual time that a job is expected to have after its next run. The lowest goes first.
    pub fn virtual_finish_time(&self, usage: &mut SlotUsage) -> Duration {
        *usage.virtual_time.get_or_insert(self.0) + usage.last_duration
    }

    /// Advances the clock for a run that starts.
    pub fn start(&mut self, usage: &SlotUsage) {
        self.0 = self.0.max(usage.virtual_time.unwrap_or_default());
    }
}

impl SlotUsage {
    /// Charges the job for a run.
    pub fn finish(&mut self, elapsed: Duration) {
        self.virtual_time = Some(self.virtual_time.unwrap_or_default() + elapsed);
        self.last_duration = elapsed;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// The first job takes 10 ms and is due every second. The others are always due.
        #[test]
        fn quick_job_keeps_up_and_no_slow_one_starves(
            slow_ms in prop::collection::vec(1100..5000_u64, 1..6),
            slots in 1..4_usize,
        ) {
            let durations: Vec<u64> = [10].into_iter().chain(slow_ms).collect();
            let (mut clock, mut usages) = (VirtualClock::default(), vec![SlotUsage::default(); durations.len()]);
            let (mut running, mut runs) = (Vec::<(u64, usize)>::new(), vec![0; durations.len()]);
            let (mut now, round_ms) = (0, durations.iter().sum::<u64>());
            while now < 600_000 {
                let mut due = Vec::new();
                for (job, usage) in usages.iter_mut().enumerate().filter(|(job, _)| running.iter().all(|run| run.1 != *job)) {
                    if job > 0 || runs[0] < now / 1000 {
                        due.push((clock.virtual_finish_time(usage), job));
                    } else {
                        clock.mark_idle(usage);
                    }
                }
                due.sort_unstable();
                for (_, job) in due.into_iter().take(slots - running.len()) {
                    clock.start(&usages[job]);
                    running.push((now + durations[job], job));
                }
                now = running.iter().map(|run| run.0).fold(now / 1000 * 1000 + 1000, u64::min);
                for (_, job) in running.extract_if(.., |run| run.0 == now) {
                    usages[job].finish(Duration::from_millis(durations[job]));
                    runs[job] += 1;
                }
                prop_assert!(now - runs[0] * 1000 <= round_ms + 2000, "behind at {}", now);
            }
            for job in 1..durations.len() {
                prop_assert!(runs[job] * durations[job] > 550_000 / durations.len() as u64);
            }
        }
    }
}
