//! Remembers where the writes begin that a node has accepted before it knew its schema to be current.
//!
//! A node that is reset to a snapshot may get the snapshot's clock too. Its new writes then have versions as old as the
//! points that it must set aside, and only this record tells them apart. It survives restarts, since the clock is
//! usually corrected by one.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::EngineState;
use crate::catalog::CatalogTransaction;
use crate::clock::Version;
use crate::error::Result;

#[derive(Default)]
pub(crate) struct FirstWrite {
    /// Writes need not look any further: the first one is on record, or the schema is confirmed.
    is_settled: AtomicBool,
    /// True once this process has confirmed the schema and removed the record.
    is_confirmed: Mutex<bool>,
}

impl EngineState {
    /// Call it before each local write gets its version.
    pub fn note_local_write(&self) -> Result<()> {
        let first_write = &self.replication.first_write;
        if self.replication.source.is_none() || first_write.is_settled.load(Ordering::Acquire) {
            return Ok(());
        }

        let is_confirmed = first_write.is_confirmed.lock();
        if !*is_confirmed && self.catalog.first_write()?.is_none() {
            let mut transaction = CatalogTransaction::default();
            transaction.put_first_write(Some(Version(self.clock.newest().0.saturating_add(1))));
            self.catalog.commit(transaction)?;
        }
        first_write.is_settled.store(true, Ordering::Release);
        Ok(())
    }

    /// Call it once this node has applied all changes that a majority had committed at some time after its start.
    pub fn confirm_schema(&self) -> Result<()> {
        let first_write = &self.replication.first_write;
        let mut is_confirmed = first_write.is_confirmed.lock();
        if !*is_confirmed && self.catalog.first_write()?.is_some() {
            let mut transaction = CatalogTransaction::default();
            transaction.put_first_write(None);
            self.catalog.commit(transaction)?;
        }
        *is_confirmed = true;
        first_write.is_settled.store(true, Ordering::Release);
        Ok(())
    }
}
