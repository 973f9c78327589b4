//! What an alert remembers from one run to the next.

use process_tests::wait;
use serde_json::{Value, json};

use super::super::{TASKS, cluster_allowing, sandbox, wait_for_end};
use super::{
    Api, HOT, Inbox, NO_MESSAGES, START_S, Site, at_minute, call, counts, create_buckets, point,
    script, sending, store_webhook, text, words,
};

#[test]
fn rename_edit_restart_and_repeated_runs_send_nothing_again() {
    let site = Site::start();
    site.write("m", "20 35 35 35 35");
    let task = site.when(HOT);
    assert_eq!(site.run(&task, [0, 1]), ["1 FIRING"]);
    assert_eq!(site.run(&task, [1, 0]), NO_MESSAGES);

    let edit = json!({"flux": sending("when", "fn: (r) => r._value > 31.0")});
    for (minute, patch) in [(2, edit), (3, json!({"name": "Renamed"}))] {
        site.api().expect(200, "PATCH", &task, &patch);
        assert_eq!(site.run(&task, [minute]), NO_MESSAGES, "{patch}");
    }

    let site = site.restart();
    assert_eq!(site.run(&task, [4]), NO_MESSAGES);
    assert_eq!(counts(site.node.client(), &task), json!([1, 1, 0]));
}

#[test]
fn old_run_does_not_fire_a_series_that_has_ended_since() {
    let site = Site::start();
    site.write("m", "35 20");
    let task = site.when(HOT);

    assert_eq!(site.run(&task, [0, 10, 11, 0, 12]), ["0 FIRING", "10 OK"]);
}

/// A cluster may elect a leader at any time, which refuses the request or fails the run.
fn run_until_success(api: Api<'_>, task: &str, minute: i64) {
    wait::until("a successful run", || {
        let reply = api.send("POST", &format!("{task}/runs"), &at_minute(minute));
        let run = (reply.status == 201).then(|| text(&reply.json()["links"]["self"]))?;
        (wait_for_end(api, &run)["status"] == "success").then_some(())
    });
}

#[test]
fn new_leader_sends_nothing_again() {
    let inbox = Inbox::accepting();
    let mut cluster = cluster_allowing(&inbox).start_all();
    cluster.create_database("d");
    cluster.create_database("alerts");
    cluster.wait_for_voters();
    let api = Api(cluster.client(0), "");
    store_webhook(api, &inbox.url);
    cluster.client(0).write("d", &point("m", "35", 0));
    cluster.wait_for_count("SELECT count(v) FROM d..m", 1);
    let task = api.create(&sending("when", HOT));
    run_until_success(api, &task, 0);
    cluster.wait_for_count("SELECT sum(firing) FROM alerts..alert_run", 1);
    let sent = inbox.bodies();
    assert!(!sent.is_empty());

    let old_leader = cluster.leader();
    cluster.nodes[old_leader].kill();
    let leader = wait::until("another leader", || {
        Some(cluster.leader()).filter(|leader| *leader != old_leader)
    });
    run_until_success(Api(cluster.client(leader), ""), &task, 1);

    assert_eq!(inbox.bodies(), sent);
    wait::eventually(|| {
        assert_eq!(counts(cluster.client(leader), &task), json!([1, 1, 0]));
    });
}

#[test]
fn receiver_hears_a_series_fire_end_and_fire_again_from_three_leaders_in_turn() {
    let inbox = Inbox::accepting();
    let mut cluster = cluster_allowing(&inbox).with_elections().start_all();
    cluster.create_database("d");
    cluster.create_database("alerts");
    let api = Api(cluster.client(0), "");
    store_webhook(api, &inbox.url);
    let lines = [("35", 0), ("20", 10), ("35", 20)].map(|(value, at)| point("m", value, at));
    cluster.client(0).write("d", &lines.concat());
    cluster.wait_for_count("SELECT count(v) FROM d..m", 3);
    let task = api.create(&sending("when", HOT));

    for (minute, snapshots) in [(0, 1), (10, 2), (20, 3)] {
        run_until_success(Api(cluster.client(cluster.leader()), ""), &task, minute);
        cluster.wait_for_count("SELECT count(firing) FROM alerts..alert_run", snapshots);

        // Its database keeps running, so it must not trust its memory if it is elected again.
        let old_leader = cluster.leader();
        let old_id = cluster.nodes[old_leader].leader_id();
        cluster.nodes[old_leader].kill_replicator();
        wait::until("another leader", || {
            let id = cluster.nodes[(old_leader + 1) % 3].leader_id();
            (id.is_some() && id != old_id).then_some(())
        });
        cluster.nodes[old_leader].start_replicator();
    }

    // An election during a run may repeat its message.
    let mut heard = words(&inbox);
    heard.dedup();
    assert_eq!(heard, ["FIRING", "OK", "FIRING"]);
}

#[test]
fn restart_with_a_snapshot_that_is_out_of_date_reports_what_fires_even_after_many_failed_runs() {
    let site = Site::start();
    site.write("m", "35 20 35 35");
    let task = site.when(&format!("{HOT}, calm: 0s"));
    assert_eq!(site.run(&task, 0..2), ["0 FIRING", "1 OK"]);
    let delete = format!("DELETE FROM alert, alert_run WHERE time > {START_S}s");
    let deleted = site.node.client().query("alerts", &delete);
    assert_eq!(deleted["results"][0]["error"], Value::Null);

    // These fail before they load the state, and push out the records of the runs above.
    let site = site.restart();
    for _ in 0..20 {
        site.fail(&task, &json!({"scheduledFor": "2120-01-01T00:00:00Z"}));
    }

    let site = site.restart();
    assert_eq!(site.run(&task, 2..4), ["2 FIRING"]);
    let numbers = site
        .node
        .client()
        .rows("alerts", "SELECT sequence FROM alert_run");
    let numbers: Vec<_> = numbers.iter().map(|row| row[1].clone()).collect();
    assert_eq!(numbers, [1, 3, 4]);
}

#[test]
fn snapshot_of_the_previous_release_is_continued_also_after_a_rollback() {
    let site = Site::start();
    for (room, value) in [("told", "35"), ("untold", "35"), ("ended", "20")] {
        site.write(&format!("m,room={room}"), value);
    }
    let task = site.when(HOT);
    let id = text(&site.api().get(&task)["id"]);
    let store_snapshot = |site: &Site, minute: i64| {
        let lines = include_str!("snapshot-without-sequence.lp")
            .replace("TASK", &id)
            .replace("TIME", &format!("{}000000000", START_S + minute * 60));
        site.node.client().write("alerts", &lines);
    };

    store_snapshot(&site, 10);
    assert_eq!(site.run(&task, [9, 11, 12]), ["11 FIRING OK"]);
    assert!(site.texts()[0].contains("room=untold"));

    store_snapshot(&site, 20);
    let site = site.restart();
    assert_eq!(site.run(&task, [21, 22]), ["21 FIRING OK"]);
}

#[test]
fn alert_that_gets_another_bucket_for_its_state_tells_nothing_of_its_earlier_series() {
    let site = Site::start();
    site.node.client().run("CREATE DATABASE mine");
    site.write("m,room=attic", "35");
    let task = site.when(HOT);
    assert_eq!(site.run(&task, [0]), ["0 FIRING"]);

    let arguments = format!(r#"{HOT}, where: (r) => r.room == "hall", state: "mine""#);
    let edit = json!({"flux": sending("when", &arguments)});
    site.api().expect(200, "PATCH", &task, &edit);
    assert_eq!(site.run(&task, [1]), NO_MESSAGES);
    assert!(
        site.node
            .client()
            .rows("mine", "SELECT * FROM alert")
            .is_empty()
    );
}

#[test]
fn state_outlasts_a_pause_of_weeks() {
    const THREE_WEEKS: i64 = 21 * 24 * 60;
    let site = Site::start();
    site.write("m,room=attic", "35");
    site.write("m,room=cellar", "35");
    let task = site.when(HOT);
    assert_eq!(site.run(&task, [0]), ["0 FIRING FIRING"]);

    let lines =
        point("m,room=attic", "35", THREE_WEEKS) + &point("m,room=cellar", "20", THREE_WEEKS);
    site.node.client().write("d", &lines);
    assert_eq!(
        site.run(&task, [THREE_WEEKS]),
        [format!("{THREE_WEEKS} OK")]
    );
}

#[test]
fn firing_series_renews_its_state_and_an_ended_one_does_not() {
    let site = Site::start();
    site.write("m,room=attic", "35 36 37");
    site.write("m,room=cellar", "35 20 20");
    site.write("m,room=hall", "20 20 20");
    let task = site.when(&format!("{HOT}, calm: 1m"));
    site.run(&task, 0..3);

    let query = "SELECT subject, state, delivered, since, value FROM alert WHERE time > '2026-01-01T00:00:00Z'";
    let [since, first, second] = [0, 1, 2].map(|minute| (START_S + minute * 60) * 1_000_000_000);
    let expected = json!([
        [first, "m v room=attic", "firing", true, since, "36"],
        [first, "m v room=cellar", "ok", true, since, "20"],
        [second, "m v room=attic", "firing", true, since, "37"],
    ]);
    assert_eq!(json!(site.node.client().rows("alerts", query)), expected);
    assert_eq!(counts(site.node.client(), &task), json!([3, 1, 0]));
}

#[test]
fn receiver_that_is_added_later_hears_once_of_the_series_that_fire() {
    let site = Site::start();
    site.write("m,room=attic", "35 35 35 35");
    site.write("m,room=cellar", "35 20 20 20");
    let arguments = format!("{HOT}, calm: 1m");
    let task = site.api().create(&script(&call("when", &arguments)));
    assert_eq!(site.run(&task, 0..2), NO_MESSAGES);

    let edit = json!({"flux": sending("when", &arguments)});
    site.api().expect(200, "PATCH", &task, &edit);
    assert_eq!(site.run(&task, 2..4), ["2 FIRING"]);
}

#[test]
fn state_from_the_future_does_not_mute_the_alert() {
    let site = Site::start();
    site.write("m", "35");
    let task = site.when(HOT);
    let id = text(&site.api().get(&task)["id"]);
    let line = format!("alert_run,task={id} has_receiver=true 7000000000000000000");
    site.node.client().write("alerts", &line);

    assert_eq!(site.run(&task, 0..2), ["0 FIRING"]);
}

#[test]
fn alerts_without_a_receiver_need_no_allowed_origin_and_keep_their_own_state() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    create_buckets(node.client());
    node.client().write("d", &point("m", "35", 0));
    let tasks = [HOT, "fn: (r) => r._value > 40.0"]
        .map(|condition| api.create(&script(&call("when", condition))));

    for minute in 0..2 {
        for task in &tasks {
            let run = api.run(task, &at_minute(minute));
            assert_eq!(run["status"], "success", "{run}");
            assert_eq!(api.get(task)["lastRunWarning"], Value::Null);
        }
    }

    let counts = tasks.map(|task| counts(node.client(), &task));
    assert_eq!(counts, [json!([1, 1, 0]), json!([1, 0, 0])]);
    api.expect(400, "POST", TASKS, &json!({"flux": sending("when", HOT)}));
}

#[test]
fn alert_is_refused_in_a_query_and_as_the_second_of_a_task() {
    let site = Site::start();
    let alert = call("when", HOT);

    let query = json!({"query": script(&alert)}).to_string();
    let headers = [("Content-Type", "application/json")];
    let client = site.node.client();
    let reply = client
        .send("POST", "/api/v2/query", &headers, query)
        .unwrap();
    assert!(
        reply.text().contains("only the run of a task"),
        "{}",
        reply.text()
    );

    let twice = json!({"flux": format!("{}\n{alert}", sending("silent", "atLeast: 1m"))});
    let refusal = site.api().expect(400, "POST", TASKS, &twice);
    assert!(
        text(&refusal["message"]).contains("only one alert"),
        "{refusal}"
    );
}
