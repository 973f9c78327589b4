//! Tests `GROUP BY time(every, offset) tz(…)` on days with a daylight saving change. For every function,
//! a row's timestamp must be the start of the bucket that contains its points. Continuous queries and their
//! backfills must write the same rows.

use std::time::{SystemTime, UNIX_EPOCH};

use process_tests::clock::FakeClock;
use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, Sandbox, setting, wait};
use serde_json::Value;

const HOUR_NS: i64 = 3_600_000_000_000;

/// Time ranges around DST changes in Rome. Each entry has the start, the end, the length in hours, and the number of
/// points in each daily bucket. The buckets start at 08:00 local time.
const DST_CHANGES: &[(&str, &str, i64, [i64; 4])] = &[
    (
        "2020-03-26T07:00:00Z",
        "2020-03-30T06:00:00Z",
        95,
        [24, 24, 23, 24],
    ),
    (
        "2020-10-22T06:00:00Z",
        "2020-10-26T07:00:00Z",
        97,
        [24, 24, 25, 24],
    ),
];

/// Functions of the field `v` that return one row per bucket.
const FUNCTIONS: &[&str] = &[
    "count(v)",
    "sum(v)",
    "mean(v)",
    "min(v)",
    "max(v)",
    "first(v)",
    "last(v)",
    "spread(v)",
    "median(v)",
    "mode(v)",
    "stddev(v)",
    "percentile(v, 50)",
    "integral(v)",
    "cumulative_sum(count(v))",
    "max(v) - min(v), count(v)",
    "count(distinct(v))",
];

fn parse_nanos(time: &str) -> i64 {
    let to_nanos = |day: i64, hour: i64| (day * 24 + hour) * HOUR_NS;
    match time {
        "2020-03-26T07:00:00Z" => to_nanos(18_347, 7),
        "2020-10-22T06:00:00Z" => to_nanos(18_557, 6),
        other => panic!("{other}"),
    }
}

fn times(rows: &[Vec<Value>]) -> Vec<i64> {
    rows.iter().filter_map(|row| row[0].as_i64()).collect()
}

fn counts(rows: &[Vec<Value>]) -> Vec<i64> {
    rows.iter().filter_map(|row| row[1].as_i64()).collect()
}

fn load_points(client: &Client) {
    client.run("CREATE DATABASE db");
    client.write("db", "a v=1 1585555200000000000");
    for (from, _, hours, _) in DST_CHANGES {
        let lines: Vec<String> = (0..*hours)
            .map(|hour| format!("m v={hour} {}", parse_nanos(from) + hour * HOUR_NS))
            .collect();
        client.write("db", &lines.join("\n"));
    }
}

fn check_weekly_buckets(client: &Client, label: &str) {
    let rows = client.rows(
        "db",
        "SELECT count(v) FROM a WHERE time >= '2020-03-22T23:00:00Z' AND \
         time < '2020-04-05T22:00:00Z' GROUP BY time(1w,4d) tz('Europe/Rome')",
    );
    let mondays = [1_584_918_000_000_000_000, 1_585_519_200_000_000_000];
    assert_eq!(
        (times(&rows), counts(&rows)),
        (mondays.to_vec(), vec![0, 1]),
        "{label}"
    );
}

fn check_daily_buckets(client: &Client, label: &str) {
    for (from, to, hours, bucket_counts) in DST_CHANGES {
        let query = |select: &str, clause: &str| {
            let statement = format!(
                "SELECT {select} FROM m WHERE time >= '{from}' AND time < '{to}' \
                 GROUP BY time(1d, 8h) {clause} tz('Europe/Rome')"
            );
            (
                client.rows("db", &statement),
                format!("{label}: {statement}"),
            )
        };
        let mut start = parse_nanos(from);
        let mut starts = Vec::new();
        for hours in bucket_counts {
            starts.push(start);
            start += hours * HOUR_NS;
        }
        let (rows, context) = query("count(v)", "");
        assert_eq!(
            (times(&rows), counts(&rows)),
            (starts.clone(), bucket_counts.to_vec()),
            "{context}"
        );
        for function in FUNCTIONS {
            for fill in [
                "",
                "fill(none)",
                "fill(0)",
                "fill(previous)",
                "fill(linear)",
            ] {
                let (rows, context) = query(function, fill);
                assert_eq!(times(&rows), starts, "{context}");
            }
        }
        let (mut rows, context) = query("count(v)", "ORDER BY time DESC");
        rows.reverse();
        assert_eq!(
            (times(&rows), counts(&rows)),
            (starts.clone(), bucket_counts.to_vec()),
            "{context}"
        );
        // Each bucket of the subquery must coincide with a bucket of the outer statement.
        let statement = format!(
            "SELECT sum(n) FROM (SELECT count(v) AS n FROM m WHERE time >= '{from}' AND \
             time < '{to}' GROUP BY time(1d, 8h) tz('Europe/Rome')) WHERE time >= '{from}' AND \
             time < '{to}' GROUP BY time(1d, 8h) tz('Europe/Rome')"
        );
        let rows = client.rows("db", &statement);
        let sums: Vec<i64> = rows
            .iter()
            .filter_map(|row| row[1].as_f64())
            .map(|sum| sum as i64)
            .collect();
        assert_eq!(
            (times(&rows), sums),
            (starts.clone(), bucket_counts.to_vec()),
            "{label}: {statement}"
        );
        assert_eq!(bucket_counts.iter().sum::<i64>(), *hours);
    }
}

#[test]
fn time_buckets_are_correct_across_dst_changes() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    load_points(node.client());
    check_weekly_buckets(node.client(), "memory");
    check_daily_buckets(node.client(), "memory");
    // A clean stop flushes memory to files.
    node.stop();
    let node = sandbox.start();
    check_weekly_buckets(node.client(), "files");
    check_daily_buckets(node.client(), "files");
}

const MINUTE_NS: i64 = HOUR_NS / 60;
const DAY_NS: i64 = 24 * HOUR_NS;

/// Time zones whose clocks changed in 2018 in different ways: by an hour during the night, at midnight, or by half an
/// hour. UTC has no change.
const ZONES: &[&str] = &[
    "Europe/Berlin",
    "Atlantic/Azores",
    "America/Asuncion",
    "Australia/Lord_Howe",
    "UTC",
];
/// The starts of two 35-day test periods ("seasons"): 2018-03-15 and 2018-10-01. Each zone except UTC has a DST change
/// in both.
const SEASON_STARTS: [i64; 2] = [17_605 * DAY_NS, 17_805 * DAY_NS];
const SEASON_NS: i64 = 35 * DAY_NS;

/// A continuous query whose target measurement has the same name as the query.
#[derive(Debug)]
struct Rollup {
    name: String,
    resample: String,
    field: &'static str,
    grouping: String,
}

impl Rollup {
    fn random(number: usize, rng: &mut SeededRng) -> Self {
        const MINUTES: &[u64] = &[180, 200, 360, 420, 720, 1440, 1440, 2880, 10_080];
        // Each test point has a unique value, so a sum reveals any point that is missing or in the wrong interval.
        const FIELDS: &[&str] = &["sum(v)", "sum(v)", "count(v)", "difference(sum(v))"];
        let minutes = MINUTES[rng.below(MINUTES.len())];
        let every = [
            minutes,
            MINUTES[rng.below(MINUTES.len())],
            rng.between(30, 3000),
        ][rng.below(3)];
        let resample = match rng.below(5) {
            0 => format!("RESAMPLE EVERY {every}m"),
            1 => format!("RESAMPLE FOR {}m", minutes * rng.between(2, 6) / 2),
            2 => format!(
                "RESAMPLE EVERY {every}m FOR {}m",
                minutes.max(every) * 3 / 2
            ),
            _ => String::new(),
        };
        let offset = ["0s", "0s", "6h", "4d", "150m", "-45m"][rng.below(6)];
        let zone = ZONES[rng.below(ZONES.len())];
        Self {
            name: format!("r{number}"),
            resample,
            field: FIELDS[rng.below(FIELDS.len())],
            grouping: format!("GROUP BY time({minutes}m, {offset}) fill(none) tz('{zone}')"),
        }
    }

    fn create(&self, client: &Client, backfill: &str) {
        let Self {
            name,
            resample,
            field,
            grouping,
        } = self;
        client.run(&format!(
            "CREATE CONTINUOUS QUERY {name} ON db {resample} {backfill} BEGIN SELECT {field} AS v INTO {name} FROM m {grouping} END"
        ));
    }

    /// Checks the stored results against one `SELECT` over all points. Only intervals that start in `times` are
    /// compared.
    fn check(&self, client: &Client, times: std::ops::Range<i64>) {
        let rows = |select: String| {
            let mut rows = client.rows("db", &select);
            rows.retain(|row| row[0].as_i64().is_some_and(|time| times.contains(&time)));
            rows
        };
        let expected = rows(format!("SELECT {} FROM m {}", self.field, self.grouping));
        let stored = rows(format!("SELECT v FROM {}", self.name));
        assert!(!expected.is_empty(), "{self:?}");
        let mismatch = stored
            .iter()
            .zip(&expected)
            .find(|(stored, expected)| stored != expected);
        assert_eq!((mismatch, stored.len()), (None, expected.len()), "{self:?}");
    }
}

/// Generates random rollups and picks one of the `SEASON_STARTS`. `TEST_SEED` sets the seed, and `ROLLUPS` the number
/// of rollups.
fn random_rollups(default_seed: u64) -> (Vec<Rollup>, i64, SeededRng) {
    let seed = seed_or(default_seed);
    let mut rng = SeededRng::new(seed);
    let count = setting::env_number("ROLLUPS", 24) as usize;
    let rollups = (0..count)
        .map(|number| Rollup::random(number, &mut rng))
        .collect();
    (rollups, SEASON_STARTS[(seed % 2) as usize], rng)
}

fn write_season(client: &Client, start: i64) {
    client.run("CREATE DATABASE db");
    let steps = 0..SEASON_NS / (25 * MINUTE_NS);
    let lines = steps.map(|step| format!("m v={}i {}", step * step, start + step * 25 * MINUTE_NS));
    client.write("db", &lines.collect::<Vec<_>>().join("\n"));
}

fn list_continuous_queries(client: &Client) -> Vec<Value> {
    let list = client.get("/api/v1/continuous_queries").json();
    list["continuous_queries"]
        .as_array()
        .cloned()
        .expect("a list")
}

#[test]
fn backfill_agrees_with_select_for_any_interval_offset_and_zone() {
    let sandbox = Sandbox::new().with("continuous_queries", "run_interval", "\"100ms\"");
    for default_seed in [1, 2] {
        let node = sandbox.start();
        let client = node.client();
        let (rollups, start, _) = random_rollups(default_seed);
        write_season(client, start);
        rollups
            .iter()
            .for_each(|rollup| rollup.create(client, "BACKFILL"));
        wait::until("all backfills have finished", || {
            let is_finished = |query: &Value| query["backfill"]["state"] == "finished";
            list_continuous_queries(client)
                .iter()
                .all(is_finished)
                .then_some(())
        });
        rollups
            .iter()
            .for_each(|rollup| rollup.check(client, i64::MIN..i64::MAX));
        client.run("DROP DATABASE db");
    }
}

#[test]
fn scheduled_runs_agree_with_select_for_any_interval_offset_and_zone() {
    let mut sandbox = Sandbox::new()
        .with("continuous_queries", "run_interval", "\"100ms\"")
        .with("continuous_queries", "catch_up_max", "\"100d\"");
    let clock = FakeClock::install(&mut sandbox);
    let set_clock = |time: i64| {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .expect("a time after 1970");
        clock.set(time / 1_000_000_000 - now.as_secs() as i64);
    };
    let (rollups, start, mut rng) = random_rollups(3);
    set_clock(start);
    let node = sandbox.start();
    let client = node.client();
    write_season(client, start);
    rollups.iter().for_each(|rollup| rollup.create(client, ""));
    // The clock jumps to the days around DST changes, and finally to long after all intervals have ended.
    for day in [6, 7, 10, 11, 17, 18, 27, 28, 60] {
        let time = start + day * DAY_NS + rng.between(0, 8 * 60) as i64 * MINUTE_NS;
        set_clock(time);
        wait::until("no run is due", || {
            let is_ahead = |query: &Value| {
                query["next_run"].as_str().map(parse_seconds) > Some(time / 1_000_000_000)
            };
            list_continuous_queries(client)
                .iter()
                .all(is_ahead)
                .then_some(())
        });
    }
    rollups
        .iter()
        .for_each(|rollup| rollup.check(client, start + MINUTE_NS..i64::MAX));
}

/// Parses an RFC 3339 time in 2018 into seconds since 1970.
fn parse_seconds(text: &str) -> i64 {
    const DAYS_BEFORE_MONTH: [i64; 12] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
    let number = |offset: usize| text[offset..offset + 2].parse::<i64>().expect(text);
    let day = 17_532 + DAYS_BEFORE_MONTH[number(5) as usize - 1] + number(8) - 1;
    ((day * 24 + number(11)) * 60 + number(14)) * 60 + number(17)
}

#[test]
fn local_zone_is_that_of_the_server_or_is_refused() {
    let select = "SELECT sum(v) FROM m WHERE time >= '1970-01-02' AND time < '1970-01-03' GROUP BY time(1d) tz('Local')";
    for (zone, offset_hours) in [
        ("Europe/Vienna", Some(1)),
        (":Asia/Tokyo", Some(9)),
        ("", Some(0)),
        ("ABC-3:17", None),
    ] {
        let mut sandbox = Sandbox::new();
        sandbox.launcher = vec!["env".to_string(), format!("TZ={zone}")];
        let node = sandbox.start();
        let client = node.client();
        client.run("CREATE DATABASE db");
        client.write("db", &format!("m v=1 {}", 30 * HOUR_NS));
        if let Some(hours) = offset_hours {
            assert_eq!(
                times(&client.rows("db", select)),
                [(24 - hours) * HOUR_NS],
                "{zone}"
            );
        } else {
            let error = client.try_query("db", select).unwrap().text();
            assert!(
                error.contains("the server's zone has no known name"),
                "{error}"
            );
        }
    }
}
