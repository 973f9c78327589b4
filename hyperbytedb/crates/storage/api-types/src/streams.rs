//! Remotes and replication streams.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::List;

/// It never has the token.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Remote {
    pub id: String,
    #[serde(rename = "orgID")]
    pub org_id: String,
    pub name: String,
    pub description: String,
    #[serde(rename = "remoteURL")]
    pub url: String,
    #[serde(rename = "allowInsecureTLS")]
    pub allows_insecure_tls: bool,
    #[serde(rename = "remoteOrgID", skip_serializing_if = "Option::is_none")]
    pub remote_org_id: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RemoteList {
    pub remotes: Vec<Remote>,
}

impl List for RemoteList {
    type Item = Remote;

    fn into_page(self) -> (Vec<Remote>, Option<String>) {
        (self.remotes, None)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RemoteBody {
    #[serde(rename = "orgID")]
    pub org_id: Option<String>,
    pub name: Option<String>,
    pub description: Option<String>,
    #[serde(rename = "remoteURL")]
    pub url: Option<String>,
    /// Any JSON, since the error for a wrong type would repeat the value.
    #[serde(rename = "remoteAPIToken")]
    pub token: Option<Value>,
    #[serde(rename = "remoteOrgID")]
    pub remote_org_id: Option<String>,
    #[serde(rename = "allowInsecureTLS")]
    pub allows_insecure_tls: Option<bool>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Stream {
    pub id: String,
    #[serde(rename = "orgID")]
    pub org_id: String,
    pub name: String,
    pub description: String,
    #[serde(rename = "remoteID")]
    pub remote_id: String,
    #[serde(rename = "localBucketID")]
    pub local_bucket_id: String,
    #[serde(rename = "remoteBucketID", skip_serializing_if = "Option::is_none")]
    pub remote_bucket_id: Option<String>,
    /// InfluxDB spells it with a capital letter in responses.
    #[serde(rename = "RemoteBucketName")]
    pub remote_bucket_name: String,
    pub max_queue_size_bytes: u64,
    pub max_age_seconds: i64,
    pub drop_non_retryable_data: bool,
    pub current_queue_size_bytes: u64,
    pub remaining_bytes_to_be_synced: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_response_code: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_error_message: Option<String>,
    /// InfluxDB lacks this member and those that follow.
    pub lag_seconds: u64,
    pub expired_points: u64,
    pub refused_points: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_refusal: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StreamList {
    pub replications: Vec<Stream>,
}

impl List for StreamList {
    type Item = Stream;

    fn into_page(self) -> (Vec<Stream>, Option<String>) {
        (self.replications, None)
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamBody {
    #[serde(rename = "orgID")]
    pub org_id: Option<String>,
    pub name: Option<String>,
    pub description: Option<String>,
    #[serde(rename = "remoteID")]
    pub remote_id: Option<String>,
    #[serde(rename = "localBucketID")]
    pub local_bucket_id: Option<String>,
    pub remote_bucket_name: Option<String>,
    #[serde(rename = "remoteBucketID")]
    pub remote_bucket_id: Option<String>,
    pub max_queue_size_bytes: Option<u64>,
    pub max_age_seconds: Option<i64>,
    pub drop_non_retryable_data: Option<bool>,
    pub send_history: Option<bool>,
}
