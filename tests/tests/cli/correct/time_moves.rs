//! Corrections that move points in time. The model covers their conflicts and interruptions.

use std::fs;

use process_tests::{advice, tools, wait};
use serde_json::json;

use super::{Home, LATER_NS, execute};
use crate::influx::assert_failure;

const SECOND_NS: i64 = 1_000_000_000;
const HOUR_NS: i64 = 3600 * SECOND_NS;

/// The lines of two sensors with `count` readings each.
fn readings(count: i64, time: impl Fn(i64) -> i64) -> String {
    (0..count)
        .map(|index| {
            format!(
                "m,h=a v={index},s=\"x\" {0}\nm,h=b v={index} {0}\n",
                time(index)
            )
        })
        .collect()
}

#[test]
fn points_in_1970_move_to_their_seconds_in_several_steps_and_back_with_the_undo() {
    const STATEMENT: &str = "UPDATE m SET time = time * 1000000000 WHERE time < '1971-01-01'";
    let right = format!("m,h=a v=-1 {}\n", LATER_NS + 5 * SECOND_NS);
    let wrong = readings(4000, |index| 1_700_000_000 + 10 * index) + &right;
    let home = Home::new(&wrong);

    let output = home.apply(STATEMENT, "moved");

    for words in [
        "before: 1970-01-01T00:00:01.7",
        "after:  2023-11-14T22:13:20Z to 2023-11-15T09:19:50Z",
        "the first gets the time 2023-11-14T22:13:20Z",
    ] {
        assert!(output.contains(words), "{output}");
    }
    home.assert_values(&(readings(4000, |index| LATER_NS + 10 * index * SECOND_NS) + &right));
    let file = fs::read(home.sandbox.path().join("moved")).unwrap();
    assert!(file.starts_with(b"hyperbytedb undo\x02\0\0\0\x01"));

    advice::follow(&output, "hyperbytedb correct");
    home.assert_values(&wrong);
}

#[test]
fn hourly_points_that_would_move_onto_each_other_are_refused_and_the_advised_way_moves_them() {
    const OTHERS: &str = "door,moving=yes v=1 1\nfan moving_2=1 1\n";
    let lines = readings(30, |hour| LATER_NS + hour * HOUR_NS) + OTHERS;
    let home = Home::new(&lines);

    let refusal = home
        .correct("UPDATE m SET time = time + 1h", &["--apply", "a"])
        .output()
        .unwrap();
    assert_eq!(refusal.status.code(), Some(1));
    home.assert_values(&lines);

    let message = String::from_utf8(refusal.stderr).unwrap();
    let advised: Vec<&str> = message.split('`').collect();
    home.apply(
        &format!("UPDATE m SET time = time + 1h, {}", advised[1]),
        "a",
    );
    assert!(
        advised[3].starts_with("UPDATE m SET moving_3::tag"),
        "{message}"
    );
    home.apply(advised[3], "b");
    home.assert_values(&(readings(30, |hour| LATER_NS + (hour + 1) * HOUR_NS) + OTHERS));
}

#[test]
fn move_to_a_time_that_is_out_of_range_expired_or_shared_changes_nothing() {
    let home = Home::new(&readings(2, |index| LATER_NS + index));
    execute(
        home.node.client(),
        "CREATE RETENTION POLICY week ON d DURATION 7d REPLICATION 1",
    );
    let path = "/write?db=d&rp=week";
    home.node
        .client()
        .send("POST", path, &[], "recent v=1")
        .unwrap();
    let before = home.values();

    for (statement, message) in [
        ("UPDATE m SET time = time * 1000", "1677 to 2262"),
        ("UPDATE m SET time = time / 1000", "the same time"),
        ("UPDATE recent SET time = time - 30d", "has expired"),
        ("UPDATE m SET time = time + 7200", "time = time + 2h"),
    ] {
        assert_failure(&mut home.correct(statement, &["--apply", "a"]), 1, message);
        assert_eq!(home.values(), before, "{statement}");
    }
}

fn wait_for_backfills(home: &Home) {
    wait::eventually(|| {
        let states = home.node.client().query("d", "SHOW BACKFILLS").to_string();
        assert!(
            !states.contains("waiting") && !states.contains("running"),
            "{states}"
        );
    });
}

/// Runs the printed backfills, and waits between them only where the output says so.
fn follow_backfills(home: &Home, output: &str) {
    for line in output.lines() {
        if line.starts_with("BACKFILL") {
            home.node.client().run(line);
        } else if line.contains("Wait until SHOW BACKFILLS") {
            wait_for_backfills(home);
        }
    }
    wait_for_backfills(home);
}

#[test]
fn removal_of_a_temporary_tag_that_no_result_has_does_not_warn_against_the_backfill() {
    let home = Home::new(&readings(2, |hour| LATER_NS + hour * HOUR_NS));
    let client = home.node.client();
    execute(
        client,
        "CREATE CONTINUOUS QUERY q ON d BEGIN SELECT count(v) INTO counts FROM m GROUP BY time(30d), * fill(none) END",
    );
    client.run("BACKFILL CONTINUOUS QUERY q ON d");
    wait_for_backfills(&home);
    let counts = client.rows("d", "SELECT * FROM counts");
    assert!(!counts.is_empty());

    home.apply("UPDATE m SET time = time + 1h, moving::tag = 'yes'", "a");
    let output = home.apply(
        "UPDATE m SET moving::tag = NULL WHERE moving::tag = 'yes'",
        "b",
    );

    assert!(!output.contains("twice"), "{output}");
    follow_backfills(&home, &output);
    assert_eq!(client.rows("d", "SELECT * FROM counts"), counts);
}

#[test]
fn backfills_for_the_old_and_the_new_times_work_as_printed_after_a_move_and_after_its_undo() {
    let home = Home::new("m v=1 1700000000");
    let client = home.node.client();
    execute(
        client,
        "CREATE CONTINUOUS QUERY q ON d BEGIN SELECT mean(v) INTO means FROM m GROUP BY time(1h) END",
    );
    let moved_mean = [json!(1_699_999_200 * SECOND_NS), json!(1)];

    let output = home.apply("UPDATE m SET time = time * 1e9", "moved");
    assert_eq!(output.matches("BACKFILL CONTINUOUS").count(), 2, "{output}");
    follow_backfills(&home, &output);
    assert_eq!(client.rows("d", "SELECT mean FROM means"), [moved_mean]);

    follow_backfills(&home, &tools::run(&mut home.undo("moved")));
    assert_eq!(
        client.rows("d", "SELECT mean FROM means")[0],
        [json!(0), json!(1)]
    );
}
