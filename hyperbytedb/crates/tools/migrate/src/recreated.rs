//! Notices a copied database that InfluxDB has dropped, and that an agent has created again. Does no I/O.
//!
//! Its name is the same, so a run would take all points of the copy for deleted. But InfluxDB has none of the shards that
//! earlier steps have recorded. Every sync records the shards of all databases, whatever it selects, so every sync is
//! refused until the owner decides. The new shards are recorded only by a step that replaces the whole copy.
//!
//! A sync records only some shards of each policy, and older records have only the server's newest. So a living
//! database can lose all of its recorded ones, for example with `DROP SHARD`. One of its older shards then shows that it
//! is still the same.

use std::collections::BTreeSet;

use influxdb_files::Database;
use migration_protocol::{DatabaseStatus, MigrationStatus, SyncRequest, is_older};

use super::run::now_ns;
use super::selection::MigrationSelection;
use super::shard_marks::{self, RecordedShard};
use super::source::{MigrationSource, SourceShard};

/// The databases of the open migration of whose recorded shards the source has none.
pub struct RecreatedDatabases(Vec<RecreatedDatabase>);

struct RecreatedDatabase {
    source_name: String,
    /// The name on the node.
    name: String,
    recorded: Vec<RecordedShard>,
    explanation: Explanation,
}

/// Why the source lacks the recorded shards.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Explanation {
    /// They may have expired, or the node has no copy of them.
    Harmless,
    /// The source may predate them, or be a backup of other shards. A run removes none of their points then.
    Inconclusive,
    Dropped,
}

impl RecreatedDatabases {
    pub fn find(source: &MigrationSource, status: &MigrationStatus) -> Self {
        let shards = source.shards();
        let present: BTreeSet<(&str, u64)> = shards
            .iter()
            .map(|shard| (shard.database.as_str(), shard.id))
            .collect();

        let mut databases = Vec::new();
        for (source_name, name, copy) in status.linked_databases() {
            let mut originals = source.schema().databases.iter();
            let Some(original) = originals.find(|other| other.name == source_name) else {
                continue;
            };
            let recorded = shard_marks::recorded_shards(&status.source_marks, source_name);
            let is_present = |shard: &RecordedShard| present.contains(&(source_name, shard.id));
            if recorded.is_empty()
                || recorded.iter().any(is_present)
                || has_older_shard(source_name, &recorded, &shards, &status.source_marks)
            {
                continue;
            }

            databases.push(RecreatedDatabase {
                source_name: source_name.to_string(),
                name: name.to_string(),
                explanation: explain(source, original, copy, &recorded),
                recorded,
            });
        }
        Self(databases)
    }

    /// Makes the node refuse `request`, unless the owner has chosen to replace the copies. `selection` is that of the
    /// request, and one of those of the whole `command`. Returns a note for each copy that is replaced.
    pub fn guard(
        &self,
        request: &mut SyncRequest,
        selection: &MigrationSelection,
        command: &[MigrationSelection],
        is_forced: bool,
    ) -> Vec<String> {
        for database in self.dropped() {
            if !is_forced && !database.is_named_by(command) {
                request.recreated_databases.push(database.name.clone());
            }
        }

        // A subscription replaces nothing, so its `--db` must not let a later run without that option do so.
        let may_replace = request.is_run || is_forced;
        for database in &self.0 {
            // The marks belong to the source's database, which may have several copies.
            let stays_guarded = self.0.iter().any(|other| {
                other.source_name == database.source_name
                    && !other.is_settled_by(selection, may_replace)
            });
            let marks = &mut request.source_marks;
            if stays_guarded {
                shard_marks::withhold(marks, &database.source_name);
            } else {
                marks.extend(database.recorded.iter().map(RecordedShard::release_mark));
            }
        }

        self.dropped()
            .filter(|database| database.is_selected_by(selection))
            .map(RecreatedDatabase::replacement_note)
            .collect()
    }

    /// What a run without `--force` does with each of them.
    pub fn plan_notes(&self, selection: &MigrationSelection) -> Vec<String> {
        let note = |database: &RecreatedDatabase| {
            if database.is_named_by(std::slice::from_ref(selection)) {
                return database.replacement_note();
            }
            format!(
                "a run is refused, because it would empty the copy in {:?}: InfluxDB seems to have dropped the \
                 database {:?} and created it again, or to have let all its earlier shards expire",
                database.name, database.source_name
            )
        };
        self.dropped().map(note).collect()
    }

    fn dropped(&self) -> impl Iterator<Item = &RecreatedDatabase> {
        self.0
            .iter()
            .filter(|database| database.explanation == Explanation::Dropped)
    }
}

impl RecreatedDatabase {
    fn is_named_by(&self, command: &[MigrationSelection]) -> bool {
        command
            .iter()
            .any(|selection| selection.may_remove(&self.source_name, &self.name))
    }

    fn is_selected_by(&self, selection: &MigrationSelection) -> bool {
        selection.target_name(&self.source_name) == Some(self.name.as_str())
    }

    /// Returns true if no copy of the recorded shards needs protection once the node has accepted this selection.
    fn is_settled_by(&self, selection: &MigrationSelection, may_replace: bool) -> bool {
        match self.explanation {
            Explanation::Harmless => true,
            Explanation::Inconclusive => false,
            Explanation::Dropped => {
                may_replace && self.is_selected_by(selection) && !selection.is_partial()
            }
        }
    }

    fn replacement_note(&self) -> String {
        format!(
            "a run replaces the copy in {:?}, although InfluxDB has none of the shards that {:?} had before",
            self.name, self.source_name
        )
    }
}

/// Returns true if a database has a shard that InfluxDB created before a recorded one. Ids only increase, but those of
/// a reinstalled server begin at 1 again. So the server must also have a later shard that is recorded for another
/// database, which shows that it is the same server.
fn has_older_shard(
    database: &str,
    recorded: &[RecordedShard],
    shards: &[SourceShard],
    marks: &BTreeSet<String>,
) -> bool {
    let oldest_id = shards
        .iter()
        .filter(|shard| shard.database == database)
        .map(|shard| shard.id)
        .min();
    let Some(oldest_id) = oldest_id else {
        return false;
    };

    let is_older = recorded.iter().any(|shard| oldest_id < shard.id);
    let is_same_server = shards.iter().any(|shard| {
        shard.database != database && shard.id > oldest_id && shard_marks::is_recorded(marks, shard)
    });
    is_older && is_same_server
}

fn explain(
    source: &MigrationSource,
    original: &Database,
    copy: &DatabaseStatus,
    recorded: &[RecordedShard],
) -> Explanation {
    if copy.is_dropped_by_client || copy.is_removed {
        return Explanation::Harmless;
    }

    let now_ns = now_ns();
    let lasting: Vec<Vec<&str>> = recorded
        .iter()
        .map(|shard| (shard, shard.possible_policies(copy)))
        .filter(|(shard, policies)| {
            let may_have_expired = durations(shard, policies, original, copy)
                .into_iter()
                .any(|duration_ns| shard.earliest_end_ns.saturating_add(duration_ns) < now_ns);
            !policies.is_empty() && !may_have_expired
        })
        .map(|(_, policies)| policies)
        .collect();

    let is_complete = |policy: &&str| source.is_complete(&original.name, policy);
    let would_have_one = lasting
        .iter()
        .any(|policies| policies.iter().all(is_complete));
    let is_earlier = source
        .as_of_ns()
        .is_some_and(|as_of_ns| is_older(as_of_ns, copy.schema_as_of_ns));

    if lasting.is_empty() {
        Explanation::Harmless
    } else if would_have_one && !is_earlier {
        Explanation::Dropped
    } else {
        Explanation::Inconclusive
    }
}

/// The finite durations that InfluxDB had given a shard's policies at earlier steps.
///
/// A duration that is new may belong to a database that was created again, and then says nothing about the shard. It counts
/// only if the shard's record is an older one without durations, and the node has a duration of its own.
fn durations(
    shard: &RecordedShard,
    policies: &[&str],
    original: &Database,
    copy: &DatabaseStatus,
) -> Vec<i64> {
    let mut durations_ns = shard.durations_ns.clone();
    for name in policies {
        let synced = copy
            .policies
            .get(*name)
            .filter(|policy| policy.is_migrated && !policy.has_client_duration);
        let current = original
            .policies
            .iter()
            .find(|policy| policy.name == *name && shard.durations_ns.is_empty());

        let duration_ns = synced
            .map(|policy| policy.duration_ns)
            .or(current.map(|policy| policy.duration));
        durations_ns.extend(duration_ns);
    }

    durations_ns.retain(|duration_ns| *duration_ns > 0);
    durations_ns
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shards(ids: &[(&str, u64)]) -> Vec<SourceShard> {
        let shard = |&(database, id): &(&str, u64)| SourceShard {
            index: 0,
            database: database.to_string(),
            policy: "autogen".to_string(),
            id,
            start: 0,
            end: 1,
            bytes: 0,
        };
        ids.iter().map(shard).collect()
    }

    #[test]
    fn older_shard_counts_only_beside_a_later_recorded_shard_of_another_database() {
        let earlier = shards(&[("first", 1), ("d", 3), ("other", 8), ("d", 9)]);
        let marks = earlier.iter().flat_map(shard_marks::for_shard).collect();
        let recorded = shard_marks::recorded_shards(&marks, "d");

        for (situation, present, expected) in [
            ("a dropped policy", &[("d", 2), ("other", 8)][..], true),
            ("dropped shards", &[("d", 5), ("other", 8)], true),
            ("created again", &[("d", 10), ("other", 8)], false),
            ("created again, and empty", &[("other", 8)], false),
            ("reinstalled", &[("d", 1), ("other", 2)], false),
            (
                "reinstalled in the same week",
                &[("first", 1), ("d", 2)],
                false,
            ),
        ] {
            let is_same = has_older_shard("d", &recorded, &shards(present), &marks);
            assert_eq!(is_same, expected, "{situation}");
        }
    }
}
