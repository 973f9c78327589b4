//! Decides what becomes of the copied databases that the source lacks. Does no I/O.
//!
//! People drop a copied database in InfluxDB to make room, and the node then has its only copy. So it stays, unless the
//! command line names it. A policy that is dropped from a remaining database goes, and gets a note.

use client::output::shell_quote;
use influxdb_files::Database;
use influxdb_files::v2::Id;
use migration_protocol::{DatabaseStatus, MigrationStatus};
use storage::ResourceId;

use super::arguments::option;
use super::selection::{MigrationSelection, has_database};
use super::source::MigrationSource;
use super::worker::MigrationJob;

/// The selected databases that a migration has copied, and that the source lacks.
#[derive(Debug, Default)]
pub struct AbsentDatabases {
    /// The node's names of those whose copied points a run removes.
    pub removed: Vec<String>,
    /// The node's names of those that keep their copied points.
    pub kept: Vec<String>,
    removal_notes: Vec<String>,
    pub kept_notes: Vec<String>,
}

impl AbsentDatabases {
    /// Those of the open migration. A run that opens a new one knows nothing of the last one's databases.
    pub fn for_run(
        source: &MigrationSource,
        selection: &MigrationSelection,
        status: &MigrationStatus,
    ) -> Self {
        if !status.is_open() {
            return Self::default();
        }
        Self::find(source, selection, status)
    }

    /// Those of the last migration, even if it has ended.
    pub fn find(
        source: &MigrationSource,
        selection: &MigrationSelection,
        status: &MigrationStatus,
    ) -> Self {
        let mut absent = Self::default();
        for (name, database) in &status.databases {
            let Some(source_name) = database.source_name.as_deref() else {
                continue;
            };
            if selection.target_name(source_name) != Some(name) {
                continue;
            }

            let originals = &source.schema().databases;
            if let Some(original) = originals.iter().find(|other| other.name == source_name) {
                let notes = dropped_policies(database, original)
                    .filter(|policy| selection.includes_policy(policy))
                    .map(|policy| {
                        format!("a run removes the copy in {name:?}.{policy:?}, because the source lacks that policy")
                    });
                absent.removal_notes.extend(notes);
                continue;
            }

            let removal_reason = if selection.may_remove(source_name, name) {
                Some("--db names it")
            } else if is_copied_under_new_names(database, source, selection) {
                Some("its buckets are copied under their new names")
            } else {
                None
            };

            let has_copied_points = database.created_ns.is_some() && !database.is_dropped_by_client;
            if let Some(reason) = removal_reason {
                absent.removed.push(name.clone());
                if has_copied_points {
                    absent.removal_notes.push(format!(
                        "a run removes the copy in {name:?}, because InfluxDB no longer has the database {source_name:?} \
                         and {reason}"
                    ));
                }
            } else if has_copied_points && !database.is_removed {
                absent.kept.push(name.clone());
                absent.kept_notes.push(kept_note(source_name, name));
            }
        }
        absent
    }

    /// What a run does with each of them.
    pub fn notes(self) -> Vec<String> {
        [self.removal_notes, self.kept_notes].concat()
    }

    /// Leaves out the jobs of the databases that stay, which would find all their points to be surplus.
    pub fn skip_kept(&self, source: &MigrationSource, jobs: &mut Vec<MigrationJob>) {
        jobs.retain(|job| {
            has_database(source.schema(), &job.source_database)
                || self.removed.contains(&job.scope.database)
        });
    }
}

/// The policies that the migration has created in `copy`, and that `original` lacks.
fn dropped_policies<'a>(
    copy: &'a DatabaseStatus,
    original: &Database,
) -> impl Iterator<Item = &'a String> {
    copy.policies
        .iter()
        .filter(|(_, policy)| policy.is_migrated)
        .map(|(name, _)| name)
        .filter(|name| original.policies.iter().all(|policy| policy.name != **name))
}

/// Returns true if InfluxDB 2.x has only renamed the database's buckets. Their old copies must give up the ids.
fn is_copied_under_new_names(
    database: &DatabaseStatus,
    source: &MigrationSource,
    selection: &MigrationSelection,
) -> bool {
    let Some(v2) = source.v2() else {
        return false;
    };
    if selection.is_partial() || database.policies.is_empty() {
        return false;
    }

    database.policies.values().all(|policy| {
        policy
            .bucket_id
            .and_then(|id| v2.places.get(&Id(id.0)))
            .is_some_and(|(database, policy)| {
                selection.target_name(database).is_some() && source.is_complete(database, policy)
            })
    })
}

fn kept_note(source_name: &str, name: &str) -> String {
    let note = format!(
        "{name:?} keeps its points, although InfluxDB no longer has the database {source_name:?}; check the users' \
         privileges on it. To remove it, use DROP DATABASE"
    );
    // With a bucket's id, --db only renames.
    if ResourceId::parse(source_name).is_some() {
        return note;
    }

    let argument = if source_name == name {
        option("db", name)
    } else {
        option("db", &format!("{source_name}:{name}"))
    };
    format!(
        "{note}, or a run with {} during the migration",
        shell_quote(&argument)
    )
}
