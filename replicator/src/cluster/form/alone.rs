//! Founds a cluster with the schema of one node: a node that ran alone before, or the last remaining member.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use openraft::{CommittedLeaderId, EntryPayload, LogId, Membership, Vote};
use prost::Message;
use proto::v1::change::Kind;
use proto::v1::log_entry::Payload;
use proto::v1::{ApplyRequest, Blank, Change, LogEntry, RaftPosition, SetClusterId};

use crate::node::Node;
use crate::raft::identity::Identity;
use crate::raft::log_store::LogStore;
use crate::raft::types::{Entry, Proposal, RaftNode, log_id_of, position_of};
use crate::schema::propose::new_request_id;

/// Makes this node the only member of a new cluster with the schema of its database. The Raft log begins after that
/// schema, so other nodes receive it as a snapshot when they join. Log indexes continue, so none is used twice.
///
/// Raft refuses to initialize a member whose state machine is not empty. Therefore this function writes the log that
/// such a member would have.
///
/// # Errors
/// When the database does not respond, or Raft's directory cannot be written.
pub async fn found(node: &Arc<Node>, directory: &Path, log: &LogStore) -> Result<Identity, String> {
    let raft_id = node.random.next().max(1);
    let state = node.database.state().await;
    let state = state.map_err(|error| error.to_string())?;
    let applied = match state.applied.as_ref().and_then(log_id_of) {
        Some(applied) => applied,
        None => begin_order(node, raft_id).await?,
    };
    let vote = log.vote()?.unwrap_or_default();
    let term = applied.leader_id.term.max(vote.leader_id.term) + 1;
    // The identity is discarded first: with an identity but without the log, this node would have forgotten its votes.
    Identity::discard(directory).map_err(|error| error.to_string())?;
    let member = RaftNode {
        addr: node.address().to_string(),
    };
    let membership = Membership::new(vec![[raft_id].into()], BTreeMap::from([(raft_id, member)]));
    let cluster_id = [node.random.next(), node.random.next()].map(u64::to_be_bytes);
    let named = Change {
        pins: Vec::new(),
        kind: Some(Kind::SetClusterId(SetClusterId {
            cluster_id: cluster_id.concat().into(),
            replaces: state.cluster_id,
        })),
    };
    // The cluster id comes before the membership. A node that knows the members then also refuses those of the old
    // cluster.
    let payloads = [
        EntryPayload::Normal(Proposal {
            request_id: new_request_id(node),
            version: 0,
            change: named.encode_to_vec(),
        }),
        EntryPayload::Membership(membership),
    ];
    let leader = CommittedLeaderId::new(term, raft_id);
    let entries = (applied.index + 1..)
        .zip(payloads)
        .map(|(index, payload)| Entry {
            log_id: LogId::new(leader, index),
            payload,
        });
    let entries: Vec<Entry> = entries.collect();
    log.begin_behind(applied, &Vote::new(term, raft_id), &entries)?;
    let identity = Identity::new(raft_id, "");
    identity
        .save(directory)
        .map_err(|error| format!("{}: {error}", directory.display()))?;
    Ok(identity)
}

/// Applies an empty first entry, after which the Raft log can begin.
async fn begin_order(node: &Node, raft_id: u64) -> Result<LogId<u64>, String> {
    let first = LogId::new(CommittedLeaderId::new(1, raft_id), 0);
    let at: RaftPosition = position_of(&first);
    let entry = LogEntry {
        at: Some(at),
        payload: Some(Payload::Blank(Blank {})),
        ..LogEntry::default()
    };
    let request = ApplyRequest {
        entries: vec![entry],
    };
    let applied = node.database.apply(request).await;
    applied.map_err(|error| error.to_string())?;
    Ok(first)
}
