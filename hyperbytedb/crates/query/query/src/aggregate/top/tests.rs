//! `top` and `bottom` with tags, beside a sort of all rows.

use std::collections::HashSet;

use arrow_array::{Float64Array, Int64Array, StringArray};
use test_support::random::{SeededRng, seed};

use super::TopReducer;
use crate::aggregate::element::Floats;
use crate::aggregate::{Reducer, ReducerInput, SeriesBuilder};
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::memory_budget::MemoryBudget;

#[derive(Debug)]
struct Row {
    time: i64,
    value: f64,
    tag: Option<String>,
}

fn new_reducer(n: usize, bottom: bool) -> TopReducer<Floats> {
    let budget = MemoryBudget::new(&crate::tests::context());
    TopReducer::new(n, bottom, Some(vec![0]), &budget)
}

/// The auxiliary columns are the tag and the position of the row.
fn push(reducer: &mut TopReducer<Floats>, rows: &[Row]) {
    let times: Vec<i64> = rows.iter().map(|row| row.time).collect();
    let values = Float64Array::from_iter_values(rows.iter().map(|row| row.value));
    let tags: StringArray = rows.iter().map(|row| row.tag.as_deref()).collect();
    let positions = Int64Array::from_iter_values(0..rows.len() as i64);
    let input = ReducerInput {
        times: &times,
        values: &Column::Float(values),
        aux: &[Column::String(tags), Column::Integer(positions)],
    };
    reducer.push(&input, 0..rows.len()).unwrap();
}

fn selected_positions(reducer: &mut TopReducer<Floats>) -> Vec<Value> {
    let mut out = SeriesBuilder::new(None, 2);
    reducer.finish(0, &mut out).unwrap();
    let series = out.finish();
    (0..series.times.len())
        .map(|row| series.aux[1].value(row))
        .collect()
}

fn expected_positions(rows: &[Row], n: usize, bottom: bool) -> Vec<Value> {
    let sign = if bottom { 1 } else { -1 };
    let tag = |position: &usize| rows[*position].tag.as_deref().unwrap_or("");
    let mut positions: Vec<usize> = (0..rows.len()).collect();
    positions.sort_by_key(|position| {
        let Row { time, value, .. } = rows[*position];
        (value.is_nan(), sign * value as i64, time, tag(position))
    });

    let mut seen = HashSet::new();
    positions
        .into_iter()
        .filter(|position| seen.insert(tag(position)))
        .take(n)
        .map(|position| Value::Integer(position as i64))
        .collect()
}

#[test]
fn top_of_tags_matches_a_sort_of_all_rows_with_ties_missing_tags_and_nan() {
    let mut rng = SeededRng::new(seed());
    for _ in 0..300 {
        let n = 1 + rng.below(6);
        let bottom = rng.below(2) == 0;
        let mut reducer = new_reducer(n, bottom);

        // Each bucket has values of another size, which the cutoff of the one before must not hide.
        for _ in 0..3 {
            let lowest = rng.below(100);
            let values = 1 + rng.below(20);
            let tags = 1 + rng.below(40);
            let rows: Vec<Row> = (0..rng.below(200))
                .map(|_| Row {
                    time: rng.below(3) as i64,
                    value: match rng.below(values + 1) {
                        0 => f64::NAN,
                        value => (lowest + value) as f64,
                    },
                    tag: (rng.below(10) > 0).then(|| rng.below(tags).to_string()),
                })
                .collect();

            push(&mut reducer, &rows);
            assert_eq!(
                selected_positions(&mut reducer),
                expected_positions(&rows, n, bottom),
                "n = {n}, bottom = {bottom}: {rows:?}"
            );
        }
    }
}

#[test]
fn rows_that_are_worse_than_those_of_n_tags_get_no_entry() {
    let row = |number: i32| Row {
        time: 0,
        value: f64::from(-number),
        tag: Some(number.to_string()),
    };
    let mut reducer = new_reducer(3, false);
    push(&mut reducer, &(0..6).map(row).collect::<Vec<_>>());

    for number in 6..20 {
        push(&mut reducer, &[row(number)]);
        assert_eq!(reducer.groups.len(), 3);
    }
}
