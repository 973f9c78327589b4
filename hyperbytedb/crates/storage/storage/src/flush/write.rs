//! Writes frozen runs into files.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use points::TimeSpan;

use crate::catalog::file::FileEntry;
use crate::clock::Version;
use crate::disk::INODES_FOR_START;
use crate::error::Result;
use crate::files::{TimeSlot, data_file_path};
use crate::flush::freeze::FrozenTable;
use crate::flush::pieces::{self, Piece};
use crate::flush_plan::{SplitRules, split_rules_for};
use crate::memtable::run::SortedRun;
use crate::parquet::ROW_GROUP_ROWS;
use crate::parquet::encoding::Effort;
use crate::parquet::origin::FileOrigin;
use crate::parquet::writer::{
    FieldColumn, FileContents, FileSpec, FileWriter, tag_columns, tag_keys,
};
use crate::rows::merge::{MergeOptions, merge};
use crate::rows::retyped::MultiTypeFields;
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::column_list::ColumnList;
use crate::table::tombstone::Tombstones;

/// The approximate memory that the columns of a row group may take, in bytes.
const ROW_GROUP_BYTES: usize = 32 << 20;

/// The flush of one table, with a snapshot of its metadata taken at the start.
struct TableFlush<'a> {
    state: &'a EngineState,
    table: &'a Table,
    runs: &'a [SortedRun],
    origin: &'a FileOrigin,
    columns: ColumnList,
    multi_type_fields: MultiTypeFields,
    series: SeriesSet,
    /// The position of each series in the sort order of data files, indexed by series id.
    ranks: Vec<u32>,
    tombstones: Tombstones,
    newest_file_version: Version,
    split_rules: SplitRules,
}

/// Writes the frozen runs of a table into one file per partition, or into one file for several partitions with few
/// rows.
///
/// # Errors
/// When a file cannot be written. The earlier ones are removed then.
pub(crate) fn write_frozen(
    state: &EngineState,
    frozen: &FrozenTable,
    origin: &FileOrigin,
) -> Result<Vec<FileEntry>> {
    let FrozenTable { table, runs, .. } = frozen;
    let series: SeriesSet = runs
        .iter()
        .flat_map(|run| run.rows.series.chunk_by(|a, b| a == b).map(|part| part[0]))
        .collect();
    let ((columns, multi_type_fields), ranks, tombstones) = {
        let inner = table.read();
        (
            inner.read_columns(),
            inner.series.ranks(&series),
            inner.tombstones.clone(),
        )
    };
    let flush = TableFlush {
        state,
        table,
        runs,
        origin,
        columns,
        multi_type_fields,
        series,
        ranks,
        tombstones,
        newest_file_version: newest_file_version(table),
        split_rules: split_rules_for(state, table),
    };

    let mut files = Vec::new();
    if let Err(error) = flush.write(&mut files) {
        state.data_files.discard(files.iter());
        return Err(error);
    }
    Ok(files)
}

fn newest_file_version(table: &Table) -> Version {
    let inner = table.read();
    let versions = inner.files.iter().map(|file| file.max_version);
    versions.max().unwrap_or_default()
}

impl TableFlush<'_> {
    /// Adds each file to `files` as soon as it is finished.
    fn write(&self, files: &mut Vec<FileEntry>) -> Result<()> {
        let config = &self.state.config;
        let rows: usize = self.runs.iter().map(|run| run.rows.len()).sum();
        let spans = match self.single_partition() {
            Some(slot) if rows > config.flush_rows => vec![(slot, TimeSpan::ALL)],
            _ if pieces::text_bytes(self.runs) > config.merge_text_bytes_max => {
                let times = self.runs.iter().flat_map(|run| &run.rows.times);
                file_spans(times, &self.split_rules)
            }
            _ => return self.write_at_once(files),
        };

        let batches = self.series_batches();
        for (slot, time) in spans {
            let pieces = batches.iter().flat_map(|series| {
                pieces::cut(self.runs, series, time, config.merge_text_bytes_max)
            });
            files.extend(self.write_pieces(slot, pieces)?);
        }
        Ok(())
    }

    /// The partition that contains all rows, if there is a single one.
    fn single_partition(&self) -> Option<TimeSlot> {
        let first = self.runs.iter().map(|run| run.min_time).min()?;
        let last = self.runs.iter().map(|run| run.max_time).max()?;
        let slot = TimeSlot::containing(TimeSpan::new(first, last), self.split_rules.partition_ns);
        (slot.level == 0).then_some(slot)
    }

    /// Without versions, all rows of a file get its highest one. After a rebuild of the catalog, the WAL may bring rows
    /// that are older than a file, and these must go on losing to it.
    fn needs_versions(&self, (oldest, newest): (Version, Version)) -> bool {
        let is_older_than_a_file = self.newest_file_version > oldest && oldest != newest;
        is_older_than_a_file
            || self
                .state
                .needs_versions(&self.table.stored_name, (oldest, newest))
    }

    fn merge_rows(&self, sources: &[&Rows]) -> Result<Rows> {
        let options = MergeOptions {
            ranks: Some(&self.ranks),
            // Without row versions, all rows of a file get its highest version. Deleted points would reappear, so they
            // must be dropped here.
            tombstones: &self.tombstones,
            ..MergeOptions::default()
        };
        let mut rows = merge(sources, &options)?;
        if !self.state.config.layout.keep_versions {
            self.multi_type_fields.remove_overwritten(&mut rows);
        }
        Ok(rows)
    }

    fn write_at_once(&self, files: &mut Vec<FileEntry>) -> Result<()> {
        let sources: Vec<&Rows> = self.runs.iter().map(|run| run.rows.as_ref()).collect();
        let series_key = |id| self.table.read().series.key(id).to_vec();
        for (slot, rows) in split_by_time(self.merge_rows(&sources)?, &self.split_rules)? {
            let (id, path) = self.next_id_and_path(slot)?;
            let contents = FileContents {
                id,
                path,
                rows: &rows,
                columns: &self.columns,
                series_key: &series_key,
                keep_versions: self.needs_versions(rows.version_bounds()),
                effort: self.effort(slot),
                clean_seq: self.tombstones.newest_seq(),
                partition_ns: (slot.level > 0).then_some(self.split_rules.partition_ns),
                origin: Some(self.origin.clone()),
            };
            files.push(self.state.data_files.write(&contents)?);
        }
        Ok(())
    }

    /// Writes one piece at a time to bound memory, since merged and encoded rows take as much as their sources.
    fn write_pieces(
        &self,
        slot: TimeSlot,
        pieces: impl Iterator<Item = Piece>,
    ) -> Result<Option<FileEntry>> {
        let series_key = |id| self.table.read().series.key(id).to_vec();
        let mut writer = None;
        for piece in pieces {
            let parts: Vec<Rows> = self
                .runs
                .iter()
                .zip(&piece)
                .map(|(run, ranges)| run.rows.take_ranges(ranges, None))
                .collect::<Result<_>>()?;
            let parts: Vec<&Rows> = parts.iter().filter(|rows| !rows.is_empty()).collect();
            let rows = self.merge_rows(&parts)?;
            if rows.is_empty() {
                continue;
            }
            let writer = match &mut writer {
                Some(writer) => writer,
                empty_slot => empty_slot.insert(
                    self.state
                        .data_files
                        .writer(self.file_spec(slot, &series_key)?)?,
                ),
            };
            writer.push(&rows, &series_key)?;
        }
        writer.map(FileWriter::finish).transpose()
    }

    /// Splits the series, in the sort order of data files, into batches of about `flush_rows` rows.
    fn series_batches(&self) -> Vec<Vec<SeriesId>> {
        let mut row_counts = vec![0; self.ranks.len()];
        for span in self.runs.iter().flat_map(|run| run.series_rows(None)) {
            row_counts[span.series as usize] += span.rows().len();
        }
        let mut sorted_ids: Vec<SeriesId> = self.series.iter().collect();
        sorted_ids.sort_unstable_by_key(|id| self.ranks[*id as usize]);
        let mut batches = Vec::<Vec<SeriesId>>::new();
        let mut batch_rows = 0;
        for id in sorted_ids {
            let series_rows = row_counts[id as usize];
            match batches.last_mut() {
                Some(last) if batch_rows + series_rows <= self.state.config.flush_rows => {
                    last.push(id);
                    batch_rows += series_rows;
                }
                _ => {
                    batches.push(vec![id]);
                    batch_rows = series_rows;
                }
            }
        }
        batches
    }

    fn file_spec(
        &self,
        slot: TimeSlot,
        series_key: &dyn Fn(SeriesId) -> Vec<u8>,
    ) -> Result<FileSpec> {
        let (id, path) = self.next_id_and_path(slot)?;
        let versions = Version::bounds(self.runs.iter().map(SortedRun::versions));
        let keep_versions = self.needs_versions(versions);
        let columns = self.runs.iter().flat_map(|run| &run.rows.columns);
        let columns: BTreeSet<ColumnId> = columns.map(|column| column.id).collect();
        let fields = columns.into_iter().map(|id| FieldColumn {
            id,
            definition: self.columns[id as usize].clone(),
            value_versions: keep_versions,
        });
        Ok(FileSpec {
            id,
            path,
            fields: fields.collect(),
            tags: tag_columns(tag_keys(self.series.iter(), series_key), &self.columns),
            keep_versions,
            group_rows: ROW_GROUP_ROWS,
            group_bytes: ROW_GROUP_BYTES.min(self.state.config.merge_text_bytes_max),
            effort: self.effort(slot),
            clean_seq: self.tombstones.newest_seq(),
            partition_ns: (slot.level > 0).then_some(self.split_rules.partition_ns),
            origin: Some(self.origin.clone()),
        })
    }

    /// A compaction merges the files of a slot, but it may never rewrite one that is alone there.
    fn effort(&self, slot: TimeSlot) -> Effort {
        let partition_ns = self.split_rules.partition_ns;
        let has_other_file = self
            .table
            .read()
            .files
            .iter()
            .any(|file| TimeSlot::containing(file.time_span(), partition_ns) == slot);

        if has_other_file {
            Effort::Quick
        } else {
            Effort::Thorough
        }
    }

    /// Allocates the id and the path of a new file. Fails if that would take the inodes which a start needs.
    fn next_id_and_path(&self, slot: TimeSlot) -> Result<(u64, String)> {
        self.state
            .disks
            .check_inodes(&self.state.config.data_dir, INODES_FOR_START)?;

        let id = self.state.next_file_id();
        let partition_ns = self.split_rules.partition_ns;
        let start = slot.start(partition_ns);
        let length = slot.length(partition_ns);
        let store = self.state.data_files.store();
        let directory = store.claim_directory(&self.table.stored_name);
        Ok((id, data_file_path(&directory, start, length, id)))
    }
}

/// The time range of each file for rows with these times, with the narrowest slot that contains it.
fn file_spans<'a>(
    times: impl Iterator<Item = &'a i64>,
    rules: &SplitRules,
) -> Vec<(TimeSlot, TimeSpan)> {
    let partition_ns = rules.partition_ns;
    let span = |file: RangeInclusive<i64>| {
        let first = file.start().saturating_mul(partition_ns);
        let end = (file.end() + 1).checked_mul(partition_ns);
        let time = TimeSpan::new(first, end.map_or(i64::MAX, |end| end - 1));
        (TimeSlot::containing(time, partition_ns), time)
    };
    rules
        .group_partitions(times.copied())
        .into_iter()
        .map(span)
        .collect()
}

/// Splits rows by time, keeping their order. Each part comes with the narrowest slot that contains it.
fn split_by_time(rows: Rows, rules: &SplitRules) -> Result<Vec<(TimeSlot, Rows)>> {
    let files = file_spans(rows.times.iter(), rules);
    if let [(slot, _)] = files.as_slice() {
        return Ok(vec![(*slot, rows)]);
    }

    let mut row_indexes: Vec<Vec<u32>> = vec![Vec::new(); files.len()];
    for (row, time) in rows.times.iter().enumerate() {
        let file = files.partition_point(|(_, span)| span.last < *time);
        row_indexes[file].push(row as u32);
    }

    files
        .iter()
        .zip(&row_indexes)
        .map(|((slot, _), row_indexes)| Ok((*slot, rows.take(row_indexes, None)?)))
        .collect()
}
