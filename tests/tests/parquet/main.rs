//! The data files are plain Parquet that other programs can read on their own.

// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod clock_jumps;
mod copy;
mod copy_expiry;
mod copy_model;
mod corrections;
mod engines;
mod iceberg;
mod iceberg_catalog;
mod iceberg_manual;
mod iceberg_worker;
mod ownership;
mod ownership_model;

use process_tests::{Node, Sandbox, environment, tools, wait};

use self::engines::{QueryEngine, spark_time_conversion};

/// Points of every type on two days, with one field that is often absent.
fn points() -> String {
    (0..2000_u64)
        .map(|n| {
            let region = if n % 2 == 1 { ",region=eu" } else { "" };
            let rare = if n % 500 == 0 { ",rare=1.5" } else { "" };
            format!(
                "m,host=h\\ {}{region} f={},i={n}i,u={}u,s=\"line {n}\n\\\"é\\\"\",b={}{rare} {}000000000\n",
                n % 7,
                n as f64 / 3.0,
                u64::MAX - n,
                n % 3 == 0,
                1_600_000_000 + 60 * n,
            )
        })
        .collect()
}

#[test]
fn pyarrow_and_duckdb_read_data_files() {
    let python = tools::python("duckdb-oldest");
    let sandbox = Sandbox::new().with("flush", "interval_secs", "1").with(
        "write",
        "unsigned_integers",
        "true",
    );
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write("db", &points());
    // A request is flushed as a whole, into one file per day.
    wait::until("the flush", || {
        let files = sandbox.data_files(".parquet");
        let days: Vec<_> = files.iter().filter_map(|file| file.parent()).collect();
        (days.len() >= 2 && days.first() != days.last()).then_some(())
    });
    node.stop();
    let root = sandbox.data_dir();
    for reader in ["pyarrow_reads.py", "duckdb_reads.py"] {
        let program = process_tests::tests_path(&format!("tests/parquet/{reader}"));
        let mut command = environment::command(&python);
        // -B: writes no bytecode to the source tree.
        command.arg("-B").arg(&program).arg(&root);
        let output = tools::run(&mut command);
        assert!(output.ends_with("all good\n"), "{output}");
    }
}

/// Starts a node with [`points`], and then deletes one host's points.
fn node_with_deleted_host() -> (Sandbox, Node) {
    let sandbox = Sandbox::new().with("write", "unsigned_integers", "true");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write("db", &points());
    let _deleted = client.query("db", "DELETE FROM m WHERE host = 'h 3'");
    (sandbox, node)
}

/// Runs the code that `hyperbytedb files` prints in each program that it is meant for. The command also reports a
/// cutoff time. Before that time, the programs must return the same counts as InfluxQL, even though some points are
/// deleted and others are only in memory.
#[test]
fn reading_the_listed_files_gives_the_same_results_as_querying_the_node() {
    let python = tools::python("duckdb-oldest");
    let (sandbox, node) = node_with_deleted_host();
    let client = node.client();
    let compact = ["compact", "--db", "db", "--wait", "--url", node.url()];
    tools::run(&mut sandbox.command(&compact));
    client.write("db", "m,host=h\\ 3 f=1000 1600090000000000000");
    for (format, reader) in [
        ("duckdb", "import duckdb\nr = duckdb.sql(text).pl()"),
        ("polars", "import polars as pl\nr = eval(text).collect()"),
    ] {
        let list = [
            "files",
            "--db",
            "db",
            "--measurement",
            "m",
            "--format",
            format,
        ];
        let list = [&list[..], &["--url", node.url()]].concat();
        let listed = sandbox.command(&list).output().expect("it runs");
        let stderr = String::from_utf8_lossy(&listed.stderr);
        assert!(listed.status.success(), "{stderr}");
        // The command reports the cutoff time. Points from then on must be queried from the node.
        assert!(stderr.contains("2020-09-14T13:26:40"), "{stderr}");
        let text = String::from_utf8_lossy(&listed.stdout);
        let sum = "print(len(r), round(r['f'].sum()), r['i'].sum())";
        let program = format!("text = {text:?}\n{reader}\n{sum}");
        let actual = tools::run(environment::command(&python).args(["-c", &program]));
        let query = "SELECT count(f), sum(f), sum(i) FROM m WHERE time < 1600090000000000000";
        let rows = client.rows("db", query);
        let [_, count, float_sum, integer_sum] = rows[0].as_slice() else {
            panic!("{rows:?}");
        };
        let float_sum = float_sum.as_f64().expect("a number").round();
        assert_eq!(
            actual.trim(),
            format!("{count} {float_sum} {integer_sum}"),
            "{format}"
        );
    }
}

/// Some points lie within half a microsecond of the range's bounds, so an engine that rounds timestamps would select
/// the wrong ones. The directory name contains a quote, to test escaping.
#[test]
fn sql_from_files_command_selects_the_exact_time_range_in_all_engines() {
    let fixture = copy::ExportedNode::start();
    let start_us = 1_600_000_000_000_000_i64;
    let times: Vec<i64> = (0..200).map(|ms| start_us + ms * 1000).collect();
    let mut lines: Vec<_> = times.iter().map(|us| format!("m v=1 {us}000")).collect();
    // Add one point just before `--start`, and one just before the point that is only in memory.
    lines.push(format!("m v=2 {}600", start_us - 1));
    lines.push(format!("m v=3 {}600", start_us + 999_999));
    fixture.node.client().write("db", &lines.join("\n"));
    let run = |arguments: &[&str]| {
        let arguments = [arguments, &["--db", "db", "--url", fixture.node.url()]].concat();
        let output = fixture
            .sandbox
            .command(&arguments)
            .output()
            .expect("it runs");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    run(&["compact", "--wait"]);
    fixture.write("m v=4", start_us + 1_000_000);
    let root = fixture.sandbox.path().join("it's");
    std::os::unix::fs::symlink(fixture.sandbox.data_dir(), &root).expect("a link");
    let root = root.to_string_lossy();
    for mut engine in QueryEngine::all() {
        let format = engine.name.to_lowercase();
        let files = ["files", "--measurement", "m", "--format", &format];
        let options = ["--start", "2020-09-13T12:26:40Z", "--root", &root];
        let mut statement = run(&[&files[..], &options].concat());
        if engine.name == "Spark" {
            statement = format!("({statement}){}", spark_time_conversion());
        }
        let rows = engine.query(&statement);
        let actual: Vec<_> = rows.iter().filter_map(|row| row["time"].as_i64()).collect();
        let expected = [&times[..], &[start_us + 999_999]].concat();
        assert_eq!(actual, expected, "{statement}");
    }
}

/// The files of the two days have different tags.
#[test]
fn sql_from_files_command_has_an_exact_end_and_treats_missing_tags_as_empty() {
    let fixture = copy::ExportedNode::start();
    fixture.write("m v=1", copy::JANUARY);
    fixture.write("m,t.\"`=a v=2", copy::FEBRUARY - 1);
    fixture.write("m,u=b v=3", copy::FEBRUARY);
    let after_end = format!("m,u=b v=4 {}500", copy::FEBRUARY);
    fixture.node.client().write("db", &after_end);
    fixture.write("cased temp=1", copy::JANUARY);
    fixture.write("cased Temp=2", copy::FEBRUARY);
    let command = |arguments: &[&str]| {
        let arguments = [arguments, &["--db", "db", "--url", fixture.node.url()]].concat();
        fixture.sandbox.command(&arguments)
    };
    fixture.node.client().flush();
    let files = |measurement, format: &str| {
        let mut files = command(&["files", "--measurement", measurement, "--format", format]);
        files.args(["--end", "2020-02-01T12:00:00Z"]);
        files
    };
    // Skip DuckDB 1, which cannot read timestamps with nanosecond precision.
    for mut engine in QueryEngine::all().into_iter().skip(1) {
        let mut statement = tools::run(&mut files("m", &engine.name.to_lowercase()));
        if engine.name == "Spark" {
            statement = format!("({statement}){}", spark_time_conversion());
        }
        let rows = engine.query(&statement);
        let tags = rows.iter().map(|row| [row.get("t.\"`"), row.get("u")]);
        assert_eq!(
            serde_json::json!(tags.collect::<Vec<_>>()),
            serde_json::json!([["", ""], ["a", ""], ["", "b"]]),
            "{statement}"
        );
    }
    let expression = tools::run(&mut files("m", "polars"));
    let program =
        format!("import polars as pl\nprint(({expression}).collect().sort('time')['u'].to_list())");
    let python = tools::python("duckdb-oldest");
    let actual = tools::run(environment::command(python).args(["-Wignore", "-c", &program]));
    assert_eq!(actual, "['', '', 'b']\n");

    let rejected = files("cased", "duckdb").output().expect("it runs");
    assert_eq!(rejected.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&rejected.stderr).contains("Temp and temp"));
}

/// Repeatedly runs `hyperbytedb export --parquet` into the same directory. DuckDB reads the directory as one table.
#[test]
fn repeated_parquet_export_reflects_new_writes_and_deletes() {
    let python = tools::python("duckdb-oldest");
    let (sandbox, node) = node_with_deleted_host();
    let client = node.client();
    let destination = sandbox.path().join("copy").display().to_string();
    let export = [
        "export",
        "--parquet",
        "--db",
        "db",
        "--to",
        &destination,
        "--url",
        node.url(),
    ];
    let export = || tools::run(&mut sandbox.command(&export));
    let read_script = format!(
        "import duckdb\n\
         files = '{destination}/*/*/*/*/*.parquet'\n\
         q = 'SELECT epoch(date::TIMESTAMP)::BIGINT, count(f), sum(i)::BIGINT FROM read_parquet(?) \
              WHERE measurement = ? GROUP BY 1 ORDER BY 1'\n\
         for row in duckdb.execute(q, [files, 'm']).fetchall(): print(*row)"
    );
    let exported_days = || tools::run(environment::command(&python).args(["-c", &read_script]));
    let node_days = || {
        let rows = client.rows(
            "db",
            "SELECT count(f), sum(i) FROM m GROUP BY time(1d) fill(none)",
        );
        let line = |row: &Vec<serde_json::Value>| {
            let day = row[0].as_i64().expect("a time") / 1_000_000_000;
            format!("{day} {} {}\n", row[1], row[2])
        };
        rows.iter().map(line).collect::<String>()
    };
    let assert_equal = || assert_eq!(exported_days(), node_days());
    assert!(export().starts_with("2 files, "));
    assert_equal();
    assert_eq!(export(), "0 files, 0 B\n");
    client.write("db", "m,host=h\\ 3 f=1000,i=5i 1600090000000000000");
    assert!(export().starts_with("1 file, "));
    assert_equal();
    let _deleted = client.query("db", "DELETE FROM m WHERE time < '2020-09-14T00:00:00Z'");
    assert!(export().starts_with("0 files, "));
    assert_equal();
}
