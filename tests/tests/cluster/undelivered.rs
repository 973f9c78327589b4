//! A member that cannot start, and has points that no other node has.

use std::fs;
use std::path::Path;

use process_tests::cluster::wipe;
use process_tests::{Cluster, Sandbox, tools};

use crate::{COUNT, assert_mentions, points, start_with_points};

/// Damages a member, and follows the advice with which it refuses to start, which is to move `directories` aside.
fn assert_advice_keeps_undelivered_points(directories: &[&str], damage: impl FnOnce(&Path)) {
    let mut cluster = start_with_points(Cluster::on_own_addresses(3));
    let member = &mut cluster.nodes[2];
    member.kill_replicator();
    member.client().write("d", &points(100..150));
    member.kill();
    damage(member.sandbox.path());

    let refusal = member.sandbox.run_until_exit().output;
    for words in ["aside", "undelivered points", "Read files on a second node"] {
        assert_mentions(&refusal, words);
    }

    let second = Sandbox::new();
    for name in directories {
        fs::rename(member.sandbox.path().join(name), second.path().join(name)).unwrap();
    }
    member.start();
    cluster.wait_for_count(COUNT, 100);

    let (is_recovered, output) = second.run_with_config(&["recover", "--from", "files"]);
    assert!(is_recovered, "{output}");
    let reader = second.start();
    let export = [
        "export",
        "--db",
        "d",
        "--out",
        "d.lp",
        "--url",
        reader.url(),
    ];
    tools::run(&mut second.command(&export));
    cluster.nodes[0].run(&format!("import {}", second.path().join("d.lp").display()));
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
