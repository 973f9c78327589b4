//! Migration steps through a node of a cluster that has not yet received the points of the previous step.

use std::cell::Cell;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use process_tests::fault_proxy::{FaultProxy, LinkFaults};
use process_tests::{Cluster, wait};

use super::finish::{backdate, point_count, small_influxdb};
use super::{CommandOutput, START_NS, path_str};

const PUNCTUAL: usize = 0;
const LAGGING: usize = 2;
/// Well below the time for which the nodes wait for each other's points.
const MAX_LAG: Duration = Duration::from_secs(30);

/// Three nodes, two of which make the quorum of a run. Points reach the third through a proxy, while schema changes and
/// clients reach it directly.
struct LaggingCluster {
    cluster: Cluster,
    proxy: FaultProxy,
    last_run_duration: Cell<Duration>,
}

impl LaggingCluster {
    fn start() -> Self {
        let mut cluster = Cluster::new(3).with_elections();
        cluster.set("cluster", "heartbeat_interval_secs", "1");
        cluster.set("cluster", "heartbeat_miss_threshold", "60");
        cluster.set("cluster", "anti_entropy_enabled", "false");

        let proxy = FaultProxy::start("127.0.0.1", &cluster.nodes[LAGGING].address);
        let lagging = &mut cluster.nodes[LAGGING];
        lagging.address = proxy.address().to_string();
        let address = format!("{:?}", lagging.address);
        lagging.sandbox.set("cluster", "cluster_addr", &address);
        cluster.set_peers(&[0, 1, 2]);

        Self {
            cluster: cluster.start_all(),
            proxy,
            last_run_duration: Cell::default(),
        }
    }

    fn command(&self, index: usize, arguments: &[&str], source: &Path) -> Command {
        let node = &self.cluster.nodes[index];
        let mut command = node.sandbox.command(&["migrate"]);
        command.args(arguments);
        command.args(["--to", node.client().url(), "--from", path_str(source)]);
        command
    }

    fn migrate(&self, index: usize, arguments: &[&str], source: &Path) -> CommandOutput {
        let start = Instant::now();
        let output = self.command(index, arguments, source).output();
        self.last_run_duration.set(start.elapsed());
        output.unwrap().into()
    }

    fn hold_points_back(&self) {
        self.proxy.set(LinkFaults::BLOCKED, LinkFaults::default());
    }

    /// Starts a command on the lagging node, and lets the points through only after that.
    fn migrate_while_lagging(&self, arguments: &[&str], source: &Path) -> CommandOutput {
        let mut command = self.command(LAGGING, arguments, source);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();

        // By then, a command that does not wait for the points has compared without them.
        let lag = Duration::from_secs(2) + self.last_run_duration.get() * 2;
        wait::within(lag.min(MAX_LAG), || child.try_wait().unwrap());
        self.proxy.heal();
        child.wait_with_output().unwrap().into()
    }
}

/// Returns an idle copy of an InfluxDB's directory, and the directory itself, which has one more point.
fn outdated_and_current_directory() -> (tempfile::TempDir, tempfile::TempDir) {
    let influxdb = small_influxdb();
    let outdated = influxdb.copy_files();
    backdate(outdated.path());

    let line = format!("m v=2 {}", START_NS + 1);
    influxdb.client().write("d", &line);
    (outdated, influxdb.stop())
}

#[test]
fn finish_on_a_node_that_lags_behind_the_forced_run_accepts_its_directory() {
    let files = small_influxdb().stop();
    backdate(files.path());
    let target = LaggingCluster::start();

    target.hold_points_back();
    target
        .migrate(PUNCTUAL, &["run", "--force"], files.path())
        .assert(0, "equal");

    target
        .migrate_while_lagging(&["finish"], files.path())
        .assert(0, "migration finished");
    assert_eq!(point_count(target.cluster.client(LAGGING), "d"), 1);
}

#[test]
fn finish_on_a_node_that_lags_behind_a_newer_run_refuses_an_outdated_directory() {
    let (outdated, current) = outdated_and_current_directory();
    let target = LaggingCluster::start();
    target
        .migrate(PUNCTUAL, &["run"], outdated.path())
        .assert(0, "equal");
    target.cluster.wait_for_count("SELECT count(v) FROM m", 1);

    target.hold_points_back();
    target
        .migrate(PUNCTUAL, &["run"], current.path())
        .assert(0, "equal");

    target
        .migrate_while_lagging(&["finish"], outdated.path())
        .assert(1, "would undo newer");
    target.cluster.wait_for_count("SELECT count(v) FROM m", 2);
}

#[test]
fn forced_run_on_a_lagging_node_removes_points_on_their_way_so_that_finish_succeeds() {
    let (outdated, current) = outdated_and_current_directory();
    let target = LaggingCluster::start();
    target
        .migrate(PUNCTUAL, &["run"], outdated.path())
        .assert(0, "equal");
    target.cluster.wait_for_count("SELECT count(v) FROM m", 1);

    target.hold_points_back();
    target
        .migrate(PUNCTUAL, &["run"], current.path())
        .assert(0, "equal");

    target
        .migrate_while_lagging(&["run", "--force"], outdated.path())
        .assert(0, "equal");
    target.cluster.wait_in_sync(PUNCTUAL);
    target
        .migrate(PUNCTUAL, &["finish"], outdated.path())
        .assert(0, "migration finished");
    target.cluster.wait_for_count("SELECT count(v) FROM m", 1);
}
