//! The series, the time and the field cells of the current row.

use points::FieldType;

use super::error::excerpt;
use super::number::without_zero_fraction;
use super::record::{MAX_RECORD_BYTES, Record};
use super::series::{RowSeries, hash, parse_tags};
use super::table::{ColumnRole, CsvColumn, CsvTable, TemplatePart, with_plain_spaces};
use super::time::{TimeZoneSpec, period_start};
use super::units::Quantity;
use super::value::{CellSyntax, unescape_literal};
use super::{CsvDialect, CsvError, CsvOptions, RowError};

/// A cell that holds a field value.
pub(super) struct FieldCell<'a> {
    pub(super) index: usize,
    pub(super) column: &'a CsvColumn,
    /// The name of the field.
    pub(super) name: &'a str,
    pub(super) text: &'a str,
    /// True if a workbook has stored the value as a number.
    pub(super) is_number_cell: bool,
}

/// Holds the current row, and reuses its memory for the next one.
pub(super) struct RowBuffer<'a> {
    dialect: CsvDialect,
    options: &'a CsvOptions,
    pub(super) table: CsvTable,
    /// The time zone for times that do not specify one.
    pub(super) zone: TimeZoneSpec,
    /// False if that zone is only the default.
    pub(super) has_given_zone: bool,
    /// The measurement and tags from the comment above the header.
    pub(super) table_series: Option<(String, Vec<(String, String)>)>,
    pub(super) record: Record,
    pub(super) series: RowSeries,
    /// The number of tags that are marked as missing.
    pub(super) missing_tags: u64,
    /// The cells that `series` was built from. Most rows have the same cells as the previous row.
    series_cells: String,
    /// The first measurement in the file that `--measurement` overrides.
    replaced_measurement: Option<String>,
    /// The columns whose cells get a default value or are unescaped.
    computed_columns: Vec<usize>,
    time: String,
    scratch: String,
}

impl<'a> RowBuffer<'a> {
    pub(super) fn new(dialect: CsvDialect, options: &'a CsvOptions) -> Self {
        Self {
            dialect,
            options,
            table: CsvTable::default(),
            zone: TimeZoneSpec::UTC,
            has_given_zone: false,
            table_series: None,
            record: Record::default(),
            series: RowSeries::default(),
            missing_tags: 0,
            series_cells: String::new(),
            replaced_measurement: None,
            computed_columns: Vec::new(),
            time: String::new(),
            scratch: String::new(),
        }
    }

    pub(super) fn set_table(&mut self, table: CsvTable) -> Result<(), CsvError> {
        let is_computed = |column: &CsvColumn| {
            !column.default.is_empty()
                || column.syntax == CellSyntax::LineProtocol && column.role == ColumnRole::Field
        };
        self.computed_columns = (0..table.columns.len())
            .filter(|index| is_computed(&table.columns[*index]))
            .collect();
        self.series_cells.clear();
        let has_option =
            self.options.measurement.is_some() || self.options.default_measurement.is_some();
        let has_measurement =
            has_option || table.measurement.is_some() || self.table_series.is_some();
        self.table = table;
        if has_measurement {
            Ok(())
        } else {
            Err(CsvError::NoMeasurement)
        }
    }

    /// Derives the series and the time from the record. The outer error concerns the file, the inner one the row.
    pub(super) fn prepare(&mut self) -> Result<Result<(), RowError>, CsvError> {
        self.compute_cells()?;
        let time = self.join_time();
        self.update_series()?;
        if self.series.measurement.is_empty() {
            return Ok(time.and(Err(RowError::NoMeasurement)));
        }
        Ok(time)
    }

    fn compute_cells(&mut self) -> Result<(), CsvError> {
        for &index in &self.computed_columns {
            let column = &self.table.columns[index];
            let cell = self.record.cell(index);
            if cell.is_empty() {
                self.record.set(index, &column.default);
            } else if column.syntax == CellSyntax::LineProtocol
                && let Some(literal) = unescape_literal(cell)
            {
                self.record.set(index, &literal);
            }
        }
        // Limit the total size: if templates refer to each other, each annotation can double the size of the row.
        let mut computed_bytes = 0;
        for (index, parts) in &self.table.templates {
            self.scratch.clear();
            for part in parts {
                let text = match part {
                    TemplatePart::Text(text) => text.as_str(),
                    TemplatePart::Column(index) => self.record.cell(*index),
                };
                computed_bytes += text.len();
                if computed_bytes > MAX_RECORD_BYTES {
                    return Err(CsvError::ConcatTooLong {
                        line: self.record.line,
                    });
                }
                self.scratch.push_str(text);
            }
            self.record.set(*index, &self.scratch);
        }
        Ok(())
    }

    fn join_time(&mut self) -> Result<(), RowError> {
        self.time.clear();
        let mut is_complete = true;
        for index in &self.table.time_columns {
            let part = self.record.cell(*index).trim();
            is_complete &= !part.is_empty();
            if !self.time.is_empty() {
                self.time.push(' ');
            }
            self.time.push_str(&with_plain_spaces(part));
        }
        if !is_complete {
            return Err(RowError::NoTime);
        }
        if self.options.period_start {
            let start = period_start(&self.time)
                .ok_or_else(|| RowError::InvalidPeriod(excerpt(&self.time)))?;
            self.time = start;
        }
        Ok(())
    }

    fn update_series(&mut self) -> Result<(), CsvError> {
        self.scratch.clear();
        self.scratch.push('\0');
        for index in self.table.measurement.iter().chain(&self.table.tags) {
            let terminator = if self.record.is_quoted(*index) {
                "\0\""
            } else {
                "\0"
            };
            self.scratch.extend([self.record.cell(*index), terminator]);
        }

        // The series depends only on these cells, so it is built again only when they change.
        if self.scratch == self.series_cells {
            return Ok(());
        }
        std::mem::swap(&mut self.scratch, &mut self.series_cells);

        let mut series = std::mem::take(&mut self.series);
        self.check_replaced_measurement()?;
        let default = self.options.default_measurement.as_deref();
        series.begin(
            self.options
                .measurement
                .as_deref()
                .or(self.file_measurement())
                .or(default)
                .unwrap_or_default(),
        );

        for (key, value) in self.table_series.iter().flat_map(|(_, tags)| tags) {
            series.push_tag(key, value);
        }

        let tags = self.table.tags.iter();
        self.missing_tags = tags
            .filter(|index| self.is_missing(self.record.cell(**index)))
            .count() as u64;

        for &index in &self.table.tags {
            let Some(text) = self
                .present_cell(index)
                .filter(|text| !text.is_empty() && !self.is_missing(text))
            else {
                continue;
            };
            match &self.table.columns[index] {
                column if column.role == ColumnRole::Tag => series.push_tag(&column.name, text),
                _ => parse_tags(text)
                    .iter()
                    .for_each(|(key, value)| series.push_tag(key, value)),
            }
        }

        series.finish();
        self.series = series;
        Ok(())
    }

    /// The measurement of this row according to the file; `None` if the table has none.
    fn file_measurement(&self) -> Option<&str> {
        let from_cell = self.table.measurement.map(|index| self.record.cell(index));
        from_cell.or(self
            .table_series
            .as_ref()
            .map(|(measurement, _)| measurement.as_str()))
    }

    /// Fails if the file has several measurements and `--measurement` is set, since the option would merge them.
    fn check_replaced_measurement(&mut self) -> Result<(), CsvError> {
        let replaced = self
            .file_measurement()
            .filter(|name| !name.is_empty() && self.options.measurement.is_some());
        match (replaced, &self.replaced_measurement) {
            (Some(name), None) => self.replaced_measurement = Some(name.to_string()),
            (Some(name), Some(first)) if name != first => {
                return Err(CsvError::SeveralMeasurements(
                    first.clone(),
                    name.to_string(),
                ));
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn time(&self) -> &str {
        &self.time
    }

    /// Identifies the time sequence that this row belongs to. That is the row's series, combined with its field name if
    /// the table has a `_field` column.
    pub(super) fn sequence_id(&self) -> u64 {
        match self.table.field_name {
            Some(index) => hash((self.series.hash, self.record.cell(index))),
            None => self.series.hash,
        }
    }

    /// The text of a cell; `None` if the dialect treats it as empty.
    fn present_cell(&self, index: usize) -> Option<&str> {
        let text = self.record.cell(index);
        let is_empty = match self.dialect {
            CsvDialect::Plain => text.trim_start().is_empty(),
            CsvDialect::Annotated | CsvDialect::InfluxV1 => text.is_empty(),
            CsvDialect::QueryOutput => matches!(text, "" | "-") && !self.record.is_quoted(index),
        };
        (!is_empty).then_some(text)
    }

    /// Returns true if this text is one of the missing-value markers in the options.
    pub(super) fn is_missing(&self, text: &str) -> bool {
        let mut markers = self.options.missing.iter();
        markers.any(|marker| without_zero_fraction(marker) == without_zero_fraction(text.trim()))
    }

    /// The number and the unit of a cell, if its unit is to be stripped. `field_type` is that of its field, if known.
    pub(super) fn quantity(
        &self,
        cell: &FieldCell<'_>,
        field_type: Option<FieldType>,
    ) -> Option<Quantity> {
        let is_text = matches!(field_type, Some(FieldType::String | FieldType::Boolean));
        if !self.options.strips_units || is_text || !cell.column.syntax.is_inferred(cell.text) {
            return None;
        }
        Quantity::parse(cell.text)
    }

    /// The non-empty field cells.
    pub(super) fn field_cells(&self) -> impl Iterator<Item = FieldCell<'_>> {
        self.table.fields.iter().filter_map(|&index| {
            let column = &self.table.columns[index];
            let name = match (column.role, self.table.field_name) {
                (ColumnRole::FieldValue, Some(name_index)) => self.record.cell(name_index),
                (ColumnRole::FieldValue, None) => "value",
                _ => &column.name,
            };
            let text = self.present_cell(index)?;
            Some(FieldCell {
                index,
                column,
                name,
                text,
                is_number_cell: self.options.sheet.is_some() && !self.record.is_quoted(index),
            })
        })
    }
}
