//! Skipping pages by their bounds must never change a result.

use process_tests::client::url_encode;
use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Node, Sandbox};

/// Enough for several pages of each series.
const SERIES_POINTS: u64 = 30_000;
const FIELDS: &[&str] = &["rising", "i", "u", "spiky", "late", "text"];

/// Starts a node with two series in a file: one with regular times and one without. `rising`, `i` and `u` grow with
/// time, and `u` crosses the end of the signed range. `spiky` is nearly constant, and `late` is null in whole pages.
fn node_with_file() -> (Sandbox, Node) {
    let sandbox = Sandbox::new().with("write", "unsigned_integers", "true");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut lines = Vec::new();
    for (host, jitter) in [("a", 1), ("b", 7)] {
        for n in 0..SERIES_POINTS {
            let late = if n > 20_000 { ",late=5i" } else { "" };
            lines.push(format!(
                "m,host={host} rising={n}.5,i={}i,u={}u,spiky={},text=\"{n}\"{late} {}",
                n as i64 - 15_000,
                (1_u64 << 63) - 15_000 + n,
                if n % 17_000 == 16_999 { 20_000 } else { 5 },
                n * 10 + n * n % jitter,
            ));
        }
    }
    node.client().write("db", &lines.join("\n"));
    // A clean stop flushes memory to files.
    node.stop();
    let node = sandbox.start();
    (sandbox, node)
}

/// An equivalent condition that allows no skipping, because the bounds of fields say nothing about a tag.
fn without_skipping(condition: &str) -> String {
    format!("({condition}) OR host = 'absent'")
}

fn pick(rng: &mut SeededRng, choices: &[&'static str]) -> &'static str {
    choices[rng.below(choices.len())]
}

fn random_condition(rng: &mut SeededRng, depth: usize) -> String {
    if depth > 0 && rng.below(2) == 0 {
        let (left, right) = (
            random_condition(rng, depth - 1),
            random_condition(rng, depth - 1),
        );
        return format!("({left} {} {right})", pick(rng, &["AND", "OR"]));
    }
    let field = pick(rng, FIELDS);
    let operator = pick(rng, &["=", "!=", "<", "<=", ">", ">="]);
    // Each series has four pages of equal size, so a multiple of 7,500 and the row before it are bounds.
    let row = [5, 20_000, rng.below(4) * 7_500, rng.below(30_000)][rng.below(4)];
    let row = row as i128 - rng.below(2) as i128;
    let number = match field {
        "i" => row - 15_000,
        "u" => row - 15_000 + (1 << 63),
        _ => row,
    };
    let number = format!("{number}{}", pick(rng, &["", "", ".0", ".5"]));
    let field = format!("{field}{}", pick(rng, &["", "", "", "::float"]));
    if rng.below(4) == 0 {
        format!("{number} {operator} {field}")
    } else {
        format!("{field} {operator} {number}")
    }
}

fn check_random_conditions(client: &Client, rng: &mut SeededRng, state: &str) {
    let mut non_empty_count = 0;
    for _ in 0..80 {
        let condition = random_condition(rng, 2);
        let time = pick(rng, &["", " AND time >= 90000 AND time < 250000"]);
        let (columns, end) = [
            ("count(spiky), sum(i), min(rising), max(u)", "GROUP BY host"),
            ("*", "LIMIT 20"),
            ("i", "GROUP BY host ORDER BY time DESC LIMIT 20"),
        ][rng.below(3)];
        let statement =
            |filter: &str| format!("SELECT {columns} FROM m WHERE ({filter}){time} {end}");
        let result = client.query("db", &statement(&condition));
        let expected = client.query("db", &statement(&without_skipping(&condition)));
        assert_eq!(result, expected, "{state}: {}", statement(&condition));
        non_empty_count += usize::from(result["results"][0].get("series").is_some());
    }
    assert!(
        non_empty_count > 20,
        "{state}: only {non_empty_count} statements returned rows"
    );
}

#[test]
fn random_conditions_give_the_same_rows_with_and_without_skipping() {
    let mut rng = SeededRng::new(seed());
    let (_sandbox, node) = node_with_file();
    let client = node.client();
    check_random_conditions(client, &mut rng, "one file");
    for change in [
        "ALTER MEASUREMENT m ALTER FIELD text TYPE integer",
        "ALTER MEASUREMENT m ALTER FIELD rising TYPE integer FORCE",
        "ALTER MEASUREMENT m DROP FIELD late",
    ] {
        let _response = client.query("db", change);
    }
    check_random_conditions(client, &mut rng, "altered fields");
    // The new values lie outside the bounds of the pages whose rows they overwrite.
    client.write(
        "db",
        "m,host=a i=14000i,spiky=20000 100\nm,host=a i=-14000i,late=4i 290000",
    );
    let _response = client.query("db", "DELETE FROM m WHERE time >= 160000 AND time < 175000");
    check_random_conditions(client, &mut rng, "overwritten and deleted points");
}

#[test]
fn selective_condition_reads_only_some_pages() {
    let (_sandbox, node) = node_with_file();
    let rows_read = |condition: &str| {
        let statement = format!("SELECT count(i) FROM m WHERE {condition}");
        let target = format!("/query?db=db&q={}", url_encode(&statement));
        let headers = [("x-hyperbytedb-cost", "true")];
        let reply = node.client().send("GET", &target, &headers, ()).unwrap();
        let rows = reply.header("x-grafana-meta-add-hyperbytedb-rows");
        rows.parse::<u64>().unwrap()
    };
    for condition in [
        "spiky > 100",
        "rising > 29990 AND host != 'c'",
        "i = 0 OR 14990 < i AND i < 0",
        "u > 9223372036854790000",
    ] {
        assert_eq!(rows_read(&without_skipping(condition)), 2 * SERIES_POINTS);
        let rows = rows_read(condition);
        assert!(0 < rows && rows < SERIES_POINTS, "{condition}: {rows}");
    }
}
