//! The manual's scripts for Gotify, PagerDuty and a watchdog. The test's own receiver stands in for these services.

use std::collections::BTreeSet;

use process_tests::manual::page_blocks;
use serde_json::{Value, json};

use super::super::store_secret;
use super::clocked::ClockedSite;
use super::{Site, task_id, text};

/// The script that a page of the manual writes to this file.
fn recipe(page: &str, file: &str) -> String {
    let start = format!("cat >{file} <<'END'\n");
    let blocks = page_blocks(page);
    let rest = blocks
        .iter()
        .find_map(|block| block.text.strip_prefix(&start));
    let (script, _) = rest.unwrap().split_once("\nEND\n").unwrap();
    script.to_string()
}

fn bodies(site: &Site) -> Vec<Value> {
    let parse = |body: &String| serde_json::from_str(body).unwrap();
    site.inbox.bodies().iter().map(parse).collect()
}

/// What PagerDuty does with these events, by the rules of its Events API v2: a trigger opens an incident unless one
/// with its `dedup_key` is open, and a resolve closes that one. Each step is a verb and the key.
fn incident_log(events: &[Value]) -> Vec<String> {
    let mut open = BTreeSet::new();
    let mut log = Vec::new();
    for event in events {
        let key = text(&event["dedup_key"]);
        let payload = &event["payload"];
        assert_eq!(event["routing_key"], "made-up");
        assert!((1..=255).contains(&key.len()), "{event}");
        assert!(
            (1..=1024).contains(&text(&payload["summary"]).len()),
            "{event}"
        );
        assert!(payload["source"].is_string() && payload["severity"] == "error");

        let verb = match text(&event["event_action"]).as_str() {
            "trigger" if open.insert(key.clone()) => "page",
            "trigger" => "append",
            "resolve" if open.remove(&key) => "close",
            _ => panic!("PagerDuty would ignore {event}"),
        };
        log.push(format!("{verb} {key}"));
    }
    log
}

/// A site with the secrets of the recipe for PagerDuty, and that recipe.
fn pagerduty_site() -> (ClockedSite, String) {
    let site = ClockedSite::start();
    store_secret(site.api(), "pagerduty-url", &site.inbox.url);
    store_secret(site.api(), "pagerduty", "made-up");
    (
        site,
        recipe("docs/reference/notifications.md", "pagerduty.flux"),
    )
}

#[test]
fn pagerduty_has_one_incident_for_overlapping_episodes_and_another_for_a_notice() {
    let (site, script) = pagerduty_site();
    // An hourly alert reports its trouble and its recovery at once.
    let script = script
        .replace("every: 1m, offset: 10s", "every: 1h")
        .replace(r#"bucket: "home""#, r#"bucket: "d""#)
        .replace("Freezer", &"Freezer ".repeat(30));
    let task = site.api().create(&script);

    let hours = [
        "",
        "room=cellar temperature=-3",
        "room=shed temperature=-3",
        "room=cellar temperature=-18",
        "room=shed temperature=-18",
        "room=cellar temperature=-3",
    ];
    for (hour, point) in (1..).zip(hours) {
        if !point.is_empty() {
            site.write_at(&format!("freezer,{point}"), hour * 60 - 30);
        }
        site.pass(hour * 60);
        site.wait_for_run(&task, &format!("0{hour}:00"));
    }

    let expected = [
        "page ID-notice",
        "page ID",
        "close ID-notice",
        "append ID",
        "append ID",
        "close ID",
        "page ID",
    ];
    assert_eq!(
        incident_log(&bodies(&site)),
        expected.map(|step| step.replace("ID", task_id(&task)))
    );
}

#[test]
fn test_message_to_pagerduty_opens_an_incident_that_no_alert_shares() {
    let (site, script) = pagerduty_site();
    let (definitions, _) = script.split_once("alert.when(").unwrap();
    let script =
        format!("{definitions}alert.test(send: pagerduty)").replace("every: 1m", "every: 1y");
    let task = site.api().create(&script);

    site.api().run(&task, &json!({}));
    assert_eq!(
        incident_log(&bodies(&site)),
        [format!("page {}-notice", task_id(&task))]
    );
}

#[test]
fn gotify_gets_its_key_and_a_priority_that_makes_a_sound() {
    let site = Site::start();
    site.node.client().run("CREATE DATABASE home");
    site.node.client().write("home", "freezer temperature=-3");
    store_secret(site.api(), "gotify", &site.inbox.url);
    store_secret(site.api(), "gotify-key", "made-up");
    let script = recipe("docs/reference/notifications.md", "gotify.flux");
    site.api()
        .create(&script.replace("every: 1m, offset: 10s", "every: 1s"));

    site.inbox.wait_for(1);
    let body = bodies(&site).remove(0);
    assert_eq!(
        (&body["title"], &body["priority"]),
        (&json!("Freezer"), &json!(8))
    );
    assert!(text(&body["message"]).contains("FIRING freezer"), "{body}");
    assert!(
        site.inbox.requests()[0]
            .head
            .contains("x-gotify-key: made-up\r\n")
    );
}

#[test]
fn heartbeat_reaches_its_watchdog_with_every_scheduled_run() {
    let site = ClockedSite::start();
    store_secret(site.api(), "watchdog", &site.inbox.url);
    let task = site
        .api()
        .create(&recipe("docs/reference/alerts.md", "heartbeat.flux"));

    site.pass(15);
    site.wait_for_run(&task, "00:15");
    let message = "A test from HyperbyteDB";
    let beat = json!({"id": task_id(&task), "alert": "Test", "began": 0, "ended": 0, "firing": 0, "text": message});
    assert_eq!(bodies(&site), vec![beat; 3]);
}
