//! Buckets and their mappings.

use serde::{Deserialize, Serialize};

use crate::{Label, Links, List};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Bucket {
    pub id: String,
    #[serde(rename = "orgID")]
    pub org_id: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub name: String,
    pub description: String,
    /// Only in the responses for clients of 1.x, like `schema_type`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rp: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema_type: Option<String>,
    pub retention_rules: Vec<RetentionRule>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updated_at: Option<String>,
    pub links: Links,
    pub labels: Vec<Label>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BucketList {
    pub links: Links,
    pub buckets: Vec<Bucket>,
}

impl List for BucketList {
    type Item = Bucket;

    fn into_page(self) -> (Vec<Bucket>, Option<String>) {
        (self.buckets, self.links.next)
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BucketBody {
    #[serde(rename = "orgID")]
    pub org_id: Option<String>,
    pub name: Option<String>,
    pub description: Option<String>,
    pub retention_rules: Option<Vec<RetentionRule>>,
}

/// How long a bucket keeps its points. It is the same in requests and responses.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RetentionRule {
    #[serde(rename = "type", skip_deserializing)]
    pub kind: RuleType,
    /// 0 keeps them forever.
    pub every_seconds: Option<i64>,
    pub shard_group_duration_seconds: Option<i64>,
}

/// There is only one, so requests may leave it out.
#[derive(Debug, Clone, Copy, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RuleType {
    #[default]
    Expire,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Mapping {
    pub id: String,
    pub database: String,
    #[serde(rename = "retention_policy")]
    pub retention_policy: String,
    #[serde(rename = "default")]
    pub is_default: bool,
    /// True if it only stands for the names of its bucket.
    #[serde(rename = "virtual")]
    pub is_virtual: bool,
    #[serde(rename = "orgID")]
    pub org_id: String,
    #[serde(rename = "bucketID")]
    pub bucket_id: String,
}

/// The response to `GET` and `PATCH` of one mapping. That to `POST` is the bare mapping.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MappingResponse {
    pub content: Mapping,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MappingList {
    pub content: Vec<Mapping>,
}

impl List for MappingList {
    type Item = Mapping;

    fn into_page(self) -> (Vec<Mapping>, Option<String>) {
        (self.content, None)
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MappingBody {
    #[serde(rename = "orgID")]
    pub org_id: Option<String>,
    pub org: Option<String>,
    #[serde(rename = "bucketID")]
    pub bucket_id: Option<String>,
    pub database: Option<String>,
    #[serde(rename = "retention_policy")]
    pub retention_policy: Option<String>,
    #[serde(rename = "default")]
    pub is_default: Option<bool>,
}
