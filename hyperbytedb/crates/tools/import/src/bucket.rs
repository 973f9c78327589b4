//! `influx write`: sends points to the route of InfluxDB 2.x, or prints them.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::PathBuf;

use client::connection::Connection;
use client::output::{CommandError, escape_multiline, warn};
use encoding_rs::Encoding;
use file_formats::csv::{CsvCounts, CsvError};
use points::{DecodeOptions, Precision};

use super::advice::without_import_options;
use super::clock::PrecisionCheck;
use super::input::InputFile;
use super::joined::InputPart;
use super::lines::{Record, RecordSource, parse_point};
use super::progress::{Checkpoint, FilePosition};
use super::read::ReadFailures;
use super::{DetectedInput, DirectiveMode, ImportCommand, ImportOutcome};

/// How the inputs of `influx write` are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputFormat {
    Detected,
    LineProtocol,
    Csv,
}

/// The options of `influx write`.
#[derive(Debug)]
pub struct BucketWrite {
    pub inputs: Vec<InputPart>,
    /// In the spelling of 1.x.
    pub precision: &'static str,
    pub format: InputFormat,
    pub encoding: Option<&'static Encoding>,
    /// Receives the rejected lines.
    pub errors_file: Option<PathBuf>,
    /// Leaves out the lines that cannot be parsed, and does not fail because of them.
    pub skips_invalid_lines: bool,
    pub max_line_bytes: Option<usize>,
    /// Positive.
    pub bytes_per_second: Option<f64>,
    /// Prints how the columns of CSV are read.
    pub prints_columns: bool,
}

/// What an import needs to know if its points go to a bucket.
#[derive(Debug, Clone)]
pub struct BucketOptions {
    /// The parameters of `/api/v2/write` for the organization and the bucket.
    pub query: String,
    pub format: InputFormat,
    pub bytes_per_second: Option<f64>,
    pub prints_columns: bool,
}

impl BucketWrite {
    /// Prints nothing, and stops at the first request that the node refuses. `query` has the parameters of
    /// `/api/v2/write` for the organization and the bucket.
    ///
    /// # Errors
    /// Unless all points are stored.
    pub fn send(&self, connection: Connection, query: String) -> Result<(), CommandError> {
        connection.announce_redirection();

        let parses_lines = self.skips_invalid_lines || self.errors_file.is_some();
        self.run(connection, query, parses_lines, &|command, input| {
            let command = ImportCommand {
                precision: Some(input.precision.to_string()),
                ..command.clone()
            };
            command.write(input, None, Checkpoint::default())
        })
    }

    /// Prints all points as line protocol, and sends nothing.
    ///
    /// # Errors
    /// Unless all points are printed.
    pub fn print(&self) -> Result<(), CommandError> {
        // An import has a connection, but this one is never opened.
        let connection = Connection::from_url("http://unused.invalid", None)?;
        // No node will find the broken lines.
        let parses_lines = true;
        self.run(connection, String::new(), parses_lines, &print_points)
    }

    fn run(
        &self,
        connection: Connection,
        query: String,
        parses_lines: bool,
        consume: &Consumer,
    ) -> Result<(), CommandError> {
        let mut command = ImportCommand {
            precision: Some(self.precision.to_string()),
            workers: 2,
            rejected: self.errors_file.clone(),
            directives: DirectiveMode::Ignore,
            bucket: Some(BucketOptions {
                query,
                format: self.format,
                bytes_per_second: self.bytes_per_second,
                prints_columns: self.prints_columns,
            }),
            ..ImportCommand::with_connection(connection)
        };
        command.csv.csv = self.format == InputFormat::Csv;

        let mut input = InputFile::from_parts(self.inputs.clone(), self.encoding)?;
        let name = input.name();
        command.read(&mut input, &mut |detected| {
            for note in &detected.notes {
                warn(&without_import_options(note));
            }
            let decode_options = DecodeOptions {
                precision: Precision::parse(detected.precision).unwrap_or_default(),
                ..DecodeOptions::default()
            };
            let mut records = CheckedRecords {
                records: detected.records,
                max_line_bytes: self.max_line_bytes.unwrap_or(usize::MAX),
                decode_options: parses_lines.then_some(decode_options),
            };
            let mut checked = DetectedInput {
                records: &mut records,
                ..detected
            };

            let mut outcome = consume(&command, &mut checked)?;
            if self.skips_invalid_lines {
                outcome.rejected_lines -= outcome.read_failures.invalid_lines;
            }
            outcome.conflicts = outcome.conflicts.as_deref().map(without_import_options);
            outcome.into_result(&name)
        })
    }
}

type Consumer =
    dyn Fn(&ImportCommand, &mut DetectedInput<'_>) -> Result<ImportOutcome, CommandError>;

/// The records of an input, as `influx write` reads them.
struct CheckedRecords<'a> {
    records: &'a mut dyn RecordSource,
    max_line_bytes: usize,
    /// Set if lines are parsed here. The node cannot skip a broken line, because it refuses the whole request.
    decode_options: Option<DecodeOptions>,
}

impl CheckedRecords<'_> {
    fn check(&self, line: &[u8]) -> Record {
        if line.trim_ascii_end().len() > self.max_line_bytes {
            return Record::Invalid("the line is longer than --max-line-length".to_string());
        }
        match &self.decode_options {
            Some(options) => parse_point(line, options),
            None => Record::Point,
        }
    }
}

impl RecordSource for CheckedRecords<'_> {
    fn next(&mut self, points: &mut Vec<u8>) -> io::Result<Option<(u64, Record)>> {
        let start = points.len();
        let Some((line_number, record)) = self.records.next(points)? else {
            return Ok(None);
        };

        let record = match record {
            Record::Point => self.check(&points[start..]),
            // For InfluxDB 2.x, `# DDL` is a comment like any other.
            Record::Statement(line) => {
                points.extend_from_slice(format!("{line}\n").as_bytes());
                self.check(&points[start..])
            }
            Record::Invalid(reason) => Record::Invalid(without_import_options(&reason)),
            other => other,
        };
        Ok(Some((line_number, record)))
    }

    fn position(&self) -> FilePosition {
        self.records.position()
    }

    fn skip_to(&mut self, position: FilePosition) -> io::Result<()> {
        self.records.skip_to(position)
    }

    fn finish_csv(&mut self) -> Result<Option<CsvCounts>, CsvError> {
        self.records.finish_csv()
    }
}

fn print_points(
    command: &ImportCommand,
    input: &mut DetectedInput<'_>,
) -> Result<ImportOutcome, CommandError> {
    let mut rejected = command.open_rejected_lines()?;
    let mut precision_check = PrecisionCheck::new(input, command);
    let mut failures = ReadFailures::default();
    let is_terminal = io::stdout().is_terminal();
    let mut output = BufWriter::new(io::stdout());
    let mut line = Vec::new();
    loop {
        line.clear();
        match input.records.next(&mut line) {
            Ok(Some((line_number, Record::Point))) => {
                if let Some(warning) = precision_check.observe(line_number, &line)? {
                    warn(&warning);
                }
                if is_terminal {
                    let text = String::from_utf8_lossy(&line);
                    output.write_all(escape_multiline(&text).as_bytes())?;
                } else {
                    output.write_all(&line)?;
                }
            }
            Ok(Some((line_number, Record::Invalid(reason)))) => {
                failures.invalid_lines += 1;
                rejected.record(&reason, line_number, 1, &line)?;
            }
            Ok(Some((_, Record::Pause | Record::PipeStart))) => output.flush()?,
            Ok(Some((_, Record::Comment(_) | Record::Statement(_)))) => {}
            Ok(None) => break,
            Err(error) => {
                failures.read_error = Some((input.records.position().line, error));
                break;
            }
        }
    }
    output.flush()?;

    let counts = match failures.read_error {
        None => input.records.finish_csv()?,
        Some(_) => None,
    };
    Ok(ImportOutcome {
        rejected_lines: rejected.print_reasons(command.rejected_option()),
        read_failures: failures,
        was_incomplete: false,
        conflicts: counts.as_ref().and_then(ImportOutcome::describe_conflicts),
    })
}
