//! A node whose `storage.data_dir` is set to the parent of its three directories.

use std::fs;

use process_tests::node::quote_path;
use process_tests::{Sandbox, advice};

#[test]
fn moved_node_is_refused_until_it_has_the_advised_settings() {
    let mut sandbox = Sandbox::new();
    let large_disk = sandbox.path().join("large disk");
    fs::create_dir(&large_disk).unwrap();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    node.stop();
    for (from, to) in [("data", "files"), ("wal", "wal"), ("meta", "meta")] {
        fs::rename(sandbox.path().join(from), large_disk.join(to)).unwrap();
    }
    sandbox.set("storage", "data_dir", &quote_path(&large_disk));

    // The second start finds the empty catalog that the first one has created.
    assert!(!sandbox.run_until_exit().status.success());
    let refusal = sandbox.run_until_exit().output;
    for key in ["data_dir", "wal_dir", "meta_dir"] {
        let (_, value) = advice::find(&refusal, key).split_once(" = ").unwrap();
        sandbox.set("storage", key, value);
    }

    let node = sandbox.start();
    assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 1);
}

#[test]
fn new_node_starts_if_meta_in_its_data_directory_is_its_own_or_no_catalog() {
    let mut own = Sandbox::new();
    own.set("storage", "meta_dir", "'./data/meta'");
    own.start().stop();

    let beside_influxdb = Sandbox::new();
    let meta = beside_influxdb.data_dir().join("meta");
    fs::create_dir_all(&meta).unwrap();
    fs::write(meta.join("meta.db"), "InfluxDB's").unwrap();
    beside_influxdb.start().stop();
}
