//! Finds the delimiter and the header at the start of a file.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::dialect::{has_verbatim_v1_header, starts_with_names};
use super::error::{excerpt, list_columns};
use super::number::NumberShape;
use super::record::{Record, RecordReader};
use super::suggest::{is_date, is_time};
use super::table::{find_column, is_time_name, unique_names};
use super::{CsvDialect, CsvError, CsvOptions, SheetShape};

/// The header must start within this many bytes.
pub(super) const HEAD_BYTES: u64 = 256 << 10;
/// The header must be among this many rows.
const MAX_SAMPLE_ROWS: usize = 1000;
/// The maximum number of rows between the header and the data. Such rows hold units, for example.
pub(super) const MAX_UNIT_ROWS: usize = 4;
const DELIMITERS: [u8; 4] = *b",;\t|";

/// The dialect, the delimiter and the header position of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CsvLayout {
    pub(super) dialect: CsvDialect,
    pub(super) delimiter: u8,
    /// The number of lines before the header, or before the data if an option names the columns.
    pub(super) skipped_lines: u64,
    /// How many of the skipped lines were detected as a title, rather than skipped by an option.
    pub(super) title_lines: u64,
    /// True if the header has the names of InfluxDB 1.x, but other delimiters or quotes. The file is then either its
    /// output after a spreadsheet has saved it, or a plain table that happens to begin with these names.
    pub(super) has_resaved_header: bool,
}

/// The first rows of a file, as split by one delimiter.
struct RowSample {
    delimiter: u8,
    rows: Vec<Record>,
}

impl CsvLayout {
    /// Determines the layout from the first bytes of a file.
    pub(super) fn detect(head: &[u8], options: &CsvOptions) -> Result<Self, CsvError> {
        let (layout, text, samples) = Self::sample(&String::from_utf8_lossy(head), options);
        let skipped_lines = layout.skipped_lines;
        if !options.columns.is_empty() {
            let delimiter = delimiter_for_columns(&samples, &options.columns)?;
            return Ok(Self {
                delimiter,
                ..layout
            });
        }

        let detected = CsvDialect::detect(&text);
        let layout = Self {
            has_resaved_header: detected == CsvDialect::InfluxV1 && !has_verbatim_v1_header(&text),
            ..layout
        };

        // A user who names the tags describes a plain table, unless `name` is said to be the measurement.
        let is_described_as_plain =
            options.tags.is_some() && options.measurement_column.as_deref() != Some("name");
        let dialect = match detected {
            CsvDialect::InfluxV1 if layout.has_resaved_header && is_described_as_plain => {
                CsvDialect::Plain
            }
            // If `--measurement` is given, the `name` column is ordinary data and must not be dropped.
            CsvDialect::InfluxV1
                if options.measurement.is_some() && starts_with_names(&text, &["name", "time"]) =>
            {
                CsvDialect::Plain
            }
            dialect => dialect,
        };

        if dialect != CsvDialect::Plain {
            // In these dialects, a pipe separates a column name from its type.
            let usable = samples
                .iter()
                .filter(|sample| sample.delimiter != b'|' || samples.len() == 1);
            let widest = usable.rev().max_by_key(|sample| sample.typical_width());
            let delimiter = widest.map_or(b',', |sample| sample.delimiter);
            return Ok(Self {
                dialect,
                delimiter,
                ..layout
            });
        }

        let headers = samples
            .iter()
            .filter_map(|sample| Some((sample, sample.find_header(options)?)));
        let rank = |(_, (header, has_data)): &(&RowSample, (&Record, bool))| {
            (*has_data, Reverse(header.line), header.width())
        };
        let Some((sample, (header, _))) = headers.max_by_key(rank) else {
            let transposed = times_in_header(&samples, skipped_lines);
            return Err(transposed.unwrap_or_else(|| missing_header_error(&samples, options)));
        };

        if samples.iter().any(|sample| sample.has_data_above(header)) {
            return Err(CsvError::DataAboveHeader {
                line: skipped_lines + header.line,
            });
        }
        Ok(Self {
            delimiter: sample.delimiter,
            skipped_lines: skipped_lines + header.line - 1,
            title_lines: header.line - 1,
            ..layout
        })
    }

    /// Guesses the layout from the shape of the rows, for a preview of a file in which [`CsvLayout::detect`] finds no
    /// header. Also returns the number of columns if the first row is data, and 0 if it is a header.
    pub(super) fn guess(head: &str, options: &CsvOptions) -> Option<(Self, usize)> {
        let (layout, _, samples) = Self::sample(head, options);
        let (sample, first, length) = guess_table(&samples)?;
        let is_data = first.cells().any(is_time)
            || first.cells().all(|cell| cell.is_empty() || is_number(cell));
        let layout = Self {
            delimiter: sample.delimiter,
            skipped_lines: layout.skipped_lines + first.line - 1,
            ..layout
        };
        Some((layout, if is_data { length } else { 0 }))
    }

    /// The first rows that no option skips, numbered by their lines in the file, and the index of the header among them.
    pub(super) fn rows_around_header(
        self,
        head: &[u8],
        options: &CsvOptions,
    ) -> Option<(Vec<Record>, usize)> {
        let (default_layout, _, samples) = Self::sample(&String::from_utf8_lossy(head), options);
        let mut rows = samples
            .into_iter()
            .find(|sample| sample.delimiter == self.delimiter)?
            .rows;
        for row in &mut rows {
            row.line += default_layout.skipped_lines;
        }

        let header_index = rows.iter().position(|row| row.line > self.skipped_lines)?;
        Some((rows, header_index))
    }

    /// Returns the default layout, the text below the skipped lines, and its rows for each possible delimiter.
    fn sample(head: &str, options: &CsvOptions) -> (Self, String, Vec<RowSample>) {
        // Spreadsheets write a `sep=` line to declare the delimiter.
        let declared_delimiter = head
            .strip_prefix("sep=")
            .and_then(|rest| rest.bytes().next());
        let declared_delimiter = declared_delimiter.filter(u8::is_ascii);
        let skipped_lines = options
            .skip_rows
            .max(u64::from(declared_delimiter.is_some()));
        let lines = head.split_inclusive('\n');
        let text: String = lines
            .skip(skipped_lines.try_into().unwrap_or(usize::MAX))
            .collect();
        let delimiters = match options.delimiter.or(declared_delimiter) {
            Some(delimiter) => vec![delimiter],
            None => DELIMITERS.to_vec(),
        };
        let layout = Self {
            dialect: CsvDialect::Plain,
            delimiter: b',',
            skipped_lines,
            title_lines: 0,
            has_resaved_header: false,
        };
        let samples = delimiters
            .iter()
            .map(|delimiter| RowSample::new(&text, *delimiter, options.sheet));
        let samples: Vec<RowSample> = samples.collect();
        (layout, text, samples)
    }
}

impl RowSample {
    fn new(text: &str, delimiter: u8, sheet: Option<SheetShape>) -> Self {
        let mut reader = RecordReader::new(
            Box::new(text.as_bytes()),
            delimiter,
            CsvDialect::Plain,
            sheet,
        );
        let mut rows = Vec::new();
        let mut record = Record::default();
        // Stop at an error. A wrong delimiter can make valid quoting look broken, and if the quoting really is broken,
        // the first pass reports it.
        while rows.len() < MAX_SAMPLE_ROWS && reader.read(&mut record).unwrap_or(false) {
            if record.width() > 0 {
                rows.push(std::mem::take(&mut record));
            }
        }
        Self { delimiter, rows }
    }

    /// The number of cells in the first row that is neither a comment nor an annotation.
    fn typical_width(&self) -> usize {
        let mut rows = self.rows.iter().filter(|row| !row.cell(0).starts_with('#'));
        rows.next()
            .filter(|row| !row.has_stray_quote)
            .map_or(0, Record::len)
    }

    /// The most common number of cells in a row, and the number of rows that have it.
    fn most_common_length(&self) -> Option<(usize, usize)> {
        let mut counts: BTreeMap<usize, usize> = BTreeMap::new();
        for row in self.rows.iter().filter(|row| !row.has_stray_quote) {
            *counts.entry(row.len()).or_default() += 1;
        }
        counts.into_iter().max_by_key(|(_, rows)| *rows)
    }

    /// The likely header of a table with `length` columns, or its first row of data if it has no header.
    fn first_table_row(&self, length: usize) -> Option<&Record> {
        // Spreadsheets pad a title with empty cells.
        let fits = |row: &Record| {
            !row.cell(0).starts_with("# ") && row.len() + 1 >= length && row.width() * 2 > length
        };
        let has_values = |row: &Record| row.cells().any(is_number_or_time);
        // A preamble may have a few dates too, in another column.
        let count_dates = |index: &usize| {
            self.rows
                .iter()
                .filter(|row| is_date(row.cell(*index)))
                .count()
        };
        let date_column = (0..length).rev().max_by_key(count_dates)?;
        let begins_times = |pair: &[Record]| {
            pair[0].len() + 1 >= length && pair.iter().all(|row| is_date(row.cell(date_column)))
        };
        let first_values = || {
            self.rows
                .iter()
                .position(|row| fits(row) && has_values(row))
        };
        let Some(start) = self
            .rows
            .windows(2)
            .position(begins_times)
            .or_else(first_values)
        else {
            return self.rows.iter().find(|row| fits(row)).or(self.rows.first());
        };

        // A header names more columns than a row of group titles above it, and no fewer than the units below it.
        let rank = |row: &&Record| {
            let names = row.cells().filter(|cell| !cell.is_empty()).count();
            (!has_values(row), row.len() == length, names)
        };
        let above = self.rows[..start].iter().rev().take(MAX_UNIT_ROWS + 1);
        let header = above
            .take_while(|row| fits(row) && !row.cells().any(is_date))
            .max_by_key(rank);
        header.or(self.rows.get(start))
    }

    /// Returns true if rows above the header look like data, that is, they contain a time and a number. A single such
    /// row may be metadata, so it only counts if it starts with a time and has as many cells as the header.
    fn has_data_above(&self, header: &Record) -> bool {
        let is_data = |row: &Record| {
            let is_number = |cell: &&str| NumberShape::detect(cell).is_some() && cell.len() < 10;
            let is_time = |cell: &str| {
                cell.len() >= 8
                    && cell.starts_with(|ch: char| ch.is_ascii_digit())
                    && !is_number(&cell)
            };
            row.line < header.line
                && row.cells().any(is_time)
                && row.cells().any(|cell| is_number(&cell))
        };
        let fits_header = |row: &Record| row.len() == header.len() && resembles_time(row.cell(0));
        self.rows.windows(2).any(|pair| pair.iter().all(is_data))
            || self.rows.iter().any(|row| is_data(row) && fits_header(row))
    }

    /// Finds the first row that names the time column and has data below it. The second condition rules out a title
    /// such as `Date,2026-01-31`. If no candidate has data below it, returns the first candidate and `false`.
    fn find_header(&self, options: &CsvOptions) -> Option<(&Record, bool)> {
        let rows = self.rows.iter().enumerate();
        let candidates = rows.filter_map(|(index, row)| Some((index, time_column(row, options)?)));
        let has_data = |(index, time_index): &(usize, usize)| {
            let rows_below = self.rows[index + 1..].iter().take(MAX_UNIT_ROWS + 1);
            let mut rows_below = rows_below.take_while(|row| {
                time_column(row, options).is_none() || resembles_time(row.cell(*time_index))
            });
            rows_below.any(|row| {
                row.width() <= self.rows[*index].len() && resembles_time(row.cell(*time_index))
            })
        };
        let best = candidates
            .clone()
            .find(has_data)
            .or_else(|| candidates.clone().next());
        best.map(|candidate| (&self.rows[candidate.0], has_data(&candidate)))
    }
}

/// The sample that looks most like a table, with the table's first row and its number of columns.
fn guess_table(samples: &[RowSample]) -> Option<(&RowSample, &Record, usize)> {
    // Commas may be decimal separators, so they lose against any other delimiter that fits as many rows.
    let (sample, (length, _)) = samples
        .iter()
        .filter_map(|sample| Some((sample, sample.most_common_length()?)))
        .max_by_key(|(sample, (length, rows))| {
            (*length > 1, *rows, sample.delimiter != b',', *length)
        })?;
    Some((sample, sample.first_table_row(length)?, length))
}

/// Returns true if the text looks like a time in any format, as opposed to a column name such as `PM10`.
pub(super) fn resembles_time(text: &str) -> bool {
    text.starts_with(|ch: char| ch.is_ascii_digit() || ch == '-')
        || text.bytes().filter(u8::is_ascii_digit).count() >= 4
}

pub(crate) fn is_number_or_time(cell: &str) -> bool {
    is_number(cell) || is_time(cell)
}

fn is_number(cell: &str) -> bool {
    NumberShape::detect(cell).is_some()
}

/// The position of the time column if the row is a header.
pub(super) fn time_column(row: &Record, options: &CsvOptions) -> Option<usize> {
    let names = unique_names(row.cells());
    if options.time.is_empty() {
        return names.iter().position(|name| is_time_name(name));
    }
    let mut positions = options.time.iter().map(|name| find_column(&names, name));
    let first = positions.next().flatten()?;
    if positions.any(|position| position.is_none()) {
        return None;
    }
    Some(first)
}

fn delimiter_for_columns(samples: &[RowSample], columns: &[String]) -> Result<u8, CsvError> {
    let fitting_rows = |sample: &&RowSample| {
        let fits = |row: &&Record| (row.width()..=row.len()).contains(&columns.len());
        sample.rows.iter().filter(fits).count()
    };
    // `1,5;2` has two cells with either delimiter. On a tie, `max_by_key` picks the last sample, so the comma loses.
    match samples.iter().max_by_key(fitting_rows) {
        Some(sample) if fitting_rows(&sample) > 0 => Ok(sample.delimiter),
        _ => {
            let cells = samples
                .iter()
                .map(RowSample::typical_width)
                .max()
                .unwrap_or(0);
            let reason = format!(
                "the option lists {} names, but the first row has {cells} cells",
                columns.len()
            );
            Err(CsvError::invalid_option(
                "columns",
                &columns.join(","),
                reason,
            ))
        }
    }
}

/// The error for a table that has a column for each time. In a table without a header, the second row has times too.
fn times_in_header(samples: &[RowSample], skipped_lines: u64) -> Option<CsvError> {
    let (sample, header, _) = guess_table(samples)?;
    let below = sample.rows.iter().find(|row| row.line > header.line)?;
    let times: Vec<&str> = header.cells().filter(|cell| is_date(cell)).collect();

    (times.len() > 1 && !below.cells().any(is_date)).then(|| CsvError::TimesInHeader {
        line: skipped_lines + header.line,
        example: excerpt(times[0]),
    })
}

fn missing_header_error(samples: &[RowSample], options: &CsvOptions) -> CsvError {
    let likely_header = guess_table(samples)
        .map(|(_, row, _)| row)
        .or_else(|| samples.iter().find_map(|sample| sample.rows.first()));
    let Some(row) = likely_header else {
        return CsvError::NoRows;
    };
    let names = unique_names(row.cells().take(row.width()));
    let columns = list_columns(&names);
    match options
        .time
        .iter()
        .find(|name| find_column(&names, name).is_none())
    {
        Some(name) => CsvError::UnknownColumn {
            option: "time",
            name: name.clone(),
            columns,
        },
        None => CsvError::NoTimeColumn { columns },
    }
}
