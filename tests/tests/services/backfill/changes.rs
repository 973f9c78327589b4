//! Tests backfills when field types, retention policies or privileges change, and many backfills at once.

use super::*;

use process_tests::wait;

/// The source has weekly shard groups and `START` is a Monday, so the field can have a different type each week.
#[test]
fn backfill_uses_field_type_of_each_interval() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let weeks = ["1.5", "\"text\"", "9007199254740993i", "true", "2.5"];
    let lines = (0..35).map(|day| format!("m v={} {}", weeks[day as usize / 7], START + day * DAY));
    client.write("d", &lines.collect::<Vec<_>>().join("\n"));
    for (name, resample, function, state) in [
        ("joined", "", "last", "finished"),
        ("seldom", "RESAMPLE EVERY 10d", "first", "finished"),
        ("sums", "", "sum", "incomplete"),
    ] {
        let fill = if resample.is_empty() {
            "none"
        } else {
            "previous"
        };
        client.run(&format!(
            "CREATE CONTINUOUS QUERY {name} ON d {resample} BACKFILL WHERE time < {} BEGIN SELECT {function}(v) AS v INTO {name} FROM m GROUP BY time(1d) fill({fill}) END",
            START + 35 * DAY
        ));
        let backfill = wait_for_state(client, name, state);
        assert_eq!(
            backfill["error"].is_null(),
            state == "finished",
            "{backfill}"
        );
        for day in 0..35 {
            let select = |from: &str| {
                client.rows(
                    "d",
                    &format!("SELECT v FROM {from} WHERE time = {}", START + day * DAY),
                )
            };
            // Text and booleans have no sum.
            let expected = if function == "sum" && day / 7 % 2 == 1 {
                Vec::new()
            } else {
                select("m")
            };
            assert_eq!(select(name), expected, "{name}, day {day}");
        }
    }
}

#[test]
fn backfill_of_a_lengthened_shard_group_uses_the_type_of_each_day() {
    let node = sandbox().start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let lines: Vec<String> = (0..28)
        .map(|day| {
            format!(
                "m v={} {}",
                ["0.5", "true"][day as usize / 7 % 2],
                START + day * DAY
            )
        })
        .collect();
    client.write("d", &lines.join("\n"));
    client.run("ALTER RETENTION POLICY autogen ON d SHARD DURATION 52w");

    client.run("CREATE CONTINUOUS QUERY daily ON d BACKFILL BEGIN SELECT count(v) INTO daily FROM m GROUP BY time(1d) fill(none) END");
    wait_for_state(client, "daily", "finished");
    assert_eq!(client.rows("d", "SELECT sum(count) FROM daily")[0][1], 28);
}

/// The integers fill several batches of the first step, and share a shard group of the target with the floats.
#[test]
fn backfill_of_many_integers_before_floats_stores_them_all() {
    const HOSTS: i64 = 12_000;
    let sandbox =
        sandbox()
            .with("query", "memory_max_mb", "8")
            .with("query", "max_select_buckets", "10");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d WITH SHARD DURATION 1d; CREATE RETENTION POLICY weeks ON d DURATION INF REPLICATION 1");
    let integers: String = (0..HOSTS)
        .map(|host| format!("m,host={host} v=1i {START}\n"))
        .collect();
    client.write("d", &format!("{integers}m,host=0 v=0.5 {}", START + DAY));

    client.run(&format!(
        "CREATE CONTINUOUS QUERY daily ON d BACKFILL WHERE time < {} BEGIN SELECT max(v) INTO d.weeks.:MEASUREMENT FROM m GROUP BY time(1d), * END",
        START + 2 * DAY
    ));

    wait_for_state(client, "daily", "finished");
    assert_eq!(
        client.rows("d", "SELECT count(max) FROM weeks.m")[0][1],
        HOSTS + 1
    );
}

#[test]
fn backfill_of_integers_keeps_their_digits_if_only_earlier_times_have_floats() {
    const LARGE: i64 = (1 << 53) + 1;
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE RETENTION POLICY days ON d DURATION INF REPLICATION 1");
    client.write(
        "d",
        &format!("m v=0.5 {}\nm v={LARGE}i {START}", START - DAY),
    );

    client.run(&format!(
        "CREATE CONTINUOUS QUERY daily ON d BACKFILL WHERE time >= {START} AND time < {} BEGIN SELECT max(v) INTO d.days.:MEASUREMENT FROM m GROUP BY time(1d) END",
        START + DAY
    ));

    wait_for_state(client, "daily", "finished");
    assert_eq!(client.rows("d", "SELECT max FROM days.m")[0][1], LARGE);
}

#[test]
fn backfill_keeps_complete_results_of_partly_expired_intervals() {
    let sandbox = sandbox().with("retention", "interval", "\"500ms\"");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE RETENTION POLICY raw ON d DURATION INF REPLICATION 1 SHARD DURATION 1d DEFAULT");
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let today = now.expect("a time after 1970").as_secs() as i64 * SECOND / DAY * DAY;
    let lines: Vec<_> = (48..240)
        .map(|hours| format!("m v=1 {}", today - hours * HOUR))
        .collect();
    // A flush of more days would let them share a file.
    for day in lines.chunks(24) {
        client.write("d", &day.join("\n"));
        client.flush();
    }
    // Files expire a whole day at a time. With the 7h offset, that leaves one interval partly expired.
    let grouping = "GROUP BY time(1d, 7h) fill(none)";
    client.run(&format!(
        "CREATE CONTINUOUS QUERY q ON d BACKFILL BEGIN SELECT sum(v) INTO d.autogen.o FROM m {grouping} END"
    ));
    wait_for_state(client, "q", "finished");
    let results = |client: &Client| client.rows("d", "SELECT sum FROM autogen.o");
    let complete = results(client);
    node.stop();
    let node = sandbox.start();
    let file_count = sandbox.data_files(".parquet").len();
    node.client()
        .run("ALTER RETENTION POLICY raw ON d DURATION 5d");
    wait::until("files expire", || {
        (sandbox.data_files(".parquet").len() < file_count).then_some(())
    });
    node.client()
        .run("ALTER RETENTION POLICY raw ON d DURATION INF");
    node.kill();

    let node = sandbox.start();
    let client = node.client();
    let partial = client.rows("d", &format!("SELECT sum(v) FROM m {grouping}"));
    assert!(!complete.contains(&partial[0]), "{partial:?}");
    client.run("BACKFILL CONTINUOUS QUERY q ON d");
    let backfill = wait_for_state(client, "q", "incomplete");
    assert_eq!(results(client), complete);
    assert_eq!(backfill["percent"], 100);
    assert!(
        backfill["error"].to_string().contains("delete them first"),
        "{backfill}"
    );
    // Intervals without a result are computed from the remaining points.
    let _deleted = client.query("d", "DELETE FROM o");
    client.run("BACKFILL CONTINUOUS QUERY q ON d");
    wait_for_state(client, "q", "finished");
    assert_eq!(results(client), partial);
}

/// Runs statements as a user whose password is `x`, and returns the response.
fn run_as(client: &Client, user: &str, statements: &str) -> String {
    let target = format!("/query?db=d&u={user}&p=x&q={}", url_encode(statements));
    client
        .send("POST", &target, &[], ())
        .expect("a reply")
        .text()
}

#[test]
fn backfill_requires_privileges_of_its_query() {
    let sandbox = sandbox().with("auth", "enabled", "true");
    let node = sandbox.start();
    let client = node.client();
    let assert_succeeds = |user: &str, statements: &str| {
        let response = run_as(client, user, statements);
        assert!(!response.contains("\"error\":"), "{statements}: {response}");
    };
    assert_succeeds(
        "root",
        "CREATE USER root WITH PASSWORD 'x' WITH ALL PRIVILEGES",
    );
    assert_succeeds(
        "root",
        "CREATE DATABASE d; CREATE DATABASE payroll; CREATE DATABASE PAYROLL; CREATE USER guest WITH PASSWORD 'x'",
    );
    assert_succeeds(
        "root",
        "GRANT ALL ON d TO guest; GRANT ALL ON PAYROLL TO guest",
    );
    let create = |name: &str, clause: &str, into: &str, from: &str| {
        format!(
            "CREATE CONTINUOUS QUERY {name} ON d {clause} BEGIN SELECT max(v) INTO {into}..o FROM (SELECT v FROM {from}..m) GROUP BY time(1d) END"
        )
    };
    for (name, into, from, required_privilege) in [
        ("reads", "d", "payroll", "READ"),
        ("writes", "payroll", "d", "WRITE"),
    ] {
        assert_succeeds("root", &create(name, "", into, from));
        let other_privilege = if required_privilege == "READ" {
            "WRITE"
        } else {
            "READ"
        };
        assert_succeeds(
            "root",
            &format!("GRANT {other_privilege} ON payroll TO guest"),
        );
        let backfill = format!("BACKFILL CONTINUOUS QUERY {name} ON d");
        // Definitions that differ only in case count as the same query.
        let recreate = create(name, "BACKFILL", into, from).replace("payroll", "PAYROLL");
        for statement in [&backfill, &format!("KILL BACKFILL {name} ON d"), &recreate] {
            let response = run_as(client, "guest", statement);
            assert!(
                response.contains("not authorized") && !response.contains("payroll"),
                "{statement}: {response}"
            );
        }
        assert!(!run_as(client, "root", "SHOW BACKFILLS").contains(name));
        assert_succeeds("root", "GRANT ALL ON payroll TO guest");
        assert_succeeds("guest", &backfill);
    }
}

#[test]
fn unrunnable_backfill_fails_without_blocking_others() {
    let sandbox = sandbox().with("auth", "enabled", "true");
    let node = sandbox.start();
    let client = node.client();
    let run_as_root = |statements: &str| run_as(client, "root", statements);
    run_as_root("CREATE USER root WITH PASSWORD 'x' WITH ALL PRIVILEGES");
    run_as_root("CREATE DATABASE d; CREATE RETENTION POLICY gone ON d DURATION INF REPLICATION 1");
    run_as_root("CREATE USER guest WITH PASSWORD 'x'; GRANT ALL ON d TO guest");
    let reply = client.send(
        "POST",
        "/write?db=d&u=root&p=x",
        &[],
        minutely_points(3).as_str(),
    );
    assert_eq!(reply.expect("a reply").status, 204);
    let create = |name: &str, into: &str, from: &str| {
        format!(
            "CREATE CONTINUOUS QUERY {name} ON d BEGIN SELECT max(v) AS v INTO {into} FROM {from} GROUP BY time(1h) END"
        )
    };
    run_as(client, "guest", &create("revoked", "a", "m"));
    run_as_root(&create("homeless", "gone.b", "m"));
    run_as_root(&create("reader", "c", "a, m"));
    run_as_root("GRANT READ ON d TO guest; DROP RETENTION POLICY gone ON d");
    let rejection = run_as(client, "guest", &create("new", "a", "m"));
    assert!(rejection.contains("requires WRITE on d"), "{rejection}");
    for name in ["revoked", "homeless", "reader"] {
        run_as_root(&format!("BACKFILL CONTINUOUS QUERY {name} ON d"));
    }
    let states = [
        "\"revoked\",\"failed\"",
        "\"homeless\",\"failed\"",
        "\"reader\",\"finished\"",
    ];
    wait::until("all have ended", || {
        let backfills = run_as_root("SHOW BACKFILLS");
        states
            .iter()
            .all(|state| backfills.contains(state))
            .then_some(())
    });
    let response = run_as_root("ALTER DATABASE d RENAME TO e");
    assert!(!response.contains("error"), "{response}");
}

#[test]
fn backfill_supports_grouping_by_now_offset_and_by_tag_in_parentheses() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let lines =
        (0..600).map(|minute| format!("m,host={} v=1 {}", minute % 2, START + minute * MINUTE));
    client.write("d", &lines.collect::<Vec<_>>().join("\n"));
    client.run("CREATE CONTINUOUS QUERY q ON d BACKFILL BEGIN SELECT count(v) INTO o FROM m GROUP BY time(1h, now()), (host) END");
    wait_for_state(client, "q", "finished");
    let rows = client.rows("d", "SELECT count FROM o WHERE host = '1'");
    let offsets: Vec<_> = rows
        .iter()
        .map(|row| row[0].as_i64().map(|time| time % HOUR))
        .collect();
    assert!(
        offsets.windows(2).all(|pair| pair[0] == pair[1]),
        "{rows:?}"
    );
    assert_eq!(
        rows.iter().filter_map(|row| row[1].as_i64()).sum::<i64>(),
        300
    );
}

#[test]
fn saving_backfill_progress_does_not_rewrite_other_query_definitions() {
    const QUERIES: usize = 20;
    const TEXT_BYTES: usize = 4_000;
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", &minutely_points(3));
    let padding = "x".repeat(TEXT_BYTES);
    for number in 0..QUERIES {
        client.run(&format!(
            "CREATE CONTINUOUS QUERY q{number} ON d BEGIN SELECT max(v) INTO o FROM m WHERE host != '{padding}' GROUP BY time(1d) END"
        ));
    }
    let bytes_written = || {
        let io = std::fs::read_to_string(format!("/proc/{}/io", node.pid())).expect("its counters");
        let bytes = io
            .lines()
            .find_map(|line| line.strip_prefix("wchar: ")?.parse::<usize>().ok());
        bytes.expect("wchar")
    };
    let before = bytes_written();
    let backfills = (0..QUERIES).map(|number| format!("BACKFILL CONTINUOUS QUERY q{number} ON d"));
    client.run(&backfills.collect::<Vec<_>>().join("; "));
    for number in 0..QUERIES {
        wait_for_state(client, &format!("q{number}"), "finished");
    }
    let written = bytes_written() - before;
    assert!(written < QUERIES * QUERIES * TEXT_BYTES, "{written} bytes");
}

#[test]
fn backfill_that_loses_points_gives_the_reason_but_not_the_count_of_one_step() {
    let node = sandbox().start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", &format!("peaks v=\"text\" {START}"));
    let lines: Vec<String> = (0..100)
        .map(|hour| format!("m v=1 {}", START + hour * HOUR))
        .collect();
    client.write("d", &lines.join("\n"));

    client.run(&format!(
        "CREATE CONTINUOUS QUERY q ON d BACKFILL WHERE time < {} BEGIN SELECT max(v) AS v INTO peaks FROM m GROUP BY time(1h) END",
        START + 100 * HOUR
    ));

    let error = wait_for_state(client, "q", "incomplete")["error"].to_string();
    assert!(error.contains("field type conflict"), "{error}");
    assert!(!error.contains("dropped="), "{error}");
}
