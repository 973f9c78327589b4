//! Keeps each dashboard as one point of the database `_dashboards`, so that the WAL, replication, backups and S3 treat it like
//! any other data.
//!
//! A save overwrites the point, and the storage engine's versions let the later save win. A deletion deletes it, so that a merge
//! of a backup can bring it back. It also leaves a marker, which tells a later run of a migration not to do so.
//!
//! A variable that belongs to no dashboard is a point of a second measurement.

use std::sync::Arc;

use auth::Identity;
use change_log::Actor;
use dashboards::{Dashboard, SpareVariables, Template};
use parking_lot::{Mutex, MutexGuard};
use points::{Batch, FieldColumn, Strings, Table, TagSet, TimeSpan, Values};
use replication::{Duty, SchemaChanger};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use services::write::{WriteDestination, WriteError, WriteService};
use storage::{
    DEFAULT_POLICY, Engine, MeasurementScope, OldNamePolicy, PointOrder, PolicyChange, ResourceId,
    SchemaChange, SeriesFilter, SeriesPredicate, StorageError, TableName,
};
use tokio::runtime::Handle;
use twox_hash::XxHash3_64;

use crate::{ApiError, ErrorCode};

const MEASUREMENT: &str = "dashboard";
const VARIABLES_MEASUREMENT: &str = "variable";
const ID_TAG: &str = "id";
const JSON_FIELD: &str = "json";
/// 2100-01-01. A time in the past would expire as soon as somebody gave every database a retention.
const POINT_TIME_NS: i64 = 4_102_444_800_000_000_000;
/// A dashboard that has come back is read after its marker, and so counts.
const MARKER_TIME_NS: i64 = POINT_TIME_NS - 1;
const DELETED_MARKER: &str = "deleted";
/// Bounds the dashboards that a list has in memory at once.
const READ_MEMORY_BYTES: usize = 256 << 20;

/// The JSON in the point of a dashboard.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Record {
    /// Random, and new with every save.
    pub revision: String,
    pub created_ns: i64,
    pub updated_ns: i64,
    /// True until somebody changes what a migration has stored.
    #[serde(default)]
    pub is_migrated: bool,
    pub dashboard: Dashboard,
}

pub(super) enum Content {
    Sound(Record),
    Deleted,
    /// Why the point is no dashboard.
    Damaged(String),
}

/// The series and the time of a point.
pub(super) struct PointKey {
    tags: TagSet,
    time_ns: i64,
}

impl PointKey {
    pub fn for_id(id: ResourceId) -> Self {
        Self {
            tags: TagSet(vec![(ID_TAG.to_string(), id.to_string())]),
            time_ns: POINT_TIME_NS,
        }
    }

    /// The id of the dashboard that belongs here, unless somebody has written a point where none does.
    fn proper_id(&self, proper_time_ns: i64) -> Option<ResourceId> {
        let id = ResourceId::parse(self.tags.get(ID_TAG)?)?;
        (self.time_ns == proper_time_ns && self.tags == Self::for_id(id).tags).then_some(id)
    }

    /// An id by which a stray point can be deleted. It is the same on all nodes.
    fn derived_id(&self) -> ResourceId {
        let key = self.tags.encode_key();
        ResourceId(XxHash3_64::oneshot_with_seed(self.time_ns.cast_unsigned(), &key).max(1))
    }
}

/// A stored point.
pub(super) struct Entry {
    pub id: ResourceId,
    pub key: PointKey,
    pub content: Content,
}

impl Entry {
    fn read(table: &Table, row: usize) -> Self {
        let key = PointKey {
            tags: table.series[table.series_indexes[row] as usize].clone(),
            time_ns: table.times[row],
        };
        let json = json_in(table, row);

        let is_marker = json == Some(DELETED_MARKER.as_bytes());
        let proper_id = key.proper_id(if is_marker {
            MARKER_TIME_NS
        } else {
            POINT_TIME_NS
        });
        let content = match (json, proper_id) {
            _ if is_marker => Content::Deleted,
            (Some(json), Some(_)) => {
                parse_record(json).map_or_else(Content::Damaged, Content::Sound)
            }
            (None, _) => {
                Content::Damaged(format!("its point has no text in the field {JSON_FIELD:?}"))
            }
            (_, None) => Content::Damaged(
                "its point does not have the tag and the time of a dashboard".to_string(),
            ),
        };
        Self {
            id: proper_id.unwrap_or_else(|| key.derived_id()),
            key,
            content,
        }
    }
}

fn json_in(table: &Table, row: usize) -> Option<&[u8]> {
    table.fields.iter().find_map(|field| match &field.values {
        Values::String(texts) if field.name == JSON_FIELD && field.is_present(row) => {
            Some(texts.get(row))
        }
        _ => None,
    })
}

fn parse_record(json: &[u8]) -> Result<Record, String> {
    let record: Record = serde_json::from_slice(json)
        .map_err(|error| format!("its JSON is not that of a dashboard: {error}"))?;
    Ok(Record {
        dashboard: record
            .dashboard
            .checked()
            .map_err(|cause| cause.to_string())?,
        ..record
    })
}

/// Reads and writes the dashboards of this node. It checks no rights, and its methods block.
#[derive(Clone)]
pub struct DashboardStore {
    engine: Arc<Engine>,
    changes: SchemaChanger,
    write: WriteService,
    writer: Arc<Mutex<()>>,
}

/// The right to save. What its holder reads stays true until it saves, except for saves on other nodes.
pub(super) struct Writer<'a> {
    store: &'a DashboardStore,
    _guard: MutexGuard<'a, ()>,
}

impl DashboardStore {
    #[must_use]
    pub fn new(engine: Arc<Engine>, changes: SchemaChanger, write: WriteService) -> Self {
        Self {
            engine,
            changes,
            write,
            writer: Arc::default(),
        }
    }

    pub(super) fn lock(&self) -> Writer<'_> {
        Writer {
            store: self,
            _guard: self.writer.lock(),
        }
    }

    /// Passes every point to `visit`.
    pub(super) fn visit_all(&self, visit: impl FnMut(Entry)) -> Result<(), ApiError> {
        self.visit(None, visit)
    }

    /// The point of a dashboard, which may be deleted or damaged.
    pub(super) fn find(&self, id: ResourceId) -> Result<Option<Entry>, ApiError> {
        let filter = SeriesFilter::Equal {
            key: ID_TAG.to_string(),
            value: id.to_string(),
        };
        self.find_among(Some(&filter), id)
    }

    /// Like [`DashboardStore::find`], but reads all points if necessary, and so finds a stray one too.
    pub(super) fn search(&self, id: ResourceId) -> Result<Option<Entry>, ApiError> {
        match self.find(id)? {
            Some(entry) => Ok(Some(entry)),
            None => self.find_among(None, id),
        }
    }

    fn find_among(
        &self,
        filter: Option<&SeriesFilter>,
        id: ResourceId,
    ) -> Result<Option<Entry>, ApiError> {
        let mut found = None;
        self.visit(filter, |entry| {
            if entry.id == id {
                found = Some(entry);
            }
        })?;
        Ok(found)
    }

    fn visit(
        &self,
        filter: Option<&SeriesFilter>,
        mut visit: impl FnMut(Entry),
    ) -> Result<(), ApiError> {
        self.visit_rows(MEASUREMENT, filter, |table, row| {
            visit(Entry::read(table, row))
        })
    }

    /// The definitions of the variables that belong to no dashboard. A stray point defines none, and must not stop an import.
    pub(super) fn variables(&self) -> Result<Vec<Value>, ApiError> {
        let mut specs = Vec::new();
        self.visit_rows(VARIABLES_MEASUREMENT, None, |table, row| {
            specs.extend(
                json_in(table, row).and_then(|json| serde_json::from_slice::<Value>(json).ok()),
            );
        })?;
        Ok(SpareVariables::find(&[Template::from_variables(specs)], &[]).valid)
    }

    fn visit_rows(
        &self,
        measurement: &str,
        filter: Option<&SeriesFilter>,
        mut visit: impl FnMut(&Table, usize),
    ) -> Result<(), ApiError> {
        // A node that still lacks points would call a dashboard deleted, or import it a second time.
        self.changes.check_duty(Duty::ReadPoints)?;

        let name = TableName {
            database: system_databases::DASHBOARDS.to_string(),
            policy: DEFAULT_POLICY.to_string(),
            measurement: measurement.to_string(),
        };
        let snapshot = match self.engine.table_snapshot(&name, TimeSpan::ALL) {
            Ok(Some(snapshot)) => snapshot,
            Ok(None) | Err(StorageError::DatabaseNotFound(_) | StorageError::PolicyNotFound(_)) => {
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };

        snapshot.visit_points(
            filter,
            PointOrder::BySeries,
            READ_MEMORY_BYTES,
            &mut |table| {
                (0..table.rows()).for_each(|row| visit(&table, row));
                true
            },
        )?;
        Ok(())
    }

    fn create_database(&self) -> Result<(), ApiError> {
        let has_policy = self.engine.with_schema(|schema| {
            let database = schema.databases.get(system_databases::DASHBOARDS)?;
            Some(database.policy(Some(DEFAULT_POLICY)).is_ok())
        });
        let forever = PolicyChange {
            duration_ns: Some(0),
            ..PolicyChange::default()
        };

        let change = match has_policy {
            Some(true) => return Ok(()),
            Some(false) => SchemaChange::CreatePolicy {
                database: system_databases::DASHBOARDS.to_string(),
                name: DEFAULT_POLICY.to_string(),
                policy: forever,
            },
            None => SchemaChange::CreateDatabase {
                name: system_databases::DASHBOARDS.to_string(),
                policy: Some((DEFAULT_POLICY.to_string(), forever)),
            },
        };
        Ok(self.changes.apply(&change, &Actor::Node)?)
    }
}

impl Writer<'_> {
    pub fn save(&self, id: ResourceId, record: &Record) -> Result<(), ApiError> {
        let json = serde_json::to_vec(record)
            .expect("texts, numbers and JSON values can always be serialized");
        self.write(MEASUREMENT, PointKey::for_id(id), &json)
    }

    /// Replaces the variable of the same name. Its tag is a hash, because a name may be longer than a tag.
    pub fn save_variable(&self, name: &str, definition: &Value) -> Result<(), ApiError> {
        let key = PointKey::for_id(ResourceId(XxHash3_64::oneshot(name.as_bytes())));
        self.write(
            VARIABLES_MEASUREMENT,
            key,
            definition.to_string().as_bytes(),
        )
    }

    pub fn delete(&self, key: PointKey, actor: &Actor) -> Result<(), ApiError> {
        // No filter selects only the series of a stray point, so the marker overwrites it.
        let Some(id) = key.proper_id(POINT_TIME_NS) else {
            return self.write(MEASUREMENT, key, DELETED_MARKER.as_bytes());
        };

        let marker = PointKey {
            time_ns: MARKER_TIME_NS,
            ..key
        };
        self.write(MEASUREMENT, marker, DELETED_MARKER.as_bytes())?;

        Ok(self.store.changes.apply(
            &SchemaChange::Delete {
                database: system_databases::DASHBOARDS.to_string(),
                policy: Some(DEFAULT_POLICY.to_string()),
                measurements: MeasurementScope::One(MEASUREMENT.to_string()),
                series: SeriesPredicate::Equal(ID_TAG.to_string(), id.to_string()),
                min_time: POINT_TIME_NS,
                max_time: POINT_TIME_NS,
            },
            actor,
        )?)
    }

    fn write(&self, measurement: &str, key: PointKey, json: &[u8]) -> Result<(), ApiError> {
        self.store.create_database()?;

        let mut texts = Strings::default();
        texts.push(json);
        let table = Table {
            measurement: measurement.to_string(),
            series: vec![key.tags],
            series_indexes: vec![0],
            times: vec![key.time_ns],
            fields: vec![FieldColumn {
                name: JSON_FIELD.to_string(),
                values: Values::String(texts),
                present: None,
            }],
        };
        let batch = Batch {
            tables: vec![table],
        };

        // As an import, it is exempt from the limits that an operator has set for measurements, and from subscriptions.
        let policy = Some(DEFAULT_POLICY.to_string());
        let destination = WriteDestination::new(
            system_databases::DASHBOARDS.to_string(),
            policy,
            OldNamePolicy::Reject,
        );
        let write = self
            .store
            .write
            .import(Identity::Server, destination, batch, None);
        Handle::current().block_on(write).map_err(write_error)
    }
}

fn write_error(error: WriteError) -> ApiError {
    let code = match error {
        WriteError::OldName { .. } => ErrorCode::Conflict,
        _ => ErrorCode::Unavailable,
    };
    ApiError::new(code, format!("cannot save the dashboard: {error}"))
}
