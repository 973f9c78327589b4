//! The messages of InfluxDB's `services/meta/internal/meta.proto`. Fields that are not used are declared as
//! well, since an unknown field is the only sign of some kinds of corruption.

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub struct Data {
    #[prost(uint64, required, tag = "1")]
    pub term: u64,
    #[prost(uint64, required, tag = "2")]
    pub index: u64,
    #[prost(uint64, required, tag = "3")]
    pub cluster_id: u64,
    #[prost(message, repeated, tag = "4")]
    pub nodes: Vec<NodeInfo>,
    #[prost(message, repeated, tag = "5")]
    pub databases: Vec<DatabaseInfo>,
    #[prost(message, repeated, tag = "6")]
    pub users: Vec<UserInfo>,
    #[prost(uint64, required, tag = "7")]
    pub max_node_id: u64,
    #[prost(uint64, required, tag = "8")]
    pub max_shard_group_id: u64,
    #[prost(uint64, required, tag = "9")]
    pub max_shard_id: u64,
    #[prost(message, repeated, tag = "10")]
    pub data_nodes: Vec<NodeInfo>,
    #[prost(message, repeated, tag = "11")]
    pub meta_nodes: Vec<NodeInfo>,
}

#[derive(Clone, PartialEq, Message)]
pub struct NodeInfo {
    #[prost(uint64, required, tag = "1")]
    pub id: u64,
    #[prost(string, required, tag = "2")]
    pub host: String,
    #[prost(string, optional, tag = "3")]
    pub tcp_host: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct DatabaseInfo {
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(string, required, tag = "2")]
    pub default_policy: String,
    #[prost(message, repeated, tag = "3")]
    pub policies: Vec<RetentionPolicyInfo>,
    #[prost(message, repeated, tag = "4")]
    pub continuous_queries: Vec<ContinuousQueryInfo>,
}

#[derive(Clone, PartialEq, Message)]
pub struct RetentionPolicyInfo {
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(int64, required, tag = "2")]
    pub duration: i64,
    #[prost(int64, required, tag = "3")]
    pub shard_group_duration: i64,
    #[prost(uint32, required, tag = "4")]
    pub replica_n: u32,
    #[prost(message, repeated, tag = "5")]
    pub shard_groups: Vec<ShardGroupInfo>,
    #[prost(message, repeated, tag = "6")]
    pub subscriptions: Vec<SubscriptionInfo>,
    #[prost(int64, optional, tag = "7")]
    pub future_write_limit: Option<i64>,
    #[prost(int64, optional, tag = "8")]
    pub past_write_limit: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub struct ShardGroupInfo {
    #[prost(uint64, required, tag = "1")]
    pub id: u64,
    #[prost(int64, required, tag = "2")]
    pub start_time: i64,
    #[prost(int64, required, tag = "3")]
    pub end_time: i64,
    #[prost(int64, required, tag = "4")]
    pub deleted_at: i64,
    #[prost(message, repeated, tag = "5")]
    pub shards: Vec<ShardInfo>,
    #[prost(int64, optional, tag = "6")]
    pub truncated_at: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub struct ShardInfo {
    #[prost(uint64, required, tag = "1")]
    pub id: u64,
    #[prost(uint64, repeated, packed = "false", tag = "2")]
    pub owner_ids: Vec<u64>,
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub owners: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
pub struct SubscriptionInfo {
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(string, required, tag = "2")]
    pub mode: String,
    #[prost(string, repeated, tag = "3")]
    pub destinations: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct ContinuousQueryInfo {
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(string, required, tag = "2")]
    pub query: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct UserInfo {
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(string, required, tag = "2")]
    pub hash: String,
    #[prost(bool, required, tag = "3")]
    pub admin: bool,
    #[prost(message, repeated, tag = "4")]
    pub privileges: Vec<UserPrivilege>,
}

#[derive(Clone, PartialEq, Message)]
pub struct UserPrivilege {
    #[prost(string, required, tag = "1")]
    pub database: String,
    #[prost(int32, required, tag = "2")]
    pub privilege: i32,
}

/// From `cmd/influxd/backup_util/internal/backup_util.proto`.
#[derive(Clone, PartialEq, Message)]
pub struct PortableData {
    #[prost(bytes = "vec", required, tag = "1")]
    pub data: Vec<u8>,
}
