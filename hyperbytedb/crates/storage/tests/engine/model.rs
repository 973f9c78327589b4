//! Compares random histories of a node with a map in memory. A history has writes in order, late and repeated, deletes
//! of all kinds, changed policies, clocks that advance and jump, flushes, all kinds of compactions, views held during
//! these, stops before any effect, and restarts. Other steps may run in the middle of a flush or a compaction. The
//! visible points must always match the map.
//!
//! `MODEL_SEEDS` sets the number of histories, `TEST_SEED` the first seed, and `MODEL_STEPS` the steps of each. The
//! same histories must notice if the engine breaks any of the rules for compaction.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_schema::DataType;
use parking_lot::Mutex;
use points::TagSet;
use storage::faults::{FaultInjector, Rule};
use storage::{
    Engine, EngineConfig, Environment, MeasurementScope, MonotonicClock, Origin, PolicyChange,
    ReadView, SeriesPredicate, TableName, WriteRequest,
};
use test_support::random::{Random, seed_or};
use test_support::setting::number;

use crate::changes::{Changes, Delete};
use crate::common::{HandClock, HandTicks, Value, batch, block_on, hand_clock, host_of};

const HOUR: i64 = 3_600_000_000_000;
const DAY: i64 = 24 * HOUR;
const NOON: i64 = 19_700 * DAY + 12 * HOUR;
const ALWAYS: (i64, i64) = (i64::MIN, i64::MAX);
/// Points of the second policy expire.
const POLICIES: [&str; 2] = ["autogen", "short"];
const MEASUREMENTS: [&str; 2] = ["m", "n"];
const HOSTS: [&str; 4] = ["a", "b", "c", "d"];
/// The last one is also a tag key.
const FIELDS: [&str; 3] = ["v", "w", "x"];

/// Signed random numbers. The seeds of the regression tests depend on this exact sequence.
struct Dice(Random);

impl Dice {
    fn below(&mut self, end: i64) -> i64 {
        (self.0.next_u64() >> 1) as i64 % end.max(1)
    }

    fn of<'a, T>(&mut self, list: &'a [T]) -> &'a T {
        &list[self.below(list.len() as i64) as usize]
    }
}

/// A step that changes the points.
#[derive(Debug, Clone)]
enum Change {
    Write {
        policy: usize,
        measurement: usize,
        /// Host, whether it has the tag `x`, time, field, value.
        points: Vec<(usize, bool, i64, usize, i64)>,
    },
    Delete {
        policy: Option<usize>,
        measurement: Option<usize>,
        host: Option<usize>,
        time: (i64, i64),
    },
    DropMeasurement(usize),
    /// Sets the duration to a number of days.
    AlterPolicy(i64),
}

#[derive(Debug, Clone)]
enum Step {
    Change(Change),
    Flush,
    /// Runs other changes in the middle of a flush.
    FlushWith(Vec<Change>),
    /// As the engine runs it automatically.
    Merge,
    Compact,
    CompactWith(Vec<Change>),
    Expire,
    /// Advances the clocks by a number of hours.
    Pass(i64),
    /// The wall clock jumps ahead and is corrected again.
    Jump,
    Restart,
    /// Fails all effects after the given number, then restarts the node.
    Stop(i64),
    /// Takes a view and keeps it.
    Look,
    /// Reads the held views and drops them.
    LookAgain,
}

fn change(dice: &mut Dice, now: i64) -> Change {
    let time = |dice: &mut Dice| match dice.below(8) {
        0..4 => now - dice.below(2 * HOUR),
        4 | 5 => (now - dice.below(20 * DAY)) / HOUR * HOUR,
        6 => now / DAY * DAY - dice.below(3) * DAY,
        _ => (dice.below(19_000)) * DAY,
    };
    match dice.below(16) {
        0 | 1 => {
            let (a, b) = (time(dice), time(dice));
            Change::Delete {
                policy: (dice.below(3) == 0).then(|| dice.below(2) as usize),
                measurement: (dice.below(4) > 0).then(|| dice.below(2) as usize),
                host: (dice.below(3) > 0).then(|| dice.below(4) as usize),
                time: match dice.below(3) {
                    0 => ALWAYS,
                    1 => (i64::MIN, a),
                    _ => (a.min(b), a.max(b)),
                },
            }
        }
        2 if dice.below(3) == 0 => Change::DropMeasurement(dice.below(2) as usize),
        3 if dice.below(2) == 0 => Change::AlterPolicy(2 + dice.below(20)),
        _ => {
            let count = 1 + dice.below(12);
            let point = |dice: &mut Dice| {
                let (host, tag) = (dice.below(4) as usize, dice.below(8) == 0);
                (
                    host,
                    tag,
                    time(dice),
                    dice.below(3) as usize,
                    dice.below(1_000),
                )
            };
            Change::Write {
                policy: usize::from(dice.below(3) == 0),
                measurement: usize::from(dice.below(4) == 0),
                points: (0..count).map(|_| point(dice)).collect(),
            }
        }
    }
}

fn step(dice: &mut Dice, now: i64) -> Step {
    let changes = |dice: &mut Dice| {
        let count = 1 + dice.below(3);
        (0..count).map(|_| change(dice, now)).collect()
    };
    match dice.below(100) {
        0..45 => Step::Change(change(dice, now)),
        45..60 => Step::Flush,
        60..64 => Step::FlushWith(changes(dice)),
        64..74 => Step::Merge,
        74..78 => Step::Compact,
        78..81 => Step::CompactWith(changes(dice)),
        81..84 => Step::Expire,
        84..89 => Step::Pass(*dice.of(&[1, 2, 5, 24, 24 * 9])),
        89 => Step::Jump,
        90..92 => Step::Restart,
        92..95 => Step::Stop(dice.below(40)),
        95..98 => Step::Look,
        _ => Step::LookAgain,
    }
}

/// Policy, measurement, series, time, field.
type Key = (usize, usize, String, i64, usize);
type Points = BTreeMap<Key, Value>;

/// The expected visible points.
#[derive(Debug, Clone)]
struct Model {
    points: Points,
    /// Points that have expired at some time. A longer policy makes them visible again if their file still exists.
    expired: Points,
    /// The duration of the second policy in nanoseconds.
    duration: i64,
}

impl Model {
    fn cutoff(&self, policy: usize, now: i64) -> i64 {
        match policy {
            0 => i64::MIN,
            _ => now - self.duration,
        }
    }

    /// Records the points that have expired by now.
    fn expire(&mut self, now: i64) {
        let keys = self.points.keys();
        let past = keys.filter(|key| key.3 < self.cutoff(key.0, now));
        for key in past.cloned().collect::<Vec<_>>() {
            if let Some(value) = self.points.remove(&key) {
                self.expired.insert(key, value);
            }
        }
    }

    fn retain(&mut self, is_kept: impl Fn(&Key) -> bool) {
        self.points.retain(|key, _| is_kept(key));
        self.expired.retain(|key, _| is_kept(key));
    }

    fn apply(&mut self, change: &Change, now: i64) {
        self.expire(now);
        match change {
            Change::Write {
                policy,
                measurement,
                points,
            } => {
                for (host, tag, time, field, value) in points {
                    if *time < self.cutoff(*policy, now) {
                        continue;
                    }
                    let series = host_of(&tags_of(*host, *tag));
                    let key = (*policy, *measurement, series, *time, *field);
                    self.expired.remove(&key);
                    self.points.insert(key, value_of(*field, *value));
                }
            }
            Change::Delete {
                policy,
                measurement,
                host,
                time,
            } => self.retain(|key| {
                let is_met = policy.is_none_or(|policy| policy == key.0)
                    && measurement.is_none_or(|measurement| measurement == key.1)
                    && host.is_none_or(|host| key.2.split(',').next() == Some(HOSTS[host]))
                    && time.0 <= key.3
                    && key.3 <= time.1;
                !is_met
            }),
            Change::DropMeasurement(dropped) => self.retain(|key| key.1 != *dropped),
            Change::AlterPolicy(days) => {
                self.duration = days * DAY;
                self.expire(now);
            }
        }
    }

    /// Describes the difference to the visible points, if any.
    fn check(&mut self, seen: &Points, now: i64) -> Result<(), String> {
        self.expire(now);
        for (key, value) in &self.points {
            if seen.get(key) != Some(value) {
                return Err(format!(
                    "{key:?}: expected {value:?}, found {:?}",
                    seen.get(key)
                ));
            }
        }
        for (key, value) in seen {
            let is_known = self.points.contains_key(key) || self.expired.get(key) == Some(value);
            if !is_known {
                return Err(format!("{key:?}: expected no value, found {value:?}"));
            }
        }
        Ok(())
    }
}

fn tags_of(host: usize, tag: bool) -> TagSet {
    let mut tags = TagSet(vec![("host".into(), HOSTS[host].into())]);
    if tag {
        tags.0.push(("x".into(), "t".into()));
    }
    tags
}

fn value_of(field: usize, value: i64) -> Value {
    match field {
        0 => Value::Float((value as f64).to_bits()),
        _ => Value::Int(value),
    }
}

type Interruption = Box<dyn FnOnce() + Send>;

/// Stops all effects after a number of them, runs other changes in the middle of one, and breaks a rule.
struct World {
    effects_left: AtomicI64,
    /// Runs before a later effect on a file, after the given number of them.
    interruption: Mutex<Option<(i64, Interruption)>>,
    broken: Option<Rule>,
}

impl FaultInjector for World {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        if self.effects_left.fetch_sub(1, Ordering::SeqCst) <= 0 {
            return Err(io::Error::other(format!("stopped before a {effect}")));
        }
        // No lock is held before these effects.
        if ["file create", "file sync", "directory sync"].contains(&effect) {
            let due = {
                let mut interruption = self.interruption.lock();
                let is_due = interruption.as_mut().is_some_and(|(left, _)| {
                    *left -= 1;
                    *left < 0
                });
                interruption.take_if(|_| is_due)
            };
            if let Some((_, happen)) = due {
                happen();
            }
        }
        Ok(())
    }

    fn breaks(&self, rule: Rule) -> bool {
        self.broken == Some(rule)
    }
}

/// The state of a node during its history.
struct Life<'a> {
    directory: &'a Path,
    keep_versions: bool,
    world: Arc<World>,
    clock: Arc<HandClock>,
    ticks: Arc<HandTicks>,
    jumps: u32,
    engine: Option<Arc<Engine>>,
    model: Arc<Mutex<Model>>,
    /// With the points visible at that time; later deletes may hide some of them.
    views: Vec<(ReadView, Points)>,
}

/// The error that stopped a change.
type Failed = storage::StorageError;

fn name(policy: usize, measurement: usize) -> TableName {
    TableName {
        database: "db".into(),
        policy: POLICIES[policy].into(),
        measurement: MEASUREMENTS[measurement].into(),
    }
}

fn make(engine: &Engine, change: &Change) -> Result<(), Failed> {
    match change {
        Change::Write {
            policy,
            measurement,
            points,
        } => {
            let fields: Vec<[(&str, Value); 1]> = points
                .iter()
                .map(|point| [(FIELDS[point.3], value_of(point.3, point.4))])
                .collect();
            let plain: Vec<_> = points
                .iter()
                .zip(&fields)
                .map(|(point, fields)| ("", point.2, fields.as_slice()))
                .collect();
            let mut batch = batch(MEASUREMENTS[*measurement], &plain);
            for (table, point) in batch.tables.iter_mut().zip(points) {
                table.series = vec![tags_of(point.0, point.1)];
            }
            let written = engine.write(WriteRequest {
                database: "db".into(),
                policy: Some(POLICIES[*policy].into()),
                batch,
                origin: Origin::Local,
                returns_stored: false,
                options: Default::default(),
            });
            block_on(written).map(|_report| ())
        }
        Change::Delete {
            policy,
            measurement,
            host,
            time,
        } => engine.delete(&Delete {
            database: "db",
            policy: policy.map(|policy| POLICIES[policy]),
            measurements: &measurement.map_or(MeasurementScope::All, |measurement| {
                MeasurementScope::One(MEASUREMENTS[measurement].into())
            }),
            series: &host.map_or(SeriesPredicate::All, |host| {
                SeriesPredicate::Equal("host".into(), HOSTS[host].into())
            }),
            time: *time,
        }),
        Change::DropMeasurement(measurement) => {
            engine.drop_measurement("db", MEASUREMENTS[*measurement])
        }
        Change::AlterPolicy(days) => engine.alter_policy("db", POLICIES[1], &short(*days)),
    }
}

fn short(days: i64) -> PolicyChange {
    PolicyChange {
        duration_ns: Some(days * DAY),
        shard_duration_ns: Some(DAY),
        ..PolicyChange::default()
    }
}

/// All points of a view, merged as a whole.
fn read(view: &ReadView, policy: usize, measurement: usize) -> Result<Points, String> {
    let columns: Vec<u32> = (0..view.columns.len() as u32).collect();
    let mut seen = Points::new();
    for rows in view.rows(&columns) {
        let rows = rows.map_err(|error| error.to_string())?;
        for column in &rows.columns {
            let field = view.columns[column.id as usize].name.as_str();
            let field = FIELDS.iter().position(|own| *own == field);
            for row in (0..rows.len()).filter(|row| column.values.is_valid(*row)) {
                let value = match column.values.data_type() {
                    DataType::Float64 => Value::Float(
                        column
                            .values
                            .as_primitive::<Float64Type>()
                            .value(row)
                            .to_bits(),
                    ),
                    _ => Value::Int(column.values.as_primitive::<Int64Type>().value(row)),
                };
                let tags = view.table.with_series(|all| all.tags(rows.series[row]));
                let field = field.ok_or("found a field that was never written")?;
                let key = (policy, measurement, host_of(&tags), rows.times[row], field);
                if seen.insert(key, value).is_some() {
                    return Err(format!("a point is seen twice at {}", rows.times[row]));
                }
            }
        }
    }
    Ok(seen)
}

impl Life<'_> {
    fn now(&self) -> i64 {
        self.clock.0.load(Ordering::SeqCst)
    }

    fn engine(&self) -> &Arc<Engine> {
        self.engine.as_ref().unwrap()
    }

    fn start(&mut self) -> Result<(), String> {
        let mut config = EngineConfig::in_directory(self.directory);
        config.sync = storage::Sync::Off;
        config.flush_age = Duration::from_secs(36_000_000);
        config.layout.keep_versions = self.keep_versions;
        config.compaction.rest = Duration::from_secs(3600);
        config.compaction.target_bytes = 20_000;
        let environment = Environment {
            clock: self.clock.clone(),
            monotonic: self.ticks.clone() as Arc<dyn MonotonicClock>,
            faults: self.world.clone(),
            ..Environment::default()
        };
        self.world.effects_left.store(i64::MAX, Ordering::SeqCst);
        let engine = Engine::open_with(config, environment).map_err(|error| error.to_string())?;
        engine.create_database("db", None).unwrap();
        let policies = engine.with_schema(|schema| schema.databases["db"].policies.len());
        if policies == 1 {
            let days = self.model.lock().duration / DAY;
            engine
                .create_policy("db", POLICIES[1], &short(days))
                .unwrap();
        }
        self.engine = Some(Arc::new(engine));
        Ok(())
    }

    fn seen(&self) -> Result<Points, String> {
        let mut seen = Points::new();
        for policy in 0..POLICIES.len() {
            for measurement in 0..MEASUREMENTS.len() {
                let view = self.engine().read_view(&name(policy, measurement), ALWAYS);
                if let Some(view) = view.map_err(|error| error.to_string())? {
                    seen.extend(read(&view, policy, measurement)?);
                }
            }
        }
        Ok(seen)
    }

    /// Checks that the visible points are right, and that the index has exactly their series.
    fn check(&self) -> Result<(), String> {
        let seen = self.seen()?;
        self.model.lock().check(&seen, self.now())?;
        for measurement in 0..MEASUREMENTS.len() {
            let name = name(0, measurement);
            let table = self
                .engine()
                .with_schema(|schema| schema.table(&name).cloned());
            let indexed: BTreeSet<String> = table.map_or_else(BTreeSet::new, |table| {
                table.with_series(|all| all.ids().map(|id| host_of(&all.tags(id))).collect())
            });
            let keys = seen.keys().filter(|key| (key.0, key.1) == (0, measurement));
            let with_points: BTreeSet<String> = keys.map(|key| key.2.clone()).collect();
            if indexed != with_points {
                return Err(format!(
                    "indexed: {indexed:?}, with points: {with_points:?}"
                ));
            }
        }
        Ok(())
    }

    /// Runs changes before one of the next effects on files.
    fn interrupt(&self, after: i64, changes: Vec<Change>) {
        let (engine, model) = (Arc::downgrade(self.engine()), self.model.clone());
        let clock = self.clock.clone();
        let happen = move || {
            let Some(engine) = engine.upgrade() else {
                return;
            };
            for change in changes {
                make(&engine, &change).unwrap();
                model.lock().apply(&change, clock.0.load(Ordering::SeqCst));
            }
        };
        *self.world.interruption.lock() = Some((after, Box::new(happen)));
    }

    fn live(&mut self, step: Step, dice: &mut Dice) -> Result<(), String> {
        let text = |error: Failed| error.to_string();
        match step {
            Step::Change(change) => {
                make(self.engine(), &change).map_err(text)?;
                self.model.lock().apply(&change, self.now());
            }
            Step::Flush => self.engine().flush().map_err(text)?,
            Step::FlushWith(changes) => {
                self.interrupt(dice.below(4), changes);
                self.engine().flush().map_err(text)?;
            }
            Step::Merge => while self.engine().merge_due() {},
            Step::Compact => self.engine().compact(None).map_err(text)?,
            Step::CompactWith(changes) => {
                self.interrupt(dice.below(6), changes);
                self.engine().compact(None).map_err(text)?;
            }
            Step::Expire => self.engine().expire().map_err(text)?,
            Step::Pass(hours) => {
                self.clock.0.fetch_add(hours * HOUR, Ordering::SeqCst);
                self.ticks.pass(Duration::from_secs(hours as u64 * 3600));
            }
            Step::Jump => self.jump()?,
            Step::Restart => self.restart()?,
            Step::Stop(effects) => self.stop(effects, dice)?,
            Step::Look => {
                let (policy, measurement) = (dice.below(2) as usize, dice.below(2) as usize);
                let view = self.engine().read_view(&name(policy, measurement), ALWAYS);
                if let Some(view) = view.map_err(text)? {
                    let seen = read(&view, policy, measurement)?;
                    self.views.push((view, seen));
                }
            }
            Step::LookAgain => self.look_again()?,
        }
        // The interruption may not have happened.
        *self.world.interruption.lock() = None;
        Ok(())
    }

    /// Runs with a clock that is far ahead. Every other time, a write gets its version from that clock, and the node is
    /// restarted before it has checked it.
    fn jump(&mut self) -> Result<(), String> {
        let text = |error: Failed| error.to_string();
        let now = self.now();
        self.clock.0.store(now + 900 * DAY, Ordering::SeqCst);
        self.jumps += 1;
        if self.jumps.is_multiple_of(2) {
            let write = Change::Write {
                policy: 0,
                measurement: 0,
                points: vec![(0, false, now, 0, 1)],
            };
            make(self.engine(), &write).map_err(text)?;
            self.model.lock().apply(&write, now);
            self.restart()?;
        }
        self.engine().expire().map_err(text)?;
        self.engine().compact(None).map_err(text)?;
        self.clock.0.store(now, Ordering::SeqCst);
        self.engine().expire().map_err(text)
    }

    fn restart(&mut self) -> Result<(), String> {
        self.views.clear();
        self.engine = None;
        self.start()
    }

    /// Continues until an effect fails, then restarts. The interrupted change must be applied completely or not at
    /// all.
    fn stop(&mut self, effects: i64, dice: &mut Dice) -> Result<(), String> {
        self.world.effects_left.store(effects, Ordering::SeqCst);
        let mut unsure = None;
        for _ in 0..20 {
            let engine = self.engine().clone();
            let failed = match step(dice, self.now()) {
                Step::Change(change) => {
                    let made = make(&engine, &change);
                    match made.is_ok() {
                        true => self.model.lock().apply(&change, self.now()),
                        false => unsure = Some(change),
                    }
                    made.is_err()
                }
                Step::Flush => engine.flush().is_err(),
                Step::Compact => engine.compact(None).is_err(),
                Step::Expire => engine.expire().is_err(),
                _ => {
                    engine.merge_due();
                    self.world.effects_left.load(Ordering::SeqCst) <= 0
                }
            };
            if failed {
                break;
            }
        }
        self.restart()?;
        let Some(change) = unsure else {
            return Ok(());
        };
        let seen = self.seen()?;
        let mut after = self.model.lock().clone();
        after.apply(&change, self.now());
        // The change may have been applied although it failed: dropping a measurement and searching for series without
        // points come after it.
        if after.check(&seen, self.now()).is_ok() {
            *self.model.lock() = after;
        }
        if let Change::AlterPolicy(_) = change {
            let policy = self.engine().with_schema(|schema| {
                schema.databases["db"]
                    .policy(Some(POLICIES[1]))
                    .unwrap()
                    .clone()
            });
            self.model.lock().duration = policy.duration_ns;
        }
        Ok(())
    }

    fn look_again(&mut self) -> Result<(), String> {
        for (view, before) in std::mem::take(&mut self.views) {
            let seen = read(&view, 0, 0)?;
            let values = |points: &Points| -> BTreeSet<(String, i64, usize, Value)> {
                let points = points.iter();
                points
                    .map(|(key, value)| (key.2.clone(), key.3, key.4, value.clone()))
                    .collect()
            };
            // Series that were deleted since are no longer in the index.
            let live: BTreeSet<String> = view.table.with_series(|all| {
                let ids = all.ids();
                ids.map(|id| host_of(&all.tags(id))).collect()
            });
            let mut wanted = values(&before);
            wanted.retain(|point| live.contains(&point.0));
            let mut seen = values(&seen);
            seen.retain(|point| live.contains(&point.0));
            if seen != wanted {
                let lost: Vec<_> = wanted.symmetric_difference(&seen).take(3).collect();
                return Err(format!("a view has changed: {lost:?}"));
            }
        }
        Ok(())
    }
}

/// Runs the history of a seed, and returns a description of the first error.
fn live(seed: u64, steps: u64, broken: Option<Rule>) -> Result<(), String> {
    let directory = tempfile::tempdir().unwrap();
    let mut dice = Dice(Random::new(seed));
    let mut life = Life {
        directory: directory.path(),
        keep_versions: broken.is_none() && seed.is_multiple_of(3),
        world: Arc::new(World {
            effects_left: AtomicI64::new(i64::MAX),
            interruption: Mutex::new(None),
            broken,
        }),
        clock: hand_clock(NOON),
        ticks: HandTicks::new(),
        jumps: 0,
        engine: None,
        model: Arc::new(Mutex::new(Model {
            points: Points::new(),
            expired: Points::new(),
            duration: 10 * DAY,
        })),
        views: Vec::new(),
    };
    life.start()?;
    for at in 0..steps {
        let step = step(&mut dice, life.now());
        let text = format!("step {at}, {step:?}");
        // Shown when the test fails.
        eprintln!("{text}");
        let lived = life.live(step, &mut dice).and_then(|()| life.check());
        lived.map_err(|error| format!("TEST_SEED={seed}, {text}: {error}"))?;
    }
    Ok(())
}

#[test]
fn what_is_seen_is_what_was_written_whatever_happens() {
    let (first, steps) = (seed_or(1), number("MODEL_STEPS", 120));
    for seed in first..first + number("MODEL_SEEDS", 12) {
        if let Err(error) = live(seed, steps, None) {
            panic!("{error}");
        }
    }
}

#[test]
fn histories_with_clock_jumps_at_a_start_lose_no_point() {
    for seed in [19, 25, 33, 37, 40] {
        live(seed, 120, None).unwrap();
    }
}

fn is_noticed(rule: Rule) {
    let noticed = (1..=200).find_map(|seed| live(seed, 120, Some(rule)).err());
    let noticed = noticed.unwrap_or_else(|| panic!("no history detects a violation of {rule:?}"));
    eprintln!("{rule:?}: {noticed}");
}

#[test]
fn files_between_merged_ones_are_noticed() {
    is_noticed(Rule::NoneBetween);
}

#[test]
fn a_merged_file_that_passes_over_a_later_delete_is_noticed() {
    is_noticed(Rule::DeletesOfBefore);
}

#[test]
fn a_delete_that_is_forgotten_before_the_log_is_noticed() {
    is_noticed(Rule::DeletesOutliveLog);
}

#[test]
fn files_that_go_before_their_readers_are_noticed() {
    is_noticed(Rule::ReadersKeepFiles);
}

#[test]
fn files_that_go_before_others_take_their_place_are_noticed() {
    is_noticed(Rule::OneTransaction);
}
