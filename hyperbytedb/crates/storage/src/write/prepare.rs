//! Turns a decoded batch into sorted rows: assigns series ids and columns, and sorts. All names are stored names.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::{ArrayRef, BooleanArray, Float64Array, Int64Array, StringArray, UInt64Array};
use arrow_buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use points::{Batch, FieldColumn, Table as PointTable, TagSet, Values};

use crate::catalog::record::TableName;
use crate::clock::Version;
use crate::rows::merge::{MergeOptions, merge};
use crate::rows::{Column, Rows, Versions};
use crate::series::{SeriesId, encode_key};
use crate::state::EngineState;
use crate::table::{Registered, Table, TableInner};
use crate::wal::RowVersions;
use crate::write::dropped_fields::{has_value, remove_dropped_fields, remove_dropped_values};
use crate::write::validate::{retain, retain_series_of_rows, type_of};

/// Rows of one measurement, ready to be committed.
pub(crate) struct Prepared {
    pub table: Arc<Table>,
    pub rows: Rows,
    /// The number of series that the table had dropped when the rows got their ids.
    drops: u64,
    /// Series that did not exist before.
    new: Vec<SeriesId>,
}

impl Prepared {
    /// Returns false if the measurement, or a field or series with a value, was dropped meanwhile.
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
        let mut of_rows = self.rows.series.chunk_by(|a, b| a == b);
        series.drops() == self.drops || of_rows.all(|rows| series.is_live(rows[0]))
    }
}

impl Prepared {
    /// Removes the new series of a write that is not stored from the index. Nothing may be committed meanwhile. Another
    /// write that was prepared with one of these series notices that it is gone.
    pub fn forget(&self) {
        if !self.new.is_empty() {
            self.table.write().forget_unwritten(&self.new);
        }
    }
}

/// Registers the series and columns of a batch, and sorts its rows, by measurement. If `version` is given, which must
/// be the version of the rows, deleted points are left out.
pub(crate) fn prepare(
    state: &EngineState,
    names: (&str, &str),
    batch: Batch,
    version: Option<Version>,
) -> Vec<Prepared> {
    let mut prepared = Vec::new();
    for (measurement, mut parts) in by_measurement(batch) {
        let known = state
            .schema
            .read()
            .stored_table_of(names, &measurement)
            .cloned();
        let table = known.unwrap_or_else(|| {
            state.table_or_new(&TableName {
                database: names.0.to_string(),
                policy: names.1.to_string(),
                measurement,
            })
        });
        if let Some(version) = version {
            remove_deleted(&table.read(), &mut parts, version);
        }
        if !parts.is_empty() {
            prepared.push(rows_of(&table, parts));
        }
    }
    prepared
}

/// As [`prepare`], for rows of one measurement that have their own versions. Leaves out rows that a later delete hides,
/// and rows of clients with versions not above `created`.
pub(crate) fn prepare_rows(
    state: &EngineState,
    (database, policy): (&str, &str),
    mut batch: Batch,
    mut versions: RowVersions,
    created: Version,
) -> Vec<Prepared> {
    let Some(mut part) = batch.tables.pop() else {
        return Vec::new();
    };
    let name = TableName {
        database: database.to_string(),
        policy: policy.to_string(),
        measurement: part.measurement.clone(),
    };
    let table = state.table_or_new(&name);
    remove_dropped_values(&table.read(), &mut part, &mut versions);
    let visible = visible_rows(&table.read(), &part, &versions, created);
    let Some(first) = visible.first() else {
        return Vec::new();
    };
    let is_whole = visible.len() == part.times.len();
    if !is_whole {
        let series = part.series_of_row[*first as usize];
        let mut kept = vec![series; part.times.len()];
        for row in &visible {
            kept[*row as usize] = part.series_of_row[*row as usize];
        }
        part.series_of_row = kept;
    }
    // Series without a row must not enter the index: the other node may have sent them because its files still contain
    // their deleted points.
    retain_series_of_rows(&mut part);
    let (mut rows, series, drops) = unsorted(&table, part, Some(versions));
    if !is_whole {
        rows = rows.take(&visible, None);
    }
    vec![Prepared {
        table,
        rows: sorted(vec![rows]),
        drops,
        new: series.new,
    }]
}

/// The rows above `created` that no delete hides completely.
fn visible_rows(
    inner: &TableInner,
    part: &PointTable,
    versions: &RowVersions,
    created: Version,
) -> Vec<u32> {
    let oldest = versions.rows.iter().min().copied().unwrap_or_default();
    let stones = inner.tombstones.iter().map(|held| &held.stone);
    let stones = stones.filter(|stone| stone.fields().is_none());
    let stones = stones.filter(|stone| stone.tombstone.version > oldest);
    let stones: Vec<_> = stones
        .map(|stone| {
            let is_met = |tags: &TagSet| stone.filter().matches_key(&encode_key(tags));
            (stone, part.series.iter().map(is_met).collect::<Vec<bool>>())
        })
        .collect();
    let is_visible = |row: &u32| {
        let row = *row as usize;
        let (version, series) = (versions.rows[row], part.series_of_row[row] as usize);
        let is_hidden = stones
            .iter()
            .any(|(stone, met)| met[series] && stone.hides_at(part.times[row], version));
        (version > created || version.is_migrated()) && !is_hidden && has_value(part, row)
    };
    (0..part.times.len() as u32).filter(is_visible).collect()
}

/// The tables of a batch, grouped by measurement and without their names.
fn by_measurement(batch: Batch) -> BTreeMap<String, Vec<PointTable>> {
    let mut parts: BTreeMap<String, Vec<PointTable>> = BTreeMap::new();
    for mut table in batch.tables {
        let measurement = std::mem::take(&mut table.measurement);
        parts.entry(measurement).or_default().push(table);
    }
    parts
}

/// Removes points that a later delete hides, and series without other points, which must not enter the index.
fn remove_deleted(inner: &TableInner, parts: &mut Vec<PointTable>, version: Version) {
    for part in &mut *parts {
        remove_dropped_fields(inner, part, version);
    }
    let stones = inner.tombstones.iter().map(|held| &held.stone);
    let stones = stones.filter(|stone| stone.fields().is_none());
    for stone in stones.filter(|stone| stone.tombstone.hides_version(version)) {
        for part in &mut *parts {
            let is_met = |tags: &TagSet| stone.filter().matches_key(&encode_key(tags));
            let met: Vec<bool> = part.series.iter().map(is_met).collect();
            let rows = part.series_of_row.iter().zip(&part.times);
            let keep: Vec<bool> = rows
                .map(|(series, time)| !(met[*series as usize] && stone.hides_at(*time, version)))
                .collect();
            retain(part, &keep);
        }
    }
    for part in &mut *parts {
        retain_series_of_rows(part);
    }
    parts.retain(|part| !part.times.is_empty());
}

/// Registers the fields and series of a measurement's part of a batch, and sorts its rows. The rows get their version
/// when the write is committed.
fn rows_of(table: &Arc<Table>, parts: Vec<PointTable>) -> Prepared {
    let mut sources = Vec::with_capacity(parts.len());
    let mut drops = u64::MAX;
    let mut new = Vec::new();
    for part in parts {
        let (rows, series, drops_then) = unsorted(table, part, None);
        new.extend(series.new);
        // The first part got its ids first.
        drops = drops.min(drops_then);
        sources.push(rows);
    }
    Prepared {
        table: table.clone(),
        rows: sorted(sources),
        drops,
        new,
    }
}

/// Registers the fields and series of one part; its rows stay in their order. Also returns how many series had been
/// dropped at that time.
fn unsorted(
    table: &Arc<Table>,
    part: PointTable,
    versions: Option<RowVersions>,
) -> (Rows, Registered, u64) {
    let (series, drops) = register(table, &part.series);
    let ids = columns_of(table, &part.fields);
    let (versions, of_values) = match versions {
        Some(versions) => (Versions::Each(versions.rows), versions.values),
        None => (Versions::One(Version::ZERO), Vec::new()),
    };
    let mut of_values = of_values.into_iter();
    let columns = ids.into_iter().zip(part.fields);
    let mut columns: Vec<Column> = columns
        .map(|(id, field)| Column {
            id,
            values: array_of(field),
            value_versions: of_values.next().flatten(),
        })
        .collect();
    columns.sort_by_key(|column| column.id);
    let of_row = part.series_of_row.iter();
    let rows = Rows {
        series: of_row.map(|at| series.ids[*at as usize]).collect(),
        times: part.times,
        versions,
        columns,
    };
    (rows, series, drops)
}

/// Merges several sets of rows into a sorted one.
fn sorted(mut sources: Vec<Rows>) -> Rows {
    if let [rows] = sources.as_slice()
        && is_sorted(rows)
        && let Some(rows) = sources.pop()
    {
        return rows;
    }
    let sources: Vec<&Rows> = sources.iter().collect();
    merge(&sources, &MergeOptions::default())
}

/// The ids of series, created if necessary, and how many series had been dropped at that time.
fn register(table: &Table, series: &[TagSet]) -> (Registered, u64) {
    let keys: Vec<Vec<u8>> = series.iter().map(encode_key).collect();
    {
        let inner = table.read();
        let known: Option<Vec<SeriesId>> = keys.iter().map(|key| inner.series.find(key)).collect();
        if let Some(ids) = known {
            let new = Vec::new();
            return (Registered { ids, new }, inner.series.drops());
        }
    }
    let mut inner = table.write();
    let registered = inner.register_series(&keys);
    (registered, inner.series.drops())
}

fn is_sorted(rows: &Rows) -> bool {
    (1..rows.len()).all(|row| {
        (rows.series[row - 1], rows.times[row - 1]) < (rows.series[row], rows.times[row])
    })
}

fn columns_of(table: &Table, fields: &[FieldColumn]) -> Vec<u32> {
    let known: Option<Vec<u32>> = {
        let inner = table.read();
        fields
            .iter()
            .map(|field| inner.column_of(&field.name, type_of(&field.values)))
            .collect()
    };
    known.unwrap_or_else(|| {
        let mut inner = table.write();
        fields
            .iter()
            .map(|field| inner.add_column(&field.name, type_of(&field.values)))
            .collect()
    })
}

fn array_of(field: FieldColumn) -> ArrayRef {
    let nulls = field
        .present
        .map(|present| NullBuffer::new(BooleanBuffer::from(present)));
    match field.values {
        Values::Float(values) => Arc::new(Float64Array::new(ScalarBuffer::from(values), nulls)),
        Values::Integer(values) => Arc::new(Int64Array::new(ScalarBuffer::from(values), nulls)),
        Values::Unsigned(values) => Arc::new(UInt64Array::new(ScalarBuffer::from(values), nulls)),
        Values::Boolean(values) => Arc::new(BooleanArray::new(BooleanBuffer::from(values), nulls)),
        Values::String(strings) => {
            let rows = strings.offsets.len().saturating_sub(1);
            let offsets = OffsetBuffer::new(ScalarBuffer::from(strings.offsets));
            // The decoders produce only valid UTF-8; anything else becomes null instead of causing a panic.
            let array = StringArray::try_new(offsets, Buffer::from(strings.data), nulls)
                .unwrap_or_else(|_| StringArray::new_null(rows));
            Arc::new(array)
        }
    }
}
