//! An anti-entropy session: finds out what a peer has and this node lacks, and fetches it.

use std::collections::BTreeMap;
use std::time::Duration;

use proto::limits::MAX_SERIES;
use proto::v1::{Cells, DigestScope, RowsRequest, SeriesDigestsRequest, SettleLossesRequest};
use proto::{ClusterError, ErrorCode};
use tokio::time::Instant;

use super::lost_files::SourceStanding;
use super::plan::{self, RepairStep, TablePair};
use super::replica::Replica;
use crate::node::Node;
use crate::node::sessions::SessionReport;

/// The longest time that a peer may send nothing while it streams rows.
const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The time allowed for this node to apply schema changes that the peer has already applied.
const SCHEMA_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What a session fetches, and what this node concludes from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionKind {
    /// Skips the hours that are being written to.
    Routine,
    /// Fetches everything, which may restore the points of lost files.
    Full,
    /// Fetches everything in place of writes that this node never received: in its initial sync, or to close a gap.
    Replacement,
}

/// A session with a peer.
pub struct RepairSession<'a> {
    node: &'a Node,
    local_replica: Replica<'a>,
    peer_replica: Replica<'a>,
    /// The last schema change that this node is known to have applied.
    schema_index: u64,
    /// The rate limit in bytes per second; 0 for no limit.
    rate_limit: u64,
    report: SessionReport,
    /// The number of values to fetch, and the number fetched.
    progress: (u64, u64),
}

impl<'a> RepairSession<'a> {
    /// Fetches the data that a peer has and this node lacks.
    ///
    /// # Errors
    /// When either node does not respond, or their schemas differ. Rows that were already fetched are kept.
    pub async fn run(
        node: &'a Node,
        peer: &'a str,
        kind: SessionKind,
    ) -> Result<SessionReport, ClusterError> {
        let include_busy = kind != SessionKind::Routine;
        // This is judged before the peer flushes.
        let source = include_busy.then(|| SourceStanding::new(node, peer));

        let local_replica = Replica::Local(node);
        let peer_replica = Replica::Remote(node, peer);
        let (local, remote) = tokio::try_join!(
            local_replica.tables(include_busy),
            peer_replica.tables(include_busy)
        )?;

        let is_syncing = node
            .database_status
            .state
            .borrow()
            .as_ref()
            .is_some_and(|state| state.syncing);
        let mut session = Self {
            node,
            local_replica,
            peer_replica,
            schema_index: local.schema_index,
            rate_limit: if is_syncing {
                0
            } else {
                node.config.cluster.anti_entropy_rate_kb << 10
            },
            report: SessionReport::default(),
            progress: (0, 0),
        };
        session.wait_for_schema(remote.schema_index).await?;

        let mut pairs = plan::pair_tables(local.tables, remote.tables, include_busy);
        session.report.tables = pairs.len() as u64;
        session.report.busy_hours = pairs.iter().map(|pair| pair.busy_hours.len() as u64).sum();
        pairs.retain(|pair| !pair.is_busy);

        let differing = session.differing_tables(pairs).await?;
        session.progress.0 = differing.iter().map(|(_, values)| values).sum();
        for (pair, _) in &differing {
            session.repair_table(pair).await?;
        }

        // A database of an earlier release reports nothing.
        let is_known = |source: &SourceStanding| source.is_whole || !remote.completeness.is_empty();
        if let Some(source) = source.filter(|it| is_known(it) && !local.completeness.is_empty()) {
            // The peer may have lost a file during the session.
            let mut reports = vec![
                remote.completeness,
                peer_replica.tables(false).await?.completeness,
            ];
            reports.retain(|report| !report.is_empty());

            let request = SettleLossesRequest {
                local: local.completeness,
                source: reports.clone(),
                is_source_up_to_date: source.is_up_to_date,
                replaces_writes: kind == SessionKind::Replacement,
            };
            if node.database.settle_losses(request).await? {
                session.report.damage = reports;
            }
        }

        Ok(session.report)
    }

    /// Waits until this node has applied all schema changes that the peer had applied when it responded. Otherwise,
    /// rows of unknown measurements would not be stored. It does no harm if this node is ahead of the peer: its newer
    /// tombstones also hide any deleted rows that it fetches.
    async fn wait_for_schema(&mut self, schema_index: u64) -> Result<(), ClusterError> {
        let started_at = Instant::now();
        while self.schema_index < schema_index {
            if started_at.elapsed() > SCHEMA_CATCH_UP_TIMEOUT {
                let message = format!(
                    "the local schema (index {}) is behind the peer's (index {schema_index})",
                    self.schema_index
                );
                return Err(ClusterError::new(ErrorCode::NotReady, message));
            }
            self.schema_index = self.node.database.state().await?.schema_index;
            if self.schema_index < schema_index {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// The digests of this node and of the peer.
    async fn fetch_digests(
        &mut self,
        scopes: &[DigestScope],
    ) -> Result<(Vec<Cells>, Vec<Cells>), ClusterError> {
        let local_replica = self.local_replica;
        let peer_replica = self.peer_replica;
        let (local, remote) =
            tokio::try_join!(local_replica.digests(scopes), peer_replica.digests(scopes))?;
        self.wait_for_schema(remote.1).await?;
        Ok((local.0, remote.0))
    }

    /// Returns the measurements that differ, each with the number of values that the peer has in it.
    async fn differing_tables(
        &mut self,
        pairs: Vec<TablePair>,
    ) -> Result<Vec<(TablePair, u64)>, ClusterError> {
        let scopes: Vec<_> = pairs.iter().map(TablePair::full_scope).collect();
        let (local, remote) = self.fetch_digests(&scopes).await?;
        let digests = local.into_iter().zip(remote);
        let compared = pairs.into_iter().zip(digests);
        let differing = compared.filter(|(_, (local, remote))| local != remote);
        Ok(differing
            .map(|(pair, (_, remote))| {
                let values = remote.cells.iter().map(|cell| cell.values).sum();
                (pair, values)
            })
            .collect())
    }

    /// Fetches the rows of a measurement that this node lacks, newest first.
    async fn repair_table(&mut self, pair: &TablePair) -> Result<(), ClusterError> {
        let mut pending_ranges = vec![((pair.from_hour, i64::MAX), 0)];
        while let Some((hours, level)) = pending_ranges.pop() {
            let scope = [pair.scope(hours, plan::CELL_HOURS[level])];
            let (local, remote) = self.fetch_digests(&scope).await?;
            let steps = plan::next_steps(hours, level, &local[0].cells, &remote[0].cells);
            // `pending_ranges` is a stack, so the newest range is pushed last.
            for step in steps.into_iter().rev() {
                match step {
                    RepairStep::Subdivide { hours, level } => pending_ranges.push((hours, level)),
                    RepairStep::FetchAll { hours, values } => {
                        self.fetch_rows(pair, hours, Vec::new()).await?;
                        self.report_progress(values);
                    }
                    RepairStep::FetchSeries { hours, values } => {
                        let series = self.differing_series(pair, hours).await?;
                        for series in series.chunks(MAX_SERIES) {
                            self.fetch_rows(pair, hours, series.to_vec()).await?;
                        }
                        self.report_progress(values);
                    }
                }
            }
        }
        Ok(())
    }

    /// The hashes of the series that differ.
    async fn differing_series(
        &self,
        pair: &TablePair,
        hours: (i64, i64),
    ) -> Result<Vec<u64>, ClusterError> {
        let (local, mut remote) = tokio::try_join!(
            self.fetch_series_digests(self.local_replica, pair, hours),
            self.fetch_series_digests(self.peer_replica, pair, hours),
        )?;
        remote.retain(|hash, digest| local.get(hash) != Some(digest));
        Ok(remote.into_keys().collect())
    }

    async fn fetch_series_digests(
        &self,
        replica: Replica<'_>,
        pair: &TablePair,
        hours: (i64, i64),
    ) -> Result<BTreeMap<u64, (u64, u64)>, ClusterError> {
        let mut series = BTreeMap::new();
        loop {
            let request = SeriesDigestsRequest {
                id: Some(pair.id.clone()),
                from_hour: hours.0,
                to_hour: hours.1,
                after: series.last_key_value().map_or(0, |(hash, _)| *hash),
            };
            let response = replica.series_digests(request).await?;
            let digests = response.series.iter();
            series.extend(digests.map(|series| (series.hash, (series.sum_high, series.sum_low))));
            if response.is_last || response.series.is_empty() {
                return Ok(series);
            }
        }
    }

    /// Fetches rows and stores them.
    async fn fetch_rows(
        &mut self,
        pair: &TablePair,
        hours: (i64, i64),
        series: Vec<u64>,
    ) -> Result<(), ClusterError> {
        self.report.differing_ranges += 1;
        let request = RowsRequest {
            id: Some(pair.id.clone()),
            from_hour: hours.0,
            to_hour: hours.1,
            series,
            schema_index: self.schema_index,
        };
        let mut chunks = self.peer_replica.rows(request).await?;
        loop {
            let next = tokio::time::timeout(STREAM_IDLE_TIMEOUT, chunks.message()).await;
            let timed_out =
                |_| ClusterError::new(ErrorCode::NotReady, "the peer stopped sending rows");
            let Some(chunk) = self.peer_replica.check(next.map_err(timed_out)?)? else {
                return Ok(());
            };
            self.wait_for_schema(chunk.schema_index).await?;
            let bytes: usize = chunk.entries.iter().map(bytes::Bytes::len).sum();
            self.report.bytes += bytes as u64;
            self.report.rows += self.node.database.merge_rows(chunk).await?;
            if self.rate_limit > 0 {
                let delay = Duration::from_secs_f64(bytes as f64 / self.rate_limit as f64);
                tokio::time::sleep(delay).await;
            }
        }
    }

    /// Publishes the progress in percent.
    fn report_progress(&mut self, values: u64) {
        self.progress.1 += values;
        let (total, done) = self.progress;
        let percent = done.min(total) * 100 / total.max(1);
        self.node.sessions.set_percent(percent as u32);
    }
}
