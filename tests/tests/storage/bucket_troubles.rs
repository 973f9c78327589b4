//! A node with S3 whose disk is small, or whose bucket is full, has lost objects, or answers in an unusual way.

mod exports;
mod keys;
mod promql;
mod refusals;
mod repair;
mod skipped_files;
mod small_disk;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use process_tests::http_faults::HttpFaultProxy;
use process_tests::mirror::MirrorObjects;
use process_tests::{Node, S3Service, Sandbox, wait};

/// Gets the head of a request, and may return a status and a body to respond with instead of the service.
type Responder = Box<dyn Fn(&str) -> Option<(&'static str, &'static str)> + Send>;

struct Fixture {
    bucket: MirrorObjects,
    sandbox: Sandbox,
    responder: Arc<Mutex<Responder>>,
    _proxy: HttpFaultProxy,
    service: S3Service,
}

impl Fixture {
    fn new() -> Self {
        let service = S3Service::s3s();
        let responder: Arc<Mutex<Responder>> = Arc::new(Mutex::new(Box::new(|_| None)));
        let current = responder.clone();
        let proxy = HttpFaultProxy::with_interceptor(
            service.url().trim_start_matches("http://"),
            0,
            Box::new(move |head, _| current.lock().unwrap()(head)),
        );

        let mut sandbox = Sandbox::new().with("compaction", "enabled", "false");
        MirrorObjects::configure(&service, &mut sandbox);
        sandbox.set("storage.s3", "endpoint", &format!("{:?}", proxy.url()));
        Self {
            bucket: MirrorObjects::new(&service, 1),
            sandbox,
            responder,
            _proxy: proxy,
            service,
        }
    }

    fn respond_with(
        &self,
        responder: impl Fn(&str) -> Option<(&'static str, &'static str)> + Send + 'static,
    ) {
        *self.responder.lock().unwrap() = Box::new(responder);
    }

    /// Starts a node, and waits until the bucket has these points of the database `d`.
    fn start_with(&self, lines: &str) -> Node {
        let node = self.sandbox.start();
        node.client().run("CREATE DATABASE d");
        self.upload(&node, "d", lines);
        node
    }

    fn upload(&self, node: &Node, database: &str, lines: &str) {
        node.client().write(database, lines);
        self.bucket
            .wait_until_equal_to(&self.sandbox, node.client());
    }

    fn wait_for_eviction(&self) {
        wait::until("all files are evicted", || {
            self.sandbox.data_files(".parquet").is_empty().then_some(())
        });
    }

    /// The path of a measurement's only file, and that of its object.
    fn file_and_object(&self, measurement: &str) -> (String, PathBuf) {
        let mut paths = self.bucket.data_files().into_iter();
        let path = paths.find(|path| path.contains(&format!("/{measurement}/")));
        let path = path.unwrap();
        let object = self.bucket.path("data").join(&path);
        (path, object)
    }
}

/// Waits until `/health` has a text, and returns all that it says.
fn wait_for_health(node: &Node, text: &str) -> String {
    wait::eventually(|| {
        let health = node.client().get("/health").text();
        assert!(health.contains(text), "{health}");
        health
    })
}

fn is_file_request(head: &str, method: &str) -> bool {
    let request_line = head.lines().next().unwrap();
    request_line.starts_with(method) && request_line.contains(".parquet")
}
