//! The records of backfills.
//!
//! A backfill changes after every step. Writing the record of its database each time, with all queries and all other
//! backfills, would make many backfills cost quadratic time. So each change goes to a record of its own. The record of
//! the database still contains the backfills as of its last write, as in catalogs of earlier versions, but a
//! backfill's own record takes precedence.

use std::collections::{HashMap, HashSet};

use super::database::Database;
use super::record::Backfill;
use super::transaction::{database_key, encode, query_key};
use super::{BACKFILL, Catalog, CatalogTransaction, decode};
use crate::error::Result;

impl CatalogTransaction {
    pub fn put_backfill(&mut self, database: &str, backfill: &Backfill) {
        let key = query_key(BACKFILL, database, &backfill.query);
        self.batch.put(key, encode(backfill));
    }

    pub fn remove_backfill(&mut self, database: &str, query: &str) {
        self.batch.delete(query_key(BACKFILL, database, query));
    }

    pub fn remove_backfills(&mut self, database: &str) {
        self.remove_prefix(&database_key(BACKFILL, database));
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
        self.kv
            .scan_prefix(&database_key(BACKFILL, &database.name), |_, value| {
                let backfill: Backfill = decode("a backfill", value)?;
                // An earlier version drops a query without removing this record.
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
