//! When a series begins to fire, and when it ends.

use serde_json::json;

use super::{HOT, NO_MESSAGES, Site, at_minute, counts, point, sending};

#[test]
fn condition_fires_once_when_it_has_held_for_at_least_and_not_if_it_is_shorter() {
    let site = Site::start();
    site.write("m,room=attic", "20 35 35 20 35 35 35 35 36");
    let task = site.when(&format!("{HOT}, atLeast: 3m"));

    assert_eq!(site.run(&task, 0..9), ["7 FIRING"]);
    assert_eq!(
        site.texts(),
        [
            "Too hot: 1 began, 0 ended (r._value > 30.0 for 3m)\nFIRING m v room=attic: 35 (fired at 2026-01-01T00:07:00Z)"
        ]
    );
}

#[test]
fn value_holds_until_the_next_point() {
    let site = Site::start();
    site.write("m", "35");
    let task = site.when(&format!("{HOT}, atLeast: 3m"));

    assert_eq!(site.run(&task, [0, 2, 3, 60]), ["3 FIRING"]);
}

#[test]
fn firing_series_ends_once_when_no_point_within_calm_is_true() {
    let site = Site::start();
    site.write("m", "35 20 20 20 20");
    let patient = site.when(&format!("{HOT}, calm: 3m"));
    let hasty = site.when(&format!("{HOT}, calm: 0s"));

    assert_eq!(site.run(&patient, 0..5), ["0 FIRING", "3 OK"]);
    assert_eq!(site.run(&hasty, 0..3), ["0 FIRING", "1 OK"]);
}

#[test]
fn flapping_value_gives_one_pair_of_messages() {
    let site = Site::start();
    site.write("m", "20 35 20 35 20 35 20 20 20");
    let task = site.when(&format!("{HOT}, calm: 2m"));

    assert_eq!(site.run(&task, 0..9), ["1 FIRING", "7 OK"]);
}

#[test]
fn spike_between_two_runs_fires_with_its_value_and_ends_later() {
    let site = Site::start();
    site.write("m", "20 99 20");
    let task = site.when(HOT);

    assert_eq!(site.run(&task, [0, 2, 6]), ["2 FIRING", "6 OK"]);
    assert!(site.texts()[0].contains("m v: 99 "), "{:?}", site.texts());
}

#[test]
fn point_that_is_less_than_calm_late_fires_and_ends_later() {
    let site = Site::start();
    site.write("m", "20 - 20 20");
    let task = site.when(HOT);
    assert_eq!(site.run(&task, [2]), NO_MESSAGES);

    site.write("m", "- 35");
    assert_eq!(site.run(&task, [3, 6]), ["3 FIRING", "6 OK"]);
}

#[test]
fn firing_series_that_vanishes_is_never_ok_and_is_gone_after_forget() {
    let site = Site::start();
    site.write("m", "35");
    let task = site.when(&format!("{HOT}, forget: 1h"));

    assert_eq!(site.run(&task, [0, 59, 60, 61]), ["0 FIRING", "60 GONE"]);
    assert_eq!(counts(site.node.client(), &task), json!([0, 0, 0]));
}

#[test]
fn silent_series_fires_after_at_least_and_ends_with_its_next_point() {
    let site = Site::start();
    site.write("m,sensor=a", "1 1 - - - - 1 1");
    site.write("m,sensor=b", "1 1 1 1 1 1 1 1");
    let task = site.silent("atLeast: 3m");

    assert_eq!(site.run(&task, 2..8), ["4 FIRING", "6 OK"]);
    let line = "FIRING m v sensor=a: last point at 2026-01-01T00:00:55Z";
    assert!(site.texts()[0].contains(line), "{:?}", site.texts());
}

#[test]
fn series_is_silent_after_a_downtime_in_which_its_agent_kept_nothing() {
    let site = Site::start();
    site.write("m", "1");
    let task = site.silent("atLeast: 3m");
    assert_eq!(site.run(&task, [0]), NO_MESSAGES);

    let site = site.restart();
    site.node.client().write("d", &point("m", "1", 31));
    assert_eq!(site.run(&task, 30..33), ["30 FIRING", "31 OK"]);
}

#[test]
fn five_hundred_series_give_one_message_with_ten_lines() {
    let site = Site::start();
    let lines: String = (0..500)
        .map(|host| point(&format!("m,host=h{host}"), "35", 0))
        .collect();
    site.node.client().write("d", &lines);
    let task = site.when(HOT);

    let expected = format!("0 {}and", "FIRING ".repeat(10));
    assert_eq!(site.run(&task, 0..2), [expected]);
    let message = &site.texts()[0];
    assert!(
        message.starts_with("Too hot: 500 began, 0 ended (r._value > 30.0)\n")
            && message.ends_with("\nand 490 more"),
        "{message}"
    );
    assert_eq!(counts(site.node.client(), &task), json!([500, 500, 0]));
}

#[test]
fn threshold_that_is_raised_above_the_value_ends_the_series() {
    let site = Site::start();
    site.write("m", "35 35 35");
    let task = site.when(HOT);
    assert_eq!(site.run(&task, [0]), ["0 FIRING"]);

    let raised = json!({"flux": sending("when", "fn: (r) => r._value > 40.0")});
    site.api().expect(200, "PATCH", &task, &raised);
    assert_eq!(site.run(&task, 1..3), ["1 OK"]);
}

#[test]
fn integers_booleans_and_texts_fire_like_floats_but_a_text_is_no_number() {
    let site = Site::start();
    let create = |measurement: &str, condition: &str| {
        let script = sending("when", &format!("calm: 1m, fn: (r) => {condition}"));
        let script = script.replace("\"m\"", &format!("{measurement:?}"));
        site.api().create(&script)
    };

    for (measurement, values, condition) in [
        ("integer", "20i 35i 20i", "r._value > 30.5"),
        ("boolean", "true false true", "r._value == false"),
        ("text", r#""up" "down" "up""#, r#"r._value != "up""#),
    ] {
        site.write(measurement, values);
        let messages = site.run(&create(measurement, condition), 0..3);
        assert_eq!(messages, ["1 FIRING", "2 OK"], "{measurement}");
    }

    let log = site.fail(&create("text", "r._value > 30.0"), &at_minute(2));
    assert!(log.contains("string") && log.contains("float"), "{log}");
}

#[test]
fn number_that_turns_into_another_type_fails_the_run_and_is_not_silent() {
    // A minute in the next shard group.
    const LATER: i64 = 5 * 24 * 60;

    for value in [r#""unavailable""#, "true"] {
        let site = Site::start();
        site.write("m", "20");
        site.node.client().write("d", &point("m", value, LATER));

        let log = site.fail(&site.when(HOT), &at_minute(LATER));
        assert!(log.contains("float"), "{log}");

        let silent = site.silent("atLeast: 3m");
        assert_eq!(site.run(&silent, [LATER]), NO_MESSAGES);
        assert_eq!(
            site.run(&silent, [LATER + 4]),
            [format!("{} FIRING", LATER + 4)]
        );
    }
}

#[test]
fn where_selects_series_whose_tags_may_be_named_like_the_state() {
    let site = Site::start();
    site.write("m,room=attic,_id=1,subject=s,value=v", "35");
    site.write("m,room=attic", "35");
    site.write("m,room=cellar", "35");
    let task = site.when(&format!(r#"{HOT}, where: (r) => r["room"] == "attic""#));
    site.run(&task, 0..2);

    let subjects = site
        .node
        .client()
        .rows("alerts", "SHOW TAG VALUES FROM alert WITH KEY = subject");
    let expected = json!([
        ["subject", "m v _id=1 room=attic subject=s value=v"],
        ["subject", "m v room=attic"],
    ]);
    assert_eq!(json!(subjects), expected);
}
