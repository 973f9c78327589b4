//! Sources that overlap in time are merged only if they may have a point in common.

use storage::{Engine, Result};

use crate::common::{batch, float, open, table, write};

fn merge_windows(engine: &Engine, time: (i64, i64), examine_overlaps: bool) -> Vec<(i64, i64)> {
    let mut view = engine.read_view(&table("m"), time.into()).unwrap().unwrap();
    if examine_overlaps {
        view.examine_overlaps(|_| Result::Ok(())).unwrap();
    }
    view.skip_duplicate_free_overlaps();
    view.windows.into_iter().map(Into::into).collect()
}

#[test]
fn overlap_check_applies_only_to_its_range_and_sources() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| config.compaction.enabled = false);
    let fields = [("v", float(1.0))];
    for times in [[1, 4, 8], [3, 6, 9]] {
        write(
            &engine,
            batch("m", &times.map(|time| ("a", time, &fields[..]))),
        );
        engine.flush().unwrap();
    }
    assert_eq!(merge_windows(&engine, (0, 5), true), []);
    assert_eq!(merge_windows(&engine, (0, 9), false), [(3, 8)]);
    assert_eq!(merge_windows(&engine, (0, 9), true), []);
    assert_eq!(merge_windows(&engine, (4, 7), false), []);
    write(&engine, batch("m", &[("b", 6, &fields)]));
    assert_eq!(merge_windows(&engine, (0, 9), true), []);
    write(&engine, batch("m", &[("a", 6, &fields)]));
    assert_eq!(merge_windows(&engine, (0, 9), false), [(3, 8)]);
    assert_eq!(merge_windows(&engine, (0, 9), true), [(3, 8)]);
}
