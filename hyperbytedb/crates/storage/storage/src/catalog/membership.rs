//! The records about this node's place in its cluster. Unlike the schema, they differ between nodes.

use super::kind::RecordKind;
use super::{Catalog, CatalogTransaction, decode};
use crate::clock::Version;
use crate::error::Result;

impl Catalog {
    /// The fence, in the encoding of the consensus layer.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn fence(&self) -> Result<Option<String>> {
        let record = self.kv.get(&RecordKind::Fence.key())?;
        record.map(|value| decode("the fence", &value)).transpose()
    }

    /// The version from which on all writes were accepted after a start, and before the schema was confirmed.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn first_write(&self) -> Result<Option<Version>> {
        let record = self.kv.get(&RecordKind::FirstWrite.key())?;
        record
            .map(|value| decode("the first write", &value))
            .transpose()
    }

    /// The time before which runs of continuous queries are settled; 0 if none is recorded.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn runs_settled_ns(&self) -> Result<i64> {
        let record = self.kv.get(&RecordKind::RunsSettled.key())?;
        record.map_or(Ok(0), |value| decode("the settled runs", &value))
    }

    /// The version above all that this node has promised its peers not to write below; zero if none is recorded.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn version_ceiling(&self) -> Result<Version> {
        let record = self.kv.get(&RecordKind::VersionCeiling.key())?;
        record.map_or(Ok(Version::ZERO), |value| {
            decode("the version ceiling", &value)
        })
    }
}

impl CatalogTransaction {
    pub fn put_fence(&mut self, fence: Option<&str>) {
        match fence {
            Some(fence) => self.put(RecordKind::Fence.key(), &fence),
            None => self.batch.delete(RecordKind::Fence.key()),
        }
    }

    pub fn put_first_write(&mut self, version: Option<Version>) {
        match version {
            Some(version) => self.put(RecordKind::FirstWrite.key(), &version),
            None => self.batch.delete(RecordKind::FirstWrite.key()),
        }
    }

    pub fn put_version_ceiling(&mut self, ceiling: Version) {
        self.put(RecordKind::VersionCeiling.key(), &ceiling);
    }

    pub fn put_runs_settled(&mut self, time_ns: i64) {
        self.put(RecordKind::RunsSettled.key(), &time_ns);
    }
}
