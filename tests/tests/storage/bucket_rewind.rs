//! A bucket changes behind its node's back: it is put back to a snapshot, or loses an object.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use process_tests::bucket_snapshot::BucketSnapshot;
use process_tests::http_faults::HttpFaultProxy;
use process_tests::mirror::{MirrorObjects, refusal, wait_for_refusal};
use process_tests::{DiskSnapshot, Node, S3Service, Sandbox, tools, wait};

const DAY_NS: u64 = 86_400_000_000_000;

struct Fixture {
    service: S3Service,
    bucket: MirrorObjects,
    sandbox: Sandbox,
}

impl Fixture {
    fn new() -> Self {
        let service = S3Service::s3s();
        let mut sandbox = Sandbox::new().with("compaction", "enabled", "false");
        MirrorObjects::configure(&service, &mut sandbox);
        Self {
            bucket: MirrorObjects::new(&service, 1),
            service,
            sandbox,
        }
    }

    fn start(&self) -> Node {
        let node = self.sandbox.start();
        node.client().run("CREATE DATABASE d");
        node
    }

    fn upload_point(&self, node: &Node, time_ns: u64) {
        node.client().write("d", &format!("m v=1 {time_ns}"));
        self.bucket
            .wait_until_equal_to(&self.sandbox, node.client());
    }

    fn compact(&self, node: &Node) {
        tools::run(
            &mut self
                .sandbox
                .command(&["compact", "--wait", "--url", node.url()]),
        );
        self.bucket
            .wait_until_equal_to(&self.sandbox, node.client());
    }

    fn wait_for_eviction(&self) {
        wait::until("all files are evicted", || {
            self.sandbox.data_files(".parquet").is_empty().then_some(())
        });
    }

    /// Replaces the node by what the bucket has, and counts its points.
    fn count_after_recovery(&self, node: Node) -> usize {
        node.stop();
        let (is_recovered, output) = self
            .sandbox
            .run_with_config(&["recover", "--from", "s3", "--force"]);
        assert!(is_recovered, "{output}");
        self.sandbox
            .start()
            .client()
            .rows("d", "SELECT v FROM m")
            .len()
    }
}

#[test]
fn bucket_that_is_put_back_under_a_running_node_gets_the_later_files_again() {
    let fixture = Fixture::new();
    let node = fixture.start();
    fixture.upload_point(&node, 1);
    let snapshot = node.frozen(|| BucketSnapshot::take(&fixture.bucket));

    fixture.upload_point(&node, 2);
    fixture.upload_point(&node, DAY_NS);
    fixture.compact(&node);
    snapshot.rewind_under(&fixture.bucket, &node);

    fixture
        .bucket
        .wait_until_equal_to(&fixture.sandbox, node.client());
    assert_eq!(node.client().get("/health").status, 200);
    assert_eq!(fixture.count_after_recovery(node), 3);
}

#[test]
fn file_whose_object_is_missing_or_shorter_is_uploaded_again_before_it_is_evicted() {
    for leftover in [None, Some("PAR1")] {
        let mut fixture = Fixture::new();
        let objects = fixture.service.object_path("");
        let has_lost = AtomicBool::new(false);
        // The first file is acknowledged, but not stored.
        let lose_first_file = move |head: &str, _: &[u8]| {
            let (key, _) = head.strip_prefix("PUT /files/")?.split_once(".parquet")?;
            if has_lost.swap(true, Ordering::SeqCst) {
                return None;
            }
            if let Some(content) = leftover {
                let path = objects.join(format!("{key}.parquet"));
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, content).unwrap();
            }
            Some(("200 OK", ""))
        };
        let target = fixture.service.url().trim_start_matches("http://");
        let proxy = HttpFaultProxy::with_interceptor(target, 0, Box::new(lose_first_file));
        fixture
            .sandbox
            .set("storage.s3", "endpoint", &format!("{:?}", proxy.url()));
        fixture.sandbox.set("storage.s3", "cache_max_mb", "0");

        let node = fixture.start();
        node.client().write("d", "m v=1 1");
        node.client().flush();
        fixture.wait_for_eviction();
        assert!(fixture.sandbox.log().contains("its local copy stays"));
        assert_eq!(fixture.count_after_recovery(node), 1);
    }
}

/// Deletes and creates the objects that a refusal names.
fn follow_advice(bucket: &MirrorObjects, advice: &str) {
    for step in advice.split("the object s3://files/node-1/").skip(1) {
        let (key, rest) = step.split_once(' ').unwrap();
        match rest.strip_prefix("with the text ") {
            Some(rest) => fs::write(bucket.path(key), rest.split(';').next().unwrap()).unwrap(),
            None => fs::remove_file(bucket.path(key)).unwrap(),
        }
    }
}

#[test]
fn advice_to_a_reset_node_whose_evicted_file_was_replaced_ends_with_a_working_mirror() {
    let mut fixture = Fixture::new();
    fixture.sandbox.set("storage.s3", "cache_max_mb", "0");
    let node = fixture.start();
    fixture.upload_point(&node, 1);
    fixture.wait_for_eviction();
    node.stop();
    let snapshot = DiskSnapshot::take(&fixture.sandbox);

    let node = fixture.sandbox.start();
    fixture.upload_point(&node, 2);
    fixture.compact(&node);
    node.stop();
    snapshot.apply_to(&fixture.sandbox);

    let node = fixture.sandbox.start();
    let client = node.client();
    let first_advice = wait_for_refusal(client);
    follow_advice(&fixture.bucket, &first_advice);
    let second_advice = wait::until("other advice", || {
        refusal(client).filter(|advice| *advice != first_advice)
    });
    follow_advice(&fixture.bucket, &second_advice);
    wait::until("the refusal ends", || {
        refusal(client).is_none().then_some(())
    });
    let health = client.get("/health").text();
    assert!(!health.contains("node-1/owner"), "{health}");

    // What is left is a lost file, which the manual says to drop.
    wait::until("the lost file is named", || {
        client
            .get("/health")
            .text()
            .contains("cannot be read")
            .then_some(())
    });
    let delete = format!("DELETE FROM m WHERE time < {DAY_NS}");
    assert_eq!(client.try_query("d", &delete).unwrap().status, 200);
    fixture.upload_point(&node, DAY_NS);
    wait::until("the node is healthy", || {
        (client.get("/health").status == 200).then_some(())
    });
    assert_eq!(fixture.count_after_recovery(node), 1);
}
