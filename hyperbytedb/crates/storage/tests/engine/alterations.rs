//! A simulation of renames, field type changes, deletes and writes on real engines. Each node learns of changes at its
//! own pace, from the Raft log or from a snapshot, and accepts writes under the names that it knows. In the end every
//! node must match a model.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use points::FieldType;
use storage::{
    Change, DeclaredType, DigestQuery, Engine, EngineConfig, FeedConfig, FieldChange,
    MeasurementRename, MeasurementScope, NameChange, OrderedContent, OrderedEntry, Origin,
    ReplicateRequest, SeriesPredicate, StorageError, TableName, Version, WriteRequest,
};
use tempfile::TempDir;
use test_support::random::{Random, seeds};

use crate::changes::Changes;
use crate::common::{
    Clocks, Seen, Value, batch, block_on, files_below, float, open, seen, seen_of, table, write,
};

const NAMES: [&str; 3] = ["a", "b", "c"];
const TYPES: [FieldType; 3] = [FieldType::Float, FieldType::Integer, FieldType::String];
const STEPS: i64 = 120;
const STEP_NS: i64 = 1_000_000;
const FORWARD_NS: i64 = 20 * STEP_NS;
const ALWAYS: (i64, i64) = (i64::MIN, i64::MAX);

/// The schema of the model after a change. A measurement is a number.
#[derive(Clone, Default)]
struct Names {
    database: String,
    measurements: BTreeMap<String, usize>,
    /// Old names, with their target and the time at which forwarding ends.
    old: BTreeMap<String, (usize, i64)>,
    types: BTreeMap<usize, FieldType>,
    renames: u64,
}

/// An accepted value of the field `v`.
struct Written {
    measurement: usize,
    time: i64,
    number: i64,
    field_type: FieldType,
}

impl Written {
    /// The value converted to a type. Floats have a fraction, and strings of odd numbers do not parse as numbers.
    fn read_as(&self, to: FieldType) -> Option<Value> {
        let number = self.number;
        let (fraction, text) = match self.field_type {
            FieldType::Float => (Some(0.5), format!("{number}.5")),
            FieldType::String if number % 2 == 1 => (None, format!("odd {number}")),
            _ => (Some(0.0), number.to_string()),
        };
        match to {
            FieldType::Float => fraction.map(|fraction| float(number as f64 + fraction)),
            FieldType::Integer => fraction.map(|_| Value::Int(number)),
            _ => Some(Value::Text(text)),
        }
    }
}

struct World {
    engines: Vec<Engine>,
    directories: Vec<TempDir>,
    dice: Random,
    clocks: Clocks,
    order: Vec<(OrderedEntry, Names)>,
    /// In the order of their versions, without deleted ones.
    values: Vec<Written>,
}

impl World {
    fn new(seed: u64, nodes: usize) -> Self {
        let mut world = Self {
            engines: Vec::new(),
            directories: (0..nodes).map(|_| tempfile::tempdir().unwrap()).collect(),
            dice: Random::new(seed),
            clocks: Clocks::new(1_700_000_000_000_000_000),
            order: Vec::new(),
            values: Vec::new(),
        };
        world.engines = (0..nodes).map(|at| world.open(at)).collect();
        let names = Names {
            database: "db".into(),
            measurements: NAMES.map(String::from).into_iter().zip(0..).collect(),
            ..Names::default()
        };
        world.decide(
            Change::CreateDatabase {
                name: "db".into(),
                policy: None,
            },
            names,
        );
        (0..nodes).for_each(|at| world.catch_up(at));
        world
    }

    fn is_cluster(&self) -> bool {
        self.directories.len() > 1
    }

    fn open(&self, at: usize) -> Engine {
        let mut config = EngineConfig::in_directory(self.directories[at].path());
        config.node_id = at as u64 + 1;
        config.flush_rows = 3;
        config.feed = self.is_cluster().then(FeedConfig::default);
        config.layout.keep_versions = self.is_cluster();
        Engine::open_with(config, self.clocks.environment()).unwrap()
    }

    fn version(&self) -> Version {
        Version(((self.clocks.now() / STEP_NS) as u64) << 22)
    }

    fn decide(&mut self, change: Change, names: Names) {
        let index = self.order.len() as u64 + 1;
        let entry = OrderedEntry {
            pins: Vec::new(),
            index,
            term: 1,
            leader: 1,
            request_id: index.to_string(),
            version: self.version(),
            content: OrderedContent::Change(change),
        };
        self.order.push((entry, names));
        self.catch_up(0);
    }

    fn catch_up(&self, at: usize) {
        for (entry, _) in &self.order {
            assert_eq!(self.engines[at].apply(entry).unwrap(), None);
        }
    }

    fn step(&mut self, number: i64) {
        self.clocks.pass(STEP_NS);
        let at = self.dice.below(self.engines.len());
        match self.dice.below(20) {
            0..=8 => self.write(at, number),
            9..=12 => self.change(),
            13 => self.catch_up(at),
            14 => self.engines[at]
                .install_schema(&self.engines[0].schema_snapshot())
                .unwrap(),
            15 => self.replicate(at),
            16 | 17 => self.engines[at].flush().unwrap(),
            18 => self.engines[at].compact(None).unwrap(),
            _ => {
                drop(self.engines.remove(at));
                self.engines.insert(at, self.open(at));
            }
        }
    }

    fn write(&mut self, at: usize, number: i64) {
        let engine = &self.engines[at];
        let (_, names) = &self.order[engine.applied().index as usize - 1];
        let name = NAMES[self.dice.below(3)];
        let forwarded = names
            .old
            .get(name)
            .filter(|(_, until)| self.clocks.now() < *until);
        let measurement = forwarded.map_or(names.measurements[name], |(to, _)| *to);
        let declared = names.types.get(&measurement).copied();
        let field_type = TYPES
            .get(self.dice.below(6))
            .copied()
            .or(declared)
            .unwrap_or(TYPES[0]);
        let time = self.dice.below(4) as i64;
        let written = Written {
            measurement,
            time,
            number,
            field_type,
        };
        let report = block_on(engine.write(WriteRequest {
            // Its first name, which is forwarded for ever.
            database: "db".into(),
            policy: None,
            batch: batch(
                name,
                &[("h", time, &[("v", written.read_as(field_type).unwrap())])],
            ),
            origin: Origin::Local,
            returns_stored: false,
            options: Default::default(),
        }));
        let is_accepted = report.unwrap().rows == 1;
        assert!(declared.is_none_or(|declared| is_accepted == (declared == field_type)));
        self.values.extend(is_accepted.then_some(written));
    }

    fn change(&mut self) {
        let mut names = self.order.last().unwrap().1.clone();
        let at = self.dice.below(3);
        let (measurement, other) = (NAMES[at].to_string(), NAMES[(at + 1) % 3]);
        let (database, id) = (names.database.clone(), names.measurements[&measurement]);
        let change = match self.dice.below(12) {
            0..=2 => self.rename(&mut names, &measurement, other),
            3 => {
                names.database = format!("db{}", self.order.len());
                Change::RenameDatabase(name_change(&database, &names.database, i64::MAX))
            }
            4..=8 => {
                let declared = DeclaredType(TYPES[self.dice.below(3)]);
                names.types.insert(id, declared.0);
                Change::AlterField(FieldChange {
                    database,
                    measurement,
                    field: "v".into(),
                    declared,
                })
            }
            9 | 10 => {
                let (time, ids) = (self.dice.below(4) as i64, [id, names.measurements[other]]);
                self.values
                    .retain(|own| own.time != time || !ids.contains(&own.measurement));
                Change::Delete {
                    database,
                    policy: None,
                    measurements: MeasurementScope::Match(format!("^[{measurement}{other}]$")),
                    series: SeriesPredicate::All,
                    min_time: time,
                    max_time: time,
                }
            }
            _ => {
                self.values.retain(|own| own.measurement != id);
                names.types.remove(&id);
                if self.dice.below(2) == 0 {
                    Change::DropFields {
                        database,
                        measurement,
                        fields: vec!["v".into()],
                    }
                } else {
                    names.old.remove(&measurement);
                    Change::DropMeasurement {
                        database,
                        name: measurement,
                    }
                }
            }
        };
        self.decide(change, names);
    }

    fn rename(&self, names: &mut Names, from: &str, to: &str) -> Change {
        let all = &mut names.measurements;
        let renamed = all.insert(from.into(), all.len()).unwrap();
        let displaced = all.insert(to.into(), renamed).unwrap();
        all.insert(format!("{to}~{}", self.version()), displaced);
        for (target, _) in names
            .old
            .values_mut()
            .filter(|(target, _)| *target == displaced)
        {
            *target = renamed;
        }
        names.old.remove(to);
        names
            .old
            .insert(from.into(), (renamed, self.clocks.now() + FORWARD_NS));
        names.renames += 1;
        Change::RenameMeasurement(MeasurementRename {
            database: names.database.clone(),
            name: name_change(from, to, FORWARD_NS),
            renames_seen: names.renames - 1,
        })
    }

    /// Gives a node the WAL entries of the nodes whose schema it has.
    fn replicate(&self, at: usize) {
        let engine = &self.engines[at];
        for (node, other) in (1..).zip(&self.engines) {
            if node == at as u64 + 1 || other.applied().index > engine.applied().index {
                continue;
            }
            let log = other.identity().log_id;
            let after = engine.watermark(node, log);
            let own = other.own_entries(after, usize::MAX).unwrap();
            let request = ReplicateRequest {
                node,
                log,
                after,
                through: own.through,
                gap: false,
                entries: own.entries,
            };
            block_on(engine.replicate(request)).unwrap();
        }
    }

    /// Gives a node all rows of the others, as anti-entropy does.
    fn repair(&self, at: usize) {
        for other in &self.engines {
            other.flush().unwrap();
            let mut entries = Vec::new();
            for table in other.compared_tables() {
                let mut take = |entry| {
                    entries.push(entry);
                    true
                };
                other
                    .visit_rows(&table.name, (0, 0), &HashSet::new(), &mut take)
                    .unwrap();
            }
            block_on(self.engines[at].merge_rows(entries)).unwrap();
        }
    }

    fn check(&self, at: usize, seed: u64) {
        let (_, names) = self.order.last().unwrap();
        for (measurement, id) in &names.measurements {
            let mut expected = Seen::new();
            for written in self.values.iter().filter(|own| own.measurement == *id) {
                let to = *names.types.get(id).unwrap_or(&written.field_type);
                let key = ("h".to_string(), written.time, format!("v:{to}"));
                expected.retain(|(_, time, _), _| *time != written.time);
                expected.extend(written.read_as(to).map(|value| (key, value)));
            }
            let name = TableName {
                database: names.database.clone(),
                ..table(measurement)
            };
            let found = seen_of(&self.engines[at], &name, ALWAYS);
            assert_eq!(
                found, expected,
                "TEST_SEED={seed}: {measurement} on node {at}"
            );
        }
    }
}

fn name_change(from: &str, to: &str, forward_ns: i64) -> NameChange {
    NameChange {
        from: from.into(),
        to: to.into(),
        forward_ns,
        queries: Vec::new(),
    }
}

/// The digests by which a node compares itself with others.
fn sums(engine: &Engine) -> BTreeSet<(TableName, u128)> {
    let query = DigestQuery {
        hours: ALWAYS,
        cell_hours: 0,
        without: Vec::new(),
    };
    let sums = engine.compared_tables().into_iter().filter_map(|table| {
        let cell = engine.digests(&table.name, &query).unwrap().pop()?;
        Some((table.name, cell.digest.sum))
    });
    sums.collect()
}

#[test]
fn a_node_alone_follows_the_model_at_every_step() {
    for seed in seeds("DAMAGE_SEEDS", 40) {
        let mut world = World::new(seed, 1);
        for number in 0..STEPS {
            world.step(number);
            world.check(0, seed);
        }
    }
}

#[test]
fn nodes_converge_whenever_they_learn_of_changes() {
    for seed in seeds("DAMAGE_SEEDS", 40) {
        let mut world = World::new(seed, 3);
        (0..STEPS).for_each(|number| world.step(number));
        // Before this node knows the last names.
        world.repair(2);
        (0..3).for_each(|at| world.catch_up(at));
        for (at, engine) in world.engines.iter().enumerate() {
            if at < 2 {
                world.replicate(at);
            }
            world.check(at, seed);
            engine.flush().unwrap();
            assert_eq!(sums(engine), sums(&world.engines[0]), "TEST_SEED={seed}");
            engine.compact(None).unwrap();
            world.check(at, seed);
        }
    }
}

#[test]
fn a_rename_that_is_proposed_twice_is_made_once() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write(&engine, batch("a", &[("h", 1, &[("v", float(1.0))])]));
    let rename = Change::RenameMeasurement(MeasurementRename {
        database: "db".into(),
        name: name_change("a", "b", 0),
        renames_seen: 0,
    });
    engine.change(&rename).unwrap();
    assert!(matches!(
        engine.change(&rename),
        Err(StorageError::RenamedMeanwhile(_))
    ));
    assert_eq!(seen(&engine, "b").len(), 1);
}

#[test]
fn a_new_database_with_an_old_name_shares_nothing_with_the_renamed_one() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let point = |time| batch("m", &[("h", time, &[("v", float(1.0))])]);
    write(&engine, point(1));
    engine.flush().unwrap();
    write(&engine, point(2));
    engine
        .change(&Change::RenameDatabase(name_change("db", "old", 0)))
        .unwrap();
    assert!(engine.with_schema(|schema| schema.tables(Some("db")).is_empty()));
    engine.drop_database("db").unwrap();
    engine.create_database("db", None).unwrap();
    write(&engine, point(3));
    drop(engine);
    let engine = open(directory.path(), |_| {});
    assert_eq!(seen(&engine, "m").len(), 1);
    engine.drop_measurement("db", "m").unwrap();
    engine.drop_policy("db", "autogen").unwrap();
    engine.drop_database("db").unwrap();
    drop(engine);
    let engine = open(directory.path(), |_| {});
    let renamed = TableName {
        database: "old".into(),
        ..table("m")
    };
    assert_eq!(seen_of(&engine, &renamed, ALWAYS).len(), 2);
}

#[test]
fn writes_during_renames_all_reach_the_renamed_measurement() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for time in 0..300 {
                write(&engine, batch("m0", &[("h", time, &[("v", float(1.0))])]));
            }
        });
        for turn in 0..50 {
            let name = name_change(&format!("m{turn}"), &format!("m{}", turn + 1), i64::MAX);
            let rename = MeasurementRename {
                database: "db".into(),
                name,
                renames_seen: turn,
            };
            engine.change(&Change::RenameMeasurement(rename)).unwrap();
            for (from, to) in [("db", "other"), ("other", "db")] {
                engine
                    .change(&Change::RenameDatabase(name_change(from, to, i64::MAX)))
                    .unwrap();
            }
        }
    });
    assert_eq!(seen(&engine, "m50").len(), 300);
}

#[test]
fn catalog_writes_of_a_rename_do_not_grow_with_earlier_renames() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let catalog_bytes = || -> u64 {
        let files = files_below(&directory.path().join("meta"));
        files
            .iter()
            .map(|file| file.metadata().unwrap().len())
            .sum()
    };
    let mut growth = Vec::new();
    for round in 0..3 {
        let before = catalog_bytes();
        for turn in round * 50..(round + 1) * 50 {
            let rename = MeasurementRename {
                database: "db".into(),
                name: name_change(&format!("a{turn:03}"), &format!("b{turn:03}"), FORWARD_NS),
                renames_seen: turn,
            };
            engine.change(&Change::RenameMeasurement(rename)).unwrap();
        }
        growth.push(catalog_bytes() - before);
    }
    assert!(growth[2] > 0 && growth[2] < growth[0] * 5 / 4, "{growth:?}");
}

#[test]
fn pinned_change_is_refused_after_its_name_has_passed_to_another_database() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let pin = engine.with_schema(|schema| schema.pin("db"));
    engine
        .change(&Change::RenameDatabase(name_change("db", "mine", 0)))
        .unwrap();
    engine.create_database("db", None).unwrap();
    write(&engine, batch("m", &[("h", 1, &[("v", float(1.0))])]));
    let drop = Change::DropMeasurement {
        database: "db".into(),
        name: "m".into(),
    };
    let alone = engine.change_pinned(&drop, std::slice::from_ref(&pin));
    assert!(matches!(alone, Err(StorageError::DatabaseReplaced(_))));
    let ordered = engine.apply(&OrderedEntry {
        index: 1,
        term: 1,
        leader: 1,
        request_id: "1".into(),
        version: engine.next_version(),
        content: OrderedContent::Change(drop),
        pins: vec![pin],
    });
    assert_eq!(ordered.unwrap().unwrap().code, "database_replaced");
    assert_eq!(engine.applied().index, 1);
    assert_eq!(seen(&engine, "m").len(), 1);
}
