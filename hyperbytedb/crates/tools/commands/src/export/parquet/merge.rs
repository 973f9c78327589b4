//! Merges the exported file of a partly expired day with the points that the node still has for that day.
//!
//! At or after the expiry cutoff, the node's points replace the exported ones. Before the cutoff, a point or value that
//! the node lacks may have expired, so it is retained.
//!
//! Rows are streamed. Only the keys of the node's points from before the cutoff are held in memory, and the node has
//! such points only if its retention policy was extended.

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

use super::layout::ColumnLayout;
use super::rewrite::{RewriteError, open_reader, read_columns, rewrite};

/// The time of a point in nanoseconds, and the values of its tags.
type PointKey = (i64, Vec<Option<String>>);

/// How much of the exported file a merge has retained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetainedRows {
    Nothing,
    /// The merge retained some points or values that the node lacks.
    Partial,
    /// The file needs no change, and no new one was written.
    WholeFile,
}

/// The rows that share one `PointKey`. Several rows can do so when the file's timestamp precision is too coarse to tell
/// their times apart.
#[derive(Default)]
struct KeyMatches {
    /// Their positions in the node's file.
    node_rows: Vec<usize>,
    /// The number of such rows in the exported file that have not been visited yet.
    unvisited_copy_rows: usize,
}

/// Merges an exported file with the node's file. The node's columns are a prefix of the exported file's columns.
struct FileMerge<'a> {
    columns: &'a [ExportColumn],
    schema: SchemaRef,
    /// The node's rows.
    node_file: &'a Path,
}

/// Adds the rows of the file `old` with times before `before_ns` to the file `target`. If `is_downloaded`, `target`
/// holds the node's points; otherwise it is overwritten. `current` is passed to [`read_columns`].
pub fn retain_expired_points(
    old: &Path,
    before_ns: i64,
    target: &Path,
    is_downloaded: bool,
    current: &[ExportColumn],
) -> Result<RetainedRows, RewriteError> {
    let scratch = TempDir::new()?;
    let [earlier, converted, merged] =
        ["earlier", "converted", "merged"].map(|name| scratch.path().join(name));
    let old_columns = read_columns(old, current)?;
    let retained = copy_rows_before(old, &old_columns, before_ns, &earlier)?;
    if retained == RetainedRows::Nothing {
        return Ok(retained);
    }
    if !is_downloaded {
        fs::copy(earlier, target)?;
        return Ok(retained);
    }
    let layout = ColumnLayout::new(
        read_columns(target, current)?,
        [&old_columns[..]].into_iter(),
    );
    let columns = rewrite(&earlier, &old_columns, &layout, &converted)?.columns;
    let merge = FileMerge {
        schema: Arc::new(arrow_schema(&columns)),
        columns: &columns,
        node_file: target,
    };
    let retained = merge.write(&converted, before_ns, &merged)?;
    if retained == RetainedRows::Partial {
        fs::copy(merged, target)?;
    }
    Ok(retained)
}

fn create_writer(path: &Path, schema: &SchemaRef) -> Result<ArrowWriter<File>, RewriteError> {
    let file = File::create(path)?;
    let properties = Some(writer_properties());
    Ok(ArrowWriter::try_new(file, schema.clone(), properties)?)
}

/// The times of the rows in nanoseconds.
fn times(batch: &RecordBatch) -> Result<Vec<i64>, RewriteError> {
    let column = batch.column_by_name("time");
    if let Some(times) =
        column.and_then(|column| column.as_primitive_opt::<TimestampNanosecondType>())
    {
        return Ok(times.values().to_vec());
    }
    let times = column.and_then(|column| column.as_primitive_opt::<TimestampMicrosecondType>());
    let times = times.ok_or_else(|| RewriteError::ForeignColumn("time".into()))?;
    let times = times.values().iter();
    Ok(times.map(|us| us.saturating_mul(1000)).collect())
}

fn copy_rows_before(
    from: &Path,
    columns: &[ExportColumn],
    before_ns: i64,
    to: &Path,
) -> Result<RetainedRows, RewriteError> {
    let mut writer = create_writer(to, &Arc::new(arrow_schema(columns)))?;
    let mut row_count = 0;
    let mut copied_count = 0;
    for batch in open_reader(from)?.build()? {
        let batch = batch?;
        let is_earlier: Vec<_> = times(&batch)?.iter().map(|ns| *ns < before_ns).collect();
        let earlier = filter_record_batch(&batch, &BooleanArray::from(is_earlier))?;
        row_count += batch.num_rows();
        copied_count += earlier.num_rows();
        writer.write(&earlier)?;
    }
    writer.close()?;
    Ok(match copied_count {
        0 => RetainedRows::Nothing,
        _ if copied_count == row_count => RetainedRows::WholeFile,
        _ => RetainedRows::Partial,
    })
}

impl FileMerge<'_> {
    /// Writes the rows of `copy_file` that the node lacks, and then the node's rows.
    fn write(
        &self,
        copy_file: &Path,
        before_ns: i64,
        to: &Path,
    ) -> Result<RetainedRows, RewriteError> {
        let (mut by_key, has_value) = self.index_node_rows(before_ns)?;
        for batch in open_reader(copy_file)?.build()? {
            let batch = batch?;
            for (row, time) in times(&batch)?.into_iter().enumerate() {
                if let Some(matches) = by_key.get_mut(&self.key(&batch, row, time)) {
                    matches.unvisited_copy_rows += 1;
                }
            }
        }

        let mut writer = create_writer(to, &self.schema)?;
        // The values that only the exported file has, indexed by column and then by row position in the node's file.
        let mut additions = vec![HashMap::new(); self.columns.len()];
        let mut retained = RetainedRows::Nothing;
        for batch in open_reader(copy_file)?.build()? {
            let batch = batch?;
            let mut is_only_in_copy = Vec::new();
            for (row, time) in times(&batch)?.into_iter().enumerate() {
                // Pair up rows with the same key starting from the last, because earlier rows expire first.
                let position = by_key
                    .get_mut(&self.key(&batch, row, time))
                    .and_then(|matches| {
                        matches.unvisited_copy_rows -= 1;
                        matches
                            .node_rows
                            .iter()
                            .rev()
                            .nth(matches.unvisited_copy_rows)
                            .copied()
                    });

                is_only_in_copy.push(position.is_none());
                let Some(position) = position else {
                    retained = RetainedRows::Partial;
                    continue;
                };
                for (index, values) in batch.columns().iter().enumerate() {
                    let node_has_value = has_value.get(&self.columns[index].source);
                    if values.is_valid(row) && !node_has_value.is_some_and(|rows| rows[position]) {
                        additions[index].insert(position, (values.clone(), row));
                        retained = RetainedRows::Partial;
                    }
                }
            }
            writer.write(&filter_record_batch(&batch, &is_only_in_copy.into())?)?;
        }

        let mut first_row = 0;
        for batch in open_reader(self.node_file)?.build()? {
            let batch = self.widen(&batch?)?;
            let arrays = batch.columns().iter().zip(&additions);
            let arrays = arrays.map(|(values, additions)| add_values(values, first_row, additions));
            let arrays = arrays.collect::<Result<_, _>>()?;
            writer.write(&RecordBatch::try_new(self.schema.clone(), arrays)?)?;
            first_row += batch.num_rows();
        }

        writer.close()?;
        Ok(retained)
    }

    /// Indexes by key the node's rows that are earlier than `before_ns`. Also returns, for each tag and field,
    /// which rows have a value.
    fn index_node_rows(&self, before_ns: i64) -> Result<NodeRowIndex, RewriteError> {
        let (mut by_key, mut has_value) = NodeRowIndex::default();
        let mut first_row = 0;
        for batch in open_reader(self.node_file)?.build()? {
            let batch = batch?;
            let widened = self.widen(&batch)?;
            for (row, time) in times(&batch)?.into_iter().enumerate() {
                if time < before_ns {
                    let matches = by_key.entry(self.key(&widened, row, time)).or_default();
                    matches.node_rows.push(first_row + row);
                }
            }
            for (column, values) in self.columns.iter().zip(batch.columns()) {
                let rows = has_value.entry(column.source.clone()).or_default();
                // A field has a column for each of its types.
                rows.resize(first_row + values.len(), false);
                for (row, is_present) in rows[first_row..].iter_mut().enumerate() {
                    *is_present |= values.is_valid(row);
                }
            }
            first_row += batch.num_rows();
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

/// The result of [`FileMerge::index_node_rows`].
type NodeRowIndex = (
    HashMap<PointKey, KeyMatches>,
    BTreeMap<ColumnSource, Vec<bool>>,
);

/// Overwrites entries of `values` with `additions`, which are keyed by row in the file. `values` starts at `first_row`.
fn add_values(
    values: &ArrayRef,
    first_row: usize,
    additions: &HashMap<usize, (ArrayRef, usize)>,
) -> Result<ArrayRef, ArrowError> {
    let mut arrays = vec![values.as_ref()];
    let mut indices = Vec::new();
    for row in 0..values.len() {
        indices.push(
            additions
                .get(&(first_row + row))
                .map_or((0, row), |(other, row)| {
                    arrays.push(other.as_ref());
                    (arrays.len() - 1, *row)
                }),
        );
    }
    interleave(&arrays, &indices)
}
