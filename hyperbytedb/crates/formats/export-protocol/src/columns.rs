//! The columns of exported Parquet files: their names, and the tag or field that each one contains.
//!
//! A column is usually named after its tag or field. That does not work if a tag and a field share a name. It also
//! fails in a partitioned copy if the name is a directory key such as `date`, because query engines then replace the
//! column with the directory's value. Such a column gets a prefix. Its name then no longer identifies its content, so
//! each file describes its columns in its metadata.

use std::collections::{HashMap, HashSet};

use arrow_schema::{DataType, Field, Schema, TimeUnit};
use points::FieldType;
use serde::{Deserialize, Serialize};

/// The keys in the `key=value` directory names of a partitioned copy, from the outermost to the innermost.
pub const PARTITION_KEYS: [&str; 4] = ["db", "rp", "measurement", "date"];
/// The Arrow schema metadata key under which a file stores its [`ExportColumn`]s as JSON.
pub const COLUMNS_METADATA_KEY: &str = "hyperbytedb.export.columns";
const TIME: &str = "time";

/// What a column contains.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ColumnSource {
    Time,
    /// Sorts before tags, so that the field keeps the name if a tag has the same one.
    Field(String),
    Tag(String),
}

/// The type of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ColumnType {
    Microseconds,
    Nanoseconds,
    Float,
    Integer,
    Unsigned,
    String,
    Boolean,
}

/// A column of an exported file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExportColumn {
    pub name: String,
    pub source: ColumnSource,
    #[serde(rename = "type")]
    pub column_type: ColumnType,
}

/// Whether a file is read alone or as part of a partitioned copy, which determines the reserved column names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileContext {
    Standalone,
    /// The file is stored in a directory tree that is partitioned by [`PARTITION_KEYS`].
    Partitioned,
}

impl ColumnSource {
    /// The key of the tag or field.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Time => TIME,
            Self::Field(key) | Self::Tag(key) => key,
        }
    }

    /// The column name to use if the key itself is taken.
    #[must_use]
    pub fn prefixed_name(&self) -> String {
        match self {
            Self::Time => TIME.to_string(),
            Self::Field(key) => format!("field_{key}"),
            Self::Tag(key) => format!("tag_{key}"),
        }
    }
}

impl ColumnType {
    const ALL: [Self; 7] = [
        Self::Microseconds,
        Self::Nanoseconds,
        Self::Float,
        Self::Integer,
        Self::Unsigned,
        Self::String,
        Self::Boolean,
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Microseconds => "microseconds",
            Self::Nanoseconds => "nanoseconds",
            Self::Float => "float",
            Self::Integer => "integer",
            Self::Unsigned => "unsigned",
            Self::String => "string",
            Self::Boolean => "boolean",
        }
    }

    #[must_use]
    pub fn data_type(self) -> DataType {
        match self {
            Self::Microseconds => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
            Self::Nanoseconds => DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into())),
            Self::Float => DataType::Float64,
            Self::Integer => DataType::Int64,
            Self::Unsigned => DataType::UInt64,
            Self::String => DataType::Utf8,
            Self::Boolean => DataType::Boolean,
        }
    }

    /// Returns `None` for a type that exports never write.
    #[must_use]
    pub fn from_data_type(data_type: &DataType) -> Option<Self> {
        let mut types = Self::ALL.into_iter();
        types.find(|candidate| candidate.data_type() == *data_type)
    }
}

impl From<FieldType> for ColumnType {
    fn from(field_type: FieldType) -> Self {
        match field_type {
            FieldType::Float => Self::Float,
            FieldType::Integer => Self::Integer,
            FieldType::Unsigned => Self::Unsigned,
            FieldType::String => Self::String,
            FieldType::Boolean => Self::Boolean,
        }
    }
}

impl ExportColumn {
    /// The first column of every file.
    #[must_use]
    pub fn time(unit: TimeUnit) -> Self {
        Self {
            name: TIME.to_string(),
            source: ColumnSource::Time,
            column_type: match unit {
                TimeUnit::Nanosecond => ColumnType::Nanoseconds,
                _ => ColumnType::Microseconds,
            },
        }
    }
}

impl FileContext {
    fn is_reserved(self, name: &str) -> bool {
        match self {
            Self::Standalone => name == TIME,
            Self::Partitioned => {
                let name = name.to_lowercase();
                name == TIME || PARTITION_KEYS.contains(&name.as_str())
            }
        }
    }
}

/// The names that a new column must avoid. Letter case is ignored, as DuckDB, Spark and Trino ignore it.
#[derive(Debug)]
pub struct UsedNames(HashSet<String>);

impl UsedNames {
    /// Starts with the given names, `time` and the partition keys.
    pub fn new<'a>(names: impl Iterator<Item = &'a str>) -> Self {
        let reserved = PARTITION_KEYS.into_iter().chain([TIME]);
        Self(names.chain(reserved).map(str::to_lowercase).collect())
    }

    /// Adds a name. Returns false if it is already in use.
    pub fn insert(&mut self, name: &str) -> bool {
        self.0.insert(name.to_lowercase())
    }

    /// Adds a name, appending underscores until it is unique, and returns the result.
    pub fn insert_unique(&mut self, mut name: String) -> String {
        while !self.insert(&name) {
            name.push('_');
        }
        name
    }
}

/// The columns after `time`: the tags, then the fields, both in the given order.
#[must_use]
pub fn name_columns(
    tags: &[String],
    fields: &[(String, FieldType)],
    context: FileContext,
) -> Vec<ExportColumn> {
    let field_keys: HashSet<&str> = fields.iter().map(|(key, _)| key.as_str()).collect();
    let keys = tags.iter().map(String::as_str);
    let mut used_names = UsedNames::new(keys.chain(field_keys.iter().copied()));
    let tags = tags
        .iter()
        .map(|key| (ColumnSource::Tag(key.clone()), ColumnType::String));
    let fields = fields
        .iter()
        .map(|(key, field_type)| (ColumnSource::Field(key.clone()), (*field_type).into()));
    let columns = tags.chain(fields).map(|(source, column_type)| {
        let key = source.key();
        let clashes_with_field = matches!(source, ColumnSource::Tag(_)) && field_keys.contains(key);
        let name = if clashes_with_field || context.is_reserved(key) {
            used_names.insert_unique(source.prefixed_name())
        } else {
            key.to_string()
        };
        ExportColumn {
            name,
            source,
            column_type,
        }
    });
    columns.collect()
}

/// The columns, such as `level_string`, for the `other_types` of fields, each with its type. `columns` are those of
/// [`name_columns`].
#[must_use]
pub fn name_other_types(
    columns: &[ExportColumn],
    mut other_types: Vec<(String, FieldType)>,
) -> Vec<(ExportColumn, FieldType)> {
    other_types.sort();

    let mut used_names = UsedNames::new(columns.iter().map(|column| column.name.as_str()));
    other_types
        .into_iter()
        .map(|(key, field_type)| {
            let column_type = ColumnType::from(field_type);
            let column = ExportColumn {
                name: used_names.insert_unique(format!("{key}_{}", column_type.name())),
                source: ColumnSource::Field(key),
                column_type,
            };
            (column, field_type)
        })
        .collect()
}

/// Returns the Arrow schema for these columns. The schema's metadata describes what each column contains.
#[must_use]
pub fn arrow_schema(columns: &[ExportColumn]) -> Schema {
    let fields = columns.iter().map(|column| {
        let is_nullable = column.source != ColumnSource::Time;
        Field::new(&column.name, column.column_type.data_type(), is_nullable)
    });
    let description = serde_json::json!(columns).to_string();
    let metadata = HashMap::from([(COLUMNS_METADATA_KEY.to_string(), description)]);
    Schema::new_with_metadata(fields.collect::<Vec<_>>(), metadata)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(tags: &[&str], fields: &[&str], context: FileContext) -> Vec<String> {
        let tags: Vec<_> = tags.iter().map(ToString::to_string).collect();
        let fields = fields.iter().map(|key| (key.to_string(), FieldType::Float));
        let columns = name_columns(&tags, &fields.collect::<Vec<_>>(), context);
        columns.into_iter().map(|column| column.name).collect()
    }

    #[test]
    fn partition_keys_get_prefix_only_in_partitioned_copy() {
        let (tags, fields) = (["DB", "date", "host"], ["Date", "Time", "rp"]);
        assert_eq!(
            names(&tags, &fields, FileContext::Partitioned).join(" "),
            "tag_DB tag_date host field_Date field_Time field_rp"
        );
        assert_eq!(
            names(&tags, &fields, FileContext::Standalone).join(" "),
            "DB date host Date Time rp"
        );
    }

    #[test]
    fn prefixed_name_avoids_other_columns_in_any_letter_case() {
        assert_eq!(
            names(&["tag_v", "v"], &["TAG_V_", "v"], FileContext::Standalone),
            ["tag_v", "tag_v__", "TAG_V_", "v"]
        );
    }
}
