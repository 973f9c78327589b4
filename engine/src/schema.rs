//! How a table appears to chDB: an Arrow stream with numbered columns, and a view that gives them their names.
//!
//! Plans name the stream's columns, so the numbers identify a table and a column whatever the user calls them.

use arrow_schema::{DataType, Field, TimeUnit};
use sql_protocol::{Column, ColumnType, Table};
use sql_syntax::quote_identifier;

/// The database of the views that exist only for one statement.
pub const INTERNAL_DATABASE: &str = "_hyperbytedb";
/// The node's tables have lower ids than those that exist only for one statement.
pub const FIRST_TEMPORARY_ID: u32 = u32::MAX / 2;
/// The index of the time among a table's columns.
pub(crate) const TIME_COLUMN: u32 = 0;

#[must_use]
pub fn stream_name(table_id: u32) -> String {
    format!("t{table_id}")
}

#[must_use]
pub fn stream_column_name(table_id: u32, column: u32) -> String {
    format!("t{table_id}_{column}")
}

/// The table id and column index in the name of a stream's column.
#[must_use]
pub fn parse_stream_column_name(name: &str) -> Option<(u32, u32)> {
    let (table_id, column) = name.strip_prefix('t')?.split_once('_')?;
    Some((table_id.parse().ok()?, column.parse().ok()?))
}

/// # Panics
/// If the table has no such column.
#[must_use]
pub fn stream_field(table: &Table, column: u32) -> Field {
    let column_type = table.columns[column as usize].column_type();
    let data_type = match column_type {
        ColumnType::Time => DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into())),
        ColumnType::Tag => DataType::Dictionary(DataType::Int32.into(), DataType::Utf8.into()),
        ColumnType::Float => DataType::Float64,
        ColumnType::Integer => DataType::Int64,
        ColumnType::Unsigned => DataType::UInt64,
        ColumnType::Boolean => DataType::Boolean,
        ColumnType::String => DataType::Utf8,
    };
    let nullable = !matches!(column_type, ColumnType::Time | ColumnType::Tag);
    Field::new(stream_column_name(table.id, column), data_type, nullable)
}

pub(crate) fn sql_type(column_type: ColumnType) -> &'static str {
    match column_type {
        ColumnType::Time => "DateTime64(9, 'UTC')",
        ColumnType::Tag => "LowCardinality(String)",
        ColumnType::Float => "Nullable(Float64)",
        ColumnType::Integer => "Nullable(Int64)",
        ColumnType::Unsigned => "Nullable(UInt64)",
        ColumnType::Boolean => "Nullable(Bool)",
        ColumnType::String => "Nullable(String)",
    }
}

#[must_use]
pub fn view_name(table: &Table) -> String {
    let database = quote_identifier(&table.database);
    format!("{database}.{}", quote_identifier(&table.name))
}

/// The statement that creates the table's view. It declares the types, which spares chDB an analysis of the query.
#[must_use]
pub fn create_view(table: &Table) -> String {
    let declare = |column: &Column| {
        let name = quote_identifier(&column.name);
        format!("{name} {}", sql_type(column.column_type()))
    };
    let declarations: Vec<_> = table.columns.iter().map(declare).collect();
    format!(
        "CREATE VIEW {} ({}) AS {}",
        view_name(table),
        declarations.join(", "),
        select_from_stream(table),
    )
}

/// The query that reads the table's stream and gives the columns their names.
#[must_use]
pub fn select_from_stream(table: &Table) -> String {
    let select = |(index, column): (u32, &Column)| {
        let name = quote_identifier(&column.name);
        format!("{} AS {name}", stream_column_name(table.id, index))
    };
    let selections: Vec<_> = (0..).zip(&table.columns).map(select).collect();
    // Without this setting, a column that the user named like one of the stream's would hide that one.
    let is_ambiguous = (table.columns.iter()).any(|c| parse_stream_column_name(&c.name).is_some());
    let settings = if is_ambiguous {
        " SETTINGS prefer_column_name_to_alias = 1"
    } else {
        ""
    };
    format!(
        "SELECT {} FROM ArrowStream('{}'){settings}",
        selections.join(", "),
        stream_name(table.id),
    )
}
