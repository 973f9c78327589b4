//! The last pass over a file: converts rows to line protocol.

use points::FieldType;
use points::line_protocol::{FieldValue, write_line};

use super::error::excerpt;
use super::fields::FieldCache;
use super::overwrites::OverwriteCounter;
use super::row_buffer::RowBuffer;
use super::row_reader::{RowKind, RowReader};
use super::time::{ParsedTime, TimeError, TimeOccurrence};
use super::value::CellSyntax;
use super::{CsvError, CsvPlan, CsvSource, DecimalMark, OverwriteStats, RowError};

/// The line number of a row, and the error if the row is not a point.
pub type ConvertedRow = (u64, Result<(), RowError>);

/// Counts the rows of a file by outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RowCounts {
    /// All data rows.
    pub rows: u64,
    /// The rows that became a line of line protocol.
    pub converted_rows: u64,
    /// The rows with a valid time but no values.
    pub empty_rows: u64,
    /// The values in converted rows.
    pub values: u64,
    /// The cells that hold NaN or a missing-value marker.
    pub missing_values: u64,
    pub has_unsigned_values: bool,
}

/// The row counts and the overwrites of a file.
#[derive(Debug, Default)]
pub struct CsvCounts {
    pub rows: RowCounts,
    pub overwrites: OverwriteStats,
}

/// Reads the points of a file as line protocol.
pub struct PointReader<'a> {
    reader: RowReader<'a>,
    overwrites: OverwriteCounter,
    converter: RowConverter<'a>,
    /// The number of rows that the first pass counted and this pass has not read yet.
    remaining_rows: u64,
    counts: RowCounts,
}

impl<'a> PointReader<'a> {
    pub(super) fn new(plan: &'a CsvPlan, source: CsvSource<'a>) -> Result<Self, CsvError> {
        Ok(Self {
            reader: plan.reader(source)?,
            overwrites: OverwriteCounter::new(),
            converter: RowConverter {
                plan,
                cache: FieldCache::default(),
            },
            remaining_rows: plan.survey.rows,
            counts: RowCounts::default(),
        })
    }

    /// Appends the next point as a line. An invalid row appends nothing. `None` at the end of the file.
    ///
    /// # Errors
    /// When the file cannot be read any further, or has changed since the first pass.
    pub fn next(&mut self, out: &mut Vec<u8>) -> Result<Option<ConvertedRow>, CsvError> {
        while let Some(kind) = self.reader.next()? {
            self.remaining_rows = self
                .remaining_rows
                .checked_sub(1)
                .ok_or(CsvError::FileChanged)?;

            let row = &self.reader.row;
            let time = match kind {
                RowKind::Data => self.converter.time(row),
                RowKind::Units if self.converter.plan.survey.skips_units => continue,
                RowKind::Units => Err(RowError::NoTime),
                RowKind::Invalid(error) => Err(error),
            };

            self.counts.rows += 1;
            let (time, values) =
                match time.and_then(|time| Ok((time, self.converter.write(row, time, out)?))) {
                    Ok(converted) => converted,
                    Err(error) => return Ok(Some((row.record.line, Err(error)))),
                };

            self.counts.missing_values += values.missing_count;
            if values.stored.is_empty() {
                self.counts.empty_rows += 1;
                continue;
            }

            if self
                .converter
                .plan
                .survey
                .timeline
                .duplicate_filter
                .contains(row.series.hash, time)
            {
                self.overwrites
                    .push(row.series.hash, time, row.record.line, &values.stored)?;
            }

            self.counts.converted_rows += 1;
            self.counts.values += values.stored.len() as u64;
            self.counts.has_unsigned_values |= values
                .stored
                .iter()
                .any(|(_, value)| matches!(value, FieldValue::Unsigned(_)));
            return Ok(Some((row.record.line, Ok(()))));
        }

        if self.remaining_rows > 0 {
            Err(CsvError::FileChanged)
        } else {
            Ok(None)
        }
    }

    /// Appends the row that [`PointReader::next`] has just rejected, as a line of CSV.
    pub fn append_row(&self, out: &mut Vec<u8>) {
        let row = &self.reader.row;
        let delimiter = self.converter.plan.delimiter();
        // Annotations append their cells to those of the file.
        let has_added_cells = row.table.columns.len() > row.table.width
            && row.record.len() == row.table.columns.len();
        let width = if has_added_cells {
            row.table.width
        } else {
            row.record.len()
        };

        for (index, cell) in row.record.cells().take(width).enumerate() {
            if index > 0 {
                out.push(delimiter);
            }
            if cell.contains([char::from(delimiter), '"', '\n', '\r']) {
                out.extend_from_slice(format!("\"{}\"", cell.replace('"', "\"\"")).as_bytes());
            } else {
                out.extend_from_slice(cell.as_bytes());
            }
        }
        out.push(b'\n');
    }

    /// Reads the remaining rows without returning them, and returns the counts for the whole file. Call it only once.
    ///
    /// # Errors
    /// Like [`PointReader::next`].
    pub fn finish(&mut self) -> Result<CsvCounts, CsvError> {
        let mut line = Vec::new();
        while self.next(&mut line)?.is_some() {
            line.clear();
        }
        let survey = &self.converter.plan.survey;
        let counter = std::mem::replace(&mut self.overwrites, OverwriteCounter::new());
        Ok(CsvCounts {
            rows: self.counts,
            overwrites: counter.finish(survey.zone, survey.timeline.has_time_of_day)?,
        })
    }
}

/// The values of a row.
struct RowValues<'a> {
    stored: Vec<(&'a str, FieldValue<'a>)>,
    missing_count: u64,
}

/// Converts rows according to a plan.
struct RowConverter<'a> {
    plan: &'a CsvPlan,
    cache: FieldCache,
}

impl RowConverter<'_> {
    /// The time of a row in nanoseconds since 1970.
    fn time(&self, row: &RowBuffer<'_>) -> Result<i64, RowError> {
        let survey = &self.plan.survey;
        let unreadable = || RowError::InvalidTime(excerpt(row.time()));
        match survey.time_parser.parse(row) {
            Ok(ParsedTime::Exact(time)) => Ok(time),
            Ok(ParsedTime::Repeated { earlier, later, .. }) => {
                let occurrence_by_order = survey
                    .timeline
                    .repeated_hours
                    .occurrence(row.sequence_id(), row.record.line);
                match occurrence_by_order
                    .or(self.plan.options.ambiguous_time)
                    .ok_or_else(unreadable)?
                {
                    TimeOccurrence::Earlier => Ok(earlier),
                    TimeOccurrence::Later => Ok(later),
                }
            }
            Err(TimeError::Nonexistent) => Err(RowError::NonexistentTime(excerpt(row.time()))),
            Err(TimeError::Unreadable | TimeError::WrongAbbreviation) => Err(unreadable()),
        }
    }

    /// Appends the line of a row, unless it has no values, and returns its values.
    fn write<'r>(
        &mut self,
        row: &'r RowBuffer<'_>,
        time: i64,
        out: &mut Vec<u8>,
    ) -> Result<RowValues<'r>, RowError> {
        let fields = &self.plan.survey.fields;
        let series = &row.series;
        let mut values = RowValues {
            stored: Vec::with_capacity(row.table.fields.len()),
            missing_count: row.missing_tags,
        };

        for cell in row.field_cells() {
            if row.is_missing(cell.text) {
                values.missing_count += 1;
                continue;
            }
            if cell.name.is_empty() {
                return Err(RowError::NoFieldName);
            }

            let field = fields
                .find(&mut self.cache, cell.index, &series.measurement, cell.name)
                .map(|index| &fields.profiles[index]);
            let has_explicit_type = field.is_some_and(|field| field.has_explicit_type);
            let syntax = match &cell.column.syntax {
                CellSyntax::LineProtocol if has_explicit_type => &CellSyntax::Inferred,
                syntax => syntax,
            };

            // A file may hold several tables. A type inferred from one must not override a type annotation in another.
            let mut field_type = field.and_then(|field| field.field_type);
            if field_type.is_some() && !has_explicit_type && !syntax.is_inferred(cell.text) {
                field_type = None;
            }

            let mut notation = self.plan.notation;
            if cell.is_number_cell {
                notation.mark = DecimalMark::Point;
            }

            let parsed = match row.quantity(&cell, field_type) {
                Some(quantity) if row.is_missing(&quantity.number) => Ok(None),
                Some(quantity) => {
                    notation.parse(&quantity.number, field_type.unwrap_or(FieldType::Float))
                }
                None => syntax.parse(cell.text, field_type, notation),
            };
            match parsed {
                Ok(Some(value)) => values.stored.push((cell.name, value)),
                Ok(None) => values.missing_count += 1,
                Err(expected) => {
                    let column = cell.name.to_string();
                    let value = excerpt(cell.text);
                    return Err(RowError::InvalidValue {
                        column,
                        value,
                        expected,
                    });
                }
            }
        }

        if !values.stored.is_empty() {
            write_line(
                out,
                &series.measurement,
                &series.tags,
                values.stored.iter().copied(),
                Some(time),
            )?;
            out.push(b'\n');
        }
        Ok(values)
    }
}
