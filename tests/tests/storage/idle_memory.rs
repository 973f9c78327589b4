//! Checks that an idle node is small, both when it is new and after a load.

use std::fmt::Write;
use std::fs;
use std::time::Duration;

use process_tests::{Node, Sandbox, wait};

/// An idle node must return its memory within this time.
const RETURN_DEADLINE: Duration = Duration::from_secs(60);
/// The limits count anonymous memory only, since the resident part of the program depends on how it was compiled.
const MAX_EMPTY_KIB: u64 = 16 << 10;
const MAX_AFTER_LOAD_KIB: u64 = 48 << 10;
const BATCHES: u64 = 80;
const BATCH_POINTS: u64 = 5_000;

/// A number from the kernel's status of the process.
fn status(node: &Node, label: &str) -> u64 {
    let text = fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix(label));
    let number = line.unwrap().split_whitespace().next();
    number.unwrap().parse().unwrap()
}

fn batch(number: u64) -> String {
    let mut lines = String::new();
    for point in number * BATCH_POINTS..(number + 1) * BATCH_POINTS {
        let (host, time) = (point % 100, point / 100);
        let fields = "a=1i,b=2i,c=3i,d=4i,e=5i,f=6i,g=7i,h=8i,i=9i,j=10i";
        writeln!(lines, "m,host=h{host} {fields} {time}").unwrap();
    }
    lines
}

#[test]
fn node_returns_memory_and_pauses_huge_pages_after_a_load_measured() {
    let sandbox = Sandbox::new().with("flush", "interval_secs", "1");
    let node = sandbox.start();
    let is_idle = |max_kib| {
        let is_small = status(&node, "RssAnon:") <= max_kib;
        (is_small && status(&node, "THP_enabled:") == 0).then_some(())
    };
    wait::until_within("the empty node is small", RETURN_DEADLINE, || {
        is_idle(MAX_EMPTY_KIB)
    });

    node.client().run("CREATE DATABASE d");
    let mut used_huge_pages = false;
    for number in 0..BATCHES {
        node.client().write("d", &batch(number));
        used_huge_pages |= status(&node, "THP_enabled:") == 1;
    }
    let own_status = fs::read_to_string("/proc/self/status").unwrap();
    assert_eq!(used_huge_pages, own_status.contains("THP_enabled:\t1"));

    wait::until_within("the node returns its memory", RETURN_DEADLINE, || {
        is_idle(MAX_AFTER_LOAD_KIB)
    });
}
