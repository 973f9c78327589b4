//! The newest and the oldest rows of many series, which are read from a narrowed range of time.

use points::TimeSpan;
use test_support::random::{SeededRng, seeds_from_env};

use super::live_table::{LiveTable, Shape};
use super::model::{DAY, END, Fields, HOUR, Host, MINUTE, START};
use super::questions::{Filter, Output, Question};
use crate::read::direct::nearest_rows::NarrowedView;
use crate::read::open::open_view;
use crate::scan::ScanReader;

const HOSTS: Host = 120;

/// Returns whether the narrowed range has all rows, or `None` if the range is not narrowed.
fn is_guess_right(table: &LiveTable, question: &Question) -> Option<bool> {
    let scan = question.scan(table);
    let context = table.context();
    let (view, _) = open_view(&table.reader.views, &scan, &context).unwrap()?;
    let narrowed = NarrowedView::find(&scan, &view, &context).unwrap()?;
    Some(narrowed.read(&scan, 1, &context).unwrap().is_some())
}

/// No scan of rows asks for a signal.
fn unselected_fields() -> Fields {
    Fields {
        signals: [(0, 1)].into(),
        ..Fields::default()
    }
}

/// Changes the points near one end of the table. Their times are whole minutes, so that many are tied.
fn change_an_end(table: &mut LiveTable, rng: &mut SeededRng) {
    let first = [START - HOUR, END][rng.below(2)];
    let points: Vec<(Host, i64)> = (0..=rng.below(150))
        .map(|_| {
            let minute = rng.below_u64(60).cast_signed();
            (rng.below_u64(HOSTS), first + minute * MINUTE)
        })
        .collect();
    let (host, time) = points[0];

    match rng.below(8) {
        0..3 => table.write(points, rng),
        3 => {
            let point = |(host, time)| (host, time, unselected_fields());
            table.write_fields(points.into_iter().map(point).collect());
        }
        4 => table.delete(Some(host), TimeSpan::new(first, first + HOUR)),
        5 => table.delete(None, TimeSpan::new(time, time + HOUR / 2)),
        6 => table.compact(),
        _ => drop(table.change_at_random(rng)),
    }
    if rng.below(2) == 0 {
        table.engine.flush().unwrap();
    }
}

#[test]
fn narrowed_rows_match_a_model_with_ties_overwrites_deletes_and_rows_without_the_fields() {
    let mut guesses = Vec::new();
    for seed in seeds_from_env("READ_SEEDS", 3) {
        let rng = &mut SeededRng::new(seed);
        // The series of pods are short. Meters are long enough to be searched from one end anyway.
        let mut table = LiveTable::new([Shape::Pods, Shape::Meters][seed as usize % 2], rng);
        if table.shape == Shape::Meters {
            let times = (START..END).step_by(10 * MINUTE as usize);
            let points = times.flat_map(|time| (5..HOSTS).map(move |host| (host, time)));
            table.write(points, rng);
        }

        for _ in 0..12 {
            change_an_end(&mut table, rng);
            for _ in 0..4 {
                let cut = rng.below_u64(HOUR as u64).cast_signed();
                let times = [
                    TimeSpan::ALL,
                    TimeSpan::new(START - cut, END + cut),
                    TimeSpan::new(END - cut, END + DAY),
                ];
                let question = Question {
                    time: times[rng.below(3)],
                    filter: [Filter::None, Filter::OtherSites(0)][rng.below(2)],
                    dimension: None,
                    output: Output::Rows(Some([1, 3, 10, 35][rng.below(4)]), rng.below(3) > 0),
                };
                question.check_rows(&table, &format!("TEST_SEED={seed}: {question:?}"));
                guesses.extend(is_guess_right(&table, &question));
            }
        }
    }

    assert!(guesses.contains(&true), "{guesses:?}");
}

#[test]
fn older_rows_are_found_if_most_of_the_newest_lack_the_fields() {
    let rng = &mut SeededRng::new(1);
    let mut table = LiveTable::new(Shape::Meters, rng);
    let point = |host: Host| (host, END + host.cast_signed() * MINUTE, unselected_fields());
    table.write_fields((0..HOSTS).map(point).collect());
    table.write([(HOSTS, END + DAY)], rng);
    table.compact();

    let question = Question {
        time: TimeSpan::ALL,
        filter: Filter::None,
        dimension: None,
        output: Output::Rows(Some(5), true),
    };
    assert_eq!(is_guess_right(&table, &question), Some(false));
    question.check_rows(&table, "after a wrong guess");
}

#[test]
fn newest_and_oldest_rows_of_many_series_are_found_without_reading_each_series() {
    for rows_per_series in [20, 300] {
        let rng = &mut SeededRng::new(1);
        let mut table = LiveTable::new(Shape::Meters, rng);
        let day = TimeSpan::new(END + DAY, END + 2 * DAY - 1);
        let point = |row: u64| (row % 64, day.first + row.cast_signed() * MINUTE / 60);
        table.write((0..64 * rows_per_series).map(point), rng);
        table.compact();

        for is_descending in [false, true] {
            let question = Question {
                time: day,
                filter: Filter::None,
                dimension: None,
                output: Output::Rows(Some(5), is_descending),
            };
            question.check_rows(&table, "rows whose cost is counted");

            let context = table.context();
            let batches = table.reader.scan(&question.scan(&table), &context).unwrap();
            assert_eq!(batches.count(), 1);
            assert_eq!(context.scan_budget.rows(), 5);
        }
    }
}
