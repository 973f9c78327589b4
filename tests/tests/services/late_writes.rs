//! Continuous queries and tasks include the points that a client writes behind their runs. The test sets the clock, and
//! minutes count from the next midnight.

mod losses_model;
mod model;
mod stale;

use std::time::Duration;

use jiff::Timestamp;
use process_tests::clock::{FakeClock, second_ahead};
use process_tests::{Client, Node, Sandbox, tools, wait};
use serde_json::{Value, json};

const MINUTE_NS: i64 = 60_000_000_000;
/// The interval of every task.
const TASK_MINUTES: i64 = 10;
const DAY: i64 = 24 * 60;

/// A node with the database `d`, whose clock shows `minute`.
struct Site {
    node: Node,
    sandbox: Sandbox,
    clock: FakeClock,
    midnight_ns: i64,
    minute: i64,
}

impl Site {
    fn start() -> Self {
        Self::start_in(Sandbox::new())
    }

    /// Makes three hours a long time, so that tasks need few runs to pass it.
    fn start_with_short_catch_up() -> Self {
        Self::start_in(Sandbox::new().with("continuous_queries", "catch_up_max", "\"1h\""))
    }

    fn start_in(sandbox: Sandbox) -> Self {
        let mut sandbox = sandbox.with("continuous_queries", "run_interval", "\"100ms\"");
        let clock = FakeClock::install(&mut sandbox);
        // The node would otherwise take up to a second to see each new minute.
        sandbox.launcher.push("FAKETIME_NO_CACHE=1".to_owned());
        let midnight = Duration::from_secs(second_ahead().as_secs().next_multiple_of(86_400));
        clock.pass(midnight);

        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        Self {
            node,
            sandbox,
            clock,
            midnight_ns: midnight.as_nanos().try_into().unwrap(),
            minute: 0,
        }
    }

    fn client(&self) -> &Client {
        self.node.client()
    }

    fn time_ns(&self, minute: i64) -> i64 {
        self.midnight_ns + minute * MINUTE_NS
    }

    fn set_clock(&mut self, minute: i64) {
        self.minute = minute;
        let time = Duration::from_nanos(self.time_ns(minute).unsigned_abs());
        self.clock.pass(time);
    }

    fn restart_at(mut self, minute: i64) -> Self {
        self.node.signal("KILL");
        self.set_clock(minute);
        self.node.kill();
        self.node = self.sandbox.start();
        self
    }

    fn create_query(&self, name: &str, select: &str) {
        let statement = format!("CREATE CONTINUOUS QUERY {name} ON d BEGIN {select} END");
        self.client().run(&statement);
        self.wait_for_queries();
    }

    /// Creates a task that applies `steps` to `source`, and stores the result in `target`. Returns its path.
    fn create_task(&self, source: &str, range: &str, steps: &str, target: &str) -> String {
        self.create_task_into("d", source, range, steps, target)
    }

    fn create_task_into(
        &self,
        bucket: &str,
        source: &str,
        range: &str,
        steps: &str,
        target: &str,
    ) -> String {
        let flux = format!(
            r#"import "date"
            import "influxdata/influxdb/monitor"
            option task = {{name: "{target}", every: {TASK_MINUTES}m}}
            from(bucket: "d") |> range(start: {range}) |> filter(fn: (r) => r._measurement == "{source}") |> {steps}
              |> set(key: "_measurement", value: "{target}") |> to(bucket: "{bucket}")"#
        );
        let body = json!({ "flux": flux }).to_string();
        let reply = self
            .client()
            .send("POST", "/api/v2/tasks", &[], body)
            .unwrap();
        assert_eq!(reply.status, 201, "{}", reply.text());
        reply.json()["links"]["self"].as_str().unwrap().to_owned()
    }

    fn statuses(&self) -> Vec<Value> {
        let list = self.client().get("/api/v1/continuous_queries").json();
        list["continuous_queries"].as_array().unwrap().clone()
    }

    /// Waits until each continuous query has made the runs that are due.
    fn wait_for_queries(&self) {
        wait::eventually(|| {
            for query in self.statuses() {
                assert!(self.has_made_due_runs(&query), "{query}");
            }
        });
    }

    fn has_made_due_runs(&self, query: &Value) -> bool {
        query["last_run"].is_string() && self.is_after(&query["next_run"], self.minute)
    }

    fn is_after(&self, time: &Value, minute: i64) -> bool {
        let time: Timestamp = time.as_str().unwrap().parse().unwrap();
        time.as_nanosecond() > i128::from(self.time_ns(minute))
    }

    /// Returns true if no continuous query, backfill or task is running, or has a run that is due.
    fn has_scheduler_caught_up(&self) -> bool {
        let is_query_idle = |query: &Value| {
            self.has_made_due_runs(query)
                && query["state"] != "running"
                && query["backfill"]["state"] != "running"
        };
        let is_task_idle =
            |task: &Value| self.is_after(&task["latestCompleted"], self.minute - TASK_MINUTES);

        let tasks = self.client().get("/api/v2/tasks").json();
        self.statuses().iter().all(is_query_idle)
            && tasks["tasks"].as_array().unwrap().iter().all(is_task_idle)
    }

    /// Waits until a clock that was set back has replaced the last run of the only query.
    fn wait_for_last_run_before(&self, minute: i64) {
        wait::eventually(|| {
            let query = &self.statuses()[0];
            let last_run: Timestamp = query["last_run"].as_str().unwrap().parse().unwrap();
            assert!(last_run.as_nanosecond() < i128::from(self.time_ns(minute)));
        });
    }

    fn pass(&mut self, minute: i64) {
        self.set_clock(minute);
        self.wait_for_queries();
    }

    /// Writes lines that have no time, each at its minute.
    fn write(&self, points: &[(&str, i64)]) {
        let lines: Vec<String> = points
            .iter()
            .map(|(line, minute)| format!("{line} {}", self.time_ns(*minute)))
            .collect();
        self.client().write("d", &lines.join("\n"));
    }

    /// The rows of a statement, with minutes in place of their times.
    fn rows(&self, statement: &str) -> Value {
        let mut rows = self.client().rows("d", statement);
        for row in &mut rows {
            row[0] = json!((row[0].as_i64().unwrap() - self.midnight_ns) / MINUTE_NS);
        }
        json!(rows)
    }

    /// What a query or a task lists as outdated, with its first and its last minute.
    fn outdated(&self, job: &str) -> Vec<(i64, i64, Value)> {
        let tasks = self.client().get("/api/v2/tasks").json();
        let statuses = self.statuses();
        let mut all = statuses.iter().chain(tasks["tasks"].as_array().unwrap());
        let status = all.find(|status| status["name"] == job).unwrap();

        let minute = |time: &Value| {
            let time: Timestamp = time.as_str().unwrap().parse().unwrap();
            (i64::try_from(time.as_nanosecond()).unwrap() - self.midnight_ns) / MINUTE_NS
        };
        let entries = status["outdated"]
            .as_array()
            .or(status["outdatedRuns"].as_array());
        entries
            .into_iter()
            .flatten()
            .map(|entry| (minute(&entry["from"]), minute(&entry["to"]), entry.clone()))
            .collect()
    }

    /// Lets minutes pass until a job lists these minutes as outdated, for these reasons.
    #[track_caller]
    fn await_outdated(&mut self, job: &str, expected: &[(i64, i64, &str)]) {
        self.await_state(1, |site| {
            let outdated = site.outdated(job);
            let found = outdated
                .iter()
                .map(|(from, to, entry)| (*from, *to, entry["reason"].as_str().unwrap()));
            if found.eq(expected.iter().copied()) {
                Ok(())
            } else {
                Err(format!("{job} has {outdated:?} instead of {expected:?}"))
            }
        });
    }

    fn correct(&self, statement: &str) {
        let undo = self.sandbox.path().join("undo");
        let _absent = std::fs::remove_file(&undo);
        self.run_correct(&[statement, "--apply", undo.to_str().unwrap()]);
    }

    fn run_correct(&self, arguments: &[&str]) {
        let mut command =
            self.sandbox
                .command(&["correct", "--url", self.client().url(), "--db", "d"]);
        tools::run(command.args(arguments));
    }

    /// Lets minutes pass until a statement has these rows.
    #[track_caller]
    fn await_rows(&mut self, statement: &str, expected: &Value) {
        self.await_state(1, |site| match site.rows(statement) {
            rows if rows == *expected => Ok(()),
            rows => Err(format!("{statement}: {rows} instead of {expected}")),
        });
    }

    /// Lets time pass in steps of some minutes until `check` passes. The clock waits for the scheduler, so that a slow node
    /// does not use the minutes up.
    #[track_caller]
    fn await_state(&mut self, step_minutes: i64, check: impl Fn(&Self) -> Result<(), String>) {
        let last_minute = self.minute + 8 * 60 * step_minutes;
        let passed = wait::within(wait::DEADLINE, || {
            let passed = check(self).ok();
            if passed.is_none() && self.minute < last_minute && self.has_scheduler_caught_up() {
                self.set_clock(self.minute + step_minutes);
            }
            passed
        });
        assert!(passed.is_some(), "{:?}", check(self));
    }
}

const SUMS: &str = "SELECT sum(v) AS v INTO total FROM m GROUP BY time(10m)";
const TOTALS: &str = "SELECT v FROM total";
const TASK_SUMS: &str =
    r#"aggregateWindow(every: 10m, fn: sum, timeSrc: "_start", createEmpty: false)"#;

#[test]
fn late_point_is_counted_although_the_node_is_killed_before_the_repeat_with_or_without_a_flush() {
    let mut site = Site::start();
    site.create_query("q", SUMS);
    site.write(&[("m v=1", 1), ("m v=1", 11)]);
    site.pass(20);

    site.write(&[("m v=20", 2)]);
    site.client().flush();
    site.write(&[("m v=300", 12)]);
    let mut site = site.restart_at(20).restart_at(20);

    site.await_rows(TOTALS, &json!([[0, 21], [10, 301]]));
}

#[test]
fn punctual_points_cost_no_repeat_and_a_late_batch_costs_one() {
    let mut site = Site::start();
    site.create_query("q", SUMS);
    let runs = |site: &Site| site.client().statistic("cq", "queryOk");
    for minute in [0, 10, 20] {
        site.pass(minute + 5);
        site.write(&[("m v=1", minute + 5)]);
    }
    site.pass(30);
    site.pass(39);
    assert_eq!(runs(&site), 3);

    site.write(&[("m v=20", 1), ("m v=20", 21)]);
    site.await_rows(TOTALS, &json!([[0, 21], [10, 1], [20, 21]]));
    site.pass(site.minute + 1);
    wait::eventually(|| assert!(runs(&site) >= 4));
    assert!(runs(&site) <= site.minute.unsigned_abs() / 10 + 1);
}

#[test]
fn repeat_keeps_a_result_whose_source_has_had_a_delete_but_no_other_however_old() {
    let mut site = Site::start();
    site.write(&[("m v=1", -5)]);
    site.create_query("q", SUMS);
    site.write(&[("m v=1", 1)]);
    site.pass(DAY - 60);
    site.write(&[("m v=1", DAY + 1), ("m v=2", DAY + 2), ("m v=1", DAY + 11)]);
    site.pass(DAY + 20);
    let delete = format!("DELETE FROM m WHERE time = {}", site.time_ns(DAY + 2));
    let _deleted = site.client().query("d", &delete);
    let mut site = site.restart_at(DAY + 21);

    site.write(&[-4, 2, DAY + 3, DAY + 12].map(|minute| ("m v=20", minute)));

    site.await_rows(TOTALS, &json!([[0, 21], [DAY, 3], [DAY + 10, 21]]));
    site.await_outdated("q", &[(DAY, DAY + 10, "source_deleted")]);
}

#[test]
fn repeat_of_top_removes_only_its_own_earlier_values() {
    let mut site = Site::start();
    site.create_query(
        "q",
        "SELECT top(v, host, 2) AS v INTO best FROM m GROUP BY time(10m), dc",
    );
    site.write(&[
        ("m,dc=x,host=a v=1", 1),
        ("m,dc=x,host=b v=2", 2),
        ("best,dc=x,host=a note=7", 1),
        ("best,dc=other,host=a v=8", 4),
        ("best,dc=x,host=a v=9", 5),
    ]);
    site.pass(10);

    site.write(&[("m,dc=x,host=c v=3", 3)]);

    let expected = json!([
        [1, "a", null, 7],
        [2, "b", 2, null],
        [3, "c", 3, null],
        [4, "a", 8, null],
        [5, "a", 9, null]
    ]);
    site.await_rows("SELECT host, v, note FROM best", &expected);
}

#[test]
fn repeat_of_top_keeps_the_values_of_another_query_in_the_same_field() {
    let mut site = Site::start();
    for (name, fields, target) in [
        ("a", "top(v, 1) AS v", "ends"),
        ("b", "bottom(v, 1) AS v", "ends"),
        ("c", "top(v, 1) AS min_v", "wide"),
        ("d", "min(*)", "wide"),
    ] {
        let select = format!("SELECT {fields} INTO {target} FROM m GROUP BY time(10m)");
        site.create_query(name, &select);
    }
    site.create_query("q", SUMS);
    site.write(&[("m v=1", 1), ("m v=5", 2)]);
    site.pass(10);

    // By the third sum, both selections have been repeated.
    for (minute, total) in [(3, 9), (4, 12), (5, 15)] {
        site.write(&[("m v=3", minute)]);
        site.await_rows(TOTALS, &json!([[0, total]]));
    }

    assert_eq!(site.rows("SELECT v FROM ends"), json!([[1, 1], [2, 5]]));
    assert_eq!(site.rows("SELECT min_v FROM wide"), json!([[0, 1], [2, 5]]));
}

#[test]
fn queries_that_read_each_other_or_themselves_do_not_add_up_their_own_results() {
    let mut site = Site::start();
    site.create_query(
        "there",
        "SELECT sum(v) AS v INTO b FROM a GROUP BY time(10m)",
    );
    site.create_query(
        "back",
        "SELECT sum(v) AS v INTO a FROM b GROUP BY time(10m)",
    );
    site.create_query(
        "own",
        "SELECT sum(v) AS v INTO own FROM own GROUP BY time(10m)",
    );
    site.create_query("q", SUMS);
    site.pass(10);

    site.write(&[("a v=1", 1), ("own v=1", 1)]);
    site.await_rows("SELECT v FROM a", &json!([[0, 1], [1, 1]]));
    for value in 1..=3 {
        site.write(&[(&format!("m v={value}"), 1)]);
        site.await_rows(TOTALS, &json!([[0, value]]));
    }

    assert_eq!(site.rows("SELECT v FROM b"), json!([[0, 1]]));
    assert_eq!(site.rows("SELECT v FROM own"), json!([[1, 1]]));
}

#[test]
fn task_whose_runs_share_a_point_ends_with_the_result_of_its_newest_run() {
    let mut site = Site::start();
    let at_midnight =
        "sum() |> map(fn: (r) => ({r with _time: date.truncate(t: now(), unit: 1d)}))";
    site.create_task("m", "-10m", at_midnight, "latest");
    site.create_task("m", "-10m", TASK_SUMS, "total");
    site.write(&[("m v=1", 1), ("m v=4", 31)]);
    site.set_clock(40);
    site.await_rows("SELECT v FROM latest", &json!([[0, 4]]));
    site.await_rows(TOTALS, &json!([[0, 1], [30, 4]]));

    site.write(&[("m v=20", 2)]);

    site.await_rows(TOTALS, &json!([[0, 21], [30, 4]]));
    site.write(&[("m v=300", 3)]);
    site.await_rows(TOTALS, &json!([[0, 321], [30, 4]]));
    site.await_rows("SELECT v FROM latest", &json!([[0, 4]]));
}

#[test]
fn task_whose_results_would_get_other_times_or_levels_is_not_repeated() {
    let mut site = Site::start();
    site.create_task("m", "-10m", "max()", "peak");
    let check = format!(
        r#"{TASK_SUMS} |> pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")
          |> monitor.check(data: {{_check_id: "1", _check_name: "c", _type: "threshold", tags: {{}}}},
               crit: (r) => r.v > 5.0, messageFn: (r) => "m")
          |> map(fn: (r) => ({{_time: time(v: r._source_timestamp), _field: "v", _value: r.v, level: r._level}}))
          |> group(columns: ["level"])"#
    );
    site.client().run("CREATE DATABASE _monitoring");
    site.create_task("m", "-10m", &check, "levels");
    site.create_task("m", "-10m", TASK_SUMS, "total");
    site.write(&[("m v=1", 1)]);
    site.set_clock(10);
    for target in ["total", "levels"] {
        site.await_rows(&format!("SELECT v FROM {target}"), &json!([[0, 1]]));
    }
    site.await_rows("SELECT v FROM peak", &json!([[1, 1]]));

    for (minute, total) in [(2, 10), (3, 19), (4, 28)] {
        site.write(&[("m v=9", minute)]);
        site.await_rows(TOTALS, &json!([[0, total]]));
    }

    assert_eq!(site.rows("SELECT v FROM peak"), json!([[1, 1]]));
    assert_eq!(site.rows("SELECT v FROM levels"), json!([[0, 1]]));
    site.await_outdated("peak", &[(10, 10, "would_not_overwrite")]);
}

#[test]
fn query_with_an_overflowing_sum_or_an_or_of_ranges_stores_its_other_results() {
    let mut site = Site::start();
    let condition = "h = 'a' AND time > now() - 1h OR h = 'b' AND time > now() - 2h";
    for (target, source) in [("total", "m"), ("nested", "(SELECT v FROM m GROUP BY h)")] {
        let select = format!(
            "SELECT sum(v) AS v INTO {target} FROM {source} WHERE {condition} GROUP BY time(10m), h"
        );
        site.create_query(target, &select);
    }
    let huge = "m,h=a v=9223372036854771712i";
    site.write(&[(huge, 1), (huge, 2), ("m,h=b v=3i", 1)]);

    site.pass(10);

    for target in ["total", "nested"] {
        let rows = site.rows(&format!("SELECT h, v FROM {target}"));
        assert_eq!(rows, json!([[0, "b", 3]]));
    }
    for status in site.statuses() {
        assert!(status.to_string().contains("64 bits"), "{status}");
    }
}

#[test]
fn clock_that_starts_behind_makes_no_outage_of_intervals_that_have_results() {
    for restarts_again in [false, true] {
        let mut site = Site::start();
        site.create_query("q", SUMS);
        site.write(&[("m,h=a v=1", 31), ("m,h=b v=2", 31)]);
        site.pass(40);
        site.pass(3 * DAY);
        let _deleted = site.client().query("d", "DROP SERIES FROM m WHERE h = 'b'");

        let mut site = site.restart_at(1);
        site.wait_for_last_run_before(DAY);
        if restarts_again {
            site.client().run("CREATE DATABASE synced");
            site = site.restart_at(2);
        }
        site.pass(3 * DAY + 20);

        // Missed intervals are computed before this point is.
        site.write(&[("m,h=a v=5", 2 * DAY - 60)]);
        site.await_outdated("q", &[(2 * DAY - 60, 2 * DAY - 50, "source_deleted")]);
        assert_eq!(site.rows(TOTALS), json!([[30, 3]]));
    }
}

#[test]
fn outage_is_backfilled_although_a_client_has_written_into_the_target() {
    let mut site = Site::start();
    site.create_query("q", SUMS);
    site.write(&[("m v=1", 1), ("m v=2", 61), ("total v=50", 120)]);

    site = site.restart_at(3 * DAY + 5);

    site.await_rows(TOTALS, &json!([[0, 1], [60, 2], [120, 50]]));
}

#[test]
fn outage_is_backfilled_although_the_clock_was_ahead_before_it() {
    let mut site = Site::start();
    site.create_query("q", SUMS);
    site.pass(DAY - 60);
    let mut site = site.restart_at(1);
    site.wait_for_last_run_before(10);
    site.write(&[("m v=1", 31)]);

    site = site.restart_at(3 * DAY + 5);

    site.await_rows(TOTALS, &json!([[30, 1]]));
}

#[test]
fn interval_before_an_outage_of_three_days_is_computed_along_a_chain() {
    let mut site = Site::start();
    site.create_query("q", SUMS);
    site.create_query(
        "days",
        "SELECT sum(v) AS v INTO daily FROM total GROUP BY time(1d)",
    );
    site.write(&[("m v=1", 1)]);

    site = site.restart_at(3 * DAY + 5);

    wait::eventually(|| {
        assert_eq!(site.rows("SELECT v FROM daily"), json!([[0, 1]]));
    });
}

#[test]
fn interval_that_outlasts_its_policy_by_two_days_is_whole_and_a_longer_one_is_refused_with_advice()
{
    let mut site = Site::start();
    let client = site.client().clone();
    client.run(
        "CREATE RETENTION POLICY raw ON d DURATION 2d REPLICATION 1 SHARD DURATION 1d DEFAULT",
    );
    let offset = site.midnight_ns % (4 * DAY * MINUTE_NS);
    let select = |days: i64| {
        format!("SELECT sum(v) AS v INTO autogen.total FROM m GROUP BY time({days}d, {offset}ns)")
    };
    site.create_query("q", &select(4));
    site.write(&[("m v=1", 1), ("m v=20", 3 * DAY)]);
    client.flush();

    site.pass(4 * DAY);
    assert_eq!(site.rows("SELECT v FROM autogen.total"), json!([[0, 21]]));
    assert_eq!(site.rows("SELECT v FROM m"), json!([[3 * DAY, 20]]));

    let longer = format!(
        "CREATE CONTINUOUS QUERY longer ON d BEGIN {} END",
        select(5)
    );
    let refusal = client.query_error("d", &longer);
    let advice = &refusal[refusal.find("ALTER").unwrap()..];
    client.run(advice);
    client.run(&longer);

    client.run(
        "DROP RETENTION POLICY raw ON d; CREATE RETENTION POLICY raw ON d DURATION 2d REPLICATION 1 DEFAULT",
    );
    client.run(&longer);
    let warnings: Vec<Value> = site
        .statuses()
        .iter()
        .map(|query| query["warning"].clone())
        .collect();
    assert_eq!(warnings, [Value::Null, json!(refusal)]);
}
