//! Alerts whose script has a `send` of its own.

use serde_json::json;

use super::{
    HOT, Inbox, NO_ANSWER, Site, TO_WEBHOOK, at_minute, call, counts, script, store_webhook,
};

/// Posts the row `r` to the webhook, and gives the status.
const POST: &str = r#"http.post(url: secrets.get(key: "webhook"), data: json.encode(v: r))"#;

/// Creates an alert whose `send` applies these steps, and returns its path.
fn create(site: &Site, steps: &str) -> String {
    let imports = ["http", "json", "influxdata/influxdb/secrets"]
        .map(|package| format!("import {package:?}\n"));
    let arguments = format!("{HOT}, calm: 0s, send: (tables=<-) => tables |> {steps}");
    let script = imports.concat() + &script(&call("when", &arguments));
    site.api().create(&script)
}

#[test]
fn ends_that_send_filters_out_do_not_return_with_a_later_message() {
    let site = Site::start();
    site.write("m,room=attic", "35 20 20");
    site.write("m,room=cellar", "20 20 35");
    let receiver = TO_WEBHOOK.trim_start_matches("send: ");
    let send = format!("(tables=<-) => tables |> filter(fn: (r) => r.began > 0) |> {receiver}()");
    let arguments = format!("{HOT}, calm: 0s, send: {send}");
    let task = site.api().create(&script(&call("when", &arguments)));

    assert_eq!(site.run(&task, 0..3), ["0 FIRING", "2 FIRING"]);
}

#[test]
fn send_that_returns_no_verdict_gets_each_change_once() {
    let site = Site::start();
    site.write("m,room=attic", "35 35 20 20 20");
    let receiver = TO_WEBHOOK.trim_start_matches("send: ");
    let send = format!(r#"(tables=<-) => tables |> {receiver}() |> drop(columns: ["_sent"])"#);
    let arguments = format!("{HOT}, calm: 0s, send: {send}");
    let task = site.api().create(&script(&call("when", &arguments)));

    assert_eq!(site.run(&task, 0..5), ["0 FIRING", "2 OK"]);
}

#[test]
fn refused_message_is_repeated_until_it_is_accepted_however_send_reports_it() {
    let site = Site::start();
    site.write("m", "35 35 20 20 20");

    for steps in [
        format!("map(fn: (r) => ({{r with _sent: {POST} == 204}}))"),
        format!("map(fn: (r) => ({{r with _sent: {POST}}}))"),
        format!("map(fn: (r) => ({{r with status: {POST}}}))"),
        format!("filter(fn: (r) => {POST} == 204)"),
    ] {
        let task = create(&site, &steps);
        let mut messages = Vec::new();
        for (minute, status) in (0..).zip([404, 204, 404, 204, 204]) {
            site.answer_with(status);
            messages.extend(site.run(&task, [minute]));
        }
        assert_eq!(
            messages,
            ["0 FIRING", "1 FIRING", "2 OK", "3 OK"],
            "{steps}"
        );
    }
}

#[test]
fn receiver_that_redirects_after_its_work_gets_one_message_and_the_run_says_where_it_points() {
    let site = Site::start();
    site.write("m", "35");
    let steps = format!("map(fn: (r) => ({{r with status: {POST}}}))");

    for (status, expected) in [(302, 1), (303, 1), (301, 2), (307, 2)] {
        site.answer_with(status);
        for task in [create(&site, &steps), site.when(HOT)] {
            assert_eq!(site.run(&task, 0..2).len(), expected, "{status}");

            let runs = site.api().get(&format!("{task}/runs")).to_string();
            let names_location = runs.contains("the Location https://login.example/start;");
            assert_eq!(names_location, expected == 1, "{runs}");
        }
    }
}

#[test]
fn unanswered_or_unsent_message_is_repeated_although_send_returns_no_verdict() {
    let site = Site::start();
    site.write("m", "35");
    let steps = format!("map(fn: (r) => ({{r with status: {POST}}}))");
    let task = create(&site, &steps);

    site.answer_with(NO_ANSWER);
    site.fail(&task, &at_minute(0));

    let forbidden = Inbox::accepting();
    store_webhook(site.api(), &forbidden.url);
    site.fail(&task, &at_minute(1));

    store_webhook(site.api(), &site.inbox.url);
    site.answer_with(204);
    assert_eq!(site.run(&task, 2..4), ["2 FIRING"]);
}

#[test]
fn verdict_of_send_counts_whatever_the_receiver_has_answered() {
    let site = Site::start();
    site.write("m", "35");

    for (status, verdict, expected) in [(409, true, 1), (204, false, 2)] {
        site.answer_with(status);
        let steps = format!("map(fn: (r) => ({{r with status: {POST}, _sent: {verdict}}}))");
        assert_eq!(
            site.run(&create(&site, &steps), 0..2).len(),
            expected,
            "{steps}"
        );
    }
}

#[test]
fn send_without_a_verdict_is_done_if_it_makes_no_request_or_one_is_delivered() {
    let site = Site::start();
    site.write("m", "35");
    let forbidden = Inbox::accepting();
    let unsent = format!("http.post(url: {:?})", forbidden.url);
    let both = format!("map(fn: (r) => ({{r with first: {unsent}, second: {POST}}}))");

    for steps in ["limit(n: 1)", &both] {
        let task = create(&site, steps);
        site.api().run(&task, &at_minute(0));
        assert_eq!(
            counts(site.node.client(), &task),
            json!([1, 1, 0]),
            "{steps}"
        );
    }
    assert_eq!(site.words(), ["FIRING"]);
}
