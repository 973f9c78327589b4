//! Combines the copy's file of a day that has begun to expire with the points that the node has for that day.
//!
//! From the time of expiry on, the node's points replace those of the copy. An earlier point or value that the node
//! lacks may have expired, so it stays. Rows are streamed, but the keys of the node's earlier points are in memory.
//! It has such points only after a policy was lengthened.

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{TimestampMicrosecondType, TimestampNanosecondType};
use arrow_array::{Array, ArrayRef, BooleanArray, RecordBatch, new_null_array};
use arrow_schema::{ArrowError, SchemaRef};
use arrow_select::filter::filter_record_batch;
use arrow_select::interleave::interleave;
use export_formats::{ColumnSource, ExportColumn, arrow_schema, writer_properties};
use parquet::arrow::ArrowWriter;
use tempfile::TempDir;

use super::layout::Layout;
use super::rewrite::{RewriteError, open, read_columns, rewrite};

/// The time of a point in nanoseconds, and the values of its tags.
type PointKey = (i64, Vec<Option<String>>);

/// How much of the exported file a merge has retained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kept {
    Nothing,
    /// Points or values that the node lacks.
    Some,
    /// The file needs no change, and no new one was written.
    WholeFile,
}

/// The rows with one key. There are several if their times differ by less than the precision of the files.
#[derive(Default)]
struct SameKey {
    /// Their positions in the node's file.
    in_node: Vec<usize>,
    /// The number of those in the copy's file that have not been visited.
    in_copy: usize,
}

/// The merge of two files, where the columns of the copy's file begin with those of the node's.
struct Merge<'a> {
    columns: &'a [ExportColumn],
    schema: SchemaRef,
    /// The node's rows.
    node_file: &'a Path,
}

/// Adds the rows of the file `old` before a time, in nanoseconds, to the file `target`. `target` has the node's points
/// if `is_downloaded`, and is replaced otherwise. `current` is as for [`read_columns`].
pub fn keep_expired(
    old: &Path,
    before_ns: i64,
    target: &Path,
    is_downloaded: bool,
    current: &[ExportColumn],
) -> Result<Kept, RewriteError> {
    let scratch = TempDir::new()?;
    let [earlier, converted, merged] =
        ["earlier", "converted", "merged"].map(|name| scratch.path().join(name));
    let old_columns = read_columns(old, current)?;
    let kept = copy_rows_before(old, &old_columns, before_ns, &earlier)?;
    if kept == Kept::Nothing {
        return Ok(kept);
    }
    if !is_downloaded {
        fs::copy(earlier, target)?;
        return Ok(kept);
    }
    let layout = Layout::new(
        read_columns(target, current)?,
        [&old_columns[..]].into_iter(),
    );
    let columns = rewrite(&earlier, &old_columns, &layout, &converted)?.columns;
    let merge = Merge {
        schema: Arc::new(arrow_schema(&columns)),
        columns: &columns,
        node_file: target,
    };
    let kept = merge.write(&converted, before_ns, &merged)?;
    if kept == Kept::Some {
        fs::copy(merged, target)?;
    }
    Ok(kept)
}

fn create(path: &Path, schema: &SchemaRef) -> Result<ArrowWriter<File>, RewriteError> {
    let (file, properties) = (File::create(path)?, Some(writer_properties()));
    Ok(ArrowWriter::try_new(file, schema.clone(), properties)?)
}

/// The times of the rows in nanoseconds.
fn times(batch: &RecordBatch) -> Result<Vec<i64>, RewriteError> {
    let column = batch.column_by_name("time");
    if let Some(times) = column.and_then(|c| c.as_primitive_opt::<TimestampNanosecondType>()) {
        return Ok(times.values().to_vec());
    }
    let times = column.and_then(|c| c.as_primitive_opt::<TimestampMicrosecondType>());
    let times = times.ok_or_else(|| RewriteError::ForeignColumn("time".into()))?;
    let times = times.values().iter();
    Ok(times.map(|us| us.saturating_mul(1000)).collect())
}

fn copy_rows_before(
    from: &Path,
    columns: &[ExportColumn],
    before_ns: i64,
    to: &Path,
) -> Result<Kept, RewriteError> {
    let mut writer = create(to, &Arc::new(arrow_schema(columns)))?;
    let (mut rows, mut copied) = (0, 0);
    for batch in open(from)?.build()? {
        let batch = batch?;
        let is_earlier: Vec<_> = times(&batch)?.iter().map(|ns| *ns < before_ns).collect();
        let earlier = filter_record_batch(&batch, &BooleanArray::from(is_earlier))?;
        rows += batch.num_rows();
        copied += earlier.num_rows();
        writer.write(&earlier)?;
    }
    writer.close()?;
    Ok(match copied {
        0 => Kept::Nothing,
        _ if copied == rows => Kept::WholeFile,
        _ => Kept::Some,
    })
}

impl Merge<'_> {
    /// Writes the rows of `copy_file` that the node lacks, and then the node's rows.
    fn write(&self, copy_file: &Path, before_ns: i64, to: &Path) -> Result<Kept, RewriteError> {
        let (mut by_key, has_value) = self.index_node_rows(before_ns)?;
        for batch in open(copy_file)?.build()? {
            let batch = batch?;
            for (row, time) in times(&batch)?.into_iter().enumerate() {
                if let Some(same) = by_key.get_mut(&self.key(&batch, row, time)) {
                    same.in_copy += 1;
                }
            }
        }
        let mut writer = create(to, &self.schema)?;
        // The values that the node's rows lack, by column and position.
        let mut additions = vec![HashMap::new(); self.columns.len()];
        let mut kept = Kept::Nothing;
        for batch in open(copy_file)?.build()? {
            let batch = batch?;
            let mut is_only_in_copy = Vec::new();
            for (row, time) in times(&batch)?.into_iter().enumerate() {
                // Rows are paired from the end, because the earlier ones expire first.
                let position = by_key
                    .get_mut(&self.key(&batch, row, time))
                    .and_then(|same| {
                        same.in_copy -= 1;
                        same.in_node.iter().rev().nth(same.in_copy).copied()
                    });
                is_only_in_copy.push(position.is_none());
                let Some(position) = position else {
                    kept = Kept::Some;
                    continue;
                };
                for (index, values) in batch.columns().iter().enumerate() {
                    let in_node = has_value.get(&self.columns[index].source);
                    if values.is_valid(row) && !in_node.is_some_and(|rows| rows[position]) {
                        additions[index].insert(position, (values.clone(), row));
                        kept = Kept::Some;
                    }
                }
            }
            writer.write(&filter_record_batch(&batch, &is_only_in_copy.into())?)?;
        }
        let mut first = 0;
        for batch in open(self.node_file)?.build()? {
            let batch = self.widen(&batch?)?;
            let arrays = batch.columns().iter().zip(&additions);
            let arrays = arrays.map(|(values, added)| add_values(values, first, added));
            let arrays = arrays.collect::<Result<_, _>>()?;
            writer.write(&RecordBatch::try_new(self.schema.clone(), arrays)?)?;
            first += batch.num_rows();
        }
        writer.close()?;
        Ok(kept)
    }

    /// Finds the node's rows before a time. Also returns which rows have a value for each tag and field.
    fn index_node_rows(&self, before_ns: i64) -> Result<NodeRows, RewriteError> {
        let (mut by_key, mut has_value) = NodeRows::default();
        let mut first = 0;
        for batch in open(self.node_file)?.build()? {
            let batch = batch?;
            let widened = self.widen(&batch)?;
            for (row, time) in times(&batch)?.into_iter().enumerate() {
                if time < before_ns {
                    let same = by_key.entry(self.key(&widened, row, time)).or_default();
                    same.in_node.push(first + row);
                }
            }
            for (column, values) in self.columns.iter().zip(batch.columns()) {
                let rows = has_value.entry(column.source.clone()).or_default();
                rows.extend((0..values.len()).map(|row| values.is_valid(row)));
            }
            first += batch.num_rows();
        }
        Ok((by_key, has_value))
    }

    /// Appends the columns that only the copy has to a batch of the node's file.
    fn widen(&self, batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
        let missing = self.schema.fields().iter().skip(batch.num_columns());
        let missing = missing.map(|field| new_null_array(field.data_type(), batch.num_rows()));
        let arrays = batch.columns().iter().cloned().chain(missing);
        RecordBatch::try_new(self.schema.clone(), arrays.collect())
    }

    fn key(&self, batch: &RecordBatch, row: usize, time: i64) -> PointKey {
        let columns = self.columns.iter().zip(batch.columns());
        let tags = columns.filter(|(column, _)| matches!(column.source, ColumnSource::Tag(_)));
        let values = tags.map(|(_, values)| {
            let values = values.as_string_opt::<i32>()?;
            values.is_valid(row).then(|| values.value(row).to_string())
        });
        (time, values.collect())
    }
}

/// The result of [`Merge::index_node_rows`].
type NodeRows = (
    HashMap<PointKey, SameKey>,
    BTreeMap<ColumnSource, Vec<bool>>,
);

/// Replaces the values at some positions of a file by rows of other arrays. `first` is the position of `values`.
fn add_values(
    values: &ArrayRef,
    first: usize,
    added: &HashMap<usize, (ArrayRef, usize)>,
) -> Result<ArrayRef, ArrowError> {
    let mut arrays = vec![values.as_ref()];
    let mut indices = Vec::new();
    for row in 0..values.len() {
        indices.push(added.get(&(first + row)).map_or((0, row), |(other, row)| {
            arrays.push(other.as_ref());
            (arrays.len() - 1, *row)
        }));
    }
    interleave(&arrays, &indices)
}
