//! What `hyperbytedb correct` makes of the markers.

use std::process::Command;

use process_tests::{Node, Sandbox, tools};
use serde_json::{Value, json};

use super::start;

/// The samples 1, NaN, 2 and a stale marker.
const SERIES: &str =
    "up,pod=a value=1 1\nup,pod=a __special__=1i 2\nup,pod=a value=2 3\nup,pod=a __special__=0i 4";

fn correct(sandbox: &Sandbox, node: &Node, statement: &str) -> Command {
    let mut command = sandbox.command(&["correct", "--db", "db", "--apply", "undo", statement]);
    command.args(["--url", node.url()]);
    command
}

fn samples(node: &Node, measurement: &str) -> Value {
    let statement = format!("SELECT pod, value, __special__ FROM {measurement}");
    json!(node.client().rows("db", &statement))
}

#[test]
fn correction_that_renames_a_tag_moves_the_special_samples_too() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client()
        .write("db", "up,pod=a value=1 1\nup,pod=a __special__=0i 2");

    tools::run(&mut correct(
        &sandbox,
        &node,
        "UPDATE up SET pod = 'b' WHERE pod = 'a'",
    ));

    assert_eq!(
        samples(&node, "up"),
        json!([[1, "b", 1, null], [2, "b", null, 0]])
    );
}

#[test]
fn rename_with_a_condition_on_value_takes_each_marker_along_with_the_sample_before_it() {
    const MONTH_NS: i64 = 30 * 86_400_000_000_000;
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let others = format!("up,pod=z value=2 5\nup,pod=z __special__=0i {MONTH_NS}");
    node.client().write("db", &format!("{SERIES}\n{others}"));
    let before = samples(&node, "up");

    let statement = "UPDATE up SET pod = 'b' WHERE value > 1";
    tools::run(&mut correct(&sandbox, &node, statement));

    let expected = json!([
        [1, "a", 1, null],
        [2, "a", null, 1],
        [3, "b", 2, null],
        [4, "b", null, 0],
        [5, "b", 2, null],
        [MONTH_NS, "b", null, 0]
    ]);
    assert_eq!(samples(&node, "up"), expected);

    tools::run(&mut sandbox.command(&["correct", "--undo", "undo", "--url", node.url()]));
    assert_eq!(samples(&node, "up"), before);
}

#[test]
fn correction_that_computes_with_value_moves_the_markers_and_its_undo_returns_them() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client().write("db", SERIES);
    let before = samples(&node, "up");

    let statement =
        "UPDATE up SET _name = 'new', pod = 'b', time = time + 1u, value = abs(value) * 1000";
    tools::run(&mut correct(&sandbox, &node, statement));

    let expected = json!([
        [1001, "b", 1000, null],
        [1002, "b", null, 1],
        [1003, "b", 2000, null],
        [1004, "b", null, 0]
    ]);
    assert_eq!(samples(&node, "new"), expected);
    assert_eq!(samples(&node, "up"), json!([]));

    tools::run(&mut sandbox.command(&["correct", "--undo", "undo", "--url", node.url()]));
    assert_eq!(samples(&node, "up"), before);
    assert_eq!(samples(&node, "new"), json!([]));
}

#[test]
fn correction_that_computes_with_value_moves_a_metric_with_only_markers() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client()
        .write("db", "up,pod=a value=1 1\nnan,pod=a __special__=1i 1");

    tools::run(&mut correct(
        &sandbox,
        &node,
        "UPDATE /./ SET pod = 'b', value = value * 1000",
    ));

    assert_eq!(samples(&node, "nan"), json!([[1, "b", null, 1]]));
}

#[test]
fn correction_with_constants_makes_no_point_of_a_marker() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client().write("db", SERIES);

    let statement = "UPDATE up SET pod = 'b', value = 0, unit::field = 'W'";
    tools::run(&mut correct(&sandbox, &node, statement));

    let expected = json!([
        [1, "b", 0, null],
        [2, "b", null, 1],
        [3, "b", 0, null],
        [4, "b", null, 0]
    ]);
    assert_eq!(samples(&node, "up"), expected);
    assert_eq!(node.client().rows("db", "SELECT * FROM up").len(), 2);
}

#[test]
fn point_stays_if_it_is_no_marker_or_lacks_another_operand_too() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    client.write(
        "db",
        "up,pod=a value=1,factor=2 1\nup,pod=a factor=2 2\nup,pod=a __special__=1i 3\nup,pod=a __special__=1i,factor=2 4",
    );

    tools::run(&mut correct(
        &sandbox,
        &node,
        "UPDATE up SET pod = 'b', factor = value * factor * 3",
    ));

    let rows = client.rows("db", "SELECT pod, factor, __special__ FROM up");
    let expected = json!([
        [1, "b", 6, null],
        [2, "a", 2, null],
        [3, "a", null, 1],
        [4, "b", 2, 1]
    ]);
    assert_eq!(json!(rows), expected);
}

#[test]
fn correction_can_remove_the_special_field_but_not_assign_it() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client()
        .write("db", &format!("{SERIES}\nplain value=1 1"));
    let before = samples(&node, "up");

    for statement in [
        "UPDATE up SET __special__ = 9",
        "UPDATE plain SET __special__::field = value",
    ] {
        let output = correct(&sandbox, &node, statement).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{statement}");
        assert!(
            error.contains("`SET __special__ = NULL` removes them"),
            "{error}"
        );
    }
    assert_eq!(samples(&node, "up"), before);

    tools::run(&mut correct(
        &sandbox,
        &node,
        "UPDATE up SET __special__ = NULL",
    ));
    assert_eq!(
        samples(&node, "up"),
        json!([[1, "a", 1, null], [3, "a", 2, null]])
    );
}
