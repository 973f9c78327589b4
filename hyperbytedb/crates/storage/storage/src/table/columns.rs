//! The columns of a measurement: one for each type in which a field was written.
//!
//! The column of a dropped field remains, since files and the memtable may still hold its hidden values. Until it is
//! written again, it is not listed and its type is ignored.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use points::special::SPECIAL_FIELD;
use points::{FieldType, TimeSpan};

use crate::catalog::file::{FIELD_PREFIX, has_reserved_prefix};
use crate::catalog::record::{ColumnDef, DeclaredType};
use crate::clock::Version;
use crate::files::FileHandle;
use crate::rows::ColumnId;
use crate::rows::retyped::{MixedField, MultiTypeFields, RetypedField};
use crate::table::TableInner;
use crate::table::column_list::ColumnList;
use crate::table::tombstone::DatabaseTombstone;

/// Up to this many columns are sought in a file one by one. That is quicker than to hash the names of all of its columns.
const MAX_SOUGHT_COLUMNS: usize = 8;

/// The fields of a table that a listing is about.
#[derive(Debug, Clone, Copy)]
pub enum FieldSelection<'a> {
    All,
    /// Those that lists and wildcards show, which are all but [`SPECIAL_FIELD`].
    Listed,
    /// Those of these names that are fields.
    Named(&'a BTreeSet<&'a str>),
}

impl FieldSelection<'_> {
    #[must_use]
    pub fn contains(self, field: &str) -> bool {
        match self {
            Self::All => true,
            Self::Listed => field != SPECIAL_FIELD,
            Self::Named(names) => names.contains(field),
        }
    }
}

impl TableInner {
    /// The selected fields with their columns, in any order.
    fn selected_fields(&self, selection: FieldSelection<'_>) -> Vec<(&String, &Vec<ColumnId>)> {
        match selection {
            FieldSelection::All | FieldSelection::Listed => self
                .columns_by_field
                .iter()
                .filter(|(name, _)| selection.contains(name))
                .collect(),
            FieldSelection::Named(names) => names
                .iter()
                .filter_map(|name| self.columns_by_field.get_key_value(*name))
                .collect(),
        }
    }

    /// The columns of the selected fields.
    fn selected_columns(&self, selection: FieldSelection<'_>) -> Vec<ColumnId> {
        match selection {
            FieldSelection::All | FieldSelection::Listed => (0..)
                .zip(self.columns.iter())
                .filter(|(id, column)| {
                    !self.dropped_columns.contains(id) && selection.contains(&column.name)
                })
                .map(|(id, _)| id)
                .collect(),
            FieldSelection::Named(names) => names
                .iter()
                .flat_map(|name| self.field_columns(name))
                .copied()
                .collect(),
        }
    }

    #[must_use]
    pub fn has_fields(&self) -> bool {
        !self.columns_by_field.is_empty()
    }

    /// The columns of a field, one for each type in which it was written.
    #[must_use]
    pub fn field_columns(&self, field: &str) -> &[ColumnId] {
        self.columns_by_field.get(field).map_or(&[], Vec::as_slice)
    }

    /// The column of a field in one type.
    #[must_use]
    pub fn find_column(&self, field: &str, field_type: FieldType) -> Option<ColumnId> {
        self.field_columns(field)
            .iter()
            .copied()
            .find(|id| self.columns[*id as usize].field_type == field_type)
    }

    /// The column of a field in one type, added if necessary.
    pub fn add_column(&mut self, field: &str, field_type: FieldType) -> ColumnId {
        if let Some(id) = self.find_column(field, field_type) {
            return id;
        }
        self.schema_changed = true;
        let is_same = |id: &ColumnId| {
            let column = &self.columns[*id as usize];
            column.name == field && column.field_type == field_type
        };
        if let Some(id) = self.dropped_columns.iter().copied().find(is_same) {
            self.dropped_columns.remove(&id);
            self.columns_by_field
                .entry(field.to_string())
                .or_default()
                .push(id);
            return id;
        }
        let physical_name = self.unused_physical_name(field, field_type);
        self.restore_column(ColumnDef {
            name: field.to_string(),
            field_type,
            physical: physical_name,
        })
    }

    /// Restores a column from its catalog record.
    pub(crate) fn restore_column(&mut self, column: ColumnDef) -> ColumnId {
        let id = self.columns.len() as ColumnId;
        self.columns_by_field
            .entry(column.name.clone())
            .or_default()
            .push(id);
        self.tombstones.add_column(id, &column);
        self.columns.push(column)
    }

    /// Drops the columns of the fields that a tombstone deletes, except columns that may hold a value newer than the
    /// tombstone. `stale_files` lists the (column, file id) pairs for which the file is known to have such newer values
    /// only in other columns.
    pub(crate) fn drop_columns(
        &mut self,
        tombstone: &DatabaseTombstone,
        stale_files: &[(ColumnId, u64)],
    ) {
        for field in tombstone.dropped_fields() {
            let ids = self.columns_by_field.remove(field).unwrap_or_default();
            let (retained, dropped): (Vec<_>, Vec<_>) = ids
                .into_iter()
                .partition(|id| self.has_later_values(*id, tombstone, stale_files));
            if !retained.is_empty() {
                self.columns_by_field.insert(field.clone(), retained);
            }
            self.schema_changed |= !dropped.is_empty();
            self.dropped_columns.extend(dropped);
        }
    }

    /// Drops a column that has no visible value.
    pub(crate) fn drop_column(&mut self, column: ColumnId) {
        let field = &self.columns[column as usize].name;
        if let Some(ids) = self.columns_by_field.get_mut(field) {
            ids.retain(|id| *id != column);
            if ids.is_empty() {
                self.columns_by_field.remove(field);
            }
        }
        self.dropped_columns.insert(column);
        self.schema_changed = true;
    }

    /// Returns true if a column may have a value that the tombstone does not hide, in memory or in a file. Files that
    /// `stale_files` lists for this column are ignored.
    fn has_later_values(
        &self,
        column: ColumnId,
        tombstone: &DatabaseTombstone,
        stale_files: &[(ColumnId, u64)],
    ) -> bool {
        let version = tombstone.tombstone.version;
        let mut runs = self.unflushed_runs();
        let mut files = self.files_with_later_values(column, tombstone);
        files.any(|file| !stale_files.contains(&(column, file.id)))
            || runs.any(|run| {
                let is_exempt = !tombstone.tombstone.hides_version(run.min_version);
                run.has_later_values(column, if is_exempt { Version::ZERO } else { version })
            })
    }

    /// The files that contain `column` and have values newer than the tombstone, though not necessarily in that column.
    pub(crate) fn files_with_later_values<'a>(
        &'a self,
        column: ColumnId,
        tombstone: &'a DatabaseTombstone,
    ) -> impl Iterator<Item = &'a Arc<FileHandle>> + use<'a> {
        let physical = &self.columns[column as usize].physical;
        self.files.iter().filter(move |file| {
            let mut columns = file.columns.iter();
            !tombstone.hides_versions(file.versions())
                && columns.any(|file_column| file_column.physical == *physical)
        })
    }

    /// The columns to record in the catalog. Omits dropped columns that are neither in memory nor in a file.
    #[must_use]
    pub fn recorded_columns(&self) -> Vec<ColumnDef> {
        let is_stored = |id: ColumnId, physical: &str| {
            let mut runs = self.unflushed_runs();
            let mut columns = self.files.iter().flat_map(|file| &file.columns);
            columns.any(|column| column.physical == physical)
                || runs.any(|run| run.rows.column(id).is_some())
        };
        let columns = (0..).zip(self.columns.iter()).filter(|(id, column)| {
            !self.dropped_columns.contains(id) || is_stored(*id, &column.physical)
        });
        columns.map(|(_, column)| column.clone()).collect()
    }

    fn unused_physical_name(&self, field: &str, field_type: FieldType) -> String {
        let is_taken =
            |name: &str| name == "time" || self.has_tag(name) || self.has_physical_name(name);

        let mut name = if has_reserved_prefix(field) {
            format!("{FIELD_PREFIX}{field}::{field_type}")
        } else if is_taken(field) {
            format!("{field}::{field_type}")
        } else {
            return field.to_string();
        };
        while is_taken(&name) {
            name.push('_');
        }
        name
    }

    /// Returns true if some column already uses this name in data files.
    fn has_physical_name(&self, name: &str) -> bool {
        let has_name = |column: &ColumnDef| column.physical == name;
        if name.contains("::") {
            return self.columns.iter().any(has_name);
        }
        // A physical name without `::` is the name of its field, so only that field and dropped columns can have it.
        let mut candidates = self.field_columns(name).iter().chain(&self.dropped_columns);
        candidates.any(|id| has_name(&self.columns[*id as usize]))
    }

    /// Returns true if a tag with this key is in memory or in a file.
    fn has_tag(&self, key: &str) -> bool {
        let in_file = |file: &Arc<FileHandle>| file.tag_keys.iter().any(|other| other == key);
        self.series.tag_index().values(key).is_some() || self.files.iter().any(in_file)
    }

    /// The type that `ALTER FIELD` gave a field.
    #[must_use]
    pub fn declared_type(&self, field: &str) -> Option<FieldType> {
        self.declared_types.get(field).map(|declared| declared.0)
    }

    /// The type in which readers get the values of a column.
    #[must_use]
    pub fn read_type(&self, column: &ColumnDef) -> FieldType {
        self.declared_type(&column.name)
            .unwrap_or(column.field_type)
    }

    /// Returns the columns that a reader sees, and the fields that have more than one column. If a field was never
    /// written in its declared type, an extra column of that type is appended after the stored ones.
    #[must_use]
    pub fn read_columns(&self) -> (ColumnList, MultiTypeFields) {
        let mut columns = self.columns.clone();
        let mut multi_type = MultiTypeFields::default();
        for (field, &DeclaredType(field_type)) in &self.declared_types {
            let mut sources = self.field_columns(field).to_vec();
            let column_type = |id: &ColumnId| self.columns[*id as usize].field_type;
            if sources.iter().all(|id| column_type(id) == field_type) {
                continue;
            }
            sources.sort_by_key(column_type);
            let target = self.find_column(field, field_type).unwrap_or_else(|| {
                columns.push(ColumnDef {
                    name: field.clone(),
                    field_type,
                    physical: self.unused_physical_name(field, field_type),
                })
            });
            multi_type.declared.push(RetypedField {
                field_type,
                target,
                sources,
            });
        }
        if self.columns_by_field.len() < self.columns.len() {
            let fields = self.columns_by_field.iter();
            let mixed =
                fields.filter(|(name, ids)| ids.len() > 1 && self.declared_type(name).is_none());
            multi_type.mixed = mixed.map(|(_, ids)| MixedField(ids.clone())).collect();
        }
        (columns, multi_type)
    }

    /// The selected fields, each with the type in which it is read. If a field has several types, the precedence is
    /// float, integer, unsigned, string, boolean. InfluxDB resolves types across shards in the same way.
    #[must_use]
    pub fn resolved_fields(&self, selection: FieldSelection<'_>) -> Vec<(String, FieldType)> {
        let mut fields: Vec<(String, FieldType)> = self
            .selected_fields(selection)
            .into_iter()
            .filter_map(|(name, ids)| {
                let types = ids
                    .iter()
                    .map(|id| self.read_type(&self.columns[*id as usize]));
                Some((name.clone(), types.min()?))
            })
            .collect();
        fields.sort();
        fields
    }

    /// Returns true if a field is read in different types at different times.
    #[must_use]
    pub fn has_changing_types(&self) -> bool {
        let changes = |(name, ids): (&String, &Vec<ColumnId>)| {
            ids.len() > 1 && self.declared_type(name).is_none()
        };
        self.columns_by_field.len() < self.columns.len()
            && self.columns_by_field.iter().any(changes)
    }

    /// The additional types of multi-type fields: all but the type in which each is read.
    #[must_use]
    pub fn other_types(&self) -> Vec<(String, FieldType)> {
        if !self.has_changing_types() {
            return Vec::new();
        }

        let multi_type_fields = self
            .columns_by_field
            .iter()
            .filter(|(name, ids)| ids.len() > 1 && self.declared_type(name).is_none());
        let others = multi_type_fields.flat_map(|(name, ids)| {
            let types = ids.iter().map(|id| self.columns[*id as usize].field_type);
            let mut types: Vec<FieldType> = types.collect();
            types.sort_unstable();
            types
                .into_iter()
                .skip(1)
                .map(|field_type| (name.clone(), field_type))
        });
        others.collect()
    }

    /// The types in which a field may have values in a time range (both ends included), sorted.
    #[must_use]
    pub fn stored_types(&self, field: &str, time_range: TimeSpan) -> Vec<FieldType> {
        let mut types: Vec<FieldType> = self
            .field_columns(field)
            .iter()
            .filter(|id| {
                self.has_values_in_files(**id, time_range)
                    || self.has_values_in_memory(**id, time_range)
            })
            .map(|id| self.columns[*id as usize].field_type)
            .collect();
        types.sort_unstable();
        types
    }

    fn has_values_in_files(&self, column: ColumnId, time_range: TimeSpan) -> bool {
        let column = &self.columns[column as usize];
        self.files.iter().any(|file| {
            let has_values = |part| file.has_values(&column.physical, part);
            self.tombstones
                .any_visible_part(file, time_range, has_values)
                && !self
                    .tombstones
                    .is_field_dropped(&column.name, file.versions())
        })
    }

    fn has_values_in_memory(&self, column: ColumnId, time_range: TimeSpan) -> bool {
        self.unflushed_runs()
            .any(|run| self.tombstones.leave_values(run, column, time_range))
    }

    /// The fields that may have a value in a time range (both ends included), sorted, with the types in which they are read.
    #[must_use]
    pub fn fields_in(
        &self,
        time_range: TimeSpan,
        selection: FieldSelection<'_>,
    ) -> Vec<(String, FieldType)> {
        let mut fields: BTreeMap<String, FieldType> = BTreeMap::new();
        for column in self.columns_within(time_range, selection) {
            let read_type = self.read_type(column);
            let resolved = fields.entry(column.name.clone()).or_insert(read_type);
            *resolved = (*resolved).min(read_type);
        }
        fields.into_iter().collect()
    }

    /// The columns of the selected fields that may have a value in a time range (both ends included).
    #[must_use]
    pub fn columns_within(
        &self,
        time_range: TimeSpan,
        selection: FieldSelection<'_>,
    ) -> Vec<&ColumnDef> {
        let ids = self.selected_columns(selection);
        let definition = |id: &ColumnId| &self.columns[*id as usize];

        let mut not_in_files: HashSet<&str> = ids
            .iter()
            .map(|id| definition(id).physical.as_str())
            .collect();
        for file in &self.files {
            // The first of a year's files usually has all columns.
            let has_found_all = self.tombstones.any_visible_part(file, time_range, |part| {
                self.remove_columns_with_values(&mut not_in_files, file, part);
                not_in_files.is_empty()
            });
            if has_found_all {
                break;
            }
        }

        ids.iter()
            .filter(|id| {
                !not_in_files.contains(definition(id).physical.as_str())
                    || self.has_values_in_memory(**id, time_range)
            })
            .map(definition)
            .collect()
    }

    /// Removes the physical names of the columns in which a file may have a value within `time`.
    fn remove_columns_with_values(
        &self,
        names: &mut HashSet<&str>,
        file: &FileHandle,
        time: TimeSpan,
    ) {
        if !file.has_rows(time) {
            return;
        }

        let has_values = |column: &ColumnDef| {
            file.column_spans_overlap(&column.physical, time)
                && !self
                    .tombstones
                    .is_field_dropped(&column.name, file.versions())
        };
        if names.len() <= MAX_SOUGHT_COLUMNS {
            names.retain(|name| {
                !file
                    .columns
                    .iter()
                    .any(|column| column.physical == *name && has_values(column))
            });
        } else {
            for column in file.columns.iter().filter(|column| has_values(column)) {
                names.remove(column.physical.as_str());
            }
        }
    }
}
