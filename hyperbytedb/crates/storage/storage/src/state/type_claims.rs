//! The types of values that are accepted but not visible yet, in shard groups that have no other values of their field.
//!
//! A claim is made under the table's read lock, and ends after the rows were added under its write lock. So whoever holds
//! the read lock finds either the claim or the values. Claims go by stored names, because the table may not exist yet;
//! a write that races with its creation can miss both, and then gives the group a second type.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard};
use points::{FieldType, TimeSpan};

use crate::catalog::record::TableName;

/// The types that one write claims in one table, by field and shard group.
pub(crate) type ClaimedTypes = BTreeMap<String, BTreeMap<TimeSpan, FieldType>>;

/// Keeps other types out until it is dropped. That takes no lock, so a commit never waits for another write's check.
pub(crate) type TypeClaim = Arc<ClaimedTypes>;

type ClaimsByTable = HashMap<TableName, Vec<Weak<ClaimedTypes>>>;

/// The claims of all writes that wait for their commit.
#[derive(Default)]
pub(crate) struct TypeClaims(Mutex<ClaimsByTable>);

impl TypeClaims {
    pub fn of_table<'a>(&'a self, stored_name: &'a TableName) -> TableClaims<'a> {
        TableClaims {
            all: self,
            stored_name,
            guard: None,
        }
    }
}

/// One write's access to the claims on a table. It locks them from its first lookup on, which most writes never need.
pub(crate) struct TableClaims<'a> {
    all: &'a TypeClaims,
    stored_name: &'a TableName,
    guard: Option<MutexGuard<'a, ClaimsByTable>>,
}

impl TableClaims<'_> {
    /// The type that another write has claimed.
    pub fn find(&mut self, field: &str, group: TimeSpan) -> Option<FieldType> {
        let stored_name = self.stored_name;
        self.locked()
            .get(stored_name)?
            .iter()
            .find_map(|types| types.upgrade()?.get(field)?.get(&group).copied())
    }

    /// Returns `None` if there is nothing to claim.
    pub fn claim(mut self, types: ClaimedTypes) -> Option<TypeClaim> {
        if types.is_empty() {
            return None;
        }

        let stored_name = self.stored_name.clone();
        let by_table = self.locked();
        let is_held = |claim: &Weak<ClaimedTypes>| claim.strong_count() > 0;
        // Tables without claims are removed only when the map would grow, which keeps the cost for each claim constant.
        if by_table.len() == by_table.capacity() {
            by_table.retain(|_, claims| claims.iter().any(is_held));
            by_table.reserve(by_table.len());
        }

        let claim = Arc::new(types);
        let claims = by_table.entry(stored_name).or_default();
        claims.retain(is_held);
        claims.push(Arc::downgrade(&claim));
        Some(claim)
    }

    fn locked(&mut self) -> &mut ClaimsByTable {
        let all = self.all;
        self.guard.get_or_insert_with(|| all.0.lock())
    }
}
