//! The set-up, the organization, its users and its labels.

use serde::{Deserialize, Serialize};

use crate::{Authorization, Bucket, Links, List, Status};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SetupStatus {
    #[serde(rename = "allowed")]
    pub is_allowed: bool,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SetupBody {
    pub username: Option<String>,
    pub password: Option<String>,
    pub org: Option<String>,
    pub bucket: Option<String>,
    pub token: Option<String>,
    pub retention_period_seconds: Option<i64>,
    /// Despite its name, InfluxDB reads it as nanoseconds, and its clients send those.
    pub retention_period_hrs: Option<i64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SetupResponse {
    pub user: User,
    pub org: Organization,
    pub bucket: Bucket,
    pub auth: Authorization,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Organization {
    pub links: Links,
    pub id: String,
    pub name: String,
    pub description: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updated_at: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OrganizationList {
    pub links: Links,
    pub orgs: Vec<Organization>,
}

impl List for OrganizationList {
    type Item = Organization;

    fn into_page(self) -> (Vec<Organization>, Option<String>) {
        (self.orgs, self.links.next)
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OrganizationBody {
    pub name: Option<String>,
    pub description: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct User {
    pub links: Links,
    pub id: String,
    pub name: String,
    pub status: Status,
    /// `member` or `owner`, on the routes of a role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UserList {
    pub links: Links,
    pub users: Vec<User>,
}

impl List for UserList {
    type Item = User;

    fn into_page(self) -> (Vec<User>, Option<String>) {
        (self.users, self.links.next)
    }
}

/// Creates a user by `name`, or gives a role to the user `id`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UserBody {
    pub id: Option<String>,
    pub name: Option<String>,
    pub status: Option<String>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PasswordBody {
    pub password: Option<String>,
}

/// The node stores none, but clients expect the lists.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Label {
    pub id: String,
    pub name: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LabelList {
    pub links: Links,
    pub labels: Vec<Label>,
}
