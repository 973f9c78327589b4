//! Parquet and Arrow files in the command. The crate `file-formats` tests their types, their times and their damage.

use std::fs::File;

use process_tests::node::find_files;
use process_tests::{advice, environment, tools};
use serde_json::json;

use super::{CommandOutput, ImportFixture};

/// Writes the same rows in the ways of several programs into the current directory.
const WRITERS: &str = r#"
import datetime, decimal, duckdb, polars, pyarrow as pa, pyarrow.feather, pyarrow.ipc, pyarrow.parquet as pq
table = pa.table({
    "at": pa.array([datetime.datetime(2026, 1, 31, 12, 0, second) for second in (0, 1)], pa.timestamp("ms")),
    "host": pa.array(["a", "b"]).dictionary_encode(),
    "version": ["1.1", "1.10"],
    "count": [2**62 + 1, None],
    "small": pa.array([1, 2], pa.uint16()),
    "load": pa.array([0.5, float("nan")], pa.float32()),
    "price": [decimal.Decimal("0.10"), decimal.Decimal("2.35")],
    "on": [True, False],
})
for compression in "snappy", "gzip", "brotli", "lz4", "zstd":
    pq.write_table(table, f"{compression}.parquet", compression=compression)
pq.write_table(table, "int96.parquet", use_deprecated_int96_timestamps=True)
pyarrow.feather.write_feather(table, "feather.arrow")
with pyarrow.ipc.new_stream("stream.arrows", table.schema) as stream:
    stream.write(table)
polars.from_arrow(table).write_parquet("polars.parquet")
polars.from_arrow(table).write_ipc("polars_ipc.arrow", compression="zstd")
duckdb.sql("COPY (FROM read_parquet('zstd.parquet')) TO 'duckdb.parquet'")
"#;

fn export_lines(fixture: &ImportFixture, database: &str) -> Vec<String> {
    let output = fixture.run(&["export", "--db", database, "--lponly"]);
    assert_eq!(output.status, Some(0), "{output:?}");

    let mut lines: Vec<String> = output.stdout.lines().map(str::to_string).collect();
    lines.sort();
    lines
}

/// Exports the database `d`, and returns the directory.
fn export_parquet(fixture: &ImportFixture, timestamps: &str) -> String {
    let directory = fixture
        .sandbox
        .path()
        .join(timestamps)
        .display()
        .to_string();
    let output = fixture.run(&[
        "export",
        "--parquet",
        "--db=d",
        "--to",
        &directory,
        "--timestamps",
        timestamps,
    ]);
    assert_eq!(output.status, Some(0), "{output:?}");
    directory
}

#[test]
fn files_of_pyarrow_polars_and_duckdb_keep_every_value_and_type() {
    let fixture = ImportFixture::new();
    let directory = fixture.sandbox.path().join("frames");
    std::fs::create_dir(&directory).unwrap();
    tools::run(
        environment::command(tools::python("duckdb-oldest"))
            .args(["-c", WRITERS])
            .current_dir(&directory),
    );
    let files = find_files(&directory, "");
    assert_eq!(files.len(), 11);

    for file in files {
        fixture.client().run("DROP DATABASE d; CREATE DATABASE d");
        let mut command =
            fixture.command(&["import", "-", "--db=d", "--tags=host", "--measurement=m"]);

        let output =
            CommandOutput::from(command.stdin(File::open(&file).unwrap()).output().unwrap());

        assert!(
            output.stdout.contains("2 points stored, 10 values stored"),
            "{file:?}: {output:?}"
        );
        assert_eq!(
            export_lines(&fixture, "d"),
            [
                r#"m,host=a version="1.1",count=4611686018427387905i,small=1i,load=0.5,price=0.1,on=true 1769860800000000000"#,
                r#"m,host=b version="1.10",small=2i,price=2.35,on=false 1769860801000000000"#,
            ],
            "{file:?}"
        );
    }
}

#[test]
fn directory_of_an_export_gives_the_same_points_once_the_advised_targets_exist() {
    let fixture = ImportFixture::new();
    let lines = (0..300_i64).map(|n| {
        let time = 1_769_860_800_000_000_001 + n * 1_000_000_000_000;
        format!(
            "a/b\\ c,date=x{},v=t n={n}i,s=\"\",v={n}.5 {time}\nplain on=true {time}\n",
            n % 7
        )
    });
    fixture.client().write("d", &lines.collect::<String>());
    fixture
        .client()
        .write("d", "mixed v=1 1\nmixed v=\"text\" 1769860800000000000");
    fixture
        .client()
        .run("CREATE RETENTION POLICY long ON d DURATION INF REPLICATION 1");
    fixture.rows("SELECT * INTO long.plain FROM plain");
    let expected = export_lines(&fixture, "d");
    let directory = export_parquet(&fixture, "ns");
    fixture.client().run("DROP DATABASE d");

    for _missing in ["database", "policy"] {
        let refusal = fixture.run(&["import", &directory]);
        assert_eq!(refusal.status, Some(1), "{refusal:?}");
        advice::follow_against(&refusal.stderr, "hyperbytedb query", fixture.node.url());
        assert_eq!(export_lines(&fixture, "d"), [""; 0]);
    }
    let output = fixture.run(&["import", &directory]);

    assert_eq!(output.status, Some(0), "{output:?}");
    assert_eq!(export_lines(&fixture, "d"), expected);
    let mixing = fixture.run(&["import", &directory, "--rp=long"]);
    assert!(mixing.stderr.contains("--rp would mix"), "{mixing:?}");
}

#[test]
fn export_in_microseconds_is_not_imported_over_its_originals_unasked_and_a_data_file_never() {
    let fixture = ImportFixture::new();
    fixture.client().write("d", "m v=1 1769860800000000001");
    let directory = export_parquet(&fixture, "us");
    fixture.client().flush();
    let data_file = fixture.sandbox.data_files(".parquet").remove(0);

    for (path, advice) in [
        (directory.as_str(), "--timestamps ns"),
        (data_file.to_str().unwrap(), "restore --merge"),
    ] {
        let refusal = fixture.import(path, &[]);
        assert_eq!(refusal.status, Some(1), "{refusal:?}");
        assert!(refusal.stderr.contains(advice), "{refusal:?}");
    }
    assert_eq!(fixture.rows("SELECT count(v) FROM m")[0][1], json!(1));

    assert_eq!(
        fixture.import(&directory, &["--precision=u"]).status,
        Some(0)
    );
}

#[test]
fn rows_that_replace_others_and_points_that_the_node_rejects_give_status_3() {
    let fixture = ImportFixture::new();
    fixture
        .client()
        .write("d", "m,id=a v=1 1000\nm,id=b v=2 1000");
    let directory = export_parquet(&fixture, "ns");
    fixture.client().write("d", "typed,id=a v=true 1");

    for (options, message) in [
        (
            &["--measurement=merged", "--ignore=id"][..],
            "replaced by different ones in 1 row",
        ),
        (&["--measurement=typed"], "2 points: field type conflict"),
    ] {
        let output = fixture.import(&directory, options);
        assert_eq!(output.status, Some(3), "{output:?}");
        assert!(output.stderr.contains(message), "{output:?}");
    }
    assert_eq!(
        fixture.rows("SELECT v FROM merged"),
        [[json!(1000), json!(2)]]
    );
}
