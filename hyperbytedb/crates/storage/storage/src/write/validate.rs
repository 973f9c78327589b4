//! Checks which points of a write are accepted: they must not be too old, and their values must match the field types.

use std::collections::{BTreeMap, BTreeSet};

use points::duration::format_go_duration;
use points::{Batch, FieldColumn, FieldType, Strings, Table as PointTable, TimeSpan, Values};

use crate::catalog::database::{Policy, shard_group};
use crate::table::TableInner;
use crate::write::widen::widen;

/// The reasons why some points of a write were not stored.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RejectedPoints {
    /// The reason for the first rejection, in InfluxDB's wording. Expired points do not set it.
    pub reason: String,
    pub points: usize,
    /// Points older than the retention policy, counted separately from the others.
    pub expired: usize,
}

impl RejectedPoints {
    /// The number of points that were not stored.
    #[must_use]
    pub fn total(&self) -> usize {
        self.points + self.expired
    }

    /// The reason reported to the client, and the number of points. As in InfluxDB, expired points are reported only if
    /// nothing else was rejected. They are never added to the count of other rejections: the client cannot fix them.
    #[must_use]
    pub fn client_report(&self) -> Option<(&str, usize)> {
        match (self.points, self.expired) {
            (0, 0) => None,
            (0, expired) => Some(("points beyond retention policy", expired)),
            (points, _) => Some((&self.reason, points)),
        }
    }

    pub(crate) fn add(&mut self, reason: impl FnOnce() -> String, points: usize) {
        if points > 0 && self.reason.is_empty() {
            self.reason = reason();
        }
        self.points += points;
    }
}

/// The rules for values whose type differs from the existing type of their field.
#[derive(Debug, Clone, Copy)]
pub struct TypeRules {
    /// The length of a shard group, in which a field has one type.
    pub shard_duration_ns: i64,
    /// Whether to store integers as floats if the field already has float values.
    pub widen_integers: bool,
}

fn is_widening(incoming: FieldType, existing: FieldType) -> bool {
    existing == FieldType::Float && matches!(incoming, FieldType::Integer | FieldType::Unsigned)
}

/// The type of a column of values.
#[must_use]
pub fn values_type(values: &Values) -> FieldType {
    match values {
        Values::Float(_) => FieldType::Float,
        Values::Integer(_) => FieldType::Integer,
        Values::Unsigned(_) => FieldType::Unsigned,
        Values::Boolean(_) => FieldType::Boolean,
        Values::String(_) => FieldType::String,
    }
}

/// Drops the points whose time is below `cutoff`.
pub fn drop_expired(batch: &mut Batch, cutoff: i64, rejected: &mut RejectedPoints) {
    if cutoff == i64::MIN {
        return;
    }
    rejected.expired += retain_by_time(batch, |time| time >= cutoff);
}

/// Drops the points outside the write limits of a policy.
pub fn drop_outside_window(
    batch: &mut Batch,
    policy: &Policy,
    now_ns: i64,
    rejected: &mut RejectedPoints,
) {
    let allowed = policy.write_window(now_ns);
    if allowed == TimeSpan::ALL {
        return;
    }
    let outside_count = retain_by_time(batch, |time| allowed.contains(time));
    let expired = rejected.expired;
    let reason = || {
        let mut window = Vec::new();
        if policy.past_limit_ns > 0 {
            window.push(format!("-{}", format_go_duration(policy.past_limit_ns)));
        }
        if policy.future_limit_ns > 0 {
            window.push(format_go_duration(policy.future_limit_ns));
        }
        // Clients recognise these first words, and know that a retry is useless.
        format!(
            "points beyond retention policy: dropped {} points outside retention policy of duration {} and {outside_count} \
             points outside write window ({})",
            expired,
            format_go_duration(policy.duration_ns),
            window.join(" to ")
        )
    };
    rejected.add(reason, outside_count);
}

/// Keeps the points whose time satisfies `predicate`. Returns the number of removed points.
fn retain_by_time(batch: &mut Batch, predicate: impl Fn(i64) -> bool) -> usize {
    let mut removed = 0;
    for table in &mut batch.tables {
        let keep: Vec<bool> = table.times.iter().map(|time| predicate(*time)).collect();
        let count = keep.iter().filter(|keep| !**keep).count();
        if count > 0 {
            removed += count;
            retain_rows(table, &keep);
            // A series without a point must not be registered.
            remove_unused_series(table);
        }
    }
    batch.tables.retain(|table| !table.times.is_empty());
    removed
}

/// Drops points in which a value's type conflicts with the type that the field has in the point's shard group. As in
/// InfluxDB, each shard group has its own field types, and the first point that writes a field there sets its type.
pub fn drop_conflicts(
    inner: &TableInner,
    rules: TypeRules,
    tables: &mut [PointTable],
    rejected: &mut RejectedPoints,
) {
    let ambiguous = ambiguous_fields(inner, tables);
    if ambiguous.is_empty() {
        return;
    }

    let mut types = ShardGroupTypes {
        inner,
        rules,
        floats: if rules.widen_integers {
            float_fields(inner, &ambiguous, tables)
        } else {
            BTreeSet::new()
        },
        cache: BTreeMap::new(),
        last_lookup: None,
    };

    for table in tables {
        let mut keep = vec![true; table.times.len()];
        let mut by_name: BTreeMap<&String, Vec<&FieldColumn>> = BTreeMap::new();
        for field in &table.fields {
            if let Some(name) = ambiguous.get(&field.name) {
                by_name.entry(name).or_default().push(field);
            }
        }

        let widenings: Vec<(&String, Vec<usize>)> = by_name
            .into_iter()
            .map(|(name, fields)| {
                (
                    name,
                    types.check_field(name, &fields, table, &mut keep, rejected),
                )
            })
            .collect();

        for (name, rows) in widenings.iter().filter(|(_, rows)| !rows.is_empty()) {
            widen(table, name, rows);
        }
        retain_rows(table, &keep);
    }
}

/// The shard groups in which the stored types decide whether these points are accepted. `None` if every field has
/// just the type of its new values, so that there can be no conflict.
pub fn groups_in_doubt(
    inner: &TableInner,
    rules: TypeRules,
    tables: &[PointTable],
) -> Option<Vec<TimeSpan>> {
    let mut ambiguous = ambiguous_fields(inner, tables);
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
fn ambiguous_fields(inner: &TableInner, tables: &[PointTable]) -> BTreeSet<String> {
    let fields = tables.iter().flat_map(|table| &table.fields);
    let is_ambiguous = |field: &&FieldColumn| match inner.field_columns(&field.name) {
        [id] => inner.read_type(&inner.columns[*id as usize]) != values_type(&field.values),
        _ => inner.declared_type(&field.name) != Some(values_type(&field.values)),
    };
    let ambiguous = fields.filter(is_ambiguous);
    ambiguous.map(|field| field.name.clone()).collect()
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

/// The types of fields in shard groups.
struct ShardGroupTypes<'a> {
    inner: &'a TableInner,
    rules: TypeRules,
    /// Fields whose integers are widened, since they have floats in any shard group or in the write itself.
    floats: BTreeSet<String>,
    /// Resolved types, keyed by field name and the start of the shard group.
    cache: BTreeMap<(String, i64), FieldType>,
    /// The last result, with the shard group's first and last time.
    last_lookup: Option<(String, TimeSpan, FieldType)>,
}

impl ShardGroupTypes<'_> {
    /// Rejects the rows whose value for a field has the wrong type for their shard group, by clearing their `keep`
    /// flag. Returns the rows whose integers must be widened to floats. `fields` are the table's columns called `name`.
    fn check_field(
        &mut self,
        name: &str,
        fields: &[&FieldColumn],
        table: &PointTable,
        keep: &mut [bool],
        rejected: &mut RejectedPoints,
    ) -> Vec<usize> {
        let mut widened = Vec::new();
        for (row, keep) in keep.iter_mut().enumerate() {
            for field in fields {
                let is_present = field.present.as_ref().is_none_or(|present| present[row]);
                if !is_present || !*keep {
                    continue;
                }
                let incoming = values_type(&field.values);
                let existing = self.type_at(name, table.times[row], incoming);
                if self.rules.widen_integers && is_widening(incoming, existing) {
                    widened.push(row);
                } else if existing != incoming {
                    *keep = false;
                    rejected.add(
                        || {
                            format!(
                                "field type conflict: input field \"{name}\" on measurement \"{}\" is type {incoming}, already exists as type {existing}",
                                table.measurement
                            )
                        },
                        1,
                    );
                }
            }
        }
        widened
    }

    /// The type of a field in the shard group that contains `time`. If the field is new there, this is `incoming`, or
    /// float if its integers are widened.
    fn type_at(&mut self, name: &str, time: i64, incoming: FieldType) -> FieldType {
        if let Some(declared) = self.inner.declared_type(name) {
            return declared;
        }
        if let Some((field, group, field_type)) = &self.last_lookup
            && field == name
            && group.contains(time)
        {
            return *field_type;
        }
        let group = shard_group(time, self.rules.shard_duration_ns);
        let key = (name.to_string(), group.first);
        if let Some(cached) = self.cache.get(&key) {
            self.last_lookup = Some((key.0, group, *cached));
            return *cached;
        }
        let columns = self.inner.field_columns(name).iter();
        let present = columns.filter(|id| {
            // A column has no values if its first points are not committed yet, or if all were deleted. Its type then
            // applies to all shard groups.
            self.inner.has_values(**id, group) || !self.inner.has_stored_values(**id)
        });
        let types = present.map(|id| self.inner.columns[*id as usize].field_type);
        let default_type = if self.floats.contains(name) && is_widening(incoming, FieldType::Float)
        {
            FieldType::Float
        } else {
            incoming
        };
        let field_type = types.min().unwrap_or(default_type);
        self.cache.insert(key, field_type);
        field_type
    }
}

/// Keeps the rows for which `keep` is true, and the fields that still have a value.
pub fn retain_rows(table: &mut PointTable, keep: &[bool]) {
    if !keep.contains(&false) {
        return;
    }
    fn filter<T>(values: &mut Vec<T>, keep: &[bool]) {
        let mut keep = keep.iter();
        values.retain(|_| keep.next() == Some(&true));
    }
    filter(&mut table.series_indexes, keep);
    filter(&mut table.times, keep);
    for field in &mut table.fields {
        match &mut field.values {
            Values::Float(values) => filter(values, keep),
            Values::Integer(values) => filter(values, keep),
            Values::Unsigned(values) => filter(values, keep),
            Values::Boolean(values) => filter(values, keep),
            Values::String(strings) => *strings = filter_strings(strings, keep),
        }
        if let Some(present) = &mut field.present {
            filter(present, keep);
        }
    }
    table.fields.retain(|field| {
        field
            .present
            .as_ref()
            .is_none_or(|present| present.contains(&true))
    });
}

fn filter_strings(strings: &Strings, keep: &[bool]) -> Strings {
    let mut out = Strings {
        offsets: vec![0],
        data: Vec::new(),
    };
    for (row, keep) in keep.iter().enumerate() {
        if *keep {
            let range = strings.offsets[row] as usize..strings.offsets[row + 1] as usize;
            out.data.extend_from_slice(&strings.data[range]);
            out.offsets.push(out.data.len() as i32);
        }
    }
    out
}

/// Removes series without a row from a table of points.
pub fn remove_unused_series(table: &mut PointTable) {
    let mut new_indices: Vec<Option<u32>> = vec![None; table.series.len()];
    for series in &table.series_indexes {
        new_indices[*series as usize] = Some(0);
    }
    if new_indices.iter().all(Option::is_some) {
        return;
    }
    for (slot, index) in new_indices.iter_mut().flatten().zip(0..) {
        *slot = index;
    }
    let mut slots = new_indices.iter();
    table
        .series
        .retain(|_| slots.next().is_some_and(Option::is_some));
    for series in &mut table.series_indexes {
        *series = new_indices[*series as usize].unwrap_or_default();
    }
}
