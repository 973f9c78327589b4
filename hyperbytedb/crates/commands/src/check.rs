//! `hyperbytedb config check`: tests in advance whether a start would succeed.

use std::fs::Metadata;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use certificates::Content;
use config::Config;
use rustix::fs::{Access, access, statvfs};
use rustix::io::Errno;
use rustix::process::{getegid, geteuid};
use s3::{Bucket, BucketError};

/// The key of a test object that is written to the bucket and removed again.
const TRIED: &str = "tried-by-config-check";

/// Tests the directories and certificates in the configuration and, unless `offline` is set, the bucket. Returns one
/// message for each problem. Leaves no files behind.
#[must_use]
pub fn tried(config: &Config, offline: bool) -> Vec<String> {
    let storage = &config.storage;
    let mut wrong = Vec::new();
    for (key, directory) in [
        ("storage.data_dir", &storage.data_dir),
        ("storage.wal_dir", &storage.wal_dir),
        ("storage.meta_dir", &storage.meta_dir),
    ] {
        let tried = write_within(Path::new(directory), storage.disk_min_free_mb << 20);
        wrong.extend(tried.err().map(|reason| format!("{key}: {reason}")));
    }
    if let Some(files) = config.server.tls_files() {
        match Content::read(&files.paths()) {
            Err(error) => wrong.push(error.to_string()),
            Ok(content) => {
                let refused = files.config(&content).err();
                wrong.extend(refused.map(|error| error.to_string()));
                wrong.extend(files.ended(files.expires(&content)));
            }
        }
    }
    if !offline && let Some(mirror) = config.mirror() {
        let runtime = tokio::runtime::Runtime::new();
        let tried = runtime.map(|runtime| {
            runtime.block_on(async {
                let bucket = Bucket::open(&mirror.bucket).await?;
                use_bucket(&bucket).await
            })
        });
        match tried {
            Ok(tried) => wrong.extend(tried.err().map(|error| error.to_string())),
            Err(error) => wrong.push(error.to_string()),
        }
    }
    wrong
}

/// Checks that this process may write to the configured directories. Directories that are mounted into a container
/// often belong to another user.
///
/// # Errors
/// When it may not. The message contains the key, the owner of the directory, and a remedy.
pub fn may_write(config: &Config) -> Result<(), String> {
    let storage = &config.storage;
    for (key, directory) in [
        ("storage.data_dir", &storage.data_dir),
        ("storage.wal_dir", &storage.wal_dir),
        ("storage.meta_dir", &storage.meta_dir),
    ] {
        let absolute = std::path::absolute(directory).map_err(|error| error.to_string())?;
        // Missing directories will be created below this one.
        let there = absolute.ancestors().find_map(|place| {
            let found = place.metadata().ok()?;
            Some((place, found))
        });
        let Some((there, found)) = there else {
            continue;
        };
        // Other errors are reported where they occur.
        if access(there, Access::WRITE_OK | Access::EXEC_OK) == Err(Errno::ACCESS) {
            let own = (geteuid().as_raw(), getegid().as_raw());
            return Err(format!("{key}: {}", refused(&absolute, there, &found, own)));
        }
    }
    Ok(())
}

/// Explains why this user and group cannot write to or create a directory, and how to fix it.
fn refused(wanted: &Path, there: &Path, found: &Metadata, (user, group): (u32, u32)) -> String {
    let (owner, of_group) = (found.uid(), found.gid());
    let mode = found.mode() & 0o7777;
    let mend = match wanted == there {
        true => format!("chown -R {user}:{group}"),
        false => format!("install -d -o {user} -g {group}"),
    };
    format!(
        "{} belongs to user {owner} (mode {mode:o}), and this process (user {user}) cannot write to it: \
         run `{mend} {}`, or start the process as the owner (docker run --user {owner}:{of_group})",
        there.display(),
        wanted.display()
    )
}

/// Writes a test file to a directory, or to its closest existing parent.
fn write_within(directory: &Path, free_bytes_min: u64) -> Result<(), String> {
    let absolute = std::path::absolute(directory).map_err(|error| error.to_string())?;
    let there = absolute.ancestors().find(|place| place.exists());
    let there = there.ok_or_else(|| format!("cannot create {}", directory.display()))?;
    let written = tempfile::tempfile_in(there).and_then(|mut file| {
        file.write_all(b"tried")?;
        file.sync_all()
    });
    written.map_err(|error| format!("cannot write to {}: {error}", there.display()))?;
    let disk = statvfs(there).map_err(|error| format!("{}: {error}", there.display()))?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    match free > free_bytes_min {
        true => Ok(()),
        false => Err(format!(
            "{} MiB are free, and writes are rejected below storage.disk_min_free_mb = {}",
            free >> 20,
            free_bytes_min >> 20
        )),
    }
}

async fn use_bucket(bucket: &Bucket) -> Result<(), BucketError> {
    bucket.put(TRIED, b"tried".to_vec()).await?;
    let read = bucket.get_range(TRIED, 1, 2).await;
    let listed = bucket.list(TRIED).await;
    bucket.delete(TRIED).await?;
    read?;
    listed.map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_may_not_write_is_told_what_to_do() {
        let place = tempfile::tempdir().unwrap();
        let found = place.path().metadata().unwrap();
        let told = refused(place.path(), place.path(), &found, (1500, 1500));
        let path = place.path().display();
        assert!(
            told.contains(&format!("`chown -R 1500:1500 {path}`")),
            "{told}"
        );
        let told = refused(&place.path().join("a"), place.path(), &found, (7, 8));
        assert!(
            told.contains(&format!("`install -d -o 7 -g 8 {path}/a`")),
            "{told}"
        );
        let mut config = Config::default();
        config.storage.data_dir = place.path().display().to_string();
        config.storage.wal_dir = config.storage.data_dir.clone();
        config.storage.meta_dir = config.storage.data_dir.clone();
        assert_eq!(may_write(&config), Ok(()));
    }

    #[test]
    fn a_directory_that_cannot_be_made_and_a_full_disk_are_named() {
        let place = tempfile::tempdir().unwrap();
        let new = place.path().join("a/b");
        assert_eq!(write_within(&new, 0), Ok(()));
        assert!(!new.exists());
        let full = write_within(&new, u64::MAX).unwrap_err();
        assert!(full.contains("are free"), "{full}");
        assert!(write_within(Path::new("/proc/nothing"), 0).is_err());
        let mut config = Config::default();
        config.server.tls_enabled = true;
        config.server.tls_cert_path = "/nowhere/cert.pem".into();
        let wrong = tried(&config, true);
        assert!(
            wrong.iter().any(|text| text.contains("/nowhere/cert.pem")),
            "{wrong:?}"
        );
    }
}
