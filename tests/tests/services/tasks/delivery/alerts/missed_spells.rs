//! Spells whose points arrive only after the runs that needed them.

use process_tests::wait;

use super::super::cluster_allowing;
use super::clocked::{ClockedSite, scheduled};
use super::{Api, HOT, Inbox, sending, store_webhook, text, texts};

/// The lines of all messages about a room, each without the name of its series.
fn lines_about(inbox: &Inbox, room: &str) -> Vec<String> {
    let name = format!(" m v room={room}:");
    texts(inbox)
        .iter()
        .flat_map(|message| message.lines())
        .filter(|line| line.contains(&name))
        .map(|line| line.replace(&name, ""))
        .collect()
}

fn format_time(seconds: u64) -> String {
    let time = jiff::Timestamp::from_second(seconds.cast_signed());
    time.unwrap().to_string()
}

#[test]
fn spell_that_only_a_silent_member_had_is_reported_once_with_its_times_and_no_other_is_repeated() {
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
    let arguments = format!("{HOT}, atLeast: 2s, calm: 2s");
    let task = api.create(&scheduled(&sending("when", &arguments), "every: 2s"));
    let start_s = process_tests::clock::second_ahead().as_secs();
    let point = |room: &str, value: u32, second: u64| {
        format!("m,room={room} v={value} {}000000000\n", start_s + second)
    };
    client.write(
        "d",
        &[
            point("seen", 35, 0),
            point("seen", 20, 5),
            point("lasting", 35, 0),
        ]
        .concat(),
    );
    let late = [
        point("missed", 40, 0),
        point("missed", 20, 5),
        point("brief", 40, 1),
        point("brief", 20, 2),
        point("seen", 36, 1),
    ];
    cluster.client(silent).write("d", &late.concat());

    let completed = || text(&api.get(&task)["latestCompleted"]);
    wait::until("the runs pass the spells", || {
        (completed() >= format_time(start_s + 8)).then_some(())
    });
    assert_eq!(lines_about(&inbox, "missed"), [""; 0]);
    cluster.nodes[silent].start_replicator();

    let missed = wait::until("the missed spell is reported", || {
        Some(lines_about(&inbox, "missed")).filter(|lines| lines.len() >= 2)
    });
    let [fired, ended] = [2, 5].map(|second| format_time(start_s + second));
    assert_eq!(
        missed,
        [
            format!("FIRING 40 until {ended} (fired at {fired})"),
            format!("OK 20 (fired at {fired})")
        ]
    );

    let reported = completed();
    wait::until("a later run", || (completed() > reported).then_some(()));
    let counts = ["missed", "seen", "lasting", "brief"].map(|room| lines_about(&inbox, room).len());
    assert_eq!(counts, [2, 2, 1, 0], "{:?}", texts(&inbox));
}

#[test]
fn spell_in_a_late_batch_is_reported_once_despite_a_restart_and_although_it_is_written_again() {
    let site = ClockedSite::start();
    let task = site.create("every: 10m", HOT);
    site.write_at("m,room=a v=20", 2);
    site.pass(30);
    site.wait_for_run(&task, "00:30");
    let write_batch = |site: &ClockedSite| {
        site.write_at("m,room=a v=35", 18);
        site.write_at("m,room=a v=20", 19);
    };

    write_batch(&site);
    let site = site.restart_at(50);
    site.wait_for_run(&task, "00:50");
    assert_eq!(site.words(), ["FIRING", "OK"]);

    write_batch(&site);
    site.pass(70);
    site.wait_for_run(&task, "01:10");
    assert_eq!(site.words(), ["FIRING", "OK"]);
}

#[test]
fn spell_of_a_sensor_that_always_lags_is_reported_once() {
    let site = ClockedSite::start();
    let task = site.create("every: 10m", HOT);
    site.write_at("m,room=a v=20", 2);
    site.pass(30);
    site.wait_for_run(&task, "00:30");

    for (value, minute, run, time) in [
        (35, 17, 40, "00:40"),
        (20, 21, 50, "00:50"),
        (20, 15, 60, "01:00"),
    ] {
        site.write_at(&format!("m,room=a v={value}"), minute);
        site.pass(run);
        site.wait_for_run(&task, time);
    }

    assert_eq!(site.words(), ["FIRING", "OK"]);
}
