//! Tests the zeros that `increase()` skips. The process tests compare them with a model.

use std::sync::Arc;

use proptest::prelude::*;

use super::{floats, meter, rows, sensor, write};
use crate::context::QueryContext;
use crate::expression::value::Value;
use crate::scan_budget::{RepeatedTimes, ScanBudget};
use crate::tests::{SECOND, context, run_with};

#[test]
fn zeros_of_a_steady_meter_are_skipped_wherever_the_range_begins_and_all_others_are_a_restart() {
    // Each case has what its last reading adds.
    for (readings, expected) in [
        (&[4200, 4203, 4206, 0, 4209][..], 3),
        (&[4200, 4203, 4206, 0, 0, 4205], -1),
        (&[4203, 4206, 4206, 0, 4209], 3),
        (&[4200, 4203, 0, 4203, 0, 4206, 0, 4209], 3),
        (&[4206, 0, 4209], 4209),
        (&[4206, 0, 4207, 0, 4208, 0, 4209], 4209),
        (&[4206, 0, 4207, 4208, 4209, 0, 4210], 1),
        (&[0, 5, 0, 5], 5),
        (&[4200, 4200, 4200, 0, 4200], 0),
        (&[100, 0, 0, 100, 0, 100], 0),
        (&[99, 99, 0, 99], 99),
        (&[0, 4200, 0, 4200], 4200),
        (&[4200, 0, 4200, 0, 4201], 4201),
        (&[4200, 0, 4201, 0, 4201], 4201),
        (&[4200, 0, 4200, 4201, 0, 4202], 1),
        (&[70, 100, 103, 0, 110], 110),
        (&[4200, 4203, 4206, 0, 3], 3),
        (&[98, 99, 100, 0, 109], 9),
        (&[98, 99, 100, 0, 110], 110),
        (&[89, 99, 100, 0, 101], 101),
    ] {
        let integers = meter(readings.iter().map(|reading| Value::Integer(*reading)));
        let floats = meter(readings.iter().map(|reading| Value::Float(*reading as f64)));
        let last_row = format!("[{},{expected}]]", readings.len() - 1);

        for start in 0..readings.len() {
            let text = format!(
                "SELECT increase(v) FROM m WHERE time >= {start}s GROUP BY time(1s) fill(none)"
            );
            for result in [rows(&integers, &text), rows(&floats, &text)] {
                assert!(
                    result.ends_with(&last_row),
                    "{readings:?} from {start}: {result}"
                );
            }
        }
    }
}

#[test]
fn search_for_earlier_changes_passes_long_standstills_and_sees_only_the_readings_that_count() {
    let mut db = sensor(&[(-999, 4200.0), (-998, 4203.0), (1, 0.0), (2, 4205.0)]);
    for second in -100..0 {
        write(&mut db, "a", "v", &floats(&[(second, 4203.0)]));
        write(&mut db, "b", "v", &floats(&[(second, 17.0)]));
    }
    write(&mut db, "a", "v", &floats(&[(-500, -1.0)]));
    let range = "time >= 1s AND time < 2s";

    for (rest, expected) in [
        ("m WHERE v >= 0", "[[1,2]]"),
        ("(SELECT v FROM m) WHERE v >= 0", "[[1,2]]"),
        ("m WHERE id = 'a'", "[[1,4205]]"),
    ] {
        let text = format!("SELECT increase(v) FROM {rest} AND {range}");

        assert_eq!(rows(&db, &text), expected, "{text}");
    }
}

/// The result of one second in a repeat; `None` if the repeat keeps the stored one.
fn repeated_result(readings: &[(i64, f64)], first_second: i64, second: i64) -> Option<String> {
    let repeated_times = RepeatedTimes::new(Some(0..60 * SECOND));
    let repeat = QueryContext {
        scan_budget: Arc::new(ScanBudget::for_continuous_query(repeated_times)),
        ..context()
    };
    let text = format!(
        "SELECT increase(v) FROM m WHERE time >= {first_second}s GROUP BY time(1s) fill(none)"
    );

    let result = run_with(&sensor(readings), &text, &repeat);
    let (_, rest) = result.split_once(&format!("[{second},"))?;
    Some(rest.split(']').next()?.to_owned())
}

#[test]
fn repeat_has_a_result_after_zeros_only_if_the_remaining_readings_decide_it() {
    for (readings, expected) in [
        (&[100.0, 101.0, 102.0, 0.0, 103.0][..], Some("1")),
        (&[101.0, 102.0, 0.0, 103.0], None),
        (&[101.0, 102.0, 0.0, 103.0, 104.0, 0.0, 105.0], None),
        (&[0.0, 0.0, 103.0], None),
        (&[103.0, 0.0, 103.0], None),
        (&[50.0, 102.0, 0.0, 103.0], Some("103")),
        (&[102.0, 0.0, 3.0], Some("3")),
    ] {
        let points: Vec<_> = (1..).zip(readings.iter().copied()).collect();
        let last = points.len() as i64 - 1;

        for first in 0..=last {
            let result = repeated_result(&points, first, last);
            assert_eq!(result.as_deref(), expected, "{readings:?} from {first}");
        }
    }
}

proptest! {
    #[test]
    fn repeat_after_any_expiry_keeps_a_total_or_computes_that_of_all_readings(
        readings in prop::collection::vec(prop::sample::select(&[0.0, 0.0, 0.0, 100.0, 101.0, 102.0, 109.0, 115.0][..]), 12),
        expired in 0..10_usize,
        first in 0..12_i64,
    ) {
        let points: Vec<_> = (1..).zip(readings).collect();
        let whole = rows(&sensor(&points), "SELECT increase(v) FROM m GROUP BY time(1s) fill(none)");

        if let Some(total) = repeated_result(&points[expired..], first, 11) {
            prop_assert!(whole.ends_with(&format!("[11,{total}]]")), "{total} in {whole}");
        }
    }
}
