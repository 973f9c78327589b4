//! Divides the rejections of a batch, which has the points of many senders, among those senders.

use listener_formats::SenderRows;
use storage::{DropCause, RejectedRows};

/// The causes that concern some parts of a batch, each with the number of their rows that it has rejected.
pub fn causes_of_parts(causes: &[DropCause], parts: &[&SenderRows]) -> Vec<DropCause> {
    causes
        .iter()
        .filter_map(|cause| {
            // The schema has changed during the write, so it is not known whose rows these were.
            if cause.rows.len() < cause.points {
                return Some(cause.clone());
            }

            let mut conflicts = parts
                .iter()
                .flat_map(|part| {
                    cause
                        .rows
                        .range((part.table, part.rows.start)..(part.table, part.rows.end))
                })
                .map(|(_, conflict)| conflict)
                .peekable();
            let conflict = conflicts.peek()?.as_deref().cloned();

            Some(DropCause {
                kind: cause.kind,
                reason: cause.reason.clone(),
                points: conflicts.count(),
                conflict,
                rows: RejectedRows::new(),
            })
        })
        .collect()
}
