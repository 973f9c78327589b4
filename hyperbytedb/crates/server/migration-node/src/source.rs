//! Decides whether a source may be applied. A run replaces what earlier runs have copied, so an old backup or the wrong
//! server would destroy data. Does no I/O.

use std::collections::BTreeSet;

use chrono::{DateTime, SecondsFormat};
use migration_protocol::{SyncRequest, is_older, shard_id};
use plumbing::shell::shell_flag;
use storage::Schema;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    #[error(
        "the open migration seems to be from another InfluxDB. If this is the same server, use `hyperbytedb migrate \
         run --force`, which removes the copied points that this source lacks. Otherwise, complete that migration \
         first, or abandon it with `hyperbytedb migrate cancel`"
    )]
    OtherServer,
    #[error(
        "the source is from {source_time}, but {database:?} was copied as of {applied_time}, so this run would undo newer \
         changes: use a newer source, or `hyperbytedb migrate run --force` if this is InfluxDB's current state, \
         which removes the copied points that it lacks"
    )]
    StaleSource {
        database: String,
        source_time: String,
        applied_time: String,
    },
    #[error(
        "the migration of {0:?} is finished, and copying it again would restore data that clients have since deleted: \
         compare with `hyperbytedb migrate verify`, or copy it again with `hyperbytedb migrate run --force` (existing \
         data takes precedence)"
    )]
    Finished(String),
    #[error(
        "{database:?} is already being copied from {linked:?} and cannot also be copied from {requested:?}"
    )]
    OtherDatabase {
        database: String,
        linked: String,
        requested: String,
    },
    #[error(
        "database {old:?} was renamed to {new:?}: free the old name with DROP DATABASE, or choose another with --db"
    )]
    OldName { old: String, new: String },
    #[error(
        "InfluxDB has none of the earlier shards of {originals:?}, as if an agent had created that again after a drop, \
         or a shorter duration had let them expire, so a run would remove all copied points there. Nothing was \
         changed. To keep the copy after such a drop, move the agent and drop the database in InfluxDB again, which \
         loses the points that only InfluxDB has. To replace the copy and its durations with what InfluxDB has now, add --force, or name all \
         of it with {flags}"
    )]
    Recreated {
        originals: Vec<String>,
        flags: String,
    },
}

/// # Errors
/// When the source must not be applied.
pub fn check(schema: &Schema, request: &SyncRequest, as_of_ns: i64) -> Result<(), SourceError> {
    let open_migration = schema.open_migration().ok();
    let link = |name: &str| open_migration?.databases.get(name)?.link.as_ref();

    for database in &request.databases {
        let name = &database.name;
        if let Some(target) = schema
            .write_target(name, as_of_ns)
            .ok()
            .filter(|target| target.name != *name)
        {
            return Err(SourceError::OldName {
                old: name.clone(),
                new: target.name.clone(),
            });
        }
        if let Some(link) = link(name).filter(|link| link.source_name != database.source_name) {
            return Err(SourceError::OtherDatabase {
                database: name.clone(),
                linked: link.source_name.clone(),
                requested: database.source_name.clone(),
            });
        }
    }

    if request.is_forced {
        return Ok(());
    }
    let Some(migration) = schema.migration.as_ref() else {
        return Ok(());
    };
    let is_other_server = request.has_other_values
        || !is_same_server(&migration.source_fingerprints, &request.source_marks);
    if open_migration.is_some() && is_other_server {
        return Err(SourceError::OtherServer);
    }

    let names = request
        .databases
        .iter()
        .map(|database| &database.name)
        .chain(&request.removed_databases)
        .chain(&request.kept_databases);
    for name in names {
        if link(name).is_none() && migration.finished_databases.contains(name) {
            return Err(SourceError::Finished(name.clone()));
        }

        let applied_ns = link(name).and_then(|link| {
            // Other runs skip a schema that is older than the node's. The final run cannot, because it must compare it.
            let schema_ns = request.is_final.then_some(link.schema_as_of_ns);
            let users_ns =
                (request.is_final && request.users.is_some()).then_some(migration.users_as_of_ns);
            link.run
                .map(|run| run.as_of_ns)
                .max(schema_ns)
                .max(users_ns)
        });
        if let Some(applied_ns) = applied_ns.filter(|applied_ns| is_older(as_of_ns, *applied_ns)) {
            let format_time =
                |ns| DateTime::from_timestamp_nanos(ns).to_rfc3339_opts(SecondsFormat::Secs, true);
            return Err(SourceError::StaleSource {
                database: name.clone(),
                source_time: format_time(as_of_ns),
                applied_time: format_time(applied_ns),
            });
        }
    }

    let recreated: Vec<(&str, &str)> = request
        .recreated_databases
        .iter()
        .filter_map(|name| Some((link(name)?.source_name.as_str(), name.as_str())))
        .collect();
    check_none_recreated(&recreated)
}

/// `recreated` has the names in InfluxDB and on the node.
fn check_none_recreated(recreated: &[(&str, &str)]) -> Result<(), SourceError> {
    if recreated.is_empty() {
        return Ok(());
    }

    let mut originals = Vec::new();
    let mut flags = Vec::new();
    for &(original, copy) in recreated {
        originals.push(original.to_string());
        flags.push(if original == copy {
            shell_flag("db", copy)
        } else {
            shell_flag("db", &format!("{original}:{copy}"))
        });
    }
    Err(SourceError::Recreated {
        originals,
        flags: flags.join(" "),
    })
}

/// Returns true if there is evidence that the last migration came from the server of this request.
pub fn is_last_server(schema: &Schema, request: &SyncRequest) -> bool {
    schema.migration.as_ref().is_some_and(|last| {
        let recorded = &last.source_fingerprints;
        let actual = &request.source_marks;
        !recorded.is_disjoint(actual) && is_same_server(recorded, actual)
    })
}

/// Returns true if two sets of fingerprints come from the same InfluxDB server. If both contain a server ID, the IDs
/// decide. The ID can only be read from files and not over HTTP, so otherwise any shared fingerprint, such as a shard,
/// counts as a match, unless another shard contradicts it.
fn is_same_server(recorded: &BTreeSet<String>, actual: &BTreeSet<String>) -> bool {
    let has_kind = |fingerprints: &BTreeSet<String>, kind: &str| {
        fingerprints
            .iter()
            .any(|fingerprint| fingerprint.starts_with(kind))
    };
    let mut shared = recorded.intersection(actual);
    if has_kind(recorded, "cluster:") && has_kind(actual, "cluster:") {
        return shared.any(|fingerprint| fingerprint.starts_with("cluster:"));
    }

    // Servers that were set up alike share their first shards. But one server never gives an id to two shards.
    let recorded_ids: BTreeSet<u64> = recorded
        .iter()
        .filter_map(|fingerprint| shard_id(fingerprint))
        .collect();
    let has_reused_id = actual
        .difference(recorded)
        .filter_map(|fingerprint| shard_id(fingerprint))
        .any(|id| recorded_ids.contains(&id));
    if has_reused_id {
        return false;
    }

    // If the recorded server had no shards, no copied data can be lost, so any server is accepted.
    shared.next().is_some() || !has_kind(recorded, "shard:")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_same(recorded: &str, actual: &str) -> bool {
        let fingerprints = |text: &str| text.split(' ').map(str::to_string).collect();
        is_same_server(&fingerprints(recorded), &fingerprints(actual))
    }

    #[test]
    fn shard_id_that_matches_none_of_its_records_shows_another_server() {
        let recorded = "cluster:1 url:x shard:d/1/0 shard:a/b/2/0";
        assert!(is_same(recorded, "url:y shard:d/1/0 shard:d/3/7"));
        assert!(!is_same(recorded, "url:y shard:d/1/0 shard:d/2/0"));
        assert!(!is_same(recorded, "url:x shard:d/1/7"));
        assert!(is_same(recorded, "cluster:1 shard:d/1/7"));

        // A forced run has recorded a second shard with the id.
        assert!(is_same("shard:d/1/0 shard:d/1/7", "shard:d/1/7"));
    }

    #[test]
    fn server_id_overrides_other_fingerprints() {
        assert!(is_same("cluster:1 shard:a", "cluster:1 shard:b"));
        assert!(!is_same("cluster:1 shard:a", "cluster:2 shard:a"));
        assert!(is_same("url:x shard:a", "cluster:2 shard:a"));
        assert!(!is_same("url:x shard:a", "url:y shard:b"));
        assert!(is_same("url:x", "cluster:2 shard:b"));
    }
}
