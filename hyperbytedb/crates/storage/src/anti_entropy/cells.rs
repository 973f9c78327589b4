//! The digests of a measurement's values by ranges of time.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, Hash, Hasher};
use std::sync::Arc;

use foldhash::fast::FixedState;
use points::calendar::HOUR_NS;

use super::spans::{Span, spans};
use super::{Compared, time_of};
use crate::digest::cache::{DigestCache, Sums};
use crate::digest::{Digest, hash_of_field, hash_of_series, hours_of, visit_sums};
use crate::error::Result;
use crate::files::FileHandle;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

/// The number of most recent hours whose digests are cached one by one, since their files still change.
const HOURS_KEPT: i64 = 48;
/// The maximum number of hours with rows in memory that are listed. A measurement with more counts as busy at all
/// times.
const BUSY_MAX: usize = 64;

/// A request for the digests of a measurement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DigestQuery {
    /// Hours since 1970, both ends included.
    pub hours: (i64, i64),
    /// The length of a cell in hours; 0 puts everything into one cell.
    pub cell_hours: i64,
    /// Hours that are left out.
    pub without: Vec<i64>,
}

/// A range of a measurement's time with its digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cell {
    /// The first hour of the cell, or of the query if there is a single cell.
    pub hour: i64,
    pub digest: Digest,
}

/// The digests of the cells that have values, in the order of time.
pub(crate) fn cells(
    compared: &Compared<'_>,
    cache: &DigestCache,
    query: &DigestQuery,
) -> Result<Vec<Cell>> {
    let files: Vec<(i64, i64)> = compared.files.iter().map(|file| hours_of(file)).collect();
    let cell_of = |hour: i64| match query.cell_hours {
        0 => query.hours.0,
        length => hour.div_euclid(length) * length,
    };
    let mut sums: BTreeMap<i64, Digest> = BTreeMap::new();
    for span in spans(&files) {
        let hours = (
            span.hours.0.max(query.hours.0),
            span.hours.1.min(query.hours.1),
        );
        if hours.0 > hours.1 {
            continue;
        }
        let is_within = |hour: &i64| hours.0 <= *hour && *hour <= hours.1;
        let is_left_out = |hour: i64| query.without.contains(&hour);
        let is_one = cell_of(hours.0) == cell_of(hours.1)
            && hours == span.hours
            && !query.without.iter().any(&is_within);
        let found = sums_of(compared, cache, &span, hours, !is_one)?;
        match &found.hours {
            Some(by_hour) if !is_one => {
                let counted = by_hour.iter();
                let counted = counted.filter(|(hour, _)| is_within(hour) && !is_left_out(*hour));
                for (hour, digest) in counted {
                    sums.entry(cell_of(*hour)).or_default().add(*digest);
                }
            }
            _ => sums.entry(cell_of(hours.0)).or_default().add(found.total),
        }
    }
    let counted = sums.into_iter().filter(|(_, digest)| digest.values > 0);
    Ok(counted
        .map(|(hour, digest)| Cell { hour, digest })
        .collect())
}

/// The digests of some hours of a span, from the cache or from the files.
fn sums_of(
    compared: &Compared<'_>,
    cache: &DigestCache,
    span: &Span,
    hours: (i64, i64),
    by_hour: bool,
) -> Result<Sums> {
    let files = span.files.iter().map(|file| compared.files[*file].clone());
    let files: Vec<Arc<FileHandle>> = files.collect();
    let key = key_of(compared, &files, span.hours);
    if let Some(held) = cache.get(key)
        && (!by_hour || held.hours.is_some())
    {
        return Ok(held);
    }
    // A file that has its hours to itself.
    let alone = match files.as_slice() {
        [file] if span.hours == hours_of(file) => Some(file),
        _ => None,
    };
    let kept = alone.map(|file| compared.kept_sums(file)).transpose()?;
    // Stored digests do not reveal later corruption on disk; S3 verifies its own data.
    let is_away = |file: &Arc<FileHandle>| compared.state.data.is_away(file);
    if kept.as_ref().is_none_or(Option::is_none) || !files.iter().all(is_away) {
        compared.verify(&files)?;
    }
    let found = match kept.flatten() {
        Some(kept) => kept,
        None => {
            let found: Vec<_> = read_sums(compared, &files, hours)?.into_iter().collect();
            if let Some(file) = alone.filter(|_| hours == span.hours) {
                compared.keep_sums(file, &found)?;
            }
            found
        }
    };
    let mut total = Digest::default();
    found.iter().for_each(|(_, digest)| total.add(*digest));
    let found = Sums {
        total,
        hours: Some(Arc::new(found)),
    };
    if hours == span.hours {
        let newest = compared.files.iter().map(|file| hours_of(file).1).max();
        let is_young = hours.1 >= newest.unwrap_or(i64::MAX).saturating_sub(HOURS_KEPT);
        let kept = Sums {
            total,
            hours: found.hours.clone().filter(|_| is_young),
        };
        cache.put(key, kept);
    }
    Ok(found)
}

/// The cache key: a hash of everything that a digest depends on.
fn key_of(compared: &Compared<'_>, files: &[Arc<FileHandle>], hours: (i64, i64)) -> u64 {
    let mut hasher = FixedState::default().build_hasher();
    hours.hash(&mut hasher);
    for file in files {
        // File numbers are never reused.
        file.id.hash(&mut hasher);
    }
    let concerns =
        |stone: &&Arc<DatabaseTombstone>| files.iter().any(|file| stone.concerns_file(file));
    for stone in compared.tombstones.iter().filter(concerns) {
        stone.tombstone.seq.hash(&mut hasher);
    }
    hasher.finish()
}

fn read_sums(
    compared: &Compared<'_>,
    files: &[Arc<FileHandle>],
    hours: (i64, i64),
) -> Result<BTreeMap<i64, Digest>> {
    let fields: Vec<u64> = compared.columns.iter().map(hash_of_field).collect();
    let mut walk = compared.walk(files, time_of(hours), None)?;
    let mut sums: BTreeMap<i64, Digest> = BTreeMap::new();
    while let Some(portion) = walk.next_portion()? {
        let series: Vec<u64> = portion.keys.iter().map(|key| hash_of_series(key)).collect();
        visit_sums(&portion.rows, &series, &fields, &mut |_, hour, digest| {
            sums.entry(hour).or_default().add(digest);
        });
    }
    Ok(sums)
}

/// The digests of each series in some hours (both ends included), by the hash of the series.
pub(crate) fn series_digests(
    compared: &Compared<'_>,
    hours: (i64, i64),
) -> Result<BTreeMap<u64, Digest>> {
    let fields: Vec<u64> = compared.columns.iter().map(hash_of_field).collect();
    let time = time_of(hours);
    let files = compared.files_within(time);
    compared.verify(&files)?;
    let mut walk = compared.walk(&files, time, None)?;
    let mut sums: BTreeMap<u64, Digest> = BTreeMap::new();
    while let Some(portion) = walk.next_portion()? {
        let series: Vec<u64> = portion.keys.iter().map(|key| hash_of_series(key)).collect();
        visit_sums(&portion.rows, &series, &fields, &mut |id, _, digest| {
            let sum = sums.entry(series[id as usize]).or_default();
            sum.add(digest);
        });
    }
    Ok(sums)
}

/// The hours of rows that are in no file yet; `None` if there are many.
pub(crate) fn busy_hours(table: &Table) -> Option<Vec<i64>> {
    let runs: Vec<_> = {
        let inner = table.read();
        let runs = inner.memtable.runs().iter().chain(&inner.frozen);
        runs.cloned().collect()
    };
    let mut hours = BTreeSet::new();
    for run in runs {
        let mut last = None;
        for time in &run.rows.times {
            let hour = time.div_euclid(HOUR_NS);
            if last != Some(hour) {
                hours.insert(hour);
                if hours.len() > BUSY_MAX {
                    return None;
                }
            }
            last = Some(hour);
        }
    }
    Some(hours.into_iter().collect())
}
