//! Tests the list of data files for external programs, and the time up to which those files alone give exact results.

use storage::{FileList, TimeSpan};

use crate::common::{batch, delete, float, host_predicate, open, table, write};

const DAY: i64 = 86_400_000_000_000;

#[test]
fn listing_is_exact_up_to_the_first_unflushed_point_overlap_or_delete() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| config.compaction.enabled = false);
    let write_point = |host: &str, time: i64| {
        write(&engine, batch("m", &[(host, time, &[("v", float(1.0))])]));
    };
    let list = |time| engine.list_files("db", None, "m", time).unwrap();
    let all_time = TimeSpan::ALL;
    assert_eq!(list(all_time), FileList::default());
    for day in 0..4 {
        write_point("a", day * DAY + 10);
        write_point("b", day * DAY + 20);
        assert_eq!(
            list(all_time).exact_until,
            Some(day * DAY + 10),
            "the day's points are in memory"
        );
        engine.flush().unwrap();
    }
    let listed = list(all_time);
    assert_eq!((listed.files.len(), listed.exact_until), (4, None));
    assert_eq!(list(TimeSpan::new(DAY, 2 * DAY)).files.len(), 1);

    write_point("a", 3 * DAY + 5);
    assert_eq!(
        list(all_time).exact_until,
        Some(3 * DAY + 5),
        "it is in memory"
    );
    assert_eq!(
        list(TimeSpan::new(0, DAY)).exact_until,
        None,
        "the point is outside the range"
    );
    write_point("a", 2 * DAY + 15);
    engine.flush().unwrap();
    assert_eq!(
        list(all_time).exact_until,
        Some(2 * DAY + 15),
        "within another file"
    );
    delete(
        &engine,
        "m",
        &host_predicate("b"),
        TimeSpan::new(DAY, DAY + 30),
    )
    .unwrap();
    assert_eq!(list(all_time).exact_until, Some(DAY + 10));

    engine.compact(None).unwrap();
    let listed = list(all_time);
    assert_eq!(listed.exact_until, None);
    assert_eq!(listed.files.iter().map(|file| file.rows).sum::<u64>(), 9);
    assert!(engine.list_files("no", None, "m", all_time).is_err());
}

#[test]
fn listing_fails_if_one_of_its_files_is_known_to_be_corrupt() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| config.compaction.enabled = false);
    let fields = [("v", float(1.0))];
    write(
        &engine,
        batch("m", &[("a", 1, &fields[..]), ("a", DAY, &fields[..])]),
    );
    engine.flush().unwrap();

    let list = |time| engine.list_files("db", None, "m", time);
    let damaged = list(TimeSpan::new(0, 1)).unwrap().files.remove(0);
    let zeros = vec![0; damaged.bytes as usize];
    std::fs::write(directory.path().join("data").join(&damaged.path), zeros).unwrap();
    let view = engine
        .read_view(&table("m"), TimeSpan::ALL)
        .unwrap()
        .unwrap();
    assert!(view.rows(&[0]).any(|rows| rows.is_err()));

    let message = list(TimeSpan::ALL).unwrap_err().to_string();
    assert!(
        message.contains(&damaged.path) && message.contains("repair"),
        "{message}"
    );
    assert_eq!(list(TimeSpan::new(DAY, DAY)).unwrap().files.len(), 1);
}
