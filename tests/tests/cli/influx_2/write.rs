//! `influx write`: its inputs, its dry run and its messages.

use std::fs;
use std::sync::mpsc;

use process_tests::Sandbox;
use process_tests::http_faults::HttpFaultProxy;

use super::{run, script, start_open, values};
use crate::influx::assert_failure;

const HEADER: &str = "m|measurement,v|long,t|dateTime:number";

fn write_file(sandbox: &Sandbox, name: &str, content: impl AsRef<[u8]>) {
    fs::write(sandbox.path().join(name), content).unwrap();
}

#[test]
fn dry_run_and_help_store_nothing_wherever_their_word_stands() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    let rows: String = (1..=20).map(|row| format!("m,{row},{row}\n")).collect();
    write_file(&sandbox, "a.csv", format!("{HEADER}\n{rows}"));
    let lines: Vec<String> = (1..=20).map(|row| format!("m v={row}i {row}")).collect();

    for text in [
        "influx write dryrun --host $URL -b d -f a.csv",
        "influx write --host $URL -b d -f a.csv dryrun",
        "cat a.csv | influx write dryrun --host $URL",
    ] {
        assert_eq!(run(&sandbox, &node, text), lines.join("\n"), "{text}");
    }
    let help = run(
        &sandbox,
        &node,
        "influx write --host $URL -b d -f a.csv help",
    );
    assert!(help.contains("--skipHeader NUMBER"), "{help}");
    let misspelt = "influx write dry-run --host $URL -b d -f a.csv";
    assert_failure(&mut script(&sandbox, &node, misspelt), 1, "use `dryrun`");
    let broken = "influx write dryrun 'm v='";
    assert_failure(
        &mut script(&sandbox, &node, broken),
        1,
        "line 1: missing field value",
    );
    assert_eq!(values(&node, "d"), [0; 0]);

    run(&sandbox, &node, "influx write --host $URL -b d -f a.csv");
    assert_eq!(values(&node, "d").len(), 20);
}

#[test]
fn skip_header_applies_to_the_last_file_and_with_header_to_those_without_annotations() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    let header = "m|measurement,v|long,t|dateTime:15:04 2006-01-02";
    write_file(&sandbox, "zone.csv", "#timezone +0100\n");
    write_file(
        &sandbox,
        "header.csv",
        format!("#timezone +0100\n{header}\n"),
    );
    write_file(&sandbox, "one.csv", "a,b,c\nm,1,01:00 1970-01-01\n");
    write_file(&sandbox, "two.csv", "#a,b,c\nm,2,01:00 1970-01-02");
    let both = "m v=1i 0\nm v=2i 86400000000000";

    for (arguments, expected) in [
        ("-f header.csv -f one.csv".to_string(), "m v=1i 0"),
        ("-f header.csv - <one.csv".to_string(), "m v=1i 0"),
        (
            "-f header.csv -f one.csv 'm,2,01:00 1970-01-02'".to_string(),
            both,
        ),
        (
            format!("--header '{header}' -f zone.csv -f one.csv @two.csv"),
            both,
        ),
    ] {
        let text = format!("influx write dryrun --skipHeader 1 {arguments}");
        assert_eq!(run(&sandbox, &node, &text), expected, "{arguments}");
    }
}

#[test]
fn skip_row_on_error_stores_the_other_lines_and_saves_the_broken_ones() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    write_file(
        &sandbox,
        "a.csv",
        format!("#constant tag,a,b\n{HEADER}\nm,1,1\nm,\"x,y\",2\n"),
    );
    write_file(&sandbox, "a.lp", "m v=\nm v=3i 3\nm,long=tag v=4i 4\n");
    let text = r#"
        export INFLUX_HOST=$URL
        influx write -b d -f a.csv --skipRowOnError --errors-file errors
        grep -v '^# line' errors
        influx write -b d -f a.lp --skipRowOnError --max-line-length 10 --errors-file errors
        grep -v '^# line' errors
    "#;
    assert_eq!(
        run(&sandbox, &node, text),
        "m,\"x,y\",2\nm v=\nm,long=tag v=4i 4"
    );
    assert_eq!(values(&node, "d"), [1, 3]);

    for (arguments, message) in [
        ("-f a.csv", "1 line was rejected"),
        ("--skipRowOnError 'm v=true 5'", "field type conflict"),
        ("-f a.lp --errors-file ./a.lp", "is an input"),
        ("-f a.lp -f missing", "missing: No such file"),
    ] {
        let text = format!("influx write --host $URL -b d {arguments}");
        assert_failure(&mut script(&sandbox, &node, &text), 1, message);
    }
    assert!(fs::metadata(sandbox.path().join("a.lp")).unwrap().len() > 0);
}

#[test]
fn encoding_applies_to_files_but_not_to_headers_and_debug_shows_the_columns() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    write_file(&sandbox, "a.csv", b"m,1,1,K\xf6ln\n");
    let text = format!(
        "influx write dryrun --debug --encoding latin1 --header '{HEADER},größe|tag' -f a.csv 2>&1"
    );
    let output = run(&sandbox, &node, &text);
    assert!(output.contains("column \"größe\": tag\n"), "{output}");
    assert!(output.ends_with("m,größe=Köln v=1i 1"), "{output}");
}

#[test]
fn messages_about_csv_advise_only_flags_of_influx_write() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    let help = run(&sandbox, &node, "influx write --help");
    for (content, message) in [
        ("m|measurement,v|double\nm,1\n".to_string(), "dateTime"),
        (
            "time,v\n2020-01-01,1\n".to_string(),
            "#constant measurement",
        ),
        (
            "#constant measurement,m\ntime,v\n2020-01-01,a\n".to_string(),
            "has text",
        ),
        (
            format!("{HEADER}\nm,1,1\nm,2,1\n"),
            "line 3 replaces line 2",
        ),
        (format!("{HEADER}\nm,1,1\nm,2,2,2\n"), "the row has 4 cells"),
    ] {
        write_file(&sandbox, "a.csv", content);
        let mut command = script(&sandbox, &node, "influx write --host $URL -b d -f a.csv");
        let stderr = assert_failure(&mut command, 1, message);
        for flag in stderr
            .split_whitespace()
            .filter(|word| word.starts_with("--"))
        {
            assert!(help.contains(&format!("  {flag} ")), "{stderr}");
        }
    }
}

#[test]
fn rate_limit_bounds_each_request_and_extra_headers_reach_the_server() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    let (sender, requests) = mpsc::channel();
    let record = move |head: &str, body: &[u8]| {
        sender
            .send((head.contains("x-team: mill\r\n"), body.len()))
            .unwrap();
        None
    };
    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(record));

    let flags = format!(
        "--host {} --rate-limit 18B/s --extra-http-header 'X-Team: mill'",
        proxy.url()
    );
    let text = format!("printf 'm v=%si %s\\n' 1 1 2 2 3 3 | influx write -b d {flags}");
    run(&sandbox, &node, &text);
    assert_eq!(Vec::from_iter(requests.try_iter()), [(true, 18), (true, 9)]);
    assert_eq!(values(&node, "d"), [1, 2, 3]);
}

#[test]
fn skip_header_without_a_file_applies_to_the_argument() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    let text = r"influx write dryrun --header '#constant measurement,m' --header '#constant dateTime:number,5' \
        --header 'h|tag,s|string' --skipHeader 1 $'host,state\na,up'";
    assert_eq!(run(&sandbox, &node, text), "m,h=a s=\"up\" 5");
}

#[test]
fn file_name_as_the_argument_is_refused_even_with_skip_row_on_error() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    for name in ["a.lp", "b.lp", "c d.lp"] {
        write_file(&sandbox, name, "m v=1i 1\n");
    }

    for arguments in ["-f a.lp b.lp", "a.lp", "'c d.lp'", "missing.lp"] {
        let text = format!("influx write --host $URL -b d --skipRowOnError {arguments}");
        assert_failure(&mut script(&sandbox, &node, &text), 1, "@FILE");
    }
    assert_eq!(values(&node, "d"), [0; 0]);
}

#[test]
fn errors_file_without_skip_row_on_error_gets_the_broken_lines_and_the_command_fails() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    write_file(&sandbox, "a.lp", "m v=1i 1\nm v=\n");
    let text = "influx write --host $URL -b d -f a.lp --errors-file errors";
    assert_failure(&mut script(&sandbox, &node, text), 1, "1 line was rejected");

    let errors = fs::read_to_string(sandbox.path().join("errors")).unwrap();
    assert_eq!(errors, "# line 2: missing field value\nm v=\n");
    assert_eq!(values(&node, "d"), [1]);
}

#[test]
fn standard_input_beside_a_file_is_reported_only_if_it_is_unread() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    write_file(&sandbox, "a.lp", "m v=1i 1\n");
    write_file(&sandbox, "b.lp", "m v=2i 2\n");

    for (arguments, is_unread) in [
        ("<b.lp", true),
        ("- <b.lp", false),
        ("-f /dev/stdin <b.lp", false),
        ("- < <(cat b.lp)", false),
        ("</dev/null", false),
    ] {
        let text = format!("influx write dryrun -f a.lp {arguments} 2>&1");
        let output = run(&sandbox, &node, &text);
        assert_eq!(output.contains("was not read"), is_unread, "{arguments}");
    }
}
