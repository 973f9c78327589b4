//! The records of backfills.
//!
//! A backfill changes after every step. The record of its database contains all queries and all other backfills, so
//! rewriting it each time would take time quadratic in the number of backfills. Each backfill therefore has its own
//! record. The database's record also contains the backfills as of its last write, but a backfill's own
//! record takes precedence.

use std::collections::{HashMap, HashSet};

use super::database::Database;
use super::kind::RecordKind;
use super::record::Backfill;
use super::transaction::{database_key, query_key};
use super::{Catalog, CatalogTransaction, decode};
use crate::error::Result;

impl CatalogTransaction {
    pub fn put_backfill(&mut self, database: &str, backfill: &Backfill) {
        let key = query_key(RecordKind::Backfill, database, &backfill.query);
        self.put(key, backfill);
    }

    pub fn remove_backfill(&mut self, database: &str, query: &str) {
        self.batch
            .delete(query_key(RecordKind::Backfill, database, query));
    }

    pub fn remove_backfills(&mut self, database: &str) {
        self.remove_prefix(&database_key(RecordKind::Backfill, database));
    }
}

impl Catalog {
    /// Updates a database's backfills from their separate records.
    pub(super) fn load_backfills(&self, database: &mut Database) -> Result<()> {
        let queries = database.continuous_queries.iter();
        let queries: HashSet<&String> = queries.map(|query| &query.name).collect();
        let inline = database.backfills.drain(..);
        let mut latest: HashMap<_, _> = inline
            .map(|backfill| (backfill.query.clone(), backfill))
            .collect();
        let prefix = database_key(RecordKind::Backfill, &database.name);
        self.kv.scan_prefix(&prefix, |_, value| {
            let backfill: Backfill = decode("a backfill", value)?;
            // Ignore the records of dropped queries, which older catalogs may have.
            if queries.contains(&backfill.query) {
                latest.insert(backfill.query.clone(), backfill);
            }
            Ok(())
        })?;
        database.backfills.extend(latest.into_values());
        database.backfills.sort_by_key(|backfill| backfill.created);
        Ok(())
    }
}
