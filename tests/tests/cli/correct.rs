//! `hyperbytedb correct`: its main paths, and what its tests share.

mod earlier_files;
mod files;
mod messages;
mod model;
mod refusals;
mod roll_ups;
mod time_moves;
mod typing;

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::process::Command;

use process_tests::http_faults::HttpFaultProxy;
use process_tests::{Client, Node, Sandbox, advice, binary, tools};

use crate::influx::assert_failure;
use crate::prompt::Terminal;

/// Far enough from 1970 to be in another shard group, where a field may have another type.
const LATER_NS: i64 = 1_700_000_000_000_000_000;

/// The contents of all values, by series, time and field.
type Values = BTreeMap<(String, i64, String), String>;

/// A node with the database `d`.
struct Home {
    node: Node,
    sandbox: Sandbox,
}

impl Home {
    fn new(lines: &str) -> Self {
        let sandbox = Sandbox::new().with("continuous_queries", "run_interval", "\"1s\"");
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        node.client().write("d", lines);
        Self { node, sandbox }
    }

    /// The command for a statement, which talks to `url`.
    fn correct_at(&self, url: &str, statement: &str, flags: &[&str]) -> Command {
        let mut command = self
            .sandbox
            .command(&["correct", "--url", url, "--db", "d", statement]);
        command.args(flags);
        command
    }

    fn correct(&self, statement: &str, flags: &[&str]) -> Command {
        self.correct_at(self.node.url(), statement, flags)
    }

    fn apply(&self, statement: &str, file: &str) -> String {
        tools::run(&mut self.correct(statement, &["--apply", file]))
    }

    fn undo(&self, file: &str) -> Command {
        self.sandbox
            .command(&["correct", "--url", self.node.url(), "--undo", file])
    }

    /// A proxy that calls `on_step` with the head and the body of each step, and answers in the node's place if that does.
    fn proxy(
        &self,
        on_step: impl Fn(&str, &[u8]) -> Option<(&'static str, &'static str)> + Send + Sync + 'static,
    ) -> HttpFaultProxy {
        let interceptor = move |head: &str, body: &[u8]| {
            head.starts_with("POST /api/v1/correct")
                .then(|| on_step(head, body))
                .flatten()
        };
        HttpFaultProxy::with_interceptor(self.node.address(), 0, Box::new(interceptor))
    }

    fn values(&self) -> Values {
        parse_values(&self.node.client().get("/api/v1/export?db=d").text())
    }

    #[track_caller]
    fn assert_values(&self, lines: &str) {
        assert_eq!(self.values(), parse_values(lines));
    }
}

#[track_caller]
fn execute(client: &Client, statement: &str) {
    drop(client.query("d", statement));
}

/// Reads line protocol that has no spaces or commas in its names and strings.
fn parse_values(text: &str) -> Values {
    let mut values = Values::new();
    for line in text.lines().filter(|line| !line.starts_with(['#', 'C'])) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [series, fields, time] = words[..] else {
            assert!(words.is_empty(), "{line}");
            continue;
        };

        for field in fields.split(',') {
            let (name, content) = field.split_once('=').unwrap();
            let key = (series.to_string(), time.parse().unwrap(), name.to_string());
            values.insert(key, content.to_string());
        }
    }
    values
}

#[test]
fn preview_describes_twenty_series_counts_all_and_changes_nothing() {
    let lines: String = (10..35)
        .map(|host| format!("m,h={host} v=85 1\nm,h={host} v=20 2\n"))
        .collect();
    let home = Home::new(&lines);

    let preview = tools::run(&mut home.correct("DELETE FROM m WHERE v = 85", &[]));

    assert!(
        preview.contains("removes 25 points in 25 series"),
        "{preview}"
    );
    assert_eq!(preview.matches("it loses v=85.0").count(), 20, "{preview}");
    assert!(preview.contains("and 5 more series"), "{preview}");
    assert!(!preview.contains("format"), "{preview}");
    home.assert_values(&lines);
}

#[test]
fn preview_of_a_wide_point_begins_with_the_field_that_the_statement_reads() {
    let home = Home::new("m a=1,b=1,c=1,d=1,e=1,value=85 1");
    let preview = tools::run(&mut home.correct("DELETE FROM m WHERE value > 50", &[]));
    assert!(
        preview.contains("it loses value=85.0, loses a"),
        "{preview}"
    );
}

#[test]
fn skipped_point_is_named_so_that_the_others_are_not_multiplied_again() {
    let home = Home::new("m v=1 1\nm v=2 2");
    let client = home.node.client().clone();
    let proxy = home.proxy(move |_, _| {
        client.write("d", "m v=3 2");
        None
    });

    let mut scale = home.correct_at(&proxy.url(), "UPDATE m SET v = v * 10", &["--apply", "all"]);
    let output = String::from_utf8(scale.output().unwrap().stdout).unwrap();
    let (_, rest) = output.split_once("Skipped m at ").unwrap();
    let (time, _) = rest.split_once(' ').unwrap();
    home.apply(
        &format!("UPDATE m SET v = v * 10 WHERE time = '{time}'"),
        "rest",
    );

    home.assert_values("m v=10 1\nm v=30 2");
}

#[test]
fn advised_undo_restores_the_points_from_any_directory() {
    let lines = "m v=85,w=1i 1\nm v=20,w=2i 2";
    let home = Home::new(lines);

    let output = home.apply("DELETE FROM m WHERE v = 85", "it's.undo");
    home.assert_values("m v=20,w=2i 2");
    advice::follow(&output, "hyperbytedb correct");
    home.assert_values(lines);
}

#[test]
fn undo_file_is_sealed_with_format_2_although_no_point_moves_in_time() {
    let home = Home::new("m v=85 1");

    home.apply("DELETE FROM m WHERE v = 85", "undo");

    let file = std::fs::read(home.sandbox.path().join("undo")).unwrap();
    assert!(file.starts_with(b"hyperbytedb undo\x02\0\0\0\x01"));
}

#[test]
fn comparison_with_a_missing_field_another_kind_or_a_key_of_another_measurement_is_false() {
    let kept = format!("m,h=a w=1 2\nm,h=a v=\"on\" {LATER_NS}\nn x=1 1");
    let home = Home::new(&format!("m,h=a v=2i 1\nm v=1i 3\n{kept}"));

    home.apply("DELETE FROM /.*/ WHERE v != 1.0 OR h != 'a'", "undo");

    home.assert_values(&kept);
}

#[test]
fn condition_can_join_two_time_ranges_with_or() {
    let home = Home::new("m v=1 1\nm v=2 2\nm v=3 3\nm v=4 4");
    home.apply("DELETE FROM m WHERE time < 2 OR time >= 4", "undo");
    home.assert_values("m v=2 2\nm v=3 3");
}

#[test]
fn moved_values_keep_their_types_in_a_shard_group_without_their_field_unless_it_declares_one() {
    let later = format!("integers v=5i {LATER_NS}\n");
    let home = Home::new(&format!("{later}a v=1.5 1\nb v=2i 1\ndeclared v=5i 2"));
    execute(
        home.node.client(),
        "ALTER MEASUREMENT declared ALTER FIELD v TYPE float",
    );

    let mixed = home.apply("UPDATE a SET _name = 'integers'", "a");
    let cast = home.apply("UPDATE b SET _name = 'declared'", "b");

    assert!(
        mixed.contains("gets float values, but has integer ones at other times"),
        "{mixed}"
    );
    assert!(cast.contains("only the cast values"), "{cast}");
    home.assert_values(&format!(
        "{later}integers v=1.5 1\ndeclared v=2 1\ndeclared v=5 2"
    ));

    tools::run(&mut home.undo("b"));
    home.assert_values(&format!(
        "{later}integers v=1.5 1\nb v=2i 1\ndeclared v=5 2"
    ));
}

#[test]
fn integers_that_move_into_a_field_of_floats_become_floats_and_the_undo_restores_them() {
    let lines =
        "W value=1500i,volts=230i,count=3i 1\nkW value=0.25,volts=229.5,raw=7i 2\nkW raw=2500i 3";
    let home = Home::new(lines);

    home.apply("UPDATE W SET _name = 'kW', value = value / 1000", "points");
    home.apply(
        "UPDATE kW SET value = raw, raw = NULL WHERE time = 3",
        "field",
    );
    home.assert_values(
        "kW value=1.5,volts=230,count=3i 1\nkW value=0.25,volts=229.5,raw=7i 2\nkW value=2500 3",
    );

    tools::run(&mut home.undo("field"));
    tools::run(&mut home.undo("points"));
    home.assert_values(lines);
}

#[test]
fn integers_that_move_stay_integers_if_only_another_policy_has_floats_there() {
    let home = Home::new("fan speed=1200i 1\nold rpm=1300i 2");
    let client = home.node.client();
    client.run("CREATE RETENTION POLICY year ON d DURATION INF REPLICATION 1");
    execute(client, "SELECT speed * 0.5 AS rpm INTO year.fan FROM fan");
    execute(client, "SELECT speed * 0.5 AS rpm INTO year.new FROM fan");

    home.apply(
        "UPDATE autogen.fan SET rpm::field = speed, speed = NULL",
        "field",
    );
    home.apply("UPDATE old SET _name = 'new'", "measurement");

    client.write("d", "fan rpm=1400i 3\nnew rpm=1500i 3");
    assert_eq!(client.rows("d", "SELECT rpm FROM year.fan").len(), 1);
    assert_eq!(
        client.rows("d", "SELECT rpm FROM fan"),
        [[1, 1200], [3, 1400]]
    );
    assert_eq!(
        client.rows("d", "SELECT rpm FROM new"),
        [[2, 1300], [3, 1500]]
    );
}

#[test]
fn field_that_has_become_a_tag_selects_its_points_after_the_advised_purge() {
    let home = Home::new("m room=\"hall\",v=1 1\nm room=\"attic\",v=2 2");
    let selected = || {
        let query = "SELECT v FROM m WHERE room = 'hall'";
        home.node.client().rows("d", query)
    };

    let output = home.apply("UPDATE m SET room::tag = room, room = NULL", "undo");
    advice::follow(&output, "hyperbytedb compact");
    assert_eq!(selected(), [[1, 1]]);

    let output = tools::run(&mut home.undo("undo"));
    assert!(!output.contains("compact"), "{output}");
    assert_eq!(selected(), [[1, 1]]);
}

#[test]
fn preview_shows_the_least_and_the_greatest_changed_number_of_each_field() {
    let home =
        Home::new("W,h=a v=2,n=7i,s=\"x\" 1\nW,h=b v=-1.5,n=9i 2\nW,h=b v=30,n=8i 3\nW v=99 4");

    let statement = "UPDATE W SET v = v * 1000, m::field = n, n = NULL WHERE v < 50";
    let preview = tools::run(&mut home.correct(statement, &[]));

    let ranges: Vec<&str> = preview
        .lines()
        .filter(|it| it.contains(" of W: "))
        .collect();
    assert_eq!(
        ranges,
        [
            "    m of W: none before, 7i to 9i after",
            "    n of W: 7i to 9i before, none after",
            "    v of W: -1.5 to 30.0 before, -1500.0 to 30000.0 after",
        ]
    );
}

#[test]
fn new_field_of_quotients_has_one_type_and_a_field_can_become_a_tag() {
    let home = Home::new("m w=2000i,room=\"a\" 1\nm w=2500i,room=\"b\" 2\nm w=1i 3");

    let output = home.apply(
        "UPDATE m SET kw::field = w / 1000, room::tag = room, room = NULL, w = NULL",
        "undo",
    );

    assert!(
        output.contains("lack an operand or it is no number: 1"),
        "{output}"
    );
    home.assert_values("m,room=a kw=2 1\nm,room=b kw=2.5 2\nm w=1i 3");
}

#[test]
fn client_wins_that_overwrites_a_value_an_operand_or_a_compared_field_after_the_planning() {
    let lines: String = (1..=4)
        .map(|time| format!("m v=2,factor=10,ok=false {time}\n"))
        .collect();
    let home = Home::new(&lines);
    let overwrites = "m v=3 1\nm factor=100 2\nm ok=true 3";
    let client = home.node.client().clone();
    let proxy = home.proxy(move |_, _| {
        client.write("d", overwrites);
        None
    });

    let statement = "UPDATE m SET v = v * factor WHERE ok = false";
    assert_failure(
        &mut home.correct_at(&proxy.url(), statement, &["--apply", "undo"]),
        3,
        "skipped 3 points",
    );
    home.assert_values(&format!("{lines}{overwrites}\nm v=20 4"));

    tools::run(&mut home.undo("undo"));
    home.assert_values(&format!("{lines}{overwrites}"));
}

#[test]
fn point_that_a_client_deletes_after_the_planning_is_neither_moved_nor_restored() {
    let home = Home::new("m,h=a v=1 1\nm,h=a v=2 2");
    let client = home.node.client().clone();
    let proxy = home.proxy(move |_, _| {
        execute(&client, "DELETE FROM m WHERE h = 'a' AND time = 1");
        None
    });

    let mut rename = home.correct_at(&proxy.url(), "UPDATE m SET h = 'b'", &["--apply", "undo"]);
    assert_failure(&mut rename, 3, "skipped 1 point");
    home.assert_values("m,h=b v=2 2");

    tools::run(&mut home.undo("undo"));
    home.assert_values("m,h=a v=2 2");
}

#[test]
fn source_stays_if_its_replacement_is_overwritten_between_the_passes() {
    let home = Home::new("m old=1 1\nm old=2,new=2 2\nm old=3 3");
    let client = home.node.client().clone();
    let proxy = home.proxy(move |head, _| {
        if head.contains("flush=true") {
            client.write("d", "m new=9 1\nm new=9 2");
        }
        None
    });

    let statement = "UPDATE m SET new = old, old = NULL";
    assert_failure(
        &mut home.correct_at(&proxy.url(), statement, &["--apply", "undo"]),
        3,
        "skipped 2 points",
    );

    home.assert_values("m old=1,new=9 1\nm old=2,new=9 2\nm new=3 3");
}

#[test]
fn preview_escapes_control_characters_even_in_a_pipe_and_mentions_subscriptions() {
    let home = Home::new("m,h=\x1b[2J note=\"a\nBACKFILL b\" 1");
    let receiver = UdpSocket::bind("127.0.0.1:0").unwrap();
    home.node.client().run(&format!(
        "CREATE SUBSCRIPTION s ON d.autogen DESTINATIONS ALL 'udp://{}'",
        receiver.local_addr().unwrap()
    ));

    let preview = tools::run(&mut home.correct("DELETE FROM m", &[]));

    assert!(
        preview.contains(r"m,h=\u{1b}[2J") && preview.contains(r"a\nBACKFILL"),
        "{preview}"
    );
    assert!(
        preview.contains("Subscriptions receive nothing"),
        "{preview}"
    );
}

#[test]
fn query_and_its_prompt_name_the_command_when_the_node_refuses_a_condition_on_a_field() {
    let home = Home::new("m v=85 1");
    let query = ["query", "--url", home.node.url(), "--db", "d"];
    let statement = "DELETE FROM m WHERE v = 85";

    assert_failure(
        home.sandbox.command(&query).arg(statement),
        1,
        "`hyperbytedb correct`",
    );

    let mut terminal = Terminal::open(&home.sandbox, &query);
    terminal.expect(&["> "]);
    terminal.press(&format!("{statement}\r"), &["`hyperbytedb correct`"]);
}

#[test]
fn correction_on_a_terminal_shows_its_progress() {
    let home = Home::new("m v=85 1");
    let correct = format!(
        "{} correct --url {} --db d 'DELETE FROM m' --apply undo",
        binary::hyperbytedb().display(),
        home.node.url()
    );

    let arguments = ["--quiet", "--return", "--command", &correct, "/dev/null"];
    let mut terminal = home.sandbox.command_for("script".as_ref(), &arguments);
    let output = tools::run(terminal.env("TERM", "xterm"));

    assert!(
        output.contains("removing") && output.contains("of 1 points"),
        "{output}"
    );
}
