//! Decides from a file's schema and the options which columns are the time, tags and fields.

use std::collections::HashSet;

use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::{DataType, Schema};
use export_protocol::{COLUMNS_METADATA_KEY, ColumnSource, ColumnType, ExportColumn};
use points::FieldType;

use super::ColumnarError;
use crate::csv::{
    ColumnRole, constant_tag, find_column, is_time_name, list_columns, shell_quote_item,
};
use crate::{CsvError, CsvOptions};

/// Only a node's own data files have this key in their metadata.
const DATA_FILE_KEY: &str = "hyperbytedb.columns";

/// A column that becomes a field.
pub(super) struct FieldRole {
    pub(super) index: usize,
    pub(super) key: String,
    pub(super) field_type: FieldType,
    pub(super) has_explicit_type: bool,
    pub(super) is_declared: bool,
}

/// Where the value of a tag or of the measurement comes from.
pub(super) enum Label {
    Column(usize),
    Constant(String),
}

/// The indexes are positions in the file's schema.
pub(super) struct ColumnRoles {
    pub(super) time: usize,
    pub(super) measurement: Label,
    /// Sorted by their keys.
    pub(super) tags: Vec<(String, Label)>,
    pub(super) fields: Vec<FieldRole>,
    pub(super) has_declared_tags: bool,
    pub(super) is_coarse_export: bool,
    /// All of the above, sorted.
    used: Vec<usize>,
}

/// A column whose role may still change.
struct Column {
    key: String,
    /// `None` until an option or the file gives one.
    role: Option<ColumnRole>,
    field_type: Option<FieldType>,
}

impl ColumnRoles {
    pub(super) fn new(schema: &Schema, options: &CsvOptions) -> Result<Self, ColumnarError> {
        if schema.metadata().contains_key(DATA_FILE_KEY) {
            return Err(ColumnarError::DataFile);
        }
        let names: Vec<String> = schema
            .fields()
            .iter()
            .map(|field| field.name().clone())
            .collect();
        let mut seen = HashSet::new();
        if let Some(name) = names.iter().find(|name| !seen.insert(*name)) {
            return Err(ColumnarError::RepeatedName(name.clone()));
        }

        let description = schema.metadata().get(COLUMNS_METADATA_KEY);
        let exported: Option<Vec<ExportColumn>> = description
            .map(|text| serde_json::from_str(text).map_err(ColumnarError::damaged))
            .transpose()?;
        let has_declared_tags = exported.is_some() || options.tags.is_some();
        let exported = exported.unwrap_or_default();

        let mut columns: Vec<Column> = names
            .iter()
            .map(|name| Column::new(name, &exported))
            .collect();
        let constants = apply_options(&mut columns, &names, options)?;
        let time = find_time(schema, &columns, &names, options)?;

        let mut roles = Self {
            time,
            measurement: find_measurement(&columns, options)?,
            tags: constants,
            fields: Vec::new(),
            has_declared_tags,
            is_coarse_export: exported
                .iter()
                .any(|column| column.column_type == ColumnType::Microseconds),
            used: vec![time],
        };
        for (index, column) in columns
            .into_iter()
            .enumerate()
            .filter(|(index, _)| *index != time)
        {
            roles.add(index, column, schema.field(index).data_type())?;
        }
        roles.finish()
    }

    fn add(
        &mut self,
        index: usize,
        column: Column,
        data_type: &DataType,
    ) -> Result<(), ColumnarError> {
        // pandas stores the numbers of a filtered frame's rows under such a name.
        let is_void = *data_type == DataType::Null
            || column.key.starts_with("__index_level_") && data_type.is_integer();
        if column.role == Some(ColumnRole::Skipped) || is_void && column.role.is_none() {
            return Ok(());
        }
        if is_time_of_day(data_type) && column.field_type.is_none() {
            return Err(ColumnarError::TimeOfDay(column.key));
        }
        let unsupported = |as_field| ColumnarError::UnsupportedType {
            column: column.key.clone(),
            data_type: data_type.clone(),
            as_field,
        };
        if data_type.is_nested() || matches!(data_type, DataType::FixedSizeBinary(_)) {
            return Err(unsupported(None));
        }

        self.used.push(index);
        match column.role {
            Some(ColumnRole::Measurement) => {}
            _ if column.key == "time" => return Err(ColumnarError::ReservedName),
            Some(ColumnRole::Tag) => self.tags.push((column.key, Label::Column(index))),
            role => {
                let as_field = if data_type.is_temporal() {
                    "integer"
                } else {
                    "string"
                };
                let field_type = column.field_type.or(natural_type(data_type));
                let field_type = field_type.ok_or_else(|| unsupported(Some(as_field)))?;
                let is_settled =
                    self.has_declared_tags || role.is_some() || column.field_type.is_some();
                if field_type == FieldType::String && !is_settled {
                    return Err(ColumnarError::TagOrField(column.key));
                }

                self.fields.push(FieldRole {
                    index,
                    key: column.key,
                    field_type,
                    has_explicit_type: column.field_type.is_some(),
                    is_declared: role.is_some(),
                });
            }
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Self, ColumnarError> {
        self.used.sort_unstable();
        self.tags
            .sort_by(|(first, _), (second, _)| first.cmp(second));
        if let Some(pair) = self.tags.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(
                CsvError::invalid_option("tags", &pair[0].0, "two tags have that name").into(),
            );
        }
        if self.fields.is_empty() {
            return Err(ColumnarError::NoFields);
        }
        Ok(self)
    }

    /// The columns to read.
    pub(super) fn used(&self) -> &[usize] {
        &self.used
    }

    /// Finds a column of the schema in a batch that has only the used ones.
    pub(super) fn column<'a>(&self, batch: &'a RecordBatch, index: usize) -> &'a ArrayRef {
        batch.column(self.position(index))
    }

    pub(super) fn position(&self, index: usize) -> usize {
        self.used.partition_point(|used| *used < index)
    }
}

impl Column {
    /// A program that has changed an export may have kept its description, so each column is looked up by its name.
    fn new(name: &str, exported: &[ExportColumn]) -> Self {
        let source = exported
            .iter()
            .find(|column| column.name == name)
            .map(|column| &column.source);
        Self {
            key: source.map_or(name, ColumnSource::key).to_string(),
            role: source.map(|source| match source {
                ColumnSource::Time => ColumnRole::Time,
                ColumnSource::Field(_) => ColumnRole::Field,
                ColumnSource::Tag(_) => ColumnRole::Tag,
            }),
            field_type: None,
        }
    }
}

fn find_named(names: &[String], option: &'static str, name: &str) -> Result<usize, CsvError> {
    find_column(names, name).ok_or_else(|| {
        CsvError::invalid_option(
            option,
            name,
            format!(
                "there is no such column; the columns are: {}",
                list_columns(names)
            ),
        )
    })
}

/// Gives the columns their roles and types, and returns the tags of all rows.
fn apply_options(
    columns: &mut [Column],
    names: &[String],
    options: &CsvOptions,
) -> Result<Vec<(String, Label)>, CsvError> {
    let mut constants = Vec::new();
    let mut assigned = HashSet::new();
    for (option, name, role) in options.assigned_roles() {
        if let Some((key, value)) = constant_tag(name).filter(|_| role == ColumnRole::Tag)
            && find_column(names, name).is_none()
        {
            constants.push((key.to_string(), Label::Constant(value.to_string())));
            continue;
        }

        let index = find_named(names, option, name)?;
        let column = &mut columns[index];
        if !assigned.insert(index) && column.role != Some(role) {
            return Err(CsvError::invalid_option(
                option,
                name,
                "the column is given two roles",
            ));
        }
        if role == ColumnRole::Tag && column.role != Some(role) {
            // As for CSV, the key is then the same for all files.
            column.key = name.to_string();
        }
        column.role = Some(role);
    }

    for (name, field_type) in &options.types {
        let column = &mut columns[find_named(names, "types", name)?];
        if !matches!(column.role, None | Some(ColumnRole::Field)) {
            return Err(CsvError::invalid_option(
                "types",
                name,
                "that column is not a field",
            ));
        }
        column.field_type = Some(*field_type);
    }
    Ok(constants)
}

fn find_measurement(columns: &[Column], options: &CsvOptions) -> Result<Label, CsvError> {
    let column = columns
        .iter()
        .position(|column| column.role == Some(ColumnRole::Measurement));
    let name = options
        .measurement
        .as_ref()
        .or(options.default_measurement.as_ref());
    column
        .map(Label::Column)
        .or(name.cloned().map(Label::Constant))
        .ok_or(CsvError::NoMeasurement)
}

/// The time is found by its type, and names break a tie.
fn find_time(
    schema: &Schema,
    columns: &[Column],
    names: &[String],
    options: &CsvOptions,
) -> Result<usize, CsvError> {
    let is_free = |index: &usize| {
        matches!(columns[*index].role, None | Some(ColumnRole::Time))
            && columns[*index].field_type.is_none()
    };
    match options.time.as_slice() {
        [] => {}
        [name] => {
            let index = Some(find_named(names, "time", name)?).filter(is_free);
            return index.ok_or_else(|| {
                CsvError::invalid_option("time", name, "the column is given two roles")
            });
        }
        several => {
            let reason = "a Parquet or Arrow file needs its time in one column";
            return Err(CsvError::invalid_option("time", &several.join(","), reason));
        }
    }

    let data_type = |index: &usize| schema.field(*index).data_type();
    let is_timestamp = |index: &usize| matches!(data_type(index), DataType::Timestamp(..));
    let may_be_time = |index: &usize| {
        let is_named = is_time_name(&names[*index]) && !is_time_of_day(data_type(index));
        is_named
            || is_timestamp(index)
            || matches!(data_type(index), DataType::Date32 | DataType::Date64)
    };
    let all: Vec<usize> = (0..columns.len())
        .filter(is_free)
        .filter(may_be_time)
        .collect();
    let evident: Vec<usize> = all
        .iter()
        .copied()
        .filter(|index| is_timestamp(index) && is_time_name(&names[*index]))
        .collect();

    match (all.as_slice(), evident.as_slice()) {
        ([index], _) | (_, [index]) => Ok(*index),
        ([], _) => Err(CsvError::NoTimeColumn {
            columns: list_columns(names),
        }),
        _ => {
            let choices = all
                .iter()
                .map(|index| format!("--time {}", shell_quote_item(&names[*index])));
            Err(CsvError::SeveralTimeColumns {
                choices: choices.collect::<Vec<String>>().join(" or "),
            })
        }
    }
}

fn is_time_of_day(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Time32(_) | DataType::Time64(_))
}

/// Small unsigned types become integers, because a node refuses unsigned ones by default.
fn natural_type(data_type: &DataType) -> Option<FieldType> {
    match data_type {
        DataType::Dictionary(_, values) => natural_type(values),
        DataType::UInt64 => Some(FieldType::Unsigned),
        DataType::Boolean => Some(FieldType::Boolean),
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => Some(FieldType::String),
        integer if integer.is_integer() => Some(FieldType::Integer),
        number if number.is_numeric() => Some(FieldType::Float),
        _ => None,
    }
}
