//! An anti-entropy session: finds out what a peer has and this node lacks, and fetches it.

use std::collections::BTreeMap;
use std::time::Duration;

use proto::limits::SERIES_MAX;
use proto::v1::{Cells, DigestScope, RowsRequest, SeriesDigestsRequest};
use proto::{ClusterError, ErrorCode};
use tokio::time::Instant;

use super::data::Data;
use super::plan::{self, Next, Pair};
use crate::node::Node;
use crate::node::sessions::Report;

/// Longest silence of a peer while it streams rows.
const SILENCE: Duration = Duration::from_secs(60);
/// Time that this node has to apply schema changes that the peer has already applied.
const BEHIND_MAX: Duration = Duration::from_secs(10);
const LOOK_EACH: Duration = Duration::from_millis(50);

/// A session with a peer.
pub struct Session<'a> {
    node: &'a Node,
    mine: Data<'a>,
    theirs: Data<'a>,
    /// The last schema change that this node is known to have applied.
    schema_index: u64,
    /// The rate limit in bytes per second; 0 for no limit.
    rate: u64,
    report: Report,
    /// The number of values to fetch, and the number fetched.
    values: (u64, u64),
}

impl<'a> Session<'a> {
    /// Fetches the data that a peer has and this node lacks. `include_busy` adds the hours that are being written to.
    ///
    /// # Errors
    /// When either node does not respond, or their schemas differ. Rows that were already fetched are kept.
    pub async fn run(node: &'a Node, peer: &'a str, all: bool) -> Result<Report, ClusterError> {
        let (mine, theirs) = (Data::Own(node), Data::Of(node, peer));
        let (own, other) = tokio::try_join!(mine.tables(all), theirs.tables(all))?;
        let is_syncing = node
            .observed
            .state
            .borrow()
            .as_ref()
            .is_some_and(|state| state.syncing);
        let mut session = Self {
            node,
            mine,
            theirs,
            schema_index: own.schema_index,
            rate: match is_syncing {
                true => 0,
                false => node.config.cluster.anti_entropy_rate_kb << 10,
            },
            report: Report::default(),
            values: (0, 0),
        };
        session.keep_up(other.schema_index).await?;
        let mut pairs = plan::pairs(own.tables, other.tables, all);
        session.report.tables = pairs.len() as u64;
        session.report.busy_hours = pairs.iter().map(|pair| pair.without.len() as u64).sum();
        pairs.retain(|pair| !pair.is_busy);
        let differing = session.differing(pairs).await?;
        session.values.0 = differing.iter().map(|(_, values)| values).sum();
        for (pair, _) in &differing {
            session.mend(pair).await?;
        }
        Ok(session.report)
    }

    /// Waits until this node has applied all schema changes that the peer had applied when it responded. Otherwise,
    /// rows of unknown measurements would not be stored. A node that is ahead need not wait, because its own deletes
    /// still hide the fetched rows that they cover.
    async fn keep_up(&mut self, schema_index: u64) -> Result<(), ClusterError> {
        let began = Instant::now();
        while self.schema_index < schema_index {
            if began.elapsed() > BEHIND_MAX {
                let message = format!(
                    "the local schema (index {}) is behind the peer's (index {schema_index})",
                    self.schema_index
                );
                return Err(ClusterError::new(ErrorCode::NotReady, message));
            }
            self.schema_index = self.node.database.state().await?.schema_index;
            if self.schema_index < schema_index {
                tokio::time::sleep(LOOK_EACH).await;
            }
        }
        Ok(())
    }

    /// The digests of this node and of the peer.
    async fn digests(
        &mut self,
        scopes: &[DigestScope],
    ) -> Result<(Vec<Cells>, Vec<Cells>), ClusterError> {
        let (mine, theirs) = (self.mine, self.theirs);
        let (own, other) = tokio::try_join!(mine.digests(scopes), theirs.digests(scopes))?;
        self.keep_up(other.1).await?;
        Ok((own.0, other.0))
    }

    /// The measurements that differ, each with the number of values at the peer.
    async fn differing(&mut self, pairs: Vec<Pair>) -> Result<Vec<(Pair, u64)>, ClusterError> {
        let scopes: Vec<_> = pairs.iter().map(Pair::whole).collect();
        let (own, other) = self.digests(&scopes).await?;
        let sums = own.into_iter().zip(other);
        let compared = pairs.into_iter().zip(sums);
        let differing = compared.filter(|(_, (own, other))| own != other);
        Ok(differing
            .map(|(pair, (_, other))| {
                let values = other.cells.iter().map(|cell| cell.values).sum();
                (pair, values)
            })
            .collect())
    }

    /// Fetches what this node lacks of a measurement, newest data first.
    async fn mend(&mut self, pair: &Pair) -> Result<(), ClusterError> {
        let mut parts = vec![((pair.from_hour, i64::MAX), 0)];
        while let Some((hours, level)) = parts.pop() {
            let scope = [pair.scope(hours, plan::CELL_HOURS[level])];
            let (own, other) = self.digests(&scope).await?;
            let next = plan::next(hours, level, &own[0].cells, &other[0].cells);
            // `pending_ranges` is a stack, so the newest range is pushed last.
            for next in next.into_iter().rev() {
                match next {
                    Next::Closer { hours, level } => parts.push((hours, level)),
                    Next::All { hours, values } => {
                        self.fetch(pair, hours, Vec::new()).await?;
                        self.tell_progress(values);
                    }
                    Next::Series { hours, values } => {
                        let series = self.differing_series(pair, hours).await?;
                        for series in series.chunks(SERIES_MAX) {
                            self.fetch(pair, hours, series.to_vec()).await?;
                        }
                        self.tell_progress(values);
                    }
                }
            }
        }
        Ok(())
    }

    /// The hashes of the series that differ.
    async fn differing_series(
        &self,
        pair: &Pair,
        hours: (i64, i64),
    ) -> Result<Vec<u64>, ClusterError> {
        let (own, mut other) = tokio::try_join!(
            self.series(self.mine, pair, hours),
            self.series(self.theirs, pair, hours),
        )?;
        other.retain(|hash, sum| own.get(hash) != Some(sum));
        Ok(other.into_keys().collect())
    }

    async fn series(
        &self,
        of: Data<'_>,
        pair: &Pair,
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
            let answer = of.series_digests(request).await?;
            let sums = answer.series.iter();
            series.extend(sums.map(|series| (series.hash, (series.sum_high, series.sum_low))));
            if answer.is_last || answer.series.is_empty() {
                return Ok(series);
            }
        }
    }

    /// Fetches rows and stores them.
    async fn fetch(
        &mut self,
        pair: &Pair,
        hours: (i64, i64),
        series: Vec<u64>,
    ) -> Result<(), ClusterError> {
        self.report.differing += 1;
        let request = RowsRequest {
            id: Some(pair.id.clone()),
            from_hour: hours.0,
            to_hour: hours.1,
            series,
            schema_index: self.schema_index,
        };
        let mut chunks = self.theirs.rows(request).await?;
        loop {
            let next = tokio::time::timeout(SILENCE, chunks.message()).await;
            let silent =
                |_| ClusterError::new(ErrorCode::NotReady, "the peer stopped sending rows");
            let Some(chunk) = next.map_err(silent)?? else {
                return Ok(());
            };
            self.keep_up(chunk.schema_index).await?;
            let bytes: usize = chunk.entries.iter().map(bytes::Bytes::len).sum();
            self.report.bytes += bytes as u64;
            self.report.rows += self.node.database.merge_rows(chunk).await?;
            if self.rate > 0 {
                let pause = Duration::from_secs_f64(bytes as f64 / self.rate as f64);
                tokio::time::sleep(pause).await;
            }
        }
    }

    /// Publishes the progress in percent.
    fn tell_progress(&mut self, values: u64) {
        self.values.1 += values;
        let (all, done) = self.values;
        let percent = done.min(all) * 100 / all.max(1);
        self.node.sessions.note_percent(percent as u32);
    }
}
