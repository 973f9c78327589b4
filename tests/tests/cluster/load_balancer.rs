//! Commands that send several requests through a proxy.

use std::fs;
use std::net::TcpStream;
use std::process::Command;

use process_tests::manual::page_blocks;
use process_tests::node::find_files;
use process_tests::tools::{self, ChildGuard};
use process_tests::{Client, Cluster, Sandbox, environment, wait};

use crate::{COUNT, assert_mentions, daily_points, start_with_points};

/// HAProxy in front of a cluster.
struct Proxy {
    _process: ChildGuard,
    sandbox: Sandbox,
    url: String,
}

impl Proxy {
    /// Uses the manual's configuration with the cluster's addresses, after `adapt` has changed it.
    fn start(cluster: &Cluster, adapt: impl Fn(&str) -> String) -> Self {
        let blocks = page_blocks("docs/cluster/clustering.md");
        let block = blocks
            .iter()
            .find(|block| block.is_tagged("haproxy"))
            .unwrap();
        let address = tools::free_address();
        let mut nodes = cluster.nodes.iter();

        let mut config = String::new();
        for line in adapt(&block.text).lines() {
            let mut words: Vec<&str> = line.split_whitespace().collect();
            match words.first().copied() {
                Some("bind") => words[1] = &address,
                Some("server") => words[2] = &nodes.next().unwrap().address,
                _ => {}
            }
            config.push_str(&words.join(" "));
            config.push('\n');
        }

        let sandbox = Sandbox::new();
        let path = sandbox.path().join("haproxy.cfg");
        fs::write(&path, config).unwrap();
        let mut command = environment::command(tools::find_program("haproxy", "haproxy"));
        command.args(["-db", "-n", "100", "-f"]).arg(path);
        let process = tools::start(&mut command, &sandbox.path().join("haproxy.log"));
        wait::until("the proxy listens", || TcpStream::connect(&address).ok());

        Self {
            _process: process,
            sandbox,
            url: format!("http://{address}"),
        }
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = self.sandbox.command(&[]);
        command
            .args(arguments.split(' '))
            .args(["--url", &self.url]);
        command
    }

    fn file_count(&self, directory: &str) -> usize {
        find_files(&self.sandbox.path().join(directory), ".parquet").len()
    }
}

const PARQUET_EXPORT: &str = "export --parquet --db d --to parquet";
const ICEBERG_EXPORT: &str = "export --iceberg --db d --to iceberg";
const BACKUP: &str = "backup --to backups";

fn start_with_twelve_days() -> Cluster {
    let cluster = start_with_points(Cluster::new(3).with_elections());
    cluster.client(0).write("d", &daily_points(1..12));
    cluster.wait_for_count(COUNT, 111);
    cluster
}

#[test]
fn copies_through_a_proxy_that_is_not_sticky_fail_and_say_to_use_one_node() {
    let cluster = start_with_twelve_days();
    let proxy = Proxy::start(&cluster, |config| config.replace("stick on src", ""));

    for arguments in [PARQUET_EXPORT, ICEBERG_EXPORT, BACKUP] {
        let output = proxy.command(arguments).output().unwrap();

        assert_eq!(output.status.code(), Some(1), "{arguments}: {output:?}");
        assert_mentions(
            &String::from_utf8_lossy(&output.stderr),
            "use the address of one node",
        );
    }
    assert_eq!(proxy.file_count(""), proxy.file_count("backups"));
}

#[test]
fn proxy_of_the_manual_keeps_a_client_on_one_node_until_that_fails() {
    let mut cluster = start_with_twelve_days();
    let proxy = Proxy::start(&cluster, str::to_string);

    for arguments in [PARQUET_EXPORT, ICEBERG_EXPORT, BACKUP] {
        tools::run(&mut proxy.command(arguments));
    }
    assert_eq!(proxy.file_count("parquet"), 12);
    assert_eq!(proxy.file_count("iceberg"), 12);

    let empty = Client::new(&proxy.url)
        .get("/api/v1/export?format=parquet&db=d&rp=autogen&measurement=absent");
    assert_eq!(empty.text().trim(), "no points");
    let node_id: usize = empty.header("x-hyperbytedb-node-id").parse().unwrap();
    cluster.nodes[node_id - 1].kill();

    tools::run(&mut proxy.command("export --parquet --db d --to later"));
    assert_eq!(proxy.file_count("later"), 12);
}

#[test]
fn export_keeps_its_days_if_only_their_points_come_from_another_node() {
    const RULES: &str = "use-server db2 if { url_param(format) -m str parquet iceberg_rows }
                         use-server db1 if TRUE";
    let cluster = start_with_twelve_days();
    let proxy = Proxy::start(&cluster, |config| config.replace("stick on src", RULES));

    for (arguments, location) in [(PARQUET_EXPORT, "parquet"), (ICEBERG_EXPORT, "iceberg")] {
        tools::run(
            cluster.nodes[0]
                .command(arguments)
                .current_dir(proxy.sandbox.path()),
        );
        cluster.client(0).write("d", &daily_points(1..13));
        let file_count = proxy.file_count(location);

        let output = proxy.command(arguments).output().unwrap();

        assert_eq!(output.status.code(), Some(1), "{arguments}: {output:?}");
        assert_eq!(proxy.file_count(location), file_count);
    }
}

#[test]
fn exports_work_without_the_headers_that_an_earlier_release_lacks() {
    const RULE: &str = "http-response del-header x-hyperbytedb- -m beg";
    let cluster = start_with_twelve_days();
    let proxy = Proxy::start(&cluster, |config| format!("{config}\n{RULE}"));

    for (arguments, location) in [(PARQUET_EXPORT, "parquet"), (ICEBERG_EXPORT, "iceberg")] {
        tools::run(&mut proxy.command(arguments));
        assert_eq!(proxy.file_count(location), 12);
    }
}

#[test]
fn proxy_of_the_manual_repeats_a_large_write_that_a_removed_node_refuses() {
    let cluster = start_with_points(Cluster::new(3).with_elections());
    // The proxy then never notices the removal, which it otherwise does within a few seconds.
    let proxy = Proxy::start(&cluster, |config| config.replace("GET /ready", "GET /ping"));
    let client = Client::new(&proxy.url);
    let reply = client.get("/api/v1/export?format=parquet&db=d&rp=autogen&measurement=absent");
    let node_id: usize = reply.header("x-hyperbytedb-node-id").parse().unwrap();
    let staying = &cluster.nodes[node_id % 3];
    staying.run(&format!("cluster remove-node {node_id}"));
    let lines: String = (0..9_000)
        .map(|time| format!("large v=\"{}\" {time}\n", "x".repeat(90)))
        .collect();
    assert!((950_000..1_000_000).contains(&lines.len()));

    client.write("d", &lines);

    wait::eventually(|| {
        let rows = staying.client().rows("d", "SELECT count(v) FROM large");
        assert_eq!(rows[0][1], 9_000);
    });
}
