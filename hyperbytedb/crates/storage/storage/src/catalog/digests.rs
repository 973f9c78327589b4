//! Stored digests of data files, so that a restart need not read all files again.

use serde::{Deserialize, Serialize};

use super::kind::RecordKind;
use super::{Catalog, CatalogTransaction, decode, table_key, with_number};
use crate::catalog::record::TableName;
use crate::error::Result;

/// An order-independent hash of a set of values.
///
/// Each value is hashed with its series, field, type, time and version. The hashes are added modulo 2^128: with XOR,
/// two missing values with the same hash would cancel each other out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Digest {
    pub values: u64,
    pub sum: u128,
}

impl Digest {
    pub fn add(&mut self, other: Digest) {
        self.values = self.values.wrapping_add(other.values);
        self.sum = self.sum.wrapping_add(other.sum);
    }

    /// Subtracts values that were added before.
    pub fn subtract(&mut self, other: Digest) {
        self.values = self.values.wrapping_sub(other.values);
        self.sum = self.sum.wrapping_sub(other.sum);
    }
}

/// The digests of a file, hour by hour.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FileDigests {
    /// The number of the newest tombstone that the digests take into account.
    pub tombstone: u64,
    /// Hours since 1970, ascending.
    pub hours: Vec<(i64, Digest)>,
}

impl CatalogTransaction {
    pub fn put_digests(&mut self, table: &TableName, file_id: u64, sums: &FileDigests) {
        let key = with_number(table_key(RecordKind::Digests, table), file_id);
        self.put(key, sums);
    }
}

impl Catalog {
    /// The stored digests of a file, or `None` if there are none.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn file_digests(&self, table: &TableName, file_id: u64) -> Result<Option<FileDigests>> {
        let record = self
            .kv
            .get(&with_number(table_key(RecordKind::Digests, table), file_id))?;
        let decoded = record.map(|value| decode("the digests of a file", &value));
        decoded.transpose()
    }
}
