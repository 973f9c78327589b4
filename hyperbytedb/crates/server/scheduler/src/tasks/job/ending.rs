//! What the end of a run means for its task.

use storage::ResourceId;

use super::{TaskJob, TaskOutcome};
use crate::job::{JobContext, RunAttempts, RunVerdict};
use crate::stale::Lane;
use crate::tasks::alert::AlertMemory;
use crate::tasks::record;
use crate::tasks::runner::{Execution, RunCause, RunEnd};

impl TaskJob {
    pub(super) fn end_run(
        &mut self,
        TaskOutcome {
            run,
            started_ns,
            end,
            alert,
            _permit,
        }: TaskOutcome,
        attempts: &RunAttempts,
        context: &JobContext,
    ) -> RunVerdict {
        let mut execution = match end {
            RunEnd::Executed(execution) => *execution,
            RunEnd::Tried(verdict, trial) => {
                if let RunCause::Repeat(step) = &run.cause {
                    self.pass_trial(step, &verdict, *trial, context);
                }
                return RunVerdict::Inconclusive;
            }
        };

        // The look back may be what makes the run fail, so it gets only one more attempt.
        let is_retried = execution.may_succeed_later();
        self.unseen.end_run(!is_retried || attempts.failures > 0);

        let is_alert = alert.is_some() || self.features.alerts;
        if alert.is_some() {
            self.alert = alert;
        }
        let report = self
            .alert
            .as_ref()
            .filter(|_| is_alert)
            .map(AlertMemory::report);
        let record = record::describe(
            &run,
            &execution,
            started_ns,
            self.features.sends,
            report,
            context,
        );
        self.report_results(&run, &execution, context);
        let footprint = std::mem::take(&mut execution.footprint);
        if matches!(run.cause, RunCause::Schedule { .. }) {
            self.log_new_warnings(&execution);
        }
        self.footprint = record.error.is_none().then_some(footprint);
        // An old pass may have thousands of runs, whose records would wear out the disk and hide the regular ones.
        if matches!(&run.cause, RunCause::Repeat(step) if step.lane == Lane::Old)
            && record.error.is_none()
        {
            return RunVerdict::Inconclusive;
        }

        let completes = matches!(run.cause, RunCause::Schedule { .. }) && !is_retried;
        self.is_unsaved = !record::save(ResourceId(self.id), record, completes, context);
        // On a full disk, an alert must go on checking.
        if completes && (!self.is_unsaved || is_alert) {
            self.pass(run.scheduled_for_ns, context.engine.now_ns());
            return RunVerdict::Advance;
        }
        if self.is_unsaved && execution.deliveries.counts.sent() > 0 && !is_retried {
            self.unsaved_sender = Some(TaskOutcome {
                run,
                started_ns,
                end: RunEnd::Executed(Box::new(execution)),
                // Later runs may change it before the retry.
                alert: None,
                _permit: None,
            });
            return RunVerdict::Retry;
        }
        match run.cause {
            _ if self.is_unsaved => RunVerdict::Retry,
            RunCause::Request(_) | RunCause::Repeat(_) => RunVerdict::Inconclusive,
            _ if is_retried => RunVerdict::Retry,
            _ => RunVerdict::Advance,
        }
    }

    fn log_new_warnings(&mut self, execution: &Execution) {
        let warnings: Vec<String> = execution.warnings().map(String::from).collect();
        let task = ResourceId(self.id);
        for warning in &warnings {
            if !self.warnings.contains(warning) {
                tracing::warn!(%task, warning, "task has a warning");
            }
        }
        self.warnings = warnings;
    }
}
