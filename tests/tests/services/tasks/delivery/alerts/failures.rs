//! An alert whose message is not delivered, or whose run cannot do its work.

use process_tests::disk::SmallDisk;
use process_tests::node::quote_path;
use process_tests::{tools, wait};
use serde_json::{Value, json};

use super::super::sandbox;
use super::clocked::scheduled;
use super::{
    Answer, Api, HOT, Inbox, NO_ANSWER, NO_MESSAGES, RARELY, START_S, Site, at_minute, counts,
    create_buckets, point, script, sending, store_webhook, text,
};

#[test]
fn refused_message_is_repeated_until_it_is_accepted() {
    let site = Site::start();
    site.write("m", "35 35 35 35");
    let task = site.when(HOT);

    site.answer_with(404);
    assert_eq!(site.run(&task, 0..2), ["0 FIRING", "1 FIRING"]);
    assert_eq!(counts(site.node.client(), &task), json!([1, 1, 1]));

    site.answer_with(202);
    assert_eq!(site.run(&task, 2..4), ["2 FIRING"]);
    assert_eq!(counts(site.node.client(), &task), json!([1, 1, 0]));
}

#[test]
fn refused_message_pauses_ever_longer_until_a_change_an_edit_or_a_restart() {
    let site = Site::start();
    site.write("m,room=attic", "35");
    let task = site.when(HOT);
    site.answer_with(404);
    assert_eq!(
        site.run(&task, [0, 4, 7, 8, 15]),
        ["0 FIRING", "4 FIRING", "8 FIRING"]
    );
    assert_eq!(counts(site.node.client(), &task), json!([1, 1, 1]));

    let edit = json!({"description": "mended"});
    site.api().expect(200, "PATCH", &task, &edit);
    assert_eq!(site.run(&task, [15, 25, 26]), ["15 FIRING", "25 FIRING"]);

    let site = site.restart();
    assert_eq!(site.run(&task, [27, 37, 38]), ["27 FIRING", "37 FIRING"]);

    let line = point("m,room=cellar", "35", 39);
    site.node.client().write("d", &line);
    assert_eq!(site.run(&task, [39]), ["39 FIRING FIRING"]);
}

#[test]
fn unanswered_message_pauses_for_thirty_minutes_at_most() {
    let site = Site::start();
    site.write("m", "35");
    let task = site.when(HOT);
    site.answer_with(NO_ANSWER);

    for minute in [0, 600] {
        site.fail(&task, &at_minute(minute));
    }
    site.answer_with(204);
    assert_eq!(site.run(&task, [629, 630]), ["630 FIRING"]);
}

#[test]
fn series_that_ends_before_delivery_is_reported_as_ok_with_the_time_it_fired() {
    let site = Site::start();
    site.write("m", "20 35 20 20 20");
    let task = site.when(&format!("{HOT}, calm: 1m"));

    site.answer_with(404);
    assert_eq!(site.run(&task, 1..3), ["1 FIRING", "2 OK"]);

    site.answer_with(200);
    assert_eq!(site.run(&task, 3..5), ["3 OK"]);
    assert_eq!(
        site.texts()[2],
        "Too hot: 0 began, 1 ended (r._value > 30.0)\nOK m v: 20 (fired at 2026-01-01T00:01:00Z)"
    );
}

#[test]
fn unreachable_receiver_holds_up_no_later_run_and_gets_the_message_when_it_is_back() {
    let address = tools::free_address();
    let url = format!("http://{address}");
    let sandbox = sandbox().with(
        "notifications",
        "allowed_origins",
        &json!([url]).to_string(),
    );
    let node = sandbox.start();
    let api = Api(node.client(), "");
    create_buckets(node.client());
    store_webhook(api, &url);
    node.client().write("d", "m v=35");
    let task = api.create(&sending("when", HOT).replace(RARELY, "every: 1s"));

    let error = api.wait_for_failure(&task);
    assert!(error.contains("cannot reach"), "{error}");
    let completed = api.get(&task)["latestCompleted"].clone();
    wait::until("a later run", || {
        (api.get(&task)["latestCompleted"] != completed).then_some(())
    });
    assert_eq!(counts(node.client(), &task), json!([1, 1, 1]));

    let inbox = Inbox::start_at(&address, |_, _| Answer::Status(200));
    wait::until("the delivery", || {
        (counts(node.client(), &task) == json!([1, 1, 0])).then_some(())
    });
    assert_eq!(inbox.bodies().len(), 1);
}

#[test]
fn requested_run_fails_for_an_origin_that_is_not_allowed_even_if_nothing_fires() {
    let site = Site::start();
    let other = Inbox::accepting();
    store_webhook(site.api(), &other.url);
    site.write("m", "20");

    let log = site.fail(&site.when(HOT), &at_minute(0));
    assert!(log.contains("allowed_origins"), "{log}");
}

#[test]
fn run_for_the_future_fails_and_neither_sends_nor_stores() {
    let site = Site::start();
    site.write("m", "35");
    let task = site.when(&format!("{HOT}, forget: 100y"));

    let log = site.fail(&task, &json!({"scheduledFor": "2120-01-01T00:00:00Z"}));
    assert!(log.contains("a time in the future"), "{log}");
    assert_eq!(site.texts(), NO_MESSAGES);
    assert_eq!(counts(site.node.client(), &task), Value::Null);
}

#[test]
fn state_that_cannot_be_written_fails_each_run_but_repeats_no_message() {
    let site = Site::start();
    site.write("m", "35 35");
    let client = site.node.client();
    client.write("alerts", &format!("alert state=1 {START_S}000000000"));
    let task = site.when(HOT);

    for minute in 0..2 {
        let log = site.fail(&task, &at_minute(minute));
        assert!(log.contains("conflict"), "{log}");
    }
    assert_eq!(site.texts().len(), 1);
    assert_eq!(counts(client, &task), Value::Null);
}

#[test]
fn silent_sensor_is_reported_once_while_the_disk_is_too_full_to_store_the_state() {
    let site = Site::start();
    site.node.client().write("d", "m v=20");
    let mut sandbox = site.sandbox;
    site.node.stop();
    sandbox.set("storage", "disk_min_free_mb", "1000000000");
    let site = Site {
        node: sandbox.start_unready(),
        sandbox,
        ..site
    };
    wait::until("writes are refused", || {
        let reply = site
            .node
            .client()
            .send("POST", "/write?db=d", &[], "other v=1");
        (reply.unwrap().status == 503).then_some(())
    });
    let script = scheduled(&sending("silent", "atLeast: 5s"), "every: 1s");
    let task = site.api().create(&script);

    site.inbox.wait_for(1);
    site.wait_for_more_runs(&task);
    assert_eq!(site.words(), ["FIRING"]);
    let error = site.api().wait_for_failure(&task);
    assert!(
        error.starts_with("cannot store the state of the alert: "),
        "{error}"
    );
}

#[test]
fn alert_goes_on_checking_while_its_runs_cannot_be_recorded_as_root() {
    let (site, disk) = Site::start_after(|sandbox| {
        // It has no room for a ballast, with which the node would recover.
        let disk = SmallDisk::mount(&sandbox.path().join("small"), 40);
        let catalog = quote_path(&sandbox.path().join("small/meta"));
        sandbox.set("storage", "meta_dir", &catalog);
        sandbox.set("storage", "disk_min_free_mb", "0");
        disk
    });
    let api = site.api();
    let large = api.create(&script(&format!("buckets() // {}", "x".repeat(60_000))));
    disk.fill();
    site.node.client().write("d", "m v=20");
    api.create(&scheduled(&sending("silent", "atLeast: 10s"), "every: 1s"));

    // The catalog has allocated some space in advance.
    let edit = json!({"description": "again"});
    let is_full = (0..1000).any(|_| api.send("PATCH", &large, &edit).status == 503);
    assert!(is_full);

    site.inbox.wait_for(1);
    assert_eq!(site.words(), ["FIRING"]);
    assert!(site.sandbox.log().contains("cannot save the run"));
}

#[test]
fn alert_without_the_bucket_for_its_state_fails_before_it_sends() {
    let site = Site::start();
    site.node.client().run("DROP DATABASE alerts");
    site.node.client().write("d", "m v=35");

    // A request for a run would be refused, so only the schedule can start one.
    let script = sending("when", HOT).replace(RARELY, "every: 1s");
    let task = site.api().create(&script);
    let error = site.api().wait_for_failure(&task);
    assert!(error.contains("bucket \"alerts\""), "{error}");
    assert_eq!(site.texts(), NO_MESSAGES);

    let refusal = site
        .api()
        .expect(404, "POST", &format!("{task}/runs"), &json!({}));
    assert!(text(&refusal["message"]).contains("alerts"), "{refusal}");
}
