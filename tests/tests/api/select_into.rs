//! `SELECT … INTO` where one field name has several types, or the copy fails.

mod overwrites;
mod whole_buckets;

use std::collections::BTreeSet;

use process_tests::random::SeededRng;
use process_tests::{Client, Sandbox};
use serde_json::json;

const DAY_NS: u64 = 86_400_000_000_000;
const WEEK_NS: u64 = 7 * DAY_NS;
const MONDAY_NS: u64 = 4 * DAY_NS;

/// All points of a database as line protocol, which shows their types.
fn export(client: &Client, database: &str) -> BTreeSet<String> {
    let text = client.get(&format!("/api/v1/export?db={database}")).text();
    let points = text.lines().filter(|line| line.starts_with('m'));
    // The fields of a point may come in any order.
    let values = points.flat_map(|line| {
        let [series, fields, time] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}");
        };
        fields
            .split(',')
            .map(move |field| format!("{series} {field} {time}"))
    });
    values.collect()
}

/// Generates random points. Each field gets a random type per measurement. If `types_vary`, the type is also chosen
/// anew for each shard group.
fn random_points(rng: &mut SeededRng, types_vary: bool) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for (measurement, field) in (0..5).flat_map(|m| [(m, "value"), (m, "other")]) {
        let mut kind = rng.below(4);
        for week in 0..4 {
            if types_vary {
                kind = rng.below(4);
            }
            for time in (0..rng.between(0, 3)).map(|row| week * WEEK_NS + row) {
                let number = rng.between(0, 99);
                let value = match kind {
                    0 => format!("{number}.5"),
                    1 => format!("{}i", (1_u64 << 53) + 2 * number + 1),
                    2 => format!("\"text{number}\""),
                    _ => number.is_multiple_of(2).to_string(),
                };
                let tags = ["", ",host=a", ",room=b"][rng.below(3)];
                lines.insert(format!("m{measurement}{tags} {field}={value} {time}"));
            }
        }
    }
    lines
}

#[test]
fn database_copy_preserves_value_types() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    for seed in 1..=8 {
        let types_vary = seed % 2 == 0;
        let points = random_points(&mut SeededRng::new(seed), types_vary);
        client.run("DROP DATABASE d; CREATE DATABASE d");
        client.write("d", &Vec::from_iter(points.iter().cloned()).join("\n"));
        let mut sources = vec!["/.*/", "m0, m1, /^m[2-4]/"];
        if !types_vary {
            sources.push("(SELECT * FROM /.*/ GROUP BY *)");
        }
        for source in sources {
            client.run("DROP DATABASE copy; CREATE DATABASE copy");
            let _result = client.query(
                "d",
                &format!("SELECT * INTO copy..:MEASUREMENT FROM {source} GROUP BY *"),
            );
            assert_eq!(export(client, "copy"), points, "seed {seed}, {source}");
        }
    }
}

#[test]
fn copy_of_a_lengthened_group_has_all_numbers_and_keeps_the_integers_that_it_can() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let days = [0, 7, 8, 9, 14];
    let lines = |values: [&str; 5]| {
        let line = |(day, value)| format!("m v={value} {}", MONDAY_NS + day * DAY_NS);
        days.into_iter()
            .zip(values)
            .map(line)
            .collect::<BTreeSet<String>>()
    };
    let original = lines(["1i", "2i", "3.5", "4i", "5i"]);
    client.run("CREATE DATABASE d WITH SHARD DURATION 1d NAME autogen");
    client.write("d", &Vec::from_iter(original.iter().cloned()).join("\n"));
    client.run("ALTER RETENTION POLICY autogen ON d SHARD DURATION 7d");

    for (duration, expected) in [
        ("7d", lines(["1i", "2", "3.5", "4", "5i"])),
        ("1d", original),
    ] {
        client.run(&format!(
            "DROP DATABASE copy; CREATE DATABASE copy WITH SHARD DURATION {duration} NAME autogen"
        ));

        client.run("SELECT * INTO copy.autogen.:MEASUREMENT FROM d.autogen./.*/ GROUP BY *");

        assert_eq!(export(client, "copy"), expected, "{duration}");
    }
}

#[test]
fn widened_copy_has_the_same_types_in_one_batch_and_in_many() {
    let sandbox =
        Sandbox::new()
            .with("write", "widen_integers", "true")
            .with("query", "memory_max_mb", "8");
    let node = sandbox.start();
    let client = node.client();
    let text = "x".repeat(200);
    let integers = |name: &str, rows: u64| -> String {
        (0..rows)
            .map(|row| format!("{name} v=1i,text=\"{text}\" {row}\n"))
            .collect()
    };
    client.run("CREATE DATABASE d; CREATE DATABASE copy");
    client.write("d", &(integers("few", 2) + &integers("many", 12_000)));
    client.write("d", &format!("few v=0.5 {WEEK_NS}\nmany v=0.5 {WEEK_NS}"));

    client.run("SELECT * INTO copy..:MEASUREMENT FROM d../.*/ GROUP BY *");

    for measurement in ["few", "many"] {
        let fields = client.rows("copy", &format!("SHOW FIELD KEYS FROM {measurement}"));
        assert_eq!(
            json!(fields),
            json!([["text", "string"], ["v", "float"], ["v", "integer"]]),
            "{measurement}"
        );
    }
    assert_eq!(
        client.rows("copy", "SELECT count(v) FROM many")[0][1],
        12_001
    );
}

#[test]
fn aggregate_of_integers_keeps_its_digits_if_other_times_have_floats() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let line = format!("m v=9007199254740993i {WEEK_NS}");
    client.run("CREATE DATABASE d; CREATE DATABASE copy");
    client.write("d", &format!("m v=0.5 0\n{line}\nm v=0.5 {}", 2 * WEEK_NS));

    client.run(&format!(
        "SELECT last(v) AS v INTO copy..:MEASUREMENT FROM d..m WHERE time = {WEEK_NS}"
    ));

    assert_eq!(export(client, "copy"), BTreeSet::from([line]));
}

#[test]
fn columns_with_one_alias_become_one_field_with_the_last_value_of_each_row() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE DATABASE copy");
    client.write(
        "d",
        "m,host=a f=1,s=\"s\" 1\nm,host=b g=2,t=\"t\" 1\nm,host=c f=3,g=4,s=\"u\",t=\"v\" 1\nm,host=c f=5 2",
    );

    client.run("SELECT f AS x, s AS y, g AS x, t AS y INTO copy..m FROM d..m GROUP BY *");

    assert_eq!(
        Vec::from_iter(export(client, "copy")),
        [
            "m,host=a x=1 1",
            "m,host=a y=\"s\" 1",
            "m,host=b x=2 1",
            "m,host=b y=\"t\" 1",
            "m,host=c x=4 1",
            "m,host=c x=5 2",
            "m,host=c y=\"v\" 1",
        ]
    );
}

#[test]
fn copy_reports_the_rejected_points_of_all_its_batches() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d WITH SHARD DURATION 1d NAME autogen; CREATE DATABASE copy");
    client.write(
        "d",
        &format!("m v=1i 0\nm v=\"text\" {DAY_NS}\nm v=true {}", 2 * DAY_NS),
    );

    let answer = client
        .try_query("d", "SELECT * INTO copy..:MEASUREMENT FROM m GROUP BY *")
        .unwrap()
        .text();

    assert!(answer.contains("dropped=2"), "{answer}");
    assert_eq!(Vec::from_iter(export(client, "copy")), ["m v=1i 0"]);
}

#[test]
fn select_into_can_aggregate_a_field_whose_type_differs_by_measurement() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE DATABASE copy");
    client.write(
        "d",
        "m1 value=1.5 1\nm2 value=\"open\",other=4 1\nm3 value=3i 1\nm4 value=4i 1",
    );
    // Simulates a result for `m4` that an earlier version stored as a float.
    client.write("copy", "m4 last=0 0");
    for select in ["last(value)", "mean(value), sum(other)"] {
        let written = client.rows(
            "d",
            &format!("SELECT {select} INTO copy..:MEASUREMENT FROM /.*/"),
        );
        assert_eq!(written[0][1], json!(4), "{select}");
    }
    let expected = [
        "m1 last=1.5 1",
        "m1 mean=1.5 0",
        "m2 last=\"open\" 1",
        "m2 sum=4 0",
        "m3 last=3i 1",
        "m3 mean=3 0",
        "m4 last=0 0",
        "m4 last=4 1",
        "m4 mean=4 0",
    ];
    assert_eq!(export(client, "copy"), expected.map(String::from).into());
}

#[test]
fn copy_that_fails_gets_an_error_status_in_csv() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m v=1 1\ntext v=\"a\" 1");

    for (target, status) in [
        ("copy", 200),
        ("text", 400),
        ("missing.m", 400),
        ("missing..m", 400),
    ] {
        let path = format!("/query?db=d&q=SELECT+v+INTO+{target}+FROM+m");
        let reply = client
            .send("POST", &path, &[("Accept", "application/csv")], ())
            .unwrap();

        assert_eq!(reply.status, status, "{target}: {}", reply.text());
    }
}
