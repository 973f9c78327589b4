//! Lists the days that have points to export.

use std::collections::BTreeMap;

use chrono::DateTime;
use export_protocol::{ExportColumn, FileContext, name_columns, name_other_types};
use points::FieldType;
use points::calendar::DAY_NS;
use serde::{Deserialize, Serialize};
use storage::{DayFingerprint, Engine, StorageError, Table, TimeSpan};

use super::{ExportRequest, Listing, is_measurement_unknown, list_tables};

/// A day (in UTC) of a measurement.
#[derive(Debug, Clone, Serialize)]
pub struct ExportDay {
    policy: String,
    measurement: String,
    /// Formatted as `2026-01-31`.
    date: String,
    /// A fingerprint that changes whenever the day's points change.
    state: String,
}

/// The columns of a measurement's files in a partitioned copy, excluding `time`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MeasurementColumns {
    pub policy: String,
    pub measurement: String,
    pub columns: Vec<ExportColumn>,
    /// The columns for the other types of fields. `columns` has one column for each field.
    pub other_columns: Vec<ExportColumn>,
}

/// The facts that an exported copy records about a policy. If the policy is dropped later, they show which of its
/// points may already have expired.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct PolicyLifetime {
    /// The creation version, which distinguishes the policy from a later one of the same name.
    pub created: u64,
    /// 0 if points never expire.
    pub duration_ns: i64,
}

/// A time in which a copy may be the only one to have points that a node has lost. Nanoseconds, both ends inclusive.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WarnedTime {
    pub policy: String,
    pub measurement: String,
    pub first_ns: i64,
    pub last_ns: i64,
}

/// The days available for export.
#[derive(Debug, Clone, Serialize)]
pub struct ExportDays {
    /// The creation version of the database, which distinguishes it from a later one of the same name.
    created: u64,
    days: Vec<ExportDay>,
    measurements: Vec<MeasurementColumns>,
    /// For each policy, the day before which points have expired; null if none expire. Only the command of the previous
    /// release needs it, so it goes with the next release.
    #[serde(rename = "kept_since")]
    retained_since: BTreeMap<String, Option<String>>,
    policies: BTreeMap<String, PolicyLifetime>,
    /// See [`expired_before`].
    expired_before: BTreeMap<String, i64>,
    /// Set if `expired_before` stems from a clock that is far ahead, and so may move back.
    is_clock_suspect: bool,
    /// See [`is_measurement_unknown`].
    unknown_measurement: bool,
    /// Always true. Without it, the command of the previous release would not ask for `format=history`, and would let a
    /// restored node remove exported points. It goes with the next release.
    has_history: bool,
    warned_times: Vec<WarnedTime>,
}

/// Returns, for each policy of a database, the time in nanoseconds before which points may have expired. Policies whose
/// points have never expired are omitted. The time never decreases, even if the policy's duration is extended.
///
/// # Errors
/// When the database does not exist.
pub fn expired_before(
    engine: &Engine,
    database: &str,
) -> Result<BTreeMap<String, i64>, StorageError> {
    engine.with_schema(|schema| {
        let policies = schema.database(database)?.policies.iter();
        let times = policies.map(|policy| {
            let recorded = policy.expired_before_ns.unwrap_or(i64::MIN);
            (
                policy.name.clone(),
                policy.cutoff(engine.now_ns()).max(recorded),
            )
        });
        Ok(times.filter(|(_, ns)| *ns > i64::MIN).collect())
    })
}

/// Flushes the memtables and lists the days that may have points.
///
/// # Errors
/// When the database does not exist, or files cannot be written.
pub fn list_days(engine: &Engine, request: &ExportRequest) -> Result<ExportDays, StorageError> {
    engine.flush()?;
    let Listing {
        database, tables, ..
    } = list_tables(engine, request)?;

    let format_date = |ns| {
        DateTime::from_timestamp_nanos(ns)
            .format("%Y-%m-%d")
            .to_string()
    };
    let retained_since = database.policies.iter().map(|policy| {
        let cutoff = policy.cutoff(engine.now_ns());
        (
            policy.name.clone(),
            (cutoff > i64::MIN).then(|| format_date(cutoff)),
        )
    });

    let mut days = Vec::new();
    let mut measurements = Vec::new();
    for (name, table) in &tables {
        let columns = name_columns(&table.tag_keys(), &table.fields(), FileContext::Partitioned);
        let others = name_other_types(&columns, table.other_types());

        for day in engine.day_fingerprints(name, request.time) {
            days.push(ExportDay {
                policy: name.policy.clone(),
                measurement: name.measurement.clone(),
                date: format_date(day.start),
                state: day_state(day, table, &others),
            });
        }
        measurements.push(MeasurementColumns {
            policy: name.policy.clone(),
            measurement: name.measurement.clone(),
            columns,
            other_columns: others.into_iter().map(|(column, _)| column).collect(),
        });
    }

    let policies = database.policies.iter().map(|policy| {
        let lifetime = PolicyLifetime {
            created: policy.created.0,
            duration_ns: policy.duration_ns,
        };
        (policy.name.clone(), lifetime)
    });

    // The clock may jump, or be corrected, between any two readings.
    let was_clock_trusted = engine.is_clock_trusted();
    let expired_before = expired_before(engine, &request.database)?;
    let is_clock_suspect = !was_clock_trusted || !engine.is_clock_trusted();

    Ok(ExportDays {
        policies: policies.collect(),
        created: database.created.0,
        measurements,
        days,
        expired_before,
        is_clock_suspect,
        unknown_measurement: is_measurement_unknown(engine, request),
        retained_since: retained_since.collect(),
        has_history: true,
        warned_times: warned_times(engine, &request.database),
    })
}

/// A day's fingerprint, and the columns of other types in which it has values. Older exports have nulls instead of
/// those values, and the bare fingerprint, so just these days count as changed.
fn day_state(day: DayFingerprint, table: &Table, others: &[(ExportColumn, FieldType)]) -> String {
    let mut state = day.fingerprint;
    if others.is_empty() {
        return state;
    }

    let types = table.field_types(TimeSpan::new(
        day.start,
        day.start.saturating_add(DAY_NS - 1),
    ));
    for (column, field_type) in others {
        let field = (column.source.key().to_string(), *field_type);
        if types.binary_search(&field).is_ok() {
            state.extend(["+", column.name.as_str(), " "]);
        }
    }
    state
}

fn warned_times(engine: &Engine, database: &str) -> Vec<WarnedTime> {
    let mut warnings = engine.loss_warnings();
    warnings.retain(|loss| loss.table.database == database);
    let times = warnings.iter().flat_map(|loss| {
        loss.times.iter().map(|time| WarnedTime {
            policy: loss.table.policy.clone(),
            measurement: loss.table.measurement.clone(),
            first_ns: time.first,
            last_ns: time.last,
        })
    });
    times.collect()
}
