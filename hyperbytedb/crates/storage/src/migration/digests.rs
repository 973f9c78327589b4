//! Digests of values by their origin.

use std::collections::BTreeMap;

use points::digest::{ValueDigest, visit_digests};

use super::{Origins, Scope, ValueOrigin, tables, visit_portions};
use crate::anti_entropy::batch_of;
use crate::clock::Version;
use crate::error::Result;
use crate::state::EngineState;
use crate::table::Table;

/// The digests of a measurement's values, as [`visit_digests`] computes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct OriginDigests {
    pub migrated: ValueDigest,
    /// Copies of writes that the other server took after the compared source was made.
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
    scope: &Scope,
) -> Result<BTreeMap<String, OriginDigests>> {
    let origins = Origins::new(state, scope);
    let mut all = BTreeMap::new();
    for table in tables(state, scope)? {
        let digests = table_digests(state, &table, scope.time, origins)?;
        if digests != OriginDigests::default() {
            all.insert(table.name().measurement.clone(), digests);
        }
    }
    Ok(all)
}

/// Returns true if the migration has stored values in a scope that are later than its source. Reads only the times of
/// files and runs that may have some.
pub(crate) fn has_later_copies(state: &EngineState, scope: &Scope) -> Result<bool> {
    let origins = Origins::new(state, scope);
    let Some((range, source)) = origins.0 else {
        return Ok(false);
    };
    for table in tables(state, scope)? {
        let inner = table.read();
        let candidates = inner
            .source_bounds()
            .filter(|(_, (oldest, newest))| *oldest < range.end && *newest > source)
            .map(|((first, last), _)| (first.max(scope.time.0), last.min(scope.time.1)));
        let mut times: Vec<_> = candidates.filter(|(first, last)| first <= last).collect();
        drop(inner);
        times.sort_unstable();
        times.dedup_by(|next, joined| {
            let overlaps = next.0 <= joined.1;
            if overlaps {
                joined.1 = joined.1.max(next.1);
            }
            overlaps
        });
        for time in times {
            if table_digests(state, &table, time, origins)?
                .later_copies
                .values
                > 0
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn table_digests(
    state: &EngineState,
    table: &Table,
    time: (i64, i64),
    origins: Origins,
) -> Result<OriginDigests> {
    let (name, mut digests) = (table.name(), OriginDigests::default());
    visit_portions(state, table, time, None, &mut |portion, columns| {
        let (oldest, newest) = portion.rows.version_bounds();
        let (mut batch, versions) = batch_of(&name, portion, columns);
        let Some(mut rows) = batch.tables.pop() else {
            return;
        };
        if oldest == newest || !oldest.is_migrated() {
            return digests.add(origins.origin(oldest), &rows);
        }
        let present: Vec<_> = rows
            .fields
            .iter_mut()
            .map(|field| field.present.take())
            .collect();
        for origin in [
            ValueOrigin::Migrated,
            ValueOrigin::LaterCopy,
            ValueOrigin::Client,
        ] {
            for (index, field) in rows.fields.iter_mut().enumerate() {
                let has_origin = |row: usize| {
                    let version = versions.values[index].as_ref().map(|values| values[row]);
                    let version = version.filter(|version| *version != Version::ZERO);
                    present[index].as_ref().is_none_or(|present| present[row])
                        && origins.origin(version.unwrap_or(versions.rows[row])) == origin
                };
                field.present = Some((0..rows.times.len()).map(has_origin).collect());
            }
            digests.add(origin, &rows);
        }
    })?;
    Ok(digests)
}
