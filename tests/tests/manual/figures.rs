//! Checks that quoted performance figures match the tables of `docs/benchmarks.md`, which are their only source.

use std::process::Command;

use process_tests::tools;

#[test]
fn quoted_figures_match_benchmarks() {
    let mut summary = Command::new("python3");
    summary.args(["-m", "benchmarks.summary", "--check"]);
    summary.env("PYTHONPATH", process_tests::tests_path("../scripts"));
    tools::run(summary.env("PYTHONDONTWRITEBYTECODE", "1"));
}

#[test]
fn benchmark_page_takes_selected_figures_from_report() {
    let mut tests = Command::new("python3");
    tests.arg(process_tests::tests_path("tests/manual/benchmark_page.py"));
    tests.env("PYTHONPATH", process_tests::tests_path("../scripts"));
    tools::run(tests.env("PYTHONDONTWRITEBYTECODE", "1"));
}
