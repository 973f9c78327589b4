//! Checks that quoted performance figures match the tables of `docs/reference/benchmarks.md`, which are their only source.

use process_tests::tools;

#[test]
fn quoted_figures_match_benchmarks() {
    let mut summary = tools::with_python("python3");
    summary.args(["-m", "benchmarks.summary", "--check"]);
    summary.env("PYTHONPATH", process_tests::tests_path("../scripts"));
    tools::run(summary.env("PYTHONDONTWRITEBYTECODE", "1"));
}

/// Runs a file of unit tests for `scripts/benchmarks`.
fn run_python_tests(path: &str) {
    let mut tests = tools::with_python("python3");
    tests.arg(process_tests::tests_path(path));
    tests.env("PYTHONPATH", process_tests::tests_path("../scripts"));
    tools::run(tests.env("PYTHONDONTWRITEBYTECODE", "1"));
}

#[test]
fn benchmark_page_takes_selected_figures_from_report() {
    run_python_tests("tests/manual/benchmark_page.py");
}

#[test]
fn benchmarks_measure_the_memory_of_a_command_alone() {
    run_python_tests("tests/manual/benchmark_command.py");
}

#[test]
fn benchmark_figures_name_the_build_and_commit_that_were_measured() {
    run_python_tests("tests/manual/benchmark_builds.py");
}
