//! Imports files as users have them: exports, line protocol and CSV, as saved by programs, Windows and spreadsheets.

use std::fs;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use process_tests::{Client, Node, Sandbox, tools, wait};
use serde_json::{Value, json};

/// A node with an empty database, and a directory for files.
struct Place {
    sandbox: Sandbox,
    node: Node,
}

/// The exit status of a command and its output.
#[derive(Debug)]
struct Said {
    status: Option<i32>,
    out: String,
    errors: String,
}

impl From<Output> for Said {
    fn from(output: Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self {
            status: output.status.code(),
            out: text(&output.stdout),
            errors: text(&output.stderr),
        }
    }
}

impl Place {
    fn new() -> Self {
        let sandbox = Sandbox::new();
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        Self { sandbox, node }
    }

    fn client(&self) -> &Client {
        self.node.client()
    }

    fn file(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let place = self.sandbox.path().join(name);
        fs::write(&place, content).expect("a file");
        place.display().to_string()
    }

    fn command(&self, arguments: &[&str]) -> Command {
        self.sandbox
            .command(&[arguments, &["--url", self.node.url()]].concat())
    }

    fn run(&self, arguments: &[&str]) -> Said {
        self.command(arguments).output().expect("it runs").into()
    }

    /// Imports a file into the database.
    fn import(&self, path: &str, options: &[&str]) -> Said {
        self.run(&[&["import", "--db", "d", "--path", path], options].concat())
    }

    fn rows(&self, statement: &str) -> Vec<Vec<Value>> {
        self.client().rows("d", statement)
    }
}

fn utf_16(text: &str) -> Vec<u8> {
    let marked = format!("\u{feff}{text}");
    marked.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// Lines whose points are written a second time in the second half.
fn written_twice(points: u64) -> String {
    let half =
        |value: u64| (0..points).map(move |n| format!("x,n={} v={} {n}\n", n % 7, value + n % 3));
    half(10).chain(half(20)).collect()
}

#[test]
fn what_stands_later_in_a_file_counts() {
    const POINTS: u64 = 30_000;
    let place = Place::new();
    let between: String = (0..10_000).map(|n| format!("y v={n} {n}\n")).collect();
    // In exports, the newest values are at the end.
    let path = place.file("lines", format!("x v=1 1\n{between}x v=2 1\n"));
    for _ in 0..5 {
        assert_eq!(place.import(&path, &["--workers", "8"]).status, Some(0));
        assert_eq!(place.rows("SELECT v FROM x"), [[json!(1), json!(2)]]);
    }
    place.client().run("DROP DATABASE d; CREATE DATABASE d");
    let path = place.file("twice", written_twice(POINTS));
    let import = ["import", "--db", "d", "--path", &path, "--resume"];
    let mut slow = place.command(&[&import[..], &["--pps", "40000"]].concat());
    let mut child = slow.stdout(Stdio::null()).spawn().expect("it runs");
    let progress = place.sandbox.path().join("twice.progress");
    wait::until("the first lines", Duration::from_secs(30), || {
        progress.exists().then_some(())
    });
    child.kill().expect("it is killed");
    child.wait().expect("it has ended");
    assert_eq!(place.run(&import).status, Some(0));
    let rows = place.rows("SELECT count(v), min(v), sum(v) FROM x");
    assert_eq!(rows[0][1..], [json!(POINTS), json!(20), json!(21 * POINTS)]);
}

#[test]
fn an_export_of_several_policies_makes_them_all() {
    let place = Place::new();
    let export = "# INFLUXDB EXPORT: 1677-09-21T00:12:43Z - 2262-04-11T23:47:16Z\r\n# DDL\r\n\
        CREATE DATABASE e WITH NAME autogen\r\nCREATE DATABASE e WITH NAME year\r\n# DML\r\n\
        # CONTEXT-DATABASE:e\r\n# CONTEXT-RETENTION-POLICY:autogen\r\n# writing tsm data\r\nm v=1 1\r\n\
        # CONTEXT-RETENTION-POLICY:year\r\nm v=2 1\r\n";
    for (name, content) in [
        ("plain", export.as_bytes().to_vec()),
        ("utf-16", utf_16(export)),
    ] {
        let said = place.run(&["import", "--path", &place.file(name, content)]);
        assert_eq!(said.status, Some(0), "{said:?}");
        for (policy, value) in [("autogen", 1), ("year", 2)] {
            let rows = place
                .client()
                .rows("e", &format!("SELECT v FROM {policy}.m"));
            assert_eq!(rows, [[json!(1), json!(value)]]);
        }
        place.client().run("DROP DATABASE e");
    }
    let failing = "# DDL\nCREATE DATABASE e\nCREATE RETENTION POLICY p ON none DURATION 1d REPLICATION 1\n\
        # DML\n# CONTEXT-DATABASE:e\nm v=1 1\n";
    let said = place.run(&["import", "--path", &place.file("failing", failing)]);
    assert_eq!(said.status, Some(3), "{said:?}");
    assert!(
        said.errors.contains("line 3: ") && said.errors.contains("none"),
        "{said:?}"
    );
    assert_eq!(place.client().rows("e", "SELECT v FROM m").len(), 1);
}

#[test]
fn write_writes_points_to_its_database_and_nothing_else() {
    let place = Place::new();
    place
        .client()
        .run("CREATE DATABASE victim; CREATE DATABASE elsewhere");
    let lines = "# DDL\nDROP DATABASE victim\n# DML\n# CONTEXT-DATABASE:elsewhere\nm v=1 1\n";
    let said = place.run(&["write", "--database", "d", &place.file("lines", lines)]);
    assert_eq!(said.status, Some(3), "{said:?}");
    assert!(
        said.errors.contains("line 2: ") && said.errors.contains("hyperbytedb import"),
        "{said:?}"
    );
    assert_eq!(place.rows("SELECT v FROM m").len(), 1);
    let databases = place.client().query("", "SHOW DATABASES").to_string();
    assert!(databases.contains("victim"), "{databases}");
    assert!(
        place
            .client()
            .rows("elsewhere", "SHOW MEASUREMENTS")
            .is_empty()
    );
}

#[test]
fn line_protocol_is_read_however_it_is_saved() {
    let place = Place::new();
    let text =
        "w\u{e4}rme,ort=K\u{f6}ln state=\"open\",v=1 1\r\nw\u{e4}rme,ort=K\u{f6}ln v=2 2\r\n";
    let packed = place.file("plain", text);
    tools::run(Command::new("gzip").args(["--keep", &packed]));
    let packed = fs::read(format!("{packed}.gz")).expect("gzip");
    let latin: Vec<u8> = text.chars().map(|letter| letter as u8).collect();
    for (name, content, options) in [
        ("crlf", text.as_bytes().to_vec(), &[][..]),
        ("lf", text.replace('\r', "").into_bytes(), &[]),
        ("marked", format!("\u{feff}{text}").into_bytes(), &[]),
        ("utf-16", utf_16(text), &[]),
        ("packed", packed, &[]),
        ("unfinished", text.trim_end().as_bytes().to_vec(), &[]),
        ("latin", latin, &["--encoding", "cp1252"]),
    ] {
        let path = place.file(name, content);
        let import = ["import", "--db", "d", "--path", &path];
        for command in [&import[..], &["write", "--db", "d", &path]] {
            let said = place.run(&[command, options].concat());
            assert_eq!(said.status, Some(0), "{name}: {said:?}");
            assert!(said.out.starts_with("2 lines"), "{name}: {said:?}");
            let found =
                place.client().query("d", "SELECT * FROM /.*/")["results"][0]["series"].clone();
            let wanted = json!([{ "name": "w\u{e4}rme", "columns": ["time", "ort", "state", "v"],
                "values": [[1, "K\u{f6}ln", "open", 1], [2, "K\u{f6}ln", null, 2]] }]);
            assert_eq!(found, wanted, "{name}");
            place.client().run("DROP DATABASE d; CREATE DATABASE d");
        }
    }
}

#[test]
fn the_server_takes_lines_of_windows_and_refuses_what_it_cannot_unpack() {
    let place = Place::new();
    place
        .client()
        .write("d", "m s=\"open\"\r\nm v=1 1\r\nm v=2 2\r\n");
    let rows = place.rows("SELECT s, v FROM m");
    assert_eq!(rows.len(), 3);
    assert_eq!(rows[2][1], "open");
    for encoding in ["snappy", "zstd", "lz4"] {
        let headers = [("Content-Encoding", encoding)];
        let reply = place
            .client()
            .send("POST", "/write?db=d", &headers, "n v=1 1");
        let reply = reply.expect("an answer");
        assert_eq!(reply.status, 415, "{encoding}");
        assert!(reply.text().contains("gzip"), "{}", reply.text());
    }
    let packed = place.file("lines", "n v=1 1\n");
    tools::run(Command::new("gzip").arg(&packed));
    let body = fs::read(format!("{packed}.gz")).expect("gzip");
    let headers = [("Content-Encoding", "x-gzip")];
    let reply = place
        .client()
        .send("POST", "/write?db=d", &headers, &body[..]);
    assert_eq!(reply.expect("an answer").status, 204);
    assert_eq!(place.rows("SELECT v FROM n").len(), 1);
}

#[test]
fn refused_lines_are_counted_and_named() {
    let place = Place::new();
    place.client().write("d", "m v=1 1");
    let mut lines: Vec<String> = (0..5000).map(|n| format!("m v={n} {n}")).collect();
    lines[10] = "m v=".into();
    lines[2000] = "m v=\"text\" 7".into();
    lines[4000] = "m v=3i 8".into();
    lines[4500] = "m v=\"open 9".into();
    let path = place.file("lines", lines.join("\n"));
    for command in [
        &["import", "--db", "d", "--path", &path][..],
        &["write", "--db", "d", &path],
    ] {
        let rejected = place.sandbox.path().join("rejected").display().to_string();
        let said = place.run(&[command, &["--rejected", &rejected]].concat());
        assert_eq!(said.status, Some(3), "{said:?}");
        assert!(said.out.starts_with("4996 lines"), "{said:?}");
        for told in [
            "line 11: missing field value",
            "line 2001: field type conflict",
            "line 4001: field type conflict",
            "line 4501: unbalanced quotes",
            "4 lines were rejected",
        ] {
            assert!(said.errors.contains(told), "{told}: {said:?}");
        }
        let kept = fs::read_to_string(&rejected).expect("refused lines");
        assert!(
            kept.contains("\nm v=\"text\" 7\n") && kept.lines().count() < 10,
            "{kept}"
        );
    }
    let missing = place.import("no-such-file", &[]);
    assert_eq!(missing.status, Some(1));
    assert!(
        missing.errors.contains("no-such-file: No such file"),
        "{missing:?}"
    );
}

#[test]
fn a_file_that_breaks_off_is_written_as_far_as_it_is_whole() {
    let place = Place::new();
    let noise = |n: u64| n.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 11;
    let lines: String = (0..50_000)
        .map(|n| format!("m v={} {n}\n", noise(n)))
        .collect();
    let path = place.file("lines", lines);
    tools::run(Command::new("gzip").arg(&path));
    let packed = fs::read(format!("{path}.gz")).expect("gzip");
    let cut = place.file("cut.gz", &packed[..packed.len() / 2]);
    let said = place.import(&cut, &[]);
    assert_eq!(said.status, Some(3), "{said:?}");
    assert!(
        said.errors.contains("cut.gz ends unexpectedly after line "),
        "{said:?}"
    );
    let written: u64 = said
        .out
        .split(' ')
        .next()
        .and_then(|count| count.parse().ok())
        .expect("a count");
    assert!((10_000..40_000).contains(&written), "{said:?}");
    let rows = place.rows("SELECT count(v), last(v) FROM m");
    assert_eq!(rows[0][1], json!(written));
    // The last line is the same as before the truncation.
    assert_eq!(rows[0][2].as_f64(), Some(noise(written - 1) as f64));
}

const TABLE: &str = "Time,City,Temp,Note\n2026-01-31 12:00,K\u{f6}ln,1234.5,ok\n2026-01-31 13:00,K\u{f6}ln,,\n2026-01-31 14:00,K\u{f6}ln,0.5,\n";

#[test]
fn csv_becomes_points_however_it_is_saved() {
    let place = Place::new();
    let german = "Wetter;;;\r\n;;;\r\nTime;City;Temp;Note\r\n31.01.2026 12:00;K\u{f6}ln;1.234,5;ok\r\n\
        31.01.2026 13:00;K\u{f6}ln;;\r\n31.01.2026 14:00;K\u{f6}ln;0,5;\r\n";
    let latin: Vec<u8> = german.chars().map(|letter| letter as u8).collect();
    let options = [
        "--csv",
        "--measurement",
        "m",
        "--tags",
        "city",
        "--time",
        "time",
    ];
    for (name, content, more) in [
        ("plain", TABLE.as_bytes().to_vec(), &[][..]),
        (
            "marked",
            format!("\u{feff}{}", TABLE.replace('\n', "\r\n")).into_bytes(),
            &[],
        ),
        ("utf-16", utf_16(&TABLE.replace(',', "\t")), &[]),
        ("german", latin, &["--encoding", "cp1252"]),
    ] {
        let path = place.file(name, content);
        let said = place.import(&path, &[&options[..], more].concat());
        assert_eq!(said.status, Some(0), "{name}: {said:?}");
        let found = place.rows("SELECT city, \"Temp\", \"Note\" FROM m");
        let noon = 1_769_860_800_000_000_000_u64;
        let wanted = [
            [json!(noon), json!("K\u{f6}ln"), json!(1234.5), json!("ok")],
            [
                json!(noon + 7_200_000_000_000),
                json!("K\u{f6}ln"),
                json!(0.5),
                Value::Null,
            ],
        ];
        assert_eq!(found, wanted, "{name}");
        place.client().run("DROP DATABASE d; CREATE DATABASE d");
    }
    // A pipe cannot be read twice.
    let path = place.file("piped", TABLE);
    let mut piped =
        place.command(&[&["import", "--db", "d", "--path", "-"], &options[..]].concat());
    let piped = piped.stdin(fs::File::open(path).expect("a file")).output();
    let said = Said::from(piped.expect("it runs"));
    assert!(said.out.starts_with("2 lines"), "{said:?}");
}

#[test]
fn csv_that_leaves_something_open_writes_nothing_and_says_what() {
    let place = Place::new();
    let path = place.file("dates.csv", "date,v\n01/02/2026,1\n03/04/2026,2\n");
    let options = ["--csv", "--measurement", "m"];
    let said = place.import(&path, &options);
    assert_eq!(said.status, Some(1), "{said:?}");
    assert!(
        said.errors.contains("\"date\"") && said.errors.contains("--time-format"),
        "{said:?}"
    );
    let dry = [&options[..], &["--time-format", "dmy", "--dry-run"]].concat();
    let said = place.import(&path, &dry);
    assert_eq!(
        said.out,
        "m v=1 1769904000000000000\nm v=2 1775174400000000000\n"
    );
    assert!(place.rows("SHOW MEASUREMENTS").is_empty());
    for (name, content, told) in [
        ("table", &b"time,city\n2026-01-31,Oslo\n"[..], "--tags"),
        ("a.json", b"{\"results\": []}", "JSON"),
        ("a.parquet", b"PAR1\x15\x04", "Parquet"),
        ("a.xlsx", b"PK\x03\x04\x14\0xl/workbook.xml", "spreadsheet"),
        ("a.html", b"<!DOCTYPE html><html>", "HTML"),
    ] {
        let said = place.import(&place.file(name, content), &[]);
        assert_eq!(said.status, Some(1), "{name}: {said:?}");
        assert!(
            said.errors.contains(told) && said.errors.contains(name),
            "{said:?}"
        );
    }
}

#[test]
fn what_query_prints_can_be_imported() {
    let place = Place::new();
    place.client().write(
        "d",
        "m,h=a,z=b\\,c v=1.5,s=\"x, y\" 1700000000000000000\nm,h=b v=2 1700000000000000000\n\
         m,h=c\\,z\\=d s=\"-\" 1700000000000000000\nm,h=e s=\"\" 1700000000000000000",
    );
    let statement = "SELECT * FROM m GROUP BY *";
    let before = place.client().query("d", statement);
    let csv = place.run(&["query", "--db", "d", "--output", "csv", statement]);
    let path = place.file("query.csv", csv.out);
    place.client().run("DROP DATABASE d; CREATE DATABASE d");
    let said = place.import(&path, &[]);
    assert_eq!(said.status, Some(0), "{said:?}");
    assert_eq!(place.client().query("d", statement), before);
}

#[test]
fn csv_summary_counts_what_is_stored_and_lost_values_exit_with_3() {
    let place = Place::new();
    let rows = "time,a,b\n2026-01-31 12:00,1,\n2026-01-31 13:00,2,NaN\n2026-01-31 14:00,,\n\
        2026-01-31T12:00:00Z,1,5\n";
    let said = place.run(&["import", &place.file("meter.csv", rows), "--db", "d"]);
    assert_eq!(said.status, Some(0), "{said:?}");
    let summary = "4 rows read, 2 points stored, 3 values stored, 1 point replaced, 1 row without values, \
        1 cell marked as missing\n";
    assert!(said.out.ends_with(summary), "{said:?}");
    assert_eq!(
        place.rows("SELECT count(a), count(b) FROM meter")[0][1..],
        [json!(2), json!(1)]
    );

    let path = place.file("lossy.csv", format!("{rows}2026-01-31T14:00:00+01:00,3,\n"));
    let said = place.import(&path, &["--tags", ""]);
    assert_eq!(said.status, Some(3), "{said:?}");
    assert!(
        said.out
            .contains("5 rows read, 2 points stored, 3 values stored, 2 points replaced"),
        "{said:?}"
    );
    assert!(
        said.errors.contains("1 row has") && said.errors.contains("line 6 replaces line 3"),
        "{said:?}"
    );

    let url = "/api/v1/import?db=d&tags=,&file_name=upload.csv";
    let body = fs::read(path).expect("the file");
    let reply = place
        .client()
        .send("POST", url, &[], &body[..])
        .expect("a response");
    let uploaded: Value = serde_json::from_str(&reply.text()).expect("JSON");
    assert_eq!(
        [&uploaded["csv"]["points"], &uploaded["csv"]["conflicts"]],
        [2, 1],
        "{uploaded}"
    );
    assert_eq!(place.rows("SELECT * FROM upload").len(), 2);
    for mistake in [
        "dry_run=1",
        "dry-run=true",
        "time_zone=UTC",
        "accounting=yes",
    ] {
        let reply = place
            .client()
            .send("POST", &format!("{url}&{mistake}"), &[], &body[..]);
        assert_eq!(reply.expect("a response").status, 400, "{mistake}");
    }
}

#[test]
fn csv_summary_leaves_out_what_the_node_rejects() {
    let place = Place::new();
    place.client().write("d", "m b=true 1769860800000000000");
    let path = place.file(
        "m.csv",
        "time,a,b\n2026-01-31 13:00,1,\n2026-01-31 14:00,2,3\n",
    );
    let said = place.import(&path, &[]);
    assert_eq!(said.status, Some(3), "{said:?}");
    assert!(
        said.out
            .contains("2 rows read, 1 point stored, 1 value stored"),
        "{said:?}"
    );
    assert_eq!(place.rows("SELECT a FROM m").len(), 1);

    let path = place.file("u.csv", "#datatype unsignedLong,time\nn,t\n1,1\n");
    let said = place.import(&path, &[]);
    assert_eq!(said.status, Some(3), "{said:?}");
    assert!(
        said.out.contains("0 points stored, 0 values stored"),
        "{said:?}"
    );
    assert!(said.errors.contains("write.unsigned_integers"), "{said:?}");
    assert_eq!(
        place.import(&path, &["--types", "n=integer"]).status,
        Some(0)
    );
}

#[test]
fn csv_of_the_http_api_imports_to_the_same_series() {
    let place = Place::new();
    place.client().write(
        "d",
        "m,a\\ b=living\\ room,z=b\\,c\\=d v=1.234,s=\" x \" 1700000000000000000",
    );
    let statement = "SELECT * FROM m GROUP BY *";
    let before = place.client().query("d", statement);
    let url = "/query?db=d&q=SELECT+*+FROM+m+GROUP+BY+*";
    let reply = place
        .client()
        .send("GET", url, &[("Accept", "application/csv")], "");
    let path = place.file("api.csv", reply.expect("a response").text());
    place.client().run("DROP DATABASE d; CREATE DATABASE d");
    assert_eq!(place.import(&path, &[]).status, Some(0));
    assert_eq!(place.client().query("d", statement), before);
}

#[test]
fn retention_policy_option_applies_to_every_format() {
    let place = Place::new();
    place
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
        let said =
            place.run(&[&[command, &place.file(name, content), "--db", "d"], options].concat());
        assert_eq!(said.status, Some(0), "{said:?}");
    }
    assert_eq!(
        place.rows("SELECT v FROM p.m"),
        [1, 2, 3].map(|n| [json!(n), json!(n)])
    );
    let two_policies = format!("{export}# CONTEXT-RETENTION-POLICY:year\nm v=4 3\n");
    for (content, options, reason) in [
        (two_policies.as_str(), ["--rp", "p"], "would merge"),
        ("m v=5 5\n", ["--rp", "absent"], "absent"),
        ("m v=6 6\n", ["--timezone", "-05:00"], "CSV options"),
    ] {
        let said = place.import(&place.file("refused", content), &options);
        assert!(
            said.status == Some(1) && said.errors.contains(reason),
            "{said:?}"
        );
    }
    assert_eq!(place.rows("SELECT max(v) FROM p.m")[0][1], 3);
    assert!(place.rows("SELECT v FROM autogen.m").is_empty());
}

#[test]
fn resumed_import_keeps_its_options_and_its_failures() {
    let place = Place::new();
    let rows: String = (0..25_000)
        .map(|n| format!("{},{n}\n", 1_769_860_800 + n))
        .collect();
    let path = place.file("m.csv", format!("time,v\n0 x,1\n{rows}"));
    let import = ["import", "--db", "d", "--path", &path, "--resume"];
    let mut slow = place.command(&[&import[..], &["--pps", "100"]].concat());
    let mut child = slow.stdout(Stdio::null()).spawn().expect("it runs");
    let progress = place.sandbox.path().join("m.csv.progress");
    wait::until("the first rows", Duration::from_secs(30), || {
        progress.exists().then_some(())
    });
    child.kill().expect("it is killed");
    child.wait().expect("it has ended");
    let said = place.run(&[&import[..], &["--types", "v=integer"]].concat());
    assert!(
        said.status == Some(1) && said.errors.contains("other options"),
        "{said:?}"
    );
    let said = place.run(&import);
    assert!(
        said.status == Some(3) && said.errors.contains("before the import was interrupted"),
        "{said:?}"
    );
    assert_eq!(place.rows("SELECT count(v) FROM m")[0][1], 25_000);
}
