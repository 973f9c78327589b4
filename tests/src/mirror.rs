//! A node's S3 mirror, as the files of s3s-fs show it.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::node::find_files;
use crate::{Client, S3Service, Sandbox, wait};

/// The objects of one node.
pub struct MirrorObjects(PathBuf);

impl MirrorObjects {
    /// Makes a node mirror its files. It beats every second, and deletes replaced files after a second.
    pub fn configure(service: &S3Service, sandbox: &mut Sandbox) {
        service.configure_in_place(sandbox);
        sandbox.set("storage", "backend", "'s3'");
        sandbox.set("storage.s3", "bucket", "'files'");
        sandbox.set("storage.s3", "delete_after", "'1s'");
    }

    #[must_use]
    pub fn new(service: &S3Service, node_id: usize) -> Self {
        Self::with_prefix(service, "", node_id)
    }

    /// `prefix` is empty or ends with a slash.
    #[must_use]
    pub fn with_prefix(service: &S3Service, prefix: &str, node_id: usize) -> Self {
        Self(service.object_path(&format!("{prefix}node-{node_id}")))
    }

    #[must_use]
    pub fn path(&self, key: &str) -> PathBuf {
        self.0.join(key)
    }

    /// The paths of all data files, whether the manifest lists them or not.
    #[must_use]
    pub fn data_files(&self) -> BTreeSet<String> {
        relative_paths(&self.path("data"))
    }

    /// The manifest; null if there is none, or it is being written.
    #[must_use]
    pub fn manifest(&self) -> Value {
        let compressed = fs::read(self.path("manifest.json.gz")).unwrap_or_default();
        let mut text = String::new();
        let mut decoder = flate2::read::GzDecoder::new(compressed.as_slice());
        if decoder.read_to_string(&mut text).is_err() {
            return Value::Null;
        }
        serde_json::from_str(&text).expect("a manifest")
    }

    /// The paths of the data files from which a node would be recovered.
    #[must_use]
    pub fn manifest_files(&self) -> BTreeSet<String> {
        let manifest = self.manifest();
        let tables = manifest["tables"].as_array().into_iter().flatten();
        let files = tables.flat_map(|table| table["files"].as_array().into_iter().flatten());
        let paths = files.filter_map(|file| file["path"].as_str());
        paths.map(str::to_string).collect()
    }

    /// The owner's last beat; null if there is none.
    #[must_use]
    pub fn beat(&self) -> Value {
        let json = fs::read(self.path("mark")).unwrap_or_default();
        serde_json::from_slice(&json).unwrap_or_default()
    }

    /// Returns true if the bucket has the node's files and no others.
    #[must_use]
    pub fn is_equal_to(&self, sandbox: &Sandbox) -> bool {
        let mut local = relative_paths(&sandbox.data_dir());
        // A recovery keeps there what the bucket lacked.
        local.retain(|path| !path.starts_with(".replaced-"));

        self.manifest_files() == local && self.data_files() == local
    }

    /// Flushes a node, and waits until the bucket has its files and no others.
    pub fn wait_until_equal_to(&self, sandbox: &Sandbox, client: &Client) {
        client.flush();
        wait::until("the bucket equals the node", || {
            self.is_equal_to(sandbox).then_some(())
        });
    }

    /// Waits for beats of whichever node owns the bucket.
    pub fn wait_for_beats(&self, count: usize) {
        for _ in 0..count {
            let previous = self.beat();
            wait::until("a beat", || (self.beat() != previous).then_some(()));
        }
    }
}

/// Waits until a node fails `/health` because it must not change its bucket, and returns the reason.
#[must_use]
pub fn wait_for_refusal(client: &Client) -> String {
    wait::until("the mirror is refused", || refusal(client))
}

#[must_use]
pub fn refusal(client: &Client) -> Option<String> {
    let health = client.get("/health");
    let message = health.json()["message"].as_str()?.to_string();
    (health.status == 503 && message.starts_with("files are not being mirrored")).then_some(message)
}

/// The data files below a directory, including the evicted ones.
fn relative_paths(directory: &Path) -> BTreeSet<String> {
    let files = [".parquet", ".parquet.away"].map(|suffix| find_files(directory, suffix));
    let paths = files.iter().flatten();
    let paths = paths.filter_map(|file| file.strip_prefix(directory).ok()?.to_str());
    paths.map(|path| path.replace(".away", "")).collect()
}
