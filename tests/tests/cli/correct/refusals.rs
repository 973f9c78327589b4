//! What the command refuses before it changes anything.

use process_tests::http_faults::{HttpFaultProxy, NOT_FOUND_ON_NODE};
use process_tests::{Sandbox, tools};

use super::{Home, execute};
use crate::influx::assert_failure;

#[track_caller]
fn assert_refused(home: &Home, statement: &str, message: &str) {
    assert_failure(
        &mut home.correct(statement, &["--apply", "undo"]),
        1,
        message,
    );
    assert!(!home.sandbox.path().join("undo").exists(), "{statement}");
}

#[test]
fn faulty_statement_or_result_is_refused_with_its_cause_and_leaves_no_file() {
    let lines = "m,h=a v=2000i,zero=0i,s=\"x\",f=1.5 1\nm,h=b,k=c v=2500i,zero=0i,s=\"y\" 1\nboth,x=a x=1 1\nbare v=1 1";
    let home = Home::new(lines);
    let too_deep = format!("UPDATE m SET v = v{}", " + 1".repeat(300));
    let too_long = format!("UPDATE m SET h = '{}'", "x".repeat(70_000));

    for (statement, message) in [
        ("DROP MEASUREMENT m", "expected DELETE, UPDATE"),
        ("DELETE FROM m, nope", "no measurement nope"),
        ("DELETE FROM /nope/", "no measurement /nope/"),
        ("DELETE FROM nope.m", "no retention policy nope"),
        ("DELETE FROM m WHERE stauts != 'ok'", "a field stauts"),
        ("DELETE FROM m WHERE v::tag != 'ok'", "a field v::tag"),
        ("DELETE FROM both WHERE x = 1", "x::field or x::tag"),
        ("DELETE FROM m WHERE v / 2 = 1000", "cannot divide"),
        ("DELETE FROM m WHERE h > 'a'", "orders strings"),
        ("DELETE FROM m WHERE s >= s", "orders strings"),
        ("DELETE FROM m WHERE v", "is no condition"),
        ("UPDATE m SET enregy = 0", "enregy::field or enregy::tag"),
        ("UPDATE m, bare SET h = 'a'", "has no key h"),
        ("UPDATE m SET v = 1, v::field = 2", "assigned twice"),
        ("UPDATE m SET time = 5", "time of a point"),
        ("UPDATE m SET _name = NULL", "cannot be NULL"),
        ("UPDATE m SET v::float = 1", "only ::field and ::tag"),
        ("UPDATE m SET v = sqrt(v)", "sqrt(v) cannot be used"),
        ("UPDATE m SET v = h + 1", "no number"),
        (
            "UPDATE m SET v = v / 1000",
            "2.5 does not fit the integer field v",
        ),
        ("UPDATE m SET v = v * 9223372036854775807", "does not fit"),
        ("UPDATE m SET v = 'x'", "does not fit"),
        ("UPDATE m SET f = f / zero", "divides by zero"),
        ("UPDATE m SET h = 5", "needs a string"),
        ("UPDATE m SET h = ''", "cannot be written as line protocol"),
        (
            "UPDATE m SET _name = '#m'",
            "cannot be written as line protocol",
        ),
        (
            "UPDATE m SET \"a\\nb\"::field = 1",
            "cannot be written as line protocol",
        ),
        ("UPDATE m SET h = 'a', k = NULL", "--on-conflict"),
        ("UPDATE m SET h = k, k = NULL", "--on-conflict"),
        ("UPDATE m SET v = zero, zero = NULL", "--on-conflict"),
        (&too_deep, "nested too deeply"),
        (&too_long, "max key length"),
    ] {
        assert_refused(&home, statement, message);
    }
    home.assert_values(lines);
}

#[test]
fn correction_is_refused_if_it_or_its_undo_needs_too_many_tombstones() {
    let lines: String = (0..5001)
        .map(|host| format!("m,h={host} v=1 1\n"))
        .collect();
    let home = Home::new(&lines);

    assert_refused(
        &home,
        "DELETE FROM m",
        "the correction would leave more than 5000 tombstones",
    );
    assert_refused(
        &home,
        "UPDATE m SET _name = 'n'",
        "the correction would leave more",
    );
    assert_refused(
        &home,
        "UPDATE m SET w::field = 1",
        "the undo would leave more",
    );

    let preview = tools::run(&mut home.correct("DELETE FROM m WHERE h != '0'", &[]));
    assert!(preview.contains("removes 5000 points"), "{preview}");
}

#[test]
fn move_to_a_name_that_is_still_forwarded_is_refused_until_that_name_is_freed_as_advised() {
    let home = Home::new("a v=1 1\nc v=2 1");
    execute(home.node.client(), "ALTER MEASUREMENT a RENAME TO b");
    let statement = "UPDATE c SET _name = 'a'";

    assert_refused(&home, statement, "`DROP MEASUREMENT a`");
    execute(home.node.client(), "DROP MEASUREMENT a");
    home.apply(statement, "undo");

    home.assert_values("b v=1 1\na v=2 1");
}

/// The real node would first have to be given an open migration, or millions of spans.
#[test]
fn obstacle_or_lack_of_room_is_mentioned_by_the_preview_and_refuses_the_correction() {
    let home = Home::new("m v=85 1");
    let description = home.node.client().get("/api/v1/correct?db=d").json();

    for (member, value, message) in [
        (
            "obstacle",
            "a migration is open".into(),
            "a migration is open",
        ),
        (
            "spare",
            serde_json::json!({"tombstones": 0, "spans": 9}),
            "no room",
        ),
    ] {
        let mut changed = description.clone();
        changed[member] = value;
        let body: &'static str = changed.to_string().leak();
        let describe = move |head: &str, _: &[u8]| {
            head.starts_with("GET /api/v1/correct")
                .then_some(("200 OK", body))
        };
        let proxy = HttpFaultProxy::with_interceptor(home.node.address(), 0, Box::new(describe));

        let preview = tools::run(&mut home.correct_at(&proxy.url(), "DELETE FROM m", &[]));
        assert!(
            preview.contains("removes 1 point") && preview.contains(message),
            "{preview}"
        );
        assert_failure(
            &mut home.correct_at(&proxy.url(), "DELETE FROM m", &["--apply", "undo"]),
            1,
            message,
        );
    }
    home.assert_values("m v=85 1");
}

#[test]
fn missing_database_an_older_node_and_a_list_of_points_without_its_end_have_their_own_messages() {
    let home = Home::new("m v=85 1");
    let arguments = [
        "correct",
        "--url",
        home.node.url(),
        "--db",
        "nope",
        "DELETE FROM m",
    ];
    assert_failure(
        &mut home.sandbox.command(&arguments),
        1,
        "has no database nope",
    );

    let cut_short = "{\"points\":{\"tags\":{},\"times\":[\"1\"],\"fields\":{\"v\":[\"85.0\"]}}}\n";
    for (route, response, status, message) in [
        (
            "GET /api/v1/correct",
            (NOT_FOUND_ON_NODE, "404 page not found"),
            1,
            "upgrade it",
        ),
        (
            "GET /api/v1/correct",
            ("404 Not Found", "404 page not found"),
            1,
            "without the headers of a node",
        ),
        ("GET /api/v1/export", ("200 OK", cut_short), 4, "broken off"),
    ] {
        let answer = move |head: &str, _: &[u8]| head.starts_with(route).then_some(response);
        let proxy = HttpFaultProxy::with_interceptor(home.node.address(), 0, Box::new(answer));
        assert_failure(
            &mut home.correct_at(&proxy.url(), "DELETE FROM m", &["--apply", "undo"]),
            status,
            message,
        );
    }
    home.assert_values("m v=85 1");
}

#[test]
fn options_that_cannot_take_effect_together_are_refused() {
    let sandbox = Sandbox::new();
    for line in [
        "",
        "DELETE",
        "--db d --apply f",
        "--undo f --apply f",
        "--undo f --on-conflict keep",
        "--undo f --db d DELETE",
    ] {
        let mut command = sandbox.command(&["correct"]);
        assert_failure(command.args(line.split_whitespace()), 2, "Usage");
    }
}
