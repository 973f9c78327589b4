//! The schema of a model database as other nodes receive it.

use bytes::Bytes;
use proto::v1::{ApplyResult, MemberList};

use super::database::DiskState;
use super::points::{ConflictRule, Tombstone};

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
    #[prost(uint64, tag = "9")]
    newest_purged: u64,
    #[prost(bytes = "bytes", repeated, tag = "10")]
    request_ids: Vec<Bytes>,
    #[prost(message, repeated, tag = "11")]
    results: Vec<ApplyResult>,
}

impl SchemaModel {
    pub fn of(disk: &DiskState) -> Self {
        let tombstones = disk.points.tombstones.iter();
        let (deleted_at, deleted_series) = tombstones.map(|it| (it.version, it.series)).unzip();
        let (request_ids, results) = disk.results.iter().cloned().unzip();
        Self {
            request_ids,
            results,
            newest_purged: disk.points.newest_purged,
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

    /// Removes the values that a delete may hide which the database has missed, and which is purged already. Returns
    /// true if there were any.
    pub fn set_aside_untrusted(&self, disk: &mut DiskState) -> bool {
        let points = &mut disk.points;
        let count = points.values.len();
        if self.newest_purged > disk.schema_version.max(points.purged_below)
            && points.rule != ConflictRule::TrustsOldValues
        {
            points
                .values
                .retain(|_, value| value.version >= self.purged_below);
        }
        points.values.len() < count
    }

    pub fn install(self, disk: &mut DiskState) {
        disk.results = self.request_ids.into_iter().zip(self.results).collect();
        disk.points.newest_purged = self.newest_purged;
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
