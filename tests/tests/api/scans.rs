//! Scans must return the same results from memory and from files, stay within their memory, and notice a missing file.

use process_tests::compare::{json_equal, nearly_equal};
use process_tests::random::{SeededRng, seed};
use process_tests::{Node, Sandbox, wait};
use serde_json::Value;

const DAY_NS: i64 = 86_400_000_000_000;
/// 2024-01-01.
const START_NS: i64 = 1_704_067_200_000_000_000;

/// Waits until all points are in exactly `files` files.
fn wait_for_flush(node: &Node, files: usize) {
    let expected_metric = format!("\nhyperbytedb_parquet_files {files}\n");
    wait::until("the flush", || {
        let metrics = node.client().get("/metrics");
        let text = metrics.text();
        (text.contains(&expected_metric) && text.contains("\nhyperbytedb_memtable_bytes 0\n"))
            .then_some(())
    });
}

#[test]
fn scan_reads_all_files_or_says_which_is_missing() {
    let sandbox = Sandbox::new().with("flush", "interval_secs", "1");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    for day in 0..3 {
        client.write(
            "db",
            &format!("m,host=a v={day} {}", START_NS + day * DAY_NS),
        );
        client.flush();
    }
    let files = || sandbox.data_files(".parquet");
    wait_for_flush(&node, 3);
    let rows = client.rows("db", "SELECT v FROM m");
    let times: Vec<i64> = rows.iter().filter_map(|row| row[0].as_i64()).collect();
    let expected: Vec<i64> = (0..3).map(|day| START_NS + day * DAY_NS).collect();
    assert_eq!(times, expected);
    let sum = client.rows("db", "SELECT sum(v) FROM m");
    assert_eq!(sum[0][1].as_f64(), Some(3.0));

    let deleted_file = files().remove(1);
    std::fs::remove_file(&deleted_file).expect("the file exists");
    let reply = client
        .try_query("db", "SELECT v FROM m")
        .expect("a response");
    let name = deleted_file
        .file_name()
        .and_then(|name| name.to_str())
        .expect("a name");
    let text = reply.text();
    // A process that has the file open can still read all of it.
    let has_all_rows = text.contains(&(START_NS + DAY_NS).to_string());
    assert!(
        has_all_rows || text.contains("error") && text.contains(name),
        "{text}"
    );
}

#[test]
fn clickhouse_keys_are_accepted_and_the_obsolete_ones_are_reported() {
    let sandbox = Sandbox::new()
        .with("query", "executor", "\"clickhouse\"")
        .with("chdb", "pool_size", "3")
        .with("chdb", "max_threads", "1")
        .with("chdb", "session_data_path", "\"./chdb_data\"");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write("db", "m v=1 1");

    assert_eq!(client.rows("db", "SELECT v FROM m"), [[1, 1]]);
    let plan = client.query("db", "EXPLAIN SELECT v FROM m").to_string();
    assert!(plan.contains("executor: direct"), "{plan}");
    let log = sandbox.log();
    for key in ["query.executor", "chdb.session_data_path"] {
        assert!(log.contains(&format!("{key}: has no effect")), "{log}");
    }
    let metrics = client.get("/metrics").text();
    assert!(metrics.contains("\nhyperbytedb_queries_limit 6\n"));
}

/// Generates two series that span several pages, and one short series. Their fields are a random walk (`i`), a counter
/// above the signed range (`u`), numbers with few decimals (`d`), full-precision floats (`x`), and a field that is
/// usually absent (`rare`).
fn mixed_series() -> Vec<String> {
    let mut lines = Vec::new();
    for (host, points) in [("a", 9_000_u64), ("b", 20_000), ("c", 100)] {
        let mut walk = 50_i64;
        for n in 0..points {
            walk += ((n * 7_919) % 5) as i64 - 2 + i64::from(n % 1_000 == 0) * 300;
            let rare = if n % 40 == 0 { ",rare=7i" } else { "" };
            lines.push(format!(
                "k,host={host} i={walk}i,u={}u,d={},x={}{rare} {}",
                u64::MAX - n * n,
                (n * 37 % 10_000) as f64 / 100.0,
                (n as f64).sqrt(),
                START_NS + (n as i64) * 1_000_000_000,
            ));
        }
    }
    lines
}

/// Starts a node that holds the points of `mixed_series` in memory.
fn node_with_series_in_memory() -> (Sandbox, Node) {
    let sandbox = Sandbox::new().with("write", "unsigned_integers", "true");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client().write("db", &mixed_series().join("\n"));
    (sandbox, node)
}

/// Starts a node that holds the points of `mixed_series` in one data file.
fn node_with_series_in_file() -> (Sandbox, Node) {
    let (sandbox, node) = node_with_series_in_memory();
    // A clean stop flushes memory to files.
    node.stop();
    assert_eq!(sandbox.data_files(".parquet").len(), 1);
    let node = sandbox.start();
    (sandbox, node)
}

fn fixed_query_results(node: &Node) -> Vec<Vec<Vec<Value>>> {
    let rows = |statement: &str| node.client().rows("db", statement);
    vec![
        rows("SELECT count(i), sum(i), min(i), max(i), last(i) FROM k"),
        rows("SELECT count(rare), sum(rare) FROM k WHERE time >= '2024-01-01T01:00:00Z'"),
        rows(
            "SELECT i, u, d, x, rare FROM k WHERE host = 'b' AND time >= '2024-01-01T03:00:00Z' AND time < '2024-01-01T03:01:00Z'",
        ),
        rows("SELECT i, d FROM k WHERE d > 99.5 AND i > 100 LIMIT 500"),
        rows("SELECT min(d), max(d), max(x) FROM k WHERE host = 'a'"),
        rows("SELECT max(u), min(u) FROM k"),
        // The same comparison appears twice.
        rows("SELECT i FROM k WHERE i != 51 AND (host = 'c' OR i != 51) LIMIT 50"),
        // These need only the counts in the file statistics. Every point has `d`, `x` and `u`, but only some have
        // `rare`.
        rows("SELECT count(d), count(x) FROM k"),
        rows("SELECT count(u), count(rare) FROM k WHERE host != 'b'"),
        // These need only the first or last row of each series, although that row may lack the field.
        rows("SELECT last(i) FROM k"),
        rows("SELECT last(rare) FROM k"),
        rows("SELECT first(i), first(rare) FROM k WHERE time > '2024-01-01T00:00:01Z'"),
        rows("SELECT last(x) FROM k WHERE time < '2024-01-01T00:10:00Z'"),
        // These need only the first or last few rows of each group, although those rows may lack the field.
        rows("SELECT i, x FROM k GROUP BY host ORDER BY time DESC LIMIT 1"),
        rows("SELECT * FROM k GROUP BY host LIMIT 3"),
        rows("SELECT rare FROM k GROUP BY host ORDER BY time DESC LIMIT 2 OFFSET 1"),
        rows("SELECT rare, host FROM k WHERE host != 'a' ORDER BY time DESC LIMIT 4"),
        rows("SELECT i FROM k WHERE time < '2024-01-01T00:01:00Z' ORDER BY time DESC LIMIT 5"),
        // The stddev of a single point is null, and no value compares as less than null.
        rows(
            "SELECT non_negative_difference(stddev(i)) FROM k WHERE host = 'a' AND time >= '2024-01-01T00:00:59Z' AND time < '2024-01-01T00:02:00Z' GROUP BY time(1m)",
        ),
    ]
}

/// Generates a random statement that queries the data of `mixed_series`.
fn random_statement(rng: &mut SeededRng) -> String {
    fn pick(rng: &mut SeededRng, choices: &[&'static str]) -> &'static str {
        choices[rng.below(choices.len())]
    }
    const FUNCTIONS: &[&str] = &[
        "count(_)",
        "sum(_)",
        "mean(_)",
        "min(_)",
        "max(_)",
        "first(_)",
        "last(_)",
        "spread(_)",
        "stddev(_)",
        "median(_)",
        "percentile(_, 95)",
        "percentile(_, 20)",
        "count(distinct(_))",
        "mode(_)",
    ];
    const FIELDS: &[&str] = &["i", "u", "d", "x", "rare"];
    let is_raw = rng.below(4) == 0;
    let count = 1 + rng.below(3);
    let mut columns = Vec::new();
    for _ in 0..count {
        let field = pick(rng, FIELDS);
        columns.push(if is_raw {
            field.to_string()
        } else {
            let function = pick(rng, FUNCTIONS);
            // Avoid stddev(u). Its values are so large that adjacent floats are thousands apart.
            let is_imprecise = field == "u" && function.starts_with("stddev");
            function.replace('_', if is_imprecise { "i" } else { field })
        });
    }
    let from = rng.below(9_000);
    let seconds = [1, 60, 3_600, 20_000][rng.below(4)];
    let mut statement = format!(
        "SELECT {} FROM k WHERE time >= {}s AND time < {}s",
        columns.join(", "),
        START_NS / 1_000_000_000 + from as i64,
        START_NS / 1_000_000_000 + (from + seconds) as i64,
    );
    statement += pick(
        rng,
        &[
            "",
            " AND host = 'b'",
            " AND host =~ /a|c/",
            " AND d > 90",
            " AND host != 'a' AND i < 60",
        ],
    );
    if is_raw {
        statement += pick(rng, &["", " GROUP BY host"]);
    } else {
        statement += pick(
            rng,
            &[
                "",
                " GROUP BY host",
                " GROUP BY time(7m)",
                " GROUP BY time(1h), host",
            ],
        );
        if statement.contains("time(") {
            statement += pick(rng, &["", " fill(0)", " fill(none)", " fill(previous)"]);
        }
    }
    statement += pick(rng, &["", " ORDER BY time DESC"]);
    statement += pick(rng, &["", " LIMIT 3", " LIMIT 10 OFFSET 5"]);
    statement
}

#[test]
fn memory_and_file_agree_on_random_statements() {
    let mut rng = SeededRng::new(seed());
    let (_file_sandbox, file) = node_with_series_in_file();
    let (_memory_sandbox, memory) = node_with_series_in_memory();
    let mut non_empty_count = 0;
    for _ in 0..300 {
        let statement = random_statement(&mut rng);
        let [file_result, memory_result] =
            [&file, &memory].map(|node| node.client().try_query("db", &statement).unwrap().json());
        assert!(
            json_equal(&file_result, &memory_result, nearly_equal),
            "{statement}\n{file_result}\n{memory_result}"
        );
        // Two values of u are too large for a sum.
        assert!(
            file_result.get("error").is_none(),
            "{statement}: {file_result}"
        );
        if let Some(error) = file_result["results"][0]["error"].as_str() {
            let is_overflow = statement.contains("sum(u)") && error.contains("64 bits");
            assert!(is_overflow, "{statement}: {error}");
        }
        non_empty_count += usize::from(file_result["results"][0].get("series").is_some());
    }
    assert!(
        non_empty_count > 120,
        "only {non_empty_count} statements returned rows"
    );
}

#[test]
fn memory_and_file_agree_on_fixed_statements() {
    let (_file_sandbox, file) = node_with_series_in_file();
    let (_memory_sandbox, memory) = node_with_series_in_memory();
    let results = fixed_query_results(&file);
    assert_eq!(results[0][0][1].as_u64(), Some(29_100));
    assert_eq!(results[2].len(), 60);
    assert_eq!(
        results[2][7][3].as_f64(),
        Some(((10_807 * 37) % 10_000) as f64 / 100.0)
    );
    assert_eq!(results, fixed_query_results(&memory));
}

#[test]
fn filtered_scan_is_chunked_to_fit_memory_limit() {
    const BATCHES: i64 = 12;
    const POINTS: i64 = 100_000;
    // A point takes about 50 bytes, so a quarter of the points fits, but not all of them.
    let sandbox = Sandbox::new().with("query", "memory_max_mb", "16");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    for batch in 0..BATCHES {
        let line = |index| format!("m,host=h{} v={index}i {}\n", index % 7, START_NS + index);
        let points = batch * POINTS..(batch + 1) * POINTS;
        client.write("db", &points.map(line).collect::<String>());
    }
    let rows = client.rows("db", "SELECT v FROM m WHERE v >= 0");
    let values = rows.iter().filter_map(|row| row[1].as_i64());
    assert!(values.eq(0..BATCHES * POINTS), "{} rows", rows.len());
    // A bucket has 1,000 points, at most 143 of which belong to the same series.
    let span = format!(
        "time >= {START_NS} AND time < {}",
        START_NS + BATCHES * POINTS
    );
    let top_query = format!("SELECT top(v, 143) FROM m WHERE {span} GROUP BY time(1u)");
    assert_eq!(
        client.rows("db", &top_query).len() as i64,
        BATCHES * POINTS / 1_000 * 143
    );
}

/// In the memtable, the selected points share buffers with other series. Those other series must not count towards the
/// query's memory.
#[test]
fn memory_limit_counts_only_selected_memtable_points() {
    let sandbox = Sandbox::new().with("query", "memory_max_mb", "16");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let fields: Vec<String> = ('a'..='z').map(|name| format!("{name}=1")).collect();
    let fields = fields.join(",");
    let line = |index| format!("m,host=h{} {fields} {index}\n", index % 1_000);
    client.write("db", &(0..100_000).map(line).collect::<String>());
    let rows = client.rows("db", "SELECT * FROM m WHERE host = 'h7'");
    assert_eq!(rows.len(), 100);
}

/// Regression test: once the partly deleted series `a` had reached its `LIMIT`, the time range of the delete was read
/// twice for series `b`.
#[test]
fn newest_rows_are_not_duplicated_after_delete() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let lines: Vec<String> = (0..2_000).map(|time| format!("m,h=a v=1 {time}")).collect();
    node.client()
        .write("d", &(lines.join("\n") + "\nm,h=b v=1 5\nm,h=b v=1 150"));
    node.stop();
    let node = sandbox.start();
    let client = node.client();
    let _response = client.query(
        "d",
        "DELETE FROM m WHERE h = 'a' AND time >= 100 AND time <= 200",
    );
    client.write("d", "m,h=a v=1 5000\nm,h=a v=1 5001");
    let rows_b = client.rows("d", "SELECT v FROM m GROUP BY h ORDER BY time DESC LIMIT 2");
    assert_eq!(rows_b, [[150, 1], [5, 1]]);
}
