//! Tokens, logins for 1.x clients, and their permissions.

use serde::{Deserialize, Serialize};
use storage::{Action, ResourceType};

use crate::{Links, List, Status};

/// A token, or a login for 1.x clients.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Authorization {
    pub id: String,
    /// A login's name. For a token, it is empty except in the response that creates it.
    pub token: String,
    pub status: Status,
    pub description: String,
    #[serde(rename = "orgID")]
    pub org_id: String,
    pub org: String,
    #[serde(rename = "userID", skip_serializing_if = "Option::is_none")]
    pub user_id: Option<String>,
    pub user: String,
    pub permissions: Vec<Permission>,
    pub links: Links,
    pub created_at: String,
    pub updated_at: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AuthorizationList {
    pub links: Links,
    pub authorizations: Vec<Authorization>,
}

impl List for AuthorizationList {
    type Item = Authorization;

    fn into_page(self) -> (Vec<Authorization>, Option<String>) {
        (self.authorizations, self.links.next)
    }
}

/// Creates a token or a login.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuthorizationBody {
    /// A login's name. The text of a token cannot be chosen.
    pub token: Option<String>,
    #[serde(rename = "orgID")]
    pub org_id: Option<String>,
    #[serde(rename = "userID")]
    pub user_id: Option<String>,
    /// The name of a token's user, in place of its id.
    pub user: Option<String>,
    pub permissions: Option<Vec<Permission>>,
    pub status: Option<String>,
    pub description: Option<String>,
}

/// The members that a `PATCH` can change.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuthorizationUpdateBody {
    pub status: Option<String>,
    pub description: Option<String>,
}

/// It is the same in requests and responses.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Permission {
    pub action: Action,
    pub resource: Resource,
}

/// With an id it means one resource. Without, it means all of its type: within the organization if it names that, and
/// otherwise everywhere.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Resource {
    #[serde(rename = "type")]
    pub kind: ResourceType,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// In a request, it selects a bucket. InfluxDB ignores it, and so grants all buckets to a client that meant one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(rename = "orgID", skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org: Option<String>,
}

impl Resource {
    /// All resources of a type, without a limit to the organization.
    #[must_use]
    pub fn all(kind: ResourceType) -> Self {
        Self {
            kind,
            id: None,
            name: None,
            org_id: None,
            org: None,
        }
    }

    #[must_use]
    pub fn one(kind: ResourceType, id: &str) -> Self {
        Self {
            id: Some(id.to_string()),
            ..Self::all(kind)
        }
    }
}
