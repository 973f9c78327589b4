//! Compares the contents of a bucket with its manifest.

use std::fmt::Write;

use client::output::{Failed, bytes, count, time};
use config::Config;
use s3::Bucket;
use serde::Serialize;

use crate::backup::damage_in;
use crate::store::Store;

/// A file that differs from the manifest.
#[derive(Debug, Serialize)]
struct Wrong {
    path: String,
    message: String,
}

/// The result of the comparison.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The time of the mirrored state in nanoseconds since 1970.
    taken_ns: i64,
    databases: usize,
    files: usize,
    bytes: u64,
    wrong: Vec<Wrong>,
    /// Files that are not in the manifest, because they were just uploaded or will be deleted.
    others: usize,
    other_bytes: u64,
    /// True if the bucket keeps deleted files as older versions; `None` if the service does not say.
    keeps_versions: Option<bool>,
}

impl Report {
    /// Returns true if a node can be restored from the bucket.
    pub fn is_whole(&self) -> bool {
        self.wrong.is_empty()
    }

    pub fn text(&self) -> String {
        let mut text = String::new();
        for Wrong { path, message } in &self.wrong {
            // Writing to a string cannot fail.
            let _written = writeln!(text, "{path}: {message}");
        }
        let _written = writeln!(
            text,
            "{} of {} in {}, as of {}, {} of them corrupt or missing; not in the manifest: {}, {}",
            bytes(self.bytes),
            count(self.databases as u64, "database"),
            count(self.files as u64, "file"),
            time(self.taken_ns),
            self.wrong.len(),
            count(self.others as u64, "file"),
            bytes(self.other_bytes),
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

/// Checks the bucket of a configuration. If `reads` is set, reads every file.
pub fn look(config: &Config, reads: bool) -> Result<Report, Failed> {
    let settings = config.mirror();
    let settings = settings.ok_or("this configuration has no bucket: set storage.backend to s3")?;
    let runtime = tokio::runtime::Runtime::new()?;
    let found = runtime.block_on(mirror::find(&settings))?;
    let mut there = runtime.block_on(found.files())?;
    let keeps_versions = runtime.block_on(async {
        let bucket = Bucket::open(&settings.bucket).await?;
        bucket.keeps_versions().await
    });
    let place = format!("s3://{}/{}", settings.bucket.bucket, settings.bucket.prefix);
    let store = Store::open_with(&place, config)?;
    let manifest = found.manifest();
    let mut wrong = Vec::new();
    for file in manifest.files() {
        let message = match there.remove(&file.path) {
            None => Some("missing".to_string()),
            Some(length) if length != file.bytes => {
                Some(format!("size is {length} bytes instead of {}", file.bytes))
            }
            Some(_) if reads => damage_in(&store, &mirror::key_of(&file.path), file)?,
            Some(_) => None,
        };
        wrong.extend(message.map(|message| Wrong {
            path: file.path.clone(),
            message,
        }));
    }
    Ok(Report {
        taken_ns: manifest.taken_ns,
        databases: manifest.databases.len(),
        files: manifest.files().count(),
        bytes: manifest.files().map(|file| file.bytes).sum(),
        wrong,
        others: there.len(),
        other_bytes: there.values().sum(),
        keeps_versions: keeps_versions.ok(),
    })
}
