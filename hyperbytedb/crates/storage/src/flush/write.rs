//! Writes frozen runs into files.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering;

use crate::catalog::file::FileEntry;
use crate::catalog::record::ColumnDef;
use crate::clock::Version;
use crate::error::Result;
use crate::files::{Slot, path_of};
use crate::flush::cut::Cut;
use crate::flush::freeze::Frozen;
use crate::memtable::run::SortedRun;
use crate::parquet::ROW_GROUP_ROWS;
use crate::parquet::writer::{
    FieldColumn, FileContents, FileSpec, FileWriter, tag_columns, tag_keys,
};
use crate::rows::merge::{MergeOptions, merge};
use crate::rows::retyped::Retyped;
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::tombstone::Tombstones;

/// Nanoseconds before and after now within which more points are expected, some of them from clocks that are ahead.
const PRESENT_NS: i64 = 24 * 3_600_000_000_000;

/// The approximate memory that the columns of a row group may take, in bytes.
const GROUP_BYTES: usize = 32 << 20;

/// A table whose runs are being written, as it was at the start.
struct Flushed<'a> {
    state: &'a EngineState,
    table: &'a Table,
    runs: &'a [SortedRun],
    columns: Vec<ColumnDef>,
    retyped: Retyped,
    series: SeriesSet,
    /// The positions of series in the order of files, by id.
    ranks: Vec<u32>,
    tombstones: Tombstones,
    cut: Cut,
}

/// Writes the frozen runs of a table into one file per partition, or into one file for several partitions with few
/// rows.
///
/// # Errors
/// When a file cannot be written. The files written before are orphaned then; the caller or the next start removes
/// them.
pub(crate) fn write_frozen(state: &EngineState, frozen: &Frozen) -> Result<Vec<FileEntry>> {
    let Frozen { table, runs } = frozen;
    let series: SeriesSet = runs
        .iter()
        .flat_map(|run| run.rows.series.chunk_by(|a, b| a == b).map(|part| part[0]))
        .collect();
    let ((columns, retyped), ranks, tombstones) = {
        let inner = table.read();
        (
            inner.read_columns(),
            inner.series.ranks(&series),
            inner.tombstones.clone(),
        )
    };
    let flushed = Flushed {
        state,
        table,
        runs,
        columns,
        retyped,
        series,
        ranks,
        tombstones,
        cut: cut_of(state, table),
    };
    let rows: usize = runs.iter().map(|run| run.rows.len()).sum();
    match flushed.only_partition() {
        Some(slot) if rows > state.config.flush_rows => flushed.write_in_steps(slot),
        _ => flushed.write_at_once(),
    }
}

impl Flushed<'_> {
    /// The partition that contains all rows, if there is a single one.
    fn only_partition(&self) -> Option<Slot> {
        let first = self.runs.iter().map(|run| run.min_time).min()?;
        let last = self.runs.iter().map(|run| run.max_time).max()?;
        let slot = Slot::of((first, last), self.cut.partition_ns);
        (slot.level == 0).then_some(slot)
    }

    fn merged(&self, sources: &[&Rows]) -> Rows {
        let options = MergeOptions {
            ranks: Some(&self.ranks),
            // Without row versions, all rows of a file count with the latest version, so points that an earlier delete
            // hides must not get into the file.
            hide: &self.tombstones,
            ..MergeOptions::default()
        };
        let mut rows = merge(sources, &options);
        if !self.state.config.layout.keep_versions {
            self.retyped.remove_overwritten(&mut rows);
        }
        rows
    }

    fn write_at_once(&self) -> Result<Vec<FileEntry>> {
        let sources: Vec<&Rows> = self.runs.iter().map(|run| run.rows.as_ref()).collect();
        let key_of = |id| self.table.read().series.key(id).to_vec();
        let mut files = Vec::new();
        for (slot, rows) in pieces(self.merged(&sources), &self.cut) {
            let (id, path) = self.name(slot);
            let contents = FileContents {
                id,
                path,
                rows: &rows,
                columns: &self.columns,
                key_of: &key_of,
                keep_versions: self
                    .state
                    .config
                    .layout
                    .needs_versions(rows.version_bounds()),
                clean_seq: self.tombstones.newest_seq(),
                partition_ns: (slot.level > 0).then_some(self.cut.partition_ns),
            };
            files.push(self.state.data.write(&contents)?);
        }
        Ok(files)
    }

    /// Writes some series at a time, since merged and encoded rows take as much memory as their sources.
    fn write_in_steps(&self, slot: Slot) -> Result<Vec<FileEntry>> {
        let key_of = |id| self.table.read().series.key(id).to_vec();
        let mut writer = None;
        for series in self.steps() {
            let rows_of = |run: &SortedRun| {
                let ranges: Vec<_> = run.series_rows(Some(&series)).map(|of| of.rows()).collect();
                run.rows.ranges(&ranges, None)
            };
            let parts: Vec<Rows> = self.runs.iter().map(rows_of).collect();
            let parts: Vec<&Rows> = parts.iter().filter(|rows| !rows.is_empty()).collect();
            let rows = self.merged(&parts);
            if rows.is_empty() {
                continue;
            }
            let writer = match &mut writer {
                Some(writer) => writer,
                none => none.insert(self.state.data.writer(self.spec(slot, &key_of))?),
            };
            writer.push(&rows, &key_of)?;
        }
        let file = writer.map(FileWriter::finish).transpose()?;
        Ok(file.into_iter().collect())
    }

    /// Groups the series in the order of files, as many as have rows for one step.
    fn steps(&self) -> Vec<SeriesSet> {
        let mut rows = vec![0; self.ranks.len()];
        for of in self.runs.iter().flat_map(|run| run.series_rows(None)) {
            rows[of.series as usize] += of.rows().len();
        }
        let mut order: Vec<SeriesId> = self.series.iter().collect();
        order.sort_unstable_by_key(|id| self.ranks[*id as usize]);
        let (mut steps, mut held) = (Vec::<SeriesSet>::new(), 0);
        for id in order {
            let more = rows[id as usize];
            match steps.last_mut() {
                Some(last) if held + more <= self.state.config.flush_rows => {
                    last.insert(id);
                    held += more;
                }
                _ => {
                    steps.push([id].into_iter().collect());
                    held = more;
                }
            }
        }
        steps
    }

    fn spec(&self, slot: Slot, key_of: &dyn Fn(SeriesId) -> Vec<u8>) -> FileSpec {
        let (id, path) = self.name(slot);
        let versions = Version::bounds(self.runs.iter().map(SortedRun::versions));
        let keep_versions = self.state.config.layout.needs_versions(versions);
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
            tags: tag_columns(tag_keys(self.series.iter(), key_of), &self.columns),
            keep_versions,
            group_rows: ROW_GROUP_ROWS,
            group_bytes: GROUP_BYTES,
            clean_seq: self.tombstones.newest_seq(),
            partition_ns: None,
        }
    }

    /// The number and the path of a new file.
    fn name(&self, slot: Slot) -> (u64, String) {
        let id = self.state.inventory.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let partition_ns = self.cut.partition_ns;
        let (start, length) = (slot.start(partition_ns), slot.length(partition_ns));
        (id, path_of(&self.table.stored, start, length, id))
    }
}

fn cut_of(state: &EngineState, table: &Table) -> Cut {
    let longest_ns = state.config.layout.partition_ns;
    let policy = state.policy_of(&table.stored);
    let now = state.clock.now_ns();
    Cut {
        partition_ns: policy
            .as_ref()
            .map_or(longest_ns, |policy| policy.partition_ns(longest_ns)),
        span_max_ns: policy.map_or(0, |policy| policy.file_span_max_ns()),
        present: (
            now.saturating_sub(PRESENT_NS),
            now.saturating_add(PRESENT_NS),
        ),
    }
}

/// Splits rows by time, keeping their order. Each part comes with the narrowest slot that contains it.
fn pieces(rows: Rows, cut: &Cut) -> Vec<(Slot, Rows)> {
    let partition_of = |time: &i64| time.div_euclid(cut.partition_ns);
    let mut partitions: BTreeMap<i64, usize> = BTreeMap::new();
    for time in &rows.times {
        *partitions.entry(partition_of(time)).or_default() += 1;
    }
    let files = cut.files(&partitions);
    let slot_of = |file: &RangeInclusive<i64>| {
        let start = |partition: i64| partition.saturating_mul(cut.partition_ns);
        Slot::of((start(*file.start()), start(*file.end())), cut.partition_ns)
    };
    if let [file] = files.as_slice() {
        return vec![(slot_of(file), rows)];
    }
    let mut places: Vec<Vec<u32>> = vec![Vec::new(); files.len()];
    for (row, time) in rows.times.iter().enumerate() {
        let partition = partition_of(time);
        let file = files.partition_point(|file| *file.end() < partition);
        places[file].push(row as u32);
    }
    let pieces = files.iter().zip(&places);
    pieces
        .map(|(file, places)| (slot_of(file), rows.take(places, None)))
        .collect()
}
