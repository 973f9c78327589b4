//! Finds the rows of a batch that the storage engine has rejected.
//!
//! A batch has the points of many senders, and the engine says only why it has rejected some of them, and how many. The
//! rows themselves therefore have to show whose they were.

use std::ops::Range;
use std::sync::Arc;

use listener_formats::SenderRows;
use points::{Batch, FieldType, Table, TimeSpan};
use storage::{DropCause, Policy, RejectionKind, TypeConflict, shard_group};

/// Each conflict costs a pass over the batch, so only this many are looked for.
const MAX_CONFLICTS: usize = 32;

/// Finds a measurement in the policy to which the batch was written.
type FindTable<'a> = &'a dyn Fn(&str) -> Option<Arc<storage::Table>>;

/// The causes for which the engine has rejected rows of a batch.
pub struct Rejections {
    /// Unlike the engine's, these have one entry for each field with a type conflict.
    causes: Vec<DropCause>,
    cutoff_ns: i64,
    write_window: TimeSpan,
}

impl Rejections {
    /// `policy` is that of the batch, after it was written.
    pub fn new(
        batch: &Batch,
        causes: &[DropCause],
        policy: &Policy,
        find_table: FindTable<'_>,
        now_ns: i64,
    ) -> Self {
        let causes = causes
            .iter()
            .flat_map(|cause| match &cause.conflict {
                Some(first) => all_conflicts(batch, first, cause.points, policy, find_table)
                    .into_iter()
                    .map(|conflict| DropCause {
                        conflict: Some(conflict),
                        ..cause.clone()
                    })
                    .collect(),
                None => vec![cause.clone()],
            })
            .collect();

        Self {
            causes,
            cutoff_ns: policy.cutoff(now_ns),
            write_window: policy.write_window(now_ns),
        }
    }

    /// The causes that concern some parts of the batch, each with the number of their rows that it has rejected. A limit
    /// of the database concerns all parts, and its number is 0, because the rows do not show it.
    pub fn of_parts(&self, batch: &Batch, parts: &[&SenderRows]) -> Vec<DropCause> {
        self.causes
            .iter()
            .filter_map(|cause| {
                let points: Option<usize> = parts
                    .iter()
                    .map(|part| self.count_rows(&batch.tables[part.table], part, cause))
                    .sum();
                (points != Some(0)).then(|| DropCause {
                    points: points.unwrap_or_default(),
                    ..cause.clone()
                })
            })
            .collect()
    }

    fn count_rows(&self, table: &Table, part: &SenderRows, cause: &DropCause) -> Option<usize> {
        let times = table.times[part.rows.clone()].iter();

        match (cause.kind, &cause.conflict) {
            (RejectionKind::Expired, _) => {
                Some(times.filter(|time| **time < self.cutoff_ns).count())
            }
            (RejectionKind::OutsideWriteWindow, _) => Some(
                times
                    .filter(|time| **time >= self.cutoff_ns && !self.write_window.contains(**time))
                    .count(),
            ),
            (_, Some(conflict)) => Some(count_conflicting(table, part.rows.clone(), conflict)),
            (_, None) => None,
        }
    }
}

fn count_conflicting(table: &Table, rows: Range<usize>, conflict: &TypeConflict) -> usize {
    if table.measurement != conflict.measurement {
        return 0;
    }

    table
        .fields
        .iter()
        .find(|column| column.name == conflict.field && column.field_type() == conflict.incoming)
        .map_or(0, |column| {
            rows.filter(|row| column.is_present(*row)).count()
        })
}

/// The engine names only the first conflict. Others are added until they explain `rejected_count` rows.
fn all_conflicts(
    batch: &Batch,
    first: &TypeConflict,
    rejected_count: usize,
    policy: &Policy,
    find_table: FindTable<'_>,
) -> Vec<TypeConflict> {
    let count_rows = |conflict: &TypeConflict| -> usize {
        batch
            .tables
            .iter()
            .map(|table| count_conflicting(table, 0..table.rows(), conflict))
            .sum()
    };
    let mut conflicts = vec![first.clone()];
    let mut explained_count = count_rows(first);
    if explained_count >= rejected_count {
        return conflicts;
    }

    let mut candidates: Vec<TypeConflict> = batch
        .tables
        .iter()
        .flat_map(|table| unstored_types(table, policy, find_table))
        .collect();
    // With `write.widen_integers`, these are no conflicts, so they come last.
    candidates.sort_by_key(|conflict| {
        conflict.existing == FieldType::Float
            && matches!(conflict.incoming, FieldType::Integer | FieldType::Unsigned)
    });

    for candidate in candidates.into_iter().take(MAX_CONFLICTS) {
        if explained_count < rejected_count && !conflicts.contains(&candidate) {
            explained_count += count_rows(&candidate);
            conflicts.push(candidate);
        }
    }
    conflicts
}

/// The columns of a table whose field has only other types in the shard groups of its times, although the table has been
/// written.
fn unstored_types(table: &Table, policy: &Policy, find_table: FindTable<'_>) -> Vec<TypeConflict> {
    let (Some(stored), Some(first), Some(last)) = (
        find_table(&table.measurement),
        table.times.iter().min(),
        table.times.iter().max(),
    ) else {
        return Vec::new();
    };
    let group_at = |time: i64| shard_group(time, policy.shard_duration_ns);
    let stored_types = stored.field_types(group_at(*first).hull(group_at(*last)));

    table
        .fields
        .iter()
        .filter_map(|column| {
            let start = stored_types.partition_point(|(name, _)| *name < column.name);
            let types = stored_types[start..]
                .iter()
                .take_while(|(name, _)| *name == column.name);
            let existing = types.clone().next()?.1;
            let is_stored = types
                .into_iter()
                .any(|(_, stored)| *stored == column.field_type());

            (!is_stored).then(|| TypeConflict {
                measurement: table.measurement.clone(),
                field: column.name.clone(),
                incoming: column.field_type(),
                existing,
            })
        })
        .collect()
}
