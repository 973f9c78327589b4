//! The undo files of the first version that had corrections.
//!
//! That version has written `earlier_files/`. Its node had the point `h=a v=1 1` in each of the measurements `finished`,
//! `unfinished` and `used`, and has made [`statement`] for each, with a file of the same name. The correction of
//! `unfinished` was interrupted between its passes, and that of `used` was undone. `backup` was taken last.

use std::fs;

use process_tests::{Sandbox, tests_path, tools};

use super::Home;
use crate::influx::assert_failure;

const OLD_POINTS: &str = "finished,h=a v=1 1\nunfinished,h=a v=1 1\nused,h=a v=1 1";

fn statement(measurement: &str) -> String {
    format!("UPDATE {measurement} SET h = 'b', v = v * 10")
}

fn restored_home() -> Home {
    let fixture = tests_path("tests/cli/correct/earlier_files");
    let sandbox = Sandbox::new();
    for name in ["finished", "unfinished", "used"] {
        let bytes = fs::read(fixture.join(name)).unwrap();
        fs::write(sandbox.path().join(name), bytes).unwrap();
    }

    let backup = fixture.join("backup");
    let (is_restored, output) =
        sandbox.run_with_config(&["restore", "--from", backup.to_str().unwrap()]);
    assert!(is_restored, "{output}");
    Home {
        node: sandbox.start(),
        sandbox,
    }
}

#[test]
fn finished_unfinished_and_used_files_of_an_earlier_version_restore_the_old_values() {
    let home = restored_home();
    assert_failure(
        &mut home.correct(&statement("finished"), &["--apply", "finished"]),
        1,
        "is finished",
    );
    home.apply(&statement("used"), "again");

    tools::run(&mut home.undo("finished"));
    tools::run(&mut home.undo("unfinished"));
    let output = tools::run(&mut home.undo("used"));

    assert!(output.contains("used for an undo before."), "{output}");
    home.assert_values(OLD_POINTS);
}

#[test]
fn unfinished_correction_of_an_earlier_version_is_finished_once() {
    let home = restored_home();

    home.apply(&statement("unfinished"), "unfinished");

    home.assert_values("finished,h=b v=10 1\nunfinished,h=b v=10 1\nused,h=a v=1 1");
}
