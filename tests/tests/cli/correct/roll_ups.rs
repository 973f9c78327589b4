//! What becomes of the results of continuous queries if the user follows the output.

use std::time::SystemTime;

use process_tests::{tools, wait};
use serde_json::{Value, json};

use super::{Home, LATER_NS, execute};

const HOUR_NS: i64 = 3_600_000_000_000;
/// 2025-01-01T00:00:00Z.
const NEW_YEAR_NS: i64 = 1_735_689_600_000_000_000;

/// Runs a statement, and waits for the backfill that it starts.
fn backfill(home: &Home, statement: &str) {
    let client = home.node.client();
    execute(client, statement);
    wait::eventually(|| {
        let backfills = client.query("d", "SHOW BACKFILLS").to_string();
        assert!(
            !backfills.contains("waiting") && !backfills.contains("running"),
            "{backfills}"
        );
    });
}

fn roll_up(home: &Home, name: &str, select: &str) {
    let statement = format!("CREATE CONTINUOUS QUERY {name} ON d BACKFILL BEGIN {select} END");
    backfill(home, &statement);
}

/// Runs the printed statements, and returns the files of the corrections among them.
fn follow(home: &Home, output: &str, flags: &[&str]) -> Vec<String> {
    let mut files = Vec::new();
    for line in output.lines() {
        if line.starts_with("UPDATE ") {
            let file = format!("printed-{}", files.len());
            tools::run(home.correct(line, &["--apply", &file]).args(flags));
            files.push(file);
        } else if line.starts_with("BACKFILL ") {
            backfill(home, line);
        }
    }
    files
}

/// The readings of a meter that rises by one each hour for three days.
fn readings(name_at: fn(i64) -> &'static str) -> String {
    (0..72)
        .map(|hour| {
            let time = NEW_YEAR_NS + hour * HOUR_NS;
            format!("kWh,id={} v={hour} {time}\n", name_at(hour))
        })
        .collect()
}

/// The sum of the results of a measurement that have this name, and the sum of all.
fn totals(home: &Home, measurement: &str, name: &str) -> [Value; 2] {
    [format!("id = '{name}'"), "true".to_string()].map(|condition| {
        let query = format!("SELECT sum(v) FROM {measurement} WHERE {condition}");
        home.node.client().rows("d", &query)[0][1].clone()
    })
}

#[test]
fn totals_of_a_renamed_meter_and_their_own_totals_are_counted_once_even_after_the_undo() {
    let home = Home::new(&readings(|_| "old"));
    roll_up(
        &home,
        "daily",
        "SELECT increase(v) AS v INTO days FROM kWh GROUP BY time(1d), id",
    );
    roll_up(
        &home,
        "weekly",
        "SELECT sum(v) AS v INTO weeks FROM days GROUP BY time(7d), *",
    );

    let output = home.apply("UPDATE kWh SET id = 'new' WHERE id = 'old'", "undo");
    let files = follow(&home, &output, &[]);
    assert!(!output.contains("Old results"), "{output}");
    for target in ["days", "weeks"] {
        assert_eq!(totals(&home, target, "new"), [71, 71], "{output}");
    }

    let output = tools::run(&mut home.undo("undo"));
    for (target, file) in ["days", "weeks"].into_iter().zip(files) {
        let advice = format!("in d.autogen.{target} too, undo that correction");
        assert!(output.contains(&advice), "{output}");
        tools::run(&mut home.undo(&file));
    }
    follow(&home, &output, &[]);
    for target in ["days", "weeks"] {
        assert_eq!(totals(&home, target, "old"), [71, 71], "{output}");
    }
}

#[test]
fn rename_in_all_measurements_and_its_undo_say_nothing_of_old_tags_in_the_roll_ups_that_they_change()
 {
    let home = Home::new(&readings(|_| "old"));
    let client = home.node.client();
    client.run("CREATE RETENTION POLICY archive ON d DURATION INF REPLICATION 1");
    roll_up(
        &home,
        "hourly",
        "SELECT mean(*) AS * INTO archive.:MEASUREMENT FROM /.*/ GROUP BY time(1h), *",
    );
    roll_up(
        &home,
        "daily",
        "SELECT increase(v) AS v INTO archive.days FROM kWh GROUP BY time(1d), id",
    );
    let assert_renamed_to = |name: &str, output: &str| {
        for falsehood in ["stay as they are", "old tags", "former tags", "undo that"] {
            assert!(!output.contains(falsehood), "{output}");
        }
        assert_eq!(totals(&home, "archive.days", name), [71, 71], "{output}");

        follow(&home, output, &[]);
        assert_eq!(totals(&home, "archive.days", name), [71, 71], "{output}");
    };

    let output = home.apply("UPDATE /.*/ SET id = 'new' WHERE id = 'old'", "undo");
    assert_renamed_to("new", &output);

    assert_renamed_to("old", &tools::run(&mut home.undo("undo")));
}

#[test]
fn undo_of_a_rename_in_all_measurements_warns_of_the_totals_that_were_stored_since() {
    let home = Home::new(&readings(|_| "old"));
    roll_up(
        &home,
        "daily",
        "SELECT increase(v) AS v INTO days FROM kWh GROUP BY time(1d), id",
    );
    let last_day_ns = NEW_YEAR_NS + 48 * HOUR_NS;
    execute(
        home.node.client(),
        &format!("DELETE FROM days WHERE time >= {last_day_ns}"),
    );
    let output = home.apply("UPDATE /.*/ SET id = 'new' WHERE id = 'old'", "undo");
    follow(&home, &output, &[]);

    let output = tools::run(&mut home.undo("undo"));
    assert!(
        output.contains("d.autogen.days has results that were stored after the correction"),
        "{output}"
    );

    home.apply("UPDATE days SET id = 'old' WHERE id = 'new'", "later");
    follow(&home, &output, &[]);
    assert_eq!(totals(&home, "days", "old"), [71, 71], "{output}");
}

#[test]
fn day_with_totals_under_both_names_is_right_after_the_advised_choice_and_the_backfill() {
    let home = Home::new(&readings(|hour| if hour < 30 { "old" } else { "new" }));
    roll_up(
        &home,
        "daily",
        "SELECT increase(v) AS v INTO days FROM kWh GROUP BY time(1d), id",
    );

    let output = home.apply("UPDATE kWh SET id = 'new' WHERE id = 'old'", "undo");
    assert!(output.contains("add --on-conflict keep"), "{output}");
    follow(&home, &output, &["--on-conflict", "keep"]);

    assert_eq!(totals(&home, "days", "new"), [71, 71]);
}

#[test]
fn each_target_in_which_a_removed_spike_remains_is_named_with_times_that_include_it() {
    let home = Home::new(&readings(|_| "a"));
    let queries = [
        (
            "hours",
            "mean(v) AS v INTO hours FROM kWh GROUP BY time(1h)",
        ),
        (
            "peaks",
            "top(v, 1) AS v INTO peaks FROM kWh GROUP BY time(1d)",
        ),
    ];
    for (name, select) in queries {
        roll_up(&home, name, &format!("SELECT {select}"));
    }

    let output = home.apply("DELETE FROM kWh WHERE v = 71", "undo");
    follow(&home, &output, &[]);

    for (target, _) in queries {
        let (_, rest) = output
            .split_once(&format!("remain in d.autogen.{target} from "))
            .expect(&output);
        let words: Vec<&str> = rest.split([' ', ',']).collect();
        let query = format!(
            "SELECT v FROM {target} WHERE v = 71 AND time >= '{}' AND time <= '{}'",
            words[0], words[2]
        );
        assert_eq!(home.node.client().rows("d", &query).len(), 1, "{output}");
    }
}

#[test]
fn target_is_named_if_the_node_has_begun_to_expire_the_points_of_a_corrected_interval() {
    let home = Home::new("m v=85\ndays v=85");
    // The present interval began 29 days ago.
    let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let offset_s = (now_s - 29 * 86_400) % (30 * 86_400);
    execute(
        home.node.client(),
        &format!(
            "CREATE CONTINUOUS QUERY q ON d BEGIN SELECT max(v) AS v INTO days FROM m GROUP BY time(30d, {offset_s}s) END"
        ),
    );
    let preview = || tools::run(&mut home.correct("UPDATE m SET v = 20", &[]));
    assert!(!preview().contains("Old results"));

    execute(
        home.node.client(),
        "ALTER RETENTION POLICY autogen ON d DURATION 28d",
    );

    assert!(preview().contains("begun to expire"));
}

#[test]
fn printed_backfills_correct_a_roll_up_and_the_roll_up_of_its_results() {
    let home = Home::new(&format!("m v=20 {LATER_NS}\nm v=85 {}", LATER_NS + 1));
    let client = home.node.client();
    client.run(
        "CREATE CONTINUOUS QUERY \"a day\" ON d BEGIN SELECT max(v) AS v INTO days FROM hours GROUP BY time(1d) END;
         CREATE CONTINUOUS QUERY hourly ON d BEGIN SELECT max(v) AS v INTO hours FROM m GROUP BY time(1h) END",
    );
    client.write(
        "d",
        "hours v=85 1699999200000000000\ndays v=85 1699920000000000000",
    );

    let output = home.apply("DELETE FROM m WHERE v = 85", "undo");
    for backfill in output.lines().filter(|line| line.starts_with("BACKFILL")) {
        client.run(backfill);
    }

    wait::eventually(|| {
        assert_eq!(
            client.rows("d", "SELECT v FROM days")[0][1],
            json!(20),
            "{output}"
        );
    });
}
