//! The texts in which a repair says what is damaged, and what giving it up would cost.

use client::output::{escape_line, format_bytes, format_count, format_time};
use influxql::quote_ident;
use plumbing::shell::shell_flag;
use points::calendar::rfc3339;
use storage::{DamagedFile, VerifiedFiles, config_flag};

use super::backups::MergeSource;
use super::{Loss, RepairCommand};
use crate::restore::describe_rows;

const NO_BACKUPS: &str = "No backups were searched, because --from was not given. If you have backups, add it first: \
    once a file is given up, `backup --keep` will in time remove their copies of it. ";

/// Where the owner learns how to save more of a file.
const MANUAL: &str = "see \"A data file is corrupt\" in docs/repair/corrupt-file.md";

pub(super) fn summary(verified: &VerifiedFiles, damaged_count: usize) -> String {
    // The node fetches what its S3 bucket has before it reports the remaining files.
    let fetched_count = verified.damaged_files.saturating_sub(damaged_count as u64);
    let mut text = format!(
        "verified {}, {}: {} corrupt or missing\n",
        format_count(verified.files, "file"),
        format_bytes(verified.bytes),
        damaged_count as u64 + fetched_count
    );
    if fetched_count > 0 {
        text += &format!(
            "put back by the node itself: {}\n",
            format_count(fetched_count, "file")
        );
    }
    if verified.evicted_files > 0 {
        text += &format!(
            "not verified: {} only in the S3 bucket, which `hyperbytedb inspect bucket --read{}` checks\n",
            format_count(verified.evicted_files, "file"),
            config_flag()
        );
    }
    text
}

/// Describes a file that cannot be put back, with all that its owner should know before giving it up.
pub(super) fn describe(command: &RepairCommand, Loss { file, source, .. }: &Loss) -> String {
    let name = &file.present_name;
    let table = [&name.database, &name.policy, &name.measurement]
        .map(|part| quote_ident(part))
        .join(".");
    let mut lines = vec![
        format!("damaged: {}: {}", file.entry.path, file.reason),
        format!(
            "It has {} of {}.",
            describe_rows(&file.entry),
            escape_line(&table)
        ),
    ];

    if let Some(source) = source.as_ref().filter(|source| source.is_superseded) {
        lines.push(format!(
            "The backup {} has older files of those times, but a newer backup has nothing to add, so --accept-loss \
             merges nothing. Those points may have been deleted or corrected on purpose. Once the file is given up, this \
             command lists them, and with --apply it brings them back:",
            source.backup
        ));
        lines.push(merge_command(command, file, source).trim_end().to_string());
    } else if let Some(source) = source {
        lines.push(format!(
            "The backup {} has older files of those times, which --accept-loss merges. Points that were deleted or \
             corrected since that backup would return with them.",
            source.backup
        ));
        if source.is_outdated {
            lines.push(format!(
                "The newer backups have damaged files of those times, so corrections since {} may be undone.",
                format_time(source.taken_ns)
            ));
        }
    }
    if file.overlaps_older_file {
        lines.push(
            "An older file overlaps it, so values that it has overwritten may reappear, even those that were corrected \
             before a backup. The repair does not replace them, so check those times afterwards, and correct what is wrong."
                .to_string(),
        );
    }
    if file.may_have_intact_blocks {
        lines.push(format!(
            "It exceeds 1 MiB, so `hyperbytedb export` may still save parts of it: {MANUAL}."
        ));
    }
    if file.may_be_in_wal && file.obstacle.is_none() {
        lines.push(format!("The WAL may have some of its points: {MANUAL}."));
    }
    if file.may_be_in_orphans {
        lines.push(format!("Orphans may have some of its points: {MANUAL}."));
    }
    lines.join("\n  ") + "\n"
}

pub(super) fn not_merged(file: &DamagedFile, source: &MergeSource) -> String {
    format!(
        "not merged: the times of {}, from the backup {}. To see what it has, run the command that was printed above\n",
        file.entry.path, source.backup
    )
}

pub(super) fn advise_accepting(command: &RepairCommand, losses: &[Loss]) -> String {
    let rows = losses.iter().map(|loss| loss.file.entry.rows).sum();
    let hint = if command.from.is_none() {
        NO_BACKUPS
    } else {
        ""
    };
    format!(
        "{} with {} could not be put back. {hint}To give up those rows, run `hyperbytedb repair --accept-loss{}`",
        format_count(losses.len() as u64, "file"),
        format_count(rows, "row"),
        command.shared_options()
    )
}

pub(super) fn advise_on_unread_copy(
    command: &RepairCommand,
    losses: &[Loss],
    error: &str,
) -> String {
    format!(
        "{} could not be put back, and the backup has a copy that cannot be read, but may be intact ({error}). Correct the \
         cause, or move that copy away if it has a bad sector. Then run `hyperbytedb repair{}`",
        format_count(losses.len() as u64, "file"),
        command.shared_options()
    )
}

/// The commands that do what is left if the repair is interrupted after the files are given up.
pub(super) fn merge_commands(command: &RepairCommand, losses: &[Loss]) -> String {
    let commands: Vec<String> = losses
        .iter()
        .filter_map(|loss| Some((&loss.file, loss.source.as_ref()?)))
        .filter(|(_, source)| !source.is_superseded)
        .map(|(file, source)| merge_command(command, file, source))
        .collect();
    if commands.is_empty() {
        return String::new();
    }

    format!(
        "If this command is interrupted, repeat it, and then run these commands:\n{}",
        commands.concat()
    )
}

fn merge_command(command: &RepairCommand, file: &DamagedFile, source: &MergeSource) -> String {
    let old = &source.table;
    let present = &file.present_name;
    let mut options = vec![
        shell_flag("manifest", &source.backup),
        shell_flag("db", &old.database),
    ];
    if old.database != present.database {
        options.push(shell_flag("as", &present.database));
    }
    options.extend([
        shell_flag("rp", &old.policy),
        shell_flag("measurement", &old.measurement),
        format!("--start {}", rfc3339(file.entry.min_time)),
        format!("--end {}", rfc3339(file.entry.max_time)),
    ]);
    if !source.is_superseded {
        options.push("--apply".to_string());
    }

    let mut text = format!(
        "  hyperbytedb restore --merge {}{}\n",
        options.join(" "),
        command.shared_options()
    );
    if old.measurement != present.measurement && !file.forwarded_names.contains(&old.measurement) {
        text += &format!(
            "  # That command would write under the old name {:?}, whose writes no longer reach {:?}.\n",
            old.measurement, present.measurement
        );
    }
    text
}
