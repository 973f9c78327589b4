//! Divides the rejections of a batch, which has the points of many senders, among those senders.

use listener_formats::SenderRows;
use storage::{DropCause, RejectedRows};

/// The causes that concern some parts of a batch, each with the number of their rows that it has rejected. `tables` has
/// one entry for each table of the batch.
pub fn causes_of_parts(
    causes: &[DropCause],
    tables: &[RejectedRows],
    parts: &[&SenderRows],
) -> Vec<DropCause> {
    causes
        .iter()
        .filter_map(|cause| {
            let mut rejections = parts
                .iter()
                .flat_map(|part| tables[part.table].range(part.rows.clone()))
                .map(|(_, rejection)| rejection)
                .filter(|rejection| rejection.kind == cause.kind)
                .peekable();
            let conflict = rejections.peek()?.conflict.as_deref().cloned();

            Some(DropCause {
                kind: cause.kind,
                reason: cause.reason.clone(),
                points: rejections.count(),
                conflict,
            })
        })
        .collect()
}
