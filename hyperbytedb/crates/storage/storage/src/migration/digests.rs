//! Digests of values by their origin.

use std::collections::BTreeMap;

use points::TimeSpan;
use points::digest::{ValueDigest, visit_digests};

use super::{
    OriginClassifier, ValueOrigin, VerifyScope, origin_masks, scope_tables, visit_batches,
};
use crate::error::Result;
use crate::read::point_batch::chunk_to_batch;
use crate::state::EngineState;
use crate::table::Table;

/// The digests of a measurement's values, as [`visit_digests`] computes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct OriginDigests {
    pub migrated: ValueDigest,
    /// Copies of writes that the source server received after the compared snapshot was taken.
    pub later_copies: ValueDigest,
    pub client: ValueDigest,
}

impl OriginDigests {
    fn add(&mut self, origin: ValueOrigin, table: &points::Table) {
        let total = match origin {
            ValueOrigin::Migrated => &mut self.migrated,
            ValueOrigin::LaterCopy => &mut self.later_copies,
            ValueOrigin::Client => &mut self.client,
        };
        visit_digests(table, &mut |_, _, digest| total.add(digest));
    }
}

/// The digests of all measurements that have values in a scope.
pub(crate) fn digests(
    state: &EngineState,
    scope: &VerifyScope,
) -> Result<BTreeMap<String, OriginDigests>> {
    let classifier = OriginClassifier::new(state, scope);
    let mut by_measurement = BTreeMap::new();
    for table in scope_tables(state, scope)? {
        let digests = table_digests(state, &table, scope.time, classifier)?;
        if digests != OriginDigests::default() {
            by_measurement.insert(table.name().measurement.clone(), digests);
        }
    }
    Ok(by_measurement)
}

fn table_digests(
    state: &EngineState,
    table: &Table,
    time: TimeSpan,
    classifier: OriginClassifier,
) -> Result<OriginDigests> {
    let name = table.name();
    let mut digests = OriginDigests::default();
    visit_batches(state, table, time, None, &mut |merged_batch, columns| {
        let (oldest, newest) = merged_batch.rows.version_bounds();
        let (mut batch, versions) = chunk_to_batch(&name, merged_batch, columns);
        let Some(mut rows) = batch.tables.pop() else {
            return;
        };

        if oldest == newest || !oldest.is_migrated() {
            return digests.add(classifier.classify(oldest), &rows);
        }

        let origins = [
            ValueOrigin::Migrated,
            ValueOrigin::LaterCopy,
            ValueOrigin::Client,
        ];
        let masks = origins.map(|origin| origin_masks(&rows, &versions, classifier, origin));
        for (origin, masks) in origins.into_iter().zip(masks) {
            for (field, mask) in rows.fields.iter_mut().zip(masks) {
                field.present = Some(mask);
            }
            digests.add(origin, &rows);
        }
    })?;

    Ok(digests)
}
