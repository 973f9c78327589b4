//! Verifies a migration: checks whether this node has the same data as the source server, and explains differences.
//!
//! Versions show where each value came from (`clock/migrated.rs`), which distinguishes a client's change from a loss.
//! `digests` hashes the values in a time range, separately for each origin. This usually settles the comparison without
//! transferring any points. Where the digests differ, `compare` looks up each value of the source server, and
//! `find_surplus` finds the copied values that the source no longer has. Values are read as they were written, without
//! the casts of `ALTER FIELD`.

mod compare;
mod digests;
mod values;

use std::sync::Arc;

use points::TimeSpan;
use serde::{Deserialize, Serialize};

pub use crate::catalog::migration::{
    MigratedDatabase, MigratedPolicy, MigratedUser, Migration, MigrationStep, Ownership,
    PrivilegeEdit, RunRecord, SourceLink,
};
pub use crate::clock::migrated::MigrationVersions;
pub use compare::{BatchComparison, FieldFinding, FieldMatches, ValueOutcome};
pub(crate) use compare::{
    ExpectedField, ExpectedSeries, compare, expected_by_measurement, find_surplus, match_rows,
};
pub use digests::OriginDigests;
pub(crate) use digests::digests;
pub(crate) use values::visit_values;

use crate::catalog::record::ColumnDef;
use crate::clock::Version;
use crate::error::Result;
use crate::read::point_batch::CHUNK_LIMITS;
use crate::read::series_merge::{
    KeyFilter, MergedBatch, SeriesKeyFn, SeriesMergeSpec, SeriesMerger,
};
use crate::state::EngineState;
use crate::table::Table;
use crate::wal::RowVersions;

/// The points that are verified together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifyScope {
    pub database: String,
    pub policy: String,
    /// Nanoseconds since 1970, both ends included.
    pub time: TimeSpan,
    /// The version of the source snapshot to compare with; `None` if no migration has copied into the database.
    pub source: Option<Version>,
}

/// Where a value came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ValueOrigin {
    /// Copied from the source server, and part of the compared snapshot.
    Migrated,
    /// Copied from the source server after that snapshot was taken.
    LaterCopy,
    /// From a client, or from an earlier migration.
    Client,
}

/// Determines the origin of a value from its version.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OriginClassifier(Option<(MigrationVersions, Version)>);

impl OriginClassifier {
    /// Takes every value for a client's.
    pub const WITHOUT_MIGRATION: Self = Self(None);

    fn new(state: &EngineState, scope: &VerifyScope) -> Self {
        let schema = state.schema.read();
        Self(
            schema
                .migration
                .as_ref()
                .map(Migration::versions)
                .zip(scope.source),
        )
    }

    fn classify(self, version: Version) -> ValueOrigin {
        match self.0 {
            Some((range, source)) if range.contains(version) && version <= source => {
                ValueOrigin::Migrated
            }
            Some((range, _)) if range.contains(version) => ValueOrigin::LaterCopy,
            _ => ValueOrigin::Client,
        }
    }
}

/// For each field, the rows that have a value of this origin.
fn origin_masks(
    rows: &points::Table,
    versions: &RowVersions,
    classifier: OriginClassifier,
    origin: ValueOrigin,
) -> Vec<Vec<bool>> {
    let fields = rows.fields.iter().zip(&versions.values);
    fields
        .map(|(field, value_versions)| {
            let has_origin = |row: usize| {
                let version = value_versions
                    .as_ref()
                    .map(|versions| versions[row])
                    .filter(|version| *version != Version::ZERO)
                    .unwrap_or(versions.rows[row]);
                field.is_present(row) && classifier.classify(version) == origin
            };
            (0..rows.rows()).map(has_origin).collect()
        })
        .collect()
}

/// The tables of a scope's policy.
fn scope_tables(state: &EngineState, scope: &VerifyScope) -> Result<Vec<Arc<Table>>> {
    let schema = state.schema.read();
    schema
        .database(&scope.database)?
        .policy(Some(&scope.policy))?;
    let mut tables = schema.tables(Some(&scope.database));
    tables.retain(|table| table.policy() == scope.policy);
    Ok(tables)
}

/// Visits the rows of a table in files and in memory, series by series.
fn visit_batches(
    state: &EngineState,
    table: &Table,
    time: TimeSpan,
    key_filter: Option<KeyFilter<'_>>,
    visit: &mut dyn FnMut(MergedBatch, &[ColumnDef]),
) -> Result<()> {
    visit_batches_while(state, table, time, key_filter, &mut |batch, columns| {
        visit(batch, columns);
        true
    })
}

/// As [`visit_batches`], until `visit` returns false.
fn visit_batches_while(
    state: &EngineState,
    table: &Table,
    time: TimeSpan,
    key_filter: Option<KeyFilter<'_>>,
    visit: &mut dyn FnMut(MergedBatch, &[ColumnDef]) -> bool,
) -> Result<()> {
    let inner = table.read();
    let files = inner
        .files
        .iter()
        .filter(|file| file.time_span().overlaps(time));
    let files: Vec<_> = files.cloned().collect();
    let runs: Vec<_> = inner
        .unflushed_runs()
        .filter(|run| run.time_span().overlaps(time))
        .cloned()
        .collect();
    if files.is_empty() && runs.is_empty() {
        return Ok(());
    }
    let applicable = inner.tombstones.iter().filter(|tombstone| {
        files.iter().any(|file| tombstone.applies_to_file(file))
            || runs.iter().any(|run| tombstone.applies_to_run(run))
    });
    let tombstones: Vec<_> = applicable
        .map(|resolved| resolved.definition.clone())
        .collect();
    let columns = inner.columns.clone();
    drop(inner);

    let series_key = |id| table.read().series.key(id).to_vec();
    let runs: Vec<_> = runs
        .iter()
        .map(|run| (run.rows.as_ref(), &series_key as SeriesKeyFn<'_>))
        .collect();
    let mut merger = SeriesMerger::new(SeriesMergeSpec {
        data_files: &state.data_files,
        files: &files,
        runs: &runs,
        filter: key_filter,
        columns: &columns,
        tombstones: &tombstones,
        time,
        max_rows: CHUNK_LIMITS.0,
        max_bytes: CHUNK_LIMITS.1,
    })?;
    while let Some(batch) = merger.next_batch()? {
        if !visit(batch, &columns) {
            break;
        }
    }
    Ok(())
}
