//! Tests the convergence rule through the public interface: replicas that received the same writes, deletes and schema
//! changes show the same points, for any order and repetition of the writes, and with any flushes and restarts in
//! between.
//!
//! Schema changes keep their order, as Raft guarantees in a cluster. A cluster node also holds back a write to a
//! re-created database or policy until it has applied the re-creation. This test therefore never delivers such a write
//! before the re-creation.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use crate::change_helpers::{ApplyChanges, AtVersion, DeleteRequest};
use crate::common::{Point, Value, VisibleValues, batch, open, series_label, visible_values_in};
use points::{Batch, TagSet};
use proptest::prelude::*;
use storage::{
    Engine, MeasurementScope, PolicyChange, SeriesPredicate, TableName, TimeSpan, Version,
    WriteOrigin, WriteRequest,
};

/// A replicated write or schema change, with its version.
#[derive(Debug, Clone)]
struct Operation {
    version: Version,
    kind: OperationKind,
}

#[derive(Debug, Clone)]
enum OperationKind {
    Write {
        policy: usize,
        measurement: usize,
        points: Vec<WrittenPoint>,
    },
    Delete {
        policy: Option<usize>,
        measurements: usize,
        host: Option<usize>,
        time: (i64, i64),
    },
    DropMeasurement(usize),
    DropFields {
        measurement: usize,
        fields: Vec<usize>,
    },
    /// Drops the database and creates it again.
    RecreateDatabase,
    /// Drops the policy that is not the default one and creates it again.
    RecreatePolicy,
}

#[derive(Debug, Clone)]
struct WrittenPoint {
    host: usize,
    /// Whether the series has a tag with the same name as a field.
    has_tag_x: bool,
    time: i64,
    field: usize,
    is_float: bool,
    value: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Maintenance {
    Nothing,
    Flush,
    /// Flushes if the points in memory are large, unless merging their runs postpones that.
    FlushIfDue,
    /// Flushes before the compaction.
    Compact,
    Restart,
}

const POLICIES: [&str; 2] = ["autogen", "two"];
const MEASUREMENTS: [&str; 2] = ["m", "n"];
const HOSTS: [&str; 3] = ["", "a", "b"];
/// Named like a tag, the versions of rows, and the versions of the first field's values.
const FIELDS: [&str; 3] = ["x", "_version", "_version:x"];

/// Scopes of a delete: one measurement, the other one, both by a regular expression, or all.
fn scope(scope_index: usize) -> MeasurementScope {
    match scope_index {
        0 | 1 => MeasurementScope::One(MEASUREMENTS[scope_index].into()),
        2 => MeasurementScope::Match("^[mn]$".into()),
        _ => MeasurementScope::All,
    }
}

fn is_in_scope(scope_index: usize, measurement: usize) -> bool {
    scope_index > 1 || scope_index == measurement
}

fn written_point(
    time: Range<i64>,
    field: impl Strategy<Value = usize>,
) -> impl Strategy<Value = WrittenPoint> {
    let point = (
        0..3_usize,
        prop::bool::weighted(0.2),
        time,
        field,
        prop::bool::weighted(0.3),
        0..1000_i64,
    );
    point.prop_map(
        |(host, has_tag_x, time, field, is_float, value)| WrittenPoint {
            host,
            has_tag_x,
            time,
            field,
            is_float,
            value,
        },
    )
}

fn operation_kind() -> impl Strategy<Value = OperationKind> {
    // Many points, of which some repeat, and so few have the other fields that their columns are sparse.
    let rare_fields = prop_oneof![6 => Just(0), 1 => 1..3_usize];
    let points = prop_oneof![
        4 => prop::collection::vec(written_point(0..6, 0..3_usize), 1..6),
        1 => prop::collection::vec(written_point(0..12, rare_fields), 30..60),
    ];
    let write = (0..2_usize, 0..2_usize, points).prop_map(|(policy, measurement, points)| {
        OperationKind::Write {
            policy,
            measurement,
            points,
        }
    });
    let time = prop_oneof![
        3 => (0..6_i64, 0..6_i64).prop_map(|(a, b)| (a.min(b), a.max(b))),
        1 => Just((i64::MIN, i64::MAX)),
    ];
    let delete = (
        prop::option::of(0..2_usize),
        0..4_usize,
        prop::option::of(0..3_usize),
        time,
    );
    let delete = delete.prop_map(|(policy, measurements, host, time)| OperationKind::Delete {
        policy,
        measurements,
        host,
        time,
    });
    prop_oneof![
        20 => write,
        5 => delete,
        2 => (0..2_usize).prop_map(OperationKind::DropMeasurement),
        3 => (0..2_usize, prop::collection::vec(0..3_usize, 1..3))
            .prop_map(|(measurement, fields)| OperationKind::DropFields { measurement, fields }),
        1 => Just(OperationKind::RecreateDatabase),
        1 => Just(OperationKind::RecreatePolicy),
    ]
}

/// The same write with different values, some larger and some smaller.
fn with_other_values(kind: &OperationKind) -> OperationKind {
    let mut other = kind.clone();
    if let OperationKind::Write { points, .. } = &mut other {
        for point in points {
            point.value = (point.value * 7 + 13) % 1000;
        }
    }
    other
}

/// Generates operations in version order. Two consecutive writes may share a version, which can happen if two separate
/// nodes accepted them and later formed a cluster.
fn operations() -> impl Strategy<Value = Vec<Operation>> {
    let list = prop::collection::vec((operation_kind(), prop::bool::weighted(0.2)), 1..12);
    list.prop_map(|list| {
        let mut operations: Vec<Operation> = Vec::new();
        let is_write = |kind: &OperationKind| matches!(kind, OperationKind::Write { .. });
        for (index, (kind, is_tied)) in list.into_iter().enumerate() {
            // Later than the creation of the database.
            let version = Version((1_700_000_001_000 + index as u64) << 22);
            let previous = operations.last();
            let tie = previous.filter(|last| is_tied && is_write(&kind) && is_write(&last.kind));
            let operation = match tie {
                Some(last) => Operation {
                    version: last.version,
                    kind: with_other_values(&last.kind),
                },
                None => Operation { version, kind },
            };
            operations.push(operation);
        }
        operations
    })
}

type History = Vec<(usize, Maintenance)>;

/// A random delivery order: indexes into `operations`, each at least once.
fn history(operations: &[Operation]) -> impl Strategy<Value = History> + use<> {
    let maintenance = prop_oneof![
        3 => Just(Maintenance::Nothing),
        3 => Just(Maintenance::FlushIfDue),
        2 => Just(Maintenance::Flush),
        1 => Just(Maintenance::Compact),
        1 => Just(Maintenance::Restart),
    ];
    let kinds: Vec<OperationKind> = operations
        .iter()
        .map(|operation| operation.kind.clone())
        .collect();
    let writes: Vec<usize> = (0..kinds.len())
        .filter(|index| matches!(kinds[*index], OperationKind::Write { .. }))
        .collect();
    let repeats = if writes.is_empty() {
        Just(Vec::new()).boxed()
    } else {
        prop::collection::vec(prop::sample::select(writes), 0..4).boxed()
    };
    let count = kinds.len();
    let order = repeats.prop_flat_map(move |repeats| {
        let indexes: Vec<usize> = (0..count).chain(repeats).collect();
        Just(indexes).prop_shuffle()
    });
    order.prop_flat_map(move |order| {
        let order = legal_order(&kinds, order);
        let count = order.len();
        (
            Just(order),
            prop::collection::vec(maintenance.clone(), count),
        )
            .prop_map(|(order, maintenance)| order.into_iter().zip(maintenance).collect())
    })
}

/// Adjusts an order so that schema changes keep their sequence and no write overtakes an earlier re-creation.
fn legal_order(kinds: &[OperationKind], order: Vec<usize>) -> Vec<usize> {
    let is_change = |index: usize| !matches!(kinds[index], OperationKind::Write { .. });
    let mut changes = (0..kinds.len()).filter(|index| is_change(*index));
    let mut ordered: Vec<usize> = order
        .into_iter()
        .map(|index| {
            if is_change(index) {
                changes.next().unwrap_or(index)
            } else {
                index
            }
        })
        .collect();
    let recreations = (0..kinds.len()).filter(|index| {
        matches!(
            kinds[*index],
            OperationKind::RecreateDatabase | OperationKind::RecreatePolicy
        )
    });
    for recreation in recreations {
        let position = ordered
            .iter()
            .position(|index| *index == recreation)
            .unwrap_or(0);
        let (premature_writes, rest): (Vec<usize>, Vec<usize>) = ordered[..position]
            .iter()
            .partition(|index| **index > recreation && !is_change(**index));
        let mut reordered = rest;
        reordered.push(recreation);
        reordered.extend(premature_writes);
        reordered.extend_from_slice(&ordered[position + 1..]);
        ordered = reordered;
    }
    ordered
}

/// Identifies a value by policy, measurement, series, time, and field name with type.
type ValueKey = (usize, usize, String, i64, String);

/// The model: computes the expected values with the simplest possible implementation of the convergence rule.
fn expected_values(operations: &[Operation]) -> BTreeMap<ValueKey, Value> {
    let mut visible: BTreeMap<ValueKey, (Version, Value)> = BTreeMap::new();
    for Operation { version, kind } in operations {
        match kind {
            OperationKind::Write {
                policy,
                measurement,
                points,
            } => {
                // Within one batch, the later point wins.
                let mut written = BTreeMap::new();
                for point in points {
                    let field = if point.is_float {
                        format!("{}:float", FIELDS[point.field])
                    } else {
                        format!("{}:integer", FIELDS[point.field])
                    };
                    let key = (
                        *policy,
                        *measurement,
                        point_series(point),
                        point.time,
                        field,
                    );
                    written.insert(key, point_value(point));
                }
                for (key, value) in written {
                    let is_newer = |stored: &(Version, Value)| *stored < (*version, value.clone());
                    if visible.get(&key).is_none_or(is_newer) {
                        visible.insert(key, (*version, value));
                    }
                }
            }
            OperationKind::Delete {
                policy,
                measurements,
                host,
                time,
            } => visible.retain(|(key_policy, measurement, series, key_time, _), _| {
                let is_deleted = policy.is_none_or(|policy| policy == *key_policy)
                    && is_in_scope(*measurements, *measurement)
                    && host.is_none_or(|host| has_host(series, host))
                    && time.0 <= *key_time
                    && *key_time <= time.1;
                !is_deleted
            }),
            OperationKind::DropMeasurement(dropped) => {
                visible.retain(|(_, measurement, ..), _| measurement != dropped);
            }
            OperationKind::DropFields {
                measurement: target,
                fields,
            } => visible.retain(|(_, measurement, _, _, field), _| {
                let name = field.rsplit_once(':').map(|(name, _)| name);
                measurement != target
                    || !fields.iter().any(|dropped| Some(FIELDS[*dropped]) == name)
            }),
            OperationKind::RecreateDatabase => visible.clear(),
            OperationKind::RecreatePolicy => visible.retain(|(policy, ..), _| *policy != 1),
        }
    }
    let is_overwritten = |key: &ValueKey, version: Version| {
        let other = visible.get(&with_other_type(key));
        other.is_some_and(|(other_version, _)| *other_version > version)
    };
    let latest = visible
        .iter()
        .filter(|(key, (version, _))| !is_overwritten(key, *version));
    latest
        .map(|(key, (_, value))| (key.clone(), value.clone()))
        .collect()
}

/// The key of the same field and point in the other type.
fn with_other_type(key: &ValueKey) -> ValueKey {
    let mut other = key.clone();
    other.4 = match key.4.strip_suffix(":float") {
        Some(name) => format!("{name}:integer"),
        None => key.4.replace(":integer", ":float"),
    };
    other
}

fn point_tags(point: &WrittenPoint) -> TagSet {
    let mut tags = TagSet::default();
    if !HOSTS[point.host].is_empty() {
        tags.0.push(("host".into(), HOSTS[point.host].into()));
    }
    if point.has_tag_x {
        tags.0.push(("x".into(), "t".into()));
    }
    tags
}

fn point_series(point: &WrittenPoint) -> String {
    series_label(&point_tags(point))
}

fn has_host(series: &str, host: usize) -> bool {
    let host_tag = series.split(',').find(|tag| !tag.contains('='));
    host_tag.unwrap_or_default() == HOSTS[host]
}

fn point_value(point: &WrittenPoint) -> Value {
    if point.is_float {
        Value::Float((point.value as f64).to_bits())
    } else {
        Value::Int(point.value)
    }
}

const VERSIONED: bool = true;
const UNVERSIONED: bool = false;

fn reopen(directory: &Path, keep_versions: bool) -> Engine {
    let engine = open(directory, |config| {
        config.layout.keep_versions = keep_versions;
        config.sync = storage::SyncPolicy::Off;
        config.flush_bytes = 4_000;
    });
    let policy_count = engine.with_schema(|schema| schema.databases["db"].policies.len());
    if policy_count == 1 {
        let change = PolicyChange::default();
        engine.create_policy("db", "two", &change).unwrap();
    }
    engine
}

fn build_batch(measurement: usize, points: &[WrittenPoint]) -> Batch {
    let fields: Vec<[(&str, Value); 1]> = points
        .iter()
        .map(|point| [(FIELDS[point.field], point_value(point))])
        .collect();
    let untagged: Vec<Point<'_>> = points
        .iter()
        .zip(&fields)
        .map(|(point, fields)| ("", point.time, fields.as_slice()))
        .collect();
    let mut batch = batch(MEASUREMENTS[measurement], &untagged);
    for (table, point) in batch.tables.iter_mut().zip(points) {
        table.series = vec![point_tags(point)];
    }
    batch
}

fn write(engine: &Engine, policy: usize, batch: Batch, origin: WriteOrigin) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .unwrap();
    let result = runtime.block_on(engine.write(WriteRequest {
        database: "db".into(),
        policy: Some(POLICIES[policy].into()),
        batch,
        origin,
        return_stored: false,
        options: Default::default(),
    }));
    result.unwrap();
}

/// Applies an operation, with its version if it comes from another node.
fn apply(engine: &Engine, operation: &Operation, replicated: bool) {
    let version = operation.version;
    let versioned = AtVersion(engine, version);
    match &operation.kind {
        OperationKind::Write {
            policy,
            measurement,
            points,
        } => {
            let origin = if replicated {
                WriteOrigin::Replicated { node: 2, version }
            } else {
                WriteOrigin::Local
            };
            write(engine, *policy, build_batch(*measurement, points), origin);
        }
        OperationKind::Delete {
            policy,
            measurements,
            host,
            time,
        } => {
            let series = host.map_or(SeriesPredicate::All, |host| {
                SeriesPredicate::Equal("host".into(), HOSTS[host].into())
            });
            let delete = DeleteRequest {
                database: "db",
                policy: policy.map(|policy| POLICIES[policy]),
                measurements: &scope(*measurements),
                series: &series,
                time: (*time).into(),
            };
            if replicated {
                versioned.delete(&delete).unwrap();
            } else {
                engine.delete(&delete).unwrap();
            }
        }
        OperationKind::DropMeasurement(measurement) => {
            let name = MEASUREMENTS[*measurement];
            if replicated {
                versioned.drop_measurement("db", name).unwrap();
            } else {
                engine.drop_measurement("db", name).unwrap();
            };
        }
        OperationKind::DropFields {
            measurement,
            fields,
        } => {
            let name = MEASUREMENTS[*measurement];
            let fields: Vec<&str> = fields.iter().map(|field| FIELDS[*field]).collect();
            if replicated {
                versioned.drop_fields("db", name, &fields).unwrap();
            } else {
                engine.drop_fields("db", name, &fields).unwrap();
            };
        }
        OperationKind::RecreateDatabase => {
            engine.drop_database("db").unwrap();
            if replicated {
                versioned.create_database("db", None).unwrap();
            } else {
                engine.create_database("db", None).unwrap();
            }
            create_second_policy(engine, replicated.then_some(version));
        }
        OperationKind::RecreatePolicy => {
            engine.drop_policy("db", POLICIES[1]).unwrap();
            create_second_policy(engine, replicated.then_some(version));
        }
    }
}

fn create_second_policy(engine: &Engine, version: Option<Version>) {
    let change = PolicyChange::default();
    match version {
        Some(version) => AtVersion(engine, version).create_policy("db", "two", &change),
        None => engine.create_policy("db", "two", &change),
    }
    .unwrap();
}

/// Returns everything that a reader sees at the end, after comparing all ways of reading it.
fn run_history(
    operations: &[Operation],
    history: &History,
    replicated: bool,
) -> BTreeMap<ValueKey, Value> {
    let directory = tempfile::tempdir().unwrap();
    let mut engine = reopen(directory.path(), replicated);
    for (index, maintenance) in history {
        apply(&engine, &operations[*index], replicated);
        match maintenance {
            Maintenance::Nothing => {}
            Maintenance::Flush => engine.flush().unwrap(),
            Maintenance::FlushIfDue => engine.flush_if_due().unwrap(),
            Maintenance::Compact => {
                engine.flush().unwrap();
                engine.compact(None).unwrap();
            }
            Maintenance::Restart => {
                drop(engine);
                engine = reopen(directory.path(), replicated);
            }
        }
    }
    let mut all_values = BTreeMap::new();
    for (policy, policy_name) in POLICIES.iter().enumerate() {
        for (measurement, measurement_name) in MEASUREMENTS.iter().enumerate() {
            let name = TableName {
                database: "db".into(),
                policy: (*policy_name).into(),
                measurement: (*measurement_name).into(),
            };
            let visible = visible_values_in(&engine, &name, TimeSpan::ALL);
            check_ranges(&engine, &name, &visible);
            for ((series, time, field), value) in visible {
                all_values.insert((policy, measurement, series, time, field), value);
            }
        }
    }
    all_values
}

/// Checks that each time range returns its points, and that the series index matches the points.
fn check_ranges(engine: &Engine, name: &TableName, visible: &VisibleValues) {
    for from in 0..6 {
        for to in from..6 {
            let is_within = |time: &i64| (from..=to).contains(time);
            let expected: VisibleValues = visible
                .iter()
                .filter(|((_, time, _), _)| is_within(time))
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect();
            let series = expected
                .keys()
                .map(|(series, _, _)| series.clone())
                .collect();
            assert_eq!(
                series_with_points(engine, name, (from, to)),
                series,
                "{from}..={to}"
            );
            assert_eq!(
                visible_values_in(engine, name, TimeSpan::new(from, to)),
                expected
            );
        }
    }
    let series: BTreeSet<String> = visible
        .keys()
        .map(|(series, _, _)| series.clone())
        .collect();
    let table = engine.with_schema(|schema| schema.table(name).cloned());
    let indexed: BTreeSet<String> = table.map_or_else(BTreeSet::new, |table| {
        table.with_series(|series| {
            let ids = series.ids();
            ids.map(|id| series_label(&series.tags(id))).collect()
        })
    });
    assert_eq!(indexed, series, "SHOW SERIES and SELECT disagree");
}

/// The series that have a point in a time range.
fn series_with_points(engine: &Engine, name: &TableName, time: (i64, i64)) -> BTreeSet<String> {
    let Some(view) = engine.read_view(name, time.into()).unwrap() else {
        return BTreeSet::new();
    };
    let live = view.table.series();
    let present = view.series_with_points(&live).unwrap();
    view.table.with_series(|series| {
        let ids = present.iter();
        ids.map(|id| series_label(&series.tags(id))).collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: crate::common::proptest_cases(64), ..ProptestConfig::default() })]

    #[test]
    fn operations_in_any_order_give_the_result_of_the_model(
        (operations, history) in operations().prop_flat_map(|operations| {
            let history = history(&operations);
            (Just(operations), history)
        })
    ) {
        prop_assert_eq!(run_history(&operations, &history, VERSIONED), expected_values(&operations));
    }

    /// Covers a standalone node, which stores no versions in its files and discards its tombstones.
    #[test]
    fn operations_applied_in_order_give_the_result_of_the_model(
        (operations, maintenance) in operations().prop_flat_map(|operations| {
            let maintenance = prop_oneof![
                2 => Just(Maintenance::Nothing),
                2 => Just(Maintenance::FlushIfDue),
                2 => Just(Maintenance::Flush),
                2 => Just(Maintenance::Compact),
                2 => Just(Maintenance::Restart),
            ];
            let maintenance = prop::collection::vec(maintenance, operations.len());
            (Just(operations), maintenance)
        })
    ) {
        let mut operations = with_one_type_per_field(operations);
        for (index, operation) in operations.iter_mut().enumerate() {
            operation.version = Version(index as u64 + 1);
        }
        let history: History = maintenance.into_iter().enumerate().collect();
        prop_assert_eq!(run_history(&operations, &history, UNVERSIONED), expected_values(&operations));
    }
}

/// Changes operations so that each field has one type, since client writes with another type are rejected.
fn with_one_type_per_field(mut operations: Vec<Operation>) -> Vec<Operation> {
    for operation in &mut operations {
        if let OperationKind::Write { points, .. } = &mut operation.kind {
            for point in points {
                point.is_float = point.field == 2;
            }
        }
    }
    operations
}
