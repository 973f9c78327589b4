//! Reads the rows that another node is missing and encodes them as WAL entries.

use std::collections::HashSet;

use bytes::Bytes;

use super::chunks::{chunk_bytes_max, split_into_chunks, take_rows};
use super::{FlushedTable, hours_to_time_range};
use crate::catalog::record::TableName;
use crate::digest::series_hash;
use crate::error::Result;
use crate::read::file_slices::slices_of;
use crate::read::point_batch::chunk_to_batch;
use crate::wal::encode_rows;
use crate::write::admit::policy_creation_version;

/// Passes the rows in an inclusive range of hours to `visit`, with their versions, until it returns false. `series`
/// holds the hashes of the series to read; an empty set selects all series.
pub(crate) fn visit_rows(
    snapshot: &FlushedTable<'_>,
    name: &TableName,
    hours: (i64, i64),
    series: &HashSet<u64>,
    visit: &mut dyn FnMut(Bytes) -> bool,
) -> Result<()> {
    let created = policy_creation_version(snapshot.state, &name.database, &name.policy);
    let Some(created) = created else {
        return Ok(());
    };
    // After a drop, the policy may belong to a newer table with the same name.
    if snapshot.table.is_dropped() {
        return Ok(());
    }

    let is_selected = |key: &[u8]| series.contains(&series_hash(key));
    let key_filter = (!series.is_empty()).then_some(&is_selected as &dyn Fn(&[u8]) -> bool);
    let time_range = hours_to_time_range(hours);

    let table_rows: u64 = snapshot.files.iter().map(|file| file.rows).sum();
    // The dense copy is freed before `visit` waits for the other node.
    let encode = |chunk| {
        let (batch, versions) = chunk_to_batch(name, chunk, &snapshot.columns);
        encode_rows(&name.database, &name.policy, created, &batch, &versions)
    };

    for slice in slices_of(&snapshot.files, time_range) {
        let files = snapshot.files_within(slice);
        snapshot.verify(&files)?;

        let merger = snapshot.merge_rows(&files, slice, key_filter)?;
        let table_values = (table_rows as f64 * merger.values_per_file_row()) as u64;
        let max_bytes = chunk_bytes_max(snapshot.state.config.repair_chunk_bytes, table_values);

        let mut merger = merger.with_strict_sparse_limit(max_bytes as u64);
        while let Some(batch) = merger.next_batch()? {
            for rows in split_into_chunks(&batch, max_bytes) {
                let entry = encode(take_rows(&batch, rows)?);
                if !visit(entry.into()) {
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}
