//! The two objects that say who owns a bucket.
//!
//! `owner` holds the id of the owner's catalog. `mark` holds the owner's last beat: its mark, and whether it still runs.
//! Older mirrors have only `owner`, or a `mark` that a former owner has left, so a beat counts only if it has the
//! owner's id. Deleting `owner` thus gives the bucket to the next node that claims it.
//!
//! A restore creates a catalog with a new id, so it records the owners that it replaces in a file in the node's meta
//! directory. On its next start, the node takes the bucket over from one of those, and then removes the file. The bucket
//! is never left without an owner, so no other node can claim it in the meantime.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ownership::{Mark, Writer};
use s3::Bucket;
use serde::{Deserialize, Serialize};
use storage::{CatalogId, FileEntry, StorageError};
use storage_settings::MirrorSettings;

use super::MirrorError;

pub(super) const OWNER_KEY: &str = "owner";
pub(super) const BEAT_KEY: &str = "mark";
const PREDECESSORS_FILE: &str = "bucket-predecessors";

/// The longest time between two beats. A clone of a running node is refused once it is older than this.
pub(super) const MAX_BEAT_INTERVAL: Duration = Duration::from_secs(10);
/// An owner counts as gone after missing this many beats, and no sooner than after `MIN_SILENCE`.
const MISSED_BEATS: u32 = 3;
const MIN_SILENCE: Duration = Duration::from_secs(5);

/// What the owner writes regularly, and before each change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Beat {
    #[serde(flatten)]
    pub writer: Writer,
    /// Makes beats differ even if the mark cannot be renewed. Never compared with another machine's clock.
    pub time_ns: i64,
    pub interval_ms: u64,
    /// No further beat follows until the next start.
    pub stopped: bool,
    /// Every member of the writer's cluster has all writes from before this time, in nanoseconds since 1970. `None` if
    /// that was never known, and absent in older beats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_until_ns: Option<i64>,
    /// The catalog ids of the peers that had those writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub delivered_to: Vec<String>,
}

impl Beat {
    /// Returns true if one of the writer's files may hold points that have reached none of the peers with these ids.
    pub fn may_be_undelivered(&self, file: &FileEntry, peer_ids: &[String]) -> bool {
        // Members that have all lost their data finish their syncs too, with nothing.
        let has_receiver = peer_ids.iter().any(|id| self.delivered_to.contains(id));
        !has_receiver || file.max_version.time_ns() >= self.complete_until_ns.unwrap_or(0)
    }

    /// How long this beat must stay the last one before its writer counts as gone.
    pub fn required_silence(&self) -> Duration {
        if self.stopped {
            return Duration::ZERO;
        }
        let interval = Duration::from_millis(self.interval_ms).min(MAX_BEAT_INTERVAL);
        (interval * MISSED_BEATS).max(MIN_SILENCE)
    }

    pub async fn write(&self, bucket: &Bucket) -> Result<(), MirrorError> {
        let json = serde_json::to_vec(self).map_err(|error| corrupt_beat(bucket, &error))?;
        let result = bucket.put(BEAT_KEY, json).await;
        result.map_err(MirrorError::BeatRejected)
    }
}

fn corrupt_beat(bucket: &Bucket, error: &serde_json::Error) -> MirrorError {
    MirrorError::Corrupt {
        location: bucket.location(BEAT_KEY),
        message: format!("{error}; delete the object, unless its node was reset or cloned"),
    }
}

/// The owner of a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Owner {
    pub catalog_id: String,
    /// `None` if it has written none, as in older mirrors.
    pub beat: Option<Beat>,
}

impl Owner {
    pub async fn read(bucket: &Bucket) -> Result<Option<Self>, MirrorError> {
        // In the other order, a takeover in between would leave the old owner without a mark to compare.
        let beat = bucket.get(BEAT_KEY).await?;
        let Some(catalog_id) = bucket.get(OWNER_KEY).await? else {
            return Ok(None);
        };
        let catalog_id = String::from_utf8_lossy(&catalog_id).trim().to_string();

        let beat = beat.map(|json| serde_json::from_slice::<Beat>(&json));
        let beat = beat.transpose();
        let beat = beat.map_err(|error| corrupt_beat(bucket, &error))?;
        Ok(Some(Self {
            beat: beat.filter(|beat| beat.writer.catalog_id == catalog_id),
            catalog_id,
        }))
    }

    pub fn mark(&self) -> Option<Mark> {
        self.beat.as_ref().map(|beat| beat.writer.mark)
    }

    /// The last beat, if that is from the cluster with the id `origin`.
    pub fn beat_from(&self, origin: &str) -> Option<&Beat> {
        self.beat
            .as_ref()
            .filter(|beat| beat.writer.origin == origin)
    }

    /// Names the owner in its present state, for [`Predecessors`].
    fn exact_name(&self) -> String {
        let mark = self.mark().map_or("unmarked".to_string(), String::from);
        format!("{} {mark}", self.catalog_id)
    }
}

/// The owners whose bucket a restored node may take over. Each is a catalog's id, which may be followed by a mark.
#[derive(Debug, Default)]
pub struct Predecessors(Vec<String>);

impl Predecessors {
    /// Reads the owners that an earlier restore has left in a meta directory.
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

    /// Only an owner that has not changed the bucket since.
    pub(super) fn exactly(owner: Option<&Owner>) -> Self {
        Self(owner.iter().map(|owner| owner.exact_name()).collect())
    }

    /// Adds a catalog, in whatever state it is.
    pub fn add(&mut self, catalog_id: CatalogId) {
        self.0.push(catalog_id.to_string());
    }

    pub(super) fn contains(&self, owner: &Owner) -> bool {
        self.0.contains(&owner.catalog_id) || self.0.contains(&owner.exact_name())
    }

    /// Returns true if a recovery has seen this owner, but in another state.
    pub(super) fn contains_earlier(&self, owner: &Owner) -> bool {
        let mut catalog_ids = self.0.iter().filter_map(|name| name.split_once(' '));
        catalog_ids.any(|(catalog_id, _)| catalog_id == owner.catalog_id)
    }

    /// Stores the owners. Call this only after the catalog is fully restored. Otherwise, the node would take over the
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

    pub(super) fn remove(meta_dir: &Path) -> Result<(), StorageError> {
        let path = predecessors_path(meta_dir);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(StorageError::io("cannot remove", &path, error))
            }
            _ => Ok(()),
        }
    }

    /// Checks that a node with these predecessors could use a bucket.
    ///
    /// # Errors
    /// When another database owns the bucket, or the bucket cannot be read.
    pub async fn check(&self, settings: &MirrorSettings) -> Result<(), MirrorError> {
        let bucket = Bucket::open(&settings.bucket).await?;
        match Owner::read(&bucket).await? {
            Some(owner) if !self.contains(&owner) => Err(MirrorError::OwnedByOther {
                location: bucket.location(""),
                is_member: false,
            }),
            _ => Ok(()),
        }
    }
}

fn predecessors_path(meta_dir: &Path) -> PathBuf {
    meta_dir.join(PREDECESSORS_FILE)
}

#[cfg(test)]
mod tests {
    use storage::Version;

    use super::*;

    /// An older beat, which has no `complete_until_ns`.
    const EARLIER_BEAT: &str = r#"{"origin":"c","db_id":"a","mark":"0000000000000001","time_ns":5,"interval_ms":1000,"stopped":true}"#;

    #[test]
    fn file_is_doubtful_unless_the_beat_shows_that_its_newest_version_was_delivered() {
        let file = FileEntry {
            max_version: Version(1 << 62),
            ..FileEntry::default()
        };
        let newest_ns = file.max_version.time_ns();
        let mut beat: Beat = serde_json::from_str(EARLIER_BEAT).unwrap();
        let peer_ids = ["b".to_string(), "c".to_string()];
        assert!(beat.may_be_undelivered(&file, &peer_ids));

        beat.delivered_to = vec!["c".into(), "d".into()];
        beat.complete_until_ns = Some(newest_ns);
        assert!(beat.may_be_undelivered(&file, &peer_ids));

        beat.complete_until_ns = Some(newest_ns + 1);
        assert!(!beat.may_be_undelivered(&file, &peer_ids));
        assert!(beat.may_be_undelivered(&file, &peer_ids[..1]));
    }

    #[test]
    fn time_of_delivery_is_known_only_from_a_beat_of_the_same_cluster() {
        let owner = Owner {
            catalog_id: "a".into(),
            beat: Some(Beat {
                complete_until_ns: Some(7),
                ..serde_json::from_str(EARLIER_BEAT).unwrap()
            }),
        };

        assert_eq!(owner.beat_from("c").unwrap().complete_until_ns, Some(7));
        assert_eq!(owner.beat_from("other"), None);
    }
}
