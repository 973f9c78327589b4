//! When this node last accepted each token. The record is the node's own, and no part of the schema.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::kind::RecordKind;
use super::permission::ResourceId;
use super::{Catalog, CatalogTransaction, decode};
use crate::error::Result;

/// Times are nanoseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenUses {
    /// Earlier uses are unknown.
    pub since_ns: i64,
    pub last_use_ns: BTreeMap<ResourceId, i64>,
}

impl TokenUses {
    /// A record that begins now.
    #[must_use]
    pub fn new(now_ns: i64) -> Self {
        Self {
            since_ns: now_ns,
            last_use_ns: BTreeMap::new(),
        }
    }
}

impl Catalog {
    pub(crate) fn token_uses(&self) -> Result<Option<TokenUses>> {
        let record = self.kv.get(&RecordKind::TokenUses.key())?;
        record
            .map(|value| decode("the last uses of tokens", &value))
            .transpose()
    }
}

impl CatalogTransaction {
    pub(crate) fn put_token_uses(&mut self, uses: &TokenUses) {
        self.put(RecordKind::TokenUses.key(), uses);
    }
}
