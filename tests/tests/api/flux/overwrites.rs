//! Rows of `to` that give one series, time and field different values.

use process_tests::Sandbox;

use super::{assert_refused, send, start_with_points};

#[test]
fn to_whose_rows_overwrite_each_other_fails_and_its_advice_works() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    let run = |steps: &str| {
        let script = format!(
            r#"import "experimental"
            from(bucket: "db") |> range(start: 0, stop: 9) |> {steps}(bucket: "out")"#
        );
        send(&node, "", &script)
    };
    let merged = r#"drop(columns: ["host"])"#;

    for steps in [
        format!("{merged} |> to"),
        format!(
            r#"{merged} |> drop(columns: ["_field"]) |> rename(columns: {{_value: "v"}}) |> experimental.to"#
        ),
    ] {
        assert_refused(&run(&steps), 400, "different values for the field \"v\"");
    }
    assert!(node.client().rows("out", "SELECT v FROM m").is_empty());

    for steps in [
        "group() |> to".to_owned(),
        format!("{merged} |> aggregateWindow(every: 1s, fn: sum) |> to"),
        format!("{merged} |> map(fn: (r) => ({{r with _value: 1.0}})) |> to"),
    ] {
        let reply = run(&steps);
        assert_eq!(reply.status, 200, "{steps}: {}", reply.text());
    }
}
