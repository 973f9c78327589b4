//! Bounds the size of the chunks in which rows are sent to another node. Does no I/O.
//!
//! A merge sizes its batches by the mean row of a file, and keeps columns with few values sparse. But texts come in
//! bursts, series keys may be long, and a WAL entry is built from dense columns. So each batch is measured and split.

use std::ops::Range;

use crate::clock::Version;
use crate::error::Result;
use crate::parquet::density::VALUE_BYTES;
use crate::read::series_merge::MergedBatch;
use crate::series::SeriesId;

/// A replicator fetches this many small tables at once, and large ones alone.
const CONCURRENT_SMALL_TABLES: usize = 8;
/// For a replicator, a small table has up to 8,192 values. Its files may also hold deleted, overwritten and expired ones.
const SMALL_TABLE_MAX_VALUES: u64 = 4 * 8_192;
/// The series, the time and the version of a row.
const ROW_HEADER_BYTES: usize = 20;

/// A table's share of `max_bytes`, which is the limit for all tables that one node fetches at once.
pub fn chunk_bytes_max(max_bytes: usize, table_values: u64) -> usize {
    if table_values <= SMALL_TABLE_MAX_VALUES {
        max_bytes / CONCURRENT_SMALL_TABLES
    } else {
        max_bytes
    }
}

/// Halves a batch until each chunk takes at most `max_bytes` with dense columns, or is a single row. Returns the rows
/// of each chunk, in order.
pub fn split_into_chunks(batch: &MergedBatch, max_bytes: usize) -> Vec<Range<usize>> {
    let all_rows = 0..batch.rows.len();
    let mut pending = vec![all_rows];
    let mut chunks = Vec::new();
    while let Some(rows) = pending.pop() {
        if rows.len() == 1 || dense_bytes(batch, rows.clone()) <= max_bytes {
            chunks.push(rows);
        } else {
            let middle = rows.start.midpoint(rows.end);
            pending.extend([middle..rows.end, rows.start..middle]);
        }
    }
    chunks
}

/// The size of what [`take_rows`] returns, once its columns are dense.
fn dense_bytes(batch: &MergedBatch, rows: Range<usize>) -> usize {
    let key_bytes: usize = batch
        .rows
        .by_series_in(rows.clone())
        .map(|(id, _)| batch.keys[id as usize].len())
        .sum();

    let mut row_bytes = ROW_HEADER_BYTES;
    for column in &batch.rows.columns {
        if column.values.count_values(rows.clone()) > 0 {
            row_bytes += VALUE_BYTES as usize;
            if column.value_versions.is_some() {
                row_bytes += size_of::<Version>();
            }
        }
    }

    key_bytes + rows.len() * row_bytes + batch.rows.text_bytes(rows)
}

/// Some rows of a batch, with only the keys and the columns that they use.
pub fn take_rows(batch: &MergedBatch, range: Range<usize>) -> Result<MergedBatch> {
    let mut rows = batch.rows.take_ranges(&[range], None)?;

    let mut keys = Vec::new();
    for ids in rows.series.chunk_by_mut(|a, b| a == b) {
        let key = batch.keys[ids[0] as usize].clone();
        ids.fill(keys.len() as SeriesId);
        keys.push(key);
    }

    Ok(MergedBatch { keys, rows })
}
