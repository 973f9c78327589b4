//! Imports a file that was received over HTTP, reusing the options and the implementation of `hyperbytedb import`.

use bytes::Bytes;
use clap::{Args, Command, FromArgMatches};
use client::output::CommandError;
use client::write::WriteResponse;
use file_formats::csv::{BatchDuplicates, TablePreview};
use points::{Batch, DecodeOptions};
use serde::Serialize;

use super::clock::{ImportClock, PrecisionCheck, now_ns};
use super::forecast::{Forecast, UploadTarget};
use super::hidden_tags;
use super::input::InputFile;
use super::lines::{Record, parse_point};
use super::ordering::CompletionTracker;
use super::rejected::RejectedLines;
use super::send::{BatchLine, BatchSender, ImportState};
use super::summary::{CsvSummary, dry_run_warnings};
use super::table::TableResponse;
use super::uploaded_points::{FirstMeasurement, LineOverlap};
use super::workbook::open_text;
use super::{DetectedInput, ImportCommand};

/// The options of `hyperbytedb import` that control how a file is read.
pub const UPLOAD_OPTIONS: [&str; 23] = [
    "precision",
    "encoding",
    "csv",
    "sheet",
    "accept",
    "measurement",
    "measurement-column",
    "tags",
    "fields",
    "ignore",
    "time",
    "time-format",
    "timezone",
    "ambiguous-time",
    "period-start",
    "columns",
    "skip-rows",
    "delimiter",
    "decimal",
    "accounting",
    "strip-units",
    "missing",
    "types",
];
/// The options that are `true` or `false`.
const FLAGS: [&str; 4] = ["csv", "period-start", "accounting", "strip-units"];
/// The maximum number of points that a dry run returns.
const PREVIEW_POINTS: usize = 100;
/// The target size of each write request.
const BATCH_BYTES: usize = 1 << 20;

/// An uploaded file.
pub struct FileUpload {
    /// The name of the file, which gives the default measurement; empty if it is unknown.
    pub name: String,
    pub content: Bytes,
    /// A subset of [`UPLOAD_OPTIONS`] with their values.
    pub options: Vec<(String, String)>,
}

/// An uploaded file that is ready to be read.
pub struct OpenUpload {
    import: ImportCommand,
    input: InputFile,
}

/// The result of importing or previewing an uploaded file.
#[derive(Debug, Default, Serialize)]
pub struct UploadResult {
    /// The first points as line protocol, in a dry run.
    pub points: Vec<String>,
    pub written: u64,
    #[serde(rename = "refused")]
    pub rejected: u64,
    pub reasons: Vec<RejectionReason>,
    pub warnings: Vec<String>,
    /// The row counts of a CSV file; absent in a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub csv: Option<CsvSummary>,
    /// Absent for CSV, in a dry run, and if the lines could not be compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overlap: Option<LineOverlap>,
    /// Absent in a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_measurement: Option<FirstMeasurement>,
    /// The columns and first rows of a CSV file, in a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<TableResponse>,
}

/// Why a file cannot be imported with the given options.
#[derive(Debug, Serialize)]
pub struct PreviewError {
    pub error: String,
    /// The columns and first rows, if the file is CSV and has any.
    pub table: Option<Box<TableResponse>>,
}

/// Why lines were rejected.
#[derive(Debug, Serialize)]
pub struct RejectionReason {
    /// The number of the first line rejected for this reason.
    pub line: u64,
    pub lines: u64,
    pub reason: String,
}

/// Writes lines and returns the node's response. It gets their timestamp precision, and whether they are from an export
/// of HyperbyteDB.
pub type WriteFn<'a> = dyn FnMut(&str, bool, &Bytes) -> WriteResponse + 'a;

impl UploadResult {
    /// Adds the progress to the error of an import that ends early, which would otherwise seem to have stored nothing.
    fn explain_interruption(&self, error: CommandError) -> CommandError {
        if self.written == 0 {
            return error;
        }

        format!(
            "{error}. Lines so far: {} written, {} rejected",
            self.written, self.rejected
        )
        .into()
    }
}

impl FileUpload {
    fn to_command(&self) -> Result<ImportCommand, CommandError> {
        let flags =
            self.options
                .iter()
                .filter_map(|(name, value)| match (name.as_str(), value.as_str()) {
                    (name, "true") if FLAGS.contains(&name) => Some(format!("--{name}")),
                    (name, "false" | "") if FLAGS.contains(&name) => None,
                    _ => Some(format!("--{name}={value}")),
                });
        let arguments = ["import", "-"].map(str::to_string).into_iter();
        let command = ImportCommand::augment_args(Command::new("import"));
        let matches = command.try_get_matches_from(arguments.chain(flags));
        let matches = matches.map_err(|error| {
            let text = error.to_string();
            let first_line = text.lines().next().unwrap_or_default();
            first_line.trim_start_matches("error: ").to_string()
        })?;
        Ok(ImportCommand::from_arg_matches(&matches)?)
    }

    /// Converts the sheet of a workbook, which may expand to `limit` bytes.
    ///
    /// # Errors
    /// When an option is invalid, or the workbook cannot be converted.
    pub fn open(&self, limit: usize) -> Result<OpenUpload, CommandError> {
        let import = self.to_command()?;
        let mut input =
            InputFile::from_upload(&self.name, &self.content, limit as u64, import.encoding)?;
        open_text(&import, &mut input)?;
        Ok(OpenUpload { import, input })
    }
}

impl OpenUpload {
    /// The size of the text that a workbook has expanded to, which costs as much memory as a body of that size.
    #[must_use]
    pub fn expanded_bytes(&self) -> usize {
        self.input
            .sheet
            .as_ref()
            .map_or(0, |sheet| sheet.bytes as usize)
    }

    /// Returns the first points without writing them.
    ///
    /// # Errors
    /// When the file's format is not supported, an option is invalid, or a column would hide a tag.
    pub fn preview(self, target: &UploadTarget) -> Result<UploadResult, PreviewError> {
        let Self { import, mut input } = self;
        let mut table: Option<TablePreview> = None;
        let result = preview_table(&import, &mut input).and_then(|found| {
            table = found;
            if let Some(table) = &mut table {
                table.apply_stored_tags(&(target.find_measurement)(&table.measurement).tags);
            }
            read(&import, &mut input, target, &mut |detected, preview| {
                if let (Some(table), Some(plan)) = (table.as_mut(), detected.plan) {
                    table.apply_plan(plan);
                }
                preview_points(detected, &import, target, preview)
            })
        });
        let table = table.map(|table| TableResponse::new(table, input.sheet.as_ref()));
        match result {
            Ok(preview) => Ok(UploadResult { table, ..preview }),
            Err(error) => Err(PreviewError {
                error: error.to_string(),
                table: table.map(Box::new),
            }),
        }
    }

    /// Writes all points. `write` is called for each batch of lines.
    ///
    /// # Errors
    /// Like [`OpenUpload::preview`], and when nothing can be written.
    pub fn write(
        mut self,
        target: &UploadTarget,
        write: &mut WriteFn<'_>,
    ) -> Result<UploadResult, CommandError> {
        let import = &self.import;
        let clock = ImportClock::new(import.precision(), now_ns());
        let mut duplicates = BatchDuplicates::default();

        let mut result = read(import, &mut self.input, target, &mut |detected, result| {
            let precision_check = PrecisionCheck::new(detected, import);
            let shared = ImportState::new(RejectedLines::default(), CompletionTracker::new(None));
            let is_csv = detected.plan.is_some();
            let clock = if is_csv {
                &ImportClock::new(detected.precision, now_ns())
            } else {
                &clock
            };
            let mut observe = |batch: &Batch| {
                FirstMeasurement::update(&mut result.first_measurement, batch);
                if !is_csv {
                    duplicates.observe(batch);
                }
            };
            let outcome = write_all(
                detected,
                (clock, precision_check),
                &shared,
                write,
                &mut observe,
                &mut result.warnings,
            );
            result.written = shared.written.into_inner();
            let rejected = shared.rejected.into_inner();
            result.rejected = rejected.count();
            outcome.map_err(|error| result.explain_interruption(error))?;

            let rejections = shared.rejections.into_inner();
            if let Some(counts) = detected.records.finish_csv()? {
                result.csv = Some(CsvSummary::new(&counts, &rejections));
                result.warnings.extend(
                    counts
                        .overwrites
                        .conflicts
                        .map(|conflicts| conflicts.to_string()),
                );
            }
            result.warnings.extend(
                result
                    .csv
                    .as_ref()
                    .and_then(CsvSummary::advice)
                    .map(str::to_string),
            );

            let reasons = rejected.first_reasons().into_iter();
            let reasons = reasons.map(|(line, lines, reason)| RejectionReason {
                line,
                lines,
                reason,
            });
            result.reasons = reasons.collect();
            Ok(())
        })?;

        if result.csv.is_none() {
            // The points are stored, so a failure to compare them must not fail the upload.
            match self.count_overlap(duplicates, &clock) {
                Ok(overlap) => result.overlap = Some(overlap),
                Err(error) => result.warnings.push(error.to_string()),
            }
        }
        Ok(result)
    }

    /// Reads line protocol a second time if some of its lines may overwrite each other.
    fn count_overlap(
        &mut self,
        duplicates: BatchDuplicates,
        clock: &ImportClock,
    ) -> Result<LineOverlap, CommandError> {
        let Some(mut overwrites) = duplicates.second_pass() else {
            return Ok(LineOverlap::default());
        };
        self.import.read(&mut self.input, &mut |detected| {
            let mut text = Vec::new();
            let mut start = 0;
            while let Some((_, record)) = detected.records.next(&mut text)? {
                match record {
                    Record::Point => clock.add_missing_time(&mut text, start),
                    _ => text.truncate(start),
                }
                if text.len() >= BATCH_BYTES {
                    overwrites.observe(&clock.decode(&text))?;
                    text.clear();
                }
                start = text.len();
            }
            Ok(overwrites.observe(&clock.decode(&text))?)
        })?;
        Ok(overwrites.finish()?.into())
    }
}

fn read(
    import: &ImportCommand,
    input: &mut InputFile,
    target: &UploadTarget,
    consume: &mut dyn FnMut(&mut DetectedInput<'_>, &mut UploadResult) -> Result<(), CommandError>,
) -> Result<UploadResult, CommandError> {
    let mut result = UploadResult::default();
    import.read(input, &mut |mut detected| {
        if let Some(plan) = detected.plan {
            let find_tags = |name: &str| (target.find_measurement)(name).tags;
            hidden_tags::check(&plan.undeclared_fields(), &find_tags)?;
        }

        result.warnings = std::mem::take(&mut detected.notes);
        consume(&mut detected, &mut result)
    })?;
    Ok(result)
}

/// The first table of a CSV file; `None` for line protocol.
fn preview_table(
    import: &ImportCommand,
    input: &mut InputFile,
) -> Result<Option<TablePreview>, CommandError> {
    let text = open_text(import, input)?;
    if !import.is_csv(input, &text)? {
        return Ok(None);
    }
    TablePreview::new(text.reader, &import.csv_options(input)).map_err(|error| input.error(error))
}

/// Lists the first points and invalid lines, and reads on to find what the node would reject.
fn preview_points(
    detected: &mut DetectedInput<'_>,
    import: &ImportCommand,
    target: &UploadTarget,
    preview: &mut UploadResult,
) -> Result<(), CommandError> {
    let clock = ImportClock::new(detected.precision, now_ns());
    let mut precision_check = PrecisionCheck::new(detected, import);
    let mut forecast = Forecast::default();
    let mut text = Vec::new();
    let mut start = 0;

    while let Some((line, record)) = detected.records.next(&mut text)? {
        let is_listed =
            preview.points.len() < PREVIEW_POINTS && preview.reasons.len() < PREVIEW_POINTS;
        let record = match record {
            Record::Point if is_listed => parse_point(&text[start..], &DecodeOptions::default()),
            other => other,
        };
        match record {
            Record::Point => {
                preview
                    .warnings
                    .extend(precision_check.observe(line, &text[start..])?);
                let point = is_listed
                    .then(|| String::from_utf8_lossy(text[start..].trim_ascii_end()).into_owned());
                preview.points.extend(point);
                clock.add_missing_time(&mut text, start);
                start = text.len();
            }
            Record::Invalid(reason) => {
                preview.reasons.extend(is_listed.then_some(RejectionReason {
                    line,
                    lines: 1,
                    reason,
                }))
            }
            other => observe_directive(&other, &mut precision_check, &mut preview.warnings),
        }

        text.truncate(start);
        if start >= BATCH_BYTES {
            forecast.observe(&clock.decode(&text), target);
            text.clear();
            start = 0;
        }
    }
    forecast.observe(&clock.decode(&text), target);

    preview.warnings.extend(forecast.warnings());
    preview.warnings.extend(
        detected
            .records
            .finish_csv()?
            .iter()
            .flat_map(dry_run_warnings),
    );
    preview.rejected = preview.reasons.len() as u64;
    Ok(())
}

/// Warns that an export's statements and context comments are ignored, because the request sets the target.
fn observe_directive(
    record: &Record,
    precision_check: &mut PrecisionCheck,
    warnings: &mut Vec<String>,
) {
    const WARNING: &str = "the statements, databases and retention policies in the file are ignored, and all points go to the \
        chosen database; `hyperbytedb import` applies them";
    if let Record::Comment(text) = record {
        precision_check.observe_comment(text);
    }

    let is_plain_comment = matches!(record, Record::Comment(text) if !text.starts_with("CONTEXT-"));
    if !is_plain_comment && !warnings.iter().any(|warning| warning == WARNING) {
        warnings.push(WARNING.to_string());
    }
}

fn write_all(
    detected: &mut DetectedInput<'_>,
    (clock, mut precision_check): (&ImportClock, PrecisionCheck),
    shared: &ImportState,
    write: &mut WriteFn<'_>,
    observe: &mut dyn FnMut(&Batch),
    warnings: &mut Vec<String>,
) -> Result<(), CommandError> {
    let mut text = Vec::new();
    let mut lines = Vec::new();
    let precision = detected.precision;
    let is_own_export = detected.is_own_export;
    let mut post = |_: &str, body: &Bytes| Ok(write(precision, is_own_export, body));
    let mut sender = BatchSender {
        post: &mut post,
        shared,
    };

    loop {
        let start = text.len();
        let next = detected.records.next(&mut text);
        if let Ok(Some((number, record))) = &next {
            match record {
                Record::Point => {
                    warnings.extend(precision_check.observe(*number, &text[start..])?);
                    clock.add_missing_time(&mut text, start);
                    lines.push(BatchLine {
                        end: text.len(),
                        number: *number,
                    });
                }
                Record::Invalid(reason) => {
                    let line = text.split_off(start);
                    shared.reject(reason, *number, 1, &line)?;
                }
                Record::Statement(_) | Record::Comment(_) => {
                    observe_directive(record, &mut precision_check, warnings);
                }
                Record::Pause | Record::PipeStart => {}
            }
        }

        // The lines before a read error are valid.
        let is_at_end = !matches!(next, Ok(Some(_)));
        if is_at_end || text.len() >= BATCH_BYTES {
            let body = Bytes::from(std::mem::take(&mut text));
            precision_check.only_warn();
            sender.write_lines("", &body, &lines, 0)?;
            observe(&clock.decode(&body));
            lines.clear();
        }
        if next?.is_none() {
            return Ok(());
        }
    }
}
