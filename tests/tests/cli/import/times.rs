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

#[test]
fn first_timestamp_in_1970_is_refused_without_a_precision_but_a_later_one_or_an_export_is_stored() {
    const SECONDS: &str = "m v=1\nm v=2 1789948800\n";
    let fixture = ImportFixture::new();
    let path = fixture.write_file("lines", SECONDS);

    for command in [&["import"][..], &["import", "--dry-run"], &["write"]] {
        let output = fixture.run(&[command, &[&path, "--db", "d"]].concat());
        assert_eq!(output.status, Some(1), "{output:?}");
        assert!(
            output.stderr.contains("--precision s or --precision ns"),
            "{output:?}"
        );
    }
    let upload = fixture
        .client()
        .send("POST", "/api/v1/import?db=d", &[], SECONDS);
    assert_eq!(upload.unwrap().status, 400);
    assert_eq!(fixture.rows("SELECT v FROM m").len(), 0);

    for start in [
        "m v=0 1789948800000000000\n",
        "# INFLUXDB EXPORT: 1677 - 2262\n",
    ] {
        let output = fixture.import(
            &fixture.write_file("lines", format!("{start}{SECONDS}")),
            &[],
        );
        assert_eq!(output.status, Some(0), "{output:?}");
    }
}

#[test]
fn csv_times_in_1970_get_a_warning_and_a_given_format_settles_those_decades_ahead() {
    const TWO_UNITS: &str = "1735689600000000,1\n1735689598000,2";
    let fixture = ImportFixture::new();
    for (rows, options, warning) in [
        (
            TWO_UNITS,
            "--time-format=us",
            Some("(line 3) is read as a time in 1970"),
        ),
        (TWO_UNITS, "--precision=us", Some("use --precision 'ms'")),
        ("7,1", "--time-format=us", None),
        ("73000.25,1", "--time-format=days", None),
        ("45292.25,1", "--csv", None),
        ("3872793600.5,1", "--time-format=s", None),
        ("3872793600.5,1", "--precision=s", None),
        ("1735689600,1", "--csv", None),
    ] {
        let path = fixture.write_file("m.csv", format!("time,v\n{rows}\n"));
        let output = fixture.import(&path, &[options]);

        assert_eq!(output.status, Some(0), "{output:?}");
        assert_eq!(
            output.stderr.contains("is read as"),
            warning.is_some(),
            "{output:?}"
        );
        assert!(
            warning.is_none_or(|text| output.stderr.contains(text)),
            "{output:?}"
        );
    }

    let path = fixture.write_file("m.csv", format!("time,v\n{TWO_UNITS}\n"));
    let output = fixture.import(&path, &[]);
    assert!(output.stderr.contains("split the file"), "{output:?}");
}

#[test]
fn dry_run_reports_invalid_lines_anywhere_in_the_file_and_prints_only_points() {
    let fixture = ImportFixture::new();
    let point = "m v=1 1\n";
    let text = format!("{point}2024 03 09 1.5\n{}m v=1 later\n", point.repeat(20));

    let output = fixture.import(&fixture.write_file("lines", text), &["--dry-run"]);

    assert_eq!(output.stdout, point.repeat(10));
    for warning in ["line 2: ", "line 23: ", "2 lines would be rejected"] {
        assert!(output.stderr.contains(warning), "{output:?}");
    }
}
