//! `influx task retry-failed` and the requests that a successful run has not delivered.

use process_tests::tools;
use serde_json::json;

use super::{Answer, Api, Inbox, allowing, sender, wait_for_end};

/// More than the runs that a task lists.
const LATER_RUNS: usize = 22;

#[test]
fn refused_request_is_repeated_by_retry_failed_until_it_is_delivered() {
    let inbox = Inbox::start(|body, earlier| match (body, earlier) {
        ("hot", 0 | 1) => Answer::Status(500),
        _ => Answer::Status(200),
    });
    let sandbox = allowing(&inbox);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let task = api.create(&sender(&inbox, &["cold", "hot"]));
    let retry_failed = || {
        let arguments = ["influx", "task", "retry-failed", "--host", node.url()];
        let output = tools::run(&mut sandbox.command(&arguments));
        let new_runs: Vec<&str> = output
            .lines()
            .filter_map(|line| line.rsplit(' ').next())
            .collect();
        for run in &new_runs {
            assert_eq!(
                wait_for_end(api, &format!("{task}/runs/{run}"))["status"],
                "success"
            );
        }
        new_runs.len()
    };

    api.run(&task, &json!({"scheduledFor": "2026-01-01T00:00:00Z"}));
    assert_eq!([retry_failed(), retry_failed(), retry_failed()], [1, 1, 0]);
    assert_eq!(inbox.bodies(), ["cold", "hot"].repeat(3));

    // The task keeps the refused run, and must not forget that a retry has delivered its request.
    for _ in 0..LATER_RUNS {
        api.run(&task, &json!({}));
    }
    assert_eq!(retry_failed(), 0);
}
