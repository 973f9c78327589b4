//! Bootstraps a cluster with the schema of one node: a node that ran alone before, or the last remaining member.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use openraft::{CommittedLeaderId, EntryPayload, LogId, Membership, Vote};
use prost::Message;
use proto::v1::change::Kind;
use proto::v1::log_entry::Payload;
use proto::v1::{
    ApplyRequest, Change, ListedMember, LogEntry, PurgeTombstones, RaftPosition, SetClusterId,
    SetMembers,
};

use super::founding;
use crate::cluster::RaftStartError;
use crate::node::Node;
use crate::raft::error::RaftStoreError;
use crate::raft::identity::RaftIdentity;
use crate::raft::log_store::LogStore;
use crate::raft::types::{Entry, Proposal, RaftNode, to_log_id, to_position};
use crate::schema::propose::new_request_id;

/// Creates a new cluster that has this node as its only member and keeps the schema in this node's database. The Raft
/// log does not contain that schema, so other nodes receive it as a snapshot when they join. Log indexes continue after
/// the last applied one, so none is used twice.
///
/// Raft refuses to initialize a member whose state machine is not empty, so this function writes the Raft log that such
/// a member would have.
///
/// # Errors
/// When the database does not respond, or Raft's directory cannot be written.
pub async fn bootstrap(
    node: &Arc<Node>,
    directory: &Path,
    raft_log: &LogStore,
    unseen: Vec<String>,
) -> Result<RaftIdentity, RaftStartError> {
    let raft_id = node.random.next().max(1);
    let state = node.database.state().await;
    let state = state.map_err(RaftStartError::Database)?;
    let applied = match state.applied.as_ref().and_then(to_log_id) {
        Some(applied) => applied,
        None => apply_first_entry(node, raft_id, state.purged_below).await?,
    };

    let vote = raft_log.vote()?.unwrap_or_default();
    let term = applied.leader_id.term.max(vote.leader_id.term) + 1;

    // Discard the identity before the Raft log. If only the identity survived a crash, this node would resume under
    // its old id without remembering its votes.
    RaftIdentity::discard(directory).map_err(RaftStoreError::Disk)?;

    let member = RaftNode {
        addr: node.address().to_string(),
    };
    let membership = Membership::new(vec![[raft_id].into()], BTreeMap::from([(raft_id, member)]));
    let cluster_id = [node.random.next(), node.random.next()].map(u64::to_be_bytes);
    let list_change = SetMembers {
        founding: Some(founding::record(&state, node.clock.now_ms(), unseen)),
        // The old cluster may have removed this node.
        add: vec![ListedMember {
            node_id: node.config.cluster.node_id,
            cluster_addr: node.address().to_string(),
        }],
        ..SetMembers::default()
    };
    let set_cluster_id = SetClusterId {
        cluster_id: cluster_id.concat().into(),
        replaces: state.cluster_id,
    };

    let proposal = |kind| {
        EntryPayload::Normal(Proposal {
            request_id: new_request_id(node),
            version: 0,
            change: change(kind).encode_to_vec(),
        })
    };

    // The new cluster id comes before the membership entry, so that any node that knows the new members already rejects
    // the nodes of the old cluster.
    let payloads = [
        proposal(Kind::SetMembers(list_change)),
        proposal(Kind::SetClusterId(set_cluster_id)),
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
    raft_log.reset_after(applied, &Vote::new(term, raft_id), &entries)?;

    let identity = RaftIdentity::new(raft_id, "");
    identity
        .save(directory)
        .map_err(|error| RaftStoreError::WriteIdentity {
            directory: directory.to_owned(),
            error,
        })?;

    let lifted = node.database.set_fence(None).await;
    lifted.map_err(RaftStartError::Database)?;
    Ok(identity)
}

fn change(kind: Kind) -> Change {
    Change {
        pins: Vec::new(),
        kind: Some(kind),
    }
}

/// Applies a first entry, after which the Raft log can begin. It records that the database has forgotten its deletes
/// below a version. Its WAL may still have points that they removed, and other nodes must not take those.
async fn apply_first_entry(
    node: &Node,
    raft_id: u64,
    below: u64,
) -> Result<LogId<u64>, RaftStartError> {
    let log_id = LogId::new(CommittedLeaderId::new(1, raft_id), 0);
    let position: RaftPosition = to_position(&log_id);
    let entry = LogEntry {
        at: Some(position),
        payload: Some(Payload::Change(change(Kind::PurgeTombstones(
            PurgeTombstones { below },
        )))),
        ..LogEntry::default()
    };
    let request = ApplyRequest {
        entries: vec![entry],
    };
    let result = node.database.apply(request).await;
    result.map_err(RaftStartError::Database)?;
    Ok(log_id)
}
