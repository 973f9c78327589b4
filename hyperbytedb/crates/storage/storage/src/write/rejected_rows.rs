//! Keeps the numbers that rows had in a batch, while the rules remove rows and tables from it. A caller that has gathered the
//! batch from several senders can then tell whose rows were rejected.

use std::collections::BTreeMap;
use std::sync::Arc;

use points::{Batch, Table as PointTable};

use crate::write::validate::{RejectionKind, TypeConflict, retain_rows};

/// Rejected rows, by the indexes of their table and of the row in the batch as it was sent. A conflict is shared, because
/// names may be long, and a whole batch may have the same one.
pub type RejectedRows = BTreeMap<(usize, usize), Option<Arc<TypeConflict>>>;

/// The default keeps no numbers, and costs nothing. A `position` is the present index of a table in the batch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct RowNumbers(Option<Box<KeptNumbers>>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct KeptNumbers {
    /// For each row of each table that is left, its key in [`RejectedRows`].
    remaining: Vec<Vec<(usize, usize)>>,
    rejected: BTreeMap<RejectionKind, RejectedRows>,
}

impl RowNumbers {
    pub fn new(batch: &Batch) -> Self {
        let remaining = batch
            .tables
            .iter()
            .enumerate()
            .map(|(index, table)| (0..table.rows()).map(|row| (index, row)).collect())
            .collect();
        Self(Some(Box::new(KeptNumbers {
            remaining,
            rejected: BTreeMap::new(),
        })))
    }

    /// `None` unless numbers are being kept.
    fn active(&mut self) -> Option<&mut KeptNumbers> {
        self.0
            .as_deref_mut()
            .filter(|kept| !kept.remaining.is_empty())
    }

    pub fn rejected_by(&self, kind: RejectionKind) -> RejectedRows {
        self.0
            .as_ref()
            .and_then(|kept| kept.rejected.get(&kind))
            .cloned()
            .unwrap_or_default()
    }

    /// Records why a row is about to be removed.
    pub fn reject_row(
        &mut self,
        position: usize,
        row: usize,
        kind: RejectionKind,
        conflict: Option<&Arc<TypeConflict>>,
    ) {
        if let Some(kept) = self.active() {
            let rows = kept.rejected.entry(kind).or_default();
            rows.insert(kept.remaining[position][row], conflict.cloned());
        }
    }

    /// Calls [`Self::reject_row`] for rows without a conflict.
    pub fn reject_rows(
        &mut self,
        position: usize,
        rows: impl Iterator<Item = usize>,
        kind: RejectionKind,
    ) {
        for row in rows {
            self.reject_row(position, row, kind, None);
        }
    }

    /// Calls [`retain_rows`], and removes the same numbers.
    pub fn retain_rows(&mut self, position: usize, table: &mut PointTable, keep: &[bool]) {
        retain_rows(table, keep);
        if let Some(kept) = self.active() {
            let mut keep = keep.iter();
            kept.remaining[position].retain(|_| keep.next() == Some(&true));
        }
    }

    pub fn remove_table(&mut self, position: usize) {
        if let Some(kept) = self.active() {
            kept.remaining.remove(position);
        }
    }

    /// Sorts the tables by their measurements, together with their numbers.
    pub fn sort_tables(&mut self, tables: &mut [PointTable]) {
        if let Some(kept) = self.active() {
            let mut numbered: Vec<_> = tables.iter().zip(kept.remaining.drain(..)).collect();
            numbered.sort_by_key(|(table, _)| &table.measurement);
            kept.remaining = numbered.into_iter().map(|(_, numbers)| numbers).collect();
        }

        tables.sort_by(|a, b| a.measurement.cmp(&b.measurement));
    }

    /// Stops keeping numbers. A write that is admitted again, after a change of the schema, has other ones.
    pub fn finish(&mut self) {
        if let Some(kept) = self.active() {
            kept.remaining = Vec::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use points::line_protocol::{DecodeOptions, decode};

    use super::*;
    use crate::write::validate::{RejectedPoints, drop_expired, drop_invalid_special_codes};

    #[test]
    fn rejected_row_keeps_its_number_when_earlier_rules_remove_and_sort_rows_and_tables() {
        let lines = "old v=1 1\nz v=1 1\nz v=1 5\nz __special__=9i 5\na __special__=9i 5";
        let mut batch = decode(lines.as_bytes(), &DecodeOptions::default()).batch;
        let index = |name| {
            batch
                .tables
                .iter()
                .position(|table| table.measurement == name)
                .unwrap()
        };
        let [old, z, a] = ["old", "z", "a"].map(index);
        let mut rejected = RejectedPoints::default();
        rejected.numbers = RowNumbers::new(&batch);

        drop_expired(&mut batch, 2, &mut rejected);
        rejected.numbers.sort_tables(&mut batch.tables);
        drop_invalid_special_codes(&mut batch, &mut rejected);

        let rows: Vec<_> = rejected
            .causes()
            .into_iter()
            .map(|cause| (cause.kind, cause.rows))
            .collect();
        let listed = |rows: [(usize, usize); 2]| RejectedRows::from(rows.map(|row| (row, None)));
        assert_eq!(
            rows,
            [
                (RejectionKind::InvalidSpecialCode, listed([(z, 2), (a, 0)])),
                (RejectionKind::Expired, listed([(old, 0), (z, 0)])),
            ]
        );
    }
}
