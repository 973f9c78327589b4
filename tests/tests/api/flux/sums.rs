//! A sum of integers never wraps around, whether the node's reader or the interpreter adds them.

use process_tests::Sandbox;

use super::{assert_refused, column, send};

const SUMS: [&str; 6] = [
    "sum()",
    "group() |> sum()",
    "aggregateWindow(every: 1h, fn: sum)",
    "limit(n: 9) |> sum()",
    "limit(n: 9) |> group() |> sum()",
    "cumulativeSum() |> last()",
];

#[test]
fn sum_of_integers_fails_if_it_does_not_fit_and_its_advice_works() {
    let sandbox = Sandbox::new().with("write", "unsigned_integers", "true");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let lines = [1, 2, 3, 4].map(|time| format!("m i={}i,u={}u {time}", 1_i64 << 61, 1_u64 << 62));
    node.client().write("d", &lines.join("\n"));

    for (field, value) in [("i", 1_u64 << 61), ("u", 1 << 62)] {
        for sum in SUMS {
            let run = |count: u32, steps: &str| {
                let script = format!(
                    r#"from(bucket: "d") |> range(start: 0, stop: time(v: {count} + 1))
                    |> filter(fn: (r) => r._field == "{field}") |> {steps}"#
                );
                send(&node, "", &script)
            };

            assert_eq!(
                column(&run(3, sum), "_value"),
                [(3 * value).to_string()],
                "{sum}"
            );
            assert_refused(
                &run(4, sum),
                400,
                "does not fit 64 bits: convert them first, with toFloat()",
            );

            let advised = column(&run(4, &format!("toFloat() |> {sum}")), "_value");
            assert_eq!(advised[0].parse(), Ok(4.0 * value as f64), "{sum}");
        }
    }
}
