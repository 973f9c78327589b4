//! Reports on the catalog. It lists each policy with its expiring data, each measurement's files by time slot, and each
//! delete with the files that still contain its points.

use std::collections::BTreeMap;

use serde::Serialize;

use super::usage::FileUsage;
use super::{CatalogRecords, Inspector};
use crate::catalog::database::{Database, Policy};
use crate::catalog::file::FileEntry;
use crate::catalog::record::{MeasurementScope, SeriesPredicate, TableName, Tombstone};
use crate::clock::{SystemClock, WallClock};
use crate::error::Result;
use crate::files::TimeSlot;
use crate::table::tombstone::DatabaseTombstone;

/// A summary of the catalog.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct CatalogReport {
    /// The ids by which peers know the catalog and its WAL.
    #[serde(rename = "db_id")]
    pub catalog_id: String,
    #[serde(rename = "log_id")]
    pub wal_id: String,
    /// WAL entries up to this one are in files.
    pub flushed: u64,
    pub databases: Vec<DatabaseReport>,
    /// Files that are marked for removal from disk.
    pub garbage: Vec<String>,
}

/// A database.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct DatabaseReport {
    pub name: String,
    pub policies: Vec<PolicyReport>,
    pub tombstones: Vec<TombstoneReport>,
    pub continuous_queries: Vec<ContinuousQueryReport>,
}

/// A retention policy. All times and durations here and below are in nanoseconds.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PolicyReport {
    pub name: String,
    pub is_default: bool,
    /// 0 means infinite retention.
    pub duration_ns: i64,
    pub shard_duration_ns: i64,
    #[serde(flatten)]
    pub usage: FileUsage,
    pub measurements: Vec<MeasurementReport>,
}

/// A measurement in a policy.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct MeasurementReport {
    pub name: String,
    pub series: u64,
    /// The number of fields. A field with several types counts once per type.
    pub columns: usize,
    pub slots: Vec<SlotReport>,
}

/// The files of a partition, or of a wider slot.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct SlotReport {
    pub from_ns: i64,
    /// Exclusive.
    pub to_ns: i64,
    pub files: u64,
    pub rows: u64,
    pub bytes: u64,
    /// The time when the last of its points expires.
    pub expires_ns: Option<i64>,
}

/// A delete.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct TombstoneReport {
    /// Milliseconds since 1970.
    pub created_ms: u64,
    /// `None` means all policies.
    pub policy: Option<String>,
    pub measurements: MeasurementScope,
    pub series: SeriesPredicate,
    /// Inclusive.
    pub min_time: i64,
    /// Inclusive.
    pub max_time: i64,
    /// For a correction, the number of time spans in which it hides values of its one series.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spans: Option<usize>,
    /// The number of files in which it may still hide points.
    pub files: u64,
    pub bytes: u64,
}

/// A continuous query.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ContinuousQueryReport {
    pub name: String,
    pub text: String,
    pub last_run_ns: Option<i64>,
}

impl Inspector {
    /// Reads the current state of the catalog.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn catalog(&self) -> Result<CatalogReport> {
        let catalog = self.open_catalog()?;
        let records = CatalogRecords::load(&catalog)?;
        let identity = catalog.identity()?.unwrap_or_default();
        let now_ns = SystemClock.now_ns();

        let last_runs = catalog.last_runs()?.into_iter();
        let last_runs: BTreeMap<(String, String), i64> = last_runs
            .map(|run| ((run.database, run.name), run.at_ns))
            .collect();

        let mut databases = Vec::new();
        for database in catalog.databases()? {
            let tombstones = database_tombstones(&records, database.stored_name())?;
            let policies = database
                .policies
                .iter()
                .map(|policy| self.policy_report(&records, &database, policy, &tombstones, now_ns));

            let queries = database.continuous_queries.iter().map(|query| {
                let key = (database.name.clone(), query.name.clone());
                ContinuousQueryReport {
                    name: query.name.clone(),
                    text: query.text.clone(),
                    last_run_ns: last_runs.get(&key).copied(),
                }
            });

            databases.push(DatabaseReport {
                name: database.name.clone(),
                policies: policies.collect(),
                tombstones: tombstones
                    .iter()
                    .map(|tombstone| tombstone_report(&records, database.stored_name(), tombstone))
                    .collect(),
                continuous_queries: queries.collect(),
            });
        }

        Ok(CatalogReport {
            catalog_id: identity.catalog_id.to_string(),
            wal_id: identity.wal_id.to_string(),
            flushed: catalog.flush_position()?.flushed,
            databases,
            garbage: records.garbage,
        })
    }

    fn policy_report(
        &self,
        records: &CatalogRecords,
        database: &Database,
        policy: &Policy,
        tombstones: &[DatabaseTombstone],
        now_ns: i64,
    ) -> PolicyReport {
        let mut usage = FileUsage::default();
        let mut measurements = Vec::new();
        let is_in_policy = |name: &TableName| {
            name.database == database.stored_name() && name.policy == policy.name
        };
        for (name, table) in records.tables.iter().filter(|(name, _)| is_in_policy(name)) {
            let has_deletes = |file: &FileEntry| {
                let mut tombstones = tombstones
                    .iter()
                    .filter(|tombstone| tombstone.applies_to_table(name));
                tombstones.any(|tombstone| tombstone.applies_to_entry(file, file.clean_seq))
            };
            let files = table.files.iter().map(|file| (file, has_deletes(file)));
            usage.add(files, policy, now_ns, self.partition_ns);
            measurements.push(MeasurementReport {
                name: database.current_table_name(name).measurement,
                series: table.series,
                columns: table.columns,
                slots: slot_reports(&table.files, policy, policy.partition_ns(self.partition_ns)),
            });
        }
        PolicyReport {
            name: policy.name.clone(),
            is_default: policy.name == database.default_policy,
            duration_ns: policy.duration_ns,
            shard_duration_ns: policy.shard_duration_ns,
            usage,
            measurements,
        }
    }
}

fn database_tombstones(records: &CatalogRecords, database: &str) -> Result<Vec<DatabaseTombstone>> {
    let matching = records
        .tombstones
        .iter()
        .filter(|(name, _)| name == database);
    matching
        .map(|(_, tombstone)| DatabaseTombstone::new(tombstone.clone()))
        .collect()
}

fn slot_reports(files: &[FileEntry], policy: &Policy, partition_ns: i64) -> Vec<SlotReport> {
    let mut slots: BTreeMap<TimeSlot, (SlotReport, i64)> = BTreeMap::new();
    for file in files {
        let slot = TimeSlot::containing(file.time_span(), partition_ns);
        let from_ns = slot.start(partition_ns);
        let empty_report = || {
            let report = SlotReport {
                from_ns,
                to_ns: from_ns.saturating_add(slot.length(partition_ns)),
                files: 0,
                rows: 0,
                bytes: 0,
                expires_ns: None,
            };
            (report, i64::MIN)
        };
        let (report, max_time) = slots.entry(slot).or_insert_with(empty_report);
        report.files += 1;
        report.rows += file.rows;
        report.bytes += file.bytes;
        *max_time = file.max_time.max(*max_time);
        report.expires_ns =
            (policy.duration_ns > 0).then(|| max_time.saturating_add(policy.duration_ns));
    }
    let mut reports: Vec<SlotReport> = slots.into_values().map(|(report, _)| report).collect();
    reports.sort_by_key(|report| report.from_ns);
    reports
}

fn tombstone_report(
    records: &CatalogRecords,
    database: &str,
    tombstone: &DatabaseTombstone,
) -> TombstoneReport {
    let mut files = 0;
    let mut bytes = 0;
    for (name, table) in &records.tables {
        if name.database != database || !tombstone.applies_to_table(name) {
            continue;
        }
        for file in &table.files {
            if tombstone.applies_to_entry(file, file.clean_seq) {
                files += 1;
                bytes += file.bytes;
            }
        }
    }
    let Tombstone {
        version,
        policy,
        measurements,
        series,
        min_time,
        max_time,
        part,
        ..
    } = tombstone.tombstone.clone();
    TombstoneReport {
        created_ms: version.millis(),
        policy,
        measurements,
        series,
        min_time,
        max_time,
        spans: part.map(|part| part.spans.as_slice().len()),
        files,
        bytes,
    }
}
