//! After a correction, every reader and every copy of the data agrees with a database that was written correctly.

use process_tests::client::url_encode;
use process_tests::cluster::wipe;
use process_tests::mirror::MirrorObjects;
use process_tests::{Client, Node, S3Service, Sandbox, tools, wait};
use serde_json::json;

use crate::engines::QueryEngine;
use crate::iceberg::readers::{IcebergReader, TableAddress, sort_rows};

const DATABASES: [&str; 2] = ["corrected", "expected"];

const CORRECTIONS: [&str; 4] = [
    "DELETE FROM m WHERE v = 85",
    "UPDATE m SET n = NULL WHERE n < 0",
    "UPDATE m SET v = v / 10 WHERE v >= 1000",
    "UPDATE m SET h = 'hall' WHERE h = 'old'",
];

/// Three sensors report every half minute for two days, so that their files get summaries.
fn lines(is_corrected: bool) -> String {
    let mut lines = String::new();
    for step in 0..5_760_i64 {
        for sensor in ["a", "b", "old"] {
            // A file that compresses too well gets no summary.
            let reading = 10 + step * step * i64::from(sensor.as_bytes()[0]) % 10_007 % 17;
            let is_spike = step % 97 == 5 && sensor != "b" || step == 5_759;
            let v = match (is_corrected, is_spike, step % 401) {
                (true, true, _) => continue,
                (false, true, _) => 85,
                (false, false, 0) => reading * 1000,
                (true, false, 0) => reading * 100,
                _ => reading,
            };
            let n = match (is_corrected, (1_000..1_400).contains(&step)) {
                (true, true) => String::new(),
                (false, true) => ",n=-1i".to_string(),
                _ => format!(",n={step}i"),
            };
            let h = if is_corrected && sensor == "old" {
                "hall"
            } else {
                sensor
            };
            let seconds = 1_599_955_200 + 30 * step;
            lines += &format!("m,h={h} v={v}{n} {seconds}000000000\n");
        }
    }
    lines
}

fn get(client: &Client, target: &str) -> String {
    let reply = client.get(target);
    assert_eq!(reply.status, 200, "{target}: {}", reply.text());
    reply.text()
}

/// The answers of InfluxQL, Flux, SQL and the digest.
fn answers(client: &Client, database: &str) -> Vec<String> {
    let range = "time >= '2020-09-13' AND time < '2020-09-15'";
    let influxql = [
        format!("SELECT count(*), sum(*), max(*) FROM m WHERE {range} GROUP BY time(1d), h"),
        "SELECT first(v), last(v), min(n) FROM m GROUP BY h".to_string(),
        "SELECT * FROM m ORDER BY time DESC LIMIT 4".to_string(),
        "SELECT v, n FROM m WHERE v > 26 OR n < 2 GROUP BY h".to_string(),
        "SHOW TAG VALUES WITH KEY = h".to_string(),
    ];
    let sql = [
        "SELECT h, count(), count(n), sum(v), max(time) FROM m GROUP BY h ORDER BY h",
        "SELECT * FROM m ORDER BY time DESC, h LIMIT 4",
        "SELECT DISTINCT h FROM m ORDER BY h",
    ];
    let flux = [
        "count()",
        "max()",
        "last()",
        "aggregateWindow(every: 1d, fn: sum)",
    ];

    let mut answers: Vec<String> = influxql
        .iter()
        .map(|statement| client.query(database, statement).to_string())
        .collect();
    for statement in sql {
        let query = url_encode(statement);
        answers.push(get(
            client,
            &format!("/api/v1/sql?db={database}&format=csv&q={query}"),
        ));
    }
    for step in flux {
        let script = format!(
            "from(bucket: \"{database}/autogen\") |> range(start: 2020-09-13, stop: 2020-09-15) |> {step}"
        );
        let headers = [("Content-Type", "application/vnd.flux")];
        let reply = client.send("POST", "/api/v2/query", &headers, script);
        let reply = reply.expect("a reply");
        assert_eq!(reply.status, 200, "{}", reply.text());
        answers.push(reply.text());
    }
    answers.push(get(client, &format!("/api/v1/digest?db={database}")));
    answers
}

#[track_caller]
fn assert_answers_agree(node: &Node) {
    let [corrected, expected] = DATABASES.map(|database| answers(node.client(), database));
    for (corrected, expected) in corrected.iter().zip(&expected) {
        assert_eq!(corrected, expected);
    }
}

fn wait_for_summaries(node: &Node) {
    let explain = "EXPLAIN ANALYZE SELECT sum(v) FROM m GROUP BY h";
    wait::until("summaries are read", || {
        let plan = node.client().query("corrected", explain).to_string();
        let (_, count) = plan.split_once("summarized_rows: ")?;
        (!count.starts_with('0')).then_some(())
    });
}

fn run(sandbox: &Sandbox, node: &Node, arguments: &[&str]) -> String {
    tools::run(sandbox.command(arguments).args(["--url", node.url()]))
}

/// Updates the exports, which must therefore notice the correction by themselves.
fn export(sandbox: &Sandbox, node: &Node) {
    let tables = sandbox.path().join("tables").display().to_string();
    run(sandbox, node, &["export", "--iceberg", "--to", &tables]);
    for database in DATABASES {
        run(
            sandbox,
            node,
            &["export", "--parquet", "--db", database, "--to", "copy"],
        );
    }
}

fn assert_exports_agree(sandbox: &Sandbox, node: &Node, duckdb: &mut QueryEngine) {
    export(sandbox, node);

    let [corrected, expected] = DATABASES.map(|database| {
        let copy = format!("copy/db={database}/rp=autogen/measurement=m");
        let mut of_copy = duckdb.read_copy(&sandbox.path().join(copy));
        sort_rows(&mut of_copy);

        let table = sandbox.path().join(format!("tables/{database}/autogen/m"));
        let of_table = IcebergReader::DuckDB.read(&TableAddress::path(&table.to_string_lossy()));
        assert!(!of_table.is_empty() && of_table.len() == of_copy.len());
        json!([of_copy, of_table])
    });
    assert!(corrected == expected, "the exports differ");
}

/// Restores a backup, and recovers from the mirror. Returns the recovered node.
fn assert_copies_agree(
    sandbox: &Sandbox,
    node: Node,
    mirror: &MirrorObjects,
    is_purged: bool,
) -> Node {
    let backup = sandbox
        .path()
        .join(format!("backup-{is_purged}"))
        .display()
        .to_string();
    run(sandbox, &node, &["backup", "--to", &backup]);
    let restored = Sandbox::new();
    let (is_restored, output) = restored.run_with_config(&["restore", "--from", &backup]);
    assert!(is_restored, "{output}");
    assert_answers_agree(&restored.start());

    mirror.wait_until_equal_to(sandbox, node.client());
    wait::until("the manifest's tombstones", || {
        let has_none = mirror.manifest()["tombstones"].as_array()?.is_empty();
        (has_none == is_purged).then_some(())
    });
    node.kill();
    wipe(sandbox.path(), &["data", "wal", "meta"]);
    let (is_recovered, output) = sandbox.run_with_config(&["recover", "--from", "s3"]);
    assert!(is_recovered, "{output}");

    let node = sandbox.start();
    assert_answers_agree(&node);
    node
}

#[test]
fn all_readers_and_copies_agree_after_corrections_both_before_and_after_their_purge() {
    let service = S3Service::s3s();
    let mut sandbox = Sandbox::new()
        .with("compaction", "enabled", "false")
        .with("storage", "summary_max_percent", "100")
        .with("compaction", "rest_secs", "0")
        .with("compaction", "interval_secs", "1");
    MirrorObjects::configure(&service, &mut sandbox);
    let mirror = MirrorObjects::new(&service, 1);
    let mut duckdb = QueryEngine::duckdb();

    let node = sandbox.start();
    for (database, is_corrected) in DATABASES.into_iter().zip([false, true]) {
        node.client().run(&format!("CREATE DATABASE {database}"));
        node.client().write(database, &lines(is_corrected));
    }
    run(&sandbox, &node, &["compact", "--wait"]);
    wait_for_summaries(&node);
    export(&sandbox, &node);

    for (index, statement) in CORRECTIONS.iter().enumerate() {
        let file = format!("{index}.undo");
        run(
            &sandbox,
            &node,
            &["correct", "--db", "corrected", statement, "--apply", &file],
        );
    }
    assert_answers_agree(&node);
    assert_exports_agree(&sandbox, &node, &mut duckdb);

    run(&sandbox, &node, &["compact", "--db", "expected", "--wait"]);
    let node = assert_copies_agree(&sandbox, node, &mirror, false);

    run(&sandbox, &node, &["compact", "--wait"]);
    assert!(get(node.client(), "/metrics").contains("\nhyperbytedb_tombstones 0\n"));
    wait_for_summaries(&node);
    assert_answers_agree(&node);
    assert_copies_agree(&sandbox, node, &mirror, true);
}
