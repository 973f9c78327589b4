//! `restore`. It creates buckets with new ids, and no users, tokens, mappings, tasks or dashboards.
//!
//! A failed restore can be repeated: the backup is verified before anything is created, and the buckets that the run
//! has created are deleted if it fails later.

mod created;
mod influxdb;
mod own;

use std::collections::{BTreeMap, BTreeSet};

use api_types::MappingList;
use client::output::{CommandError, format_count, warn};
use daemon::private_files::set_private_umask;
use storage::PolicyName;

use super::Result;
use super::backup::directory;
use super::buckets::{MAPPINGS, place};
use super::call::{Call, with_query};
use super::command::{Command, Flag};
use crate::influxd::{RestoreRequest, find_own_backups, warn_of_dashboards};

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[Command {
    words: &[&["restore"]],
    help: "Create the buckets of a backup of HyperbyteDB or InfluxDB 2.x, with their points",
    operands: Some("DIRECTORY"),
    flags: &[
        Flag::value("bucket", "NAME", "restore only this bucket").or(&["b"]),
        Flag::value("bucket-id", "ID", "restore only the bucket that had this id"),
        Flag::value("new-bucket", "NAME", "give that bucket another name"),
        Flag::refused("full", "use `hyperbytedb restore` for our backups, and `hyperbytedb migrate finish` for InfluxDB's"),
        Flag::refused("new-org", "a node has one organization"),
        Flag::refused("operator-token", "tokens are not restored, so the one in --token stays valid"),
    ],
    run: restore,
}];

fn restore(call: &Call<'_>) -> Result {
    if call.flags.is_set("new-bucket") && !selects_one_bucket(call) {
        return Err("--new-bucket needs --bucket or --bucket-id".into());
    }
    set_private_umask();
    let request = RestoreRequest {
        node: call.node()?,
        directory: directory(call)?,
        database: call.flags.get("bucket").map(|name| place(name).database),
        new_name: None,
        missing_shards_are_empty: false,
    };
    let Some(mut backups) = find_own_backups(&request)? else {
        return influxdb::restore(call, &request);
    };

    // Their database is no bucket, and the node would refuse its name for one.
    let has_dashboards = backups.remove(system_databases::DASHBOARDS).is_some();
    if has_dashboards && !selects_one_bucket(call) {
        warn_of_dashboards(request.directory);
    }
    own::restore(call, request.directory, &backups)
}

fn selects_one_bucket(call: &Call<'_>) -> bool {
    call.flags.is_set("bucket") || call.flags.is_set("bucket-id")
}

/// Fails unless there is something to restore, and none of its points would land in an existing bucket.
fn check_names(call: &Call<'_>, names: &[&str]) -> Result {
    if names.is_empty() {
        return Err("the backup has no such bucket".into());
    }
    for name in names {
        let PolicyName { database, policy } = place(name);
        let mappings = with_query(MAPPINGS, &[("db", Some(database)), ("rp", Some(policy))]);
        if !call.list::<MappingList>(&mappings)?.is_empty() {
            return Err(format!(
                "a bucket or a mapping with name {name} already exists: use --bucket with --new-bucket"
            )
            .into());
        }
    }
    Ok(())
}

/// The error for points that the node does not take. Another attempt would lack them too, so the buckets stay.
fn incomplete_error(reason: &str, names: &[&str]) -> CommandError {
    let names = names.join(", ");
    format!("the restore is incomplete: {reason}. The other points are kept; to repeat it, first delete {names}").into()
}

/// What a backup has besides the buckets and their points.
#[derive(Default)]
struct LeftOut {
    /// The names of each kind of thing.
    names: BTreeMap<&'static str, BTreeSet<String>>,
    token_count: usize,
}

impl LeftOut {
    fn add(&mut self, kind: &'static str, name: &str) {
        self.names
            .entry(kind)
            .or_default()
            .insert(format!("{name:?}"));
    }

    fn print(self) {
        for (kind, names) in self.names {
            warn(&format!(
                "not restored: {kind} {}",
                Vec::from_iter(names).join(", ")
            ));
        }
        if self.token_count > 0 {
            warn(&format!(
                "not restored: {}",
                format_count(self.token_count as u64, "token")
            ));
        }
    }
}
