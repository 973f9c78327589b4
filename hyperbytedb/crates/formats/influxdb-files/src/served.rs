//! Reads a server's directories as that server serves them.
//!
//! A migration treats every doubt as a loss, because it deletes from the node what its source lacks. A node that takes a
//! server's place has nothing to lose, and must only answer as that server did.

use std::fs::File;
use std::path::{Path, PathBuf};

use crate::files::ShardFiles;
use crate::shard::{ShardBatches, ShardLocation};
use crate::tombstones::Tombstones;
use crate::tsm::TsmFile;
use crate::wal::ShardWal;
use crate::{CorruptionKind, Dataset, Error, InfluxSource, Schema, Shard, UnreadReason, directory};

/// A TSM file that InfluxDB has renamed, and no longer reads. It also does that to a file which it lacks the memory to map.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetAsideFile {
    pub path: PathBuf,
    pub is_intact: bool,
}

/// Like [`open`](crate::open), but these are no losses: a shard that the metadata does not list, a file that InfluxDB has
/// set aside, and a shard without files, unless a disk seems not to be mounted.
///
/// # Errors
/// As for [`open`](crate::open).
pub fn open_as_served(source: &InfluxSource) -> Result<Dataset, Error> {
    let mut dataset = crate::open(source)?;

    for unread in &mut dataset.unread {
        if unread.reason == UnreadReason::NewerThanMeta {
            unread.reason = UnreadReason::NotInMeta;
        }
    }

    let policies = dataset
        .shards
        .chunk_by_mut(|a, b| (&a.database, &a.policy) == (&b.database, &b.policy));
    for policy in policies {
        judge_missing_shards(policy, &dataset.schema);
    }

    for shard in &mut dataset.shards {
        if let ShardLocation::Directories { data, .. } = &shard.location {
            shard.set_aside_files = directory::list_set_aside(data)?
                .into_iter()
                .map(|path| SetAsideFile {
                    is_intact: is_intact(&path),
                    path,
                })
                .collect();
        }
    }
    Ok(dataset)
}

fn judge_missing_shards(shards: &mut [Shard], schema: &Schema) {
    // A policy begins with a write. The shard of that write is gone only if it has expired.
    let lacks_first_shard = shards.iter().all(|shard| !shard.has_files)
        && shards
            .first()
            .is_some_and(|shard| is_unlimited(shard, schema));

    for shard in shards {
        let ShardLocation::Missing(path) = &shard.location else {
            continue;
        };

        // InfluxDB removes a policy's directory only with the policy.
        let has_policy_directory = path.parent().is_some_and(Path::is_dir);
        shard.location = if has_policy_directory && !lacks_first_shard {
            ShardLocation::AssumedEmpty
        } else {
            ShardLocation::Unmounted(path.clone())
        };
    }
}

fn is_unlimited(shard: &Shard, schema: &Schema) -> bool {
    schema
        .databases
        .iter()
        .filter(|database| database.name == shard.database)
        .flat_map(|database| &database.policies)
        .any(|policy| policy.name == shard.policy && policy.duration == 0)
}

fn is_intact(path: &Path) -> bool {
    let Some(file) = File::open(path)
        .ok()
        .and_then(|file| TsmFile::new(path.into(), file, Tombstones::default()).ok())
    else {
        return false;
    };

    let files = ShardFiles::new(vec![file], ShardWal::default(), PathBuf::new(), Vec::new());
    ShardBatches::new(files, path, None)
        .filter_map(Result::err)
        .all(|corruption| {
            matches!(
                corruption.reason,
                CorruptionKind::InvalidUtf8Name | CorruptionKind::InvalidUtf8Strings(_)
            )
        })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use prost::Message;

    use super::*;
    use crate::FindOptions;
    use crate::fixtures::{self, DAY, TestDirectory, meta, tsm};

    /// A server whose metadata lists the shards 1, 3 and 5, of which only `written` have files.
    fn server(duration: i64, written: &[u64]) -> TestDirectory {
        let mut data = meta(&[("db", &[1, 3, 5])]);
        data.databases[0].policies[0].duration = duration;

        let directory = TestDirectory::new();
        directory
            .write("meta/meta.db", data.encode_to_vec())
            .write("data/db/autogen/.keep", "")
            .write("wal/.keep", "");
        for id in written {
            directory
                .write(
                    &format!("data/db/autogen/{id}/000000001-000000001.tsm"),
                    tsm(*id, &[1]),
                )
                .write(&format!("wal/db/autogen/{id}/_00001.wal"), "");
        }
        directory
    }

    fn served(directory: &TestDirectory) -> Dataset {
        let source = InfluxSource::find(&directory.path(""), &FindOptions::default()).unwrap();
        open_as_served(&source).unwrap()
    }

    #[test]
    fn shard_without_files_is_empty_unless_a_disk_seems_not_to_be_mounted() {
        // The policy's duration, its shards with files, whether its directory is there, and whether shard 3 is empty.
        let cases: [(i64, &[u64], bool, bool); 5] = [
            (0, &[1, 5], true, true),
            (0, &[5], true, true),
            (DAY, &[], true, true),
            (0, &[], true, false),
            (DAY, &[], false, false),
        ];

        for (duration, written, has_directory, is_empty) in cases {
            let directory = server(duration, written);
            if !has_directory {
                fs::remove_dir_all(directory.path("data/db/autogen")).unwrap();
            }

            let shard = served(&directory).shards.remove(1);

            let outcomes = [
                shard.is_assumed_empty(),
                shard.read().is_ok(),
                shard.find_missing_files().is_ok(),
            ];
            assert_eq!(
                outcomes, [is_empty; 3],
                "{duration} {written:?} {has_directory}"
            );
        }
    }

    #[test]
    fn link_that_leads_nowhere_is_no_empty_shard() {
        let directory = server(0, &[1, 5]);
        std::os::unix::fs::symlink("unmounted", directory.path("data/db/autogen/3")).unwrap();

        let shard = served(&directory).shards.remove(1);

        assert!(shard.read().is_err() && shard.find_missing_files().is_err());
    }

    #[test]
    fn files_that_were_set_aside_are_judged_and_not_read() {
        let mut corrupt = tsm(1, &[3]);
        corrupt[10] ^= 0xff;
        let directory = server(0, &[1]);
        directory
            .write(
                "data/db/autogen/1/000000002-000000001.tsm.bad",
                tsm(1, &[2]),
            )
            .write("data/db/autogen/1/000000003-000000001.tsm.bad", corrupt)
            .write("data/db/autogen/1/000000004-000000001.tsm.bad", "");

        let shard = served(&directory).shards.remove(0);

        let verdicts: Vec<bool> = shard
            .set_aside_files
            .iter()
            .map(|file| file.is_intact)
            .collect();
        assert_eq!(verdicts, [true, false, false]);
        assert_eq!(fixtures::read(&shard), (vec![1], vec![]));
        assert_eq!(shard.find_missing_files().unwrap(), []);
    }

    #[test]
    fn shard_that_is_newer_than_the_metadata_is_no_loss() {
        let dataset = served(&server(0, &[1, 3, 5, 10]));

        assert!(!dataset.unread[0].is_loss() && dataset.is_complete("db", "autogen"));
    }
}
