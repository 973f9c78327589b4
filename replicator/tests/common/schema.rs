//! The schema of a model database as other nodes receive it.

use bytes::Bytes;
use proto::v1::MemberList;

use super::database::DiskState;
use super::points::Tombstone;

/// The data of a snapshot.
#[derive(prost::Message)]
pub struct SchemaModel {
    #[prost(string, repeated, tag = "1")]
    changes: Vec<String>,
    #[prost(bytes = "bytes", tag = "2")]
    cluster_id: Bytes,
    #[prost(message, required, tag = "3")]
    member_list: MemberList,
    #[prost(uint64, tag = "4")]
    version: u64,
    #[prost(uint64, tag = "5")]
    since_ms: u64,
    #[prost(uint64, tag = "6")]
    purged_below: u64,
    #[prost(uint64, repeated, tag = "7")]
    deleted_at: Vec<u64>,
    #[prost(bytes = "vec", tag = "8")]
    deleted_series: Vec<u8>,
}

impl SchemaModel {
    pub fn of(disk: &DiskState) -> Self {
        let tombstones = disk.points.tombstones.iter();
        let (deleted_at, deleted_series) = tombstones.map(|it| (it.version, it.series)).unzip();
        Self {
            changes: disk.changes.clone(),
            cluster_id: disk.cluster_id.clone(),
            member_list: disk.member_list.clone(),
            version: disk.schema_version,
            since_ms: disk.schema_since_ms,
            purged_below: disk.points.purged_below,
            deleted_at,
            deleted_series,
        }
    }

    pub fn install(self, disk: &mut DiskState) {
        disk.changes = self.changes;
        disk.cluster_id = self.cluster_id;
        disk.member_list = self.member_list;
        disk.schema_version = self.version;
        disk.schema_since_ms = self.since_ms;
        for (version, series) in self.deleted_at.into_iter().zip(self.deleted_series) {
            let delete = Tombstone { version, series };
            if !disk.points.tombstones.contains(&delete) {
                disk.points.tombstone(delete);
            }
        }
        disk.points.purge(self.purged_below);
    }
}
