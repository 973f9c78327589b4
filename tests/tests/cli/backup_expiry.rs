//! Backups whose points have expired since they were taken.

use std::time::UNIX_EPOCH;

use process_tests::clock::FakeClock;
use process_tests::manual::page_blocks;
use process_tests::{Node, Sandbox, tools, wait};
use serde_json::Value;

use crate::influx::link;

const DAY_SECONDS: i64 = 86_400;

/// A backup from four days ago. Its database `d` keeps points for two days, and has 100 from then and one from now. Its
/// database `young` has only the latter. Returns the sandbox that contains it, and its path.
fn old_backup() -> (Sandbox, String) {
    let mut sandbox = Sandbox::new();
    FakeClock::install(&mut sandbox).set(-4 * DAY_SECONDS);
    let node = sandbox.start();
    let client = node.client();

    let current_line = format!("m v=1 {}", UNIX_EPOCH.elapsed().unwrap().as_nanos());
    for database in ["d", "young"] {
        client.run(&format!(
            "CREATE DATABASE {database} WITH DURATION 2d NAME autogen"
        ));
        client.write(database, &current_line);
    }
    client.flush();
    let old_lines: String = (0..100)
        .map(|host| format!("m,host={host} v=1\n"))
        .collect();
    client.write("d", &old_lines);

    let path = sandbox.path().join("backups").display().to_string();
    tools::run(&mut sandbox.command(&["backup", "--url", node.url(), "--to", &path]));
    node.kill();
    (sandbox, path)
}

fn count(node: &Node, database: &str) -> Value {
    node.client().rows(database, "SELECT count(v) FROM m")[0][1].take()
}

#[test]
fn restore_to_a_running_node_counts_the_points_that_have_expired_since_the_backup() {
    let (_source, path) = old_backup();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let url = node.url();
    let run = |program: &str, arguments: &str| {
        let mut command = sandbox.command_for(&link(&sandbox, program), &[]);
        command.env("INFLUXDB_HTTP_BIND_ADDRESS", node.address());
        command.env("INFLUX_CONFIGS_PATH", sandbox.path().join("configs"));
        tools::run(command.args(arguments.split(' ')))
    };

    for (program, arguments) in [
        (
            "hyperbytedb",
            format!("restore --from {path} --db d --as copy --url {url}"),
        ),
        (
            "influxd",
            format!("restore -config /dev/null -portable -db d -newdb copy {path}"),
        ),
        (
            "influx",
            format!("restore {path} --bucket d/autogen --new-bucket copy --host {url}"),
        ),
    ] {
        let output = run(program, &arguments);

        assert!(
            output.contains("100 points that expired"),
            "{program}: {output}"
        );
        assert_eq!(count(&node, "copy"), 1);
        node.client().run("DROP DATABASE copy");
    }

    let output = run(
        "hyperbytedb",
        &format!("restore --from {path} --db young --url {url}"),
    );
    assert!(!output.contains("expired"), "{output}");
}

#[test]
fn node_of_the_recovery_drill_returns_expired_points_even_after_the_hold() {
    let (_source, path) = old_backup();
    let restore = |config: &str| {
        let with_short_hold = config.replace("[retention]", "[retention]\ninterval = '1s'");
        let sandbox = Sandbox::new().with_sections(&with_short_hold);
        let (succeeded, output) = sandbox.run_with_config(&["restore", "--from", &path]);
        assert!(succeeded, "{output}");
        sandbox
    };
    let blocks = page_blocks("docs/reference/backup.md");
    let config = blocks
        .iter()
        .find(|block| block.is_tagged("toml drill"))
        .unwrap();
    let drill = restore(&config.text);
    let node = drill.start();

    // This node starts later, so its hold ends later too.
    let ordinary = restore("[retention]\n");
    let files = ordinary.data_files(".parquet");
    let _ordinary_node = ordinary.start();
    wait::until("an ordinary node removes the points", || {
        files.iter().any(|file| !file.exists()).then_some(())
    });

    assert_eq!(count(&node, "d"), 1);
    node.client()
        .run("ALTER RETENTION POLICY autogen ON d DURATION INF");
    assert_eq!(count(&node, "d"), 101);
}
