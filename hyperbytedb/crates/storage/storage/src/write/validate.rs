//! Rejects the points of a write that are too old, too new or invalid, and removes rejected points from their batch.

use std::fmt;

use points::duration::format_go_duration;
use points::special::SPECIAL_FIELD;
use points::{Batch, FieldType, Strings, Table as PointTable, TimeSpan, Values};

use crate::catalog::database::Policy;
use crate::write::rejected_rows::{RejectedRows, RowNumbers};

const EXPIRED_REASON: &str = "points beyond retention policy";

/// The rule by which a point is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RejectionKind {
    Expired,
    OutsideWriteWindow,
    OldName,
    TypeConflict,
    StringTooLong,
    /// The field `__special__` has a value that stands for no sample.
    InvalidSpecialCode,
    MeasurementLimit,
    SeriesLimit,
    TagValueLimit,
    /// The series of all databases have filled their memory.
    SeriesMemoryLimit,
}

/// The points of a write that one rule has rejected, and the reason for the first of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DropCause {
    pub kind: RejectionKind,
    pub reason: String,
    pub points: usize,
    /// The facts behind `reason`, for [`RejectionKind::TypeConflict`].
    pub conflict: Option<TypeConflict>,
    /// Empty unless the write has set [`lists_rejected_rows`](crate::WriteOptions::lists_rejected_rows). It also lacks the
    /// rows that were rejected only because the schema changed during the write.
    pub rows: RejectedRows,
}

/// A value whose type its field does not accept at that time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TypeConflict {
    pub measurement: String,
    pub field: String,
    pub incoming: FieldType,
    pub existing: FieldType,
}

/// InfluxDB's message.
impl fmt::Display for TypeConflict {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "field type conflict: input field \"{}\" on measurement \"{}\" is type {}, already exists as type {}",
            self.field, self.measurement, self.incoming, self.existing
        )
    }
}

/// The reasons why some points of a write were not stored.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RejectedPoints {
    /// The reason for the first rejection, in InfluxDB's wording. Expired points do not set it.
    pub reason: String,
    pub points: usize,
    /// Points older than the retention policy, counted separately from the others.
    pub expired: usize,
    /// Divides `points` by their kind of rejection.
    unexpired_causes: Vec<DropCause>,
    pub(crate) numbers: RowNumbers,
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
            (0, expired) => Some((EXPIRED_REASON, expired)),
            (points, _) => Some((&self.reason, points)),
        }
    }

    /// Accounts for all points that were not stored, with one entry for each kind of rejection.
    #[must_use]
    pub fn causes(&self) -> Vec<DropCause> {
        let mut causes = self.unexpired_causes.clone();
        if self.expired > 0 {
            causes.push(DropCause {
                kind: RejectionKind::Expired,
                reason: EXPIRED_REASON.to_string(),
                points: self.expired,
                conflict: None,
                rows: RejectedRows::new(),
            });
        }

        for cause in &mut causes {
            cause.rows = self.numbers.rejected_by(cause.kind);
        }
        causes
    }

    /// Keeps the tables for which `keep` is true, together with their numbers. `keep` gets each table's position.
    pub(crate) fn retain_tables(
        &mut self,
        batch: &mut Batch,
        mut keep: impl FnMut(&mut Self, usize, &mut PointTable) -> bool,
    ) {
        let mut position = 0;
        batch.tables.retain_mut(|table| {
            let is_kept = keep(self, position, table);
            if is_kept {
                position += 1;
            } else {
                self.numbers.remove_table(position);
            }
            is_kept
        });
    }

    pub(crate) fn add(
        &mut self,
        kind: RejectionKind,
        reason: impl FnOnce() -> String,
        points: usize,
    ) {
        self.add_cause(kind, points, || (reason(), None));
    }

    /// Counts one point.
    pub(crate) fn add_type_conflict(&mut self, conflict: &TypeConflict) {
        self.add_cause(RejectionKind::TypeConflict, 1, || {
            (conflict.to_string(), Some(conflict.clone()))
        });
    }

    /// `describe` is called only for the first rejection of a kind.
    fn add_cause(
        &mut self,
        kind: RejectionKind,
        points: usize,
        describe: impl FnOnce() -> (String, Option<TypeConflict>),
    ) {
        if points == 0 {
            return;
        }

        self.points += points;
        let causes = &mut self.unexpired_causes;
        if let Some(cause) = causes.iter_mut().find(|cause| cause.kind == kind) {
            cause.points += points;
            return;
        }

        let (reason, conflict) = describe();
        if causes.is_empty() {
            self.reason.clone_from(&reason);
        }
        causes.push(DropCause {
            kind,
            reason,
            points,
            conflict,
            rows: RejectedRows::new(),
        });
    }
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
    rejected.expired += retain_by_time(batch, rejected, RejectionKind::Expired, |time| {
        time >= cutoff
    });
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
    let outside_count =
        retain_by_time(batch, rejected, RejectionKind::OutsideWriteWindow, |time| {
            allowed.contains(time)
        });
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
    rejected.add(RejectionKind::OutsideWriteWindow, reason, outside_count);
}

/// Drops the points whose [`SPECIAL_FIELD`] has a value that is no code. No list shows that field, so a client that used
/// the name for its own values would not find them again.
pub fn drop_invalid_special_codes(batch: &mut Batch, rejected: &mut RejectedPoints) {
    for (position, table) in batch
        .tables
        .iter_mut()
        .enumerate()
        .filter(|(_, table)| table.has_special_field())
    {
        let mut keep = vec![true; table.rows()];
        for row in table.rows_with_invalid_code() {
            keep[row] = false;
            rejected
                .numbers
                .reject_row(position, row, RejectionKind::InvalidSpecialCode, None);
        }

        let count = keep.iter().filter(|keep| !**keep).count();
        if count == 0 {
            continue;
        }
        let reason = || {
            format!(
                "input field \"{SPECIAL_FIELD}\" on measurement \"{}\" is reserved for Prometheus's stale markers, NaN and \
                 infinity, and takes only the integers 0 to 3: give the field another name",
                table.measurement
            )
        };
        rejected.add(RejectionKind::InvalidSpecialCode, reason, count);
        rejected.numbers.retain_rows(position, table, &keep);
        remove_unused_series(table);
    }
}

/// Keeps the points whose time satisfies `predicate`. Returns the number of removed points.
fn retain_by_time(
    batch: &mut Batch,
    rejected: &mut RejectedPoints,
    kind: RejectionKind,
    predicate: impl Fn(i64) -> bool,
) -> usize {
    let mut removed = 0;
    rejected.retain_tables(batch, |rejected, position, table| {
        let keep: Vec<bool> = table.times.iter().map(|time| predicate(*time)).collect();
        let count = keep.iter().filter(|keep| !**keep).count();
        if count > 0 {
            removed += count;
            let rows = (0..keep.len()).filter(|row| !keep[*row]);
            rejected.numbers.reject_rows(position, rows, kind);
            rejected.numbers.retain_rows(position, table, &keep);
            // A series without a point must not be registered.
            remove_unused_series(table);
        }
        !table.times.is_empty()
    });
    removed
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
