//! Assigns field ids and names to a table's columns.
//!
//! An id stands for one tag, or for one field in one type, and is never reused. Engines match the columns of files by
//! id, so a name can change without any file being rewritten.
//!
//! The node's columns are *current*, and have the names that SQL gives them. A column that the node no longer has is
//! *retired*. It stays in the table while a file has values in it, which happens only for expired points.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use export_protocol::{ColumnSource, ColumnType, ExportColumn};
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use crate::state::ColumnSet;

pub type ColumnId = i32;

pub const TIME_ID: ColumnId = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Column {
    pub id: ColumnId,
    pub name: String,
    pub source: ColumnSource,
    #[serde(rename = "type")]
    pub column_type: ColumnType,
}

impl Column {
    pub fn is_tag(&self) -> bool {
        matches!(self.source, ColumnSource::Tag(_))
    }

    pub fn iceberg_type(&self) -> &'static str {
        match self.column_type {
            ColumnType::Microseconds | ColumnType::Nanoseconds => "timestamptz",
            ColumnType::Float => "double",
            ColumnType::Integer => "long",
            ColumnType::Unsigned => "decimal(20, 0)",
            ColumnType::String => "string",
            ColumnType::Boolean => "boolean",
        }
    }

    /// The name of a retired column whose own name is taken.
    fn fallback_name(&self) -> String {
        match &self.source {
            ColumnSource::Field(key) => format!("{key}_{}", self.column_type.name()),
            source => source.prefixed_name(),
        }
    }
}

/// The current columns in the order of SQL, followed by the retired ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableColumns {
    pub list: Vec<Column>,
    pub last_id: ColumnId,
}

impl Default for TableColumns {
    fn default() -> Self {
        let time = Column {
            id: TIME_ID,
            name: ColumnSource::Time.key().to_string(),
            source: ColumnSource::Time,
            column_type: ColumnType::Nanoseconds,
        };
        Self {
            list: vec![time],
            last_id: TIME_ID,
        }
    }
}

impl TableColumns {
    /// Makes the node's columns the current ones, and retires all others. Returns their ids, in the same order.
    pub fn set_current(&mut self, node_columns: &[ExportColumn]) -> Vec<ColumnId> {
        let known = self.list.iter();
        let known = known.map(|column| ((&column.source, column.column_type), column.id));
        let known: BTreeMap<_, _> = known.collect();
        let mut list = Vec::new();
        for column in node_columns {
            let id = known.get(&(&column.source, column.column_type)).copied();
            let id = id.unwrap_or_else(|| {
                self.last_id += 1;
                self.last_id
            });
            list.push(Column {
                id,
                name: column.name.clone(),
                source: column.source.clone(),
                column_type: column.column_type,
            });
        }
        let ids: Vec<ColumnId> = list.iter().map(|column| column.id).collect();
        let current: HashSet<ColumnId> = ids.iter().copied().collect();
        let retired = self.list.iter();
        list.extend(retired.filter(|old| !current.contains(&old.id)).cloned());
        let (current, retired) = list.split_at_mut(ids.len());
        make_names_unique(current, retired);
        self.list = list;
        ids
    }

    /// Removes the columns that are not in `needed`.
    pub fn retain(&mut self, needed: &BTreeSet<ColumnId>) {
        self.list.retain(|column| needed.contains(&column.id));
    }

    /// Returns a test of whether all engines read a file with given columns correctly. A missing tag would be null
    /// where SQL has the empty string, and ClickHouse rejects a file with a column that the table lacks.
    pub fn file_check(&self) -> impl Fn(&ColumnSet) -> bool + use<> {
        let is_tag = self.list.iter().map(|column| (column.id, column.is_tag()));
        let is_tag: HashMap<ColumnId, bool> = is_tag.collect();
        let tag_count = is_tag.values().filter(|is_tag| **is_tag).count();
        move |file| {
            let tags = file.ids().map(|id| Some(usize::from(*is_tag.get(&id)?)));
            tags.sum::<Option<usize>>() == Some(tag_count)
        }
    }
}

/// Most engines ignore letter case. Of two columns with the same name, the older one keeps it.
fn make_names_unique(current: &mut [Column], retired: &mut [Column]) {
    let mut used = HashSet::new();
    let mut claim = |name: &str| used.insert(name.to_lowercase());
    let mut by_age: Vec<&mut Column> = current.iter_mut().collect();
    by_age.sort_by_key(|column| column.id);
    by_age.retain(|column| !claim(&column.name));
    for column in by_age {
        while !claim(&column.name) {
            column.name.push('_');
        }
    }
    let mut displaced: Vec<&mut Column> = retired.iter_mut().collect();
    displaced.retain(|column| !claim(&column.name));
    for column in displaced {
        column.name = column.fallback_name();
        while !claim(&column.name) {
            column.name.push('_');
        }
    }
}

/// The types that each field has on the node, as a hash by column id.
///
/// They decide in which column a value appears, and can change while a day's files stay the same: one float turns the
/// integers of all other days into floats. So each day records the types of the fields that it has values of.
pub struct FieldTypes(HashMap<ColumnId, u64>);

impl FieldTypes {
    pub fn new(columns: &TableColumns, node_columns: &[ExportColumn]) -> Self {
        let mut types: BTreeMap<&ColumnSource, BTreeSet<&str>> = BTreeMap::new();
        for column in node_columns {
            let names = types.entry(&column.source).or_default();
            names.insert(column.column_type.name());
        }
        let fields = columns.list.iter().filter(|column| !column.is_tag());
        let hashes = fields.map(|column| {
            let names = types.get(&column.source).into_iter().flatten();
            let text = names.fold(column.id.to_string(), |text, name| text + name);
            (column.id, XxHash3_64::oneshot(text.as_bytes()))
        });
        Self(hashes.collect())
    }

    pub fn hash(&self, columns: &ColumnSet) -> u64 {
        let hashes = columns.ids().filter_map(|id| self.0.get(&id));
        hashes.fold(0, |sum, hash| sum.wrapping_add(*hash))
    }
}

#[cfg(test)]
mod tests {
    use ColumnType::{Float, Integer};

    use super::*;

    fn set_fields(columns: &mut TableColumns, fields: &[(&str, ColumnType)]) -> String {
        let fields = fields.iter().map(|(name, column_type)| ExportColumn {
            name: name.to_string(),
            source: ColumnSource::Field(name.to_string()),
            column_type: *column_type,
        });
        let time = ExportColumn::time(export_protocol::TimeUnit::Nanosecond);
        columns.set_current(&[time].into_iter().chain(fields).collect::<Vec<_>>());
        let list = columns.list.iter();
        let list = list.map(|column| format!("{}:{}", column.id, column.name));
        list.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn field_with_a_new_type_gets_a_new_id_and_takes_the_name() {
        let mut columns = TableColumns::default();
        set_fields(&mut columns, &[("v", Integer)]);
        let changed = set_fields(&mut columns, &[("v", Float)]);
        assert_eq!(changed, "1:time 3:v 2:v_integer");
        let reverted = set_fields(&mut columns, &[("v", Integer)]);
        assert_eq!(reverted, "1:time 2:v 3:v_float");
    }

    #[test]
    fn newer_of_two_names_that_differ_in_case_gets_a_free_suffix() {
        let mut columns = TableColumns::default();
        set_fields(&mut columns, &[("v", Float)]);
        let fields = [("Time", Float), ("V", Float), ("v", Float), ("v_", Float)];
        let names = set_fields(&mut columns, &fields);
        assert_eq!(names, "1:time 3:Time_ 4:V__ 2:v 5:v_");
    }
}
