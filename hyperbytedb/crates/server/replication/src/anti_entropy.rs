//! Serves digests and rows of this node's data. The replicator uses them to compare nodes and repair differences.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use proto::limits::{MAX_SERIES, MAX_WATERMARKS};
use proto::v1::{
    AcceptedLosses, Cell, Cells, ClearLossesRequest, CloseGapsRequest, ComparedTable, DigestScope,
    DigestsRequest, DigestsResponse, RowsChunk, RowsRequest, SeriesDigest, SeriesDigestsRequest,
    SeriesDigestsResponse, SettleLossesRequest, TableId, TablesRequest, TablesResponse, Watermark,
};
use proto::{ClusterError, ErrorCode};
use storage::{
    Completeness, DigestQuery, Engine, FinishedFetch, TableName, Version, WalId, WalPosition,
};
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::convert::{run_blocking, storage_status};

/// The number of row chunks that may wait to be sent.
const CHUNK_QUEUE_CAPACITY: usize = 2;

fn decode_table_name(id: Option<TableId>) -> Result<TableName, Status> {
    let id = id.ok_or_else(|| {
        ClusterError::new(ErrorCode::Malformed, "request is missing the measurement")
    })?;
    Ok(TableName {
        database: id.database,
        policy: id.policy,
        measurement: id.measurement,
    })
}

/// Lists the measurements.
///
/// # Errors
/// When the memtables cannot be flushed, or a corrupt or untrusted file cannot be taken out of the catalog.
pub fn list_tables(engine: &Engine, request: TablesRequest) -> Result<TablesResponse, Status> {
    let version = engine.write_position().1;
    if request.flush && has_unflushed_below(engine, request.flush_below) {
        engine.flush().map_err(|error| storage_status(&error))?;
    }
    let prepared = engine.prepare_comparison(request.flush);
    let unchecked = prepared.map_err(|error| storage_status(&error))?;
    let completeness = serde_json::to_vec(&engine.completeness());
    let completeness = completeness.map_err(|error| Status::internal(error.to_string()))?;
    let missing = engine.check_nothing_missing().err();
    let schema_index = engine.last_applied().schema_index;
    let mut tables = engine.anti_entropy_tables();
    tables.sort_by(|a, b| a.name.cmp(&b.name));
    let tables = tables.into_iter().map(|table| ComparedTable {
        id: Some(TableId {
            database: table.name.database,
            policy: table.name.policy,
            measurement: table.name.measurement,
        }),
        from_hour: table.from_hour,
        all_busy: table.busy_hours.is_none(),
        busy_hours: table.busy_hours.unwrap_or_default(),
    });
    Ok(TablesResponse {
        schema_index,
        tables: tables.collect(),
        version: version.0,
        completeness: completeness.into(),
        missing: missing.map(|error| error.to_string()).unwrap_or_default(),
        unchecked: unchecked.unwrap_or_default(),
        oldest_unflushed: engine.oldest_unflushed_version().map(|version| version.0),
    })
}

/// Returns true if a value below a version is only in memory. 0 stands for all versions.
fn has_unflushed_below(engine: &Engine, version: u64) -> bool {
    if version == 0 {
        return engine.unflushed_bytes() > 0;
    }
    engine
        .oldest_unflushed_version()
        .is_some_and(|oldest| oldest.0 < version)
}

/// Computes digests of the values of measurements.
///
/// # Errors
/// When a file is corrupt.
pub fn digests(engine: &Engine, request: DigestsRequest) -> Result<DigestsResponse, Status> {
    let schema_index = engine.last_applied().schema_index;
    let digest_scope = |scope: DigestScope| {
        let query = DigestQuery {
            hours: (scope.from_hour, scope.to_hour),
            cell_hours: i64::from(scope.cell_hours),
            excluded_hours: scope.without_hours,
            below: (scope.below != 0).then_some(Version(scope.below)),
        };
        let cells = engine.digests(&decode_table_name(scope.id)?, &query);
        let cells = cells.map_err(|error| storage_status(&error))?.into_iter();
        let cells = cells.map(|cell| {
            let (sum_high, sum_low) = split_u128(cell.digest.sum);
            Cell {
                hour: cell.hour,
                values: cell.digest.values,
                sum_high,
                sum_low,
            }
        });
        Ok::<Cells, Status>(Cells {
            cells: cells.collect(),
        })
    };
    let cells: Result<Vec<Cells>, Status> = request.scopes.into_iter().map(digest_scope).collect();
    Ok(DigestsResponse {
        schema_index,
        cells: cells?,
    })
}

fn split_u128(sum: u128) -> (u64, u64) {
    ((sum >> 64) as u64, sum as u64)
}

/// Computes a digest for each series.
///
/// # Errors
/// When a file is corrupt.
pub fn series_digests(
    engine: &Engine,
    request: SeriesDigestsRequest,
) -> Result<SeriesDigestsResponse, Status> {
    let schema_index = engine.last_applied().schema_index;
    let hours = (request.from_hour, request.to_hour);
    let digests = engine.series_digests(&decode_table_name(request.id)?, hours);
    let digests = digests.map_err(|error| storage_status(&error))?;
    let mut remaining =
        digests.range((request.after.saturating_add(u64::from(request.after > 0)))..);
    let series: Vec<SeriesDigest> = remaining
        .by_ref()
        .take(MAX_SERIES)
        .map(|(hash, digest)| {
            let (sum_high, sum_low) = split_u128(digest.sum);
            SeriesDigest {
                hash: *hash,
                sum_high,
                sum_low,
            }
        })
        .collect();
    Ok(SeriesDigestsResponse {
        schema_index,
        series,
        is_last: remaining.next().is_none(),
    })
}

/// Streams rows for another node.
///
/// # Errors
/// When the request names no measurement.
pub fn stream_rows(
    engine: Arc<Engine>,
    request: RowsRequest,
) -> Result<impl Stream<Item = Result<RowsChunk, Status>>, Status> {
    let name = decode_table_name(request.id)?;
    let applied = engine.last_applied();
    let (sender, receiver) = mpsc::channel(CHUNK_QUEUE_CAPACITY);
    let hours = (request.from_hour, request.to_hour);
    let series: HashSet<u64> = request.series.into_iter().collect();
    tokio::task::spawn_blocking(move || {
        let mut send = |entry: Bytes| {
            let chunk = RowsChunk {
                entries: vec![entry],
                schema_index: applied.schema_index,
                purged_below: applied.purged_below.0,
            };
            sender.blocking_send(Ok(chunk)).is_ok()
        };
        if let Err(error) = engine.visit_rows(&name, hours, &series, &mut send) {
            // The receiver may be gone.
            let _ignored = sender.blocking_send(Err(storage_status(&error)));
        }
    });
    Ok(ReceiverStream::new(receiver))
}

/// Stores rows from another node.
///
/// # Errors
/// When the rows are corrupt or cannot be stored now. Also fails if this node has purged tombstones since the rows were
/// read, because storing the rows could then bring back deleted points.
pub async fn merge_rows(engine: &Engine, chunk: RowsChunk) -> Result<u64, Status> {
    if engine.last_applied().purged_below.0 > chunk.purged_below {
        let message =
            "tombstones were purged on this node after these rows were read; read them again";
        return Err(ClusterError::new(ErrorCode::NotReady, message).into());
    }
    let merged = engine.write_repair_rows(chunk.entries).await;
    let row_count = merged.map_err(|error| storage_status(&error))?;
    Ok(row_count as u64)
}

/// Marks gaps in the WALs of other nodes as closed, after anti-entropy has fetched the missing data.
///
/// # Errors
/// When this cannot be recorded.
pub async fn close_gaps(engine: Arc<Engine>, request: CloseGapsRequest) -> Result<(), Status> {
    let damaged_sources = decode_reports(&request.damaged_sources)?;
    run_blocking(move || {
        let warned = engine.warn_of_losses(&damaged_sources);
        warned.map_err(|error| storage_status(&error))?;
        for watermark in request.through.into_iter().take(MAX_WATERMARKS) {
            engine.close_gaps(wal_position(&watermark));
        }
        Ok(())
    })
    .await
}

/// Records entries that peers have and this node may never be sent.
///
/// # Errors
/// When the catalog cannot be written.
pub fn open_gaps(engine: &Engine, through: &[Watermark]) -> storage::Result<()> {
    engine.record_undelivered(&through.iter().map(wal_position).collect::<Vec<_>>())
}

fn wal_position(watermark: &Watermark) -> WalPosition {
    WalPosition {
        node: u64::from(watermark.origin_node),
        wal_id: WalId(watermark.log_id),
        position: watermark.position,
    }
}

/// Decodes the description of a finished session.
///
/// # Errors
/// When a report in it is malformed.
pub fn decode_fetch(request: &SettleLossesRequest) -> Result<FinishedFetch, ClusterError> {
    Ok(FinishedFetch {
        lost: decode_report(&request.local)?.lost,
        source: decode_reports(&request.source)?,
        is_source_up_to_date: request.is_source_up_to_date,
        replaces_writes: request.replaces_writes,
    })
}

fn decode_report(json: &Bytes) -> Result<Completeness, ClusterError> {
    serde_json::from_slice(json)
        .map_err(|error| ClusterError::new(ErrorCode::Malformed, error.to_string()))
}

fn decode_reports(reports: &[Bytes]) -> Result<Vec<Completeness>, ClusterError> {
    reports.iter().map(decode_report).collect()
}

/// Ends the losses and warnings of a measurement.
///
/// # Errors
/// When the node is in its initial sync, or the catalog cannot be written.
pub fn clear_losses(
    engine: &Engine,
    request: ClearLossesRequest,
) -> Result<AcceptedLosses, Status> {
    let name = request.name.unwrap_or_default();
    let known = decode_report(&request.known)?;
    let losses = engine.accept_loss(&name.database, &name.measurement, &known);
    let losses = losses.map_err(|error| storage_status(&error))?;
    Ok(AcceptedLosses {
        descriptions: losses.iter().map(ToString::to_string).collect(),
    })
}

#[cfg(test)]
mod tests {
    use storage::{EngineConfig, RaftEntry, RaftEntryContent};

    use super::*;

    #[tokio::test]
    async fn rows_that_were_read_before_a_tombstone_purge_are_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let engine = Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
        let purge = RaftEntry {
            pins: Vec::new(),
            index: 1,
            term: 1,
            leader: 1,
            request_id: String::new(),
            version: Version::ZERO,
            content: RaftEntryContent::Purge(Version(7)),
        };
        engine.apply(&purge).unwrap();
        let chunk = |purged_below| RowsChunk {
            purged_below,
            ..RowsChunk::default()
        };
        let status = merge_rows(&engine, chunk(6)).await.unwrap_err();
        assert_eq!(ClusterError::from(status).code, ErrorCode::NotReady);
        assert_eq!(merge_rows(&engine, chunk(7)).await.unwrap(), 0);
    }
}
