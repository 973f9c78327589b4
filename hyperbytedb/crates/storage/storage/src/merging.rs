//! The node's side of `restore --merge`: finds the values of a batch that this node lacks.
//!
//! A value is missing if the node has none, of any type, for its series, time and field. That includes deleted values,
//! since the node cannot tell a deliberate delete from a mistake. The lookup takes no lock. A single node stores the
//! missing values with a version that it has reserved before, so a client's simultaneous write wins. A cluster does not,
//! because a reservation there needs all members.

mod findings;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use points::{Batch, TimeSpan};

pub use self::findings::{MAX_LISTED_SERIES, MergeFindings, MergeReport, MissingValues};
use crate::catalog::record::PolicyName;
use crate::error::Result;
use crate::migration::{
    ExpectedField, ExpectedSeries, OriginClassifier, ValueOutcome, expected_by_measurement,
    match_rows,
};
use crate::read::point_lookup::KeyPoints;
use crate::read::view::ReadView;
use crate::rows::{ColumnId, Rows};
use crate::state::EngineState;
use crate::table::Table;
use crate::write::dropped_fields::remove_empty_rows;
use crate::write::validate::{remove_unused_series, values_type};

/// For each table of a batch and each of its fields, which rows have a missing value.
type MissingRows = Vec<Vec<Vec<bool>>>;

/// Reduces a batch to the values that this node lacks, and gives its measurements their current names. `policy` has
/// the current name of its database. If it does not exist, `assumed_duration_ns` decides what has expired.
pub(crate) fn retain_missing(
    state: &EngineState,
    policy: PolicyName<'_>,
    assumed_duration_ns: i64,
    batch: &mut Batch,
) -> Result<MergeFindings> {
    let (tables, cutoff) = resolve_names(state, policy, assumed_duration_ns, batch);

    let mut findings = MergeFindings::default();
    let mut missing_rows: MissingRows = batch
        .tables
        .iter()
        .map(|table| vec![vec![false; table.rows()]; table.fields.len()])
        .collect();
    for (measurement, mut series) in expected_by_measurement(batch) {
        if let Some(table) = tables.get(measurement) {
            look_up(state, table, cutoff, &mut series)?;
        }
        for expected in series.values().flatten() {
            let (table, field) = expected.position;
            tally(
                expected,
                cutoff,
                &mut missing_rows[table][field],
                &mut findings,
            );
        }
    }

    retain_values(batch, missing_rows);
    for part in &batch.tables {
        if let Some(table) = tables.get(&part.measurement) {
            note_mixed_fields(table, part, &mut findings);
        }
    }
    Ok(findings)
}

/// A query reads a field in one type, so values of another type can hide the node's without overwriting them.
fn note_mixed_fields(table: &Table, part: &points::Table, findings: &mut MergeFindings) {
    let inner = table.read();
    for field in &part.fields {
        let has_other_type = inner
            .field_columns(&field.name)
            .iter()
            .any(|id| inner.columns[*id as usize].field_type != values_type(&field.values));

        if has_other_type && inner.declared_type(&field.name).is_none() {
            let fields = findings
                .mixed_fields
                .entry(part.measurement.clone())
                .or_default();
            fields.insert(field.name.clone());
        }
    }
}

/// Follows the renames that still forward writes. Returns the existing tables by their current names, and the earliest
/// time that has not expired.
fn resolve_names(
    state: &EngineState,
    policy: PolicyName<'_>,
    assumed_duration_ns: i64,
    batch: &mut Batch,
) -> (HashMap<String, Arc<Table>>, i64) {
    let now_ns = state.clock.now_ns();
    let schema = state.schema.read();
    let database = schema.databases.get(policy.database);

    let mut tables = HashMap::new();
    for part in &mut batch.tables {
        let new_name = database
            .and_then(|database| (database.measurement_names).forwarded(&part.measurement, now_ns));
        if let Some(new_name) = new_name {
            part.measurement = new_name.to_string();
        }
        if !tables.contains_key(&part.measurement)
            && let Some(table) = schema.find_table(policy, &part.measurement)
        {
            tables.insert(part.measurement.clone(), table.clone());
        }
    }

    let cutoff = match database.and_then(|database| database.policy(Some(policy.policy)).ok()) {
        Some(existing) => existing.cutoff(now_ns),
        None if assumed_duration_ns == 0 => i64::MIN,
        None => now_ns.saturating_sub(assumed_duration_ns),
    };
    (tables, cutoff)
}

/// Sets the outcome of each expected value that the table has, in files or in memory.
fn look_up(
    state: &EngineState,
    table: &Arc<Table>,
    cutoff: i64,
    series: &mut ExpectedSeries<'_>,
) -> Result<()> {
    let wanted: Vec<KeyPoints> = series
        .iter()
        .map(|(key, fields)| KeyPoints {
            key: key.clone(),
            times: distinct_times(fields, cutoff),
        })
        .collect();
    let Some(time) = KeyPoints::hull(&wanted) else {
        return Ok(());
    };

    let data_files = state.data_files.clone();
    let view = ReadView::new(table.clone(), time, data_files, state.summaries.clone());
    let columns = columns_of_fields(&view, series);
    view.look_up_keys(&wanted, &columns, &mut |rows, positions| {
        match_rows(
            &with_casts(&view, rows),
            |id| wanted[positions[&id]].key.as_slice(),
            &view.columns,
            OriginClassifier::WITHOUT_MIGRATION,
            series,
        );
        Ok(())
    })
}

/// The unexpired times of one series, in ascending order.
fn distinct_times(fields: &[ExpectedField<'_>], cutoff: i64) -> Vec<i64> {
    // The fields of one table share their times.
    let mut times: Vec<i64> = fields
        .iter()
        .filter(|expected| expected.position.1 == 0)
        .flat_map(|expected| &expected.rows.times[expected.range.clone()])
        .copied()
        .filter(|time| *time >= cutoff)
        .collect();
    times.sort_unstable();
    times.dedup();
    times
}

/// The columns of the expected fields, in all their types.
fn columns_of_fields(view: &ReadView, series: &ExpectedSeries<'_>) -> Vec<ColumnId> {
    let names: HashSet<&str> = series
        .values()
        .flatten()
        .map(|expected| expected.field.name.as_str())
        .collect();

    (0..)
        .zip(view.columns.iter())
        .filter(|(_, column)| names.contains(column.name.as_str()))
        .map(|(id, _)| id)
        .collect()
}

/// Adds the values as `ALTER FIELD` has converted them. The source has them in that form, so they would seem to differ.
fn with_casts(view: &ReadView, mut rows: Rows) -> Rows {
    let fields = &view.multi_type_fields;
    if fields.declared.is_empty() {
        return rows;
    }

    let converted = fields.cast(rows.clone()).columns.into_iter();
    rows.columns
        .extend(converted.filter(|column| fields.declared.iter().any(|it| it.target == column.id)));
    rows
}

/// Counts the outcomes of a field, and marks its missing values in `missing_rows`.
fn tally(
    expected: &ExpectedField<'_>,
    cutoff: i64,
    missing_rows: &mut [bool],
    findings: &mut MergeFindings,
) {
    let mut count = 0;
    let mut span = TimeSpan::new(i64::MAX, i64::MIN);
    for (row, outcome) in expected.range.clone().zip(&expected.outcomes) {
        let time = expected.rows.times[row];
        match outcome {
            None => {}
            Some(_) if time < cutoff => findings.expired += 1,
            Some(ValueOutcome::Missing) => {
                missing_rows[row] = true;
                count += 1;
                span = span.hull(TimeSpan::new(time, time));
            }
            Some(_) => findings.different += 1,
        }
    }

    if count > 0 {
        let rows = expected.rows;
        let tags = &rows.series[rows.series_indexes[expected.range.start] as usize];
        findings.add_missing(&rows.measurement, tags, &expected.field.name, count, span);
    }
}

fn retain_values(batch: &mut Batch, missing_rows: MissingRows) {
    for (table, missing_rows) in batch.tables.iter_mut().zip(missing_rows) {
        let fields = std::mem::take(&mut table.fields);
        for (mut field, is_missing) in fields.into_iter().zip(missing_rows) {
            if is_missing.contains(&true) {
                field.present = is_missing.contains(&false).then_some(is_missing);
                table.fields.push(field);
            }
        }

        remove_empty_rows(table);
        // A series without a point must not be registered.
        remove_unused_series(table);
    }
    batch.tables.retain(|table| table.rows() > 0);
}
