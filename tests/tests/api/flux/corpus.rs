//! The recorded answers of InfluxDB, through the real node. The cases and their comparison belong to the crate `flux`.

#[path = "../../../../hyperbytedb/crates/query/flux/tests/flux/corpus/answer.rs"]
pub mod answer;
#[path = "../../../../hyperbytedb/crates/query/flux/tests/flux/corpus/cases.rs"]
mod cases;

use process_tests::{Node, Reply, Sandbox};
use serde_json::{Value, json};

use self::answer::Answer;
use super::send_json;

/// The dialect that [`to_answer`] reads.
pub fn annotated() -> Value {
    json!({"annotations": ["datatype", "group", "default"]})
}

#[track_caller]
pub fn to_answer(reply: &Reply) -> Answer {
    match reply.status {
        200 => answer::parse(&reply.text()),
        400 | 404 => Err(reply.json()["message"].as_str().unwrap().to_owned()),
        status => panic!("status {status}: {}", reply.text()),
    }
}

fn replay(node: &Node, state: &str) {
    let problems = cases::cases().into_iter().filter_map(|case| {
        let ask = |script: &str| {
            let body = json!({"query": script, "now": case.now, "extern": case.externs, "dialect": annotated()});
            to_answer(&send_json(node, &body))
        };
        let before = case.before.as_deref().map(ask).transpose();
        case.problem(&before.and_then(|_| ask(&case.script)))
    });
    let problems: Vec<String> = problems.collect();
    assert!(
        problems.is_empty(),
        "{} cases fail from {state}:\n{}",
        problems.len(),
        problems.join("\n")
    );
}

#[test]
fn recorded_scripts_get_the_recorded_answers_from_memory_and_from_files() {
    let sandbox = Sandbox::new().with("write", "unsigned_integers", "true");
    let sandbox = sandbox.with("flush", "interval_secs", "3600");
    let create = |node: &Node, name: &str| {
        let bucket = json!({"name": name, "retentionRules": []}).to_string();
        let reply = node
            .client()
            .send(
                "POST",
                "/api/v2/buckets",
                &[("Authorization", "Token any")],
                bucket,
            )
            .unwrap();
        assert_eq!(reply.status, 201, "{}", reply.text());
    };
    let node = sandbox.start();
    create(&node, "corpus");
    create(&node, "scratch");
    node.client().write("corpus", cases::POINTS);
    replay(&node, "memory");
    node.client().run("DROP DATABASE scratch");
    create(&node, "scratch");
    node.stop();
    replay(&sandbox.start(), "files");
}
