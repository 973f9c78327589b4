//! A mistyped duration can be taken back during its hold.

use std::path::Path;
use std::time::Duration;

use storage::{EngineConfig, PolicyChange, SchemaChange};
use test_support::wait;

use super::{DAY, HOUR, MINUTE, NOON, TestNode};

fn hold_for_half_an_hour(config: &mut EngineConfig) {
    config.retention.enabled = true;
    config.retention.hold = Duration::from_secs(30 * 60);
}

/// A node whose policy `p` keeps 30 days, and has a point on each of the last ten.
fn node_with_ten_days(directory: &Path, configure: impl FnOnce(&mut EngineConfig)) -> TestNode {
    let node = TestNode::open(directory, NOON, configure);
    node.create_policy("p", 30 * DAY);
    for day in 0..10 {
        node.write("p", "m", "a", NOON - day * DAY);
    }
    node.engine.flush().unwrap();
    node
}

/// The age in days of the oldest point on disk.
fn oldest_age(node: &TestNode) -> i64 {
    (NOON - node.file_stats("p").0.unwrap()) / DAY
}

fn oldest_age_after_expiry(node: &TestNode) -> i64 {
    node.engine.expire().unwrap();
    oldest_age(node)
}

fn would_correction_delete(node: &TestNode) -> bool {
    let correction = SchemaChange::AlterPolicy {
        database: "db".into(),
        name: "p".into(),
        policy: PolicyChange {
            duration_ns: Some(30 * DAY),
            ..PolicyChange::default()
        },
    };
    node.engine.delete_before_lengthening(&correction).is_some()
}

#[test]
fn correction_within_the_hold_shows_all_points_again_even_after_a_compaction() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_ten_days(directory.path(), hold_for_half_an_hour);
    node.write("p", "m", "b", NOON - 9 * DAY);
    node.engine.flush().unwrap();

    node.alter_policy("p", 4 * DAY);
    assert_eq!(node.visible_values("p", "m").len(), 5);

    node.advance(29 * MINUTE);
    node.engine.expire().unwrap();
    node.engine.compact(None).unwrap();
    assert!(!would_correction_delete(&node));

    node.alter_policy("p", 30 * DAY);
    assert_eq!(node.visible_values("p", "m").len(), 11);
}

#[test]
fn hold_is_renewed_only_by_a_shortening_of_its_own_policy() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_ten_days(directory.path(), hold_for_half_an_hour);
    for days in [6, 3] {
        node.alter_policy("p", days * DAY);
        node.advance(20 * MINUTE);
        assert_eq!(oldest_age_after_expiry(&node), 9);
    }

    node.alter_policy("p", 3 * DAY);
    node.alter_policy("p", 4 * DAY);
    node.alter_policy("autogen", 30 * DAY);
    node.advance(10 * MINUTE);
    assert_eq!(oldest_age_after_expiry(&node), 4);
    assert!(would_correction_delete(&node));
}

#[test]
fn start_long_after_a_shortening_holds_the_points_anew() {
    let directory = tempfile::tempdir().unwrap();
    node_with_ten_days(directory.path(), hold_for_half_an_hour).alter_policy("p", 4 * DAY);

    let node = TestNode::open(directory.path(), NOON + 5 * HOUR, hold_for_half_an_hour);
    assert_eq!(oldest_age_after_expiry(&node), 9);

    node.advance(30 * MINUTE);
    assert_eq!(oldest_age_after_expiry(&node), 4);
}

#[test]
fn shortening_that_arrives_in_a_snapshot_is_held_even_by_a_node_without_points() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_ten_days(&directory.path().join("old"), hold_for_half_an_hour);
    let mut snapshot = node.engine.schema_snapshot();
    snapshot.databases[0].policies[1].duration_ns = 4 * DAY;

    node.engine.install_schema(&snapshot).unwrap();
    assert_eq!(node.visible_values("p", "m").len(), 5);
    assert_eq!(oldest_age_after_expiry(&node), 9);

    let new_node = TestNode::open(&directory.path().join("new"), NOON, hold_for_half_an_hour);
    new_node.engine.install_schema(&snapshot).unwrap();
    assert!(!would_correction_delete(&new_node));

    new_node.advance(30 * MINUTE);
    assert!(would_correction_delete(&new_node));
}

#[test]
fn short_disk_removes_held_points_but_a_correction_spares_those_of_peers() {
    let directory = tempfile::tempdir().unwrap();
    drop(node_with_ten_days(directory.path(), hold_for_half_an_hour));
    let node = TestNode::open(directory.path(), NOON, |config| {
        hold_for_half_an_hour(config);
        config.disk_free_bytes_min = u64::MAX / 4;
    });

    node.alter_policy("p", 4 * DAY);
    wait::until_true("expired files are gone", || oldest_age(&node) == 4);
    assert!(!would_correction_delete(&node));
}

#[test]
fn worker_removes_the_points_when_the_hold_ends_before_its_next_regular_check() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_ten_days(directory.path(), |config| {
        config.retention.enabled = true;
        config.retention.hold = Duration::from_millis(50);
    });
    node.alter_policy("p", 4 * DAY);
    assert_eq!(oldest_age_after_expiry(&node), 9);

    node.advance(MINUTE);
    wait::until_true("expired files are gone", || oldest_age(&node) == 4);
}

#[test]
fn suspect_clock_is_reported_during_a_hold() {
    let directory = tempfile::tempdir().unwrap();
    drop(node_with_ten_days(directory.path(), hold_for_half_an_hour));

    let node = TestNode::open(directory.path(), NOON + 100 * DAY, hold_for_half_an_hour);
    assert_eq!(oldest_age_after_expiry(&node), 9);
    assert!(node.engine.is_clock_suspect());
}
