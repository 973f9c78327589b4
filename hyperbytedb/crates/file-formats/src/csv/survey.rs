//! The first pass over a file: examines every row to determine how times, numbers and fields are written.

use super::error::excerpt;
use super::fields::{Field, FieldCache, Fields};
use super::row::RowBuffer;
use super::rows::{Notes, RowKind, RowReader};
use super::table::Role;
use super::time::{TimeDetector, TimeParser, Timeline, Zone};
use super::{CsvError, CsvOptions, RowError};

/// The result of the first pass.
pub(super) struct Survey {
    /// The number of rows, including invalid ones and rows of units.
    pub(super) rows: u64,
    pub(super) times: TimeParser,
    pub(super) timeline: Timeline,
    /// The zone of the last table.
    pub(super) zone: Zone,
    pub(super) fields: Fields,
    pub(super) knows_tags: bool,
    /// True if rows of units are skipped. In a file without numbers they look like rows that lack a time.
    pub(super) skips_units: bool,
    pub(super) notes: Notes,
}

/// Collects the values of fields.
struct FieldSurvey<'a> {
    options: &'a CsvOptions,
    fields: Fields,
    cache: FieldCache,
    /// Pairs of missing-value markers that may be one number with a decimal comma, such as `-999,9`.
    split_markers: Vec<String>,
}

impl Survey {
    pub(super) fn run(mut reader: RowReader<'_>, options: &CsvOptions) -> Result<Self, CsvError> {
        let mut detector = TimeDetector::new(options)?;
        let mut values = FieldSurvey::new(options);
        let (mut rows, mut has_data) = (0, false);
        let mut first_invalid: Option<(u64, RowError)> = None;
        let mut unit_notes = Notes::default();
        while let Some(kind) = reader.next()? {
            let row = &reader.row;
            rows += 1;
            match kind {
                RowKind::Data => {
                    has_data = true;
                    // A row of totals must not decide the type of a field.
                    if detector.observe(row)? {
                        values.observe(row)?;
                    }
                }
                RowKind::Units => unit_notes.add(units_note(row)),
                RowKind::Invalid(error) => {
                    first_invalid.get_or_insert((row.record.line, error));
                }
            }
        }
        let mut fields = values.fields;
        check_option_names(&reader, &fields)?;
        if let Some((line, error)) = first_invalid.filter(|_| !has_data) {
            return Err(CsvError::NoValidRow { line, error });
        }
        let (times, timeline) = detector.finish(reader.row.table.time_name())?;
        if fields.all.is_empty() {
            return Err(CsvError::Empty);
        }
        if !reader.knows_tags {
            check_untyped_text(&fields)?;
        }
        fields.infer_types()?;
        if let Some(line) = timeline
            .repeated_hours
            .first_unresolved_line()
            .filter(|_| options.ambiguous_time.is_none())
        {
            return Err(CsvError::RepeatedHour { line });
        }
        let skips_units = fields.numeric().next().is_some() || !options.columns.is_empty();
        let mut notes = reader.notes;
        unit_notes
            .0
            .into_iter()
            .filter(|_| skips_units)
            .for_each(|note| notes.add(note));
        Ok(Self {
            rows,
            times,
            timeline,
            zone: reader.row.zone,
            fields,
            knows_tags: reader.knows_tags,
            skips_units,
            notes,
        })
    }
}

impl<'a> FieldSurvey<'a> {
    fn new(options: &'a CsvOptions) -> Self {
        let is_digit = |letter: char| letter.is_ascii_digit();
        let pairs = options
            .missing
            .windows(2)
            .filter(|pair| pair[0].ends_with(is_digit) && pair[1].starts_with(is_digit));
        Self {
            options,
            fields: Fields::default(),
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
                return Err(CsvError::option("missing", cell.text.trim(), reason));
            }
            let known = self
                .fields
                .find(&mut self.cache, cell.index, measurement, cell.name);
            let index = known.unwrap_or_else(|| {
                let by_name = self.options.types.iter().find(|(name, _)| {
                    cell.column.role == Role::FieldValue && name.trim() == cell.name
                });
                let given = by_name
                    .map(|(_, field_type)| *field_type)
                    .or(cell.column.field_type);
                self.fields.insert(measurement, cell.name, given)
            });
            if cell.column.syntax.is_inferred(cell.text) {
                self.fields.all[index].observe(row.record.line, cell.text, self.options);
            }
        }
        Ok(())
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
fn check_option_names(reader: &RowReader<'_>, fields: &Fields) -> Result<(), CsvError> {
    let is_field = |name: &str| fields.all.iter().any(|field| field.name == name.trim());
    match reader
        .unmatched_names
        .iter()
        .find(|(option, name)| *option != "types" || !is_field(name))
    {
        Some((option, name)) => Err(CsvError::UnknownColumn {
            option,
            name: (*name).to_string(),
            columns: reader.row.table.names().join(", "),
        }),
        None => Ok(()),
    }
}

/// Fails if a column of text may be a tag. Stored as a field, it would let the rows of different series replace each
/// other.
fn check_untyped_text(fields: &Fields) -> Result<(), CsvError> {
    let text = |field: &Field| Some((field.name.clone(), field.untyped_text()?.clone()));
    match fields.all.iter().find_map(text) {
        Some((column, cell)) => Err(CsvError::TagOrField { column, cell }),
        None => Ok(()),
    }
}
