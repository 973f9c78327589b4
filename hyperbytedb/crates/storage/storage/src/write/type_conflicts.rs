//! Decides which types a write may give its fields.
//!
//! **Only values have a type. A point is refused only if its shard group has values of the field, and none of its type.**
//! So a column without values refuses nothing, a refused point sets no type, and a group with several types takes each
//! of them. A declared type comes before this rule, and `widen_integers` lets integers pass as floats. The results of a
//! continuous query are the other exception: they are converted where [`adopted_type`] allows it. So are the
//! [signed results](crate::WriteOptions::signed_results) of any statement, which even an empty group may refuse.
//!
//! Until the first values of a group are visible, a [`TypeClaim`] stands for them. A write whose fields have never had
//! another type is not checked and claims nothing. If it races with another type, the group has both, as it may after a
//! partition of the cluster, an import or a longer shard duration. `table::read_types` says how such a group is read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use points::{
    FieldColumn, FieldNumber, FieldType, Table as PointTable, TimeSpan, Values, adopted_type,
};

use crate::catalog::database::shard_group;
use crate::state::{ClaimedTypes, TableClaims, TypeClaim};
use crate::table::TableInner;
use crate::write::to_integers::to_integers;
use crate::write::validate::{RejectedPoints, RejectionKind, TypeConflict, values_type};
use crate::write::widen::widen;

/// The rules for values whose type differs from the existing type of their field.
#[derive(Debug, Clone, Copy)]
pub(super) struct TypeRules<'a> {
    /// The length of a shard group, within which types can conflict.
    pub shard_duration_ns: i64,
    /// Whether to store integers as floats if the field already has float values.
    pub widen_integers: bool,
    /// Set if the node writes its own results. See [`crate::WriteOptions::own_totals`].
    pub own_totals: Option<&'a BTreeSet<String>>,
    /// See [`crate::WriteOptions::signed_results`].
    pub signed_results: Option<&'a BTreeSet<String>>,
    /// The fields that get floats in other batches of the same write.
    pub expected_floats: Option<&'a BTreeSet<String>>,
}

fn is_widening(incoming: FieldType, existing: FieldType) -> bool {
    existing == FieldType::Float && matches!(incoming, FieldType::Integer | FieldType::Unsigned)
}

/// Drops the points that the rule refuses. Returns the claim on the types that the others are the first to have in their
/// shard groups. `first_position` is that of the first of the `tables` in their batch.
pub(super) fn drop_conflicts<'a>(
    inner: &'a TableInner,
    claims: TableClaims<'a>,
    rules: TypeRules<'a>,
    first_position: usize,
    tables: &mut [PointTable],
    rejected: &mut RejectedPoints,
) -> Option<TypeClaim> {
    let ambiguous = ambiguous_fields(inner, rules, tables);
    let floats = float_fields(inner, &ambiguous, tables);
    let fields = ambiguous
        .into_iter()
        .map(|name| CheckedField {
            has_floats: floats.contains(&name) || rules.expects_floats(&name),
            groups: BTreeMap::new(),
            name,
        })
        .collect();

    let mut check = TypeCheck {
        inner,
        claims,
        rules,
        fields,
    };
    for (position, table) in (first_position..).zip(tables) {
        check.check_table(position, table, rejected);
    }
    check.into_claim()
}

/// The shard groups in which the stored types decide whether these points are accepted. `None` if every field has
/// just the type of its new values, so that there can be no conflict.
pub(super) fn groups_in_doubt(
    inner: &TableInner,
    rules: TypeRules<'_>,
    tables: &[PointTable],
) -> Option<Vec<TimeSpan>> {
    let mut ambiguous = ambiguous_fields(inner, rules, tables);
    if ambiguous.is_empty() {
        return None;
    }

    ambiguous.retain(|name| {
        !inner.field_columns(name).is_empty() && inner.declared_type(name).is_none()
    });
    let times = tables
        .iter()
        .filter(|table| {
            table
                .fields
                .iter()
                .any(|field| ambiguous.contains(&field.name))
        })
        .flat_map(|table| &table.times);

    let mut groups = BTreeSet::new();
    let mut last_group: Option<TimeSpan> = None;
    for &time in times {
        if !last_group.is_some_and(|group| group.contains(time)) {
            last_group = Some(shard_group(time, rules.shard_duration_ns));
            groups.extend(last_group);
        }
    }
    Some(groups.into_iter().collect())
}

/// The fields that have, or would get, more than one type overall.
fn ambiguous_fields(
    inner: &TableInner,
    rules: TypeRules<'_>,
    tables: &[PointTable],
) -> BTreeSet<String> {
    let fields = tables.iter().flat_map(|table| &table.fields);
    let is_ambiguous = |field: &&FieldColumn| match inner.field_columns(&field.name) {
        [id] => inner.read_type(&inner.columns[*id as usize]) != values_type(&field.values),
        _ => inner.declared_type(&field.name) != Some(values_type(&field.values)),
    };
    let may_become_float = |field: &FieldColumn| {
        is_widening(values_type(&field.values), FieldType::Float)
            && (rules.expects_floats(&field.name) || rules.is_total(&field.name))
    };
    fields
        .filter(|field| is_ambiguous(field) || may_become_float(field))
        .map(|field| field.name.clone())
        .collect()
}

/// The declared type of a field, or else the types of its values in a shard group, sorted.
fn accepted_types(inner: &TableInner, field: &str, group: TimeSpan) -> Vec<FieldType> {
    match inner.declared_type(field) {
        Some(declared) => vec![declared],
        None => inner.stored_types(field, group),
    }
}

/// Those of `fields` that have float values, either stored or in this write.
fn float_fields(
    inner: &TableInner,
    fields: &BTreeSet<String>,
    tables: &[PointTable],
) -> BTreeSet<String> {
    let incoming = tables.iter().flat_map(|table| &table.fields);
    let incoming = incoming.filter(|field| values_type(&field.values) == FieldType::Float);
    let incoming: BTreeSet<&String> = incoming.map(|field| &field.name).collect();
    let has_floats = |name: &&String| {
        inner.find_column(name, FieldType::Float).is_some() || incoming.contains(name)
    };
    fields.iter().filter(has_floats).cloned().collect()
}

/// The check of one write's points of one measurement.
struct TypeCheck<'a> {
    inner: &'a TableInner,
    claims: TableClaims<'a>,
    rules: TypeRules<'a>,
    /// Sorted by name.
    fields: Vec<CheckedField>,
}

/// A field whose values may conflict.
struct CheckedField {
    name: String,
    /// Whether it was ever written as a float. Its integers are then also widened in a group without values.
    has_floats: bool,
    groups: BTreeMap<TimeSpan, GroupTypes>,
}

/// The types of one field in one shard group.
struct GroupTypes {
    /// The declared type, or else those of its values, sorted.
    stored: Vec<FieldType>,
    /// If there are no values, the type that another write has claimed.
    claimed: Option<FieldType>,
    /// If there are no values, the type of this write's accepted points.
    own: Option<FieldType>,
}

impl GroupTypes {
    fn existing(&self) -> &[FieldType] {
        if !self.stored.is_empty() {
            &self.stored
        } else if self.claimed.is_some() {
            self.claimed.as_slice()
        } else {
            self.own.as_slice()
        }
    }
}

/// A value that the rule lets in.
struct AcceptedValue {
    /// The index in [`TypeCheck::fields`].
    field: usize,
    /// The type in which it is stored, if that is not its own.
    converted_to: Option<FieldType>,
    /// Whether it has set [`GroupTypes::own`].
    is_first: bool,
}

/// A value that the rule refuses.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Conflict {
    /// The index in [`TypeCheck::fields`].
    field: usize,
    incoming: FieldType,
    existing: FieldType,
}

impl TypeRules<'_> {
    fn expects_floats(self, field: &str) -> bool {
        self.expected_floats
            .is_some_and(|fields| fields.contains(field))
    }

    fn is_total(self, field: &str) -> bool {
        self.own_totals.is_some_and(|fields| fields.contains(field))
    }

    fn is_signed_result(self, field: &str, incoming: FieldType) -> bool {
        incoming == FieldType::Integer
            && self
                .signed_results
                .is_some_and(|fields| fields.contains(field))
    }

    /// The type in which the value in `row` is stored beside values of the `existing` types, which are sorted. The error is the
    /// type with which it conflicts.
    fn stored_type(
        self,
        values: &Values,
        row: usize,
        existing: &[FieldType],
        has_floats: bool,
    ) -> Result<FieldType, FieldType> {
        let incoming = values_type(values);
        let widens_to = |target| self.widen_integers && is_widening(incoming, target);
        match existing.first() {
            None if has_floats && widens_to(FieldType::Float) => Ok(FieldType::Float),
            Some(&first) if widens_to(first) => Ok(first),
            _ if self.own_totals.is_some() => {
                adopted_type(incoming, FieldNumber::from_row(values, row), existing)
            }
            Some(&first) if !existing.contains(&incoming) => Err(first),
            _ => Ok(incoming),
        }
    }
}

/// The type with which the total of a meter begins a shard group, if its field has the type `nearest` in the nearest one.
///
/// Floats are the safe choice, because they also take the totals of a meter that later counts fractions. So a total of
/// floats stays one even if it is whole. But integers stay integers beside earlier ones, which a client may go on writing.
fn first_total_type(values: &Values, row: usize, nearest: Option<FieldType>) -> FieldType {
    let own = values_type(values);
    let preferred = match (own, nearest) {
        (FieldType::Integer, Some(integers @ (FieldType::Integer | FieldType::Unsigned))) => {
            integers
        }
        _ => FieldType::Float,
    };

    // The group is empty, so a total that would lose digits can keep its type.
    adopted_type(own, FieldNumber::from_row(values, row), &[preferred]).unwrap_or(own)
}

impl TypeCheck<'_> {
    /// Removes the rows that have a conflict, and converts the numbers of the others where that is due.
    fn check_table(
        &mut self,
        position: usize,
        table: &mut PointTable,
        rejected: &mut RejectedPoints,
    ) {
        let columns = self.checked_columns(table);
        let mut keep = vec![true; table.times.len()];
        let mut converted_rows: BTreeMap<(usize, FieldType), Vec<usize>> = BTreeMap::new();
        let mut accepted = Vec::new();
        let mut described = BTreeMap::new();

        for (row, time) in table.times.iter().enumerate() {
            let group = shard_group(*time, self.rules.shard_duration_ns);
            accepted.clear();
            let outcome = columns
                .iter()
                .filter(|(_, column)| column.present.as_ref().is_none_or(|present| present[row]))
                .try_for_each(|(field, column)| {
                    self.check_value(*field, &column.values, row, group)
                        .map(|value| accepted.push(value))
                });

            if let Err(conflict) = outcome {
                keep[row] = false;
                self.inner.early_purges.record_refused_type();
                self.take_back(&accepted, group);

                let conflict = described.entry(conflict).or_insert_with_key(|conflict| {
                    Arc::new(self.describe(conflict, &table.measurement))
                });
                rejected.add_type_conflict(conflict);
                rejected.numbers.reject_row(
                    position,
                    row,
                    RejectionKind::TypeConflict,
                    Some(conflict),
                );
                continue;
            }
            for value in &accepted {
                if let Some(target) = value.converted_to {
                    let rows = converted_rows.entry((value.field, target)).or_default();
                    rows.push(row);
                }
            }
        }

        for ((field, target), rows) in converted_rows {
            let name = &self.fields[field].name;
            if target == FieldType::Float {
                widen(table, name, &rows);
            } else {
                to_integers(table, name, target, &rows);
            }
        }
        rejected.numbers.retain_rows(position, table, &keep);
    }

    /// The columns that belong to `fields`, each with its index there, in that order.
    fn checked_columns<'t>(&self, table: &'t PointTable) -> Vec<(usize, &'t FieldColumn)> {
        let mut columns = Vec::new();
        for column in &table.fields {
            if let Ok(index) = self
                .fields
                .binary_search_by(|field| field.name.cmp(&column.name))
            {
                columns.push((index, column));
            }
        }
        columns.sort_by_key(|(index, _)| *index);
        columns
    }

    fn check_value(
        &mut self,
        index: usize,
        values: &Values,
        row: usize,
        group: TimeSpan,
    ) -> Result<AcceptedValue, Conflict> {
        let field = &mut self.fields[index];
        let types = field.groups.entry(group).or_insert_with(|| {
            let stored = accepted_types(self.inner, &field.name, group);
            let claimed = if stored.is_empty() {
                self.claims.find(&field.name, group)
            } else {
                None
            };
            GroupTypes {
                stored,
                claimed,
                own: None,
            }
        });

        let incoming = values_type(values);
        let begins_group = types.existing().is_empty();
        let nearest = || self.inner.nearest_type(&field.name, group);
        let mut stored_type = if begins_group && self.rules.is_total(&field.name) {
            Ok(first_total_type(values, row, nearest()))
        } else {
            self.rules
                .stored_type(values, row, types.existing(), field.has_floats)
        };

        if self.rules.is_signed_result(&field.name, incoming) {
            let is_field_unsigned = match stored_type {
                Ok(FieldType::Integer) => begins_group && nearest() == Some(FieldType::Unsigned),
                other => other == Err(FieldType::Unsigned),
            };
            if is_field_unsigned {
                let number = FieldNumber::from_row(values, row);
                stored_type = adopted_type(incoming, number, &[FieldType::Unsigned]);
            }
        }

        let stored_type = stored_type.map_err(|existing| Conflict {
            field: index,
            incoming,
            existing,
        })?;

        // A type that another write has claimed is claimed again, since that write may fail.
        let is_first = types.stored.is_empty() && types.own.replace(stored_type).is_none();
        Ok(AcceptedValue {
            field: index,
            converted_to: (stored_type != incoming).then_some(stored_type),
            is_first,
        })
    }

    /// Forgets the types that the values of a refused row have set.
    fn take_back(&mut self, values: &[AcceptedValue], group: TimeSpan) {
        for value in values.iter().filter(|value| value.is_first) {
            if let Some(types) = self.fields[value.field].groups.get_mut(&group) {
                types.own = None;
            }
        }
    }

    fn describe(&self, conflict: &Conflict, measurement: &str) -> TypeConflict {
        TypeConflict {
            measurement: measurement.to_string(),
            field: self.fields[conflict.field].name.clone(),
            incoming: conflict.incoming,
            existing: conflict.existing,
        }
    }

    fn into_claim(self) -> Option<TypeClaim> {
        let mut claimed = ClaimedTypes::new();
        for field in self.fields {
            let groups: BTreeMap<_, _> = field
                .groups
                .into_iter()
                .filter_map(|(group, types)| Some((group, types.own?)))
                .collect();
            if !groups.is_empty() {
                claimed.insert(field.name, groups);
            }
        }
        self.claims.claim(claimed)
    }
}
