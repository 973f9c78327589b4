//! The digests of a measurement's values by time range.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, Hash, Hasher};
use std::sync::Arc;

use foldhash::fast::FixedState;
use points::calendar::HOUR_NS;

use super::spans::{HourSpan, split_into_spans};
use super::{FlushedTable, hours_to_time_range};
use crate::clock::Version;
use crate::digest::cache::{DigestCache, SpanDigests};
use crate::digest::{Digest, field_hash, hour_range, series_hash, visit_hourly_digests};
use crate::error::Result;
use crate::files::FileHandle;
use crate::table::Table;

/// Digests are cached per hour for this many of the most recent hours, because their files still change. Older spans
/// cache only their total.
const RECENT_HOURS_CACHED: i64 = 48;
/// The maximum number of busy hours (hours with unflushed rows) to list. With more, all hours count as busy.
const MAX_BUSY_HOURS: usize = 64;

/// A request for the digests of a measurement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DigestQuery {
    /// Hours since 1970, both ends included.
    pub hours: (i64, i64),
    /// The length of a cell in hours; 0 puts everything into one cell.
    pub cell_hours: i64,
    /// Hours that are left out.
    pub excluded_hours: Vec<i64>,
    /// If set, only values with a lower version count.
    pub below: Option<Version>,
}

/// A time range of a measurement, with its digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DigestCell {
    /// The first hour of the cell. If `cell_hours` is 0, the first hour of the query.
    pub hour: i64,
    pub digest: Digest,
}

/// The digests of the cells that have values, in time order.
pub(crate) fn digest_cells(
    snapshot: &FlushedTable<'_>,
    cache: &DigestCache,
    query: &DigestQuery,
) -> Result<Vec<DigestCell>> {
    let file_hours: Vec<(i64, i64)> = snapshot.files.iter().map(|file| hour_range(file)).collect();
    let cell_start = |hour: i64| match query.cell_hours {
        0 => query.hours.0,
        length => hour.div_euclid(length) * length,
    };

    let mut digests: BTreeMap<i64, Digest> = BTreeMap::new();
    for span in split_into_spans(&file_hours) {
        let hours = (
            span.hours.0.max(query.hours.0),
            span.hours.1.min(query.hours.1),
        );
        // The current hour is excluded, and gets a new file with each flush. It must not be read each time.
        let is_excluded = |hour: i64| query.excluded_hours.contains(&hour);
        if (hours.0..=hours.1).all(is_excluded) {
            continue;
        }

        let is_within = |hour: &i64| hours.0 <= *hour && *hour <= hours.1;
        let is_single_cell = cell_start(hours.0) == cell_start(hours.1)
            && !query.excluded_hours.iter().any(&is_within);

        let files = span.files.iter().map(|file| snapshot.files[*file].clone());
        let files: Vec<Arc<FileHandle>> = files.collect();
        let span_digest = match query.below {
            // These digests are of no use to a later comparison, so they are not cached.
            Some(below) if files.iter().any(|file| file.max_version >= below) => {
                snapshot.verify(&files)?;
                from_hourly(compute_digests(snapshot, &files, hours, Some(below))?)
            }
            _ => span_digests(snapshot, cache, &span, &files, hours, !is_single_cell)?,
        };

        match &span_digest.hours {
            Some(by_hour) if !is_single_cell => {
                let included = by_hour.iter().filter(|(hour, _)| !is_excluded(*hour));
                for (hour, digest) in included {
                    digests.entry(cell_start(*hour)).or_default().add(*digest);
                }
            }
            _ => digests
                .entry(cell_start(hours.0))
                .or_default()
                .add(span_digest.total),
        }
    }

    let non_empty = digests.into_iter().filter(|(_, digest)| digest.values > 0);
    Ok(non_empty
        .map(|(hour, digest)| DigestCell { hour, digest })
        .collect())
}

/// Returns the digests for the range `hours` within `span`. Reads the files if the digests are not cached.
fn span_digests(
    snapshot: &FlushedTable<'_>,
    cache: &DigestCache,
    span: &HourSpan,
    files: &[Arc<FileHandle>],
    hours: (i64, i64),
    by_hour: bool,
) -> Result<SpanDigests> {
    let key = cache_key(snapshot, files, hours);
    if let Some(cached) = cache.get(key)
        && (!by_hour || cached.hours.is_some())
    {
        return Ok(cached);
    }

    let mut hourly = hourly_digests(snapshot, cache, span, files, hours)?;
    hourly.retain(|(hour, _)| (hours.0..=hours.1).contains(hour));
    let digests = from_hourly(hourly);

    // Each comparison clips the span in which the retention's cutoff lies. The cutoff moves every hour, and so does the
    // key, which is why only the total is kept.
    let is_whole_span = hours == span.hours;
    if is_whole_span || !by_hour {
        let mut cache_entry = digests.clone();
        if !is_whole_span || !is_recent(snapshot, hours.1) {
            cache_entry.hours = None;
        }
        cache.put(key, cache_entry);
    }

    Ok(digests)
}

fn is_recent(snapshot: &FlushedTable<'_>, hour: i64) -> bool {
    snapshot
        .files
        .iter()
        .all(|file| hour_range(file).1 - hour <= RECENT_HOURS_CACHED)
}

/// The digest of each of the `hours`, and perhaps of other hours of `span`.
fn hourly_digests(
    snapshot: &FlushedTable<'_>,
    cache: &DigestCache,
    span: &HourSpan,
    files: &[Arc<FileHandle>],
    hours: (i64, i64),
) -> Result<Vec<(i64, Digest)>> {
    if let Some(cached) = cache.get(cache_key(snapshot, files, span.hours))
        && let Some(hourly) = cached.hours
    {
        return Ok(hourly.to_vec());
    }

    // Set if a single file covers exactly this span.
    let sole_file = match files {
        [file] if span.hours == hour_range(file) => Some(file),
        _ => None,
    };
    let stored = sole_file
        .map(|file| snapshot.load_digests(file))
        .transpose()?;

    // Verify local files even if their digests are stored, since they may have been corrupted later. Evicted files
    // need no check, because S3 verifies its own data.
    let is_evicted = |file: &Arc<FileHandle>| snapshot.state.data_files.is_evicted(file);
    if stored.as_ref().is_none_or(Option::is_none) || !files.iter().all(is_evicted) {
        snapshot.verify(files)?;
    }

    if let Some(stored) = stored.flatten() {
        return Ok(stored);
    }

    let hourly = compute_digests(snapshot, files, hours, None)?;
    if hours == span.hours
        && let Some(file) = sole_file
    {
        snapshot.store_digests(file, &hourly)?;
    }
    Ok(hourly)
}

fn from_hourly(hourly: Vec<(i64, Digest)>) -> SpanDigests {
    let mut total = Digest::default();
    hourly.iter().for_each(|(_, digest)| total.add(*digest));
    SpanDigests {
        total,
        hours: Some(Arc::new(hourly)),
    }
}

/// The cache key: a hash of everything that a digest depends on.
fn cache_key(snapshot: &FlushedTable<'_>, files: &[Arc<FileHandle>], hours: (i64, i64)) -> u64 {
    let mut hasher = FixedState::default().build_hasher();
    hours.hash(&mut hasher);
    for file in files {
        // File numbers are never reused.
        file.id.hash(&mut hasher);
        snapshot.tombstone_seqs(file).hash(&mut hasher);
    }
    hasher.finish()
}

fn compute_digests(
    snapshot: &FlushedTable<'_>,
    files: &[Arc<FileHandle>],
    hours: (i64, i64),
    below: Option<Version>,
) -> Result<Vec<(i64, Digest)>> {
    let fields: Vec<u64> = snapshot.columns.iter().map(field_hash).collect();
    let mut merger = snapshot
        .merge_rows(files, hours_to_time_range(hours), None)?
        .with_strict_sparse_limit(snapshot.state.config.repair_chunk_bytes as u64);
    let mut digests: BTreeMap<i64, Digest> = BTreeMap::new();
    while let Some(chunk) = merger.next_batch()? {
        let series: Vec<u64> = chunk.keys.iter().map(|key| series_hash(key)).collect();
        visit_hourly_digests(
            &chunk.rows,
            &series,
            &fields,
            below,
            &mut |_, hour, digest| {
                digests.entry(hour).or_default().add(digest);
            },
        );
    }
    Ok(digests.into_iter().collect())
}

/// Computes the digest of each series over an inclusive range of hours. The result is keyed by series hash.
pub(crate) fn series_digests(
    snapshot: &FlushedTable<'_>,
    hours: (i64, i64),
) -> Result<BTreeMap<u64, Digest>> {
    let fields: Vec<u64> = snapshot.columns.iter().map(field_hash).collect();
    let time_range = hours_to_time_range(hours);
    let files = snapshot.files_within(time_range);
    snapshot.verify(&files)?;
    let mut merger = snapshot
        .merge_rows(&files, time_range, None)?
        .with_strict_sparse_limit(snapshot.state.config.repair_chunk_bytes as u64);
    let mut digests: BTreeMap<u64, Digest> = BTreeMap::new();
    while let Some(chunk) = merger.next_batch()? {
        let series: Vec<u64> = chunk.keys.iter().map(|key| series_hash(key)).collect();
        visit_hourly_digests(&chunk.rows, &series, &fields, None, &mut |id, _, digest| {
            let total = digests.entry(series[id as usize]).or_default();
            total.add(digest);
        });
    }
    Ok(digests)
}

/// The hours that have unflushed rows; `None` if there are too many.
pub(crate) fn busy_hours(table: &Table) -> Option<Vec<i64>> {
    let runs: Vec<_> = table.read().unflushed_runs().cloned().collect();
    let mut hours = BTreeSet::new();
    for run in runs {
        let mut last_hour = None;
        for time in &run.rows.times {
            let hour = time.div_euclid(HOUR_NS);
            if last_hour != Some(hour) {
                hours.insert(hour);
                if hours.len() > MAX_BUSY_HOURS {
                    return None;
                }
            }
            last_hour = Some(hour);
        }
    }
    Some(hours.into_iter().collect())
}
