//! Two engines that each lack some points compare their data and exchange rows. Afterwards they are equal, whatever
//! files they have.

use std::collections::HashSet;
use std::path::Path;

use proptest::prelude::*;
use storage::{Cell, DigestQuery, Engine, FeedConfig, FileLayout, HOUR_NS, Origin, Version};

use crate::changes::{Changes, Delete, Ordered};
use crate::common::{
    Value, batch, block_on, cases, delete, files_below, float, of_host, open, seen, table,
    write_from,
};

const ALL: DigestQuery = DigestQuery {
    hours: (i64::MIN, i64::MAX),
    cell_hours: 0,
    without: Vec::new(),
};

/// The version of a change some time after the creation of the databases.
fn version(step: u64) -> Version {
    Version((1_700_000_100_000 << 22) + step)
}

fn open_node(directory: &Path, node: u64) -> Engine {
    open(directory, |config| {
        config.node_id = node;
        config.feed = Some(FeedConfig::default());
        config.layout = FileLayout {
            keep_versions: true,
            ..FileLayout::default()
        };
    })
}

fn cells(engine: &Engine, cell_hours: i64) -> Vec<Cell> {
    let query = DigestQuery { cell_hours, ..ALL };
    engine.digests(&table("m"), &query).unwrap()
}

/// Fetches all rows of the hours in which the two differ.
fn mend(engine: &Engine, other: &Engine) {
    let own = cells(engine, 1);
    for cell in cells(other, 1).iter().filter(|cell| !own.contains(cell)) {
        let hours = (cell.hour, cell.hour);
        let here = engine.series_digests(&table("m"), hours).unwrap();
        let there = other.series_digests(&table("m"), hours).unwrap();
        let differing = there
            .iter()
            .filter(|(hash, sum)| here.get(hash) != Some(sum));
        let series: HashSet<u64> = differing.map(|(hash, _)| *hash).collect();
        let mut entries = Vec::new();
        let mut take = |entry| {
            entries.push(entry);
            true
        };
        other
            .visit_rows(&table("m"), hours, &series, &mut take)
            .unwrap();
        block_on(engine.merge_rows(entries)).unwrap();
    }
    engine.flush().unwrap();
}

/// A write that reached one of the nodes or both.
#[derive(Debug, Clone)]
struct Write {
    at: [bool; 2],
    host: u8,
    minute: i64,
    field: u8,
    value: i64,
    version: u64,
    flushes: bool,
}

fn write_of() -> impl Strategy<Value = Write> {
    let at = prop_oneof![Just([true, true]), Just([true, false]), Just([false, true])];
    (
        at,
        0..3_u8,
        0..400_i64,
        0..3_u8,
        0..5_i64,
        1..60_u64,
        any::<bool>(),
    )
        .prop_map(|(at, host, minute, field, value, version, flushes)| Write {
            at,
            host,
            minute,
            field,
            value,
            version,
            flushes,
        })
}

fn apply(engines: &[Engine; 2], write: &Write) {
    let value = match write.field {
        // The same field name with two types.
        0 => float(write.value as f64),
        1 => Value::Int(write.value),
        _ => Value::Text(format!("{}", write.value)),
    };
    let field = ["v", "v", "s"][write.field as usize];
    for (engine, _) in engines.iter().zip(write.at).filter(|(_, at)| *at) {
        let time = write.minute * 60_000_000_000;
        let host = format!("h{}", write.host);
        let batch = batch("m", &[(&host, time, &[(field, value.clone())])]);
        let origin = Origin::Replicated {
            node: 3,
            version: version(write.version * 1024),
        };
        write_from(engine, batch, origin).unwrap();
        if write.flushes {
            engine.flush().unwrap();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(24), ..ProptestConfig::default() })]

    #[test]
    fn what_one_of_two_lacks_comes_from_the_other(
        writes in proptest::collection::vec(write_of(), 1..40),
        deleted in proptest::option::of((0..3_u8, 0..200_i64, 0..40_usize)),
        dropped in proptest::option::of((prop_oneof![Just("v"), Just("s")], 0..40_usize)),
        merges in any::<bool>(),
    ) {
        let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let engines = [1, 2].map(|node| open_node(directories[node - 1].path(), node as u64));
        for (at, write) in writes.iter().enumerate() {
            apply(&engines, write);
            if let Some((field, when)) = dropped && when == at {
                for engine in &engines {
                    let version = version(35 * 1024 + 5);
                    Ordered(engine, version).drop_fields("db", "m", &[field]).unwrap();
                }
            }
            if let Some((host, minute, when)) = deleted && when == at {
                let version = version(30 * 1024 + 5);
                for engine in &engines {
                    let series = of_host(&format!("h{host}"));
                    Ordered(engine, version).delete(&Delete {
                        database: "db",
                        policy: None,
                        measurements: &storage::MeasurementScope::One("m".into()),
                        series: &series,
                        time: (minute * 60_000_000_000, i64::MAX),
                    }).unwrap();
                }
            }
        }
        for engine in &engines {
            engine.flush().unwrap();
        }
        if merges {
            engines[0].compact(None).unwrap();
        }
        mend(&engines[0], &engines[1]);
        mend(&engines[1], &engines[0]);
        prop_assert_eq!(seen(&engines[0], "m"), seen(&engines[1], "m"));
        prop_assert_eq!(cells(&engines[0], 0), cells(&engines[1], 0));
        // The value counts of all cells add up to the same total for any cell length.
        for cell_hours in [1, 5, 24] {
            let parts = cells(&engines[0], cell_hours);
            let values: u64 = parts.iter().map(|cell| cell.digest.values).sum();
            let all = cells(&engines[0], 0);
            prop_assert_eq!(values, all.first().map_or(0, |cell| cell.digest.values));
        }
        // The exchanged rows are in the WAL as well.
        let [first, _] = engines;
        let before = seen(&first, "m");
        drop(first);
        let again = open_node(directories[0].path(), 1);
        prop_assert_eq!(seen(&again, "m"), before);
    }
}

#[test]
fn hours_that_do_not_count_make_no_difference() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    for hour in 0..100 {
        let origin = Origin::Replicated {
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
    let values = |without: &[i64], hours| {
        let query = DigestQuery {
            hours,
            cell_hours: 0,
            without: without.to_vec(),
        };
        let cells = engine.digests(&table("m"), &query).unwrap();
        cells.iter().map(|cell| cell.digest.values).sum::<u64>()
    };
    for _ in 0..2 {
        assert_eq!(values(&[], (i64::MIN, i64::MAX)), 100);
        assert_eq!(values(&[7, 50, 200], (i64::MIN, i64::MAX)), 98);
        assert_eq!(values(&[7], (5, 9)), 4);
    }
    assert_eq!(engine.compared_tables()[0].busy, Some(Vec::new()));
}

/// After a restart, the digests in the catalog match the current contents of the files.
#[test]
fn sums_outlive_the_process_and_know_of_deletes() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let points: Vec<_> = (0..240)
        .map(|minute| (["a", "b"][minute as usize % 2], minute * 60_000_000_000))
        .collect();
    let write = |engine: &Engine| {
        let origin = Origin::Replicated {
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
    let drop_a = |engine: &Engine| {
        let series = of_host("a");
        let delete = Delete {
            database: "db",
            policy: None,
            measurements: &storage::MeasurementScope::One("m".into()),
            series: &series,
            time: (0, i64::MAX),
        };
        Ordered(engine, version(5)).delete(&delete).unwrap();
    };
    let engine = open_node(directories[0].path(), 1);
    write(&engine);
    let before = cells(&engine, 1);
    assert_eq!(before.len(), 4);
    drop(engine);
    let engine = open_node(directories[0].path(), 1);
    assert_eq!(cells(&engine, 1), before);
    drop_a(&engine);
    drop(engine);
    let engine = open_node(directories[0].path(), 1);
    // This engine has never computed digests before.
    let other = open_node(directories[1].path(), 2);
    write(&other);
    drop_a(&other);
    assert_eq!(cells(&engine, 1), cells(&other, 1));
    assert_ne!(cells(&engine, 1), before);
}

#[test]
fn a_damaged_file_is_put_aside_and_its_rows_come_back() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let write = |engine: &Engine| {
        let origin = Origin::Replicated {
            node: 3,
            version: version(0),
        };
        let batch = batch("m", &[("a", 5, &[("v", float(1.0))])]);
        write_from(engine, batch, origin).unwrap();
        engine.flush().unwrap();
    };
    let whole = open_node(directories[1].path(), 2);
    write(&whole);
    write(&open_node(directories[0].path(), 1));
    let file = files_below(&directories[0].path().join("data"))
        .pop_first()
        .unwrap();
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[30] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    let engine = open_node(directories[0].path(), 1);
    assert!(engine.digests(&table("m"), &ALL).is_err());
    assert_eq!(cells(&engine, 0), [], "the file has left the catalog");
    assert!(engine.is_syncing(), "queries would miss points");
    mend(&engine, &whole);
    assert_eq!(seen(&engine, "m").len(), 1);
    drop(engine);
    // A missing file at startup.
    let files = files_below(&directories[0].path().join("data"));
    for file in files
        .iter()
        .filter(|file| file.extension().unwrap() == "parquet")
    {
        std::fs::remove_file(file).unwrap();
    }
    let engine = open_node(directories[0].path(), 1);
    assert_eq!(cells(&engine, 0), []);
    mend(&engine, &whole);
    assert_eq!(seen(&engine, "m"), seen(&whole, "m"));
    // A file that disappears while the engine runs.
    engine.flush().unwrap();
    let data = directories[0].path().join("data");
    for file in files_below(&data) {
        if file.extension().unwrap() == "parquet" {
            std::fs::remove_file(file).unwrap();
        }
    }
    assert!(engine.digests(&table("m"), &ALL).is_err());
    mend(&engine, &whole);
    assert_eq!(seen(&engine, "m"), seen(&whole, "m"));
    let _still_there = delete(&engine, "m", &of_host("a"), (0, 1));
}

#[test]
fn a_disk_that_is_not_mounted_costs_no_file() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    write_from(
        &engine,
        batch("m", &[("a", 5, &[("v", float(1.0))])]),
        Origin::Local,
    )
    .unwrap();
    engine.flush().unwrap();
    let before = seen(&engine, "m");
    drop(engine);
    let (data, away) = (directory.path().join("data"), directory.path().join("away"));
    std::fs::rename(&data, &away).unwrap();
    std::fs::create_dir(&data).unwrap();
    let mut config = storage::EngineConfig::in_directory(directory.path());
    config.node_id = 1;
    config.feed = Some(FeedConfig::default());
    config.layout.keep_versions = true;
    let refused = Engine::open(config).err().unwrap();
    assert!(
        refused.to_string().contains("is its disk mounted?"),
        "{refused}"
    );
    std::fs::remove_dir(&data).unwrap();
    std::fs::rename(&away, &data).unwrap();
    assert_eq!(seen(&open_node(directory.path(), 1), "m"), before);
}

/// The files that the rows are read from still contain deleted points.
#[test]
fn deleted_series_do_not_come_along_with_the_rows_of_others() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let other = open_node(directories[0].path(), 1);
    let fields = [("v", float(1.0))];
    let points = ["a", "b"].map(|host| (host, 1, &fields[..]));
    write_from(&other, batch("m", &points), Origin::Local).unwrap();
    other.flush().unwrap();
    delete(&other, "m", &of_host("a"), (i64::MIN, i64::MAX)).unwrap();
    let engine = open_node(directories[1].path(), 2);
    let mut entries = Vec::new();
    let mut take = |entry| {
        entries.push(entry);
        true
    };
    other
        .visit_rows(&table("m"), (0, 0), &HashSet::new(), &mut take)
        .unwrap();
    block_on(engine.merge_rows(entries)).unwrap();
    assert_eq!(seen(&engine, "m"), seen(&other, "m"));
    assert_eq!(engine.status().contents.unwrap().series, 1);
}
