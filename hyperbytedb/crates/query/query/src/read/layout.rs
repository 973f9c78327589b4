//! Resolves the fields that a scan reads to the columns that store them.

use points::FieldType;
use storage::{ColumnId, ReadView};

use crate::distinct::{DistinctList, Named};
use crate::scan::{FieldRef, Scan, ScanOutput};

/// The columns that a scan reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ColumnLayout {
    pub fields: DistinctList<FieldColumn>,
}

/// A field and the columns that store its values. The column of the requested type comes first. Values from the other
/// columns are converted, for example from integer to float.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldColumn {
    pub name: String,
    pub field_type: FieldType,
    pub columns: Vec<ColumnId>,
}

impl Named for FieldColumn {
    fn name(&self) -> &str {
        &self.name
    }
}

impl ColumnLayout {
    /// Collects the columns in the output and filter of a scan.
    #[must_use]
    pub fn new(scan: &Scan, view: &ReadView) -> Self {
        let mut layout = ColumnLayout {
            fields: DistinctList::default(),
        };
        match &scan.output {
            ScanOutput::Rows { fields, .. } => {
                for field in fields {
                    layout.add_field(&field.name, field.field_type, view);
                }
            }
            ScanOutput::Aggregates { calls, .. } => {
                for call in calls {
                    layout.add_field(&call.field.name, call.field.field_type, view);
                }
            }
        }
        if let Some(filter) = &scan.filter {
            let mut add = |field: &FieldRef| layout.add_field(&field.name, field.field_type, view);
            filter.condition.visit_fields(&mut add);
        }
        layout
    }

    fn add_field(&mut self, name: &str, field_type: FieldType, view: &ReadView) {
        if self.field_index(name, field_type).is_some() {
            return;
        }
        let find_column = |column_type: FieldType| view.find_column(name, column_type);
        let mut columns: Vec<_> = find_column(field_type).into_iter().collect();
        if field_type == FieldType::Float {
            columns.extend(find_column(FieldType::Integer));
            columns.extend(find_column(FieldType::Unsigned));
        }
        self.fields.insert(FieldColumn {
            name: name.to_string(),
            field_type,
            columns,
        });
    }

    /// The index of a field that is read as `field_type`.
    #[must_use]
    pub fn field_index(&self, name: &str, field_type: FieldType) -> Option<usize> {
        self.fields
            .find(name, |field| field.field_type == field_type)
    }

    /// The ids of all columns to read.
    #[must_use]
    pub fn column_ids(&self) -> Vec<ColumnId> {
        let ids = self.fields.iter().flat_map(|field| &field.columns);
        let mut ids: Vec<ColumnId> = ids.copied().collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }
}
