//! `hyperbytedb config check`: checks whether the node would be able to start.

use std::fs::Metadata;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use certificates::PemContents;
use config::{Config, Storage};
use plumbing::files::is_visible;
use rustix::fs::{Access, access, statvfs};
use rustix::io::Errno;
use rustix::process::{getegid, geteuid};
use s3::{Bucket, BucketError};
use storage_settings::mirror_settings;

/// The key of a test object that is written to the bucket and removed again.
const PROBE_KEY: &str = "tried-by-config-check";

/// Tests the directories and certificates in the configuration and, unless `offline` is set, the bucket. Returns one
/// message for each problem. Leaves no files behind.
#[must_use]
pub fn find_problems(config: &Config, offline: bool) -> Vec<String> {
    let storage = &config.storage;
    let mut problems = Vec::new();
    for (key, directory) in storage_directories(storage) {
        let result = test_write(Path::new(directory), storage.disk_min_free_mb << 20);
        problems.extend(result.err().map(|reason| format!("{key}: {reason}")));
    }
    match load_certificates(config) {
        Ok(expiry_warning) => problems.extend(expiry_warning),
        Err(problem) => problems.push(problem),
    }
    if !offline && let Some(mirror) = mirror_settings(config) {
        let runtime = tokio::runtime::Runtime::new();
        let result = runtime.map(|runtime| {
            runtime.block_on(async {
                let bucket = Bucket::open(&mirror.bucket).await?;
                test_bucket_access(&bucket).await
            })
        });
        match result {
            Ok(result) => problems.extend(result.err().map(|error| error.to_string())),
            Err(error) => problems.push(error.to_string()),
        }
    }
    problems
}

/// The node's directories, each with its key.
fn storage_directories(storage: &Storage) -> [(&'static str, &str); 3] {
    [
        ("storage.data_dir", &storage.data_dir),
        ("storage.wal_dir", &storage.wal_dir),
        ("storage.meta_dir", &storage.meta_dir),
    ]
}

/// Loads the files for TLS as a start does, if it is on. Returns a message if a certificate has expired.
///
/// # Errors
/// When a file cannot be read or used.
pub fn load_certificates(config: &Config) -> Result<Option<String>, String> {
    let Some(files) = config.server.tls_files() else {
        return Ok(None);
    };
    let contents = PemContents::read(&files.paths()).map_err(|error| error.to_string())?;
    files.config(&contents).map_err(|error| error.to_string())?;
    Ok(files.expiry(&contents).expired_message())
}

/// Checks that this process may write to the configured directories. Directories that are mounted into a container
/// often belong to another user.
///
/// # Errors
/// When a directory is not writable. The message contains the key, the owner of the directory, and a remedy.
pub fn check_write_access(config: &Config) -> Result<(), String> {
    let storage = &config.storage;
    for (key, directory) in storage_directories(storage) {
        let absolute = std::path::absolute(directory).map_err(|error| error.to_string())?;
        // Find the nearest existing ancestor, since any missing directories will be created in it.
        let nearest_existing = absolute.ancestors().find_map(|ancestor| {
            let metadata = ancestor.metadata().ok()?;
            Some((ancestor, metadata))
        });
        let Some((nearest_existing, metadata)) = nearest_existing else {
            continue;
        };
        // Other errors are reported where they occur.
        if access(nearest_existing, Access::WRITE_OK | Access::EXEC_OK) == Err(Errno::ACCESS) {
            let user = geteuid().as_raw();
            let group = getegid().as_raw();
            return Err(format!(
                "{key}: {}",
                describe_permission_error(&absolute, nearest_existing, &metadata, user, group)
            ));
        }
    }
    Ok(())
}

/// A warning for each directory on a read-only mount. It is no error, because a node that restarts after a fault of its
/// disk waits for that disk.
#[must_use]
pub fn read_only_warnings(config: &Config) -> Vec<String> {
    let warning = |(key, directory): (&str, &str)| {
        let absolute = std::path::absolute(directory).ok()?;
        let nearest_existing = absolute.ancestors().find(|ancestor| is_visible(ancestor))?;
        if access(nearest_existing, Access::WRITE_OK) != Err(Errno::ROFS) {
            return None;
        }

        let path = absolute.display();
        Some(format!(
            "{key}: {path} is on a read-only mount; mount it writable or, under systemd, create it and add \
             ReadWritePaths={path} with `systemctl edit hyperbytedb`"
        ))
    };

    storage_directories(&config.storage)
        .into_iter()
        .filter_map(warning)
        .collect()
}

/// Explains why this user and group cannot write to or create a directory, and how to fix it.
fn describe_permission_error(
    directory: &Path,
    nearest_existing: &Path,
    metadata: &Metadata,
    user: u32,
    group: u32,
) -> String {
    let owner = metadata.uid();
    let owner_group = metadata.gid();
    let mode = metadata.mode() & 0o7777;
    let fix_command = if directory == nearest_existing {
        format!("chown -R {user}:{group}")
    } else {
        format!("install -d -o {user} -g {group}")
    };
    format!(
        "{} belongs to user {owner} (mode {mode:o}), and this process (user {user}) cannot write to it: \
         run `{fix_command} {}`, or start the process as the owner (docker run --user {owner}:{owner_group}). For a \
         directory mounted into a container, run `chown -R {user}:{group}` on the host's directory, or add \
         `user: \"{owner}:{owner_group}\"` to the Compose service",
        nearest_existing.display(),
        directory.display()
    )
}

/// Writes a test file to a directory, or to its closest existing parent.
fn test_write(directory: &Path, min_free_bytes: u64) -> Result<(), String> {
    let absolute = std::path::absolute(directory).map_err(|error| error.to_string())?;
    let nearest_existing = absolute.ancestors().find(|ancestor| is_visible(ancestor));
    let nearest_existing =
        nearest_existing.ok_or_else(|| format!("cannot create {}", directory.display()))?;
    let write_result = tempfile::tempfile_in(nearest_existing).and_then(|mut file| {
        file.write_all(b"tried")?;
        file.sync_all()
    });
    write_result
        .map_err(|error| format!("cannot write to {}: {error}", nearest_existing.display()))?;
    let disk = statvfs(nearest_existing)
        .map_err(|error| format!("{}: {error}", nearest_existing.display()))?;
    let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
    if free_bytes > min_free_bytes {
        Ok(())
    } else {
        Err(format!(
            "{} MiB are free, and writes are rejected below storage.disk_min_free_mb = {}",
            free_bytes >> 20,
            min_free_bytes >> 20
        ))
    }
}

async fn test_bucket_access(bucket: &Bucket) -> Result<(), BucketError> {
    bucket.put(PROBE_KEY, b"tried".to_vec()).await?;
    let read_result = bucket.get_range(PROBE_KEY, 1, 2).await;
    let list_result = bucket.list(PROBE_KEY).await;
    bucket.delete(PROBE_KEY).await?;
    read_result?;
    list_result.map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permission_error_suggests_a_command_that_fixes_it() {
        let sandbox = tempfile::tempdir().unwrap();
        let metadata = sandbox.path().metadata().unwrap();
        let message =
            describe_permission_error(sandbox.path(), sandbox.path(), &metadata, 1500, 1500);
        let path = sandbox.path().display();
        assert!(
            message.contains(&format!("`chown -R 1500:1500 {path}`")),
            "{message}"
        );
        let message =
            describe_permission_error(&sandbox.path().join("a"), sandbox.path(), &metadata, 7, 8);
        assert!(
            message.contains(&format!("`install -d -o 7 -g 8 {path}/a`")),
            "{message}"
        );
        let mut config = Config::default();
        config.storage.data_dir = sandbox.path().display().to_string();
        config.storage.wal_dir = config.storage.data_dir.clone();
        config.storage.meta_dir = config.storage.data_dir.clone();
        assert_eq!(check_write_access(&config), Ok(()));
    }

    #[test]
    fn bad_directory_full_disk_and_missing_certificate_are_reported() {
        let sandbox = tempfile::tempdir().unwrap();
        let new_directory = sandbox.path().join("a/b");
        assert_eq!(test_write(&new_directory, 0), Ok(()));
        assert!(!new_directory.exists());
        let error = test_write(&new_directory, u64::MAX).unwrap_err();
        assert!(error.contains("are free"), "{error}");
        assert!(test_write(Path::new("/proc/nothing"), 0).is_err());
        let mut config = Config::default();
        config.server.tls_enabled = true;
        config.server.tls_cert_path = "/nowhere/cert.pem".into();
        let problems = find_problems(&config, true);
        assert!(
            problems
                .iter()
                .any(|text| text.contains("/nowhere/cert.pem")),
            "{problems:?}"
        );
    }
}
