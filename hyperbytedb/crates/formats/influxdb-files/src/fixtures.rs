//! Small directories for the tests of sources, data directories and backups.

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::schema::protobuf::{Data, DatabaseInfo, RetentionPolicyInfo, ShardGroupInfo, ShardInfo};
use crate::{Corruption, Dataset, Error, FindOptions, InfluxSource, Shard, Values, encode, open};

pub const SECOND: i64 = 1_000_000_000;
pub const DAY: i64 = 86_400 * SECOND;

/// A `meta.db` whose databases have the policy `autogen` with these shards. Shard N covers day N.
pub fn meta(databases: &[(&str, &[u64])]) -> Data {
    let group = |id: &u64| ShardGroupInfo {
        start_time: *id as i64 * DAY,
        end_time: *id as i64 * DAY + DAY,
        shards: vec![ShardInfo {
            id: *id,
            ..Default::default()
        }],
        ..Default::default()
    };
    let database = |(name, ids): &(&str, &[u64])| DatabaseInfo {
        name: (*name).to_string(),
        policies: vec![RetentionPolicyInfo {
            name: "autogen".to_string(),
            shard_groups: ids.iter().map(group).collect(),
            ..Default::default()
        }],
        ..Default::default()
    };
    Data {
        databases: databases.iter().map(database).collect(),
        max_shard_id: 9,
        ..Default::default()
    }
}

/// Builds a TSM file for a shard of [`meta`]. Each value is stored `value % 10` nanoseconds after the shard's start.
pub fn tsm(shard: u64, values: &[i64]) -> Vec<u8> {
    let times: Vec<i64> = values
        .iter()
        .map(|value| shard as i64 * DAY + value % 10)
        .collect();
    encode::tsm(&[("m#!~#v", &times, Values::Integer(values.to_vec()))])
}

/// Reads a shard whose files were built with [`tsm`], and returns its values and corruptions.
pub fn read(shard: &Shard) -> (Vec<i64>, Vec<Corruption>) {
    let mut values = Vec::new();
    let mut corruptions = Vec::new();
    for batch in shard.read().expect("a shard") {
        match batch.map(|mut rows| rows.fields.remove(0).1.values) {
            Ok(Values::Integer(batch_values)) => values.extend(batch_values),
            Ok(other) => panic!("{other:?}"),
            Err(corruption) => corruptions.push(corruption),
        }
    }
    (values, corruptions)
}

pub struct TestDirectory(TempDir);

impl TestDirectory {
    pub fn new() -> Self {
        Self(TempDir::with_prefix("influxdb-files-").expect("a directory"))
    }

    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.0.path().canonicalize().expect("a path").join(name)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> &Self {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(path, content).expect("a file");
        self
    }

    pub fn try_open(&self) -> Result<Dataset, Error> {
        open(&InfluxSource::find(self.0.path(), &FindOptions::default())?)
    }

    pub fn open(&self) -> Dataset {
        self.try_open().expect("a dataset")
    }
}
