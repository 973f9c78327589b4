//! The annotations of Flux results and of `influx write`: `#datatype`, `#group`, `#default`, `#constant`, `#concat`,
//! `#timezone`, and headers of the form `name|datatype|default`.

use points::FieldType;

use super::record::Record;
use super::table::{ColumnRole, CsvColumn};
use super::time::{TimeFormat, TimePattern, TimeZoneSpec};
use super::value::{CellSyntax, NumberFormat};

const ANNOTATIONS: [&str; 6] = [
    "#datatype",
    "#group",
    "#default",
    "#constant",
    "#concat",
    "#timezone",
];

/// Returns true if the first cell of a row starts a known annotation.
pub(super) fn is_annotation(cell: &str) -> bool {
    let name = cell.split(' ').next().unwrap_or_default();
    ANNOTATIONS
        .iter()
        .any(|annotation| annotation.eq_ignore_ascii_case(name))
}

/// Returns true for a header cell that declares a type, such as `host|tag`. However, `time|tag|value` is more likely a
/// pipe-delimited header. So `tag` and `measurement`, which are plausible column names, only count as the last part.
pub(super) fn is_typed_name(cell: &str) -> bool {
    let mut parts = cell.split('|').skip(1);
    let datatype = parts.next().unwrap_or_default().split(':').next();
    match datatype.unwrap_or_default() {
        "dateTime" | "double" | "unsignedLong" => true,
        "measurement" | "tag" => parts.next().is_none(),
        _ => false,
    }
}

/// The annotations that apply to a table.
#[derive(Debug, Default)]
pub(super) struct Annotations {
    datatypes: Vec<String>,
    groups: Vec<String>,
    defaults: Vec<String>,
    /// The columns that `#constant` and `#concat` add.
    added_columns: Vec<CsvColumn>,
    /// How many of the added columns have already been applied to rows.
    used_count: usize,
    pub(super) zone: Option<TimeZoneSpec>,
}

/// The scope of an annotation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AnnotationScope {
    /// It describes the columns of a new table, whose header follows.
    NewTable,
    /// It applies to the following rows, with or without a new header.
    FollowingRows,
}

impl Annotations {
    /// Reads an annotation. `is_above_header` is false if the previous table has not ended yet, and `explicit_zone` is
    /// the time zone from the options. The error is the reason why the annotation is invalid.
    pub(super) fn read(
        &mut self,
        record: &Record,
        is_above_header: bool,
        explicit_zone: Option<TimeZoneSpec>,
    ) -> Result<AnnotationScope, String> {
        // In `#datatype measurement,tag`, the word after the space applies to the first column. In `#datatype,string`,
        // the first column has no annotation.
        let (name, first_argument) = record
            .cell(0)
            .split_once(' ')
            .unwrap_or((record.cell(0), ""));
        let cells = std::iter::once(first_argument.trim_start()).chain(record.cells().skip(1));
        let cells: Vec<String> = cells.map(str::to_string).collect();
        let arguments = &cells[usize::from(first_argument.trim().is_empty())..];
        let name = name.to_ascii_lowercase();

        if !is_above_header && matches!(name.as_str(), "#datatype" | "#group" | "#default") {
            self.reset_columns();
        }

        match name.as_str() {
            "#datatype" => self.datatypes = cells,
            "#group" => self.groups = cells,
            "#default" => self.defaults = cells,
            "#constant" => return self.add_column(arguments, false),
            "#concat" => return self.add_column(arguments, true),
            "#timezone" => {
                return self.set_zone(
                    arguments.first().map_or("", |name| name.trim()),
                    explicit_zone,
                );
            }
            _ => {
                let supported = ANNOTATIONS.join(", ");
                return Err(format!(
                    "unknown annotation {name:?}; the annotations are {supported}, and a comment starts with \"# \""
                ));
            }
        }

        self.added_columns
            .drain(..std::mem::take(&mut self.used_count));
        Ok(AnnotationScope::NewTable)
    }

    /// Records that the added columns were applied to a row, so that they are dropped when its table ends.
    pub(super) fn mark_used(&mut self) {
        self.used_count = self.added_columns.len();
    }

    /// Clears the per-column annotations that belonged to the previous header.
    pub(super) fn reset_columns(&mut self) {
        (self.datatypes, self.groups, self.defaults) = Default::default();
    }

    fn set_zone(
        &mut self,
        name: &str,
        explicit_zone: Option<TimeZoneSpec>,
    ) -> Result<AnnotationScope, String> {
        let zone = if name.eq_ignore_ascii_case("local") {
            explicit_zone.ok_or("#timezone Local depends on the computer that wrote the file; name its zone with --timezone")?
        } else {
            TimeZoneSpec::from_name(name).ok_or_else(|| {
                format!("#timezone {name:?} is not a zone such as -0500 or Europe/Berlin")
            })?
        };
        if explicit_zone.is_some_and(|explicit| explicit != zone) {
            return Err(format!(
                "#timezone {name} differs from --timezone; remove one of them"
            ));
        }
        self.zone = Some(zone);
        Ok(AnnotationScope::FollowingRows)
    }

    fn add_column(
        &mut self,
        arguments: &[String],
        is_template: bool,
    ) -> Result<AnnotationScope, String> {
        let argument = |index: usize| arguments.get(index).map_or("", String::as_str);
        let mut column = parse_column_declaration(argument(1), argument(0))?;
        let is_nameless = matches!(column.role, ColumnRole::Measurement | ColumnRole::Time)
            && argument(2).is_empty();
        let value = argument(if is_nameless { 1 } else { 2 }).to_string();
        if is_nameless {
            column.name = format!("#{}", argument(0));
        }
        if column.name.is_empty()
            || value.is_empty()
            || arguments.iter().skip(3).any(|extra| !extra.is_empty())
        {
            return Err("the annotation needs a data type, a name and one value; quote a value that contains the delimiter".to_string());
        }
        column.apply_flux_name();
        if is_template {
            column.template = Some(value);
        } else {
            column.default = value;
        }
        let is_replaced = |existing: &CsvColumn| {
            existing.name == column.name || is_nameless && existing.role == column.role
        };
        if let Some(index) = self.added_columns.iter().position(is_replaced) {
            if index >= self.used_count {
                return Err(format!("the column {:?} is added twice", column.name));
            }
            self.added_columns.remove(index);
            self.used_count -= 1;
        }
        self.added_columns.push(column);
        Ok(AnnotationScope::FollowingRows)
    }

    /// Returns true if the annotations or the header say which columns are tags.
    pub(super) fn declares_tags(&self, header: &[String]) -> bool {
        let is_declared = !self.datatypes.is_empty() || !self.groups.is_empty();
        is_declared
            || header
                .iter()
                .any(|cell| cell.contains('|') || cell == "_value")
    }

    /// The columns of a header, followed by those that annotations add.
    pub(super) fn columns(&self, header: &[String]) -> Result<Vec<CsvColumn>, String> {
        for (name, cells) in [
            ("#datatype", &self.datatypes),
            ("#group", &self.groups),
            ("#default", &self.defaults),
        ] {
            let is_longer = cells
                .iter()
                .skip(header.len())
                .any(|cell| !cell.trim().is_empty());
            let is_shorter = name != "#default"
                && !cells.is_empty()
                && header.iter().skip(cells.len()).any(|cell| !cell.is_empty());
            if is_longer || is_shorter {
                let cells = cells.len();
                let columns = header.len();
                return Err(format!(
                    "{name} has {cells} cells, but the header has {columns}; quote a format that contains the delimiter"
                ));
            }
        }

        let first_index = usize::from(header.first().is_some_and(String::is_empty));
        let is_flux = header
            .get(first_index..first_index + 2)
            .is_some_and(|names| names == ["result", "table"]);
        let is_unannotated = self.datatypes.is_empty() && self.groups.is_empty();
        let has_value_column = header.iter().any(|name| name == "_value");

        let mut columns = Vec::with_capacity(header.len());
        for (index, cell) in header.iter().enumerate() {
            let annotation = |cells: &[String]| cells.get(index).cloned().unwrap_or_default();
            let datatype = annotation(&self.datatypes);
            let mut column = match cell.split_once('|') {
                Some((name, inline_datatype)) if datatype.is_empty() && !is_flux => {
                    parse_column_declaration(name, inline_datatype)?
                }
                _ => parse_column_declaration(cell, &datatype)?,
            };

            if !annotation(&self.defaults).is_empty() {
                column.default = annotation(&self.defaults);
            }
            let is_group = parse_group(cell, &annotation(&self.groups))?;
            column.is_declared |= !annotation(&self.groups).is_empty();
            // In a Flux result, the columns other than `_value` identify the series.
            let is_tag = is_group || is_unannotated && has_value_column && !cell.contains('|');
            if is_tag && matches!(column.role, ColumnRole::Field | ColumnRole::Time) {
                column.role = ColumnRole::Tag;
            }

            if (is_flux || has_value_column) && column.syntax == CellSyntax::LineProtocol {
                column.syntax = CellSyntax::Inferred;
            }

            let is_range_bound = matches!(cell.as_str(), "_start" | "_stop") && datatype != "tag";
            if is_range_bound
                || is_flux && (first_index..first_index + 2).contains(&index) && datatype != "tag"
            {
                column.skip("the columns result, table, _start and _stop describe a Flux query and are not stored".to_string());
            } else if column.name.is_empty()
                && matches!(column.role, ColumnRole::Field | ColumnRole::Tag)
            {
                column.skip(format!(
                    "column {} has no name and is not stored",
                    index + 1
                ));
            }

            column.apply_flux_name();
            columns.push(column);
        }

        columns.extend(self.added_columns.iter().cloned());
        keep_single_role(&mut columns, ColumnRole::Time, "_time");
        keep_single_role(&mut columns, ColumnRole::Measurement, "_measurement");
        Ok(columns)
    }
}

/// Reads a cell of `#group`. Spreadsheets save it in capitals, and may translate it.
fn parse_group(column: &str, cell: &str) -> Result<bool, String> {
    match cell.trim().to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" | "" => Ok(false),
        _ => Err(format!(
            "#group is {cell:?} for the column {column:?}; write true or false"
        )),
    }
}

/// Leaves only one column with `role`, since a point has only one time and one measurement. As in InfluxDB, the column
/// named `flux_name` wins, or else the last one. InfluxDB drops the other columns; we store them as string fields.
fn keep_single_role(columns: &mut [CsvColumn], role: ColumnRole, flux_name: &str) {
    let has_role = |column: &CsvColumn| column.role == role;
    let flux_index = columns
        .iter()
        .position(|column| has_role(column) && column.name == flux_name);
    let retained_index = flux_index.or(columns.iter().rposition(has_role));
    for (index, column) in columns.iter_mut().enumerate() {
        if has_role(column) && Some(index) != retained_index {
            column.role = ColumnRole::Field;
            column.note = Some(format!(
                "column {:?} is stored as a string field, because another column has the same role",
                column.name
            ));
        }
    }
}

/// Creates a column from a data type of the form `type:format|default`.
fn parse_column_declaration(name: &str, datatype: &str) -> Result<CsvColumn, String> {
    let (datatype, default) = datatype.split_once('|').unwrap_or((datatype, ""));
    let (kind, format) = datatype.split_once(':').unwrap_or((datatype.trim(), ""));
    let invalid =
        |reason: &str| format!("column {name:?}: {datatype:?} is not a valid data type: {reason}");
    let number_column = |field_type: FieldType| {
        let strict_format = if field_type == FieldType::Float {
            None
        } else {
            format.strip_prefix("strict")
        };
        let format = NumberFormat {
            separators: strict_format.unwrap_or(format).to_string(),
            is_strict: strict_format.is_some(),
        };
        (ColumnRole::Field, CellSyntax::Number(field_type, format))
    };

    let mut time_format = None;
    let (role, syntax) = match (kind, format) {
        ("measurement", "") => (ColumnRole::Measurement, CellSyntax::String),
        ("tag", "") => (ColumnRole::Tag, CellSyntax::String),
        ("ignore" | "ignored", "") => (ColumnRole::Skipped, CellSyntax::String),
        ("" | "field", "") => (ColumnRole::Field, CellSyntax::LineProtocol),
        ("string" | "base64Binary", "") => (ColumnRole::Field, CellSyntax::String),
        ("duration", "") => (ColumnRole::Field, CellSyntax::Duration),
        ("double", _) => number_column(FieldType::Float),
        ("long", _) => number_column(FieldType::Integer),
        ("unsignedLong", _) => number_column(FieldType::Unsigned),
        ("boolean", "") => (
            ColumnRole::Field,
            CellSyntax::Boolean(Vec::new(), Vec::new()),
        ),
        ("boolean", _) => {
            let (truthy, falsy) = format
                .split_once(':')
                .ok_or_else(|| invalid("write it as boolean:y,Y:n,N"))?;
            let words = |list: &str| {
                list.split(',')
                    .filter(|word| !word.is_empty())
                    .map(str::to_string)
                    .collect()
            };
            (
                ColumnRole::Field,
                CellSyntax::Boolean(words(truthy), words(falsy)),
            )
        }
        ("dateTime" | "time", _) => {
            time_format = Some(match format.trim() {
                "" | "number" | "RFC3339" | "RFC3339Nano" => TimeFormat::DateOrUnix(1),
                layout => {
                    let pattern = TimePattern::from_go_layout(layout);
                    TimeFormat::Pattern(pattern.map_err(|_| {
                        invalid("write the layout as in Go, such as 2006-01-02 15:04:05")
                    })?)
                }
            });
            (ColumnRole::Time, CellSyntax::String)
        }
        _ => {
            return Err(invalid(
                "the types are measurement, tag, field, dateTime, double, long, unsignedLong, boolean, string, duration, base64Binary and ignored",
            ));
        }
    };

    Ok(CsvColumn {
        syntax,
        default: default.to_string(),
        time_format,
        is_declared: !kind.is_empty(),
        ..CsvColumn::new(name, role)
    })
}

impl CsvColumn {
    /// Assigns the role that Flux gives to this column name.
    fn apply_flux_name(&mut self) {
        self.role = match self.name.as_str() {
            _ if self.role == ColumnRole::Skipped => return,
            "_time" => ColumnRole::Time,
            "_measurement" => ColumnRole::Measurement,
            "_field" => ColumnRole::FieldName,
            "_value" => ColumnRole::FieldValue,
            _ => return,
        };
    }

    fn skip(&mut self, note: String) {
        self.role = ColumnRole::Skipped;
        self.note = Some(note);
    }
}
