//! What an operator does with summaries: inspecting, removing and limiting them.

use super::*;

use process_tests::wait;

#[test]
fn forced_compaction_rewrites_summaries_removed_from_a_running_node() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let model = Model::load(&node, &mut SeededRng::new(seed()));
    compact(&node);
    check_summarized(&node, &model);
    std::fs::remove_dir_all(summary_dir(&sandbox)).unwrap();
    compact(&node);
    assert_eq!(summary_files(&sandbox), expected_summary_files(&sandbox));
}

#[test]
fn forced_compaction_fails_when_summaries_cannot_be_written() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let model = Model::load(&node, &mut SeededRng::new(seed()));
    std::fs::write(summary_dir(&sandbox), "not a directory").unwrap();
    let body = r#"{"wait_secs": 50}"#;
    let reply = node.client().send("POST", "/api/v1/compact", &[], body);
    let reply = reply.unwrap();
    assert!(reply.status >= 500, "{}", reply.text());
    assert!(reply.text().contains(".summaries"), "{}", reply.text());
    model.check(&node, ALL_DAYS);
}

#[test]
fn summaries_are_removed_and_explained_as_absent_once_the_key_is_turned_off() {
    let mut sandbox = eager_sandbox();
    let (node, _) = start_summarized(&sandbox, &mut SeededRng::new(seed()));
    let plan = |node: &Node| {
        let explain = format!("EXPLAIN {}", panel(&ALL_DAYS));
        format!("{:?}", node.client().rows("d", &explain))
    };
    let text = plan(&node);
    assert!(text.contains(" files with blocks of "), "{text}");
    assert!(text.contains(", 0 files without"), "{text}");
    node.stop();
    sandbox.set("storage", "summary_max_percent", "0");
    let node = sandbox.start();
    let text = plan(&node);
    assert!(text.contains(&format!("summaries: {DAYS} files without")));
    wait::until("the summaries are removed", || {
        summary_files(&sandbox).is_empty().then_some(())
    });
}
