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
mod upload;

use std::fs::OpenOptions;
use std::io::BufRead;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use crossbeam_channel::bounded;
use encoding_rs::Encoding;
use file_formats::{Dialect, Format, Plan, find_encoding};

use super::connection::Connection;
use super::output::{Failed, Partly, count, ended, print, warn};
use csv::{CsvArguments, Rows};
use input::Input;
use lines::{Lines, Piece, Pieces};
use order::Ended;
use progress::{Mark, Progress};
use read::{Undone, read_all};
use refused::Refused;
use send::{Shared, send_all};

pub use super::delivery::Answer;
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
    #[arg(long)]
    path: PathBuf,
    /// No effect: gzip is detected automatically
    #[arg(long)]
    compressed: bool,
    /// Unit of timestamps in line protocol: ns, u, ms, s, m or h
    #[arg(long, default_value = "ns")]
    precision: String,
    /// Database to write to; for an export, instead of the one that the file names
    #[arg(long, alias = "db")]
    database: Option<String>,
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

/// The treatment of statements, and of comments that set the target of lines.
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
    #[arg(long, short, alias = "db")]
    database: String,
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
            path: lines.file,
            precision: lines.precision,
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
        "there is no such encoding; they are called utf-8, utf-16le, windows-1252, iso-8859-2, shift_jis".to_string()
    })
}

/// The detected format of a file.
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
            path: "-".into(),
            compressed: false,
            precision: "ns".into(),
            database: None,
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

    fn run(&self) -> Result<(), Failed> {
        let mut input = Input::new(&self.path, self.encoding);
        let name = input.name();
        self.read(&mut input, &mut |found| {
            found.notes.iter().for_each(|note| warn(note));
            let import = Self {
                precision: found.precision.to_string(),
                ..self.clone()
            };
            import.bring(found.pieces, found.length, &name)
        })
    }

    /// Recognizes the format of a file and passes on its points.
    fn read(
        &self,
        input: &mut Input,
        take: &mut dyn FnMut(Found<'_>) -> Result<(), Failed>,
    ) -> Result<(), Failed> {
        let mut text = input.open()?;
        let dialect = match text.format {
            Format::Csv(Dialect::Table) if !self.csv.is_told() => {
                return Err(input.failed(
                    "it looks like CSV: `hyperbytedb import --csv --measurement NAME` takes that; --dry-run shows how it is read",
                ));
            }
            Format::Csv(dialect) if self.notes == Notes::Followed => Some(dialect),
            Format::Csv(_) => {
                return Err(input.failed("it is CSV: `hyperbytedb import` takes that"));
            }
            Format::LineProtocol => self.csv.is_told().then_some(Dialect::Table),
            Format::Other(other) => {
                return Err(input.failed(format!("it is {}: {}", other.name, other.advice)));
            }
        };
        let Some(dialect) = dialect else {
            return take(Found {
                pieces: &mut Lines::new(&mut text.text),
                length: text.length,
                precision: &self.precision,
                notes: Vec::new(),
            });
        };
        let options = self.csv.options();
        input.keep(text)?;
        let plan = Plan::of(input.open()?.text, dialect, &options);
        let plan = plan.map_err(|error| input.failed(error))?;
        let mut notes = Vec::new();
        if let Some(column) = plan.nameless() {
            notes.push(format!(
                "column {column} has no name and is skipped; use --columns to name all columns"
            ));
        }
        if let Some((first, second)) = plan.replaced() {
            notes.push(format!(
                "line {second} has the same time and tags as line {first} and replaces it; use --tags to name \
                 the columns that distinguish them"
            ));
        }
        let points = plan.points(input.open()?.text)?;
        take(Found {
            pieces: &mut Rows::new(points),
            length: None,
            precision: "ns",
            notes,
        })
    }

    /// Writes all points, or prints the first ones in a dry run.
    fn bring(
        &self,
        pieces: &mut dyn Pieces,
        length: Option<u64>,
        name: &str,
    ) -> Result<(), Failed> {
        if self.dry_run {
            return show(pieces);
        }
        let (refused, undone) = self.write(pieces, length)?;
        let mut left = Vec::new();
        if refused > 0 {
            let verb = if refused == 1 { "was" } else { "were" };
            left.push(format!("{} {verb} refused", count(refused, "line")));
        }
        if undone.statements > 0 {
            left.push(format!("{} failed", count(undone.statements, "statement")));
        }
        if let Some((line, error)) = undone.broken {
            left.push(format!(
                "{name} ends unexpectedly after line {line}: {error}"
            ));
        }
        match left.is_empty() {
            true => Ok(()),
            false => Err(Partly(left.join("; ")).into()),
        }
    }

    /// Writes all points. Returns the number of refused lines, and everything else that failed.
    fn write(&self, pieces: &mut dyn Pieces, length: Option<u64>) -> Result<(u64, Undone), Failed> {
        let mut open = OpenOptions::new();
        // A resumed import keeps the refused lines of the earlier one.
        open.create(true)
            .write(true)
            .append(self.resume)
            .truncate(!self.resume);
        let named = |path: &PathBuf| {
            let opened = open.open(path);
            opened.map_err(|error| format!("{}: {error}", path.display()))
        };
        let rejected = self.rejected.as_ref().map(named).transpose()?;
        let (progress, from) = match self.resume {
            true => Progress::open(&self.path, self.database.as_deref())?,
            false => (None, Mark::default()),
        };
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
        Ok((refused, undone))
    }
}

/// Writes line protocol that does not come from a file. Returns the number of refused lines.
///
/// # Errors
/// When the text cannot be read to its end, or the node does not answer for a long time.
pub fn write_lines(connection: &Connection, text: &mut dyn BufRead) -> Result<u64, Failed> {
    let import = Import::to(connection.clone());
    let (refused, undone) = import.write(&mut Lines::new(text), None)?;
    match undone.broken {
        Some((_, error)) => Err(error.into()),
        None => Ok(refused + undone.statements),
    }
}

/// Prints the first points.
fn show(pieces: &mut dyn Pieces) -> Result<(), Failed> {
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
    warn("dry run: nothing was written");
    Ok(())
}
