//! When the runs of alerts are made, and what a wrong clock does to tasks.

use process_tests::wait;
use serde_json::json;

use super::super::cluster_allowing;
use super::clocked::{ClockedSite, completed, scheduled};
use super::{Api, HOT, Inbox, RARELY, call, script, sending, store_webhook, text, words};

/// A task that is no alert.
fn plain(schedule: &str) -> String {
    script("buckets()").replace(RARELY, schedule)
}

/// Waits until the task has gone back to a time that begins with this text.
fn wait_for_earlier_run(site: &ClockedSite, task: &str, time: &str) {
    wait::until("a run for an earlier time", || {
        completed(site.api(), task).starts_with(time).then_some(())
    });
}

#[test]
fn alert_with_an_offset_continues_from_the_present_when_the_clock_is_set_back() {
    let site = ClockedSite::start_with(&[("notifications", "max_delay", "\"5s\"")]);
    site.write_at("m v=20", 0);
    let task = site.create("every: 1s, offset: 1h", HOT);
    site.pass(200);
    site.wait_for_run(&task, "02:20");

    // The last run is not in the future now, but its due time is.
    site.pass(170);
    wait_for_earlier_run(&site, &task, "01:5");
    site.write_at("m v=40", 100);
    site.inbox.wait_for(1);
    site.wait_for_more_runs(&task);
    assert_eq!(site.words(), ["FIRING"]);
}

#[test]
fn alert_replays_nothing_after_a_start_with_a_clock_that_is_briefly_behind() {
    let site =
        ClockedSite::start_with(&[("notifications", "start_delay", "\"5s\"")]).restart_at(58);
    for (minute, value) in [(0, 20), (25, 40), (30, 20), (50, 40)] {
        site.write_at(&format!("m v={value}"), minute);
    }
    let task = site.create("every: 5m", HOT);
    site.pass(60);
    site.wait_for_run(&task, "01:00");

    // Other tasks go back at once, so this one shows that the node has seen the wrong time.
    let witness = site.api().create(&plain("every: 1s"));
    let site = site.restart_at(20);
    wait_for_earlier_run(&site, &witness, "00:2");

    site.pass(65);
    site.wait_for_run(&task, "01:05");
    assert_eq!(site.words(), ["FIRING"]);
}

#[test]
fn alert_continues_from_the_present_if_the_clock_stays_behind_after_a_start() {
    let site =
        ClockedSite::start_with(&[("notifications", "start_delay", "\"200ms\"")]).restart_at(60);
    site.write_at("m v=20", 0);
    let task = site.create("every: 1s, offset: 10m", HOT);
    site.pass(70);
    site.wait_for_more_runs(&task);

    // The state of the alert is not in the future now, so only the remembered step back lets the runs replace it.
    let site = site.restart_at(65);
    site.write_at("m v=40", 54);
    wait_for_earlier_run(&site, &task, "00:5");
    site.inbox.wait_for(1);
    assert_eq!(site.words(), ["FIRING"]);
}

#[test]
fn task_that_repeats_its_last_run_after_the_clock_is_set_back_goes_on_to_the_next() {
    let site = ClockedSite::start();
    let task = site.api().create(&plain("every: 1h"));
    site.pass(60);
    site.wait_for_run(&task, "01:00");

    let site = site.restart_at(50);
    site.api().run(&task, &json!({}));
    site.pass(120);
    site.wait_for_run(&task, "02:00");

    let runs = site.api().get(&format!("{task}/runs"));
    let times: Vec<_> = runs["runs"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|run| run["requestedAt"].is_null())
        .map(|run| text(&run["scheduledFor"])[11..16].to_string())
        .collect();
    assert_eq!(times, ["02:00", "01:00", "01:00"]);
}

#[test]
fn snapshots_of_a_fast_clock_neither_mute_nor_repeat_a_message_when_their_time_comes() {
    let site = ClockedSite::start();
    site.write_at("m v=40", 0);
    let task = site.create("every: 10m", &format!("{HOT}, calm: 0s"));
    site.pass(40);
    site.wait_for_run(&task, "00:40");

    site.write_at("m v=20", 15);
    let site = site.restart_at(15);
    site.api().run(&task, &json!({}));
    site.pass(20);
    wait_for_earlier_run(&site, &task, "00:20");
    assert_eq!(site.words(), ["FIRING", "OK"]);

    // The fast clock has left a firing series at the time of the latest snapshot, and at later ones.
    site.write_at("m v=40", 25);
    let site = site.restart_at(41);
    site.wait_for_run(&task, "00:40");
    assert_eq!(site.words(), ["FIRING", "OK", "FIRING"]);
}

#[test]
fn alert_catches_up_only_the_maximum_delay_and_counts_the_other_runs_as_skipped() {
    let site = ClockedSite::start_with(&[("notifications", "max_delay", "\"10m\"")]);
    for (minute, line) in [
        (5, "m,episode=old v=40"),
        (15, "m,episode=old v=20"),
        (52, "m,episode=recent v=40"),
        (54, "m,episode=recent v=20"),
    ] {
        site.write_at(line, minute);
    }
    let task = site.create("every: 1m", HOT);

    let site = site.restart_at(60);
    site.wait_for_run(&task, "01:00");
    assert_eq!(site.words(), ["FIRING", "OK"]);
    assert!(site.texts()[0].contains("episode=recent"));

    let logs = site.api().get(&format!("{task}/logs")).to_string();
    assert!(
        logs.contains("earlier runs that were older than notifications.max_delay"),
        "{logs}"
    );
}

#[test]
fn task_still_tells_of_skipped_runs_after_more_runs_than_it_keeps() {
    let site = ClockedSite::start_with(&[("continuous_queries", "catch_up_max", "\"5h\"")]);
    let task = site.api().create(&plain("every: 10m"));

    let site = site.restart_at(601);
    site.wait_for_run(&task, "10:00");
    let logs = site.api().get(&format!("{task}/logs")).to_string();
    assert!(logs.contains("Skipped 30 earlier runs"), "{logs}");
}

#[test]
fn alert_catches_up_while_the_receiver_of_another_one_hangs() {
    let site = ClockedSite::start();
    site.write_at("m v=40", 0);
    let stuck = scheduled(&sending("when", HOT), "every: 1m").replace("Too hot", "Hang");
    let stuck = site.api().create(&stuck);
    let task = site.create("every: 1m", HOT);

    let site = site.restart_at(30);
    site.wait_for_run(&task, "00:30");
    assert!(completed(site.api(), &stuck).as_str() < "00:20");
}

#[test]
fn run_that_is_requested_without_a_time_is_for_the_present_minus_the_offset_only_in_an_alert() {
    let site = ClockedSite::start().restart_at(130);
    let schedule = format!("{RARELY}, offset: 1h");
    let alert = site.create(&schedule, HOT);
    let other = site.api().create(&plain(&schedule));

    let times = [alert, other].map(|task| {
        let run = site.api().run(&task, &json!({}));
        text(&run["scheduledFor"])[11..15].to_string()
    });
    assert_eq!(times, ["01:1", "02:1"]);
}

#[test]
fn alert_waits_longer_than_other_tasks_for_the_points_of_a_silent_member() {
    let inbox = Inbox::accepting();
    let mut cluster = cluster_allowing(&inbox).start_all();
    cluster.create_database("d");
    cluster.create_database("alerts");
    let leader = cluster.leader();
    let silent = (leader + 1) % 3;
    let client = cluster.client(leader).clone();
    let api = Api(&client, "");
    store_webhook(api, &inbox.url);

    cluster.nodes[silent].kill_replicator();
    cluster.client(silent).write("d", "m v=40");
    let alert = api.create(&scheduled(&sending("when", HOT), "every: 2s"));
    let quiet = api.create(&scheduled(&script(&call("when", HOT)), "every: 2s"));
    let other = api.create(&plain("every: 2s"));
    wait::until("two runs of another task", || {
        api.get(&format!("{other}/runs"))["runs"].get(1).cloned()
    });
    for task in [&alert, &quiet] {
        assert_eq!(api.get(&format!("{task}/runs"))["runs"], json!([]));
    }

    cluster.nodes[silent].start_replicator();
    inbox.wait_for(1);
    assert_eq!(words(&inbox), ["FIRING"]);
}
