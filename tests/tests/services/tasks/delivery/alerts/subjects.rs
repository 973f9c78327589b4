//! Which series an alert takes for one, how a message names them, and conditions that can never be met.

use serde_json::{Value, json};

use super::clocked::ClockedSite;
use super::{HOT, NO_MESSAGES, Site, point, sending, text};

const FAILED: &str = r#"fn: (r) => r._value != 0, ignoreTags: ["result", "status_code"]"#;

/// Writes one probe for each minute, as Telegraf does: `+` for a success, and `x` for a timeout.
fn write_probes(site: &Site, server: &str, outcomes: &str) {
    let lines: String = (0..)
        .zip(outcomes.chars())
        .map(|(minute, outcome)| {
            let (tags, value) = match outcome {
                '+' => ("result=success,status_code=200", "0i"),
                _ => ("result=timeout", "4i"),
            };
            point(&format!("m,server={server},{tags}"), value, minute)
        })
        .collect();
    site.node.client().write("d", &lines);
}

#[test]
fn each_outage_fires_and_ends_although_its_result_is_a_tag() {
    let site = Site::start();
    write_probes(&site, "shop", "+xx+++xx");
    write_probes(&site, "blog", "+++++++x");
    let task = site.when(&format!("{FAILED}, calm: 2m"));

    assert_eq!(
        site.run(&task, 0..8),
        ["1 FIRING", "4 OK", "6 FIRING", "7 FIRING"]
    );
    assert!(site.texts()[0].contains("FIRING m v server=shop: 4 ("));
}

#[test]
fn one_failed_probe_does_not_satisfy_at_least_but_a_run_of_them_does() {
    let site = Site::start();
    write_probes(&site, "shop", "+x+++xxxx");
    let task = site.when(&format!("{FAILED}, atLeast: 3m"));

    assert_eq!(site.run(&task, 0..9), ["8 FIRING"]);
}

#[test]
fn condition_sees_an_ignored_tag_and_its_hit_counts_among_points_of_the_same_time() {
    let site = Site::start();
    for result in ["a", "b", "c"] {
        site.write(&format!("m,result={result}"), "1");
    }
    let task = site.when(r#"fn: (r) => r.result == "b", calm: 0s, ignoreTags: ["result"]"#);

    assert_eq!(site.run(&task, 0..2), ["0 FIRING"]);
}

#[test]
fn machine_that_reports_a_new_version_is_not_silent() {
    let site = Site::start();
    site.write("m,host=oak,version=27", "1");
    site.write("m,host=oak,version=28", "- 1 1 1 1 1");
    let task = site.silent(r#"atLeast: 3m, ignoreTags: ["version"]"#);

    assert_eq!(site.run(&task, [0, 5, 9]), ["9 FIRING"]);
    assert_eq!(
        site.texts(),
        ["Too hot: 1 began, 0 ended (silent for 3m)\n\
          FIRING m v host=oak: last point at 2026-01-01T00:04:55Z (fired at 2026-01-01T00:09:00Z)"]
    );
}

#[test]
fn ignoring_a_tag_later_reports_a_firing_series_once_as_gone_and_firing() {
    let site = Site::start();
    write_probes(&site, "shop", "xxx");
    let task = site.when("fn: (r) => r._value != 0");
    assert_eq!(site.run(&task, [0]), ["0 FIRING"]);

    let edit = json!({"flux": sending("when", FAILED)});
    site.api().expect(200, "PATCH", &task, &edit);
    assert_eq!(site.run(&task, 1..3), ["1 FIRING GONE"]);
}

#[test]
fn long_subject_is_named_by_the_tag_that_tells_it_apart_also_when_it_is_gone() {
    let site = Site::start();
    let series = |name: &str| {
        let labels = format!("com.docker.compose.config-hash={}", "0a".repeat(50));
        format!("m,{labels},com.docker.compose.project=shop,container_name={name},host=nas")
    };
    site.write(&series("postgres"), "97");
    site.write(&series("nginx"), "12 12 12 12");
    let task = site.when(&format!("{HOT}, calm: 1m, forget: 2m"));

    assert_eq!(site.run(&task, [0]), ["0 FIRING"]);
    let site = site.restart();
    assert_eq!(site.run(&task, [3]), ["3 GONE"]);
    let label = " m v container_name=postgres host=nas com.docker.compose.project=shop …: ";
    for message in site.texts() {
        assert!(message.contains(label), "{message}");
    }
}

#[test]
fn heading_has_the_condition_on_one_line_and_cuts_a_long_one() {
    let site = Site::start();
    site.write("m", "35 35");
    let long = format!("r._value > 30.0{}", " and r._value != 1.0".repeat(5));

    for (arguments, condition) in [
        (
            "fn: (r) =>\n  r._value > 30.0\n    and r._value < 40.0, atLeast: 60s".to_string(),
            "r._value > 30.0 and r._value < 40.0 for 1m".to_string(),
        ),
        (
            "fn: (r) => (r._value - 5.0) * 2.0 > (1.0 + 2.0)".to_string(),
            "(r._value - 5.0) * 2.0 > (1.0 + 2.0)".to_string(),
        ),
        (
            format!("fn: (r) => {long}, atLeast: 1m"),
            format!("{}… for 1m", &long[..80]),
        ),
    ] {
        site.run(&site.when(&arguments), [1]);
        let message = site.texts().pop().unwrap();
        let heading = format!("Too hot: 1 began, 0 ended ({condition})");
        assert_eq!(message.lines().next(), Some(heading.as_str()));
    }
}

#[test]
fn condition_that_is_null_for_every_series_gives_a_warning_whose_advice_mends_it() {
    let site = Site::start();
    site.write("m,room=attic", "35");
    site.write("m,room=cellar,limit=40", "35");
    let warning = |task: &str| site.api().get(task)["lastRunWarning"].take();

    let task = site.when("fn: (r) => r.v > 30.0");
    assert_eq!(site.run(&task, [0]), NO_MESSAGES);
    assert!(text(&warning(&task)).contains("write r._value"));

    let edit = json!({"flux": sending("when", HOT)});
    site.api().expect(200, "PATCH", &task, &edit);
    assert_eq!(site.run(&task, [1]), ["1 FIRING FIRING"]);
    assert_eq!(warning(&task), Value::Null);

    let partly_null = site.when("fn: (r) => r._value > float(v: r.limit)");
    assert_eq!(site.run(&partly_null, [0]), NO_MESSAGES);
    assert_eq!(warning(&partly_null), Value::Null);
}

#[test]
fn at_least_that_reaches_the_retention_gives_a_warning_and_a_notice() {
    let site = ClockedSite::start();
    site.node
        .client()
        .run("ALTER RETENTION POLICY autogen ON d DURATION 2h SHARD DURATION 1h");
    site.write_at("m v=20", 1);
    let [never, in_time] =
        ["2h", "119m"].map(|time| site.create("every: 1h", &format!("{HOT}, atLeast: {time}")));

    site.pass(60);
    site.wait_for_run(&never, "01:00");
    site.wait_for_run(&in_time, "01:00");
    let warning = "the alert cannot fire, because atLeast is 2h and the bucket \"d\" keeps points for only 2h; \
        shorten atLeast";
    let task = site.api().get(&never);
    assert_eq!(task["lastRunStatus"], "success");
    assert_eq!(task["lastRunWarning"], warning);
    assert_eq!(site.api().get(&in_time)["lastRunWarning"], Value::Null);
    assert_eq!(
        site.texts(),
        [format!("Too hot: the alert is in trouble\n{warning}")]
    );
    assert_eq!(site.sandbox.log().matches("task has a warning").count(), 1);
}
