//! The work of a scan, counted in rows, series and pages instead of time.

use std::ops::Range;
use std::sync::Arc;

use points::TimeSpan;
use storage::Rows;
use test_support::random::SeededRng;

use super::live_table::{LiveTable, STEP, Shape};
use super::model::{DAY, END, Fields, HOUR, MINUTE, START};
use super::questions::{Filter, Output, Question};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan::{AggregateFunction, ScanReader};
use crate::scan_budget::ScanBudget;

/// The points of one meter.
const SERIES_ROWS: u64 = ((END - START) / STEP) as u64;

fn daily_sums(filter: Filter) -> Question {
    Question {
        time: TimeSpan::new(START, END + DAY),
        filter,
        dimension: None,
        output: Output::Aggregates(vec![AggregateFunction::Sum], Some(DAY)),
    }
}

fn rows_read(table: &LiveTable, question: &Question) -> u64 {
    question.check(table, "an answer whose cost is counted");
    let context = table.context();
    let batches = table.reader.scan(&question.scan(table), &context).unwrap();
    assert!(batches.count() > 0);
    context.scan_budget.rows()
}

#[test]
fn other_series_keep_their_summaries_after_an_event_in_one() {
    type Event = fn(&mut LiveTable, &mut SeededRng);
    let events: [(&str, Event); 4] = [
        ("a corrected value", |table, rng| {
            table.write([(0, START + HOUR), (0, END)], rng);
        }),
        ("a wrong clock", |table, rng| {
            table.write([(0, 0), (1, END)], rng)
        }),
        ("a backlog that repeats a point", |table, rng| {
            let times = (START + MINUTE..END).step_by(HOUR as usize).chain([START]);
            table.write(times.map(|time| (0, time)), rng);
        }),
        ("a dropped series", |table, _| {
            table.delete(Some(0), TimeSpan::ALL)
        }),
    ];

    for (name, event) in events {
        let rng = &mut SeededRng::new(1);
        let mut table = LiveTable::new(Shape::Meters, rng);
        assert_eq!(rows_read(&table, &daily_sums(Filter::None)), 0);

        event(&mut table, rng);
        let of_others = rows_read(&table, &daily_sums(Filter::OtherSites(0)));
        assert!(of_others <= 1, "{name}: {of_others}");
        let of_all = rows_read(&table, &daily_sums(Filter::None));
        assert!(of_all <= SERIES_ROWS + 50, "{name}: {of_all}");
    }
}

#[test]
fn first_and_last_values_of_a_sparse_field_are_found_without_reading_the_whole_series() {
    let mut most_rows = 0;
    for is_flushed in [false, true] {
        let rng = &mut SeededRng::new(1);
        let mut table = LiveTable::new(Shape::Logs, rng);
        let day = TimeSpan::new(END + DAY, END + 2 * DAY - 1);
        table.write(
            (0..30_000).map(|second| (0, day.first + second * MINUTE / 60)),
            rng,
        );
        if is_flushed {
            table.compact();
        }

        for function in [AggregateFunction::First, AggregateFunction::Last] {
            let question = Question {
                time: day,
                output: Output::Aggregates(vec![function], None),
                ..daily_sums(Filter::None)
            };
            let rows = rows_read(&table, &question);
            assert!((2..3_000).contains(&rows), "{function:?}: {rows}");
            most_rows = most_rows.max(rows);
        }
    }
    assert!(most_rows > 500, "no search took a third step");
}

#[test]
fn search_for_a_field_that_only_another_series_has_skips_the_pages_of_nulls() {
    const ROWS: i64 = 160_000;
    let mut table = LiveTable::new(Shape::Meters, &mut SeededRng::new(1));
    let day = TimeSpan::new(END + DAY, END + 2 * DAY - 1);
    let point = |host, row: i64, w| {
        let fields = Fields {
            v: Some(row),
            w,
            ..Fields::default()
        };
        (host, day.first + row * MINUTE / 120, fields)
    };

    // The first series has the field once, far from both ends. The last one never has it.
    let rare = (0..ROWS / 4).map(|row| point(0, row, (row == ROWS / 8).then_some(7)));
    let never = (0..ROWS).map(|row| point(1, row, None));
    table.write_fields(rare.chain(never).collect());
    table.compact();

    for function in [AggregateFunction::First, AggregateFunction::Last] {
        let question = Question {
            time: day,
            dimension: Some("host"),
            output: Output::Aggregates(vec![function], None),
            ..daily_sums(Filter::None)
        };
        let rows = rows_read(&table, &question);
        assert!(rows < ROWS as u64 / 3, "{function:?}: {rows}");
    }
}

#[test]
fn recent_range_groups_only_the_series_that_have_rows_in_it() {
    let table = LiveTable::new(Shape::Pods, &mut SeededRng::new(1));
    let question = Question {
        time: TimeSpan::new(END - HOUR, END),
        dimension: Some("host"),
        ..daily_sums(Filter::None)
    };

    let grouped = table.units(&question.scan(&table)).series.len();
    assert!((8..16).contains(&grouped), "{grouped}");
}

#[test]
fn texts_booleans_and_numbers_with_nulls_are_decoded_only_once() {
    let table = LiveTable::new(Shape::Meters, &mut SeededRng::new(1));
    let question = Question {
        output: Output::Rows(None, false),
        ..daily_sums(Filter::None)
    };
    rows_read(&table, &question);
    let before = table.engine.status().page_cache;

    rows_read(&table, &question);
    let after = table.engine.status().page_cache;
    assert_eq!(after.misses, before.misses);
    // Each of the three reads takes four fields from two files.
    assert!(
        after.hits - before.hits >= 3 * 4 * 2,
        "{before:?} {after:?}"
    );
}

#[test]
fn aggregate_of_many_sparse_fields_reads_each_page_once() {
    let table = LiveTable::new(Shape::Vehicles, &mut SeededRng::new(1));

    let batches = table.reader.scan(&medians().scan(&table), &table.context());
    assert_eq!(batches.unwrap().count(), 1);
    let cache = table.engine.status().page_cache;
    assert!(cache.misses > Shape::Vehicles.signals() as u64, "{cache:?}");
    assert_eq!(cache.hits, 0);
}

#[test]
fn pieces_of_an_aggregate_stay_small_where_rows_have_all_of_the_sparse_fields() {
    let mut table = LiveTable::new(Shape::Vehicles, &mut SeededRng::new(1));
    let point = |host, row: usize, signals: Range<usize>| {
        let fields = Fields {
            signals: signals.map(|signal| (signal, 1)).collect(),
            ..Fields::default()
        };
        (host, END + row as i64, fields)
    };
    let count = Shape::Vehicles.signals();
    let sparse = (0..60_000).map(|row| point(0, row, row % count..row % count + 1));
    let full = (0..4_000).map(|row| point(2, row, 0..count));
    table.write_fields(sparse.chain(full).collect());

    let allowed_bytes = 1..table.context().max_memory_bytes / 6;
    let in_memory = largest_piece_bytes(&table);
    assert!(allowed_bytes.contains(&in_memory), "{in_memory}");

    table.compact();
    let in_files = largest_piece_bytes(&table);
    assert!(allowed_bytes.contains(&in_files), "{in_files}");
}

#[test]
fn aggregate_of_many_dense_fields_reads_each_page_once_unless_its_pieces_must_be_smaller() {
    let rng = &mut SeededRng::new(1);
    let mut table = LiveTable::new(Shape::Controllers, rng);
    let day = TimeSpan::new(END + DAY, END + 2 * DAY - 1);
    table.write(
        (0..4_400_u64).map(|row| (row % 10, day.first + row.cast_signed())),
        rng,
    );
    table.compact();
    let question = Question {
        time: day,
        ..medians()
    };
    let scan_with = |max_memory_bytes| {
        let context = QueryContext {
            max_memory_bytes,
            ..table.context()
        };
        let before = table.engine.status().page_cache;
        let batches = table.reader.scan(&question.scan(&table), &context).unwrap();
        let batches: Vec<_> = batches.map(Result::unwrap).collect();
        let after = table.engine.status().page_cache;
        (
            batches,
            after.hits + after.misses - before.hits - before.misses,
        )
    };

    let (whole, lookups) = scan_with(64 << 20);
    assert_eq!(lookups, 32 + 32 + 8);

    // Only the last group is small enough for one piece.
    let (in_pieces, lookups) = scan_with(8 << 20);
    assert_eq!(lookups, 2 * 32 + 2 * 32 + 8);
    assert_eq!(in_pieces, whole);
}

/// No summary has medians.
fn medians() -> Question {
    Question {
        output: Output::Aggregates(vec![AggregateFunction::Median], None),
        ..daily_sums(Filter::None)
    }
}

fn largest_piece_bytes(table: &LiveTable) -> usize {
    let units = table.units(&medians().scan(table));
    let mut most_bytes = 0;
    let mut measure = |rows: &Rows| {
        let bytes = rows.columns.iter().map(|column| column.values.data_bytes());
        most_bytes = most_bytes.max(bytes.sum());
        Ok(())
    };

    for (view, unit) in units.all() {
        units
            .visit(view, unit, &table.context(), &mut measure)
            .unwrap();
    }
    most_bytes
}

#[test]
fn inline_attempt_whose_result_would_be_too_large_is_refused_before_it_reads() {
    let table = LiveTable::new(Shape::Meters, &mut SeededRng::new(1));
    let question = Question {
        dimension: Some("host"),
        output: Output::Aggregates(vec![AggregateFunction::Sum], Some(STEP)),
        ..daily_sums(Filter::None)
    };
    let context = QueryContext {
        scan_budget: Arc::new(ScanBudget::new(Some(SERIES_ROWS))),
        ..table.context()
    };

    let outcome = table.reader.scan(&question.scan(&table), &context);
    assert_eq!(outcome.err(), Some(QueryError::ScanLimit));
    assert_eq!(context.scan_budget.rows(), 0);
}
