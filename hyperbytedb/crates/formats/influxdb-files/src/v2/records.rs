//! The rows of the Bolt file's tables. Times and durations are in nanoseconds.

use std::fmt;

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE};
use chrono::DateTime;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use sha2::{Digest, Sha256};

/// An id, which is written as 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id(pub u64);

impl Id {
    #[must_use]
    pub fn parse(text: &[u8]) -> Option<Self> {
        let is_valid = text.len() == 16 && text.iter().all(u8::is_ascii_hexdigit);
        if !is_valid {
            return None;
        }
        let text = str::from_utf8(text).ok()?;
        u64::from_str_radix(text, 16).ok().map(Self)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:016x}", self.0)
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::parse(text.as_bytes()).ok_or_else(|| D::Error::custom("invalid id"))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Organization {
    pub id: Id,
    pub name: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Bucket {
    pub id: Id,
    #[serde(rename = "orgID")]
    pub organization: Id,
    pub name: String,
    #[serde(default)]
    pub description: String,
    /// 0 means forever.
    #[serde(rename = "retentionPeriod")]
    pub retention_ns: i64,
    #[serde(rename = "type")]
    kind: u8,
}

impl Bucket {
    /// Returns true for `_monitoring` and `_tasks`.
    pub(super) fn is_system(&self) -> bool {
        self.kind == 1
    }
}

/// A person who signs in.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct User {
    pub id: Id,
    pub name: String,
    #[serde(rename = "status", deserialize_with = "is_active")]
    pub is_active: bool,
}

/// A user is an owner or a member of a resource.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Role {
    #[serde(rename = "userID")]
    pub user: Id,
    #[serde(rename = "userType")]
    name: String,
    /// Such as `orgs`, or `instance` for the whole server.
    #[serde(rename = "resourceType")]
    pub kind: String,
    #[serde(rename = "resourceID")]
    pub resource: Id,
}

impl Role {
    #[must_use]
    pub fn is_owner(&self) -> bool {
        self.name == "owner"
    }
}

/// A token, or a user for 1.x clients.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Authorization {
    pub id: Id,
    #[serde(rename = "orgID")]
    pub organization: Id,
    #[serde(rename = "userID")]
    pub user: Option<Id>,
    /// Empty if only the hash is stored.
    #[serde(default)]
    pub token: String,
    #[serde(default)]
    hashed_token: String,
    #[serde(rename = "status", deserialize_with = "is_active")]
    pub is_active: bool,
    #[serde(default)]
    pub description: String,
    #[serde(deserialize_with = "list")]
    pub permissions: Vec<Permission>,
    #[serde(default, rename = "createdAt", deserialize_with = "time")]
    pub created_ns: i64,
}

impl Authorization {
    /// The hash of the token in InfluxDB's format, also if it is stored as text: the name of the algorithm, and the digest
    /// in URL-safe base64. `None` if the stored hash has another format.
    #[must_use]
    pub fn token_hash(&self) -> Option<String> {
        const PREFIXES: [&str; 2] = ["$influxdb2-sha256$", "$influxdb2-sha512$"];
        if !self.token.is_empty() {
            let digest = BASE64_URL_SAFE.encode(Sha256::digest(self.token.as_bytes()));
            return Some(format!("{}{digest}", PREFIXES[0]));
        }
        let mut prefixes = PREFIXES.iter();
        let is_known = prefixes.any(|prefix| self.hashed_token.starts_with(prefix));
        is_known.then(|| self.hashed_token.clone())
    }
}

impl fmt::Debug for Authorization {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Authorization({})", self.id)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Permission {
    pub action: Action,
    pub resource: Resource,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Read,
    Write,
}

/// One resource, all of a kind in an organization, or all of a kind. Unknown members are refused, because a flipped bit
/// in the name `id` would otherwise widen a permission.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Resource {
    /// Such as `buckets`. `instance` stands for all kinds.
    #[serde(rename = "type")]
    pub kind: String,
    pub id: Option<Id>,
    #[serde(rename = "orgID")]
    pub organization: Option<Id>,
}

/// A database and retention policy under which 1.x clients find a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Mapping {
    pub id: Id,
    #[serde(rename = "orgID", alias = "organization_id")]
    pub organization: Id,
    #[serde(rename = "bucketID", alias = "bucket_id")]
    pub bucket: Id,
    pub database: String,
    #[serde(rename = "retention_policy")]
    pub policy: String,
    #[serde(skip)]
    pub is_default: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Task {
    pub id: Id,
    #[serde(rename = "orgID")]
    pub organization: Id,
    #[serde(rename = "ownerID")]
    pub owner: Option<Id>,
    pub name: String,
    #[serde(default)]
    pub description: String,
    #[serde(rename = "status", deserialize_with = "is_active")]
    pub is_active: bool,
    pub flux: String,
    /// A duration of Flux. Empty if `cron` is set.
    #[serde(default)]
    pub every: String,
    #[serde(default)]
    pub cron: String,
    #[serde(default, rename = "offset")]
    pub offset_ns: i64,
    #[serde(default, rename = "createdAt", deserialize_with = "time")]
    pub created_ns: i64,
    #[serde(default, rename = "latestCompleted", deserialize_with = "time")]
    pub latest_completed_ns: i64,
    #[serde(default, rename = "type")]
    kind: String,
}

impl Task {
    /// Returns true if InfluxDB has generated the task for a check or a notification rule.
    #[must_use]
    pub fn is_generated(&self) -> bool {
        !matches!(self.kind.as_str(), "" | "system")
    }
}

/// A value that scripts read with `secrets.get`.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    pub organization: Id,
    pub name: String,
    /// `None` if it is not a text.
    pub value: Option<String>,
}

impl Secret {
    /// The key is the organization's id followed by the name, and the value is in base64.
    pub(super) fn parse(key: &[u8], value: &[u8]) -> Option<Self> {
        let (organization, name) = key.split_at_checked(16)?;
        let value = BASE64_STANDARD.decode(value).ok();
        Some(Self {
            organization: Id::parse(organization)?,
            name: String::from_utf8_lossy(name).into_owned(),
            value: value.and_then(|bytes| String::from_utf8(bytes).ok()),
        })
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Secret({:?})", self.name)
    }
}

/// A user who was created without a status has an empty one, and counts as active.
fn is_active<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    match String::deserialize(deserializer)?.as_str() {
        "active" | "" => Ok(true),
        "inactive" => Ok(false),
        _ => Err(D::Error::custom("invalid status")),
    }
}

/// Go writes `null` for an empty list.
pub(crate) fn list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    Ok(Option::<Vec<T>>::deserialize(deserializer)?.unwrap_or_default())
}

/// Go writes the year 1 for a time that is not set, which becomes 0.
fn time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    let time = DateTime::parse_from_rfc3339(&String::deserialize(deserializer)?);
    Ok(time
        .map_err(D::Error::custom)?
        .timestamp_nanos_opt()
        .unwrap_or(0))
}
