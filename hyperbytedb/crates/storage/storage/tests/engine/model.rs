//! Compares random histories of a node with an in-memory model. The visible points must always match the model.
//!
//! A history consists of:
//! - in-order, late and repeated writes, deletes of all kinds, and policy changes;
//! - flushes and all kinds of compactions, with other steps in the middle and with read views held open;
//! - clocks that advance and jump;
//! - restarts, and crashes before any effect (a disk operation, such as a file sync or a RocksDB write).
//!
//! `TEST_SEED` sets the first seed, `MODEL_SEEDS` the number of histories, and `MODEL_STEPS` the steps per history.

mod corrections;
mod held_reads;
mod injected_bugs;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_schema::DataType;
use parking_lot::Mutex;
use points::TagSet;
use storage::faults::{FaultInjector, Invariant};
use storage::{
    Engine, EngineConfig, Environment, MeasurementScope, MonotonicClock, PolicyChange, ReadView,
    SeriesPredicate, TableName, TimeSpan, WriteOrigin, WriteRequest,
};
use test_support::random::{SeededRng, seed_or};
use test_support::setting::{self, env_number};
use test_support::wait;

use self::held_reads::HeldRead;
use crate::change_helpers::{ApplyChanges, DeleteRequest};
use crate::common::{
    ManualMonotonicClock, ManualWallClock, Value, batch, block_on, manual_clock, series_label,
};

const HOUR: i64 = 3_600_000_000_000;
const DAY: i64 = 24 * HOUR;
const NOON: i64 = 19_700 * DAY + 12 * HOUR;
const ALL_TIME: (i64, i64) = (i64::MIN, i64::MAX);
/// Points of the second policy expire.
const POLICIES: [&str; 2] = ["autogen", "short"];
const MEASUREMENTS: [&str; 2] = ["m", "n"];
const HOSTS: [&str; 4] = ["a", "b", "c", "d"];
/// The last field has the same name as a tag key, and the second that of the column to which this tag may move.
const FIELDS: [&str; 3] = ["v", "__tag__x", "x"];
/// The field to which histories with corrections give other types. The model takes its values for integers.
const RETYPED_FIELD: usize = 2;

/// Signed random numbers. The seeds of the regression tests depend on this exact sequence.
struct ModelRng(SeededRng);

impl ModelRng {
    fn below(&mut self, end: i64) -> i64 {
        (self.0.next_u64() >> 1) as i64 % end.max(1)
    }

    fn choose<'a, T>(&mut self, list: &'a [T]) -> &'a T {
        &list[self.below(list.len() as i64) as usize]
    }
}

/// A step that changes the points.
#[derive(Debug, Clone)]
enum ModelChange {
    Write {
        policy: usize,
        measurement: usize,
        /// Each point is (host, whether the series has the tag `x`, time, field, value).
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
enum HistoryStep {
    Change(ModelChange),
    Flush,
    /// Runs other changes in the middle of a flush.
    FlushWith(Vec<ModelChange>),
    /// Runs the compactions that are due, as the background thread would.
    AutoCompact,
    Compact,
    CompactWith(Vec<ModelChange>),
    Expire,
    /// Advances the clocks by a number of hours.
    AdvanceClocks(i64),
    /// The wall clock jumps ahead and is corrected again.
    ClockJump,
    Restart,
    /// Allows the given number of disk operations, fails all later ones, and then restarts the node.
    CrashAfter(i64),
    /// Begins a read, which is checked after every step from then on.
    HoldView,
    /// Ends the held reads.
    RereadViews,
}

fn random_change(rng: &mut ModelRng, now: i64) -> ModelChange {
    let time = |rng: &mut ModelRng| match rng.below(8) {
        0..4 => now - rng.below(2 * HOUR),
        4 | 5 => (now - rng.below(20 * DAY)) / HOUR * HOUR,
        6 => now / DAY * DAY - rng.below(3) * DAY,
        _ => (rng.below(19_000)) * DAY,
    };
    match rng.below(16) {
        0 | 1 => {
            let (a, b) = (time(rng), time(rng));
            ModelChange::Delete {
                policy: (rng.below(3) == 0).then(|| rng.below(2) as usize),
                measurement: (rng.below(4) > 0).then(|| rng.below(2) as usize),
                host: (rng.below(3) > 0).then(|| rng.below(4) as usize),
                time: match rng.below(3) {
                    0 => ALL_TIME,
                    1 => (i64::MIN, a),
                    _ => (a.min(b), a.max(b)),
                },
            }
        }
        2 if rng.below(3) == 0 => ModelChange::DropMeasurement(rng.below(2) as usize),
        3 if rng.below(2) == 0 => ModelChange::AlterPolicy(2 + rng.below(20)),
        _ => {
            let count = 1 + rng.below(12);
            let point = |rng: &mut ModelRng| {
                let (host, has_tag) = (rng.below(4) as usize, rng.below(8) == 0);
                (
                    host,
                    has_tag,
                    time(rng),
                    rng.below(3) as usize,
                    rng.below(1_000),
                )
            };
            ModelChange::Write {
                policy: usize::from(rng.below(3) == 0),
                measurement: usize::from(rng.below(4) == 0),
                points: (0..count).map(|_| point(rng)).collect(),
            }
        }
    }
}

fn random_step(rng: &mut ModelRng, now: i64) -> HistoryStep {
    let changes = |rng: &mut ModelRng| {
        let count = 1 + rng.below(3);
        (0..count).map(|_| random_change(rng, now)).collect()
    };
    match rng.below(100) {
        0..45 => HistoryStep::Change(random_change(rng, now)),
        45..60 => HistoryStep::Flush,
        60..64 => HistoryStep::FlushWith(changes(rng)),
        64..74 => HistoryStep::AutoCompact,
        74..78 => HistoryStep::Compact,
        78..81 => HistoryStep::CompactWith(changes(rng)),
        81..84 => HistoryStep::Expire,
        84..89 => HistoryStep::AdvanceClocks(*rng.choose(&[1, 2, 5, 24, 24 * 9])),
        89 => HistoryStep::ClockJump,
        90..92 => HistoryStep::Restart,
        92..95 => HistoryStep::CrashAfter(rng.below(40)),
        95..98 => HistoryStep::HoldView,
        _ => HistoryStep::RereadViews,
    }
}

/// Identifies a value by policy, measurement, series, time and field.
type ValueKey = (usize, usize, String, i64, usize);
type PointMap = BTreeMap<ValueKey, Value>;

/// The expected visible points.
#[derive(Debug, Clone)]
struct Model {
    points: PointMap,
    /// Points that have expired at some time. A longer policy makes them visible again if their file still exists.
    expired: PointMap,
    /// The duration of the second policy in nanoseconds.
    duration_ns: i64,
}

impl Model {
    fn cutoff(&self, policy: usize, now: i64) -> i64 {
        match policy {
            0 => i64::MIN,
            _ => now - self.duration_ns,
        }
    }

    /// Records the points that have expired by now.
    fn expire(&mut self, now: i64) {
        let keys = self.points.keys();
        let expired_keys = keys.filter(|key| key.3 < self.cutoff(key.0, now));
        for key in expired_keys.cloned().collect::<Vec<_>>() {
            if let Some(value) = self.points.remove(&key) {
                self.expired.insert(key, value);
            }
        }
    }

    fn retain(&mut self, predicate: impl Fn(&ValueKey) -> bool) {
        self.points.retain(|key, _| predicate(key));
        self.expired.retain(|key, _| predicate(key));
    }

    fn apply(&mut self, change: &ModelChange, now: i64) {
        self.expire(now);
        match change {
            ModelChange::Write {
                policy,
                measurement,
                points,
            } => {
                for (host, has_tag, time, field, value) in points {
                    if *time < self.cutoff(*policy, now) {
                        continue;
                    }
                    let series = series_label(&host_tags(*host, *has_tag));
                    let key = (*policy, *measurement, series, *time, *field);
                    self.expired.remove(&key);
                    self.points.insert(key, field_value(*field, *value));
                }
            }
            ModelChange::Delete {
                policy,
                measurement,
                host,
                time,
            } => self.retain(|key| {
                let is_deleted = policy.is_none_or(|policy| policy == key.0)
                    && measurement.is_none_or(|measurement| measurement == key.1)
                    && host.is_none_or(|host| key.2.split(',').next() == Some(HOSTS[host]))
                    && time.0 <= key.3
                    && key.3 <= time.1;
                !is_deleted
            }),
            ModelChange::DropMeasurement(dropped) => self.retain(|key| key.1 != *dropped),
            ModelChange::AlterPolicy(days) => {
                self.duration_ns = days * DAY;
                self.expire(now);
            }
        }
    }

    /// Compares the model with the visible points, and describes the first difference.
    fn check(&mut self, visible: &PointMap, now: i64) -> Result<(), String> {
        self.expire(now);
        for (key, value) in &self.points {
            if visible.get(key) != Some(value) {
                return Err(format!(
                    "{key:?}: expected {value:?}, found {:?}",
                    visible.get(key)
                ));
            }
        }
        for (key, value) in visible {
            let is_expected = self.points.contains_key(key) || self.expired.get(key) == Some(value);
            if !is_expected {
                return Err(format!("{key:?}: expected no value, found {value:?}"));
            }
        }
        Ok(())
    }
}

fn host_tags(host: usize, has_tag: bool) -> TagSet {
    let mut tags = TagSet(vec![("host".into(), HOSTS[host].into())]);
    if has_tag {
        tags.0.push(("x".into(), "t".into()));
    }
    tags
}

fn field_value(field: usize, value: i64) -> Value {
    match field {
        0 => Value::Float((value as f64).to_bits()),
        _ => Value::Int(value),
    }
}

type Interruption = Box<dyn FnOnce() + Send>;

/// Injects faults. It can fail disk operations after a given count, run changes between two of them, and make the
/// engine violate an invariant.
struct ModelFaults {
    effects_left: AtomicI64,
    /// A callback that runs after the given number of file operations.
    interruption: Mutex<Option<(i64, Interruption)>>,
    /// Set while that callback runs. A background thread may be the one that runs it.
    is_interrupted: AtomicBool,
    violated_invariant: Option<Invariant>,
}

impl FaultInjector for ModelFaults {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        if self.effects_left.fetch_sub(1, Ordering::SeqCst) <= 0 {
            return Err(io::Error::other(format!("stopped before a {effect}")));
        }
        // No step waits for the purger, so changes on its thread would race with the next check.
        if std::thread::current().name() == Some("file-purger") {
            return Ok(());
        }

        // The engine holds no lock at these points, so the callback cannot deadlock.
        if ["file create", "file sync", "directory sync"].contains(&effect) {
            let due = {
                let mut interruption = self.interruption.lock();
                let is_due = interruption.as_mut().is_some_and(|(remaining, _)| {
                    *remaining -= 1;
                    *remaining < 0
                });
                self.is_interrupted.fetch_or(is_due, Ordering::SeqCst);
                interruption.take_if(|_| is_due)
            };
            if let Some((_, callback)) = due {
                callback();
                self.is_interrupted.store(false, Ordering::SeqCst);
            }
        }
        Ok(())
    }

    fn violates(&self, invariant: Invariant) -> bool {
        self.violated_invariant == Some(invariant)
    }
}

/// When the node of a history flushes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flushes {
    OnRequest,
    /// A flush waits an hour for each table with points in memory, and tiny files wait for more.
    Postponed,
}

/// The state of a node during its history.
struct ModelRun<'a> {
    directory: &'a Path,
    keep_versions: bool,
    flushes: Flushes,
    widens_integers: bool,
    faults: Arc<ModelFaults>,
    clock: Arc<ManualWallClock>,
    monotonic: Arc<ManualMonotonicClock>,
    jump_count: u32,
    engine: Option<Arc<Engine>>,
    model: Arc<Mutex<Model>>,
    reads: Vec<HeldRead>,
}

/// The error that stopped a change.
type ChangeError = storage::StorageError;

fn table_name(policy: usize, measurement: usize) -> TableName {
    TableName {
        database: "db".into(),
        policy: POLICIES[policy].into(),
        measurement: MEASUREMENTS[measurement].into(),
    }
}

fn apply_change(engine: &Engine, change: &ModelChange) -> Result<(), ChangeError> {
    match change {
        ModelChange::Write {
            policy,
            measurement,
            points,
        } => {
            let fields: Vec<[(&str, Value); 1]> = points
                .iter()
                .map(|point| [(FIELDS[point.3], field_value(point.3, point.4))])
                .collect();
            let untagged: Vec<_> = points
                .iter()
                .zip(&fields)
                .map(|(point, fields)| ("", point.2, fields.as_slice()))
                .collect();
            let mut batch = batch(MEASUREMENTS[*measurement], &untagged);
            for (table, point) in batch.tables.iter_mut().zip(points) {
                table.series = vec![host_tags(point.0, point.1)];
            }
            let write = engine.write(WriteRequest {
                database: "db".into(),
                policy: Some(POLICIES[*policy].into()),
                batch,
                origin: WriteOrigin::Local,
                return_stored: false,
                options: Default::default(),
            });
            block_on(write).map(|_report| ())
        }
        ModelChange::Delete {
            policy,
            measurement,
            host,
            time,
        } => engine.delete(&DeleteRequest {
            database: "db",
            policy: policy.map(|policy| POLICIES[policy]),
            measurements: &measurement.map_or(MeasurementScope::All, |measurement| {
                MeasurementScope::One(MEASUREMENTS[measurement].into())
            }),
            series: &host.map_or(SeriesPredicate::All, |host| {
                SeriesPredicate::Equal("host".into(), HOSTS[host].into())
            }),
            time: (*time).into(),
        }),
        ModelChange::DropMeasurement(measurement) => {
            engine.drop_measurement("db", MEASUREMENTS[*measurement])
        }
        ModelChange::AlterPolicy(days) => {
            engine.alter_policy("db", POLICIES[1], &short_policy(*days))
        }
    }
}

fn short_policy(days: i64) -> PolicyChange {
    PolicyChange {
        duration_ns: Some(days * DAY),
        shard_duration_ns: Some(DAY),
        ..PolicyChange::default()
    }
}

/// All points of a view, merged as a whole.
fn read_points(view: &ReadView, policy: usize, measurement: usize) -> Result<PointMap, String> {
    let columns: Vec<u32> = (0..view.columns.len() as u32).collect();
    let mut visible = PointMap::new();
    for rows in view.rows(&columns) {
        let rows = rows.map_err(|error| error.to_string())?;
        for column in &rows.columns {
            let field = view.columns[column.id as usize].name.as_str();
            let field = FIELDS.iter().position(|name| *name == field);
            let values = column.values.to_array();
            for row in (0..rows.len()).filter(|row| values.is_valid(*row)) {
                let value = match values.data_type() {
                    DataType::Float64 if field == Some(RETYPED_FIELD) => {
                        Value::Int(values.as_primitive::<Float64Type>().value(row) as i64)
                    }
                    DataType::Float64 => {
                        Value::Float(values.as_primitive::<Float64Type>().value(row).to_bits())
                    }
                    _ => Value::Int(values.as_primitive::<Int64Type>().value(row)),
                };
                let tags = view.table.with_series(|index| index.tags(rows.series[row]));
                let field = field.ok_or("found a field that was never written")?;
                let key = (
                    policy,
                    measurement,
                    series_label(&tags),
                    rows.times[row],
                    field,
                );
                if visible.insert(key, value).is_some() {
                    return Err(format!("a point is seen twice at {}", rows.times[row]));
                }
            }
        }
    }
    Ok(visible)
}

impl<'a> ModelRun<'a> {
    fn new(
        directory: &'a Path,
        flushes: Flushes,
        seed: u64,
        violated_invariant: Option<Invariant>,
    ) -> Self {
        Self {
            directory,
            keep_versions: violated_invariant.is_none() && seed.is_multiple_of(3),
            flushes,
            widens_integers: false,
            faults: Arc::new(ModelFaults {
                effects_left: AtomicI64::new(i64::MAX),
                interruption: Mutex::new(None),
                is_interrupted: AtomicBool::new(false),
                violated_invariant,
            }),
            clock: manual_clock(NOON),
            monotonic: ManualMonotonicClock::new(),
            jump_count: 0,
            engine: None,
            model: Arc::new(Mutex::new(Model {
                points: PointMap::new(),
                expired: PointMap::new(),
                duration_ns: 10 * DAY,
            })),
            reads: Vec::new(),
        }
    }

    fn now(&self) -> i64 {
        self.clock.0.load(Ordering::SeqCst)
    }

    fn engine(&self) -> &Arc<Engine> {
        self.engine.as_ref().unwrap()
    }

    fn start(&mut self) -> Result<(), String> {
        let mut config = EngineConfig::in_directory(self.directory);
        config.sync = storage::SyncPolicy::Off;
        config.flush_age = Duration::from_secs(36_000_000);
        config.layout.keep_versions = self.keep_versions;
        config.widen_integers |= self.widens_integers;
        config.compaction.idle_time = Duration::from_secs(3600);
        config.compaction.target_bytes = 20_000;
        if self.flushes == Flushes::Postponed {
            config.flush_age = Duration::from_secs(3600);
            config.tiny_tables_per_flush_age = 1;
            config.flush_bytes = 8_000;
            config.compaction.lets_tiny_files_wait = true;
        }
        let environment = Environment {
            clock: self.clock.clone(),
            monotonic: self.monotonic.clone() as Arc<dyn MonotonicClock>,
            faults: self.faults.clone(),
            ..Environment::default()
        };
        self.faults.effects_left.store(i64::MAX, Ordering::SeqCst);
        let engine = Engine::open_with(config, environment).map_err(|error| error.to_string())?;
        engine.create_database("db", None).unwrap();
        let policy_count = engine.with_schema(|schema| schema.databases["db"].policies.len());
        if policy_count == 1 {
            let days = self.model.lock().duration_ns / DAY;
            engine
                .create_policy("db", POLICIES[1], &short_policy(days))
                .unwrap();
        }
        self.engine = Some(Arc::new(engine));
        Ok(())
    }

    fn visible_points(&self) -> Result<PointMap, String> {
        let mut visible = PointMap::new();
        for policy in 0..POLICIES.len() {
            for measurement in 0..MEASUREMENTS.len() {
                let view = self
                    .engine()
                    .read_view(&table_name(policy, measurement), TimeSpan::ALL);
                if let Some(view) = view.map_err(|error| error.to_string())? {
                    visible.extend(read_points(&view, policy, measurement)?);
                }
            }
        }
        Ok(visible)
    }

    /// Checks that the visible points are correct, that the index has exactly their series, and that the held reads see what
    /// they saw at first.
    fn check(&self) -> Result<(), String> {
        self.reads.iter().try_for_each(HeldRead::check)?;

        let visible = self.visible_points()?;
        self.model.lock().check(&visible, self.now())?;
        for measurement in 0..MEASUREMENTS.len() {
            let name = table_name(0, measurement);
            let table = self
                .engine()
                .with_schema(|schema| schema.table(&name).cloned());
            let indexed: BTreeSet<String> = table.map_or_else(BTreeSet::new, |table| {
                table.with_series(|index| {
                    index
                        .ids()
                        .map(|id| series_label(&index.tags(id)))
                        .collect()
                })
            });
            let keys = visible
                .keys()
                .filter(|key| (key.0, key.1) == (0, measurement));
            let with_points: BTreeSet<String> = keys.map(|key| key.2.clone()).collect();
            if indexed != with_points {
                return Err(format!(
                    "indexed: {indexed:?}, with points: {with_points:?}"
                ));
            }
        }
        Ok(())
    }

    /// Schedules `changes` to run in the middle of the next flush or compaction, after `effect_count` file operations.
    fn interrupt(&self, effect_count: i64, changes: Vec<ModelChange>) {
        let (engine, model) = (Arc::downgrade(self.engine()), self.model.clone());
        let clock = self.clock.clone();
        let callback = move || {
            let Some(engine) = engine.upgrade() else {
                return;
            };
            for change in changes {
                apply_change(&engine, &change).unwrap();
                model.lock().apply(&change, clock.0.load(Ordering::SeqCst));
            }
        };
        *self.faults.interruption.lock() = Some((effect_count, Box::new(callback)));
    }

    fn run_step(&mut self, step: HistoryStep, rng: &mut ModelRng) -> Result<(), String> {
        let to_message = |error: ChangeError| error.to_string();
        match step {
            HistoryStep::Change(change) => {
                apply_change(self.engine(), &change).map_err(to_message)?;
                self.model.lock().apply(&change, self.now());
            }
            HistoryStep::Flush if self.flushes == Flushes::Postponed => self.advance_clocks(1),
            HistoryStep::Flush => self.engine().flush().map_err(to_message)?,
            HistoryStep::FlushWith(changes) => {
                self.interrupt(rng.below(4), changes);
                self.engine().flush().map_err(to_message)?;
            }
            HistoryStep::AutoCompact => while self.engine().run_due_compactions() {},
            HistoryStep::Compact => self.engine().compact(None).map_err(to_message)?,
            HistoryStep::CompactWith(changes) => {
                self.interrupt(rng.below(6), changes);
                self.engine().compact(None).map_err(to_message)?;
            }
            HistoryStep::Expire => self.engine().expire().map_err(to_message)?,
            HistoryStep::AdvanceClocks(hours) => self.advance_clocks(hours),
            HistoryStep::ClockJump => self.jump_clock()?,
            HistoryStep::Restart => self.restart()?,
            HistoryStep::CrashAfter(effects) => self.crash_after(effects, rng)?,
            HistoryStep::HoldView => {
                let (policy, measurement) = (rng.below(2) as usize, rng.below(2) as usize);
                let held = HeldRead::begin(self.engine(), policy, measurement)?;
                self.reads.extend(held);
            }
            HistoryStep::RereadViews => {
                for read in std::mem::take(&mut self.reads) {
                    read.check()?;
                }
            }
        }
        // The interruption may not have happened, or may not have ended.
        *self.faults.interruption.lock() = None;
        wait::until_true("the interruption has ended", || {
            !self.faults.is_interrupted.load(Ordering::SeqCst)
        });

        if self.flushes == Flushes::Postponed {
            self.engine().flush_if_due().map_err(to_message)?;
        }
        Ok(())
    }

    fn advance_clocks(&self, hours: i64) {
        self.clock.0.fetch_add(hours * HOUR, Ordering::SeqCst);
        self.monotonic
            .advance(Duration::from_secs(hours as u64 * 3600));
    }

    /// Sets the wall clock far ahead, runs expiry and compaction, and sets it back. On every second jump, a write also
    /// gets its version from the wrong clock, and the node restarts before it has checked the clock.
    fn jump_clock(&mut self) -> Result<(), String> {
        let to_message = |error: ChangeError| error.to_string();
        let now = self.now();
        self.clock.0.store(now + 900 * DAY, Ordering::SeqCst);
        self.jump_count += 1;
        if self.jump_count.is_multiple_of(2) {
            let write = ModelChange::Write {
                policy: 0,
                measurement: 0,
                points: vec![(0, false, now, 0, 1)],
            };
            apply_change(self.engine(), &write).map_err(to_message)?;
            self.model.lock().apply(&write, now);
            self.restart()?;
        }
        self.engine().expire().map_err(to_message)?;
        self.engine().compact(None).map_err(to_message)?;
        self.clock.0.store(now, Ordering::SeqCst);
        self.engine().expire().map_err(to_message)
    }

    fn restart(&mut self) -> Result<(), String> {
        self.reads.clear();
        self.engine = None;
        self.start()
    }

    /// Runs random steps until a disk operation fails, then restarts. The interrupted change must be applied completely
    /// or not at all.
    fn crash_after(&mut self, effects: i64, rng: &mut ModelRng) -> Result<(), String> {
        self.faults.effects_left.store(effects, Ordering::SeqCst);
        let mut interrupted = None;
        for _ in 0..20 {
            let engine = self.engine().clone();
            let failed = match random_step(rng, self.now()) {
                HistoryStep::Change(change) => {
                    let result = apply_change(&engine, &change);
                    if result.is_ok() {
                        self.model.lock().apply(&change, self.now());
                    } else {
                        interrupted = Some(change);
                    }
                    result.is_err()
                }
                HistoryStep::Flush => engine.flush().is_err(),
                HistoryStep::Compact => engine.compact(None).is_err(),
                HistoryStep::Expire => engine.expire().is_err(),
                _ => {
                    engine.run_due_compactions();
                    self.faults.effects_left.load(Ordering::SeqCst) <= 0
                }
            };
            if failed {
                break;
            }
        }
        self.restart()?;
        let Some(change) = interrupted else {
            return Ok(());
        };
        let visible = self.visible_points()?;
        let mut model_after = self.model.lock().clone();
        model_after.apply(&change, self.now());
        // A failed change may still have been applied, since the failure can occur in its later steps: dropping the
        // measurement or searching for empty series.
        if model_after.check(&visible, self.now()).is_ok() {
            *self.model.lock() = model_after;
        }
        if let ModelChange::AlterPolicy(_) = change {
            let policy = self.engine().with_schema(|schema| {
                schema.databases["db"]
                    .policy(Some(POLICIES[1]))
                    .unwrap()
                    .clone()
            });
            self.model.lock().duration_ns = policy.duration_ns;
        }
        Ok(())
    }
}

/// Runs the history of a seed, and returns a description of the first error.
fn run_history(seed: u64, steps: u64, violated_invariant: Option<Invariant>) -> Result<(), String> {
    run_history_with(Flushes::OnRequest, seed, steps, violated_invariant)
}

fn run_history_with(
    flushes: Flushes,
    seed: u64,
    steps: u64,
    violated_invariant: Option<Invariant>,
) -> Result<(), String> {
    let directory = tempfile::tempdir().unwrap();
    let mut rng = ModelRng(SeededRng::new(seed));
    let mut run = ModelRun::new(directory.path(), flushes, seed, violated_invariant);
    run.start()?;
    for index in 0..steps {
        let step = random_step(&mut rng, run.now());
        let description = format!("step {index}, {step:?}");
        // Shown when the test fails.
        eprintln!("{description}");
        let result = run.run_step(step, &mut rng).and_then(|()| run.check());
        result.map_err(|error| format!("TEST_SEED={seed}, {description}: {error}"))?;
    }
    Ok(())
}

#[test]
fn random_histories_match_model() {
    let (first, steps) = (seed_or(1), env_number("MODEL_STEPS", 120));
    for seed in first..first + env_number("MODEL_SEEDS", setting::size(6, 12)) {
        if let Err(error) = run_history(seed, steps, None) {
            panic!("{error}");
        }
    }
}

#[test]
fn random_histories_with_postponed_flushes_match_model() {
    let first = seed_or(1);
    for seed in first..first + env_number("MODEL_SEEDS", setting::size(6, 12)) {
        run_history_with(
            Flushes::Postponed,
            seed,
            env_number("MODEL_STEPS", 120),
            None,
        )
        .unwrap();
    }
}

#[test]
fn no_points_are_lost_when_the_clock_jumps_at_startup() {
    for seed in [19, 25, 33, 37, 40] {
        run_history(seed, 120, None).unwrap();
    }
}
