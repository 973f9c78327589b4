//! Compares the statements that read little with equivalent ones that read everything.

use std::ops::Range;

use process_tests::random::{SeededRng, seeds_from_env};
use process_tests::{Client, Sandbox};
use serde_json::{Value, json};

const HOSTS: u64 = 7;
/// Each day is a shard group.
const DAY_MINUTES: u64 = 24 * 60;
const MINUTES: u64 = 3 * DAY_MINUTES;

const TAG_CONDITIONS: &[&str] = &[
    "",
    "",
    "",
    " AND host != 'h1'",
    " AND site = ''",
    " AND site != host",
];
const FIELD_CONDITIONS: &[&str] = &[
    "",
    "",
    " AND state = 'on'",
    " AND state = 'alarm'",
    " AND state = 'off'",
    " AND v > 2",
    " AND rare >= 0",
    " AND burst > 0",
    " AND state != 'on' AND v < 1",
    " AND (host = 'h2' OR state = 'alarm')",
];

fn pick(rng: &mut SeededRng, choices: &[&'static str]) -> &'static str {
    choices[rng.below(choices.len())]
}

/// Times and values often tie, and `id` tells the points apart. Some hosts lack a tag, and one never has `v`.
fn random_line(rng: &mut SeededRng, host: u64, second: u64) -> String {
    let minute = second / 60;
    let site = ["", ",site=h1", ",site=east"][host as usize % 3];
    let state = if rng.below(400) == 0 {
        "alarm"
    } else {
        pick(rng, &["on", "idle"])
    };
    // The type of this field changes between shard groups.
    let suffix = if minute / DAY_MINUTES == 1 { ".5" } else { "i" };

    let optional_fields = [
        (minute % 2_100 == 600, format!(",burst={}", rng.below(3))),
        (
            host != 4 && rng.below(4) > 0,
            format!(",v={}.{}", rng.below(3), rng.below(2)),
        ),
        (rng.below(300) == 0, format!(",rare={}i", rng.below(2))),
        (rng.below(5) > 0, format!(",state=\"{state}\"")),
        (rng.below(3) == 0, format!(",ok={}", rng.below(2) == 0)),
        (
            rng.below(9) == 0,
            format!(",mixed={}{suffix}", rng.below(3)),
        ),
    ];
    let fields: String = optional_fields
        .into_iter()
        .filter_map(|(is_present, field)| is_present.then_some(field))
        .collect();
    format!(
        "m,host=h{host}{site} id={}i{fields} {}\n",
        rng.below(1_000_000),
        second * 1_000_000_000
    )
}

fn random_minutes(rng: &mut SeededRng) -> Range<u64> {
    let start = rng.below_u64(MINUTES);
    start..rng.between(start + 1, MINUTES)
}

/// Some hosts live only for a while, and some report at irregular times.
fn write_history(client: &Client, rng: &mut SeededRng) {
    let mut lines = String::new();
    for host in 0..HOSTS {
        let life = if host < 3 {
            0..MINUTES
        } else {
            random_minutes(rng)
        };
        for minute in life.filter(|minute| minute % 3 == 0) {
            if host % 2 == 0 || rng.below(5) > 0 {
                lines += &random_line(rng, host, minute * 60);
            }
        }
    }
    client.write("db", &lines);
}

/// A third of these fall on times that the history may have.
fn write_late_points(client: &Client, rng: &mut SeededRng) {
    let mut lines = String::new();
    for _ in 0..3 {
        let host = rng.below_u64(HOSTS);
        for minute in random_minutes(rng).step_by(100) {
            lines += &random_line(rng, host, minute * 60);
        }
    }
    client.write("db", &lines);
}

fn delete_points(client: &Client, rng: &mut SeededRng) {
    let start = rng.below_u64(MINUTES);
    for condition in [
        format!("host = 'h{}' AND time >= {start}m", rng.below_u64(HOSTS)),
        time_condition(&(start / 2..start / 2 + 200)),
    ] {
        let _response = client.query("db", &format!("DELETE FROM m WHERE {condition}"));
    }
}

fn time_condition(minutes: &Range<u64>) -> String {
    format!("time >= {}m AND time < {}m", minutes.start, minutes.end)
}

fn query_series(client: &Client, statement: &str) -> Vec<Value> {
    let response = client.query("db", statement);
    response["results"][0]["series"]
        .as_array()
        .cloned()
        .unwrap_or_default()
}

/// The clauses that a statement shares with its equivalent.
struct Clauses {
    minutes: Range<u64>,
    tag_condition: &'static str,
    field_condition: &'static str,
    group_by: &'static str,
    order: &'static str,
}

/// A statement, and the series that it should return.
type Case = (String, Vec<Value>);

impl Clauses {
    fn random(rng: &mut SeededRng) -> Self {
        Self {
            minutes: if rng.below(3) == 0 {
                0..MINUTES
            } else {
                random_minutes(rng)
            },
            tag_condition: pick(rng, TAG_CONDITIONS),
            field_condition: pick(rng, FIELD_CONDITIONS),
            group_by: pick(
                rng,
                &["", "GROUP BY host", "GROUP BY site", "GROUP BY host, site"],
            ),
            order: pick(rng, &["", "ORDER BY time DESC"]),
        }
    }

    fn select(&self, columns: &str) -> String {
        let Self {
            tag_condition,
            field_condition,
            group_by,
            order,
            ..
        } = self;
        let time = time_condition(&self.minutes);
        format!(
            "SELECT {columns} FROM m WHERE {time}{tag_condition}{field_condition} {group_by} {order}"
        )
    }

    /// A selector over a subquery gets all of its rows.
    fn selector_case(&self, client: &Client, rng: &mut SeededRng) -> Case {
        let function = pick(rng, &["first", "last"]);
        let field = pick(
            rng,
            &[
                "v",
                "v::integer",
                "rare",
                "state",
                "ok",
                "mixed",
                "mixed::integer",
                "burst",
            ],
        );
        let others = pick(rng, &["", "", ", id", ", id, host"]);

        let rows = self.select(&format!("{field} AS selected{others}"));
        let reference = format!(
            "SELECT {function}(selected){others} FROM ({rows}) {} {}",
            self.group_by, self.order
        );
        (
            self.select(&format!("{function}({field}){others}")),
            query_series(client, &reference),
        )
    }

    fn limit_case(&self, client: &Client, rng: &mut SeededRng) -> Case {
        let unlimited = self.select(pick(rng, &["*", "v", "rare, host", "state, mixed"]));
        let limit = [1, 2, 10, 150][rng.below(4)];
        let offset = rng.below(2) * 3;

        let mut expected = query_series(client, &unlimited);
        for series in &mut expected {
            let rows = series["values"].as_array().unwrap();
            series["values"] = rows.iter().skip(offset).take(limit).cloned().collect();
        }
        expected.retain(|series| series["values"] != json!([]));
        (
            format!("{unlimited} LIMIT {limit} OFFSET {offset}"),
            expected,
        )
    }

    /// A group counts if it has any point in the shard groups of the time range.
    fn page_case(&self, client: &Client, rng: &mut SeededRng) -> Case {
        let unlimited = self.select(pick(
            rng,
            &["rare", "count(v)", "last(v), id", "top(id, host, 2)"],
        ));
        let limit = 1 + rng.below(3);
        let offset = rng.below(3);

        let whole_days = Self {
            minutes: self.minutes.start / DAY_MINUTES * DAY_MINUTES
                ..self.minutes.end.next_multiple_of(DAY_MINUTES),
            field_condition: "",
            ..*self
        };
        let mut groups = query_series(client, &whole_days.select("count(id)"));
        groups.sort_by_key(encode_tags);
        let page: Vec<String> = groups
            .iter()
            .skip(offset)
            .take(limit)
            .map(encode_tags)
            .collect();

        let mut expected = query_series(client, &unlimited);
        expected.retain(|series| page.contains(&encode_tags(series)));
        (
            format!("{unlimited} SLIMIT {limit} SOFFSET {offset}"),
            expected,
        )
    }
}

/// The text by which InfluxDB orders groups.
fn encode_tags(series: &Value) -> String {
    let (keys, values): (Vec<&str>, Vec<&str>) = ["host", "site"]
        .into_iter()
        .filter_map(|key| Some((key, series["tags"][key].as_str()?)))
        .filter(|(_, value)| !value.is_empty())
        .unzip();
    [keys, values].concat().join("|")
}

#[test]
fn selectors_over_series_of_many_pages_match_statements_that_read_everything() {
    for seed in seeds_from_env("READ_SEEDS", 1) {
        let rng = &mut SeededRng::new(seed);
        let sandbox = Sandbox::new();
        let node = sandbox.start();
        let client = node.client();
        client.run("CREATE DATABASE db WITH SHARD DURATION 1d");

        let mut lines = String::new();
        for second in (0..MINUTES * 60).step_by(5) {
            let irregular_second = second + rng.below_u64(2);
            lines += &random_line(rng, 2, second);
            lines += &random_line(rng, 4, irregular_second);
        }
        client.write("db", &lines);
        client.flush();

        for _ in 0..100 {
            let (statement, expected) = Clauses::random(rng).selector_case(client, rng);
            assert_eq!(
                query_series(client, &statement),
                expected,
                "TEST_SEED={seed}: {statement}"
            );
        }
    }
}

#[test]
fn selectors_limits_and_pages_match_statements_that_read_everything() {
    type Change = fn(&Client, &mut SeededRng);
    let changes: [(&str, Change); 6] = [
        ("the first write", write_history),
        ("the first flush", |client, _| client.flush()),
        ("late points", write_late_points),
        ("the second flush", |client, _| client.flush()),
        ("deletes", delete_points),
        ("a repeated import", write_history),
    ];

    for seed in seeds_from_env("READ_SEEDS", 2) {
        let rng = &mut SeededRng::new(seed);
        // Without a cache, a search takes larger steps.
        let page_cache_mb = if seed % 2 == 0 { "0" } else { "64" };
        let sandbox = Sandbox::new().with("compaction", "enabled", "false").with(
            "query",
            "page_cache_mb",
            page_cache_mb,
        );
        let node = sandbox.start();
        let client = node.client();
        client.run("CREATE DATABASE db WITH SHARD DURATION 1d");

        for (name, change) in changes {
            change(client, rng);

            let mut non_empty_count = 0;
            for _ in 0..30 {
                for new_case in [
                    Clauses::selector_case,
                    Clauses::limit_case,
                    Clauses::page_case,
                ] {
                    let (statement, expected) = new_case(&Clauses::random(rng), client, rng);
                    assert_eq!(
                        query_series(client, &statement),
                        expected,
                        "TEST_SEED={seed}, after {name}: {statement}"
                    );
                    non_empty_count += usize::from(!expected.is_empty());
                }
            }
            assert!(
                non_empty_count > 25,
                "TEST_SEED={seed}, after {name}: only {non_empty_count} answers have rows"
            );
        }
    }
}
