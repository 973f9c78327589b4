//! Reads the values that a migration is about to remove, so that they can be saved first.

use points::TimeSpan;

use super::{
    OriginClassifier, ValueOrigin, VerifyScope, origin_masks, scope_tables, visit_batches_while,
};
use crate::error::Result;
use crate::read::file_slices::split_into_slices;
use crate::read::point_batch::chunk_to_batch;
use crate::state::EngineState;
use crate::table::Table;
use crate::write::dropped_fields::remove_empty_rows;

/// See [`crate::Engine::visit_migration_scope`].
pub(crate) fn visit_values(
    state: &EngineState,
    scope: &VerifyScope,
    visit: &mut dyn FnMut(points::Table) -> bool,
) -> Result<()> {
    let classifier = OriginClassifier::new(state, scope);
    let cutoff_ns = {
        let schema = state.schema.read();
        let policy = schema
            .database(&scope.database)?
            .policy(Some(&scope.policy))?;
        policy.cutoff(state.clock.now_ns())
    };
    let time = scope.time.intersect(TimeSpan::new(cutoff_ns, i64::MAX));
    if time.is_empty() {
        return Ok(());
    }

    let mut goes_on = true;
    for table in scope_tables(state, scope)? {
        let name = table.name();
        for slice in time_slices(&table, time) {
            visit_batches_while(state, &table, slice, None, &mut |batch, columns| {
                let (mut batch, versions) = chunk_to_batch(&name, batch, columns);
                let Some(mut rows) = batch.tables.pop() else {
                    return true;
                };

                if scope.source.is_some() {
                    let masks = origin_masks(&rows, &versions, classifier, ValueOrigin::Migrated);
                    for (field, mask) in rows.fields.iter_mut().zip(masks) {
                        field.present = Some(mask);
                    }
                }
                remove_empty_rows(&mut rows);
                goes_on = visit(rows);
                goes_on
            })?;

            if !goes_on {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Reading all files of a table side by side would download evicted ones again and again, if the cache is small.
fn time_slices(table: &Table, time: TimeSpan) -> Vec<TimeSpan> {
    let starts_and_sizes = table
        .files()
        .iter()
        .filter(|file| file.time_span().overlaps(time))
        .map(|file| (file.min_time, file.bytes))
        .collect();
    split_into_slices(time, starts_and_sizes)
}
