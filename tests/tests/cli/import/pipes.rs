//! Pipes that stay open, for `hyperbytedb write` and `influx write`.

use std::fs::{self, File};
use std::io::Write;
use std::process::{Child, Stdio};

use flate2::Compression;
use flate2::write::GzEncoder;
use process_tests::node::{kill_and_reap, signal};
use process_tests::wait;
use serde_json::Value;

use super::ImportFixture;

#[derive(Debug, Clone, Copy)]
enum Writer {
    Own,
    Import,
    Influx,
}

/// A command that writes its standard input to the database `d`.
struct OpenPipe<'a> {
    fixture: &'a ImportFixture,
    child: Child,
}

impl<'a> OpenPipe<'a> {
    fn start(fixture: &'a ImportFixture, writer: Writer, options: &[&str]) -> Self {
        fixture.client().run("DROP DATABASE d; CREATE DATABASE d");
        let mut command = match writer {
            Writer::Own => fixture.command(&["write", "--db", "d"]),
            Writer::Import => fixture.command(&["import", "--db", "d", "-"]),
            Writer::Influx => fixture.sandbox.command(&[
                "influx",
                "write",
                "-b",
                "d",
                "--host",
                fixture.node.url(),
            ]),
        };
        let directory = fixture.sandbox.path();
        command
            .args(options)
            .env("INFLUX_CONFIGS_PATH", directory.join("configs"));
        command.stdin(Stdio::piped()).stdout(Stdio::null());
        command.stderr(File::create(directory.join("stderr")).unwrap());
        let child = command.spawn().unwrap();
        Self { fixture, child }
    }

    fn send(&mut self, bytes: impl AsRef<[u8]>) {
        let input = self.child.stdin.as_mut().unwrap();
        input.write_all(bytes.as_ref()).unwrap();
    }

    fn values(&self) -> Vec<Value> {
        let rows = self.fixture.rows("SELECT v FROM m");
        rows.into_iter().map(|mut row| row.remove(1)).collect()
    }

    fn wait_for_values(&self, expected: &[i64]) {
        wait::until(&format!("the values {expected:?}"), || {
            (self.values() == expected).then_some(())
        });
    }

    fn wait_for_message(&self, message: &str) {
        let path = self.fixture.sandbox.path().join("stderr");
        wait::until(message, || {
            fs::read_to_string(&path)
                .unwrap()
                .contains(message)
                .then_some(())
        });
    }

    /// Leaves the pipe open.
    fn wait_for_exit(&mut self) -> Option<i32> {
        wait::until("the exit", || self.child.try_wait().unwrap()).code()
    }

    fn close(&mut self) -> Option<i32> {
        self.child.wait().unwrap().code()
    }
}

impl Drop for OpenPipe<'_> {
    fn drop(&mut self) {
        kill_and_reap(&mut self.child);
    }
}

#[test]
fn readings_of_an_open_pipe_are_stored_as_they_arrive_and_keep_their_own_times() {
    let fixture = ImportFixture::new();
    for writer in [Writer::Own, Writer::Influx] {
        let mut pipe = OpenPipe::start(&fixture, writer, &[]);
        pipe.send("m v=1i\nm w=7i\nm v=2");
        pipe.wait_for_values(&[1]);
        pipe.send("3i\n");
        pipe.wait_for_values(&[1, 23]);

        assert_eq!(pipe.close(), Some(0), "{writer:?}");
        let rows = fixture.rows("SELECT v, w FROM m");
        assert_eq!(rows[0][1..], [1, 7], "{writer:?}");
    }
}

#[test]
fn signal_sends_the_complete_lines_of_a_pipe_and_fails() {
    let fixture = ImportFixture::new();
    for (writer, name, status) in [(Writer::Own, "INT", 3), (Writer::Influx, "TERM", 1)] {
        let mut pipe = OpenPipe::start(&fixture, writer, &[]);
        pipe.send("m v=1i 1\n");
        pipe.wait_for_values(&[1]);
        pipe.send("m v=2i 2\nm v=3i 3");
        signal(&pipe.child, name);

        assert_eq!(pipe.wait_for_exit(), Some(status), "{writer:?}");
        assert_eq!(pipe.values(), [1, 2], "{writer:?}");
        pipe.wait_for_message("after line 2: stopped by a signal");
    }
}

#[test]
fn second_signal_ends_a_write_that_waits_for_the_node() {
    let fixture = ImportFixture::new();
    let mut pipe = OpenPipe::start(&fixture, Writer::Own, &[]);
    pipe.send("m v=1i 1\n");
    pipe.wait_for_values(&[1]);
    let _frozen = fixture.node.freeze();
    pipe.send("m v=2i 2\n");

    signal(&pipe.child, "INT");
    pipe.wait_for_message("another signal");
    signal(&pipe.child, "INT");
    assert_eq!(pipe.wait_for_exit(), Some(1));
}

#[test]
fn compressed_pipe_after_a_file_streams_without_its_skipped_line() {
    let fixture = ImportFixture::new();
    let first = fixture.write_file("first", "m v=1i 1");
    let options = ["-f", &first, "--skipHeader=1", "-"];
    let mut pipe = OpenPipe::start(&fixture, Writer::Influx, &options);
    let compress = |text: &str| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.finish().unwrap()
    };

    pipe.send(compress("a banner\nm v=2i 2\n"));
    pipe.wait_for_values(&[1, 2]);
    pipe.send(compress("m v=3i 3\n"));
    pipe.wait_for_values(&[1, 2, 3]);
    assert_eq!(pipe.close(), Some(0));
}

#[test]
fn csv_from_an_open_pipe_announces_its_wait_and_a_signal_keeps_the_complete_rows() {
    let fixture = ImportFixture::new();
    let header = "m|measurement,t|dateTime:number,v|long";
    for (options, start) in [
        (&["--header", header][..], String::new()),
        (&[], format!("{header}\n")),
    ] {
        let mut pipe = OpenPipe::start(&fixture, Writer::Influx, options);
        pipe.send(format!("{start}m,1,1\nm,2,2"));
        pipe.wait_for_message("waiting for the end of the input");
        signal(&pipe.child, "TERM");

        assert_eq!(pipe.wait_for_exit(), Some(1), "{options:?}");
        assert_eq!(pipe.values(), [1], "{options:?}");
    }
}

#[test]
fn refused_request_ends_the_command_while_its_pipe_is_idle() {
    let fixture = ImportFixture::new();
    let mut pipe = OpenPipe::start(&fixture, Writer::Influx, &["-b", "unknown"]);
    pipe.send("m v=1i\n");
    assert_eq!(pipe.wait_for_exit(), Some(1));
    pipe.wait_for_message("404");
}

#[test]
fn readings_that_pile_up_behind_a_rate_limit_keep_their_own_times() {
    let fixture = ImportFixture::new();
    let long_line = format!("other s=\"{}\"\n", "x".repeat(200));
    // The other lines fill batches, after which the reader has to sleep.
    for (writer, option, other_lines) in [
        (Writer::Influx, "--rate-limit=150B/s", long_line.repeat(2)),
        (Writer::Import, "--pps=4000", "o v=1\n".repeat(10_000)),
    ] {
        let mut pipe = OpenPipe::start(&fixture, writer, &[option]);
        pipe.send(format!("{other_lines}m v=1i\nm v=2i\nm v=3i\n"));

        assert_eq!(pipe.close(), Some(0), "{option}");
        assert_eq!(pipe.values(), [1, 2, 3], "{option}");
    }
}

#[test]
fn file_before_an_idle_pipe_is_stored_at_once() {
    let fixture = ImportFixture::new();
    let first = fixture.write_file("first", "m v=1i 1");
    let mut pipe = OpenPipe::start(&fixture, Writer::Influx, &["-f", &first, "-"]);
    pipe.wait_for_values(&[1]);

    pipe.send("m v=2i 2\n");
    assert_eq!(pipe.close(), Some(0));
    assert_eq!(pipe.values(), [1, 2]);
}

#[test]
fn idle_pipe_beside_a_file_is_reported_as_unread() {
    let fixture = ImportFixture::new();
    let first = fixture.write_file("first", "m v=1i 1");
    let mut pipe = OpenPipe::start(&fixture, Writer::Influx, &["-f", &first]);

    assert_eq!(pipe.wait_for_exit(), Some(0));
    pipe.wait_for_message("standard input was not read");
}

#[test]
fn pipe_with_format_lp_streams_after_a_banner_that_looks_like_csv() {
    let fixture = ImportFixture::new();
    let options = ["--format=lp", "--skipRowOnError"];
    let mut pipe = OpenPipe::start(&fixture, Writer::Influx, &options);
    pipe.send("Sensor ready, time, temp\nm v=1i\n");

    pipe.wait_for_values(&[1]);
    assert_eq!(pipe.close(), Some(0));
}
