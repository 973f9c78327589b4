//! `repair --accept-loss`, and the merge of older files that follows it.

use std::fs;

use process_tests::node::find_files;
use process_tests::{Sandbox, advice};

use super::{Home, corrupt, files_of};

/// Backs up the node, and damages the file into which a compaction has since merged the backup's file and a new point.
fn corrupt_after_compaction(home: Home) -> Home {
    home.back_up();
    home.node.client().write("d", "m v=3 3");
    let path = home.compact("m");
    let home = home.restart();
    corrupt(&path);
    home
}

/// The merge that a repair has printed, in the form that [`advice::follow`] takes.
pub(super) fn printed_merge(output: &str) -> String {
    let line = output.lines().find(|line| line.contains("restore --merge"));
    format!("`{}`", line.expect(output).trim())
}

#[test]
fn advised_command_gives_up_only_the_damaged_file_and_keeps_it_on_the_disk() {
    let home = Home::new("m,room=hall v=1 1\nm,room=hall v=2 9\nother v=3 1");
    let path = home.file("m");
    corrupt(&path);
    let damaged = fs::read(&path).unwrap();
    home.node.client().write("d", "m,room=attic v=4 5");

    let output = home.expect(&["repair"], 3, &[]);
    advice::follow(&output, "hyperbytedb repair --accept-loss");

    let home = home.restart();
    home.assert_is_healthy_with(&["m,room=attic v=4 5", "other v=3 1"]);
    let series = home.node.client().rows("d", "SHOW SERIES FROM m");
    assert_eq!(series, [["m,room=attic"]]);
    assert_eq!(
        fs::read(path.with_extension("parquet.damaged")).unwrap(),
        damaged
    );
    home.back_up();
}

#[test]
fn only_the_table_and_times_of_the_file_are_merged_and_the_nodes_values_win() {
    const NEXT_YEAR: i64 = 400 * 86_400_000_000_000;
    let home = Home::new("m v=1 1\nm v=2 2\nunwanted v=1 1");
    home.node.client().write("d", &format!("m v=9 {NEXT_YEAR}"));
    home.back_up();
    home.change("DROP MEASUREMENT unwanted");
    home.change(&format!("DELETE FROM m WHERE time = {NEXT_YEAR}"));
    home.node.client().write("d", "m v=3 3");
    let path = home.compact("m");
    let home = home.restart();
    corrupt(&path);
    home.node.client().write("d", "m v=-1 1");

    let arguments = ["repair", "--from", &home.place(), "--accept-loss"];
    let output = home.expect(&arguments, 0, &["merged: 1 value "]);

    home.assert_is_healthy_with(&["m v=-1 1", "m v=2 2"]);
    assert!(output.find("restore --merge").unwrap() < output.find("given up: ").unwrap());

    // As if the repair had been interrupted before its merge.
    home.change("DELETE FROM m WHERE time = 2");
    advice::follow(&printed_merge(&output), "hyperbytedb restore");
    home.assert_is_healthy_with(&["m v=-1 1", "m v=2 2"]);
}

#[test]
fn merge_passes_over_a_newer_backup_whose_copy_is_corrupt_and_over_other_nodes() {
    let home = Home::new("m v=1 1\nm v=2 2");
    home.back_up();
    home.node.client().write("d", "m v=3 3");
    let path = home.compact("m");
    home.back_up();
    corrupt(&files_of(home.place().as_ref(), "m").pop().unwrap());
    Home::new("m v=7 1").expect(&["backup", "--to", &home.place()], 0, &[]);
    let home = home.restart();
    corrupt(&path);

    home.expect(
        &["repair", "--from", &home.place(), "--accept-loss"],
        0,
        &[],
    );

    home.assert_is_healthy_with(&["m v=1 1", "m v=2 2"]);
}

#[test]
fn renamed_measurement_gets_its_points_whether_or_not_its_old_name_is_forwarded() {
    for is_forwarded in [true, false] {
        let home = corrupt_after_compaction(Home::new("m v=1 1"));
        home.change("ALTER MEASUREMENT m RENAME TO new");
        if !is_forwarded {
            home.change("DROP MEASUREMENT m");
        }

        let output = home.expect(
            &["repair", "--from", &home.place(), "--accept-loss"],
            0,
            &[],
        );

        home.assert_is_healthy_with(&["new v=1 1"]);
        assert_eq!(
            output.contains("under the old name"),
            !is_forwarded,
            "{output}"
        );
    }
}

#[test]
fn printed_merge_reaches_a_renamed_database_whose_old_name_is_free() {
    let sandbox = Sandbox::new().with("write", "rename_forwarding_secs", "0");
    let home = corrupt_after_compaction(Home::in_sandbox(sandbox, "m v=1 1"));
    let client = home.node.client();
    client.run("ALTER DATABASE d RENAME TO e");

    let output = home.expect(
        &["repair", "--from", &home.place(), "--accept-loss"],
        0,
        &[],
    );
    assert_eq!(client.rows("e", "SELECT v FROM m").len(), 1);

    let _deleted = client.query("e", "DELETE FROM m");
    advice::follow(&printed_merge(&output), "hyperbytedb restore");
    assert_eq!(client.rows("e", "SELECT v FROM m").len(), 1);
}

#[test]
fn exports_keep_the_day_of_a_given_up_file_even_of_a_renamed_measurement_that_is_now_empty() {
    for format in ["--parquet", "--iceberg"] {
        let home = Home::new("old v=1 1\nother v=1 1");
        home.change("ALTER MEASUREMENT old RENAME TO new");
        let export = || {
            let options: &[&str] = if format == "--iceberg" {
                &["--keep", "0s"]
            } else {
                &[]
            };
            home.expect(
                &[&["export", format, "--db", "d", "--to", "export"], options].concat(),
                0,
                &[],
            );
            find_files(&home.sandbox.path().join("export"), ".parquet")
        };
        let before = export();
        corrupt(&home.file("old"));

        home.expect(&["repair", "--accept-loss"], 0, &[]);

        assert_eq!(export(), before, "{format}");
        home.node.client().write("d", "new v=2 86400000000000");
        assert_eq!(export().len(), before.len() + 1, "{format}");
    }
}
