//! A table in a real storage engine, and the events that change both it and its model.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use points::{DecodeOptions, FieldType, TimeSpan};
use storage::{
    DeclaredType, Engine, EngineConfig, Environment, FieldChange, MeasurementScope, SchemaChange,
    SeriesPredicate, SyncPolicy, TableName, WallClock, WriteOptions, WriteOrigin, WriteRequest,
};
use tempfile::TempDir;
use test_support::random::SeededRng;

use super::model::{
    DAY, END, Fields, HOUR, Host, MINUTE, Model, START, host_name, signal_field, site_name,
};
use crate::context::QueryContext;
use crate::read::DirectReader;
use crate::read::direct::units::ScanUnits;
use crate::scan::Scan;

/// The time between the points of a meter.
pub const STEP: i64 = 4 * MINUTE;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// Few long series, whose files have summaries.
    Meters,
    /// Series that each live for a few minutes.
    Pods,
    /// So many series in one file that its list is streamed.
    Devices,
    /// Series whose texts must be read in pieces, with fields that few of their points have.
    Logs,
    /// Series whose points mostly have one of many fields.
    Vehicles,
    /// Series whose points have nearly all of many fields.
    Controllers,
}

impl Shape {
    pub fn hosts(self) -> u64 {
        match self {
            Shape::Meters => 5,
            Shape::Pods => 400,
            Shape::Devices => 36_000,
            Shape::Logs => 2,
            Shape::Vehicles | Shape::Controllers => 3,
        }
    }

    pub fn signals(self) -> usize {
        match self {
            Shape::Vehicles => 100,
            Shape::Controllers => 70,
            _ => 0,
        }
    }

    pub fn seeds_variable(self) -> &'static str {
        match self {
            Shape::Meters | Shape::Pods | Shape::Logs | Shape::Vehicles | Shape::Controllers => {
                "READ_SEEDS"
            }
            Shape::Devices => "STREAMED_READ_SEEDS",
        }
    }

    pub fn questions_per_change(self) -> usize {
        match self {
            Shape::Meters | Shape::Pods | Shape::Logs | Shape::Vehicles => 8,
            Shape::Devices | Shape::Controllers => 3,
        }
    }

    fn first_points(self) -> impl Iterator<Item = (Host, i64)> {
        (0..self.hosts()).flat_map(move |host| {
            self.first_times(host)
                .into_iter()
                .map(move |time| (host, time))
        })
    }

    fn first_times(self, host: Host) -> Vec<i64> {
        let step = match self {
            Shape::Logs | Shape::Vehicles => STEP / 4,
            _ => STEP,
        };
        let steps = (END - START) / step;
        let host = host.cast_signed();
        let numbers = match self {
            Shape::Meters | Shape::Logs | Shape::Vehicles | Shape::Controllers => 0..steps,
            Shape::Pods => host * steps / 400..host * steps / 400 + 4,
            Shape::Devices => host % 100..host % 100 + 1,
        };
        // Some hosts do not report at regular intervals.
        let time = |number: i64| START + number * step + host % 2 * (number * number % 7);
        numbers.map(time).collect()
    }
}

/// Stands in the slot of eight days that has the points, so that compactions leave a file for each day.
struct FixedClock;

impl WallClock for FixedClock {
    fn now_ns(&self) -> i64 {
        END + 3 * DAY
    }
}

pub struct LiveTable {
    pub engine: Arc<Engine>,
    pub reader: DirectReader,
    pub model: Model,
    /// The declared type of `v`. Its values are whole numbers in both types.
    pub v_type: FieldType,
    pub shape: Shape,
    /// The number of different texts, which decides their encoding.
    text_count: u64,
    next_time: i64,
    _directory: TempDir,
}

impl LiveTable {
    /// A table whose first points are compacted.
    pub fn new(shape: Shape, rng: &mut SeededRng) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut config = EngineConfig::in_directory(directory.path());
        config.sync = SyncPolicy::Off;
        config.compaction.enabled = false;
        config.summary_percent_max = 300;
        let environment = Environment {
            clock: Arc::new(FixedClock),
            ..Environment::default()
        };
        let engine = Arc::new(Engine::open_with(config, environment).unwrap());
        let create = SchemaChange::CreateDatabase {
            name: "db".into(),
            policy: None,
        };
        engine.apply_change(&create).unwrap();

        let mut table = Self {
            reader: DirectReader::new(engine.clone(), 1 + rng.below(2)),
            engine,
            model: Model::default(),
            v_type: FieldType::Integer,
            shape,
            text_count: [3, 1 << 40][rng.below(2)],
            next_time: END,
            _directory: directory,
        };
        table.write(shape.first_points(), rng);
        table.compact();
        table
    }

    pub fn name() -> TableName {
        TableName {
            database: "db".into(),
            policy: "autogen".into(),
            measurement: "m".into(),
        }
    }

    pub fn context(&self) -> QueryContext {
        let mut context = crate::tests::context();
        match self.shape {
            // Files are streamed only if listing their units would take much of the limit.
            Shape::Devices => context.max_memory_bytes = 10 << 20,
            Shape::Logs | Shape::Vehicles => context.max_memory_bytes = 8 << 20,
            Shape::Meters | Shape::Pods | Shape::Controllers => {}
        }
        context
    }

    pub fn units(&self, scan: &Scan) -> ScanUnits {
        self.reader.open(scan, &self.context()).unwrap().unwrap()
    }

    /// Returns what it has done.
    pub fn change_at_random(&mut self, rng: &mut SeededRng) -> &'static str {
        let host = rng.below_u64(self.shape.hosts());
        let own_times = self.shape.first_times(host);
        let own_time = own_times[rng.below(own_times.len())];
        let later = TimeSpan::new(own_time, own_time + rng.below_u64(DAY as u64).cast_signed());
        let steps = (own_time..).step_by(STEP as usize).take(1 + rng.below(300));

        match rng.below(16) {
            0..3 => {
                let time = self.next_time();
                self.write([(host, own_time), (host, time), (0, time)], rng);
                "a corrected value"
            }
            3 | 5 if self.shape == Shape::Vehicles => {
                let signals =
                    (0..self.shape.signals()).map(|it| (it, rng.below_u64(9).cast_signed()));
                let fields = Fields {
                    signals: signals.collect(),
                    ..Fields::default()
                };
                self.write_fields(
                    steps
                        .take(20)
                        .map(|time| (host, time, fields.clone()))
                        .collect(),
                );
                "points with all signals"
            }
            3 | 4 => {
                let shift = rng.below_u64(2).cast_signed() * MINUTE;
                self.write(steps.map(|time| (host, time + shift)), rng);
                "a backlog"
            }
            5 | 6 => {
                for _ in 0..=rng.below(10) {
                    // Clients write concurrently, so a time may come again.
                    let time = self.next_time() - rng.below_u64(2).cast_signed() * STEP;
                    let hosts: Vec<Host> = (0..5).filter(|_| rng.below(2) == 0).collect();
                    self.write(hosts.into_iter().chain([host]).map(|it| (it, time)), rng);
                }
                "new points"
            }
            7 => {
                let time = self.next_time();
                self.write(
                    [(host, rng.below_u64(3).cast_signed() * HOUR), (1, time)],
                    rng,
                );
                "a wrong clock"
            }
            8 => {
                self.delete(Some(host), TimeSpan::ALL);
                self.engine.await_deletes();
                "a dropped series"
            }
            9 => {
                self.delete(Some(host), later);
                "a delete in one series"
            }
            10 => {
                self.delete(None, TimeSpan::new(own_time, own_time + HOUR / 2));
                "a delete in all series"
            }
            11 => {
                self.switch_type();
                "a cast"
            }
            12..15 => {
                self.engine.flush().unwrap();
                "a flush"
            }
            _ => {
                self.compact();
                "a compaction"
            }
        }
    }

    /// Writes the first points again, with other values. Returns what it has done.
    pub fn repeat_import(&mut self, rng: &mut SeededRng) -> &'static str {
        self.write(self.shape.first_points(), rng);
        if rng.below(2) == 0 {
            return "a repeated import";
        }

        self.engine.flush().unwrap();
        "a repeated import and a flush"
    }

    fn next_time(&mut self) -> i64 {
        self.next_time += STEP;
        self.next_time
    }

    pub fn compact(&self) {
        self.engine.flush().unwrap();
        self.engine.compact(None).unwrap();
    }

    /// Writes points with random values in one request. Any field may be missing.
    pub fn write(&mut self, points: impl IntoIterator<Item = (Host, i64)>, rng: &mut SeededRng) {
        let has_every_v = self.model.0.is_empty() || rng.below(3) > 0;
        let points = points
            .into_iter()
            .map(|(host, time)| {
                if self.shape == Shape::Vehicles && rng.below(20) > 0 {
                    (host, time, self.random_signal(host, time, rng))
                } else {
                    (host, time, self.random_fields(has_every_v, rng))
                }
            })
            .collect();
        self.write_fields(points);
    }

    /// Writes points in one request.
    pub fn write_fields(&mut self, points: Vec<(Host, i64, Fields)>) {
        let mut lines = String::new();
        for (host, time, fields) in points {
            let (name, site) = (host_name(host), site_name(host));
            writeln!(
                lines,
                "m,host={name},site={site} {} {time}",
                self.print(&fields)
            )
            .unwrap();
            self.model.write(host, time, fields);
        }

        let written = self.engine.write(WriteRequest {
            database: "db".into(),
            policy: None,
            batch: points::decode(lines.as_bytes(), &DecodeOptions::default()).batch,
            origin: WriteOrigin::Local,
            return_stored: false,
            options: WriteOptions::default(),
        });
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().build().unwrap();
        runtime.block_on(written).unwrap();
    }

    fn random_fields(&self, has_v: bool, rng: &mut SeededRng) -> Fields {
        let is_log = self.shape == Shape::Logs;
        let v = (has_v || is_log || rng.below(2) == 0).then(|| rng.below_u64(100).cast_signed());
        let has_w = v.is_none() || rng.below(if is_log { 400 } else { 3 }) == 0;
        let has_b = if is_log {
            rng.below(10) == 0
        } else {
            rng.below(4) > 0
        };

        let number = rng.below_u64(self.text_count);
        let padding = "x".repeat(if is_log && number != 1 { 1_200 } else { 0 });
        Fields {
            v,
            w: has_w.then(|| rng.next_u64().cast_signed() >> 30),
            s: (rng.below(4) > 0).then(|| format!("é{padding}{number}")),
            b: has_b.then(|| rng.below(2) == 0),
            signals: self.dense_signals(rng),
        }
    }

    /// Nearly all signals for a controller, and none for other shapes.
    fn dense_signals(&self, rng: &mut SeededRng) -> BTreeMap<usize, i64> {
        if self.shape != Shape::Controllers {
            return BTreeMap::new();
        }

        (0..self.shape.signals())
            .filter_map(|signal| {
                let is_present = rng.below(50) > 0;
                is_present.then(|| (signal, rng.below_u64(12).cast_signed() - 4))
            })
            .collect()
    }

    /// One signal is frequent everywhere, and one fills some hours of one host. Values repeat, so that selectors meet ties.
    fn random_signal(&self, host: Host, time: i64, rng: &mut SeededRng) -> Fields {
        let signal = if host == 1 && time % DAY < 6 * HOUR {
            1
        } else if rng.below(5) == 0 {
            0
        } else {
            rng.below(self.shape.signals())
        };

        Fields {
            signals: [(signal, rng.below_u64(12).cast_signed() - 4)].into(),
            ..Fields::default()
        }
    }

    fn print(&self, fields: &Fields) -> String {
        let number = |name: &str, value: i64, field_type| match field_type {
            FieldType::Integer => format!("{name}={value}i"),
            _ => format!("{name}={value}"),
        };
        let texts = [
            fields.v.map(|v| number("v", v, self.v_type)),
            fields.w.map(|w| format!("w={w}i")),
            fields.s.as_ref().map(|s| format!("s=\"{s}\"")),
            fields.b.map(|b| format!("b={b}")),
        ];
        let signals = fields.signals.iter().map(|(signal, value)| {
            let field = signal_field(*signal);
            number(&field.name, *value, field.field_type)
        });
        texts
            .into_iter()
            .flatten()
            .chain(signals)
            .collect::<Vec<_>>()
            .join(",")
    }

    pub fn delete(&mut self, host: Option<Host>, time: TimeSpan) {
        let named = |host| SeriesPredicate::Equal("host".into(), host_name(host));
        let change = SchemaChange::Delete {
            database: "db".into(),
            policy: None,
            measurements: MeasurementScope::One("m".into()),
            series: host.map_or(SeriesPredicate::All, named),
            min_time: time.first,
            max_time: time.last,
        };
        self.engine.apply_change(&change).unwrap();
        self.model.delete(host, time);
    }

    fn switch_type(&mut self) {
        self.v_type = match self.v_type {
            FieldType::Integer => FieldType::Float,
            _ => FieldType::Integer,
        };
        let change = SchemaChange::AlterField(FieldChange {
            database: "db".into(),
            measurement: "m".into(),
            field: "v".into(),
            declared: DeclaredType(self.v_type),
        });
        self.engine.apply_change(&change).unwrap();
    }
}
