//! Reads the rows that another node is missing and encodes them as WAL entries.

use std::collections::HashSet;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use bytes::Bytes;
use points::{Batch, FieldColumn, Strings, Table as PointTable, TimeSpan, Values};

use super::chunks::{chunk_bytes_max, split_into_chunks, take_rows};
use super::slices::split_into_slices;
use super::{TableSnapshot, hours_to_time_range};
use crate::catalog::record::{ColumnDef, TableName};
use crate::digest::series_hash;
use crate::error::Result;
use crate::read::series_merge::{
    KeyFilter, MergedBatch, SeriesKeyFn, SeriesMergeSpec, SeriesMerger,
};
use crate::rows::Column;
use crate::series::decode_key;
use crate::series::filter::SeriesFilter;
use crate::state::EngineState;
use crate::table::Table;
use crate::wal::{RowVersions, encode_rows};
use crate::write::admit::policy_creation_version;
use crate::write::dropped_fields::remove_empty_rows;

/// An export copies each batch several times, so that one takes this fraction of its memory limit at most.
const EXPORT_BATCH_DIVISOR: usize = 8;

/// The order in which the points of a table are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PointOrder {
    /// By tags, then by time.
    BySeries,
    /// As `BySeries`, but in one slice of time after the other if the range has evicted files.
    FewestDownloads,
}

/// The points of a table that an export reads.
#[derive(Debug, Clone, Copy)]
pub struct PointSelection<'a> {
    pub time: TimeSpan,
    /// `None` selects all series.
    pub series: Option<&'a SeriesFilter>,
    /// If not, the caller has flushed. That is better for a long export, which would keep the memtable's memory.
    pub includes_memtable: bool,
}

impl PointSelection<'_> {
    /// The flushed points of all series in an inclusive time range.
    #[must_use]
    pub fn flushed(time: TimeSpan) -> Self {
        Self {
            time,
            series: None,
            includes_memtable: false,
        }
    }
}

fn slices_of(snapshot: &TableSnapshot<'_>, time_range: TimeSpan) -> Vec<TimeSpan> {
    let starts_and_sizes = snapshot
        .files_within(time_range)
        .iter()
        .map(|file| (file.min_time, file.bytes))
        .collect();
    split_into_slices(time_range, starts_and_sizes)
}

/// Passes the rows in an inclusive range of hours to `visit`, with their versions, until it returns false. `series`
/// holds the hashes of the series to read; an empty set selects all series.
pub(crate) fn visit_rows(
    snapshot: &TableSnapshot<'_>,
    name: &TableName,
    hours: (i64, i64),
    series: &HashSet<u64>,
    visit: &mut dyn FnMut(Bytes) -> bool,
) -> Result<()> {
    let created = policy_creation_version(snapshot.state, &name.database, &name.policy);
    let Some(created) = created else {
        return Ok(());
    };
    // After a drop, the policy may belong to a newer table with the same name.
    if snapshot.table.is_dropped() {
        return Ok(());
    }

    let is_selected = |key: &[u8]| series.contains(&series_hash(key));
    let key_filter = (!series.is_empty()).then_some(&is_selected as &dyn Fn(&[u8]) -> bool);
    let time_range = hours_to_time_range(hours);

    let table_rows: u64 = snapshot.files.iter().map(|file| file.rows).sum();
    // The dense copy is freed before `visit` waits for the other node.
    let encode = |chunk| {
        let (batch, versions) = chunk_to_batch(name, chunk, &snapshot.columns);
        encode_rows(&name.database, &name.policy, created, &batch, &versions)
    };

    for slice in slices_of(snapshot, time_range) {
        let files = snapshot.files_within(slice);
        snapshot.verify(&files)?;

        let merger = snapshot.merge_rows(&files, slice, key_filter)?;
        let table_values = (table_rows as f64 * merger.values_per_file_row()) as u64;
        let max_bytes = chunk_bytes_max(snapshot.state.config.repair_chunk_bytes, table_values);

        let mut merger = merger.with_strict_sparse_limit(max_bytes as u64);
        while let Some(batch) = merger.next_batch()? {
            for rows in split_into_chunks(&batch, max_bytes) {
                let entry = encode(take_rows(&batch, rows)?);
                if !visit(entry.into()) {
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}

/// Passes the selected points to `visit` until it returns false.
pub(crate) fn visit_points(
    state: &EngineState,
    table: &Table,
    selection: PointSelection<'_>,
    order: PointOrder,
    memory_bytes_max: usize,
    visit: &mut dyn FnMut(PointTable) -> bool,
) -> Result<()> {
    let snapshot = &TableSnapshot::with_sources(table, state, selection.includes_memtable);
    let name = &table.name();
    let time_range = selection.time;
    let series_key: SeriesKeyFn<'_> = &|id| table.series_key(id);
    let is_selected = |key: &[u8]| {
        selection
            .series
            .is_none_or(|filter| filter.matches_key(key))
    };

    let is_sliced = order == PointOrder::FewestDownloads
        && snapshot
            .files_within(time_range)
            .iter()
            .any(|file| snapshot.state.data_files.is_evicted(file));
    let slices = if is_sliced {
        slices_of(snapshot, time_range)
    } else {
        vec![time_range]
    };

    for slice in slices {
        let files = snapshot.files_within(slice);
        let runs: Vec<_> = snapshot
            .runs
            .iter()
            .filter(|run| run.overlaps(slice))
            .map(|run| (&*run.rows, series_key))
            .collect();
        let spec = SeriesMergeSpec {
            runs: &runs,
            filter: Some(&is_selected as KeyFilter<'_>),
            ..snapshot.merge_spec(&files, slice)
        };

        let mut merger = SeriesMerger::new(spec)?
            .with_strict_limit((memory_bytes_max / EXPORT_BATCH_DIVISOR) as u64);
        while let Some(mut chunk) = merger.next_batch()? {
            chunk.rows = snapshot.multi_type_fields.cast(chunk.rows);
            let (mut batch, _) = chunk_to_batch(name, chunk, &snapshot.columns);
            if !snapshot.multi_type_fields.is_empty() {
                // A cast may hide the only value of a point.
                batch.tables.iter_mut().for_each(remove_empty_rows);
            }
            if !batch.tables.into_iter().all(&mut *visit) {
                return Ok(());
            }
        }
    }
    Ok(())
}

pub(crate) fn chunk_to_batch(
    name: &TableName,
    chunk: MergedBatch,
    columns: &[ColumnDef],
) -> (Batch, RowVersions) {
    let MergedBatch { keys, mut rows } = chunk;
    rows.columns = rows.columns.into_iter().map(Column::into_dense).collect();

    let versions = (0..rows.len()).map(|row| rows.version(row)).collect();
    let row_columns = rows.columns.iter();
    let versions = RowVersions {
        rows: versions,
        values: row_columns
            .map(|column| column.value_versions.clone())
            .collect(),
    };
    let fields = rows.columns.iter().map(|column| FieldColumn {
        name: columns[column.id as usize].name.clone(),
        values: column_values(column.values.entries()),
        present: presence_mask(column.values.entries()),
    });
    let table = PointTable {
        measurement: name.measurement.clone(),
        series: keys.iter().map(|key| decode_key(key)).collect(),
        fields: fields.collect(),
        series_indexes: rows.series,
        times: rows.times,
    };
    let batch = Batch {
        tables: vec![table],
    };
    (batch, versions)
}

fn presence_mask(values: &ArrayRef) -> Option<Vec<bool>> {
    let nulls = values.nulls().filter(|nulls| nulls.null_count() > 0)?;
    Some(nulls.iter().collect())
}

fn column_values(values: &ArrayRef) -> Values {
    match values.data_type() {
        DataType::Float64 => Values::Float(values.as_primitive::<Float64Type>().values().to_vec()),
        DataType::Int64 => Values::Integer(values.as_primitive::<Int64Type>().values().to_vec()),
        DataType::UInt64 => Values::Unsigned(values.as_primitive::<UInt64Type>().values().to_vec()),
        DataType::Boolean => Values::Boolean(values.as_boolean().values().iter().collect()),
        _ => {
            let texts = values.as_string::<i32>();
            let mut strings = Strings::default();
            for row in 0..texts.len() {
                strings.push(if texts.is_null(row) {
                    &[]
                } else {
                    texts.value(row).as_bytes()
                });
            }
            Values::String(strings)
        }
    }
}
