//! Lists the files of a measurement for programs that read them directly.

use std::collections::BTreeMap;
use std::sync::Arc;

use points::TimeSpan;
use points::calendar::DAY_NS;

use crate::catalog::file::FileEntry;
use crate::catalog::record::TableName;
use crate::engine::Engine;
use crate::error::Result;
use crate::files::FileHandle;
use crate::table::TableInner;

/// The files of one measurement at one moment.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct FileList {
    /// False if the policy has no such measurement, as opposed to one without files.
    pub has_measurement: bool,
    pub files: Vec<FileEntry>,
    /// Points before this time (in nanoseconds) have expired, although the files may still contain them.
    pub cutoff: Option<i64>,
    /// Up to this time (in nanoseconds), the files contain every point exactly once and no deleted points. `None` if
    /// that holds for the whole requested range.
    pub exact_until: Option<i64>,
}

/// A day (UTC) on which a measurement may have points in files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DayFingerprint {
    /// Its first nanosecond since 1970.
    pub start: i64,
    /// Identifies the files and tombstones behind the day's points. If it is unchanged, so are the points, except
    /// that more of them may have expired.
    pub fingerprint: String,
}

impl Engine {
    /// Lists a measurement's files that have points in an inclusive time range, sorted by their first point. Also
    /// returns the time up to which reading them gives exact results. Triggers no flush or compaction.
    ///
    /// # Errors
    /// When there is no such database or policy, or one of the files is known to be corrupt or missing. Other programs
    /// do not verify checksums, and would read wrong values from it.
    pub fn list_files(
        &self,
        database: &str,
        policy: Option<&str>,
        measurement: &str,
        time_range: TimeSpan,
    ) -> Result<FileList> {
        let (policy, table) = self.with_schema(|schema| {
            let policy = schema.database(database)?.policy(policy)?.clone();
            let name = TableName {
                database: database.to_string(),
                policy: policy.name.clone(),
                measurement: measurement.to_string(),
            };
            Ok::<_, crate::StorageError>((policy, schema.table(&name).cloned()))
        })?;
        let Some(table) = table else {
            return Ok(FileList::default());
        };
        self.check_complete(&table)?;
        let inner = table.read();
        let overlaps = |file: &&Arc<FileHandle>| file.time_span().overlaps(time_range);
        let mut files: Vec<&Arc<FileHandle>> = inner.files.iter().filter(overlaps).collect();
        files.sort_by_key(|file| (file.min_time, file.id));

        let data_files = &self.state.data_files;
        if let Some(error) = files
            .iter()
            .find_map(|file| data_files.corruption(&file.path))
        {
            return Err(error);
        }

        let exact_until =
            first_inexact_time(&inner, &files).filter(|from| *from <= time_range.last);
        let cutoff = policy.cutoff(self.now_ns());
        Ok(FileList {
            has_measurement: true,
            files: files
                .into_iter()
                .map(|file| FileEntry::clone(file))
                .collect(),
            cutoff: (cutoff > i64::MIN).then_some(cutoff),
            exact_until,
        })
    }

    /// Returns a fingerprint for each day in an inclusive time range on which the measurement's files may have points.
    /// The days are in order, and those that have expired completely are left out.
    #[must_use]
    pub fn day_fingerprints(&self, name: &TableName, time_range: TimeSpan) -> Vec<DayFingerprint> {
        let table = self.state.schema.read().table(name).cloned();
        let policy = table
            .as_ref()
            .and_then(|table| self.state.policy_for(&table.stored_name));
        let Some(table) = table else {
            return Vec::new();
        };
        let Some(policy) = policy else {
            return Vec::new();
        };

        let cutoff = policy.cutoff(self.now_ns());
        let is_cutoff_suspect = cutoff > i64::MIN && !self.is_clock_trusted();
        let retained = TimeSpan::new(time_range.first.max(cutoff), time_range.last);
        let warned_times = self.warned_times(name);

        let inner = table.read();
        let mut days: BTreeMap<i64, String> = BTreeMap::new();
        let mut append = |span: TimeSpan, text: &str| {
            let TimeSpan { first, last } = span.intersect(retained);
            if first <= last {
                for day in first.div_euclid(DAY_NS)..=last.div_euclid(DAY_NS) {
                    days.entry(day).or_default().push_str(text);
                }
            }
        };

        let overlaps = |file: &&Arc<FileHandle>| file.time_span().overlaps(retained);
        let mut files: Vec<&Arc<FileHandle>> = inner.files.iter().filter(overlaps).collect();
        files.sort_by_key(|file| file.id);
        for file in files {
            // Include the version, since another database may have different files with the same ids.
            let mut file_key = format!("{}-{} ", file.id, file.max_version);
            for column in file
                .columns
                .iter()
                .filter(|column| inner.read_type(column) != column.field_type)
            {
                file_key += &format!("{}::{} ", column.name, inner.read_type(column));
            }

            let times = file.time_ranges().into_iter();
            times.for_each(|time| append(time, &file_key));
            for resolved in inner
                .tombstones
                .iter()
                .filter(|resolved| resolved.applies_to_file(file))
            {
                let tombstone = &resolved.definition.tombstone;
                let clamp = |span: TimeSpan| tombstone.time_span_within(span);
                let tombstone_key = format!("!{} ", tombstone.version);
                let times = file.time_ranges().into_iter().map(clamp);
                times.for_each(|time| append(time, &tombstone_key));
            }
        }

        let days = days.into_iter().map(|(day, mut fingerprint)| {
            let start = day.saturating_mul(DAY_NS);
            // A longer policy shows points again that the same files had hidden. The duration is needed too, because
            // `expired_before_ns` stays if an earlier extension began at a later cutoff.
            if let Some(before_ns) = policy.expired_before_ns.filter(|ns| start < *ns) {
                fingerprint += &format!("<{before_ns}-{} ", policy.duration_ns);
            }
            // An export keeps its own points of such a day, and follows the node again once the warning has ended.
            let day_span = TimeSpan::new(start, start.saturating_add(DAY_NS - 1));
            if warned_times.iter().any(|time| time.overlaps(day_span)) {
                fingerprint += "? ";
            }
            // The hidden part of this day shows again if the clock is corrected.
            if is_cutoff_suspect && start < cutoff {
                fingerprint += "~ ";
            }
            DayFingerprint { start, fingerprint }
        });
        days.collect()
    }
}

/// Returns the earliest time at which reading only the files gives inexact results. That happens where points are still
/// in memory, two files may contain the same point, or a file contains a deleted one. `files` must be sorted by
/// their first point.
fn first_inexact_time(inner: &TableInner, files: &[&Arc<FileHandle>]) -> Option<i64> {
    debug_assert!(files.is_sorted_by_key(|file| file.min_time));
    let in_memory = inner.unflushed_runs().map(|run| run.min_time).min();
    let overlaps = |pair: &&[&Arc<FileHandle>]| pair[1].min_time <= pair[0].max_time;
    // The first overlap: before it, each file ends before the next one begins.
    let first_overlap = files.windows(2).find(overlaps).map(|pair| pair[1].min_time);
    let deleted = files.iter().flat_map(|file| {
        let tombstones = inner.tombstones.iter();
        let applicable = tombstones.filter(|resolved| resolved.applies_to_file(file));
        applicable.map(|resolved| resolved.definition.tombstone.min_time.max(file.min_time))
    });
    [in_memory, first_overlap, deleted.min()]
        .into_iter()
        .flatten()
        .min()
}
