//! When a node began to run again after a restore. It may lack any point that was written between its backup and then.

use super::kind::RecordKind;
use super::{Catalog, CatalogTransaction, decode};
use crate::error::Result;

impl Catalog {
    /// In nanoseconds since 1970; `None` if the node was never restored. Before the first start, it is the backup's time.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn restored_ns(&self) -> Result<Option<i64>> {
        let record = self.kv.get(&RecordKind::Restored.key())?;
        record
            .map(|value| decode("the time of the restore", &value))
            .transpose()
    }
}

impl CatalogTransaction {
    pub fn put_restored_ns(&mut self, time_ns: i64) {
        self.put(RecordKind::Restored.key(), &time_ns);
    }
}
