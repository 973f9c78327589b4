//! The bodies that the receivers get. They follow their makers' documents; only the test's own server has seen them.

use serde_json::{Value, json};

use super::super::{Received, TASKS, store_secret};
use super::{HOT, Site, at_minute, call, point, script, sending, task_id, text};

const HEADING: &str = "Too hot: 1 began, 0 ended (r._value > 30.0)";
/// The line for [`ODD_SERIES`].
const LINE: &str = r#"FIRING m v a=<@all> & "_b_" \c ${d} ```: 35 (fired at 2026-01-01T00:00:00Z)"#;
const ODD_SERIES: &str = r#"m,a=<@all>\ &\ "_b_"\ \c\ ${d}\ ```"#;

/// The only request of a new task with this body.
fn request(site: &Site, body: &str) -> Received {
    let earlier = site.inbox.requests().len();
    let task = site.api().create(&script(body));
    let run = site.api().run(&task, &at_minute(0));
    assert_eq!(run["status"], "success", "{run}");

    let mut requests = site.inbox.requests().split_off(earlier);
    assert_eq!(requests.len(), 1, "{body}");
    requests.remove(0)
}

/// The request of a new alert. `receiver` is a call without its package.
fn alert_request(site: &Site, receiver: &str) -> Received {
    request(
        site,
        &call("when", &format!("{HOT}, send: alert.{receiver}")),
    )
}

fn json_body(request: &Received) -> Value {
    let head = &request.head;
    assert!(
        head.contains("content-type: application/json\r\n"),
        "{head}"
    );
    serde_json::from_str(&request.body).unwrap()
}

fn teams_body() -> Value {
    let blocks = [HEADING, LINE].map(
        |line| json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": line}]}),
    );
    let card = json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": blocks,
    });
    let attachment = json!({
        "contentType": "application/vnd.microsoft.card.adaptive",
        "contentUrl": null,
        "content": card,
    });
    json!({"type": "message", "attachments": [attachment]})
}

#[test]
fn each_receiver_gets_its_makers_format_in_which_names_stay_text() {
    let site = Site::start();
    site.write(ODD_SERIES, "35");
    let message = format!("{HEADING}\n{LINE}");
    let for_slack = message
        .replace("<@all> &", "&lt;@all&gt; &amp;")
        .replace(" > ", " &gt; ");
    let for_discord = format!("```\n{}\n```", message.replace("```", "'''"));

    for (receiver, expected) in [
        (
            r#"slack(secret: "webhook")"#,
            json!({"text": for_slack, "mrkdwn": false}),
        ),
        (
            r#"discord(secret: "webhook")"#,
            json!({"content": for_discord, "allowed_mentions": {"parse": []}}),
        ),
        (r#"teams(secret: "webhook")"#, teams_body()),
        (
            r#"telegram(secret: "webhook", chat: "-100")"#,
            json!({"chat_id": "-100", "text": message}),
        ),
    ] {
        assert_eq!(
            json_body(&alert_request(&site, receiver)),
            expected,
            "{receiver}"
        );
    }
    assert_eq!(
        alert_request(&site, r#"ntfy(secret: "webhook")"#).body,
        message
    );
}

#[test]
fn webhook_gets_the_id_of_the_task_and_the_number_of_all_series_that_fire() {
    let site = Site::start();
    site.write(ODD_SERIES, "35 35 20");
    site.write("m,room=cellar", "20 35 35");
    let task = site.when(&format!("{HOT}, calm: 0s"));
    site.run(&task, 0..3);

    let bodies: Vec<Value> = site.inbox.requests().iter().map(json_body).collect();
    let message = format!("{HEADING}\n{LINE}");
    assert_eq!(
        bodies[0],
        json!({"id": task_id(&task), "alert": "Too hot", "began": 1, "ended": 0, "firing": 1, "text": message})
    );
    let firing: Vec<&Value> = bodies.iter().map(|body| &body["firing"]).collect();
    assert_eq!(json!(firing), json!([1, 2, 1]));
}

#[test]
fn line_breaks_in_a_value_a_tag_or_the_name_add_no_line_to_a_message() {
    let site = Site::start();
    let line = point("m,a=1\u{2028}OK", "\"a\nOK b\rOK c\u{85}OK d\"", 0);
    site.node.client().write("d", &line);
    let script = sending("when", r#"fn: (r) => r._value != "fine""#);
    let task = site.api().create(&script.replace("Too hot", r"Log\nOK"));
    site.run(&task, [0]);

    let heading = r#"Log OK: 1 began, 0 ended (r._value != "fine")"#;
    let line = "FIRING m v a=1 OK: a OK b OK c OK d (fired at 2026-01-01T00:00:00Z)";
    assert_eq!(site.texts(), [format!("{heading}\n{line}")]);
}

#[test]
fn message_with_long_names_fits_the_limits_of_discord_and_ntfy() {
    let site = Site::start();
    let long = "温".repeat(200);
    let tags = format!("{long},b={long},c=123456");
    let lines: String = (0..11)
        .map(|number| point(&format!("m,a={number}{tags}"), &format!("\"{long}\""), 0))
        .collect();
    site.node.client().write("d", &lines);
    let send = |receiver: &str| {
        let arguments = format!(
            r#"fn: (r) => r._value != "{long}!", send: alert.{receiver}(secret: "webhook")"#
        );
        let script = script(&call("when", &arguments)).replace("hot", &format!("hot{long}"));
        site.api().run(&site.api().create(&script), &at_minute(0));
        site.inbox.requests().pop().unwrap()
    };

    let content = text(&json_body(&send("discord"))["content"]);
    assert!(content.chars().count() <= 2000, "{content}");
    assert_eq!(content.matches("FIRING").count(), 9, "{content}");
    assert!(content.contains("and 2 more"), "{content}");

    let body = send("ntfy").body;
    assert!(body.len() < 4096 && body.contains(": 11 began"), "{body}");
}

#[test]
fn test_of_a_receiver_sends_one_message_that_says_so() {
    let site = Site::start();

    let request = request(&site, r#"alert.test(send: alert.slack(secret: "webhook"))"#);
    assert_eq!(json_body(&request)["text"], "A test from HyperbyteDB");
}

/// An alert whose webhook has these further arguments, which may use `key`, the value of a secret.
fn webhook_script(site: &Site, key: &str, arguments: &str) -> String {
    store_secret(site.api(), "key", key);

    let send = format!(r#"{HOT}, send: alert.webhook(secret: "webhook", {arguments})"#);
    let body = format!("key = secrets.get(key: \"key\")\n{}", call("when", &send));
    format!("import \"influxdata/influxdb/secrets\"\n{}", script(&body))
}

#[test]
fn webhook_sends_its_headers_and_its_body_as_json_under_one_content_type() {
    let site = Site::start();
    site.write("m", "35");
    let body = "body: (message) => [{labels: {alertname: message.alert}, count: message.began}]";

    for (header, content_type) in [
        ("", "application/json"),
        (r#", "content-type": "text/json""#, "text/json"),
    ] {
        let arguments = format!(r#"headers: {{Authorization: "Bearer " + key{header}}}, {body}"#);
        let task = site
            .api()
            .create(&webhook_script(&site, "sesame", &arguments));
        site.api().run(&task, &at_minute(0));

        let Received { head, body, .. } = site.inbox.requests().pop().unwrap();
        assert_eq!(body, r#"[{"count":1,"labels":{"alertname":"Too hot"}}]"#);
        assert!(head.contains("authorization: Bearer sesame\r\n"), "{head}");
        assert!(
            head.contains(&format!("content-type: {content_type}\r\n")),
            "{head}"
        );
        assert_eq!(head.matches("content-type").count(), 1, "{head}");
    }
}

#[test]
fn webhook_with_a_wrong_header_or_body_fails_without_showing_the_secret() {
    let site = Site::start();
    site.write("m", "35");

    for (key, arguments, cause) in [
        ("sesame\n", "headers: {Token: key}", "control character"),
        (
            "sesame",
            "headers: {Token: key, Count: 1}",
            "must be a string",
        ),
        ("sesame", "body: (message) => int(v: key)", "[REDACTED]"),
    ] {
        let task = site.api().create(&webhook_script(&site, key, arguments));
        let log = site.fail(&task, &at_minute(0));
        assert!(log.contains(cause) && !log.contains("sesame"), "{log}");
    }
    assert!(site.inbox.requests().is_empty());
    assert!(!site.sandbox.log().contains("sesame"));

    let wrong = script(&call("when", &format!(r#"{HOT}, ignoreTags: "result""#)));
    let refusal = site
        .api()
        .expect(400, "POST", TASKS, &json!({"flux": wrong}));
    assert!(
        text(&refusal["message"]).contains("ignoreTags must be an array"),
        "{refusal}"
    );
}
