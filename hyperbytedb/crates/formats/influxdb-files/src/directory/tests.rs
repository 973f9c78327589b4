use std::time::{Duration, UNIX_EPOCH};

use prost::Message;

use super::*;
use crate::fixtures::{self, DAY, SECOND, TestDirectory, meta, tsm};
use crate::{Values, encode};

const TSM_PATH: &str = "data/db/autogen/1/000000001-000000001.tsm";
const WAL_PATH: &str = "wal/db/autogen/1/_00001.wal";

/// A server directory whose `meta.db` lists these shards. Shard 1 has a TSM file.
fn server_directory(shards: &[u64]) -> TestDirectory {
    let directory = TestDirectory::new();
    directory.write("meta/meta.db", meta(&[("db", shards)]).encode_to_vec());
    directory.write(TSM_PATH, tsm(1, &[1])).write(WAL_PATH, "");
    directory
}

fn wal_entry(value: i64) -> Vec<u8> {
    encode::wal_write("m#!~#v", &[DAY + value % 10], &Values::Integer(vec![value]))
}

fn set_modified(directory: &TestDirectory, name: &str, time: i64) {
    let time = UNIX_EPOCH + Duration::from_nanos(time as u64);
    File::open(directory.path(name))
        .unwrap()
        .set_modified(time)
        .unwrap();
}

#[test]
fn empty_and_dropped_shards_are_not_reported_as_data_loss() {
    let directory = server_directory(&[]);
    let mut data = meta(&[("db", &[1, 2, 3])]);
    data.databases[0].policies[0].shard_groups[2].deleted_at = i64::MAX;
    directory.write("meta/meta.db", data.encode_to_vec());
    directory
        .write("data/db/_series/00/0000", "")
        .write("wal/db/autogen/2/_00001.wal", "");
    for id in [2, 3, 4] {
        directory.write(&format!("data/db/autogen/{id}/fields.idx"), "");
    }
    let dataset = directory.open();
    let shards: Vec<_> = dataset.shards.iter().map(fixtures::read).collect();
    assert_eq!(shards, [(vec![1], vec![]), (vec![], vec![])]);
    let reasons: Vec<_> = dataset
        .unread
        .iter()
        .map(|unread| (unread.reason, unread.is_loss()))
        .collect();
    assert_eq!(
        reasons,
        [
            (UnreadReason::Expired, false),
            (UnreadReason::NotInMeta, false)
        ]
    );
    assert!(dataset.is_complete("db", "autogen") && dataset.warnings.is_empty());
}

#[test]
fn shard_newer_than_meta_is_reported_as_loss() {
    let dataset = server_directory(&[1])
        .write("data/db/autogen/10/fields.idx", "")
        .open();
    assert!(dataset.unread[0].is_loss() && !dataset.is_complete("db", "autogen"));
}

#[test]
fn partly_missing_shard_is_reported_and_still_read() {
    let bad_file = "data/db/autogen/1/000000002-000000001.tsm.bad";
    for (name, reason, values) in [
        ("wal/db/autogen/1", CorruptionKind::WalMissing, vec![1]),
        ("data/db/autogen/1", CorruptionKind::DataMissing, vec![2]),
        (bad_file, CorruptionKind::Quarantined, vec![1, 2]),
    ] {
        let directory = server_directory(&[1]);
        directory.write(WAL_PATH, wal_entry(2));
        if name == bad_file {
            directory.write(bad_file, "?");
        } else {
            fs::remove_dir_all(directory.path(name)).unwrap();
        }
        let corruption = Corruption::for_file(directory.path(name), reason);
        assert_eq!(
            fixtures::read(&directory.open().shards[0]),
            (values, vec![corruption])
        );
    }
}

#[test]
fn unreadable_shard_causes_an_error() {
    let directory = server_directory(&[1, 2, 3, 4, 5]);
    directory
        .write("data/db/autogen/3", "b1")
        .write("data/db/autogen/4/fields.idx", "");
    std::os::unix::fs::symlink("unmounted", directory.path("data/db/autogen/5")).unwrap();
    let shards = directory.open().shards;
    let error = |index: usize| shards[index].read().unwrap_err();
    assert!(!shards[1].has_files && matches!(error(1), Error::ShardMissing { id: 2, .. }));
    assert!(matches!(error(2), Error::OldFormat { .. }));
    assert!(matches!(error(3), Error::Missing { path } if path.ends_with("wal/db/autogen/4")));
    assert!(matches!(error(4), Error::Missing { path } if path.ends_with("data/db/autogen/5")));

    fs::remove_dir_all(directory.path("wal")).unwrap();
    assert!(matches!(directory.try_open(), Err(Error::Missing { path }) if path.ends_with("wal")));
}

#[test]
fn missing_shard_is_empty_only_if_precreated() {
    let precreated_at = 2 * DAY - 600 * SECOND;
    for (shards, meta_time, parent_time, is_empty) in [
        ([1, 2], precreated_at, DAY, true),
        ([1, 2], 9 * DAY, DAY, true),
        // Not precreated: a shard directory was added or removed after the group's start time, or after its creation.
        ([1, 2], 9 * DAY, 2 * DAY, false),
        ([1, 2], precreated_at, precreated_at + 1, false),
        // Not precreated: only a write can create a group this far in advance, or one that follows a gap.
        ([1, 2], DAY + 1, DAY, false),
        ([1, 3], 9 * DAY, DAY, false),
    ] {
        let directory = server_directory(&shards);
        set_modified(&directory, "meta/meta.db", meta_time);
        set_modified(&directory, "data/db/autogen", parent_time);
        set_modified(&directory, "wal/db/autogen", parent_time);
        let shard = directory.open().shards.remove(1);
        assert!(!shard.has_files);
        let batch_count = shard.read().map(Iterator::count).ok();
        assert_eq!(
            batch_count,
            is_empty.then_some(0),
            "{shards:?} {meta_time} {parent_time}"
        );
    }
}

#[test]
fn points_outside_shard_range_are_reported() {
    let directory = server_directory(&[1]);
    let (values, corruptions) =
        fixtures::read(&directory.write(TSM_PATH, tsm(2, &[1])).open().shards[0]);
    assert_eq!(
        (values, corruptions[0].reason),
        (vec![1], CorruptionKind::OutsideShard)
    );
}
