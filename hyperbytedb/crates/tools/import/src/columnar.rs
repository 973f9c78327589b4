//! Imports Parquet and Arrow files: reads all of them to find what must be refused, and then sends their columns.

mod files;
mod send;
mod survey;

use std::io;
use std::time::Instant;

use client::output::{CommandError, format_count, print, warn};
use file_formats::pause::WithoutPauses;

use self::files::{FileGroup, PartFile};
use self::survey::GroupSurvey;
use super::input::{InputFile, InputText};
use super::preview::warn_of_missing_database;
use super::read::ReadFailures;
use super::summary::{CsvSummary, NodeRejections};
use super::{ImportCommand, ImportOutcome, PREVIEW_POINTS};

pub use self::files::is_directory_of_files;

/// Imports the files below a directory, such as an export.
pub fn import_directory(command: &ImportCommand) -> Result<(), CommandError> {
    import(command, &files::find(command)?)
}

/// Imports one file, of which `text` has the bytes.
pub fn import_file(
    command: &ImportCommand,
    input: &InputFile,
    text: InputText,
) -> Result<(), CommandError> {
    let mut part = PartFile::new(command.path(), input.name(), input.stem());
    // A Parquet file begins to make sense only at its end, so a pipe or a gzipped file is copied.
    if text.length.is_none() {
        let mut copy = tempfile::tempfile()?;
        io::copy(&mut WithoutPauses(text.reader), &mut copy).map_err(|error| input.error(error))?;
        part.copy = Some(copy);
    }
    import(command, &files::group(command, vec![part])?)
}

fn import(command: &ImportCommand, groups: &[FileGroup]) -> Result<(), CommandError> {
    let unfit = [
        ("--resume", command.resume),
        ("--encoding", command.encoding.is_some()),
    ];
    if let Some((option, _)) = unfit
        .into_iter()
        .chain(command.csv.text_options())
        .find(|(_, is_set)| *is_set)
    {
        return Err(
            format!("{option} does not apply to Parquet and Arrow files; leave it out").into(),
        );
    }

    let started_at = Instant::now();
    let mut total = GroupSurvey::default();
    let mut rejected = command.open_rejected_lines()?;
    for group in groups {
        let survey = GroupSurvey::run(group, command, &mut rejected)?;
        survey.check_with_node(group, command)?;
        total.add(survey);
    }
    if total.counts.rows.converted_rows == 0 {
        rejected.print_reasons(command.rejected_option());
        return Err(
            "no row can be imported; if the times are text, describe them with --time-format"
                .into(),
        );
    }
    if command.dry_run {
        rejected.print_reasons(command.rejected_option());
        return preview(command, groups, &total);
    }

    let mut rejections = NodeRejections::default();
    let written = groups.iter().try_for_each(|group| {
        send::write(group, command, &mut |reason, count| {
            rejections.add_uncounted(count);
            rejected.record_unlocated(reason, count);
        })
    });
    let rejected_lines = rejected.print_reasons(command.rejected_option());
    written?;

    let summary = CsvSummary::new(&total.counts, &rejections);
    print(&format!(
        "{} in {:.1} s\n{summary}\n",
        format_count(
            groups.iter().map(|group| group.files.len() as u64).sum(),
            "file"
        ),
        started_at.elapsed().as_secs_f64()
    ));
    let outcome = ImportOutcome {
        rejected_lines,
        read_failures: ReadFailures::default(),
        was_incomplete: false,
        conflicts: total.describe_conflicts(),
    };
    outcome.into_result("the input")
}

fn preview(
    command: &ImportCommand,
    groups: &[FileGroup],
    total: &GroupSurvey,
) -> Result<(), CommandError> {
    total
        .first_points
        .iter()
        .take(PREVIEW_POINTS)
        .for_each(|point| print(point));
    total
        .describe_conflicts()
        .iter()
        .for_each(|conflicts| warn(conflicts));
    for database in groups.iter().filter_map(|group| group.database.as_deref()) {
        warn_of_missing_database(command, database);
    }
    warn("dry run: nothing was written");
    Ok(())
}
