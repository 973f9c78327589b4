//! What a node must remember of a continuous query, so that it computes exactly the intervals that an outage has left out.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::kind::RecordKind;
use super::transaction::query_key;
use super::{Catalog, CatalogTransaction, decode};
use crate::error::Result;

/// Times are nanoseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunGaps {
    /// The latest last run that an earlier one has replaced, because the clock was set back.
    pub replaced_run_ns: Option<i64>,
    /// The time range that was skipped because it was too old, until the query's ledger has it.
    pub unfilled: Option<Range<i64>>,
}

impl Catalog {
    /// # Errors
    /// When the record cannot be read.
    pub fn run_gaps(&self, database: &str, query: &str) -> Result<RunGaps> {
        let key = query_key(RecordKind::RunGaps, database, query);
        let record = self.kv.get(&key)?;
        record.map_or(Ok(RunGaps::default()), |value| {
            decode("the gaps of a continuous query", &value)
        })
    }
}

impl CatalogTransaction {
    pub fn put_run_gaps(&mut self, database: &str, query: &str, gaps: &RunGaps) {
        let key = query_key(RecordKind::RunGaps, database, query);
        if *gaps == RunGaps::default() {
            self.batch.delete(key);
        } else {
            self.put(key, gaps);
        }
    }
}
