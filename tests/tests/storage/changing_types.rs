//! Sparse fields whose types change between shard groups are read alike, whatever the files.

use std::collections::BTreeMap;
use std::ops::Range;

use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Sandbox};
use serde_json::{Value, json};

const DAY_SECONDS: usize = 86_400;
/// A Monday just after the start of a slot of 512 days.
const FIRST_DAY: usize = 19_457;
const WEEKS: usize = 70;
const FIELDS: [&str; 2] = ["a", "b"];

/// The values by their field and their time in seconds.
type Model = BTreeMap<(&'static str, usize), Value>;

fn seconds(week: usize) -> Range<usize> {
    let start = (FIRST_DAY + 7 * week) * DAY_SECONDS;
    start..start + 7 * DAY_SECONDS
}

/// Each field gets a random type in each week, mostly float, and a value on some of its days.
fn random_model(rng: &mut SeededRng) -> Model {
    let mut model = Model::new();
    for week in 0..WEEKS {
        for field in FIELDS {
            let kind = rng.below(8);
            for time in seconds(week).step_by(DAY_SECONDS) {
                let number = rng.below(100);
                let value = match kind {
                    0 => json!(format!("text{number}")),
                    1 => json!(number < 50),
                    2 => json!(number),
                    _ => json!(number as f64 + 0.5),
                };
                if rng.below(5) < 2 {
                    model.insert((field, time), value);
                }
            }
        }
    }
    model
}

fn write(client: &Client, model: &Model, times: Range<usize>) {
    let mut lines = String::new();
    for ((field, time), value) in model.iter().filter(|((_, time), _)| times.contains(time)) {
        let suffix = if value.is_u64() { "i" } else { "" };
        lines += &format!("m {field}={value}{suffix} {time}000000000\n");
    }
    client.write("d", &lines);
}

fn flux_values(client: &Client, database: &str, field: &str, times: &Range<usize>) -> Vec<Value> {
    let script = format!(
        r#"from(bucket: "{database}") |> range(start: {}, stop: {})
        |> filter(fn: (r) => r._field == "{field}") |> keep(columns: ["_value"])"#,
        times.start, times.end
    );
    let headers = [("Content-Type", "application/vnd.flux")];
    let reply = client
        .send("POST", "/api/v2/query", &headers, script.as_str())
        .unwrap();
    assert_eq!(reply.status, 200, "{}", reply.text());

    reply
        .text()
        .lines()
        .filter_map(|line| line.strip_prefix(",_result,0,"))
        .map(|cell| serde_json::from_str(cell).unwrap_or_else(|_| json!(cell)))
        .collect()
}

fn influxql_values(
    client: &Client,
    database: &str,
    field: &str,
    times: &Range<usize>,
) -> Vec<Value> {
    let statement = format!(
        "SELECT {field} FROM m WHERE time >= {}s AND time < {}s",
        times.start, times.end
    );
    client
        .rows(database, &statement)
        .iter()
        .map(|row| row[1].clone())
        .collect()
}

/// The first use of a file's spans repairs them for all others, so each of these must come first once.
#[derive(Debug, Clone, Copy)]
enum Check {
    InfluxQl,
    Flux,
    Copy,
    Write,
}

impl Check {
    const ALL: [Self; 4] = [Self::InfluxQl, Self::Flux, Self::Copy, Self::Write];

    fn run(self, client: &Client, model: &Model, state: &str) {
        let database = match self {
            Self::InfluxQl | Self::Flux => "d",
            Self::Write => return write(client, model, 0..usize::MAX),
            Self::Copy => {
                client.run("DROP DATABASE copy; CREATE DATABASE copy");
                client.run("SELECT * INTO copy..:MEASUREMENT FROM d..m GROUP BY *");
                "copy"
            }
        };

        for times in (0..WEEKS).rev().map(seconds) {
            for field in FIELDS {
                let found = match self {
                    Self::Flux => flux_values(client, database, field, &times),
                    _ => influxql_values(client, database, field, &times),
                };
                let wanted: Vec<_> = model
                    .range((field, times.start)..(field, times.end))
                    .map(|(_, value)| value.clone())
                    .collect();
                assert_eq!(found, wanted, "{self:?} of {field} in {times:?}, {state}");
            }
        }
    }
}

fn compact(client: &Client) {
    let reply = client
        .send("POST", "/api/v1/compact", &[], r#"{"wait_secs": 60}"#)
        .unwrap();
    assert_eq!(reply.status, 200, "{}", reply.text());
}

#[test]
fn random_sparse_fields_keep_their_values_through_flushes_combining_and_a_rebuild() {
    let mut rng = SeededRng::new(seed());
    for check in Check::ALL {
        let model = random_model(&mut rng);
        let sandbox = Sandbox::new();
        let node = sandbox.start();
        let client = node.client();
        client.run("CREATE DATABASE d");

        let middle = seconds(rng.below(WEEKS)).start;
        write(client, &model, 0..middle);
        client.flush();
        write(client, &model, middle..usize::MAX);
        check.run(client, &model, "partly in memory");
        client.flush();
        check.run(client, &model, "flushed");
        compact(client);
        check.run(client, &model, "combined");
        node.stop();

        let node = sandbox.start();
        check.run(node.client(), &model, "restarted");
        node.stop();

        std::fs::remove_dir_all(sandbox.path().join("meta")).unwrap();
        let (is_rebuilt, output) = sandbox.run_with_config(&["recover", "--from", "files"]);
        assert!(is_rebuilt, "{output}");
        check.run(sandbox.start().client(), &model, "rebuilt");
    }
}

#[test]
fn field_gets_its_second_type_in_a_late_gap_of_a_file_with_many() {
    let node = Sandbox::new().start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let numbers = (0..WEEKS)
        .step_by(2)
        .map(|week| (("a", seconds(week).start), json!(0.5)))
        .collect();
    write(client, &numbers, 0..usize::MAX);
    compact(client);

    let gap = seconds(WEEKS - 3);
    client.write("d", &format!("m a=true {}000000000", gap.start));
    assert_eq!(influxql_values(client, "d", "a", &gap), [true]);
}

#[test]
fn deleted_week_of_a_file_takes_another_type_at_once() {
    let node = Sandbox::new().start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let numbers = (0..4)
        .map(|week| (("a", seconds(week).start), json!(0.5)))
        .collect();
    write(client, &numbers, 0..usize::MAX);
    client.flush();

    let week = seconds(1);
    let _deleted = client.query(
        "d",
        &format!(
            "DELETE FROM m WHERE time >= {}s AND time < {}s",
            week.start, week.end
        ),
    );
    assert_eq!(client.rows("d", "SHOW SHARDS").len(), 3);

    client.write("d", &format!("m a=true {}000000000", week.start));
    assert_eq!(influxql_values(client, "d", "a", &week), [true]);
}
