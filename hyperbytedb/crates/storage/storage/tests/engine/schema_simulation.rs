//! A simulation of renames, field type changes, deletes and writes on real engines. Each node learns of changes at its
//! own pace, from the Raft log or from a snapshot, and accepts writes under the names that it knows. In the end every
//! node must match a model.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use points::FieldType;
use storage::{
    DeclaredType, DigestQuery, Engine, EngineConfig, FieldChange, MeasurementRename,
    MeasurementScope, NameChange, RaftEntry, RaftEntryContent, ReplicateRequest, ReplicationConfig,
    SchemaChange, SeriesPredicate, StorageError, TableName, TimeSpan, Version, WriteOrigin,
    WriteRequest,
};
use tempfile::TempDir;
use test_support::random::{SeededRng, seeds_from_env};
use test_support::setting;

use crate::change_helpers::ApplyChanges;
use crate::common::{
    ManualClocks, Value, VisibleValues, batch, block_on, float, list_files_recursively, open,
    table, visible_values, visible_values_in, write,
};

const NAMES: [&str; 3] = ["a", "b", "c"];
const TYPES: [FieldType; 3] = [FieldType::Float, FieldType::Integer, FieldType::String];
const STEPS: i64 = 120;
const STEP_NS: i64 = 1_000_000;
const FORWARD_NS: i64 = 20 * STEP_NS;

/// The schema of the model after a change. Measurements are identified by numbers.
#[derive(Clone, Default)]
struct ModelSchema {
    database: String,
    measurements: BTreeMap<String, usize>,
    /// Old names, with their target and the time at which forwarding ends.
    old_names: BTreeMap<String, (usize, i64)>,
    types: BTreeMap<usize, FieldType>,
    renames: u64,
}

/// An accepted value of the field `v`.
struct WrittenValue {
    measurement: usize,
    time: i64,
    number: i64,
    field_type: FieldType,
}

impl WrittenValue {
    /// The value as a reader should see it in `target_type`. To exercise lossy casts, the simulation writes `number` as
    /// `number + 0.5` if it is a float, and as non-numeric text if it is a string and `number` is odd.
    fn read_as(&self, target_type: FieldType) -> Option<Value> {
        let number = self.number;
        let (fraction, text) = match self.field_type {
            FieldType::Float => (Some(0.5), format!("{number}.5")),
            FieldType::String if number % 2 == 1 => (None, format!("odd {number}")),
            _ => (Some(0.0), number.to_string()),
        };
        match target_type {
            FieldType::Float => fraction.map(|fraction| float(number as f64 + fraction)),
            FieldType::Integer => fraction.map(|_| Value::Int(number)),
            _ => Some(Value::Text(text)),
        }
    }
}

struct Simulation {
    engines: Vec<Engine>,
    directories: Vec<TempDir>,
    rng: SeededRng,
    clocks: ManualClocks,
    raft_log: Vec<(RaftEntry, ModelSchema)>,
    /// The accepted values that have not been deleted, in version order.
    values: Vec<WrittenValue>,
}

impl Simulation {
    fn new(seed: u64, nodes: usize) -> Self {
        let mut simulation = Self {
            engines: Vec::new(),
            directories: (0..nodes).map(|_| tempfile::tempdir().unwrap()).collect(),
            rng: SeededRng::new(seed),
            clocks: ManualClocks::new(1_700_000_000_000_000_000),
            raft_log: Vec::new(),
            values: Vec::new(),
        };
        simulation.engines = (0..nodes)
            .map(|node_index| simulation.open(node_index))
            .collect();
        let schema = ModelSchema {
            database: "db".into(),
            measurements: NAMES.map(String::from).into_iter().zip(0..).collect(),
            ..ModelSchema::default()
        };
        simulation.commit(
            SchemaChange::CreateDatabase {
                name: "db".into(),
                policy: None,
            },
            schema,
        );
        (0..nodes).for_each(|node_index| simulation.catch_up(node_index));
        simulation
    }

    fn is_cluster(&self) -> bool {
        self.directories.len() > 1
    }

    fn open(&self, node_index: usize) -> Engine {
        let mut config = EngineConfig::in_directory(self.directories[node_index].path());
        config.node_id = node_index as u64 + 1;
        config.flush_rows = 3;
        config.replication = self.is_cluster().then(ReplicationConfig::default);
        config.layout.keep_versions = self.is_cluster();
        Engine::open_with(config, self.clocks.environment()).unwrap()
    }

    fn version(&self) -> Version {
        Version(((self.clocks.now() / STEP_NS) as u64) << 22)
    }

    fn commit(&mut self, change: SchemaChange, schema: ModelSchema) {
        let index = self.raft_log.len() as u64 + 1;
        let entry = RaftEntry {
            pins: Vec::new(),
            index,
            term: 1,
            leader: 1,
            request_id: index.to_string(),
            version: self.version(),
            content: RaftEntryContent::Change(change),
        };
        self.raft_log.push((entry, schema));
        self.catch_up(0);
    }

    fn catch_up(&self, node_index: usize) {
        for (entry, _) in &self.raft_log {
            assert_eq!(self.engines[node_index].apply(entry).unwrap(), None);
        }
    }

    fn step(&mut self, number: i64) {
        self.clocks.advance(STEP_NS);
        let node_index = self.rng.below(self.engines.len());
        match self.rng.below(20) {
            0..=8 => self.write(node_index, number),
            9..=12 => self.change_schema(),
            13 => self.catch_up(node_index),
            14 => self.engines[node_index]
                .install_schema(&self.engines[0].schema_snapshot())
                .unwrap(),
            15 => self.replicate(node_index),
            16 | 17 => self.engines[node_index].flush().unwrap(),
            18 => self.engines[node_index].compact(None).unwrap(),
            _ => {
                drop(self.engines.remove(node_index));
                self.engines.insert(node_index, self.open(node_index));
            }
        }
    }

    fn write(&mut self, node_index: usize, number: i64) {
        let engine = &self.engines[node_index];
        let (_, schema) = &self.raft_log[engine.last_applied().index as usize - 1];
        let name = NAMES[self.rng.below(3)];
        let forwarded = schema
            .old_names
            .get(name)
            .filter(|(_, deadline)| self.clocks.now() < *deadline);
        let measurement = forwarded.map_or(schema.measurements[name], |(to, _)| *to);
        let declared = schema.types.get(&measurement).copied();
        let field_type = TYPES
            .get(self.rng.below(6))
            .copied()
            .or(declared)
            .unwrap_or(TYPES[0]);
        let time = self.rng.below(4) as i64;
        let written = WrittenValue {
            measurement,
            time,
            number,
            field_type,
        };
        let report = block_on(engine.write(WriteRequest {
            // The database's original name, which is forwarded forever.
            database: "db".into(),
            policy: None,
            batch: batch(
                name,
                &[("h", time, &[("v", written.read_as(field_type).unwrap())])],
            ),
            origin: WriteOrigin::Local,
            return_stored: false,
            options: Default::default(),
        }));
        let is_accepted = report.unwrap().rows == 1;
        assert!(declared.is_none_or(|declared| is_accepted == (declared == field_type)));
        self.values.extend(is_accepted.then_some(written));
    }

    fn change_schema(&mut self) {
        let mut schema = self.raft_log.last().unwrap().1.clone();
        let name_index = self.rng.below(3);
        let (measurement, other) = (NAMES[name_index].to_string(), NAMES[(name_index + 1) % 3]);
        let (database, id) = (schema.database.clone(), schema.measurements[&measurement]);
        let change = match self.rng.below(12) {
            0..=2 => self.rename(&mut schema, &measurement, other),
            3 => {
                schema.database = format!("db{}", self.raft_log.len());
                SchemaChange::RenameDatabase(name_change(&database, &schema.database, i64::MAX))
            }
            4..=8 => {
                let declared = DeclaredType(TYPES[self.rng.below(3)]);
                schema.types.insert(id, declared.0);
                SchemaChange::AlterField(FieldChange {
                    database,
                    measurement,
                    field: "v".into(),
                    declared,
                })
            }
            9 | 10 => {
                let (time, ids) = (self.rng.below(4) as i64, [id, schema.measurements[other]]);
                self.values
                    .retain(|value| value.time != time || !ids.contains(&value.measurement));
                SchemaChange::Delete {
                    database,
                    policy: None,
                    measurements: MeasurementScope::Match(format!("^[{measurement}{other}]$")),
                    series: SeriesPredicate::All,
                    min_time: time,
                    max_time: time,
                }
            }
            _ => {
                self.values.retain(|value| value.measurement != id);
                schema.types.remove(&id);
                if self.rng.below(2) == 0 {
                    SchemaChange::DropFields {
                        database,
                        measurement,
                        fields: vec!["v".into()],
                    }
                } else {
                    schema.old_names.remove(&measurement);
                    SchemaChange::DropMeasurement {
                        database,
                        name: measurement,
                    }
                }
            }
        };
        self.commit(change, schema);
    }

    fn rename(&self, schema: &mut ModelSchema, from: &str, to: &str) -> SchemaChange {
        let measurements = &mut schema.measurements;
        let renamed = measurements
            .insert(from.into(), measurements.len())
            .unwrap();
        let displaced = measurements.insert(to.into(), renamed).unwrap();
        measurements.insert(format!("{to}~{}", self.version()), displaced);
        for (target, _) in schema
            .old_names
            .values_mut()
            .filter(|(target, _)| *target == displaced)
        {
            *target = renamed;
        }
        schema.old_names.remove(to);
        schema
            .old_names
            .insert(from.into(), (renamed, self.clocks.now() + FORWARD_NS));
        schema.renames += 1;
        SchemaChange::RenameMeasurement(MeasurementRename {
            database: schema.database.clone(),
            name: name_change(from, to, FORWARD_NS),
            renames_seen: schema.renames - 1,
        })
    }

    /// Replicates WAL entries to a node from every peer whose schema is not ahead of that node's.
    fn replicate(&self, node_index: usize) {
        let engine = &self.engines[node_index];
        for (node, other) in (1..).zip(&self.engines) {
            if node == node_index as u64 + 1
                || other.last_applied().index > engine.last_applied().index
            {
                continue;
            }
            let wal_id = other.identity().wal_id;
            let after = engine.watermark(node, wal_id);
            let local = other.local_entries(after, usize::MAX).unwrap();
            let request = ReplicateRequest {
                node,
                wal_id,
                after,
                through: local.through,
                gap: false,
                entries: local.entries,
            };
            block_on(engine.replicate(request)).unwrap();
        }
    }

    /// Copies all rows of the other nodes to a node, as anti-entropy does.
    fn repair(&self, node_index: usize) {
        for other in &self.engines {
            other.flush().unwrap();
            let mut entries = Vec::new();
            for table in other.anti_entropy_tables() {
                let mut collect_entry = |entry| {
                    entries.push(entry);
                    true
                };
                other
                    .visit_rows(&table.name, (0, 0), &HashSet::new(), &mut collect_entry)
                    .unwrap();
            }
            block_on(self.engines[node_index].write_repair_rows(entries)).unwrap();
        }
    }

    fn check(&self, node_index: usize, seed: u64) {
        let (_, schema) = self.raft_log.last().unwrap();
        for (measurement, id) in &schema.measurements {
            let mut expected = VisibleValues::new();
            for written in self.values.iter().filter(|value| value.measurement == *id) {
                let read_type = *schema.types.get(id).unwrap_or(&written.field_type);
                let key = ("h".to_string(), written.time, format!("v:{read_type}"));
                expected.retain(|(_, time, _), _| *time != written.time);
                expected.extend(written.read_as(read_type).map(|value| (key, value)));
            }
            let name = TableName {
                database: schema.database.clone(),
                ..table(measurement)
            };
            let actual = visible_values_in(&self.engines[node_index], &name, TimeSpan::ALL);
            assert_eq!(
                actual, expected,
                "TEST_SEED={seed}: {measurement} on node {node_index}"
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

/// The digest of each table, as anti-entropy would compare it.
fn table_digests(engine: &Engine) -> BTreeSet<(TableName, u128)> {
    let query = DigestQuery {
        hours: (i64::MIN, i64::MAX),
        cell_hours: 0,
        excluded_hours: Vec::new(),
        below: None,
    };
    let digests = engine
        .anti_entropy_tables()
        .into_iter()
        .filter_map(|table| {
            let cell = engine.digests(&table.name, &query).unwrap().pop()?;
            Some((table.name, cell.digest.sum))
        });
    digests.collect()
}

#[test]
fn single_node_matches_model_at_every_step() {
    for seed in seeds_from_env("DAMAGE_SEEDS", setting::size(20, 40)) {
        let mut simulation = Simulation::new(seed, 1);
        for number in 0..STEPS {
            simulation.step(number);
            simulation.check(0, seed);
        }
    }
}

#[test]
fn nodes_converge_despite_delayed_schema_changes() {
    for seed in seeds_from_env("DAMAGE_SEEDS", setting::size(20, 40)) {
        let mut simulation = Simulation::new(seed, 3);
        (0..STEPS).for_each(|number| simulation.step(number));
        // Repairs this node before it has seen the latest renames.
        simulation.repair(2);
        (0..3).for_each(|node_index| simulation.catch_up(node_index));
        for (node_index, engine) in simulation.engines.iter().enumerate() {
            if node_index < 2 {
                simulation.replicate(node_index);
            }
            simulation.check(node_index, seed);
            engine.flush().unwrap();
            assert_eq!(
                table_digests(engine),
                table_digests(&simulation.engines[0]),
                "TEST_SEED={seed}"
            );
            engine.compact(None).unwrap();
            simulation.check(node_index, seed);
        }
    }
}

#[test]
fn rename_proposed_twice_is_applied_once() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write(&engine, batch("a", &[("h", 1, &[("v", float(1.0))])]));
    let rename = SchemaChange::RenameMeasurement(MeasurementRename {
        database: "db".into(),
        name: name_change("a", "b", 0),
        renames_seen: 0,
    });
    engine.apply_change(&rename).unwrap();
    assert!(matches!(
        engine.apply_change(&rename),
        Err(StorageError::ConcurrentRename(_))
    ));
    assert_eq!(visible_values(&engine, "b").len(), 1);
}

#[test]
fn renamed_database_is_isolated_from_a_new_one_with_its_old_name() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let point = |time| batch("m", &[("h", time, &[("v", float(1.0))])]);
    write(&engine, point(1));
    engine.flush().unwrap();
    write(&engine, point(2));
    engine
        .apply_change(&SchemaChange::RenameDatabase(name_change("db", "old", 0)))
        .unwrap();
    assert!(engine.with_schema(|schema| schema.tables(Some("db")).is_empty()));
    engine.drop_database("db").unwrap();
    engine.create_database("db", None).unwrap();
    write(&engine, point(3));
    drop(engine);
    let engine = open(directory.path(), |_| {});
    assert_eq!(visible_values(&engine, "m").len(), 1);
    engine.drop_measurement("db", "m").unwrap();
    engine.drop_policy("db", "autogen").unwrap();
    engine.drop_database("db").unwrap();
    drop(engine);
    let engine = open(directory.path(), |_| {});
    let renamed = TableName {
        database: "old".into(),
        ..table("m")
    };
    assert_eq!(visible_values_in(&engine, &renamed, TimeSpan::ALL).len(), 2);
}

#[test]
fn writes_during_renames_reach_renamed_measurement() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for time in 0..300 {
                write(&engine, batch("m0", &[("h", time, &[("v", float(1.0))])]));
            }
        });
        for rename_index in 0..50 {
            let name = name_change(
                &format!("m{rename_index}"),
                &format!("m{}", rename_index + 1),
                i64::MAX,
            );
            let rename = MeasurementRename {
                database: "db".into(),
                name,
                renames_seen: rename_index,
            };
            engine
                .apply_change(&SchemaChange::RenameMeasurement(rename))
                .unwrap();
            for (from, to) in [("db", "other"), ("other", "db")] {
                engine
                    .apply_change(&SchemaChange::RenameDatabase(name_change(
                        from,
                        to,
                        i64::MAX,
                    )))
                    .unwrap();
            }
        }
    });
    assert_eq!(visible_values(&engine, "m50").len(), 300);
}

#[test]
fn catalog_bytes_written_per_rename_do_not_grow_with_earlier_renames() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let catalog_bytes = || -> u64 {
        let files = list_files_recursively(&directory.path().join("meta"));
        files
            .iter()
            .map(|file| file.metadata().unwrap().len())
            .sum()
    };
    let mut growth = Vec::new();
    for round in 0..3 {
        let before = catalog_bytes();
        for rename_index in round * 50..(round + 1) * 50 {
            let rename = MeasurementRename {
                database: "db".into(),
                name: name_change(
                    &format!("a{rename_index:03}"),
                    &format!("b{rename_index:03}"),
                    FORWARD_NS,
                ),
                renames_seen: rename_index,
            };
            engine
                .apply_change(&SchemaChange::RenameMeasurement(rename))
                .unwrap();
        }
        growth.push(catalog_bytes() - before);
    }
    assert!(growth[2] > 0 && growth[2] < growth[0] * 5 / 4, "{growth:?}");
}

#[test]
fn change_pinned_to_a_database_is_rejected_when_its_name_is_reused() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let pin = engine.with_schema(|schema| schema.pin("db"));
    engine
        .apply_change(&SchemaChange::RenameDatabase(name_change("db", "mine", 0)))
        .unwrap();
    engine.create_database("db", None).unwrap();
    write(&engine, batch("m", &[("h", 1, &[("v", float(1.0))])]));
    let drop_change = SchemaChange::DropMeasurement {
        database: "db".into(),
        name: "m".into(),
    };
    let standalone_result = engine.apply_change_pinned(&drop_change, std::slice::from_ref(&pin));
    assert!(matches!(
        standalone_result,
        Err(StorageError::DatabaseReplaced(_))
    ));
    let raft_result = engine.apply(&RaftEntry {
        index: 1,
        term: 1,
        leader: 1,
        request_id: "1".into(),
        version: engine.next_version(),
        content: RaftEntryContent::Change(drop_change),
        pins: vec![pin],
    });
    assert_eq!(raft_result.unwrap().unwrap().code, "database_replaced");
    assert_eq!(engine.last_applied().index, 1);
    assert_eq!(visible_values(&engine, "m").len(), 1);
}
