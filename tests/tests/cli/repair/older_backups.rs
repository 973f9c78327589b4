//! Repairs of a node that does not descend from the backup with the latest name.

use std::fs;
use std::path::{Path, PathBuf};

use process_tests::advice;
use process_tests::node::find_files;

use super::accept_loss::printed_merge;
use super::{Home, corrupt};

fn first_manifest(home: &Home) -> PathBuf {
    let manifests = find_files(&Path::new(&home.place()).join("manifests"), ".json");
    manifests.into_iter().min().unwrap()
}

fn restore_first_backup(home: Home) -> Home {
    let manifest = first_manifest(&home);
    let name = manifest.file_stem().unwrap().to_str().unwrap();
    let place = home.place();
    home.node.stop();

    let arguments = ["restore", "--from", &place, "--manifest", name, "--force"];
    let (is_restored, output) = home.sandbox.run_with_config(&arguments);
    assert!(is_restored, "{output}");
    Home {
        node: home.sandbox.start(),
        sandbox: home.sandbox,
    }
}

/// Leaves the points of `m` in one corrupt file, which no backup has.
fn compact_and_corrupt(home: Home) -> Home {
    home.node.client().write("d", "m v=3 3");
    let path = home.compact("m");
    let home = home.restart();
    corrupt(&path);
    home
}

#[test]
fn backup_that_a_restore_has_abandoned_overwrites_no_value_of_the_node() {
    let home = Home::new("m v=1 1\nm v=2 2");
    home.back_up();
    home.node.client().write("d", "m v=9999 1\nm v=9999 2");
    home.back_up();
    let home = restore_first_backup(home);
    home.node
        .client()
        .write("d", "m,h=late v=1 1\nm,h=late v=1 2");
    let home = home.restart();
    corrupt(&home.file("m"));

    let arguments = ["repair", "--from", &home.place(), "--accept-loss"];
    home.expect(&arguments, 0, &["given up: "]);

    home.assert_is_healthy_with(&["m v=1 1", "m v=2 2"]);
}

#[test]
fn older_backup_with_points_that_the_newest_lacks_is_named_with_a_merge_that_works() {
    for accident in ["DROP MEASUREMENT m", "DROP DATABASE d"] {
        let home = Home::new("m v=1 1\nm v=2 2");
        home.back_up();
        home.change(accident);
        home.expect(&["compact", "--wait"], 0, &[]);
        home.back_up();
        let home = compact_and_corrupt(restore_first_backup(home));

        let preview = home.expect(&["repair", "--from", &home.place()], 3, &[]);
        let arguments = ["repair", "--from", &home.place(), "--accept-loss"];
        let output = home.expect(&arguments, 0, &["not merged: "]);

        let merge = printed_merge(&output);
        assert_eq!(printed_merge(&preview), merge);
        home.assert_is_healthy_with(&[]);
        let merge = merge.replace("--merge", "--merge --apply");
        advice::follow(&merge, "hyperbytedb restore");
        home.assert_is_healthy_with(&["m v=1 1", "m v=2 2"]);
    }
}

#[test]
fn backup_that_a_wrong_clock_has_dated_ahead_does_not_hide_a_later_one() {
    let home = Home::new("other v=1 1");
    home.back_up();
    let manifest = first_manifest(&home);
    let name = manifest.file_name().unwrap().to_str().unwrap();
    let future_name = format!("2200{}", &name[4..]);
    fs::rename(&manifest, manifest.with_file_name(future_name)).unwrap();
    home.node.client().write("d", "m v=1 1\nm v=2 2");
    home.back_up();
    let home = compact_and_corrupt(home);

    let arguments = ["repair", "--from", &home.place(), "--accept-loss"];
    home.expect(&arguments, 0, &["merged: 2 values"]);

    home.assert_is_healthy_with(&["m v=1 1", "m v=2 2", "other v=1 1"]);
}
