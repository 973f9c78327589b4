//! The random ids of a catalog and of a WAL. Both are stored as numbers, and shown as 16 hexadecimal digits.

use std::fmt;
use std::hash::{BuildHasher, RandomState};

use serde::{Deserialize, Serialize};

/// The id of a catalog, which owns a node's mirror and numbers its files. Stored records and protocols call it `db_id`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CatalogId(pub u64);

impl CatalogId {
    /// The id in the manifests of the earliest releases.
    pub const UNKNOWN: Self = Self(0);

    pub(crate) fn random() -> Self {
        Self(random_id())
    }
}

impl fmt::Display for CatalogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The id of a WAL, without which a position means nothing. Stored records and protocols call it `log_id`.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct WalId(pub u64);

impl WalId {
    /// The origin of forwarded writes, and of entries that predate the ids.
    pub const UNKNOWN: Self = Self(0);

    pub(crate) fn random() -> Self {
        Self(random_id())
    }
}

impl fmt::Display for WalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// A random number other than 0, which stands for an unknown id.
pub(crate) fn random_id() -> u64 {
    loop {
        // The keys of hash maps are the only source of randomness in the standard library.
        let id = RandomState::new().hash_one(std::process::id());
        if id != 0 {
            return id;
        }
    }
}
