//! `influx restore` after a failure, and what it says it has left out.

use std::fs::OpenOptions;
use std::path::Path;
use std::process::Stdio;
use std::sync::{Mutex, mpsc};

use process_tests::http_faults::HttpFaultProxy;
use process_tests::node::{find_files, signal};
use process_tests::{Node, Sandbox};

use super::{run, script, secured, start, start_open, values};
use crate::influx::assert_failure;
use crate::migrate::v2::V2Files;

const FULL_DISK: (&str, &str) = ("507 Insufficient Storage", "the disk is full");

fn bucket_names(sandbox: &Sandbox, node: &Node) -> String {
    let text =
        "influx bucket ls --host $URL --hide-headers | cut -f 2 | grep -v _internal | sort | xargs";
    run(sandbox, node, text)
}

fn truncate_files(directory: &Path, suffix: &str) {
    let paths = find_files(directory, suffix);
    assert!(!paths.is_empty());
    for path in paths {
        let file = OpenOptions::new().write(true).open(path).unwrap();
        file.set_len(file.metadata().unwrap().len() / 2).unwrap();
    }
}

/// A node with the bucket `b/kept`, and in `good` a backup of `a` and `b/gone`.
fn start_with_backup(sandbox: &Sandbox) -> Node {
    let node = start_open(sandbox);
    node.client().run("DROP DATABASE d");
    let text = r#"
        export INFLUX_HOST=$URL
        for name in a b/gone; do influx bucket create -n $name; influx write -b $name 'm v=1 1'; done
        influx backup good
        for name in a b/gone; do influx bucket delete -n $name; done
        influx bucket create -n b/kept
        influx write -b b/kept 'm v=7 1'
    "#;
    run(sandbox, &node, text);
    node
}

fn assert_restore_succeeds(sandbox: &Sandbox, node: &Node) {
    assert_eq!(bucket_names(sandbox, node), "b/kept");
    run(sandbox, node, "influx restore good --host $URL");
    assert_eq!(bucket_names(sandbox, node), "a b/gone b/kept");
    assert_eq!((values(node, "a"), values(node, "b")), (vec![1], vec![7]));
}

#[test]
fn restore_that_fails_before_or_after_creating_buckets_leaves_only_the_earlier_ones() {
    let sandbox = Sandbox::new();
    let node = start_with_backup(&sandbox);
    run(&sandbox, &node, "cp -r good corrupt");
    truncate_files(&sandbox.path().join("corrupt"), ".parquet");
    let mut command = script(&sandbox, &node, "influx restore corrupt --host $URL");
    let stderr = assert_failure(&mut command, 1, "nothing was restored");
    assert!(!stderr.contains("deleted"), "{stderr}");

    let refuse_second =
        |head: &str, _: &[u8]| head.starts_with("POST /write?db=b").then_some(FULL_DISK);
    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(refuse_second));
    let text = format!("influx restore good --host {}", proxy.url());
    assert_failure(
        &mut script(&sandbox, &node, &text),
        1,
        "deleted the bucket a,",
    );
    assert_restore_succeeds(&sandbox, &node);
}

#[test]
fn restore_that_is_stopped_by_a_signal_deletes_its_buckets() {
    let sandbox = Sandbox::new();
    let node = start_with_backup(&sandbox);
    let (arrival, arrived) = mpsc::channel();
    let (release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let hold_writes = move |head: &str, _: &[u8]| {
        head.strip_prefix("POST /write")?;
        arrival.send(()).unwrap();
        released.lock().unwrap().recv().err().map(|_| FULL_DISK)
    };
    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(hold_writes));

    let text = format!("exec influx restore good --host {}", proxy.url());
    let mut child = script(&sandbox, &node, &text)
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    arrived.recv().unwrap();
    signal(&child, "TERM");
    assert_eq!(child.wait().unwrap().code(), Some(1));
    drop(release);
    assert_restore_succeeds(&sandbox, &node);
}

#[test]
fn successful_restore_names_what_it_left_out() {
    let sandbox = secured();
    let node = start(&sandbox);
    let text = r#"
        id=$(influx bucket ls -n flour --hide-headers | cut -f 1)
        {
            influx v1 dbrp create --bucket-id $id --db silo --rp weeks
            influx task create 'option task = {name: "sift", every: 520w} yield now()'
            echo 'CREATE CONTINUOUS QUERY hourly ON flour BEGIN SELECT mean(v) INTO n FROM m GROUP BY time(1h) END' | influx v1 shell
            influx backup nightly
            echo 'DROP DATABASE flour' | influx v1 shell
        } >/dev/null
        influx restore nightly 2>&1 >/dev/null
    "#;
    let expected = [
        "continuous query \"flour.hourly\"",
        "mapping \"silo/weeks\"",
        "task \"sift\"",
        "user \"ida\"",
        "1 token",
    ];
    let expected = expected.map(|thing| format!("not restored: {thing}"));
    assert_eq!(run(&sandbox, &node, text), expected.join("\n"));
}

#[test]
fn failed_restore_of_a_backup_of_influxdb_can_be_repeated() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    let files = V2Files::new();
    for name in ["good", "corrupt"] {
        files.back_up(&sandbox.path().join(name), &[0xb1]);
    }
    truncate_files(&sandbox.path().join("corrupt"), ".tar.gz");
    let refuse_labels = |head: &str, _: &[u8]| head.starts_with("PATCH").then_some(FULL_DISK);
    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(refuse_labels));
    let before = bucket_names(&sandbox, &node);

    for (arguments, message) in [
        ("corrupt --host $URL".to_string(), "nothing was restored"),
        (
            "good --host $URL -b telegraf/week".to_string(),
            "may lack points",
        ),
        (
            "good --host $URL -b sensors --new-bucket d".to_string(),
            "--new-bucket",
        ),
        (
            format!("good --host {}", proxy.url()),
            "deleted the bucket sensors",
        ),
    ] {
        let text = format!("influx restore -o home {arguments}");
        assert_failure(&mut script(&sandbox, &node, &text), 1, message);
        assert_eq!(bucket_names(&sandbox, &node), before, "{arguments}");
    }

    let output = run(
        &sandbox,
        &node,
        "influx restore good -o home --host $URL 2>&1",
    );
    for left_out in [
        "mapping \"farm/p\"",
        "bucket \"telegraf/week\", \"telegraf/year\"",
        "login \"grafana\"",
        "6 tokens",
    ] {
        assert!(output.contains(left_out), "{output}");
    }
    assert_eq!(bucket_names(&sandbox, &node), format!("{before} sensors"));
}

#[test]
fn restore_whose_migration_cannot_be_closed_names_the_buckets_to_delete() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    let files = V2Files::new();
    files.back_up(&sandbox.path().join("good"), &[0xb1]);
    let refuse_close = |head: &str, _: &[u8]| {
        head.starts_with("POST /api/v1/migration/close")
            .then_some(FULL_DISK)
    };
    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(refuse_close));

    let text = format!("influx restore good -o home --host {}", proxy.url());
    let message = "buckets that it has created: sensors";
    assert_failure(&mut script(&sandbox, &node, &text), 1, message);
}
