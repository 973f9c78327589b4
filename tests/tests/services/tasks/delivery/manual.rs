//! The task of the manual.

use process_tests::Sandbox;
use process_tests::manual::page_blocks;
use serde_json::json;

use super::Api;

/// 2026-01-01T00:00:00Z
const START_S: usize = 1_767_225_600;

#[test]
fn downsampling_task_that_is_run_between_two_hours_keeps_whole_means() {
    let blocks = page_blocks("docs/reference/tasks.md");
    let (_, rest) = blocks[0].text.split_once("<<'END'\n").unwrap();
    let (script, _) = rest.split_once("\nEND\n").unwrap();

    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE home");
    client.run("CREATE DATABASE hourly");
    let lines: Vec<String> = (0..120)
        .map(|minute| {
            format!(
                "air temperature={minute} {}000000000",
                START_S + minute * 60
            )
        })
        .collect();
    client.write("home", &lines.join("\n"));

    let api = Api(client, "");
    let task = api.create(script);
    for time in ["01:00", "01:40", "02:00"] {
        let run = api.run(
            &task,
            &json!({"scheduledFor": format!("2026-01-01T{time}:00Z")}),
        );
        assert_eq!(run["status"], "success", "{run}");
    }

    let rows = client.rows("hourly", "SELECT temperature FROM air");
    let means: Vec<_> = rows.iter().map(|row| &row[1]).collect();
    assert_eq!(json!(means), json!([29.5, 89.5]));
}
