//! Rows that give one series, time and field different values.

use process_tests::{Sandbox, advice};

use super::export;

#[test]
fn into_whose_rows_overwrite_each_other_fails_and_its_advice_keeps_all_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE DATABASE copy");
    client.write(
        "d",
        "m,host=a v=1,same=7,own=1 1\nm,host=b v=2,same=7,other=2 1\nm,host=a v=3 2",
    );

    let filled =
        "(SELECT sum(v) FROM m WHERE time >= 0 AND time < 3 GROUP BY time(1ns), host fill(0))";
    for (fields, source) in [
        ("v", "m"),
        ("same, host", "m"),
        ("top(v, 3)", "m"),
        ("sum", filled),
    ] {
        let error = client.query_error("d", &format!("SELECT {fields} INTO copy..m FROM {source}"));
        assert!(error.contains("overwrites the other"), "{fields}: {error}");
    }

    let statement = "SELECT * INTO copy..m FROM m";
    let error = client.query_error("d", statement);
    assert!(error.ends_with("no point was written"), "{error}");
    let _copied = client.query(
        "d",
        &format!("{statement} {}", advice::find(&error, "GROUP BY")),
    );
    assert_eq!(export(client, "copy"), export(client, "d"));

    for fields in ["same", "own, other", "top(v, host, 2)"] {
        let _copied = client.query("d", &format!("SELECT {fields} INTO harmless FROM m"));
    }
}

#[test]
fn into_that_meets_an_overwrite_after_its_first_batch_counts_the_points_that_stay() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let lines: Vec<String> = (0..20_000)
        .map(|time| format!("m,host=a v=1 {time}"))
        .collect();
    client.write("d", &(lines.join("\n") + "\nm,host=b v=2 19999"));

    let error = client.query_error("d", "SELECT v INTO copy FROM m");

    let count = &client.rows("d", "SELECT count(v) FROM copy")[0][1];
    assert!(
        error.contains(&format!("; {count} points are written")),
        "{error}"
    );
}
