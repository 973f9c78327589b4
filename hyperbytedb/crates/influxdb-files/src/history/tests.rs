use std::io::Write;

use prost::Message;
use tempfile::TempDir;

use super::*;
use crate::encode;
use crate::schema::protobuf::{
    Data, DatabaseInfo, PortableData, RetentionPolicyInfo, ShardGroupInfo, ShardInfo,
};
use crate::{Options, Rows, Values};

const TSM: &str = "000000001-000000001.tsm";

/// The content of a `meta.db` with the database `my.db`, which has three shards; the time of the third is over.
fn meta_db() -> Vec<u8> {
    let group = |id| ShardGroupInfo {
        start_time: id as i64 * 10,
        end_time: id as i64 * 10 + 10,
        deleted_at: i64::from(id == 3),
        shards: vec![ShardInfo { id }],
    };
    let policy = RetentionPolicyInfo {
        name: "autogen".to_string(),
        shard_groups: [1, 2, 3].map(group).to_vec(),
        ..Default::default()
    };
    let database = DatabaseInfo {
        name: "my.db".to_string(),
        policies: vec![policy],
        ..Default::default()
    };
    let data = Data {
        databases: vec![database],
        ..Default::default()
    };
    data.encode_to_vec()
}

fn tsm(value: i64) -> Vec<u8> {
    encode::tsm(&[("m#!~#v", &[11], Values::Integer(vec![value]))])
}

/// An archive of files below `my.db/autogen/1`.
fn archive(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        let path = format!("my.db/autogen/1/{name}");
        archive
            .append_data(&mut header, path, *content)
            .expect("a file");
    }
    archive.into_inner().expect("an archive")
}

fn compress(plain: &[u8]) -> Vec<u8> {
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(plain).expect("content");
    packed.finish().expect("compressed content")
}

fn directory(files: &[(&str, &[u8])]) -> TempDir {
    let directory = TempDir::with_prefix("influxdb-files-").expect("a directory");
    for (name, content) in files {
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(path, content).expect("a file");
    }
    directory
}

fn open_at(path: &Path) -> History {
    open(&Source::find(path, &Options::default()).expect("an InfluxDB")).expect("a history")
}

/// The values of each shard, and what was not read.
type Content = (Vec<(u64, Vec<Values>)>, Vec<(String, Why)>);

fn content(directory: &TempDir, history: &History) -> Content {
    let values = |rows: Rows| rows.fields[0].1.values.clone();
    let shards = history.shards.iter().map(|shard| {
        let pieces = shard.read().expect("a shard");
        (
            shard.id,
            pieces.map(|rows| values(rows.expect("rows"))).collect(),
        )
    });
    let root = directory.path().canonicalize().expect("a path");
    let unread = history.unread.iter().map(|unread| {
        let path = unread
            .path
            .strip_prefix(&root)
            .expect("a path below the root");
        (path.display().to_string(), unread.why)
    });
    (shards.collect(), unread.collect())
}

#[test]
fn directories_are_found_from_above_and_from_within() {
    let (meta_db, tsm) = (meta_db(), tsm(1));
    let directory = directory(&[
        ("meta/meta.db", &meta_db),
        ("data/my.db/_series/00/0000", b"numbers"),
        ("data/my.db/autogen/1/000000001-000000001.tsm", &tsm),
        ("data/my.db/autogen/1/000000002-000000001.tsm.bad", b"?"),
        ("data/my.db/autogen/2", b"a file"),
        ("data/my.db/autogen/3/000000001-000000001.tsm", &tsm),
        ("data/my.db/autogen/4/000000001-000000001.tsm", &tsm),
        ("wal/my.db/autogen/1/_00001.wal", b""),
    ]);
    for path in ["", "data", "meta", "wal"] {
        let history = open_at(&directory.path().join(path));
        let (shards, unread) = content(&directory, &history);
        assert_eq!(shards, [(1, vec![Values::Integer(vec![1])])]);
        let unread: Vec<(&str, Why)> = unread
            .iter()
            .map(|(path, why)| (path.as_str(), *why))
            .collect();
        let expected = [
            (
                "data/my.db/autogen/1/000000002-000000001.tsm.bad",
                Why::PutAside,
            ),
            ("data/my.db/autogen/2", Why::OldFormat),
            ("data/my.db/autogen/3", Why::Expired),
            ("data/my.db/autogen/4", Why::Unknown),
        ];
        assert_eq!(unread, expected);
    }
}

#[test]
fn a_missing_log_is_no_empty_log() {
    let directory = directory(&[("meta/meta.db", &meta_db()), ("data/my.db/file", b"")]);
    let source = Source::find(directory.path(), &Options::default()).expect("an InfluxDB");
    let error = open(&source).expect_err("a missing directory");
    assert!(
        matches!(&error, Error::Missing { path } if path.ends_with("wal")),
        "{error}"
    );
}

#[test]
fn other_directories_are_refused() {
    let directory = directory(&[("meta/meta.dbx", b""), ("metadata.00", b"")]);
    let error = Source::find(directory.path(), &Options::default()).expect_err("no InfluxDB");
    assert!(matches!(error, Error::NotInfluxDb { .. }), "{error}");
}

#[test]
fn of_portable_backups_the_newest_is_read() {
    let manifest = |time: &str, size: u64| {
        format!(
            r#"{{"meta": {{"fileName": "{time}.meta", "size": 1}}, "limited": false, "files": [
                {{"database": "my.db", "policy": "autogen", "shardID": 1, "fileName": "{time}.s1.tar.gz", "size": {size}, "lastModified": 0}},
                {{"database": "my.db", "policy": "autogen", "shardID": 2, "fileName": "{time}.s2.tar.gz", "size": 1, "lastModified": 0}}
            ]}}"#
        )
    };
    let schema = PortableData { data: meta_db() }.encode_to_vec();
    let deleted = encode::tombstones(&[("m#!~#v", 0, 99)]);
    let old = archive(&[(TSM, &tsm(1))]);
    let new = archive(&[
        (TSM, &tsm(2)),
        ("000000002-000000001.tsm", &tsm(3)),
        ("000000002-000000001.tombstone", &deleted),
        ("fields.idx", b"?"),
    ]);
    let directory = directory(&[
        (
            "20240101T000000Z.manifest",
            manifest("20240101T000000Z", 9).as_bytes(),
        ),
        ("20240101T000000Z.meta", b"unread"),
        ("20240101T000000Z.s1.tar.gz", &compress(&old)),
        (
            "20240102T000000Z.manifest",
            manifest("20240102T000000Z", 8).as_bytes(),
        ),
        ("20240102T000000Z.meta", &schema),
        ("20240102T000000Z.s1.tar.gz", &compress(&new)),
        ("20240102T000000Z.s3.tar.gz", &compress(&old)),
    ]);
    let (shards, mut unread) = content(&directory, &open_at(directory.path()));
    assert_eq!(shards, [(1, vec![Values::Integer(vec![2])])]);
    unread.sort_by(|a, b| a.0.cmp(&b.0));
    let expected = [
        ("20240101T000000Z.s1.tar.gz", Why::Older),
        ("20240101T000000Z.s2.tar.gz", Why::Missing),
        ("20240102T000000Z.s2.tar.gz", Why::Missing),
        ("20240102T000000Z.s3.tar.gz", Why::Unlisted),
    ];
    assert_eq!(unread, expected.map(|(path, why)| (path.to_string(), why)));
}

#[test]
fn legacy_backups_complete_each_other() {
    let meta_db = meta_db();
    let head = [0x5959_0101_u64, meta_db.len() as u64].map(u64::to_be_bytes);
    let schema = [head.as_flattened(), &meta_db, b"node"].concat();
    let directory = directory(&[
        ("meta.9", b"older"),
        ("meta.10", &schema),
        (
            "my.db.autogen.00001.00",
            &archive(&[(TSM, &tsm(1)), ("000000002-000000001.tsm", &tsm(2))]),
        ),
        (
            "my.db.autogen.00001.01",
            &archive(&[("000000002-000000001.tsm", &tsm(3))]),
        ),
        ("my.db.autogen.00007.00", &archive(&[(TSM, &tsm(1))])),
        ("my.db.autogen.00002.00.pending", b""),
    ]);
    let (shards, unread) = content(&directory, &open_at(directory.path()));
    assert_eq!(shards, [(1, vec![Values::Integer(vec![3])])]);
    assert_eq!(
        unread,
        [("my.db.autogen.00007.00".to_string(), Why::Unknown)]
    );
}

#[test]
fn of_a_torn_archive_whole_files_are_read() {
    let meta_db = meta_db();
    let head = [0x5959_0101_u64, meta_db.len() as u64].map(u64::to_be_bytes);
    let schema = [head.as_flattened(), &meta_db].concat();
    let mut torn = archive(&[(TSM, &tsm(1)), ("000000002-000000001.tsm", &tsm(2))]);
    torn.truncate(512 + 512 + 512 + 20);
    let directory = directory(&[("meta.00", &schema), ("my.db.autogen.00001.00", &torn)]);
    let history = open_at(directory.path());
    let pieces: Vec<_> = history.shards[0].read().expect("a shard").collect();
    let damage = pieces[0].as_ref().expect_err("a torn archive");
    assert_eq!((damage.offset, damage.reason), (1024, crate::Reason::Short));
    let rows = pieces[1].as_ref().expect("rows");
    assert_eq!(rows.fields[0].1.values, Values::Integer(vec![1]));
}
