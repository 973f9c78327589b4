//! Uploads one data file, and makes sure that it is intact.

use std::sync::Arc;

use metrics::counter;
use s3::Bucket;
use storage::backup::Backup;
use storage::{FileEntry, StorageError};

use super::{MirrorError, object_key};

/// Bytes uploaded to the bucket.
pub const BYTES_SENT: &str = "hyperbytedb_bucket_sent_bytes_total";

/// Returns the file with the result of its upload, which is [`MirrorError::Storage`] if the node has no intact copy.
pub(super) async fn transfer(
    bucket: Bucket,
    backup: Arc<Backup>,
    file: FileEntry,
) -> (FileEntry, Result<(), MirrorError>) {
    let result = upload_if_intact(&bucket, &backup, &file).await;
    (file, result)
}

async fn upload_if_intact(
    bucket: &Bucket,
    backup: &Arc<Backup>,
    file: &FileEntry,
) -> Result<(), MirrorError> {
    let key = object_key(&file.path);
    let path = backup.local_path(file);
    if backup.is_evicted(file) {
        backup.report_missing_object(file);
        let message = format!(
            "it was only in S3, and {} is missing or corrupt",
            bucket.location(&key)
        );
        return Err(StorageError::CorruptFile { path, message }.into());
    }

    verify(backup, file).await?;
    bucket.put_file(&key, &path, file.bytes).await?;
    counter!(BYTES_SENT).increment(file.bytes);
    // The upload reads the file itself, and may take minutes.
    verify(backup, file).await?;
    backup.report_upload(file);
    Ok(())
}

async fn verify(backup: &Arc<Backup>, file: &FileEntry) -> Result<(), MirrorError> {
    let backup = backup.clone();
    let file = file.clone();
    let verification = tokio::task::spawn_blocking(move || backup.verify(&file));
    let task_failed = |_| MirrorError::TaskFailed("verifying a file failed");
    Ok(verification.await.map_err(task_failed)??)
}
