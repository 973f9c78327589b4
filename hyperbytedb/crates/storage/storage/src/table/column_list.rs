//! The columns of a table, which its read views share. A copy would cost a statement on one field of thousands more than
//! its rows do.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use points::FieldType;

use crate::catalog::record::ColumnDef;
use crate::rows::ColumnId;

/// Column definitions, indexed by id. A clone is cheap, and does not see later columns.
#[derive(Clone, Default)]
pub struct ColumnList(Arc<SharedColumns>);

#[derive(Clone, Default)]
struct SharedColumns {
    definitions: Vec<ColumnDef>,
    /// The ids, sorted by name and type when first needed.
    by_name: OnceLock<Vec<ColumnId>>,
}

impl ColumnList {
    /// Adds a column, and returns its id.
    pub(crate) fn push(&mut self, column: ColumnDef) -> ColumnId {
        let shared = Arc::make_mut(&mut self.0);
        shared.by_name = OnceLock::new();
        shared.definitions.push(column);
        shared.definitions.len() as ColumnId - 1
    }

    /// The columns of a field in one type, including dropped ones.
    pub(crate) fn find_all(&self, field: &str, field_type: FieldType) -> &[ColumnId] {
        let key = |id: &ColumnId| {
            let column = &self[*id as usize];
            (column.name.as_str(), column.field_type)
        };
        let sorted = self.0.by_name.get_or_init(|| {
            let mut ids: Vec<ColumnId> = (0..).take(self.len()).collect();
            ids.sort_by_key(key);
            ids
        });

        let start = sorted.partition_point(|id| key(id) < (field, field_type));
        let end = sorted.partition_point(|id| key(id) <= (field, field_type));
        &sorted[start..end]
    }
}

impl Deref for ColumnList {
    type Target = [ColumnDef];

    fn deref(&self) -> &[ColumnDef] {
        &self.0.definitions
    }
}
