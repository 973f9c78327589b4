//! The response of `GET /api/v1/correct`: what a client must know of a database to plan a correction.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Time;

/// A database, under its own name. DBRP mappings do not apply.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct DatabaseDescription {
    pub policies: Vec<PolicyDescription>,
    /// The old names of measurements whose writes are still forwarded, each with the new name. No step can use them.
    pub old_names: BTreeMap<String, String>,
    /// Those of all databases, since any of them may read this one.
    pub continuous_queries: Vec<ContinuousQueryDescription>,
    /// Only the command of the previous release needs it, so it goes with the next release.
    #[serde(default)]
    pub is_clustered: bool,
    /// Always true. Only the command of the previous release needs it, so it goes with the next release.
    #[serde(default)]
    pub has_raised_format: bool,
    /// What the node can still take, beside the tombstones of corrections that it has not purged yet.
    pub spare: TombstoneCount,
    /// Why the node would refuse every step, with the next thing to do.
    pub obstacle: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PolicyDescription {
    pub name: String,
    /// The same on all members, and after a restore of the whole node. A policy that is dropped and created again gets another.
    pub id: String,
    pub is_default: bool,
    pub has_subscriptions: bool,
    pub has_streams: bool,
    /// Earlier points may have expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_before: Option<Time>,
    /// The length of a shard group. A node of the previous release does not send it.
    #[serde(default)]
    pub shard_duration_ns: Option<i64>,
    /// Sorted by measurement.
    pub tables: Vec<TableDescription>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TableDescription {
    pub measurement: String,
    pub tag_keys: Vec<String>,
    pub fields: Vec<FieldDescription>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FieldDescription {
    pub name: String,
    /// The types in which its values are read, as `SHOW FIELD KEYS` names them.
    pub types: Vec<String>,
    /// Whether `ALTER FIELD` has given the field its type, so that the node casts its values.
    pub is_declared: bool,
}

/// One shard group of one table.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct GroupDescription {
    /// The fields that have values in it, each with the types in which these are read.
    pub fields: BTreeMap<String, Vec<String>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ContinuousQueryDescription {
    pub database: String,
    pub name: String,
    /// The whole `CREATE CONTINUOUS QUERY`, with all names qualified.
    pub text: String,
}

/// What removals cost a node until it has purged them.
///
/// A step leaves a tombstone for each series in which it removes whole points, and one for each series and field in
/// which it removes single values. Fields that lose their values at the same times share one. A **span** is a run of
/// removed points between which the series has no other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TombstoneCount {
    pub tombstones: u64,
    pub spans: u64,
}

impl TombstoneCount {
    /// The most that one correction may need, and likewise its undo.
    pub const MAX_PER_CORRECTION: Self = Self {
        tombstones: 5_000,
        spans: 1_000_000,
    };

    /// The most that a node keeps. It leaves room for the largest correction together with its undo.
    pub const MAX_PER_NODE: Self = Self {
        tombstones: 2 * Self::MAX_PER_CORRECTION.tombstones,
        spans: 2 * Self::MAX_PER_CORRECTION.spans,
    };

    #[must_use]
    pub fn fits_into(self, limit: Self) -> bool {
        self.tombstones <= limit.tombstones && self.spans <= limit.spans
    }
}
