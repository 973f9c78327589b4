//! The ids and permissions of InfluxDB 2.x. The engine only stores them; higher layers check them.

use std::fmt;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The id of a bucket, a token, a mapping, a user or the organization. It is written as 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ResourceId(pub u64);

impl ResourceId {
    /// Returns `None` unless `text` consists of 16 hexadecimal digits.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let is_id = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        if !is_id {
            return None;
        }
        u64::from_str_radix(text, 16).ok().map(Self)
    }

    /// The id of an object that was created without one. `names` and `created` must never change, so that all nodes and
    /// all versions arrive at the same id.
    pub(super) fn derive(names: &[&str], created: u64) -> Self {
        // Names contain no NUL, except for that of a user, which stands alone.
        let text = names.join("\0");
        let hash = twox_hash::XxHash3_64::oneshot_with_seed(created, text.as_bytes());
        // Clients take 0 for a missing id.
        Self(hash.max(1))
    }
}

impl fmt::Display for ResourceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Serialize for ResourceId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ResourceId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::parse(&text).ok_or_else(|| D::Error::custom("an id must have 16 hexadecimal digits"))
    }
}

/// What a permission allows. Neither action includes the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    Read,
    Write,
}

/// InfluxDB's types of resources, serialized under its names. Only secrets and those in
/// [`ResourceType::EFFECTIVE`] exist here. Permissions for the others are kept, because clients ask for them and expect them back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ResourceType {
    Authorizations,
    Buckets,
    Dbrp,
    Orgs,
    Tasks,
    Users,
    Annotations,
    Checks,
    Dashboards,
    Documents,
    Instance,
    Labels,
    Notebooks,
    NotificationEndpoints,
    NotificationRules,
    Remotes,
    Replications,
    Scrapers,
    Secrets,
    Sources,
    Telegrafs,
    Variables,
    Views,
}

impl ResourceType {
    /// The types that make up an operator token and the roles. `Secrets` has an effect too, but if it were listed,
    /// the operator tokens that exist would no longer count as admins.
    pub const EFFECTIVE: [Self; 6] = [
        Self::Authorizations,
        Self::Buckets,
        Self::Dbrp,
        Self::Orgs,
        Self::Tasks,
        Self::Users,
    ];
    /// All other types.
    pub const OTHERS: [Self; 17] = [
        Self::Annotations,
        Self::Checks,
        Self::Dashboards,
        Self::Documents,
        Self::Instance,
        Self::Labels,
        Self::Notebooks,
        Self::NotificationEndpoints,
        Self::NotificationRules,
        Self::Remotes,
        Self::Replications,
        Self::Scrapers,
        Self::Secrets,
        Self::Sources,
        Self::Telegrafs,
        Self::Variables,
        Self::Views,
    ];
}

/// The resources of its type that a permission applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PermissionScope {
    /// InfluxDB's permission with neither `id` nor `orgID`.
    All,
    /// InfluxDB's permission with only `orgID`. Users belong to no organization, so it covers none of them.
    Organization,
    One(ResourceId),
}

/// The right to read or write resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permission {
    pub action: Action,
    pub resource: ResourceType,
    pub scope: PermissionScope,
}

impl Permission {
    /// The permissions of InfluxDB's operator token: everything, without a limit to an organization.
    pub fn operator() -> impl Iterator<Item = Self> {
        ResourceType::EFFECTIVE.into_iter().flat_map(|resource| {
            [Action::Read, Action::Write].map(|action| Self {
                action,
                resource,
                scope: PermissionScope::All,
            })
        })
    }

    /// The permissions of a role in the organization. An owner may read and write all in it, and a member may read it.
    pub fn for_role(is_owner: bool) -> impl Iterator<Item = Self> {
        let granted = Self::operator().filter(move |all| is_owner || all.action == Action::Read);
        granted.map(|all| Self {
            scope: PermissionScope::Organization,
            ..all
        })
    }

    /// Returns true if this permission allows everything that `other` does.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        (self.action, self.resource) == (other.action, other.resource)
            && match (self.scope, other.scope) {
                (PermissionScope::All, _) => true,
                (PermissionScope::Organization, PermissionScope::One(_)) => {
                    self.resource != ResourceType::Users
                }
                (own, other) => own == other,
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_is_exactly_sixteen_hexadecimal_digits() {
        let id = ResourceId::parse("00000000000000aF").unwrap();
        assert_eq!(id.to_string(), "00000000000000af");
        for text in ["", "af", "+0000000000000af", "000000000000000af"] {
            assert_eq!(ResourceId::parse(text), None, "{text}");
        }
    }
}
