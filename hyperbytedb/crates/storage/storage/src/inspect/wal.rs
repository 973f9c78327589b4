//! Reports on the contents of the WAL.

use std::collections::BTreeMap;

use serde::Serialize;

use super::Inspector;
use crate::error::Result;
use crate::ids::WalId;
use crate::wal::{Wal, decode_entry};

/// A summary of the WAL.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct WalReport {
    /// The id by which peers know this WAL.
    #[serde(rename = "log_id")]
    pub wal_id: String,
    /// The first and the last entry.
    pub first: Option<u64>,
    pub last: Option<u64>,
    pub entries: u64,
    pub bytes: u64,
    /// Entries up to this one are in files.
    pub flushed: u64,
    /// Entries that are not in files yet, and would be replayed at startup.
    pub unflushed_entries: u64,
    /// The totals for each database and policy.
    #[serde(rename = "written_to")]
    pub by_policy: Vec<EntriesReport>,
    /// Entries that cannot be read, with the reason.
    #[serde(rename = "damaged")]
    pub corrupt_entries: Vec<(u64, String)>,
}

/// The entries of one policy.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct EntriesReport {
    pub database: String,
    pub policy: String,
    pub entries: u64,
    pub rows: u64,
    pub bytes: u64,
    /// Entries that another node accepted from its clients.
    #[serde(rename = "of_others")]
    pub replicated_entries: u64,
}

impl Inspector {
    /// Reads the current contents of the WAL, and decodes every entry.
    ///
    /// # Errors
    /// When the WAL cannot be read.
    pub fn wal(&self) -> Result<WalReport> {
        let flushed = self.open_catalog()?.flush_position()?.flushed;
        let wal = Wal::open_read_only(&self.wal_dir, &self.new_scratch_dir())?;
        let mut report = WalReport {
            wal_id: wal.id()?.unwrap_or(WalId::UNKNOWN).to_string(),
            flushed,
            ..WalReport::default()
        };
        let mut by_policy: BTreeMap<(String, String), EntriesReport> = BTreeMap::new();
        wal.scan(0, |position, bytes| {
            report.first.get_or_insert(position);
            report.last = Some(position);
            report.entries += 1;
            report.bytes += bytes.len() as u64;
            report.unflushed_entries += u64::from(position > report.flushed);
            let entry = match decode_entry(bytes) {
                Ok(entry) => entry,
                Err(error) => {
                    report.corrupt_entries.push((position, error.to_string()));
                    return Ok(true);
                }
            };
            let key = (entry.database, entry.policy);
            let totals = by_policy.entry(key).or_default();
            totals.entries += 1;
            totals.rows += entry.batch.rows() as u64;
            totals.bytes += bytes.len() as u64;
            totals.replicated_entries += u64::from(entry.header.replicated);
            Ok(true)
        })?;
        let by_policy = by_policy.into_iter();
        report.by_policy = by_policy
            .map(|((database, policy), entries)| EntriesReport {
                database,
                policy,
                ..entries
            })
            .collect();
        Ok(report)
    }
}
