//! Shares the slots among the jobs that are due, by weighted fair queueing.
//!
//! Each job counts the time that its runs have taken, and the one whose count will be lowest after its next run goes
//! first. One turn for each job would not do: a quick job that was kept waiting needs several runs to catch up.

use std::time::Duration;

/// A job's share of the slots so far.
#[derive(Debug, Clone, Copy, Default)]
pub struct Turn {
    /// `None` until the job has been planned.
    used: Option<Duration>,
    last_run: Duration,
}

/// The highest count with which a run has started.
#[derive(Debug, Default)]
pub struct TurnClock(Duration);

impl TurnClock {
    /// Keeps a job from saving up time while it has nothing to do.
    pub fn pass(&self, turn: &mut Turn) {
        turn.used = turn.used.max(Some(self.0));
    }

    /// The place of a job that is due; the lowest goes first.
    pub fn rank(&self, turn: &mut Turn) -> Duration {
        *turn.used.get_or_insert(self.0) + turn.last_run
    }

    pub fn start(&mut self, turn: &Turn) {
        self.0 = self.0.max(turn.used.unwrap_or_default());
    }
}

impl Turn {
    pub fn finish(&mut self, elapsed: Duration) {
        self.used = Some(self.used.unwrap_or_default() + elapsed);
        self.last_run = elapsed;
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
            let (mut clock, mut turns) = (TurnClock::default(), vec![Turn::default(); durations.len()]);
            let (mut running, mut runs) = (Vec::<(u64, usize)>::new(), vec![0; durations.len()]);
            let (mut now, round_ms) = (0, durations.iter().sum::<u64>());
            while now < 600_000 {
                let mut due = Vec::new();
                for (job, turn) in turns.iter_mut().enumerate().filter(|(job, _)| running.iter().all(|run| run.1 != *job)) {
                    if job > 0 || runs[0] < now / 1000 {
                        due.push((clock.rank(turn), job));
                    } else {
                        clock.pass(turn);
                    }
                }
                due.sort_unstable();
                for (_, job) in due.into_iter().take(slots - running.len()) {
                    clock.start(&turns[job]);
                    running.push((now + durations[job], job));
                }
                now = running.iter().map(|run| run.0).fold(now / 1000 * 1000 + 1000, u64::min);
                for (_, job) in running.extract_if(.., |run| run.0 == now) {
                    turns[job].finish(Duration::from_millis(durations[job]));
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
