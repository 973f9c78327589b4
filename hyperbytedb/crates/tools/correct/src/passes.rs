//! Sends the steps of a correction or of an undo, from wherever an earlier command has stopped.

use chrono::Utc;
use client::progress::PointProgress;
use correction_protocol::StepReport;

use crate::batch::{Batch, Change, Pass, Policy, build_step};
use crate::error::Result;
use crate::journal::{Journal, Outcome, StepId, Tally};
use crate::node::Node;
use crate::point::point_name;

/// Changes, each with its index in its batch.
type Selected = Vec<(usize, Change)>;

/// A policy of the plan, and the one that stands for it on the node.
pub struct LivePolicy {
    pub planned: Policy,
    pub present: Policy,
}

/// Sends the remaining steps of the journal's latest run. `live_policies` lacks those that are gone.
pub fn run_passes(
    node: &mut Node,
    journal: &mut Journal,
    live_policies: &[LivePolicy],
) -> Result<()> {
    let run = journal.current();
    let mut steps = journal.steps(run);
    steps.retain(|&step| !journal.runs[run].has_outcome(step));

    let progress = PointProgress::new("writing", None);
    for steps in steps.chunk_by(|one, other| one.pass == other.pass) {
        let pass = steps[0].pass;
        let activity = match pass {
            Pass::Write => "writing",
            Pass::Remove => "removing",
        };
        progress.restart(
            activity,
            Some(steps.iter().map(|&step| journal.points_in(step)).sum()),
        );

        // An S3 mirror receives tombstones but no WAL, so the replacements must be in files before anything is removed.
        // A pure removal needs no flush, and so works on a full disk.
        let has_replacements =
            journal.runs[run].tally.written > 0 || (run == 0 && journal.extent.moves_values);
        let mut sender = Sender {
            node: &mut *node,
            pass,
            needs_flush: pass == Pass::Remove && has_replacements,
            recomputes: !journal.extent.moves_values,
        };

        for &step in steps {
            let Batch { policy, changes } = journal.batch(step.batch)?;
            let first_pass = StepId {
                pass: Pass::Write,
                ..step
            };
            let writes = journal.outcome(run, first_pass)?.unwrap_or_default();
            let changes = select(journal, step, &writes, changes)?;

            let mut report = StepReport::default();
            if let Some(live) = live_policies.iter().find(|live| live.planned == policy) {
                sender.send(&live.present, &changes, 0, &mut report)?;
            } else {
                report.expired.extend(0..changes.len());
            }

            if run == 0 {
                // A correction finds its own new values if it repeats a step, and those count as corrected.
                report.unchanged.clear();
            }
            journal.add_outcome(step, tally_outcome(&changes, pass, &writes, report))?;
            progress.add(journal.points_in(step));
        }
    }
    Ok(())
}

/// Names the first `limit` points that the latest run has skipped.
pub fn skipped_points(journal: &Journal, limit: usize) -> Result<Vec<String>> {
    let run = journal.current();
    let mut names = Vec::new();
    for step in journal.steps(run) {
        let skipped = journal.outcome(run, step)?.unwrap_or_default().skipped;
        if skipped.is_empty() || names.len() == limit {
            continue;
        }

        let batch = journal.batch(step.batch)?;
        let name = |index: &usize| {
            let change = batch.changes.get(*index)?;
            let series = &change
                .values
                .iter()
                .find(|value| value.time == change.time)?
                .series;
            Some(point_name(&batch.policy.name, series, change.time))
        };
        names.extend(skipped.iter().filter_map(name).take(limit - names.len()));
    }
    Ok(names)
}

/// The changes of a batch that the latest run sends in this step. `writes` is the outcome of its first pass.
fn select(
    journal: &Journal,
    step: StepId,
    writes: &Outcome,
    changes: Vec<Change>,
) -> Result<Selected> {
    let mut selected: Selected = changes.into_iter().enumerate().collect();
    if journal.current() > 0 {
        selected = reversed(journal, step.batch, selected)?;
    }

    selected.retain(|(index, change)| change.needs(step.pass) && !writes.has_left_out(*index));
    Ok(selected)
}

/// The opposite of what the correction may have done. The rest must stay as it is, because a point that a client has
/// deleted would otherwise come back.
fn reversed(journal: &Journal, batch: usize, mut changes: Selected) -> Result<Selected> {
    let uncertain_step = journal
        .steps(0)
        .into_iter()
        .find(|&step| !journal.runs[0].has_outcome(step));
    let outcome_if_sent = |pass: Pass| -> Result<Option<Outcome>> {
        let step = StepId { pass, batch };
        if uncertain_step == Some(step) {
            return Ok(Some(Outcome::default()));
        }
        journal.outcome(0, step)
    };
    let writes = outcome_if_sent(Pass::Write)?;
    let removals = outcome_if_sent(Pass::Remove)?;

    changes.retain_mut(|(index, change)| {
        let may_be_made = |outcome: &Option<Outcome>| {
            outcome
                .as_ref()
                .is_some_and(|one| !one.has_left_out(*index))
        };
        if change.needs(Pass::Write) && !may_be_made(&writes) {
            return false;
        }

        if !may_be_made(&removals) {
            change.drop_removals();
        }
        change.reverse();
        true
    });
    Ok(changes)
}

fn tally_outcome(
    changes: &Selected,
    pass: Pass,
    writes: &Outcome,
    mut report: StepReport,
) -> Outcome {
    report.skipped.sort_unstable();
    report.expired.sort_unstable();
    report.unchanged.sort_unstable();

    let mut outcome = Outcome::default();
    let mut tally = Tally::default();
    for (position, (index, change)) in changes.iter().enumerate() {
        if report.skipped.binary_search(&position).is_ok() {
            outcome.skipped.push(*index);
            tally.skipped += change.points;
        } else if report.expired.binary_search(&position).is_ok() {
            outcome.expired.push(*index);
            tally.expired += change.points;
        } else {
            if pass == Pass::Write {
                tally.written += change.points;
            }

            let has_written = pass == Pass::Remove
                && change.needs(Pass::Write)
                && writes.unchanged.binary_search(index).is_err();
            let is_unchanged = !has_written && report.unchanged.binary_search(&position).is_ok();
            let is_last_pass = pass == Pass::Remove || !change.needs(Pass::Remove);
            match (is_last_pass, is_unchanged) {
                (true, true) => tally.unchanged += change.points,
                (true, false) => tally.completed += change.points,
                (false, true) => outcome.unchanged.push(*index),
                (false, false) => {}
            }
        }
    }
    Outcome {
        tally,
        time_ns: Utc::now().timestamp_nanos_opt(),
        ..outcome
    }
}

/// Sends the steps of one pass.
struct Sender<'a> {
    node: &'a mut Node,
    pass: Pass,
    needs_flush: bool,
    /// After a rename or a move, new roll-ups would stand beside the old ones, and count twice.
    recomputes: bool,
}

impl Sender<'_> {
    /// Sends the changes as one step, or in halves if the node asks for that. `report` counts them from `offset`.
    fn send(
        &mut self,
        policy: &Policy,
        changes: &[(usize, Change)],
        offset: usize,
        report: &mut StepReport,
    ) -> Result<()> {
        if changes.is_empty() {
            return Ok(());
        }

        let step = build_step(changes.iter().map(|(_, change)| change), self.pass);
        let Some(part) = self
            .node
            .run_step(policy, &step, self.needs_flush, self.recomputes)?
        else {
            let (first, second) = changes.split_at(changes.len() / 2);
            self.send(policy, first, offset, report)?;
            return self.send(policy, second, offset + first.len(), report);
        };

        self.needs_flush = false;
        report
            .skipped
            .extend(part.skipped.iter().map(|index| offset + index));
        report
            .expired
            .extend(part.expired.iter().map(|index| offset + index));
        report
            .unchanged
            .extend(part.unchanged.iter().map(|index| offset + index));
        Ok(())
    }
}
