//! What `import` says about files that it stores, but probably not as they were meant.

use serde_json::json;

use super::ImportFixture;

const PRICES: &str = "Date,Symbol,Close\n2026-01-29,XYZ,$91.73\n2026-01-30,XYZ,$88.04\n";

#[test]
fn prices_that_would_become_text_are_refused_and_the_advice_stores_numbers() {
    const QUESTION: &str =
        r#"column "Close": numbers with a sign or a unit, such as "$91.73" (line 2)"#;
    let fixture = ImportFixture::new();
    let path = fixture.write_file("m.csv", PRICES);

    let url = "/api/v1/import?db=d&file_name=m.csv&tags=Symbol";
    let error = fixture
        .client()
        .send("POST", url, &[], PRICES)
        .unwrap()
        .json()["error"]
        .clone();
    assert!(error.as_str().unwrap().contains(QUESTION), "{error}");

    for options in [&["--tags=Symbol", "--dry-run"][..], &["--tags=Symbol"]] {
        let output = fixture.import(&path, options);
        assert_eq!(output.status, Some(1), "{output:?}");
        assert!(output.stderr.contains(QUESTION), "{output:?}");
    }

    let output = fixture.import(&path, &["--tags=Symbol", "--strip-units"]);

    assert_eq!(output.status, Some(0), "{output:?}");
    assert_eq!(fixture.rows("SELECT max(Close) FROM m")[0][1], json!(91.73));
}

#[test]
fn options_that_are_advised_for_skipped_names_work_in_a_shell() {
    let fixture = ImportFixture::new();
    let text =
        "Price,\"Close, adj.\",Today's $HOME\nTicker,XYZ,XYZ\nDate,,\n2026-01-29,91.73,4700\n";
    let path = fixture.write_file("m.csv", text);
    let output = fixture.import(&path, &["--dry-run"]);
    let advice = output
        .stderr
        .lines()
        .find_map(|line| line.split_once("to take them, use "));

    process_tests::advice::follow_against(
        &format!("`hyperbytedb import {path} --db d {}`", advice.unwrap().1),
        "hyperbytedb import",
        fixture.node.url(),
    );

    assert_eq!(
        fixture.rows("SHOW FIELD KEYS"),
        [
            [json!("Close, adj."), json!("float")],
            [json!("Today's $HOME"), json!("float")]
        ]
    );
}

#[test]
fn dry_run_says_that_the_database_is_missing_unless_the_file_creates_it() {
    let fixture = ImportFixture::new();

    for (content, database, is_missing) in [
        ("time,v\n2026-01-31,1\n", "new", true),
        ("m v=1 1\n", "new", true),
        ("m v=1 1\n", "d", false),
        ("# DDL\nCREATE DATABASE new\n# DML\nm v=1 1\n", "new", false),
    ] {
        let path = fixture.write_file("m", content);
        let output = fixture.run(&["import", &path, "--db", database, "--dry-run"]);

        assert_eq!(output.status, Some(0), "{output:?}");
        assert_eq!(
            output.stderr.contains("CREATE DATABASE new"),
            is_missing,
            "{output:?}"
        );
    }
}
