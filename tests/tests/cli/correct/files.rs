//! The file of a correction: interruptions, repetitions, and files that do not fit.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};

use process_tests::http_faults::HttpFaultProxy;
use process_tests::node::kill_and_reap;
use process_tests::{advice, tools, wait};

use super::{Home, parse_values};
use crate::influx::assert_failure;

const SCALE: &str = "UPDATE m SET h = 'b', v = v * 10";
const REFUSAL: (&str, &str) = ("400 Bad Request", "no");

/// Kills a command when it sends the request with this number. The node never sees that request.
fn kill_at_request(
    home: &Home,
    number: usize,
    command: impl Fn(&str) -> Command,
    while_stopped: impl FnOnce(),
) {
    let (arrival, arrived) = mpsc::channel();
    let (release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let count = AtomicUsize::new(0);
    let hold = move |_: &str, _: &[u8]| {
        (count.fetch_add(1, Ordering::SeqCst) == number).then(|| {
            arrival.send(()).unwrap();
            released.lock().unwrap().recv().unwrap_err();
            REFUSAL
        })
    };
    let proxy = HttpFaultProxy::with_interceptor(home.node.address(), 0, Box::new(hold));

    let mut child = command(&proxy.url()).stdout(Stdio::null()).spawn().unwrap();
    arrived.recv_timeout(wait::DEADLINE).unwrap();
    while_stopped();
    kill_and_reap(&mut child);
    drop(release);
}

#[test]
fn correction_that_is_killed_at_any_request_is_finished_once_or_undone() {
    let lines = "m,h=a v=1 1\nm,h=a v=2 2";
    let home = Home::new(lines);

    // The requests are the description, the sources, the targets, the write and the removal.
    for number in 1..5 {
        let repeated = format!("repeated-{number}");
        kill_at_request(
            &home,
            number,
            |url| home.correct_at(url, SCALE, &["--apply", &repeated]),
            || {},
        );
        home.apply(SCALE, &repeated);
        home.assert_values("m,h=b v=10 1\nm,h=b v=20 2");
        tools::run(&mut home.undo(&repeated));
        home.assert_values(lines);

        let undone = format!("undone-{number}");
        kill_at_request(
            &home,
            number,
            |url| home.correct_at(url, SCALE, &["--apply", &undone]),
            || {},
        );
        tools::run(&mut home.undo(&undone));
        home.assert_values(lines);
    }
}

#[test]
fn killed_undo_keeps_its_file_locked_until_then_and_can_only_be_repeated() {
    let home = Home::new("m,h=a v=1 1");
    home.apply(SCALE, "undo");

    let undo = |url: &str| {
        home.sandbox
            .command(&["correct", "--url", url, "--undo", "undo"])
    };
    kill_at_request(&home, 2, undo, || {
        assert_failure(&mut home.undo("undo"), 1, "is using this file");
    });
    home.assert_values("m,h=a v=1 1\nm,h=b v=10 1");

    assert_failure(
        &mut home.correct(SCALE, &["--apply", "undo"]),
        1,
        "the undo of this file is unfinished",
    );
    let output = tools::run(&mut home.undo("undo"));
    assert!(output.contains("Restored 1 point"), "{output}");
    home.assert_values("m,h=a v=1 1");
    assert_failure(
        &mut home.correct(SCALE, &["--apply", "undo"]),
        1,
        "an undo has been run",
    );
}

#[test]
fn finished_file_is_refused_and_one_with_a_torn_end_multiplies_nothing_twice() {
    let home = Home::new("m v=1 1");
    let statement = "UPDATE m SET v = v * 10";
    let path = home.sandbox.path().join("undo");
    fs::write(&path, "").unwrap();
    fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();

    home.apply(statement, "undo");
    assert_eq!(
        fs::metadata(&path).unwrap().permissions().mode() & 0o777,
        0o600
    );
    assert_failure(
        &mut home.correct(statement, &["--apply", "undo"]),
        1,
        "is finished",
    );
    assert_failure(
        &mut home.correct("DELETE FROM m", &["--apply", "undo"]),
        1,
        "another correction",
    );

    // This removes the last record, and tears the outcome of the step.
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() - 40]).unwrap();
    home.apply(statement, "undo");
    home.assert_values("m v=10 1");
}

#[test]
fn undo_in_the_wrong_order_skips_and_succeeds_when_it_is_repeated_as_advised() {
    let home = Home::new("m v=1 1\nm v=2 2");
    home.apply("UPDATE m SET v = v * 10", "first");
    home.apply("UPDATE m SET v = 0 WHERE time = 1", "second");

    assert_failure(&mut home.undo("first"), 3, "undo that one, and repeat");
    tools::run(&mut home.undo("second"));
    let output = tools::run(&mut home.undo("first"));

    assert!(output.contains("Restored 1 point."), "{output}");
    home.assert_values("m v=1 1\nm v=2 2");
}

#[test]
fn undo_that_has_found_nothing_because_its_points_had_moved_works_once_they_are_back() {
    let home = Home::new("m,h=a v=1 1");
    home.apply("UPDATE m SET twice::field = v * 2", "first");
    home.apply("UPDATE m SET h = 'b'", "second");

    let output = tools::run(&mut home.undo("first"));
    assert!(output.contains("Nothing was left to restore"), "{output}");
    tools::run(&mut home.undo("second"));
    tools::run(&mut home.undo("first"));

    home.assert_values("m,h=a v=1 1");
}

#[test]
fn repeated_undo_says_when_the_file_was_used_and_whether_anything_was_left() {
    let home = Home::new("m,h=a v=1 1");
    home.apply(SCALE, "undo");
    let first = tools::run(&mut home.undo("undo"));
    assert!(!first.contains("used for an undo"), "{first}");

    let second = tools::run(&mut home.undo("undo"));
    home.apply(SCALE, "again");
    let third = tools::run(&mut home.undo("undo"));

    assert!(second.contains("Nothing was left to restore"), "{second}");
    assert!(
        third.contains("used for an undo before, at 2") && third.contains("Restored 1 point"),
        "{third}"
    );
    home.assert_values("m,h=a v=1 1");
}

#[test]
fn repeated_undo_of_a_delete_says_that_a_point_which_was_renamed_since_has_both_names() {
    let home = Home::new("m,h=a v=85 1\nm,h=a v=1 2");
    home.apply("DELETE FROM m WHERE v = 85", "undo");
    tools::run(&mut home.undo("undo"));
    home.apply("UPDATE m SET h = 'b'", "rename");

    let output = tools::run(&mut home.undo("undo"));

    assert!(output.contains("exists under both names"), "{output}");
    home.assert_values("m,h=a v=85 1\nm,h=b v=85 1\nm,h=b v=1 2");
}

#[test]
fn trial_on_a_restored_copy_leaves_the_file_as_it_is_for_the_original() {
    let home = Home::new("m,h=a v=1 1");
    home.apply(SCALE, "undo");
    for line in [
        "backup --to backups",
        "restore --from backups --db d --as trial",
    ] {
        let mut command = home.sandbox.command(&line.split(' ').collect::<Vec<_>>());
        tools::run(command.args(["--url", home.node.url()]));
    }
    let path = home.sandbox.path().join("undo");
    let bytes = fs::read(&path).unwrap();

    tools::run(home.undo("undo").args(["--db", "trial"]));

    let trial = home.node.client().get("/api/v1/export?db=trial").text();
    assert_eq!(parse_values(&trial), parse_values("m,h=a v=1 1"));
    assert!(fs::read(&path).unwrap() == bytes);
    tools::run(&mut home.undo("undo"));
    home.assert_values("m,h=a v=1 1");
}

#[test]
fn unfinished_file_is_called_so_to_another_statement_and_both_advised_commands_work() {
    for (start, lines) in [
        ("hyperbytedb correct --db", "m,h=b v=10 1"),
        ("hyperbytedb correct --undo", "m,h=a v=1 1"),
    ] {
        let home = Home::new("m,h=a v=1 1");
        let flags = ["--apply", "undo", "--on-conflict", "keep"];
        kill_at_request(&home, 4, |url| home.correct_at(url, SCALE, &flags), || {});

        let output = home.correct("DELETE FROM m", &flags).output().unwrap();

        let message = String::from_utf8(output.stderr).unwrap();
        assert!(
            output.status.code() == Some(1) && message.contains("is unfinished"),
            "{message}"
        );
        advice::follow(&message, start);
        home.assert_values(lines);
    }
}

#[test]
fn file_that_is_no_regular_one_foreign_or_of_another_database_is_refused_and_unchanged() {
    let home = Home::new("m v=1 1");
    let notes = home.sandbox.path().join("notes");
    fs::write(&notes, "my notes").unwrap();

    for (file, message) in [
        ("notes", "not the file of a correction"),
        (".", "not a regular file"),
        ("missing/undo", "No such file"),
    ] {
        assert_failure(
            &mut home.correct("DELETE FROM m", &["--apply", file]),
            1,
            message,
        );
        assert_failure(&mut home.undo(file), 1, message);
    }
    assert_eq!(fs::read_to_string(notes).unwrap(), "my notes");
    home.assert_values("m v=1 1");

    home.apply("DELETE FROM m", "undo");
    home.node
        .client()
        .run("ALTER DATABASE d RENAME TO e; CREATE DATABASE other");
    assert_failure(&mut home.undo("undo"), 1, "--url and --db");
    assert_failure(
        home.undo("undo").args(["--db", "other"]),
        1,
        "is not the one",
    );
    tools::run(home.undo("undo").args(["--db", "e"]));
    assert_eq!(home.node.client().rows("e", "SELECT v FROM m").len(), 1);
}

#[test]
fn undo_accepts_a_restored_database_only_if_it_is_named() {
    let lines = "m v=85 1\nm v=20 2";
    let home = Home::new(lines);
    let run = |arguments: &[&str]| {
        tools::run(
            home.sandbox
                .command(arguments)
                .args(["--url", home.node.url()]),
        )
    };
    home.apply("DELETE FROM m WHERE v = 85", "undo");
    run(&["backup", "--to", "backup"]);
    home.node.client().run("DROP DATABASE d");
    run(&["restore", "--from", "backup", "--database", "d"]);

    assert_failure(&mut home.undo("undo"), 1, "a restored copy");
    tools::run(home.undo("undo").args(["--db", "d"]));

    home.assert_values(lines);
}

#[test]
fn undo_goes_to_the_node_of_its_file_without_the_credentials_that_are_saved_for_another() {
    let home = Home::new("m v=1 1");
    let heads = Arc::new(Mutex::new(Vec::new()));
    let seen = heads.clone();
    let proxy = home.proxy(move |head, _| {
        seen.lock().unwrap().push(head.to_lowercase());
        None
    });
    let with_password = proxy.url().replace("://", "://anna:secret@");
    tools::run(&mut home.correct_at(&with_password, "DELETE FROM m", &["--apply", "undo"]));

    let directory = home.sandbox.path().join("config/hyperbytedb");
    let login = serde_json::json!({"url": home.node.url(), "credentials": {"token": "saved"}});
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join("login.json"), login.to_string()).unwrap();
    tools::run(&mut home.sandbox.command(&["correct", "--undo", "undo"]));

    let heads = heads.lock().unwrap();
    let has_credentials: Vec<bool> = heads
        .iter()
        .map(|head| head.contains("authorization"))
        .collect();
    assert_eq!(has_credentials, [true, false]);
    let file = fs::read(home.sandbox.path().join("undo")).unwrap();
    assert!(!String::from_utf8_lossy(&file).contains("secret"));
}

#[test]
fn large_rename_fills_its_steps_flushes_once_in_each_run_and_a_pure_removal_never() {
    let lines: String = (0..12_000)
        .map(|time| format!("m,h=a v={time} {time}\n"))
        .collect();
    let home = Home::new(&lines);
    let steps = Arc::new(Mutex::new(String::new()));
    let seen = steps.clone();
    let proxy = home.proxy(move |head, _| {
        let mut seen = seen.lock().unwrap();
        seen.push(if head.contains("flush=true") {
            'F'
        } else {
            '-'
        });
        (seen.len() == 4).then_some(REFUSAL)
    });
    let apply = |statement, file| home.correct_at(&proxy.url(), statement, &["--apply", file]);

    assert_failure(
        &mut apply("UPDATE m SET h = 'b'", "rename"),
        3,
        "unfinished",
    );
    tools::run(&mut apply("UPDATE m SET h = 'b'", "rename"));
    assert!(home.values() == parse_values(&lines.replace("h=a", "h=b")));
    tools::run(&mut apply("DELETE FROM m WHERE v >= 0", "delete"));

    assert_eq!(*steps.lock().unwrap(), "--F-F-");
    let size = fs::metadata(home.sandbox.path().join("rename"))
        .unwrap()
        .len();
    assert!(size < 12_000 * 10, "{size} bytes");
}

#[test]
fn step_is_sent_again_after_a_503_and_in_halves_after_a_413() {
    let lines: String = (0..9).map(|time| format!("m v=85 {time}\n")).collect();
    let home = Home::new(&lines);
    let client = home.node.client().clone();
    let count = AtomicUsize::new(0);
    let proxy = home.proxy(move |_, body| {
        if count.fetch_add(1, Ordering::SeqCst) == 0 {
            client.write("d", "m v=20 7");
            return Some(("503 Service Unavailable", "later"));
        }
        (body.len() > 250).then_some(("413 Payload Too Large", "too large"))
    });

    assert_failure(
        &mut home.correct_at(&proxy.url(), "DELETE FROM m", &["--apply", "undo"]),
        3,
        "skipped 1 point",
    );
    home.assert_values("m v=20 7");

    tools::run(&mut home.undo("undo"));
    home.assert_values(&format!("{lines}m v=20 7"));
}
