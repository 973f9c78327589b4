use std::io::Write;

use prost::Message;
use serde_json::json;

use crate::fixtures::{self, DAY, SECOND, TestDirectory, meta, tsm};
use crate::schema::protobuf::{Data, PortableData};
use crate::{CorruptionKind, Dataset, Error, UnreadReason, encode};

/// A file in an archive: its name, its modification time in seconds, and its content.
type TarMember = (String, u64, Vec<u8>);

/// A modification time later than the time range of every shard.
const LATE_MTIME: u64 = 10_000_000;

fn file(shard: u64, name: &str, values: &[i64]) -> TarMember {
    (format!("{name}.tsm"), LATE_MTIME, tsm(shard, values))
}

/// Builds a tombstone file that deletes the point at `digit` nanoseconds into shard 1. The test fixture stores each
/// value at the time given by its last digit.
fn tombstone(name: &str, digit: i64) -> TarMember {
    let content = encode::tombstones(&[("m#!~#v", DAY + digit, DAY + digit)]);
    (format!("{name}.tombstone"), LATE_MTIME, content)
}

fn tar(shard: u64, members: &[TarMember]) -> Vec<u8> {
    let database = if shard < 7 { "my.db" } else { "other" };
    let mut archive = tar::Builder::new(Vec::new());
    for (name, modified, content) in members {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mtime(*modified);
        let path = format!("{database}/autogen/{shard}/{name}");
        archive
            .append_data(&mut header, path, &content[..])
            .unwrap();
    }
    archive.into_inner().unwrap()
}

/// Adds a portable backup that was taken on the given day of January 1970.
fn add_portable(
    directory: &TestDirectory,
    day: u32,
    meta: &Data,
    shards: &[(u64, Vec<TarMember>)],
) {
    let time = format!("197001{day:02}T000000Z");
    let mut files = Vec::new();
    for (id, members) in shards {
        let (name, tar) = (format!("{time}.s{id}.tar.gz"), tar(*id, members));
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&tar).unwrap();
        directory.write(&name, encoder.finish().unwrap());
        files.push(json!({"shardID": id, "fileName": name, "size": tar.len()}));
    }
    let (name, data) = (format!("{time}.meta"), meta.encode_to_vec());
    let manifest = json!({"meta": {"fileName": name, "size": data.len()}, "files": files});
    directory.write(&name, PortableData { data }.encode_to_vec());
    directory.write(&format!("{time}.manifest"), manifest.to_string());
}

fn portable_backup(meta: &Data, shards: &[(u64, Vec<TarMember>)]) -> TestDirectory {
    let directory = TestDirectory::new();
    add_portable(&directory, 20, meta, shards);
    directory
}

fn legacy_backup() -> TestDirectory {
    let data = meta(&[("my.db", &[1])]).encode_to_vec();
    let [magic, length, node] = [0x5959_0101, data.len() as u64, 0].map(u64::to_be_bytes);
    let directory = TestDirectory::new();
    directory
        .write("meta.9", "older")
        .write("meta.10", [&magic[..], &length, &data, &node].concat());
    directory
}

fn read(dataset: &Dataset, index: usize) -> (Vec<i64>, Vec<CorruptionKind>) {
    let (values, corruptions) = fixtures::read(&dataset.shards[index]);
    (
        values,
        corruptions
            .iter()
            .map(|corruption| corruption.reason)
            .collect(),
    )
}

/// Reads shard 1 from a chain of backups, and checks that both backup formats give the same result.
fn read_chain(archives: &[Vec<TarMember>]) -> (Vec<i64>, Vec<CorruptionKind>) {
    let (portable, legacy) = (TestDirectory::new(), legacy_backup());
    for (number, members) in archives.iter().enumerate() {
        let shards = [(1, members.clone())];
        add_portable(
            &portable,
            20 + number as u32,
            &meta(&[("my.db", &[1])]),
            &shards,
        );
        legacy.write(&format!("my.db.autogen.00001.{number:02}"), tar(1, members));
    }
    let dataset = portable.open();
    assert_eq!(dataset.warnings.len(), usize::from(archives.len() > 1));
    assert_eq!(dataset.taken_at, Some((18 + archives.len() as i64) * DAY));
    assert_eq!(read(&dataset, 0), read(&legacy.open(), 0));
    read(&dataset, 0)
}

#[test]
fn writes_deletes_and_compactions_in_incremental_backups_are_applied() {
    let base = vec![file(1, "1-1", &[1, 2, 3]), file(1, "2-1", &[4])];
    for (increment, expected) in [
        (vec![], vec![1, 2, 3, 4]),
        (vec![file(1, "3-1", &[11, 5])], vec![11, 2, 3, 4, 5]),
        (vec![tombstone("1-1", 2)], vec![1, 3, 4]),
        (vec![file(1, "1-2", &[3])], vec![3, 4]),
        (vec![file(1, "2-2", &[1, 3, 4])], vec![1, 3, 4]),
        (
            vec![tombstone("2-2", 1), file(1, "2-2", &[1, 2, 3, 4])],
            vec![2, 3, 4],
        ),
        (
            vec![tombstone("1-1", 1), file(1, "2-2", &[5])],
            vec![2, 3, 5],
        ),
        // All points were deleted, so the generation numbers start over after InfluxDB restarts.
        (vec![file(1, "1-1", &[7])], vec![7]),
    ] {
        assert_eq!(read_chain(&[base.clone(), increment]), (expected, vec![]));
    }
}

#[test]
fn compaction_of_later_generations_keeps_older_file() {
    let increment = vec![file(1, "9-2", &[11, 5])];
    let result = read_chain(&[vec![file(1, "1-4", &[1, 2])], increment]);
    assert_eq!(result, (vec![11, 2, 5], vec![]));
}

#[test]
fn possibly_compacted_file_is_kept_and_reported() {
    for (old, new) in [
        (file(1, "1-4", &[1, 2]), [1, 5]),
        (file(1, "1-1", &[1, 2]), [11, 5]),
    ] {
        let result = read_chain(&[vec![old], vec![file(1, "9-2", &new)]]);
        assert_eq!(
            result,
            (vec![new[0], 2, 5], vec![CorruptionKind::MaybeCompacted])
        );
    }
}

#[test]
fn newer_file_absent_from_next_backup_is_dropped() {
    let (old, mut newer) = (file(1, "1-2", &[1]), file(1, "2-1", &[2]));
    newer.1 += 1;
    assert_eq!(
        read_chain(&[vec![old.clone(), newer], vec![old]]),
        (vec![1], vec![])
    );
}

#[test]
fn restore_skips_older_archive_only_if_the_later_backup_appears_full() {
    let first_backup = 19 * 86_400;
    let at = |shard, name, modified| vec![(format!("{name}.tsm"), modified, tsm(shard, &[1]))];
    let (old, flushed) = (first_backup - 100, first_backup + 1);
    for (kept_time, second, is_skipped) in [
        (old + 1, at(2, "1-1", old + 1), true),
        // With `-since` at the start of the first backup, and then at its end.
        (flushed, at(2, "1-1", flushed), false),
        (flushed, at(2, "2-1", flushed + 9), false),
    ] {
        let meta = meta(&[("my.db", &[1, 2])]);
        let directory = portable_backup(
            &meta,
            &[(1, at(1, "1-1", old)), (2, at(2, "1-1", kept_time))],
        );
        add_portable(&directory, 21, &meta, &[(1, vec![]), (2, second)]);
        let path = directory.path("");
        let dataset = super::open(&path, &path, true).unwrap();
        assert_eq!(read(&dataset, 0).0.is_empty(), is_skipped);
        assert_eq!(dataset.unread.len(), usize::from(is_skipped));
        assert_eq!(read(&directory.open(), 0), (vec![1], vec![]));
    }
}

#[test]
fn increment_without_predecessor_is_reported() {
    let missing = vec![CorruptionKind::BaseMissing];
    assert_eq!(
        read_chain(&[vec![file(1, "2-1", &[2])]]),
        (vec![2], missing.clone())
    );
    assert!(
        read_chain(&[vec![tombstone("1-1", 1)]])
            .1
            .contains(&missing[0])
    );
    let gap = [vec![file(1, "1-1", &[1])], vec![file(1, "4-1", &[4])]];
    assert_eq!(read_chain(&gap), (vec![1, 4], missing.clone()));

    let directory = legacy_backup();
    directory.write("my.db.autogen.00001.00", tar(1, &gap[0]));
    directory.write("my.db.autogen.00001.02", tar(1, &[]));
    assert_eq!(read(&directory.open(), 0), (vec![1], missing));
}

#[test]
fn empty_archive_is_read_as_an_empty_shard_only_in_a_full_backup_or_for_a_restore() {
    for (empty_id, is_deletion) in [(1, false), (2, true), (3, false)] {
        let members = |id| Vec::from_iter((id != empty_id).then(|| file(id, "1-1", &[1])));
        let shards = [1, 2, 3].map(|id| (id, members(id)));
        let directory = portable_backup(&meta(&[("my.db", &[1, 2, 3])]), &shards);
        let dataset = directory.open();
        assert_eq!(dataset.is_complete("my.db", "autogen"), is_deletion);
        match dataset.shards[empty_id as usize - 1].read() {
            Ok(batches) => assert!(is_deletion && batches.count() == 0),
            Err(error) => assert!(!is_deletion && matches!(error, Error::ShardMissing { .. })),
        }
        let path = directory.path("");
        let restored = super::open(&path, &path, true).unwrap();
        assert!(restored.is_complete("my.db", "autogen"));
        assert_eq!(read(&restored, empty_id as usize - 1), (vec![], vec![]));
        assert_eq!(restored.warnings.is_empty(), is_deletion);
    }
}

#[test]
fn restricted_backup_is_incomplete() {
    let meta = meta(&[("my.db", &[1, 2]), ("other", &[7]), ("empty", &[])]);
    let shards = [1, 2].map(|id| (id, vec![file(id, "1-1", &[1])]));
    let dataset = portable_backup(&meta, &shards).open();
    let is_complete = ["my.db", "other", "empty"].map(|name| dataset.is_complete(name, "autogen"));
    assert_eq!(
        (dataset.shards.len(), is_complete),
        (2, [true, false, true])
    );
    assert!(dataset.warnings[0].contains("\"other\".\"autogen\""));

    let dataset = portable_backup(&meta, &shards[..1]).open();
    assert!(!dataset.is_complete("my.db", "autogen"));
    assert!(matches!(
        dataset.shards[1].read(),
        Err(Error::ShardMissing { id: 2, .. })
    ));
}

#[test]
fn shard_is_read_as_empty_when_its_time_range_starts_after_the_backup() {
    let mut meta = meta(&[("my.db", &[1, 2])]);
    let groups = &mut meta.databases[0].policies[0].shard_groups;
    (groups[0].end_time, groups[1].start_time) = (19 * DAY + SECOND, 19 * DAY + SECOND);
    groups[1].end_time = 20 * DAY;
    let dataset = portable_backup(&meta, &[(1, vec![file(1, "1-1", &[1])])]).open();
    assert_eq!(read(&dataset, 1), (vec![], vec![]));
    assert!(dataset.is_complete("my.db", "autogen") && !dataset.shards[1].has_files);
}

#[test]
fn missing_and_unlisted_archives_are_reported() {
    let shards = [1, 5].map(|id| (id, vec![file(id, "1-1", &[1])]));
    let directory = portable_backup(&meta(&[("my.db", &[1])]), &shards);
    let archive = directory.path("19700120T000000Z.s1.tar.gz");
    std::fs::rename(&archive, directory.path("x.tar.gz")).unwrap();
    let dataset = directory.open();
    assert!(
        matches!(dataset.shards[0].read(), Err(Error::ArchiveMissing { path }) if path == archive)
    );
    let unread: Vec<_> = dataset
        .unread
        .iter()
        .map(|unread| (unread.reason, unread.is_loss()))
        .collect();
    assert_eq!(
        unread,
        [
            (UnreadReason::NewerThanMeta, true),
            (UnreadReason::NotInManifest, true)
        ]
    );
}

#[test]
fn backups_of_two_servers_are_rejected() {
    let mut meta = meta(&[("my.db", &[1])]);
    let directory = portable_backup(&meta, &[]);
    meta.cluster_id += 1;
    add_portable(&directory, 21, &meta, &[]);
    assert!(matches!(
        directory.try_open(),
        Err(Error::MixedServers { .. })
    ));
}

#[test]
fn truncated_plain_archive_yields_complete_files() {
    let archive = tar(1, &[file(1, "1-1", &[1]), file(1, "2-1", &[2])]);
    // Truncate the archive between two members, and then inside the second member.
    for length in [1024, 1024 + 512 + 20] {
        let directory = legacy_backup();
        directory.write("my.db.autogen.00001.00", &archive[..length]);
        assert_eq!(
            read(&directory.open(), 0),
            (vec![1], vec![CorruptionKind::Truncated])
        );
    }
}
