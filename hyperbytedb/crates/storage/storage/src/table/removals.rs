//! Records that a table has lost points or types, for readers that have looked at it earlier.

use std::time::Instant;

use crate::catalog::record::TombstoneKind;

/// What has been taken out of a table since the process began.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Removals {
    /// The number of tombstones and changes of types.
    count: u64,
    /// The last drop of a field, or change of its declared type.
    altered_at: Option<Instant>,
    /// The last removal by a correction.
    corrected_at: Option<Instant>,
    is_emptied: bool,
}

impl Removals {
    pub fn record_tombstone(&mut self, kind: TombstoneKind<'_>) {
        self.count += 1;
        match kind {
            TombstoneKind::Delete => {}
            TombstoneKind::DropFields(_) => self.altered_at = Some(Instant::now()),
            TombstoneKind::Part(_) => self.corrected_at = Some(Instant::now()),
        }
    }

    pub fn record_new_types(&mut self) {
        self.count += 1;
        self.altered_at = Some(Instant::now());
    }

    /// Records that the table leaves the schema because it has no points left, and not by a `DROP`.
    pub fn mark_emptied(&mut self) {
        self.is_emptied = true;
    }

    #[must_use]
    pub fn is_emptied(&self) -> bool {
        self.is_emptied
    }

    /// Returns true if a field has been dropped, or given another type.
    #[must_use]
    pub fn is_altered_since(&self, start: Instant) -> bool {
        self.altered_at > Some(start)
    }

    #[must_use]
    pub fn is_corrected_since(&self, start: Instant) -> bool {
        self.corrected_at > Some(start)
    }
}
