//! An aggregate over many fields costs what aggregates over its parts cost.

use process_tests::{Client, Sandbox};

const FIELDS: u64 = 100;
const MACHINES: u64 = 10;
/// They fill less than a page.
const ROWS: u64 = 3_000;

/// The number of times that queries have needed a page.
fn page_lookups(client: &Client) -> u64 {
    let names = [
        "hyperbytedb_page_cache_hits_total ",
        "hyperbytedb_page_cache_misses_total ",
    ];
    client
        .get("/metrics")
        .text()
        .lines()
        .filter_map(|line| names.iter().find_map(|name| line.strip_prefix(name)))
        .map(|count| count.parse::<u64>().unwrap())
        .sum()
}

#[test]
fn aggregate_of_many_dense_fields_needs_few_pages_and_adds_each_value_once() {
    let sandbox = Sandbox::new().with("storage", "summary_max_percent", "0");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let line = |row: u64| {
        let fields: Vec<String> = (0..FIELDS)
            .map(|field| format!("f{field}={}i", field + row % 7))
            .collect();
        format!("m,machine=m{} {} {row}\n", row % MACHINES, fields.join(","))
    };
    client.write("db", &(0..ROWS).map(line).collect::<String>());
    client.flush();

    // Both types of a field are read from one column.
    let calls: Vec<String> = ["integer", "float"]
        .iter()
        .flat_map(|cast| (0..FIELDS).map(move |field| format!("sum(f{field}::{cast})")))
        .collect();
    let before = page_lookups(client);
    let rows = client.rows("db", &format!("SELECT {} FROM m", calls.join(", ")));
    // The first attempt may run out of time at any page, and the second then reads them all.
    let lookups = page_lookups(client) - before;
    assert!((FIELDS..=2 * FIELDS).contains(&lookups), "{lookups}");

    let sums: Vec<f64> = rows[0][1..]
        .iter()
        .map(|sum| sum.as_f64().unwrap())
        .collect();
    let expected: Vec<f64> = (0..FIELDS)
        .chain(0..FIELDS)
        .map(|field| (0..ROWS).map(|row| field + row % 7).sum::<u64>() as f64)
        .collect();
    assert_eq!(sums, expected);

    let plan = client
        .query("db", "EXPLAIN ANALYZE SELECT mean(*) FROM m")
        .to_string();
    assert!(plan.contains(&format!("read: {ROWS} rows")), "{plan}");
}
