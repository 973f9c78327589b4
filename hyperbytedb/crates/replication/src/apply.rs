//! Applies entries of the Raft log to the catalog.

use proto::v1::log_entry::Payload;
use proto::v1::{
    ApplyRequest, ApplyResult, LogEntry, MemberList, RemovedMember, SetMembers, SnapshotHeader,
};
use proto::{ClusterError, ErrorCode};
use storage::migration::MigrationStep;
use storage::{Change, Engine, OrderedContent, OrderedEntry, Refusal, Version};
use tonic::Status;

use super::alter_message::decode_pin;
use super::change_message::of_message;
use super::cluster::Cluster;
use super::convert::{of_text, storage_error, to_text};

/// The number of removed disks to remember. Older ones are forgotten.
const REMOVED_MAX: usize = 1024;

/// Applies entries in order, each exactly once.
///
/// # Errors
/// When this node cannot apply an entry now. The caller must send it and all later entries again.
pub fn apply(cluster: &Cluster, request: ApplyRequest) -> Result<Vec<ApplyResult>, Status> {
    let entries = request.entries.into_iter();
    entries.map(|entry| apply_one(cluster, entry)).collect()
}

fn apply_one(cluster: &Cluster, entry: LogEntry) -> Result<ApplyResult, Status> {
    let engine = &cluster.engine;
    let at = entry
        .at
        .ok_or_else(|| Status::invalid_argument("Raft log entry is missing its position"))?;
    follows(engine.applied().index, at.index)?;
    let pins = match &entry.payload {
        Some(Payload::Change(change)) => change.pins.iter().map(decode_pin).collect(),
        _ => Vec::new(),
    };
    let (content, refused) = content_of(engine, entry.payload)?;
    let dropped = dropped_name(&content);
    let ordered = OrderedEntry {
        index: at.index,
        term: at.term,
        leader: at.leader,
        request_id: hex(&entry.request_id),
        version: Version(entry.version),
        content,
        pins,
    };
    let outcome = engine.apply(&ordered).map_err(|error| {
        tracing::error!(%error, index = at.index, "cannot apply a schema change now");
        storage_error(&error)
    })?;
    if let Some(name) = dropped {
        cluster.note_dropped(&name);
    }
    let (code, message) = match (refused, outcome) {
        (Some((code, message)), _) => (code.text().to_string(), message),
        (None, Some(Refusal { message, .. })) => {
            (ErrorCode::SchemaRefused.text().to_string(), message)
        }
        (None, None) => (String::new(), String::new()),
    };
    Ok(ApplyResult {
        index: at.index,
        version: engine.applied().version.0,
        code,
        message,
    })
}

/// Entries may be repeated, but not skipped: a database restored empty would otherwise lack the earlier changes for
/// ever.
fn follows(applied: u64, index: u64) -> Result<(), ClusterError> {
    match index <= applied.saturating_add(1) {
        true => Ok(()),
        false => Err(ClusterError::new(
            ErrorCode::NotReady,
            format!(
                "this database has applied changes up to {applied} and cannot apply change {index}: restart \
                 its replicator"
            ),
        )),
    }
}

/// The content of an entry, or the reason why no node of this version can apply it.
type Content = (OrderedContent, Option<(ErrorCode, String)>);

fn content_of(engine: &Engine, payload: Option<Payload>) -> Result<Content, Status> {
    use proto::v1::change::Kind;
    let change = match payload {
        None | Some(Payload::Blank(_)) => return Ok((OrderedContent::Blank, None)),
        Some(Payload::Membership(membership)) => {
            let header = SnapshotHeader {
                membership: Some(membership),
                ..SnapshotHeader::default()
            };
            return Ok((OrderedContent::Membership(to_text(&header)), None));
        }
        Some(Payload::Change(change)) => change,
    };
    Ok(match change.kind {
        Some(Kind::SetClusterId(set)) => {
            let replaces = (!set.replaces.is_empty()).then(|| hex(&set.replaces));
            let id = hex(&set.cluster_id);
            (OrderedContent::ClusterId { id, replaces }, None)
        }
        Some(Kind::SetMembers(set)) => {
            let mut list: MemberList = of_text(engine.applied().members.as_deref())?;
            change_list(&mut list, set);
            (OrderedContent::Members(to_text(&list)), None)
        }
        Some(Kind::PurgeTombstones(purge)) => (OrderedContent::Purge(Version(purge.below)), None),
        kind => match of_message(kind) {
            Ok(change) => (OrderedContent::Change(change), None),
            // All nodes of this version reject the change. Waiting for it instead would block all later changes.
            Err(message) => (
                OrderedContent::Blank,
                Some((ErrorCode::UnknownChange, message)),
            ),
        },
    })
}

/// An address is in at most one of the two lists, and a removed disk stays removed.
fn change_list(list: &mut MemberList, set: SetMembers) {
    for added in set.add {
        for removed in &mut list.removed {
            if removed.cluster_addr == added.cluster_addr {
                removed.cluster_addr.clear();
            }
        }
        list.removed
            .retain(|removed| *removed != RemovedMember::default());
        let is_other = |held: &proto::v1::ListedMember| held.cluster_addr != added.cluster_addr;
        list.added.retain(is_other);
        list.added.push(added);
    }
    for removed in set.remove {
        let is_other = |held: &proto::v1::ListedMember| held.cluster_addr != removed.cluster_addr;
        list.added.retain(is_other);
        list.removed.push(removed);
    }
    let excess = list.removed.len().saturating_sub(REMOVED_MAX);
    list.removed.drain(..excess);
}

/// The name that a change frees. If it is created again soon after, the response waits for all nodes.
fn dropped_name(content: &OrderedContent) -> Option<String> {
    match content {
        OrderedContent::Change(Change::DropDatabase { name } | Change::DropPolicy { name, .. }) => {
            Some(name.clone())
        }
        OrderedContent::Change(Change::RenameDatabase(name)) => Some(name.from.clone()),
        OrderedContent::Change(Change::Migration(MigrationStep::Apply { change, .. })) => {
            dropped_name(&OrderedContent::Change(Change::clone(change)))
        }
        _ => None,
    }
}

fn hex(bytes: &[u8]) -> String {
    use std::fmt::Write;
    bytes.iter().fold(String::new(), |mut text, byte| {
        // Writing to a string cannot fail.
        let _written = write!(text, "{byte:02x}");
        text
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use proto::limits::Check;
    use proto::v1::{CreateDatabase, ListedMember, RaftPosition};
    use storage::EngineConfig;

    /// For instance, a change from a later version.
    #[tokio::test]
    async fn a_change_that_is_not_known_is_refused_and_the_next_one_is_made() {
        let directory = tempfile::tempdir().unwrap();
        let engine = Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
        let cluster = Cluster::new(Arc::new(engine), proto::config::Cluster::default());
        let create = CreateDatabase {
            name: "d".into(),
            policy: None,
        };
        let kinds = [None, Some(proto::v1::change::Kind::CreateDatabase(create))];
        let entry = |(index, kind)| LogEntry {
            at: Some(RaftPosition {
                index,
                term: 1,
                leader: 1,
            }),
            request_id: vec![index as u8; 16].into(),
            payload: Some(Payload::Change(proto::v1::Change {
                pins: Vec::new(),
                kind,
            })),
            ..LogEntry::default()
        };
        let request = ApplyRequest {
            entries: (1..).zip(kinds).map(entry).collect(),
        };
        request.check().unwrap();
        let results = apply(&cluster, request).unwrap();
        let codes: Vec<&str> = results.iter().map(|result| result.code.as_str()).collect();
        assert_eq!(codes, [ErrorCode::UnknownChange.text(), ""]);
        assert!(
            cluster
                .engine
                .with_schema(|schema| schema.database("d").is_ok())
        );
    }

    #[test]
    fn an_address_is_a_member_or_removed_and_a_removed_disk_stays_so() {
        let added = |addr: &str| ListedMember {
            node_id: 1,
            cluster_addr: addr.into(),
        };
        let removed = |addr: &str| RemovedMember {
            cluster_addr: addr.into(),
            raft_id: 7,
            ..RemovedMember::default()
        };
        let mut list = MemberList::default();
        let mut change = |add: Vec<ListedMember>, remove: Vec<RemovedMember>| {
            change_list(&mut list, SetMembers { add, remove });
            list.clone()
        };
        change(vec![added("a:1"), added("b:1")], vec![]);
        let then = change(vec![], vec![removed("a:1")]);
        assert_eq!(then.added, [added("b:1")]);
        let then = change(vec![added("a:1")], vec![]);
        assert_eq!(then.added, [added("b:1"), added("a:1")]);
        assert_eq!(then.removed, [removed("")], "its disk is still known");
    }
}
