//! Writes to a real InfluxDB, then reads its backups and directories: the values must be exactly those that the server
//! returns. `scripts/setup tests` installs the server.

// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod bit_flips;
mod directories;
mod increments;
mod names;
mod server;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use influxdb_files::{
    Corruption, CorruptionKind, Dataset, Error, FindOptions, InfluxSource, SeriesRows, Values, open,
};
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::Value;

use server::InfluxServer;

/// Typed values as text, keyed by database, policy, series and field, then by time.
type PointMap = BTreeMap<[String; 4], BTreeMap<i64, String>>;

const SECOND: i64 = 1_000_000_000;
const WEEK: i64 = 7 * 86_400 * SECOND;
/// A Monday, the day on which shard groups begin.
const MONDAY: i64 = 2_800 * WEEK + 4 * 86_400 * SECOND;

#[test]
fn all_values_match_real_influxdb() {
    let mut server = InfluxServer::start();
    server.query(
        "CREATE DATABASE plant; CREATE DATABASE latin; \
        CREATE RETENTION POLICY \"two words\" ON plant DURATION INF REPLICATION 1 SHARD DURATION 1d",
    );
    server.write("plant", "autogen", dense_lines(0..2_500, 10, 0));
    server.write("plant", "autogen", edge_case_lines());
    server.write("plant", "two%20words", dense_lines(0..200, 3_600, 7));
    let latin = b"m,t=20\xb0C s=\"\xfc\" 1\nm s=\"\xb0\" 2\n";
    server.write("latin", "autogen", latin);
    // A backup flushes the WAL to TSM files, so later writes go to a second generation.
    server.backup("portable", &["-portable"]);

    server.write("plant", "autogen", dense_lines(1_200..3_500, 10, 1));
    delete(&server, 1_000);
    server.write("plant", "autogen", dense_lines(1_900..1_950, 10, 2));
    let expected = query_all_points(&server);
    let portable = server.backup("portable", &["-portable"]);
    assert_same_points(&read(&portable).0, &expected);
    server.backup("legacy", &["-database", "plant"]);
    let legacy = server.backup("legacy", &["-database", "latin"]);
    assert_same_points(&read(&legacy).0, &expected);

    // The following writes and deletes are not flushed and stay in the WAL.
    server.write("plant", "autogen", dense_lines(3_000..4_000, 10, 3));
    delete(&server, 3_100);
    server.write("plant", "autogen", dense_lines(3_190..3_210, 10, 4));
    let expected = query_all_points(&server);
    server.kill();
    let (content, invalid_utf8_count) = read(server.directory());
    assert_same_points(&content, &expected);
    // One tag value and two string values.
    assert_eq!(invalid_utf8_count, 3);
}

/// Generates points for four series, `seconds` apart and starting on a Monday. Each `round` produces different values
/// and its own extra field.
fn dense_lines(rows: Range<i64>, seconds: i64, round: i64) -> String {
    let lines = rows.flat_map(|row| {
        let time = MONDAY + row * seconds * SECOND;
        let (float, integer) = ((row * 37 % 1_000 + round) as f64 / 8.0, row * row + round);
        let boolean = row % 3 == round;
        (0..4).map(move |host| {
            format!(
                "dense,host=h{host} f={float},i={integer}i,b={boolean},s=\"{round} {row}\",round{round}=1 {time}\n"
            )
        })
    });
    lines.collect()
}

/// Names with escapes, values and times at their limits, and a field whose type differs from shard to shard.
fn edge_case_lines() -> String {
    let mut lines =
        String::from(r#"°C\,\ a=b\c,k\=\,\ 1=v\=\,\ 1\2,z="q" f\=\,\ "=1,°="\"\\ °",v#!~#w=1i 1"#);
    for (time, float, integer) in [
        (i64::MIN + 2, f64::MAX, i64::MIN),
        (-1, -0.0, -1),
        (0, f64::from_bits(1), 0),
        (1, 3.0, 1),
        (i64::MAX - 1, f64::MIN, i64::MAX),
    ] {
        lines += &format!("\nlimits f={float},i={integer}i,s=\"\" {time}");
    }
    lines += &format!("\nlimits s=\"{}\" 2", "long ".repeat(12_000));
    for (week, value) in ["1", "2i", "true", "\"text\"", "5"].iter().enumerate() {
        lines += &format!("\nchange v={value} {}", MONDAY + week as i64 * WEEK);
    }
    // Most deltas are small, but a few are too large for simple8b packing.
    for row in 0..1_500 {
        let time = row / 500 * 30 * WEEK + row * row;
        lines += &format!("\nirregular v={} {time}", time % 1_013);
    }
    for name in ["dropped", "dropped_again"] {
        lines += &format!("\n{name},t=a v=1 1\n{name},t=b v=1 {MONDAY}");
    }
    lines
}

/// Performs four kinds of delete: 100 points of one series starting at `row`, the first points of another series, a
/// whole series, and a whole measurement. The measurement is then recreated with another field type.
fn delete(server: &InfluxServer, row: i64) {
    let start = MONDAY + row * 10 * SECOND;
    let end = start + 1_000 * SECOND;
    server.query(&format!(
        "DELETE FROM dense WHERE host = 'h1' AND time >= {start} AND time < {end}; \
        DELETE FROM irregular WHERE time < {row}; \
        DROP SERIES FROM dropped WHERE t = 'a'; DROP MEASUREMENT dropped_again"
    ));
    let point = format!("dropped_again,t=b v={row}i 5");
    server.write("plant", "autogen", point);
}

fn assert_same_points(actual: &PointMap, expected: &PointMap) {
    assert!(!expected.is_empty());
    for field_key in actual.keys().chain(expected.keys()) {
        let (actual, expected) = (actual.get(field_key), expected.get(field_key));
        assert!(
            actual == expected,
            "{field_key:?}\nread {actual:.300?}\nexpected {expected:.300?}"
        );
    }
}

/// Queries all points from the server.
fn query_all_points(server: &InfluxServer) -> PointMap {
    let mut content = PointMap::new();
    for [database, policy, condition] in server.shards() {
        for series in server.points(&database, &policy, &condition) {
            let text = |value: &Value| value.as_str().expect("a text").to_string();
            let tags = series["tags"].as_object().into_iter().flatten();
            let tags = tags.map(|(key, value)| (key.clone(), text(value)));
            // Tags that only other series of the measurement have are returned as empty.
            let tags = tags.filter(|(_, value)| !value.is_empty()).collect();
            let key = series_key(&text(&series["name"]), tags);
            let columns = series["columns"].as_array().expect("columns");
            for row in series["values"].as_array().expect("rows") {
                let values = columns.iter().zip(row.as_array().expect("a row"));
                for (field, value) in values.skip(1).filter(|(_, value)| !value.is_null()) {
                    let field_key = [database.clone(), policy.clone(), key.clone(), text(field)];
                    let time = row[0].as_i64().expect("a time");
                    let values = content.entry(field_key).or_default();
                    values.insert(time, format!("{value:?}"));
                }
            }
        }
    }
    content
}

/// Set `TEST_SEED` to try other cases.
fn seeded_rng() -> StdRng {
    StdRng::seed_from_u64(test_support::random::seed_or(1))
}

fn open_path(path: &Path) -> Result<Dataset, Error> {
    open(&InfluxSource::find(path, &FindOptions::default())?)
}

fn read_dataset(dataset: &Dataset) -> Result<(PointMap, Vec<Corruption>), Error> {
    let (mut content, mut corruptions) = (PointMap::new(), Vec::new());
    for shard in &dataset.shards {
        for batch in shard.read()? {
            match batch {
                Ok(rows) => add_rows(&mut content, [&shard.database, &shard.policy], rows),
                Err(corruption) => corruptions.push(corruption),
            }
        }
    }
    Ok((content, corruptions))
}

/// Reads all points from intact files. Also returns the number of invalid UTF-8 names and strings.
fn read(path: &Path) -> (PointMap, usize) {
    let dataset = open_path(path).expect("a dataset");
    assert_eq!(dataset.unread, []);
    let (content, corruptions) = read_dataset(&dataset).expect("readable shards");
    let replaced = corruptions
        .iter()
        .map(|corruption| match corruption.reason {
            CorruptionKind::InvalidUtf8Name => 1,
            CorruptionKind::InvalidUtf8Strings(count) => count,
            _ => panic!("{corruption}"),
        });
    (content, replaced.sum())
}

fn add_rows(content: &mut PointMap, [database, policy]: [&String; 2], rows: SeriesRows) {
    let key = series_key(&rows.measurement, rows.tags);
    for (field, column) in rows.fields {
        let field_key = [database.clone(), policy.clone(), key.clone(), field];
        let values = content.entry(field_key.clone()).or_default();
        for (row, time) in rows.times.iter().enumerate() {
            let value = match &column.values {
                Values::Float(values) => Value::from(values[row]),
                Values::Integer(values) => Value::from(values[row]),
                Values::Boolean(values) => Value::from(values[row]),
                Values::Unsigned(values) => Value::from(values[row]),
                Values::String(values) => Value::from(values.get(row)),
            };
            if column.present.as_ref().is_none_or(|present| present[row]) {
                let previous = values.insert(*time, format!("{value:?}"));
                assert_eq!(previous, None, "{field_key:?} has {time} twice");
            }
        }
    }
}

fn series_key(measurement: &str, mut tags: Vec<(String, String)>) -> String {
    tags.sort_unstable();
    format!("{measurement:?} {tags:?}")
}
