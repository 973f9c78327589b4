//! Root repairs a node whose service has an account of its own.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::path::Path;
use std::process::Command;

use process_tests::cluster::wipe;
use process_tests::node::{find_files, quote_path};
use process_tests::{Cluster, Sandbox, advice, binary, environment, privileges, tools};

const SERVICE: u32 = 65534;
const RESTORE: [&str; 4] = ["restore", "--from", "backups", "--force"];

/// A stopped node with one point, and a backup of it that only root can read.
fn service_with_backup(mut sandbox: Sandbox) -> Sandbox {
    run_as_service(&mut sandbox);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    let backup = ["backup", "--to", "backups", "--url", node.url()];
    tools::run(&mut as_root(&sandbox, &backup));
    node.stop();
    sandbox
}

/// Gives the sandbox to the service. Its programs are linked there, since it may not enter the checkout.
fn run_as_service(sandbox: &mut Sandbox) {
    privileges::require_root();
    let owner = format!("{SERVICE}:{SERVICE}");
    tools::run(
        environment::command("chown")
            .arg(&owner)
            .arg(sandbox.path()),
    );

    for program in [binary::hyperbytedb(), binary::replicator()] {
        let copy = sandbox.path().join(program.file_name().unwrap());
        if fs::hard_link(&program, &copy).is_err() {
            fs::copy(&program, &copy).unwrap();
        }
    }
    sandbox.other_build = Some(sandbox.path().to_path_buf());
    sandbox.set("sql", "enabled", "false");
    sandbox.launcher = vec![
        "setpriv".to_string(),
        format!("--reuid={SERVICE}"),
        format!("--regid={SERVICE}"),
        "--clear-groups".to_string(),
    ];
}

fn as_root(sandbox: &Sandbox, arguments: &[&str]) -> Command {
    let mut command = environment::command(binary::hyperbytedb());
    command
        .args(arguments)
        .arg("--config")
        .arg(sandbox.write_config())
        .current_dir(sandbox.path());
    command
}

fn failure_text(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{text}");
    text
}

fn point_count(sandbox: &Sandbox) -> usize {
    let node = sandbox.start();
    let count = node.client().rows("d", "SELECT v FROM m").len();
    node.stop();
    count
}

fn owner(path: &Path) -> u32 {
    path.symlink_metadata().unwrap().uid()
}

#[test]
fn advised_rebuild_leaves_a_node_that_its_service_can_start_as_root() {
    let sandbox = service_with_backup(Sandbox::new());
    wipe(sandbox.path(), &["meta"]);
    let refusal = sandbox.run_until_exit().output;

    advice::follow(&refusal, "hyperbytedb recover");

    assert_eq!(point_count(&sandbox), 1);
}

#[test]
fn restore_gives_the_service_what_it_has_created_and_nothing_else_as_root() {
    let sandbox = service_with_backup(Sandbox::new());
    let backups = sandbox.path().join("backups");
    let backed_up = find_files(&backups, ".parquet").remove(0);
    let own_file = sandbox.data_dir().join("notes");
    fs::write(&own_file, "root's").unwrap();
    symlink(&backups, sandbox.wal_dir().join("link")).unwrap();
    fs::hard_link(&own_file, sandbox.wal_dir().join("notes")).unwrap();
    // As a restore that was killed leaves it.
    chown(sandbox.wal_dir().join("LOCK"), Some(0), Some(0)).unwrap();
    wipe(sandbox.path(), &["meta"]);

    tools::run(&mut as_root(&sandbox, &RESTORE));

    assert_eq!(
        [&backups, &backed_up, &own_file].map(|path| owner(path)),
        [0; 3]
    );
    assert_eq!(point_count(&sandbox), 1);
}

#[test]
fn failed_restore_gives_the_service_the_new_directories_and_their_parent_as_root() {
    let mut sandbox = service_with_backup(Sandbox::new());
    let parent = sandbox.path().join("new");
    for name in ["data", "wal", "meta"] {
        sandbox.set(
            "storage",
            &format!("{name}_dir"),
            &quote_path(&parent.join(name)),
        );
    }
    let backed_up = find_files(&sandbox.path().join("backups"), ".parquet").remove(0);
    fs::write(backed_up, "corrupt").unwrap();

    failure_text(&mut as_root(&sandbox, &RESTORE));

    assert_eq!(owner(&parent), SERVICE);
    sandbox.start().stop();
}

#[test]
fn restore_that_links_roots_backup_leaves_it_to_root_and_prints_the_chown_as_root() {
    let mut sandbox = service_with_backup(Sandbox::new());
    let backed_up = find_files(&sandbox.path().join("backups"), ".parquet").remove(0);
    sandbox.set("storage", "disk_min_free_mb", "1000000000");

    let warning = tools::run(&mut as_root(&sandbox, &RESTORE));
    assert_eq!(owner(&backed_up), 0);

    sandbox.unset("storage", "disk_min_free_mb");
    advice::follow(&warning, "chown");
    assert_eq!(point_count(&sandbox), 1);
}

#[test]
fn repair_in_a_directory_of_roots_succeeds_and_prints_the_chown_unless_it_is_refused_as_root() {
    let sandbox = service_with_backup(Sandbox::new());
    let meta_dir = sandbox.path().join("meta");

    for repair in [&["recover", "--from", "files"][..], &RESTORE] {
        // As the mount point of a new disk.
        wipe(sandbox.path(), &["meta"]);
        fs::create_dir(&meta_dir).unwrap();
        let refusal = failure_text(&mut as_root(&sandbox, &["restore", "--from", "backups"]));
        assert!(!refusal.contains("chown"), "{refusal}");

        let warning = tools::run(&mut as_root(&sandbox, repair));
        assert_eq!(owner(&meta_dir), 0);

        advice::follow(&warning, "chown");
        assert_eq!(point_count(&sandbox), 1);
    }
}

#[test]
fn new_cluster_leaves_a_replicator_that_its_service_can_start_as_root() {
    let mut cluster = Cluster::new(1).with_elections();
    run_as_service(&mut cluster.nodes[0].sandbox);
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");

    let node = &mut cluster.nodes[0];
    node.kill_replicator();
    tools::run(
        environment::command(binary::replicator())
            .args(["--force-new-cluster", "--config"])
            .arg(node.sandbox.write_config()),
    );
    node.start_replicator();

    cluster.change_schema(0, "", "CREATE DATABASE e");
    cluster.wait_for_count("SELECT count(v) FROM m", 1);
}

#[test]
fn new_cluster_that_cannot_hand_its_files_back_succeeds_and_prints_the_chown_as_root() {
    let mut cluster = Cluster::new(1).with_elections();
    run_as_service(&mut cluster.nodes[0].sandbox);
    let mut cluster = cluster.start_all();

    let node = &mut cluster.nodes[0];
    node.kill_replicator();
    let warning = tools::run(
        environment::command("setpriv")
            .arg("--bounding-set=-chown")
            .arg(binary::replicator())
            .args(["--force-new-cluster", "--config"])
            .arg(node.sandbox.write_config()),
    );
    advice::follow(&warning, "chown");
    node.start_replicator();

    cluster.change_schema(0, "", "CREATE DATABASE d");
}
