//! The one state of a table from which all parts of a read take their views.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use points::{FieldType, TimeSpan};

use crate::catalog::record::ColumnDef;
use crate::parquet::access::DataFiles;
use crate::read::view::ReadView;
use crate::rows::ColumnId;
use crate::summary::SummaryStore;
use crate::table::Table;
use crate::table::columns::FieldSelection;
use crate::table::removals::Removals;

/// A table as it was at one moment. It keeps replaced files on disk and flushed runs in memory until it is dropped.
pub struct TableSnapshot {
    pub(super) whole: ReadView,
    pub(crate) removals: Removals,
}

impl TableSnapshot {
    /// Takes the points within `time`.
    pub(crate) fn new(
        table: &Arc<Table>,
        time: TimeSpan,
        data_files: Arc<DataFiles>,
        summaries: Arc<SummaryStore>,
    ) -> Self {
        let inner = table.read();
        Self {
            whole: ReadView::merging_all(table, &inner, time, data_files, summaries),
            removals: inner.removals,
        }
    }

    /// The table, which goes on changing.
    #[must_use]
    pub fn table(&self) -> &Table {
        &self.whole.table
    }

    /// A view of an inclusive time range.
    #[must_use]
    pub fn view(&self, time: TimeSpan) -> ReadView {
        self.whole.within(time)
    }

    /// Goes back to the state after the last flush, unless a delete or a correction has hidden values of the files. The
    /// files would then lack the old values of a correction, and its new ones too.
    pub fn rewind_to_flush(&mut self) {
        let view = &mut self.whole;
        let has_hidden_values = view.tombstones.iter().any(|tombstone| {
            view.files
                .iter()
                .any(|file| tombstone.applies_to_file(file))
        });
        if !has_hidden_values {
            view.runs.clear();
        }
    }

    /// Returns true if a field of the table has been dropped, or given another type, between `start` and now. Fields that a
    /// reader has looked up in that time may not be those of the snapshot, whose values it would then read as nulls.
    #[must_use]
    pub fn is_altered_since(&self, start: Instant) -> bool {
        self.whole.table.read().removals.is_altered_since(start)
    }

    /// Returns true if the table may have lost a field, a type or a tag key that the snapshot has.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        let table = &self.whole.table;
        let inner = table.read();
        table.is_dropped()
            || inner.removals != self.removals
            || inner.series.drop_count() != self.whole.moment.drop_count
    }

    /// The tag keys of its series, and possibly those of later ones.
    #[must_use]
    pub fn tag_keys(&self) -> BTreeSet<String> {
        self.whole.tag_keys()
    }

    /// The selected fields that may have a value in an inclusive time range, sorted, each with the first of its types there.
    #[must_use]
    pub fn fields_in(
        &self,
        time: TimeSpan,
        selection: FieldSelection<'_>,
    ) -> Vec<(String, FieldType)> {
        let view = &self.whole;

        let mut fields: BTreeMap<&str, FieldType> = BTreeMap::new();
        for (id, column) in (0..).zip(view.columns.iter()) {
            if selection.contains(&column.name)
                && view.find_column(&column.name, column.field_type) == Some(id)
                && self.may_have_values(id, time)
            {
                let first = fields.entry(&column.name).or_insert(column.field_type);
                *first = column.field_type.min(*first);
            }
        }

        fields
            .into_iter()
            .map(|(name, field_type)| (name.to_owned(), field_type))
            .collect()
    }

    fn may_have_values(&self, id: ColumnId, time: TimeSpan) -> bool {
        let view = &self.whole;
        let is_stored = |id: ColumnId, column: &ColumnDef| {
            view.files_within(time)
                .any(|file| file.has_values(&column.physical, time))
                || view
                    .runs_within(time)
                    .any(|run| run.rows.column(id).is_some())
        };

        // A column of a declared type gets its values from the field's other columns.
        let field = &view.columns[id as usize].name;
        let is_declared = view
            .multi_type_fields
            .declared
            .iter()
            .any(|it| it.target == id);
        if is_declared {
            let mut columns = (0..).zip(view.columns.iter());
            return columns.any(|(id, column)| column.name == *field && is_stored(id, column));
        }
        is_stored(id, &view.columns[id as usize])
    }
}
