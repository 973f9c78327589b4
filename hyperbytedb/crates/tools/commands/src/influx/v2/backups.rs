//! `backup` and `restore`. A restore creates buckets with new ids, and no users, tokens, mappings or tasks.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;

use client::output::print;
use daemon::private_files::set_private_umask;
use influxdb_files::{FindOptions, InfluxSource, v2};
use serde_json::json;
use storage::{Bucket, DEFAULT_POLICY};

use super::Result;
use super::buckets::{self, BUCKETS, MAPPINGS};
use super::call::{Call, with_query};
use super::output::text;
use crate::backup::{BackupCommand, BackupLayout, StoredBackup, create_backup};
use crate::influxd::{RestoreRequest, copy_once, find_own_backups};
use crate::restore::{label_bucket, write_policy};
use crate::store::FileStore;

const NS_PER_SECOND: i64 = 1_000_000_000;

/// The database and the policy that the name of a new bucket stands for.
fn place(name: &str) -> (&str, &str) {
    name.split_once('/').unwrap_or((name, DEFAULT_POLICY))
}

fn directory<'a>(call: &'a Call<'_>) -> Result<&'a Path> {
    Ok(Path::new(
        call.operand()?
            .ok_or("the directory of the backup must be given")?,
    ))
}

/// A backup of a bucket has its whole database.
pub(super) fn back_up(call: &Call<'_>) -> Result {
    let (directory, name, id) = (
        directory(call)?,
        call.flags.get("bucket"),
        call.flags.get("bucket-id"),
    );
    let database = match name.or(id) {
        Some(_) => Some(
            place(&text(&buckets::select(call, name, id)?[0]["name"]))
                .0
                .to_string(),
        ),
        None => None,
    };
    set_private_umask();
    let command = BackupCommand::new(call.connection()?, database);
    create_backup(
        &command,
        &FileStore::Directory(directory.into()),
        BackupLayout::Flat,
    )
}

pub(super) fn restore(call: &Call<'_>) -> Result {
    let flags = &call.flags;
    if flags.is_set("new-bucket") && !flags.is_set("bucket") && !flags.is_set("bucket-id") {
        return Err("--new-bucket needs --bucket or --bucket-id".into());
    }
    set_private_umask();
    let request = RestoreRequest {
        node: call.node()?,
        directory: directory(call)?,
        database: flags.get("bucket").map(|name| place(name).0),
        new_name: None,
        missing_shards_are_empty: false,
    };
    let Some(backups) = find_own_backups(&request)? else {
        return restore_from_influxdb(call, &request);
    };
    let store = FileStore::Directory(request.directory.into());
    let mut databases = Vec::new();
    for (database, backup) in &backups {
        let in_backup = StoredBackup::read(&store, backup)?
            .manifest
            .databases
            .into_iter();
        databases.extend(
            in_backup
                .filter(|it| it.name == *database)
                .map(|it| (backup, it)),
        );
    }
    let buckets = databases
        .iter()
        .flat_map(|(backup, database)| database.buckets().map(move |it| (*backup, it)));
    let selected = buckets.filter(|(_, bucket)| {
        let has_name = |name: &str| match name.split_once('/') {
            Some((_, policy)) => policy == bucket.policy.name,
            None => bucket.is_default(),
        };
        flags.get("bucket").is_none_or(has_name)
            && flags
                .get("bucket-id")
                .is_none_or(|id| id == bucket.id().to_string())
    });
    let given_name = flags.get("new-bucket").or(flags.get("bucket"));
    let selected = selected.map(|(backup, it)| {
        (
            given_name.map_or_else(|| it.name(), str::to_string),
            backup,
            it,
        )
    });
    let mut selected: Vec<(String, &String, Bucket<'_>)> = selected.collect();
    // The first policy of a database becomes its default.
    selected.sort_by_key(|(_, _, bucket)| !bucket.is_default());
    check_names(
        call,
        &selected
            .iter()
            .map(|(name, ..)| name.as_str())
            .collect::<Vec<_>>(),
    )?;
    for (name, backup, bucket) in selected {
        print(&format!(
            "restoring the bucket {name} from the backup {backup}\n"
        ));
        let rule = json!({
            "everySeconds": bucket.policy.duration_ns / NS_PER_SECOND,
            "shardGroupDurationSeconds": bucket.policy.shard_duration_ns / NS_PER_SECOND,
        });
        call.post(
            BUCKETS,
            &json!({ "name": name, "description": bucket.description(), "retentionRules": [rule] }),
        )?;
        let source = (bucket.database.name.as_str(), bucket.policy.name.as_str());
        write_policy(
            &store,
            StoredBackup::read(&store, backup)?,
            source,
            place(&name),
            &call.connection()?,
        )?;
    }
    Ok(())
}

/// Fails unless there is something to restore, and none of its points would land in an existing bucket.
fn check_names(call: &Call<'_>, names: &[&str]) -> Result {
    if names.is_empty() {
        return Err("the backup has no such bucket".into());
    }
    for name in names {
        let (database, policy) = place(name);
        let mappings = with_query(MAPPINGS, &[("db", Some(database)), ("rp", Some(policy))]);
        if !call.list(&mappings, "content")?.is_empty() {
            return Err(format!(
                "a bucket or a mapping with name {name} already exists: use --new-bucket"
            )
            .into());
        }
    }
    Ok(())
}

/// The buckets that the flags select. An organization from a variable or a config is that of the node, and so selects
/// only if the backup has it too.
fn select_from_influxdb(
    call: &Call<'_>,
    installation: v2::Installation,
) -> Result<Vec<v2::Bucket>> {
    let (flags, wanted) = (&call.flags, call.organization()?);
    let mut organizations = installation.organizations.iter();
    let organization = organizations.find(|it| {
        wanted
            .as_ref()
            .is_some_and(|text| [&it.name, &it.id.to_string()].contains(&text))
    });
    if organization.is_none() && (flags.is_set("org") || flags.is_set("org-id")) {
        return Err("the backup has no such organization".into());
    }
    let mut buckets = installation.buckets;
    buckets.retain(|bucket| {
        organization.is_none_or(|it| it.id == bucket.organization)
            && flags.get("bucket").is_none_or(|name| name == bucket.name)
            && flags
                .get("bucket-id")
                .is_none_or(|id| id == bucket.id.to_string())
    });
    Ok(buckets)
}

fn restore_from_influxdb(call: &Call<'_>, request: &RestoreRequest<'_>) -> Result {
    if call.skips_verification() && request.node.url.starts_with("https:") {
        return Err("for a backup of InfluxDB, set SSL_CERT_FILE instead of --skip-verify".into());
    }
    let installation = match InfluxSource::find(request.directory, &FindOptions::default())? {
        source @ InfluxSource::V2Backup { .. } => influxdb_files::open(&source)?.installation,
        _ => None,
    };
    let advice = "it is no backup of HyperbyteDB or InfluxDB 2.x; `influxd restore -portable` reads those of 1.x";
    let buckets = select_from_influxdb(call, installation.ok_or(advice)?)?;
    let new_name = call.flags.get("new-bucket");
    if new_name.is_some_and(|name| name.contains('/')) {
        return Err("for a backup of InfluxDB, --new-bucket must have no slash".into());
    }
    let names: Vec<&str> = buckets
        .iter()
        .map(|bucket| new_name.unwrap_or(&bucket.name))
        .collect();
    if BTreeSet::from_iter(&names).len() < names.len() {
        return Err(
            "several organizations have a bucket of the same name: choose one with --org".into(),
        );
    }
    check_names(call, &names)?;
    let databases: BTreeSet<&str> = names.iter().map(|name| place(name).0).collect();
    request.check_databases(&Vec::from_iter(databases))?;
    let mut selection = BTreeSet::new();
    for (bucket, name) in buckets.iter().zip(&names) {
        let (database, policy) = place(name);
        // Only an id tells apart the buckets of different organizations, but it gives the bucket a database of its own.
        if names
            .iter()
            .all(|other| place(other).0 != database || *other == database)
        {
            selection.insert(format!("--db={}:{name}", bucket.id));
        } else {
            selection.insert(format!("--db={database}"));
            selection.extend((names.len() == 1).then(|| format!("--rp={policy}")));
        }
    }
    if copy_once(request, selection.into_iter())? != ExitCode::SUCCESS {
        return Err("the restore is incomplete: see above".into());
    }
    for (bucket, name) in buckets.iter().zip(&names) {
        label_bucket(
            call.api()?,
            place(name),
            !name.contains('/'),
            &bucket.description,
        )?;
    }
    print(&format!("restored {}\n", names.join(", ")));
    Ok(())
}
