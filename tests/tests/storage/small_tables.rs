//! A node with hundreds of small measurements, with and without a bucket.

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use process_tests::http_faults::HttpFaultProxy;
use process_tests::node::find_files;
use process_tests::{Node, S3Service, Sandbox, tools, wait};

use crate::bucket::{manifest_files, s3_sandbox};

fn write_items(node: &Node, count: usize, time: usize) {
    let lines: Vec<String> = (0..count)
        .map(|item| format!("item{item} v=1 {time}"))
        .collect();
    node.client().write("d", &lines.join("\n"));
}

fn wait_for_flush(node: &Node) {
    wait::until("the points are flushed", || {
        let metrics = node.client().get("/metrics").text();
        metrics
            .contains("\nhyperbytedb_memtable_bytes 0\n")
            .then_some(())
    });
}

#[test]
fn points_of_over_250_measurements_reach_the_bucket_and_survive_the_loss_of_the_disk() {
    const ITEMS: usize = 260;
    let service = S3Service::s3s();
    let sandbox = s3_sandbox(&service).with("flush", "max_interval_secs", "3600");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");

    write_items(&node, ITEMS, 1);
    wait::until("all files are in the bucket", || {
        (manifest_files(&service).len() == ITEMS).then_some(())
    });
    node.stop();

    for directory in ["data", "wal", "meta"] {
        std::fs::remove_dir_all(sandbox.path().join(directory)).unwrap();
    }
    let (is_recovered, output) = sandbox.run_with_config(&["recover", "--from", "s3"]);
    assert!(is_recovered, "{output}");
    let node = sandbox.start();
    assert_eq!(node.client().rows("d", "SHOW MEASUREMENTS").len(), ITEMS);
}

#[test]
fn tiny_files_wait_for_twelve_unless_the_user_has_set_their_number() {
    for (setting, files) in [(None, 12), (Some("4"), 4)] {
        let mut sandbox = Sandbox::new().with("flush", "interval_secs", "0");
        if let Some(value) = setting {
            sandbox.set("compaction", "min_files_to_compact", value);
        }
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");

        for time in 1..=files {
            assert_eq!(sandbox.data_files(".parquet").len(), time - 1);
            write_items(&node, 1, time);
            wait_for_flush(&node);
        }
        wait::until("the files are compacted", || {
            (sandbox.data_files(".parquet").len() == 1).then_some(())
        });
    }
}

#[test]
fn tag_condition_over_all_measurements_opens_no_file_of_those_without_such_a_series() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client()
        .write("d", "wanted,item=x v=1 1\nother,item=y v=2 1");
    node.stop();

    // Whatever opens this file fails.
    let files = sandbox.data_files(".parquet");
    let other = files
        .iter()
        .find(|file| file.to_string_lossy().contains("/other/"))
        .unwrap();
    let length = std::fs::metadata(other).unwrap().len();
    std::fs::write(other, vec![0; length as usize]).unwrap();

    let node = sandbox.start();
    for selection in ["v", "sum(v)", "last(v)"] {
        let query = format!("SELECT {selection} FROM /.*/ WHERE item = 'x'");
        let rows = node.client().rows("d", &query);
        assert_eq!(rows.len(), 1, "{query}");
        assert_eq!(rows[0][1].as_f64(), Some(1.0), "{query}");
    }

    let query = "SELECT v FROM /.*/ WHERE item = 'y'";
    let error = node.client().query_error("d", query);
    assert!(error.contains("/other/"), "{error}");
}

/// Follows the advice of docs/reference/storage.md.
#[test]
fn deleted_points_stay_in_the_wal_until_a_compaction_and_a_clean_stop_remove_them() {
    const SECRET: &str = "Zq8xK2vLw9RtB4nYp7Hd";
    let sandbox = Sandbox::new();
    let has_secret = |file: &PathBuf| {
        // The node may remove a file meanwhile.
        let bytes = std::fs::read(file).unwrap_or_default();
        bytes
            .windows(SECRET.len())
            .any(|window| window == SECRET.as_bytes())
    };
    let is_in_wal = || find_files(&sandbox.wal_dir(), "").iter().any(has_secret);

    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    write_items(&node, 20, 1);
    node.client()
        .write("d", &format!("item0 text=\"{SECRET}\" 2"));
    let _deleted = node.client().query("d", "DELETE FROM item0 WHERE time = 2");

    tools::run(&mut sandbox.command(&["compact", "--wait", "--url", node.url()]));
    assert!(is_in_wal());

    node.stop();
    assert!(!is_in_wal());
}

#[test]
fn new_points_reach_a_slow_bucket_before_the_old_files_are_all_deleted() {
    const ITEMS: usize = 48;
    const DELETE_DELAY: Duration = Duration::from_secs(2);
    let service = S3Service::s3s();
    let deletes = Arc::new(AtomicUsize::new(0));
    let counted = deletes.clone();
    let is_flushed = Arc::new(OnceLock::new());
    let awaited = is_flushed.clone();
    let target = service.url().strip_prefix("http://").unwrap();
    let proxy = HttpFaultProxy::with_interceptor(
        target,
        0,
        Box::new(move |head, _| {
            if head.starts_with("DELETE") {
                counted.fetch_add(1, Ordering::SeqCst);
                awaited.wait();
                std::thread::sleep(DELETE_DELAY);
            }
            None
        }),
    );
    let sandbox =
        s3_sandbox(&service).with("storage.s3", "endpoint", &format!("{:?}", proxy.url()));
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    write_items(&node, ITEMS, 1);
    wait::until("all files are in the bucket", || {
        (manifest_files(&service).len() == ITEMS).then_some(())
    });

    node.client().run("DROP DATABASE d; CREATE DATABASE d");
    let wait_for_deletes = |count| {
        wait::until("files are deleted", || {
            (deletes.load(Ordering::SeqCst) >= count).then_some(())
        });
    };
    wait_for_deletes(1);
    write_items(&node, 1, 2);
    wait_for_flush(&node);
    is_flushed.set(()).unwrap();

    // The count is read first, so a test that is held up cannot fail.
    let mut deletes_before_upload = 0;
    wait::until("the new file is in the bucket", || {
        let count = deletes.load(Ordering::SeqCst);
        if manifest_files(&service).len() == 1 {
            return Some(());
        }
        deletes_before_upload = count;
        None
    });
    assert!(deletes_before_upload < ITEMS, "{deletes_before_upload}");
    wait_for_deletes(ITEMS);
}
