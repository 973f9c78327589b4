//! Continuous queries that store the totals of meters.

mod hundred_days;

use std::time::SystemTime;

use process_tests::{Client, Sandbox, advice, wait};
use serde_json::{Value, json};

use super::{DAY_NS, HOUR_NS, MONDAY, values, write};

pub(super) fn sandbox() -> Sandbox {
    Sandbox::new().with("continuous_queries", "run_interval", "\"100ms\"")
}

/// Creates the database, whose default policy `raw` has this duration, and the policy `archive`.
pub(super) fn create_database(client: &Client, duration: &str) {
    client.run(&format!(
        "CREATE DATABASE db WITH DURATION {duration} SHARD DURATION 1d NAME raw"
    ));
    client.run("CREATE RETENTION POLICY archive ON db DURATION INF REPLICATION 1");
}

/// Runs statements that start backfills. Returns the state and the error of each when all have ended.
pub(super) fn backfill(client: &Client, statements: &str) -> Vec<(Value, Value)> {
    client.run(statements);
    wait::until("the backfills end", || {
        let rows = client.rows("", "SHOW BACKFILLS");
        let has_ended = |row: &Vec<Value>| row[1] != "waiting" && row[1] != "running";
        let outcomes = rows.iter().map(|row| (row[1].clone(), row[7].clone()));
        rows.iter().all(has_ended).then(|| outcomes.collect())
    })
}

#[test]
fn backfill_stores_the_days_without_points_that_a_reading_closes_or_in_which_a_value_holds() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    for (value, day) in [(270, 0), (281, 1), (600, 30), (5, 70)] {
        write(client, &[(&format!("kWh,from=s{day} v={value}"), 24 * day)]);
        client.flush();
    }
    write(
        client,
        &[("W v=0", 0), ("W v=2400", 6), ("W v=0", 7), ("W v=40", 18)],
    );

    let outcomes = backfill(
        client,
        "CREATE CONTINUOUS QUERY used ON db BACKFILL BEGIN \
         SELECT increase(v) INTO archive.used FROM (SELECT v FROM kWh) GROUP BY time(1d) END; \
         CREATE CONTINUOUS QUERY held ON db BACKFILL BEGIN \
         SELECT mean(v) INTO archive.held FROM W GROUP BY time(1d) fill(hold, 3d) END",
    );

    assert_eq!(outcomes, vec![(json!("finished"), Value::Null); 2]);
    let used = [(0, 11), (29, 319), (69, 5)]
        .map(|(day, used)| [json!(MONDAY + day * DAY_NS), json!(used)]);
    assert_eq!(client.rows("db", "SELECT * FROM archive.used"), used);
    assert_eq!(
        values(client, "SELECT * FROM archive.held"),
        json!([[110], [40], [40], [40]])
    );
}

#[test]
fn late_reading_corrects_the_first_day_of_a_meter_only_after_its_result_is_deleted() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "5000w");
    write(client, &[("m v=10", 5), ("m v=11", 6), ("m v=20", 30)]);
    let repeat = || {
        backfill(client, "BACKFILL CONTINUOUS QUERY q ON db");
        values(client, "SELECT * FROM archive.used")
    };
    client.run("CREATE CONTINUOUS QUERY q ON db BEGIN SELECT increase(v) INTO archive.used FROM m GROUP BY time(1d) END");
    assert_eq!(repeat(), json!([[1], [9]]));

    write(client, &[("m v=14", 7)]);
    assert_eq!(repeat(), json!([[1], [6]]));

    let _deleted = client.query(
        "db",
        &format!("DELETE FROM used WHERE time < {}", MONDAY + HOUR_NS),
    );
    assert_eq!(repeat(), json!([[4], [6]]));
}

#[test]
fn totals_keep_one_type_if_the_meter_changes_from_integers_to_floats() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    write(client, &[("m v=10i", 1), ("m v=13i", 2)]);
    backfill(
        client,
        "CREATE CONTINUOUS QUERY q ON db BACKFILL BEGIN \
         SELECT increase(v) INTO archive.used FROM m GROUP BY time(1d) END",
    );
    write(client, &[("m v=17.5", 30)]);

    let outcomes = backfill(client, "BACKFILL CONTINUOUS QUERY q ON db");

    assert_eq!(outcomes, [(json!("finished"), Value::Null)]);
    assert_eq!(
        values(client, "SELECT * FROM archive.used"),
        json!([[3], [4.5]])
    );
}

/// Stores Monday's total as an integer, as a nightly job does, and lets a continuous query take the target over.
fn take_over_integer_totals(client: &Client) {
    create_database(client, "INF");
    write(client, &[("m v=10i", 1), ("m v=13i", 2)]);
    let totals = "SELECT increase(v) INTO archive.used FROM m";
    let _stored = client.query(
        "db",
        &format!("{totals} WHERE time >= {MONDAY} AND time < {MONDAY} + 1d GROUP BY time(1d)"),
    );
    write(client, &[("m v=15i", 3)]);

    let create =
        format!("CREATE CONTINUOUS QUERY q ON db BACKFILL BEGIN {totals} GROUP BY time(1d) END");
    assert_eq!(
        backfill(client, &create),
        [(json!("finished"), Value::Null)]
    );
    assert_eq!(values(client, "SELECT * FROM archive.used"), json!([[5]]));
}

/// The fields of the totals in an export, which shows the type of each.
pub(super) fn exported_totals(client: &Client) -> Vec<String> {
    let export = client.get("/api/v1/export?db=db&rp=archive").text();
    export
        .lines()
        .filter_map(|line| line.strip_prefix("used ")?.split(' ').next())
        .map(String::from)
        .collect()
}

#[test]
fn whole_totals_of_floats_are_integers_only_in_the_shard_group_in_which_a_client_has_stored_some() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    take_over_integer_totals(client);

    let next_monday = 7 * 24;
    write(client, &[("m v=17", 30), ("m v=20", next_monday + 1)]);
    let outcomes = backfill(client, "BACKFILL CONTINUOUS QUERY q ON db");
    assert_eq!(outcomes, [(json!("finished"), Value::Null)]);
    assert_eq!(
        exported_totals(client),
        ["increase=5i", "increase=2i", "increase=3"]
    );

    write(client, &[("m v=24.5", next_monday + 30)]);
    let outcomes = backfill(client, "BACKFILL CONTINUOUS QUERY q ON db");
    assert_eq!(outcomes, [(json!("finished"), Value::Null)]);
    assert_eq!(exported_totals(client)[2..], ["increase=3", "increase=4.5"]);
}

#[test]
fn fraction_in_a_shard_group_of_integer_totals_is_stored_after_the_advised_change_of_type() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    take_over_integer_totals(client);
    write(client, &[("m v=19.5", 30), ("m v=21.5", 54)]);

    let outcomes = backfill(client, "BACKFILL CONTINUOUS QUERY q ON db");

    let [(state, Value::String(warning))] = &outcomes[..] else {
        panic!("{outcomes:?}");
    };
    assert_eq!(state, "incomplete");
    assert_eq!(exported_totals(client), ["increase=5i", "increase=2i"]);

    let _changed = client.query("", advice::find(warning, "ALTER MEASUREMENT"));
    let outcomes = backfill(client, "BACKFILL CONTINUOUS QUERY q ON db");
    assert_eq!(outcomes, [(json!("finished"), Value::Null)]);
    assert_eq!(
        exported_totals(client),
        ["increase=5", "increase=4.5", "increase=2"]
    );
}

#[test]
fn advice_to_replace_kept_totals_spares_those_whose_readings_have_expired() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let readings: String = (0..20)
        .map(|day| format!("m v={day} {}000000000\n", now_s - (20 - day) * 86_400))
        .collect();
    client.write("db", &readings);
    backfill(
        client,
        "CREATE CONTINUOUS QUERY q ON db BACKFILL BEGIN \
         SELECT increase(v) INTO archive.used FROM m GROUP BY time(1d) fill(hold, 3d) END",
    );
    let count_totals = || client.rows("db", "SELECT * FROM archive.used").len();
    let total_count = count_totals();
    let _warning = client.query("db", "ALTER RETENTION POLICY raw ON db DURATION 10d");

    let outcomes = backfill(client, "BACKFILL CONTINUOUS QUERY q ON db");

    let message = outcomes[0].1.as_str().unwrap();
    let words: Vec<&str> = message.split(' ').collect();
    let ["existing", "results", "from", start, "until", end, ..] = words[..] else {
        panic!("{message}");
    };
    let delete = format!("DELETE FROM used WHERE time >= '{start}' AND time < '{end}'");
    let _deleted = client.query("db", &delete);
    assert!(count_totals() < total_count);
    backfill(client, "BACKFILL CONTINUOUS QUERY q ON db");
    assert_eq!(count_totals(), total_count);
}

#[test]
fn query_that_could_store_wrong_totals_is_refused_and_the_advice_works() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "30d");
    client.write("db", r#"m v=1,mode="water""#);
    let create = |name: &str, rest: &str| {
        format!(
            "CREATE CONTINUOUS QUERY {name} ON db BEGIN SELECT increase(v) INTO archive.used FROM {rest} END"
        )
    };
    let monthly = "(SELECT v FROM m) GROUP BY time(1mo)";

    for (rest, part) in [
        (monthly, r#"here 1461h, but the retention policy "raw""#),
        ("m GROUP BY time(1d) fill(hold, 29d)", "here 744h"),
        ("m GROUP BY time(1d) fill(0)", "fill()"),
        ("m WHERE mode = 'water' GROUP BY time(1d)", r#""mode""#),
    ] {
        let error = client.query_error("db", &create("q", rest));

        assert!(error.contains(part), "{rest}: {error}");
    }
    assert_eq!(values(client, "SHOW CONTINUOUS QUERIES"), json!([]));

    client.run(&create("daily", "m GROUP BY time(1d) fill(hold, 28d)"));
    client.run("ALTER RETENTION POLICY raw ON db DURATION 1461h");
    client.run(&create("monthly", monthly));
    client.run("ALTER RETENTION POLICY raw ON db DURATION 30d");
    client.run(&create("monthly", monthly));
}
