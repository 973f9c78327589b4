//! Each way of installing, by the README's commands in a clone that has built nothing.
//!
//! The ignored tests really compile, and `make installs` runs them. The others run the same commands with a stand-in
//! for the compiler.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use process_tests::compose::docker::DockerRunner;
use process_tests::machines::debian_root;
use process_tests::manual::{CodeBlock, assert_output_matches, page_blocks};
use process_tests::{Checkout, MachineGroup, binary, environment, privileges, tools, wait};

use crate::packaging::find_packages;
use crate::sql::Shell;

const BUILD_TIMEOUT: Duration = Duration::from_secs(2 * 3600);

/// Like `cargo build`, it leaves exactly the programs that were asked for in `target/release`, but takes them from the
/// directory `$PROGRAMS`. It notes each build in the file `builds`.
const CARGO_STAND_IN: &str = r#"#!/bin/bash
set -eu
[ "$1" = build ] || exec "$CARGO" "$@"
echo "$*" >>builds
mkdir -p target/release
for program in hyperbytedb hyperbytedb-engine hyperbytedb-replicator bench-client; do
    if [[ " $* " == *" --bin $program "* || ( " $* " == *" --bins "* && " $* " != *" --exclude $program "* ) ]]; then
        ln -sf "$PROGRAMS/$program" target/release
    fi
done
"#;

/// The programs under test count nothing, so there is nothing to merge.
const PROFDATA_STAND_IN: &str = r#"#!/bin/sh
until [ "$1" = --output ]; do shift; done
echo counts >"$2"
"#;

/// The README's block of commands that begins with `start`.
fn readme_commands(start: &str) -> String {
    let mut blocks = page_blocks("README.md").into_iter();
    let block = blocks.find(|block| block.is_tagged("sh") && block.text.starts_with(start));
    block
        .unwrap_or_else(|| panic!("README.md lacks {start}"))
        .text
}

/// Waits for the node on port 8086, and runs the README's requests in InfluxQL and SQL.
fn check_readme_example(shell: Shell) {
    let blocks = page_blocks("README.md");
    let is_request =
        |block: &CodeBlock| block.is_tagged("sh run") && block.text.starts_with("curl");
    let steps: Vec<_> = blocks
        .windows(2)
        .filter(|pair| is_request(&pair[0]))
        .collect();
    assert!(steps.iter().any(|pair| pair[0].text.contains("/sql")));
    wait::until("the node creates a database", || {
        let create = "curl -s http://127.0.0.1:8086/query -d 'q=CREATE DATABASE first' || true";
        shell(create)
            .contains(r#"{"statement_id":0}"#)
            .then_some(())
    });
    for pair in steps {
        let commands = pair[0].text.replace("curl ", "curl --silent ");
        assert_output_matches(&shell(&commands), &pair[1].text);
    }
}

/// Installs the packages in `dist/` on a new machine as the README says, and runs its example there.
fn check_packages(checkout: &Checkout) {
    let root = debian_root();
    for package in find_packages(&checkout.dist()) {
        let name = package.file_name().unwrap();
        fs::copy(&package, root.path().join("root").join(name)).unwrap();
    }
    let machine = MachineGroup::boot(root.path(), 1);
    let commands = readme_commands("make package");
    let _output = machine.run(1, commands.split_once('\n').unwrap().1);
    check_readme_example(&|commands| machine.run(1, commands));
}

/// Runs `make` with its output on the terminal, since a build takes long.
fn make(checkout: &Checkout, arguments: &[&str]) {
    let status = checkout.command("make").args(arguments).status().unwrap();
    assert!(status.success(), "make {arguments:?}: {status}");
}

fn write_script(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Runs `make dist` with the stand-ins, and returns how many builds it took.
fn make_dist_without_compiling(checkout: &Checkout, pgo: &str) -> usize {
    let stand_ins = checkout.path().join("stand-ins");
    fs::create_dir(&stand_ins).unwrap();
    write_script(&stand_ins.join("cargo"), CARGO_STAND_IN);
    write_script(&stand_ins.join("llvm-profdata"), PROFDATA_STAND_IN);
    let path = format!(
        "PATH={}:{}",
        stand_ins.display(),
        std::env::var("PATH").unwrap()
    );
    let mut make = checkout.command("make");
    make.args(["dist", pgo, &path])
        .env("PROGRAMS", binary::hyperbytedb().parent().unwrap())
        .env("LLVM_PROFDATA", stand_ins.join("llvm-profdata"))
        .env("TRAINING_PERCENT", "1");
    tools::run(&mut make);
    for program in [
        "hyperbytedb",
        "hyperbytedb-engine",
        "hyperbytedb-replicator",
    ] {
        assert!(checkout.dist().join(program).is_file(), "{program}");
    }
    let builds = fs::read_to_string(checkout.path().join("builds")).unwrap();
    builds.lines().count()
}

#[test]
fn programs_for_users_take_one_build() {
    assert_eq!(make_dist_without_compiling(&Checkout::fresh(), "PGO="), 1);
}

#[test]
fn release_build_compiles_every_program_that_its_training_starts() {
    assert_eq!(make_dist_without_compiling(&Checkout::fresh(), "PGO=1"), 2);
}

#[test]
#[ignore = "compiles everything: make installs"]
fn make_run_answers_the_readme_as_root() {
    privileges::require_root();
    let checkout = Checkout::fresh();
    make(&checkout, &["setup"]);
    // The usual port may be taken on this machine.
    let address = tools::free_address();
    let log = checkout.path().join("log");
    let mut run = checkout.command("unshare");
    // The node ends with the namespace.
    run.args([
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
        "sh",
        "-c",
    ])
    .arg(readme_commands("make run"))
    .env(
        "HYPERBYTEDB__SERVER__PORT",
        address.split_once(':').unwrap().1,
    );
    let _running = tools::start(&mut run, &log);
    wait::until_within("make run has built the node", BUILD_TIMEOUT, || {
        let log = fs::read_to_string(&log).unwrap();
        assert!(!log.contains("make: ***"), "{log}");
        log.contains("Stop it with Ctrl-C").then_some(())
    });
    check_readme_example(&|commands| {
        let commands = commands.replace("127.0.0.1:8086", &address);
        tools::run(environment::command("sh").args(["-ec", &commands]))
    });
}

#[test]
#[ignore = "compiles everything: make installs"]
fn packages_answer_the_readme_as_root() {
    let checkout = Checkout::fresh();
    make(&checkout, &["package"]);
    check_packages(&checkout);
}

#[test]
#[ignore = "compiles everything twice: make installs"]
fn release_answers_the_readme_as_root() {
    let checkout = Checkout::fresh();
    make(&checkout, &["package", "tarball", "PGO=1"]);
    assert!(checkout.dist().join("PGO").exists());
    check_packages(&checkout);
}

#[test]
#[ignore = "compiles everything: make installs"]
fn docker_cluster_and_container_answer_the_readme_as_root() {
    let checkout = Checkout::fresh();
    let docker = DockerRunner::for_compiling();
    let shell = |commands: &str| {
        let commands = commands.replace("docker compose", "docker-compose");
        docker.shell(&format!("cd '{}'\n{commands}", checkout.path().display()))
    };
    // Grafana's image is only available from a registry.
    let up = readme_commands("docker compose up");
    let services = "node1 node2 node3 replicator1 replicator2 replicator3 prometheus";
    shell(&format!("{} {services}", up.trim_end()));
    check_readme_example(&shell);
    let status = shell("docker compose exec -T node3 hyperbytedb cluster status --wait-equal 60");
    assert_eq!(status.matches(": equal").count(), 2, "{status}");
    shell("docker compose down --volumes; docker image rm hyperbytedb");

    shell(&readme_commands("docker build"));
    let password = shell("docker exec hyperbytedb printenv INFLUXDB_ADMIN_PASSWORD");
    let as_admin = format!("curl --user admin:{} ", password.trim());
    check_readme_example(&|commands: &str| shell(&commands.replace("curl ", &as_admin)));
}
