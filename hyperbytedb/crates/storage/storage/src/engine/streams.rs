//! Reads the values that a replication stream has yet to send.
//!
//! Only the files and runs that reach the stream's cursor are merged, and lower versions are hidden as by a tombstone. What
//! remains are winning values, so late points, overwrites and repeats all end correctly at the destination.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use points::calendar::DAY_NS;
use points::{Table as PointTable, TimeSpan};

use crate::catalog::permission::ResourceId;
use crate::catalog::stream::{Stream, StreamChange, StreamPosition, StreamProgress};
use crate::clock::Version;
use crate::ddl;
use crate::engine::Engine;
use crate::error::Result;
use crate::read::point_batch::{CHUNK_LIMITS, chunk_to_batch};
use crate::read::series_merge::{MergedBatch, SeriesKeyFn, SeriesMergeSpec, SeriesMerger};
use crate::rows::Rows;
use crate::rows::hidden::{Hidden, TombstoneFilter};
use crate::rows::merge::{MergeOptions, merge};
use crate::table::Table;
use crate::table::sources::SourceExtent;

/// The files and runs that may begin in a window after its first day. It bounds the memory of a merge.
const MAX_LATER_SOURCES: usize = 16;

/// Takes points of the measurement with a stored name, and returns how many. If that is not all, the reading stops.
type Visit<'a> = &'a mut dyn FnMut(&str, &PointTable) -> usize;

/// The values of a bucket from some version on, within a range of times.
#[derive(Debug, Clone, Copy)]
pub struct Unsent<'a> {
    pub bucket: ResourceId,
    pub cursor: Version,
    pub times: TimeSpan,
    /// A stored name, or `None` for all measurements.
    pub measurement: Option<&'a str>,
}

impl Unsent<'_> {
    /// All measurements and times.
    #[must_use]
    pub fn new(bucket: ResourceId, cursor: Version) -> Self {
        Self {
            bucket,
            cursor,
            times: TimeSpan::ALL,
            measurement: None,
        }
    }
}

/// Reads a bucket pass after pass. It remembers what has arrived since it last read each table, so that a cursor which
/// must stay behind causes no repeats.
#[derive(Default)]
pub struct StreamReader {
    /// By the stored name of the measurement.
    marks: HashMap<String, Mark>,
    /// Where the current pass continues; `None` at its beginning.
    pub position: Option<StreamPosition>,
}

struct Mark {
    table: Weak<Table>,
    /// The lowest version that has arrived since the table's last reading began.
    arrived: Arc<AtomicU64>,
    /// The lowest version of the reading that has not finished.
    reading: Option<Version>,
}

impl Mark {
    fn new(table: &Arc<Table>) -> Self {
        let arrived = Arc::new(AtomicU64::new(Version::ZERO.0));
        let mut inner = table.write();
        inner.marks.retain(|mark| mark.strong_count() > 0);
        inner.marks.push(Arc::downgrade(&arrived));
        Self {
            table: Arc::downgrade(table),
            arrived,
            reading: None,
        }
    }

    /// A reading that begins in the middle of the table must leave the mark for the next one.
    fn lowest_version(&mut self, is_whole: bool) -> Version {
        let taken = || {
            if is_whole {
                Version(self.arrived.swap(u64::MAX, Ordering::Relaxed))
            } else {
                Version::ZERO
            }
        };
        *self.reading.get_or_insert_with(taken)
    }
}

impl StreamReader {
    /// Continues the pass in batches of about `batch_bytes`. Returns true at its end, and false if `visit` has stopped
    /// it. No file is held afterwards.
    ///
    /// # Errors
    /// When a file is missing or corrupt. The next call tries it again.
    pub fn read(
        &mut self,
        engine: &Engine,
        unsent: Unsent<'_>,
        batch_bytes: u64,
        visit: Visit<'_>,
    ) -> Result<bool> {
        for table in engine.unsent_tables(unsent) {
            let name = &table.stored_name.measurement;
            if self
                .position
                .as_ref()
                .is_some_and(|position| position.measurement > *name)
            {
                continue;
            }

            let mut position = self
                .position
                .clone()
                .filter(|position| position.measurement == *name);

            if self
                .marks
                .get(name)
                .is_none_or(|mark| mark.table.as_ptr() != Arc::as_ptr(&table))
            {
                self.marks.insert(name.clone(), Mark::new(&table));
            }
            let Some(mark) = self.marks.get_mut(name) else {
                continue;
            };

            let cursor = mark.lowest_version(position.is_none()).max(unsent.cursor);
            if cursor.0 != u64::MAX {
                let outcome = read_table(
                    engine,
                    &table,
                    Unsent { cursor, ..unsent },
                    batch_bytes,
                    &mut position,
                    visit,
                );
                self.position = position.or(self.position.take());
                if !outcome? {
                    return Ok(false);
                }
            }
            mark.reading = None;
        }

        self.marks.retain(|_, mark| mark.table.strong_count() > 0);
        self.position = None;
        Ok(true)
    }
}

/// The next times from `first` on that are merged together, given those of all sources.
fn next_window(first: i64, mut sources: Vec<TimeSpan>) -> Option<TimeSpan> {
    sources.retain(|source| source.last >= first);
    sources.sort_unstable();
    let first = sources.first()?.first.max(first);
    let day_end = first.saturating_add(DAY_NS - 1 - first.rem_euclid(DAY_NS));
    let excess = sources
        .iter()
        .filter(|source| source.first > day_end)
        .nth(MAX_LATER_SOURCES);
    Some(TimeSpan::new(
        first,
        excess.map_or(i64::MAX, |source| source.first - 1),
    ))
}

/// Reads from `position` on, and keeps it at the first point that was not taken.
fn read_table(
    engine: &Engine,
    table: &Table,
    unsent: Unsent<'_>,
    batch_bytes: u64,
    position: &mut Option<StreamPosition>,
    visit: Visit<'_>,
) -> Result<bool> {
    engine.check_complete(table)?;
    let mut first = Some(unsent.times.first);
    loop {
        if let Some(position) = position {
            if !read_window(engine, table, unsent, batch_bytes, position, visit)? {
                return Ok(false);
            }
            first = position
                .window
                .last
                .checked_add(1)
                .map(|next| next.max(unsent.times.first));
        }

        let times = table
            .sources_from(unsent.cursor)
            .into_iter()
            .map(|source| source.times)
            .collect();
        let Some(window) = first
            .and_then(|first| next_window(first, times))
            .filter(|window| window.first <= unsent.times.last)
        else {
            // A later failure must not lead back into this table. No name lies between its own and this one.
            *position = Some(StreamPosition {
                measurement: format!("{}\0", table.stored_name.measurement),
                window: TimeSpan::ALL,
                series: Vec::new(),
                time: i64::MIN,
            });
            return Ok(true);
        };

        *position = Some(StreamPosition {
            measurement: table.stored_name.measurement.clone(),
            window,
            series: Vec::new(),
            time: i64::MIN,
        });
    }
}

fn read_window(
    engine: &Engine,
    table: &Table,
    unsent: Unsent<'_>,
    batch_bytes: u64,
    position: &mut StreamPosition,
    visit: Visit<'_>,
) -> Result<bool> {
    let time = TimeSpan::new(
        position.window.first.max(unsent.times.first),
        position.window.last.min(unsent.times.last),
    );
    if time.first > time.last {
        return Ok(true);
    }
    let is_needed =
        |times: TimeSpan, newest: Version| newest >= unsent.cursor && times.overlaps(time);
    let inner = table.read();
    let files: Vec<_> = inner
        .files
        .iter()
        .filter(|file| is_needed(file.time_span(), file.max_version))
        .cloned()
        .collect();
    let runs: Vec<_> = inner
        .unflushed_runs()
        .filter(|run| is_needed(run.time_span(), run.max_version))
        .map(|run| run.rows.clone())
        .collect();
    let tombstones: Vec<_> = inner
        .tombstones
        .iter()
        .map(|entry| entry.definition.clone())
        .collect();
    let (columns, multi_type_fields) = inner.read_columns();
    drop(inner);

    let series_key: SeriesKeyFn<'_> = &|id| table.read().series.key(id).to_vec();
    let first_key = position.series.clone();
    let runs: Vec<_> = runs.iter().map(|rows| (&**rows, series_key)).collect();
    let is_ahead = |key: &[u8]| key >= first_key.as_slice();
    let mut merger = SeriesMerger::new(SeriesMergeSpec {
        data_files: &engine.state.data_files,
        files: &files,
        runs: &runs,
        filter: Some(&is_ahead),
        columns: &columns,
        tombstones: &tombstones,
        time,
        max_rows: CHUNK_LIMITS.0,
        max_bytes: CHUNK_LIMITS.1.min(batch_bytes),
    })?;
    while let Some(MergedBatch { keys, rows }) = merger.next_batch()? {
        let resumed = (keys.first() == Some(&position.series)).then_some(position.time);
        let sent = Sent {
            cursor: unsent.cursor,
            first_series_before: resumed.unwrap_or(i64::MIN),
        };
        let rows = multi_type_fields.cast(merge(
            &[&rows],
            &MergeOptions {
                tombstones: &sent,
                ..MergeOptions::default()
            },
        )?);
        let (batch, _) = chunk_to_batch(
            &table.name(),
            MergedBatch {
                keys: keys.clone(),
                rows,
            },
            &columns,
        );
        for points in &batch.tables {
            let taken = visit(&table.stored_name.measurement, points);
            // After a whole batch, a corrupt file would cause the last point to be repeated, which is harmless.
            if let Some(row) = points
                .times
                .len()
                .checked_sub(1)
                .map(|last| last.min(taken))
            {
                position
                    .series
                    .clone_from(&keys[points.series_indexes[row] as usize]);
                position.time = points.times[row];
            }
            if taken < points.times.len() {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Hides the values of a batch that have been delivered.
struct Sent {
    cursor: Version,
    first_series_before: i64,
}

impl TombstoneFilter for Sent {
    fn find_hidden(&self, rows: &Rows) -> Hidden {
        Hidden::test_each(rows, |_, series, time, version| {
            version < self.cursor || series == 0 && time < self.first_series_before
        })
    }

    fn may_hide(&self) -> bool {
        true
    }
}

impl Engine {
    /// In the order of their stored names, which is the same on all nodes.
    fn unsent_tables(&self, unsent: Unsent<'_>) -> Vec<Arc<Table>> {
        let schema = self.state.schema.read();
        let Some(bucket) = schema.bucket_by_id(unsent.bucket) else {
            return Vec::new();
        };
        let mut tables = schema.tables(Some(&bucket.database.name));
        tables.retain(|table| table.policy() == bucket.policy.name);
        if let Some(name) = unsent.measurement {
            tables.retain(|table| table.stored_name.measurement == name);
        }
        tables.sort_by(|one, other| {
            one.stored_name
                .measurement
                .cmp(&other.stored_name.measurement)
        });
        tables
    }

    fn unsent_sources(&self, unsent: Unsent<'_>) -> impl Iterator<Item = SourceExtent> {
        let tables = self.unsent_tables(unsent).into_iter();
        tables
            .flat_map(move |table| table.sources_from(unsent.cursor))
            .filter(move |source| source.times.overlaps(unsent.times))
    }

    /// The size of the files and runs that may hold unsent values. It is 0 only if there is none.
    #[must_use]
    pub fn unsent_bytes(&self, unsent: Unsent<'_>) -> u64 {
        self.unsent_sources(unsent).map(|source| source.bytes).sum()
    }

    /// Estimates the number of unsent points without reading them. Each file or run counts at the time of its last point.
    #[must_use]
    pub fn estimate_unsent_points(&self, unsent: Unsent<'_>) -> u64 {
        self.unsent_sources(unsent)
            .filter(|source| unsent.times.contains(source.times.last))
            .map(|source| source.rows)
            .sum()
    }

    /// The stored progress of a stream, with the points that only this node has given up.
    #[must_use]
    pub fn local_stream_progress(&self, stream: &Stream) -> StreamProgress {
        self.state.retention.local_progress(stream)
    }

    /// Lets this node remove the points that `progress` has given up, although it is not stored. `None` ends that.
    pub fn set_local_expiry(&self, stream: ResourceId, progress: Option<StreamProgress>) {
        let mut local_expiries = self.state.retention.local_expiries.lock();
        match progress {
            Some(progress) => local_expiries.insert(stream, progress),
            None => local_expiries.remove(&stream),
        };
    }

    /// The time by which the points of a policy with this duration expire, in nanoseconds since 1970; `None` while the
    /// clock is suspect.
    #[must_use]
    pub fn expiry_time_ns(&self, duration_ns: i64) -> Option<i64> {
        self.state.expiry_time_ns(duration_ns)
    }

    /// Returns true if streams should give up their expired points.
    #[must_use]
    pub fn is_low_on_space(&self) -> bool {
        self.state.disks.is_low_on_space()
    }

    /// Checks that a change could be applied now.
    ///
    /// # Errors
    /// The reason why it would be rejected.
    pub fn check_stream_change(&self, change: &StreamChange) -> Result<()> {
        let version = self.state.clock.next();
        ddl::stream::plan(&self.state.schema.read(), change, version)?;
        Ok(())
    }
}
