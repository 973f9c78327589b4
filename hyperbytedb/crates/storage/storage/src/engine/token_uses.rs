//! Keeps the last uses of tokens across restarts.

use crate::catalog::CatalogTransaction;
use crate::catalog::token_uses::TokenUses;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::flush_plan::full_disk;

impl Engine {
    /// What [`Engine::store_token_uses`] has stored last.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn stored_token_uses(&self) -> Result<Option<TokenUses>> {
        self.state.catalog.token_uses()
    }

    /// Replaces the record. It survives a process crash, and becomes durable with the next commit.
    ///
    /// # Errors
    /// When the catalog cannot be written, or a disk is nearly full and its room is needed for points.
    pub fn store_token_uses(&self, uses: &TokenUses) -> Result<()> {
        self.state.catalog.check_writable()?;
        if let Some(full) = full_disk(&self.state) {
            return Err(StorageError::DiskFull(full));
        }

        let mut transaction = CatalogTransaction::default();
        transaction.put_token_uses(uses);
        self.state.catalog.commit_without_sync(transaction)
    }
}
