//! The lookup of the values that a merge adds.

use points::Batch;
use points::line_protocol::{DecodeOptions, decode};
use storage::{Engine, PolicyName};

use crate::common::{open, write};

fn lines(lines: impl Iterator<Item = String>) -> Batch {
    let text = lines.collect::<Vec<_>>().join("\n");
    decode(text.as_bytes(), &DecodeOptions::default()).batch
}

/// The times of the missing values, and the number of those that differ.
fn look_up(engine: &Engine, mut batch: Batch) -> (Vec<i64>, u64) {
    let policy = PolicyName {
        database: "db",
        policy: "autogen",
    };
    let findings = engine.retain_missing_values(policy, 0, &mut batch).unwrap();

    let mut times: Vec<i64> = batch
        .tables
        .into_iter()
        .flat_map(|table| table.times)
        .collect();
    times.sort_unstable();
    assert_eq!(findings.missing(), times.len() as u64);
    (times, findings.different)
}

#[test]
fn values_among_more_text_than_is_read_at_once_are_found_in_memory_and_in_files() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| config.flush_rows = 1000);
    let text = |time: i64| format!("{time:05}").repeat(4000);
    let line = |time: i64, text: &str| format!("m,host=h{} s=\"{text}\" {time}", time % 2);
    let stored = (0..1500).filter(|time| time % 7 != 0);
    write(&engine, lines(stored.map(|time| line(time, &text(time)))));

    // Every second one has another value.
    let times = (0..1500).step_by(25);
    let wanted = || {
        lines(times.clone().map(|time| match time % 50 {
            0 => line(time, &text(time)),
            _ => line(time, "other"),
        }))
    };
    let missing: Vec<i64> = times.clone().filter(|time| time % 7 == 0).collect();
    let different = times.clone().filter(|time| time % 7 != 0 && time % 50 != 0);
    let expected = (missing, different.count() as u64);

    assert_eq!(look_up(&engine, wanted()), expected);
    engine.flush().unwrap();
    assert_eq!(look_up(&engine, wanted()), expected);
}
