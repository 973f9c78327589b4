//! The records of backfills.
//!
//! A backfill changes after every step. Writing the record of its database each time, with all queries and all other
//! backfills, would make many backfills cost quadratic time. So each change goes to a record of its own. The record of
//! the database still contains the backfills as of its last write, as in catalogs of earlier versions, and the later of
//! the two states counts.

use std::collections::HashMap;

use super::database::Database;
use super::record::{Backfill, BackfillState};
use super::transaction::{database_key, encode, query_key};
use super::{BACKFILL, Catalog, CatalogTransaction, decode};
use crate::error::Result;

impl CatalogTransaction {
    pub fn backfill(&mut self, database: &str, backfill: &Backfill) {
        let key = query_key(BACKFILL, database, &backfill.query);
        self.batch.put(key, encode(backfill));
    }

    pub fn remove_backfill(&mut self, database: &str, query: &str) {
        self.batch.delete(query_key(BACKFILL, database, query));
    }
}

impl Catalog {
    /// Brings the backfills in the record of a database up to date.
    pub(super) fn load_backfills(&self, database: &mut Database) -> Result<()> {
        let queries = database.continuous_queries.iter();
        let created: HashMap<_, _> = queries.map(|query| (&query.name, query.created)).collect();
        let inline = database.backfills.drain(..);
        let mut latest: HashMap<_, _> = inline
            .map(|backfill| (backfill.query.clone(), backfill))
            .collect();
        self.kv
            .scan_prefix(&database_key(BACKFILL, &database.name), |_, value| {
                let backfill: Backfill = decode("a backfill", value)?;
                // A snapshot of the cluster's schema drops queries without removing these records.
                let has_query = created
                    .get(&backfill.query)
                    .is_some_and(|query| *query < backfill.created);
                let known = latest.get(&backfill.query);
                if has_query && known.is_none_or(|known| stage(known) <= stage(&backfill)) {
                    latest.insert(backfill.query.clone(), backfill);
                }
                Ok(())
            })?;
        database.backfills.extend(latest.into_values());
        database.backfills.sort_by_key(|backfill| backfill.created);
        Ok(())
    }
}

/// A value that grows as the backfills of a query follow each other and advance.
fn stage(backfill: &Backfill) -> impl Ord + use<> {
    let progress = &backfill.progress;
    let has_ended = progress.state != BackfillState::Running;
    (
        backfill.created,
        has_ended,
        progress.times.map(|_| progress.done_ns),
    )
}
