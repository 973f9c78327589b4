use std::io::Write;

use prost::Message;
use serde_json::json;

use crate::fixtures::{self, DAY, Directory, SECOND, meta, tsm};
use crate::schema::protobuf::{Data, PortableData};
use crate::{Error, History, Reason, Why, encode};

/// A file in an archive: its name, its modification time in seconds, and its content.
type Member = (String, u64, Vec<u8>);

/// Later than all shards.
const LATE: u64 = 10_000_000;

fn file(shard: u64, name: &str, values: &[i64]) -> Member {
    (format!("{name}.tsm"), LATE, tsm(shard, values))
}

/// Deletes the value of shard 1 that has this last digit.
fn tombstone(name: &str, digit: i64) -> Member {
    let content = encode::tombstones(&[("m#!~#v", DAY + digit, DAY + digit)]);
    (format!("{name}.tombstone"), LATE, content)
}

fn tar(shard: u64, members: &[Member]) -> Vec<u8> {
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

/// Adds a portable backup that was made on a day of January 1970.
fn add_portable(directory: &Directory, day: u32, meta: &Data, shards: &[(u64, Vec<Member>)]) {
    let time = format!("197001{day:02}T000000Z");
    let mut files = Vec::new();
    for (id, members) in shards {
        let (name, tar) = (format!("{time}.s{id}.tar.gz"), tar(*id, members));
        let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packed.write_all(&tar).unwrap();
        directory.write(&name, packed.finish().unwrap());
        files.push(json!({"shardID": id, "fileName": name, "size": tar.len()}));
    }
    let (name, data) = (format!("{time}.meta"), meta.encode_to_vec());
    let manifest = json!({"meta": {"fileName": name, "size": data.len()}, "files": files});
    directory.write(&name, PortableData { data }.encode_to_vec());
    directory.write(&format!("{time}.manifest"), manifest.to_string());
}

fn portable(meta: &Data, shards: &[(u64, Vec<Member>)]) -> Directory {
    let directory = Directory::new();
    add_portable(&directory, 20, meta, shards);
    directory
}

fn legacy() -> Directory {
    let data = meta(&[("my.db", &[1])]).encode_to_vec();
    let [magic, length, node] = [0x5959_0101, data.len() as u64, 0].map(u64::to_be_bytes);
    let directory = Directory::new();
    directory
        .write("meta.9", "older")
        .write("meta.10", [&magic[..], &length, &data, &node].concat());
    directory
}

fn read(history: &History, index: usize) -> (Vec<i64>, Vec<Reason>) {
    let (values, damages) = fixtures::read(&history.shards[index]);
    (values, damages.iter().map(|damage| damage.reason).collect())
}

/// Shard 1 from several backups, which must be the same in both formats.
fn read_chain(archives: &[Vec<Member>]) -> (Vec<i64>, Vec<Reason>) {
    let (portable, legacy) = (Directory::new(), legacy());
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
    let history = portable.open();
    assert_eq!(history.warnings.len(), usize::from(archives.len() > 1));
    assert_eq!(history.taken_at, Some((18 + archives.len() as i64) * DAY));
    assert_eq!(read(&history, 0), read(&legacy.open(), 0));
    read(&history, 0)
}

#[test]
fn increments_apply_writes_deletes_and_compactions() {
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
        // All was deleted, and after a restart the generations begin again.
        (vec![file(1, "1-1", &[7])], vec![7]),
    ] {
        assert_eq!(read_chain(&[base.clone(), increment]), (expected, vec![]));
    }
}

#[test]
fn compaction_of_later_generations_keeps_an_older_file() {
    let increment = vec![file(1, "9-2", &[11, 5])];
    let read = read_chain(&[vec![file(1, "1-4", &[1, 2])], increment]);
    assert_eq!(read, (vec![11, 2, 5], vec![]));
}

#[test]
fn file_that_may_have_been_compacted_is_kept_and_reported() {
    for (old, new) in [
        (file(1, "1-4", &[1, 2]), [1, 5]),
        (file(1, "1-1", &[1, 2]), [11, 5]),
    ] {
        let read = read_chain(&[vec![old], vec![file(1, "9-2", &new)]]);
        assert_eq!(read, (vec![new[0], 2, 5], vec![Reason::MaybeCompacted]));
    }
}

#[test]
fn file_newer_than_one_that_a_backup_repeats_is_gone() {
    let (old, mut newer) = (file(1, "1-2", &[1]), file(1, "2-1", &[2]));
    newer.1 += 1;
    assert_eq!(
        read_chain(&[vec![old.clone(), newer], vec![old]]),
        (vec![1], vec![])
    );
}

#[test]
fn increment_without_its_predecessor_is_reported() {
    let missing = vec![Reason::BaseMissing];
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

    let directory = legacy();
    directory.write("my.db.autogen.00001.00", tar(1, &gap[0]));
    directory.write("my.db.autogen.00001.02", tar(1, &[]));
    assert_eq!(read(&directory.open(), 0), (vec![1], missing));
}

#[test]
fn empty_archive_is_an_empty_shard_only_if_no_option_explains_it() {
    for (empty, is_deletion) in [(1, false), (2, true), (3, false)] {
        let members = |id| Vec::from_iter((id != empty).then(|| file(id, "1-1", &[1])));
        let shards = [1, 2, 3].map(|id| (id, members(id)));
        let directory = portable(&meta(&[("my.db", &[1, 2, 3])]), &shards);
        let history = directory.open();
        assert_eq!(history.is_complete("my.db", "autogen"), is_deletion);
        match history.shards[empty as usize - 1].read() {
            Ok(pieces) => assert!(is_deletion && pieces.count() == 0),
            Err(error) => assert!(!is_deletion && matches!(error, Error::ShardMissing { .. })),
        }
    }
}

#[test]
fn restricted_backup_is_incomplete() {
    let meta = meta(&[("my.db", &[1, 2]), ("other", &[7]), ("empty", &[])]);
    let shards = [1, 2].map(|id| (id, vec![file(id, "1-1", &[1])]));
    let history = portable(&meta, &shards).open();
    let is_complete = ["my.db", "other", "empty"].map(|name| history.is_complete(name, "autogen"));
    assert_eq!(
        (history.shards.len(), is_complete),
        (2, [true, false, true])
    );
    assert!(history.warnings[0].contains("\"other\".\"autogen\""));

    let history = portable(&meta, &shards[..1]).open();
    assert!(!history.is_complete("my.db", "autogen"));
    assert!(matches!(
        history.shards[1].read(),
        Err(Error::ShardMissing { id: 2, .. })
    ));
}

#[test]
fn shard_that_begins_just_after_the_backup_was_never_written() {
    let mut meta = meta(&[("my.db", &[1, 2])]);
    let groups = &mut meta.databases[0].policies[0].shard_groups;
    (groups[0].end_time, groups[1].start_time) = (19 * DAY + SECOND, 19 * DAY + SECOND);
    groups[1].end_time = 20 * DAY;
    let history = portable(&meta, &[(1, vec![file(1, "1-1", &[1])])]).open();
    assert_eq!(read(&history, 1), (vec![], vec![]));
    assert!(history.is_complete("my.db", "autogen") && !history.shards[1].has_files);
}

#[test]
fn missing_and_unlisted_archives_are_reported() {
    let shards = [1, 5].map(|id| (id, vec![file(id, "1-1", &[1])]));
    let directory = portable(&meta(&[("my.db", &[1])]), &shards);
    let archive = directory.path("19700120T000000Z.s1.tar.gz");
    std::fs::rename(&archive, directory.path("x.tar.gz")).unwrap();
    let history = directory.open();
    assert!(
        matches!(history.shards[0].read(), Err(Error::ArchiveMissing { path }) if path == archive)
    );
    let unread: Vec<_> = history
        .unread
        .iter()
        .map(|unread| (unread.why, unread.is_loss()))
        .collect();
    assert_eq!(unread, [(Why::NewerThanMeta, true), (Why::Unlisted, true)]);
}

#[test]
fn backups_of_two_servers_are_refused() {
    let mut meta = meta(&[("my.db", &[1])]);
    let directory = portable(&meta, &[]);
    meta.cluster_id += 1;
    add_portable(&directory, 21, &meta, &[]);
    assert!(matches!(
        directory.try_open(),
        Err(Error::MixedServers { .. })
    ));
}

#[test]
fn whole_files_of_a_torn_plain_archive_are_read() {
    let archive = tar(1, &[file(1, "1-1", &[1]), file(1, "2-1", &[2])]);
    // Between two members, and inside of the second.
    for length in [1024, 1024 + 512 + 20] {
        let directory = legacy();
        directory.write("my.db.autogen.00001.00", &archive[..length]);
        assert_eq!(read(&directory.open(), 0), (vec![1], vec![Reason::Short]));
    }
}
