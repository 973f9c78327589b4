//! `restore --merge`: adds to a running node the values of a backup, or of old directories, that it lacks.
//!
//! The command opens its source as an engine in a temporary directory, and sends all selected points. The node decides
//! which values it lacks, one batch at a time, so an interrupted merge can simply be repeated.

mod options;
mod report;
mod snapshot;
mod tags;
mod target;

use std::collections::BTreeMap;
use std::path::Path;

use client::connection::Connection;
use client::output::{CommandError, format_time, print, shell_quote, warn};
use client::progress::ProgressDisplay;
use config::Config;
use points::TimeSpan;
use storage::backup::Manifest;
use storage::merging::MergeFindings;
use storage::{Engine, Table, TableName};

pub(super) use self::options::MergeOptions;
use self::options::{SelectedDatabase, Selection};
use self::report::MergeOutcome;
use self::snapshot::{OpenSnapshot, time_slices};
pub(super) use self::snapshot::{Snapshot, create_scratch, link_if_present, reader_config};
use self::tags::check_tags;
use self::target::{TargetNode, merge_path};
use super::copy::{PointSender, uniform_parts};
use super::directories::{OldDirectories, OldNode};
use super::running_node::warn_of_converted_fields;
use super::{RestoreCommand, refuse_files_of_influxdb, select_backup};
use crate::backup::{StoredBackup, list_backup_names};
use crate::store::{FileStore, open_store_with_config};

/// The number of earlier backups that a merge lists if it has found nothing.
const MAX_LISTED_BACKUPS: usize = 14;

/// Runs `restore --merge`.
pub(super) fn merge(command: &RestoreCommand, config: &Config) -> Result<(), CommandError> {
    let selection = Selection::new(command)?;
    let store = open_store_with_config(&command.from, config)?;
    let backup_names = list_backup_names(&store)?;

    let outcome = match &store {
        FileStore::Directory(path) if backup_names.is_empty() && command.manifest.is_none() => {
            merge_directories(command, &selection, path)?
        }
        _ => merge_backup(command, &selection, &store, &backup_names)?,
    };
    outcome.into_result()
}

fn merge_backup(
    command: &RestoreCommand,
    selection: &Selection,
    store: &FileStore,
    backup_names: &[String],
) -> Result<MergeOutcome, CommandError> {
    let is_candidate = |manifest: &Manifest| match &command.database {
        None => manifest.database.is_none(),
        Some(name) => manifest.databases.iter().any(|it| it.name == *name),
    };
    let backup = select_backup(command, store, is_candidate)?;
    command.merge_options.check_fit_for_backup(&command.from)?;

    let name = backup.name.clone();
    print(&format!(
        "{name}: the backup was taken at {}, so points that were written later cannot return\n",
        format_time(backup.manifest.taken_ns)
    ));

    let databases = selection.databases(&backup.manifest)?;
    selection
        .check_measurement([&backup.manifest])
        .inspect_err(|_| print_earlier_backups(backup_names, &name))?;

    let node = TargetNode::connect(&command.connection)?;
    let sources = open_selected(selection, vec![Snapshot::of_backup(store, backup)])?;
    check_tags(selection, &sources).inspect_err(|_| print_earlier_backups(backup_names, &name))?;

    let outcome = merge_sources(command, selection, node, &databases, &sources)?;
    outcome.print();
    if !outcome.has_found_anything() {
        print_earlier_backups(backup_names, &name);
    }
    Ok(outcome)
}

fn print_earlier_backups(names: &[String], current: &str) {
    let earlier: Vec<String> = names
        .iter()
        .rev()
        .filter(|name| name.as_str() < current)
        .map(|name| format!("  --manifest {}\n", shell_quote(name)))
        .collect();
    if earlier.is_empty() {
        return;
    }

    print("if the points were already gone when this backup was taken, choose an earlier one:\n");
    print(&earlier[..earlier.len().min(MAX_LISTED_BACKUPS)].concat());
    if earlier.len() > MAX_LISTED_BACKUPS {
        print("`hyperbytedb backup list` shows still earlier ones\n");
    }
}

fn merge_directories(
    command: &RestoreCommand,
    selection: &Selection,
    path: &Path,
) -> Result<MergeOutcome, CommandError> {
    let directories = OldDirectories::find(path, &command.merge_options)
        .map_err(|error| refuse_files_of_influxdb(command).unwrap_or(error))?;
    print(&format!("{directories}\n"));

    let node = TargetNode::connect(&command.connection)?;
    let old_node = OldNode::read(&directories)?;
    let snapshots = old_node.snapshots();
    // The first snapshot has all databases and policies.
    let first = snapshots.first().ok_or("the source has no points")?;
    let databases = selection.databases(&first.manifest)?;
    let measurement_check = selection.check_measurement(snapshots.iter().map(|it| &it.manifest));

    let sources = open_selected(selection, snapshots)?;
    let tag_check = check_tags(selection, &sources);

    let mut outcome = merge_sources(command, selection, node, &databases, &sources)?;
    outcome.print();

    outcome.unread_files += old_node.warn_of_unread_files(&options::repeated_arguments(command));
    // Otherwise the measurement or the tag may be in the files that were just named.
    if outcome.unread_files == 0 {
        measurement_check?;
        tag_check?;
    }
    Ok(outcome)
}

fn open_selected(
    selection: &Selection,
    snapshots: Vec<Snapshot<'_>>,
) -> Result<Vec<OpenSnapshot>, CommandError> {
    snapshots
        .into_iter()
        .map(|mut snapshot| {
            selection.narrow(&mut snapshot.manifest);
            snapshot.open()
        })
        .collect()
}

fn merge_sources(
    command: &RestoreCommand,
    selection: &Selection,
    mut node: TargetNode,
    databases: &[SelectedDatabase],
    sources: &[OpenSnapshot],
) -> Result<MergeOutcome, CommandError> {
    let mut outcome = MergeOutcome::new(command.merge_options.apply);
    outcome.unread_files = sources.iter().map(|source| source.skipped_files).sum();
    let is_earlier_copy = command.merge_options.is_earlier_copy;
    outcome.is_earlier_copy = is_earlier_copy;

    let mut sender = MergeSender::new(&command.connection, sources, selection)?;
    for database in databases {
        let name = command.name.as_deref().unwrap_or(&database.source.name);
        let target = node.prepare(database, name, outcome.applies)?;
        outcome.statements.extend(target.statements);
        outcome.missing_queries.extend(target.missing_queries);

        if is_earlier_copy {
            outcome
                .statements
                .extend(node.lengthen(database, &target.name)?);
        }

        let mode = if is_earlier_copy && target.name == system_databases::DASHBOARDS {
            SendMode::Overwrite
        } else {
            SendMode::Merge {
                applies: outcome.applies,
            }
        };
        let findings = sender
            .send_database(sources, database, &target.name, mode)
            .inspect_err(|_| warn_of_interruption(outcome.applies))?;
        for (policy, findings) in findings {
            if outcome.applies {
                warn_of_converted_fields(&database.source, |name| {
                    findings.measurements.contains_key(name)
                });
            }
            outcome.add(&target.name, &policy, findings);
        }
    }

    outcome.selected_values = sender.selected_values;
    outcome.rejected_points = sender.points.rejected_count();
    Ok(outcome)
}

fn warn_of_interruption(applies: bool) {
    if applies {
        warn("the merge has stopped. The values that it has added stay, and you can repeat it");
    }
}

/// Merges a time range of one table of a backup into a policy that the node has. `stored_name` finds the table in the
/// backup, and `present_name` on the node. Returns the number of values that were added.
///
/// # Errors
/// When the merge fails. If it has only skipped corrupt files of the backup, the error is a `PartialFailure`.
pub(crate) fn merge_table(
    store: &FileStore,
    backup: StoredBackup,
    stored_name: &TableName,
    present_name: &TableName,
    time: TimeSpan,
    connection: &Connection,
) -> Result<u64, CommandError> {
    let selection = Selection::of_time(time);
    let mut snapshot = Snapshot::of_backup(store, backup);
    let manifest = &mut snapshot.manifest;
    manifest.tables.retain(|table| table.name == *stored_name);
    selection.narrow_to_time(manifest);

    let sources = [snapshot.open()?];
    let [source] = &sources;
    let TableName {
        database,
        policy,
        measurement,
    } = present_name;
    let mut sender = MergeSender::new(connection, &sources, &selection)?;
    let path = merge_path(database, policy, 0, true);
    sender.points.set_path(path)?;
    for table in source.engine.with_schema(|schema| schema.tables(None)) {
        sender.send_table(&source.engine, &table, measurement)?;
    }

    let findings = sender.points.take_findings()?;
    let added = findings.missing();
    let mut outcome = MergeOutcome::new(true);
    outcome.unread_files = source.skipped_files;
    outcome.rejected_points = sender.points.rejected_count();
    outcome.into_result().map(|()| added)
}

#[derive(Clone, Copy)]
enum SendMode {
    Merge { applies: bool },
    Overwrite,
}

/// Sends the selected points of engines to the node, and shows the progress.
struct MergeSender<'a> {
    points: PointSender,
    selection: &'a Selection,
    progress: ProgressDisplay,
    selected_values: u64,
}

impl<'a> MergeSender<'a> {
    fn new(
        connection: &Connection,
        sources: &[OpenSnapshot],
        selection: &'a Selection,
    ) -> Result<Self, CommandError> {
        let bytes = sources.iter().map(|source| source.bytes).sum();
        Ok(Self {
            points: PointSender::new(connection)?,
            selection,
            progress: ProgressDisplay::new(Some(bytes)),
            selected_values: 0,
        })
    }

    /// Sends the tables of a database's policies to the node's database `name`. Returns the findings by policy.
    fn send_database(
        &mut self,
        sources: &[OpenSnapshot],
        database: &SelectedDatabase,
        name: &str,
        mode: SendMode,
    ) -> Result<BTreeMap<String, MergeFindings>, CommandError> {
        let mut findings = BTreeMap::new();
        for policy in &database.policies {
            match mode {
                SendMode::Merge { applies } => {
                    self.points.set_path(merge_path(
                        name,
                        &policy.name,
                        policy.duration_ns,
                        applies,
                    ))?;
                }
                SendMode::Overwrite => self.points.set_target(name, &policy.name)?,
            }

            for OpenSnapshot { engine, .. } in sources {
                let tables =
                    engine.with_schema(|schema| schema.tables(Some(&database.source.name)));
                for table in tables.iter().filter(|table| table.policy() == policy.name) {
                    self.send_table(engine, table, &table.name().measurement)?;
                }
            }
            findings.insert(policy.name.clone(), self.points.take_findings()?);
        }
        Ok(findings)
    }

    /// Sends one slice of time after the other, so that the node looks up each batch in only a few of its files.
    fn send_table(
        &mut self,
        engine: &Engine,
        table: &Table,
        measurement: &str,
    ) -> Result<(), CommandError> {
        let files = table.files();
        let bytes: u64 = files.iter().map(|file| file.bytes).sum();
        let rows: u64 = files.iter().map(|file| file.rows).sum();

        for slice in time_slices(table, self.selection.time) {
            let mut result = Ok(());
            engine.visit_points(table, slice, usize::MAX, &mut |mut chunk| {
                self.progress.add(chunk.rows() as u64 * bytes / rows.max(1));
                measurement.clone_into(&mut chunk.measurement);
                result = self.send_chunk(chunk);
                result.is_ok()
            })?;
            result?;
        }
        Ok(())
    }

    fn send_chunk(&mut self, chunk: points::Table) -> Result<(), CommandError> {
        let mut values = 0;
        for part in uniform_parts(chunk) {
            if self.selection.has_series(&part.series[0]) {
                values += count_values(&part);
                self.points.push(part)?;
            }
        }

        self.selected_values += values;
        self.progress.add_values(values);
        Ok(())
    }
}

fn count_values(part: &points::Table) -> u64 {
    part.fields
        .iter()
        .map(|field| {
            (0..part.rows())
                .filter(|row| field.is_present(*row))
                .count() as u64
        })
        .sum()
}
