//! An alert that cannot check says so through its own receiver.

use process_tests::clock::FakeClock;
use process_tests::wait;
use serde_json::{Value, json};

use super::super::super::ADMIN;
use super::super::{allowing, retry_now};
use super::clocked::{ClockedSite, scheduled};
use super::{
    Api, HOT, Inbox, NO_ANSWER, NO_MESSAGES, TO_WEBHOOK, call, script, sending, store_webhook,
    task_id,
};

const IN_TROUBLE: &str = "Too hot: the alert is in trouble";

/// Retries a failing task until a run has ended at a time such as `01:30`, or later.
fn wait_for_failure_at(api: Api<'_>, task: &str, time: &str) {
    wait::until(&format!("a failure at {time}"), || {
        retry_now(api, task);
        let runs = api.get(&format!("{task}/runs"));
        let run = &runs["runs"][0];
        (run["status"] == "failed" && &run["startedAt"].as_str()?[11..] >= time).then_some(())
    });
}

#[test]
fn alert_says_once_that_it_fails_even_across_a_restart_and_once_that_it_works_again() {
    let site = ClockedSite::start();
    site.write_at("m v=20", 0);
    let task = site.create("every: 2m", HOT);
    site.node.client().run("ALTER DATABASE d RENAME TO house");

    site.pass(2);
    wait_for_failure_at(site.api(), &task, "00:02");
    assert_eq!(site.texts(), NO_MESSAGES);

    site.pass(9);
    wait_for_failure_at(site.api(), &task, "00:09");
    let reason = "could not find bucket \"d\"; check its name, and that you may read it";
    let text = format!("{IN_TROUBLE}\n{reason}");
    assert_eq!(
        serde_json::from_str::<Value>(&site.inbox.bodies()[0]).unwrap(),
        json!({"id": task_id(&task), "alert": "Too hot", "began": 0, "ended": 0, "firing": 0, "text": text})
    );

    let site = site.restart_at(12);
    wait_for_failure_at(site.api(), &task, "00:12");
    site.pass(20);
    wait_for_failure_at(site.api(), &task, "00:20");

    site.node.client().run("ALTER DATABASE house RENAME TO d");
    retry_now(site.api(), &task);
    site.wait_for_run(&task, "00:20");
    site.pass(44);
    site.wait_for_run(&task, "00:44");
    assert_eq!(site.texts(), [text.as_str()]);

    site.pass(56);
    site.wait_for_run(&task, "00:56");
    assert_eq!(site.texts(), [&text, "Too hot: the alert works again"]);
}

#[test]
fn alerts_without_series_take_turns_at_five_notices_an_hour_unless_they_forget_within_a_day() {
    let site = ClockedSite::start();
    let mut tasks = vec![site.create("every: 1h", &format!("{HOT}, forget: 23h"))];
    tasks.extend((0..7).map(|_| site.create("every: 1h", HOT)));

    for (minute, time, count) in [(60, "01:00", 5), (125, "02:00", 7), (190, "03:00", 7)] {
        site.pass(minute);
        for task in &tasks {
            site.wait_for_run(task, time);
        }
        assert_eq!(site.texts().len(), count, "{time}");
    }
    let notice = &site.texts()[0];
    assert!(
        notice.starts_with(&format!("{IN_TROUBLE}\nno series matches")),
        "{notice}"
    );
}

#[test]
fn alert_on_a_sensor_that_writes_only_changes_works_again_with_the_forget_of_its_notice() {
    const DAY: u64 = 24 * 60;
    let site = ClockedSite::start();
    site.write_at("m v=20", 0);
    let site = site.restart_at(8 * DAY + 1);
    let task = site.create("every: 1h", HOT);

    site.pass(8 * DAY + 60);
    site.inbox.wait_for(1);
    let notice = site.texts().remove(0);
    assert!(notice.contains("a longer forget"), "{notice}");

    let forget = notice.rsplit(' ').next().unwrap();
    let script = sending("when", &format!("{HOT}, forget: {forget}"));
    let edit = json!({"flux": scheduled(&script, "every: 1h")});
    site.wait_for_run(&task, "01:00");
    site.api().expect(200, "PATCH", &task, &edit);
    site.pass(8 * DAY + 120);
    site.wait_for_run(&task, "02:00");
    assert_eq!(site.texts(), [&notice, "Too hot: the alert works again"]);
}

#[test]
fn line_breaks_in_the_cause_of_a_failure_add_no_line_to_the_notice() {
    let site = ClockedSite::start();
    site.write_at("m v=\"disk failed\nOK fans\"", 0);
    let task = site.create("every: 1h", "fn: (r) => die(msg: r._value)");

    site.pass(60);
    site.wait_for_run(&task, "01:00");
    let notice = site.texts().remove(0);
    assert!(notice.ends_with("disk failed OK fans"), "{notice}");
    assert_eq!(notice.lines().count(), 2, "{notice}");
}

#[test]
fn notice_masks_secrets_and_repeats_no_other_request_or_write_of_the_script() {
    let site = ClockedSite::start();
    site.write_at("m v=20", 0);
    let arguments = format!("fn: (r) => die(msg: \"no ${{url}}\"), {TO_WEBHOOK}");
    let body = format!(
        r#"url = secrets.get(key: "webhook")
        http.post(url: url, data: bytes(v: "{{\"text\": \"ping\"}}"))
        array.from(rows: [{{_time: system.time(), _measurement: "log", _field: "v", _value: 1}}])
            |> to(bucket: "d") |> findRecord(fn: (key) => true, idx: 0)
        {}
        http.post(url: url, data: bytes(v: "{{\"text\": \"pong\"}}"))"#,
        call("when", &arguments)
    );
    let imports = ["array", "http", "system", "influxdata/influxdb/secrets"]
        .map(|package| format!("import {package:?}\n"));
    let script = imports.concat() + &scheduled(&script(&body), "every: 1h");
    let task = site.api().create(&script);

    site.pass(60);
    site.wait_for_run(&task, "01:00");
    let texts = site.texts();
    assert_eq!(texts.len(), 3, "{texts:?}");
    assert_eq!(texts[..2], ["ping", "pong"]);
    assert!(
        texts[2].starts_with(IN_TROUBLE) && texts[2].ends_with("no [REDACTED]"),
        "{texts:?}"
    );
    assert_eq!(site.node.client().rows("d", "SELECT v FROM log").len(), 1);
}

#[test]
fn unanswered_request_fails_the_run_but_gives_no_notice() {
    let site = ClockedSite::start();
    site.write_at("m v=40", 0);
    site.answer_with(NO_ANSWER);
    let task = site.create("every: 1h", HOT);

    site.pass(60);
    site.wait_for_run(&task, "01:00");
    assert_eq!(site.api().get(&task)["lastRunStatus"], "failed");
    assert_eq!(site.words(), ["FIRING"]);
}

#[test]
fn alert_sends_no_notice_once_its_owner_may_not_read_the_secret() {
    let inbox = Inbox::accepting();
    let mut sandbox = allowing(&inbox).with("auth", "enabled", "true");
    let clock = FakeClock::install(&mut sandbox);
    let node = sandbox.start();
    let setup = json!({"username": "root", "password": "long enough", "org": "o", "bucket": "alerts", "token": ADMIN});
    Api(node.client(), "").expect(201, "POST", "/api/v2/setup", &setup);
    let admin = Api(node.client(), ADMIN);
    store_webhook(admin, &inbox.url);
    admin.query("CREATE USER mira WITH PASSWORD 'made-up' WITH ALL PRIVILEGES");

    // It fails for want of the bucket `d`.
    let script = scheduled(&sending("when", HOT), "every: 1s");
    let task = Api(node.client(), "mira:made-up").create(&script);
    admin.wait_for_failure(&task);
    admin.query("REVOKE ALL PRIVILEGES FROM mira");

    clock.set(600);
    wait::until("the attempt at a notice", || {
        retry_now(admin, &task);
        sandbox.log().contains("alert cannot tell").then_some(())
    });
    assert!(sandbox.log().contains("lacks the right read:secrets"));
    assert_eq!(inbox.bodies(), NO_MESSAGES);
}
