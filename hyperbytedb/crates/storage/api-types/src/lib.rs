//! The JSON of the management routes of InfluxDB 2.x, which the node and the `influx` command share. The members have the
//! names of InfluxData's OpenAPI file, unless InfluxDB itself differs from that.
//!
//! A type whose name ends in `Body` is a request. Its members are optional texts even where they are required or mean an
//! id, since clients send empty texts for what they leave unset, and the node names the member that is wrong. The node
//! reads them in any letter case, which rules out `#[serde(flatten)]`.
//!
//! The other types are responses. A member that a node of the previous release lacks gets its default. Times
//! are in RFC 3339.

mod authorizations;
mod buckets;
pub mod clients;
mod organization;
mod secrets;
mod streams;
mod tasks;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::authorizations::{
    Authorization, AuthorizationBody, AuthorizationList, AuthorizationUpdateBody, Permission,
    Resource,
};
pub use self::buckets::{
    Bucket, BucketBody, BucketList, Mapping, MappingBody, MappingList, MappingResponse,
    RetentionRule, RuleType,
};
pub use self::organization::{
    Label, LabelList, Organization, OrganizationBody, OrganizationList, PasswordBody, SetupBody,
    SetupResponse, SetupStatus, User, UserBody, UserList,
};
pub use self::secrets::{SecretList, SecretNamesBody};
pub use self::streams::{Remote, RemoteBody, RemoteList, Stream, StreamBody, StreamList};
pub use self::tasks::{
    LogEvent, LogList, OriginList, Run, RunBody, RunList, Task, TaskBody, TaskList,
};

/// The header with which a client that has a password asks for the buckets of 2.x. A session would get them too, but is
/// valid only on one of the nodes behind a proxy.
pub const V2_BUCKETS_HEADER: &str = "x-hyperbytedb-v2-buckets";

/// A response that lists resources.
pub trait List: DeserializeOwned {
    type Item;

    /// The items, and the path of the next page if there is one.
    fn into_page(self) -> (Vec<Self::Item>, Option<String>);
}

/// The paths that a response refers to. Only routes that exist here are linked.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Links {
    #[serde(rename = "self")]
    pub own: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buckets: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owners: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tasks: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runs: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logs: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<String>,
}

impl Links {
    /// Only the link of a response to itself.
    #[must_use]
    pub fn new(path: impl Into<String>) -> Self {
        Self {
            own: path.into(),
            ..Self::default()
        }
    }
}

/// Whether a token, a login, a user or a task is in use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Status {
    #[default]
    Active,
    Inactive,
}

impl Status {
    #[must_use]
    pub fn new(is_active: bool) -> Self {
        if is_active {
            Self::Active
        } else {
            Self::Inactive
        }
    }
}

/// The text that stands for a status, an action or a type of resource in JSON.
#[must_use]
pub fn json_name(variant: impl Serialize) -> String {
    match serde_json::to_value(variant) {
        Ok(Value::String(name)) => name,
        _ => String::new(),
    }
}
