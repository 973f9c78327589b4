//! Anti-entropy: the digests of this node's data, the rows that it sends to other nodes, and the rows that it receives.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use points::calendar::HOUR_NS;

use crate::anti_entropy::{
    DigestCell, DigestQuery, FlushedTable, busy_hours, digest_cells, series_digests, visit_rows,
};
use crate::catalog::record::TableName;
use crate::clock::Version;
use crate::digest::Digest;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::quarantine;
use crate::state::EngineState;
use crate::wal::{WalGap, WalPosition, decode_entry};
use crate::worker::run_isolated;
use crate::write::admit::admit_rows;
use crate::write::backpressure::{Waiter, wait_for_capacity};
use crate::write::validate::RejectedPoints;

/// If retention is limited, this many hours after the cutoff are excluded from comparisons, since nodes remove expired
/// points at different times.
const EXPIRY_MARGIN_HOURS: i64 = 2;

/// A measurement for comparison with other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AntiEntropyTable {
    /// The stored name, which nodes use to request digests and rows.
    pub name: TableName,
    /// The first hour that is compared; all earlier ones are about to expire.
    pub from_hour: i64,
    /// Hours with unflushed points; `None` if there are very many.
    pub busy_hours: Option<Vec<i64>>,
}

impl Engine {
    /// All measurements that have files, or points in memory.
    #[must_use]
    pub fn anti_entropy_tables(&self) -> Vec<AntiEntropyTable> {
        let tables = self.state.tables();
        let with_points = tables.iter().filter(|table| {
            let inner = table.read();
            !inner.files.is_empty() || inner.unflushed_bytes() > 0
        });
        let summaries = with_points.map(|table| AntiEntropyTable {
            from_hour: first_compared_hour(&self.state, &table.stored_name),
            busy_hours: busy_hours(table),
            name: table.stored_name.clone(),
        });
        summaries.collect()
    }

    /// The lowest version of any value that is not in a file yet.
    #[must_use]
    pub fn oldest_unflushed_version(&self) -> Option<Version> {
        self.state
            .tables()
            .iter()
            .filter_map(|table| {
                let inner = table.read();
                inner.unflushed_runs().map(|run| run.min_version).min()
            })
            .min()
    }

    /// The digests of a measurement by time range; ranges without values are left out. Reads files that
    /// are not in the cache yet, at low priority.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn digests(&self, name: &TableName, query: &DigestQuery) -> Result<Vec<DigestCell>> {
        self.with_table_snapshot(name, |snapshot| {
            digest_cells(snapshot, &self.state.inventory.digests, query)
        })
    }

    /// Computes the digest of each series over an inclusive range of hours. The result is keyed by series hash.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn series_digests(
        &self,
        name: &TableName,
        hours: (i64, i64),
    ) -> Result<BTreeMap<u64, Digest>> {
        self.with_table_snapshot(name, |snapshot| series_digests(snapshot, hours))
    }

    /// Passes the rows in an inclusive range of hours to `visit` until it returns false. They are encoded for another
    /// node's [`Engine::write_repair_rows`]. `series` holds the hashes of the series to read; an empty set selects all.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn visit_rows(
        &self,
        name: &TableName,
        hours: (i64, i64),
        series: &HashSet<u64>,
        visit: &mut (dyn FnMut(Bytes) -> bool + Send),
    ) -> Result<()> {
        self.with_table_snapshot(name, |snapshot| {
            visit_rows(snapshot, name, hours, series, visit)
        })
    }

    fn with_table_snapshot<T: Send + Default>(
        &self,
        name: &TableName,
        read: impl FnOnce(&FlushedTable<'_>) -> Result<T> + Send,
    ) -> Result<T> {
        self.check_trusted()?;
        let table = self.state.schema.read().stored_table(name).cloned();
        let Some(table) = table else {
            return Ok(T::default());
        };
        let snapshot = FlushedTable::new(&table, &self.state);
        match run_isolated("compare", true, || read(&snapshot)) {
            Ok(Ok(result)) => result.or_else(|error| {
                if self.state.replication.source.is_some() {
                    quarantine::quarantine_failed_file(&self.state, &table, &error)?;
                }
                Err(error)
            }),
            Ok(Err(_panic)) => {
                let message = "anti-entropy panicked; see the server log";
                Err(StorageError::Stopped(message.into()))
            }
            Err(error) => {
                let message = format!("cannot start an anti-entropy thread: {error}");
                Err(StorageError::Stopped(message))
            }
        }
    }

    /// Stores rows from another node, keeping their versions. The write is fsynced regardless of the sync policy. Rows
    /// that were deleted or dropped meanwhile are skipped. Returns the number of stored rows, including rows that
    /// existed before.
    ///
    /// # Errors
    /// When an entry is corrupt, memory or a disk is full, or the WAL cannot be written. Nothing is stored then.
    pub async fn write_repair_rows(&self, entries: Vec<Bytes>) -> Result<usize> {
        self.check_trusted()?;
        wait_for_capacity(&self.state, Waiter::Repair).await?;
        let mut pending = Vec::with_capacity(entries.len());
        for bytes in entries {
            let entry =
                decode_entry(&bytes).map_err(|error| StorageError::CorruptReplicatedEntry {
                    node: 0,
                    position: 0,
                    message: error.to_string(),
                })?;
            pending.extend(admit_rows(&self.state, bytes.to_vec(), entry)?);
        }
        if pending.is_empty() {
            return Ok(0);
        }
        let report = self
            .commit(pending, RejectedPoints::default(), true)
            .await?;
        Ok(report.rows)
    }

    /// Returns the position of the last entry in this node's WAL, and a new version that is higher than all existing
    /// versions and lower than all future ones. During a reservation, it returns the reserved version instead, because
    /// a write with that version may still come.
    #[must_use]
    pub fn write_position(&self) -> (u64, Version) {
        let positions = self.state.positions.lock();
        let reserved = *self.state.reservation.version.lock();
        let version = reserved.unwrap_or_else(|| self.state.clock.next());
        (positions.visible, version)
    }

    /// Closes the gaps of a WAL after the missing points have arrived by other means. A crash before the next flush
    /// opens them again.
    pub fn close_gaps(&self, position: WalPosition) {
        let _positions = self.state.positions.lock();
        let replication = &self.state.replication;
        let wal = (position.node, position.wal_id);
        let undelivered = replication.missing.read().undelivered.get(&wal).copied();
        let mut watermarks = replication.watermarks.lock();
        watermarks.close_gaps(position);
        if let Some(through) = undelivered {
            watermarks.advance(WalPosition {
                position: through.min(position.position),
                ..position
            });
        }
    }

    /// The highest version of any point of a measurement, or of a whole database; zero if there are no points.
    #[must_use]
    pub fn newest_version(&self, database: &str, measurement: Option<&str>) -> Version {
        let schema = self.state.schema.read();
        let tables = match measurement {
            Some(measurement) => schema.measurement_tables(database, measurement),
            None => schema.tables(Some(database)),
        };
        drop(schema);
        let newest = tables.iter().map(|table| table.read().max_version());
        newest.max().unwrap_or_default()
    }

    /// Returns how many milliseconds the wall clock is ahead of cluster time, or `None` if it is within the maximum
    /// skew.
    #[must_use]
    pub fn excess_clock_skew_ms(&self) -> Option<i64> {
        self.state.clock.excess_skew_ms()
    }

    /// The entries of other WALs that replication will not deliver, or may never: the gaps that their origins have
    /// declared, and the entries that only other peers have received.
    #[must_use]
    pub fn gaps(&self) -> Vec<(WalPosition, WalGap)> {
        let watermarks = self.watermarks();
        let gaps = watermarks.iter().flat_map(|entry| {
            let gap_end = |gap: &WalGap| WalPosition {
                node: entry.node,
                wal_id: entry.wal_id,
                position: gap.through,
            };
            let gaps = entry.watermark.gaps.iter();
            gaps.map(move |gap| (gap_end(gap), *gap))
        });
        let mut gaps: Vec<_> = gaps.collect();
        let undelivered = self.state.replication.missing.read().undelivered.clone();
        for ((node, wal_id), through) in undelivered {
            let after = self.watermark(node, wal_id);
            if after < through {
                let end = WalPosition {
                    node,
                    wal_id,
                    position: through,
                };
                gaps.push((end, WalGap { after, through }));
            }
        }
        gaps
    }
}

/// The first hour of a measurement that is compared with other nodes.
fn first_compared_hour(state: &EngineState, name: &TableName) -> i64 {
    let policy = state.policy_for(name);
    match policy.filter(|policy| policy.duration_ns > 0) {
        None => i64::MIN / HOUR_NS,
        Some(policy) => {
            let cutoff = policy.cutoff(state.clock.now_ns());
            cutoff.div_euclid(HOUR_NS) + EXPIRY_MARGIN_HOURS
        }
    }
}
