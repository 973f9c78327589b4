//! Means of integers whose sums exceed 64 bits.

use process_tests::random::{SeededRng, seed};
use process_tests::{Node, Sandbox, environment, tests_path, tools, wait};

use super::{compact, eager_sandbox, summarized_rows};

const ROWS: u64 = 8640;

fn mean(node: &Node, statement: &str) -> f64 {
    node.client().rows("d", statement)[0][1].as_f64().unwrap()
}

#[track_caller]
fn assert_sum_overflows(node: &Node, field: &str) {
    let statement = format!("SELECT sum({field}) FROM m");
    let error = node.client().query_error("d", &statement);
    assert!(error.contains("does not fit 64 bits"), "{error}");
}

#[test]
fn means_of_large_integers_are_exact_from_rows_and_from_summaries() {
    let mut rng = SeededRng::new(seed());
    let sandbox = eager_sandbox().with("storage", "summary_max_percent", "100");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    // The sum of a block fits in 64 bits for the first two fields. The total fits for none.
    let fields = [
        ("large", 1_i128 << 53),
        ("sparse", -1 << 53),
        ("huge", 1 << 62),
        ("unsigned", 1 << 63),
    ];
    let mut values = vec![Vec::new(); fields.len()];
    let mut lines = String::new();
    for row in 0..ROWS {
        for ((name, base), values) in fields.iter().zip(&mut values) {
            if *name != "sparse" || row % 3 == 0 {
                let value = base + i128::from(rng.below_u64(1 << 40));
                let suffix = if *name == "unsigned" { 'u' } else { 'i' };
                lines += &format!("m {name}={value}{suffix} {}\n", row * 10);
                values.push(value);
            }
        }
    }
    let reply = node.client().send(
        "POST",
        "/api/v3/write_lp?db=d&precision=second",
        &[],
        &*lines,
    );
    assert_eq!(reply.unwrap().status, 204);
    let check = || {
        for ((name, _), values) in fields.iter().zip(&values) {
            let exact = |values: &[i128]| values.iter().sum::<i128>() as f64 / values.len() as f64;
            let assert_close = |statement: String, expected: f64| {
                let actual = mean(&node, &statement);
                assert!(
                    (actual / expected - 1.0).abs() < 1e-12,
                    "{statement}: {actual}"
                );
            };
            for source in ["m", "(SELECT * FROM m)", "m WHERE huge > 0"] {
                assert_close(format!("SELECT mean({name}) FROM {source}"), exact(values));
            }
            assert_close(
                format!("SELECT moving_average({name}, 2000) FROM m"),
                exact(&values[..2000]),
            );
            assert_sum_overflows(&node, name);
        }
    };
    check();
    compact(&node);
    check();
    for (calls, rows) in [
        ("mean(large), mean(sparse)", ROWS),
        ("mean(huge)", 0),
        ("mean(unsigned)", 0),
    ] {
        assert_eq!(
            summarized_rows(&node, &format!("SELECT {calls} FROM m")),
            rows,
            "{calls}"
        );
    }
}

/// The fixture was written by a version whose summaries do not say whether a sum has wrapped. It has a day of points,
/// one every 10 seconds, with `large` at 2^53 and `huge` at 2^62. The random field `noise` makes its file large enough.
#[test]
fn summary_of_an_earlier_version_is_rebuilt_when_a_mean_needs_it() {
    let sandbox = Sandbox::new().with("storage", "summary_max_percent", "100");
    let fixture = tests_path("tests/storage/summaries/unmarked-sums/.");
    tools::run(
        environment::command("cp")
            .arg("-r")
            .arg(fixture)
            .arg(sandbox.path()),
    );
    let node = sandbox.start();
    assert_eq!(summarized_rows(&node, "SELECT mean(noise) FROM m"), ROWS);
    assert_sum_overflows(&node, "huge");
    assert_eq!(mean(&node, "SELECT mean(huge) FROM m") as i64, 1 << 62);
    let statement = "SELECT mean(large) FROM m";
    wait::until("the summary is rebuilt", || {
        assert_eq!(mean(&node, statement) as i64, 1 << 53);
        (summarized_rows(&node, statement) == ROWS).then_some(())
    });
    assert_eq!(mean(&node, "SELECT mean(huge) FROM m") as i64, 1 << 62);
    assert!(!sandbox.log().contains("cannot read summary"));
}
