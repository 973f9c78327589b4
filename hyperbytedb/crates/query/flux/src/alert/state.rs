//! The state machine of an alert. It does no I/O, and reads no clock. Times are in nanoseconds since 1970.
//!
//! A run calls [`step`], sends the message if there is one, and passes the result to [`AlertState::settle`].
//!
//! The states follow those of Prometheus' `rules/alerting.go`. There is no state "pending", because `atLeast` is
//! decided from the points themselves.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use foldhash::HashMap;
use points::TimeSpan;

use super::message::{self, Condition, Message};
use super::missed_spell::Episodes;
use super::observation::Observation;
use crate::storage::BucketRef;
use crate::time::SECOND_NS;
use crate::value::Name;

const MAX_PAUSE_NS: i64 = 30 * 60 * SECOND_NS;

/// The state of a series. Messages list series in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    Firing,
    /// It fired, and then had no point for `forget`.
    Gone,
    Ok,
}

impl Phase {
    pub const ALL: [Self; 3] = [Self::Firing, Self::Gone, Self::Ok];

    /// The value of the stored field `state`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Firing => "firing",
            Self::Gone => "gone",
            Self::Ok => "ok",
        }
    }

    fn next(self, observation: Option<&Observation>) -> Self {
        match (self, observation) {
            (Self::Firing, None) => Self::Gone,
            (ended, None) => ended,
            (Self::Firing, Some(seen)) if seen.ends => Self::Ok,
            (Self::Firing, Some(_)) => Self::Firing,
            (_, Some(seen)) if seen.fires() => Self::Firing,
            (_, Some(_)) => Self::Ok,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SeriesState {
    pub phase: Phase,
    /// When it last began to fire.
    pub since_ns: i64,
    /// Whether the receiver has accepted a message with this phase.
    pub is_delivered: bool,
    pub value: Name,
    /// Whether it fires only for a missed spell, of which its value says that it has ended. It is not stored.
    pub has_spell_ended: bool,
}

impl SeriesState {
    /// Returns true if the next run must know of it.
    pub fn is_open(&self) -> bool {
        self.phase == Phase::Firing || !self.is_delivered
    }
}

/// The attempts at a message that the receiver has not accepted, but may have acted on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Attempts {
    first_ns: i64,
    last_ns: i64,
}

impl Attempts {
    /// The pause is as long as the message has waited so far. A time before it means that the clock was set back.
    fn is_pausing(self, now_ns: i64) -> bool {
        let pause_ns = self.last_ns.saturating_sub(self.first_ns).min(MAX_PAUSE_NS);
        (self.last_ns..self.last_ns.saturating_add(pause_ns)).contains(&now_ns)
    }
}

/// What has become of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivery {
    Accepted,
    /// It was refused or not answered. The receiver may still have passed it on.
    Unconfirmed,
    /// No request has left the node.
    NotSent,
    /// The script's `send` has filtered it out.
    Withheld,
}

/// What an alert remembers from one run to the next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertState {
    /// Where its snapshots are stored. Only those who may read that bucket may learn the state.
    pub(crate) bucket: BucketRef,
    /// The `now()` of the run that has computed it.
    pub(crate) time_ns: i64,
    pub(crate) sequence: i64,
    pub(crate) has_receiver: bool,
    /// By subject. A series that is missing is OK, and the receiver knows it.
    pub(crate) series: BTreeMap<Name, SeriesState>,
    attempts: Option<Attempts>,
}

impl AlertState {
    /// The state before the first run.
    pub(crate) fn empty(bucket: BucketRef) -> Self {
        Self {
            bucket,
            time_ns: i64::MIN,
            sequence: 0,
            has_receiver: false,
            series: BTreeMap::new(),
            attempts: None,
        }
    }

    /// The number of the state, which grows with each run.
    #[must_use]
    pub fn sequence(&self) -> i64 {
        self.sequence
    }

    /// Lets the next run send an undelivered message at once.
    pub fn end_pause(&mut self) {
        self.attempts = None;
    }

    /// Records what has become of the message of the step that gave this state.
    pub(crate) fn settle(&mut self, delivery: Delivery) {
        for series in self.series.values_mut() {
            series.is_delivered |= match delivery {
                Delivery::Accepted => true,
                // A script may want to hear of no ends. Those must not pile up, and return with its next message.
                Delivery::Withheld => series.phase != Phase::Firing,
                Delivery::Unconfirmed | Delivery::NotSent => false,
            };
        }

        let now_ns = self.time_ns;
        self.attempts = (delivery == Delivery::Unconfirmed).then(|| Attempts {
            first_ns: self
                .attempts
                .map_or(now_ns, |earlier| earlier.first_ns.min(now_ns)),
            last_ns: now_ns,
        });
    }

    /// Adds what it knows to the episodes of its snapshots, some of which may not have been stored.
    pub(crate) fn add_episodes(&self, episodes: &mut Episodes, now_ns: i64) {
        for (subject, series) in &self.series {
            let times = TimeSpan::new(series.since_ns, now_ns);
            episodes.entry(subject.clone()).or_default().push(times);
        }
    }

    /// A copy without the series whose end has been delivered.
    pub(crate) fn for_next_run(&self) -> Self {
        let mut state = self.clone();
        state.series.retain(|_, series| series.is_open());
        state
    }

    /// Returns true if a run for `now_ns` would send stale news. A state that lies beyond the node's clock was left by
    /// a wrong one, and must not mute the alert.
    pub(crate) fn outdates(&self, now_ns: i64, present_ns: i64) -> bool {
        now_ns < self.time_ns && self.time_ns <= present_ns
    }
}

/// What a step must know of its run.
#[derive(Debug, Clone)]
pub(crate) struct StepSettings {
    /// The name of the task.
    pub name: Name,
    pub condition: Condition,
    pub has_receiver: bool,
    pub now_ns: i64,
}

/// The result of a step.
#[derive(Debug)]
pub(crate) struct Transition {
    /// The series that the message names are undelivered in it.
    pub state: AlertState,
    pub message: Option<Message>,
    /// The number of subjects that were observed.
    pub series_count: usize,
}

/// Gives each series that is observed or remembered its new state.
pub(crate) fn step(
    previous: &AlertState,
    observations: &[Observation],
    settings: &StepSettings,
) -> Transition {
    let observed = by_subject(observations);
    let beginning = observed
        .values()
        .filter(|seen| seen.fires() && !previous.series.contains_key(&seen.subject))
        .map(|seen| &seen.subject);
    // A receiver that has been added has not heard of the series that fire.
    let is_new_receiver = settings.has_receiver && !previous.has_receiver;

    let mut series = BTreeMap::new();
    let mut has_news = false;
    for subject in previous.series.keys().chain(beginning) {
        let before = previous.series.get(subject);
        let seen = observed.get(&**subject).copied();
        let old_phase = before.map_or(Phase::Ok, |before| before.phase);
        let phase = old_phase.next(seen);
        // The receiver was told that the spell is over, so it must hear if the series goes on firing.
        let was_spell_over = before.is_some_and(|before| before.has_spell_ended);
        let is_news = phase != old_phase || is_new_receiver || was_spell_over;
        let has_begun = phase == Phase::Firing && old_phase != Phase::Firing;

        let mut after = SeriesState {
            phase,
            since_ns: before
                .filter(|_| !has_begun)
                .map_or(settings.now_ns, |before| before.since_ns),
            is_delivered: !is_news && before.is_some_and(|before| before.is_delivered),
            value: seen.map_or_else(|| "no recent point".into(), |seen| seen.value.clone()),
            has_spell_ended: false,
        };
        if let Some(hit_ns) = seen.and_then(|seen| seen.late_hit_ns.filter(|_| has_begun)) {
            after.since_ns = hit_ns;
        }
        // A spell that goes on is the more urgent news.
        if let Some(seen) = seen.filter(|seen| has_begun && !seen.begins)
            && let Some(spell) = &seen.missed
        {
            after.since_ns = spell.fired_ns;
            // A recent hit keeps the series firing, and a new spell would then be no news.
            if seen.ends {
                after.value = message::describe_missed(spell);
                after.has_spell_ended = true;
            }
        }

        series.insert(subject.clone(), after);
        has_news |= is_news;
    }

    let attempts = previous.attempts.filter(|_| !has_news);
    let message = if attempts.is_some_and(|attempts| attempts.is_pausing(settings.now_ns)) {
        None
    } else {
        message::compose(&series, observed.keys().copied(), settings)
    };
    let state = AlertState {
        bucket: previous.bucket.clone(),
        time_ns: settings.now_ns,
        sequence: previous.sequence.saturating_add(1),
        has_receiver: settings.has_receiver,
        series,
        attempts,
    };
    Transition {
        state,
        message,
        series_count: observed.len(),
    }
}

/// Tags with spaces can give two series the same subject. The one that fires counts.
fn by_subject(observations: &[Observation]) -> HashMap<&str, &Observation> {
    let urgency = |seen: &Observation| (!seen.ends, seen.begins, seen.fires());

    let mut observed = HashMap::<&str, &Observation>::default();
    for seen in observations {
        let chosen = observed.entry(&*seen.subject).or_insert(seen);
        if urgency(seen) > urgency(chosen) {
            *chosen = seen;
        }
    }
    observed
}
