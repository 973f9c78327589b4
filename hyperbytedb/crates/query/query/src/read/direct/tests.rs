//! The reader on a live table, whose points are spread over overlapping files, summaries and memory.

mod costs;
mod live_table;
mod model;
mod questions;

use test_support::random::{SeededRng, seeds};

use self::live_table::{LiveTable, Shape};
use self::questions::Question;
use super::units::{ScanUnit, ScanUnits};

/// How many scans took each of the paths that the model is meant to cover.
#[derive(Debug, Default)]
struct Coverage {
    summarized_beside_merge: usize,
    split: usize,
    narrowed: usize,
    streamed: usize,
    merged_in_pieces: usize,
}

/// Returns true if some rows are too large to be merged at once.
fn merges_in_pieces(table: &LiveTable, units: &ScanUnits) -> bool {
    let max_rows = units.piece_rows(units.view.time, &table.context()).unwrap();
    let is_long = |unit: &ScanUnit| matches!(unit, ScanUnit::Merge(part) if part.rows > max_rows);
    units.all().into_iter().any(|(_, unit)| is_long(unit))
}

/// Changes a table at random, and compares the answers to random scans with a model after each change.
fn run_model(shape: Shape, default_seeds: u64, changes: usize) -> Coverage {
    let mut coverage = Coverage::default();
    for seed in seeds(shape.seeds_variable(), default_seeds) {
        let rng = &mut SeededRng::new(seed);
        let mut table = LiveTable::new(shape, rng);
        for _ in 0..changes {
            let change = table.change_at_random(rng);
            for _ in 0..shape.questions_per_change() {
                let question = Question::random(shape, rng);
                let about = format!("TEST_SEED={seed}, after {change}: {question:?}");
                question.check(&table, &about);
                if table.model.0.is_empty() {
                    // Deletes have removed the table, so there is no scan to look into.
                    continue;
                }

                let units = table.units(&question.scan(&table));
                let is_merged = |list: &super::unit_list::UnitList| !list.view.windows.is_empty();
                let has_merge = units.lists.iter().any(is_merged);
                let has_summary = !units.summaries.is_empty();
                coverage.summarized_beside_merge += usize::from(has_merge && has_summary);
                coverage.split += usize::from(units.view.split_by_merging().is_some());
                coverage.narrowed += usize::from(units.series.len() < units.view.series().len());
                coverage.merged_in_pieces += usize::from(merges_in_pieces(&table, &units));
                coverage.streamed += units
                    .lists
                    .iter()
                    .map(|it| it.streamed.len())
                    .sum::<usize>();
            }
        }
    }
    coverage
}

#[test]
fn scans_of_long_series_match_a_model_after_late_points_deletes_and_casts() {
    let coverage = run_model(Shape::Meters, 4, 20);
    assert!(coverage.summarized_beside_merge > 0, "{coverage:?}");
    assert!(coverage.split > 0, "{coverage:?}");
}

#[test]
fn scans_of_short_lived_series_match_a_model_after_late_points_deletes_and_casts() {
    let coverage = run_model(Shape::Pods, 3, 20);
    assert!(coverage.narrowed > 0, "{coverage:?}");
    assert!(coverage.split > 0, "{coverage:?}");
}

#[test]
fn scans_of_streamed_files_match_a_model_after_late_points_deletes_and_casts() {
    let coverage = run_model(Shape::Devices, 1, 6);
    assert!(coverage.streamed > 0, "{coverage:?}");
    assert!(coverage.split > 0, "{coverage:?}");
}

#[test]
fn scans_of_long_texts_and_sparse_fields_match_a_model_after_late_points_deletes_and_casts() {
    let coverage = run_model(Shape::Logs, 2, 12);
    assert!(coverage.merged_in_pieces > 0, "{coverage:?}");
}
