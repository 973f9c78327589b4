//! Flux through `hyperbytedb query --flux` and `influx -type flux`.

use std::fs::{self, File};
use std::process::Command;

use process_tests::{Node, Sandbox, tools};

use crate::influx::assert_failure;
use crate::prompt::Terminal;

const ALL: &str = "from(bucket: \"d\") |> range(start: 0, stop: 10000)";

fn start(sandbox: &Sandbox, lines: &str) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", lines);
    node
}

fn query(sandbox: &Sandbox, node: &Node, arguments: &[&str]) -> Command {
    sandbox.command(&[&["query", "--flux", "--url", node.url()], arguments].concat())
}

#[test]
fn flux_tables_are_printed_in_each_format() {
    let sandbox = Sandbox::new();
    let node = start(
        &sandbox,
        "m,h=a v=-1.5,s=\"=1\" 1000000000\nm,h=a v=2 2000000000\nm,h=b v=3 1000000000",
    );
    let of_field = |name| {
        format!(
            "{ALL} |> filter(fn: (r) => r._field == \"{name}\") |> keep(columns: [\"_time\", \"_value\", \"h\"])"
        )
    };
    let print = |format, field| {
        tools::run(&mut query(
            &sandbox,
            &node,
            &["--output", format, &of_field(field)],
        ))
    };
    assert_eq!(
        print("table", "v"),
        "_result h=a\n_time                 _value\n1970-01-01T00:00:01Z  -1.5\n1970-01-01T00:00:02Z  2\n\n\
         _result h=b\n_time                 _value\n1970-01-01T00:00:01Z  3\n\n"
    );
    assert!(
        print("csv", "s")
            .ends_with("\n,result,table,_time,_value,h\n,,0,1970-01-01T00:00:01Z,=1,a\n")
    );
    assert!(print("spreadsheet", "s").ends_with(",'=1,a\n"));
    assert!(print("spreadsheet", "v").contains(",-1.5,a\n"));
    let chart = print("chart", "v");
    assert!(
        chart.contains("a _value") && chart.contains("b _value"),
        "{chart}"
    );

    let address = ["influx", "-host", "127.0.0.1", "-port", node.port()];
    let flags = [
        "-type=flux",
        "-path-prefix=/api/v2/query",
        "-execute",
        &of_field("s"),
    ];
    let row = |[key, time, value]: [&str; 3]| format!("{key:>22}  {time:>30}  {value:>22}  \n");
    let expected = [
        "Result: _result\nTable: keys: [h]\n".to_string(),
        row(["h:string", "_time:time", "_value:string"]),
        row([&"-".repeat(22), &"-".repeat(30), &"-".repeat(22)]),
        row(["a", "1970-01-01T00:00:01.000000000Z", "=1"]),
    ];
    assert_eq!(
        tools::run(&mut sandbox.command(&[&address[..], &flags].concat())),
        expected.concat()
    );
}

#[test]
fn flux_csv_of_several_pages_imports_as_the_same_points() {
    let sandbox = Sandbox::new();
    let lines = (1..4500).map(|n| {
        format!(
            "m,h=\\ {} v={n}.5,t=\"  b\",s=\"a,\\\"{n}\\\"\n\",n={n}i {n}000000001\n",
            n % 2
        )
    });
    let node = start(&sandbox, &lines.collect::<String>());
    let (script, csv) = (
        sandbox.path().join("script"),
        sandbox.path().join("points.csv"),
    );
    fs::write(&script, ALL.replace(" |>", "\n\n  |>")).unwrap();
    fs::write(
        &csv,
        tools::run(query(&sandbox, &node, &[]).stdin(File::open(script).unwrap())),
    )
    .unwrap();
    node.client().run("CREATE DATABASE copy");
    tools::run(
        sandbox
            .command(&["import", "--url", node.url(), "--db", "copy"])
            .arg(csv),
    );
    let [original, copy] =
        ["d", "copy"].map(|database| node.client().rows(database, "SELECT * FROM m"));
    assert_eq!(original.len(), 4499);
    assert_eq!(original, copy);
}

#[test]
fn flux_failures_give_their_cause_and_exit_status() {
    let sandbox = Sandbox::new();
    let lines = (1..30_000).map(|n| format!("m,h=a s=\"1\" {n}\n"));
    let node = start(&sandbox, &(lines.collect::<String>() + "m,h=b s=\"x\" 1"));
    let fails = |arguments: &[&str], status, message| {
        assert_failure(&mut query(&sandbox, &node, arguments), status, message)
    };
    fails(&["1 +\n)"], 1, "400: line 2, column 1: ");
    fails(&[&ALL.replace("\"d\"", "\"nope\"")], 1, "404: ");
    // The first result is too large to be held back, so it is sent before the second fails.
    fails(
        &[&format!(
            "{ALL} |> yield(name: \"a\")\n{ALL} |> toInt() |> yield(name: \"b\")"
        )],
        1,
        "the result is incomplete: ",
    );
    fails(&["--db", "d", ALL], 2, "cannot be used with");
    fails(&["--output", "json", ALL], 2, "no JSON form");
    fails(&["--unix-socket", "missing", ALL], 4, "does not respond");
}

#[test]
fn flux_prompt_runs_a_script_at_an_empty_line_and_survives_errors() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox, "m v=1.25 1\nm v=2 2");
    let mut terminal = Terminal::open(&sandbox, &["query", "--flux", "--url", node.url()]);
    terminal.expect(&["Enter a Flux script", "> "]);
    terminal.press("nope()\r", &["\n", ". "]);
    terminal.press("\r", &["ERR: 400: line 1", "\n", "> "]);
    terminal.press(&format!("{ALL}\r"), &["10000)", "\n", ". "]);
    terminal.press("|> sum()\r", &["\n", ". "]);
    terminal.press("\r", &["3.25", "> "]);
    terminal.press("exit\r", &[]);
    assert_eq!(terminal.exit_code(), Some(0));
}

#[test]
fn query_in_another_language_names_the_command_that_runs_it() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox, "m v=1 1");
    let fails = |arguments: &[&str], message: &str| {
        let arguments = [&["query", "--url", node.url()], arguments].concat();
        assert_failure(&mut sandbox.command(&arguments), 1, message)
    };

    fails(&[ALL], "hyperbytedb query --flux");
    fails(&["--rp", "autogen", ALL], "hyperbytedb query --flux");
    fails(&["SELECT * FROM m JOIN n USING (time)"], "hyperbytedb sql");
    let typo = fails(&["SELEC v FROM m"], "error parsing query");
    assert!(!typo.contains("looks like"), "{typo}");

    let mut terminal = Terminal::open(&sandbox, &["query", "--url", node.url()]);
    terminal.expect(&["> "]);
    terminal.press("buckets()\r", &["looks like Flux", "> "]);
    terminal.press("exit\r", &[]);
    assert_eq!(terminal.exit_code(), Some(0));
}
