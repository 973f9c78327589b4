//! Finds the rows of a written batch that were refused for a type conflict.
//!
//! A write reports only the first conflict and a count. Afterwards, the values of each accepted row are in their shard
//! group, so the same rule refuses just the others.

use std::collections::BTreeMap;

use points::{Table as PointTable, TimeSpan};

use crate::catalog::database::shard_group;
use crate::state::EngineState;
use crate::table::TableInner;
use crate::write::target::WriteTarget;
use crate::write::type_conflicts::{TypeRules, accepted_types, ambiguous_fields};
use crate::write::validate::{TypeConflict, values_type};

/// One conflict for each refused row of a table, by the index of the row.
pub type ConflictingRows = BTreeMap<usize, TypeConflict>;

pub(crate) fn find_conflicting_rows(
    state: &EngineState,
    target: &WriteTarget,
    points: &PointTable,
) -> ConflictingRows {
    let measurement = target.receiving_measurement(&points.measurement);
    let table = target.table_or_empty(&state.schema.read(), measurement);
    let rules = TypeRules {
        shard_duration_ns: target.policy.shard_duration_ns,
        widen_integers: target.widen_integers,
        narrow_whole_floats: false,
        expected_floats: None,
    };

    check_rows(&table.read(), rules, measurement, points)
}

fn check_rows(
    inner: &TableInner,
    rules: TypeRules<'_>,
    measurement: &str,
    points: &PointTable,
) -> ConflictingRows {
    let ambiguous = ambiguous_fields(inner, rules, std::slice::from_ref(points));
    let columns = points
        .fields
        .iter()
        .filter(|column| ambiguous.contains(&column.name));

    let mut conflicts = ConflictingRows::new();
    for column in columns {
        let mut groups: BTreeMap<TimeSpan, _> = BTreeMap::new();
        for row in (0..points.rows()).filter(|row| column.is_present(*row)) {
            let group = shard_group(points.times[row], rules.shard_duration_ns);
            let types = groups
                .entry(group)
                .or_insert_with(|| accepted_types(inner, &column.name, group));

            if let Err(existing) = rules.stored_type(&column.values, row, types, false) {
                conflicts.entry(row).or_insert_with(|| TypeConflict {
                    measurement: measurement.to_string(),
                    field: column.name.clone(),
                    incoming: values_type(&column.values),
                    existing,
                });
            }
        }
    }
    conflicts
}
