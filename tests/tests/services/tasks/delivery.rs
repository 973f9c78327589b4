//! An alert is delivered, or somebody learns that it was not. Tasks send only to receivers that the tests start.

mod alerts;
mod earlier_scripts;
mod inbox;
mod manual;
mod model;
mod origins;
mod retries;
mod waits;

use std::sync::{Arc, Barrier};
use std::time::Duration;

use process_tests::clock::FakeClock;
use process_tests::{Client, Cluster, Sandbox, tools, wait};
use serde_json::{Value, json};

use self::inbox::{Answer, Inbox, Received};
use super::{Api, RARELY, TASKS, sandbox, text, wait_for_metric};

const PACKAGES: [&str; 10] = [
    "array",
    "date",
    "http",
    "hyperbytedb/alert",
    "pagerduty",
    "slack",
    "contrib/sranka/telegram",
    "influxdata/influxdb/monitor",
    "influxdata/influxdb/schema",
    "influxdata/influxdb/secrets",
];

fn script(schedule: &str, body: &str) -> String {
    let imports = PACKAGES.map(|package| format!("import {package:?}\n"));
    format!(
        "{}option task = {{name: \"t\", {schedule}}}\n{body}",
        imports.concat()
    )
}

/// One row for each of these texts, in the column `text`.
fn rows(texts: &[impl AsRef<str>]) -> String {
    let rows = texts
        .iter()
        .map(|text| format!("{{text: {:?}}}", text.as_ref()));
    format!(
        "array.from(rows: [{}])",
        rows.collect::<Vec<_>>().join(", ")
    )
}

/// A step that posts the value of `expression` for each row.
fn post(url: &str, expression: &str) -> String {
    format!(
        "http.endpoint(url: {url:?})(mapFn: (r) => ({{headers: {{}}, data: bytes(v: {expression})}}))()"
    )
}

/// A script that posts each of these texts when a run is requested.
fn sender(inbox: &Inbox, texts: &[impl AsRef<str>]) -> String {
    script(
        RARELY,
        &format!("{} |> {}", rows(texts), post(&inbox.url, "r.text")),
    )
}

/// The last steps of a script, which store what it has learnt of each request.
const STORE_STATUSES: &str = r#"map(fn: (r) => ({_time: now(), _measurement: "told", text: r.text, _field: "status", _value: r._status}))
    |> to(bucket: "d")"#;

/// The status that the script has got for each text, as `text=status`.
fn stored_statuses(client: &Client) -> Vec<String> {
    let rows = client
        .rows("d", "SELECT text, status FROM told")
        .into_iter();
    let mut statuses: Vec<_> = rows
        .map(|row| format!("{}={}", text(&row[1]), text(&row[2])))
        .collect();
    statuses.sort();
    statuses
}

fn allowing(inbox: &Inbox) -> Sandbox {
    sandbox().with("notifications", "allowed_origins", &inbox.origins())
}

fn cluster_allowing(inbox: &Inbox) -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("continuous_queries", "run_interval", "\"200ms\"");
    cluster.set("notifications", "allowed_origins", &inbox.origins());
    cluster
}

/// Stores a URL as the secret `webhook`.
fn store_webhook(api: Api<'_>, url: &str) {
    store_secret(api, "webhook", url);
}

fn store_secret(api: Api<'_>, name: &str, value: &str) {
    let organization = text(&api.get("/api/v2/orgs")["orgs"][0]["id"]);
    let secrets = format!("/api/v2/orgs/{organization}/secrets");
    api.expect(204, "PATCH", &secrets, &json!({name: value}));
}

fn log(run: &Value) -> Vec<String> {
    let events = run["log"].as_array().unwrap().iter();
    events.map(|event| text(&event["message"])).collect()
}

/// Requests a run, and returns its path.
fn request_run(api: Api<'_>, task: &str) -> String {
    let run = api.expect(201, "POST", &format!("{task}/runs"), &json!({}));
    text(&run["links"]["self"])
}

fn wait_for_end(api: Api<'_>, run: &str) -> Value {
    wait::until("the run ends", || {
        Some(api.get(run)).filter(|run| run["finishedAt"].is_string())
    })
}

/// Any change of a task ends its backoff.
fn retry_now(api: Api<'_>, task: &str) {
    api.expect(200, "PATCH", task, &json!({"description": "again"}));
}

#[test]
fn refused_request_is_repeated_twice_as_asked_and_then_reported_everywhere() {
    let inbox = Inbox::start(|body, earlier| match (body, earlier) {
        ("busy", 0) => Answer::Later(429, "2"),
        ("odd", 0) => Answer::Later(502, "soon"),
        ("closed", _) => Answer::Later(429, "3600"),
        ("gone", _) => Answer::Status(404),
        ("worse", 0) => Answer::Later(504, "0"),
        ("worse", _) => Answer::Later(503, "Thu, 01 Jan 1970 00:00:00 GMT"),
        _ => Answer::Status(200),
    });
    let sandbox = allowing(&inbox);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    node.client().run("CREATE DATABASE d");
    let rows = rows(&["busy", "odd", "closed", "gone", "worse"]);
    let post = post(&format!("{}/hunter?key=hunter", inbox.url), "r.text");
    let task = api.create(&script(
        RARELY,
        &format!("{rows} |> {post} |> {STORE_STATUSES}"),
    ));

    let run = api.run(&task, &json!({}));
    let attempts = [
        "busy", "busy", "odd", "odd", "closed", "gone", "worse", "worse", "worse",
    ];
    assert_eq!(inbox.bodies(), attempts);
    let requests = inbox.requests();
    assert!(requests[1].time - requests[0].time >= Duration::from_secs(2));
    let statuses = ["busy=200", "closed=429", "gone=404", "odd=200", "worse=503"];
    assert_eq!(stored_statuses(node.client()), statuses);

    let counts = "2 delivered, 3 refused (last status 503), 0 unanswered, 0 not sent";
    let line = format!("Requests: {counts}");
    assert_eq!(
        log(&run),
        [
            "Started task",
            &line,
            "Points written: 5",
            "Completed(success)"
        ]
    );
    assert_eq!(run["undeliveredRequests"], 3);
    wait_for_metric(
        node.client(),
        "hyperbytedb_notifications_total{result=\"rejected\"} 3",
    );
    assert!(sandbox.log().contains(counts));
    assert!(!sandbox.log().contains("hunter"));
    assert!(!node.client().get("/metrics").text().contains("hunter"));

    node.stop();
    let node = sandbox.start();
    let stored = Api(node.client(), "").get(&task);
    assert_eq!(stored["undeliveredRequests"], 3);
    assert_eq!(stored["lastUndeliveredError"], line);
    assert_eq!(stored["lastUndeliveredAt"], run["finishedAt"]);
}

#[test]
fn request_that_was_too_late_stays_on_the_task_after_more_runs_than_it_keeps() {
    let inbox = Inbox::accepting();
    let mut sandbox = allowing(&inbox)
        .with("notifications", "max_delay", "\"25m\"")
        .with("notifications", "start_delay", "\"0s\"");
    let clock = FakeClock::install(&mut sandbox);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let point = process_tests::clock::second_ahead() + Duration::from_secs(300);
    node.client()
        .write("d", &format!("m v=1 {}", point.as_nanos()));
    let body = format!(
        r#"from(bucket: "d") |> range(start: -1m) |> {}"#,
        post(&inbox.url, "r._field")
    );
    let task = Api(node.client(), "").create(&script("every: 1m", &body));
    node.stop();

    clock.set(40 * 60);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    wait_for_metric(
        node.client(),
        "hyperbytedb_notifications_total{result=\"stale\"} 1",
    );
    wait_for_metric(node.client(), "hyperbytedb_task_lag_seconds 0");
    let stored = api.get(&task);
    assert_eq!(stored["undeliveredRequests"], 1);
    assert!(text(&stored["lastUndeliveredError"]).contains("max_delay"));
    assert!(sandbox.log().contains("later than notifications.max_delay"));
    assert!(inbox.bodies().is_empty());

    let runs = api.get(&format!("{task}/runs"));
    assert_eq!(runs["runs"].as_array().unwrap().len(), 20);
    let retry = text(&runs["runs"][19]["links"]["retry"]);
    api.expect(200, "POST", &retry, &json!({}));
    assert_eq!(inbox.wait_for(1), ["v"]);
}

#[test]
fn row_that_fails_costs_no_other_row_and_the_run_fails_at_its_end() {
    let inbox = Inbox::start(|body, _| match body {
        "b" => Answer::Close,
        _ => Answer::Status(200),
    });
    let sandbox = allowing(&inbox);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    node.client().run("CREATE DATABASE d");
    let post = post(
        &inbox.url,
        r#"if r.text == "a" then die(msg: "no text") else r.text"#,
    );
    let body = format!("{} |> {post} |> {STORE_STATUSES}", rows(&["a", "b", "c"]));

    let run = api.run(&api.create(&script(RARELY, &body)), &json!({}));
    assert_eq!(inbox.bodies(), ["b", "c"]);
    assert_eq!(stored_statuses(node.client()), ["a=0", "b=0", "c=200"]);
    let log = log(&run);
    assert_eq!(
        log[1],
        "Requests: 1 delivered, 0 refused, 1 unanswered, 1 not sent"
    );
    assert!(log[3].starts_with("line 12, column "), "{log:?}");
    assert!(
        log[3].ends_with("no text; 2 of 3 requests failed"),
        "{log:?}"
    );
    assert_eq!(run["status"], "failed");
}

#[test]
fn run_that_has_sent_nothing_is_retried_and_loses_nothing() {
    let address = tools::free_address();
    let url = format!("http://{address}");
    let sandbox = sandbox().with(
        "notifications",
        "allowed_origins",
        &json!([url]).to_string(),
    );
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let post = post(&url, "r.text + string(v: now())");
    let task = api.create(&script(
        "every: 1s",
        &format!("{} |> {post}", rows(&["a", "b"])),
    ));

    let error = api.wait_for_failure(&task);
    assert!(
        error.contains("cannot reach") && error.ends_with("2 of 2 requests failed"),
        "{error}"
    );
    let failed = text(&api.get(&format!("{task}/runs"))["runs"][0]["scheduledFor"]);

    let inbox = Inbox::start_at(&address, |_, _| Answer::Status(200));
    retry_now(api, &task);
    let expected = ["a", "b"].map(|row| format!("{row}{}", failed.replace('Z', ".000000000Z")));
    assert_eq!(inbox.wait_for(2)[..2], expected);
    assert_eq!(api.get(&task)["undeliveredRequests"], Value::Null);
}

#[test]
fn retry_that_no_longer_finds_its_row_counts_the_request_as_undelivered() {
    let url = format!("http://{}", tools::free_address());
    let origins = json!([url]).to_string();
    let sandbox = sandbox().with("notifications", "allowed_origins", &origins);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "alarm open=1 1000000000");

    // The script closes an alarm, whatever has become of its request.
    let body = format!(
        r#"from(bucket: "d") |> range(start: 0) |> filter(fn: (r) => r._value == 1.0) |> {}
            |> drop(columns: ["_status", "_sent"]) |> map(fn: (r) => ({{r with _value: 0.0}})) |> to(bucket: "d")"#,
        post(&url, "r._field")
    );
    let task = api.create(&script("every: 1s", &body));
    wait::until("the first attempt", || {
        api.get(&task)["lastRunAt"].is_string().then_some(())
    });
    retry_now(api, &task);

    let counts = "0 delivered, 0 refused, 0 unanswered, 1 not sent";
    wait::eventually(|| {
        let stored = api.get(&task);
        assert_eq!(stored["undeliveredRequests"], 1);
        assert_eq!(
            stored["lastUndeliveredError"],
            format!("Requests: {counts}")
        );
    });
    assert!(sandbox.log().contains(counts));
}

#[test]
fn killed_run_sends_no_further_row_whether_it_waits_for_an_answer_or_to_repeat() {
    for answer in [Answer::Hang, Answer::Later(429, "18")] {
        let inbox = Inbox::start(move |_, _| answer);
        let sandbox = allowing(&inbox);
        let node = sandbox.start();
        let api = Api(node.client(), "");
        let run = request_run(api, &api.create(&sender(&inbox, &["a", "b"])));
        inbox.wait_for(1);

        let queries = node.client().rows("", "SHOW QUERIES");
        let listed = queries.iter().find(|row| text(&row[1]).contains("import"));
        node.client()
            .run(&format!("KILL QUERY {}", listed.unwrap()[0]));
        let run = wait_for_end(api, &run);
        assert!(run.to_string().contains("interrupted"), "{run}");
        assert_eq!(run["undeliveredRequests"], 1);
        assert_eq!(inbox.bodies(), ["a"]);
    }
}

#[test]
fn deposed_leader_sends_no_further_row_and_the_next_one_makes_the_run() {
    let inbox = Inbox::start(|body, earlier| match (body, earlier) {
        ("a", 0) => Answer::Hang,
        ("b", _) => Answer::Status(404),
        _ => Answer::Status(200),
    });
    let mut cluster = cluster_allowing(&inbox).with_elections().start_all();
    let leader = cluster.leader();
    let api = Api(cluster.client(leader), "");
    let task = api.create(&sender(&inbox, &["a", "b", "c"]));
    request_run(api, &task);
    inbox.wait_for(1);

    cluster.nodes[leader].kill_replicator();
    wait::eventually(|| {
        for other in [1, 2].map(|step| cluster.client((leader + step) % 3)) {
            assert_eq!(Api(other, "").get(&task)["undeliveredRequests"], 1);
        }
    });
    wait_for_metric(
        cluster.client(leader),
        "hyperbytedb_notifications_total{result=\"failed\"} 1",
    );
    assert_eq!(inbox.bodies(), ["a", "a", "b", "c"]);
}

#[test]
fn request_has_a_length_and_a_user_agent_that_the_script_may_replace() {
    let inbox = Inbox::accepting();
    let sandbox = allowing(&inbox);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let body = format!(
        "http.post(url: {0:?})\nhttp.post(url: {0:?}, headers: {{\"User-Agent\": \"mine\"}})\n{1}",
        inbox.url,
        rows(&["a"])
    );
    api.run(&api.create(&script(RARELY, &body)), &json!({}));

    let requests = inbox.requests();
    assert_eq!(requests.len(), 2);
    for (Received { head, .. }, agent) in requests.iter().zip(["hyperbytedb/", "mine\r\n"]) {
        assert!(head.contains("content-length: 0\r\n"), "{head}");
        assert!(head.contains(&format!("user-agent: {agent}")), "{head}");
        assert_eq!(head.matches("user-agent").count(), 1, "{head}");
    }
}

#[test]
fn clean_stop_lets_a_sender_finish_and_starts_no_further_run() {
    let stopping = Arc::new(Barrier::new(2));
    let shared = stopping.clone();
    let inbox = Inbox::start(move |body, earlier| {
        if (body, earlier) == ("b", 0) {
            shared.wait();
        }
        Answer::Status(200)
    });
    let sandbox = allowing(&inbox);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let task = api.create(&sender(&inbox, &["a", "b"]));
    request_run(api, &task);
    let waiting = request_run(api, &task);
    inbox.wait_for(2);

    node.signal("TERM");
    wait::until("the node waits for the run", || {
        sandbox
            .log()
            .contains("finishing the runs of senders")
            .then_some(())
    });
    stopping.wait();
    node.wait_stopped();
    assert_eq!(inbox.bodies(), ["a", "b"]);

    let node = sandbox.start();
    wait_for_end(Api(node.client(), ""), &waiting);
    assert_eq!(inbox.bodies(), ["a", "b", "a", "b"]);
}

#[test]
fn restore_advises_activating_only_the_senders_that_were_active() {
    let inbox = Inbox::accepting();
    let sandbox = allowing(&inbox);
    let node = sandbox.start();
    let ids = ["active", "inactive"].map(|status| {
        let body = json!({"flux": sender(&inbox, &["a"]), "status": status});
        text(&Api(node.client(), "").expect(201, "POST", TASKS, &body)["id"])
    });
    let directory = sandbox.path().join("copy").display().to_string();
    let (is_saved, output) =
        sandbox.run_with_config(&["backup", "--url", node.url(), "--to", &directory]);
    assert!(is_saved, "{output}");
    node.stop();

    let (_, output) = sandbox.run_with_config(&["restore", "--from", &directory, "--force"]);
    assert_eq!(
        ids.map(|id| output.contains(&id)),
        [true, false],
        "{output}"
    );
}
