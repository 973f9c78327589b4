use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use test_support::random::SeededRng;

use super::*;

const POINTS: usize = 6;
/// The number of steps for which a request can be held back. A step takes a second.
const TIMEOUT_STEPS: u64 = 8;

#[derive(Clone, Copy)]
enum Fate {
    Confirmed,
    /// The destination answers with an error, and stores nothing.
    Failed,
    Lost,
    /// Lands without a confirmation after this many steps.
    Late(u64),
    /// Lands at once and again after this many steps, without a confirmation.
    Twice(u64),
}

/// What survives a restart.
#[derive(Clone, Copy, Default)]
struct StoredProgress {
    cursor: Version,
    pass_end: Option<Version>,
    position: usize,
}

/// A source, a sender that makes one request for each point, and a destination. A value is its version.
struct Model {
    started: Instant,
    step: u64,
    last_version: u64,
    source: BTreeMap<usize, Version>,
    destination: BTreeMap<usize, Version>,
    /// The step at which each lands, its point and its value.
    held_back: Vec<(u64, usize, Version)>,
    cursor: Cursor,
    /// The next point of the pass.
    position: usize,
    /// The values that the reader does not read again.
    read: BTreeSet<Version>,
    outbox: Option<(usize, Version)>,
    stored: StoredProgress,
}

impl Model {
    fn new() -> Self {
        Self {
            started: Instant::now(),
            step: 0,
            last_version: 0,
            source: BTreeMap::new(),
            destination: BTreeMap::new(),
            held_back: Vec::new(),
            cursor: Cursor::resume(Version::ZERO, None, Some(0)),
            position: 0,
            read: BTreeSet::new(),
            outbox: None,
            stored: StoredProgress::default(),
        }
    }

    fn time_in(&self, steps: u64) -> Instant {
        self.started + Duration::from_secs(self.step + steps)
    }

    fn write(&mut self, point: usize) {
        self.last_version += 1;
        self.source.insert(point, Version(self.last_version));
    }

    fn store(&mut self) {
        if self.outbox.is_none() {
            self.stored = StoredProgress {
                cursor: self.cursor.version,
                pass_end: self.cursor.pass_end.map(|_| self.cursor.safe_cursor()),
                position: self.position,
            };
        }
    }

    fn restart(&mut self) {
        self.cursor = Cursor::resume(self.stored.cursor, self.stored.pass_end, Some(0));
        self.cursor.record_unconfirmed(self.time_in(TIMEOUT_STEPS));
        self.position = self.stored.position;
        self.read.clear();
        self.outbox = None;
    }

    /// Makes at most one request.
    fn run_step(&mut self, fate: Fate, is_large: bool) {
        self.step += 1;
        let step = self.step;
        for (_, point, value) in self.held_back.extract_if(.., |held| held.0 <= step) {
            self.destination.insert(point, value);
        }

        if !self.cursor.is_in_pass() {
            let arrived_below = Version(self.last_version + 1);
            match self
                .cursor
                .begin_pass(self.time_in(0), arrived_below, || is_large)
            {
                PassStart::Wait => return,
                PassStart::AllValues => self.read.clear(),
                PassStart::NewValues => {}
            }
        }

        while self.outbox.is_none() && self.position < POINTS {
            if let Some(&value) = self.source.get(&self.position)
                && value >= self.cursor.version
                && self.read.insert(value)
            {
                self.outbox = Some((self.position, value));
            }
            self.position += 1;
        }

        match self.outbox {
            Some((point, value)) => self.send(point, value, fate),
            None => {
                self.cursor.end_pass();
                self.position = 0;
            }
        }
    }

    fn send(&mut self, point: usize, value: Version, fate: Fate) {
        if matches!(fate, Fate::Confirmed | Fate::Twice(_)) {
            self.destination.insert(point, value);
        }
        if let Fate::Late(steps) | Fate::Twice(steps) = fate {
            self.held_back.push((self.step + steps, point, value));
        }

        match fate {
            Fate::Confirmed => self.outbox = None,
            Fate::Failed => {}
            _ => self.cursor.record_unconfirmed(self.time_in(TIMEOUT_STEPS)),
        }
    }

    fn has_delivered_all_below_the_cursor(&self) -> bool {
        let mut source = self.source.iter();
        source.all(|(point, value)| {
            *value >= self.cursor.version || self.destination.get(point) == Some(value)
        })
    }
}

#[test]
fn destination_has_every_value_below_the_cursor_although_requests_fail_land_late_or_land_twice() {
    for seed in 0..500 {
        let mut rng = SeededRng::new(seed);
        let mut model = Model::new();
        for _ in 0..400 {
            match rng.below(40) {
                0 => model.restart(),
                1..=6 => model.store(),
                7..=16 => model.write(rng.below(POINTS)),
                _ => {}
            }

            let delay = 1 + rng.below_u64(TIMEOUT_STEPS);
            let fate = match rng.below(12) {
                0 => Fate::Failed,
                1 => Fate::Lost,
                2 | 3 => Fate::Late(delay),
                4 => Fate::Twice(delay),
                _ => Fate::Confirmed,
            };
            model.run_step(fate, rng.below(10) == 0);
            assert!(model.has_delivered_all_below_the_cursor(), "seed {seed}");
        }

        for _ in 0..100 {
            model.run_step(Fate::Confirmed, false);
        }
        assert_eq!(model.destination, model.source, "seed {seed}");
        assert!(model.cursor.version.0 > model.last_version, "seed {seed}");
    }
}

#[test]
fn cursor_keeps_up_if_every_third_request_is_lost() {
    let mut model = Model::new();
    for step in 0..1000 {
        model.write(0);
        let fate = [Fate::Lost, Fate::Confirmed, Fate::Confirmed][step % 3];
        model.run_step(fate, false);

        let lag_steps = model.last_version.saturating_sub(model.cursor.version.0);
        assert!(lag_steps <= 4 * TIMEOUT_STEPS, "{lag_steps} at step {step}");
    }
}

#[test]
fn pass_moves_no_cursor_if_the_node_has_lacked_points_meanwhile() {
    for (round, wanted) in [(Some(1), 9), (Some(2), 3), (None, 3)] {
        let mut cursor = Cursor::resume(Version(3), None, Some(1));
        cursor.begin_pass(Instant::now(), Version(9), || false);
        cursor.observe_round(round);
        assert_eq!(cursor.end_pass(), Version(wanted), "{round:?}");
    }
}

#[test]
fn request_from_a_node_that_lacked_points_holds_the_cursor_below_those_points() {
    let now = Instant::now();
    let mut cursor = Cursor::resume(Version(3), None, Some(1));
    cursor.begin_pass(now, Version(9), || false);
    cursor.record_unconfirmed(now + Duration::from_secs(1));
    cursor.observe_round(Some(2));
    cursor.end_pass();

    cursor.begin_pass(now, Version(20), || false);
    cursor.observe_round(Some(2));
    assert_eq!(cursor.end_pass(), Version(3));
}
