//! What has changed with Prometheus 3, and so cannot be compared with an older one. The results are computed by hand.

use process_tests::Sandbox;
use serde_json::json;

use super::{STALE, Series, assert_error, data, lines, start};

#[test]
fn sample_at_the_start_of_a_window_or_of_the_lookback_is_left_out() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    let samples = vec![(60_000, 1.0), (120_000, 2.0), (180_000, 4.0)];
    api.write(&[Series::new("m", &[], samples)]);

    for (expression, time, expected) in [
        ("m[2m]", "180", &["m{} 2@120 4@180"][..]),
        ("m[2m1ms]", "180", &["m{} 1@60 2@120 4@180"]),
        ("m[2m:1m]", "180", &["m{} 2@120 4@180"]),
        ("sum_over_time(m[2m])", "180", &["{} 6"]),
        ("first_over_time(m[2m])", "180", &["m{} 2"]),
        ("rate(m[1m])", "180", &[]),
        ("m", "479.999", &["m{} 4"]),
        ("m", "480", &[]),
    ] {
        assert_eq!(
            lines(&api.query(expression, time)),
            expected,
            "{expression} at {time}"
        );
    }
}

#[test]
fn numbers_and_durations_stand_for_each_other() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    api.write(&[Series::new("m", &[], vec![(60_000, 1.0), (120_000, 2.0)])]);

    for (expression, expected) in [
        ("m[60]", "m{} 2@120"),
        ("m[60.5]", "m{} 1@60 2@120"),
        ("m[90:30]", "m{} 1@60 1@90 2@120"),
        ("m offset 60", "m{} 1"),
        ("m * 1h30m", "{} 10800"),
        ("vector(time() - 1m500ms)", "{} 59.5"),
    ] {
        assert_eq!(
            lines(&api.query(expression, "120")),
            [expected],
            "{expression}"
        );
    }
}

#[test]
fn counter_that_begins_within_a_window_is_extrapolated_by_half_an_interval_but_not_below_0() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    let counter = |first: u32| {
        let samples = vec![
            (192_000, f64::from(first)),
            (256_000, f64::from(first + 64)),
        ];
        Series::new("c", &[("first", &first.to_string())], samples)
    };
    api.write(&[counter(16), counter(48)]);

    // Each rises by 1 a second. Prometheus 2 would go back all the 48 seconds to the second one's 0.
    let increases = lines(&api.query("increase(c[256s])", "256"));

    assert_eq!(increases, ["{first=16} 80", "{first=48} 96"]);
}

#[test]
fn histogram_fraction_interpolates_within_buckets() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    let buckets = [("1", 16.0), ("2", 48.0), ("4", 56.0), ("+Inf", 64.0)]
        .map(|(bound, count)| Series::new("h_bucket", &[("le", bound)], vec![(1000, count)]));
    api.write(&buckets);

    for (bounds, expected) in [
        ("0, 1", "{} 0.25"),
        ("1, 2", "{} 0.5"),
        ("0.5, 1.5", "{} 0.375"),
        ("3, +Inf", "{} 0.1875"),
        ("-Inf, +Inf", "{} 1"),
        ("2, 1", "{} 0"),
    ] {
        let expression = format!("histogram_fraction({bounds}, h_bucket)");
        assert_eq!(lines(&api.query(&expression, "1")), [expected], "{bounds}");
    }
}

#[test]
fn series_that_lose_their_names_are_merged_unless_they_overlap() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    api.write(&[
        Series::new("old", &[("job", "a")], vec![(60_000, 1.0), (90_000, STALE)]),
        Series::new("new", &[("job", "a")], vec![(120_000, 2.0)]),
        Series::new("both", &[("job", "a")], vec![(60_000, 3.0)]),
    ]);
    let range = |expression| {
        let parameters = [
            ("query", expression),
            ("start", "60"),
            ("end", "120"),
            ("step", "60"),
        ];
        api.post("query_range", &parameters)
    };

    assert_eq!(
        lines(&range("-{__name__=~'old|new'}")),
        ["{job=a} -1@60 -2@120"]
    );
    assert_eq!(
        lines(&range("max_over_time({__name__=~'old|new'}[1m])")),
        ["{job=a} 1@60 2@120"]
    );
    assert_error(
        &range("-{__name__=~'old|both'}"),
        422,
        "execution",
        "same labelset",
    );
}

#[test]
fn parameter_of_an_aggregation_may_vary_and_nan_spoils_a_deviation() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    api.write(&[
        Series::new("m", &[("id", "a")], vec![(1000, 5.0)]),
        Series::new("m", &[("id", "b")], vec![(1000, 3.0)]),
    ]);

    let parameters = [
        ("query", "topk(time(), m)"),
        ("start", "1"),
        ("end", "2"),
        ("step", "1"),
    ];
    let ranked = api.post("query_range", &parameters);

    assert_eq!(lines(&ranked), ["m{id=a} 5@1 5@2", "m{id=b} 3@2"]);
    assert_eq!(lines(&api.query("stddev(vector(NaN))", "1")), ["{} NaN"]);
    assert_eq!(
        lines(&api.query("m{id='a'} atan2 0 > 1 < 2", "1")),
        ["{id=a} 1.5707963267948966"]
    );
}

#[test]
fn names_may_be_any_text_and_a_dot_matches_a_line_break() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    api.write(&[Series::new(
        "°C",
        &[("room.name", "hall")],
        vec![(1000, 21.0)],
    )]);

    let summed = api.query(r#"sum by ("room.name") ({"°C", "room.name"="hall"})"#, "1");
    let replaced = api.query(
        r#"label_replace(label_replace(vector(1), "a", "x\ny", "", ""), "b", "yes", "a", "x.y")"#,
        "1",
    );

    assert_eq!(lines(&summed), ["{room.name=hall} 21"]);
    assert_eq!(
        data(&replaced)["result"][0]["metric"],
        json!({"a": "x\ny", "b": "yes"})
    );
}

#[test]
fn doubtful_expressions_succeed_with_a_notice() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    api.write(&[Series::new("m", &[], vec![(1000, 1.0)])]);

    for (expression, member, part) in [
        ("quantile(2, m)", "warnings", "between 0 and 1"),
        (
            "histogram_quantile(0.5, m)",
            "warnings",
            "\"le\" is missing",
        ),
        ("histogram_avg(m)", "infos", "native histograms"),
        ("histogram_stddev(m)", "infos", "native histograms"),
        ("histogram_stdvar(m)", "infos", "native histograms"),
    ] {
        let body = api.query(expression, "1").json();
        let notice = body[member][0].as_str().unwrap_or_default();
        assert!(
            body["status"] == "success" && notice.contains(part),
            "{body}"
        );
    }
}
