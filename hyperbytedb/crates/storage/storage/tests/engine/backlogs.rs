//! Devices deliver points for many past days at once.

use points::calendar::DAY_NS;
use storage::TimeSpan;

use crate::common::{
    Value, VisibleValues, batch, delete, host_predicate, open, visible_values, write,
};

/// Backlogs of 10 and of 20 days take turns and overwrite each other, so that files of one day and of eight interleave.
#[test]
fn alternating_backlogs_are_compacted_and_their_last_writes_win() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| config.flush_rows = 1_000);
    let files = || engine.with_schema(|schema| schema.tables(None))[0].files();

    let mut expected = VisibleValues::new();
    for flush in 0..20 {
        let fields = [("v", Value::Int(flush))];
        let host = format!("h{}", flush % 7);
        let days =
            (0..10 + flush % 2 * 10).map(|age| (host.as_str(), (100 - age) * DAY_NS, &fields[..]));
        let points: Vec<_> = days.collect();
        write(&engine, batch("m", &points));
        for (host, time, _) in points {
            expected.insert((host.into(), time, "v:integer".into()), fields[0].1.clone());
        }

        engine.flush().unwrap();
        while engine.run_due_compactions() {}
    }
    assert!(files().len() <= 13 * 8, "{} files", files().len());
    assert!(files().iter().any(|file| file.has_versions));
    assert_eq!(visible_values(&engine, "m"), expected);

    // Rewriting a file without a deleted point must keep its versions.
    let deleted = TimeSpan::new(95 * DAY_NS, 95 * DAY_NS);
    delete(&engine, "m", &host_predicate("h1"), deleted).unwrap();
    expected.retain(|key, _| key.0 != "h1" || key.1 != 95 * DAY_NS);
    engine.compact(None).unwrap();
    assert_eq!(visible_values(&engine, "m"), expected);
}
