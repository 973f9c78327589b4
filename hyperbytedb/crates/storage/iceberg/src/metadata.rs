//! The JSON metadata of an Iceberg table, format 2, as far as an unpartitioned and unsorted table needs it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::columns::{ColumnId, TIME_ID, TableColumns};
use crate::state::{SnapshotId, TableState};

/// The table property with the path of the [`TableState`].
pub const STATE_PROPERTY: &str = "hyperbytedb.state";
/// The table property with the creation version of the database. A table without points lacks it.
pub const DATABASE_PROPERTY: &str = "hyperbytedb.database-created";
/// Partition fields would get ids above this one.
const UNPARTITIONED_LAST_ID: i32 = 999;
/// Each version lists all snapshots, so keeping every version would take quadratic space.
const MAX_EARLIER_VERSIONS: usize = 10;
/// A version that is further in the future than this was written with a wrong clock.
const MAX_CLOCK_SKEW_MS: i64 = 60_000;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct TableMetadata {
    format_version: u8,
    table_uuid: Uuid,
    pub location: String,
    last_sequence_number: u64,
    pub last_updated_ms: i64,
    last_column_id: ColumnId,
    current_schema_id: u32,
    schemas: Vec<TableSchema>,
    default_spec_id: u32,
    partition_specs: Value,
    last_partition_id: i32,
    default_sort_order_id: u32,
    sort_orders: Value,
    pub properties: BTreeMap<String, String>,
    pub current_snapshot_id: Option<i64>,
    refs: Value,
    /// From the oldest to the current one.
    snapshots: Vec<Snapshot>,
    snapshot_log: Vec<SnapshotLogEntry>,
    metadata_log: Vec<MetadataLogEntry>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "type", rename = "struct")]
pub struct TableSchema {
    pub schema_id: u32,
    fields: Vec<SchemaField>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SchemaField {
    id: ColumnId,
    name: String,
    required: bool,
    #[serde(rename = "type")]
    field_type: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Snapshot {
    snapshot_id: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    parent_snapshot_id: Option<i64>,
    sequence_number: u64,
    timestamp_ms: i64,
    manifest_list: String,
    summary: BTreeMap<String, String>,
    schema_id: u32,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct SnapshotLogEntry {
    snapshot_id: i64,
    timestamp_ms: i64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct MetadataLogEntry {
    metadata_file: String,
    timestamp_ms: i64,
}

impl TableMetadata {
    pub fn new(location: String) -> Self {
        Self {
            format_version: 2,
            table_uuid: Uuid::new_v4(),
            location,
            last_sequence_number: 0,
            last_updated_ms: 0,
            last_column_id: TIME_ID,
            current_schema_id: 0,
            schemas: Vec::new(),
            default_spec_id: 0,
            partition_specs: json!([{"spec-id": 0, "fields": []}]),
            last_partition_id: UNPARTITIONED_LAST_ID,
            default_sort_order_id: 0,
            sort_orders: json!([{"order-id": 0, "fields": []}]),
            properties: BTreeMap::new(),
            current_snapshot_id: None,
            refs: json!({}),
            snapshots: Vec::new(),
            snapshot_log: Vec::new(),
            metadata_log: Vec::new(),
        }
    }

    /// Begins the next version. `path` is the file of this one.
    pub fn begin_next_version(&mut self, path: &str) {
        self.metadata_log.push(MetadataLogEntry {
            metadata_file: format!("{}/{path}", self.location),
            timestamp_ms: self.last_updated_ms,
        });
    }

    /// Sets the time of this version. Readers require that times do not decrease.
    pub fn set_time(&mut self, now_ms: i64) {
        if self.last_updated_ms <= now_ms + MAX_CLOCK_SKEW_MS {
            self.last_updated_ms = now_ms.max(self.last_updated_ms + 1);
            return;
        }
        // Left in the future, these entries would not expire.
        self.last_updated_ms = now_ms;
        let snapshots = self
            .snapshots
            .iter_mut()
            .map(|entry| &mut entry.timestamp_ms);
        let log = self
            .snapshot_log
            .iter_mut()
            .map(|entry| &mut entry.timestamp_ms);
        let versions = self
            .metadata_log
            .iter_mut()
            .map(|entry| &mut entry.timestamp_ms);
        for time in snapshots.chain(log).chain(versions) {
            *time = now_ms.min(*time);
        }
    }

    /// The number of earlier versions whose metadata files are kept.
    pub fn earlier_versions(&self) -> u64 {
        self.metadata_log.len() as u64
    }

    /// Returns the schema with these columns, and makes it the current one.
    pub fn set_columns(&mut self, columns: &TableColumns) -> TableSchema {
        let fields = columns.list.iter().map(|column| SchemaField {
            id: column.id,
            name: column.name.clone(),
            required: column.id == TIME_ID,
            field_type: column.iceberg_type().to_string(),
        });
        let fields: Vec<SchemaField> = fields.collect();
        let schema_id = match self.schemas.last() {
            Some(current) if current.fields == fields => return current.clone(),
            Some(current) => current.schema_id + 1,
            None => 0,
        };
        let schema = TableSchema { schema_id, fields };
        self.schemas.push(schema.clone());
        self.current_schema_id = schema_id;
        self.last_column_id = columns.last_id;
        schema
    }

    /// Makes a snapshot with all of the state's files the current one, at the time `last_updated_ms`.
    pub fn add_snapshot(&mut self, snapshot: SnapshotId, list_path: &str, state: &TableState) {
        self.snapshots.push(Snapshot {
            snapshot_id: snapshot.id,
            parent_snapshot_id: self.current_snapshot_id,
            sequence_number: snapshot.sequence_number,
            timestamp_ms: self.last_updated_ms,
            manifest_list: format!("{}/{list_path}", self.location),
            summary: summary(snapshot, state),
            schema_id: self.current_schema_id,
        });
        self.snapshot_log.push(SnapshotLogEntry {
            snapshot_id: snapshot.id,
            timestamp_ms: self.last_updated_ms,
        });
        self.last_sequence_number = snapshot.sequence_number;
        self.current_snapshot_id = Some(snapshot.id);
        self.refs = json!({"main": {"snapshot-id": snapshot.id, "type": "branch"}});
    }

    /// Forgets the snapshots, schemas and versions that were replaced at or before a time. The previous version always
    /// stays, for readers that have just read the hint.
    pub fn expire(&mut self, cutoff_ms: i64) {
        let successors = self.snapshots.iter().skip(1);
        let expired = successors.take_while(|next| next.timestamp_ms <= cutoff_ms);
        let expired = expired.count();
        self.snapshots.drain(..expired);
        self.snapshot_log
            .drain(..expired.min(self.snapshot_log.len()));
        if let Some(oldest) = self.snapshots.first() {
            self.schemas
                .retain(|schema| schema.schema_id >= oldest.schema_id);
        }
        let successors = self.metadata_log.iter().skip(1);
        let expired = successors.take_while(|next| next.timestamp_ms <= cutoff_ms);
        let excess = self.metadata_log.len().saturating_sub(MAX_EARLIER_VERSIONS);
        self.metadata_log.drain(..expired.count().max(excess));
    }
}

/// Some engines answer `count(*)` from the totals, provided that these show the absence of delete files.
fn summary(snapshot: SnapshotId, state: &TableState) -> BTreeMap<String, String> {
    let files = || state.data_files();
    let added = || files().filter(|file| file.added_in == snapshot);
    let numbers = [
        ("added-data-files", added().count() as u64),
        ("added-records", added().map(|file| file.content.rows).sum()),
        ("added-files-size", added().map(|file| file.bytes).sum()),
        ("total-data-files", files().count() as u64),
        ("total-records", files().map(|file| file.content.rows).sum()),
        ("total-files-size", files().map(|file| file.bytes).sum()),
        ("total-delete-files", 0),
        ("total-position-deletes", 0),
        ("total-equality-deletes", 0),
    ];
    let numbers = numbers.map(|(key, number)| (key.to_string(), number.to_string()));
    let operation = ("operation".to_string(), "overwrite".to_string());
    numbers.into_iter().chain([operation]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::TableName;

    /// Commits a snapshot at each time, and expires whatever was replaced a second before.
    fn commit_at(times_ms: impl IntoIterator<Item = i64>) -> TableMetadata {
        let mut metadata = TableMetadata::new(String::new());
        for (sequence_number, now_ms) in (1..).zip(times_ms) {
            metadata.begin_next_version("");
            metadata.set_time(now_ms);
            let snapshot = SnapshotId {
                id: now_ms,
                sequence_number,
            };
            metadata.add_snapshot(snapshot, "", &TableState::new(TableName::default()));
            metadata.expire(metadata.last_updated_ms - 1000);
        }
        metadata
    }

    #[test]
    fn snapshots_expire_after_a_commit_whose_clock_was_ahead() {
        let metadata = commit_at([i64::MAX / 2, 5000, 7000, 9000]);
        assert_eq!(metadata.snapshots.len(), 2);
    }

    #[test]
    fn frequent_commits_keep_every_snapshot_but_few_versions() {
        let metadata = commit_at(1..=100);
        assert_eq!(metadata.snapshots.len(), 100);
        assert_eq!(metadata.metadata_log.len(), MAX_EARLIER_VERSIONS);
    }
}
