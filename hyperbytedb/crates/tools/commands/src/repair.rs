//! `hyperbytedb repair`: mends the corrupt and missing data files of a running single node.

mod backups;
mod node;
mod report;

use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use client::connection::Connection;
use client::output::{CommandError, PartialFailure, format_count, print, report_outcome, warn};
use config::Config;
use plumbing::shell::shell_flag;
use storage::{DamagedFile, config_flag};

use self::backups::{Backups, MergeSource, UnreadCopies};
use self::node::Node;

/// Verify the data files of a running node, and put the damaged ones back from a backup.
///
/// Without `--accept-loss`, the command does only what loses nothing. It lists the files that it cannot put back, with
/// their times and rows, and then exits with 3.
///
/// A member of a cluster refuses the command, because it fetches the points of a damaged file from its peers.
#[derive(Debug, Clone, Args)]
pub struct RepairCommand {
    /// Backup location in which to look for the damaged files: a directory or `s3://BUCKET/PREFIX`
    #[arg(long, value_name = "PLACE")]
    from: Option<String>,
    /// Give up the files that cannot be put back. Their points are lost, except those that a backup has in other files.
    ///
    /// The node renames each such file to `….damaged`, and takes it out of its catalog. With `--from`, the command then
    /// merges that file's times from the node's newest backup that has them intact. Points of those times that were
    /// deleted since that backup return.
    #[arg(long)]
    accept_loss: bool,
    #[command(flatten)]
    connection: Connection,
}

/// A damaged file that cannot be put back.
struct Loss {
    file: DamagedFile,
    /// The backup that has other files of its times.
    source: Option<MergeSource>,
    unread_copies: UnreadCopies,
}

impl Loss {
    fn new(file: DamagedFile) -> Self {
        Self {
            file,
            source: None,
            unread_copies: UnreadCopies::default(),
        }
    }
}

pub fn run(command: &RepairCommand, config: &Config) -> ExitCode {
    report_outcome(repair(command, config))
}

fn repair(command: &RepairCommand, config: &Config) -> Result<(), CommandError> {
    // The verification can take hours, so a wrong location must fail before it.
    let mut backups = command
        .from
        .as_deref()
        .map(|place| Backups::open(place, config))
        .transpose()?;
    let mut node = Node::connect(&command.connection)?;

    let verified = node.verify_files()?;
    let damage = node.report_damage()?;
    print(&report::summary(&verified, damage.files.len()));
    if damage.files.is_empty() {
        return Ok(());
    }

    if let Some(backups) = &mut backups {
        backups.read_manifests(&damage)?;
    }
    let mut losses: Vec<Loss> = damage.files.into_iter().map(Loss::new).collect();
    if let Some(backups) = &backups {
        losses = put_back(&mut node, backups, losses)?;
        for loss in &mut losses {
            loss.source = backups.find_merge_source(&loss.file, &mut loss.unread_copies)?;
        }
    }
    if losses.is_empty() {
        return Ok(());
    }

    for loss in &losses {
        print(&report::describe(command, loss));
    }
    check_may_give_up(&losses, backups.as_ref())?;
    check_all_copies_were_read(command, &losses)?;
    if !command.accept_loss {
        return Err(PartialFailure(report::advise_accepting(command, &losses)).into());
    }

    // Once the files have left the catalog, another run could no longer tell what to merge.
    print(&report::merge_commands(command, &losses));
    command.connection.announce_node();
    let given_up = give_up(&mut node, losses)?;
    match &backups {
        Some(backups) => merge_older_files(backups, &given_up, &command.connection),
        None => Ok(()),
    }
}

/// Uploads an intact copy of each file that a backup has. Returns the other files.
fn put_back(
    node: &mut Node,
    backups: &Backups,
    losses: Vec<Loss>,
) -> Result<Vec<Loss>, CommandError> {
    let mut remaining = Vec::new();
    for mut loss in losses {
        let entry = &loss.file.entry;
        let upload = |copy: &Path| node.upload(entry, copy);
        match backups.use_intact_copy(&loss.file, &mut loss.unread_copies, upload)? {
            Some(backup) => print(&format!(
                "put back: {}, from the backup {backup}\n",
                entry.path
            )),
            None => remaining.push(loss),
        }
    }
    Ok(remaining)
}

/// A read error may pass, so no file is given up while a copy that may have its points is unread.
fn check_all_copies_were_read(
    command: &RepairCommand,
    losses: &[Loss],
) -> Result<(), CommandError> {
    let Some(error) = losses
        .iter()
        .find_map(|loss| loss.unread_copies.first_error())
    else {
        return Ok(());
    };

    let advice = report::advise_on_unread_copy(command, losses, error);
    if command.accept_loss {
        return Err(format!("nothing was given up: {advice}").into());
    }
    Err(PartialFailure(advice).into())
}

/// Fails if a better source of some points is known, or may have been overlooked.
fn check_may_give_up(losses: &[Loss], backups: Option<&Backups>) -> Result<(), CommandError> {
    for Loss { file, .. } in losses {
        if let Some(obstacle) = &file.obstacle {
            return Err(format!(
                "nothing was given up, because of {}: {obstacle}",
                file.entry.path
            )
            .into());
        }
    }
    backups.map_or(Ok(()), Backups::check_has_own_backup)
}

/// Returns the files that the node has given up.
fn give_up(node: &mut Node, mut losses: Vec<Loss>) -> Result<Vec<Loss>, CommandError> {
    let paths: Vec<&str> = losses
        .iter()
        .map(|loss| loss.file.entry.path.as_str())
        .collect();
    let given_up = node.give_up(&paths)?;
    for path in paths {
        if given_up.contains(path) {
            print(&format!("given up: {path}\n"));
        } else {
            print(&format!(
                "not given up: {path}, which is no longer damaged\n"
            ));
        }
    }

    losses.retain(|loss| given_up.contains(&loss.file.entry.path));
    Ok(losses)
}

fn merge_older_files(
    backups: &Backups,
    losses: &[Loss],
    connection: &Connection,
) -> Result<(), CommandError> {
    let mut incomplete_count = 0;
    for Loss { file, source, .. } in losses {
        let Some(source) = source else {
            continue;
        };

        if source.is_superseded {
            print(&report::not_merged(file, source));
            continue;
        }

        match backups.merge(source, file, connection) {
            Ok(count) => print(&format!(
                "merged: {} of the times of {}, from the backup {}\n",
                format_count(count, "value"),
                file.entry.path,
                source.backup
            )),
            Err(error) if error.is::<PartialFailure>() => {
                warn(&format!("{}: {error}", file.entry.path));
                incomplete_count += 1;
            }
            Err(error) => {
                warn(
                    "the files are given up. To finish the repair, run the commands that were printed above",
                );
                return Err(error);
            }
        }
    }

    if incomplete_count > 0 {
        let files = format_count(incomplete_count, "file");
        return Err(
            PartialFailure(format!("the times of {files} were merged only in part")).into(),
        );
    }
    Ok(())
}

impl RepairCommand {
    /// The options with which another command reaches the same backups and the same node, each after a space.
    fn shared_options(&self) -> String {
        let place = self.from.iter().map(|place| shell_flag("from", place));
        let options: Vec<String> = place.chain([self.connection.shell_options()]).collect();
        format!(" {}{}", options.join(" "), config_flag())
    }
}
