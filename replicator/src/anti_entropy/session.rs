//! An anti-entropy session: finds out what a peer has and this node lacks, and fetches it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use proto::limits::MAX_SERIES;
use proto::v1::{
    Cells, DigestScope, RowsChunk, RowsRequest, SeriesDigestsRequest, SettleLossesRequest,
};
use proto::{ClusterError, ErrorCode};
use tokio::time::Instant;
use tonic::Streaming;

use super::chunks::{PendingChunks, chunk_bytes};
use super::lost_files::SourceStanding;
use super::plan::{self, RepairStep, TablePair};
use super::rate_limit::RateLimit;
use super::replica::{REQUEST_TIMEOUT, Replica};
use crate::node::Node;
use crate::node::sessions::SessionReport;

/// The longest time that a chunk of rows may take to arrive, if it has the link to itself.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of small tables that are fetched at once, since each spends most of its time on round trips.
/// The peer sizes its chunks for this limit and the next (`storage::anti_entropy::chunks`).
const CONCURRENT_SMALL_TABLES: u32 = 8;
/// The tables that are fetched at once have no more rows together than one chunk of a large table may have.
const SMALL_TABLE_MAX_VALUES: u64 = 8_192;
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
    schema_index: AtomicU64,
    rate_limit: RateLimit,
    /// The number of tables that are fetched at once.
    concurrency: u32,
    report: Mutex<SessionReport>,
    values_to_fetch: u64,
    values_fetched: AtomicU64,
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
        let session = Self {
            node,
            local_replica,
            peer_replica,
            schema_index: local.schema_index.into(),
            rate_limit: RateLimit::new(if is_syncing {
                0
            } else {
                node.config.cluster.anti_entropy_rate_kb << 10
            }),
            concurrency: 1,
            report: Mutex::default(),
            values_to_fetch: 0,
            values_fetched: AtomicU64::new(0),
        };
        session.wait_for_schema(remote.schema_index).await?;

        let pairs = plan::pair_tables(local.tables, remote.tables, include_busy);
        let mut report = session.repair_tables(pairs).await?;

        // An empty report does not say that nothing is missing.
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
                report.damage = reports;
            }
        }

        Ok(report)
    }

    /// Compares measurements, and fetches what this node lacks of them.
    async fn repair_tables(
        mut self,
        mut pairs: Vec<TablePair>,
    ) -> Result<SessionReport, ClusterError> {
        let report = self.report.get_mut();
        report.tables = pairs.len() as u64;
        report.busy_hours = pairs.iter().map(|pair| pair.busy_hours.len() as u64).sum();
        pairs.retain(|pair| !pair.is_busy);

        let mut small_tables = VecDeque::new();
        let mut large_tables = VecDeque::new();
        for (pair, values) in self.differing_tables(pairs).await? {
            self.values_to_fetch += values;
            if values <= SMALL_TABLE_MAX_VALUES {
                small_tables.push_back(pair);
            } else {
                large_tables.push_back(pair);
            }
        }

        for (tables, max_concurrency) in
            [(small_tables, CONCURRENT_SMALL_TABLES), (large_tables, 1)]
        {
            self.concurrency = tables.len().min(max_concurrency as usize) as u32;
            let queue = Mutex::new(tables);
            try_join_all((0..self.concurrency).map(|_| self.repair_queued_tables(&queue))).await?;
        }
        Ok(self.report.into_inner())
    }

    async fn repair_queued_tables(
        &self,
        queue: &Mutex<VecDeque<TablePair>>,
    ) -> Result<(), ClusterError> {
        loop {
            let Some(pair) = queue.lock().pop_front() else {
                return Ok(());
            };
            self.repair_table(&pair).await?;
        }
    }

    fn schema_index(&self) -> u64 {
        self.schema_index.load(Ordering::Relaxed)
    }

    /// Waits until this node has applied all schema changes that the peer had applied when it responded. Otherwise,
    /// rows of unknown measurements would not be stored. It does no harm if this node is ahead of the peer: its newer
    /// tombstones also hide any deleted rows that it fetches.
    async fn wait_for_schema(&self, schema_index: u64) -> Result<(), ClusterError> {
        let started_at = Instant::now();
        while self.schema_index() < schema_index {
            if started_at.elapsed() > SCHEMA_CATCH_UP_TIMEOUT {
                let message = format!(
                    "the local schema (index {}) is behind the peer's (index {schema_index})",
                    self.schema_index()
                );
                return Err(ClusterError::new(ErrorCode::NotReady, message));
            }

            let applied_index = self.node.database.state().await?.schema_index;
            self.schema_index.store(applied_index, Ordering::Relaxed);
            if applied_index < schema_index {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// The digests of this node and of the peer.
    async fn fetch_digests(
        &self,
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
        &self,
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
    async fn repair_table(&self, pair: &TablePair) -> Result<(), ClusterError> {
        let mut pending_steps = vec![RepairStep::Subdivide {
            hours: (pair.from_hour, i64::MAX),
            level: 0,
        }];
        while let Some(step) = pending_steps.pop() {
            match step {
                RepairStep::Subdivide { hours, level } => {
                    let scope = [pair.scope(hours, plan::CELL_HOURS[level])];
                    let (local, remote) = self.fetch_digests(&scope).await?;
                    let steps = plan::next_steps(hours, level, &local[0].cells, &remote[0].cells);
                    // `pending_steps` is a stack, so the newest range is pushed last.
                    pending_steps.extend(steps.into_iter().rev());
                }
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
        &self,
        pair: &TablePair,
        hours: (i64, i64),
        series: Vec<u64>,
    ) -> Result<(), ClusterError> {
        self.report.lock().differing_ranges += 1;
        let request = RowsRequest {
            id: Some(pair.id.clone()),
            from_hour: hours.0,
            to_hour: hours.1,
            series,
            schema_index: self.schema_index(),
        };
        let mut stream = self.peer_replica.rows(request).await?;

        let mut pending = PendingChunks::default();
        // The peer may have to download files before it sends the first chunk.
        let mut timeout = REQUEST_TIMEOUT;
        let outcome = loop {
            match self.receive(&mut stream, timeout).await {
                Ok(Some(chunk)) => pending.push(chunk),
                end => break end.map(drop),
            }
            // Streams that share a slow link each get only a part of it.
            timeout = CHUNK_TIMEOUT * self.concurrency;

            if pending.is_full() {
                self.store(&mut pending).await?;
            }
        };

        // The rows from before a failure are kept too, so that a bad link makes progress.
        self.store(&mut pending).await?;
        outcome
    }

    /// The next chunk of a stream, within the rate limit; `None` at its end.
    async fn receive(
        &self,
        stream: &mut Streaming<RowsChunk>,
        timeout: Duration,
    ) -> Result<Option<RowsChunk>, ClusterError> {
        let message = tokio::time::timeout(timeout, stream.message())
            .await
            .map_err(|_| ClusterError::new(ErrorCode::NotReady, "the peer stopped sending rows"))?;
        let Some(chunk) = self.peer_replica.check(message)? else {
            return Ok(None);
        };

        let bytes = chunk_bytes(&chunk);
        self.report.lock().bytes += bytes as u64;
        self.rate_limit.wait(bytes).await;
        Ok(Some(chunk))
    }

    async fn store(&self, pending: &mut PendingChunks) -> Result<(), ClusterError> {
        let Some(chunk) = pending.take() else {
            return Ok(());
        };

        self.wait_for_schema(chunk.schema_index).await?;
        let rows = self.node.database.merge_rows(chunk).await?;
        self.report.lock().rows += rows;
        Ok(())
    }

    /// Publishes the progress in percent.
    fn report_progress(&self, values: u64) {
        let done = self.values_fetched.fetch_add(values, Ordering::Relaxed) + values;
        let total = self.values_to_fetch;
        let percent = done.min(total) * 100 / total.max(1);
        self.node.sessions.set_percent(percent as u32);
    }
}
