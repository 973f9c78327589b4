//! The columns of a measurement in SQL.

use export_formats::{ColumnSource, FileContext, is_read_as_float, name_columns, name_other_types};
use points::FieldType;
use query::read::TableColumn;
use query::scan::FieldRef;
use sql_protocol::ColumnType;
use storage::{Engine, FieldSelection, Table};

/// A column of a measurement, and its name in SQL.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SqlColumn {
    pub name: String,
    pub source: TableColumn,
}

impl SqlColumn {
    #[must_use]
    pub fn column_type(&self) -> ColumnType {
        match &self.source {
            TableColumn::Time => ColumnType::Time,
            TableColumn::Tag(_) => ColumnType::Tag,
            TableColumn::Field(field) => match field.field_type {
                FieldType::Float => ColumnType::Float,
                FieldType::Integer => ColumnType::Integer,
                FieldType::Unsigned => ColumnType::Unsigned,
                FieldType::String => ColumnType::String,
                FieldType::Boolean => ColumnType::Boolean,
            },
        }
    }
}

/// The current columns of a table.
///
/// A field can have different types in different shard groups. Integers are read as floats if the field is a float
/// anywhere. Values of any other additional type get a column such as `level_string`, so that none is hidden.
#[must_use]
pub fn table_columns(storage: &Engine, table: &Table) -> Vec<SqlColumn> {
    let fields = table.selected_fields(FieldSelection::Listed);
    let mut other_types = table.other_types();
    other_types.retain(|field| !is_read_as_float(field, &fields));
    list_columns(&storage.tag_keys(table), &fields, other_types)
}

/// Like [`table_columns`], but for an export: `__special__` and integers that are read as floats have columns too.
#[must_use]
pub fn columns_of_all_types(storage: &Engine, table: &Table) -> Vec<SqlColumn> {
    list_columns(
        &storage.tag_keys(table),
        &table.fields(),
        table.other_types(),
    )
}

/// Lists the time, the tags and the fields, named as in a Parquet export.
fn list_columns(
    tags: &[String],
    fields: &[(String, FieldType)],
    other_types: Vec<(String, FieldType)>,
) -> Vec<SqlColumn> {
    let field_column = |name, field_type| TableColumn::Field(FieldRef { name, field_type });
    let time = SqlColumn {
        name: ColumnSource::Time.key().to_string(),
        source: TableColumn::Time,
    };
    let tag_sources = tags.iter().cloned().map(TableColumn::Tag);
    let field_sources = fields
        .iter()
        .map(|(name, field_type)| field_column(name.clone(), *field_type));

    let columns = name_columns(tags, fields, FileContext::Standalone);
    let others = name_other_types(&columns, other_types)
        .into_iter()
        .map(|(column, field_type)| SqlColumn {
            source: field_column(column.source.key().to_string(), field_type),
            name: column.name,
        });
    let named = columns
        .into_iter()
        .zip(tag_sources.chain(field_sources))
        .map(|(column, source)| SqlColumn {
            name: column.name,
            source,
        });
    std::iter::once(time).chain(named).chain(others).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clashing_names_and_additional_types_get_columns_of_their_own() {
        let field = |name: &str, field_type| (name.to_string(), field_type);
        let fields = [
            field("n", FieldType::Integer),
            field("v", FieldType::Float),
            field("v_string", FieldType::Float),
        ];
        let other_types = vec![
            field("n", FieldType::Unsigned),
            field("v", FieldType::String),
        ];
        let columns = list_columns(&["host".into(), "v".into()], &fields, other_types);
        let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
        assert_eq!(
            names,
            [
                "time",
                "host",
                "tag_v",
                "n",
                "v",
                "v_string",
                "n_unsigned",
                "v_string_"
            ]
        );
    }
}
