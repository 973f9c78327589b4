//! Decides whether the columns of a file fit a table. Does no I/O.
//!
//! In all files of a table, each type of a field has one physical name, which nothing else has. A file that breaks this
//! rule would be read as another field, or not at all. Its field was dropped, or its table was created anew.

use std::collections::HashMap;

use crate::catalog::record::ColumnDef;

pub(super) fn are_in_conflict(a: &ColumnDef, b: &ColumnDef) -> bool {
    let has_same_values = a.name == b.name && a.field_type == b.field_type;
    let has_same_physical_name = a.physical == b.physical;
    has_same_values != has_same_physical_name
}

/// The columns of a table, by their physical names. No two are in conflict.
pub(super) struct PhysicalNames(HashMap<String, ColumnDef>);

impl PhysicalNames {
    pub fn new<'a>(columns: impl IntoIterator<Item = &'a ColumnDef>) -> Self {
        let mut names = Self(HashMap::new());
        names.add(columns);
        names
    }

    pub fn has_conflicting_column(&self, column: &ColumnDef) -> bool {
        match self.0.get(&column.physical) {
            Some(existing) => existing != column,
            None => self
                .0
                .values()
                .any(|existing| are_in_conflict(existing, column)),
        }
    }

    /// An earlier release may have recorded conflicting columns. The first one stays, since readers use that.
    pub fn add<'a>(&mut self, columns: impl IntoIterator<Item = &'a ColumnDef>) {
        for column in columns {
            if !self.0.contains_key(&column.physical) && !self.has_conflicting_column(column) {
                self.0.insert(column.physical.clone(), column.clone());
            }
        }
    }
}
