//! What InfluxDB 2.x adds to the schema: one organization with its tokens, mappings, tasks, streams and secrets.
//!
//! The first change of any of it stores the organization's profile.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::bucket::{BucketLabel, NewBucket};
use super::kind::RecordKind;
use super::permission::{Permission, ResourceId};
use super::record::V1Login;
use super::secret::Secrets;
use super::stream::Streams;
use super::task::Task;
use super::transaction::with_number;
use super::{Catalog, CatalogTransaction, decode};
use crate::error::Result;

/// The id of an organization that has not been given one.
const DEFAULT_ID: ResourceId = ResourceId(0x4879_7065_7262_7974);
/// The name under which an organization without a name is listed.
const DEFAULT_NAME: &str = "hyperbytedb";

/// The organization's id and name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrganizationProfile {
    pub id: ResourceId,
    /// An organization without a name answers to every name.
    pub name: Option<String>,
}

impl Default for OrganizationProfile {
    fn default() -> Self {
        Self {
            id: DEFAULT_ID,
            name: None,
        }
    }
}

/// A credential with permissions of its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    pub id: ResourceId,
    /// In InfluxDB's format: `$influxdb2-sha256$` or `$influxdb2-sha512$`, and the digest in padded URL-safe base64. The
    /// token itself is never stored.
    pub hash: String,
    /// The user that it belongs to. Dropping the user drops the token.
    pub user: String,
    /// If set, it never allows more than its user may do at that moment.
    pub is_limited_by_user: bool,
    pub is_active: bool,
    pub description: String,
    pub permissions: Vec<Permission>,
    /// Nanoseconds since 1970.
    pub created_ns: i64,
    /// Nanoseconds since 1970.
    pub updated_ns: i64,
}

/// A further database and policy name for a bucket, for clients of 1.x. It ends with its bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mapping {
    pub id: ResourceId,
    pub database: String,
    pub policy: String,
    /// Whether it applies to requests that name no policy.
    pub is_default: bool,
    pub bucket: ResourceId,
}

/// The organization and what belongs to it, except for the buckets.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Organization {
    /// `None` until the first change.
    pub profile: Option<OrganizationProfile>,
    /// By hash.
    pub tokens: BTreeMap<String, Token>,
    /// By the name of the database. May contain mappings of dropped buckets, which the schema's methods leave out.
    pub(crate) mappings: BTreeMap<String, Vec<Mapping>>,
    /// By id.
    pub tasks: BTreeMap<u64, Task>,
    /// `None` until the first remote, which raises the formats and the protocol once more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub streams: Option<Streams>,
    /// `None` until the first secret, which raises them too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets: Option<Secrets>,
}

/// A change of the organization. The caller supplies all ids, hashes and times.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OrganizationChange {
    /// Names the organization and creates the first admin, who is the token's user. Rejected if there is an admin.
    SetUp {
        name: String,
        password_hash: String,
        token: Token,
        bucket: Option<Box<NewBucket>>,
    },
    SetProfile(OrganizationProfile),
    /// Rejected if the name or the id is taken.
    CreateBucket(Box<NewBucket>),
    /// Gives an existing policy a label, or another one.
    LabelBucket {
        database: String,
        policy: String,
        label: BucketLabel,
    },
    /// Creates a token, or replaces the one with its id. Its user must exist; its buckets need not.
    PutToken(Token),
    UpdateToken {
        id: ResourceId,
        is_active: Option<bool>,
        description: Option<String>,
        updated_ns: i64,
    },
    DropToken(ResourceId),
    /// Creates a mapping, or replaces the one with its id. If it is the default, the others of its database no longer
    /// are.
    PutMapping(Mapping),
    DropMapping(ResourceId),
    /// Replaces a user's id, the permissions that it has in addition to its privileges, and what makes it a login.
    SetUserPermissions {
        user: String,
        id: Option<ResourceId>,
        permissions: Vec<Permission>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        login: Option<Box<V1Login>>,
    },
}

impl Organization {
    /// Returns true if nothing of InfluxDB 2.x was ever stored.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.profile.is_none()
    }

    #[must_use]
    pub fn id(&self) -> ResourceId {
        let profile = self.profile.as_ref();
        profile.map_or(DEFAULT_ID, |profile| profile.id)
    }

    #[must_use]
    pub fn name(&self) -> &str {
        self.given_name().unwrap_or(DEFAULT_NAME)
    }

    /// Returns true if a client that asks for the organization `name` means this one.
    #[must_use]
    pub fn accepts_name(&self, name: &str) -> bool {
        self.given_name().is_none_or(|given| given == name)
    }

    fn given_name(&self) -> Option<&str> {
        self.profile.as_ref()?.name.as_deref()
    }

    #[must_use]
    pub fn token(&self, id: ResourceId) -> Option<&Token> {
        self.tokens.values().find(|token| token.id == id)
    }

    /// Adds a mapping, in the order of the ids, which is the same on all nodes.
    pub(crate) fn insert_mapping(&mut self, mapping: Mapping) {
        let mappings = self.mappings.entry(mapping.database.clone()).or_default();
        let index = mappings.partition_point(|other| other.id < mapping.id);
        mappings.insert(index, mapping);
    }

    pub(crate) fn remove_mapping(&mut self, id: ResourceId) {
        self.mappings.retain(|_, mappings| {
            mappings.retain(|mapping| mapping.id != id);
            !mappings.is_empty()
        });
    }
}

impl Catalog {
    /// # Errors
    /// When a record cannot be read.
    pub fn organization(&self) -> Result<Organization> {
        let mut organization = Organization {
            profile: self
                .records(RecordKind::Organization, "the organization")?
                .pop(),
            streams: self
                .records(RecordKind::Streams, "the replication streams")?
                .pop(),
            secrets: self.records(RecordKind::Secrets, "the secrets")?.pop(),
            ..Organization::default()
        };
        for token in self.records::<Token>(RecordKind::Token, "a token")? {
            organization.tokens.insert(token.hash.clone(), token);
        }
        for mapping in self.records(RecordKind::Mapping, "a mapping")? {
            organization.insert_mapping(mapping);
        }
        for task in self.records::<Task>(RecordKind::Task, "a task")? {
            organization.tasks.insert(task.id, task);
        }
        Ok(organization)
    }

    fn records<T: DeserializeOwned>(&self, kind: RecordKind, description: &str) -> Result<Vec<T>> {
        let mut records = Vec::new();
        self.scan_kind(kind, |_, value| {
            records.push(decode(description, value)?);
            Ok(())
        })?;
        Ok(records)
    }
}

impl CatalogTransaction {
    /// Replaces all records of the organization.
    pub fn put_organization(&mut self, organization: &Organization) {
        for kind in [
            RecordKind::Organization,
            RecordKind::Token,
            RecordKind::Mapping,
            RecordKind::Task,
            RecordKind::Streams,
            RecordKind::Secrets,
        ] {
            self.remove_prefix(&kind.key());
        }
        if let Some(profile) = &organization.profile {
            self.put_profile(profile);
        }
        for token in organization.tokens.values() {
            self.put_token(token);
        }
        for mapping in organization.mappings.values().flatten() {
            self.put_mapping(mapping);
        }
        for task in organization.tasks.values() {
            self.put_task(task);
        }
        if let Some(streams) = &organization.streams {
            self.put_streams(streams);
        }
        if let Some(secrets) = &organization.secrets {
            self.put_secrets(secrets);
        }
    }

    pub fn put_secrets(&mut self, secrets: &Secrets) {
        self.put(RecordKind::Secrets.key(), secrets);
    }

    pub fn put_streams(&mut self, streams: &Streams) {
        self.put(RecordKind::Streams.key(), streams);
    }

    pub fn put_profile(&mut self, profile: &OrganizationProfile) {
        self.put(RecordKind::Organization.key(), profile);
    }

    pub fn put_token(&mut self, token: &Token) {
        self.put(with_number(RecordKind::Token.key(), token.id.0), token);
    }

    pub fn remove_token(&mut self, id: ResourceId) {
        self.batch
            .delete(with_number(RecordKind::Token.key(), id.0));
    }

    pub fn put_mapping(&mut self, mapping: &Mapping) {
        self.put(
            with_number(RecordKind::Mapping.key(), mapping.id.0),
            mapping,
        );
    }

    pub fn remove_mapping(&mut self, id: ResourceId) {
        self.batch
            .delete(with_number(RecordKind::Mapping.key(), id.0));
    }

    pub fn put_task(&mut self, task: &Task) {
        self.put(with_number(RecordKind::Task.key(), task.id), task);
    }

    pub fn remove_task(&mut self, id: u64) {
        self.batch.delete(with_number(RecordKind::Task.key(), id));
    }
}
