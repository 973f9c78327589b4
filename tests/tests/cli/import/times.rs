//! Lines without a timestamp, and timestamps in another unit than `--precision`.

use std::fs::File;

use super::{CommandOutput, ImportFixture};

#[test]
fn lines_without_a_timestamp_are_stored_once_although_their_batch_is_sent_again() {
    let fixture = ImportFixture::new();
    let endings = ["v=1\n", "v=1 \r\n", "v=1,s=\"a 1\"\n", "s=\"a\nb\",v=1\n"];
    let line = |number: usize| format!("m,h={number} {}", endings[number % endings.len()]);
    let half = |first: usize| (first..first + 20).map(line).collect::<String>();
    let path = fixture.write_file("lines", format!("{}m v=\nm v=true\n{}", half(0), half(20)));
    for arguments in [["import", &path], ["write", &path], ["write", "-"]] {
        fixture.client().run("DROP DATABASE d; CREATE DATABASE d");
        let mut command = fixture.command(&[&arguments[..], &["--db", "d"]].concat());
        let output = command.stdin(File::open(&path).unwrap()).output().unwrap();
        let output = CommandOutput::from(output);
        assert!(
            output.stderr.contains("2 lines were rejected"),
            "{output:?}"
        );
        assert_eq!(fixture.rows("SELECT v FROM m").len(), 40, "{arguments:?}");
    }
}

#[test]
fn timestamp_that_lands_in_1970_gets_one_warning_with_the_likely_precision() {
    let fixture = ImportFixture::new();
    for (timestamp, precision, advice) in [
        ("1789948800", "ns", Some("--precision s")),
        ("1789948800", "ms", Some("--precision s")),
        ("1789948800000", "ns", Some("--precision ms")),
        ("1789948800000000", "ns", Some("--precision u")),
        ("1789948800", "s", None),
        ("1789948800000000000", "ns", None),
        ("7", "ns", None),
    ] {
        let path = fixture.write_file(
            "lines",
            format!("m v=1\nm v=1 {timestamp}\r\nn v=2 {timestamp}\n"),
        );
        for command in [&["import"][..], &["import", "--dry-run"], &["write"]] {
            let output =
                fixture.run(&[command, &[&path, "--db", "d", "--precision", precision]].concat());
            assert_eq!(output.status, Some(0), "{output:?}");
            let warnings = output.stderr.matches("1970").count();
            assert_eq!(warnings, usize::from(advice.is_some()), "{output:?}");
            assert!(
                advice.is_none_or(|advice| output.stderr.contains(advice)),
                "{output:?}"
            );
        }
    }
}
