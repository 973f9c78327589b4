//! Reads the rows of a file, and applies the headers and annotations between them.

use super::annotations::{AnnotationScope, Annotations, is_annotation};
use super::error::RowError;
use super::header::{CsvLayout, MAX_UNIT_ROWS, resembles_time};
use super::number::NumberShape;
use super::record::{Record, RecordReader};
use super::row_buffer::RowBuffer;
use super::row_lengths::RowLengths;
use super::series::parse_series;
use super::table::{
    ColumnRole, CsvColumn, CsvTable, constant_tag, find_column, is_time_name, plain_columns,
};
use super::time::TimeZoneSpec;
use super::{CsvDialect, CsvError, CsvOptions, CsvSource};

/// The maximum number of notes.
const MAX_NOTES: usize = 20;

/// Builds the table below a header: [`CsvTable::new`] or [`CsvTable::lenient`].
type TableBuilder = fn(Vec<CsvColumn>, usize, &CsvOptions) -> Result<CsvTable, CsvError>;

/// A row that is neither a header nor an annotation.
#[derive(Debug)]
pub(super) enum RowKind {
    Data,
    /// A row of units: text without a time, directly below the header.
    Units,
    Invalid(RowError),
}

/// Notes for the user on how a file is read.
#[derive(Debug, Default)]
pub(super) struct ImportNotes(pub(super) Vec<String>);

impl ImportNotes {
    pub(super) fn add(&mut self, note: String) {
        if self.0.len() < MAX_NOTES && !self.0.contains(&note) {
            self.0.push(note);
        }
    }
}

/// The parser's state for the current table.
#[derive(Default)]
struct TableState {
    header: Vec<String>,
    /// The number of columns up to the last one with a name. Many programs end each row with a delimiter.
    named_width: usize,
    unit_rows: Vec<Vec<String>>,
    /// The columns whose note has not been reported yet. A note is reported when its column first has a value.
    pending_notes: Vec<usize>,
    has_data: bool,
    has_short_rows: bool,
    /// The line of a row that contains names but no time. If data follows, it was the header of an unknown table.
    possible_header: Option<u64>,
}

pub(super) struct RowReader<'a> {
    records: RecordReader<'a>,
    dialect: CsvDialect,
    options: &'a CsvOptions,
    explicit_zone: Option<TimeZoneSpec>,
    build_table: TableBuilder,
    annotations: Annotations,
    expects_header: bool,
    state: TableState,
    pub(super) lengths: RowLengths,
    /// The current row.
    pub(super) row: RowBuffer<'a>,
    pub(super) notes: ImportNotes,
    /// False if any table does not declare which of its columns are tags.
    pub(super) has_declared_tags: bool,
    /// Column names from the options that have not matched a column in any table yet, as `(option, column name)`.
    pub(super) unmatched_names: Vec<(&'static str, &'a str)>,
}

impl<'a> RowReader<'a> {
    pub(super) fn new(
        source: CsvSource<'a>,
        layout: CsvLayout,
        options: &'a CsvOptions,
        explicit_zone: Option<TimeZoneSpec>,
        build_table: TableBuilder,
    ) -> Result<Self, CsvError> {
        let mut records =
            RecordReader::new(source, layout.delimiter, layout.dialect, options.sheet);
        records.skip_lines(layout.skipped_lines)?;

        let roles = options
            .assigned_roles()
            .filter(|(_, name, role)| *role != ColumnRole::Tag || constant_tag(name).is_none())
            .map(|(option, name, _)| (option, name));
        let types = options
            .types
            .iter()
            .map(|(name, _)| ("types", name.as_str()));
        let mut reader = Self {
            records,
            dialect: layout.dialect,
            options,
            explicit_zone,
            build_table,
            annotations: Annotations::default(),
            expects_header: true,
            state: TableState::default(),
            lengths: RowLengths::default(),
            row: RowBuffer::new(layout.dialect, options),
            notes: ImportNotes::default(),
            has_declared_tags: true,
            unmatched_names: roles.chain(types).collect(),
        };

        if !options.columns.is_empty() {
            reader.start_table(
                options
                    .columns
                    .iter()
                    .map(|name| name.trim().to_string())
                    .collect(),
            )?;
        }
        Ok(reader)
    }

    /// Reads the next row into `self.row`; `None` at the end of the file.
    pub(super) fn next(&mut self) -> Result<Option<RowKind>, CsvError> {
        while self.records.read(&mut self.row.record)? {
            let record = &self.row.record;
            let has_zero_bytes = record.contains_zero_bytes || record.follows_zero_bytes;
            let has_cells = record.width() > 0 && !record.contains_zero_bytes;
            // After a power cut, a logger may start again with a header.
            if has_cells && (self.read_comment()? || self.read_header()?) {
                continue;
            }
            if has_zero_bytes && !self.state.header.is_empty() {
                return Ok(Some(RowKind::Invalid(RowError::ZeroBytes)));
            }
            if has_cells {
                return self.classify().map(Some);
            }
        }
        Ok(None)
    }

    /// Processes the record and returns true if it is a comment or an annotation.
    fn read_comment(&mut self) -> Result<bool, CsvError> {
        let record = &self.row.record;
        let first_cell = record.cell(0);
        let comment = match first_cell.strip_prefix("# ") {
            Some(_) if record.is_quoted(0) => None,
            comment => comment,
        };
        match (self.dialect, comment) {
            (CsvDialect::QueryOutput, Some(series)) => {
                self.row.table_series = Some(parse_series(series));
                self.expects_header = true;
            }
            (CsvDialect::Annotated, Some(_)) => {}
            (CsvDialect::Annotated, None) if first_cell == "#" && record.width() == 1 => {}
            (CsvDialect::Annotated, None)
                if is_annotation(first_cell)
                    || first_cell.starts_with('#') && !record.is_quoted(0) =>
            {
                self.read_annotation()?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn read_annotation(&mut self) -> Result<(), CsvError> {
        let line = self.row.record.line;
        let scope =
            self.annotations
                .read(&self.row.record, self.expects_header, self.explicit_zone);
        match scope.map_err(|reason| CsvError::Annotation { line, reason })? {
            AnnotationScope::NewTable => self.expects_header = true,
            AnnotationScope::FollowingRows if self.expects_header => {}
            AnnotationScope::FollowingRows => self.start_table(self.state.header.clone())?,
        }
        Ok(())
    }

    /// Processes the record and returns true if it is a header. A repeat of the current header or of its unit rows also
    /// counts, since concatenated files contain such repeats.
    fn read_header(&mut self) -> Result<bool, CsvError> {
        let record = &self.row.record;
        let time_index = self
            .row
            .table
            .time_columns
            .first()
            .filter(|index| **index < self.row.table.width);
        // A column name can also contain digits, as in `Time (UTC+0100)` or `time|dateTime:2006-01-02`.
        let has_time = |index: &usize| {
            let cell = record.cell(*index);
            resembles_time(cell) && !cell.contains('|') && self.state.header[*index] != cell
        };
        if !self.expects_header && time_index.is_some_and(has_time) {
            return Ok(false);
        }

        let cells = || record.cells().take(record.width()).map(str::trim);
        if !self.expects_header {
            let matches_row = |names: &Vec<String>| {
                cells().eq(without_trailing_blanks(names)
                    .iter()
                    .map(|name| name.trim()))
            };
            if matches_row(&self.state.header) || self.state.unit_rows.iter().any(matches_row) {
                self.lengths.start_below(record.line);
                return Ok(true);
            }

            if time_index.is_none() || !self.has_time_column_name(record) {
                return Ok(false);
            }
            self.annotations.reset_columns();
            if self.dialect == CsvDialect::Plain {
                self.notes.add(format!(
                    "line {} is a new header, which applies to the rows below it",
                    record.line
                ));
            }
        }

        // Do not trim a cell that declares a type: its format may end with a space, as in `v|double:,. `.
        let column_name = |cell: &str| {
            if cell.contains('|') {
                cell.to_string()
            } else {
                cell.trim().to_string()
            }
        };
        self.start_table(record.cells().map(column_name).collect())?;
        Ok(true)
    }

    /// Returns true if one of the record's cells is the name of a time column. Every header has such a cell.
    fn has_time_column_name(&self, record: &Record) -> bool {
        if !self.options.columns.is_empty() {
            return false;
        }
        let Some(time_index) = self.row.table.time_columns.first() else {
            return false;
        };
        let current_time_name = self.row.table.columns[*time_index].name.to_lowercase();
        let mut names = record
            .cells()
            .filter_map(|cell| cell.split('|').next())
            .map(str::trim);
        names.any(|name| {
            name.to_lowercase() == current_time_name
                || self.options.time.is_empty() && is_time_name(name)
        })
    }

    fn start_table(&mut self, header: Vec<String>) -> Result<(), CsvError> {
        let line = self.row.record.line;
        let columns = match self.dialect {
            CsvDialect::Annotated => self
                .annotations
                .columns(&header)
                .map_err(|reason| CsvError::Annotation { line, reason })?,
            dialect => plain_columns(&header, dialect, self.options),
        };
        let table = (self.build_table)(columns, header.len(), self.options)?;

        if !self.unmatched_names.is_empty() {
            let names = table.names();
            self.unmatched_names
                .retain(|(_, name)| find_column(&names, name).is_none());
        }

        self.has_declared_tags &= self.options.tags.is_some()
            || match self.dialect {
                CsvDialect::Plain => false,
                CsvDialect::Annotated => self.annotations.declares_tags(&header),
                CsvDialect::InfluxV1 => table
                    .columns
                    .iter()
                    .any(|column| column.role == ColumnRole::TagSet),
                CsvDialect::QueryOutput => self
                    .row
                    .table_series
                    .as_ref()
                    .is_some_and(|(_, tags)| !tags.is_empty()),
            };

        let columns_with_notes =
            (0..table.columns.len()).filter(|index| table.columns[*index].note.is_some());
        self.state = TableState {
            named_width: without_trailing_blanks(&header).len(),
            header,
            pending_notes: columns_with_notes.collect(),
            ..TableState::default()
        };
        self.expects_header = false;
        self.lengths.start_below(line);
        let zone = self.annotations.zone.or(self.explicit_zone);
        self.row.has_given_zone = zone.is_some();
        self.row.zone = zone.unwrap_or(TimeZoneSpec::UTC);
        self.row.set_table(table)
    }

    fn classify(&mut self) -> Result<RowKind, CsvError> {
        let record = &self.row.record;
        let line = record.line;
        let width = record.width();
        let cells = record.len();
        let columns = self.row.table.width;
        let is_short = cells < self.state.named_width;
        let is_terminated = record.is_terminated;

        let mut format_error = if record.has_stray_quote {
            Some(RowError::StrayQuote)
        } else if cells > columns && width > self.state.named_width {
            Some(RowError::TooManyCells { cells, columns })
        } else if is_short && !is_terminated && self.state.has_data && !self.state.has_short_rows {
            Some(RowError::Truncated)
        } else {
            None
        };

        let prepare_result = self.row.prepare()?;
        if !self.row.time().bytes().any(|byte| byte.is_ascii_digit()) {
            if self.handle_row_without_time(width) {
                return Ok(RowKind::Units);
            }
        } else if let Some(line) = self.state.possible_header {
            let time = self.row.table.time_name();
            return Err(CsvError::UnknownHeader { line, time });
        } else if format_error.is_none()
            && !is_short
            && self.lengths.observe(cells, columns, is_terminated)
        {
            format_error = Some(RowError::TooManyCells { cells, columns });
        }
        if let Some(error) = format_error.or(prepare_result.err()) {
            return Ok(RowKind::Invalid(error));
        }

        self.state.has_data = true;
        self.annotations.mark_used();
        if is_short
            && resembles_time(self.row.time())
            && !std::mem::replace(&mut self.state.has_short_rows, true)
        {
            self.notes.add(format!(
                "line {line} has fewer cells than the header; missing trailing columns are treated as empty"
            ));
        }
        self.add_column_notes();
        Ok(RowKind::Data)
    }

    /// Examines a row without a time, whose first `width` cells come from the file. Returns true if it holds units.
    fn handle_row_without_time(&mut self, width: usize) -> bool {
        let record = &self.row.record;
        let cells = || record.cells().take(width).map(str::trim);
        if cells().any(|cell| {
            NumberShape::detect(cell).is_some() || resembles_time(cell) && cell.contains(':')
        }) {
            return false;
        }
        let state = &mut self.state;
        if self.dialect == CsvDialect::Plain
            && !state.has_data
            && state.unit_rows.len() < MAX_UNIT_ROWS
        {
            state.unit_rows.push(cells().map(str::to_string).collect());
            return true;
        }
        let names = cells().filter(|cell| !cell.is_empty() && !self.row.is_missing(cell));
        if names.count() > 1 && !self.row.time().is_empty() {
            state.possible_header.get_or_insert(record.line);
        }
        false
    }

    fn add_column_notes(&mut self) {
        let row = &self.row;
        self.state.pending_notes.retain(|index| {
            if let Some(note) = &row.table.columns[*index].note
                && !row.record.cell(*index).is_empty()
            {
                self.notes.add(note.clone());
                return false;
            }
            true
        });
    }
}

fn without_trailing_blanks(names: &[String]) -> &[String] {
    let last = names.iter().rposition(|name| !name.is_empty());
    &names[..last.map_or(0, |last| last + 1)]
}
