//! Writes whose points take far more memory than their bodies.

use std::fs;
use std::sync::mpsc;
use std::thread;

use process_tests::protobuf::{bytes_field, snappy};
use process_tests::{Client, Node, Reply, Sandbox, wait};

use super::load::DATABASE;

const MEMORY_KEY: &str = "server.body_memory_max_mb";

fn start_small_node(sandbox: &mut Sandbox) -> Node {
    sandbox.set("server", "memory_mb", "256");
    let node = sandbox.start();
    node.client().run(&format!("CREATE DATABASE {DATABASE}"));
    node
}

/// Sends one sample of each series. With its eleven short labels, a series has about 110 bytes, and 800 when decoded.
pub fn remote_write(client: &Client, series: usize) -> Result<Reply, ureq::Error> {
    let label = |name: &str, value: &str| {
        let pair = [
            bytes_field(1, name.as_bytes()),
            bytes_field(2, value.as_bytes()),
        ];
        bytes_field(1, &pair.concat())
    };
    let common: Vec<u8> = ('a'..='i')
        .flat_map(|name| label(&name.to_string(), "x"))
        .collect();
    let sample = bytes_field(2, &[&[1 << 3 | 1][..], &1.5_f64.to_le_bytes()].concat());
    let encode = |id: usize| {
        let parts = [
            label("__name__", "up"),
            common.clone(),
            label("pod", &id.to_string()),
            sample.clone(),
        ];
        bytes_field(1, &parts.concat())
    };

    let body = snappy(&(0..series).flat_map(encode).collect::<Vec<u8>>());
    let target = format!("/api/v1/prom/write?db={DATABASE}");
    client.send("POST", &target, &[], &*body)
}

/// Sends MessagePack with one point of each series. All share a tag of 1,000 bytes.
fn write_columns(client: &Client, series: usize) -> Result<Reply, ureq::Error> {
    let text = |text: &str| {
        [
            &[0xda][..],
            &(text.len() as u16).to_be_bytes(),
            text.as_bytes(),
        ]
        .concat()
    };
    let array_header = [&[0xdd][..], &(series as u32).to_be_bytes()].concat();
    let ids = (0..series).flat_map(|id| text(&id.to_string())).collect();
    let body = [
        [vec![0x83], text("measurement"), text("m")].concat(),
        [
            text("tags"),
            vec![0x82],
            text("common"),
            text(&"x".repeat(1_000)),
        ]
        .concat(),
        [text("id"), array_header.clone(), ids].concat(),
        [
            text("fields"),
            vec![0x81],
            text("v"),
            array_header,
            vec![1; series],
        ]
        .concat(),
    ];

    let headers = [("Content-Type", "application/x-msgpack")];
    let target = format!("/write?db={DATABASE}");
    client.send("POST", &target, &headers, &*body.concat())
}

#[test]
fn waiting_writes_count_with_their_decoded_size() {
    const CLIENTS: usize = 5;
    // All bodies together take a fraction of the 13 MiB, but at most three fit when they are decoded.
    for write in [remote_write, write_columns] {
        let mut sandbox = Sandbox::new()
            .with("storage", "cache_max_memory_mb", "2")
            .with("flush", "wal_size_threshold_mb", "1")
            .with("flush", "wal_enqueue_timeout_ms", "30000");
        let node = start_small_node(&mut sandbox);
        // No data file can be made, so the memtables stay full.
        let files = sandbox.data_dir();
        fs::rename(&files, sandbox.path().join("elsewhere")).unwrap();
        fs::write(&files, "").unwrap();
        let filler =
            (0..3_000).map(|time| format!("filler text=\"{}\" {time}\n", "x".repeat(1_000)));
        node.client().write(DATABASE, &filler.collect::<String>());

        let (sender, replies) = mpsc::channel();
        for _ in 0..CLIENTS {
            let client = node.client().clone();
            let sender = sender.clone();
            // The writes that wait lose their connections at the end.
            thread::spawn(move || sender.send(write(&client, 5_500)).is_ok());
        }

        for _ in 0..CLIENTS - 3 {
            let reply = replies.recv_timeout(wait::DEADLINE).unwrap().unwrap();
            assert_eq!(reply.status, 503);
            assert!(reply.text().contains(MEMORY_KEY), "{}", reply.text());
        }
        node.kill();
    }
}

#[test]
fn lone_write_is_stored_even_if_its_points_exceed_the_memory_for_bodies() {
    let mut sandbox = Sandbox::new().with("server", "body_memory_max_mb", "4");
    let node = start_small_node(&mut sandbox);

    assert_eq!(remote_write(node.client(), 12_000).unwrap().status, 204);
    assert_eq!(write_columns(node.client(), 6_000).unwrap().status, 204);
}

#[test]
fn copies_of_tags_that_a_large_node_accepts_are_refused_by_a_small_one() {
    for (memory_mb, status) in [("256", 400), ("8192", 204)] {
        let sandbox = Sandbox::new().with("server", "memory_mb", memory_mb);
        let node = sandbox.start();
        node.client().run(&format!("CREATE DATABASE {DATABASE}"));

        let reply = write_columns(node.client(), 20_000).unwrap();

        assert_eq!(reply.status, status, "{}", reply.text());
    }
}
