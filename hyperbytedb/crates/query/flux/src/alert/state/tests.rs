//! Runs the step, and the choice of a snapshot, against a model of the series and of a receiver that reads the messages.

use std::collections::BTreeSet;

use test_support::random::{SeededRng, seeds_from_env};

use super::*;
use crate::alert::missed_spell::MissedSpell;
use crate::alert::snapshot::{Candidates, StoredRun};
use crate::time::Duration;

const MINUTE_NS: i64 = 60 * SECOND_NS;
const SUBJECTS: [&str; 3] = ["a", "b", "c"];

fn bucket() -> BucketRef {
    BucketRef::Name("alerts".to_string())
}

fn settings(now_ns: i64) -> StepSettings {
    StepSettings {
        name: "Too hot".into(),
        condition: Condition {
            test: "r._value > 30.0".to_string(),
            at_least: Duration::ZERO,
        },
        has_receiver: true,
        now_ns,
    }
}

/// What the points of a series say.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Level {
    High,
    /// High, but not for long enough to begin.
    Rising,
    Low,
    Absent,
}

fn observe(subject: &str, level: Level) -> Option<Observation> {
    (level != Level::Absent).then(|| Observation {
        subject: subject.into(),
        begins: level == Level::High,
        ends: level == Level::Low,
        value: "1".into(),
        missed: None,
        late_hit_ns: None,
    })
}

/// The model of a series, and of what the receiver knows about it.
struct Series {
    level: Level,
    is_firing: bool,
    episode: u32,
    /// Whether the receiver's last word on it is FIRING.
    is_believed_firing: bool,
    /// The episodes with the words that the receiver has accepted for them.
    accepted: BTreeSet<(u32, String)>,
}

impl Series {
    fn follow_level(&mut self) {
        let was_firing = self.is_firing;
        self.is_firing = self.level == Level::High || (was_firing && self.level == Level::Rising);
        self.episode += u32::from(self.is_firing && !was_firing);
    }
}

type Snapshot = (StoredRun, BTreeMap<Name, SeriesState>);

struct World {
    rng: SeededRng,
    now_ns: i64,
    series: [Series; 3],
    /// What the receiver does with the next message.
    answer: Delivery,
    /// The result and the time of the last attempt, unless it was accepted.
    failed_attempt: Option<(Delivery, i64)>,
    memory: Option<AlertState>,
    recorded_sequence: i64,
    snapshots: Vec<Snapshot>,
    /// Snapshots that the node lacks for now.
    missing: Vec<Snapshot>,
    /// True once the node has started without its latest snapshot.
    has_lost_state: bool,
}

impl World {
    fn new(seed: u64) -> Self {
        Self {
            rng: SeededRng::new(seed),
            now_ns: 1_000_000 * MINUTE_NS,
            series: SUBJECTS.map(|_| Series {
                level: Level::Low,
                is_firing: false,
                episode: 0,
                is_believed_firing: false,
                accepted: BTreeSet::new(),
            }),
            answer: Delivery::Accepted,
            failed_attempt: None,
            memory: None,
            recorded_sequence: 0,
            snapshots: Vec::new(),
            missing: Vec::new(),
            has_lost_state: false,
        }
    }

    fn disturb(&mut self, may_lose_state: bool) {
        const LEVELS: [Level; 4] = [Level::High, Level::Rising, Level::Low, Level::Absent];
        const ANSWERS: [Delivery; 3] =
            [Delivery::Accepted, Delivery::Unconfirmed, Delivery::NotSent];

        match self.rng.below(20) {
            0..=5 => self.series[self.rng.below(3)].level = LEVELS[self.rng.below(4)],
            6 | 7 => self.answer = ANSWERS[self.rng.below(3)],
            8 | 9 if may_lose_state || self.has_latest_snapshot() => self.memory = None,
            10 if may_lose_state => {
                let kept = self.snapshots.len().saturating_sub(1 + self.rng.below(8));
                self.missing.extend(self.snapshots.drain(kept..));
            }
            11 => self.snapshots.append(&mut self.missing),
            12 => self.now_ns += self.rng.between(1, 300).cast_signed() * MINUTE_NS,
            13 => self.now_ns -= self.rng.between(1, 300).cast_signed() * MINUTE_NS,
            _ => {}
        }
    }

    fn has_latest_snapshot(&self) -> bool {
        let is_latest = |(run, _): &Snapshot| run.sequence == Some(self.recorded_sequence);
        self.recorded_sequence == 0 || self.snapshots.iter().any(is_latest)
    }

    fn load(&mut self) -> AlertState {
        self.has_lost_state |= !self.has_latest_snapshot();
        let runs = || self.snapshots.iter().map(|(run, _)| *run);
        let candidates = Candidates {
            newest: runs()
                .filter(|run| run.time_ns <= self.now_ns)
                .max_by_key(|run| run.time_ns),
            highest: runs().max_by_key(|run| run.sequence),
            recorded_sequence: self.recorded_sequence,
        };

        let chosen = self
            .snapshots
            .iter()
            .find(|(run, _)| Some(*run) == candidates.choose());
        let series = chosen.map(|(_, series)| series.clone());
        candidates.resume(bucket(), series.unwrap_or_default())
    }

    fn run(&mut self) {
        self.now_ns += MINUTE_NS;
        self.series.iter_mut().for_each(Series::follow_level);
        let observations: Vec<_> = SUBJECTS
            .iter()
            .zip(&self.series)
            .filter_map(|(subject, series)| observe(subject, series.level))
            .collect();

        let previous = self.memory.take().unwrap_or_else(|| self.load());
        assert!(!previous.outdates(self.now_ns, self.now_ns));
        let mut transition = step(&previous, &observations, &settings(self.now_ns));
        if let Some(message) = &transition.message {
            self.receive(message);
            transition.state.settle(self.answer);
        }

        let state = transition.state;
        assert!(state.sequence > self.recorded_sequence);
        self.recorded_sequence = state.sequence;
        self.memory = Some(state.for_next_run());
        // Some writes fail.
        if self.rng.below(10) > 0 {
            let run = StoredRun {
                time_ns: state.time_ns,
                sequence: Some(state.sequence),
                has_receiver: true,
            };
            self.snapshots.push((run, state.series));
        }
    }

    fn receive(&mut self, message: &Message) {
        let firing = self.series.iter().filter(|series| series.is_firing).count();
        assert!(message.firing == firing || self.has_lost_state);

        let is_accepted = self.answer == Delivery::Accepted;
        self.failed_attempt = (!is_accepted).then_some((self.answer, self.now_ns));
        let is_passed_on = self.answer == Delivery::Unconfirmed && self.rng.below(2) == 0;
        if !is_accepted && !is_passed_on {
            return;
        }

        for line in message.text.lines().skip(1) {
            let (word, rest) = line.split_once(' ').unwrap();
            let index = SUBJECTS.iter().position(|name| rest.starts_with(name));
            let series = &mut self.series[index.unwrap()];
            series.is_believed_firing = word == "FIRING";

            if is_accepted {
                let is_new = series.accepted.insert((series.episode, word.to_string()));
                assert!(is_new || self.has_lost_state, "accepted twice: {line}");
            }
        }
    }

    /// The receiver may be behind only just after a failed attempt, or during the pause that follows one.
    fn check(&self) {
        let is_excused = match self.failed_attempt {
            Some((Delivery::Unconfirmed, time_ns)) => {
                (time_ns..time_ns + 30 * MINUTE_NS).contains(&self.now_ns)
            }
            Some((_, time_ns)) => time_ns == self.now_ns,
            None => false,
        };
        if is_excused {
            return;
        }

        for series in &self.series {
            assert!(series.level != Level::High || series.is_believed_firing);
            if !self.has_lost_state {
                assert_eq!(series.is_believed_firing, series.is_firing);
            }
        }
    }
}

#[test]
fn receiver_knows_what_fires_whatever_fails_and_hears_nothing_twice_unless_state_is_lost() {
    for seed in seeds_from_env("ALERT_SEEDS", 200) {
        println!("seed {seed}");
        let mut world = World::new(seed);
        for _ in 0..300 {
            world.disturb(seed % 2 == 0);
            world.run();
            world.check();
        }
    }
}

/// The minutes at which an alert attempts a message that always has this result. `b` begins to fire at `b_from`.
fn attempts(minutes: impl IntoIterator<Item = i64>, delivery: Delivery, b_from: i64) -> Vec<i64> {
    let mut state = AlertState::empty(bucket());
    let mut attempts = Vec::new();
    for minute in minutes {
        let mut observations = Vec::from_iter(observe("a", Level::High));
        observations.extend(observe("b", Level::High).filter(|_| minute >= b_from));

        let transition = step(&state, &observations, &settings(minute * MINUTE_NS));
        state = transition.state;
        if transition.message.is_some() {
            state.settle(delivery);
            attempts.push(minute);
        }
    }
    attempts
}

#[test]
fn unconfirmed_message_is_repeated_after_a_pause_that_doubles_up_to_thirty_minutes() {
    assert_eq!(
        attempts(0..130, Delivery::Unconfirmed, i64::MAX),
        [0, 1, 2, 4, 8, 16, 32, 62, 92, 122]
    );
}

#[test]
fn new_change_or_a_clock_that_is_set_back_ends_the_pause() {
    assert_eq!(
        attempts(0..15, Delivery::Unconfirmed, 10),
        [0, 1, 2, 4, 8, 10, 11, 12, 14]
    );
    assert_eq!(
        attempts([100, 200, 0, 1, 2, 3], Delivery::Unconfirmed, i64::MAX),
        [100, 200, 0, 1, 2]
    );
}

#[test]
fn last_message_about_a_series_that_still_fires_never_says_that_its_missed_spell_is_over() {
    let says_over = |levels: [Level; 2]| {
        let mut observations = levels.map(|level| observe("a", level).unwrap());
        observations[0].missed = Some(MissedSpell {
            fired_ns: 0,
            ended_ns: MINUTE_NS,
            value: "1".into(),
        });

        let mut state = AlertState::empty(bucket());
        let mut verdicts = Vec::new();
        for (minute, seen) in (2..).zip(observations) {
            let transition = step(&state, &[seen], &settings(minute * MINUTE_NS));
            verdicts.extend(
                transition
                    .message
                    .map(|message| message.text.contains("until")),
            );
            state = transition.state;
            state.settle(Delivery::Accepted);
        }
        verdicts
    };

    assert_eq!(says_over([Level::Rising, Level::High]), [false]);
    assert_eq!(says_over([Level::Low, Level::Rising]), [true, false]);
    assert_eq!(says_over([Level::Low, Level::High]), [true, false]);
}

#[test]
fn message_that_has_not_left_the_node_is_tried_by_every_run() {
    assert_eq!(attempts(0..6, Delivery::NotSent, 9), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn snapshot_of_an_earlier_release_counts_unless_this_one_has_run_after_it() {
    let run = |minute: i64, sequence| StoredRun {
        time_ns: minute * MINUTE_NS,
        sequence,
        has_receiver: true,
    };
    let choose = |highest, recorded_sequence| {
        let candidates = Candidates {
            newest: Some(run(5, None)),
            highest: Some(highest),
            recorded_sequence,
        };
        let state = candidates.resume(bucket(), BTreeMap::new());
        (state.time_ns / MINUTE_NS, state.sequence)
    };

    assert_eq!(choose(run(3, Some(7)), 0), (5, 7));
    assert_eq!(choose(run(3, Some(7)), 7), (5, 7));
    assert_eq!(choose(run(900, Some(7)), 0), (5, 7));
    assert_eq!(choose(run(900, Some(7)), 7), (900, 7));
}
