//! Which run of a task's schedule comes next, and when it may start.

use std::time::Duration;

use task_script::CatchUp;

use super::TaskJob;
use crate::job::{PlanningRound, RunAttempts};
use crate::stale::Lane;
use crate::tasks::runner::{PlannedRun, RunCause};
use crate::tasks::waits::{self, Lateness};

impl TaskJob {
    /// The due time of the first run that senders wait for: one to be repeated, or any unfinished one of a check.
    pub(super) fn unsettled_ns(&self, attempts: &RunAttempts) -> Option<i64> {
        if attempts.is_backing_off() || self.features.sends {
            return None;
        }

        let untried = self
            .stale
            .recent_passes()
            .filter_map(|pass| self.first_untried_ns(pass));
        let repeat_ns = untried.min().filter(|ns| *ns <= self.latest_started_ns);
        let check_ns = self.progress?.next_ns.filter(|_| self.features.checks);
        let first_ns = repeat_ns.into_iter().chain(check_ns).min()?;
        Some(self.due_ns(first_ns))
    }

    /// The latest due time for which the schedule's next run may start; `None` while it waits for agents after a start.
    fn ready_ns(&self, round: &PlanningRound<'_>) -> Option<i64> {
        let settings = &round.context.notifications;
        let may_alarm = self.features.sends || self.features.checks || self.features.alerts;
        let was_missed = self.due_ns(self.progress?.next_ns?) <= round.started_ns;
        if may_alarm && was_missed && round.since_first_round < settings.start_delay {
            return None;
        }

        let Some(settled_ns) = self.sources_settled_ns else {
            return Some(round.ready_ns);
        };
        let ready_ns = waits::sender_ready_ns(settled_ns, round.now_ns, settings.max_delay);
        Some(ready_ns.min(round.ready_ns))
    }

    /// The next run of the schedule. Recent repeats come first, because senders wait for them.
    pub(super) fn next_run(&self, round: &PlanningRound<'_>) -> Option<PlannedRun> {
        if let Some(repeat) = self.next_step(Lane::Recent, round) {
            return Some(repeat);
        }

        let newest_ns = self.ready_ns(round)?.saturating_sub(self.offset_ns);
        let CatchUp { first_ns, skipped } = self.times.as_ref()?.catch_up(
            self.progress?.next_ns?,
            newest_ns,
            self.catch_up_ns(round),
        )?;
        Some(PlannedRun {
            scheduled_for_ns: first_ns,
            cause: RunCause::Schedule { skipped },
        })
    }

    /// A run that is far off cannot look back to the present. Until then, it would keep the settled time from advancing.
    pub(super) fn limit_look_back(&mut self, round: &PlanningRound<'_>) {
        let next_ns = self.progress.and_then(|progress| progress.next_ns);
        let due_ns = next_ns.map_or(i64::MAX, |ns| self.due_ns(ns));
        self.unseen
            .forget_before(due_ns.saturating_sub(self.catch_up_ns(round)));
    }

    /// The `now()` from which a run of an alert looks back. Runs before the last edit had another script.
    pub(super) fn begin_look_back(&mut self, run: &PlannedRun) -> Option<i64> {
        if !matches!(run.cause, RunCause::Schedule { .. }) {
            return None;
        }

        let after_ns = self.unseen.begin_run()?.saturating_sub(self.offset_ns);
        let first_ns = self
            .times
            .as_ref()?
            .after(after_ns.max(self.repeatable_after_ns))?;
        (first_ns < run.scheduled_for_ns).then_some(first_ns)
    }

    /// Older runs of an alert would only delay the news of the present.
    pub(super) fn catch_up_ns(&self, round: &PlanningRound<'_>) -> i64 {
        if !self.features.alerts {
            return round.catch_up_ns;
        }

        let max_delay_ns = waits::nanoseconds(round.context.notifications.max_delay);
        round.catch_up_ns.min(max_delay_ns)
    }

    /// Only a run of the schedule can be late. An alert has skipped the runs that are too late to send.
    pub(super) fn lateness(&self, run: &PlannedRun, now_ns: i64, max_delay: Duration) -> Lateness {
        if !matches!(run.cause, RunCause::Schedule { .. }) || self.features.alerts {
            return Lateness::InTime;
        }

        Lateness::new(
            self.due_ns(run.scheduled_for_ns),
            self.next_due_ns(run.scheduled_for_ns),
            now_ns,
            max_delay,
        )
    }
}
