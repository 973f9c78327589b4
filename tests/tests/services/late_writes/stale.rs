//! Which stale ranges are computed again, and what a job says about the others.

use process_tests::{Sandbox, wait};
use serde_json::json;

use super::{DAY, SUMS, Site, TASK_SUMS, TOTALS};

const ARCHIVE: &str = "CREATE RETENTION POLICY archive ON d DURATION INF REPLICATION 1";
const ALL_SUMS: &str =
    "SELECT sum(v) AS v INTO archive.:MEASUREMENT FROM /.*/ GROUP BY time(10m), *";

impl Site {
    fn delete(&self, statement: &str) {
        let answer = self.client().query("d", statement);
        assert!(!answer.to_string().contains("\"error\""), "{answer}");
    }

    fn delete_minute(&self, measurement: &str, minute: i64) {
        self.delete(&format!(
            "DELETE FROM {measurement} WHERE time = {}",
            self.time_ns(minute)
        ));
    }

    fn gauge(&self, name: &str) -> String {
        let metrics = self.client().get("/metrics").text();
        let value = metrics
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.unwrap().to_owned()
    }

    fn await_backfills(&self) {
        wait::eventually(|| {
            for query in self.statuses() {
                assert_eq!(query["backfill"]["state"], "finished", "{query}");
            }
        });
    }
}

#[test]
fn refusal_shows_in_the_query_its_reader_and_a_metric_until_its_advice_is_followed() {
    let mut site = Site::start();
    site.create_query("q", SUMS);
    site.create_query(
        "hours",
        "SELECT sum(v) AS v INTO hourly FROM total GROUP BY time(1h)",
    );
    site.write(&[("m v=1", 11), ("m v=2", 12)]);
    site.pass(60);
    site.delete_minute("m", 12);

    site.write(&[("m v=20", 13)]);

    site.await_outdated("q", &[(10, 20, "source_deleted")]);
    site.await_outdated("hours", &[(0, 60, "source_outdated")]);
    let minute = site.minute;
    let mut site = site.restart_at(minute);
    wait::eventually(|| assert_eq!(site.gauge("hyperbytedb_cq_outdated"), "2"));
    assert_eq!(site.client().get("/health").json()["status"], "pass");
    assert_eq!(site.rows(TOTALS), json!([[10, 3]]));

    let (_, _, entry) = &site.outdated("q")[0];
    let statement = entry["statement"].as_str().unwrap();
    assert!(
        entry["message"].as_str().unwrap().contains(statement),
        "{entry}"
    );
    site.client().run(statement);

    site.await_rows("SELECT v FROM hourly", &json!([[0, 21]]));
    site.await_outdated("hours", &[]);
    wait::eventually(|| assert_eq!(site.gauge("hyperbytedb_cq_outdated"), "0"));
}

#[test]
fn delete_blocks_neither_another_measurement_nor_a_query_that_groups_by_the_tags_of_its_series() {
    let mut site = Site::start();
    site.client().run(ARCHIVE);
    site.create_query("each", ALL_SUMS);
    site.create_query(
        "merged",
        "SELECT sum(v) AS v INTO archive.total FROM m GROUP BY time(10m)",
    );
    site.write(&["m,h=a v=1", "m,h=test v=2", "n v=3", "n,h=a v=4"].map(|line| (line, 1)));
    site.pass(10);
    site.delete("DELETE FROM autogen.m WHERE h = 'test'");
    site.delete_minute("autogen.n", 1);

    site.write(&[("m,h=a v=20", 2), ("n v=20", 2)]);

    site.await_rows("SELECT v FROM archive.m", &json!([[0, 21], [0, 2]]));
    site.await_outdated("each", &[(0, 10, "source_deleted")]);
    site.await_outdated("merged", &[(0, 10, "source_deleted")]);
    assert_eq!(site.outdated("each")[0].2["measurement"], "n");
    assert_eq!(
        site.rows("SELECT v FROM archive.n WHERE h = ''"),
        json!([[0, 3]])
    );
    assert_eq!(site.rows("SELECT v FROM archive.total"), json!([[0, 3]]));
}

#[test]
fn backfill_covers_each_measurement_from_its_oldest_point() {
    let mut site = Site::start();
    site.client().run(ARCHIVE);
    site.write(&[("m v=1", -55), ("n v=1", -15)]);
    let older_result = format!("n v=7 {}", site.time_ns(-50));
    let reply = site
        .client()
        .send("POST", "/write?db=d&rp=archive", &[], older_result);
    assert_eq!(reply.unwrap().status, 204);
    site.client().run(&format!(
        "CREATE CONTINUOUS QUERY each ON d BACKFILL BEGIN {ALL_SUMS} END"
    ));
    site.await_backfills();

    site.write(&[
        ("m v=20", -45),
        ("n v=20", -45),
        ("n v=20", -14),
        ("m v=20", -DAY),
    ]);

    site.await_rows("SELECT v FROM archive.m", &json!([[-60, 1], [-50, 20]]));
    site.await_rows("SELECT v FROM archive.n", &json!([[-50, 7], [-20, 21]]));
    site.await_outdated("each", &[(-50, -40, "not_computed")]);
}

#[test]
fn roll_ups_follow_a_correction_and_its_undo_but_not_a_rename_and_keep_a_corrected_result() {
    let mut site = Site::start();
    site.create_query("q", &format!("{SUMS}, *"));
    site.create_task("m", "-10m", TASK_SUMS, "by_task");
    site.write(&[
        ("m,h=a v=1", 1),
        ("m,h=a v=85", 2),
        ("m,h=a v=2", 11),
        ("m,h=b v=3", 21),
    ]);
    site.pass(30);
    let await_totals = |site: &mut Site, totals: [i64; 3]| {
        let expected = json!([[0, totals[0]], [10, totals[1]], [20, totals[2]]]);
        site.await_rows(TOTALS, &expected);
        site.await_rows("SELECT v FROM by_task", &expected);
    };
    await_totals(&mut site, [86, 2, 3]);

    site.correct("DELETE FROM m WHERE v = 85");
    let minute = site.minute;
    let mut site = site.restart_at(minute);
    await_totals(&mut site, [1, 2, 3]);
    site.run_correct(&["--undo", site.sandbox.path().join("undo").to_str().unwrap()]);
    await_totals(&mut site, [86, 2, 3]);

    site.correct("UPDATE total, by_task SET v = 9 WHERE v = 2");
    site.correct("UPDATE m SET h = 'c' WHERE h = 'b'");
    site.write(&[("m,h=a v=20", 12)]);
    site.await_outdated("q", &[(10, 20, "result_changed")]);
    site.await_outdated("by_task", &[(20, 20, "result_changed")]);
    await_totals(&mut site, [86, 9, 3]);
}

#[test]
fn late_upload_that_exceeds_the_memory_of_one_statement_is_rolled_up_in_steps() {
    let mut site = Site::start_in(Sandbox::new().with("query", "memory_max_mb", "1"));
    site.create_query(
        "q",
        "SELECT mean(*) AS * INTO means FROM m GROUP BY time(1m), *",
    );
    site.pass(2000);
    let fields: Vec<String> = (0..100).map(|field| format!("f{field}=1")).collect();
    let line = format!("m {}", fields.join(","));

    site.write(
        &(0..2000)
            .map(|minute| (line.as_str(), minute))
            .collect::<Vec<_>>(),
    );

    site.await_state(1, |site| {
        match site
            .client()
            .rows("d", "SELECT count(f99) FROM means")
            .pop()
        {
            Some(row) if row[1] == 2000 => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

#[test]
fn interval_that_fails_is_reported_and_holds_up_no_other() {
    let mut site = Site::start();
    site.create_query("q", SUMS);
    site.pass(3 * DAY);
    let huge = "m v=9223372036854771712i";

    site.write(&[(huge, 1), (huge, 2), ("m v=3i", 2 * DAY)]);

    site.await_rows(TOTALS, &json!([[2 * DAY, 3]]));
    site.await_state(1, |site| match &site.outdated("q")[..] {
        [(0, _, entry), ..] if entry["message"].as_str().unwrap().contains("64 bits") => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

#[test]
fn task_makes_up_for_an_outage_and_follows_old_points_of_a_selector_with_a_fixed_time() {
    let site = Site::start_with_short_catch_up();
    site.create_task(
        "m",
        "-10m",
        r#"max() |> duplicate(column: "_start", as: "_time")"#,
        "peak",
    );
    site.write(&[("m v=1", 1), ("m v=2", 2 * DAY)]);

    let mut site = site.restart_at(300 * DAY);
    site.await_rows("SELECT v FROM peak", &json!([[0, 1], [2 * DAY, 2]]));

    site.write(&[("m v=20", 2)]);
    site.await_rows("SELECT v FROM peak", &json!([[0, 20], [2 * DAY, 2]]));
}

#[test]
fn task_with_a_tag_from_its_total_is_reported_until_the_run_is_requested() {
    let mut site = Site::start();
    let level = r#"map(fn: (r) => ({r with level: if r._value > 10.0 then "high" else "low"}))"#;
    let task = site.create_task("m", "-10m", &format!("{TASK_SUMS} |> {level}"), "total");
    site.write(&[("m v=7", 1)]);
    site.set_clock(10);
    site.await_rows(TOTALS, &json!([[0, 7]]));

    site.write(&[("m v=9", 2)]);

    site.await_outdated("total", &[(10, 10, "would_not_overwrite")]);
    wait::eventually(|| assert_eq!(site.gauge("hyperbytedb_tasks_outdated"), "1"));
    assert_eq!(site.rows(TOTALS), json!([[0, 7]]));

    site.delete_minute("total", 0);
    let request = json!({"scheduledFor": site.outdated("total")[0].2["from"]}).to_string();
    let reply = site
        .client()
        .send("POST", &format!("{task}/runs"), &[], request);
    assert!(reply.unwrap().status < 300);
    site.await_outdated("total", &[]);
    assert_eq!(site.rows(TOTALS), json!([[0, 16]]));
}

#[test]
fn repeats_of_a_running_total_store_only_its_last_value() {
    let mut site = Site::start();
    let midnight = "date.truncate(t: now(), unit: 1d)";
    let steps = format!("sum() |> map(fn: (r) => ({{r with _time: {midnight}}}))");
    site.create_task("m", midnight, &steps, "today");
    site.create_task("m", "-10m", TASK_SUMS, "total");
    site.write(&[("m v=1", 1), ("m v=100", 51)]);
    site.set_clock(60);
    site.await_rows("SELECT v FROM today", &json!([[0, 101]]));

    site.write(&[("m v=20", 2)]);

    site.await_rows("SELECT v FROM today", &json!([[0, 121]]));
    let tasks = site.client().get("/api/v2/tasks?name=today").json();
    let runs = site
        .client()
        .get(tasks["tasks"][0]["links"]["runs"].as_str().unwrap())
        .json();
    let is_first = |run: &&serde_json::Value| !site.is_after(&run["scheduledFor"], 10);
    assert_eq!(
        runs["runs"]
            .as_array()
            .unwrap()
            .iter()
            .filter(is_first)
            .count(),
        1,
        "{runs}"
    );
}

#[test]
fn task_whose_range_outlasts_its_bucket_by_two_days_reads_it_whole_and_a_longer_one_does_not() {
    let mut site = Site::start_with_short_catch_up();
    site.client()
        .run("ALTER RETENTION POLICY autogen ON d DURATION 2d SHARD DURATION 1d");
    let total = r#"sum() |> duplicate(column: "_stop", as: "_time")"#;
    let whole = site.create_task("m", "-4d", total, "whole");
    site.create_task("m", "-5d", total, "longer");
    site.write(&[("m v=1", -2 * DAY + 5), ("m v=20", -1)]);

    site.set_clock(10);

    site.await_rows("SELECT v FROM whole LIMIT 1", &json!([[10, 21]]));
    site.await_rows("SELECT v FROM longer LIMIT 1", &json!([[10, 20]]));

    let request = |body: &str| {
        site.client()
            .send("POST", &format!("{whole}/runs"), &[], body.to_owned())
            .unwrap()
    };
    let refusal = request("{}").json();
    let message = refusal["message"].as_str().unwrap();
    assert!(message.contains("begun to expire"), "{message}");
    assert!(request(&message[message.find('{').unwrap()..]).status < 300);
}

#[test]
fn late_point_of_a_dropped_series_does_not_replace_its_total() {
    let mut site = Site::start();
    site.create_query("q", &format!("{SUMS}, *"));
    site.write(&[("m,h=a v=9", 1), ("m,h=b v=1", 31)]);
    site.pass(40);
    site.delete("DROP SERIES FROM m WHERE h = 'a'");

    site.write(&[("m,h=a v=1", 2), ("m,h=b v=20", 32)]);

    site.await_rows(TOTALS, &json!([[0, 9], [30, 21]]));
    site.await_outdated("q", &[(0, 10, "source_deleted")]);
}

#[test]
fn chain_of_tasks_is_whole_after_an_outage_that_outlasts_its_source_and_a_short_target_fails_nothing()
 {
    let mut site = Site::start_with_short_catch_up();
    site.client().run(ARCHIVE);
    site.client()
        .run("CREATE RETENTION POLICY brief ON d DURATION 2h REPLICATION 1");
    site.client()
        .run("ALTER RETENTION POLICY autogen ON d DURATION 2d SHARD DURATION 1d");
    let highest = r#"option task = {name: "highest", every: 1h}
        from(bucket: "d/archive") |> range(start: -1h) |> filter(fn: (r) => r._measurement == "total") |> max()
          |> set(key: "_measurement", value: "highest") |> to(bucket: "d/archive")"#;
    site.create_task_into("d/archive", "m", "-10m", TASK_SUMS, "total");
    site.create_task_into("d/brief", "m", "-10m", TASK_SUMS, "brief");
    let reply = site.client().send(
        "POST",
        "/api/v2/tasks",
        &[],
        json!({"flux": highest}).to_string(),
    );
    assert_eq!(reply.unwrap().status, 201);
    site.write(&[("m v=1", 1), ("m v=5", 51)]);

    site = site.restart_at(3 * DAY);

    wait::eventually(|| assert_eq!(site.rows("SELECT v FROM archive.highest"), json!([[50, 5]])));
    assert_eq!(
        site.rows("SELECT v FROM archive.total"),
        json!([[0, 1], [50, 5]])
    );
    for task in ["total", "brief", "highest"] {
        assert_eq!(site.outdated(task), []);
    }
    assert_eq!(site.gauge("hyperbytedb_task_errors_total"), "0");
}

#[test]
fn old_points_that_wait_for_their_repeat_survive_a_clock_that_starts_behind() {
    let mut site = Site::start_with_short_catch_up();
    site.create_query("q", SUMS);
    site.pass(3 * DAY);
    for total in 1..=3 {
        site.write(&[(&format!("m v={total}"), 2 * DAY)]);
        site.await_rows(TOTALS, &json!([[2 * DAY, total]]));
    }
    // The recent point shows that the old one has been gathered, and waits for its hour.
    let recent = site.minute - 20;
    site.write(&[("m v=4", 2 * DAY), ("m v=7", recent)]);
    let last = "SELECT v FROM total ORDER BY time DESC LIMIT 1";
    site.await_rows(last, &json!([[recent - recent % 10, 7]]));

    let minute = site.minute;
    let mut site = site.restart_at(DAY);
    site.wait_for_last_run_before(2 * DAY);
    site.set_clock(minute);

    site.await_rows("SELECT v FROM total LIMIT 1", &json!([[2 * DAY, 4]]));
}

#[test]
fn query_that_has_stopped_waiting_for_a_failing_writer_gets_its_results_later() {
    let mut site = Site::start_with_short_catch_up();
    site.client().run(ARCHIVE);
    site.client().run("CREATE DATABASE gone");
    site.create_query(
        "q",
        "SELECT sum(v) AS v INTO archive.total FROM m, gone..n GROUP BY time(10m)",
    );
    site.create_query(
        "next",
        "SELECT sum(v) AS v INTO copy FROM archive.total GROUP BY time(10m)",
    );
    site.write(&[("m v=1", 1)]);
    site.client().run("DROP DATABASE gone");
    site.set_clock(45);
    wait::eventually(|| assert!(site.is_after(&site.statuses()[1]["last_run"], 0)));

    site.client().run("CREATE DATABASE gone");

    // A restart spares the wait for the retry.
    let mut site = site.restart_at(45);
    site.await_rows("SELECT v FROM copy", &json!([[0, 1]]));
}
