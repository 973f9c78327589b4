//! A bucket loses no point because its node stopped, was reset, or was recovered somewhere else.

use std::fs;

use process_tests::http_faults::HttpFaultProxy;
use process_tests::mirror::{MirrorObjects, wait_for_refusal};
use process_tests::{DiskSnapshot, Node, S3Service, Sandbox, tools, wait};

const DAY_NS: u64 = 86_400_000_000_000;
const RECOVER: [&str; 4] = ["recover", "--from", "s3", "--force"];

struct Fixture {
    service: S3Service,
    bucket: MirrorObjects,
}

impl Fixture {
    fn new() -> Self {
        let service = S3Service::s3s();
        let bucket = MirrorObjects::new(&service, 1);
        Self { service, bucket }
    }

    fn machine(&self) -> Sandbox {
        let mut sandbox = Sandbox::new().with("compaction", "enabled", "false");
        MirrorObjects::configure(&self.service, &mut sandbox);
        sandbox
    }

    /// Starts a node whose first point is in the bucket.
    fn start(&self, sandbox: &Sandbox) -> Node {
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        self.upload_point(sandbox, &node, 0);
        node
    }

    fn upload_point(&self, sandbox: &Sandbox, node: &Node, time_ns: u64) {
        node.client().write("d", &format!("m v=1 {time_ns}"));
        self.bucket.wait_until_equal_to(sandbox, node.client());
    }

    /// Stops a node with one point that is reset to a snapshot, while its bucket has two.
    fn reset_node(&self, sandbox: &Sandbox) {
        self.start(sandbox).stop();
        let snapshot = DiskSnapshot::take(sandbox);
        let node = sandbox.start();
        self.upload_point(sandbox, &node, DAY_NS);
        node.stop();
        snapshot.apply_to(sandbox);
    }
}

fn count(node: &Node) -> u64 {
    let rows = node.client().rows("d", "SELECT count(v) FROM m");
    rows[0][1].as_u64().unwrap()
}

#[track_caller]
fn recover(sandbox: &Sandbox) -> String {
    let (is_recovered, output) = sandbox.run_with_config(&RECOVER);
    assert!(is_recovered, "{output}");
    output
}

fn compact(sandbox: &Sandbox, node: &Node) {
    tools::run(&mut sandbox.command(&["compact", "--wait", "--url", node.url()]));
}

#[test]
fn clean_stop_uploads_the_last_flush_and_needs_no_wait_for_a_recovery() {
    let fixture = Fixture::new();
    let sandbox = fixture.machine();
    let node = fixture.start(&sandbox);
    node.client().write("d", &format!("m v=1 {DAY_NS}"));
    node.stop();
    assert!(sandbox.log().contains("the bucket has all data files"));

    let other = fixture.machine();
    let output = recover(&other);
    assert!(
        output.contains("stopped at") && !output.contains("watching"),
        "{output}"
    );
    assert_eq!(count(&other.start()), 2);
}

#[test]
fn stop_during_an_outage_names_the_files_that_are_left() {
    let fixture = Fixture::new();
    let proxy = HttpFaultProxy::start(fixture.service.url().trim_start_matches("http://"), 0);
    let sandbox = (fixture.machine()).with("storage.s3", "endpoint", &format!("{:?}", proxy.url()));
    let node = fixture.start(&sandbox);
    proxy.set_outage(true);
    node.client().write("d", &format!("m v=1 {DAY_NS}"));
    node.stop();

    let log = sandbox.log();
    let line = log
        .lines()
        .find(|line| line.contains("not known to be in the bucket"));
    let line = line.unwrap_or_else(|| panic!("{log}"));
    assert!(
        line.contains("1970-01-02") && !line.contains("1970-01-01"),
        "{line}"
    );
}

#[test]
fn node_starts_although_its_own_bucket_has_become_read_only() {
    let fixture = Fixture::new();
    let sandbox = fixture.machine();
    fixture.start(&sandbox).stop();

    let deny_writes = |head: &str, _: &[u8]| {
        let denial = ("403 Forbidden", "<Error><Code>AccessDenied</Code></Error>");
        head.starts_with("PUT").then_some(denial)
    };
    let target = fixture.service.url().trim_start_matches("http://");
    let proxy = HttpFaultProxy::with_interceptor(target, 0, Box::new(deny_writes));
    let sandbox = sandbox.with("storage.s3", "endpoint", &format!("{:?}", proxy.url()));
    let node = sandbox.start();
    assert_eq!(count(&node), 1);
    let health = node.client().get("/health").text();
    assert!(health.contains("AccessDenied"), "{health}");
}

#[test]
fn recovery_beside_a_running_owner_is_refused_and_deletes_nothing() {
    let fixture = Fixture::new();
    let sandbox = fixture.machine();
    let node = fixture.start(&sandbox);

    let mut trial = fixture.machine().with("storage", "backend", "'local'");
    let unrelated = trial.start();
    unrelated.client().run("CREATE DATABASE d");
    unrelated.client().write("d", "m v=1 1\nm v=1 2\nm v=1 3");
    unrelated.stop();
    trial.set("storage", "backend", "'s3'");
    let (is_recovered, output) = trial.run_with_config(&RECOVER);
    assert!(
        !is_recovered && output.contains("still running"),
        "{output}"
    );

    trial.set("storage", "backend", "'local'");
    assert_eq!(count(&trial.start()), 3);
    fixture.upload_point(&sandbox, &node, DAY_NS);
}

#[test]
fn recovered_node_does_not_start_if_the_owner_has_run_again() {
    let fixture = Fixture::new();
    let sandbox = fixture.machine();
    fixture.start(&sandbox).stop();
    let trial = fixture.machine();
    recover(&trial);

    let node = sandbox.start();
    let output = trial.run_until_exit().output;
    assert!(output.contains("has run again"), "{output}");
    fixture.upload_point(&sandbox, &node, DAY_NS);
}

#[test]
fn reset_node_serves_but_leaves_its_bucket_unchanged_until_it_is_recovered() {
    let fixture = Fixture::new();
    let mut sandbox = fixture.machine();
    fixture.reset_node(&sandbox);
    let files = fixture.bucket.data_files();
    let beat = fixture.bucket.beat();

    sandbox.set("storage.s3", "cache_max_mb", "0");
    let node = sandbox.start();
    let refusal = wait_for_refusal(node.client());
    assert!(refusal.contains("was reset"), "{refusal}");
    node.client().write("d", "m v=1 5\nm v=1 6");
    assert_eq!(count(&node), 3);
    node.stop();
    assert_eq!(sandbox.data_files(".away").len(), 0);
    assert_eq!(fixture.bucket.manifest_files(), files);
    assert_eq!(fixture.bucket.data_files(), files);
    assert_eq!(fixture.bucket.beat(), beat);

    recover(&sandbox);
    let node = sandbox.start();
    assert_eq!(count(&node), 2);
    assert_eq!(node.client().get("/health").status, 200);
}

#[test]
fn reset_node_takes_its_bucket_over_when_the_owner_object_is_deleted() {
    let fixture = Fixture::new();
    let sandbox = fixture.machine();
    fixture.reset_node(&sandbox);
    let node = sandbox.start();
    let _refusal = wait_for_refusal(node.client());

    fs::remove_file(fixture.bucket.path("owner")).unwrap();
    fixture.bucket.wait_until_equal_to(&sandbox, node.client());
    assert_eq!(fixture.bucket.data_files().len(), 1);
    assert_eq!(node.client().get("/health").status, 200);
}

#[test]
fn takeover_is_refused_while_the_bucket_lacks_an_evicted_file() {
    let fixture = Fixture::new();
    let sandbox = fixture.machine().with("storage.s3", "cache_max_mb", "0");
    let node = fixture.start(&sandbox);
    wait::until("the file is evicted", || {
        sandbox.data_files(".parquet").is_empty().then_some(())
    });
    node.stop();
    let evicted = fixture.bucket.data_files().pop_first().unwrap();
    let snapshot = DiskSnapshot::take(&sandbox);

    let node = sandbox.start();
    node.client().write("d", "m v=1 1");
    compact(&sandbox, &node);
    fixture.bucket.wait_until_equal_to(&sandbox, node.client());
    node.stop();
    let compacted = fixture.bucket.data_files();
    assert!(!compacted.contains(&evicted));

    snapshot.apply_to(&sandbox);
    fs::remove_file(fixture.bucket.path("owner")).unwrap();
    let node = sandbox.start();
    let refusal = wait_for_refusal(node.client());
    assert!(refusal.contains(&evicted), "{refusal}");
    node.stop();
    assert_eq!(fixture.bucket.manifest_files(), compacted);
    assert!(!fixture.bucket.path("owner").exists());
}

#[test]
fn node_that_has_lost_its_bucket_deletes_none_of_its_obsolete_files() {
    let fixture = Fixture::new();
    let sandbox = fixture.machine().with("storage.s3", "delete_after", "'4s'");
    let node = fixture.start(&sandbox);
    fixture.upload_point(&sandbox, &node, 1);
    compact(&sandbox, &node);
    wait::until("the compacted file is uploaded", || {
        (fixture.bucket.manifest_files().len() == 1).then_some(())
    });

    fs::write(fixture.bucket.path("owner"), "0123456789abcdef").unwrap();
    let files = fixture.bucket.data_files();
    let _refusal = wait_for_refusal(node.client());
    // The second failure comes after the files are due.
    wait::until("two passes fail", || {
        let metrics = node.client().get("/metrics").text();
        let mut lines = metrics.lines();
        let failures =
            lines.find_map(|line| line.strip_prefix("hyperbytedb_bucket_failures_total "))?;
        (failures.parse::<f64>().ok()? >= 2.0).then_some(())
    });
    assert_eq!(fixture.bucket.data_files(), files);
}

#[test]
fn clone_of_a_running_node_is_refused_and_the_original_goes_on() {
    let fixture = Fixture::new();
    let sandbox = fixture.machine();
    let node = fixture.start(&sandbox);
    let snapshot = node.frozen(|| DiskSnapshot::take(&sandbox));
    // The first one may have a mark from before the snapshot.
    fixture.bucket.wait_for_beats(2);

    let clone = fixture.machine();
    snapshot.apply_to(&clone);
    let _refusal = wait_for_refusal(clone.start().client());
    fixture.upload_point(&sandbox, &node, DAY_NS);
}

#[test]
fn bucket_of_an_earlier_release_gets_a_mark_and_keeps_its_files() {
    let fixture = Fixture::new();
    let sandbox = fixture.machine();
    fixture.start(&sandbox).kill();
    let files = fixture.bucket.data_files();
    fs::remove_file(fixture.bucket.path("mark")).unwrap();

    let node = sandbox.start();
    fixture.upload_point(&sandbox, &node, DAY_NS);
    assert!(fixture.bucket.data_files().is_superset(&files));
    assert!(fixture.bucket.beat()["mark"].is_string());
}
