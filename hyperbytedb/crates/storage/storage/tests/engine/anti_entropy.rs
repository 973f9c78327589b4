//! Two engines that each lack some points compare their data and exchange rows. Afterwards their data is equal,
//! regardless of their file layout.

use std::collections::HashSet;
use std::path::Path;

use proptest::prelude::*;
use storage::{
    DigestCell, DigestQuery, Engine, FileLayout, FinishedFetch, HOUR_NS, ReplicationConfig,
    TimeSpan, Version, WriteOrigin,
};

use crate::change_helpers::{ApplyChanges, AtVersion, DeleteRequest};
use crate::common::{
    Value, batch, block_on, delete, float, host_predicate, list_files_recursively, open,
    proptest_cases, table, visible_values, write_from,
};

const ALL_HOURS: DigestQuery = DigestQuery {
    hours: (i64::MIN, i64::MAX),
    cell_hours: 0,
    excluded_hours: Vec::new(),
    below: None,
};

/// Returns a version that is later than the creation of the test databases. A higher `step` gives a higher version.
fn version(step: u64) -> Version {
    Version((1_700_000_100_000 << 22) + step)
}

pub fn open_node(directory: &Path, node: u64) -> Engine {
    open(directory, |config| {
        config.node_id = node;
        config.replication = Some(ReplicationConfig::default());
        config.layout = FileLayout {
            keep_versions: true,
            ..FileLayout::default()
        };
    })
}

pub fn digest_cells(engine: &Engine, cell_hours: i64) -> Vec<DigestCell> {
    let query = DigestQuery {
        cell_hours,
        ..ALL_HOURS
    };
    engine.digests(&table("m"), &query).unwrap()
}

/// Copies rows from `peer` to `engine` for every hour and series whose digests differ.
pub fn repair(engine: &Engine, peer: &Engine) {
    engine.prepare_comparison(false).unwrap();
    let local_cells = digest_cells(engine, 1);
    for cell in digest_cells(peer, 1)
        .iter()
        .filter(|cell| !local_cells.contains(cell))
    {
        let hours = (cell.hour, cell.hour);
        let local_digests = engine.series_digests(&table("m"), hours).unwrap();
        let peer_digests = peer.series_digests(&table("m"), hours).unwrap();
        let differing = peer_digests
            .iter()
            .filter(|(hash, digest)| local_digests.get(hash) != Some(digest));
        let series: HashSet<u64> = differing.map(|(hash, _)| *hash).collect();
        let mut entries = Vec::new();
        let mut collect_entry = |entry| {
            entries.push(entry);
            true
        };
        peer.visit_rows(&table("m"), hours, &series, &mut collect_entry)
            .unwrap();
        block_on(engine.write_repair_rows(entries)).unwrap();
    }
    engine.flush().unwrap();
    let fetch = FinishedFetch {
        lost: engine.completeness().lost,
        source: vec![peer.completeness()],
        is_source_up_to_date: true,
        replaces_writes: engine.completeness().is_in_initial_sync,
    };
    engine.settle_losses(&fetch).unwrap();
    engine.finish_syncing(engine.syncing_round()).unwrap();
}

/// A write that reached one of the nodes or both.
#[derive(Debug, Clone)]
struct TestWrite {
    reaches_node: [bool; 2],
    host: u8,
    minute: i64,
    field: u8,
    value: i64,
    version: u64,
    flush_after: bool,
}

fn write_strategy() -> impl Strategy<Value = TestWrite> {
    let reaches_node = prop_oneof![Just([true, true]), Just([true, false]), Just([false, true])];
    (
        reaches_node,
        0..3_u8,
        0..400_i64,
        0..3_u8,
        0..5_i64,
        1..60_u64,
        any::<bool>(),
    )
        .prop_map(
            |(reaches_node, host, minute, field, value, version, flush_after)| TestWrite {
                reaches_node,
                host,
                minute,
                field,
                value,
                version,
                flush_after,
            },
        )
}

fn apply_write(engines: &[Engine; 2], write: &TestWrite) {
    let value = match write.field {
        // The same field name with two types.
        0 => float(write.value as f64),
        1 => Value::Int(write.value),
        _ => Value::Text(format!("{}", write.value)),
    };
    let field = ["v", "v", "s"][write.field as usize];
    for (engine, _) in engines
        .iter()
        .zip(write.reaches_node)
        .filter(|(_, reaches_node)| *reaches_node)
    {
        let time = write.minute * 60_000_000_000;
        let host = format!("h{}", write.host);
        let batch = batch("m", &[(&host, time, &[(field, value.clone())])]);
        let origin = WriteOrigin::Replicated {
            node: 3,
            version: version(write.version * 1024),
        };
        write_from(engine, batch, origin).unwrap();
        if write.flush_after {
            engine.flush().unwrap();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: proptest_cases(24), ..ProptestConfig::default() })]

    #[test]
    fn anti_entropy_makes_two_engines_equal(
        writes in proptest::collection::vec(write_strategy(), 1..40),
        deleted in proptest::option::of((0..3_u8, 0..200_i64, 0..40_usize)),
        dropped in proptest::option::of((prop_oneof![Just("v"), Just("s")], 0..40_usize)),
        compacts in any::<bool>(),
    ) {
        let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let engines = [1, 2].map(|node| open_node(directories[node - 1].path(), node as u64));
        for (index, write) in writes.iter().enumerate() {
            apply_write(&engines, write);
            if let Some((field, step)) = dropped && step == index {
                for engine in &engines {
                    let version = version(35 * 1024 + 5);
                    AtVersion(engine, version).drop_fields("db", "m", &[field]).unwrap();
                }
            }
            if let Some((host, minute, step)) = deleted && step == index {
                let version = version(30 * 1024 + 5);
                for engine in &engines {
                    let series = host_predicate(&format!("h{host}"));
                    AtVersion(engine, version).delete(&DeleteRequest {
                        database: "db",
                        policy: None,
                        measurements: &storage::MeasurementScope::One("m".into()),
                        series: &series,
                        time: TimeSpan::new(minute * 60_000_000_000, i64::MAX),
                    }).unwrap();
                }
            }
        }
        for engine in &engines {
            engine.flush().unwrap();
        }
        if compacts {
            engines[0].compact(None).unwrap();
        }
        repair(&engines[0], &engines[1]);
        repair(&engines[1], &engines[0]);
        prop_assert_eq!(visible_values(&engines[0], "m"), visible_values(&engines[1], "m"));
        prop_assert_eq!(digest_cells(&engines[0], 0), digest_cells(&engines[1], 0));
        // The value counts of all cells add up to the same total for any cell length.
        for cell_hours in [1, 5, 24] {
            let parts = digest_cells(&engines[0], cell_hours);
            let values: u64 = parts.iter().map(|cell| cell.digest.values).sum();
            let total = digest_cells(&engines[0], 0);
            prop_assert_eq!(values, total.first().map_or(0, |cell| cell.digest.values));
        }
        // The exchanged rows are in the WAL as well.
        let [first, _] = engines;
        let before = visible_values(&first, "m");
        drop(first);
        let reopened = open_node(directories[0].path(), 1);
        prop_assert_eq!(visible_values(&reopened, "m"), before);
    }
}

#[test]
fn excluded_hours_are_left_out_of_digests() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    for hour in 0..100 {
        let origin = WriteOrigin::Replicated {
            node: 3,
            version: version(0),
        };
        let batch = batch("m", &[("a", hour * HOUR_NS, &[("v", float(1.0))])]);
        write_from(&engine, batch, origin).unwrap();
        if hour % 30 == 0 {
            engine.flush().unwrap();
        }
    }
    engine.flush().unwrap();
    let value_count = |excluded_hours: &[i64], hours| {
        let query = DigestQuery {
            hours,
            cell_hours: 0,
            excluded_hours: excluded_hours.to_vec(),
            below: None,
        };
        let cells = engine.digests(&table("m"), &query).unwrap();
        cells.iter().map(|cell| cell.digest.values).sum::<u64>()
    };
    for _ in 0..2 {
        assert_eq!(value_count(&[], (i64::MIN, i64::MAX)), 100);
        assert_eq!(value_count(&[7, 50, 200], (i64::MIN, i64::MAX)), 98);
        assert_eq!(value_count(&[7], (5, 9)), 4);
    }
    assert_eq!(engine.anti_entropy_tables()[0].busy_hours, Some(Vec::new()));
}

#[test]
fn files_of_an_excluded_hour_are_not_read() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    let flush_point_in = |hour: i64| {
        let origin = WriteOrigin::Replicated {
            node: 3,
            version: version(0),
        };
        let batch = batch("m", &[("a", hour * HOUR_NS, &[("v", float(1.0))])]);
        write_from(&engine, batch, origin).unwrap();
        engine.flush().unwrap();
    };

    flush_point_in(7);
    let files = list_files_recursively(directory.path());
    let is_data_file = |path: &&std::path::PathBuf| path.extension() == Some("parquet".as_ref());
    std::fs::write(files.iter().find(is_data_file).unwrap(), "unreadable").unwrap();
    flush_point_in(8);

    let query = DigestQuery {
        excluded_hours: vec![7],
        ..ALL_HOURS
    };
    let cells = engine.digests(&table("m"), &query).unwrap();
    assert_eq!(cells[0].digest.values, 1);
    assert!(engine.digests(&table("m"), &ALL_HOURS).is_err());
}

/// After a restart, the digests in the catalog match the current contents of the files.
#[test]
fn digests_survive_restart_and_reflect_deletes() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let points: Vec<_> = (0..240)
        .map(|minute| (["a", "b"][minute as usize % 2], minute * 60_000_000_000))
        .collect();
    let write = |engine: &Engine| {
        let origin = WriteOrigin::Replicated {
            node: 3,
            version: version(0),
        };
        let fields = [("v", float(1.5))];
        let rows: Vec<_> = points
            .iter()
            .map(|(host, time)| (*host, *time, &fields[..]))
            .collect();
        write_from(engine, batch("m", &rows), origin).unwrap();
        engine.flush().unwrap();
    };
    let delete_host_a = |engine: &Engine| {
        let series = host_predicate("a");
        let delete = DeleteRequest {
            database: "db",
            policy: None,
            measurements: &storage::MeasurementScope::One("m".into()),
            series: &series,
            time: TimeSpan::new(0, i64::MAX),
        };
        AtVersion(engine, version(5)).delete(&delete).unwrap();
    };
    let engine = open_node(directories[0].path(), 1);
    write(&engine);
    let before = digest_cells(&engine, 1);
    assert_eq!(before.len(), 4);
    drop(engine);
    let engine = open_node(directories[0].path(), 1);
    assert_eq!(digest_cells(&engine, 1), before);
    delete_host_a(&engine);
    drop(engine);
    let engine = open_node(directories[0].path(), 1);
    // This engine has never computed digests before.
    let other = open_node(directories[1].path(), 2);
    write(&other);
    delete_host_a(&other);
    assert_eq!(digest_cells(&engine, 1), digest_cells(&other, 1));
    assert_ne!(digest_cells(&engine, 1), before);
}

#[test]
fn corrupt_file_is_quarantined_and_repaired() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let write = |engine: &Engine| {
        let origin = WriteOrigin::Replicated {
            node: 3,
            version: version(0),
        };
        let batch = batch("m", &[("a", 5, &[("v", float(1.0))])]);
        write_from(engine, batch, origin).unwrap();
        engine.flush().unwrap();
    };
    let healthy_peer = open_node(directories[1].path(), 2);
    write(&healthy_peer);
    write(&open_node(directories[0].path(), 1));
    let file = list_files_recursively(&directories[0].path().join("data"))
        .pop_first()
        .unwrap();
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[30] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    let engine = open_node(directories[0].path(), 1);
    assert!(engine.digests(&table("m"), &ALL_HOURS).is_err());
    assert_eq!(
        digest_cells(&engine, 0),
        [],
        "the file was removed from the catalog"
    );
    assert!(engine.is_syncing());
    let view = engine.read_view(&table("m"), TimeSpan::new(0, 9));
    assert!(view.is_err(), "queries would miss points");
    repair(&engine, &healthy_peer);
    assert_eq!(visible_values(&engine, "m").len(), 1);
    drop(engine);
    // A file that is missing at startup is repaired too.
    let files = list_files_recursively(&directories[0].path().join("data"));
    for file in files
        .iter()
        .filter(|file| file.extension().unwrap() == "parquet")
    {
        std::fs::remove_file(file).unwrap();
    }
    let engine = open_node(directories[0].path(), 1);
    assert_eq!(digest_cells(&engine, 0), []);
    repair(&engine, &healthy_peer);
    assert_eq!(
        visible_values(&engine, "m"),
        visible_values(&healthy_peer, "m")
    );
    // So is a file that disappears while the engine runs.
    engine.flush().unwrap();
    let data = directories[0].path().join("data");
    for file in list_files_recursively(&data) {
        if file.extension().unwrap() == "parquet" {
            std::fs::remove_file(file).unwrap();
        }
    }
    assert!(engine.digests(&table("m"), &ALL_HOURS).is_err());
    repair(&engine, &healthy_peer);
    assert_eq!(
        visible_values(&engine, "m"),
        visible_values(&healthy_peer, "m")
    );
    let _result = delete(&engine, "m", &host_predicate("a"), TimeSpan::new(0, 1));
}

#[test]
fn engine_fails_to_start_and_loses_no_file_when_data_disk_is_unmounted() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    write_from(
        &engine,
        batch("m", &[("a", 5, &[("v", float(1.0))])]),
        WriteOrigin::Local,
    )
    .unwrap();
    engine.flush().unwrap();
    let before = visible_values(&engine, "m");
    drop(engine);
    let (data, moved_data) = (directory.path().join("data"), directory.path().join("away"));
    std::fs::rename(&data, &moved_data).unwrap();
    std::fs::create_dir(&data).unwrap();
    let mut config = storage::EngineConfig::in_directory(directory.path());
    config.node_id = 1;
    config.replication = Some(ReplicationConfig::default());
    config.layout.keep_versions = true;
    let error = Engine::open(config).err().unwrap();
    assert!(
        error.to_string().contains("is its disk mounted?"),
        "{error}"
    );
    std::fs::remove_dir(&data).unwrap();
    std::fs::rename(&moved_data, &data).unwrap();
    assert_eq!(visible_values(&open_node(directory.path(), 1), "m"), before);
}

/// The peer's files still contain the deleted points when the repair reads them.
#[test]
fn repair_does_not_copy_deleted_series() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let peer = open_node(directories[0].path(), 1);
    let fields = [("v", float(1.0))];
    let points = ["a", "b"].map(|host| (host, 1, &fields[..]));
    write_from(&peer, batch("m", &points), WriteOrigin::Local).unwrap();
    peer.flush().unwrap();
    delete(&peer, "m", &host_predicate("a"), TimeSpan::ALL).unwrap();
    let engine = open_node(directories[1].path(), 2);
    let mut entries = Vec::new();
    let mut collect_entry = |entry| {
        entries.push(entry);
        true
    };
    peer.visit_rows(&table("m"), (0, 0), &HashSet::new(), &mut collect_entry)
        .unwrap();
    block_on(engine.write_repair_rows(entries)).unwrap();
    assert_eq!(visible_values(&engine, "m"), visible_values(&peer, "m"));
    assert_eq!(engine.status().content_stats.unwrap().series, 1);
}

#[test]
fn short_range_of_long_series_is_sent_as_one_entry() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    let fields = [("v", float(1.0))];
    for host in ["a", "b"] {
        let points: Vec<_> = (0..36_000)
            .map(|second| (host, second * 1_000_000_000, &fields[..]))
            .collect();
        write_from(&engine, batch("m", &points), WriteOrigin::Local).unwrap();
    }
    engine.flush().unwrap();

    let mut entries = Vec::new();
    let mut collect_entry = |entry| {
        entries.push(entry);
        true
    };
    engine
        .visit_rows(&table("m"), (3, 3), &HashSet::new(), &mut collect_entry)
        .unwrap();

    assert_eq!(entries.len(), 1);
    assert_eq!(block_on(engine.write_repair_rows(entries)).unwrap(), 7_200);
}
