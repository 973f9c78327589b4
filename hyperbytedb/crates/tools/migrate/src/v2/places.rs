//! Gives each bucket a database and a retention policy.
//!
//! A bucket that `--db ID:NEW` renames gets a database that is named by its id. To the rest of the migration that is an
//! ordinary rename, which the node remembers for later runs.

use std::collections::BTreeMap;

use client::output::CommandError;
use influxdb_files::Dataset;
use influxdb_files::v2::{BUCKET_POLICY, Bucket, Id};
use migration_protocol::MigrationStatus;
use storage::PolicyName;

use super::{V2Source, describe_bucket};
use crate::selection::MigrationSelection;

/// The database and the policy of each bucket in the source's schema, that is, before `--db` renames any.
pub type Places = BTreeMap<Id, (String, String)>;

/// The database and the policy that the name of a bucket stands for.
pub(super) fn natural_place(bucket: &Bucket) -> PolicyName<'_> {
    let name = &bucket.name;
    let (database, policy) = name.split_once('/').unwrap_or((name, BUCKET_POLICY));
    PolicyName { database, policy }
}

/// Rearranges the dataset of an InfluxDB 2.x.
///
/// # Errors
/// When the new name of a bucket is not that of a database.
pub fn place_buckets(
    dataset: &mut Dataset,
    selection: &MigrationSelection,
    status: &MigrationStatus,
) -> Result<Places, CommandError> {
    if let Some((id, name)) = selection
        .bucket_renames()
        .find(|(_, name)| name.contains('/'))
    {
        return Err(format!("--db {id}:{name}: choose a name without a slash").into());
    }
    let given = selection.bucket_renames().map(|(id, _)| id);
    let earlier = status.databases.values();
    let earlier = earlier.filter_map(|database| database.source_name.as_deref());
    let renamed: Vec<&str> = given.chain(earlier).collect();
    let installation = dataset.installation.as_ref();
    let buckets = installation.map_or_else(Vec::new, |installation| installation.buckets.clone());
    let places = buckets.iter().map(|bucket| {
        let id = bucket.id.to_string();
        let place = if renamed.contains(&id.as_str()) {
            PolicyName {
                database: &id,
                policy: BUCKET_POLICY,
            }
        } else {
            natural_place(bucket)
        };
        (bucket, place.database.to_string(), place.policy.to_string())
    });
    let mut places: Vec<_> = places.collect();
    places.sort_by_key(|(_, _, policy)| (policy != BUCKET_POLICY, policy.clone()));
    dataset.place_buckets(&places);
    let places = places.into_iter();
    Ok(places
        .map(|(bucket, database, policy)| (bucket.id, (database, policy)))
        .collect())
}

impl V2Source<'_> {
    /// Checks that each bucket of the migration has a place of its own.
    ///
    /// # Errors
    /// When it has not. The message names every such bucket, and the options that rename them.
    pub fn check_places(
        self,
        selection: &MigrationSelection,
        status: &MigrationStatus,
    ) -> Result<(), CommandError> {
        let mut by_place: BTreeMap<_, Vec<&Bucket>> = BTreeMap::new();
        for bucket in &self.installation.buckets {
            let place = self.places.get(&bucket.id).filter(|(database, _)| {
                let mut linked = status.linked_databases();
                selection.target_name(database).is_some()
                    || linked.any(|(source, ..)| source == database)
            });
            if let Some(place) = place {
                by_place.entry(place).or_default().push(bucket);
            }
        }
        let main = self.main_organization().map(|(id, _)| id);
        let mut causes = Vec::new();
        let mut options = Vec::new();
        for ((database, policy), mut buckets) in by_place {
            buckets.sort_by_key(|bucket| (Some(bucket.organization) != main, bucket.name.len()));
            let names = buckets.iter();
            let names = names.map(|bucket| describe_bucket(self.installation, bucket));
            let names = names.collect::<Vec<_>>().join(" and ");
            let is_usable = !database.is_empty() && !policy.is_empty();
            if !is_usable {
                causes.push(format!("the name of {names} is not that of a database"));
            } else if buckets.len() > 1 {
                causes.push(format!("{names} would share {database}/{policy}"));
            }
            let renamed = buckets.iter().skip(usize::from(is_usable));
            options.extend(renamed.map(|bucket| format!("--db {}:NEW", bucket.id)));
        }
        if causes.is_empty() {
            return Ok(());
        }
        let causes = causes.join("; ");
        let options = options.join(" ");
        Err(format!("{causes}. Give a bucket another name by its id: {options}").into())
    }
}
