//! `hyperbytedb import` and `hyperbytedb write`: write the points in files to a node.

mod advice;
mod bucket;
mod clock;
mod columnar;
mod csv;
mod forecast;
mod hidden_tags;
mod input;
mod joined;
mod lines;
mod ordering;
mod pipe;
mod preview;
mod progress;
mod read;
mod redirect;
mod rejected;
mod send;
mod shared_time;
mod signals;
mod statements;
mod summary;
mod table;
mod throttle;
mod upload;
mod uploaded_points;
mod workbook;

use std::fs::OpenOptions;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use client::connection::Connection;
use client::output::{CommandError, PartialFailure, format_count, print, report_outcome, warn};
use crossbeam_channel::bounded;
use encoding_rs::Encoding;
use file_formats::csv::CsvCounts;
use file_formats::{CsvError, CsvOptions, CsvPlan, FileFormat, find_encoding};
use points::line_protocol::EXPORT_MEDIA_TYPE;

use bucket::BucketOptions;
use csv::{CsvArguments, CsvRecords};
use input::{InputFile, InputText};
use lines::{LineRecords, RecordSource, starts_with_statement};
use ordering::CompletionTracker;
use pipe::WaitNotice;
use preview::preview;
use progress::{Checkpoint, ProgressFile};
use read::{ReadFailures, read_all};
use rejected::RejectedLines;
use send::{ImportState, send_all};
use summary::CsvSummary;

pub use bucket::{BucketWrite, InputFormat};
pub use client::write::WriteResponse;
pub use forecast::{StoredMeasurement, UploadTarget};
pub use joined::{InputPart, SkippedLines};
pub use statements::execute;
pub use upload::{FileUpload, OpenUpload, PreviewError, UPLOAD_OPTIONS, UploadResult};

pub const STATEMENT_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of points that a dry run prints.
const PREVIEW_POINTS: usize = 10;

/// Import a file of line protocol, an InfluxDB export, CSV, an Excel workbook, Parquet or Arrow.
///
/// Statements after `# DDL` are run first. `# CONTEXT-DATABASE:` and `# CONTEXT-RETENTION-POLICY:` set where the lines
/// after them are written. If a file has several values for the same point, the last one wins.
#[derive(Debug, Clone, Args)]
pub struct ImportCommand {
    /// File to import, optionally compressed with gzip (`-` for standard input), or a directory of Parquet files
    #[arg(required_unless_present = "path")]
    file: Option<PathBuf>,
    /// File to import, for compatibility with `influx -import`
    #[arg(long, conflicts_with = "file")]
    path: Option<PathBuf>,
    /// No effect: gzip is detected automatically
    #[arg(long)]
    compressed: bool,
    /// Unit of numeric timestamps: ns, u, ms, s, m or h (default: ns in line protocol, detected in CSV)
    #[arg(long)]
    precision: Option<String>,
    /// Database to write to; overrides the database named in an export file
    #[arg(long, short, visible_alias = "db")]
    database: Option<String>,
    /// Retention policy to write to; overrides the policy named in an export file
    #[arg(long, visible_alias = "rp")]
    retention_policy: Option<String>,
    /// Number of concurrent requests
    #[arg(long, default_value_t = 4)]
    workers: usize,
    /// File to write rejected lines to, with the reasons
    #[arg(long)]
    rejected: Option<PathBuf>,
    /// Maximum number of lines per second (0 = no limit)
    #[arg(long, default_value_t = 0)]
    pps: u64,
    /// Record the progress in `FILE.progress`, and continue from there if that file exists
    #[arg(long)]
    resume: bool,
    /// Character encoding of files without a byte order mark, such as `cp1252` or `utf-16le` (default: UTF-8)
    #[arg(long, value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
    /// Print the first points as line protocol and report invalid lines, without writing anything
    #[arg(long)]
    dry_run: bool,
    #[arg(skip)]
    directives: DirectiveMode,
    /// The database of the points for which the file names none
    #[arg(skip)]
    default_database: Option<String>,
    #[arg(skip)]
    consistency: Option<&'static str>,
    /// Set if the points go to the route of InfluxDB 2.x
    #[arg(skip)]
    bucket: Option<BucketOptions>,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    csv: CsvArguments,
}

/// Whether statements and `# CONTEXT-` comments in the file are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum DirectiveMode {
    #[default]
    Apply,
    /// Statements need no `# DDL`, as in InfluxDB's client.
    ApplyPlain,
    Ignore,
}

/// Write line protocol from a file or standard input
#[derive(Debug, Clone, Args)]
pub struct WriteCommand {
    /// File to write, optionally compressed with gzip (`-` for standard input)
    #[arg(default_value = "-")]
    file: PathBuf,
    /// Database to write to
    #[arg(long, short, visible_alias = "db")]
    database: String,
    /// Retention policy to write to (default: the database's default policy)
    #[arg(long, visible_alias = "rp")]
    retention_policy: Option<String>,
    /// Unit of timestamps: ns, u, ms, s, m or h (default: ns)
    #[arg(long)]
    precision: Option<String>,
    /// File to write rejected lines to, with the reasons
    #[arg(long)]
    rejected: Option<PathBuf>,
    /// Character encoding of files without a byte order mark (default: UTF-8)
    #[arg(long, value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
    #[command(flatten)]
    connection: Connection,
}

impl From<WriteCommand> for ImportCommand {
    fn from(command: WriteCommand) -> Self {
        Self {
            file: Some(command.file),
            precision: command.precision,
            retention_policy: command.retention_policy,
            database: Some(command.database),
            workers: 2,
            rejected: command.rejected,
            encoding: command.encoding,
            directives: DirectiveMode::Ignore,
            ..Self::with_connection(command.connection)
        }
    }
}

/// The options of `influx -import`.
#[derive(Debug)]
pub struct InfluxImport {
    pub connection: Connection,
    pub path: PathBuf,
    /// Unlike `--database`, this does not override the databases that the file names.
    pub default_database: Option<String>,
    pub precision: Option<&'static str>,
    pub consistency: Option<&'static str>,
    /// 0 means no limit.
    pub lines_per_second: u64,
}

impl From<InfluxImport> for ImportCommand {
    fn from(import: InfluxImport) -> Self {
        Self {
            file: Some(import.path),
            default_database: import.default_database,
            precision: import.precision.map(str::to_string),
            consistency: import.consistency,
            pps: import.lines_per_second,
            directives: DirectiveMode::ApplyPlain,
            ..Self::with_connection(import.connection)
        }
    }
}

fn parse_encoding(name: &str) -> Result<&'static Encoding, String> {
    find_encoding(name).ok_or_else(|| {
        "unknown encoding; valid names include utf-8, utf-16le, windows-1252, iso-8859-2, shift_jis".to_string()
    })
}

/// A file whose format was detected, ready to be read.
struct DetectedInput<'a> {
    records: &'a mut dyn RecordSource,
    /// The length of the file in bytes, if known.
    length: Option<u64>,
    /// True for standard input or a pipe.
    is_stream: bool,
    /// The timestamp precision.
    precision: &'a str,
    /// True if nobody has chosen it, and the command need not behave like one of InfluxDB's.
    is_precision_guessed: bool,
    /// True for an export of HyperbyteDB.
    is_own_export: bool,
    /// Notes on the columns for the user.
    notes: Vec<String>,
    /// How a CSV file is read.
    plan: Option<&'a CsvPlan>,
}

pub fn run(command: &ImportCommand) -> ExitCode {
    report_outcome(command.run())
}

impl ImportCommand {
    /// Creates a command with default settings.
    fn with_connection(connection: Connection) -> Self {
        Self {
            file: None,
            path: None,
            compressed: false,
            precision: None,
            database: None,
            retention_policy: None,
            workers: 4,
            rejected: None,
            pps: 0,
            resume: false,
            encoding: None,
            dry_run: false,
            directives: DirectiveMode::Apply,
            default_database: None,
            consistency: None,
            bucket: None,
            connection,
            csv: CsvArguments::default(),
        }
    }

    fn path(&self) -> &Path {
        self.file
            .as_deref()
            .or(self.path.as_deref())
            .unwrap_or(Path::new("-"))
    }

    /// The timestamp precision for line protocol.
    fn precision(&self) -> &str {
        self.precision.as_deref().unwrap_or("ns")
    }

    fn run(&self) -> Result<(), CommandError> {
        if !self.dry_run {
            self.connection.announce_redirection();
        }

        if self.directives == DirectiveMode::Apply && columnar::is_directory_of_files(self.path()) {
            return columnar::import_directory(self);
        }

        let mut input = InputFile::new(self.path(), self.encoding);
        let name = input.name();
        self.read(&mut input, &mut |mut detected| {
            detected.notes.iter().for_each(|note| warn(note));
            if let Some(plan) = detected.plan {
                hidden_tags::check_with_node(&plan.undeclared_fields(), self, &name)?;
            }

            let import = Self {
                precision: Some(detected.precision.to_string()),
                ..self.clone()
            };
            if self.dry_run {
                return preview(&mut detected, self);
            }
            let (progress, checkpoint) = self.open_progress()?;
            import
                .write(&mut detected, progress, checkpoint)?
                .into_result(&name)
        })
    }

    /// Recognizes the format of a file and passes its records to `consume`.
    fn read(
        &self,
        input: &mut InputFile,
        consume: &mut dyn FnMut(DetectedInput<'_>) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        if let Some(path) = self.rejected.as_ref().filter(|path| input.reads(path)) {
            let path = path.display();
            let option = self.rejected_option();
            return Err(format!(
                "{path} is an input, which {option} would overwrite; name another file"
            )
            .into());
        }

        // With CSV options, the format is known before the first line has arrived.
        let has_pipe = input.has_pipe();
        let early_notice = (has_pipe && !self.csv.is_empty()).then(WaitNotice::start);
        let mut text = workbook::open_text(self, input)?;
        let is_command = self.directives == DirectiveMode::Apply
            && self.bucket.is_none()
            && input.upload_limit.is_none();
        if text.format == FileFormat::Columnar && is_command {
            drop(early_notice);
            return columnar::import_file(self, input, text);
        }

        let is_plain = self.directives == DirectiveMode::ApplyPlain;
        if is_plain && starts_with_statement(text.reader.fill_buf()?)
            || !self.is_csv(input, &text)?
        {
            return consume(DetectedInput {
                records: &mut LineRecords::new(&mut text.reader, text.is_own_export)
                    .with_plain_statements(is_plain),
                is_own_export: text.is_own_export,
                length: text.length,
                is_stream: input.is_stream(),
                precision: self.precision(),
                is_precision_guessed: self.precision.is_none()
                    && !is_plain
                    && self.bucket.is_none(),
                notes: Vec::new(),
                plan: None,
            });
        }
        let options = self.csv_options(input);
        let notice = early_notice.or_else(|| has_pipe.then(WaitNotice::start));
        let interruption = input.make_rereadable(text)?;
        drop(notice);

        let open = || {
            input
                .open()
                .map(|text| text.reader)
                .map_err(io::Error::other)
        };
        let plan = CsvPlan::new(&open, &options);
        let bucket = self.bucket.as_ref();
        if bucket.is_some_and(|bucket| bucket.prints_columns) {
            table::print_columns(open()?, &options, plan.as_ref().ok());
        }
        let mut plan = plan.map_err(|error| self.explain_refusal(input, &error))?;
        let notes = self.settle_doubts(input, &mut plan)?;
        let points = plan.points(open()?)?;
        consume(DetectedInput {
            records: &mut CsvRecords::new(points, interruption, self.bucket.is_some()),
            length: None,
            is_stream: false,
            precision: "ns",
            is_precision_guessed: false,
            is_own_export: false,
            notes,
            plan: Some(&plan),
        })
    }

    fn explain_refusal(&self, input: &InputFile, error: &CsvError) -> CommandError {
        let mut doubts = input.sheet.iter().flat_map(|sheet| &sheet.doubts);
        match (&self.bucket, doubts.find(|doubt| doubt.lacks_values())) {
            (Some(_), _) => input.error(advice::describe_for_bucket(error)),
            (None, Some(doubt)) => input.error(format!("{error}. Note that {doubt}")),
            (None, None) => input.error(error),
        }
    }

    /// Returns the notes on a table, or fails with its first doubt. InfluxDB's commands write all the same.
    fn settle_doubts(
        &self,
        input: &InputFile,
        plan: &mut CsvPlan,
    ) -> Result<Vec<String>, CommandError> {
        let accepted = self.csv.accepted_columns();
        let sheet_doubts = input.sheet.iter().flat_map(|sheet| &sheet.doubts);
        let mut doubts: Vec<String> = sheet_doubts
            .filter_map(|doubt| doubt.question(plan, &accepted))
            .collect();
        doubts.extend(plan.take_doubts().iter().map(|doubt| match self.bucket {
            Some(_) => advice::describe_for_bucket(doubt),
            None => doubt.to_string(),
        }));
        if let Some(doubt) = doubts.first().filter(|_| self.bucket.is_none()) {
            return Err(input.error(doubt));
        }

        let sheet_notes = input.sheet.iter().flat_map(|sheet| sheet.notes.clone());
        Ok(plan
            .notes()
            .into_iter()
            .chain(sheet_notes)
            .chain(doubts)
            .collect())
    }

    fn csv_options(&self, input: &InputFile) -> CsvOptions {
        let default_measurement = if self.bucket.is_none() {
            input.stem()
        } else {
            None
        };
        let mut options = CsvOptions {
            default_measurement,
            precision: self.precision.clone(),
            ..self.csv.options()
        };
        if let Some(sheet) = &input.sheet {
            options.set_sheet(sheet.shape);
        }
        options
    }

    /// Decides between CSV and line protocol. Fails for other formats, or if the command or options do not match.
    fn is_csv(&self, input: &InputFile, text: &InputText) -> Result<bool, CommandError> {
        let bucket = self.bucket.as_ref();
        if bucket.is_some_and(|bucket| bucket.format == InputFormat::LineProtocol) {
            return Ok(false);
        }

        let is_csv = match text.format {
            FileFormat::Unsupported => {
                return Err(input.error(
                    "the input has a format that cannot be imported. Unpack it, or convert it to line protocol, CSV, .xlsx \
                     without a password, Parquet or Arrow. If it is text in UTF-16, add --encoding utf-16le \
                     or --encoding utf-16be",
                ));
            }
            FileFormat::Workbook => {
                return Err(input.error("the input is a workbook; use `hyperbytedb import`"));
            }
            FileFormat::Columnar => {
                return Err(
                    input.error("the input is a Parquet or Arrow file; use `hyperbytedb import`")
                );
            }
            FileFormat::Csv => true,
            FileFormat::LineProtocol => {
                self.csv.forces_csv() || input.has_csv_extension() && !text.has_points
            }
        };
        if is_csv && self.directives == DirectiveMode::Ignore && self.bucket.is_none() {
            return Err(input.error("the input is CSV; use `hyperbytedb import`"));
        }
        if !is_csv && !self.csv.is_empty() {
            return Err(input.error(
                "the input looks like line protocol, so CSV options do not apply; add --csv if it is CSV"
            ));
        }
        Ok(is_csv)
    }

    /// The progress file if the import is resumable, and the position to start from.
    fn open_progress(&self) -> io::Result<(Option<ProgressFile>, Checkpoint)> {
        if !self.resume {
            return Ok((None, Checkpoint::default()));
        }
        let encoding = self.encoding.map(Encoding::name);
        let options = format!(
            "{:?}",
            (
                &self.retention_policy,
                &self.precision,
                encoding,
                self.csv.options()
            )
        );

        // These options are absent in older progress files, so they count only if they are set.
        let mut options = options.replace(", strips_units: false, sheet: None }", " }");
        options.extend(self.csv.sheet.as_deref());
        ProgressFile::open(self.path(), self.database.as_deref(), &options)
    }

    /// The option that names the file for rejected lines.
    fn rejected_option(&self) -> &'static str {
        match self.bucket {
            Some(_) => "--errors-file",
            None => "--rejected",
        }
    }

    fn open_rejected_lines(&self) -> Result<RejectedLines, CommandError> {
        let mut open_options = OpenOptions::new();
        // A resumed import keeps the rejected lines of the earlier one.
        open_options
            .create(true)
            .write(true)
            .append(self.resume)
            .truncate(!self.resume);
        let open_file = |path: &PathBuf| {
            let opened = open_options.open(path);
            opened.map_err(|error| format!("{}: {error}", path.display()))
        };
        let file = self.rejected.as_ref().map(open_file).transpose()?;
        Ok(RejectedLines::new(file))
    }

    /// Writes all points starting at a checkpoint, and prints the summary.
    fn write(
        &self,
        input: &mut DetectedInput<'_>,
        progress: Option<ProgressFile>,
        checkpoint: Checkpoint,
    ) -> Result<ImportOutcome, CommandError> {
        let was_incomplete = checkpoint.is_incomplete;
        let shared = ImportState::new(
            self.open_rejected_lines()?,
            CompletionTracker::new(progress),
        );

        let started_at = Instant::now();
        let (batches, queue) = bounded(self.workers.max(1));
        let media_type = if input.is_own_export {
            EXPORT_MEDIA_TYPE
        } else {
            "text/plain"
        };
        let read_failures = std::thread::scope(|scope| {
            for _ in 0..self.workers.max(1) {
                let queue = queue.clone();
                let shared = &shared;
                scope.spawn(move || send_all(&self.connection, media_type, &queue, shared));
            }
            drop(queue);
            // The workers end when all senders are dropped.
            read_all(self, input, checkpoint, batches, &shared)
        });

        let rejected = shared.rejected.into_inner();
        let rejected_lines = rejected.print_reasons(self.rejected_option());
        let error = shared.fatal_error.into_inner();
        if let Some(error) = error {
            return Err(error.into());
        }
        let read_failures = read_failures?;

        // Keep the progress file after a read error, since a truncated input may be complete on the next attempt.
        if let Some(progress) = shared.completion.into_progress()
            && read_failures.read_error.is_none()
        {
            progress.remove()?;
        }

        let written = shared.written.into_inner();
        let report = |text: &str| {
            if self.bucket.is_none() {
                print(text);
            }
        };
        report(&format!(
            "{} in {:.1} s\n",
            format_count(written, "line"),
            started_at.elapsed().as_secs_f64()
        ));

        let counts = if read_failures.read_error.is_none() {
            input.records.finish_csv()?
        } else {
            None
        };
        if let Some(counts) = &counts {
            let mut rejections = shared.rejections.into_inner();
            rejections.is_incomplete |= was_incomplete;
            let summary = CsvSummary::new(counts, &rejections);
            report(&format!("{summary}\n"));
            match (summary.advice(), &self.bucket) {
                (Some(text), Some(_)) => warn(&advice::without_import_options(text)),
                (Some(text), None) => warn(text),
                (None, _) => {}
            }
        }

        Ok(ImportOutcome {
            rejected_lines,
            read_failures,
            was_incomplete,
            conflicts: counts.as_ref().and_then(ImportOutcome::describe_conflicts),
        })
    }
}

/// The failures of an import.
struct ImportOutcome {
    rejected_lines: u64,
    read_failures: ReadFailures,
    /// True if this import resumed an interrupted one that already had failures.
    was_incomplete: bool,
    /// Describes the rows of CSV that replace others.
    conflicts: Option<String>,
}

impl ImportOutcome {
    fn describe_conflicts(counts: &CsvCounts) -> Option<String> {
        let conflicts = counts.overwrites.conflicts.as_ref();
        conflicts.map(ToString::to_string)
    }

    /// Succeeds only if everything in the file called `name` is stored.
    fn into_result(self, name: &str) -> Result<(), CommandError> {
        let mut failures = Vec::new();
        if self.rejected_lines > 0 {
            let verb = if self.rejected_lines == 1 {
                "was"
            } else {
                "were"
            };
            failures.push(format!(
                "{} {verb} rejected",
                format_count(self.rejected_lines, "line")
            ));
        }
        if self.read_failures.failed_statements > 0 {
            failures.push(format!(
                "{} failed",
                format_count(self.read_failures.failed_statements, "statement")
            ));
        }
        if self.was_incomplete {
            failures.push(
                "lines were rejected or statements failed before the import was interrupted"
                    .to_string(),
            );
        }
        if let Some((line, error)) = self.read_failures.read_error {
            failures.push(format!(
                "{name} ends unexpectedly after line {line}: {error}"
            ));
        } else if signals::has_arrived() {
            failures.push(format!("stopped by a signal at the end of {name}"));
        }
        failures.extend(self.conflicts);
        if failures.is_empty() {
            Ok(())
        } else {
            Err(PartialFailure(failures.join("; ")).into())
        }
    }
}
