//! Restores buckets from our own backups, by writing their points.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use api_types::{BucketBody, RetentionRule, RuleType};
use client::output::{PartialFailure, print};
use points::calendar::SECOND_NS;
use serde::Deserialize;
use storage::backup::Manifest;
use storage::{Bucket, Mapping};

use super::created::CreatedBuckets;
use super::{LeftOut, check_names, incomplete_error, selects_one_bucket};
use crate::backup::{StoredBackup, find_corruption_in_store};
use crate::influx::v2::Result;
use crate::influx::v2::buckets::place;
use crate::influx::v2::call::Call;
use crate::restore::write_policy;
use crate::store::FileStore;

/// A bucket of a backup that is to be restored.
struct SelectedBucket<'a> {
    /// Its name on the node.
    name: String,
    backup: &'a StoredBackup,
    bucket: Bucket<'a>,
}

/// `backup_names` maps each database to the backup that it is taken from.
pub(super) fn restore(
    call: &Call<'_>,
    directory: &Path,
    backup_names: &BTreeMap<String, String>,
) -> Result {
    let store = FileStore::Directory(directory.into());
    let mut backups = BTreeMap::new();
    for name in BTreeSet::from_iter(backup_names.values()) {
        backups.insert(name, StoredBackup::read(&store, name)?);
    }
    let mut selected = Vec::new();
    for (database, name) in backup_names {
        selected.extend(select_buckets(call, &backups[name], database));
    }
    // The first policy of a database becomes its default.
    selected.sort_by_key(|selected| !selected.bucket.is_default());

    let names: Vec<&str> = selected
        .iter()
        .map(|selected| selected.name.as_str())
        .collect();
    check_names(call, &names)?;
    selected
        .iter()
        .try_for_each(|selected| verify(&store, selected))?;
    let left_out = list_left_out(call, &selected)?;

    let created = CreatedBuckets::new(call.api()?.clone());
    created.delete_on_signal()?;
    let losses =
        copy_buckets(call, &store, &selected, &created).inspect_err(|_| created.delete_all())?;
    created.keep_all();

    left_out.print();
    if !losses.is_empty() {
        return Err(incomplete_error(&losses.join("; "), &names));
    }
    Ok(())
}

fn select_buckets<'a>(
    call: &Call<'_>,
    backup: &'a StoredBackup,
    database: &str,
) -> Vec<SelectedBucket<'a>> {
    let name = call.flags.get("bucket");
    let id = call.flags.get("bucket-id");
    let is_selected = |bucket: &Bucket<'_>| {
        let has_name = |name: &str| match name.split_once('/') {
            Some((_, policy)) => policy == bucket.policy.name,
            None => bucket.is_default(),
        };
        name.is_none_or(has_name) && id.is_none_or(|id| id == bucket.id().to_string())
    };
    let new_name = call.flags.get("new-bucket").or(name);

    let databases = backup.manifest.databases.iter();
    let buckets = databases
        .filter(|entry| entry.name == database)
        .flat_map(|entry| entry.buckets());
    let selected = buckets.filter(is_selected).map(|bucket| SelectedBucket {
        name: new_name.map_or_else(|| bucket.name(), str::to_string),
        backup,
        bucket,
    });
    selected.collect()
}

/// Checks only the files of the bucket, so that a corrupt one does not keep the others from being restored.
fn verify(store: &FileStore, selected: &SelectedBucket<'_>) -> Result {
    let SelectedBucket { backup, bucket, .. } = selected;
    let tables = backup.manifest.tables.iter().filter(|table| {
        table.name.database == bucket.database.stored_name()
            && table.name.policy == bucket.policy.name
    });
    for file in tables.flat_map(|table| &table.files) {
        let key = backup.file_key(file);
        let corruption = find_corruption_in_store(store, &key, file)
            .unwrap_or_else(|error| Some(error.to_string()));
        if let Some(corruption) = corruption {
            let name = bucket.name();
            return Err(format!(
                "the backup of the bucket {name} cannot be read, so nothing was restored: {key}: {corruption}"
            )
            .into());
        }
    }
    Ok(())
}

/// Returns a description for each bucket of which the node has rejected points.
fn copy_buckets(
    call: &Call<'_>,
    store: &FileStore,
    selected: &[SelectedBucket<'_>],
    created: &CreatedBuckets,
) -> Result<Vec<String>> {
    let connection = call.connection()?;
    let mut losses = Vec::new();
    for SelectedBucket {
        name,
        backup,
        bucket,
    } in selected
    {
        print(&format!(
            "restoring the bucket {name} from the backup {}\n",
            backup.name
        ));
        let rule = RetentionRule {
            kind: RuleType::Expire,
            every_seconds: Some(bucket.policy.duration_ns / SECOND_NS),
            shard_group_duration_seconds: Some(bucket.policy.shard_duration_ns / SECOND_NS),
        };
        created.create(&BucketBody {
            org_id: None,
            name: Some(name.to_string()),
            description: Some(bucket.description().to_string()),
            retention_rules: Some(vec![rule]),
        })?;

        let source = bucket.policy_name();
        let stored = StoredBackup::read(store, &backup.name)?;
        match write_policy(store, stored, source, place(name), &connection) {
            Err(error) if error.is::<PartialFailure>() => {
                losses.push(format!("in {name}, {error}"))
            }
            outcome => outcome?,
        }
    }
    Ok(losses)
}

fn list_left_out(call: &Call<'_>, selected: &[SelectedBucket<'_>]) -> Result<LeftOut> {
    let mut left_out = LeftOut::default();
    for SelectedBucket { bucket, .. } in selected {
        let database = bucket.database;
        for query in &database.continuous_queries {
            left_out.add(
                "continuous query",
                &format!("{}.{}", database.name, query.name),
            );
        }
        let subscriptions = database.subscriptions.iter();
        for subscription in subscriptions.filter(|entry| entry.policy == bucket.policy.name) {
            left_out.add(
                "subscription",
                &format!("{}.{}", database.name, subscription.name),
            );
        }
        for (stored_name, types) in &database.declared_types {
            let measurement = database.measurement_names.current(stored_name);
            for field in types.keys() {
                left_out.add(
                    "the values before ALTER FIELD of",
                    &format!("{}.{measurement}.{field}", database.name),
                );
            }
        }
    }

    let manifests = selected
        .iter()
        .map(|selected| (&selected.backup.name, &selected.backup.manifest));
    for manifest in BTreeMap::from_iter(manifests).into_values() {
        for mapping in read_mappings(manifest)? {
            if selected
                .iter()
                .any(|selected| selected.bucket.id() == mapping.bucket)
            {
                left_out.add(
                    "mapping",
                    &format!("{}/{}", mapping.database, mapping.policy),
                );
            }
        }
        if !selects_one_bucket(call) {
            add_node_objects(&mut left_out, manifest);
        }
    }
    Ok(left_out)
}

/// Adds what belongs to no single bucket.
fn add_node_objects(left_out: &mut LeftOut, manifest: &Manifest) {
    let organization = &manifest.organization;
    for user in &manifest.users {
        left_out.add("user", &user.name);
    }
    for task in organization.tasks.values() {
        left_out.add("task", &task.definition.name);
    }
    for remote in organization
        .streams
        .iter()
        .flat_map(|streams| streams.remotes.values())
    {
        left_out.add("the replication streams and the remote", &remote.name);
    }
    left_out.token_count = left_out.token_count.max(organization.tokens.len());
}

/// Reads the mappings as the manifest stores them, because an organization shows them only through a node's schema.
fn read_mappings(manifest: &Manifest) -> Result<Vec<Mapping>> {
    #[derive(Deserialize)]
    struct StoredOrganization {
        mappings: BTreeMap<String, Vec<Mapping>>,
    }

    let stored: StoredOrganization =
        serde_json::from_value(serde_json::to_value(&manifest.organization)?)?;
    Ok(stored.mappings.into_values().flatten().collect())
}
