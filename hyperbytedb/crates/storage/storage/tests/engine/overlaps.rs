//! Of sources that overlap in time, only the series and times that may have a point in common are merged.

use storage::{DuplicateCheck, Engine, ReadView, Result, SeriesSet};

use crate::common::{batch, float, open, table, write};

/// The series get their ids in the order of their first writes.
fn examined(engine: &Engine, series: Option<&[u32]>, effort: DuplicateCheck) -> ReadView {
    let mut view = engine
        .read_view(&table("m"), (0, 9).into())
        .unwrap()
        .unwrap();
    if let Some(series) = series {
        view.select(series.iter().collect());
    }
    view.examine_overlaps(effort, |_| Result::Ok(())).unwrap();
    view
}

fn windows(view: &ReadView) -> Vec<(i64, i64)> {
    view.windows.iter().copied().map(Into::into).collect()
}

fn write_times(engine: &Engine, host: &str, times: &[i64]) {
    let fields = [("v", float(1.0))];
    let points: Vec<_> = times
        .iter()
        .map(|time| (host, *time, &fields[..]))
        .collect();
    write(engine, batch("m", &points));
}

#[test]
fn overlap_check_applies_only_to_its_sources() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| config.compaction.enabled = false);
    for times in [[1, 4, 8], [3, 6, 9]] {
        write_times(&engine, "a", &times);
        engine.flush().unwrap();
    }
    let check = |effort| windows(&examined(&engine, None, effort));
    assert_eq!(check(DuplicateCheck::Quick), [(3, 8)]);
    assert_eq!(check(DuplicateCheck::Thorough), []);
    assert_eq!(check(DuplicateCheck::Quick), []);

    write_times(&engine, "b", &[6]);
    assert_eq!(check(DuplicateCheck::Thorough), []);
    write_times(&engine, "a", &[6]);
    assert_eq!(check(DuplicateCheck::Quick), [(3, 8)]);
    assert_eq!(check(DuplicateCheck::Thorough), [(3, 8)]);
}

#[test]
fn view_without_a_selected_series_has_no_sources_and_nothing_to_merge() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_times(&engine, "a", &[1, 5, 9]);
    engine.flush().unwrap();
    write_times(&engine, "a", &[5]);
    let sizes = |view: &ReadView| (view.files.len(), view.runs.len(), view.windows.len());

    let mut view = examined(&engine, Some(&[0]), DuplicateCheck::Thorough);
    assert_eq!(sizes(&view), (1, 1, 1));

    // This series is not among those that were selected before.
    view.select(SeriesSet::from([1]));
    assert_eq!(sizes(&view), (0, 0, 0));
}

#[test]
fn overlap_check_of_some_series_says_nothing_about_the_others() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_times(&engine, "a", &[1, 5, 9]);
    write_times(&engine, "b", &[1, 5, 9]);
    write_times(&engine, "b", &[5]);

    let check = |series| examined(&engine, series, DuplicateCheck::Thorough);
    assert_eq!(windows(&check(Some(&[0]))), []);
    assert_eq!(windows(&check(Some(&[1]))), [(5, 5)]);
    assert_eq!(windows(&check(Some(&[0]))), []);

    let parts = check(None).split_by_merging().unwrap();
    let parts: Vec<_> = parts
        .iter()
        .map(|part| (part.series(), windows(part)))
        .collect();
    let expected = [
        (SeriesSet::from([0]), vec![]),
        (SeriesSet::from([1]), vec![(5, 5)]),
    ];
    assert_eq!(parts, expected);
}
