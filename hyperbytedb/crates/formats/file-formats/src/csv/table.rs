//! Assigns a role to each column below a header.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use points::FieldType;

use super::error::list_columns;
use super::time::TimeFormat;
use super::value::CellSyntax;
use super::{CsvDialect, CsvError, CsvOptions};

const TIME_NAMES: [&str; 6] = [
    "time",
    "timestamp",
    "datetime",
    "date",
    "date_time",
    "_time",
];

const NO_BREAK_SPACES: [char; 3] = ['\u{a0}', '\u{2007}', '\u{202f}'];

const UNNAMED_COLUMN_NOTE: &str = "a column without a name is stored under its position, such as column_1; use --columns to name or skip it";
const DUPLICATE_NAME_NOTE: &str = "several columns have the same name; the later ones are stored with the suffixes _2, _3 and so on";

/// The part of a point that a column holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColumnRole {
    Skipped,
    Measurement,
    Tag,
    /// All tags of a series, as `a=b,c=d`.
    TagSet,
    /// The time, or a part of it.
    Time,
    Field,
    /// The name of the field whose value is in the `FieldValue` column.
    FieldName,
    FieldValue,
}

#[derive(Debug, Clone)]
pub(super) struct CsvColumn {
    pub(super) name: String,
    pub(super) role: ColumnRole,
    /// True if an option or an annotation gives the role.
    pub(super) is_declared: bool,
    pub(super) syntax: CellSyntax,
    /// The type from the options.
    pub(super) field_type: Option<FieldType>,
    pub(super) time_format: Option<TimeFormat>,
    /// The value that empty cells get.
    pub(super) default: String,
    /// A template that computes the value from other columns, such as `${date} ${time}`.
    pub(super) template: Option<String>,
    /// A note to show the user if the column has a value.
    pub(super) note: Option<String>,
}

impl CsvColumn {
    pub(super) fn new(name: &str, role: ColumnRole) -> Self {
        Self {
            name: name.to_string(),
            role,
            is_declared: false,
            syntax: CellSyntax::Inferred,
            field_type: None,
            time_format: None,
            default: String::new(),
            template: None,
            note: None,
        }
    }

    /// Returns true if the column is a field only because nothing says what it is. `--types` does not count, since the
    /// question about a column's type advises it before the stored tags are known.
    pub(super) fn is_undeclared_field(&self) -> bool {
        self.role == ColumnRole::Field && !self.is_declared
    }
}

/// A part of a computed value.
#[derive(Debug)]
pub(super) enum TemplatePart {
    Text(String),
    Column(usize),
}

/// The columns of the rows below one header.
#[derive(Debug, Default)]
pub(super) struct CsvTable {
    /// The columns of the file, followed by those that annotations and options add.
    pub(super) columns: Vec<CsvColumn>,
    /// The number of columns in the file.
    pub(super) width: usize,
    /// The indexes of the columns that form the time, in order.
    pub(super) time_columns: Vec<usize>,
    pub(super) measurement: Option<usize>,
    pub(super) tags: Vec<usize>,
    pub(super) fields: Vec<usize>,
    pub(super) field_name: Option<usize>,
    pub(super) templates: Vec<(usize, Vec<TemplatePart>)>,
}

/// The columns of a header without annotations.
pub(super) fn plain_columns(
    header: &[String],
    dialect: CsvDialect,
    options: &CsvOptions,
) -> Vec<CsvColumn> {
    let column = |(index, name): (usize, &String)| {
        let role = match (dialect, index, name.as_str()) {
            (CsvDialect::InfluxV1, 0, _) => ColumnRole::Measurement,
            (CsvDialect::InfluxV1, 1, "tags") => ColumnRole::TagSet,
            (.., "") if !options.columns.is_empty() => ColumnRole::Skipped,
            _ => ColumnRole::Field,
        };
        CsvColumn::new(name, role)
    };
    let mut columns: Vec<CsvColumn> = header.iter().enumerate().map(column).collect();
    if dialect != CsvDialect::Plain
        && let Some(time) = columns.iter_mut().find(|column| column.name == "time")
    {
        time.role = ColumnRole::Time;
    }
    columns
}

impl CsvTable {
    /// Applies the options to the columns. The first `width` columns come from the file, and the rest from annotations.
    pub(super) fn new(
        mut columns: Vec<CsvColumn>,
        width: usize,
        options: &CsvOptions,
    ) -> Result<Self, CsvError> {
        let original_names: Vec<String> =
            columns.iter().map(|column| column.name.clone()).collect();
        let names = assign_unique_names(&mut columns);

        let time_indexes = find_time_columns(&columns, &names, options)?;
        let time_name = &original_names[time_indexes[0]];
        let is_repeated = original_names
            .iter()
            .filter(|name| *name == time_name)
            .count()
            > 1;
        if is_repeated && options.time.is_empty() && !time_name.is_empty() {
            return Err(CsvError::RepeatedTimeColumn(time_name.clone()));
        }

        for (index, column) in columns.iter_mut().enumerate() {
            if time_indexes.contains(&index) {
                column.role = ColumnRole::Time;
                column.note = None;
            } else if column.role == ColumnRole::Time {
                column.role = ColumnRole::Field;
            }
        }
        apply_roles(&mut columns, &names, options)?;
        apply_types(&mut columns, &names, options)?;
        add_constant_tags(&mut columns, &names, options)?;

        if columns.iter().any(|column| {
            column.name == "time" && matches!(column.role, ColumnRole::Tag | ColumnRole::Field)
        }) {
            return Err(CsvError::ReservedName);
        }

        let with_role = |roles: &[ColumnRole]| -> Vec<usize> {
            (0..columns.len())
                .filter(|index| roles.contains(&columns[*index].role))
                .collect()
        };
        let has_value_column = !with_role(&[ColumnRole::FieldValue]).is_empty();
        let field_name = with_role(&[ColumnRole::FieldName]).pop();
        if field_name.is_some() && !has_value_column {
            return Err(CsvError::NoValueColumn);
        }

        let templates = columns.iter().enumerate().filter_map(|(index, column)| {
            Some(parse_template(column.template.as_ref()?, &names).map(|parts| (index, parts)))
        });
        Ok(Self {
            width,
            time_columns: time_indexes,
            measurement: with_role(&[ColumnRole::Measurement]).pop(),
            tags: with_role(&[ColumnRole::Tag, ColumnRole::TagSet]),
            fields: with_role(&[ColumnRole::Field, ColumnRole::FieldValue]),
            field_name,
            templates: templates.collect::<Result<_, _>>()?,
            columns,
        })
    }

    /// Like [`CsvTable::new`], but if the options do not fit, the table has columns that cannot be converted to points.
    /// A preview shows them so that the user can correct the options.
    pub(super) fn lenient(
        mut columns: Vec<CsvColumn>,
        width: usize,
        options: &CsvOptions,
    ) -> Result<Self, CsvError> {
        Self::new(columns.clone(), width, options).or_else(|_| {
            let names = assign_unique_names(&mut columns);
            let times = options
                .time
                .iter()
                .map(|name| (name.as_str(), ColumnRole::Time));
            let others = options.assigned_roles().map(|(_, name, role)| (name, role));
            for (name, role) in times.chain(others) {
                if let Some(index) = find_column(&names, name) {
                    columns[index].role = role;
                }
            }
            Ok(Self {
                columns,
                width,
                ..Self::default()
            })
        })
    }

    /// The names of the time columns, joined by commas.
    pub(super) fn time_name(&self) -> String {
        let names: Vec<&str> = self
            .time_columns
            .iter()
            .map(|index| self.columns[*index].name.as_str())
            .collect();
        names.join(",")
    }

    /// The format that an annotation declares for the time.
    pub(super) fn time_format(&self) -> Option<&TimeFormat> {
        match self.time_columns.as_slice() {
            [index] => self.columns[*index].time_format.as_ref(),
            _ => None,
        }
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.columns
            .iter()
            .map(|column| column.name.clone())
            .collect()
    }
}

/// Gives each column a unique name, and returns the names. On a clash, a stored column wins over a skipped one.
fn assign_unique_names(columns: &mut [CsvColumn]) -> Vec<String> {
    for (index, column) in columns.iter_mut().enumerate() {
        if column.name.is_empty() && column.role == ColumnRole::Field {
            column.name = positional_name(index);
            column.note = Some(UNNAMED_COLUMN_NOTE.to_string());
        } else if column.name.is_empty() && column.role == ColumnRole::Skipped {
            column.name = positional_name(index);
        }
    }
    let mut order: Vec<usize> = (0..columns.len()).collect();
    order.sort_by_key(|index| columns[*index].role == ColumnRole::Skipped);
    let names = unique_names(order.iter().map(|index| columns[*index].name.as_str()));
    for (index, name) in order.into_iter().zip(names) {
        let column = &mut columns[index];
        // Add the note only if a suffix was appended, and not if a line break in the name was replaced.
        if column.role != ColumnRole::Skipped
            && !column.name.is_empty()
            && name != column.name
            && name.starts_with(&column.name)
        {
            column.note = Some(DUPLICATE_NAME_NOTE.to_string());
        }
        column.name = name;
    }
    columns.iter().map(|column| column.name.clone()).collect()
}

pub(super) fn positional_name(index: usize) -> String {
    format!("column_{}", index + 1)
}

/// Derives unique column names from the cells of a header. An empty third cell becomes `column_3`, and a second `Value`
/// becomes `Value_2`. Line breaks become spaces, because line protocol cannot express them.
pub(super) fn unique_names<'a>(cells: impl Iterator<Item = &'a str>) -> Vec<String> {
    let name = |(index, cell): (usize, &str)| match cell.trim() {
        "" => positional_name(index),
        name => name.lines().map(str::trim).collect::<Vec<&str>>().join(" "),
    };
    let mut names: Vec<String> = cells.enumerate().map(name).collect();
    let mut used_names: HashSet<String> = names.iter().cloned().collect();
    let mut counts: HashMap<String, u64> = HashMap::new();
    for name in &mut names {
        let count = counts.entry(name.clone()).or_default();
        *count += 1;
        if *count > 1 {
            while !used_names.insert(format!("{name}_{count}")) {
                *count += 1;
            }
            *name = format!("{name}_{count}");
        }
    }
    names
}

pub(crate) fn is_time_name(name: &str) -> bool {
    TIME_NAMES
        .iter()
        .any(|time_name| time_name.eq_ignore_ascii_case(name))
}

/// Replaces no-break spaces, which look like any other.
pub(super) fn with_plain_spaces(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return text.into();
    }
    text.replace(NO_BREAK_SPACES, " ").into()
}

/// Finds the column that an option names. The match ignores case and the kind of spaces, unless several column names
/// differ only in that.
pub(crate) fn find_column(names: &[String], target: &str) -> Option<usize> {
    let target = target.trim();
    let only_match = |simplify: fn(&str) -> String| {
        let target = simplify(target);
        let mut matches = (0..names.len()).filter(|index| simplify(&names[*index]) == target);
        let first = matches.next()?;
        matches.next().is_none().then_some(first)
    };

    names
        .iter()
        .position(|name| name == target)
        .or_else(|| only_match(str::to_lowercase))
        .or_else(|| only_match(|name| with_plain_spaces(name).to_lowercase()))
}

/// The key and the value, if an item of the option `tags` has the form `key=value`.
pub(crate) fn constant_tag(item: &str) -> Option<(&str, &str)> {
    let (key, value) = item.split_once('=')?;
    Some((key.trim(), value.trim())).filter(|(key, value)| !key.is_empty() && !value.is_empty())
}

/// Adds a column for each `key=value` among the tags, unless that is the name of a column.
fn add_constant_tags(
    columns: &mut Vec<CsvColumn>,
    names: &[String],
    options: &CsvOptions,
) -> Result<(), CsvError> {
    for item in options.tags.iter().flatten() {
        let Some((key, value)) = constant_tag(item).filter(|_| find_column(names, item).is_none())
        else {
            continue;
        };

        if columns
            .iter()
            .any(|column| column.name == key && column.role != ColumnRole::Skipped)
        {
            let reason = "a column or another tag has that name; choose another key, or leave the column out with --ignore";
            return Err(CsvError::invalid_option("tags", item, reason));
        }
        columns.push(CsvColumn {
            is_declared: true,
            default: value.to_string(),
            ..CsvColumn::new(key, ColumnRole::Tag)
        });
    }
    Ok(())
}

fn find_time_columns(
    columns: &[CsvColumn],
    names: &[String],
    options: &CsvOptions,
) -> Result<Vec<usize>, CsvError> {
    if !options.time.is_empty() {
        let find = |name: &String| {
            find_column(names, name).ok_or_else(|| CsvError::UnknownColumn {
                option: "time",
                name: name.clone(),
                columns: list_columns(names),
            })
        };
        return options.time.iter().map(find).collect();
    }
    let columns_where = |predicate: fn(&CsvColumn) -> bool| -> Vec<usize> {
        (0..columns.len())
            .filter(|index| predicate(&columns[*index]))
            .collect()
    };
    let mut indexes = columns_where(|column| column.role == ColumnRole::Time);
    if indexes.is_empty() {
        indexes =
            columns_where(|column| column.role == ColumnRole::Field && is_time_name(&column.name));
    }
    if indexes.len() == 1 {
        Ok(indexes)
    } else {
        Err(CsvError::NoTimeColumn {
            columns: list_columns(names),
        })
    }
}

/// Applies the options that assign roles. A name that this table lacks is ignored, since it may belong to another
/// table. The first pass reports the names that no table has.
fn apply_roles(
    columns: &mut [CsvColumn],
    names: &[String],
    options: &CsvOptions,
) -> Result<(), CsvError> {
    let mut assigned: HashMap<usize, ColumnRole> = HashMap::new();
    for (option, name, role) in options.assigned_roles() {
        let Some(index) = find_column(names, name) else {
            continue;
        };

        if columns[index].role == ColumnRole::Time {
            return Err(CsvError::invalid_option(
                option,
                name,
                "that column is the time",
            ));
        }
        if assigned
            .insert(index, role)
            .is_some_and(|other| other != role)
        {
            return Err(CsvError::invalid_option(
                option,
                name,
                "the column is given two roles",
            ));
        }

        if role == ColumnRole::Measurement {
            // A point has only one measurement, so the one that the file declares becomes a field.
            for column in columns.iter_mut().filter(|column| column.role == role) {
                column.role = ColumnRole::Field;
            }
        }

        let column = &mut columns[index];
        if column.role == ColumnRole::Skipped || role == ColumnRole::Skipped {
            column.note = None;
        }
        if role == ColumnRole::Tag {
            // Name the tag as the option spells it, so that its key is the same for all files.
            column.name = name.trim().to_string();
        }
        column.role = role;
        column.is_declared = true;
    }
    Ok(())
}

/// Applies the `types` option. Like [`apply_roles`], it ignores names that this table lacks.
fn apply_types(
    columns: &mut [CsvColumn],
    names: &[String],
    options: &CsvOptions,
) -> Result<(), CsvError> {
    for (name, field_type) in &options.types {
        let Some(column) = find_column(names, name).map(|index| &mut columns[index]) else {
            continue;
        };
        if !matches!(column.role, ColumnRole::Field | ColumnRole::FieldValue) {
            return Err(CsvError::invalid_option(
                "types",
                name,
                "that column is not a field",
            ));
        }
        if column
            .field_type
            .replace(*field_type)
            .is_some_and(|other| other != *field_type)
        {
            return Err(CsvError::invalid_option(
                "types",
                name,
                "the column is given two types",
            ));
        }
    }
    Ok(())
}

fn parse_template(mut template: &str, names: &[String]) -> Result<Vec<TemplatePart>, CsvError> {
    let mut parts = Vec::new();
    while let Some((text, rest)) = template.split_once("${")
        && let Some((name, rest)) = rest.split_once('}')
    {
        let index = find_column(names, name).ok_or_else(|| CsvError::UnknownPlaceholder {
            name: name.to_string(),
            columns: list_columns(names),
        })?;
        parts.extend([
            TemplatePart::Text(text.to_string()),
            TemplatePart::Column(index),
        ]);
        template = rest;
    }
    parts.push(TemplatePart::Text(template.to_string()));
    Ok(parts)
}
