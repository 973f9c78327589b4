//! How a task keeps its place in its schedule, although the clock can be set back.
//!
//! A task continues from the new time. An alert would then report old episodes as new ones, and a series that still
//! fires as `OK`. A board without a hardware clock starts in the past, and is soon corrected, so after a start an alert
//! first waits for that.

use super::TaskJob;
use crate::tasks::progress::{ScheduleProgress, was_clock_set_back};

/// The time after a start for which an alert waits for its clock.
#[derive(Clone, Copy)]
pub(super) struct ClockWait {
    /// False once that time has passed, and for a task that is no alert.
    pub is_open: bool,
    pub length_ns: i64,
}

impl TaskJob {
    /// Follows the stored progress, and continues from the present if the clock was set back. `recorded_ns` is what
    /// the clock showed during the last stored run, which may have been on another node.
    ///
    /// While the `wait` is open, the task keeps its place. The first call after it goes back, if the clock is still behind.
    pub(super) fn refresh_progress(
        &mut self,
        completed_ns: i64,
        recorded_ns: i64,
        now_ns: i64,
        wait: ClockWait,
    ) {
        let times = self.times.as_ref();
        let mut progress = match self.progress {
            Some(progress) if progress.completed_ns == completed_ns => progress,
            _ => {
                self.shown_ns = self.shown_ns.max(recorded_ns);
                self.latest_started_ns = self.latest_started_ns.max(completed_ns);
                if wait.is_open {
                    // A task that has not run yet has no record, and a requested run may have left an earlier time.
                    let reached_ns = completed_ns.saturating_add(self.offset_ns.min(0));
                    self.shown_ns = self.shown_ns.max(reached_ns);
                    ScheduleProgress::after(completed_ns, times)
                } else {
                    ScheduleProgress::resume(completed_ns, times, self.offset_ns, now_ns)
                }
            }
        };

        let earliest_ns = self.behind_ns.take().map_or(now_ns, |ns| ns.min(now_ns));
        if wait.is_open {
            self.shown_ns = self.shown_ns.max(now_ns);
            self.behind_ns = was_clock_set_back(self.shown_ns, now_ns).then_some(earliest_ns);
        } else {
            // The wait only delays its runs. The clock may have jumped meanwhile, so the length of the wait bounds them.
            let resumed_ns = earliest_ns.max(now_ns.saturating_sub(wait.length_ns));
            let earlier_ns = std::mem::replace(&mut self.shown_ns, now_ns);
            if let Some(times) = times
                && was_clock_set_back(earlier_ns, now_ns)
            {
                progress.rewind(resumed_ns.saturating_sub(self.offset_ns), times);
                self.is_rewound = true;
            }
        }
        self.progress = Some(progress);
    }

    /// Goes on after a run of the schedule. The stored progress does not change if that run was made before under a
    /// fast clock, or could not be stored.
    pub(super) fn pass(&mut self, scheduled_for_ns: i64, now_ns: i64) {
        if !was_clock_set_back(self.due_ns(scheduled_for_ns), now_ns)
            && let (Some(progress), Some(times)) = (&mut self.progress, &self.times)
        {
            progress.pass(scheduled_for_ns, times);
        }
    }
}

#[cfg(test)]
mod tests {
    use task_script::{RunTimes, SECOND_NS};

    use super::*;

    /// The last run of a task that runs every ten seconds.
    const COMPLETED_S: i64 = 10_000;

    /// After each round, the second of the next run and whether the task has gone back. A round is the second that the
    /// clock shows, and whether the task still waits for the clock.
    fn places<const N: usize>(recorded_ns: i64, rounds: [(i64, bool); N]) -> [(i64, bool); N] {
        let mut job = TaskJob {
            times: Some(RunTimes::Seconds(10)),
            ..TaskJob::new(1)
        };
        rounds.map(|(now_s, is_open)| {
            let wait = ClockWait {
                is_open,
                length_ns: 180 * SECOND_NS,
            };
            job.refresh_progress(
                COMPLETED_S * SECOND_NS,
                recorded_ns,
                now_s * SECOND_NS,
                wait,
            );
            let next_ns = job.progress.unwrap().next_ns.unwrap();
            (next_ns / SECOND_NS, job.is_rewound)
        })
    }

    #[test]
    fn task_keeps_its_place_if_the_clock_is_corrected_during_the_wait() {
        for behind_s in [30, 2400] {
            let rounds = [
                (COMPLETED_S - behind_s, true),
                (10_100, true),
                (10_200, false),
            ];
            assert_eq!(
                places(COMPLETED_S * SECOND_NS, rounds),
                [(10_010, false); 3]
            );
        }
    }

    #[test]
    fn task_goes_back_to_the_start_of_the_wait_if_the_clock_is_still_behind_with_or_without_a_record()
     {
        for recorded_ns in [COMPLETED_S * SECOND_NS, i64::MIN] {
            assert_eq!(
                places(recorded_ns, [(5000, true), (5001, true), (5180, false)]),
                [(10_010, false), (10_010, false), (5010, true)]
            );
        }
    }

    #[test]
    fn task_makes_up_for_no_more_than_the_wait_if_the_clock_jumps_but_stays_behind() {
        assert_eq!(
            places(COMPLETED_S * SECOND_NS, [(0, true), (5180, false)]),
            [(10_010, false), (5010, true)]
        );
    }
}
