//! Flux tasks: their routes, their schedule, their failures and their rights.

mod delivery;
mod notifications;
mod requests;
mod rights;

use process_tests::client::url_encode;
use process_tests::clock::FakeClock;
use process_tests::{Client, Cluster, Reply, Sandbox, wait};
use serde_json::{Value, json};

const TASKS: &str = "/api/v2/tasks";
const ADMIN: &str = "operator-token";
/// A schedule that is not due during a test.
const RARELY: &str = "every: 100y";

/// A client of the 2.x routes. An empty token is not sent.
#[derive(Clone, Copy)]
struct Api<'a>(&'a Client, &'a str);

impl Api<'_> {
    fn send(self, method: &str, target: &str, body: &Value) -> Reply {
        let authorization = format!("Token {}", self.1);
        let headers = [("Authorization", authorization.as_str())];
        let headers = &headers[..usize::from(!self.1.is_empty())];
        let reply = match body {
            Value::Null => self.0.send(method, target, headers, ()),
            body => self.0.send(method, target, headers, body.to_string()),
        };
        reply.unwrap()
    }

    #[track_caller]
    fn expect(self, status: u16, method: &str, target: &str, body: &Value) -> Value {
        let reply = self.send(method, target, body);
        assert_eq!(reply.status, status, "{method} {target}: {}", reply.text());
        serde_json::from_slice(&reply.body).unwrap_or_default()
    }

    #[track_caller]
    fn get(self, target: &str) -> Value {
        self.expect(200, "GET", target, &Value::Null)
    }

    /// Creates a task, and returns its path.
    #[track_caller]
    fn create(self, script: &str) -> String {
        let task = self.expect(201, "POST", TASKS, &json!({"flux": script}));
        text(&task["links"]["self"])
    }

    /// Requests a run, and returns it when it has ended.
    #[track_caller]
    fn run(self, task: &str, body: &Value) -> Value {
        let run = self.expect(201, "POST", &format!("{task}/runs"), body);
        wait::until("the run ends", || {
            Some(self.get(&text(&run["links"]["self"]))).filter(|run| run["finishedAt"].is_string())
        })
    }

    /// Runs a statement of InfluxQL, and returns its result.
    #[track_caller]
    fn query(self, statement: &str) -> Value {
        let target = format!("/query?q={}", url_encode(statement));
        let result = self.expect(200, "POST", &target, &Value::Null)["results"][0].take();
        assert!(result["error"].is_null(), "{result}");
        result
    }

    fn wait_for_failure(self, task: &str) -> String {
        wait::until("the task fails", || {
            self.get(task)["lastRunError"].as_str().map(String::from)
        })
    }
}

fn text(value: &Value) -> String {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value}"))
        .to_string()
}

/// A task that writes one point with its `now()` to the bucket `d`.
fn script(schedule: &str) -> String {
    format!(
        "import \"array\"\n\narray.from(rows: [{{_time: now(), _measurement: task.name, _field: \"v\", _value: 1.0}}])\n  \
         |> to(bucket: \"d\")\noption task = {{ name: \"runs\", {schedule} }}"
    )
}

fn sandbox() -> Sandbox {
    Sandbox::new().with("continuous_queries", "run_interval", "\"100ms\"")
}

/// The times of the points that [`script`] has written, in seconds.
fn run_times(client: &Client) -> Vec<i64> {
    let response = client
        .get("/query?db=d&epoch=s&q=SELECT+v+FROM+runs")
        .json();
    let rows = response["results"][0]["series"][0]["values"].as_array();
    let rows = rows.into_iter().flatten();
    rows.map(|row| row[0].as_i64().unwrap()).collect()
}

/// Waits for `count` runs, and asserts that none is missing between them.
fn wait_for_runs(client: &Client, count: usize, every: i64) -> Vec<i64> {
    let times = wait::until(&format!("{count} runs"), || {
        Some(run_times(client)).filter(|times| times.len() >= count)
    });
    let first = times[0] / every;
    let expected: Vec<i64> = (first..)
        .map(|index| index * every)
        .take(times.len())
        .collect();
    assert_eq!(times, expected);
    times
}

fn wait_for_metric(client: &Client, line: &str) {
    wait::until(line, || {
        let metrics = client.get("/metrics").text();
        metrics.lines().any(|found| found == line).then_some(())
    });
}

#[test]
fn task_is_created_changed_run_and_deleted_through_its_routes() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    node.client().run("CREATE DATABASE d");
    let original = script(RARELY);
    let path = api.create(&original);
    let task = api.get(&path);
    let members = ["flux", "name", "every", "status"].map(|name| text(&task[name]));
    assert_eq!(members, [&*original, "runs", "100y", "active"]);

    let run = api.run(&path, &json!({"scheduledFor": "2001-09-09T01:46:40Z"}));
    assert_eq!(run["status"], "success", "{run}");
    assert_eq!(run_times(node.client()), [1_000_000_000]);
    assert_eq!(api.get(&format!("{path}/runs"))["runs"], json!([run]));
    assert_eq!(api.get(&format!("{path}/logs"))["events"], run["log"]);

    let patch =
        json!({"name": "a \"b\"", "cron": "0 0 29 2 *", "offset": "90s", "status": "inactive"});
    let task = api.expect(200, "PATCH", &path, &patch);
    let option = r#"{name: "a \"b\"", cron: "0 0 29 2 *", offset: 90s}"#;
    assert!(text(&task["flux"]).ends_with(option), "{task}");
    assert_eq!(
        (&task["every"], &task["offset"]),
        (&Value::Null, &json!("1m30s"))
    );
    api.expect(400, "POST", &format!("{path}/runs"), &json!({}));

    let others = [api.create(&original), api.create(&original)];
    let mut listed = Vec::new();
    let mut next = json!(format!("{TASKS}?name=runs&limit=1"));
    while let Some(target) = next.as_str() {
        let page = api.get(target);
        listed.push(text(&page["tasks"][0]["links"]["self"]));
        next = page["links"]["next"].clone();
    }
    assert!(
        listed.len() == 2 && others.iter().all(|path| listed.contains(path)),
        "{listed:?}"
    );
    assert_eq!(
        api.get(&format!("{TASKS}?status=inactive"))["tasks"],
        json!([task])
    );
    api.expect(204, "DELETE", &path, &Value::Null);
    assert_eq!(
        api.expect(404, "GET", &path, &Value::Null)["code"],
        "not found"
    );
}

#[test]
fn script_that_cannot_be_a_task_is_refused_with_the_cause() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    for (body, cause) in [
        (json!({}), "no task options"),
        (json!({"flux": script("cron: \"soon\"")}), "cron is invalid"),
        (
            json!({"flux": script("cron: \"0 0 30 2 *\"")}),
            "no time in the future",
        ),
        (
            json!({"flux": script("cron: \"TZ=Europe/Oslo 0 1 * * *\"")}),
            "in UTC",
        ),
        (json!({"flux": script("every: 1ms")}), "whole seconds"),
        (
            json!({"flux": script(RARELY) + "\nfrom(bucket: "}),
            "line 6",
        ),
        (
            json!({"flux": script(RARELY).replace("to(", "towards(")}),
            "towards",
        ),
        (
            json!({"flux": script(RARELY) + &" ".repeat(70_000)}),
            "at most",
        ),
        (
            json!({"flux": script(RARELY), "status": "paused"}),
            "paused",
        ),
    ] {
        let refusal = api.expect(400, "POST", TASKS, &body);
        assert!(text(&refusal["message"]).contains(cause), "{refusal}");
    }
    assert_eq!(api.get(TASKS)["tasks"], json!([]));
}

#[test]
fn runs_that_a_killed_node_missed_are_made_up_for_unless_they_are_too_old() {
    let mut sandbox = sandbox().with("continuous_queries", "catch_up_max", "\"10h\"");
    let clock = FakeClock::install(&mut sandbox);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let path = Api(node.client(), "").create(&script("every: 1h"));
    node.kill();
    clock.set(5 * 3600);
    let node = sandbox.start();
    let times = wait_for_runs(node.client(), 5, 3600);
    wait::until("the runs are stored", || {
        let runs = Api(node.client(), "").get(&format!("{path}/runs"));
        (runs["runs"].as_array()?.len() >= 5).then_some(())
    });
    node.kill();
    clock.set(50 * 3600);
    let node = sandbox.start();
    let later = wait::until("ten more runs", || {
        let mut later = run_times(node.client());
        later.retain(|time| *time > times[0] + 6 * 3600);
        (later.len() >= 10).then_some(later)
    });
    // The hour may change during the test.
    let first_hour = (later[0] - times[0]) / 3600;
    assert!([40, 41].contains(&first_hour), "{later:?}");
    let logs = Api(node.client(), "")
        .get(&format!("{path}/logs"))
        .to_string();
    assert!(logs.contains("Skipped 3"), "{logs}");
}

#[test]
fn failure_shows_in_the_task_and_the_metrics_and_loses_no_run() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let (client, api) = (node.client(), Api(node.client(), ""));
    let path = api.create(&script("every: 1s"));
    let error = api.wait_for_failure(&path);
    assert!(error.contains("\"d\""), "{error}");
    let task = api.get(&path);
    assert_eq!(
        [&task["status"], &task["lastRunStatus"]],
        ["active", "failed"]
    );
    wait_for_metric(client, "hyperbytedb_tasks_failing 1");
    assert!(
        !client
            .get("/metrics")
            .text()
            .contains("hyperbytedb_task_errors_total 0")
    );

    client.run("CREATE DATABASE d");
    // Any change ends the wait for the retry.
    api.expect(200, "PATCH", &path, &json!({"description": "again"}));
    wait_for_runs(client, 2, 1);
    wait_for_metric(client, "hyperbytedb_tasks_failing 0");
    let written = client.get("/query?db=d&q=SELECT+v+FROM+runs").json();
    let first = &written["results"][0]["series"][0]["values"][0][0];
    let runs = api.get(&format!("{path}/runs"));
    let mut runs = runs["runs"].as_array().unwrap().iter();
    let failed = runs.find(|run| run["status"] == "failed");
    assert!(
        failed.is_none_or(|run| run["scheduledFor"] == *first),
        "{failed:?} {first}"
    );
}

#[test]
fn option_may_have_members_of_its_own_and_a_placeholder_can_be_replaced() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    node.client().run("CREATE DATABASE d");
    let path = api.create("option task = {name: \"reserved\", every: 1y} \nyield now()");
    let flux = script("every: 100y, at: 2001-09-09T01:46:40Z").replace("now()", "task.at");
    api.expect(200, "PATCH", &path, &json!({"flux": flux, "offset": "1s"}));
    assert_eq!(api.run(&path, &json!({}))["status"], "success");
    assert_eq!(run_times(node.client()), [1_000_000_000]);
}

#[test]
fn task_that_is_far_behind_takes_turns_with_a_new_one() {
    let mut sandbox = sandbox().with("continuous_queries", "max_concurrent", "1");
    let clock = FakeClock::install(&mut sandbox);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    Api(node.client(), "").create(&script("every: 1s").replace("\"runs\"", "\"behind\""));
    node.kill();
    clock.set(20 * 3600);
    let node = sandbox.start();
    Api(node.client(), "").create(&script("every: 1s"));
    wait_for_runs(node.client(), 2, 1);
    let made_up = node.client().rows("d", "SELECT count(v) FROM behind");
    assert!(made_up[0][1].as_i64() < Some(20 * 3600), "{made_up:?}");
}

#[test]
fn run_is_listed_and_can_be_killed_but_takes_no_query_slot() {
    let sandbox = sandbox().with("server", "max_concurrent_queries", "1");
    let node = sandbox.start();
    let (client, api) = (node.client(), Api(node.client(), ""));
    client.run("CREATE DATABASE d");
    let lines = (0..20_000).map(|time| format!("m v=1 {time}\n"));
    client.write("d", &lines.collect::<String>());
    let read = r#"from(bucket: "d") |> range(start: 0, stop: 1)"#;
    let endless = format!(
        r#"option task = {{name: "endless", {RARELY}}}
        shift = (by) => {read} |> map(fn: (r) => ({{r with _value: r._value + by}}))
            |> findColumn(fn: (key) => true, column: "_value")
        {read} |> map(fn: (r) => ({{r with n: length(arr: shift(by: r._value))}}))"#
    );
    let path = api.create(&endless);
    api.expect(201, "POST", &format!("{path}/runs"), &json!({}));
    let id = wait::until("the run is listed", || {
        let mut rows = client.rows("d", "SHOW QUERIES").into_iter();
        rows.find(|row| text(&row[1]).contains("endless"))
            .map(|row| row[0].clone())
    });
    assert_eq!(client.rows("d", "SELECT count(v) FROM m")[0][1], 20_000);
    client.run(&format!("KILL QUERY {id}"));
    assert!(api.wait_for_failure(&path).contains("interrupted"));
}

#[test]
fn run_that_exceeds_the_timeout_names_the_setting_of_tasks() {
    let sandbox = sandbox().with("continuous_queries", "timeout", "\"1ns\"");
    let node = sandbox.start();
    let api = Api(node.client(), "");
    node.client().run("CREATE DATABASE d");
    let error = api.wait_for_failure(&api.create(&script("every: 1s")));
    assert!(error.contains("continuous_queries.timeout"), "{error}");
}

#[test]
fn only_the_leader_runs_tasks_and_the_next_one_leaves_no_run_out() {
    let mut cluster = Cluster::new(3);
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("continuous_queries", "run_interval", "\"200ms\"");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let api = Api(cluster.client(follower), "");
    let path = api.create(&script("every: 1s"));
    wait::until("the follower knows of a run", || {
        (api.get(&path)["lastRunStatus"] == "success").then_some(())
    });
    let is_runner = |index: &usize| {
        let metrics = cluster.client(*index).get("/metrics").text();
        !metrics.contains("hyperbytedb_task_runs_total 0")
    };
    assert_eq!((0..3).filter(is_runner).collect::<Vec<_>>(), [leader]);

    cluster.nodes[leader].kill();
    let client = cluster.client(follower);
    let count = run_times(client).len();
    wait::until("more runs", || {
        (run_times(client).len() > count + 3).then_some(())
    });
    // The last points of the old leader may be only on its disk.
    cluster.nodes[leader].start();
    wait::until("no run is missing", || {
        let times = run_times(cluster.client(follower));
        times
            .windows(2)
            .all(|pair| pair[1] == pair[0] + 1)
            .then_some(())
    });
}

#[test]
fn run_can_be_retried_and_canceled_while_it_waits() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    node.client().run("CREATE DATABASE d");
    let path = api.create(&script(RARELY));
    let first = api.run(&path, &json!({"scheduledFor": "2001-09-09T01:46:40Z"}));
    let first_path = text(&first["links"]["self"]);
    api.expect(422, "DELETE", &first_path, &Value::Null);
    // The scheduler may be quicker than the client.
    wait::until("a run is canceled", || {
        let retry = api.expect(200, "POST", &format!("{first_path}/retry"), &Value::Null);
        assert!(retry["id"] != first["id"] && retry["scheduledFor"] == first["scheduledFor"]);
        let reply = api.send("DELETE", &text(&retry["links"]["self"]), &Value::Null);
        (reply.json()["status"] == "canceled").then_some(())
    });
}
