//! The records about this node's place in its cluster. Unlike the schema, they differ between nodes. Earlier releases
//! ignore those that they do not know, so the catalog's format stays the same.

use std::collections::BTreeSet;

use super::record::TableName;
use super::transaction::encode;
use super::{Catalog, CatalogTransaction, FENCE, RUNS_SETTLED, SYNCING, decode};
use crate::error::Result;

/// The points that a node must fetch from the other members.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum MissingPoints {
    #[default]
    None,
    /// The stored names of tables that have lost files.
    InTables(BTreeSet<TableName>),
    /// The node joined empty, or has lost a part of its WAL.
    Anywhere,
}

impl MissingPoints {
    /// These points, and those of a table.
    #[must_use]
    pub fn and_table(self, table: TableName) -> Self {
        match self {
            Self::None => Self::InTables([table].into()),
            Self::InTables(mut tables) => {
                tables.insert(table);
                Self::InTables(tables)
            }
            Self::Anywhere => Self::Anywhere,
        }
    }
}

impl Catalog {
    /// # Errors
    /// When the record cannot be read.
    pub fn missing_points(&self) -> Result<MissingPoints> {
        Ok(match self.kv.get(&[SYNCING])? {
            None => MissingPoints::None,
            Some(value) if value.is_empty() => MissingPoints::Anywhere,
            Some(value) => MissingPoints::InTables(decode("the incomplete tables", &value)?),
        })
    }

    /// The fence, in the encoding of the consensus layer.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn fence(&self) -> Result<Option<String>> {
        let record = self.kv.get(&[FENCE])?;
        record.map(|value| decode("the fence", &value)).transpose()
    }

    /// The time before which runs of continuous queries are settled; 0 if none is recorded.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn runs_settled_ns(&self) -> Result<i64> {
        let record = self.kv.get(&[RUNS_SETTLED])?;
        record.map_or(Ok(0), |value| decode("the settled runs", &value))
    }
}

impl CatalogTransaction {
    pub fn put_missing_points(&mut self, missing: &MissingPoints) {
        match missing {
            MissingPoints::None => self.batch.delete([SYNCING]),
            MissingPoints::InTables(tables) => self.batch.put([SYNCING], encode(tables)),
            MissingPoints::Anywhere => self.batch.put([SYNCING], []),
        }
    }

    pub fn put_fence(&mut self, fence: Option<&str>) {
        match fence {
            Some(fence) => self.batch.put([FENCE], encode(&fence)),
            None => self.batch.delete([FENCE]),
        }
    }

    pub fn put_runs_settled(&mut self, time_ns: i64) {
        self.batch.put([RUNS_SETTLED], encode(&time_ns));
    }
}
