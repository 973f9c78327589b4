//! The types of the values that continuous queries and corrections write.

use std::collections::{BTreeMap, BTreeSet};

use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Sandbox, advice, setting, tools};
use serde_json::{Value, json};

use super::totals::{backfill, create_database, exported_totals, sandbox};
use super::{DAY_NS, HOUR_NS, MONDAY, values, write};

const WEEK_HOURS: i64 = 7 * 24;

fn write_total(client: &Client, fields: &str, hour: i64) -> u16 {
    let line = format!("used {fields} {}", MONDAY + hour * HOUR_NS);
    let reply = client.send("POST", "/write?db=db&rp=archive", &[], line.as_str());
    reply.unwrap().status
}

fn start_query(client: &Client, name: &str, columns: &str) -> (Value, Value) {
    let create = format!(
        "CREATE CONTINUOUS QUERY {name} ON db BACKFILL BEGIN SELECT {columns} INTO archive.used FROM m GROUP BY time(1d) END"
    );
    backfill(client, &create).pop().unwrap()
}

#[test]
fn total_begins_a_shard_group_as_an_integer_only_if_it_is_one_and_the_nearest_group_has_integers() {
    let sandbox = sandbox().with("write", "unsigned_integers", "true");
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    for (fields, week) in [
        ("near=1,far=1i,whole=1i,unsigned=1u", -9),
        ("near=1i,far=1", -2),
        ("near=1,far=1i", 3),
    ] {
        assert_eq!(write_total(client, fields, week * WEEK_HOURS), 204);
    }
    write(client, &[("m i=10i,f=10", 1), ("m i=13i,f=13", 2)]);

    start_query(
        client,
        "q",
        "increase(i) AS near, increase(i) AS far, increase(f) AS whole, increase(i) AS unsigned, \
         2 * increase(i) AS new, increase(i::integer) AS \"cast\", increase(/i/)",
    );

    let totals = exported_totals(client);
    let mut fields: Vec<&str> = totals[2].split(',').collect();
    fields.sort_unstable();
    assert_eq!(
        fields.join(","),
        "cast=3i,far=3,increase_i=3,near=3i,new=6,unsigned=3u,whole=3"
    );
}

#[test]
fn result_of_any_query_takes_the_type_of_its_shard_group_or_is_refused_with_advice_that_works() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    write_total(client, "mean=1i,max=1", 0);
    write(client, &[("m v=4i", 24), ("m v=9007199254740993i", 48)]);

    let (state, warning) = start_query(client, "a", "max(v), mean(v)");

    assert_eq!(state, "incomplete");
    assert_eq!(exported_totals(client), ["mean=1i,max=1", "mean=4i,max=4"]);
    assert!(
        warning.to_string().contains("another field after AS"),
        "{warning}"
    );
    client.run("DROP CONTINUOUS QUERY a ON db");
    assert_eq!(start_query(client, "b", "max(v) AS peak").0, "finished");
    assert_eq!(exported_totals(client)[2], "peak=9007199254740993i");
}

#[test]
fn difference_of_unsigned_values_keeps_an_unsigned_field_or_is_refused_with_advice_that_works() {
    let sandbox = sandbox().with("write", "unsigned_integers", "true");
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    write_total(client, "d=1u", -2 * WEEK_HOURS);
    write(client, &[("m a=3u,b=8u", -48), ("m a=9u,b=2u", 1)]);

    let (state, warning) = start_query(client, "q", "max(a) - max(b) AS d, max(a) - 1 AS new");

    assert_eq!(state, "incomplete");
    assert_eq!(exported_totals(client), ["d=1u", "d=7u,new=8i"]);

    let _changed = client.query(
        "",
        advice::find(warning.as_str().unwrap(), "ALTER MEASUREMENT"),
    );
    backfill(client, "BACKFILL CONTINUOUS QUERY q ON db");
    assert_eq!(
        values(client, "SELECT d FROM archive.used"),
        json!([[1], [-5], [7]])
    );
}

#[test]
fn difference_of_unsigned_values_keeps_the_unsigned_field_into_which_a_client_selects_it() {
    let sandbox = sandbox().with("write", "unsigned_integers", "true");
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    write_total(client, "d=1u", 0);
    write(
        client,
        &[("m a=3u", 1), ("m a=5u", 2), ("m a=9u", WEEK_HOURS + 1)],
    );

    let written = values(client, "SELECT difference(a) AS d INTO archive.used FROM m");
    assert_eq!(written, json!([[2]]));
    assert_eq!(exported_totals(client), ["d=1u", "d=2u", "d=4u"]);

    let copy = client.query_error("db", "SELECT a::integer AS d INTO archive.used FROM m");
    assert!(copy.contains("field type conflict"), "{copy}");
}

fn correct(sandbox: &Sandbox, url: &str, statement: &str, flags: &[&str]) -> (bool, String) {
    let mut command = sandbox.command(&["correct", "--url", url, "--db", "db", statement]);
    let output = command.args(flags).output().unwrap();
    (
        output.status.success(),
        String::from_utf8(output.stderr).unwrap(),
    )
}

#[test]
fn move_in_time_converts_exactly_or_its_preview_refuses_with_advice_that_works() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    for (fields, hour) in [
        ("v=1i", 0),
        ("v=2.5", WEEK_HOURS + 1),
        ("v=3i", 2 * WEEK_HOURS + 2),
    ] {
        write_total(client, fields, hour);
    }
    let back = |condition: &str| format!("UPDATE used SET time = time - 7d WHERE {condition}");

    assert!(correct(&sandbox, node.url(), &back("v = 3"), &["--apply", "a"]).0);
    assert_eq!(exported_totals(client), ["v=1i", "v=2.5", "v=3"]);

    let (is_accepted, refusal) = correct(&sandbox, node.url(), &back("v = 2.5"), &[]);
    assert!(!is_accepted);
    let _changed = client.query("", advice::find(&refusal, "ALTER MEASUREMENT"));
    assert!(correct(&sandbox, node.url(), &back("v = 2.5"), &["--apply", "b"]).0);
    assert_eq!(
        values(client, "SELECT v FROM archive.used"),
        json!([[1], [2.5], [3]])
    );
}

#[test]
fn integers_and_fractions_that_would_meet_in_a_new_field_can_move_in_the_advised_order() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    write(client, &[("a v=1i", 1), ("b v=2.5", 2)]);
    let join = |sources: &str| format!("UPDATE {sources} SET _name = 'joined'");

    let (_, refusal) = correct(&sandbox, node.url(), &join("a, b"), &[]);

    assert!(refusal.contains("first move the floats"), "{refusal}");
    for source in ["b", "a"] {
        assert!(correct(&sandbox, node.url(), &join(source), &["--apply", source]).0);
    }
    assert_eq!(values(client, "SELECT v FROM joined"), json!([[1], [2.5]]));
}

/// Lets a client, a backfill or a correction write totals. Any of them may be refused.
fn take_random_step(
    sandbox: &Sandbox,
    url: &str,
    client: &Client,
    rng: &mut SeededRng,
    step: usize,
) {
    let hour = rng.below(4 * WEEK_HOURS as usize) as i64;
    let number = format!("{}{}", 100 + 3 * hour, ["i", "i", "", ".5"][rng.below(4)]);
    let field = ["increase", "max"][rng.below(2)];
    let since = format!("time >= {}", MONDAY + hour * HOUR_NS);

    let statement = match rng.below(10) {
        0..=2 => {
            write_total(client, &format!("{field}={number}"), hour);
            return;
        }
        3 | 4 => {
            client
                .try_write("db", &format!("m v={number} {}", MONDAY + hour * HOUR_NS))
                .unwrap();
            return;
        }
        5 => {
            backfill(client, "BACKFILL CONTINUOUS QUERY q ON db");
            return;
        }
        6 => {
            client.flush();
            return;
        }
        7 => format!("UPDATE used SET increase::field = max, max = NULL WHERE {since}"),
        _ => format!(
            "UPDATE used SET time = time - {}m WHERE {since}",
            1 + rng.below(20_000)
        ),
    };
    let file = format!("{step}.undo");
    correct(
        sandbox,
        url,
        &statement,
        &["--on-conflict", "overwrite", "--apply", &file],
    );
}

#[test]
fn after_random_writes_backfills_and_corrections_each_shard_group_has_one_type_and_the_export_imports_whole()
 {
    let mut rng = SeededRng::new(seed());
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    write(client, &[("m v=10i", 1), ("m v=13i", 2)]);
    start_query(client, "q", "increase(v), max(v)");

    for step in 0..setting::size(30, 400) {
        take_random_step(&sandbox, node.url(), client, &mut rng, step as usize);

        let export = client.get("/api/v1/export?db=db&rp=archive").text();
        let mut types: BTreeMap<(i64, &str), BTreeSet<bool>> = BTreeMap::new();
        for line in export.lines().filter_map(|line| line.strip_prefix("used ")) {
            let (fields, time) = line.split_once(' ').unwrap();
            let week = (time.parse::<i64>().unwrap() - MONDAY).div_euclid(7 * DAY_NS);
            for (name, value) in fields.split(',').filter_map(|field| field.split_once('=')) {
                types
                    .entry((week, name))
                    .or_default()
                    .insert(value.ends_with('i'));
            }
        }
        assert!(
            types.values().all(|types| types.len() == 1),
            "step {step}: {export}"
        );
    }

    let other_sandbox = Sandbox::new();
    let other = other_sandbox.start();
    create_database(other.client(), "INF");
    tools::run(&mut sandbox.command(&[
        "export",
        "--url",
        node.url(),
        "--db",
        "db",
        "--out",
        "all.lp",
    ]));
    tools::run(&mut sandbox.command(&["import", "--url", other.url(), "all.lp"]));
    let totals = "SELECT * FROM archive.used";
    assert_eq!(other.client().rows("db", totals), client.rows("db", totals));
}
