//! Finds the tombstones that match a file's own series.
//!
//! The table's index cannot tell: a deleted series leaves it while the file still has its points.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::error::Result;
use crate::files::{FileHandle, MatchedDeletes};
use crate::parquet::access::DataFiles;
use crate::series::filter_index::FilterIndex;
use crate::table::tombstone::DatabaseTombstone;

/// The sequence numbers of the tombstones that match one of the file's series and overlap its time range. `tombstones`
/// must be from one moment, and include all that apply to the file. Reads only the footer, and only for new tombstones.
///
/// # Errors
/// When the file is missing or corrupt, or its bucket is unreachable.
pub fn matching_tombstones(
    data_files: &DataFiles,
    file: &FileHandle,
    tombstones: &[Arc<DatabaseTombstone>],
) -> Result<Vec<u64>> {
    let applicable = || tombstones.iter().filter(|it| it.applies_to_file(file));
    let Some(newest_seq) = applicable().map(|it| it.tombstone.seq).max() else {
        return Ok(Vec::new());
    };

    let mut known = file.matched_deletes();
    if known.checked_seq > newest_seq {
        // A later delete may have replaced one of these before it was ever checked.
        known = MatchedDeletes::default();
    }
    if known.checked_seq < newest_seq {
        let unchecked: Vec<_> = applicable()
            .filter(|it| it.tombstone.seq > known.checked_seq)
            .cloned()
            .collect();
        known.seqs.extend(search_footer(
            data_files,
            file,
            &unchecked,
            unchecked.len(),
        )?);
        known.checked_seq = newest_seq;
        file.set_matched_deletes(known.clone());
    }

    Ok(applicable()
        .map(|it| it.tombstone.seq)
        .filter(|seq| known.seqs.binary_search(seq).is_ok())
        .collect())
}

/// Returns true if any of the tombstones matches. Always reads the footer.
///
/// # Errors
/// The same as for [`matching_tombstones`].
pub fn has_deleted_points(
    data_files: &DataFiles,
    file: &FileHandle,
    tombstones: &[Arc<DatabaseTombstone>],
) -> Result<bool> {
    Ok(!search_footer(data_files, file, tombstones, 1)?.is_empty())
}

/// Collects the sequence numbers of matching tombstones, until it has `wanted_count` of them.
fn search_footer(
    data_files: &DataFiles,
    file: &FileHandle,
    tombstones: &[Arc<DatabaseTombstone>],
    wanted_count: usize,
) -> Result<BTreeSet<u64>> {
    let filters = FilterIndex::new(tombstones.iter().map(|it| it.filter()));
    let footer = data_files.footer_uncached(file)?;
    let mut series = data_files.series_reader(file, &footer)?;

    let mut seqs = BTreeSet::new();
    while seqs.len() < wanted_count
        && let Some((key, span)) = series.current()
    {
        let positions = filters.matching_among(key, |position| {
            let record = &tombstones[position].tombstone;
            record.time_span().overlaps(span.time()) && !seqs.contains(&record.seq)
        });
        seqs.extend(
            positions
                .into_iter()
                .map(|position| tombstones[position].tombstone.seq),
        );

        series
            .advance()
            .ok_or_else(|| data_files.corrupt_series_error(file))?;
    }
    Ok(seqs)
}
