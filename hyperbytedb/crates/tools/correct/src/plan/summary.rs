//! What a plan amounts to, for the preview and for the consequences that the command prints.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::rc::Rc;

use correction_protocol::{Content, Series, TombstoneCount};
use foldhash::HashSet;
use foldhash::quality::FixedState;
use points::{FieldType, TimeSpan};
use serde::{Deserialize, Serialize};

use super::edit::PointEdit;
use super::ranges::Ranges;
use crate::batch::{Change, Policy, Value};
use crate::point::Fields;

const DESCRIBED_SERIES: usize = 20;

#[derive(Default)]
pub struct Summary {
    pub extent: Extent,
    /// The selected points that change.
    pub points: u64,
    pub points_lacking_operand: u64,
    pub unchanged_points: u64,
    pub conflicts: u64,
    pub tombstones: TombstoneCount,
    pub undo_tombstones: TombstoneCount,
    pub ranges: Ranges,
    /// `None` unless points move in time.
    pub times: Option<TimeRanges>,
    /// The first of the series whose points change.
    pub described: Vec<SeriesSummary>,
    /// All of them, as hashes, since there may be millions.
    series: HashSet<u64>,
}

/// The times of the points that move in time.
#[derive(Clone, Copy)]
pub struct TimeRanges {
    pub before: TimeSpan,
    pub after: TimeSpan,
}

/// The part of a summary that the file keeps.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Extent {
    /// The policies in which something changes.
    pub policies: Vec<Policy>,
    /// By policy and measurement, for both the sources and the targets of moves.
    pub tables: BTreeMap<String, BTreeMap<String, TableExtent>>,
    /// Whether values are removed because they have replacements, even if those existed before.
    pub moves_values: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TableExtent {
    pub span: TimeSpan,
    /// The new times of the points that move in time, which `span` need not cover. Decades may lie between the two.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrivals: Option<TimeSpan>,
    /// The fields that change.
    pub fields: BTreeSet<String>,
    /// The types that the correction writes to them. Only the preview needs these.
    #[serde(skip)]
    pub written: BTreeSet<(Rc<str>, FieldType)>,
}

pub struct SeriesSummary {
    pub policy: String,
    pub series: Rc<Series>,
    pub points: u64,
    pub span: TimeSpan,
    /// The fields of the first point, and what becomes of it.
    pub first_fields: Fields,
    pub first_target: Rc<Series>,
    pub first_new_time: i64,
    pub first_result: Fields,
    /// The fields on which the correction relies.
    pub read_fields: Vec<Rc<str>>,
}

impl Summary {
    pub fn series_count(&self) -> usize {
        self.series.len()
    }

    fn add_time_move(&mut self, before: TimeSpan, after: TimeSpan) {
        let times = self.times.get_or_insert(TimeRanges { before, after });
        times.before = times.before.hull(before);
        times.after = times.after.hull(after);
    }

    pub(super) fn add(&mut self, policy: &Policy, change: &Change, edits: &[PointEdit]) {
        self.points += change.points;
        self.extent.add(policy, change);

        for edit in edits {
            self.conflicts += edit.conflicts;
            let Some(corrected) = &edit.corrected else {
                continue;
            };
            self.ranges.add(edit, &corrected.fields);

            let span = TimeSpan::new(edit.time, edit.time);
            if corrected.time != edit.time {
                self.add_time_move(span, TimeSpan::new(corrected.time, corrected.time));
            }

            let hash = FixedState::default().hash_one((&policy.name, &edit.series));
            if self.series.insert(hash) && self.described.len() < DESCRIBED_SERIES {
                self.described.push(SeriesSummary {
                    policy: policy.name.clone(),
                    series: edit.series.clone(),
                    points: 0,
                    span,
                    first_fields: edit.before.clone(),
                    first_target: corrected.series.clone(),
                    first_new_time: corrected.time,
                    first_result: corrected.fields.clone(),
                    read_fields: edit.guarded.clone(),
                });
            }

            let described = self
                .described
                .iter_mut()
                .rfind(|one| one.series == edit.series && one.policy == policy.name);
            if let Some(described) = described {
                described.points += 1;
                described.span = described.span.hull(span);
            }
        }
    }
}

impl Extent {
    fn add(&mut self, policy: &Policy, change: &Change) {
        if !self.policies.contains(policy) {
            self.policies.push(policy.clone());
        }

        // Arrivals come last, so that they begin the span only of a table that loses nothing.
        let is_arrival = |value: &Value| value.time != change.time && value.new.is_some();
        let changed = || change.values.iter().filter(|value| value.pass().is_some());
        let others = changed().filter(|value| !is_arrival(value));

        let tables = self.tables.entry(policy.name.clone()).or_default();
        for value in others.chain(changed().filter(|value| is_arrival(value))) {
            let span = TimeSpan::new(value.time, value.time);
            let table = tables
                .entry(value.series.measurement.clone())
                .or_insert_with(|| TableExtent {
                    span,
                    arrivals: None,
                    fields: BTreeSet::new(),
                    written: BTreeSet::new(),
                });

            if is_arrival(value) {
                table.arrivals = Some(table.arrivals.map_or(span, |known| known.hull(span)));
            } else {
                table.span = table.span.hull(span);
            }
            if !table.fields.contains(value.field.as_ref()) {
                table.fields.insert(value.field.to_string());
            }
            if let Some(field_type) = value.new.as_ref().map(Content::field_type) {
                table.written.insert((value.field.clone(), field_type));
            }
        }
    }
}
