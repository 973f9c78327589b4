//! Imports of exports, line protocol and CSV, as saved by other programs, Windows tools and spreadsheets.

mod columnar;
mod hidden_tags;
mod pipes;
mod surprises;
mod times;
mod upload;
mod workbooks;

use std::fs;
use std::process::{Command, Output, Stdio};

use process_tests::{Client, Node, Sandbox, environment, tools, wait};
use serde_json::{Value, json};

/// A node with an empty database, and a directory for files.
struct ImportFixture {
    sandbox: Sandbox,
    node: Node,
}

/// The exit status of a command and its output.
#[derive(Debug)]
struct CommandOutput {
    status: Option<i32>,
    stdout: String,
    stderr: String,
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self {
            status: output.status.code(),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }
}

impl ImportFixture {
    fn new() -> Self {
        let sandbox = Sandbox::new();
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        Self { sandbox, node }
    }

    fn client(&self) -> &Client {
        self.node.client()
    }

    fn write_file(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path = self.sandbox.path().join(name);
        fs::write(&path, content).expect("a file");
        path.display().to_string()
    }

    fn command(&self, arguments: &[&str]) -> Command {
        self.sandbox
            .command(&[arguments, &["--url", self.node.url()]].concat())
    }

    fn run(&self, arguments: &[&str]) -> CommandOutput {
        self.command(arguments).output().expect("it runs").into()
    }

    /// Imports a file into the database.
    fn import(&self, path: &str, options: &[&str]) -> CommandOutput {
        self.run(&[&["import", "--db", "d", "--path", path], options].concat())
    }

    fn rows(&self, statement: &str) -> Vec<Vec<Value>> {
        self.client().rows("d", statement)
    }
}

fn utf_16(text: &str) -> Vec<u8> {
    let with_bom = format!("\u{feff}{text}");
    with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// Line protocol whose second half overwrites the points of the first half.
fn lines_with_overwrites(points: u64) -> String {
    let half =
        |value: u64| (0..points).map(move |n| format!("x,n={} v={} {n}\n", n % 7, value + n % 3));
    half(10).chain(half(20)).collect()
}

#[test]
fn later_line_overwrites_earlier_one() {
    const POINTS: u64 = 30_000;
    let fixture = ImportFixture::new();
    let filler: String = (0..10_000).map(|n| format!("y v={n} {n}\n")).collect();
    // In exports, the newest values are at the end.
    let path = fixture.write_file("lines", format!("x v=1 1\n{filler}x v=2 1\n"));
    for _ in 0..5 {
        assert_eq!(fixture.import(&path, &["--workers", "8"]).status, Some(0));
        assert_eq!(fixture.rows("SELECT v FROM x"), [[json!(1), json!(2)]]);
    }
    fixture.client().run("DROP DATABASE d; CREATE DATABASE d");
    let path = fixture.write_file("twice", lines_with_overwrites(POINTS));
    let import = ["import", "--db", "d", "--path", &path, "--resume"];
    let mut slow_import = fixture.command(&[&import[..], &["--pps", "40000"]].concat());
    let mut child = slow_import.stdout(Stdio::null()).spawn().expect("it runs");
    let progress = fixture.sandbox.path().join("twice.progress");
    wait::until("the first lines", || progress.exists().then_some(()));
    child.kill().expect("it is killed");
    child.wait().expect("it has ended");
    assert_eq!(fixture.run(&import).status, Some(0));
    let rows = fixture.rows("SELECT count(v), min(v), sum(v) FROM x");
    assert_eq!(rows[0][1..], [json!(POINTS), json!(20), json!(21 * POINTS)]);
}

#[test]
fn all_policies_are_created_when_an_influxdb_export_is_imported() {
    let fixture = ImportFixture::new();
    let export = "# INFLUXDB EXPORT: 1677-09-21T00:12:43Z - 2262-04-11T23:47:16Z\r\n# DDL\r\n\
        CREATE DATABASE e WITH NAME autogen\r\nCREATE DATABASE e WITH NAME year\r\n# DML\r\n\
        # CONTEXT-DATABASE:e\r\n# CONTEXT-RETENTION-POLICY:autogen\r\n# writing tsm data\r\nm v=1 1\r\n\
        # CONTEXT-RETENTION-POLICY:year\r\nm v=2 1\r\n";
    for (name, content) in [
        ("plain", export.as_bytes().to_vec()),
        ("utf-16", utf_16(export)),
    ] {
        let output = fixture.run(&["import", "--path", &fixture.write_file(name, content)]);
        assert_eq!(output.status, Some(0), "{output:?}");
        for (policy, value) in [("autogen", 1), ("year", 2)] {
            let rows = fixture
                .client()
                .rows("e", &format!("SELECT v FROM {policy}.m"));
            assert_eq!(rows, [[json!(1), json!(value)]]);
        }
        fixture.client().run("DROP DATABASE e");
    }
    let failing_export = "# DDL\nCREATE DATABASE e\nCREATE RETENTION POLICY p ON none DURATION 1d REPLICATION 1\n\
        # DML\n# CONTEXT-DATABASE:e\nm v=1 1\n";
    let output = fixture.run(&[
        "import",
        "--path",
        &fixture.write_file("failing", failing_export),
    ]);
    assert_eq!(output.status, Some(3), "{output:?}");
    assert!(
        output.stderr.contains("line 3: ") && output.stderr.contains("none"),
        "{output:?}"
    );
    assert_eq!(fixture.client().rows("e", "SELECT v FROM m").len(), 1);
}

#[test]
fn failed_statement_is_reported_even_if_its_message_reads_like_a_harmless_one() {
    let fixture = ImportFixture::new();
    let export = "# DDL\nCREATE RETENTION POLICY p ON \"already exists\" DURATION 1d REPLICATION 1\n\
        # DML\n# CONTEXT-DATABASE:d\nm v=1 1\n";
    let output = fixture.run(&["import", "--path", &fixture.write_file("export", export)]);
    assert_eq!(output.status, Some(3), "{output:?}");
    assert!(output.stderr.contains("database not found"), "{output:?}");
}

#[test]
fn write_command_ignores_ddl_and_context_lines() {
    let fixture = ImportFixture::new();
    fixture
        .client()
        .run("CREATE DATABASE victim; CREATE DATABASE elsewhere");
    let lines = "# DDL\nDROP DATABASE victim\n# DML\n# CONTEXT-DATABASE:elsewhere\nm v=1 1\n";
    let output = fixture.run(&[
        "write",
        "--database",
        "d",
        &fixture.write_file("lines", lines),
    ]);
    assert_eq!(output.status, Some(3), "{output:?}");
    assert!(
        output.stderr.contains("line 2: ") && output.stderr.contains("hyperbytedb import"),
        "{output:?}"
    );
    assert_eq!(fixture.rows("SELECT v FROM m").len(), 1);
    let databases = fixture.client().query("", "SHOW DATABASES").to_string();
    assert!(databases.contains("victim"), "{databases}");
    assert!(
        fixture
            .client()
            .rows("elsewhere", "SHOW MEASUREMENTS")
            .is_empty()
    );
}

#[test]
fn line_protocol_can_be_imported_in_any_encoding() {
    let fixture = ImportFixture::new();
    let text =
        "w\u{e4}rme,ort=K\u{f6}ln state=\"open\",v=1 1\r\nw\u{e4}rme,ort=K\u{f6}ln v=2 2\r\n";
    let plain_path = fixture.write_file("plain", text);
    tools::run(environment::command("gzip").args(["--keep", &plain_path]));
    let compressed = fs::read(format!("{plain_path}.gz")).expect("gzip");
    let latin1: Vec<u8> = text.chars().map(|letter| letter as u8).collect();
    for (name, content, options) in [
        ("crlf", text.as_bytes().to_vec(), &[][..]),
        ("lf", text.replace('\r', "").into_bytes(), &[]),
        ("marked", format!("\u{feff}{text}").into_bytes(), &[]),
        ("utf-16", utf_16(text), &[]),
        ("packed", compressed, &[]),
        ("unfinished", text.trim_end().as_bytes().to_vec(), &[]),
        ("latin", latin1, &["--encoding", "cp1252"]),
    ] {
        let path = fixture.write_file(name, content);
        let import = ["import", "--db", "d", "--path", &path];
        for command in [&import[..], &["write", "--db", "d", &path]] {
            let output = fixture.run(&[command, options].concat());
            assert_eq!(output.status, Some(0), "{name}: {output:?}");
            assert!(output.stdout.starts_with("2 lines"), "{name}: {output:?}");
            let actual =
                fixture.client().query("d", "SELECT * FROM /.*/")["results"][0]["series"].clone();
            let expected = json!([{ "name": "w\u{e4}rme", "columns": ["time", "ort", "state", "v"],
                "values": [[1, "K\u{f6}ln", "open", 1], [2, "K\u{f6}ln", null, 2]] }]);
            assert_eq!(actual, expected, "{name}");
            fixture.client().run("DROP DATABASE d; CREATE DATABASE d");
        }
    }
}

#[test]
fn server_accepts_crlf_and_rejects_unknown_encodings() {
    let fixture = ImportFixture::new();
    fixture
        .client()
        .write("d", "m s=\"open\"\r\nm v=1 1\r\nm v=2 2\r\n");
    let rows = fixture.rows("SELECT s, v FROM m");
    assert_eq!(rows.len(), 3);
    assert_eq!(rows[2][1], "open");
    for encoding in ["snappy", "zstd", "lz4"] {
        let headers = [("Content-Encoding", encoding)];
        let reply = fixture
            .client()
            .send("POST", "/write?db=d", &headers, "n v=1 1");
        let reply = reply.expect("an answer");
        assert_eq!(reply.status, 415, "{encoding}");
        assert!(reply.text().contains("gzip"), "{}", reply.text());
    }
    let path = fixture.write_file("lines", "n v=1 1\n");
    tools::run(environment::command("gzip").arg(&path));
    let body = fs::read(format!("{path}.gz")).expect("gzip");
    let headers = [("Content-Encoding", "x-gzip")];
    let reply = fixture
        .client()
        .send("POST", "/write?db=d", &headers, &body[..]);
    assert_eq!(reply.expect("an answer").status, 204);
    assert_eq!(fixture.rows("SELECT v FROM n").len(), 1);
}

#[test]
fn rejected_lines_are_counted_and_reported() {
    let fixture = ImportFixture::new();
    fixture.client().write("d", "m v=1 1");
    let mut lines: Vec<String> = (0..5000).map(|n| format!("m v={n} {n}")).collect();
    lines[10] = "m v=".into();
    lines[2000] = "m v=\"text\" 7".into();
    lines[4000] = "m v=3i 8".into();
    lines[4500] = "m v=\"open 9".into();
    let path = fixture.write_file("lines", lines.join("\n"));
    for command in [
        &["import", "--db", "d", "--path", &path][..],
        &["write", "--db", "d", &path],
    ] {
        let rejected = fixture
            .sandbox
            .path()
            .join("rejected")
            .display()
            .to_string();
        let output = fixture.run(&[command, &["--rejected", &rejected]].concat());
        assert_eq!(output.status, Some(3), "{output:?}");
        assert!(output.stdout.starts_with("4996 lines"), "{output:?}");
        for message in [
            "line 11: missing field value",
            "line 2001: field type conflict",
            "line 4001: field type conflict",
            "line 4501: unbalanced quotes",
            "4 lines were rejected",
        ] {
            assert!(output.stderr.contains(message), "{message}: {output:?}");
        }
        let rejected_lines = fs::read_to_string(&rejected).expect("refused lines");
        assert!(
            rejected_lines.contains("\nm v=\"text\" 7\n") && rejected_lines.lines().count() < 10,
            "{rejected_lines}"
        );
    }
    let missing = fixture.import("no-such-file", &[]);
    assert_eq!(missing.status, Some(1));
    assert!(
        missing.stderr.contains("no-such-file: No such file"),
        "{missing:?}"
    );
}

#[test]
fn complete_lines_of_a_truncated_file_are_imported() {
    let fixture = ImportFixture::new();
    let noise = |n: u64| n.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 11;
    let lines: String = (0..50_000)
        .map(|n| format!("m v={} {n}\n", noise(n)))
        .collect();
    let path = fixture.write_file("lines", lines);
    tools::run(environment::command("gzip").arg(&path));
    let compressed = fs::read(format!("{path}.gz")).expect("gzip");
    let truncated = fixture.write_file("cut.gz", &compressed[..compressed.len() / 2]);
    let output = fixture.import(&truncated, &[]);
    assert_eq!(output.status, Some(3), "{output:?}");
    assert!(
        output
            .stderr
            .contains("cut.gz ends unexpectedly after line "),
        "{output:?}"
    );
    let written: u64 = output
        .stdout
        .split(' ')
        .next()
        .and_then(|count| count.parse().ok())
        .expect("a count");
    assert!((10_000..40_000).contains(&written), "{output:?}");
    let rows = fixture.rows("SELECT count(v), last(v) FROM m");
    assert_eq!(rows[0][1], json!(written));
    // The last imported line is intact: its value was not cut short by the truncation.
    assert_eq!(rows[0][2].as_f64(), Some(noise(written - 1) as f64));
}

#[test]
fn export_that_was_broken_off_is_reported_like_a_truncated_file() {
    const MARKER: &str = "\n# BROKEN OFF: query interrupted\n";
    const REASON: &str = "the export was broken off (query interrupted)";
    let fixture = ImportFixture::new();

    let broken = fixture.write_file("broken", format!("m v=1 1\n{MARKER}"));
    for options in [&[][..], &["--resume"], &["--resume"]] {
        let output = fixture.import(&broken, options);

        assert_eq!(output.status, Some(3), "{output:?}");
        assert!(output.stderr.contains("ends unexpectedly"), "{output:?}");
        assert!(output.stderr.contains(REASON), "{output:?}");
    }

    let body = format!("m v=1 2\n{MARKER}");
    let upload = fixture
        .client()
        .send("POST", "/api/v1/import?db=d", &[], body.as_bytes())
        .unwrap();
    assert_eq!(upload.status, 400);
    assert!(upload.text().contains(REASON), "{}", upload.text());
    assert!(upload.text().contains("1 written"), "{}", upload.text());

    let quoted = fixture.write_file("quoted", format!("m v=1 3\nm text=\"{MARKER}\" 3\n"));
    assert_eq!(fixture.import(&quoted, &[]).status, Some(0));
    assert_eq!(fixture.rows("SELECT count(v) FROM m")[0][1], 3);
}

const SAMPLE_CSV: &str = "Time,City,Temp,Note\n2026-01-31 12:00,K\u{f6}ln,1234.5,ok\n2026-01-31 13:00,K\u{f6}ln,,\n2026-01-31 14:00,K\u{f6}ln,0.5,\n";

#[test]
fn csv_can_be_imported_in_any_encoding_and_dialect() {
    let fixture = ImportFixture::new();
    let german = "Wetter;;;\r\n;;;\r\nTime;City;Temp;Note\r\n31.01.2026 12:00;K\u{f6}ln;1.234,5;ok\r\n\
        31.01.2026 13:00;K\u{f6}ln;;\r\n31.01.2026 14:00;K\u{f6}ln;0,5;\r\n";
    let latin1: Vec<u8> = german.chars().map(|letter| letter as u8).collect();
    let options = [
        "--csv",
        "--measurement",
        "m",
        "--tags",
        "city",
        "--time",
        "time",
    ];
    for (name, content, extra_options) in [
        ("plain", SAMPLE_CSV.as_bytes().to_vec(), &[][..]),
        (
            "marked",
            format!("\u{feff}{}", SAMPLE_CSV.replace('\n', "\r\n")).into_bytes(),
            &[],
        ),
        ("utf-16", utf_16(&SAMPLE_CSV.replace(',', "\t")), &[]),
        ("german", latin1, &["--encoding", "cp1252"]),
    ] {
        let path = fixture.write_file(name, content);
        let output = fixture.import(&path, &[&options[..], extra_options].concat());
        assert_eq!(output.status, Some(0), "{name}: {output:?}");
        let actual = fixture.rows("SELECT city, \"Temp\", \"Note\" FROM m");
        let noon = 1_769_860_800_000_000_000_u64;
        let expected = [
            [json!(noon), json!("K\u{f6}ln"), json!(1234.5), json!("ok")],
            [
                json!(noon + 7_200_000_000_000),
                json!("K\u{f6}ln"),
                json!(0.5),
                Value::Null,
            ],
        ];
        assert_eq!(actual, expected, "{name}");
        fixture.client().run("DROP DATABASE d; CREATE DATABASE d");
    }
    // Import must also work from standard input, which cannot be read twice.
    let path = fixture.write_file("piped", SAMPLE_CSV);
    let mut piped =
        fixture.command(&[&["import", "--db", "d", "--path", "-"], &options[..]].concat());
    let piped = piped.stdin(fs::File::open(path).expect("a file")).output();
    let output = CommandOutput::from(piped.expect("it runs"));
    assert!(output.stdout.starts_with("2 lines"), "{output:?}");
}

#[test]
fn ambiguous_csv_is_rejected_with_an_explanation() {
    let fixture = ImportFixture::new();
    let path = fixture.write_file("dates.csv", "date,v\n01/02/2026,1\n03/04/2026,2\n");
    let options = ["--csv", "--measurement", "m"];
    let output = fixture.import(&path, &options);
    assert_eq!(output.status, Some(1), "{output:?}");
    assert!(
        output.stderr.contains("\"date\"") && output.stderr.contains("--time-format"),
        "{output:?}"
    );
    let dry_run_options = [&options[..], &["--time-format", "dmy", "--dry-run"]].concat();
    let output = fixture.import(&path, &dry_run_options);
    assert_eq!(
        output.stdout,
        "m v=1 1769904000000000000\nm v=2 1775174400000000000\n"
    );
    assert!(fixture.rows("SHOW MEASUREMENTS").is_empty());
    for (name, content, message) in [
        ("table", &b"time,city\n2026-01-31,Oslo\n"[..], "--tags"),
        ("a.json", b"{\"results\": []}", "cannot be imported"),
        ("a.parquet", b"PAR1\x15\x04", "Parquet"),
        (
            "a.xlsx",
            b"PK\x03\x04\x14\0xl/workbook.xml",
            "save it again as .xlsx",
        ),
        (
            "a.xls",
            b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1\0\0",
            ".xlsx without a password",
        ),
        ("unmarked", b"m\0 \0v\0=\x001\0\n\0", "--encoding utf-16le"),
        ("a.html", b"<!DOCTYPE html><html>", "cannot be imported"),
    ] {
        let output = fixture.import(&fixture.write_file(name, content), &[]);
        assert_eq!(output.status, Some(1), "{name}: {output:?}");
        assert!(
            output.stderr.contains(message) && output.stderr.contains(name),
            "{output:?}"
        );
    }
}

#[test]
fn query_csv_output_can_be_imported() {
    let fixture = ImportFixture::new();
    fixture.client().write(
        "d",
        "m,h=a,z=b\\,c v=1.5,s=\"x, y\" 1700000000000000000\nm,h=b v=2 1700000000000000000\n\
         m,h=c\\,z\\=d s=\"-\" 1700000000000000000\nm,h=e s=\"\" 1700000000000000000",
    );
    let statement = "SELECT * FROM m GROUP BY *";
    let before = fixture.client().query("d", statement);
    let csv = fixture.run(&["query", "--db", "d", "--output", "csv", statement]);
    let path = fixture.write_file("query.csv", csv.stdout);
    fixture.client().run("DROP DATABASE d; CREATE DATABASE d");
    let output = fixture.import(&path, &[]);
    assert_eq!(output.status, Some(0), "{output:?}");
    assert_eq!(fixture.client().query("d", statement), before);
}

#[test]
fn csv_import_prints_a_summary_and_exits_with_3_if_data_is_lost() {
    let fixture = ImportFixture::new();
    let rows = "time,a,b\n2026-01-31 12:00,1,\n2026-01-31 13:00,2,NaN\n2026-01-31 14:00,,\n\
        2026-01-31T12:00:00Z,1,5\n";
    let output = fixture.run(&[
        "import",
        &fixture.write_file("meter.csv", rows),
        "--db",
        "d",
    ]);
    assert_eq!(output.status, Some(0), "{output:?}");
    let summary = "4 rows read, 2 points stored, 3 values stored, 1 point replaced, 1 row without values, \
        1 cell marked as missing\n";
    assert!(output.stdout.ends_with(summary), "{output:?}");
    assert_eq!(
        fixture.rows("SELECT count(a), count(b) FROM meter")[0][1..],
        [json!(2), json!(1)]
    );

    let path = fixture.write_file("lossy.csv", format!("{rows}2026-01-31T14:00:00+01:00,3,\n"));
    let output = fixture.import(&path, &["--tags", ""]);
    assert_eq!(output.status, Some(3), "{output:?}");
    assert!(
        output
            .stdout
            .contains("5 rows read, 2 points stored, 3 values stored, 2 points replaced"),
        "{output:?}"
    );
    assert!(
        output.stderr.contains("1 row has") && output.stderr.contains("line 6 replaces line 3"),
        "{output:?}"
    );

    let url = "/api/v1/import?db=d&tags=,&file_name=upload.csv";
    let body = fs::read(path).expect("the file");
    let reply = fixture
        .client()
        .send("POST", url, &[], &body[..])
        .expect("a response");
    let uploaded: Value = serde_json::from_str(&reply.text()).expect("JSON");
    assert_eq!(
        [&uploaded["csv"]["points"], &uploaded["csv"]["conflicts"]],
        [2, 1],
        "{uploaded}"
    );
    assert_eq!(fixture.rows("SELECT * FROM upload").len(), 2);
    for bad_parameter in [
        "dry_run=1",
        "dry-run=true",
        "time_zone=UTC",
        "accounting=yes",
    ] {
        let reply =
            fixture
                .client()
                .send("POST", &format!("{url}&{bad_parameter}"), &[], &body[..]);
        assert_eq!(reply.expect("a response").status, 400, "{bad_parameter}");
    }
}

#[test]
fn csv_summary_excludes_rejected_points() {
    let fixture = ImportFixture::new();
    fixture.client().write("d", "m b=true 1769860800000000000");
    let path = fixture.write_file(
        "m.csv",
        "time,a,b\n2026-01-31 13:00,1,\n2026-01-31 14:00,2,3\n",
    );
    let output = fixture.import(&path, &[]);
    assert_eq!(output.status, Some(3), "{output:?}");
    assert!(
        output
            .stdout
            .contains("2 rows read, 1 point stored, 1 value stored"),
        "{output:?}"
    );
    assert_eq!(fixture.rows("SELECT a FROM m").len(), 1);

    let path = fixture.write_file("u.csv", "#datatype unsignedLong,time\nn,t\n1,1\n");
    let output = fixture.import(&path, &[]);
    assert_eq!(output.status, Some(3), "{output:?}");
    assert!(
        output.stdout.contains("0 points stored, 0 values stored"),
        "{output:?}"
    );
    assert!(
        output.stderr.contains("write.unsigned_integers"),
        "{output:?}"
    );
    assert_eq!(
        fixture.import(&path, &["--types", "n=integer"]).status,
        Some(0)
    );
}

#[test]
fn csv_from_the_http_api_is_imported_into_the_same_series() {
    let fixture = ImportFixture::new();
    fixture.client().write(
        "d",
        "m,a\\ b=living\\ room,z=b\\,c\\=d v=1.234,s=\" x \" 1700000000000000000",
    );
    let statement = "SELECT * FROM m GROUP BY *";
    let before = fixture.client().query("d", statement);
    let url = "/query?db=d&q=SELECT+*+FROM+m+GROUP+BY+*";
    let reply = fixture
        .client()
        .send("GET", url, &[("Accept", "application/csv")], "");
    let path = fixture.write_file("api.csv", reply.expect("a response").text());
    fixture.client().run("DROP DATABASE d; CREATE DATABASE d");
    assert_eq!(fixture.import(&path, &[]).status, Some(0));
    assert_eq!(fixture.client().query("d", statement), before);
}

#[test]
fn retention_policy_option_applies_to_every_format() {
    let fixture = ImportFixture::new();
    fixture
        .client()
        .run("CREATE RETENTION POLICY p ON d DURATION INF REPLICATION 1");
    let export = "# DML\n# CONTEXT-DATABASE:e\n# CONTEXT-RETENTION-POLICY:autogen\nm v=3 3\n";
    for (command, name, content, options) in [
        ("write", "lines", "m v=1 1\n", &["--rp", "p"][..]),
        (
            "import",
            "m.csv",
            "time,v\n2,2\n",
            &["--retention-policy", "p", "--precision", "ns"],
        ),
        ("import", "export", export, &["--rp", "p"]),
    ] {
        let output = fixture.run(
            &[
                &[command, &fixture.write_file(name, content), "--db", "d"],
                options,
            ]
            .concat(),
        );
        assert_eq!(output.status, Some(0), "{output:?}");
    }
    assert_eq!(
        fixture.rows("SELECT v FROM p.m"),
        [1, 2, 3].map(|n| [json!(n), json!(n)])
    );
    let two_policies = format!("{export}# CONTEXT-RETENTION-POLICY:year\nm v=4 3\n");
    for (content, options, reason) in [
        (two_policies.as_str(), ["--rp", "p"], "would merge"),
        ("m v=5 5\n", ["--rp", "absent"], "absent"),
        ("m v=6 6\n", ["--timezone", "-05:00"], "CSV options"),
    ] {
        let output = fixture.import(&fixture.write_file("refused", content), &options);
        assert!(
            output.status == Some(1) && output.stderr.contains(reason),
            "{output:?}"
        );
    }
    assert_eq!(fixture.rows("SELECT max(v) FROM p.m")[0][1], 3);
    assert!(fixture.rows("SELECT v FROM autogen.m").is_empty());
}

#[test]
fn resumed_import_requires_the_same_options_and_remembers_earlier_failures() {
    let fixture = ImportFixture::new();
    let rows: String = (0..25_000)
        .map(|n| format!("{},{n}\n", 1_769_860_800 + n))
        .collect();
    let path = fixture.write_file("m.csv", format!("time,v\n0 x,1\n{rows}"));
    let import = ["import", "--db", "d", "--path", &path, "--resume"];
    let mut slow_import = fixture.command(&[&import[..], &["--pps", "100"]].concat());
    let mut child = slow_import.stdout(Stdio::null()).spawn().expect("it runs");
    let progress = fixture.sandbox.path().join("m.csv.progress");
    wait::until("the first rows", || progress.exists().then_some(()));
    child.kill().expect("it is killed");
    child.wait().expect("it has ended");
    let output = fixture.run(&[&import[..], &["--types", "v=integer"]].concat());
    assert!(
        output.status == Some(1) && output.stderr.contains("other options"),
        "{output:?}"
    );
    let output = fixture.run(&import);
    assert!(
        output.status == Some(3) && output.stderr.contains("before the import was interrupted"),
        "{output:?}"
    );
    assert_eq!(fixture.rows("SELECT count(v) FROM m")[0][1], 25_000);
}
