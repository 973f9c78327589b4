//! Whatever a route accepts survives a backup and a restore. It also survives an export and an import, unless the
//! export names it as omitted.

use std::collections::BTreeMap;
use std::fs;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, Node, Sandbox, tools};
use serde_json::{Map, Value, json};

/// The fields of each point, by measurement, tags and time.
type Points = BTreeMap<(String, String, i64), Map<String, Value>>;

const PIECES: [&str; 16] = [
    "a", "b", "c", "d", "é", " ", ",", "=", "\"", "\\", "\n", "\r", "\t", "#", "\0", "'",
];
const FLOATS: [f64; 5] = [0.1, -3.0, 1e308, 5e-324, 123_456_789.125];
const SECOND_NS: u64 = 1_000_000_000;

fn text(rng: &mut SeededRng) -> String {
    let length = rng.between(1, 3);
    (0..length)
        .map(|_| PIECES[rng.below(PIECES.len())])
        .collect()
}

fn float(rng: &mut SeededRng) -> f64 {
    FLOATS[rng.below(FLOATS.len())]
}

fn line(rng: &mut SeededRng, time: u64, integer_suffix: char) -> Vec<u8> {
    let escape = |text: String, special: &str| {
        let special = special.chars();
        special.fold(text, |text, ch| text.replace(ch, &format!("\\{ch}")))
    };
    let [measurement, key, value, field] =
        [", ", ",= ", ",= ", ",= "].map(|special| escape(text(rng), special));
    let string = escape(text(rng), "\\\"");
    let integer = rng.next_u64() >> u32::from(integer_suffix == 'i');
    let fields = format!(
        "s{field}=\"{string}\",f={:e},{integer_suffix}={integer}{integer_suffix},t=true",
        float(rng)
    );
    format!("{measurement},{key}={value} {fields} {time}").into_bytes()
}

fn columnar(rng: &mut SeededRng, time: u64) -> Vec<u8> {
    let string = |text: &str| [&[0xd9, text.len() as u8][..], text.as_bytes()].concat();
    let map = |entries: &[(&str, Vec<u8>)]| -> Vec<u8> {
        let encoded = entries
            .iter()
            .flat_map(|(key, value)| [string(key), value.clone()].concat());
        std::iter::once(0x80 | entries.len() as u8)
            .chain(encoded)
            .collect()
    };
    let [measurement, key, value, field, content] = [(); 5].map(|()| text(rng));
    map(&[
        ("measurement", string(&measurement)),
        ("tags", map(&[(key.as_str(), string(&value))])),
        (
            "fields",
            map(&[(field.as_str(), [vec![0x91], string(&content)].concat())]),
        ),
        (
            "timestamps",
            [&[0x91, 0xd3][..], &time.to_be_bytes()].concat(),
        ),
    ])
}

/// A remote write of version 1.0 with one sample. It is short enough for lengths of one byte.
fn remote_write(rng: &mut SeededRng, time_ms: u16) -> Vec<u8> {
    let member =
        |number: u8, bytes: &[u8]| [&[number << 3 | 2, bytes.len() as u8][..], bytes].concat();
    let label = |name: &str, value: &str| {
        member(
            1,
            &[member(1, name.as_bytes()), member(2, value.as_bytes())].concat(),
        )
    };
    let key = if rng.below(4) == 0 {
        String::new()
    } else {
        text(rng)
    };
    let time = [2 << 3, time_ms as u8 | 0x80, (time_ms >> 7) as u8];
    let sample = [&[1 << 3 | 1][..], &float(rng).to_le_bytes(), &time].concat();
    let series = [
        label("__name__", &text(rng)),
        label(&key, &text(rng)),
        member(2, &sample),
    ];
    let message = member(1, &series.concat());
    // A Snappy block that consists of one literal.
    [
        &[message.len() as u8, 60 << 2, message.len() as u8 - 1][..],
        &message,
    ]
    .concat()
}

/// Sends random points to each route, and checks that each accepts many of them.
fn write_random_points(client: &Client, rng: &mut SeededRng) {
    let mut accepted: BTreeMap<&str, usize> = BTreeMap::new();
    for number in 0..100_u16 {
        let time = u64::from(number) * SECOND_NS;
        for (target, media_type, body) in [
            ("/write?db=d", "text/plain", line(rng, time + 1, 'i')),
            (
                "/api/v2/write?bucket=d",
                "text/plain",
                line(rng, time + 2, 'i'),
            ),
            (
                "/api/v3/write_lp?db=d&precision=ns",
                "text/plain",
                line(rng, time + 3, 'u'),
            ),
            (
                "/write?db=d&rp=autogen",
                "application/x-msgpack",
                columnar(rng, time + 4),
            ),
            (
                "/api/v1/prom/write?db=d",
                "application/x-protobuf",
                remote_write(rng, 200 + number),
            ),
        ] {
            let reply = client.send("POST", target, &[("Content-Type", media_type)], &body[..]);
            *accepted.entry(target).or_default() += usize::from(reply.unwrap().status == 204);
        }
    }
    assert!(accepted.values().all(|count| *count >= 20), "{accepted:?}");
}

fn read_points(client: &Client, database: &str) -> Points {
    let document = client.query(database, "SELECT * FROM /(?s).*/ GROUP BY *");
    let mut points = Points::new();
    for series in document["results"][0]["series"]
        .as_array()
        .into_iter()
        .flatten()
    {
        let mut tags = series["tags"].as_object().cloned().unwrap_or_default();
        tags.retain(|_, value| *value != "");
        for row in series["values"].as_array().unwrap() {
            let cells = series["columns"]
                .as_array()
                .unwrap()
                .iter()
                .zip(row.as_array().unwrap());
            let fields = cells.skip(1).filter(|(_, value)| !value.is_null());
            let fields =
                fields.map(|(name, value)| (name.as_str().unwrap().to_string(), value.clone()));
            let key = (
                series["name"].to_string(),
                json!(tags).to_string(),
                row[0].as_i64().unwrap(),
            );
            points.insert(key, fields.collect());
        }
    }
    points
}

#[track_caller]
fn assert_points(client: &Client, database: &str, expected: &Points) {
    let actual = read_points(client, database);
    for key in expected.keys().chain(actual.keys()) {
        assert_eq!(actual.get(key), expected.get(key), "{database}: {key:?}");
    }
}

/// Runs a command against the node, checks its exit status, and returns its standard error.
#[track_caller]
fn run(sandbox: &Sandbox, node: &Node, words: &str, status: i32) -> String {
    let mut command = sandbox.command(&words.split(' ').collect::<Vec<_>>());
    let output = command.args(["--url", node.url()]).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(status), "{words}: {stderr}");
    stderr
}

#[test]
fn random_points_of_every_route_survive_a_restore_and_an_import() {
    let sandbox = Sandbox::new().with("wal", "sync", "\"off\"");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    write_random_points(client, &mut SeededRng::new(seed_or(1)));
    client.write("d", "plain v=1 1");
    client.run("SELECT v INTO d..\"#into\" FROM d..plain");
    let mut expected = read_points(client, "d");
    assert!(expected.len() > 200, "{}", expected.len());

    run(&sandbox, &node, "backup --to backups", 0);
    run(
        &sandbox,
        &node,
        "restore --from backups --db d --as restored",
        0,
    );
    assert_points(client, "restored", &expected);

    let stderr = run(&sandbox, &node, "export --db d --out d.lp", 3);
    let export = fs::read_to_string(sandbox.path().join("d.lp")).unwrap();
    let point_count = expected.len();
    for comment in export
        .lines()
        .filter_map(|line| line.strip_prefix("# OMITTED "))
    {
        let omitted: Value = serde_json::from_str(comment).unwrap();
        let key = |end: &str| {
            let time = omitted[end].as_i64().unwrap();
            (
                omitted["measurement"].to_string(),
                omitted["tags"].to_string(),
                time,
            )
        };
        let (keys, before) = (key("first")..=key("last"), expected.len());
        expected.retain(|key, _| !keys.contains(key));
        assert_eq!(omitted["points"], before - expected.len(), "{comment}");
    }
    let summary = format!("LEFT OUT {} points", point_count - expected.len());
    assert!(stderr.contains(&summary), "{stderr}");
    assert!(expected.len() > point_count / 2, "{stderr}");
    run(&sandbox, &node, "import d.lp --db imported", 0);
    assert_points(client, "imported", &expected);

    client.run("CREATE DATABASE uploaded");
    let reply = client.send("POST", "/api/v1/import?db=uploaded", &[], &export[..]);
    assert_eq!(reply.unwrap().json()["refused"], 0);
    assert_points(client, "uploaded", &expected);
}

#[test]
fn points_that_the_rules_for_new_points_would_reject_are_restored_and_imported() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    // The field has another type in a later shard group, and the escaped string is longer than 1 MiB.
    client.write("d", "mixed v=1i 1\nmixed v=\"text\" 1700000000000000000");
    client.write("d", &format!("long s=\"{}\" 1", "\\\"\n".repeat(400_000)));
    client.run("ALTER RETENTION POLICY autogen ON d PAST LIMIT 1h");
    run(&sandbox, &node, "backup --to backups", 0);
    run(
        &sandbox,
        &node,
        "restore --from backups --db d --as restored",
        0,
    );
    run(&sandbox, &node, "export --db d --out d.lp", 0);
    run(&sandbox, &node, "import d.lp --db imported", 0);
    let digests = |database: &str| {
        client
            .get(&format!("/api/v1/digest?db={database}&by=field"))
            .text()
    };
    assert_eq!(digests("d").lines().count(), 3, "{}", digests("d"));
    for database in ["restored", "imported"] {
        assert_eq!(digests(database), digests("d"), "{database}");
        assert_eq!(client.try_write(database, "m v=1 1").unwrap().status, 400);
    }

    let export = "# INFLUXDB EXPORT: 1970-01-01T00:00:00Z - 2262-04-11T23:47:16Z\nm u=1u\n";
    fs::write(sandbox.path().join("influxdb.lp"), export).unwrap();
    let stderr = run(&sandbox, &node, "import influxdb.lp --db d", 3);
    assert!(stderr.contains("invalid number"), "{stderr}");
}

#[test]
fn restore_splits_requests_that_exceed_the_limits_of_the_node() {
    let sandbox = Sandbox::new()
        .with("server", "max_points_per_request", "50")
        .with("server", "max_body_size_bytes", "3000");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    for batch in 0..10 {
        let lines =
            (0..40).map(|row| format!("m,h={} v={row} {}\n", row % 2 * row, batch * 40 + row));
        client.write("d", &lines.collect::<String>());
    }
    run(&sandbox, &node, "backup --to backups", 0);
    run(
        &sandbox,
        &node,
        "restore --from backups --db d --as restored",
        0,
    );
    assert_points(client, "restored", &read_points(client, "d"));
}

#[test]
fn export_names_a_point_whose_key_is_too_long_for_line_protocol() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", &format!("m,k={} v=1 1", "x".repeat(65_000)));
    client.run(&format!(
        "SELECT v INTO d..{} FROM d..m GROUP BY *",
        "n".repeat(1000)
    ));
    let stderr = run(&sandbox, &node, "export --db d --out d.lp", 3);
    assert!(
        stderr.contains("LEFT OUT 1 points") && stderr.contains("nnn"),
        "{stderr}"
    );
    run(&sandbox, &node, "import d.lp --db imported", 0);
}

#[test]
fn names_that_only_into_can_store_are_restored() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m v=1 1");
    let _written = client.query("d", "SELECT v, v AS time INTO n FROM m");
    run(&sandbox, &node, "backup --to backups", 0);
    run(&sandbox, &node, "restore --from backups --db d --as e", 0);
    let [original, restored] = ["d", "e"].map(|name| {
        client
            .get(&format!("/api/v1/digest?db={name}&by=field"))
            .text()
    });
    assert!(original.contains("\"time\""), "{original}");
    assert_eq!(restored, original);
}

#[test]
fn query_prints_floats_of_full_precision_unchanged() {
    let mut rng = SeededRng::new(seed_or(1));
    let values: Vec<f64> = (0..1000).map(|_| rng.next_u64() as f64 / 1e17).collect();
    let lines: String = values
        .iter()
        .enumerate()
        .map(|(time, value)| format!("m v={value} {time}\n"))
        .collect();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", &lines);

    let mut command = sandbox.command(&["query", "--db", "d", "--output", "csv"]);
    let csv = tools::run(command.args(["--url", node.url(), "SELECT v FROM m"]));

    let printed: Vec<f64> = csv
        .lines()
        .filter_map(|line| line.rsplit(',').next()?.parse().ok())
        .collect();
    assert_eq!(printed, values);
}
