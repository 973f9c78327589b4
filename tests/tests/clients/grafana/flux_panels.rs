//! The Flux scripts of dashboards, with the recorded answers in `tests/compat/panels`.

use process_tests::{binary, tests_path, tools};

#[test]
fn recorded_panels_get_the_answers_of_influxdb() {
    let mut replay = tools::with_python("python3");
    replay.arg(tests_path("compat/panels/replay.py"));

    let report = tools::run(replay.arg("--node").arg(binary::hyperbytedb()));
    assert!(report.contains("2283 of 2283 hold"), "{report}");
}
