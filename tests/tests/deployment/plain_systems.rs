//! What `make build`, `make run` and `make test` decide on systems that have less than a developer's.

mod system;

use std::fs;

use system::{Outcome, System};

const WITHOUT_ENGINE: &str = "--exclude hyperbytedb-engine";

#[track_caller]
fn assert_refused_before_compiling(outcome: &Outcome, reason: &str) {
    assert!(!outcome.succeeded, "{outcome:#?}");
    assert!(outcome.output.contains(reason), "{outcome:#?}");
    for call in ["rocksdb", "cargo build", "cargo install", "nextest run"] {
        assert!(!outcome.calls.contains(call), "{outcome:#?}");
    }
}

#[test]
fn build_on_a_complete_system_has_all_parts() {
    let build = System::complete().run("make build; test -f console/out/index.html");
    assert!(build.succeeded, "{build:#?}");
    assert!(build.calls.contains("cargo build"), "{build:#?}");
    assert!(!build.calls.contains(WITHOUT_ENGINE), "{build:#?}");
    assert!(!build.output.contains("This build has no"), "{build:#?}");
}

#[test]
fn build_without_an_optional_tool_ends_with_the_remedy_and_packages_are_refused() {
    let no_console = "This build has no console. Remedy: install Node.js 26 or newer";
    let no_packages = "This build has no console. Remedy: its npm packages could not be fetched";
    let no_bundle = "This build has no console. Remedy: it could not be bundled";
    let no_sql = "This build has no SQL. Remedy: install pkg-config and OpenSSL's headers";
    // A program, what is left of it, and the last words of the build.
    let cases = [
        ("npm", None, no_console),
        ("node", None, no_console),
        ("node", Some("echo v24.11.0"), no_console),
        ("node", Some("exit 139"), no_console),
        ("npm", Some("exit 1"), no_packages),
        ("npm", Some(r#"[ "$1" != run ]"#), no_bundle),
        ("pkg-config", None, no_sql),
        ("pkg-config", Some("exit 1"), no_sql),
    ];

    for (program, commands, remedy) in cases {
        let system = System::complete();
        match commands {
            Some(commands) => system.replace(program, commands),
            None => system.remove(&[program]),
        }

        let build = system.run("make build");
        assert!(build.succeeded, "{program}: {build:#?}");
        assert!(build.last_line().starts_with(remedy), "{build:#?}");
        assert_eq!(build.calls.contains(WITHOUT_ENGINE), remedy == no_sql);
        let part = if remedy == no_sql { "SQL" } else { "console" };
        assert_refused_before_compiling(&system.run("make dist"), &format!("missing {part}: "));
    }
}

#[test]
fn node_starts_with_only_a_compiler_libclang_and_rust() {
    let system = System::complete();
    system.remove(&["node", "npm", "pkg-config", "curl", "clang", "python3"]);
    system.replace("id", "echo 1000");
    system.replace("apt-get", "exit 100");
    fs::create_dir_all(system.checkout.path().join("target/release")).unwrap();
    system.replace("../target/release/hyperbytedb", "");

    let run = system.run("make run");
    assert!(run.succeeded, "{run:#?}");
    assert!(run.calls.ends_with("hyperbytedb serve\n"), "{run:#?}");
    assert!(!run.calls.contains("apt-get"), "{run:#?}");
    let (_, after_banner) = run.output.split_once("Stop it with Ctrl-C").unwrap();
    assert!(after_banner.contains("has no console"), "{run:#?}");
    assert!(after_banner.contains("has no SQL"), "{run:#?}");
}

#[test]
fn part_returns_once_its_tool_is_installed() {
    let system = System::complete();
    system.remove(&["pkg-config"]);
    assert!(system.run("make build").calls.contains(WITHOUT_ENGINE));

    system.replace("pkg-config", "");
    let build = system.run("make build");
    assert!(!build.calls.contains(WITHOUT_ENGINE), "{build:#?}");
    assert!(!build.output.contains("This build has no"), "{build:#?}");
}

#[test]
fn console_of_older_sources_is_not_built_in() {
    let system = System::complete();
    assert!(system.run("make build").succeeded);
    system.replace("node", "echo v12.22.9");
    assert!(!system.run("make build").output.contains("has no console"));

    let build = system.run("touch --date=2020-01-01 console/out/index.html; make build");
    assert!(build.last_line().contains("has no console"), "{build:#?}");
}

#[test]
fn failed_update_and_unknown_package_do_not_stop_the_other_packages() {
    let system = System::complete();
    system.remove(&["pkg-config", "clang", "curl"]);
    system.replace("apt-cache", "");
    system.replace(
        "apt-get",
        r#"case "$*" in update* | *pkg-config*) exit 100 ;; esac"#,
    );

    let build = system.run("make build");
    assert!(build.succeeded, "{build:#?}");
    let installation = "--no-upgrade clang libssl-dev curl ca-certificates\n";
    assert!(build.calls.contains(installation), "{build:#?}");
    assert!(build.last_line().contains("has no SQL"), "{build:#?}");

    let build = system.run("SKIP_APT=1 make build");
    assert!(build.succeeded, "{build:#?}");
    assert!(!build.calls.contains("apt-get"), "{build:#?}");
}

#[test]
fn old_or_missing_compiler_is_refused_before_anything_is_compiled() {
    let system = System::complete();
    for (macros, reason) in [("__clang_major__ 10", "is GCC 10"), ("9 4", "is Clang 9")] {
        system.replace("c++", &format!("echo {macros}"));
        assert_refused_before_compiling(&system.run("make build"), reason);
    }

    system.remove(&["c++"]);
    assert_refused_before_compiling(&system.run("make build"), "install a C++ compiler");

    for macros in ["__clang_major__ 11", "10 4"] {
        system.replace("c++", &format!("echo {macros}"));
        assert!(system.run("make build").succeeded, "{macros}");
    }
}

#[test]
fn compiler_that_ends_before_its_input_is_written_is_not_missing() {
    let system = System::complete();
    system.replace("c++", "exec <&-; echo __clang_major__ 12; touch closed");
    // An `echo` of the compiler's input would wait until nothing reads it any more.
    let commands = r#"echo() {
            while [[ $1 == __clang* && ! -e closed ]]; do sleep 0.01; done
            builtin echo "$@"
        }
        set -o pipefail; . scripts/lib/packages.sh; . scripts/lib/preflight.sh; check_compiler"#;

    let check = system.run(commands);
    assert!(check.succeeded, "{check:#?}");
    assert!(check.calls.contains("c++ -E"), "{check:#?}");
}

#[test]
fn small_disk_is_refused_only_before_the_first_build() {
    let system = System::complete();
    system.replace("df", "echo heading; echo 3000");
    let checked_build = "SKIP_DISK_CHECK= make build";
    assert_refused_before_compiling(&system.run(checked_build), "which has 3000 MB free");
    assert!(system.run("SKIP_DISK_CHECK=1 make build").succeeded);

    let without_df = System::complete();
    without_df.replace("df", "exit 1");
    assert!(without_df.run(checked_build).succeeded);

    let built = "mkdir -p target/release; touch target/release/hyperbytedb";
    assert!(system.run(&format!("{built}; {checked_build}")).succeeded);
}

#[test]
fn small_disk_is_refused_before_the_first_tests_even_after_a_build() {
    let system = System::complete();
    system.replace("df", "echo heading; echo 3000");
    let checked_test =
        "mkdir -p target/release; touch target/release/hyperbytedb; SKIP_DISK_CHECK= make test";
    assert_refused_before_compiling(&system.run(checked_test), "which has 3000 MB free");

    assert!(system.run("SKIP_DISK_CHECK=1 make test-quick").succeeded);
    assert_refused_before_compiling(&system.run(checked_test), "which has 3000 MB free");

    assert!(system.run("SKIP_DISK_CHECK=1 make test").succeeded);
    assert!(system.run(checked_test).succeeded);
}

#[test]
fn disk_that_holds_an_optimized_build_is_refused_for_an_incremental_one() {
    let system = System::complete();
    system.replace("df", "echo heading; echo 5000");
    let build = "unset CARGO_INCREMENTAL FAST; SKIP_DISK_CHECK= make build";

    let incremental = system.run(&format!("{build} FAST=1"));
    assert_refused_before_compiling(&incremental, "which has 5000 MB free");
    assert!(system.run(build).succeeded);
}

#[test]
fn compilers_fit_into_the_memory_and_into_every_cgroup_above_them() {
    let system = System::complete();
    let four_gib = "4294967296";
    // The available kB, the line of /proc/self/cgroup, a file below /sys/fs/cgroup with its text, and the jobs.
    let cases = [
        (64 << 20, "0::/", "memory.max", "max", 8),
        (4 << 20, "0::/", "memory.max", "max", 2),
        (1 << 20, "0::/", "memory.max", "max", 1),
        (64 << 20, "0::/", "memory.max", four_gib, 2),
        (64 << 20, "0::/a/b", "a/memory.max", four_gib, 2),
        (64 << 20, "0::/a", "a/memory.high", four_gib, 2),
        (64 << 20, "0::/a", "b/memory.max", four_gib, 8),
        (
            64 << 20,
            "4:memory:/docker/a",
            "memory/memory.limit_in_bytes",
            four_gib,
            2,
        ),
    ];

    for (available_kb, cgroup, file, limit, jobs) in cases {
        let outcome = system.run(&format!(
            "rm -rf root; mkdir -p root/proc/self $(dirname root/sys/fs/cgroup/{file})
             echo 'MemAvailable: {available_kb} kB' >root/proc/meminfo
             echo {cgroup} >root/proc/self/cgroup; echo {limit} >root/sys/fs/cgroup/{file}
             . scripts/lib/machine.sh; jobs_within_memory 1500 8 root"
        ));
        assert_eq!(outcome.output, format!("{jobs}\n"), "{cgroup} {file}");
    }
}

#[test]
fn cargo_gets_no_more_jobs_than_fit_unless_the_user_names_a_number() {
    let system = System::complete();
    system.replace("nproc", "echo 1000000");
    system.replace("cargo", "echo cargo 1.999.0 \"jobs=$CARGO_BUILD_JOBS\"");
    let jobs = |commands: &str| -> u32 {
        let build = system.run(commands);
        let (_, jobs) = build.last_line().split_once("jobs=").unwrap();
        jobs.parse().unwrap()
    };

    assert!(jobs("make build") < 1_000_000);
    assert_eq!(jobs("CARGO_BUILD_JOBS=2000000 make build"), 2_000_000);
}

#[test]
fn only_a_fast_build_is_incremental_unless_the_user_says_otherwise() {
    let system = System::complete();
    system.replace("cargo", "echo cargo 1.999.0 \"[$CARGO_INCREMENTAL]\"");
    for (commands, incremental) in [
        ("make build", "[]"),
        ("make build FAST=1", "[1]"),
        ("CARGO_INCREMENTAL=0 make build FAST=1", "[0]"),
    ] {
        let build = system.run(commands);
        assert!(build.last_line().ends_with(incremental), "{build:#?}");
    }
}

#[test]
fn crate_is_one_unit_on_a_small_machine_unless_cargo_has_other_plans() {
    let system = System::complete();
    // The processors, the arguments from Cargo, and those that the compiler gets.
    let cases = [
        (4, "a.rs", "a.rs -Ccodegen-units=1"),
        (5, "a.rs", "a.rs"),
        (4, "-C incremental=cache", "-C incremental=cache"),
        (4, "-C codegen-units=8", "-C codegen-units=8"),
    ];

    for (processors, given, passed) in cases {
        system.replace("nproc", &format!("echo {processors}"));
        let compiler = system.run(&format!("scripts/lib/rustc-wrapper echo {given}"));
        assert_eq!(compiler.last_line(), passed, "{processors} processors");
    }
}

#[test]
fn unit_tests_of_the_crates_that_the_manual_names_check_debug_assertions() {
    let system = System::complete();

    for name in ["file_formats", "influxql", "replicator", "storage"] {
        let compiler = system.run(&format!(
            "CARGO_CRATE_NAME={name} scripts/lib/rustc-wrapper echo --test"
        ));
        let flags = compiler.last_line();
        assert!(flags.contains("-Cdebug-assertions=on"), "{name}: {flags}");
    }
}

#[test]
fn missing_tool_costs_its_own_tests_and_they_are_counted() {
    let system = System::complete();
    system.remove(&["caddy"]);

    let test = system.run("make test");
    assert!(test.succeeded, "{test:#?}");
    let run = test.calls.lines().find(|call| call.contains("nextest run"));
    let left_out = "not ((binary_id(=process-tests::manual) & test(/^proxies::/)))";
    assert!(run.unwrap().contains(left_out), "{test:#?}");
    let count = "test: 2 left out, not passed, for lack of caddy: install what Debian calls caddy";
    assert!(test.output.contains(count), "{test:#?}");
    assert!(test.last_line().contains("left out"), "{test:#?}");

    system.replace("cargo-nextest", r#"[ "$2" != run ] || exit 100"#);
    assert!(!system.run("make test").succeeded);
}

#[test]
fn row_of_tools_that_matches_no_test_fails_a_full_run() {
    // `tl` is only the beginning of a module's name, and `tls` is a module of another program.
    for row in ["auth tl", "api tls", "gone *"] {
        let system = System::complete();
        let test = system.run(&format!(
            "echo '{row} curl' >>scripts/lib/test-tools.txt; make test"
        ));

        assert!(!test.succeeded, "{test:#?}");
        let error = format!("no test matches the row \"process-tests::{row}\"");
        assert!(test.output.contains(&error), "{test:#?}");
        assert_eq!(test.output.matches("no test matches").count(), 1);
    }
}

#[test]
fn run_that_selects_or_builds_fewer_tests_blames_no_row() {
    let system = System::complete();
    let fast = system.run("make test FAST=1 PACKAGING=0");
    assert!(fast.succeeded, "{fast:#?}");
    let listing = fast.calls.lines().find(|call| call.contains("human"));
    assert!(!listing.unwrap().contains("--filterset"), "{fast:#?}");

    for commands in [
        "make test ONLY=one",
        "make test-quick",
        "scripts/test user --test api",
        "rm programs/pkg-config; make test",
    ] {
        let test = system.run(&format!(": >listing; {commands}"));
        assert!(test.succeeded, "{commands}: {test:#?}");
    }
}

#[test]
fn tests_of_packages_are_left_out_of_a_users_run_which_says_so() {
    let system = System::complete();
    let notice = "PACKAGING=0 leaves out";
    let is_filtered = |calls: &str| calls.contains("compose::services_running_as_containers");

    let all = system.run("make test PACKAGING=1");
    assert!(!is_filtered(&all.calls), "{all:#?}");
    assert!(!all.output.contains(notice), "{all:#?}");

    let fewer = system.run("make test");
    assert!(is_filtered(&fewer.calls), "{fewer:#?}");
    assert!(fewer.output.contains(notice), "{fewer:#?}");
}

#[test]
fn run_prints_the_seeds_that_it_was_given() {
    let seeds = "FIRST_SEED=7000 DEFAULT_TEST_SEED=7001";
    let test = System::complete().run(&format!("{seeds} scripts/test quick"));

    assert!(test.succeeded, "{test:#?}");
    assert!(test.output.contains(seeds), "{test:#?}");
}

#[test]
fn run_ends_with_its_totals_and_shows_the_examples_only_if_they_fail() {
    let system = System::complete();
    let cargo = r#"[ "$1" = test ] || exec echo cargo 1.999.0
        echo 'running 0 tests'; echo 'test result: ok. 1 passed'; [ -z "$BAD_EXAMPLE" ]"#;
    system.replace("cargo", cargo);

    for (variable, verdict, totals) in [
        ("", "test: ok ", "8 passed, 0 failed"),
        ("FAILURES=2", "test: FAILED ", "5 passed, 2 failed"),
        (
            "BAD_EXAMPLE=1",
            "test: FAILED ",
            "an example in a comment fails",
        ),
    ] {
        let test = system.run(&format!("{variable} scripts/test user"));

        assert_eq!(test.succeeded, variable.is_empty(), "{test:#?}");
        assert!(test.last_line().starts_with(verdict), "{test:#?}");
        assert!(test.last_line().contains(totals), "{test:#?}");
        let shows_examples = test.output.contains("running 0 tests");
        assert_eq!(shows_examples, variable == "BAD_EXAMPLE=1", "{test:#?}");
    }
}

#[test]
fn missing_tool_fails_in_ci_and_in_a_run_of_all_tests() {
    let system = System::complete();
    system.remove(&["caddy"]);
    for commands in [
        "CI=true make test",
        "make test ROOT_TESTS=1",
        "make test-all",
    ] {
        assert_refused_before_compiling(&system.run(commands), "missing caddy: ");
    }
}

#[test]
fn tests_run_without_any_optional_tool() {
    let system = System::complete();
    system.remove(&["node", "pkg-config"]);
    system.replace("unshare", "exit 1");
    system.replace("cargo", r#"echo cargo 1.999.0; [ "$1" != install ]"#);
    // Some probes look beyond the PATH, so all of them are made to fail.
    let commands = r#"rm -r .cache/hyperbytedb/tools
        sed -i 's/"$@" >.dev.null 2>&1 || MISSING/MISSING/' scripts/lib/packages.sh
        make test"#;

    let test = system.run(commands);
    assert!(test.succeeded, "{test:#?}");
    for tool in ["SQL", "console", "s3s-fs", "nginx-light", "namespaces"] {
        let count = format!("for lack of {tool}: ");
        assert!(test.output.contains(&count), "{tool}: {test:#?}");
    }
}

#[test]
fn old_python_and_new_influxdb_count_as_missing() {
    let system = System::complete();
    system.replace("python3", r#"case "$2" in *version_info*) exit 1 ;; esac"#);
    system.replace("influxd", "echo InfluxDB v2.7.1");

    let setup = system.run("scripts/setup most-tests");
    assert!(setup.succeeded, "{setup:#?}");
    for tool in ["python3", "moto-environment", "influxdb"] {
        let warning = format!("going on without {tool}: ");
        assert!(setup.output.contains(&warning), "{tool}: {setup:#?}");
    }
    assert!(!setup.calls.contains("environment moto"), "{setup:#?}");
}
