//! Uploads of large files: resuming, checksums, and aborting those that were abandoned.
//!
//! The tests whose names begin with `minio_` run against a real MinIO, with `make minio`.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use process_tests::http_faults::HttpFaultProxy;
use process_tests::random::SeededRng;
use process_tests::{Node, S3Service, Sandbox, wait};
use s3::{Bucket, BucketSettings};
use tempfile::TempDir;

use crate::bucket_contract::{block_on, settings};

/// The size of the first two of the three parts of a [`LargeFile`].
const TWO_PARTS_BYTES: usize = 16 << 20;

/// A file of three parts.
struct LargeFile {
    content: Vec<u8>,
    directory: TempDir,
}

impl LargeFile {
    fn new() -> Self {
        Self {
            content: (0..4_200_000_u32).flat_map(u32::to_le_bytes).collect(),
            directory: tempfile::tempdir().unwrap(),
        }
    }

    fn write(&self, content: &[u8]) -> PathBuf {
        let path = self.directory.path().join("large");
        std::fs::write(&path, content).unwrap();
        path
    }

    fn bytes(&self) -> u64 {
        self.content.len() as u64
    }

    /// Leaves an upload with two parts behind: the file on disk is too short for the third.
    async fn upload_partly(&self, bucket: &Bucket, key: &str) {
        let path = self.write(&self.content[..TWO_PARTS_BYTES]);
        assert!(bucket.put_file(key, &path, self.bytes()).await.is_err());
    }

    /// The content with the first two parts zeroed, which shows whether an upload has read them again.
    fn zeroed(&self) -> Vec<u8> {
        let mut zeroed = self.content.clone();
        zeroed[..TWO_PARTS_BYTES].fill(0);
        zeroed
    }

    /// Uploads the zeroed content, and returns true if the object was completed from earlier parts instead.
    async fn upload_resumes(&self, bucket: &Bucket, key: &str) -> bool {
        let path = self.write(&self.zeroed());
        bucket.put_file(key, &path, self.bytes()).await.unwrap();
        let object = bucket.get(key).await.unwrap().unwrap();
        assert!(object == self.content || object == self.zeroed());
        object == self.content
    }
}

/// A proxy in front of a service. It records requests, refuses writes without a length, and can fail parts or list
/// uploads only by their exact key.
struct UploadProxy {
    proxy: HttpFaultProxy,
    state: Arc<UploadProxyState>,
}

#[derive(Default)]
struct UploadProxyState {
    /// The head of each request in lower case, followed by its body if it is a `POST`.
    requests: Mutex<Vec<String>>,
    /// Fails the second part of every upload.
    fails_parts: AtomicBool,
    /// Fails one part, as AWS does if its checksum algorithm is not that of the upload.
    rejects_next_part: AtomicBool,
    /// Lists nothing unless the prefix is the key of a data file, like a MinIO that has no upload in its cache.
    lists_exact_keys_only: AtomicBool,
}

impl UploadProxyState {
    fn intercept(&self, head: &str, body: &[u8]) -> Option<(&'static str, &'static str)> {
        let mut request = head.to_lowercase();
        let line = request.lines().next()?.to_string();
        if line.starts_with("post") {
            request.push_str(&String::from_utf8_lossy(body));
        }
        self.requests.lock().unwrap().push(request);
        let is_part = line.contains("partnumber=");
        let is_listing = line.starts_with("get") && line.contains("?uploads");
        let has_length = head.to_lowercase().contains("\ncontent-length:");
        if (line.starts_with("put") || line.starts_with("post")) && !has_length {
            // Some services are that strict.
            Some((
                "411 Length Required",
                "<Error><Code>MissingContentLength</Code></Error>",
            ))
        } else if is_part && self.rejects_next_part.swap(false, Ordering::SeqCst) {
            let error = "<Error><Code>InvalidRequest</Code><Message>Checksum Type mismatch</Message></Error>";
            Some(("400 Bad Request", error))
        } else if line.contains("partnumber=2") && self.fails_parts.load(Ordering::SeqCst) {
            // The client library does not retry this error, which keeps the test short.
            Some((
                "400 Bad Request",
                "<Error><Code>IncompleteBody</Code></Error>",
            ))
        } else if is_listing
            && !line.contains(".parquet")
            && self.lists_exact_keys_only.load(Ordering::SeqCst)
        {
            let empty = "<ListMultipartUploadsResult></ListMultipartUploadsResult>";
            Some(("200 OK", empty))
        } else {
            None
        }
    }
}

impl UploadProxy {
    fn start(service: &S3Service) -> Self {
        let state = Arc::new(UploadProxyState::default());
        let shared = state.clone();
        let proxy = HttpFaultProxy::with_interceptor(
            service.url().trim_start_matches("http://"),
            0,
            Box::new(move |head, body| shared.intercept(head, body)),
        );
        Self { proxy, state }
    }

    async fn bucket(&self, service: &S3Service, send_checksums: bool) -> Bucket {
        let settings = BucketSettings {
            endpoint: self.proxy.url(),
            send_checksums,
            ..settings(service)
        };
        Bucket::open(&settings).await.unwrap()
    }

    /// The requests with this method that contain `text`.
    fn requests(&self, method: &str, text: &str) -> Vec<String> {
        let requests = self.state.requests.lock().unwrap();
        let is_selected = |request: &&String| request.starts_with(method) && request.contains(text);
        requests.iter().filter(is_selected).cloned().collect()
    }
}

#[test]
fn service_that_requires_a_length_accepts_an_upload_in_parts_and_a_copy() {
    let service = S3Service::s3s();
    let proxy = UploadProxy::start(&service);
    let file = LargeFile::new();
    let path = file.write(&file.content);

    block_on(async {
        let bucket = proxy.bucket(&service, false).await;
        bucket.put_file("large", &path, file.bytes()).await.unwrap();
        bucket.copy("large", "copy", file.bytes()).await.unwrap();

        assert!(bucket.get("copy").await.unwrap().unwrap() == file.content);
    });
}

/// A retry must resume the upload, because on a bad connection a large file may never get through in one attempt.
fn check_only_stale_uploads_are_aborted(service: &S3Service, encryption: &str) {
    block_on(async {
        let local_settings = BucketSettings {
            send_checksums: true,
            encryption: encryption.into(),
            ..settings(service)
        };
        let other_settings = BucketSettings {
            prefix: "a bc/".into(),
            ..settings(service)
        };
        let bucket = Bucket::open(&local_settings).await.unwrap();
        let other_node = Bucket::open(&other_settings).await.unwrap();
        let file = LargeFile::new();
        for key in ["data/kept", "data/given up", "backup/x"] {
            file.upload_partly(&bucket, key).await;
        }
        file.upload_partly(&other_node, "data/given up").await;
        let should_keep = |key: &str| key == "data/kept";
        bucket
            .abort_stale_uploads("data/", &should_keep)
            .await
            .unwrap();
        // This is a prefix of a key, but not a key.
        bucket.abort_uploads("data/k").await.unwrap();
        assert_eq!(service.incomplete_uploads(), 3);
        assert!(file.upload_resumes(&bucket, "data/kept").await);
        assert!(!file.upload_resumes(&bucket, "data/given up").await);
        assert!(file.upload_resumes(&other_node, "data/given up").await);
        bucket.abort_uploads("backup/x").await.unwrap();
        assert_eq!(service.incomplete_uploads(), 0);
        assert!(!bucket.is_versioning_enabled().await.unwrap());
    });
}

#[test]
fn stale_uploads_are_aborted_and_others_resume() {
    let service = S3Service::moto();
    check_only_stale_uploads_are_aborted(&service, "AES256");
}

#[test]
#[ignore = "needs MinIO: run `make minio`"]
fn minio_stale_uploads_are_aborted_and_others_resume() {
    check_only_stale_uploads_are_aborted(&S3Service::minio(), "");
}

#[test]
fn replaced_file_reuses_no_parts_and_leaves_none() {
    let service = S3Service::moto();
    block_on(async {
        let bucket = Bucket::open(&settings(&service)).await.unwrap();
        let file = LargeFile::new();
        let short = file.write(&file.content[..TWO_PARTS_BYTES]);
        let result = bucket.replace_file("x", &short, file.bytes()).await;
        assert!(result.is_err());
        assert_eq!(service.incomplete_uploads(), 0);
        file.upload_partly(&bucket, "x").await;
        let path = file.write(&file.zeroed());
        bucket.replace_file("x", &path, file.bytes()).await.unwrap();
        assert!(bucket.get("x").await.unwrap().unwrap() == file.zeroed());
    });
}

/// Uploads a file in two attempts with checksums, and returns the request that completes it.
async fn upload_with_checksums(service: &S3Service, proxy: &UploadProxy) -> String {
    let (bucket, file) = (proxy.bucket(service, true).await, LargeFile::new());
    file.upload_partly(&bucket, "x").await;
    assert!(file.upload_resumes(&bucket, "x").await);
    let algorithm = "x-amz-checksum-algorithm: crc32\r\n";
    assert_eq!(proxy.requests("post", algorithm).len(), 1);
    assert_eq!(proxy.requests("put", "x-amz-checksum-crc32").len(), 3);
    proxy.requests("post", "uploadid=").remove(0)
}

#[test]
fn upload_names_its_checksum_algorithm_only_if_checksums_are_on() {
    let service = S3Service::moto();
    let proxy = UploadProxy::start(&service);
    block_on(async {
        let plain = proxy.bucket(&service, false).await;
        assert!(!LargeFile::new().upload_resumes(&plain, "plain").await);
        assert_eq!(proxy.requests("", "checksum"), [""; 0]);
        upload_with_checksums(&service, &proxy).await;
    });
}

/// moto does not return the checksums of parts.
#[test]
#[ignore = "needs MinIO: run `make minio`"]
fn minio_completion_has_checksums_of_new_and_resumed_parts() {
    let service = S3Service::minio();
    let proxy = UploadProxy::start(&service);
    let completion = block_on(upload_with_checksums(&service, &proxy));
    let checksums = completion.matches("<ChecksumCRC32>").count();
    assert_eq!(checksums, 3, "{completion}");
}

#[test]
fn upload_that_cannot_be_resumed_starts_again() {
    let service = S3Service::moto();
    let proxy = UploadProxy::start(&service);
    block_on(async {
        let (bucket, file) = (proxy.bucket(&service, true).await, LargeFile::new());
        file.upload_partly(&bucket, "x").await;
        proxy.state.rejects_next_part.store(true, Ordering::SeqCst);
        assert!(!file.upload_resumes(&bucket, "x").await);
        assert_eq!(service.incomplete_uploads(), 0);
    });
}

#[test]
#[ignore = "needs MinIO: run `make minio`"]
fn minio_upload_survives_change_of_checksum_setting() {
    let service = S3Service::minio();
    let proxy = UploadProxy::start(&service);
    block_on(async {
        let file = LargeFile::new();
        for (key, had_checksums) in [("on", true), ("off", false)] {
            let before = proxy.bucket(&service, had_checksums).await;
            file.upload_partly(&before, key).await;
            let after = proxy.bucket(&service, !had_checksums).await;
            let _has_resumed = file.upload_resumes(&after, key).await;
            assert_eq!(service.incomplete_uploads(), 0, "{key}");
        }
    });
}

/// Creates a database with one data file that is too large for a single request.
fn write_large_file(node: &Node, database: &str) {
    let (client, mut rng) = (node.client(), SeededRng::new(1));
    client.run(&format!("CREATE DATABASE {database}"));
    for batch in 0..3 {
        let line = |time| format!("m v=\"{}\" {batch}{time:04}\n", rng.text(10_000));
        client.write(database, &(0..900).map(line).collect::<String>());
    }
}

fn check_node_aborts_uploads_of_dropped_files(service: &S3Service) {
    let proxy = UploadProxy::start(service);
    let state = &proxy.state;
    state.lists_exact_keys_only.store(true, Ordering::SeqCst);
    state.fails_parts.store(true, Ordering::SeqCst);
    let mut sandbox = service
        .configure(Sandbox::new())
        .with("flush", "wal_size_threshold_mb", "256")
        .with("storage", "backend", "\"s3\"")
        .with("storage.s3", "bucket", "\"files\"")
        .with(
            "storage.s3",
            "endpoint",
            &format!("{:?}", proxy.proxy.url()),
        );
    let wait_for_uploads = |count: usize| {
        wait::until(&format!("{count} incomplete uploads"), || {
            (service.incomplete_uploads() == count).then_some(())
        });
    };
    let node = sandbox.start();
    write_large_file(&node, "a");
    write_large_file(&node, "b");
    // The shutdown flushes each database into one file.
    node.stop();
    let node = sandbox.start();
    wait_for_uploads(2);
    node.client().run("DROP DATABASE a");
    wait_for_uploads(1);
    node.kill();
    // The other file goes while the node cannot abort its upload.
    sandbox.set("storage", "backend", "\"local\"");
    let node = sandbox.start();
    node.client().run("DROP DATABASE b");
    node.stop();
    assert_eq!(service.incomplete_uploads(), 1);
    sandbox.set("storage", "backend", "\"s3\"");
    let _node = sandbox.start();
    wait_for_uploads(0);
}

#[test]
fn node_aborts_uploads_of_dropped_files_without_listing_by_prefix() {
    let service = S3Service::moto();
    check_node_aborts_uploads_of_dropped_files(&service);
}

#[test]
#[ignore = "needs MinIO: run `make minio`"]
fn minio_node_aborts_uploads_of_dropped_files() {
    check_node_aborts_uploads_of_dropped_files(&S3Service::minio());
}
