//! `hyperbytedb import` and `hyperbytedb write`: write the points in files to a node.

mod csv;
mod input;
mod lines;
mod order;
mod progress;
mod read;
mod redirect;
mod refused;
mod send;
mod statements;
mod summary;
mod upload;

use std::fs::OpenOptions;
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use client::connection::Connection;
use client::output::{Failed, Partly, count, ended, print, warn};
use crossbeam_channel::bounded;
use encoding_rs::Encoding;
use file_formats::csv::Conflicts;
use file_formats::{CsvOptions, Format, Plan, find_encoding};

use csv::{CsvArguments, Rows};
use input::{Input, Text};
use lines::{Lines, Piece, Pieces};
use order::Ended;
use progress::{Mark, Progress};
use read::{Undone, read_all};
use refused::Refused;
use send::{Shared, send_all};
use summary::CsvSummary;

pub use client::retry::Answer;
pub use statements::execute;
pub use upload::{OPTIONS, Upload, Uploaded};

pub const LIMIT: Duration = Duration::from_secs(120);
/// The number of points that a dry run prints.
const SHOWN_POINTS: usize = 10;

/// Import a file of line protocol, an InfluxDB export or CSV.
///
/// Statements after `# DDL` are run first. `# CONTEXT-DATABASE:` and `# CONTEXT-RETENTION-POLICY:` set where the lines
/// after them are written. If a file has several values for the same point, the last one wins.
#[derive(Debug, Clone, Args)]
pub struct Import {
    /// File to import, optionally compressed with gzip (`-` for standard input)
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
    #[arg(long, value_parser = encoding)]
    encoding: Option<&'static Encoding>,
    /// Print the first points as line protocol without writing anything
    #[arg(long)]
    dry_run: bool,
    #[arg(skip)]
    notes: Notes,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    csv: CsvArguments,
}

/// Whether statements and `# CONTEXT-` comments in the file are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Notes {
    #[default]
    Followed,
    Ignored,
}

/// Write line protocol from a file or standard input
#[derive(Debug, Clone, Args)]
pub struct WriteLines {
    /// File to write, optionally compressed with gzip (`-` for standard input)
    #[arg(default_value = "-")]
    file: PathBuf,
    /// Database to write to
    #[arg(long, short, visible_alias = "db")]
    database: String,
    /// Retention policy to write to (default: the database's default policy)
    #[arg(long, visible_alias = "rp")]
    retention_policy: Option<String>,
    /// Unit of timestamps: ns, u, ms, s, m or h
    #[arg(long, default_value = "ns")]
    precision: String,
    /// File to write rejected lines to, with the reasons
    #[arg(long)]
    rejected: Option<PathBuf>,
    /// Character encoding of files without a byte order mark (default: UTF-8)
    #[arg(long, value_parser = encoding)]
    encoding: Option<&'static Encoding>,
    #[command(flatten)]
    connection: Connection,
}

impl From<WriteLines> for Import {
    fn from(lines: WriteLines) -> Self {
        Self {
            file: Some(lines.file),
            precision: Some(lines.precision),
            retention_policy: lines.retention_policy,
            database: Some(lines.database),
            workers: 2,
            rejected: lines.rejected,
            encoding: lines.encoding,
            notes: Notes::Ignored,
            ..Self::to(lines.connection)
        }
    }
}

fn encoding(name: &str) -> Result<&'static Encoding, String> {
    find_encoding(name).ok_or_else(|| {
        "unknown encoding; valid names include utf-8, utf-16le, windows-1252, iso-8859-2, shift_jis".to_string()
    })
}

/// A file whose format was detected, ready to be read.
struct Found<'a> {
    pieces: &'a mut dyn Pieces,
    /// The length of the file in bytes, if known.
    length: Option<u64>,
    /// The unit of times.
    precision: &'a str,
    /// Notes on the columns for the user.
    notes: Vec<String>,
}

#[must_use]
pub fn run(import: &Import) -> ExitCode {
    ended(import.run())
}

impl Import {
    /// The settings for lines that do not come from a file.
    fn to(connection: Connection) -> Self {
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
            notes: Notes::Followed,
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

    /// The unit of the times in line protocol.
    fn precision(&self) -> &str {
        self.precision.as_deref().unwrap_or("ns")
    }

    fn run(&self) -> Result<(), Failed> {
        let mut input = Input::new(self.path(), self.encoding);
        let name = input.name();
        self.read(&mut input, &mut |found| {
            found.notes.iter().for_each(|note| warn(note));
            let import = Self {
                precision: Some(found.precision.to_string()),
                ..self.clone()
            };
            if self.dry_run {
                return preview(found.pieces);
            }
            let (progress, from) = self.open_progress()?;
            import
                .write(found.pieces, found.length, progress, from)?
                .into_result(&name)
        })
    }

    /// Recognizes the format of a file and passes on its points.
    fn read(
        &self,
        input: &mut Input,
        take: &mut dyn FnMut(Found<'_>) -> Result<(), Failed>,
    ) -> Result<(), Failed> {
        let mut text = input.open()?;
        if !self.is_csv(input, &text)? {
            return take(Found {
                pieces: &mut Lines::new(&mut text.text),
                length: text.length,
                precision: self.precision(),
                notes: Vec::new(),
            });
        }
        let options = CsvOptions {
            default_measurement: input.stem(),
            precision: self.precision.clone(),
            ..self.csv.options()
        };
        input.keep(text)?;
        let open = || input.open().map(|text| text.text).map_err(io::Error::other);
        let plan = Plan::new(&open, &options).map_err(|error| input.failed(error))?;
        take(Found {
            pieces: &mut Rows::new(plan.points(open()?)?),
            length: None,
            precision: "ns",
            notes: plan.notes(),
        })
    }

    /// Decides between CSV and line protocol. Fails for other formats, and if the command or its options do not fit.
    fn is_csv(&self, input: &Input, text: &Text) -> Result<bool, Failed> {
        let is_csv = match text.format {
            Format::Other(other) => {
                return Err(input.failed(format!("the input is {}: {}", other.name, other.advice)));
            }
            Format::Csv => true,
            Format::LineProtocol => {
                self.csv.forces_csv() || input.has_csv_extension() && !text.has_points
            }
        };
        if is_csv && self.notes == Notes::Ignored {
            return Err(input.failed("the input is CSV; use `hyperbytedb import`"));
        }
        if !is_csv && !self.csv.is_empty() {
            return Err(input.failed("the input looks like line protocol, so CSV options do not apply; add --csv if it is CSV"));
        }
        Ok(is_csv)
    }

    /// The progress file if the import is resumable, and the position to start from.
    fn open_progress(&self) -> io::Result<(Option<Progress>, Mark)> {
        if !self.resume {
            return Ok((None, Mark::default()));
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
        Progress::open(self.path(), self.database.as_deref(), &options)
    }

    /// Writes all points from a position on, and prints the summary.
    fn write(
        &self,
        pieces: &mut dyn Pieces,
        length: Option<u64>,
        progress: Option<Progress>,
        from: Mark,
    ) -> Result<Outcome, Failed> {
        let mut open = OpenOptions::new();
        // A resumed import keeps the rejected lines of the earlier one.
        open.create(true)
            .write(true)
            .append(self.resume)
            .truncate(!self.resume);
        let named = |path: &PathBuf| {
            let opened = open.open(path);
            opened.map_err(|error| format!("{}: {error}", path.display()))
        };
        let rejected = self.rejected.as_ref().map(named).transpose()?;
        let was_incomplete = from.is_incomplete;
        let shared = Shared::new(Refused::new(rejected), Ended::new(progress));
        let began = Instant::now();
        let (batches, queue) = bounded(self.workers.max(1));
        let undone = std::thread::scope(|scope| {
            for _ in 0..self.workers.max(1) {
                let (queue, shared) = (queue.clone(), &shared);
                scope.spawn(move || send_all(&self.connection, &queue, shared));
            }
            drop(queue);
            // The workers end when all senders are dropped.
            read_all(self, pieces, from, length, batches, &shared)
        });
        let refused = shared.refused.into_inner();
        let refused = refused.show();
        let failed = shared.failed.into_inner();
        if let Some(failed) = failed {
            return Err(failed.into());
        }
        let undone = undone?;
        // A truncated file may be complete the next time.
        if let Some(progress) = shared
            .ended
            .into_progress()
            .filter(|_| undone.broken.is_none())
        {
            progress.end()?;
        }
        let written = shared.written.into_inner();
        print(&format!(
            "{} in {:.1} s\n",
            count(written, "line"),
            began.elapsed().as_secs_f64()
        ));
        let counts = if undone.broken.is_none() {
            pieces.finish_csv()?
        } else {
            None
        };
        if let Some(counts) = &counts {
            let mut rejections = shared.rejections.into_inner();
            rejections.is_incomplete |= was_incomplete;
            let summary = CsvSummary::new(counts, &rejections);
            print(&format!("{summary}\n"));
            summary.advice().into_iter().for_each(warn);
        }
        Ok(Outcome {
            refused,
            undone,
            was_incomplete,
            conflicts: counts.and_then(|counts| counts.overwrites.conflicts),
        })
    }
}

/// What an import has not stored.
struct Outcome {
    refused: u64,
    undone: Undone,
    /// True if the interrupted import that this one resumed had failures.
    was_incomplete: bool,
    conflicts: Option<Conflicts>,
}

impl Outcome {
    /// Succeeds only if everything in the file called `name` is stored.
    fn into_result(self, name: &str) -> Result<(), Failed> {
        let mut failures = Vec::new();
        if self.refused > 0 {
            let verb = if self.refused == 1 { "was" } else { "were" };
            failures.push(format!("{} {verb} rejected", count(self.refused, "line")));
        }
        if self.undone.statements > 0 {
            failures.push(format!(
                "{} failed",
                count(self.undone.statements, "statement")
            ));
        }
        if self.was_incomplete {
            failures.push(
                "lines were rejected or statements failed before the import was interrupted"
                    .to_string(),
            );
        }
        if let Some((line, error)) = self.undone.broken {
            failures.push(format!(
                "{name} ends unexpectedly after line {line}: {error}"
            ));
        }
        failures.extend(self.conflicts.map(|conflicts| conflicts.to_string()));
        if failures.is_empty() {
            Ok(())
        } else {
            Err(Partly(failures.join("; ")).into())
        }
    }
}

/// Writes line protocol that does not come from a file. Returns the number of rejected lines.
///
/// # Errors
/// When the text cannot be read to its end, or the node does not answer for a long time.
pub fn write_lines(connection: &Connection, text: &mut dyn BufRead) -> Result<u64, Failed> {
    let import = Import::to(connection.clone());
    let Outcome {
        refused, undone, ..
    } = import.write(&mut Lines::new(text), None, None, Mark::default())?;
    match undone.broken {
        Some((_, error)) => Err(error.into()),
        None => Ok(refused + undone.statements),
    }
}

/// Prints the first points.
fn preview(pieces: &mut dyn Pieces) -> Result<(), Failed> {
    let (mut points, mut shown) = (Vec::new(), 0);
    while shown < SHOWN_POINTS {
        let start = points.len();
        match pieces.next(&mut points)? {
            None => break,
            Some((_, Piece::Point)) => shown += 1,
            Some((line, piece)) => {
                points.truncate(start);
                if let Piece::Refused(reason) = piece {
                    warn(&format!("line {line}: {reason}"));
                }
            }
        }
    }
    print(&String::from_utf8_lossy(&points));
    pieces
        .finish_csv()?
        .iter()
        .flat_map(summary::forecast)
        .for_each(|warning| warn(&warning));
    warn("dry run: nothing was written");
    Ok(())
}
