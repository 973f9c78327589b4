//! Describes the first table of a file: its columns, their roles and its first rows.
//!
//! The description is read with the same code as an import. Unlike an import, it tolerates missing or wrong options,
//! because its purpose is to let a user choose them.

use std::collections::{HashMap, HashSet};
use std::io::Read;

use points::FieldType;

use super::fields::FieldProfile;
use super::header::{CsvLayout, HEAD_BYTES};
use super::row_reader::{RowKind, RowReader};
use super::suggest::{SuggestedOptions, count_distinct, is_mostly, is_time};
use super::table::{ColumnRole, CsvColumn, CsvTable, positional_name};
use super::time::TimeZoneSpec;
use super::value::CellSyntax;
use super::{CsvDialect, CsvError, CsvOptions, CsvPlan, CsvSource};

/// The maximum number of rows in a preview.
const PREVIEW_ROWS: usize = 10;
/// The maximum numbers of rows and cells that suggestions are based on.
const SAMPLE_ROWS: usize = 1000;
const SAMPLE_CELLS: usize = 200_000;
/// So few rows cannot show whether the values of a column repeat.
const FEW_ROWS: usize = 20;
/// Longer cells are cut off, and end with an ellipsis.
const MAX_CELL_BYTES: usize = 200;

/// A column, as an import with the same options would treat it.
#[derive(Debug, Clone)]
pub struct ColumnPreview {
    /// The unique name by which options refer to the column.
    pub name: String,
    pub role: ColumnRole,
    /// The type of a field; `None` if it is unknown or differs between rows.
    pub field_type: Option<FieldType>,
    /// True if the type is inferred from the values, so that it is only certain after the first pass.
    is_inferred: bool,
}

/// The first table of a file.
#[derive(Debug, Clone)]
pub struct TablePreview {
    pub delimiter: u8,
    pub has_header: bool,
    /// True if a table with other columns follows near the start of the file.
    pub has_other_tables: bool,
    /// The measurement of the first row; empty if there is none.
    pub measurement: String,
    /// The time zone of times that do not specify one.
    pub time_zone: String,
    /// True if that zone applies, and is UTC only because nothing names one. It is known after the first pass.
    pub lacks_zone: bool,
    pub columns: Vec<ColumnPreview>,
    /// The first rows, with one cell for each column.
    pub rows: Vec<Vec<String>>,
    pub suggested: SuggestedOptions,
}

/// The first rows of the first table.
#[derive(Default)]
pub(super) struct TableSample {
    pub(super) columns: Vec<CsvColumn>,
    pub(super) rows: Vec<Vec<String>>,
    measurement: String,
    zone: Option<TimeZoneSpec>,
    pub(super) has_declared_tags: bool,
    has_other_tables: bool,
}

impl TablePreview {
    /// Reads the start of a text. Returns `None` if it has no recognizable columns.
    ///
    /// # Errors
    /// When the text cannot be read.
    pub fn new(source: CsvSource<'_>, options: &CsvOptions) -> Result<Option<Self>, CsvError> {
        let head = read_head(source)?;
        let mut options = options.clone();
        options.default_measurement.get_or_insert_default();

        let mut suggested = SuggestedOptions::default();
        let layout = match CsvLayout::detect(head.as_bytes(), &options) {
            Ok(layout) => layout,
            Err(_) => {
                let Some((layout, unnamed_columns)) = CsvLayout::guess(&head, &options) else {
                    return Ok(None);
                };
                if unnamed_columns > 0 && options.columns.is_empty() {
                    options.columns = (0..unnamed_columns).map(positional_name).collect();
                    suggested.columns.clone_from(&options.columns);
                    suggested.skip_rows = layout.skipped_lines;
                }
                layout
            }
        };

        let mut sample = TableSample::read(&head, layout, &options)?;
        if sample.columns.is_empty() {
            return Ok(None);
        }

        let has_time = sample
            .columns
            .iter()
            .any(|column| column.role == ColumnRole::Time);
        if options.time.is_empty() && (layout.dialect == CsvDialect::Plain || !has_time) {
            suggested.add_time(&sample);
        }
        if !sample.has_declared_tags {
            suggested.add_tags(&sample, &options);
        }

        let columns = (0..sample.columns.len())
            .map(|index| sample.describe_column(index, &options))
            .collect();
        sample.rows.truncate(PREVIEW_ROWS);
        Ok(Some(Self {
            delimiter: layout.delimiter,
            has_header: options.columns.is_empty(),
            has_other_tables: sample.has_other_tables,
            measurement: sample.measurement,
            time_zone: zone_name(sample.zone.unwrap_or(TimeZoneSpec::UTC)),
            lacks_zone: false,
            columns,
            rows: sample.rows,
            suggested,
        }))
    }

    /// Proposes those of the undecided columns as tags that the measurement has as tags already.
    pub fn apply_stored_tags(&mut self, stored: &HashSet<String>) {
        let known = self
            .suggested
            .undecided
            .extract_if(.., |name| stored.contains(name));
        if let Some(tags) = &mut self.suggested.tags {
            tags.extend(known);
        }
    }

    /// Replaces the types that were inferred from the first rows with those that the whole file has.
    pub fn apply_plan(&mut self, plan: &CsvPlan) {
        self.lacks_zone = plan.survey.timeline.lacks_zone == Some(true);

        let mut types: HashMap<&str, Option<FieldType>> = HashMap::new();
        for field in &plan.survey.fields.profiles {
            // The same column can have different types in different measurements.
            let common_type = types.entry(field.name.as_str()).or_insert(field.field_type);
            if *common_type != field.field_type {
                *common_type = None;
            }
        }
        for column in self.columns.iter_mut().filter(|column| column.is_inferred) {
            column.field_type = types.get(column.name.as_str()).copied().flatten();
        }
    }
}

impl TableSample {
    /// Returns `None` for another dialect, and for a text without a header, which the first pass reports.
    pub(super) fn read_plain_table(head: &str, options: &CsvOptions) -> Option<Self> {
        let guess = || CsvLayout::guess(head, options).filter(|(_, unnamed)| *unnamed == 0);
        let layout = CsvLayout::detect(head.as_bytes(), options)
            .ok()
            .or_else(|| Some(guess()?.0))?;
        if layout.dialect != CsvDialect::Plain {
            return None;
        }
        Self::read(head, layout, options).ok()
    }

    /// Returns true if a column differs in nearly every row, although the rows do not share one time. As a tag, it would
    /// make a series of each point.
    pub(super) fn is_unique_text(&self, index: usize) -> bool {
        let row_count = self.rows.len();
        let is_unique = |index: usize| count_distinct(&self.rows, &[index]) * 10 >= row_count * 9;
        let has_own_times = |other: usize| {
            is_mostly(&self.rows, other, is_time)
                && count_distinct(&self.rows, &[other]) * 2 > row_count
        };
        row_count > FEW_ROWS && is_unique(index) && (0..self.columns.len()).any(has_own_times)
    }

    /// Replaces an error that advises such a tag.
    pub(super) fn without_bad_tag(&self, error: CsvError) -> CsvError {
        let is_unique = |name: &str| {
            let index = self.columns.iter().position(|column| column.name == name);
            index.is_some_and(|index| self.is_unique_text(index))
        };
        match error {
            CsvError::TagOrField { column, cell } if is_unique(&column) => {
                CsvError::UniqueText { column, cell }
            }
            error => error,
        }
    }

    fn read(head: &str, layout: CsvLayout, options: &CsvOptions) -> Result<Self, CsvError> {
        let zone = options.zone.as_deref().and_then(TimeZoneSpec::from_name);
        let source = Box::new(head.as_bytes());
        let mut reader = RowReader::new(source, layout, options, zone, CsvTable::lenient)?;
        let mut sample = Self::default();
        // An error only ends the sample. The first pass reports it.
        while let Ok(Some(kind)) = reader.next() {
            let row = &reader.row;
            // Without a time column, any row of text would count as units.
            if matches!(kind, RowKind::Units) && !row.table.time_columns.is_empty() {
                continue;
            }
            if sample.rows.is_empty() {
                sample.columns.clone_from(&row.table.columns);
                sample.measurement.clone_from(&row.series.measurement);
                sample.zone = Some(row.zone);
                sample.has_declared_tags = reader.has_declared_tags;
            }
            let names = row.table.columns.iter().map(|column| &column.name);
            if !names.eq(sample.columns.iter().map(|column| &column.name)) {
                sample.has_other_tables = true;
                break;
            }
            let cells = (0..sample.columns.len()).map(|index| shorten(row.record.cell(index)));
            sample.rows.push(cells.collect());
            let count = sample.rows.len();
            if count >= SAMPLE_ROWS || count * sample.columns.len() >= SAMPLE_CELLS {
                break;
            }
        }
        if sample.rows.is_empty() {
            sample.columns.clone_from(&reader.row.table.columns);
            sample.zone = Some(reader.row.zone);
        }
        Ok(sample)
    }

    fn describe_column(&self, index: usize, options: &CsvOptions) -> ColumnPreview {
        let column = &self.columns[index];
        let declared_type = column.field_type.or(match &column.syntax {
            CellSyntax::Inferred | CellSyntax::LineProtocol => None,
            CellSyntax::String => Some(FieldType::String),
            CellSyntax::Number(field_type, _) => Some(*field_type),
            CellSyntax::Boolean(..) => Some(FieldType::Boolean),
            CellSyntax::Duration => Some(FieldType::Integer),
        });
        let is_inferred = column.role == ColumnRole::Field && declared_type.is_none();
        let field_type = match column.role {
            ColumnRole::Field if is_inferred => {
                let profile = FieldProfile::from_sample(&self.rows, index, options);
                profile.infer_type().ok().flatten()
            }
            ColumnRole::Field => declared_type,
            ColumnRole::FieldValue => column.field_type,
            _ => None,
        };
        ColumnPreview {
            name: column.name.clone(),
            role: column.role,
            field_type,
            is_inferred,
        }
    }
}

/// The complete lines at the start of a text. Invalid UTF-8 is replaced, so that the table can be shown together with
/// the advice to choose an encoding.
pub(super) fn read_head(source: CsvSource<'_>) -> Result<String, CsvError> {
    let mut head = Vec::new();
    source.take(HEAD_BYTES).read_to_end(&mut head)?;
    if head.len() as u64 == HEAD_BYTES
        && let Some(end) = head.iter().rposition(|byte| *byte == b'\n')
    {
        head.truncate(end + 1);
    }
    Ok(String::from_utf8_lossy(&head).into_owned())
}

fn shorten(cell: &str) -> String {
    if cell.len() <= MAX_CELL_BYTES {
        return cell.to_string();
    }
    format!("{}…", &cell[..cell.floor_char_boundary(MAX_CELL_BYTES)])
}

fn zone_name(zone: TimeZoneSpec) -> String {
    match zone {
        TimeZoneSpec::Named(zone) => zone.name().to_string(),
        TimeZoneSpec::Fixed(0) => "UTC".to_string(),
        TimeZoneSpec::Fixed(seconds) => {
            let sign = if seconds < 0 { '-' } else { '+' };
            let minutes = seconds.unsigned_abs() / 60;
            format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60)
        }
    }
}
