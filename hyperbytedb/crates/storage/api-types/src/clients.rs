//! The response of `/api/v1/clients`. That route is our own, so its members are in snake case.

use serde::{Deserialize, Serialize};

pub const CLIENTS_PATH: &str = "/api/v1/clients";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ClientReport {
    /// When the node has started.
    pub since: String,
    pub is_cluster: bool,
    /// How often a client was removed from the list to make room.
    pub forgotten: u64,
    pub clients: Vec<ReportedClient>,
    pub tokens: Vec<TokenUse>,
    /// Since when the uses of tokens are recorded. The previous release does not send this member and the next.
    #[serde(default)]
    pub tokens_since: Option<String>,
    /// The ids of the tokens whose user lacks some of their rights.
    #[serde(default)]
    pub held_back_tokens: Vec<String>,
    /// What concerns all clients behind a proxy. The previous release does not send it.
    #[serde(default)]
    pub warning: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReportedClient {
    /// `None` on the Unix socket.
    pub address: Option<String>,
    pub forwarded_for: Option<String>,
    pub user: Option<String>,
    pub token_id: Option<String>,
    /// `None` also if the token has been revoked.
    pub token_description: Option<String>,
    pub agent: String,
    pub route: String,
    pub database: String,
    pub policy: String,
    pub last_write: Option<String>,
    /// The newest timestamp of the last write.
    pub newest_point: Option<String>,
    pub clock_warning: Option<String>,
    pub points: u64,
    pub refused_requests: u64,
    pub refused_points: u64,
    pub problem: Option<ReportedProblem>,
    /// The last problem of each other sort, newest first. The previous release keeps none.
    #[serde(default)]
    pub earlier_problems: Vec<ReportedProblem>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReportedProblem {
    pub time: String,
    /// Whether it has occurred within the last ten minutes.
    pub is_recent: bool,
    pub kind: String,
    pub cause: String,
    pub advice: String,
    pub command: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TokenUse {
    pub id: String,
    pub last_use: String,
}
