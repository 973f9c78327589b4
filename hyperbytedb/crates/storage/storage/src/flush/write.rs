//! Writes frozen runs into files.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use points::TimeSpan;

use crate::catalog::file::FileEntry;
use crate::catalog::record::ColumnDef;
use crate::clock::Version;
use crate::error::Result;
use crate::files::{TimeSlot, data_file_path};
use crate::flush::freeze::FrozenTable;
use crate::flush::split::SplitRules;
use crate::memtable::run::SortedRun;
use crate::parquet::ROW_GROUP_ROWS;
use crate::parquet::encoding::Effort;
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
use crate::table::tombstone::Tombstones;

/// Partitions within this distance of the current time are still expected to receive points. Future ones are included
/// because client clocks may run fast.
const ACTIVE_WINDOW_NS: i64 = 24 * 3_600_000_000_000;

/// The approximate memory that the columns of a row group may take, in bytes.
const ROW_GROUP_BYTES: usize = 32 << 20;

/// The flush of one table, with a snapshot of its metadata taken at the start.
struct TableFlush<'a> {
    state: &'a EngineState,
    table: &'a Table,
    runs: &'a [SortedRun],
    columns: Vec<ColumnDef>,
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
/// When a file cannot be written. Files written earlier become orphans, unless the caller removes them.
pub(crate) fn write_frozen(state: &EngineState, frozen: &FrozenTable) -> Result<Vec<FileEntry>> {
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
        columns,
        multi_type_fields,
        series,
        ranks,
        tombstones,
        newest_file_version: newest_file_version(table),
        split_rules: split_rules_for(state, table),
    };
    let rows: usize = runs.iter().map(|run| run.rows.len()).sum();
    match flush.single_partition() {
        Some(slot) if rows > state.config.flush_rows => flush.write_in_batches(slot),
        _ => flush.write_at_once(),
    }
}

fn newest_file_version(table: &Table) -> Version {
    let inner = table.read();
    let versions = inner.files.iter().map(|file| file.max_version);
    versions.max().unwrap_or_default()
}

impl TableFlush<'_> {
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

    fn merge_rows(&self, sources: &[&Rows]) -> Rows {
        let options = MergeOptions {
            ranks: Some(&self.ranks),
            // Without row versions, all rows of a file get its highest version. Deleted points would reappear, so they
            // must be dropped here.
            tombstones: &self.tombstones,
            ..MergeOptions::default()
        };
        let mut rows = merge(sources, &options);
        if !self.state.config.layout.keep_versions {
            self.multi_type_fields.remove_overwritten(&mut rows);
        }
        rows
    }

    fn write_at_once(&self) -> Result<Vec<FileEntry>> {
        let sources: Vec<&Rows> = self.runs.iter().map(|run| run.rows.as_ref()).collect();
        let series_key = |id| self.table.read().series.key(id).to_vec();
        let mut files = Vec::new();
        for (slot, rows) in split_by_time(self.merge_rows(&sources), &self.split_rules) {
            let (id, path) = self.next_id_and_path(slot);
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
            };
            files.push(self.state.data_files.write(&contents)?);
        }
        Ok(files)
    }

    /// Writes a few series at a time to bound memory, since merged and encoded rows take as much as their sources.
    fn write_in_batches(&self, slot: TimeSlot) -> Result<Vec<FileEntry>> {
        let series_key = |id| self.table.read().series.key(id).to_vec();
        let mut writer = None;
        for series in self.series_batches() {
            let select_rows = |run: &SortedRun| {
                let ranges: Vec<_> = run
                    .series_rows(Some(&series))
                    .map(|span| span.rows())
                    .collect();
                run.rows.take_ranges(&ranges, None)
            };
            let parts: Vec<Rows> = self.runs.iter().map(select_rows).collect();
            let parts: Vec<&Rows> = parts.iter().filter(|rows| !rows.is_empty()).collect();
            let rows = self.merge_rows(&parts);
            if rows.is_empty() {
                continue;
            }
            let writer = match &mut writer {
                Some(writer) => writer,
                empty_slot => empty_slot.insert(
                    self.state
                        .data_files
                        .writer(self.file_spec(slot, &series_key))?,
                ),
            };
            writer.push(&rows, &series_key)?;
        }
        let file = writer.map(FileWriter::finish).transpose()?;
        Ok(file.into_iter().collect())
    }

    /// Splits the series, in the sort order of data files, into batches of about `flush_rows` rows.
    fn series_batches(&self) -> Vec<SeriesSet> {
        let mut row_counts = vec![0; self.ranks.len()];
        for span in self.runs.iter().flat_map(|run| run.series_rows(None)) {
            row_counts[span.series as usize] += span.rows().len();
        }
        let mut sorted_ids: Vec<SeriesId> = self.series.iter().collect();
        sorted_ids.sort_unstable_by_key(|id| self.ranks[*id as usize]);
        let mut batches = Vec::<SeriesSet>::new();
        let mut batch_rows = 0;
        for id in sorted_ids {
            let series_rows = row_counts[id as usize];
            match batches.last_mut() {
                Some(last) if batch_rows + series_rows <= self.state.config.flush_rows => {
                    last.insert(id);
                    batch_rows += series_rows;
                }
                _ => {
                    batches.push([id].into_iter().collect());
                    batch_rows = series_rows;
                }
            }
        }
        batches
    }

    fn file_spec(&self, slot: TimeSlot, series_key: &dyn Fn(SeriesId) -> Vec<u8>) -> FileSpec {
        let (id, path) = self.next_id_and_path(slot);
        let versions = Version::bounds(self.runs.iter().map(SortedRun::versions));
        let keep_versions = self.needs_versions(versions);
        let columns = self.runs.iter().flat_map(|run| &run.rows.columns);
        let columns: BTreeSet<ColumnId> = columns.map(|column| column.id).collect();
        let fields = columns.into_iter().map(|id| FieldColumn {
            id,
            definition: self.columns[id as usize].clone(),
            value_versions: keep_versions,
        });
        FileSpec {
            id,
            path,
            fields: fields.collect(),
            tags: tag_columns(tag_keys(self.series.iter(), series_key), &self.columns),
            keep_versions,
            group_rows: ROW_GROUP_ROWS,
            group_bytes: ROW_GROUP_BYTES,
            effort: self.effort(slot),
            clean_seq: self.tombstones.newest_seq(),
            partition_ns: None,
        }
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

    /// Allocates the id and the path of a new file.
    fn next_id_and_path(&self, slot: TimeSlot) -> (u64, String) {
        let id = self.state.next_file_id();
        let partition_ns = self.split_rules.partition_ns;
        let start = slot.start(partition_ns);
        let length = slot.length(partition_ns);
        (
            id,
            data_file_path(&self.table.stored_name, start, length, id),
        )
    }
}

fn split_rules_for(state: &EngineState, table: &Table) -> SplitRules {
    let max_partition_ns = state.config.layout.partition_ns;
    let policy = state.policy_for(&table.stored_name);
    let now = state.clock.now_ns();
    SplitRules {
        partition_ns: policy.as_ref().map_or(max_partition_ns, |policy| {
            policy.partition_ns(max_partition_ns)
        }),
        max_span_ns: policy.map_or(0, |policy| policy.max_file_span_ns()),
        active_range: TimeSpan::new(
            now.saturating_sub(ACTIVE_WINDOW_NS),
            now.saturating_add(ACTIVE_WINDOW_NS),
        ),
    }
}

/// Splits rows by time, keeping their order. Each part comes with the narrowest slot that contains it.
fn split_by_time(rows: Rows, rules: &SplitRules) -> Vec<(TimeSlot, Rows)> {
    let partition_for = |time: &i64| time.div_euclid(rules.partition_ns);
    let mut partitions: BTreeMap<i64, usize> = BTreeMap::new();
    for time in &rows.times {
        *partitions.entry(partition_for(time)).or_default() += 1;
    }
    let files = rules.group_partitions(&partitions);
    let slot_for = |file: &RangeInclusive<i64>| {
        let start = |partition: i64| partition.saturating_mul(rules.partition_ns);
        TimeSlot::containing(
            TimeSpan::new(start(*file.start()), start(*file.end())),
            rules.partition_ns,
        )
    };
    if let [file] = files.as_slice() {
        return vec![(slot_for(file), rows)];
    }
    let mut row_indexes: Vec<Vec<u32>> = vec![Vec::new(); files.len()];
    for (row, time) in rows.times.iter().enumerate() {
        let partition = partition_for(time);
        let file = files.partition_point(|file| *file.end() < partition);
        row_indexes[file].push(row as u32);
    }
    let parts = files.iter().zip(&row_indexes);
    parts
        .map(|(file, row_indexes)| (slot_for(file), rows.take(row_indexes, None)))
        .collect()
}
