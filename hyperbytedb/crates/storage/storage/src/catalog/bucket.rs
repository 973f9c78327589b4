//! Retention policies as the buckets of InfluxDB 2.x.
//!
//! Every policy is a bucket. One that was created as a bucket has a [`BucketLabel`] with its id. The id of any other
//! follows from its stored names and its creation version, so it needs no record and a node stays able to roll back.
//! Either way the id survives renames, and a later policy with the same name has another one.

use serde::{Deserialize, Serialize};

use super::database::{Database, Policy, PolicyChange};
use super::permission::ResourceId;
use super::record::PolicyName;

/// What a policy has in addition if a 2.x client or a migration created or changed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketLabel {
    pub id: ResourceId,
    /// While the policy is the default, the bucket is listed as `database` instead of `database/policy`.
    pub has_plain_name: bool,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
}

/// A bucket to be created, together with its database if that is missing. With a plain name, the policy becomes the
/// default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewBucket {
    pub database: String,
    pub policy: String,
    pub options: PolicyChange,
    pub label: BucketLabel,
}

/// A policy with its database.
#[derive(Debug, Clone, Copy)]
pub struct Bucket<'a> {
    pub database: &'a Database,
    pub policy: &'a Policy,
}

impl<'a> Bucket<'a> {
    #[must_use]
    pub fn policy_name(&self) -> PolicyName<'a> {
        PolicyName {
            database: &self.database.name,
            policy: &self.policy.name,
        }
    }

    #[must_use]
    pub fn id(&self) -> ResourceId {
        match &self.policy.bucket {
            Some(label) => label.id,
            None => self.derived_id(),
        }
    }

    fn derived_id(&self) -> ResourceId {
        let created = self.policy.created.max(self.database.created);
        ResourceId::derive(
            &[self.database.stored_name(), &self.policy.name],
            self.policy.id_version.unwrap_or(created).0,
        )
    }

    /// Returns true if it was created as a bucket, or has been given a plain name. A policy that has only been given a
    /// description keeps its derived id.
    #[must_use]
    pub fn began_as_bucket(&self) -> bool {
        let label = self.policy.bucket.as_ref();
        label.is_some_and(|label| label.has_plain_name || label.id != self.derived_id())
    }

    /// The name under which the bucket is listed.
    #[must_use]
    pub fn name(&self) -> String {
        if self.has_plain_name() {
            self.database.name.clone()
        } else {
            format!("{}/{}", self.database.name, self.policy.name)
        }
    }

    #[must_use]
    pub fn has_plain_name(&self) -> bool {
        let label = self.policy.bucket.as_ref();
        self.is_default() && label.is_some_and(|label| label.has_plain_name)
    }

    /// Returns true if it is the default policy of its database.
    #[must_use]
    pub fn is_default(&self) -> bool {
        self.policy.name == self.database.default_policy
    }

    /// Returns true if no other bucket may be created under the name of its database. A bucket that was created as
    /// `database/policy` is the default only for lack of another.
    #[must_use]
    pub fn occupies_plain_name(&self) -> bool {
        self.has_plain_name() || self.is_default() && self.policy.bucket.is_none()
    }

    #[must_use]
    pub fn description(&self) -> &'a str {
        let label = self.policy.bucket.as_ref();
        label.map_or("", |label| &label.description)
    }
}

impl Database {
    /// The policies as buckets.
    pub fn buckets(&self) -> impl Iterator<Item = Bucket<'_>> {
        self.policies.iter().map(move |policy| Bucket {
            database: self,
            policy,
        })
    }

    /// Returns true if the database's name is that of a bucket, and false if InfluxQL created the database.
    #[must_use]
    pub fn began_as_bucket(&self) -> bool {
        self.buckets().any(|bucket| {
            let label = bucket.policy.bucket.as_ref();
            label.is_some_and(|label| label.has_plain_name)
                || bucket.is_default() && bucket.began_as_bucket()
        })
    }

    /// Finds a bucket by the name of its policy; no name or an empty one means the default policy.
    #[must_use]
    pub fn bucket(&self, policy: Option<&str>) -> Option<Bucket<'_>> {
        Some(Bucket {
            database: self,
            policy: self.policy(policy).ok()?,
        })
    }
}
