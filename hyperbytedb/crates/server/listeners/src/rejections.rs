//! Finds the rows of a batch that the storage engine has rejected.
//!
//! A batch has the points of many senders, and the engine says only why it has rejected some of them, and how many. The
//! rows themselves therefore have to show whose they were.

use listener_formats::SenderRows;
use points::{Batch, TimeSpan};
use storage::{ConflictingRows, DropCause, Policy, RejectionKind, TypeConflict};

/// The causes for which the engine has rejected rows of a batch.
pub struct Rejections<'a> {
    batch: &'a Batch,
    causes: &'a [DropCause],
    /// One entry for each table of the batch, if a type conflict is among the causes.
    conflicts: Vec<ConflictingRows>,
    cutoff_ns: i64,
    write_window: TimeSpan,
}

impl<'a> Rejections<'a> {
    pub fn new(
        batch: &'a Batch,
        causes: &'a [DropCause],
        conflicts: Vec<ConflictingRows>,
        policy: &Policy,
        now_ns: i64,
    ) -> Self {
        Self {
            batch,
            causes,
            conflicts,
            cutoff_ns: policy.cutoff(now_ns),
            write_window: policy.write_window(now_ns),
        }
    }

    /// The causes that concern some parts of the batch, each with the number of their rows that it has rejected. A limit
    /// of the database concerns all parts, and its number is 0, because the rows do not show it.
    pub fn of_parts(&self, parts: &[&SenderRows]) -> Vec<DropCause> {
        self.causes
            .iter()
            .filter_map(|cause| self.share_of(cause, parts))
            .collect()
    }

    fn share_of(&self, cause: &DropCause, parts: &[&SenderRows]) -> Option<DropCause> {
        let times = parts
            .iter()
            .flat_map(|part| &self.batch.tables[part.table].times[part.rows.clone()]);

        let mut share = cause.clone();
        share.points = match cause.kind {
            RejectionKind::Expired => times.filter(|time| **time < self.cutoff_ns).count(),
            RejectionKind::OutsideWriteWindow => times
                .filter(|time| **time >= self.cutoff_ns && !self.write_window.contains(**time))
                .count(),
            RejectionKind::TypeConflict => {
                let conflicts = self.conflicts_of(parts);
                share.conflict = conflicts.first().copied().cloned();
                conflicts.len()
            }
            _ => return Some(DropCause { points: 0, ..share }),
        };
        (share.points > 0).then_some(share)
    }

    /// Leaves out the rows that were rejected for their time, before their types were checked.
    fn conflicts_of(&self, parts: &[&SenderRows]) -> Vec<&TypeConflict> {
        let is_in_time = |time: i64| time >= self.cutoff_ns && self.write_window.contains(time);

        parts
            .iter()
            .flat_map(|part| {
                let times = &self.batch.tables[part.table].times;
                self.conflicts[part.table]
                    .range(part.rows.clone())
                    .filter(move |(row, _)| is_in_time(times[**row]))
                    .map(|(_, conflict)| conflict)
            })
            .collect()
    }
}
