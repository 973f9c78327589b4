//! Compares the source server's points with this node's, value by value. `merging` looks up the values of a backup in
//! the same way.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use points::{Batch, FieldColumn, TimeSpan, Values};
use serde::{Deserialize, Serialize};

use super::{OriginClassifier, ValueOrigin, VerifyScope, visit_batches};
use crate::catalog::record::{ColumnDef, TableName};
use crate::clock::Version;
use crate::error::Result;
use crate::rows::{Column, Rows};
use crate::series::{SeriesId, decode_key, encode_key};
use crate::state::EngineState;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

/// The maximum number of reported fields with surplus values.
const MAX_SURPLUS_FINDINGS: usize = 100;

/// How a value differs between the source and this node. The first three variants are migration errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ValueOutcome {
    Missing,
    Different,
    /// The migration copied it, but the source server no longer has it.
    Surplus,
    ChangedByClient,
    DeletedByClient,
    AddedByClient,
    /// The source server received it after the compared snapshot was taken.
    LaterCopy,
}

/// Counts the values of one series and field that have the same outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldFinding {
    /// A human-readable description of the series, the field and its type.
    pub field: String,
    pub outcome: ValueOutcome,
    pub values: u64,
}

/// The number of values of one series and field that exist on both sides, whether they are equal or not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FieldMatches {
    /// A hash of the series and the field.
    pub id: u64,
    pub migrated: u64,
    pub client: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BatchComparison {
    pub findings: Vec<FieldFinding>,
    /// By measurement.
    pub matches: BTreeMap<String, Vec<FieldMatches>>,
}

/// A field of one series on the source server, with the results of its lookup on this node.
pub(crate) struct ExpectedField<'a> {
    pub rows: &'a points::Table,
    pub range: Range<usize>,
    pub field: &'a FieldColumn,
    /// The index of `rows` in their batch, and that of `field` in `rows`.
    pub position: (usize, usize),
    /// The outcome for each row of the range; `None` if the value is equal on both sides, or null.
    pub outcomes: Vec<Option<ValueOutcome>>,
    matches: FieldMatches,
}

/// The expected fields of a measurement, grouped by series key.
pub(crate) type ExpectedSeries<'a> = HashMap<Vec<u8>, Vec<ExpectedField<'a>>>;

type TombstoneList = Vec<Arc<DatabaseTombstone>>;

/// Looks up each value of a batch.
pub(crate) fn compare(
    state: &EngineState,
    scope: &VerifyScope,
    batch: &Batch,
) -> Result<BatchComparison> {
    let classifier = OriginClassifier::new(state, scope);
    let mut comparison = BatchComparison::default();
    for (measurement, mut series) in expected_by_measurement(batch) {
        let (table, deletes) = table_and_deletes(state, scope, measurement)?;
        let times = series.values().flatten();
        let times = times.flat_map(|expected| &expected.rows.times[expected.range.clone()]);
        let time = times.fold(TimeSpan::new(i64::MAX, i64::MIN), |span, time| {
            span.hull(TimeSpan::new(*time, *time))
        });

        if let Some(table) = table {
            let keys: HashSet<Vec<u8>> = series.keys().cloned().collect();
            let key_filter = |key: &[u8]| keys.contains(key);
            visit_batches(
                state,
                &table,
                time,
                Some(&key_filter),
                &mut |merged_batch, columns| {
                    let key = |id| merged_batch.keys[id as usize].as_slice();
                    match_rows(&merged_batch.rows, key, columns, classifier, &mut series);
                },
            )?;
        }

        // Without a migration, any version that is older than the deletes will do.
        let version = scope.source.unwrap_or(Version(1));
        let matches = comparison
            .matches
            .entry(measurement.to_string())
            .or_default();

        for (key, fields) in series {
            let deletes = deletes
                .iter()
                .filter(|tombstone| tombstone.filter().matches_key(&key));
            let deletes: Vec<_> = deletes.collect();
            for expected in fields {
                matches.push(expected.matches);
                let is_deleted = |time| {
                    let mut deletes = deletes.iter();
                    deletes.any(|tombstone| {
                        tombstone.hides_at(time, version)
                            && tombstone.applies_to_field(&expected.field.name)
                    })
                };
                comparison
                    .findings
                    .extend(expected.findings(&key, is_deleted));
            }
        }
    }

    Ok(comparison)
}

/// Groups the values of a batch. Each counts as missing until [`match_rows`] finds it.
pub(crate) fn expected_by_measurement(batch: &Batch) -> BTreeMap<&str, ExpectedSeries<'_>> {
    let mut measurements: BTreeMap<&str, ExpectedSeries<'_>> = BTreeMap::new();
    for (table_index, rows) in batch.tables.iter().enumerate() {
        let mut start = 0;
        for series_rows in rows.series_indexes.chunk_by(|a, b| a == b) {
            let range = start..start + series_rows.len();
            start = range.end;
            let key = encode_key(&rows.series[series_rows[0] as usize]);
            let fields = rows
                .fields
                .iter()
                .enumerate()
                .map(|(field_index, field)| ExpectedField {
                    rows,
                    range: range.clone(),
                    field,
                    position: (table_index, field_index),
                    outcomes: range
                        .clone()
                        .map(|row| field.is_present(row).then_some(ValueOutcome::Missing))
                        .collect(),
                    matches: FieldMatches {
                        id: field_id(&key, &field.name),
                        ..FieldMatches::default()
                    },
                });
            let fields: Vec<_> = fields.collect();
            let series = measurements.entry(&rows.measurement).or_default();
            series.entry(key).or_default().extend(fields);
        }
    }
    measurements
}

/// Returns the measurement's table, if it exists, and the client deletes that apply to it.
fn table_and_deletes(
    state: &EngineState,
    scope: &VerifyScope,
    measurement: &str,
) -> Result<(Option<Arc<Table>>, TombstoneList)> {
    let schema = state.schema.read();
    let database = schema.database(&scope.database)?;
    let stored = TableName {
        database: database.stored_name().to_string(),
        policy: scope.policy.clone(),
        measurement: database.measurement_names.stored(measurement).to_string(),
    };
    let tombstones = schema.tombstones(&stored.database).iter();
    let deletes = tombstones.filter(|tombstone| {
        !tombstone.tombstone.is_replacement() && tombstone.applies_to_table(&stored)
    });
    Ok((
        schema.stored_table(&stored).cloned(),
        deletes.cloned().collect(),
    ))
}

/// Sets the outcomes of the expected values that are in `rows`. `key` returns the key of a series of those.
pub(crate) fn match_rows<'k>(
    rows: &Rows,
    key: impl Fn(SeriesId) -> &'k [u8],
    columns: &[ColumnDef],
    classifier: OriginClassifier,
    series: &mut ExpectedSeries<'_>,
) {
    let mut by_name: HashMap<&str, Vec<&Column>> = HashMap::new();
    for column in &rows.columns {
        by_name
            .entry(&columns[column.id as usize].name)
            .or_default()
            .push(column);
    }
    for (id, range) in rows.by_series() {
        for expected in series.get_mut(key(id)).into_iter().flatten() {
            if let Some(columns) = by_name.get(expected.field.name.as_str()) {
                expected.match_rows(rows, range.clone(), columns, classifier);
            }
        }
    }
}

impl ExpectedField<'_> {
    /// Looks up the expected values in `range`, which holds rows of the same series. `columns` has one column for each
    /// type of the field.
    fn match_rows(
        &mut self,
        rows: &Rows,
        range: Range<usize>,
        columns: &[&Column],
        classifier: OriginClassifier,
    ) {
        let times = &rows.times[range.clone()];
        for (source_row, outcome) in self.range.clone().zip(&mut self.outcomes) {
            if outcome.is_none() {
                continue;
            }
            let Ok(offset) = times.binary_search(&self.rows.times[source_row]) else {
                continue;
            };
            let row = range.start + offset;

            let values = columns.iter().filter_map(|column| {
                let entry = column.values.find_entry(row)?;
                let version = rows.entry_version(column, row, entry);
                Some((version, column.values.entries(), entry))
            });
            for (version, ..) in values.clone() {
                match classifier.classify(version) {
                    ValueOrigin::Migrated => self.matches.migrated += 1,
                    ValueOrigin::Client => self.matches.client += 1,
                    ValueOrigin::LaterCopy => {}
                }
            }

            let values = values.map(|(version, array, entry)| {
                (
                    version,
                    is_equal(&self.field.values, source_row, array, entry),
                )
            });
            *outcome = match values.max() {
                None => continue,
                Some((_, true)) => None,
                Some((version, false)) => match classifier.classify(version) {
                    ValueOrigin::Migrated => Some(ValueOutcome::Different),
                    ValueOrigin::Client => Some(ValueOutcome::ChangedByClient),
                    // Not reported here, because the digests already count all later copies.
                    ValueOrigin::LaterCopy => None,
                },
            };
        }
    }

    fn findings(&self, key: &[u8], is_deleted: impl Fn(i64) -> bool) -> Vec<FieldFinding> {
        let mut counts: BTreeMap<ValueOutcome, u64> = BTreeMap::new();
        for (row, outcome) in self.range.clone().zip(&self.outcomes) {
            let outcome = match outcome {
                None => continue,
                Some(ValueOutcome::Missing) if is_deleted(self.rows.times[row]) => {
                    ValueOutcome::DeletedByClient
                }
                Some(outcome) => *outcome,
            };
            *counts.entry(outcome).or_default() += 1;
        }
        let finding = |(outcome, values)| FieldFinding {
            field: describe_field(
                &self.rows.measurement,
                key,
                &self.field.name,
                self.field.field_type(),
            ),
            outcome,
            values,
        };
        counts.into_iter().map(finding).collect()
    }
}

fn is_equal(expected: &Values, source_row: usize, array: &ArrayRef, row: usize) -> bool {
    match expected {
        Values::Float(values) => array
            .as_primitive_opt::<Float64Type>()
            .is_some_and(|array| array.value(row).to_bits() == values[source_row].to_bits()),
        Values::Integer(values) => array
            .as_primitive_opt::<Int64Type>()
            .is_some_and(|array| array.value(row) == values[source_row]),
        Values::Unsigned(values) => array
            .as_primitive_opt::<UInt64Type>()
            .is_some_and(|array| array.value(row) == values[source_row]),
        Values::Boolean(values) => array
            .as_boolean_opt()
            .is_some_and(|array| array.value(row) == values[source_row]),
        Values::String(strings) => array
            .as_string_opt::<i32>()
            .is_some_and(|array| array.value(row).as_bytes() == strings.get(source_row)),
    }
}

fn field_id(key: &[u8], field: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    (key, field).hash(&mut hasher);
    hasher.finish()
}

fn describe_field(
    measurement: &str,
    key: &[u8],
    field: &str,
    field_type: points::FieldType,
) -> String {
    let tags = decode_key(key).0.into_iter();
    let tags: String = tags.map(|(key, value)| format!(",{key}={value}")).collect();
    format!("{measurement}{tags} {field} ({field_type})")
}

/// Reports fields that have more migrated values than [`compare`] matched. `matched` holds these counts by field id.
pub(crate) fn find_surplus(
    state: &EngineState,
    scope: &VerifyScope,
    measurement: &str,
    mut matched: HashMap<u64, u64>,
) -> Result<Vec<FieldFinding>> {
    let classifier = OriginClassifier::new(state, scope);
    let Some(table) = table_and_deletes(state, scope, measurement)?.0 else {
        return Ok(Vec::new());
    };

    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    visit_batches(state, &table, scope.time, None, &mut |batch, columns| {
        let rows = &batch.rows;
        for (id, range) in rows.by_series() {
            let key = &batch.keys[id as usize];
            for column in &rows.columns {
                let is_migrated = |row: &usize| {
                    column.values.is_valid(*row)
                        && classifier.classify(rows.value_version(column, *row))
                            == ValueOrigin::Migrated
                };
                let stored = range.clone().filter(is_migrated).count() as u64;
                let ColumnDef {
                    name, field_type, ..
                } = &columns[column.id as usize];

                let mut zero = 0;
                let remaining_matches = matched.get_mut(&field_id(key, name)).unwrap_or(&mut zero);
                let extra = stored.saturating_sub(*remaining_matches);
                *remaining_matches = remaining_matches.saturating_sub(stored);
                if extra > 0 && counts.len() < MAX_SURPLUS_FINDINGS {
                    *counts
                        .entry(describe_field(measurement, key, name, *field_type))
                        .or_default() += extra;
                }
            }
        }
    })?;

    let finding = |(field, values)| FieldFinding {
        field,
        outcome: ValueOutcome::Surplus,
        values,
    };
    Ok(counts.into_iter().map(finding).collect())
}
