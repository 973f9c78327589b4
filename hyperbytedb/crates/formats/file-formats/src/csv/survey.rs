//! The first pass over a file: examines every row to determine how times, numbers and fields are written.

use super::error::{excerpt, list_columns};
use super::fields::{FieldCache, FieldProfile, FieldProfiles};
use super::row_buffer::{FieldCell, RowBuffer};
use super::row_reader::{ImportNotes, RowKind, RowReader};
use super::suggest::{is_date, is_time_of_day};
use super::table::{ColumnRole, CsvColumn};
use super::time::{QualifierCheck, TimeDetector, TimeParser, TimeZoneSpec, Timeline};
use super::{CsvError, CsvOptions, RowError};

/// The result of the first pass.
pub(super) struct FileSurvey {
    /// The number of rows, including invalid ones and rows of units.
    pub(super) rows: u64,
    pub(super) time_parser: TimeParser,
    pub(super) timeline: Timeline,
    /// The zone of the last table.
    pub(super) zone: TimeZoneSpec,
    pub(super) fields: FieldProfiles,
    pub(super) has_declared_tags: bool,
    /// True if rows of units are skipped. In a file without numbers, they cannot be told apart from data rows whose
    /// time is missing.
    pub(super) skips_units: bool,
    pub(super) notes: ImportNotes,
    /// The questions about times that can be read, but probably not as they are meant.
    pub(super) doubts: Vec<CsvError>,
    /// The columns of the last table.
    pub(super) columns: Vec<CsvColumn>,
}

/// Collects the field profiles during the first pass.
struct FieldSurvey<'a> {
    options: &'a CsvOptions,
    fields: FieldProfiles,
    cache: FieldCache,
    /// Adjacent missing-value markers, rejoined with a comma. The user may have meant a single number with a decimal
    /// comma, such as `-999,9`.
    split_markers: Vec<String>,
}

impl FileSurvey {
    pub(super) fn run(reader: &mut RowReader<'_>, options: &CsvOptions) -> Result<Self, CsvError> {
        let mut detector = TimeDetector::new(options)?;
        let mut field_survey = FieldSurvey::new(options);
        let mut qualifiers = QualifierCheck::default();
        let mut rows = 0;
        let mut has_data = false;
        let mut first_invalid: Option<(u64, RowError)> = None;
        let mut unit_notes = ImportNotes::default();

        while let Some(kind) = reader.next()? {
            let row = &reader.row;
            rows += 1;
            match kind {
                RowKind::Data => {
                    has_data = true;
                    // Ignore rows without a valid time, so that a row of totals cannot affect the field types.
                    if detector.observe(row)? {
                        field_survey.observe(row)?;
                        qualifiers.observe(row, options);
                    }
                }
                RowKind::Units => unit_notes.add(units_note(row)),
                RowKind::Invalid(error) => {
                    first_invalid.get_or_insert((row.record.line, error));
                }
            }
        }

        let mut fields = field_survey.fields;
        check_option_names(reader, &fields)?;
        if !has_data && let Some((line, error)) = first_invalid {
            return Err(CsvError::NoValidRow { line, error });
        }

        let (time_parser, mut timeline) = detector.finish(reader.row.table.time_name())?;
        if fields.profiles.is_empty() {
            return Err(CsvError::NoRows);
        }

        let zone_doubt = qualifiers.finish(timeline.lacks_zone == Some(true))?;
        if !reader.has_declared_tags {
            check_untyped_text(&fields)?;
        }
        fields.infer_types()?;
        fields.check_units()?;

        if options.ambiguous_time.is_none()
            && let Some(line) = timeline.repeated_hours.first_unresolved_line()
        {
            return Err(CsvError::RepeatedHour { line });
        }

        let skips_units = fields.numeric().next().is_some() || !options.columns.is_empty();
        let mut notes = std::mem::take(&mut reader.notes);
        unit_notes
            .0
            .into_iter()
            .filter(|_| skips_units)
            .chain(timeline.note.clone())
            .for_each(|note| notes.add(note));

        Ok(Self {
            doubts: timeline
                .doubt
                .take()
                .into_iter()
                .chain(zone_doubt)
                .collect(),
            columns: reader.row.table.columns.clone(),
            rows,
            time_parser,
            timeline,
            zone: reader.row.zone,
            fields,
            has_declared_tags: reader.has_declared_tags,
            skips_units,
            notes,
        })
    }
}

impl<'a> FieldSurvey<'a> {
    fn new(options: &'a CsvOptions) -> Self {
        let is_digit = |ch: char| ch.is_ascii_digit();
        let pairs = options
            .missing
            .windows(2)
            .filter(|pair| pair[0].ends_with(is_digit) && pair[1].starts_with(is_digit));
        Self {
            options,
            fields: FieldProfiles::default(),
            cache: FieldCache::default(),
            split_markers: pairs.map(|pair| pair.join(",")).collect(),
        }
    }

    fn observe(&mut self, row: &RowBuffer<'_>) -> Result<(), CsvError> {
        let measurement = &row.series.measurement;
        for cell in row.field_cells().filter(|cell| !row.is_missing(cell.text)) {
            if self
                .split_markers
                .iter()
                .any(|marker| marker == cell.text.trim())
            {
                let reason = format!(
                    "the comma splits this into two markers, but the file contains it as one number; write it as '{}'",
                    cell.text.trim().replace(',', "\\,")
                );
                return Err(CsvError::invalid_option(
                    "missing",
                    cell.text.trim(),
                    reason,
                ));
            }
            let existing_index =
                self.fields
                    .find(&mut self.cache, cell.index, measurement, cell.name);
            let index = existing_index.unwrap_or_else(|| {
                let type_option = self.options.types.iter().find(|(name, _)| {
                    cell.column.role == ColumnRole::FieldValue && name.trim() == cell.name
                });
                let explicit_type = type_option
                    .map(|(_, field_type)| *field_type)
                    .or(cell.column.field_type);
                self.fields.insert(measurement, cell.name, explicit_type)
            });

            let profile = &mut self.fields.profiles[index];
            profile.is_undeclared |= cell.column.is_undeclared_field();
            if cell.column.syntax.is_inferred(cell.text) {
                observe_cell(profile, row, &cell, self.options);
            }
        }
        Ok(())
    }
}

fn observe_cell(
    profile: &mut FieldProfile,
    row: &RowBuffer<'_>,
    cell: &FieldCell<'_>,
    options: &CsvOptions,
) {
    let line = row.record.line;
    let quantity = row.quantity(cell, profile.field_type);
    let text = quantity.as_ref().map_or(cell.text, |it| &it.number);
    if quantity.is_some() && row.is_missing(text) {
        return;
    }

    if options.strips_units {
        let unit = quantity.as_ref().map(|it| it.unit.as_str());
        profile.units.observe(line, cell.text, unit);
    }
    if cell.is_number_cell {
        profile.observe_number_cell();
    } else {
        profile.observe(line, text, options);
    }
}

fn units_note(row: &RowBuffer<'_>) -> String {
    let cells: Vec<&str> = row.record.cells().collect();
    format!(
        "line {} has no time and no numbers, and is skipped as part of the header: {:?}",
        row.record.line,
        excerpt(&cells.join(","))
    )
}

/// Fails if an option names a column that no table has.
fn check_option_names(reader: &RowReader<'_>, fields: &FieldProfiles) -> Result<(), CsvError> {
    let is_field = |name: &str| {
        fields
            .profiles
            .iter()
            .any(|field| field.name == name.trim())
    };
    match reader
        .unmatched_names
        .iter()
        .find(|(option, name)| *option != "types" || !is_field(name))
    {
        Some((option, name)) => Err(CsvError::UnknownColumn {
            option,
            name: (*name).to_string(),
            columns: list_columns(&reader.row.table.names()),
        }),
        None => Ok(()),
    }
}

/// Fails if a text column may be a tag. If it were stored as a field, rows of different series would overwrite each
/// other.
fn check_untyped_text(fields: &FieldProfiles) -> Result<(), CsvError> {
    // Numbers with a unit get a question of their own.
    let mut texts = fields
        .profiles
        .iter()
        .filter(|field| field.number_with_sign().is_none());
    let Some((column, cell)) =
        texts.find_map(|field| Some((field.name.clone(), field.untyped_text()?.clone())))
    else {
        return Ok(());
    };

    // The usual advice would make a series of each time.
    if is_time_of_day(&cell.value) || is_date(&cell.value) {
        return Err(CsvError::TimeOrField {
            column,
            cell,
            time: None,
        });
    }
    Err(CsvError::TagOrField { column, cell })
}
