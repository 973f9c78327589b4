//! Statements with small answers read few rows, however long the history is.

mod comparison;

use process_tests::{Client, Node, Sandbox};

const METERS: u64 = 8;
const ROWS: u64 = 80_000;

/// Starts a node with three days of meters that report in turn. `early` ends halfway, and only one meter raises an alarm.
fn node_with_meters() -> (Sandbox, Node) {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    write_meters(node.client());
    (sandbox, node)
}

fn write_meters(client: &Client) {
    let line = |row: u64| {
        let meter = row % METERS;
        let site = meter / 4;
        let state = match row % 5 {
            _ if row == ROWS - 100 => "alarm",
            0 => "on",
            _ => "idle",
        };
        let early = if row < ROWS / 2 { ",early=1" } else { "" };
        let time = row * 3_000_000_000;
        format!("power,meter=m{meter},site=s{site} watts={row}.5,state=\"{state}\"{early} {time}\n")
    };
    client.write("db", &(0..ROWS).map(line).collect::<String>());
}

fn rows_read(client: &Client, statement: &str) -> u64 {
    let plan = client
        .query("db", &format!("EXPLAIN ANALYZE {statement}"))
        .to_string();
    let (_, counters) = plan.split_once("read: ").unwrap();
    counters.split(' ').next().unwrap().parse().unwrap()
}

#[test]
fn newest_and_oldest_matching_rows_are_found_from_their_end() {
    let (_sandbox, node) = node_with_meters();
    let client = node.client();

    for source in ["memory", "files"] {
        for (statement, max_rows) in [
            (
                "SELECT last(watts), state FROM power GROUP BY meter",
                METERS,
            ),
            (
                "SELECT first(watts), state FROM power ORDER BY time DESC",
                METERS,
            ),
            ("SELECT last(watts), meter FROM power", METERS),
            (
                "SELECT last(watts::integer) FROM power GROUP BY meter",
                METERS,
            ),
            (
                "SELECT last(watts) FROM power WHERE state = 'on' GROUP BY meter",
                300,
            ),
            ("SELECT last(watts) FROM power WHERE state = 'alarm'", 1_000),
            (
                "SELECT * FROM power WHERE state = 'on' ORDER BY time DESC LIMIT 10",
                400,
            ),
        ] {
            let rows = rows_read(client, statement);
            assert!(
                (1..=max_rows).contains(&rows),
                "{statement}: {rows} rows from {source}"
            );
        }
        client.flush();
    }
}

#[test]
fn ends_of_series_that_were_sent_twice_are_found_without_merging_the_rest() {
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    write_meters(client);
    client.flush();

    let cases = [
        ("SELECT last(watts) FROM power GROUP BY meter", 1_000),
        ("SELECT first(watts), state FROM power", 1_000),
        ("SELECT * FROM power ORDER BY time DESC LIMIT 10", 1_000),
        ("SELECT * FROM power WHERE meter = 'm1' LIMIT 10", 1_000),
        ("SELECT last(watts) FROM power WHERE state = 'alarm'", 1_000),
        (
            "SELECT watts FROM power ORDER BY time DESC LIMIT 1500",
            4_000,
        ),
        ("SELECT last(watts) FROM power WHERE state = 'off'", ROWS),
    ];
    let answers = cases.map(|(statement, _)| client.query("db", statement));
    write_meters(client);

    for source in ["memory", "files"] {
        for ((statement, max_rows), answer) in cases.iter().zip(&answers) {
            assert_eq!(
                client.query("db", statement),
                *answer,
                "{statement} from {source}"
            );
            let rows = rows_read(client, statement);
            assert!(
                (1..=*max_rows).contains(&rows),
                "{statement}: {rows} rows from {source}"
            );
        }
        client.flush();
    }
}

#[test]
fn fruitless_search_reads_no_row_twice_and_skips_pages() {
    let (_sandbox, node) = node_with_meters();
    let client = node.client();
    client.flush();

    let unmatched = |condition| {
        rows_read(
            client,
            &format!("SELECT last(watts) FROM power WHERE {condition} GROUP BY meter"),
        )
    };
    assert_eq!(unmatched("state = 'off'"), ROWS);
    assert_eq!(unmatched("watts < 0"), 0);

    let statement = "SELECT last(early), watts FROM power";
    assert_eq!(client.rows("db", statement)[0][2], (ROWS / 2) as f64 - 0.5);
    let rows = rows_read(client, statement);
    assert!(rows < ROWS, "{rows}");
}

#[test]
fn search_goes_on_in_small_steps_only_if_their_pages_fit_the_cache() {
    for (page_cache_mb, expected_rows) in [("64", 1..=ROWS / 10), ("1", ROWS..=ROWS)] {
        let sandbox = Sandbox::new().with("query", "page_cache_mb", page_cache_mb);
        let node = sandbox.start();
        let client = node.client();
        client.run("CREATE DATABASE db");
        let line = |row: u64| format!("m,pod=p{} v={} {row}\n", row % 100, row % 500);
        client.write("db", &(0..ROWS).map(line).collect::<String>());
        client.flush();

        // The last row of no series matches, but every page has one that does.
        let rows = rows_read(client, "SELECT last(v) FROM m WHERE v < 100");

        assert!(
            expected_rows.contains(&rows),
            "{rows} rows with {page_cache_mb} MiB"
        );
    }
}

#[test]
fn match_in_a_series_that_needs_a_merge_ends_the_search_in_the_others() {
    let (_sandbox, node) = node_with_meters();
    let client = node.client();
    client.flush();
    client.write(
        "db",
        &format!(
            "power,meter=m7,site=s1 state=\"off\" {}",
            (ROWS - 1) * 3_000_000_000
        ),
    );

    let statement = "SELECT last(watts) FROM power WHERE state = 'off'";
    assert_eq!(client.rows("db", statement)[0][1], ROWS as f64 - 0.5);
    let rows = rows_read(client, statement);
    assert!(rows < ROWS / 2, "{rows}");
}

#[test]
fn first_of_booleans_with_one_time_is_false_on_every_path() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write(
        "db",
        "m,h=a ok=true,v=1 1\nm,h=b ok=false,v=1 1\nm,h=c ok=true,v=1 1",
    );

    for rest in [
        "FROM m",
        ", v FROM m",
        ", count(v) FROM m",
        "FROM m WHERE v > 0",
        "FROM m WHERE time >= 0 AND time < 1s GROUP BY time(1s)",
        "FROM (SELECT * FROM m)",
    ] {
        let rows = client.rows("db", &format!("SELECT first(ok) {rest}"));
        assert_eq!(rows[0][1], false, "{rest}");
    }
}

#[test]
fn page_of_groups_reads_only_its_series() {
    let (_sandbox, node) = node_with_meters();
    let client = node.client();
    client.flush();

    for select in [
        "* FROM power",
        "median(watts) FROM power WHERE state != 'off'",
    ] {
        for (offset, series) in [(0, 2), (3, 2), (7, 1), (8, 0)] {
            let statement = format!("SELECT {select} GROUP BY * SLIMIT 2 SOFFSET {offset}");
            assert_eq!(
                rows_read(client, &statement),
                series * ROWS / METERS,
                "{statement}"
            );
        }
    }
}

#[test]
fn page_of_groups_includes_series_that_end_in_the_bucket_before_the_range() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db WITH SHARD DURATION 1h");
    client.write("db", "m,site=a,pod=old v=1 0\nm,site=a,pod=new v=5 3600000000000\nm,site=b,pod=other v=9 3600000000000");

    let rows = client.rows("db", "SELECT difference(max(v)) FROM m WHERE time >= 1h AND time < 2h GROUP BY time(1h), site SLIMIT 1");
    assert_eq!(rows[0][1], 4);
}

#[test]
fn page_of_groups_counts_those_of_a_policy_that_lacks_the_field() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db; CREATE DATABASE other");
    client.write("other", "m,host=a w=1 1");
    client.write("db", "m,host=b v=2 1\nm,host=c v=3 1");

    let statement = "SELECT v FROM db..m, other..m GROUP BY host SLIMIT 1 SOFFSET 1";
    assert_eq!(client.rows("db", statement)[0][1], 2);
}
