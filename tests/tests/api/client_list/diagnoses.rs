//! Wrong clocks, the problems that the list keeps, and the last use of a token.

use process_tests::{Sandbox, advice, tools};
use serde_json::Value;

use super::{create_token, entry, now_seconds, report, set_up_users, write};

#[test]
fn client_with_a_wrong_clock_has_a_warning_until_it_sends_the_right_time() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let send = |agent: &str, seconds: u64| {
        let line = format!("m v=1 {seconds}");
        write(client, agent, "any", "/write?db=d&precision=s", &line);
        entry(client, agent)
    };

    for (agent, seconds, words) in [
        ("board", 4312, "no clock"),
        ("reset", 946_684_860, "years behind"),
        ("Berlin", now_seconds() + 3590, "local time"),
        ("New York", now_seconds() - 5 * 3600, "local time"),
    ] {
        let listed = send(agent, seconds);
        assert!(
            listed["clock_warning"].to_string().contains(words),
            "{listed}"
        );
    }
    assert_eq!(
        entry(client, "reset")["newest_point"],
        "2000-01-01T00:01:00.000Z"
    );

    assert_eq!(send("reset", now_seconds())["clock_warning"], Value::Null);
}

/// Pastes the command that `hyperbytedb clients` prints, into a shell that knows nothing of the node.
fn follow_printed_correction(sandbox: &Sandbox, url: &str) {
    let output = tools::run(&mut sandbox.command(&["clients", "--url", url]));
    let mut lines = output.lines().map(str::trim);
    let command = lines.find(|line| line.starts_with("hyperbytedb correct"));

    let message = format!("`{} --apply moved.undo`", command.expect(&output));
    advice::follow(&message, "hyperbytedb correct");
}

#[test]
fn later_bad_line_leaves_a_command_that_moves_all_measurements_out_of_1970() {
    for measurement_count in [3, 40] {
        let sandbox = Sandbox::new();
        let node = sandbox.start();
        let client = node.client();
        client.run("CREATE DATABASE d");

        // A data frame of three months ago, in microseconds.
        let time = (now_seconds() - 90 * 86_400) * 1_000_000 + 1;
        let lines: Vec<String> = (0..measurement_count)
            .map(|number| format!("m{number} v=1 {time}\nm{number} v=2 {}", time + 1))
            .collect();
        for body in [&lines[0], &lines[1..].join("\n"), "broken"] {
            write(client, "frame", "any", "/write?db=d", body);
        }

        let listed = entry(client, "frame");
        assert_eq!(listed["problem"]["kind"], "malformed_lines");
        assert_eq!(listed["earlier_problems"][0]["kind"], "wrong_precision");

        follow_printed_correction(&sandbox, node.url());
        let moved = client.query("d", "SELECT v FROM /./ WHERE time > now() - 91d");
        let series = moved["results"][0]["series"].as_array().unwrap();
        assert_eq!(series.len(), measurement_count);
    }
}

#[test]
fn last_use_of_a_token_and_the_start_of_the_record_survive_a_stop_and_a_crash() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    set_up_users(node.client());
    let [used, _spare] = [(); 2].map(|()| create_token(node.client(), "active"));
    let token = used["token"].as_str().unwrap();
    write(node.client(), "rare", token, "/write?db=d", "m v=1");
    let before = report(node.client());
    assert_eq!(before["tokens"].as_array().unwrap().len(), 1);

    node.stop();
    sandbox.start().kill();
    let node = sandbox.start();

    let after = report(node.client());
    assert_eq!(after["tokens"], before["tokens"]);
    assert_eq!(after["tokens_since"], before["tokens_since"]);
    assert_ne!(after["since"], before["since"]);
}
