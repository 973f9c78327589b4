//! Changes the ledger of a job, keeps its lists short, and stores it on all members.

use change_log::Actor;
use replication::ReplicationError;
use storage::{
    Backfilled, Engine, JobId, JobLedger, Outdated, OutdatedReason, RollUpChange, SchemaChange,
    TimeSpan,
};

use super::decision::disjoint;
use crate::job::JobContext;

const MAX_OUTDATED: usize = 32;
const MAX_BACKFILLED: usize = 16;
const MAX_MISSED: usize = 16;
const MAX_CAUSES: usize = 16;

/// What has become of some own times.
#[derive(Debug, Clone)]
pub enum Finding {
    /// Their results equal their sources now: those of one measurement, or all for `None`.
    Computed(TimeSpan, Option<String>),
    /// The owner has had them computed. That also ends the report of an outdated source.
    Requested(TimeSpan),
    Outdated(Outdated),
}

impl Finding {
    pub fn is_outdated(&self) -> bool {
        matches!(self, Self::Outdated(_))
    }

    pub fn is_failing(&self) -> bool {
        matches!(self, Self::Outdated(outdated) if outdated.reason == OutdatedReason::Failing)
    }
}

/// Returns false once an entry's source points have expired, or the entries that caused it have ended.
pub fn is_current(outdated: &Outdated, engine: &Engine) -> bool {
    let now_ns = engine.now_ns();
    let lasts = |(job, times): &(JobId, TimeSpan)| {
        let is_cause = |other: &Outdated| {
            other.causes.is_empty() && other.until_ns > now_ns && other.times.overlaps(*times)
        };
        engine.job_ledger(job).outdated.iter().any(is_cause) && engine.has_job(job)
    };
    outdated.until_ns > now_ns && (outdated.causes.is_empty() || outdated.causes.iter().any(lasts))
}

/// Changes a ledger, and stores it unless it is as before. Returns false if that fails.
pub fn update(job: &JobId, context: &JobContext, change: impl FnOnce(&mut JobLedger)) -> bool {
    let _only_writer = context.ledger_lock.lock();
    let engine = &context.engine;
    let stored = engine.job_ledger(job);
    let mut ledger = JobLedger::clone(&stored);
    change(&mut ledger);
    ledger
        .outdated
        .retain(|outdated| is_current(outdated, engine));

    ledger == *stored
        || store(job, &ledger, context)
            .inspect_err(
                |error| tracing::warn!(?job, %error, "cannot save what a job must compute again"),
            )
            .is_ok()
}

fn store(job: &JobId, ledger: &JobLedger, context: &JobContext) -> Result<(), ReplicationError> {
    if context.cluster.is_some() {
        let change = SchemaChange::RollUp(RollUpChange::Ledger {
            job: job.clone(),
            ledger: Box::new(ledger.clone()),
        });
        match context.changes.apply(&change, &Actor::Node) {
            // Until all members know protocol 7, only this one has the ledger.
            Err(ReplicationError::OlderMember(_)) => {}
            shared => return shared,
        }
    }
    Ok(context.engine.store_job_ledger(job, ledger)?)
}

pub fn add_missed(ledger: &mut JobLedger, times: TimeSpan) {
    ledger.missed = disjoint(ledger.missed.iter().copied().chain([times]));
    // Joining two spans would take the runs between them for missed ones, and so replace their results unchecked.
    if ledger.missed.len() > MAX_MISSED {
        let dropped = Outdated {
            times: ledger.missed.remove(0),
            measurement: None,
            reason: OutdatedReason::Failing,
            error: None,
            until_ns: i64::MAX,
            causes: Vec::new(),
        };
        record(&mut ledger.outdated, &Finding::Outdated(dropped));
    }
}

/// Has the stored pass begin again later.
pub fn put_pass_back(ledger: &mut JobLedger) {
    if let Some(pass) = ledger.pass.take() {
        ledger.waiting.merge(&pass.points);
        if let Some(times) = pass.whole {
            add_missed(ledger, times);
        }
    }
}

/// Adds what a backfill has computed so far, in place of what it had computed before.
pub fn add_backfilled(ledger: &mut JobLedger, new: &Backfilled) {
    let all = &mut ledger.backfilled;
    all.retain(|old| {
        let is_superseded = new.times.covers(old.times) && new.later_starts == old.later_starts;
        old.at_ns != new.at_ns && !is_superseded
    });
    all.push(new.clone());

    let length = |index: &usize| all[*index].times.last.abs_diff(all[*index].times.first);
    if all.len() > MAX_BACKFILLED
        && let Some(shortest) = (0..all.len()).min_by_key(length)
    {
        all.remove(shortest);
    }
}

pub fn record(list: &mut Vec<Outdated>, finding: &Finding) {
    // A computation from outdated sources is outdated too.
    let is_replaced = |old: &Outdated, measurement: &Option<String>| {
        old.reason != OutdatedReason::SourceOutdated
            && (measurement.is_none() || old.measurement == *measurement)
    };
    match finding {
        Finding::Computed(times, measurement) => {
            remove(list, *times, |old| is_replaced(old, measurement))
        }
        Finding::Requested(times) => remove(list, *times, |_| true),
        Finding::Outdated(new) => {
            if new.reason != OutdatedReason::SourceOutdated {
                remove(list, new.times, |old| is_replaced(old, &new.measurement));
            }
            add(list, new.clone());
        }
    }

    while list.len() > MAX_OUTDATED && join_closest(list) {}
    list.sort_by_key(|outdated| outdated.times);
}

fn remove(list: &mut Vec<Outdated>, times: TimeSpan, is_concerned: impl Fn(&Outdated) -> bool) {
    let cut: Vec<Outdated> = list
        .extract_if(.., |old| old.times.overlaps(times) && is_concerned(old))
        .collect();
    for old in cut {
        let rest = old.times.subtract(&[times]).into_iter();
        list.extend(rest.map(|times| Outdated {
            times,
            ..old.clone()
        }));
    }
}

fn add(list: &mut Vec<Outdated>, mut new: Outdated) {
    let around = TimeSpan::new(
        new.times.first.saturating_sub(1),
        new.times.last.saturating_add(1),
    );
    let (reason, measurement) = (new.reason, new.measurement.clone());
    let is_joined = |old: &mut Outdated| {
        old.reason == reason && old.measurement == measurement && old.times.overlaps(around)
    };
    for old in list.extract_if(.., is_joined) {
        absorb(&mut new, old);
    }
    list.push(new);
}

fn absorb(into: &mut Outdated, other: Outdated) {
    into.times = into.times.hull(other.times);
    into.until_ns = into.until_ns.max(other.until_ns);
    into.measurement
        .take_if(|own| Some(&*own) != other.measurement.as_ref());
    into.error = into.error.take().or(other.error);

    for (job, times) in other.causes {
        match into.causes.iter_mut().find(|(known, _)| *known == job) {
            Some((_, known)) => *known = known.hull(times),
            None => into.causes.push((job, times)),
        }
    }
    into.causes.truncate(MAX_CAUSES);
}

/// Joins the two closest entries that have the same reason. Returns false if there are none.
fn join_closest(list: &mut Vec<Outdated>) -> bool {
    list.sort_by_key(|outdated| (outdated.reason as u8, outdated.times));
    let closest = (1..list.len())
        .filter(|index| list[*index].reason == list[index - 1].reason)
        .min_by_key(|index| {
            list[*index]
                .times
                .first
                .saturating_sub(list[index - 1].times.last)
        });
    let Some(index) = closest else {
        return false;
    };

    let later = list.remove(index);
    absorb(&mut list[index - 1], later);
    true
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn list_stays_short_and_names_every_time_that_is_outdated(
            findings in vec((0..400_i64, 0..4_i64, 0..3_usize, 0..4_usize), 1..200),
        ) {
            let measurements = [None, Some("a".to_string()), Some("b".to_string())];
            let reasons = [OutdatedReason::SourceDeleted, OutdatedReason::Failing, OutdatedReason::NotComputed];
            let mut list = Vec::new();
            let mut outdated = std::collections::BTreeSet::new();

            for (first, length, measurement, reason) in findings {
                let times = TimeSpan::new(first, first + length);
                let measurement = measurements[measurement].clone();
                let concerned = ["a", "b"].into_iter().filter(|name| measurement.as_ref().is_none_or(|own| own == name));
                for key in concerned.flat_map(|name| (times.first..=times.last).map(move |time| (name, time))) {
                    if reason < reasons.len() {
                        outdated.insert(key);
                    } else {
                        outdated.remove(&key);
                    }
                }

                let finding = match reasons.get(reason) {
                    Some(&reason) => Finding::Outdated(Outdated { times, measurement, reason, error: None, until_ns: 0, causes: Vec::new() }),
                    None => Finding::Computed(times, measurement),
                };
                record(&mut list, &finding);
            }

            prop_assert!(list.len() <= MAX_OUTDATED);
            for (name, time) in outdated {
                let names = |entry: &Outdated| entry.times.contains(time) && entry.measurement.as_ref().is_none_or(|own| own == name);
                prop_assert!(list.iter().any(names), "{} at {}", name, time);
            }
        }
    }
}
