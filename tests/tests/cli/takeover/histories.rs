//! The takeover of an InfluxDB that has been lived in: with pauses, drops, expired shards and failing continuous queries.

use std::time::{SystemTime, UNIX_EPOCH};

use process_tests::random::{self, SeededRng};
use process_tests::{Client, InfluxDb, wait};
use serde_json::Value;

use super::{notice, on_volume};

const HOUR_NS: i64 = 3_600_000_000_000;
const DATABASES: [&str; 2] = ["a", "b"];
const POLICIES: [&str; 2] = ["forever", "short"];
const STEP_COUNT: usize = 25;

/// The two services act at once, and the precreation of shards reaches far enough for a pause of two hours.
const SETTINGS: [(&str, &str); 4] = [
    ("INFLUXDB_SHARD_PRECREATION_CHECK_INTERVAL", "50ms"),
    ("INFLUXDB_SHARD_PRECREATION_ADVANCE_PERIOD", "2h"),
    ("INFLUXDB_RETENTION_CHECK_INTERVAL", "50ms"),
    ("INFLUXDB_CONTINUOUS_QUERIES_ENABLED", "false"),
];

/// What a continuous query selects and where it stores that, for queries that fail whenever InfluxDB runs them.
const FAILING_QUERIES: [&str; 4] = [
    "mean(v) INTO gone.autogen.h",
    "mean(v) INTO gone_policy.h",
    "mean(text) INTO forever.h",
    "mean(v) AS text INTO forever.m",
];

struct History<'a> {
    influxdb: &'a Client,
    rng: SeededRng,
    now_ns: i64,
    query_count: usize,
}

impl History<'_> {
    fn create_database(&self, database: &str) {
        self.influxdb.run(&format!(
            "CREATE DATABASE {database} WITH SHARD DURATION 1h NAME forever; \
             CREATE RETENTION POLICY short ON {database} DURATION 30d REPLICATION 1 SHARD DURATION 1h"
        ));
    }

    fn write(&mut self, database: &str, policy: &str, hours_ago: i64) {
        let line = format!(
            "m,host=h{} v={},text=\"t\" {}",
            self.rng.below(3),
            self.rng.below(100),
            self.now_ns - hours_ago * HOUR_NS
        );
        let reply = self.influxdb.send(
            "POST",
            &format!("/write?db={database}&rp={policy}"),
            &[],
            line.as_str(),
        );
        assert_eq!(reply.unwrap().status, 204);
    }

    /// The ends of a policy's shard groups, in the format in which InfluxDB prints them.
    fn group_ends(&self, database: &str, policy: &str) -> Vec<String> {
        self.influxdb
            .rows("", "SHOW SHARD GROUPS")
            .into_iter()
            .filter(|row| row[1] == database && row[2] == policy)
            .map(|row| row[4].as_str().unwrap().to_string())
            .collect()
    }

    /// A later timestamp stands for the wait, in which InfluxDB precreates shards that get no point.
    fn pause(&mut self, database: &str, policy: &str) {
        self.write(database, policy, 0);
        let idle_hour = format_hour(self.now_ns + 2 * HOUR_NS);
        wait::until("InfluxDB has precreated a shard", || {
            self.group_ends(database, policy)
                .into_iter()
                .find(|end| *end >= idle_hour)
        });
        self.write(database, policy, -4);
    }

    fn expire(&mut self, database: &str) {
        let alter = |duration: &str| {
            format!("ALTER RETENTION POLICY short ON {database} DURATION {duration}")
        };
        self.write(database, "short", 200);
        self.influxdb.run(&alter("5d"));

        let limit = format_hour(self.now_ns - 150 * HOUR_NS);
        wait::until("InfluxDB has dropped the shard", || {
            let ends = self.group_ends(database, "short");
            ends.iter().all(|end| *end > limit).then_some(())
        });
        self.influxdb.run(&alter("30d"));
    }

    fn add_failing_query(&mut self, database: &str, selection: &str) {
        self.query_count += 1;
        self.influxdb.run(&format!(
            "CREATE DATABASE gone; CREATE RETENTION POLICY gone_policy ON {database} DURATION 1d REPLICATION 1; \
             CREATE CONTINUOUS QUERY q{} ON {database} BEGIN SELECT {selection} FROM m GROUP BY time(1h) END; \
             DROP DATABASE gone; DROP RETENTION POLICY gone_policy ON {database}",
            self.query_count
        ));
    }

    fn take_random_step(&mut self) {
        let database = DATABASES[self.rng.below(2)];
        let policy = POLICIES[self.rng.below(2)];
        let hours_ago = self.rng.below(48) as i64;
        match self.rng.below(12) {
            0 => self.pause(database, policy),
            1 => self.expire(database),
            2 => {
                let selection = FAILING_QUERIES[self.rng.below(FAILING_QUERIES.len())];
                self.add_failing_query(database, selection);
            }
            3 => {
                let statement = format!("DROP SERIES FROM m WHERE host = 'h{}'", self.rng.below(3));
                let _result = self.influxdb.query(database, &statement);
            }
            4 => {
                let shards = self.influxdb.rows("", "SHOW SHARDS");
                if let Some(shard) = shards.get(self.rng.below(shards.len() + 1)) {
                    self.influxdb.run(&format!("DROP SHARD {}", shard[0]));
                }
            }
            5 if hours_ago < 12 => {
                self.influxdb.run(&format!("DROP DATABASE {database}"));
                self.create_database(database);
            }
            _ => self.write(database, policy, hours_ago),
        }
    }
}

/// The start of the hour of a time, as InfluxDB prints it.
fn format_hour(time_ns: i64) -> String {
    jiff::Timestamp::from_nanosecond(time_ns.into())
        .unwrap()
        .strftime("%Y-%m-%dT%H:00:00Z")
        .to_string()
}

fn answers(server: &Client) -> Vec<Value> {
    let statements = POLICIES
        .map(|policy| format!("SELECT v, text FROM {policy}.m GROUP BY host"))
        .join("; ");
    DATABASES
        .into_iter()
        .map(|database| server.query(database, &statements))
        .collect()
}

#[test]
fn takeover_after_a_random_history_finishes_with_influxdbs_answers_and_names_every_query() {
    for seed in random::seeds(2) {
        let influxdb = InfluxDb::start_with(&SETTINGS);
        let mut history = History {
            influxdb: influxdb.client(),
            rng: SeededRng::new(seed),
            now_ns: SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .unwrap()
                .as_nanos() as i64,
            query_count: 0,
        };
        DATABASES
            .into_iter()
            .for_each(|database| history.create_database(database));
        for _ in 0..STEP_COUNT {
            history.take_random_step();
        }

        // Every history ends with each kind of event, since a drop may have removed the earlier ones.
        history.create_database("c");
        history.pause("c", "forever");
        history.expire("c");
        let earlier_queries = history.query_count;
        for selection in FAILING_QUERIES {
            history.add_failing_query("c", selection);
        }
        let expected = answers(influxdb.client());
        let files = influxdb.stop();

        let sandbox = on_volume(files.path(), &[]);
        let node = sandbox.start();

        assert_eq!(answers(node.client()), expected, "seed {seed}");
        assert_eq!(
            node.client().rows("c", "SELECT v FROM m").len(),
            2,
            "seed {seed}"
        );
        let notes = notice(&node)["report"]["notes"].to_string();
        assert!(
            notes.contains(r#"\"c\".\"forever\" has no points from"#),
            "seed {seed}: {notes}"
        );
        let queries = node
            .client()
            .query("", "SHOW CONTINUOUS QUERIES")
            .to_string();
        for number in earlier_queries + 1..=earlier_queries + FAILING_QUERIES.len() {
            let name = format!("QUERY q{number} ");
            assert!(
                notes.contains(&name) || queries.contains(&name),
                "seed {seed}: {name}: {notes}"
            );
        }
    }
}
