//! Checks and senders wait for the points that they report on.

use std::time::Duration;

use process_tests::clock::{FakeClock, second_ahead};
use process_tests::wait;

use super::{Api, Inbox, allowing, cluster_allowing, post, script, text};

const LAST_VALUE: &str = r#"from(bucket: "d") |> range(start: -1d) |> filter(fn: (r) => r._measurement == "oven") |> last()
    |> schema.fieldsAsCols()"#;

fn check(schedule: &str, rows: &str, is_critical: &str) -> String {
    let data = r#"{_check_id: "c", _check_name: "c", _type: "custom", tags: {}}"#;
    let check = format!(
        "monitor.check(data: {data}, crit: (r) => {is_critical}, messageFn: (r) => r._level)"
    );
    script(schedule, &format!("{rows} |> {check}"))
}

/// A rule that posts each level to which a series has changed in the last interval.
fn rule(schedule: &str, inbox: &Inbox) -> String {
    let body = format!(
        r#"monitor.from(start: -1d) |> monitor.stateChanges()
            |> filter(fn: (r) => r._time >= date.sub(from: now(), d: task.every))
            |> monitor.notify(data: {{_notification_rule_id: "r"}}, endpoint: (tables=<-) => tables |> {})"#,
        post(&inbox.url, "r._level")
    );
    script(schedule, &body)
}

fn completed(api: Api<'_>, task: &str) -> String {
    text(&api.get(task)["latestCompleted"])
}

/// Waits until a task has stored a run for a later time.
fn wait_for_run_after(api: Api<'_>, task: &str, time: &str) -> String {
    wait::until("a later run", || {
        Some(completed(api, task)).filter(|completed| completed.as_str() > time)
    })
}

#[test]
fn rule_tells_a_change_that_only_the_repeat_of_its_check_has_found() {
    let inbox = Inbox::accepting();
    let mut cluster = cluster_allowing(&inbox).start_all();
    cluster.create_database("d");
    cluster.create_database("_monitoring");
    let leader = cluster.leader();
    let silent = (leader + 1) % 3;
    let client = cluster.client(leader).clone();
    let api = Api(&client, "");
    client.write("d", "oven v=10");
    let check = api.create(&check("every: 1s", LAST_VALUE, "r.v > 90.0"));
    let rule = api.create(&rule("every: 1s", &inbox));
    wait::until("the first status", || {
        client.rows("_monitoring", "SELECT v FROM statuses").pop()
    });

    cluster.nodes[silent].kill_replicator();
    cluster.client(silent).write("d", "oven v=95");
    // A task's creation tells the node's time. Unless it waits, the rule passes the change along with its check.
    let marker = api.create(&script(super::RARELY, LAST_VALUE));
    let mut passed = text(&api.get(&marker)["createdAt"]);
    for _ in 0..3 {
        passed = wait_for_run_after(api, &check, &passed);
    }
    assert!(inbox.bodies().is_empty());

    cluster.nodes[silent].start_replicator();
    wait_for_run_after(api, &rule, &passed);
    assert_eq!(inbox.bodies(), ["crit"]);
}

#[test]
fn missed_runs_of_checks_senders_and_alerts_wait_for_the_agents_after_a_start() {
    let inbox = Inbox::accepting();
    let mut sandbox = allowing(&inbox).with("notifications", "start_delay", "\"20m\"");
    let clock = FakeClock::install(&mut sandbox);
    let hour = second_ahead().as_secs().next_multiple_of(3600);
    let minute = |count: u64| Duration::from_secs(hour + count * 60);
    let point = |count| format!("oven v=10 {}\n", minute(count).as_nanos());
    clock.pass(minute(1));
    let node = sandbox.start();
    let api = Api(node.client(), "");
    node.client()
        .run("CREATE DATABASE d; CREATE DATABASE _monitoring; CREATE DATABASE alerts");
    node.client().write("d", &point(1));

    let silence = format!("{LAST_VALUE} |> monitor.deadman(t: date.sub(from: now(), d: 12m))");
    let alarm =
        format!("{LAST_VALUE} |> filter(fn: (r) => r._time < date.sub(from: now(), d: 12m))");
    let waiting = [
        check("every: 10m", &silence, "r.dead"),
        rule("every: 10m", &inbox),
        script(
            "every: 10m",
            &format!("{alarm} |> {}", post(&inbox.url, "\"silent\"")),
        ),
        script(
            "every: 10m",
            r#"alert.silent(bucket: "d", measurement: "oven", field: "v", atLeast: 12m)"#,
        ),
    ]
    .map(|script| api.create(&script));
    let plain = api.create(&script("every: 10m", LAST_VALUE));
    let created = completed(api, &plain);
    node.stop();

    clock.pass(minute(35));
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let caught_up = wait::until("a plain task catches up", || {
        Some(completed(api, &plain)).filter(|time| time.ends_with(":30:00Z"))
    });
    for task in &waiting {
        assert!(completed(api, task) <= created);
    }

    // A clock that is corrected does not end the wait.
    clock.pass(minute(57));
    wait_for_run_after(api, &plain, &caught_up);
    for task in &waiting {
        assert!(completed(api, task) <= created);
    }

    node.client()
        .write("d", &(2..60).map(point).collect::<String>());
    node.stop();
    sandbox.set("notifications", "start_delay", "\"1s\"");
    let node = sandbox.start();
    let api = Api(node.client(), "");
    for task in &waiting {
        wait_for_run_after(api, task, &caught_up);
    }
    assert_eq!(inbox.bodies(), [""; 0]);
    let statuses = node
        .client()
        .rows("_monitoring", "SELECT _message FROM statuses");
    assert!(
        statuses.len() >= 4 && statuses.iter().all(|row| row[1] == "ok"),
        "{statuses:?}"
    );
}
