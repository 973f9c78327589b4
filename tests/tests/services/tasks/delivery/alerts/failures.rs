//! An alert whose message is not delivered, or whose run cannot do its work.

use process_tests::{tools, wait};
use serde_json::{Value, json};

use super::super::{TIMEOUT, sandbox};
use super::{
    Answer, Api, HOT, Inbox, NO_MESSAGES, RARELY, START_S, Site, at_minute, counts, create_buckets,
    sending, store_webhook, text,
};

#[test]
fn refused_message_is_repeated_by_each_run_until_it_is_accepted() {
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
        "Too hot: 0 began, 1 ended\nOK m v: 20 (fired at 2026-01-01T00:01:00Z)"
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
    wait::until("a later run", TIMEOUT, || {
        (api.get(&task)["latestCompleted"] != completed).then_some(())
    });
    assert_eq!(counts(node.client(), &task), json!([1, 1, 1]));

    let inbox = Inbox::start_at(&address, |_, _| Answer::Status(200));
    wait::until("the delivery", TIMEOUT, || {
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
fn state_that_cannot_be_written_fails_each_run_which_repeats_the_message() {
    let site = Site::start();
    site.write("m", "35 35");
    let client = site.node.client();
    client.write("alerts", &format!("alert state=1 {START_S}000000000"));
    let task = site.when(HOT);

    for minute in 0..2 {
        let log = site.fail(&task, &at_minute(minute));
        assert!(log.contains("conflict"), "{log}");
    }
    assert_eq!(site.texts().len(), 2);
    assert_eq!(counts(client, &task), Value::Null);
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
