//! Digests of a part of a file's hours, as when the retention's cutoff lies within it.

use storage::{DigestQuery, Engine, HOUR_NS, TimeSpan};
use test_support::random::{SeededRng, seed};

use crate::anti_entropy::open_node;
use crate::common::{batch, delete, float, host_predicate, list_files_recursively, table, write};

const HOURS: i64 = 6;

/// Writes a file in which a host has `count` points in each hour.
fn write_file(engine: &Engine, host: &str, count: i64) {
    let fields = [("v", float(1.0))];
    let points: Vec<_> = (0..HOURS * count)
        .map(|row| (host, row / count * HOUR_NS + row, &fields[..]))
        .collect();
    write(engine, batch("m", &points));
    engine.flush().unwrap();
}

fn one_cell(hours: (i64, i64)) -> DigestQuery {
    DigestQuery {
        hours,
        cell_hours: 0,
        excluded_hours: Vec::new(),
        below: None,
    }
}

fn count_values(engine: &Engine, query: &DigestQuery) -> storage::Result<u64> {
    let cells = engine.digests(&table("m"), query)?;
    Ok(cells.iter().map(|cell| cell.digest.values).sum())
}

#[test]
fn repeated_comparison_from_the_same_hour_reads_no_file() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    write_file(&engine, "a", 1);
    assert_eq!(count_values(&engine, &one_cell((2, i64::MAX))).unwrap(), 4);

    for path in list_files_recursively(directory.path()) {
        if path.extension() == Some("parquet".as_ref()) {
            std::fs::write(path, "unreadable").unwrap();
        }
    }

    assert_eq!(count_values(&engine, &one_cell((2, i64::MAX))).unwrap(), 4);
    assert!(count_values(&engine, &one_cell((3, i64::MAX))).is_err());
}

#[test]
fn digest_covers_only_its_hours_whatever_was_cached_or_stored_before() {
    let mut rng = SeededRng::new(seed());
    let mut check = |engine: &Engine, values_per_hour: u64| {
        for _ in 0..150 {
            let first = rng.below(3) as i64;
            let last = HOURS - 1 - rng.below(3) as i64;
            let excluded = rng.below(20) as i64;
            let query = DigestQuery {
                cell_hours: [0, 0, 1, 24][rng.below(4)],
                excluded_hours: vec![excluded],
                ..one_cell((first, last))
            };

            let hours = (first..=last).filter(|hour| *hour != excluded).count() as u64;
            assert_eq!(
                count_values(engine, &query).unwrap(),
                hours * values_per_hour,
                "{query:?}"
            );
        }
    };

    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    // These are enough points for the digests to be stored.
    write_file(&engine, "a", 16);
    check(&engine, 16);

    drop(engine);
    let engine = open_node(directory.path(), 1);
    check(&engine, 16);

    write_file(&engine, "b", 1);
    check(&engine, 17);

    delete(&engine, "m", &host_predicate("a"), TimeSpan::ALL).unwrap();
    check(&engine, 1);
}
