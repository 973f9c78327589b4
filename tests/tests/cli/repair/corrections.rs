//! What a repair makes of earlier corrections.

use std::fs;

use process_tests::wait;

use super::{Home, corrupt, files_of};

/// A node whose older backup has a spike and an old name, which were corrected before the newer one.
fn home_with_an_outdated_backup() -> Home {
    let home = Home::new("m,h=old v=1 1\nm,h=old v=9999 2\nm,h=old v=3 3");
    home.back_up();
    home.correct("DELETE FROM m WHERE v > 5000", "spike");
    home.correct("UPDATE m SET h = 'new'", "name");
    home.compact("m");
    home.back_up();
    home
}

fn accept_loss(home: &Home) -> String {
    let arguments = ["repair", "--from", &home.place(), "--accept-loss"];
    home.expect(&arguments, 0, &["given up: "])
}

#[test]
fn older_backup_is_not_merged_if_the_newest_has_only_files_of_the_node() {
    let home = home_with_an_outdated_backup();
    home.node
        .client()
        .write("d", "m,h=late v=1 1\nm,h=late v=1 3");
    let home = home.restart();
    corrupt(&home.file("m"));

    accept_loss(&home);

    home.assert_is_healthy_with(&["m,h=new v=1 1", "m,h=new v=3 3"]);
}

#[test]
fn older_backup_is_merged_with_a_warning_if_the_newest_is_damaged() {
    let home = home_with_an_outdated_backup().restart();
    corrupt(&files_of(home.place().as_ref(), "m").pop().unwrap());
    corrupt(&home.file("m"));

    let output = accept_loss(&home);

    assert!(output.contains("so corrections since 2"), "{output}");
    home.assert_is_healthy_with(&["m,h=old v=1 1", "m,h=old v=9999 2", "m,h=old v=3 3"]);
}

#[test]
fn newer_backup_of_another_database_does_not_hide_the_one_that_has_the_points() {
    let home = Home::new("m v=1 1");
    home.back_up();
    home.node.client().write("d", "m v=2 2");
    home.node.client().run("CREATE DATABASE e");
    let path = home.compact("m");
    home.expect(&["backup", "--to", &home.place(), "--db", "e"], 0, &[]);
    let home = home.restart();
    corrupt(&path);

    let output = accept_loss(&home);

    assert!(!output.contains("may be undone"), "{output}");
    home.assert_is_healthy_with(&["m v=1 1"]);
}

/// A node on which a compaction has joined the small file of a correction with a later one, and has left the large file
/// with the spikes alone. The backup is from before that compaction.
fn home_after_a_partial_compaction() -> Home {
    let lines: String = (0..2000).map(|time| format!("m v=9999 {time}\n")).collect();
    let mut home = Home::new(&lines);
    home.correct("UPDATE m SET v = 20 WHERE time <= 1", "undo");
    home.back_up();
    let small_file = home.file("m");
    home.node.client().write("d", "m v=30 2\nm v=30 3");

    home.sandbox.set("compaction", "enabled", "true");
    home.sandbox.set("compaction", "interval_secs", "1");
    home.sandbox.set("compaction", "min_files_to_compact", "2");
    let mut home = home.restart();
    wait::until("the small files are compacted", || {
        let files = files_of(&home.sandbox.data_dir(), "m");
        (files.len() == 2 && !small_file.exists()).then_some(())
    });

    home.sandbox.set("compaction", "enabled", "false");
    home.restart()
}

#[test]
fn spike_that_a_given_up_file_uncovers_is_announced_and_a_later_write_stays() {
    let home = home_after_a_partial_compaction();
    corrupt(&home.file("m"));
    home.node.client().write("d", "m v=40 1");

    let output = accept_loss(&home);

    assert!(output.contains("check those times afterwards"), "{output}");
    let query = "SELECT v FROM m WHERE time <= 1";
    assert_eq!(home.node.client().rows("d", query), [[0, 9999], [1, 40]]);
}

#[test]
fn file_that_a_power_cut_has_emptied_is_mended_without_undoing_any_correction_or_delete() {
    for measurement in ["other", "m"] {
        let mut home = Home::new("older v=1 1");
        let lines = "m v=1 1\nm v=9999 2\nm v=3 3\nm,h=gone v=4 2\nother v=1 1";
        home.node.client().write("d", lines);
        home.correct("DELETE FROM m WHERE v > 5000", "undo");
        home.change("DELETE FROM m WHERE h = 'gone'");
        home.compact("m");

        let path = home.file(measurement);
        home.node.kill();
        fs::write(path, "").unwrap();
        home.node = home.sandbox.start();

        let output = home.expect(&["repair"], 1, &["the WAL still has its points"]);
        home = home.rebuild(&output);

        home.assert_is_healthy_with(&["m v=1 1", "m v=3 3", "older v=1 1", "other v=1 1"]);
    }
}

#[test]
fn rows_that_a_rename_has_left_in_the_wal_twice_do_not_vouch_for_older_rows_of_a_file() {
    let mut home = Home::new("m,h=older v=1 2\nm,h=older v=1 3");
    home.back_up();
    home.node.client().write("d", "m,h=a v=1 1\nm,h=a v=1 4");
    home.correct("UPDATE m SET h = 'b' WHERE h = 'a'", "undo");
    let path = home.compact("m");
    home.node.kill();
    fs::write(path, "").unwrap();
    home.node = home.sandbox.start();

    let output = accept_loss(&home);

    assert!(output.contains("The WAL may have some"), "{output}");
    home.assert_is_healthy_with(&["m,h=older v=1 2", "m,h=older v=1 3"]);
}
