//! Determines how to read a file, before anything is written.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Cursor, Read};

use super::header::{CsvLayout, HEAD_BYTES};
use super::overwrites::{ConflictCause, RowConflicts};
use super::points::PointReader;
use super::preview::{TableSample, read_head};
use super::row_lengths::ShortestRows;
use super::row_reader::RowReader;
use super::signed_numbers::SignedNumbers;
use super::split_time::SplitTime;
use super::survey::FileSurvey;
use super::table::{ColumnRole, CsvTable};
use super::time::TimeZoneSpec;
use super::time_columns::{self, Decision};
use super::value::NumberNotation;
use super::{CsvDialect, CsvError, CsvOptions, CsvSource, DecimalMark, skipped_names};

/// Describes how to read a file.
pub struct CsvPlan {
    pub(super) options: CsvOptions,
    layout: CsvLayout,
    skipped_names_note: Option<String>,
    time_note: Option<String>,
    explicit_zone: Option<TimeZoneSpec>,
    shortest_rows: ShortestRows,
    pub(super) survey: FileSurvey,
    pub(super) notation: NumberNotation,
}

impl CsvPlan {
    /// Runs the first pass over a UTF-8 text. `open` must return a reader positioned at the start of the text, and is
    /// called several times.
    ///
    /// # Errors
    /// When the text cannot be read or is ambiguous, or an option does not fit it.
    pub fn new<'a>(
        open: &dyn Fn() -> io::Result<CsvSource<'a>>,
        options: &CsvOptions,
    ) -> Result<Self, CsvError> {
        let as_given = Self::with_options(open, options);
        let Some(sample) = TableSample::read_plain_table(&read_head(open()?)?, options) else {
            return as_given;
        };

        let split_time = SplitTime::find(&sample, options);
        let decision = match (as_given, split_time) {
            (Ok(plan), None) => return Ok(plan),
            (Ok(plan), Some(split_time)) => {
                match split_time.after_success(plan.conflicts(open)?.is_some()) {
                    Some(decision) => decision,
                    None => return Ok(plan.with_time_note(split_time.warning())),
                }
            }
            (Err(error), split_time) => split_time
                .and_then(|split_time| split_time.after_failure(&error))
                .unwrap_or_else(|| time_columns::after_failure(&sample, options, error)),
        };

        let Decision { time, note } = decision?;
        let options = CsvOptions {
            time,
            ..options.clone()
        };
        let plan =
            Self::with_options(open, &options).map_err(|error| sample.without_bad_tag(error))?;
        Ok(plan.with_time_note(Some(note)))
    }

    fn with_time_note(self, time_note: Option<String>) -> Self {
        Self { time_note, ..self }
    }

    fn with_options<'a>(
        open: &dyn Fn() -> io::Result<CsvSource<'a>>,
        options: &CsvOptions,
    ) -> Result<Self, CsvError> {
        let explicit_zone = options.explicit_zone()?;

        let mut source = open()?;
        let mut head = Vec::new();
        source.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
        let layout = CsvLayout::detect(&head, options)?;
        let skipped_names_note = skipped_names::note(&head, layout, options);
        let source = BufReader::with_capacity(64 << 10, Cursor::new(head).chain(source));

        let new_reader = |source: CsvSource<'a>| {
            RowReader::new(source, layout, options, explicit_zone, CsvTable::new)
        };
        let mut reader = new_reader(Box::new(source))?;
        let mut survey = FileSurvey::run(&mut reader, options);
        let shortest_rows = reader.lengths.known;
        if !shortest_rows.is_empty() {
            // Rows that have turned out to be too long must not affect the result.
            let mut reader = new_reader(open()?)?;
            reader.lengths.resume(shortest_rows.clone());
            survey = FileSurvey::run(&mut reader, options);
        }
        let survey = survey?;

        // The other dialects are machine-generated and use a decimal point regardless of the user's locale. But if the
        // output of InfluxDB 1.x has another delimiter, a spreadsheet has saved it.
        let is_resaved = layout.dialect == CsvDialect::InfluxV1 && layout.delimiter != b',';
        let default_mark =
            (layout.dialect != CsvDialect::Plain && !is_resaved).then_some(DecimalMark::Point);
        let mark = options
            .decimal
            .map_or_else(|| survey.fields.infer_mark(default_mark), Ok)?;

        let plan = Self {
            options: options.clone(),
            layout,
            skipped_names_note,
            time_note: None,
            explicit_zone,
            shortest_rows,
            survey,
            notation: NumberNotation {
                mark,
                accounting: options.accounting,
            },
        };
        plan.check_missing_tags(open)?;
        Ok(plan)
    }

    /// Fails if no tags are declared and many rows conflict. One of the fields is then most likely a tag, such as a
    /// sensor number, or a part of the time. Storing it as a field would be a mistake that the user has to undo.
    fn check_missing_tags<'a>(
        &self,
        open: &dyn Fn() -> io::Result<CsvSource<'a>>,
    ) -> Result<(), CsvError> {
        let survey = &self.survey;
        if survey.has_declared_tags || survey.fields.profiles.len() < 2 {
            return Ok(());
        }
        match self.conflicts(open)? {
            Some(conflicts)
                if conflicts.cause != ConflictCause::ClockChange
                    && conflicts.rows * 10 >= survey.rows =>
            {
                Err(CsvError::Conflicts(conflicts))
            }
            _ => Ok(()),
        }
    }

    /// The rows that overwrite a different value. It reads the file only if there may be some.
    fn conflicts<'a>(
        &self,
        open: &dyn Fn() -> io::Result<CsvSource<'a>>,
    ) -> Result<Option<RowConflicts>, CsvError> {
        if self.survey.timeline.duplicate_filter.is_empty() {
            return Ok(None);
        }
        Ok(self.points(open()?)?.finish()?.overwrites.conflicts)
    }

    /// For each measurement, the columns that become fields although no option or annotation says so.
    #[must_use]
    pub fn undeclared_fields(&self) -> BTreeMap<&str, Vec<&str>> {
        let mut names: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for field in &self.survey.fields.profiles {
            if field.is_undeclared {
                names
                    .entry(&field.measurement)
                    .or_default()
                    .push(&field.name);
            }
        }
        names
    }

    pub(super) fn delimiter(&self) -> u8 {
        self.layout.delimiter
    }

    pub(super) fn reader<'a>(&'a self, source: CsvSource<'a>) -> Result<RowReader<'a>, CsvError> {
        let mut reader = RowReader::new(
            source,
            self.layout,
            &self.options,
            self.explicit_zone,
            CsvTable::new,
        )?;
        reader.lengths.resume(self.shortest_rows.clone());
        Ok(reader)
    }

    /// Notes for the user on how the file is read, such as skipped or renamed lines and columns.
    #[must_use]
    pub fn notes(&self) -> Vec<String> {
        let title_note = match self.layout.title_lines {
            0 => None,
            1 => Some("1 line above the header is skipped".to_string()),
            lines => Some(format!("{lines} lines above the header are skipped")),
        };
        // In the output of a database, such a text has been a text before.
        let units = self
            .signed_numbers()
            .filter(|_| self.layout.dialect != CsvDialect::Plain);
        let units_note = units.map(|units| units.to_string());
        title_note
            .into_iter()
            .chain(self.name_column_note())
            .chain(self.time_note.clone())
            .chain(self.survey.notes.0.iter().cloned())
            .chain(self.skipped_names_note.clone())
            .chain(self.separator_note())
            .chain(units_note)
            .collect()
    }

    /// Removes and returns the questions about values that can be stored, but probably not as they are meant. An import
    /// has no undo, so it must ask the first one instead of writing.
    pub fn take_doubts(&mut self) -> Vec<CsvError> {
        let units = self
            .signed_numbers()
            .filter(|_| self.layout.dialect == CsvDialect::Plain);
        let mut doubts = std::mem::take(&mut self.survey.doubts);
        doubts.extend(units);
        doubts
    }

    fn signed_numbers(&self) -> Option<CsvError> {
        SignedNumbers::find(&self.survey.fields.profiles).map(CsvError::UnitOrText)
    }

    /// Returns true if a field of this name is stored as a number.
    pub(crate) fn is_numeric(&self, name: &str) -> bool {
        self.survey.fields.numeric().any(|field| field.name == name)
    }

    /// The name and the role of the column at a position, and whether an option gives it a type.
    pub(crate) fn column(&self, index: usize) -> Option<(&str, ColumnRole, bool)> {
        let column = self.survey.columns.get(index)?;
        Some((&column.name, column.role, column.field_type.is_some()))
    }

    /// Tells the user what becomes of the column `name`, if neither the header nor an option settles that.
    fn name_column_note(&self) -> Option<String> {
        let options = &self.options;
        let is_settled = options.measurement.is_some()
            || options.measurement_column.is_some()
            || options
                .assigned_roles()
                .any(|(_, name, _)| name.eq_ignore_ascii_case("name"));
        let note = if self.layout.dialect == CsvDialect::Plain {
            "column \"name\" is stored as a field; if the file comes from InfluxDB, use --measurement-column 'name'"
        } else {
            "column \"name\" is assumed to hold the measurement, as in CSV from InfluxDB; use --tags to read a plain table"
        };
        (self.layout.has_resaved_header && !is_settled).then(|| note.to_string())
    }

    /// Tells the user how an ambiguous separator was interpreted, since a wrong guess is off by a factor of 1,000.
    fn separator_note(&self) -> Option<String> {
        if self.options.decimal.is_some() {
            return None;
        }
        let mut fields = self.survey.fields.numeric();
        fields.find_map(|field| {
            let (cell, meaning) = field.inferred_separator(self.notation.mark)?;
            Some(format!(
                "column {:?}: the separator in {cell} is assumed to mark {meaning}; use --decimal to override",
                field.name
            ))
        })
    }

    /// Reads the text again and returns its points.
    ///
    /// # Errors
    /// When the text cannot be read.
    pub fn points<'a>(&'a self, source: CsvSource<'a>) -> Result<PointReader<'a>, CsvError> {
        PointReader::new(self, source)
    }
}
