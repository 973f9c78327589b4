use std::io::Write;

use prost::Message;
use serde_json::{Value, json};
use test_support::bolt::{Tables, encode, influxdb_tables};

use super::*;
use crate::encode;
use crate::fixtures::{DAY, TestDirectory, meta, read, tsm};

const BUCKET: &str = "00000000000000b1";
const OTHER_BUCKET: &str = "00000000000000b2";
const ORGANIZATION: &str = "00000000000000a1";

fn put(tables: &mut Tables, table: &str, key: &str, value: &[u8]) {
    let rows = tables.entry(table.to_string()).or_default();
    rows.insert(key.into(), value.into());
}

fn put_record(tables: &mut Tables, table: &str, mut record: Value) {
    record["orgID"] = ORGANIZATION.into();
    let id = record["id"].as_str().unwrap();
    put(tables, table, id, record.to_string().as_bytes());
}

/// A server with the shards 1 and 2 in one bucket, and 3 in another.
pub(crate) fn sample_tables() -> Tables {
    let mut tables = influxdb_tables();
    let shards = meta(&[(BUCKET, &[1, 2]), (OTHER_BUCKET, &[3])]).encode_to_vec();
    put(&mut tables, "v1_tsm1_metadata", "meta.db", &shards);
    for (id, name, kind) in [
        (BUCKET, "a", 0),
        (OTHER_BUCKET, "b", 0),
        ("00000000000000b3", "_tasks", 1),
    ] {
        let bucket = json!({"id": id, "name": name, "type": kind, "retentionPeriod": 0});
        put_record(&mut tables, "bucketsv1", bucket);
    }
    for (id, policy) in [("00000000000000c1", "p"), ("00000000000000c2", "q")] {
        let mapping = json!({"id": id, "bucketID": BUCKET, "database": "d", "retention_policy": policy, "default": true});
        put_record(&mut tables, "dbrpv1", mapping);
    }
    let key = format!("{ORGANIZATION}d");
    put(&mut tables, "dbrpdefaultv1", &key, b"00000000000000c2");
    let permissions = json!([{"action": "read", "resource": {"type": "buckets", "id": BUCKET}}]);
    let token = json!({"id": "00000000000000d1", "token": "hunter2", "status": "active", "permissions": permissions});
    put_record(&mut tables, "authorizationsv1", token);
    for (id, kind) in [
        ("00000000000000e1", "system"),
        ("00000000000000e2", "threshold"),
    ] {
        let task = json!({"id": id, "type": kind, "name": "t", "status": "active", "flux": "", "createdAt": "0001-01-01T00:00:00Z"});
        put_record(&mut tables, "tasksv1", task);
    }
    put(&mut tables, "labelsv1", "x", b"{}");
    tables
}

#[test]
fn system_buckets_and_stale_defaults_are_left_out() {
    let (installation, _) = parse(&encode(&sample_tables())).unwrap();
    let defaults = installation.mappings.iter().map(|it| it.is_default);
    assert_eq!(defaults.collect::<Vec<_>>(), [false, true]);
    assert_eq!(
        (installation.buckets.len(), installation.tasks.len()),
        (2, 2)
    );
    assert_eq!(installation.unused, [("label", 1)]);
}

#[test]
fn corrupt_file_is_named_without_its_content_and_widens_no_permission() {
    let valid = encode(&sample_tables());
    for (text, cause) in [
        (
            format!("\"id\":\"{BUCKET}\"}}"),
            "authorizationsv1 is invalid",
        ),
        ("usersv1".to_string(), "influxd.bolt is corrupt"),
    ] {
        // The order of the members depends on the features of `serde_json`.
        let other_order = format!("\"id\":\"{BUCKET}\",\"type");
        let mut windows = (0..valid.len()).map(|offset| &valid[offset..]);
        let offset = windows.position(|rest| {
            rest.starts_with(text.as_bytes())
                || text.contains(BUCKET) && rest.starts_with(other_order.as_bytes())
        });
        let mut bytes = valid.clone();
        bytes[offset.unwrap() + 1] ^= 1;
        let directory = TestDirectory::new();
        directory.write(BOLT_NAME, bytes).write("engine/data/x", "");
        let message = directory.try_open().unwrap_err().to_string();
        assert!(
            message.contains(cause) && !message.contains("hunter2"),
            "{message}"
        );
    }
}

fn add_backup(directory: &TestDirectory, time: &str, is_compressed: bool) {
    let store = |name: &str, mut content: Vec<u8>| {
        let mut name = format!("{time}.{name}");
        if is_compressed {
            let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            gzip.write_all(&content).unwrap();
            content = gzip.finish().unwrap();
            name.push_str(".gz");
        }
        directory.write(&name, &content);
        json!({"id": 1, "fileName": name, "size": content.len()})
    };
    let mut tar = tar::Builder::new(Vec::new());
    for (name, content) in [
        (
            "2-1.tombstone",
            encode::tombstones(&[("m#!~#v", DAY + 2, DAY + 2)]),
        ),
        ("2-1.tsm", tsm(1, &[1, 2, 3])),
    ] {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mtime(1);
        let path = format!("{BUCKET}/autogen/1/{name}");
        tar.append_data(&mut header, path, &content[..]).unwrap();
    }
    let groups = json!([{"shards": [store("1.tar", tar.into_inner().unwrap())]}, {"shards": null}]);
    let manifest = json!({
        "manifestVersion": 2,
        "kv": store("bolt", encode(&sample_tables())),
        "buckets": [{"bucketID": BUCKET, "retentionPolicies": [{"shardGroups": groups}]}],
    });
    directory.write(&format!("{time}.manifest"), manifest.to_string());
}

#[test]
fn backup_applies_tombstones_and_covers_only_the_buckets_that_it_lists() {
    for is_compressed in [false, true] {
        let directory = TestDirectory::new();
        directory.write("20200101T000000Z.manifest", "an older backup is not read");
        add_backup(&directory, "20210101T000000Z", is_compressed);
        let mut dataset = directory.open();
        let buckets = dataset.installation.clone().unwrap().buckets;
        let place = |index: usize, policy: &str| (&buckets[index], "d".into(), policy.into());
        dataset.place_buckets(&[place(0, "p"), place(1, "q")]);
        let values: Vec<_> = dataset.shards.iter().map(read).collect();
        assert_eq!(values, [(vec![1, 3], vec![]), (vec![], vec![])]);
        assert_eq!(
            ["p", "q"].map(|name| dataset.is_complete("d", name)),
            [true, false]
        );
        assert_eq!(dataset.schema.databases[0].default_policy, "p");
    }
}
