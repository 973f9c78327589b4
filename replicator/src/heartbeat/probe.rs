//! Finds out what is running at an address, starting from its database.

use std::time::Duration;

use proto::config::PeerAddress;
use proto::routes::NodeList;
use proto::v1::{HelloRequest, Introduction};
use proto::{ClusterError, ErrorCode};

use super::introduction::local_introduction;
use crate::node::Node;
use crate::peer::client::{PeerClient, PeerRequestError};

const HELLO_TIMEOUT: Duration = Duration::from_secs(2);

/// The problem with a node that does not accept this node's secret.
pub const WRONG_SECRET: &str =
    "it does not accept this node's cluster.secret, which must be the same on all nodes";

/// The problem with a node that refuses this one, which has no secret.
const NO_SECRET: &str = "it does not take this node for a member. If it has a cluster.secret, set the same one here. \
    Otherwise it knows members by their addresses or certificates: add a new or moved node with `hyperbytedb cluster \
    add-node` on another member, and behind NAT or a proxy, set the same cluster.secret on all nodes";

/// Explains why a node does not take this one for a peer.
#[must_use]
pub fn refusal_reason(node: &Node) -> &'static str {
    if node.config.cluster.secret.is_empty() {
        NO_SECRET
    } else {
        WRONG_SECRET
    }
}

/// A database's response to the question where its replicator is.
#[derive(Debug, PartialEq, Eq)]
pub enum DatabaseReply {
    Silent,
    Clustered {
        replicator_addr: String,
        /// It has neither a cluster nor a schema of its own.
        is_empty: bool,
    },
    WrongSecret,
    /// It responded, but did not describe itself as a node of a cluster.
    Other,
}

pub async fn ask_database(node: &Node, peer: &PeerAddress) -> DatabaseReply {
    let mut client = PeerClient::new(peer.clone(), &node.directory);
    let secret = &node.config.cluster.secret;
    match client.get("/cluster/nodes", secret).await {
        Ok(body) => parse_reply(&body).unwrap_or(DatabaseReply::Other),
        Err(PeerRequestError::Status {
            status: 401 | 403, ..
        }) => DatabaseReply::WrongSecret,
        Err(PeerRequestError::Status { .. }) => DatabaseReply::Other,
        // A database waits for a replicator that hangs, but answers a ping regardless.
        Err(PeerRequestError::Timeout(_)) => match client.get("/ping", secret).await {
            Ok(_) | Err(PeerRequestError::Status { .. }) => DatabaseReply::Other,
            Err(_) => DatabaseReply::Silent,
        },
        Err(_) => DatabaseReply::Silent,
    }
}

/// Asks a node, which need not be a peer, to introduce itself. `None` unless both its processes respond.
///
/// # Errors
/// When it rejects this node's secret.
pub async fn introduce(node: &Node, address: &str) -> Result<Option<Introduction>, ClusterError> {
    let wrong_secret = || {
        ClusterError::new(
            ErrorCode::MembersRefused,
            format!("{address}: {}", refusal_reason(node)),
        )
    };
    let peer = node.directory.peer_address(address);
    let target = match ask_database(node, &peer).await {
        DatabaseReply::Clustered {
            replicator_addr, ..
        } => replicator_addr,
        DatabaseReply::WrongSecret => return Err(wrong_secret()),
        DatabaseReply::Silent | DatabaseReply::Other => return Ok(None),
    };
    let hello = HelloRequest {
        me: Some(local_introduction(node)),
        sent_at_ns: node.clock.now_ns(),
    };
    let mut client = node.directory.open_client(target, peer.scheme);
    let response = client.hello(node.directory.request(hello, HELLO_TIMEOUT));
    match response.await.map_err(ClusterError::from) {
        Ok(response) => Ok(response.into_inner().me.filter(|peer| peer.log_id != 0)),
        Err(error) if error.code == ErrorCode::WrongSecret => Err(wrong_secret()),
        Err(_) => Ok(None),
    }
}

/// Reads a database's own entry in a response from `/cluster/nodes`.
fn parse_reply(body: &str) -> Option<DatabaseReply> {
    let list: NodeList = serde_json::from_str(body).ok()?;
    let own_entry = list.nodes.into_iter().find(|node| node.is_self)?;
    Some(DatabaseReply::Clustered {
        replicator_addr: own_entry.replicator_addr,
        is_empty: own_entry.is_empty == Some(true),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reply_is_parsed_from_self_entry_and_an_earlier_release_is_not_known_to_be_empty() {
        let rest = r#""node_id":1,"addr":"","state":"active","last_heartbeat":0,"raft":"none","db_id":"0""#;
        let parse = |member: &str| {
            parse_reply(&format!(
                r#"{{"nodes":[{{"self":false,"replicator_addr":"b:2",{rest}}},
                              {{"self":true,{member}"replicator_addr":"a:1",{rest}}}]}}"#
            ))
        };
        let reply = |is_empty| DatabaseReply::Clustered {
            replicator_addr: "a:1".into(),
            is_empty,
        };
        assert_eq!(parse(""), Some(reply(false)));
        assert_eq!(parse(r#""empty":true,"#), Some(reply(true)));
        assert_eq!(parse_reply("{}"), None);
        assert_eq!(parse_reply("<html>"), None);
    }
}
