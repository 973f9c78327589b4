//! The ownership of a bucket, which keeps two databases from deleting each other's files.
//!
//! An object in the bucket holds the catalog id of the bucket's owner. A restore creates a catalog with a new id, so it
//! records the ids of the catalogs it replaces in a file in the node's meta directory. On its next start, the node
//! takes over the bucket if one of those catalogs owns it, and then removes the file. The bucket is never left without
//! an owner, so no other node can claim it in the meantime.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use s3::Bucket;
use storage::StorageError;
use storage_settings::MirrorSettings;

use super::MirrorError;

/// The key of the object with the owner's id.
pub(super) const OWNER_KEY: &str = "owner";
const PREDECESSORS_FILE: &str = "bucket-predecessors";

fn format_id(db_id: u64) -> String {
    format!("{db_id:016x}")
}

pub(super) async fn read_owner(bucket: &Bucket) -> Result<Option<String>, MirrorError> {
    let owner = bucket.get(OWNER_KEY).await?;
    Ok(owner.map(|id| String::from_utf8_lossy(&id).into_owned()))
}

/// The ids of the catalogs that a restored node replaces. The node may take over a bucket that one of them owns.
#[derive(Debug, Default)]
pub struct Predecessors(pub(super) Vec<String>);

impl Predecessors {
    /// Reads the ids that an earlier restore has left in a meta directory.
    ///
    /// # Errors
    /// When the file exists but cannot be read.
    pub fn read(meta_dir: &Path) -> Result<Self, StorageError> {
        let path = predecessors_path(meta_dir);
        match fs::read_to_string(&path) {
            Ok(text) => Ok(Self(text.lines().map(str::to_string).collect())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(StorageError::io("cannot read", &path, error)),
        }
    }

    pub fn add(&mut self, db_id: u64) {
        self.0.push(format_id(db_id));
    }

    /// Stores the ids. Call this only after the catalog is fully restored. Otherwise, the node would take over the
    /// bucket with an empty catalog and wipe its contents.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn write(&self, meta_dir: &Path) -> Result<(), StorageError> {
        let path = predecessors_path(meta_dir);
        let written = File::create(&path).and_then(|mut file| {
            file.write_all(self.0.join("\n").as_bytes())?;
            file.sync_all()?;
            File::open(meta_dir)?.sync_all()
        });
        written.map_err(|error| StorageError::io("cannot write", &path, error))
    }

    /// Checks that a node with these predecessors could use a bucket.
    ///
    /// # Errors
    /// When another database owns the bucket, or the bucket cannot be read.
    pub async fn check(&self, settings: &MirrorSettings) -> Result<(), MirrorError> {
        let bucket = Bucket::open(&settings.bucket).await?;
        self.check_owner(read_owner(&bucket).await?, &bucket)
    }

    fn check_owner(&self, owner: Option<String>, bucket: &Bucket) -> Result<(), MirrorError> {
        if owner.is_none_or(|owner| self.0.contains(&owner)) {
            return Ok(());
        }
        Err(MirrorError::OwnedByOther {
            location: bucket.location(""),
        })
    }
}

fn predecessors_path(meta_dir: &Path) -> PathBuf {
    meta_dir.join(PREDECESSORS_FILE)
}

/// Makes the catalog `db_id` the owner of the bucket, provided that the bucket is unowned or owned by a predecessor.
///
/// # Errors
/// When another database owns the bucket, or the bucket cannot be reached.
pub(super) async fn claim(bucket: &Bucket, db_id: u64, meta_dir: &Path) -> Result<(), MirrorError> {
    let id = format_id(db_id);
    let owner = read_owner(bucket).await?;
    if owner.as_ref() != Some(&id) {
        Predecessors::read(meta_dir)?.check_owner(owner, bucket)?;
        bucket.put(OWNER_KEY, id.into_bytes()).await?;
    }
    let path = predecessors_path(meta_dir);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(StorageError::io("cannot remove", &path, error).into())
        }
        _ => Ok(()),
    }
}
