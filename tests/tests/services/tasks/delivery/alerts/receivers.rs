//! The bodies that the receivers get. They follow their makers' documents; only the test's own server has seen them.

use serde_json::{Value, json};

use super::super::Received;
use super::{HOT, Site, at_minute, call, point, script, text};

const HEADING: &str = "Too hot: 1 began, 0 ended";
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
    let for_slack = message.replace("<@all> &", "&lt;@all&gt; &amp;");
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
        (
            r#"webhook(secret: "webhook")"#,
            json!({"alert": "Too hot", "began": 1, "ended": 0, "text": message}),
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
fn message_with_long_names_fits_the_limits_of_discord_and_ntfy() {
    let site = Site::start();
    let long = "温".repeat(200);
    let lines: String = (0..11)
        .map(|number| point(&format!("m,a={number}{long}"), &format!("\"{long}\""), 0))
        .collect();
    site.node.client().write("d", &lines);
    let send = |receiver: &str| {
        let arguments = format!(r#"fn: (r) => true, send: alert.{receiver}(secret: "webhook")"#);
        request(&site, &call("when", &arguments))
    };

    let content = text(&json_body(&send("discord"))["content"]);
    let longest_name = 81 - "Too hot".len();
    assert!(content.chars().count() + longest_name <= 2000, "{content}");
    assert!(content.contains("and 1 more"), "{content}");

    let body = send("ntfy").body;
    assert!(
        body.len() < 4096 && body.starts_with("Too hot: 11 began"),
        "{body}"
    );
}

#[test]
fn test_of_a_receiver_sends_one_message_that_says_so() {
    let site = Site::start();

    let request = request(&site, r#"alert.test(send: alert.slack(secret: "webhook"))"#);
    assert_eq!(json_body(&request)["text"], "A test from HyperbyteDB");
}
