//! Compares the contents of a bucket with its manifest.

use std::fmt::Write;

use client::output::{CommandError, format_bytes, format_count, format_time};
use config::Config;
use s3::Bucket;
use serde::Serialize;
use storage_settings::mirror_settings;

use crate::backup::find_corruption_in_store;
use crate::store::open_store_with_config;

/// A file that differs from the manifest.
#[derive(Debug, Serialize)]
struct BadFile {
    path: String,
    message: String,
}

/// The result of the comparison.
#[derive(Debug, Serialize)]
pub struct BucketReport {
    /// The time of the mirrored state in nanoseconds since 1970.
    taken_ns: i64,
    databases: usize,
    files: usize,
    bytes: u64,
    #[serde(rename = "wrong")]
    bad_files: Vec<BadFile>,
    /// Files that are not in the manifest, because they were just uploaded or will be deleted.
    others: usize,
    other_bytes: u64,
    /// True if the bucket keeps deleted files as older versions; `None` if the service does not report it.
    keeps_versions: Option<bool>,
}

impl BucketReport {
    /// Returns true if a node can be restored from the bucket.
    pub fn is_intact(&self) -> bool {
        self.bad_files.is_empty()
    }

    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for BadFile { path, message } in &self.bad_files {
            // Writing to a string cannot fail.
            let _written = writeln!(text, "{path}: {message}");
        }
        let _written = writeln!(
            text,
            "{} of {} in {}, as of {}, {} of them corrupt or missing; not in the manifest: {}, {}",
            format_bytes(self.bytes),
            format_count(self.databases as u64, "database"),
            format_count(self.files as u64, "file"),
            format_time(self.taken_ns),
            self.bad_files.len(),
            format_count(self.others as u64, "file"),
            format_bytes(self.other_bytes),
        );
        if self.keeps_versions == Some(true) {
            text.push_str(
                "the bucket has versioning enabled: deleted files are retained and billed until a lifecycle rule expires \
                 noncurrent versions\n",
            );
        }
        text
    }
}

/// Checks the bucket of a configuration. If `verify_checksums` is set, reads every file.
pub fn inspect_bucket(
    config: &Config,
    verify_checksums: bool,
) -> Result<BucketReport, CommandError> {
    let settings = mirror_settings(config);
    let settings = settings.ok_or("this configuration has no bucket: set storage.backend to s3")?;
    let runtime = tokio::runtime::Runtime::new()?;
    let remote = runtime.block_on(mirror::find_mirrored_node(&settings))?;
    let mut remote_files = runtime.block_on(remote.files())?;

    let keeps_versions = runtime.block_on(async {
        let bucket = Bucket::open(&settings.bucket).await?;
        bucket.is_versioning_enabled().await
    });

    let location = format!("s3://{}/{}", settings.bucket.bucket, settings.bucket.prefix);
    let store = open_store_with_config(&location, config)?;
    let manifest = remote.manifest();
    let mut bad_files = Vec::new();
    for file in manifest.files() {
        let message = match remote_files.remove(&file.path) {
            None => Some("missing".to_string()),
            Some(length) if length != file.bytes => {
                Some(format!("size is {length} bytes instead of {}", file.bytes))
            }
            Some(_) if verify_checksums => {
                find_corruption_in_store(&store, &mirror::object_key(&file.path), file)?
            }
            Some(_) => None,
        };
        bad_files.extend(message.map(|message| BadFile {
            path: file.path.clone(),
            message,
        }));
    }

    Ok(BucketReport {
        taken_ns: manifest.taken_ns,
        databases: manifest.databases.len(),
        files: manifest.files().count(),
        bytes: manifest.files().map(|file| file.bytes).sum(),
        bad_files,
        others: remote_files.len(),
        other_bytes: remote_files.values().sum(),
        keeps_versions: keeps_versions.ok(),
    })
}
