//! The troubles that cost points, each with the alerts that it raises and its remedy.

use std::net::UdpSocket;
use std::time::SystemTime;

use process_tests::disk::SmallDisk;
use process_tests::http_faults::HttpFaultProxy;
use process_tests::mirror::MirrorObjects;
use process_tests::node::quote_path;
use process_tests::prometheus::Targets;
use process_tests::troubles::{Installation, Trouble, check_troubles};
use process_tests::{Client, Cluster, Node, S3Service, Sandbox, wait};
use tempfile::TempDir;

const CREATE_TARGET: &str = "CREATE RETENTION POLICY long ON d DURATION INF REPLICATION 1";

const NODE_TROUBLES: &[Trouble<SingleNode>] = &[
    Trouble {
        name: "missing database",
        rules: &["PointsRejected"],
        start: || SingleNode::start(Sandbox::new()),
        cause: |node| node.client().run("DROP DATABASE d"),
        remedy: |node| node.client().run("CREATE DATABASE d"),
    },
    Trouble {
        name: "limit of tag values",
        rules: &["PointsRejected"],
        start: || {
            SingleNode::start(Sandbox::new().with(
                "cardinality",
                "max_tag_values_per_measurement",
                "1",
            ))
        },
        cause: |node| node.sender = |node| node.write(&format!("m,id={} v=1", new_id())),
        remedy: |node| node.sender = |node| node.write(&format!("m id={}i,v=1", new_id())),
    },
    Trouble {
        name: "broken lines over UDP",
        rules: &["PointsRejected"],
        start: SingleNode::with_udp,
        cause: |node| node.sender = |node| node.send_datagram("m v="),
        remedy: |node| node.sender = |node| node.send_datagram("m v=1"),
    },
    Trouble {
        name: "rate limit",
        rules: &["WritesRefused"],
        start: SingleNode::with_rate_limit,
        cause: |node| node.sender = |node| (0..20).for_each(|_| node.write("m v=1")),
        remedy: |node| node.sender = |node| node.write(&["m v=1"; 20].join("\n")),
    },
    Trouble {
        name: "continuous query without its target",
        rules: &["ContinuousQueriesFail"],
        start: SingleNode::with_continuous_query,
        cause: |node| node.client().run("DROP RETENTION POLICY long ON d"),
        remedy: |node| node.client().run(CREATE_TARGET),
    },
    Trouble {
        name: "outage of S3",
        rules: &["BucketUnreachable"],
        start: SingleNode::with_bucket,
        cause: |node| {
            node.set_outage(true);
            node.write_file();
            node.wait_for_sample("hyperbytedb_bucket_waiting_files 1");
        },
        remedy: |node| {
            node.set_outage(false);
            node.wait_for_sample("hyperbytedb_bucket_waiting_files 0");
        },
    },
];

const DISK_TROUBLES: &[Trouble<SingleNode>] = &[
    Trouble {
        name: "no inodes",
        rules: &["WritesRefused"],
        start: SingleNode::on_small_disk,
        cause: |node| node.disk().fill_inodes(),
        remedy: |node| node.disk().free_inodes(),
    },
    Trouble {
        name: "no space",
        rules: &["DiskFull", "CompactionFailing"],
        start: SingleNode::on_small_disk,
        cause: |node| {
            node.write_file();
            node.write_file();
            node.disk().fill();
            assert!(!node.try_compact());
            node.wait_for_sample("hyperbytedb_compaction_errors_total 1");
        },
        remedy: |node| {
            node.disk().free_space();
            wait::until("a compaction", || node.try_compact().then_some(()));
        },
    },
];

const CLUSTER_TROUBLES: &[Trouble<ExportingCluster>] = &[
    Trouble {
        name: "crashing replicator",
        rules: &["RestartLoop"],
        start: || ExportingCluster::start(1),
        cause: |nodes| nodes.is_crashing = true,
        remedy: |nodes| nodes.is_crashing = false,
    },
    Trouble {
        name: "no majority",
        rules: &["NoLeader", "IcebergNoExporter"],
        start: || ExportingCluster::start(2),
        cause: |nodes| nodes.cluster.nodes[1].kill_replicator(),
        remedy: |nodes| nodes.cluster.nodes[1].start_replicator(),
    },
];

#[test]
fn trouble_of_a_node_raises_its_alert_until_the_remedy() {
    check_troubles(NODE_TROUBLES);
}

#[test]
fn trouble_of_a_disk_raises_its_alert_until_the_remedy_as_root() {
    check_troubles(DISK_TROUBLES);
}

#[test]
fn trouble_of_a_cluster_raises_its_alert_until_the_remedy() {
    check_troubles(CLUSTER_TROUBLES);
}

fn new_id() -> u128 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros()
}

/// A node with the database `d`, and a sender that ignores its answers.
struct SingleNode {
    node: Node,
    sender: fn(&SingleNode),
    disk: Option<SmallDisk>,
    bucket: Option<(HttpFaultProxy, S3Service)>,
    sandbox: Sandbox,
}

impl SingleNode {
    fn start(sandbox: Sandbox) -> Self {
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        Self {
            node,
            sender: |node| node.write("m v=1"),
            disk: None,
            bucket: None,
            sandbox,
        }
    }

    fn with_udp() -> Self {
        let sandbox = Sandbox::new().with("udp", "enabled", "true").with(
            "udp",
            "bind_address",
            "'127.0.0.1:0'",
        );
        Self::start(sandbox)
    }

    fn with_rate_limit() -> Self {
        let sandbox = Sandbox::new().with("rate_limit", "enabled", "true").with(
            "rate_limit",
            "max_requests_per_second",
            "2",
        );
        Self::start(sandbox)
    }

    fn with_continuous_query() -> Self {
        let node = Self::start(Sandbox::new().with("continuous_queries", "run_interval", "'1s'"));
        node.client().run(CREATE_TARGET);
        node.client()
            .run("CREATE CONTINUOUS QUERY c ON d BEGIN SELECT mean(v) INTO d.long.r FROM m GROUP BY time(1s) END");
        node
    }

    fn with_bucket() -> Self {
        let service = S3Service::s3s();
        let proxy = HttpFaultProxy::start(service.url().trim_start_matches("http://"), 0);
        let mut sandbox = Sandbox::new();
        MirrorObjects::configure(&service, &mut sandbox);
        sandbox.set("storage.s3", "endpoint", &format!("{:?}", proxy.url()));
        Self {
            sender: |_| {},
            bucket: Some((proxy, service)),
            ..Self::start(sandbox)
        }
    }

    fn on_small_disk() -> Self {
        let sandbox = Sandbox::new().with("storage", "disk_min_free_mb", "32");
        let disk = SmallDisk::mount(&sandbox.data_dir(), 96);
        Self {
            disk: Some(disk),
            ..Self::start(sandbox)
        }
    }

    fn client(&self) -> &Client {
        self.node.client()
    }

    fn disk(&self) -> &SmallDisk {
        self.disk.as_ref().unwrap()
    }

    fn set_outage(&self, is_out: bool) {
        let (proxy, _) = self.bucket.as_ref().unwrap();
        proxy.set_outage(is_out);
    }

    fn write(&self, lines: &str) {
        self.client().try_write("d", lines).unwrap();
    }

    /// Adds a data file. All of them belong to one table and day.
    fn write_file(&self) {
        self.client().write("d", "old v=1 1");
        self.client().flush();
    }

    fn send_datagram(&self, text: &str) {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let listener = self.node.listener_addresses("UDP")[0];
        socket.send_to(text.as_bytes(), listener).unwrap();
    }

    fn try_compact(&self) -> bool {
        let mut command = self
            .sandbox
            .command(&["compact", "--wait", "--url", self.node.url()]);
        command.output().unwrap().status.success()
    }

    fn wait_for_sample(&self, sample: &str) {
        wait::until(sample, || {
            let metrics = self.client().get("/metrics").text();
            metrics.lines().any(|line| line == sample).then_some(())
        });
    }
}

impl Installation for SingleNode {
    fn targets(&self) -> Targets {
        Targets {
            databases: vec![self.node.address().to_string()],
            replicators: Vec::new(),
        }
    }

    fn work(&mut self) {
        (self.sender)(self);
    }
}

/// A cluster that exports Iceberg tables.
struct ExportingCluster {
    cluster: Cluster,
    is_crashing: bool,
    _location: TempDir,
}

impl ExportingCluster {
    fn start(node_count: usize) -> Self {
        let location = tempfile::tempdir().unwrap();
        let mut cluster = Cluster::new(node_count).with_elections();
        cluster.set("iceberg", "location", &quote_path(location.path()));
        Self {
            cluster: cluster.start_all(),
            is_crashing: false,
            _location: location,
        }
    }
}

impl Installation for ExportingCluster {
    fn targets(&self) -> Targets {
        Targets::from_cluster(&self.cluster)
    }

    fn work(&mut self) {
        // Prometheus must have the chance to see each life of the replicator.
        let node = &mut self.cluster.nodes[0];
        if self.is_crashing && node.replicator_metric("uptime_seconds") > Some(1.5) {
            node.kill_replicator();
            node.start_replicator();
        }
    }
}
