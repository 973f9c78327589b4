//! Endpoints whose origin is not allowed.

use process_tests::clock::FakeClock;
use process_tests::wait;
use serde_json::{Value, json};

use super::super::ADMIN;
use super::super::rights::token;
use super::{Api, Inbox, RARELY, TASKS, allowing, log, post, retry_now, rows, script, text};

const NO_ROWS: &str = "array.from(rows: [{n: 1}]) |> filter(fn: (r) => r.n > 1)";

#[test]
fn forbidden_origin_without_rows_fails_a_requested_run_and_only_warns_in_a_scheduled_one() {
    let allowed = Inbox::accepting();
    let other = Inbox::accepting();
    let sandbox = allowing(&allowed);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let cause = format!(
        "http.post: {} is not among notifications.allowed_origins",
        other.url
    );

    for endpoint in [
        "http.endpoint(url: url)",
        "slack.endpoint(url: url)",
        "pagerduty.endpoint(url: url)",
        r#"telegram.endpoint(url: url, token: "hunter")"#,
    ] {
        for (inbox, error) in [(&allowed, Value::Null), (&other, json!(cause))] {
            let body = format!(
                "url = \"{}/hunter\"\n{NO_ROWS} |> {endpoint}(mapFn: (r) => r)()",
                inbox.url
            );
            let task = api.create(&script(RARELY, &body));
            api.run(&task, &json!({}));
            assert_eq!(api.get(&task)["lastRunError"], error, "{endpoint}");
        }
    }

    let body = format!(
        "{NO_ROWS} |> {}",
        post(&format!("{}/hunter", other.url), "r.n")
    );
    let task = api.create(&script("every: 1s", &body));
    let second_run = wait::until("two runs", || {
        let runs = api.get(&format!("{task}/runs"));
        runs["runs"].get(1).cloned()
    });
    assert_eq!(second_run["status"], "success");
    assert!(log(&second_run).contains(&format!("Warning: {cause}")));
    assert_eq!(api.get(&task)["lastRunWarning"], cause);
    assert_eq!(sandbox.log().matches("task has a warning").count(), 1);
    assert!(!sandbox.log().contains("hunter"));
}

#[test]
fn origin_is_hidden_from_a_token_that_cannot_send_and_masked_if_it_is_a_secret() {
    let allowed = Inbox::accepting();
    let other = Inbox::accepting();
    let sandbox = allowing(&allowed).with("auth", "enabled", "true");
    let node = sandbox.start();
    let setup = json!({"username": "root", "password": "long enough", "org": "o", "bucket": "d", "token": ADMIN});
    let created = Api(node.client(), "").expect(201, "POST", "/api/v2/setup", &setup);
    let (reader, _) = token(node.client(), &["read tasks"]);
    let (writer, _) = token(node.client(), &["write tasks"]);
    let origins = format!("{TASKS}/origins");
    Api(node.client(), &reader).expect(401, "GET", &origins, &Value::Null);
    assert_eq!(
        Api(node.client(), &writer).get(&origins),
        json!({"origins": [allowed.url]})
    );

    let admin = Api(node.client(), ADMIN);
    let secrets = format!("/api/v2/orgs/{}/secrets", text(&created["org"]["id"]));
    admin.expect(204, "PATCH", &secrets, &json!({"url": other.url}));
    let body =
        format!(r#"{NO_ROWS} |> slack.endpoint(url: secrets.get(key: "url"))(mapFn: (r) => r)()"#);
    let task = admin.create(&script("every: 1s", &body));
    let warning = wait::until("the warning", || {
        admin.get(&task)["lastRunWarning"]
            .as_str()
            .map(String::from)
    });
    assert!(warning.contains("[REDACTED] is not among"), "{warning}");
    assert!(
        admin
            .run(&task, &json!({}))
            .to_string()
            .contains("[REDACTED] is not among")
    );
    assert!(!sandbox.log().contains(&other.url));
}

#[test]
fn alert_for_a_forbidden_origin_is_retried_until_it_is_allowed_or_too_late() {
    let allowed = Inbox::accepting();
    let mended = Inbox::accepting();
    let never = Inbox::accepting();
    let mut sandbox = allowing(&allowed).with("notifications", "start_delay", "\"0s\"");
    let clock = FakeClock::install(&mut sandbox);
    // Both tasks are created before noon, and due at noon.
    let noon = process_tests::clock::second_ahead()
        .as_secs()
        .next_multiple_of(86_400)
        + 43_200;
    let set_clock = |seconds| clock.pass(std::time::Duration::from_secs(seconds));
    set_clock(noon - 3600);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let tasks = [&mended, &never].map(|inbox| {
        let body = format!("{} |> {}", rows(&["a"]), post(&inbox.url, "r.text"));
        api.create(&script("cron: \"0 12 * * *\"", &body))
    });
    set_clock(noon);
    for task in &tasks {
        assert!(api.wait_for_failure(task).contains("allowed_origins"));
    }
    node.stop();

    sandbox.set("notifications", "allowed_origins", &mended.origins());
    let node = sandbox.start();
    let api = Api(node.client(), "");
    assert_eq!(mended.wait_for(1), ["a"]);
    assert_eq!(api.get(&tasks[1])["undeliveredRequests"], Value::Null);

    set_clock(noon + 3700);
    wait::eventually(|| {
        retry_now(api, &tasks[1]);
        let task = api.get(&tasks[1]);
        assert!(
            text(&task["latestCompleted"]).ends_with("T12:00:00Z"),
            "{task}"
        );
        assert_eq!(task["undeliveredRequests"], 1);
    });
    assert_eq!(api.get(&tasks[0])["undeliveredRequests"], Value::Null);
    assert!(never.bodies().is_empty());
}
