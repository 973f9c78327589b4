//! A short run of each fuzzer in `tests/compat`. `make compat` runs them for longer.

use process_tests::random::seed_or;
use process_tests::{binary, setting, tests_path, tools};

#[test]
fn random_statements_get_the_answers_of_influxdb() {
    let mut fuzzer = tools::with_python(tests_path("../scripts/compat"));
    fuzzer.env("COMPAT_ONLY", "fuzz");
    fuzzer.args(["--seeds", &seed_or(1).to_string()]);
    let queries = setting::env_number("COMPAT_QUERIES", setting::size(150, 300));
    fuzzer.env("COMPAT_QUERIES", queries.to_string());
    let report = tools::run(fuzzer.env("HYPERBYTEDB_BIN", binary::hyperbytedb()));
    eprintln!("{report}");
}

#[test]
fn random_statements_get_the_same_answers_with_and_without_summaries() {
    // The fuzzer looks for this S3 server in the cache.
    tools::s3s_fs();
    let mut fuzzer = tools::with_python("python3");
    fuzzer.arg("-B").arg(tests_path("compat/fuzz_summaries.py"));
    fuzzer.args(["--queries", setting::size("100", "240")]);
    fuzzer.args(["--seeds", &seed_or(1).to_string()]);
    let report = tools::run(fuzzer.arg("--node").arg(binary::hyperbytedb()));
    eprintln!("{report}");
}

#[test]
fn random_lives_with_changing_types_keep_what_influxdb_keeps() {
    let mut fuzzer = tools::with_python("python3");
    fuzzer.arg("-B").arg(tests_path("compat/lifetimes.py"));
    let first = seed_or(1);
    fuzzer.args(["--seeds", &format!("{first}-{}", first + 2)]);
    let report = tools::run(fuzzer.arg("--node").arg(binary::hyperbytedb()));
    eprintln!("{report}");
}
