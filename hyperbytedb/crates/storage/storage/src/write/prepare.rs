//! Turns a decoded batch into sorted rows: assigns series ids and columns, and sorts. All names are stored names.

use std::sync::Arc;

use arrow_array::{ArrayRef, BooleanArray, Float64Array, Int64Array, StringArray, UInt64Array};
use arrow_buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use points::bits::push_bits;
use points::{Batch, FieldColumn, Table as PointTable, TagSet, Values};

use crate::catalog::record::{PolicyName, TableName};
use crate::clock::Version;
use crate::error::Result;
use crate::rows::merge::{MergeOptions, merge};
use crate::rows::values::are_sparse;
use crate::rows::{Column, Rows, Versions};
use crate::series::{SeriesId, encode_key, push_key};
use crate::state::EngineState;
use crate::table::{RegisteredSeries, Table, TableInner};
use crate::wal::RowVersions;
use crate::write::dropped_fields::{has_value, remove_dropped_fields, remove_dropped_values};
use crate::write::later_deletes::LaterDeletes;
use crate::write::validate::{remove_unused_series, retain_rows, values_type};

/// Rows of one measurement, ready to be committed.
pub(crate) struct PreparedRows {
    pub table: Arc<Table>,
    pub rows: Rows,
    /// The table's count of dropped series when the rows got their series ids. Used to detect later drops.
    drop_count: u64,
    /// Series that did not exist before.
    new_series: Vec<SeriesId>,
}

impl PreparedRows {
    /// Returns false if the measurement, or any field or series that these rows use, was dropped after they were
    /// prepared.
    pub fn is_current(&self) -> bool {
        if self.table.is_dropped() {
            return false;
        }
        let inner = self.table.read();
        let dropped = &inner.dropped_columns;
        let mut columns = self.rows.columns.iter();
        if !dropped.is_empty() && columns.any(|column| dropped.contains(&column.id)) {
            return false;
        }
        let series = &inner.series;
        let mut by_series = self.rows.series.chunk_by(|a, b| a == b);
        series.drop_count() == self.drop_count || by_series.all(|rows| series.is_live(rows[0]))
    }
}

impl PreparedRows {
    /// Removes the new series of a failed write from the index. No commit may run concurrently. Other writes that were
    /// prepared with one of these series detect its removal before they commit.
    pub fn roll_back(&self) {
        if !self.new_series.is_empty() {
            self.table.write().forget_unwritten(&self.new_series);
        }
    }
}

/// Registers the series and columns of a batch, and returns the sorted rows of each measurement. If the version of the
/// rows is already known, pass it as `version`: points that a tombstone hides are then left out.
pub(crate) fn prepare(
    state: &EngineState,
    names: PolicyName<'_>,
    mut batch: Batch,
    version: Option<Version>,
) -> Result<Vec<PreparedRows>> {
    // The sort is stable, because later parts of a measurement overwrite earlier ones.
    batch
        .tables
        .sort_by(|a, b| a.measurement.cmp(&b.measurement));
    let mut prepared = Vec::with_capacity(batch.tables.len());
    for parts in batch
        .tables
        .chunk_by_mut(|a, b| a.measurement == b.measurement)
    {
        let measurement = &parts[0].measurement;
        let existing = state
            .schema
            .read()
            .find_stored_table(names, measurement)
            .cloned();
        let table = existing.unwrap_or_else(|| {
            state.get_or_create_table(&TableName {
                database: names.database.to_string(),
                policy: names.policy.to_string(),
                measurement: measurement.clone(),
            })
        });
        if let Some(version) = version {
            remove_deleted(&table.read(), parts, version);
        }
        // A client's points that have no fields still register their series.
        let parts = parts.iter_mut().map(std::mem::take);
        let parts = parts.filter(|part| version.is_none() || !part.times.is_empty());
        prepared.extend(prepare_table(table, parts)?);
    }
    Ok(prepared)
}

/// As [`prepare`], for rows of one measurement that have their own versions. Leaves out rows that a later delete hides,
/// and non-migrated rows with versions at or below `created`.
pub(crate) fn prepare_rows(
    state: &EngineState,
    names: PolicyName<'_>,
    mut batch: Batch,
    mut versions: RowVersions,
    created: Version,
) -> Result<Vec<PreparedRows>> {
    let Some(mut part) = batch.tables.pop() else {
        return Ok(Vec::new());
    };

    let name = TableName {
        database: names.database.to_string(),
        policy: names.policy.to_string(),
        measurement: part.measurement.clone(),
    };
    let table = state.get_or_create_table(&name);

    remove_dropped_values(&table.read(), &mut part, &mut versions);
    let visible = visible_rows(&table.read(), &part, &versions, created);
    let Some(first) = visible.first() else {
        return Ok(Vec::new());
    };

    let all_visible = visible.len() == part.times.len();
    if !all_visible {
        let series = part.series_indexes[*first as usize];
        let mut visible_series = vec![series; part.times.len()];
        for row in &visible {
            visible_series[*row as usize] = part.series_indexes[*row as usize];
        }
        part.series_indexes = visible_series;
    }

    // Series without a row must not enter the index: the other node may have sent them because its files still contain
    // their deleted points.
    remove_unused_series(&mut part);
    let (mut rows, series, drop_count) = unsorted_rows(&table, part, Some(versions))?;
    if !all_visible {
        rows = rows.take(&visible, None)?;
    }

    Ok(vec![PreparedRows {
        table,
        rows: merge_sorted(rows, &[])?,
        drop_count,
        new_series: series.new_ids,
    }])
}

/// The rows newer than `created` that no delete hides completely.
fn visible_rows(
    inner: &TableInner,
    part: &PointTable,
    versions: &RowVersions,
    created: Version,
) -> Vec<u32> {
    let oldest = versions.rows.iter().min().copied().unwrap_or_default();
    let hidden = LaterDeletes::new(inner, oldest).hidden_rows(part, |row| versions.rows[row]);

    let is_visible = |row: &u32| {
        let row = *row as usize;
        let version = versions.rows[row];
        (version > created || version.is_migrated()) && !hidden[row] && has_value(part, row)
    };
    (0..part.times.len() as u32).filter(is_visible).collect()
}

/// Removes points that a later delete hides, and series left without points, which must not enter the index.
fn remove_deleted(inner: &TableInner, parts: &mut [PointTable], version: Version) {
    for part in &mut *parts {
        remove_dropped_fields(inner, part, version);
    }

    let deletes = LaterDeletes::new(inner, version);
    if !deletes.is_empty() {
        for part in &mut *parts {
            let hidden = deletes.hidden_rows(part, |_| version);
            let keep: Vec<bool> = hidden.into_iter().map(|is_hidden| !is_hidden).collect();
            retain_rows(part, &keep);
        }
    }

    parts.iter_mut().for_each(remove_unused_series);
}

/// Registers the fields and series of a measurement's part of a batch, and sorts its rows. The rows get their version
/// when the write is committed. Returns `None` if there are no parts.
fn prepare_table(
    table: Arc<Table>,
    parts: impl Iterator<Item = PointTable>,
) -> Result<Option<PreparedRows>> {
    let mut drop_count = u64::MAX;
    let mut new_series = Vec::new();
    let mut sources = parts.map(|part| {
        let (rows, series, part_drop_count) = unsorted_rows(&table, part, None)?;
        new_series.extend(series.new_ids);
        // Keep the lowest count, which is that of the first part, so that a drop between two parts is detected.
        drop_count = drop_count.min(part_drop_count);
        Ok(rows)
    });
    let Some(first) = sources.next() else {
        return Ok(None);
    };

    let rows = merge_sorted(first?, &sources.collect::<Result<Vec<_>>>()?)?;
    Ok(Some(PreparedRows {
        table,
        rows,
        drop_count,
        new_series,
    }))
}

/// Registers the fields and series of one part, and returns its rows unsorted. Also returns the table's count of
/// dropped series at the time of registration.
fn unsorted_rows(
    table: &Arc<Table>,
    part: PointTable,
    versions: Option<RowVersions>,
) -> Result<(Rows, RegisteredSeries, u64)> {
    let (series, drop_count) = register_series(table, &part.series);
    let ids = register_columns(table, &part.fields);
    let (versions, value_versions) = match versions {
        Some(versions) => (Versions::PerRow(versions.rows), versions.values),
        None => (Versions::Uniform(Version::ZERO), Vec::new()),
    };
    let mut value_versions = value_versions.into_iter();
    let mut columns = Vec::with_capacity(ids.len());
    for (id, field) in ids.into_iter().zip(part.fields) {
        columns.push(Column {
            id,
            values: into_array(field)?.into(),
            value_versions: value_versions.next().flatten(),
        });
    }
    columns.sort_by_key(|column| column.id);
    let row_series = part.series_indexes.iter();
    let rows = Rows {
        series: row_series
            .map(|index| series.ids[*index as usize])
            .collect(),
        times: part.times,
        versions,
        columns,
    };
    Ok((rows, series, drop_count))
}

/// Merges several sets of rows into a sorted one, in which columns with few values are sparse.
fn merge_sorted(first: Rows, later: &[Rows]) -> Result<Rows> {
    let has_few_values = |column: &Column| are_sparse(column.values.value_count(), first.len());
    if later.is_empty() && is_sorted(&first) && !first.columns.iter().any(has_few_values) {
        return Ok(first);
    }

    let sources: Vec<&Rows> = std::iter::once(&first).chain(later).collect();
    merge(&sources, &MergeOptions::default())
}

/// Returns the ids of the series, creating them if necessary, and the table's current count of dropped series.
fn register_series(table: &Table, series: &[TagSet]) -> (RegisteredSeries, u64) {
    {
        let inner = table.read();
        let mut key = Vec::new();
        let find = |tags: &TagSet| {
            key.clear();
            push_key(&mut key, tags);
            inner.series.find(&key)
        };
        let existing: Option<Vec<SeriesId>> = series.iter().map(find).collect();
        if let Some(ids) = existing {
            let new_ids = Vec::new();
            return (RegisteredSeries { ids, new_ids }, inner.series.drop_count());
        }
    }

    let keys: Vec<Vec<u8>> = series.iter().map(encode_key).collect();
    let mut inner = table.write();
    let registered = inner.register_series(&keys);
    (registered, inner.series.drop_count())
}

fn is_sorted(rows: &Rows) -> bool {
    (1..rows.len()).all(|row| {
        (rows.series[row - 1], rows.times[row - 1]) < (rows.series[row], rows.times[row])
    })
}

fn register_columns(table: &Table, fields: &[FieldColumn]) -> Vec<u32> {
    let existing: Option<Vec<u32>> = {
        let inner = table.read();
        fields
            .iter()
            .map(|field| inner.find_column(&field.name, values_type(&field.values)))
            .collect()
    };
    existing.unwrap_or_else(|| {
        let mut inner = table.write();
        fields
            .iter()
            .map(|field| inner.add_column(&field.name, values_type(&field.values)))
            .collect()
    })
}

fn pack_flags(flags: &[bool]) -> BooleanBuffer {
    let mut bytes = Vec::with_capacity(flags.len().div_ceil(8));
    push_bits(&mut bytes, flags);
    BooleanBuffer::new(Buffer::from_vec(bytes), 0, flags.len())
}

fn into_array(field: FieldColumn) -> Result<ArrayRef> {
    let nulls = field
        .present
        .map(|present| NullBuffer::new(pack_flags(&present)));
    Ok(match field.values {
        Values::Float(values) => Arc::new(Float64Array::new(ScalarBuffer::from(values), nulls)),
        Values::Integer(values) => Arc::new(Int64Array::new(ScalarBuffer::from(values), nulls)),
        Values::Unsigned(values) => Arc::new(UInt64Array::new(ScalarBuffer::from(values), nulls)),
        Values::Boolean(values) => Arc::new(BooleanArray::new(pack_flags(&values), nulls)),
        Values::String(strings) => {
            let offsets = OffsetBuffer::new(ScalarBuffer::from(strings.offsets));
            Arc::new(StringArray::try_new(
                offsets,
                Buffer::from(strings.data),
                nulls,
            )?)
        }
    })
}
