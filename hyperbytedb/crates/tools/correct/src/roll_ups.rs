//! Finds the continuous queries whose results a correction outdates, and what makes those results right again.
//!
//! A backfill overwrites results, and removes none. So it does not suffice where a result changes its series or its time,
//! or vanishes. A rename is then repeated for the target. In the other cases the target is only named: a `DELETE` could
//! remove results whose points have expired, of which they are the only copy.

mod advice;
mod query;
mod rename;

use std::collections::{BTreeMap, BTreeSet};

use correction_protocol::TableDescription;
use influxql::ensure_stack;
use points::TimeSpan;

use self::advice::{Advice, Cause, Preparation};
use self::query::{Place, RollUp, Table};
use self::rename::Rename;
use crate::effects::Effects;
use crate::plan::TableExtent;
use crate::statement::is_measurement_key;

/// How the points of a table change, through the correction itself or through the advice.
#[derive(Debug, Clone)]
struct TableChange {
    span: TimeSpan,
    /// The tags and the fields that change; `None` if any may.
    keys: Option<BTreeSet<String>>,
    rename: Option<Rename>,
    /// False if only tags change.
    changes_values: bool,
    /// Whether values vanish in another way than by a change of their tags.
    loses_values: bool,
    /// Whether old results may remain in it.
    is_stale: bool,
}

/// The times that get a backfill of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Times {
    /// Those of the selected points, and of all targets that are among them.
    Selected,
    /// Those to which points move, if they are apart from the old ones.
    New,
}

impl Times {
    fn span_in(self, extent: &TableExtent) -> Option<TimeSpan> {
        let is_apart = |arrivals: &TimeSpan| arrivals.intersect(extent.span).is_empty();
        match (self, extent.arrivals) {
            (Self::New, arrivals) => arrivals.filter(is_apart),
            (Self::Selected, Some(arrivals)) if !is_apart(&arrivals) => {
                Some(extent.span.hull(arrivals))
            }
            (Self::Selected, _) => Some(extent.span),
        }
    }
}

impl TableChange {
    /// `None` if the table does not change at these times.
    fn of_correction(
        effects: &Effects<'_>,
        table: &Table,
        extent: &TableExtent,
        times: Times,
    ) -> Option<Self> {
        let span = times.span_in(extent)?;
        let policy = &table.place.policy;
        let assignments = &effects.statement.assignments;
        let rename = Rename::new(effects, policy, &table.measurement);
        let tag_count = effects.tag_assignments(policy, &table.measurement).len();
        let changes_values = tag_count == 0 || tag_count < assignments.len();

        let mut keys = BTreeSet::new();
        keys.extend(rename.iter().flat_map(|rename| rename.tags.iter().cloned()));
        if changes_values {
            keys.extend(extent.fields.iter().cloned());
        }

        // A table that the statement does not cover changes only because points move into it.
        let only_receives = !effects.is_undo && !effects.covers(policy, &table.measurement);
        let leaves_measurement = assignments
            .iter()
            .any(|one| is_measurement_key(&one.name, one.cast));
        let only_gains = if effects.is_undo {
            times == Times::Selected && Times::New.span_in(extent).is_some()
        } else {
            times == Times::New
        };
        Some(Self {
            span,
            keys: Some(keys),
            rename: rename.filter(|_| !leaves_measurement && !effects.moves_in_time()),
            changes_values,
            loses_values: effects.removes && changes_values && !only_receives && !only_gains,
            is_stale: false,
        })
    }

    fn add(&mut self, other: &Self) {
        self.span = self.span.hull(other.span);
        self.keys = None;
        if self.rename.is_none() {
            self.rename.clone_from(&other.rename);
        }
        self.changes_values |= other.changes_values;
        self.loses_values |= other.loses_values;
        self.is_stale |= other.is_stale;
    }
}

/// The lines that say what to do about the roll-ups; none if no continuous query is affected.
pub fn advise(effects: &Effects<'_>) -> Vec<String> {
    find_advice(effects).lines()
}

fn find_advice(effects: &Effects<'_>) -> Advice {
    let queries = &effects.description.continuous_queries;
    let roll_ups: Vec<RollUp<'_>> = queries.iter().filter_map(RollUp::new).collect();
    let mut adviser = Adviser {
        effects,
        roll_ups: &roll_ups,
        changes: BTreeMap::new(),
        advice: Advice::default(),
    };

    for times in [Times::Selected, Times::New] {
        adviser.changes = corrected_tables(effects, times);

        let mut is_visited = vec![false; roll_ups.len()];
        let mut readers_first = Vec::new();
        for (index, roll_up) in roll_ups.iter().enumerate().rev() {
            if adviser.changes.keys().any(|table| roll_up.reads(table)) {
                visit(&roll_ups, index, &mut is_visited, &mut readers_first);
            }
        }

        for index in readers_first.into_iter().rev() {
            adviser.add_query(&roll_ups[index], times);
        }
    }
    adviser.advice
}

fn corrected_tables(effects: &Effects<'_>, times: Times) -> BTreeMap<Table, TableChange> {
    let mut changes = BTreeMap::new();
    for (policy, tables) in &effects.extent.tables {
        for (measurement, extent) in tables {
            let table = Table {
                place: Place {
                    database: effects.database.to_string(),
                    policy: policy.clone(),
                },
                measurement: measurement.clone(),
            };
            if let Some(change) = TableChange::of_correction(effects, &table, extent, times) {
                changes.insert(table, change);
            }
        }
    }
    changes
}

fn visit(
    roll_ups: &[RollUp<'_>],
    index: usize,
    is_visited: &mut [bool],
    readers_first: &mut Vec<usize>,
) {
    if std::mem::replace(&mut is_visited[index], true) {
        return;
    }

    for (reader, other) in roll_ups.iter().enumerate().rev() {
        if other.may_read_results_of(&roll_ups[index]) {
            ensure_stack(|| visit(roll_ups, reader, is_visited, readers_first));
        }
    }
    readers_first.push(index);
}

/// Follows the changes through the queries, each after those whose results it reads.
struct Adviser<'a> {
    effects: &'a Effects<'a>,
    roll_ups: &'a [RollUp<'a>],
    changes: BTreeMap<Table, TableChange>,
    advice: Advice,
}

impl Adviser<'_> {
    /// Adds the advice for a query, if it is affected. Its results then change in their turn.
    fn add_query(&mut self, roll_up: &RollUp<'_>, times: Times) {
        let sources: Vec<(Table, TableChange)> = self
            .changes
            .iter()
            .filter(|(table, _)| roll_up.reads(table))
            .map(|(table, change)| (table.clone(), change.clone()))
            .collect();
        let spans = sources.iter().map(|(_, change)| change.span);
        let Some(span) = spans.reduce(TimeSpan::hull) else {
            return;
        };

        let backfill = roll_up.backfill(roll_up.times_to_compute(span));
        match times {
            Times::Selected => self.advice.backfills.push(backfill),
            Times::New => self.advice.later_backfills.push(backfill),
        }
        for (source, change) in &sources {
            let target = roll_up.target_of(source);
            let result = self.add_target(roll_up, source, change, &target);
            self.changes
                .entry(target)
                .and_modify(|known| known.add(&result))
                .or_insert(result);
        }
    }

    /// Adds what a target needs beside the backfill, and returns how it changes.
    fn add_target(
        &mut self,
        roll_up: &RollUp<'_>,
        source: &Table,
        change: &TableChange,
        target: &Table,
    ) -> TableChange {
        let span = roll_up.times_of_results(roll_up.times_to_compute(change.span));
        let mut rename = change
            .rename
            .clone()
            .filter(|rename| rename.tags.iter().any(|tag| roll_up.groups_by(tag)));

        let mut causes = Vec::new();
        let has_no_results = self.is_in_database(target) && self.describe(target).is_none();
        if !has_no_results {
            causes = self.find_causes(roll_up, source, change, span);
            if let Some(rename) = &mut rename
                && !self.add_rename(rename, roll_up, source, target)
                && self.may_have_former_tags(rename, target)
            {
                causes.push(Cause::FormerTags);
            }
        }
        if !causes.is_empty() {
            self.advice.add_remainder(target, span, &causes);
        }

        TableChange {
            span,
            keys: None,
            rename,
            changes_values: change.changes_values,
            loses_values: false,
            is_stale: !causes.is_empty(),
        }
    }

    /// Why old results may remain at the times `results`, apart from a change of their tags.
    fn find_causes(
        &self,
        roll_up: &RollUp<'_>,
        source: &Table,
        change: &TableChange,
        results: TimeSpan,
    ) -> Vec<Cause> {
        let compares_changed_key = match &change.keys {
            Some(keys) => !keys.is_disjoint(&roll_up.compared_keys),
            None => !roll_up.compared_keys.is_empty(),
        };
        let has_expired_points = self
            .effects
            .policy(&source.place.policy)
            .filter(|_| self.is_in_database(source))
            .and_then(|policy| policy.expired_before)
            .is_some_and(|time| results.first < time.0);

        [
            (Cause::EmptiedInterval, change.loses_values),
            (Cause::Selector, roll_up.has_selector),
            (Cause::Filter, roll_up.has_filter || compares_changed_key),
            (
                Cause::ExpiredSource,
                has_expired_points && change.changes_values,
            ),
            (Cause::StaleSource, change.is_stale),
        ]
        .into_iter()
        .filter_map(|(cause, applies)| applies.then_some(cause))
        .collect()
    }

    /// Adds what gives a target's results the new tags. Returns true if none of them then keeps the former ones.
    fn add_rename(
        &mut self,
        rename: &mut Rename,
        roll_up: &RollUp<'_>,
        source: &Table,
        target: &Table,
    ) -> bool {
        if !rename.means_the_same_for_results(roll_up) {
            rename.selection = None;
        }
        if !self.can_repeat(rename, source, target) {
            rename.clauses = None;
        }
        let takes_whole_intervals = rename
            .selection
            .as_ref()
            .is_some_and(|selection| !selection.has_time_bound);

        if self.is_corrected_itself(target) {
            if self.effects.is_undo {
                self.advice
                    .preparations
                    .insert(target.clone(), Preparation::LaterResults);
            }
            return takes_whole_intervals;
        }

        let preparation = match &rename.clauses {
            Some(clauses) => Preparation::Update(clauses.clone()),
            None if self.effects.is_undo => Preparation::Undo,
            None => return false,
        };
        self.advice.preparations.insert(target.clone(), preparation);
        rename.clauses.is_some() && takes_whole_intervals
    }

    /// Returns false if a rename removes tags that no result has, such as the temporary tag of a move in time.
    fn may_have_former_tags(&self, rename: &Rename, target: &Table) -> bool {
        !rename.only_removes
            || self
                .describe(target)
                .is_none_or(|table| table.tag_keys.iter().any(|tag| rename.tags.contains(tag)))
    }

    /// Returns true if the clauses of a rename select, in the target, just the results of the points that they have renamed.
    fn can_repeat(&self, rename: &Rename, source: &Table, target: &Table) -> bool {
        let Some(selection) = &rename.selection else {
            return false;
        };

        let has_needed_tags = self.describe(target).is_none_or(|table| {
            selection
                .needed_tags
                .iter()
                .all(|tag| table.tag_keys.contains(tag))
        });
        let has_other_sources = self
            .roll_ups
            .iter()
            .any(|writer| writer.mixes_into(target, source));
        has_needed_tags && !has_other_sources
    }

    /// Returns true if the statement selects the target too. An undo reaches only the results that existed at the time of
    /// its correction.
    fn is_corrected_itself(&self, target: &Table) -> bool {
        let policy = &target.place.policy;
        let has_changed = self
            .effects
            .extent
            .tables
            .get(policy)
            .is_some_and(|tables| tables.contains_key(&target.measurement));

        self.is_in_database(target)
            && self.effects.covers(policy, &target.measurement)
            && (has_changed || !self.effects.is_undo)
    }

    fn is_in_database(&self, table: &Table) -> bool {
        table.place.database == self.effects.database
    }

    /// `None` if the table has no points, or is in another database than the corrected one.
    fn describe(&self, table: &Table) -> Option<&TableDescription> {
        self.effects
            .table(&table.place.policy, &table.measurement)
            .filter(|_| self.is_in_database(table))
    }
}

#[cfg(test)]
mod tests;
