//! Describes an InfluxDB 2.x for the node.
//!
//! Each bucket first gets the database and the policy that its name stands for (`places`), and is then copied and compared
//! like a policy of 1.x. The organizations become one, in which nobody may gain a right (`rights`). Tasks come last
//! (`tasks`), with what checks and rules need (`alerts`).
//! Every run copies the dashboards (`dashboards`). They and the Telegraf configurations can also be saved as files (`extras`).

mod alerts;
mod dashboards;
mod extras;
mod places;
mod rights;
mod tasks;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use client::output::format_count;
use influxdb_files::v2::{Bucket, Id, Installation};
use migration_protocol::{
    MONITORING_BUCKET_ID, MigrationStatus, SourceBucket, SourceOrganization, SourceUser,
};
use storage::{BucketLabel, Mapping, OrganizationProfile, ResourceId};

pub use self::alerts::{merge_secrets, receivers};
use self::places::natural_place;
pub use self::places::{Places, place_buckets};
use self::rights::Accounts;
pub use self::tasks::{refusal_note, script_note};
use super::selection::MigrationSelection;

/// An InfluxDB 2.x whose buckets have their places.
#[derive(Clone, Copy)]
pub struct V2Source<'a> {
    pub installation: &'a Installation,
    pub places: &'a Places,
}

/// What a run syncs besides the databases.
pub struct V2Description {
    pub organization: SourceOrganization,
    pub users: Vec<SourceUser>,
    /// What changes or stays behind.
    pub notes: Vec<String>,
}

impl V2Source<'_> {
    pub fn describe(
        self,
        selection: &MigrationSelection,
        status: &MigrationStatus,
    ) -> V2Description {
        let foreign = self.foreign_databases(status);
        let accounts = Accounts::new(self.installation, !foreign.is_empty());
        let mut notes = Vec::new();
        let organization = SourceOrganization {
            profile: self.profile(&mut notes),
            buckets: self.buckets(selection, &mut notes),
            mappings: self.mappings(selection, &foreign, &mut notes),
            tokens: accounts.tokens(&mut notes),
        };
        let users = accounts.users(&mut notes);
        let unused = self.installation.unused.iter();
        let unused: Vec<String> = unused
            .map(|(kind, count)| format_count(*count as u64, kind))
            .collect();
        if !unused.is_empty() {
            notes.push(format!("these stay behind: {}", unused.join(", ")));
        }
        V2Description {
            organization,
            users,
            notes,
        }
    }

    /// The node's databases that neither come from this source nor were created by its clients during the migration.
    fn foreign_databases(self, status: &MigrationStatus) -> BTreeSet<&str> {
        let names: BTreeSet<&String> = self.places.values().map(|(name, _)| name).collect();
        let opened_ns = if status.is_open() {
            status.opened_ns
        } else {
            None
        };
        let foreign = status.databases.iter().filter(|(name, database)| {
            let mut ids = database
                .policies
                .values()
                .filter_map(|policy| policy.bucket_id);
            let is_own = names.contains(name)
                || opened_ns.is_some() && database.source_name.is_some()
                || ids.any(|id| id == MONITORING_BUCKET_ID || self.places.contains_key(&Id(id.0)));
            let is_earlier = |created_ns| opened_ns.is_none_or(|opened_ns| created_ns < opened_ns);
            let is_system = system_databases::ALL.contains(&name.as_str());
            !is_own && !is_system && database.created_ns.is_some_and(is_earlier)
        });
        foreign.map(|(name, _)| name.as_str()).collect()
    }

    /// The organization with the most buckets, which gives the merged one its name and its id.
    fn main_organization(self) -> Option<(Id, String)> {
        let Installation {
            organizations,
            buckets,
            ..
        } = self.installation;
        let main = organizations.iter().min_by_key(|organization| {
            let buckets = buckets.iter();
            Reverse(
                buckets
                    .filter(|bucket| bucket.organization == organization.id)
                    .count(),
            )
        });
        main.map(|main| (main.id, main.name.clone()))
    }

    fn profile(self, notes: &mut Vec<String>) -> OrganizationProfile {
        let Some((id, name)) = self.main_organization() else {
            return OrganizationProfile::default();
        };
        let count = self.installation.organizations.len();
        notes
            .extend((count > 1).then(|| format!("the {count} organizations become one, {name:?}")));
        OrganizationProfile {
            id: ResourceId(id.0),
            name: Some(name),
        }
    }

    /// The database and the policy of a bucket on the node; `None` if it is not selected.
    fn target(self, bucket: &Bucket, selection: &MigrationSelection) -> Option<(String, String)> {
        let (database, policy) = self.places.get(&bucket.id)?;
        let database = selection.target_name(database)?.to_string();
        (selection.includes_policy(policy)).then(|| (database, policy.clone()))
    }

    fn buckets(self, selection: &MigrationSelection, notes: &mut Vec<String>) -> Vec<SourceBucket> {
        let buckets = self.installation.buckets.iter().filter_map(|bucket| {
            let (database, policy) = self.target(bucket, selection)?;
            let is_placed_by_id = self.places.get(&bucket.id)?.0 == bucket.id.to_string();
            if database != natural_place(bucket).database {
                notes.push(format!(
                    "{} moves to the database {database:?}, so its clients need the new name, or its id",
                    describe_bucket(self.installation, bucket)
                ));
            }
            let label = BucketLabel {
                id: ResourceId(bucket.id.0),
                has_plain_name: is_placed_by_id || !bucket.name.contains('/'),
                description: bucket.description.clone(),
            };
            Some(SourceBucket {
                database,
                policy,
                label,
            })
        });
        buckets.collect()
    }

    /// A mapping wins over a database of its name, so one that would divert somebody else's clients stays behind.
    fn mappings(
        self,
        selection: &MigrationSelection,
        foreign: &BTreeSet<&str>,
        notes: &mut Vec<String>,
    ) -> Vec<Mapping> {
        let mut users_of_name: BTreeMap<&str, BTreeSet<Id>> = BTreeMap::new();
        for bucket in &self.installation.buckets {
            if let Some((database, _)) = self.places.get(&bucket.id) {
                let name = selection.target_name(database).unwrap_or(database);
                let users = users_of_name.entry(name).or_default();
                users.insert(bucket.organization);
            }
        }

        let main = self.main_organization().map(|(id, _)| id);
        let mut candidates: Vec<_> = self.installation.mappings.iter().collect();
        candidates.retain(|mapping| self.places.contains_key(&mapping.bucket));
        candidates.sort_by_key(|mapping| Some(mapping.organization) != main);

        let mut mappings = Vec::new();
        for mapping in candidates {
            let users = users_of_name.entry(&mapping.database).or_default();
            if foreign.contains(mapping.database.as_str())
                || users.iter().any(|user| *user != mapping.organization)
            {
                notes.push(format!(
                    "the mapping of {:?}.{:?} to bucket {} stays behind, because the node or another organization has \
                     a database of that name",
                    mapping.database, mapping.policy, mapping.bucket
                ));
                continue;
            }

            users.insert(mapping.organization);
            mappings.push(Mapping {
                id: ResourceId(mapping.id.0),
                database: mapping.database.clone(),
                policy: mapping.policy.clone(),
                is_default: mapping.is_default,
                bucket: ResourceId(mapping.bucket.0),
            });
        }

        mappings
    }
}

fn describe_bucket(installation: &Installation, bucket: &Bucket) -> String {
    let mut organizations = installation.organizations.iter();
    let organization = organizations.find(|organization| organization.id == bucket.organization);
    let organization = organization.map_or("", |organization| &organization.name);
    format!(
        "bucket {:?} of {organization:?} ({})",
        bucket.name, bucket.id
    )
}
