//! The forms that a statement shares with a query, and the messages that lead from one to the other.

use process_tests::{advice, tools};
use serde_json::json;

use super::Home;
use crate::influx::assert_failure;

#[test]
fn dates_and_times_of_day_are_in_the_zone_of_tz_unless_they_have_their_own() {
    // 21:00, 22:00 and 23:00 UTC on 2026-09-21.
    let lines =
        "m v=21 1790024400000000000\nm v=22 1790028000000000000\nm v=23 1790031600000000000";
    let home = Home::new(lines);

    for (bound, count) in [
        ("'2026-09-22'", "2 points"),
        ("'2026-09-22 1:00'", "1 point"),
        ("'2026-09-21T21:00Z'", "3 points"),
    ] {
        let statement = format!("DELETE FROM m WHERE time >= {bound} tz('Europe/Berlin')");
        let preview = tools::run(&mut home.correct(&statement, &[]));
        assert!(
            preview.contains(&format!("removes {count} in")),
            "{bound}: {preview}"
        );
    }
}

#[test]
fn full_name_is_accepted_only_with_the_database_of_the_command_and_a_policy() {
    let home = Home::new("m v=1 1\nm v=2 2");

    assert_failure(
        &mut home.correct("DELETE FROM e.autogen.m", &[]),
        1,
        "--db names d",
    );
    assert_failure(
        &mut home.correct("DELETE FROM d..m", &[]),
        1,
        "name the policy",
    );
    home.apply(r#"DELETE FROM "d"."autogen"."m" WHERE v = 1"#, "a");

    home.assert_values("m v=2 2");
}

#[test]
fn measurements_that_never_had_the_tag_are_named_only_if_a_query_would_select_them() {
    let home = Home::new("hall v=1 1\nhall,item=hall v=2 2\nshed v=3 1");

    for (condition, is_named) in [
        ("item = ''", true),
        ("item !~ /hall/ AND v > 0", true),
        ("item = 'hall'", false),
        ("item = '' AND _name = 'hall'", false),
    ] {
        let preview = tools::run(&mut home.correct(&format!("DELETE WHERE {condition}"), &[]));
        assert_eq!(
            preview.contains("points of shed."),
            is_named,
            "{condition}: {preview}"
        );
    }

    home.apply("UPDATE /.*/ SET item::tag = _name WHERE item = ''", "a");
    home.apply("UPDATE shed SET item::tag = _name", "b");
    home.assert_values("hall,item=hall v=1 1\nhall,item=hall v=2 2\nshed,item=shed v=3 1");
}

#[test]
fn field_is_said_to_stay_listed_only_when_it_is_empty_and_the_advice_removes_it() {
    let home = Home::new("m speed=1 1\nm speed=2 2");

    let output = home.apply(
        "UPDATE m SET rpm::field = speed, speed = NULL WHERE speed = 1",
        "a",
    );
    assert!(!output.contains("SHOW FIELD KEYS"), "{output}");

    let output = home.apply("UPDATE m SET rpm = speed, speed = NULL", "b");
    advice::follow(&output, "hyperbytedb compact");
    assert_eq!(
        home.node.client().rows("d", "SHOW FIELD KEYS"),
        [[json!("rpm"), json!("float")]]
    );
}

#[test]
fn update_that_is_sent_as_a_query_names_the_command() {
    let home = Home::new("m v=1 1");

    let response = home
        .node
        .client()
        .get("/query?db=d&q=update+m+SET+v+%3D+0")
        .text();

    assert!(
        response.contains("found update, expected SELECT"),
        "{response}"
    );
    assert!(response.contains("hyperbytedb correct"), "{response}");
}
