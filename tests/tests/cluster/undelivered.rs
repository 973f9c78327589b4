//! A member that cannot start, and has points that no other node has.

use std::fs;
use std::path::Path;

use process_tests::cluster::wipe;
use process_tests::{Cluster, Sandbox, advice};

use crate::{COUNT, assert_mentions, points, start_with_points};

/// Damages a member, and follows the advice with which it refuses to start, which is to move `directories` aside.
fn assert_advice_keeps_undelivered_points(directories: &[&str], damage: impl FnOnce(&Path)) {
    let mut cluster = start_with_points(Cluster::on_own_addresses(3).with_elections());
    let member = &mut cluster.nodes[2];
    member.kill_replicator();
    member.client().write("d", &points(100..150));
    member.kill();
    damage(member.sandbox.path());

    let refusal = member.sandbox.run_until_exit().output;
    for words in ["aside", "undelivered points"] {
        assert_mentions(&refusal, words);
    }

    let old = Sandbox::new();
    for name in directories {
        fs::rename(member.sandbox.path().join(name), old.path().join(name)).unwrap();
    }
    member.start();
    cluster.wait_for_count(COUNT, 100);
    cluster.wait_for_voters();

    let advised = advice::find(&refusal, "hyperbytedb restore --merge")
        .replace("hyperbytedb restore", "restore")
        .replace("OLD_DATA_DIR", &old.data_dir().display().to_string())
        .replace("OLD_WAL_DIR", &old.wal_dir().display().to_string());
    // The status is 3 if the WAL is corrupt.
    let output = cluster.nodes[0]
        .command(&format!("{advised} --apply"))
        .output()
        .unwrap();
    assert!(matches!(output.status.code(), Some(0 | 3)), "{output:?}");
    cluster.wait_for_count(COUNT, 150);
}

#[test]
fn advice_for_a_lost_catalog_keeps_the_undelivered_points_of_a_member() {
    assert_advice_keeps_undelivered_points(&["data", "wal"], |directory| {
        wipe(directory, &["meta"])
    });
}

#[test]
fn advice_for_an_unreadable_wal_keeps_the_undelivered_points_of_a_member() {
    assert_advice_keeps_undelivered_points(&["wal"], |directory| {
        fs::write(directory.join("wal/CURRENT"), "garbage").unwrap();
    });
}
