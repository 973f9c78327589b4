//! Restores a backup of InfluxDB 2.x, as a migration that is opened and closed at once.

use std::collections::BTreeSet;
use std::process::ExitCode;

use api_types::BucketList;
use client::output::{CommandError, EXIT_PARTIAL, print};
use influxdb_files::{Dataset, FindOptions, InfluxSource, v2};
use migrate::RestoreSelection;
use storage::{DEFAULT_POLICY, PolicyName};

use super::created::CreatedBuckets;
use super::{LeftOut, check_names, incomplete_error, selects_one_bucket};
use crate::influx::v2::Result;
use crate::influx::v2::buckets::{BUCKETS, place};
use crate::influx::v2::call::{Call, with_query};
use crate::influxd::{RestoreRequest, copy_once};
use crate::restore::{check_name_available, label_bucket};

const NO_BACKUP: &str = "it is no backup of HyperbyteDB or InfluxDB 2.x; `hyperbytedb influxd restore -portable` \
    reads those of 1.x";

pub(super) fn restore(call: &Call<'_>, request: &RestoreRequest<'_>) -> Result {
    check_flags(call, request)?;
    let dataset = match InfluxSource::find(request.directory, &FindOptions::default())? {
        source @ InfluxSource::V2Backup { .. } => influxdb_files::open(&source)?,
        _ => return Err(NO_BACKUP.into()),
    };
    let installation = dataset.installation.as_ref().ok_or(NO_BACKUP)?;
    // A backup lists all buckets of the server, even if it has the shards of only one.
    let (buckets, uncovered): (Vec<_>, Vec<_>) = select_buckets(call, installation)?
        .into_iter()
        .partition(|bucket| dataset.is_complete(&bucket.id.to_string(), DEFAULT_POLICY));
    if buckets.is_empty()
        && let Some(bucket) = uncovered.first()
    {
        let name = &bucket.name;
        return Err(format!(
            "the backup may lack points of the bucket {name}: use one that includes it"
        )
        .into());
    }

    let new_name = call.flags.get("new-bucket");
    let names: Vec<&str> = buckets
        .iter()
        .map(|bucket| new_name.unwrap_or(&bucket.name))
        .collect();
    if BTreeSet::from_iter(&names).len() < names.len() {
        return Err(
            "several organizations have a bucket of the same name: choose one with --org".into(),
        );
    }

    check_databases(call, &names)?;
    verify(&dataset, &buckets).map_err(|problem| {
        format!(
            "the backup is corrupt or incomplete, so nothing was restored: {problem}. `hyperbytedb migrate run` copies \
             what can still be read"
        )
    })?;
    // The verification takes long, and the migration would write into a database that has appeared meanwhile.
    check_databases(call, &names)?;

    // Nothing is deleted after such an error, since it may mean that the buckets belong to another open migration.
    let status = copy_once(request, restore_selection(&buckets, &names))
        .map_err(|error| leftover_error(&error, &names))?;
    if status == ExitCode::from(EXIT_PARTIAL) {
        return Err(incomplete_error("see above", &names));
    }
    let outcome = if status == ExitCode::SUCCESS {
        label_buckets(call, &buckets, &names)
    } else {
        Err("the restore has failed: see above".into())
    };
    if outcome.is_err() {
        let created = find_created(call, &names).map_err(|error| leftover_error(&error, &names))?;
        created.delete_all();
        return outcome;
    }

    let mut left_out = list_left_out(call, installation, &buckets);
    for bucket in uncovered {
        left_out.add("for lack of its shards, the bucket", &bucket.name);
    }
    left_out.print();
    print(&format!("restored {}\n", names.join(", ")));
    Ok(())
}

/// Adds the buckets that may remain to an error, because they would make the node refuse the next attempt.
fn leftover_error(error: &CommandError, names: &[&str]) -> CommandError {
    let names = names.join(", ");
    format!("{error}. Before you repeat the restore, delete those of these buckets that it has created: {names}").into()
}

/// Refuses what a migration cannot do.
fn check_flags(call: &Call<'_>, request: &RestoreRequest<'_>) -> Result {
    if call.skips_verification() && request.node.url.starts_with("https:") {
        return Err("for a backup of InfluxDB, set SSL_CERT_FILE instead of --skip-verify".into());
    }
    if call.setting("extra-http-header").is_some() {
        return Err(
            "for a backup of InfluxDB, --extra-http-header is not supported: give the node's own address"
                .into()
        );
    }
    if call
        .flags
        .get("new-bucket")
        .is_some_and(|name| name.contains('/'))
    {
        return Err("for a backup of InfluxDB, --new-bucket must have no slash".into());
    }
    Ok(())
}

/// The buckets that the flags select. An organization from a variable or a config is that of the node, and so selects
/// only if the backup has it too.
fn select_buckets<'a>(
    call: &Call<'_>,
    installation: &'a v2::Installation,
) -> Result<Vec<&'a v2::Bucket>> {
    let flags = &call.flags;
    let wanted = call.organization()?;
    let mut organizations = installation.organizations.iter();
    let organization = organizations.find(|it| {
        wanted
            .as_ref()
            .is_some_and(|text| [&it.name, &it.id.to_string()].contains(&text))
    });
    if organization.is_none() && (flags.is_set("org") || flags.is_set("org-id")) {
        return Err("the backup has no such organization".into());
    }
    let mut buckets: Vec<&v2::Bucket> = installation.buckets.iter().collect();
    buckets.retain(|bucket| {
        organization.is_none_or(|it| it.id == bucket.organization)
            && flags.get("bucket").is_none_or(|name| name == bucket.name)
            && flags
                .get("bucket-id")
                .is_none_or(|id| id == bucket.id.to_string())
    });
    Ok(buckets)
}

/// A migration takes over whole databases, so the node must have none of them.
fn check_databases(call: &Call<'_>, names: &[&str]) -> Result {
    check_names(call, names)?;
    let mut session = call.connection()?.session()?;
    let databases: BTreeSet<&str> = names.iter().map(|name| place(name).database).collect();
    for database in databases {
        check_name_available(&mut session, database, "--bucket and --new-bucket")?;
    }
    Ok(())
}

/// Reads all points of the buckets, and returns the first problem.
fn verify(dataset: &Dataset, buckets: &[&v2::Bucket]) -> Result {
    if let Some(unread) = dataset.unread.iter().find(|unread| unread.is_loss()) {
        return Err(format!("{}: {}", unread.path.display(), unread.reason).into());
    }

    let ids: BTreeSet<String> = buckets.iter().map(|bucket| bucket.id.to_string()).collect();
    for shard in dataset
        .shards
        .iter()
        .filter(|shard| ids.contains(&shard.database))
    {
        if let Some(corruption) = shard.read()?.find_map(|rows| rows.err()) {
            return Err(corruption.to_string().into());
        }
    }
    Ok(())
}

/// Selects the buckets and gives them their names.
fn restore_selection(buckets: &[&v2::Bucket], names: &[&str]) -> RestoreSelection {
    let mut selection = RestoreSelection::default();
    for (bucket, name) in buckets.iter().zip(names) {
        let PolicyName { database, policy } = place(name);
        // Only an id tells apart the buckets of different organizations, but it gives the bucket a database of its own.
        if names
            .iter()
            .all(|other| place(other).database != database || *other == database)
        {
            selection
                .databases
                .insert(bucket.id.to_string(), name.to_string());
        } else {
            selection
                .databases
                .insert(database.to_string(), database.to_string());
            selection.policy = (names.len() == 1).then(|| policy.to_string());
        }
    }
    selection
}

fn label_buckets(call: &Call<'_>, buckets: &[&v2::Bucket], names: &[&str]) -> Result {
    for (bucket, name) in buckets.iter().zip(names) {
        label_bucket(
            call.api()?,
            place(name),
            !name.contains('/'),
            &bucket.description,
        )?;
    }
    Ok(())
}

/// The buckets that the migration has got as far as creating. The node had none of their databases just before it.
fn find_created(call: &Call<'_>, names: &[&str]) -> Result<CreatedBuckets> {
    let created = CreatedBuckets::new(call.api()?.clone());
    for name in names {
        let PolicyName { database, policy } = place(name);
        let full_name = format!("{database}/{policy}");
        for bucket in
            call.list::<BucketList>(&with_query(BUCKETS, &[("name", Some(&full_name))]))?
        {
            created.add(name, bucket.id);
        }
    }
    Ok(created)
}

fn list_left_out(
    call: &Call<'_>,
    installation: &v2::Installation,
    buckets: &[&v2::Bucket],
) -> LeftOut {
    let mut left_out = LeftOut::default();
    for mapping in &installation.mappings {
        if buckets.iter().any(|bucket| bucket.id == mapping.bucket) {
            left_out.add(
                "mapping",
                &format!("{}/{}", mapping.database, mapping.policy),
            );
        }
    }
    if selects_one_bucket(call) {
        return left_out;
    }

    for user in &installation.users {
        left_out.add("user", &user.name);
    }
    for login in &installation.v1_users {
        left_out.add("login", &login.token);
    }
    for task in &installation.tasks {
        left_out.add("task", &task.name);
    }
    for id in installation.extras.dashboards.keys() {
        left_out.add("dashboard", id);
    }
    left_out.token_count = installation.tokens.len();
    left_out
}
