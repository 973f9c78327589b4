//! Applies entries of the Raft log to the catalog.

use proto::v1::log_entry::Payload;
use proto::v1::{ApplyRequest, ApplyResult, LogEntry, MemberList, SnapshotHeader};
use proto::{ClusterError, ErrorCode};
use storage::migration::MigrationStep;
use storage::{ChangeRejection, Engine, RaftEntry, RaftEntryContent, SchemaChange, Version};
use tonic::Status;

use super::alter_message::decode_pin;
use super::change_message::decode_change;
use super::cluster::Cluster;
use super::convert::{decode_from_catalog, encode_for_catalog, storage_status};
use super::error::ChangeDecodeError;

/// Applies entries in order, each exactly once.
///
/// # Errors
/// When this node cannot apply an entry now. The caller must send it and all later entries again.
pub fn apply(cluster: &Cluster, request: ApplyRequest) -> Result<Vec<ApplyResult>, Status> {
    let entries = request.entries.into_iter();
    entries.map(|entry| apply_entry(cluster, entry)).collect()
}

fn apply_entry(cluster: &Cluster, entry: LogEntry) -> Result<ApplyResult, Status> {
    let engine = &cluster.engine;
    let position = entry
        .at
        .ok_or_else(|| Status::invalid_argument("Raft log entry is missing its position"))?;
    let applied_index = engine.last_applied().index;
    check_no_gap(applied_index, position.index)?;

    let pins = match &entry.payload {
        Some(Payload::Change(change)) => change.pins.iter().map(decode_pin).collect(),
        _ => Vec::new(),
    };
    let (content, rejection) = match decode_payload(engine, entry.payload)? {
        Ok(content) => (content, None),
        // Retrying such a change would block all later ones on every node.
        Err(error) if error.is_malformed() || position.index <= applied_index => {
            let rejection = (ErrorCode::UnknownChange, error.to_string());
            (RaftEntryContent::Blank, Some(rejection))
        }
        // Skipping it would make this node differ from the newer ones for good.
        Err(error) => {
            return Err(cluster
                .stop_at_unknown_change(position.index, &error)
                .into());
        }
    };

    let dropped = dropped_name(&content);
    let raft_entry = RaftEntry {
        index: position.index,
        term: position.term,
        leader: position.leader,
        request_id: hex::encode(&entry.request_id),
        version: Version(entry.version),
        content,
        pins,
    };

    let outcome = engine.apply(&raft_entry).map_err(|error| {
        tracing::error!(%error, index = position.index, "cannot apply a schema change now");
        storage_status(&error)
    })?;
    if let Some(name) = dropped {
        cluster.record_dropped(&name);
    }

    let (code, message) = match (rejection, outcome) {
        (Some((code, message)), _) => (code.text().to_string(), message),
        (None, Some(ChangeRejection { message, .. })) => {
            (ErrorCode::SchemaRefused.text().to_string(), message)
        }
        (None, None) => (String::new(), String::new()),
    };
    Ok(ApplyResult {
        index: position.index,
        version: engine.last_applied().version.0,
        code,
        message,
    })
}

/// Checks that no entry was skipped; repeated entries are allowed. Without this check, a node that was restored with
/// an empty catalog would never get the earlier changes.
fn check_no_gap(applied: u64, index: u64) -> Result<(), ClusterError> {
    if index <= applied.saturating_add(1) {
        Ok(())
    } else {
        Err(ClusterError::new(
            ErrorCode::NotReady,
            format!(
                "this database has applied changes up to {applied} and cannot apply change {index}: restart \
                 its replicator"
            ),
        ))
    }
}

/// The content of an entry, or the reason why this version cannot apply it.
type DecodedPayload = Result<RaftEntryContent, ChangeDecodeError>;

fn decode_payload(engine: &Engine, payload: Option<Payload>) -> Result<DecodedPayload, Status> {
    use proto::v1::change::Kind;
    let change = match payload {
        None | Some(Payload::Blank(_)) => return Ok(Ok(RaftEntryContent::Blank)),
        Some(Payload::Membership(membership)) => {
            let header = SnapshotHeader {
                membership: Some(membership),
                ..SnapshotHeader::default()
            };
            return Ok(Ok(RaftEntryContent::Membership(encode_for_catalog(
                &header,
            ))));
        }
        Some(Payload::Change(change)) => change,
    };
    Ok(match change.kind {
        Some(Kind::SetClusterId(set)) => {
            let replaces = (!set.replaces.is_empty()).then(|| hex::encode(&set.replaces));
            let id = hex::encode(&set.cluster_id);
            Ok(RaftEntryContent::ClusterId { id, replaces })
        }
        Some(Kind::SetMembers(set)) => {
            let mut list: MemberList =
                decode_from_catalog(engine.last_applied().members.as_deref())?;
            list.update(set);
            Ok(RaftEntryContent::Members(encode_for_catalog(&list)))
        }
        Some(Kind::PurgeTombstones(purge)) => Ok(RaftEntryContent::Purge(Version(purge.below))),
        kind => decode_change(kind).map(RaftEntryContent::Change),
    })
}

/// Returns the name that a change frees by a drop or a rename. If the name is created again soon afterwards, that
/// change waits for all nodes.
fn dropped_name(content: &RaftEntryContent) -> Option<String> {
    match content {
        RaftEntryContent::Change(
            SchemaChange::DropDatabase { name } | SchemaChange::DropPolicy { name, .. },
        ) => Some(name.clone()),
        RaftEntryContent::Change(SchemaChange::RenameDatabase(rename)) => Some(rename.from.clone()),
        RaftEntryContent::Change(SchemaChange::Migration(MigrationStep::Apply {
            change, ..
        })) => dropped_name(&RaftEntryContent::Change(SchemaChange::clone(change))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proto::v1::change::Kind;
    use proto::v1::{CreateDatabase, RaftPosition};
    use storage::EngineConfig;

    use super::*;

    /// Applies a change and then creates a database. Returns the result, and the node.
    fn apply_before_creation(
        directory: &tempfile::TempDir,
        first: Option<Kind>,
    ) -> (Result<Vec<ApplyResult>, Status>, Cluster) {
        let engine = Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
        let cluster = Cluster::new(Arc::new(engine), proto::config::Cluster::default());
        let create = CreateDatabase {
            name: "d".into(),
            policy: None,
        };
        let kinds = [first, Some(Kind::CreateDatabase(create))];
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
        (apply(&cluster, request), cluster)
    }

    #[tokio::test]
    async fn unknown_change_stops_the_node_before_it() {
        let later_variant = Kind::Organization(r#"{"from_a_later_version":{}}"#.into());
        for kind in [None, Some(later_variant)] {
            let directory = tempfile::tempdir().unwrap();
            let (result, cluster) = apply_before_creation(&directory, kind);
            let error = ClusterError::from(result.unwrap_err());
            assert_eq!(error.code, ErrorCode::UnknownChange);
            assert_eq!(cluster.engine.last_applied().index, 0);
            assert_eq!(cluster.unready_reason(), Some(error.message));
        }
    }

    #[tokio::test]
    async fn malformed_change_is_rejected_and_next_is_applied() {
        let directory = tempfile::tempdir().unwrap();
        let malformed = Kind::Organization("{".into());
        let (results, cluster) = apply_before_creation(&directory, Some(malformed));
        let codes: Vec<String> = results.unwrap().into_iter().map(|it| it.code).collect();
        assert_eq!(codes, [ErrorCode::UnknownChange.text(), ""]);
        let engine = &cluster.engine;
        assert!(engine.with_schema(|schema| schema.database("d").is_ok()));
    }
}
