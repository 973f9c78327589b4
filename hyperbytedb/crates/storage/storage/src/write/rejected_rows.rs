//! Finds the rows of a written batch that were rejected.
//!
//! A write reports only a count and the first reason for each rule. Afterwards, the table has the series and the types of
//! all accepted rows, so the same rules reject just the others.

use std::collections::BTreeMap;
use std::sync::Arc;

use points::{Table as PointTable, TagSet, TimeSpan, Values};

use crate::catalog::database::shard_group;
use crate::series::encode_key;
use crate::state::EngineState;
use crate::table::TableInner;
use crate::write::limits::exceeds_tag_value_limit;
use crate::write::target::WriteTarget;
use crate::write::type_conflicts::{TypeRules, accepted_types, ambiguous_fields};
use crate::write::validate::{DropCause, RejectionKind, TypeConflict, values_type};

/// The rule that has rejected a row.
#[derive(Debug, Clone)]
pub struct RowRejection {
    pub kind: RejectionKind,
    /// Shared, because names may be long, and a whole batch may have the same conflict.
    pub conflict: Option<Arc<TypeConflict>>,
}

/// The rejected rows of a table, by their indexes.
pub type RejectedRows = BTreeMap<usize, RowRejection>;

/// Looks only for the rules in `causes`. A row that breaks several gets one of them.
pub(crate) fn find_rejected_rows(
    state: &EngineState,
    target: &WriteTarget,
    points: &PointTable,
    causes: &[DropCause],
) -> RejectedRows {
    let measurement = target.receiving_measurement(&points.measurement);
    let schema = state.schema.read();
    let has_table = target.table(&schema, measurement).is_some();
    let table = target.table_or_empty(&schema, measurement);
    drop(schema);

    let mut search = RowSearch {
        state,
        target,
        points,
        causes,
        rows: RejectedRows::new(),
    };
    search.check_times();
    search.check_strings();
    for row in points.rows_with_invalid_code() {
        search.add(row, RejectionKind::InvalidSpecialCode, None);
    }

    let inner = table.read();
    search.check_types(&inner, measurement);
    search.check_series(&inner, has_table);
    search.rows
}

struct RowSearch<'a> {
    state: &'a EngineState,
    target: &'a WriteTarget,
    points: &'a PointTable,
    causes: &'a [DropCause],
    rows: RejectedRows,
}

impl RowSearch<'_> {
    fn has_cause(&self, kind: RejectionKind) -> bool {
        self.causes.iter().any(|cause| cause.kind == kind)
    }

    fn add(&mut self, row: usize, kind: RejectionKind, conflict: Option<Arc<TypeConflict>>) {
        if self.has_cause(kind) {
            self.rows
                .entry(row)
                .or_insert(RowRejection { kind, conflict });
        }
    }

    fn check_times(&mut self) {
        let cutoff_ns = self.target.policy.cutoff(self.target.now_ns);
        let window = self.target.policy.write_window(self.target.now_ns);

        for (row, &time) in self.points.times.iter().enumerate() {
            if time < cutoff_ns {
                self.add(row, RejectionKind::Expired, None);
            }
            if !window.contains(time) {
                self.add(row, RejectionKind::OutsideWriteWindow, None);
            }
        }
    }

    fn check_strings(&mut self) {
        if !self.has_cause(RejectionKind::StringTooLong) {
            return;
        }

        for column in &self.points.fields {
            let Values::String(strings) = &column.values else {
                continue;
            };
            for (row, ends) in strings.offsets.windows(2).enumerate() {
                if (ends[1] - ends[0]) as usize > self.state.config.string_bytes_max {
                    self.add(row, RejectionKind::StringTooLong, None);
                }
            }
        }
    }

    fn check_types(&mut self, inner: &TableInner, measurement: &str) {
        if !self.has_cause(RejectionKind::TypeConflict) {
            return;
        }

        let points = self.points;
        let rules = TypeRules {
            shard_duration_ns: self.target.policy.shard_duration_ns,
            widen_integers: self.target.widen_integers,
            own_totals: None,
            expected_floats: None,
        };
        let ambiguous = ambiguous_fields(inner, rules, std::slice::from_ref(points));
        let columns = points
            .fields
            .iter()
            .filter(|column| ambiguous.contains(&column.name));

        for column in columns {
            let mut groups: BTreeMap<TimeSpan, _> = BTreeMap::new();
            let mut conflicts = BTreeMap::new();

            for row in (0..points.rows()).filter(|row| column.is_present(*row)) {
                let group = shard_group(points.times[row], rules.shard_duration_ns);
                let types = groups
                    .entry(group)
                    .or_insert_with(|| accepted_types(inner, &column.name, group));
                let Err(existing) = rules.stored_type(&column.values, row, types, false) else {
                    continue;
                };

                let conflict = conflicts.entry(existing).or_insert_with(|| {
                    Arc::new(TypeConflict {
                        measurement: measurement.to_string(),
                        field: column.name.clone(),
                        incoming: values_type(&column.values),
                        existing,
                    })
                });
                self.add(row, RejectionKind::TypeConflict, Some(Arc::clone(conflict)));
            }
        }
    }

    fn check_series(&mut self, inner: &TableInner, has_table: bool) {
        let points = self.points;
        let limits: Vec<Option<RejectionKind>> = points
            .series
            .iter()
            .map(|tags| self.exceeded_limit(inner, has_table, tags))
            .collect();

        for (row, series) in points.series_indexes.iter().enumerate() {
            if let Some(limit) = limits[*series as usize] {
                self.add(row, limit, None);
            }
        }
    }

    /// The limit that has kept a series out of its table.
    fn exceeded_limit(
        &self,
        inner: &TableInner,
        has_table: bool,
        tags: &TagSet,
    ) -> Option<RejectionKind> {
        if !has_table && self.has_cause(RejectionKind::MeasurementLimit) {
            return Some(RejectionKind::MeasurementLimit);
        }

        let has_series_limit = self.has_cause(RejectionKind::SeriesLimit);
        let has_tag_limit = self.has_cause(RejectionKind::TagValueLimit);
        if !(has_series_limit || has_tag_limit) || inner.series.find(&encode_key(tags)).is_some() {
            return None;
        }

        if !has_series_limit || (has_tag_limit && exceeds_tag_value_limit(self.state, inner, tags))
        {
            Some(RejectionKind::TagValueLimit)
        } else {
            Some(RejectionKind::SeriesLimit)
        }
    }
}
