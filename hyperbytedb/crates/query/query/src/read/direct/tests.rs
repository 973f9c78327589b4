//! The reader on a live table, whose points are spread over overlapping files, summaries and memory.

mod costs;
mod live_table;
mod many_results;
mod model;
mod named_fields;
mod nearest_rows;
mod questions;
mod reductions;

use test_support::random::{SeededRng, seeds_from_env};

use self::live_table::{LiveTable, Shape};
use self::model::{END, Host, host_name, signal_field};
use self::questions::{Output, Question};
use super::column_groups::is_read_in_groups;
use super::first_last::{RowSource, sources_by_priority};
use super::units::{ScanUnit, ScanUnits};
use super::winners::Contest;
use crate::scan::{AggregateCall, AggregateFunction, Scan, ScanOutput, SeriesEnd, TimeSpan};

/// How many scans took each of the paths that the model is meant to cover.
#[derive(Debug, Default)]
struct Coverage {
    summarized_beside_merge: usize,
    split: usize,
    narrowed: usize,
    streamed: usize,
    merged_in_pieces: usize,
    grouped: usize,
}

/// Returns true if some rows are too large to be merged at once.
fn merges_in_pieces(table: &LiveTable, units: &ScanUnits) -> bool {
    let max_rows = units
        .piece_rows(&units.view, units.view.time, &table.context())
        .unwrap();
    let is_long = |unit: &ScanUnit| matches!(unit, ScanUnit::Merge(part) if part.rows > max_rows);
    units.all().into_iter().any(|(_, unit)| is_long(unit))
}

fn reads_column_groups(units: &ScanUnits) -> bool {
    units.lists.iter().any(|list| {
        list.units.iter().any(|unit| matches!(unit, ScanUnit::File(part) if is_read_in_groups(part, &list.column_groups)))
    })
}

/// Changes a table at random, and compares the answers to random scans with a model after each change.
fn run_model(shape: Shape, default_seeds: u64, changes: usize) -> Coverage {
    let mut coverage = Coverage::default();
    for seed in seeds_from_env(shape.seeds_variable(), default_seeds) {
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
                coverage.grouped += usize::from(reads_column_groups(&units));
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

#[test]
fn scans_of_many_sparse_fields_match_a_model_after_late_points_deletes_and_casts() {
    let coverage = run_model(Shape::Vehicles, 2, 12);
    assert!(coverage.split > 0, "{coverage:?}");
    assert!(coverage.merged_in_pieces > 0, "{coverage:?}");
}

#[test]
fn scans_of_many_dense_fields_match_a_model_after_late_points_deletes_and_casts() {
    let coverage = run_model(Shape::Controllers, 2, 8);
    assert!(coverage.grouped > 0, "{coverage:?}");
    assert!(coverage.split > 0, "{coverage:?}");
}

/// Returns true if the search from an end gets smaller slices than other reads do.
fn has_cut_slices(units: &ScanUnits) -> bool {
    units.lists.iter().any(|list| {
        let sources = sources_by_priority(&list.view, SeriesEnd::Last);
        let slices = sources
            .iter()
            .filter(|(_, source)| matches!(source, RowSource::Slice(_)));
        slices.count() > list.view.merge_slices().len()
    })
}

#[test]
fn ends_of_series_match_a_model_after_repeated_imports() {
    use AggregateFunction::{First, Last};

    let mut cut_count = 0;
    for seed in seeds_from_env("READ_SEEDS", 2) {
        let rng = &mut SeededRng::new(seed);
        let shape = [Shape::Meters, Shape::Logs][seed as usize % 2];
        let mut table = LiveTable::new(shape, rng);
        for round in 0..8 {
            let change = if round % 4 == 0 {
                table.repeat_import(rng)
            } else {
                table.change_at_random(rng)
            };
            if table.model.0.is_empty() {
                continue;
            }

            let limit = Some([1, 5, 400][rng.below(3)]);
            for output in [
                Output::Aggregates(vec![First], None),
                Output::Aggregates(vec![Last], None),
                Output::Rows(limit, false),
                Output::Rows(limit, true),
            ] {
                let question = Question {
                    output,
                    ..Question::random(shape, rng)
                };
                question.check(
                    &table,
                    &format!("TEST_SEED={seed}, after {change}: {question:?}"),
                );

                let units = table.units(&question.scan(&table));
                let searches = units.end().is_some() || units.limit_scan().is_some();
                cut_count += usize::from(searches && has_cut_slices(&units));
            }
        }
    }
    assert!(cut_count > 0);
}

#[test]
fn contest_of_a_sparse_field_is_won_by_the_series_with_the_selected_point() {
    use AggregateFunction::{First, Last, Max, Min};

    for seed in seeds_from_env("READ_SEEDS", 1) {
        let rng = &mut SeededRng::new(seed);
        let mut table = LiveTable::new(Shape::Vehicles, rng);
        table.write(
            (0..3_000_u64).map(|row| (row % 3, END + row.cast_signed())),
            rng,
        );

        for (signal, function) in (0..40).map(|it| (it / 4, [Min, Max, First, Last][it % 4])) {
            let rank = |host: Host, time: i64, value: i64| match function {
                Min => (-value, !host),
                Max => (value, !host),
                First => (-time, !host),
                _ => (time, host),
            };
            let (_, expected) = table
                .model
                .0
                .iter()
                .filter_map(|(&(host, time), fields)| {
                    Some((rank(host, time, *fields.signals.get(&signal)?), host))
                })
                .max()
                .unwrap();

            let actual = winning_hosts(&table, function, signal);
            assert_eq!(
                actual,
                [host_name(expected)],
                "TEST_SEED={seed}: {function:?} of {signal}"
            );
        }
    }
}

fn winning_hosts(table: &LiveTable, function: AggregateFunction, signal: usize) -> Vec<String> {
    let call = AggregateCall {
        function,
        field: signal_field(signal),
        with_time: false,
    };
    let scan = Scan {
        table: LiveTable::name(),
        time: TimeSpan::ALL,
        filter: None,
        dimensions: Vec::new(),
        descending: false,
        output: ScanOutput::Aggregates {
            window: None,
            calls: vec![call],
        },
    };
    let contest = Contest {
        tags: Vec::new(),
        by_position: false,
    };

    let view = table.units(&scan).view;
    let winners = contest
        .winners(&view, &scan, true, 2, &table.context())
        .unwrap();
    view.table.with_series(|index| {
        winners
            .iter()
            .map(|id| index.tag(id, "host").to_string())
            .collect()
    })
}
