//! Imports a file that was received over HTTP, with the options and the code of `hyperbytedb import`.

use bytes::Bytes;
use clap::{Args, Command, FromArgMatches};
use client::output::Failed;
use client::retry::Answer;
use points::DecodeOptions;
use serde::Serialize;

use super::input::Input;
use super::lines::Piece;
use super::order::Ended;
use super::refused::Refused;
use super::send::{Line, Sender, Shared};
use super::summary::{CsvSummary, forecast};
use super::{Found, Import};

/// The options of `hyperbytedb import` that say how a file is read.
pub const OPTIONS: [&str; 17] = [
    "precision",
    "encoding",
    "csv",
    "measurement",
    "tags",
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
    "missing",
    "types",
];
/// The options that are `true` or `false`.
const FLAGS: [&str; 3] = ["csv", "period-start", "accounting"];
/// The number of points in a dry run.
const SHOWN_POINTS: usize = 100;
/// The size of a write.
const BATCH_BYTES: usize = 1 << 20;

/// A received file.
pub struct Upload {
    /// The name of the file, which gives the default measurement; empty if it is unknown.
    pub name: String,
    pub content: Bytes,
    /// Some of [`OPTIONS`] with their values.
    pub options: Vec<(String, String)>,
}

/// The outcome for the lines of a file.
#[derive(Debug, Default, Serialize)]
pub struct Uploaded {
    /// The first points as line protocol, in a dry run.
    pub points: Vec<String>,
    pub written: u64,
    pub refused: u64,
    pub reasons: Vec<Reason>,
    pub warnings: Vec<String>,
    /// The row counts of a CSV file; absent in a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub csv: Option<CsvSummary>,
}

/// Why lines were rejected.
#[derive(Debug, Serialize)]
pub struct Reason {
    /// The first of them.
    pub line: u64,
    pub lines: u64,
    pub reason: String,
}

/// Writes lines, whose times are in the given unit, and returns the node's decision.
pub type Write<'a> = dyn FnMut(&str, &Bytes) -> Answer + 'a;

impl Upload {
    fn import(&self) -> Result<Import, Failed> {
        let given =
            self.options
                .iter()
                .filter_map(|(name, value)| match (name.as_str(), value.as_str()) {
                    (name, "true") if FLAGS.contains(&name) => Some(format!("--{name}")),
                    (name, "false" | "") if FLAGS.contains(&name) => None,
                    _ => Some(format!("--{name}={value}")),
                });
        let arguments = ["import", "-"].map(str::to_string).into_iter();
        let command = Import::augment_args(Command::new("import"));
        let matches = command.try_get_matches_from(arguments.chain(given));
        let matches = matches.map_err(|error| {
            let text = error.to_string();
            let first = text.lines().next().unwrap_or_default();
            first.trim_start_matches("error: ").to_string()
        })?;
        Ok(Import::from_arg_matches(&matches)?)
    }

    /// Returns the first points without writing them.
    ///
    /// # Errors
    /// When the file's format is not supported, or an option is invalid.
    pub fn preview(&self) -> Result<Uploaded, Failed> {
        self.read(&mut |found, shown| {
            let mut text = Vec::new();
            while shown.points.len() < SHOWN_POINTS && shown.reasons.len() < SHOWN_POINTS {
                text.clear();
                match found.pieces.next(&mut text)? {
                    None => break,
                    Some((line, Piece::Point)) => {
                        let read = points::decode(&text, &DecodeOptions::default());
                        match read.errors.first() {
                            Some(error) => shown.reasons.push(Reason {
                                line,
                                lines: 1,
                                reason: error.reason.to_string(),
                            }),
                            None => {
                                let point = String::from_utf8_lossy(&text);
                                shown.points.push(point.trim_end().to_string());
                            }
                        }
                    }
                    Some((line, Piece::Refused(reason))) => shown.reasons.push(Reason {
                        line,
                        lines: 1,
                        reason,
                    }),
                    Some((_, piece)) => warn_of_export(&piece, &mut shown.warnings),
                }
            }
            shown
                .warnings
                .extend(found.pieces.finish_csv()?.iter().flat_map(forecast));
            shown.refused = shown.reasons.len() as u64;
            Ok(())
        })
    }

    /// Writes all points. `write` gets the unit of their times, and lines.
    ///
    /// # Errors
    /// Like [`Upload::preview`], and when nothing can be written.
    pub fn write(&self, write: &mut Write<'_>) -> Result<Uploaded, Failed> {
        self.read(&mut |found, uploaded| {
            let shared = Shared::new(Refused::default(), Ended::new(None));
            write_all(found, &shared, write, &mut uploaded.warnings)?;
            let rejections = shared.rejections.into_inner();
            if let Some(counts) = found.pieces.finish_csv()? {
                uploaded.csv = Some(CsvSummary::new(&counts, &rejections));
                uploaded.warnings.extend(
                    counts
                        .overwrites
                        .conflicts
                        .map(|conflicts| conflicts.to_string()),
                );
            }
            uploaded.warnings.extend(
                uploaded
                    .csv
                    .as_ref()
                    .and_then(CsvSummary::advice)
                    .map(str::to_string),
            );
            uploaded.written = shared.written.into_inner();
            let refused = shared.refused.into_inner();
            uploaded.refused = refused.lines();
            let reasons = refused.first().into_iter();
            let reasons = reasons.map(|(line, lines, reason)| Reason {
                line,
                lines,
                reason,
            });
            uploaded.reasons = reasons.collect();
            Ok(())
        })
    }

    fn read(
        &self,
        take: &mut dyn FnMut(&mut Found<'_>, &mut Uploaded) -> Result<(), Failed>,
    ) -> Result<Uploaded, Failed> {
        let import = self.import()?;
        let mut input = Input::received(&self.name, &self.content, import.encoding)?;
        let mut uploaded = Uploaded::default();
        import.read(&mut input, &mut |mut found| {
            uploaded.warnings = std::mem::take(&mut found.notes);
            take(&mut found, &mut uploaded)
        })?;
        Ok(uploaded)
    }
}

/// Warns that an export's statements and context comments are ignored, because the request sets the target.
fn warn_of_export(piece: &Piece, warnings: &mut Vec<String>) {
    const WARNING: &str = "the statements, databases and retention policies in the file are ignored, and all points go to the \
        chosen database; `hyperbytedb import` applies them";
    let is_comment = matches!(piece, Piece::Comment(text) if !text.starts_with("CONTEXT-"));
    if !is_comment && !warnings.iter().any(|warning| warning == WARNING) {
        warnings.push(WARNING.to_string());
    }
}

fn write_all(
    found: &mut Found<'_>,
    shared: &Shared,
    write: &mut Write<'_>,
    warnings: &mut Vec<String>,
) -> Result<(), Failed> {
    let (mut text, mut lines) = (Vec::new(), Vec::new());
    let precision = found.precision;
    let mut post = |_: &str, body: &Bytes| Ok(write(precision, body));
    let mut sender = Sender {
        post: &mut post,
        shared,
    };
    loop {
        let start = text.len();
        let next = found.pieces.next(&mut text)?;
        if let Some((number, piece)) = &next {
            match piece {
                Piece::Point => lines.push(Line {
                    end: text.len(),
                    number: *number,
                }),
                Piece::Refused(reason) => {
                    let line = text.split_off(start);
                    shared.refuse(reason, *number, 1, &line)?;
                }
                Piece::Statement(_) | Piece::Comment(_) => warn_of_export(piece, warnings),
            }
        }
        if next.is_none() || text.len() >= BATCH_BYTES {
            let body = Bytes::from(std::mem::take(&mut text));
            sender.store("", &body, &lines, 0)?;
            lines.clear();
        }
        if next.is_none() {
            return Ok(());
        }
    }
}
