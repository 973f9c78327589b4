//! Reads that meet a change while they wait for their client. They return the state in which they began, or fail.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use process_tests::client::url_encode;
use process_tests::{Node, Sandbox, tools, wait};

/// Ends the part of an answer that only makes the node wait.
const BALLAST_END: &str = "xxxxxxxx";
const EVERYTHING: &str = r#"from(bucket: "db") |> range(start: 0, stop: 100)"#;
const POINTS: &str = "\
m,host=a,room=hall v=1.5 1
m,host=b v=2.5 2
m,host=c,plug=fridge v=3.5 3
m,host=c,plug=oven v=4.5 3";
const MOVE: &str = "UPDATE m SET _name = 'supply' WHERE host = 'c'";
const RENAME: &str = "UPDATE m SET host = 'porch' WHERE host = 'c'";

/// A node whose measurements before `m` have more text than the buffers between the node and a client hold.
struct BallastNode {
    node: Node,
    sandbox: Sandbox,
}

impl BallastNode {
    fn start(sandbox: Sandbox) -> Self {
        let node = sandbox.start();
        node.client().run("CREATE DATABASE db");

        let text = "x".repeat(60_000);
        for number in 0..16 {
            let lines = (0..20).map(|time| format!("a{number:02} s=\"{text}\" {time}\n"));
            node.client().write("db", &lines.collect::<String>());
        }
        Self { node, sandbox }
    }

    /// Gives `m` its points in a file, and nothing else.
    fn reset(&self) {
        self.change("DROP MEASUREMENT m; DROP MEASUREMENT supply");
        self.node.client().write("db", POINTS);
        self.node.client().flush();
    }

    /// Runs a statement or a correction, or writes a line.
    fn change(&self, text: &str) {
        if text.starts_with("UPDATE") {
            let directory = tempfile::tempdir().unwrap();
            let undo = directory.path().join("undo");
            let arguments = [
                "correct",
                "--url",
                self.node.url(),
                "--db",
                "db",
                text,
                "--apply",
            ];
            tools::run(self.sandbox.command(&arguments).arg(undo));
        } else if text.starts_with("m,") {
            self.node.client().write("db", text);
        } else {
            let answer = self.node.client().query("db", text).to_string();
            assert!(!answer.contains("\"error\""), "{text}: {answer}");
        }
    }

    fn read_during(&self, target: &str, script: &str, changes: &[&str]) -> Result<String, String> {
        self.read_around(target, script, || {
            for change in changes {
                self.change(change);
            }
        })
    }

    /// Calls `act` after the first bytes of an answer. Returns what follows the ballast, as an error if the answer breaks off.
    fn read_around(
        &self,
        target: &str,
        script: &str,
        act: impl FnOnce(),
    ) -> Result<String, String> {
        let method = if script.is_empty() { "GET" } else { "POST" };
        let request = format!(
            "{method} {target} HTTP/1.0\r\nAccept: application/csv\r\nContent-Type: application/vnd.flux\r\n\
             Content-Length: {}\r\n\r\n{script}",
            script.len()
        );
        let mut stream = TcpStream::connect(self.node.address()).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        stream.read_exact(&mut [0; 2_000]).unwrap();

        act();

        let mut bytes = Vec::new();
        let ending = stream.read_to_end(&mut bytes);
        let text = String::from_utf8(bytes).unwrap();
        let (_, rest) = text.rsplit_once(BALLAST_END).unwrap();
        match ending {
            Ok(_) => Ok(rest.to_string()),
            Err(error) if error.kind() == ErrorKind::ConnectionReset => Err(rest.to_string()),
            Err(error) => panic!("{error}"),
        }
    }

    /// Asserts that no change alters the answer, which has `value_count` times the last value of `m`.
    fn assert_unaffected(&self, target: &str, script: &str, value_count: usize) {
        self.reset();
        let expected = self.read_during(target, script, &[]).unwrap();
        assert_eq!(expected.matches("4.5").count(), value_count, "{expected}");

        for changes in [
            &[
                "DELETE FROM m WHERE host = 'c'",
                "m,host=c,plug=oven v=9.5 3",
            ][..],
            &["DELETE FROM m WHERE host = 'c'"],
            &["DELETE FROM m"],
            &["DROP MEASUREMENT m", "m,host=a v=\"text\" 1"],
            &["ALTER MEASUREMENT m ALTER FIELD v TYPE integer FORCE"],
            &[RENAME],
            &[MOVE],
        ] {
            self.reset();
            let answer = self.read_during(target, script, changes);
            assert_eq!(answer.as_ref(), Ok(&expected), "{changes:?}");
        }
    }
}

fn query_target(statement: &str) -> String {
    format!("/query?db=db&q={}", url_encode(statement))
}

#[test]
fn select_returns_the_points_that_are_removed_before_their_turn() {
    let node = BallastNode::start(Sandbox::new());
    node.assert_unaffected(&query_target("SELECT s, v FROM /^[am]/ GROUP BY *"), "", 1);
}

#[test]
fn all_ranges_of_a_large_select_see_the_same_series() {
    let node = BallastNode::start(Sandbox::new().with("query", "memory_max_mb", "16"));
    let text = "x".repeat(6_000);
    for host in 0..16 {
        let lines = (0..200).map(|time| format!("wide,host=h{host:02} s=\"{text}\" {time}\n"));
        node.node.client().write("db", &lines.collect::<String>());
    }
    node.node
        .client()
        .write("db", "wide,host=last s=\"kept\" 1");

    let target = query_target("SELECT s FROM wide GROUP BY *");
    let answer = node.read_during(
        &target,
        "",
        &["UPDATE wide SET host = 'porch' WHERE host = 'last'"],
    );
    assert_eq!(answer, Ok("\nwide,host=last,1,kept\n".to_string()));
}

#[test]
fn all_reads_of_a_script_see_a_measurement_as_the_first_did() {
    let node = BallastNode::start(Sandbox::new());
    let script = format!(
        r#"data = {EVERYTHING}
        data |> yield(name: "all")
        data |> filter(fn: (r) => r.host == "c") |> yield(name: "branch")
        {EVERYTHING} |> filter(fn: (r) => r._measurement == "m") |> sum() |> yield(name: "sums")"#
    );
    node.assert_unaffected("/api/v2/query", &script, 3);
}

#[test]
fn slow_read_lets_a_delete_free_the_files_outside_its_range() {
    let node = BallastNode::start(Sandbox::new());
    let select = query_target("SELECT s, v FROM /^[am]/ WHERE time < 100");
    let script = format!(
        r#"{EVERYTHING} |> filter(fn: (r) => r._measurement == "m") |> yield(name: "first")
        {EVERYTHING} |> yield(name: "second")"#
    );

    for (target, script) in [(select.as_str(), ""), ("/api/v2/query", script.as_str())] {
        node.reset();
        let files = || node.sandbox.data_files(".parquet");
        let earlier_files = files();
        node.change("m,host=a v=9.5 1700000000000000000");
        node.node.client().flush();
        let later_file = files()
            .into_iter()
            .find(|file| !earlier_files.contains(file))
            .unwrap();

        let answer = node.read_around(target, script, || {
            node.change("DELETE FROM m WHERE time > 100");
            node.node.client().flush();
            // The node would give up the stalled reader in the end, and remove the file then.
            wait::until_within("the file is removed", Duration::from_secs(15), || {
                (!later_file.exists()).then_some(())
            });
        });
        assert!(answer.unwrap().contains("4.5"));
    }
}

#[test]
fn lookup_for_each_row_finds_a_point_outside_the_range_of_the_results() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client()
        .write("db", "m v=1.5 1\nm v=7.25 200000000000");

    let script = format!(
        r#"later = () => from(bucket: "db") |> range(start: 150, stop: 250) |> findRecord(fn: (key) => true, idx: 0)
        {EVERYTHING} |> map(fn: (r) => ({{r with _value: r._value + later()._value}}))"#
    );
    let headers = [("Content-Type", "application/vnd.flux")];
    let response = node
        .client()
        .send("POST", "/api/v2/query", &headers, &script);
    let answer = response.unwrap().text();
    assert!(answer.contains("8.75"), "{answer}");
}

#[test]
fn deleted_points_stay_deleted_if_their_series_is_written_again_during_a_script() {
    let node = BallastNode::start(Sandbox::new().with("compaction", "enabled", "false"));
    node.reset();
    node.change("DELETE FROM m WHERE host = 'b'");

    let script = format!(
        r#"data = {EVERYTHING}
        data |> filter(fn: (r) => r._measurement != "m" or r.host != "b") |> yield(name: "others")
        data |> filter(fn: (r) => r.host == "b") |> yield(name: "repaired")"#
    );
    let answer = node
        .read_during("/api/v2/query", &script, &["m,host=b v=7.5 9"])
        .unwrap();
    assert!(
        answer.contains("4.5") && !answer.contains("repaired"),
        "{answer}"
    );
}

#[test]
fn export_fails_if_a_drop_an_alter_or_a_correction_takes_what_it_has_yet_to_read() {
    let node = BallastNode::start(Sandbox::new());
    for change in [
        "DROP MEASUREMENT m",
        "ALTER MEASUREMENT m ALTER FIELD v TYPE integer FORCE",
        RENAME,
        MOVE,
        "DROP DATABASE db",
    ] {
        node.reset();
        let answer = node.read_during("/api/v1/export?db=db", "", &[change]);
        let rest = answer.expect_err(change);
        assert!(
            rest.contains("\n# BROKEN OFF: ") && rest.contains("run it again"),
            "{change}: {rest}"
        );
    }
}

#[test]
fn export_fails_if_a_shorter_policy_hides_what_it_has_yet_to_read() {
    let node = BallastNode::start(Sandbox::new());
    let shorten = "ALTER RETENTION POLICY autogen ON db DURATION 30d";
    let rest = node
        .read_during("/api/v1/export?db=db", "", &[shorten])
        .unwrap_err();
    assert!(rest.contains("run it again"), "{rest}");
}

#[test]
fn export_goes_on_after_writes_and_deletes_and_has_one_state_of_each_measurement() {
    let node = BallastNode::start(Sandbox::new());
    for (changes, expected) in [
        (
            &["DELETE FROM m WHERE host != 'b'", "m,host=d v=5.5 4"][..],
            "m,host=b v=2.5 2\nm,host=d v=5.5 4\n",
        ),
        (&["DELETE FROM m"], ""),
    ] {
        node.reset();
        let rest = node
            .read_during("/api/v1/export?db=db", "", changes)
            .unwrap();
        assert_eq!(rest.split_once('\n').unwrap().1, expected, "{changes:?}");
    }
}

#[test]
fn day_of_a_parquet_export_has_unflushed_points_only_if_its_files_alone_are_no_state() {
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let node = sandbox.start();
    node.client()
        .run("CREATE DATABASE db; CREATE DATABASE other");
    node.client()
        .write("db", "m,host=flushed v=1 1\nm,host=spare v=1 1");
    node.client().flush();

    // With these points in another database, a delete asks for no flush.
    node.client().write("other", "m v=1 1");
    node.client().write("db", "m,host=unflushed v=2 2");
    let has_unflushed_point = || {
        let target =
            "/api/v1/export?db=db&rp=autogen&measurement=m&format=parquet&partitioned=true";
        let reply = node.client().get(target);
        assert_eq!(reply.status, 200);
        // The statistics in the footer have the highest value of each column.
        reply.text().contains("unflushed")
    };

    assert!(!has_unflushed_point());
    assert!(
        node.client()
            .rows("db", "DELETE FROM m WHERE host = 'flushed'")
            .is_empty()
    );
    assert!(has_unflushed_point());
}
