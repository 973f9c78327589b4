//! The annotations of Flux results and of `influx write`: `#datatype`, `#group`, `#default`, `#constant`, `#concat`,
//! `#timezone`, and headers of the form `name|datatype|default`.

use points::FieldType;

use super::record::Record;
use super::table::{Column, Role};
use super::time::{Pattern, TimeFormat, Zone};
use super::value::{NumberFormat, Syntax};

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
        .any(|known| known.eq_ignore_ascii_case(name))
}

/// Returns true for a header cell such as `host|tag`. `time|tag|value` is more likely a header with bars as delimiters,
/// so only words that are no usual column names count when more parts follow.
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
    /// The columns of `#constant` and `#concat`.
    added: Vec<Column>,
    /// How many of them have applied to rows already.
    used: usize,
    pub(super) zone: Option<Zone>,
}

/// What an annotation changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// It describes the columns of a new table, whose header follows.
    NewTable,
    /// It applies to the following rows, with or without a new header.
    FollowingRows,
}

impl Annotations {
    /// Reads an annotation. `is_above_header` is false if the table before it has not ended yet, and `zone_option` is the
    /// time zone from the options. The error is the reason why the annotation is invalid.
    pub(super) fn read(
        &mut self,
        record: &Record,
        is_above_header: bool,
        zone_option: Option<Zone>,
    ) -> Result<Scope, String> {
        // `#datatype measurement,tag` also describes the first column, and `#datatype,string` does not.
        let (name, first) = record
            .cell(0)
            .split_once(' ')
            .unwrap_or((record.cell(0), ""));
        let cells = std::iter::once(first.trim_start()).chain(record.cells().skip(1));
        let cells: Vec<String> = cells.map(str::to_string).collect();
        let arguments = &cells[usize::from(first.trim().is_empty())..];
        let name = name.to_ascii_lowercase();
        if !is_above_header && matches!(name.as_str(), "#datatype" | "#group" | "#default") {
            self.forget_columns();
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
                    zone_option,
                );
            }
            _ => {
                let known = ANNOTATIONS.join(", ");
                return Err(format!(
                    "unknown annotation {name:?}; the annotations are {known}, and a comment starts with \"# \""
                ));
            }
        }
        self.added.drain(..std::mem::take(&mut self.used));
        Ok(Scope::NewTable)
    }

    /// Records that the added columns have applied to a row, so that they end with its table.
    pub(super) fn mark_used(&mut self) {
        self.used = self.added.len();
    }

    /// Clears the annotations of the previous header's columns.
    pub(super) fn forget_columns(&mut self) {
        (self.datatypes, self.groups, self.defaults) = Default::default();
    }

    fn set_zone(&mut self, name: &str, zone_option: Option<Zone>) -> Result<Scope, String> {
        let zone = if name.eq_ignore_ascii_case("local") {
            zone_option.ok_or("#timezone Local depends on the computer that wrote the file; name its zone with --timezone")?
        } else {
            Zone::from_name(name).ok_or_else(|| {
                format!("#timezone {name:?} is not a zone such as -0500 or Europe/Berlin")
            })?
        };
        if zone_option.is_some_and(|option| option != zone) {
            return Err(format!(
                "#timezone {name} differs from --timezone; remove one of them"
            ));
        }
        self.zone = Some(zone);
        Ok(Scope::FollowingRows)
    }

    fn add_column(&mut self, arguments: &[String], is_template: bool) -> Result<Scope, String> {
        let argument = |index: usize| arguments.get(index).map_or("", String::as_str);
        let mut column = declare(argument(1), argument(0))?;
        let is_nameless =
            matches!(column.role, Role::Measurement | Role::Time) && argument(2).is_empty();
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
        let is_replaced =
            |old: &Column| old.name == column.name || is_nameless && old.role == column.role;
        if let Some(index) = self.added.iter().position(is_replaced) {
            if index >= self.used {
                return Err(format!("the column {:?} is added twice", column.name));
            }
            self.added.remove(index);
            self.used -= 1;
        }
        self.added.push(column);
        Ok(Scope::FollowingRows)
    }

    /// Returns true if the annotations or the header say which columns are tags.
    pub(super) fn declare_tags(&self, header: &[String]) -> bool {
        let is_declared = !self.datatypes.is_empty() || !self.groups.is_empty();
        is_declared
            || header
                .iter()
                .any(|cell| cell.contains('|') || cell == "_value")
    }

    /// The columns of a header, followed by those that annotations add.
    pub(super) fn columns(&self, header: &[String]) -> Result<Vec<Column>, String> {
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
                let (cells, columns) = (cells.len(), header.len());
                return Err(format!(
                    "{name} has {cells} cells, but the header has {columns}; quote a format that contains the delimiter"
                ));
            }
        }
        let first = usize::from(header.first().is_some_and(String::is_empty));
        let is_flux = header
            .get(first..first + 2)
            .is_some_and(|names| names == ["result", "table"]);
        let is_unannotated = self.datatypes.is_empty() && self.groups.is_empty();
        let has_value_column = header.iter().any(|name| name == "_value");
        let mut columns = Vec::with_capacity(header.len());
        for (index, cell) in header.iter().enumerate() {
            let annotation = |cells: &[String]| cells.get(index).cloned().unwrap_or_default();
            let datatype = annotation(&self.datatypes);
            let mut column = match cell
                .split_once('|')
                .filter(|_| datatype.is_empty() && !is_flux)
            {
                Some((name, datatype)) => declare(name, datatype)?,
                None => declare(cell, &datatype)?,
            };
            if !annotation(&self.defaults).is_empty() {
                column.default = annotation(&self.defaults);
            }
            let is_group = annotation(&self.groups).trim() == "true";
            // In a Flux result, the columns other than `_value` identify the series.
            let is_tag = is_group || is_unannotated && has_value_column && !cell.contains('|');
            if is_tag && matches!(column.role, Role::Field | Role::Time) {
                column.role = Role::Tag;
            }
            if (is_flux || has_value_column) && column.syntax == Syntax::LineProtocol {
                column.syntax = Syntax::Inferred;
            }
            let is_bound = matches!(cell.as_str(), "_start" | "_stop") && datatype != "tag";
            if is_bound || is_flux && (first..first + 2).contains(&index) && datatype != "tag" {
                column.skip("the columns result, table, _start and _stop describe a Flux query and are not stored".to_string());
            } else if column.name.is_empty() && matches!(column.role, Role::Field | Role::Tag) {
                column.skip(format!(
                    "column {} has no name and is not stored",
                    index + 1
                ));
            }
            column.apply_flux_name();
            columns.push(column);
        }
        columns.extend(self.added.iter().cloned());
        keep_one(&mut columns, Role::Time, "_time");
        keep_one(&mut columns, Role::Measurement, "_measurement");
        Ok(columns)
    }
}

/// A point has one time and one measurement. As in InfluxDB, the last such column counts unless one has Flux's name for
/// it. InfluxDB drops the others; here they are stored as text.
fn keep_one(columns: &mut [Column], role: Role, flux_name: &str) {
    let has_role = |column: &Column| column.role == role;
    let named = columns
        .iter()
        .position(|column| has_role(column) && column.name == flux_name);
    let kept = named.or(columns.iter().rposition(has_role));
    for (index, column) in columns.iter_mut().enumerate() {
        if has_role(column) && Some(index) != kept {
            column.role = Role::Field;
            column.note = Some(format!(
                "column {:?} is stored as a string field, because a later column has the same role",
                column.name
            ));
        }
    }
}

/// Creates a column from a data type of the form `type:format|default`.
fn declare(name: &str, datatype: &str) -> Result<Column, String> {
    let (datatype, default) = datatype.split_once('|').unwrap_or((datatype, ""));
    let (kind, format) = datatype.split_once(':').unwrap_or((datatype.trim(), ""));
    let invalid =
        |reason: &str| format!("column {name:?}: {datatype:?} is not a valid data type: {reason}");
    let number = |field_type: FieldType| {
        let strict = format
            .strip_prefix("strict")
            .filter(|_| field_type != FieldType::Float);
        let format = NumberFormat {
            separators: strict.unwrap_or(format).to_string(),
            is_strict: strict.is_some(),
        };
        (Role::Field, Syntax::Number(field_type, format))
    };
    let mut time_format = None;
    let (role, syntax) = match (kind, format) {
        ("measurement", "") => (Role::Measurement, Syntax::String),
        ("tag", "") => (Role::Tag, Syntax::String),
        ("ignore" | "ignored", "") => (Role::Skipped, Syntax::String),
        ("" | "field", "") => (Role::Field, Syntax::LineProtocol),
        ("string" | "base64Binary", "") => (Role::Field, Syntax::String),
        ("duration", "") => (Role::Field, Syntax::Duration),
        ("double", _) => number(FieldType::Float),
        ("long", _) => number(FieldType::Integer),
        ("unsignedLong", _) => number(FieldType::Unsigned),
        ("boolean", "") => (Role::Field, Syntax::Boolean(Vec::new(), Vec::new())),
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
            (Role::Field, Syntax::Boolean(words(truthy), words(falsy)))
        }
        ("dateTime" | "time", _) => {
            time_format = Some(match format.trim() {
                "" | "number" | "RFC3339" | "RFC3339Nano" => TimeFormat::DateOrUnix(1),
                layout => {
                    let pattern = Pattern::from_go_layout(layout);
                    TimeFormat::Pattern(pattern.map_err(|_| {
                        invalid("write the layout as in Go, such as 2006-01-02 15:04:05")
                    })?)
                }
            });
            (Role::Time, Syntax::String)
        }
        _ => {
            return Err(invalid(
                "the types are measurement, tag, field, dateTime, double, long, unsignedLong, boolean, string, duration, base64Binary and ignored",
            ));
        }
    };
    Ok(Column {
        syntax,
        default: default.to_string(),
        time_format,
        ..Column::new(name, role)
    })
}

impl Column {
    /// Assigns the role that Flux gives to a name.
    fn apply_flux_name(&mut self) {
        self.role = match self.name.as_str() {
            _ if self.role == Role::Skipped => return,
            "_time" => Role::Time,
            "_measurement" => Role::Measurement,
            "_field" => Role::FieldName,
            "_value" => Role::FieldValue,
            _ => return,
        };
    }

    fn skip(&mut self, note: String) {
        self.role = Role::Skipped;
        self.note = Some(note);
    }
}
