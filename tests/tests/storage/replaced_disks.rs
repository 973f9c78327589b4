//! A node's disks are unmounted, mounted again or replaced while it runs, mostly after its WAL has failed.

use std::fs;
use std::path::{Path, PathBuf};

use process_tests::disk::SmallDisk;
use process_tests::node::{find_files, quote_path};
use process_tests::{Cluster, Node, Sandbox, environment, tools, wait};

const DISK_MIB: u32 = 400;
const RESTART_MESSAGE: &str = "restarting to recover";

fn machine() -> Sandbox {
    let mut sandbox = Sandbox::new();
    sandbox.ignore_file_size_signal();
    sandbox
}

/// Starts a node with one point in a file and one in memory, and breaks its disks.
fn start_and_break(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    node.client().flush();
    node.client().write("d", "m v=1 2");
    break_disks(&node);
    node
}

fn break_disks(node: &Node) {
    node.set_limit("fsize", "0");
    assert_eq!(
        node.client().try_write("d", "lost v=1 1").unwrap().status,
        503
    );
}

fn mend_disks(node: &Node) {
    node.set_limit("fsize", "unlimited");
}

/// Copies a directory of a running node. `cp` would fail if the node removed a file meanwhile.
fn copy_while_frozen(node: &Node, from: &Path, to: &Path) {
    node.frozen(|| copy_contents(from, to));
}

fn replace_wal(sandbox: &Sandbox) {
    fs::rename(sandbox.wal_dir(), sandbox.path().join("broken")).unwrap();
    fs::create_dir(sandbox.wal_dir()).unwrap();
}

fn wait_for_log(sandbox: &Sandbox, text: &str) {
    wait::until(text, || sandbox.log().contains(text).then_some(()));
}

fn write_third_point(node: &Node) {
    wait::until("the node takes writes", || {
        let reply = node.client().try_write("d", "m v=1 3").ok()?;
        (reply.status == 204).then_some(())
    });
}

fn count(node: &Node) -> usize {
    node.client().rows("d", "SELECT v FROM m").len()
}

/// Checks that the node restarts itself, and that a crash then loses neither an old nor a new point.
fn assert_recovers(sandbox: &Sandbox, node: Node) {
    write_third_point(&node);
    assert_eq!(count(&node), 3);
    node.kill();
    assert_eq!(count(&sandbox.start()), 3);
}

fn copy_contents(from: &Path, to: &Path) {
    tools::run(
        environment::command("cp")
            .arg("-a")
            .arg(from.join("."))
            .arg(to),
    );
}

#[test]
fn node_waits_for_the_new_disk_of_its_wal_and_keeps_the_points_in_memory_as_root() {
    let sandbox = machine();
    let disk = SmallDisk::mount(&sandbox.wal_dir(), DISK_MIB);
    let node = start_and_break(&sandbox);

    // The new disk would hide a WAL that was created in the directory beneath.
    drop(disk);
    mend_disks(&node);
    wait_for_log(&sandbox, "no longer mounted");
    assert!(!sandbox.log().contains(RESTART_MESSAGE));

    let _new_disk = SmallDisk::mount(&sandbox.wal_dir(), DISK_MIB);
    assert_recovers(&sandbox, node);
}

/// An operator may replace a disk that is full, or that fails only now and then.
#[test]
fn node_whose_working_wal_is_replaced_moves_to_the_new_one_and_keeps_its_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1\nm v=1 2");

    replace_wal(&sandbox);
    wait_for_log(&sandbox, RESTART_MESSAGE);
    assert_recovers(&sandbox, node);
}

#[test]
fn node_restarts_not_beneath_its_unmounted_disk_but_once_that_is_back_as_root() {
    let mut sandbox = machine();
    let mount_point = sandbox.path().join("disk");
    for name in ["data", "wal", "meta"] {
        let directory = quote_path(&mount_point.join(name));
        sandbox.set("storage", &format!("{name}_dir"), &directory);
    }
    sandbox.start().stop();
    let disk = SmallDisk::mount(&mount_point, DISK_MIB);
    let node = start_and_break(&sandbox);

    let contents = sandbox.path().join("contents");
    copy_while_frozen(&node, &mount_point, &contents);
    drop(disk);
    mend_disks(&node);
    wait_for_log(&sandbox, "no longer mounted");
    assert_eq!(node.client().get("/health").status, 503);
    assert_eq!(find_files(&mount_point, ".parquet").len(), 0);

    let _same_disk = node.frozen(|| {
        let disk = SmallDisk::mount(&mount_point, DISK_MIB);
        copy_contents(&contents, &mount_point);
        disk
    });
    assert_recovers(&sandbox, node);
}

#[test]
fn node_does_not_restart_into_a_copy_that_lacks_its_latest_writes() {
    let mut sandbox = Sandbox::new();
    let disk = sandbox.path().join("disk");
    for name in ["wal", "meta"] {
        sandbox.set(
            "storage",
            &format!("{name}_dir"),
            &quote_path(&disk.join(name)),
        );
    }
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    let copy = sandbox.path().join("copy");
    copy_while_frozen(&node, &disk, &copy);
    node.client().write("d", "m v=1 2");

    node.frozen(|| {
        fs::rename(&disk, sandbox.path().join("original")).unwrap();
        fs::rename(copy, &disk).unwrap();
    });
    wait_for_log(&sandbox, "only an earlier copy of the WAL");
    assert!(!sandbox.log().contains(RESTART_MESSAGE));
    assert_eq!(count(&node), 2);
}

#[test]
fn node_that_is_stopped_after_its_wal_was_replaced_keeps_the_points_in_memory() {
    let sandbox = machine().with("server", "flush_on_shutdown", "false");
    let node = start_and_break(&sandbox);
    replace_wal(&sandbox);
    fs::write(sandbox.write_config(), "this puts the restart off").unwrap();
    mend_disks(&node);

    node.stop();
    assert_eq!(count(&sandbox.start()), 2);
}

#[test]
fn node_whose_restart_has_failed_does_not_try_again_in_empty_directories() {
    let sandbox = machine();
    let node = start_and_break(&sandbox);

    // Only a start writes to this name.
    let probe = sandbox.data_dir().join(".writable");
    fs::create_dir(&probe).unwrap();
    mend_disks(&node);
    wait_for_log(&sandbox, "cannot start after its restart");

    let names = ["data", "wal", "meta"];
    let away = |name| sandbox.path().join(format!("{name}-away"));
    node.frozen(|| {
        for name in names {
            fs::rename(sandbox.path().join(name), away(name)).unwrap();
        }
    });
    wait_for_log(&sandbox, "it has no catalog");

    node.frozen(|| {
        for name in names {
            fs::rename(away(name), sandbox.path().join(name)).unwrap();
        }
        fs::remove_dir(probe).unwrap();
    });
    assert_recovers(&sandbox, node);
}

#[test]
fn peer_gets_the_points_that_only_the_memory_of_a_node_with_a_replaced_wal_had() {
    let mut cluster = Cluster::new(2).with_elections();
    cluster.set("wal", "sync", "'interval'");
    cluster.nodes[0].sandbox.ignore_file_size_signal();
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_for_count("SELECT count(v) FROM m", 1);

    cluster.nodes[0].kill_replicator();
    let node = cluster.nodes[0].database.as_ref().unwrap();
    node.client().write("d", "m v=1 2");
    break_disks(node);
    replace_wal(&cluster.nodes[0].sandbox);
    mend_disks(node);

    write_third_point(node);
    cluster.nodes[0].start_replicator();
    cluster.wait_for_count("SELECT count(v) FROM m", 3);
}

/// Does to a directory what mounting or unmounting the disk `NAME.disk` does.
fn exchange_disk(sandbox: &Sandbox, name: &str) {
    let directory = sandbox.path().join(name);
    let disk = directory.with_extension("disk");
    let moving = directory.with_extension("moving");

    fs::create_dir_all(&disk).unwrap();
    fs::rename(&directory, &moving).unwrap();
    fs::rename(&disk, &directory).unwrap();
    fs::rename(&moving, &disk).unwrap();
}

fn read_files(sandbox: &Sandbox, directories: &[&str]) -> Vec<(PathBuf, Vec<u8>)> {
    directories
        .iter()
        .flat_map(|name| find_files(&sandbox.path().join(name), ""))
        .filter(|path| !path.ends_with("BALLAST"))
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect()
}

#[test]
fn stop_right_after_a_mount_changes_nothing_on_the_mounted_disk() {
    const DIRECTORIES: [&str; 3] = ["data", "meta", "wal"];
    for mounted in [&DIRECTORIES[..], &["meta"], &["wal"]] {
        let sandbox = Sandbox::new();
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        node.client().write("d", "m v=1 1");
        node.stop();
        sandbox.start().stop();

        for name in DIRECTORIES {
            exchange_disk(&sandbox, name);
        }
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        node.client().write("d", "m v=1 2\nm v=1 3");

        let files = node.frozen(|| {
            for name in mounted {
                exchange_disk(&sandbox, name);
            }
            node.signal("TERM");
            read_files(&sandbox, mounted)
        });
        node.wait_stopped();
        assert!(read_files(&sandbox, mounted) == files, "{mounted:?}");

        // Beside another WAL, the points in memory must have been flushed.
        if mounted == ["wal"] {
            assert_eq!(count(&sandbox.start()), 2);
        }
    }
}

#[test]
fn node_whose_catalog_is_unmounted_refuses_writes_until_it_is_back() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1\nm v=1 2");

    exchange_disk(&sandbox, "meta");
    wait_for_log(&sandbox, "cannot restart yet");
    assert_eq!(node.client().try_write("d", "m v=1 9").unwrap().status, 503);

    exchange_disk(&sandbox, "meta");
    assert_recovers(&sandbox, node);
}

#[test]
fn wal_of_a_clean_stop_returns_without_a_rebuild_or_deleted_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1\nm v=1 2");
    let _checked_below = node.client().rows("d", "DELETE FROM m WHERE time = 2");
    node.stop();

    exchange_disk(&sandbox, "wal");
    let node = sandbox.start();
    write_third_point(&node);
    node.stop();

    exchange_disk(&sandbox, "wal");
    let node = sandbox.start();
    assert_eq!(node.client().rows("d", "SELECT v FROM m"), [[1, 1], [3, 1]]);
}
