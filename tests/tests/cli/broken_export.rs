//! Exports of line protocol that end early.

use std::fs;

use process_tests::{Sandbox, tools};
use serde_json::json;

use crate::influx::assert_failure;
use crate::wrong_server::serve;

const WHOLE_LINES: &str = "# INFLUXDB EXPORT\nm v=1 1\n";
/// The second one ends after a line break in a string.
const CUT_LINES: [&str; 2] = ["m v=60", "m s=\"text\nm v=60 2\n"];

/// A server whose connection ends within an export. Without a length, that looks like the end of the response.
pub fn cut_export_url(headers: &str, cut_line: &str) -> String {
    let head = format!("HTTP/1.1 200 OK\r\nContent-Type: text/plain; charset=utf-8\r\n{headers}");
    let port = serve(format!("{head}\r\n{WHOLE_LINES}{cut_line}"));
    format!("--url=127.0.0.1:{port}")
}

#[test]
fn export_that_loses_its_connection_leaves_no_file_and_marks_standard_output() {
    let sandbox = Sandbox::new();
    for (headers, cut_line) in ["Content-Length: 1000\r\n", ""].into_iter().zip(CUT_LINES) {
        let url = cut_export_url(headers, cut_line);
        let export =
            |options: &[&str]| sandbox.command(&[&["export", "--db=d", &url], options].concat());

        assert_failure(
            &mut export(&["--compress", "--out=monday.gz"]),
            4,
            "does not respond",
        );
        assert_eq!(fs::read_dir(sandbox.path()).unwrap().count(), 0);

        let text = String::from_utf8(export(&[]).output().unwrap().stdout).unwrap();
        let last_line = text.strip_prefix(WHOLE_LINES).unwrap();
        assert!(last_line.starts_with("# BROKEN OFF: "), "{text}");
        assert_eq!(last_line.lines().count(), 1, "{text}");
    }
}

#[test]
fn import_reports_a_broken_export_and_does_not_store_its_cut_line() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let import = |content: &[u8]| {
        fs::write(sandbox.path().join("file"), content).unwrap();
        sandbox.command(&["import", "file", "--db=d", "--url", node.url()])
    };

    for cut_line in CUT_LINES {
        let content = format!("{WHOLE_LINES}{cut_line}");
        assert_failure(
            &mut import(content.as_bytes()),
            3,
            "the last line of the export is cut",
        );
    }

    let url = cut_export_url("Content-Length: 1000\r\n", CUT_LINES[0]);
    let compressed = sandbox
        .command(&["export", "--db=d", "--compress", &url])
        .output()
        .unwrap();
    assert_failure(
        &mut import(&compressed.stdout),
        3,
        "the export was broken off",
    );
    assert_eq!(
        node.client().rows("d", "SELECT v FROM m"),
        [[json!(1), json!(1)]]
    );

    // Other files need no final line feed.
    tools::run(&mut import(b"m v=2 2"));
}
