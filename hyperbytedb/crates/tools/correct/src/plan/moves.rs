//! Plans a statement that gives points another series or another time.
//!
//! What a moved value meets depends on all series that moves connect: several may have one target, and a target may itself
//! move. So the selected points, and then the points of their targets, go to a [`Spill`]. Each group of connected series is
//! then merged by new time, and the points that end up at one time form one change. The groups follow each other, because a step leaves a
//! tombstone for each series in it.
//!
//! The targets are read as a whole, and not looked up, because their points between the moved ones decide how many spans
//! the undo needs.
//!
//! A point that moves in time leaves in one change, so no other change may fill its place. That would chain a whole series
//! into one change, and is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use client::output::format_time;
use client::progress::PointProgress;
use correction_protocol::{PolicyDescription, Series, TombstoneCount};
use points::TimeSpan;

use super::edit::PointEdit;
use super::group_types::GroupTypes;
use super::packer::Packer;
use super::spill::{ListId, Spill};
use crate::codec::Numbering;
use crate::error::{CorrectError, PointError, Result};
use crate::node::{Node, Selection};
use crate::point::{Fields, Point, point_name};
use crate::statement::{Corrected, OnConflict, SeriesRule, TagFilter, Verdict};

/// A filter leaves out a key that has more values among the targets.
const MAX_FILTER_VALUES: usize = 8;

/// A series with selected points, or the target of a move, or both.
struct Member<'a> {
    /// The rule and the points, if the statement selects some.
    selected: Option<(SeriesRule<'a>, ListId)>,
    /// All its points, if it is a target.
    residents: Option<ListId>,
    is_source: bool,
    /// The new time of its latest selected point.
    last_new_time: Option<i64>,
    /// The position of a target's next point.
    position: u64,
    /// Leads to the member that stands for its group.
    parent: usize,
}

/// Of two views of one point, the selected one comes last, and counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum View {
    Resident,
    Selected,
}

/// The next point of each list of a group, by the time at which it ends up, its view and its member.
type Heads = BTreeMap<(i64, View, usize), (ListId, Point)>;

/// The points of one change, by their members and their present times.
type Edits = BTreeMap<(usize, i64), PointEdit>;

/// The moves within one retention policy.
pub struct Moves<'a> {
    policy: &'a PolicyDescription,
    on_conflict: Option<OnConflict>,
    spill: Spill,
    /// Has the same indexes as `members`.
    series: Numbering<Rc<Series>>,
    members: Vec<Member<'a>>,
    /// The times at which points move into each measurement.
    spans: BTreeMap<String, TimeSpan>,
    source_count: u64,
    target_count: u64,
}

impl<'a> Moves<'a> {
    pub fn new(policy: &'a PolicyDescription, on_conflict: Option<OnConflict>) -> Self {
        Self {
            policy,
            on_conflict,
            spill: Spill::new(),
            series: Numbering::default(),
            members: Vec::new(),
            spans: BTreeMap::new(),
            source_count: 0,
            target_count: 0,
        }
    }

    /// Adds a selected point, with what becomes of it. The points of a series must come in order.
    pub fn add(
        &mut self,
        rule: &SeriesRule<'a>,
        point: &Point,
        corrected: &Corrected,
    ) -> Result<()> {
        let source = self.member(&rule.series);
        self.check_new_time(source, point.time, corrected.time)
            .map_err(|cause| self.point_error(source, point.time, cause))?;

        let (_, list) = self.members[source].selected.get_or_insert_with(|| {
            let rule = SeriesRule::new(rule.table, rule.series.clone());
            (rule, self.spill.new_list())
        });
        self.spill.push(*list, point).map_err(CorrectError::Spill)?;

        let target = &corrected.series;
        let time = TimeSpan::new(corrected.time, corrected.time);
        let span = self.spans.entry(target.measurement.clone()).or_insert(time);
        *span = span.hull(time);

        if *target == rule.series && corrected.time == point.time {
            return Ok(());
        }
        let target = self.member(target);
        self.connect(source, target)
    }

    fn check_new_time(
        &mut self,
        member: usize,
        time: i64,
        new_time: i64,
    ) -> Result<(), PointError> {
        if self.members[member].last_new_time.replace(new_time) == Some(new_time) {
            return Err(PointError::SharedTarget(format_time(new_time)));
        }

        let has_expired = self
            .policy
            .expired_before
            .is_some_and(|cutoff| new_time < cutoff.0);
        if has_expired && new_time != time {
            return Err(PointError::ExpiredTarget(format_time(new_time)));
        }
        Ok(())
    }

    fn member(&mut self, series: &Rc<Series>) -> usize {
        let index = self.series.index(series);
        if index == self.members.len() {
            self.members.push(Member {
                selected: None,
                residents: None,
                is_source: false,
                last_new_time: None,
                position: 0,
                parent: index,
            });
        }
        index
    }

    fn connect(&mut self, source: usize, target: usize) -> Result<()> {
        if !self.members[source].is_source {
            self.members[source].is_source = true;
            self.source_count += 1;
        }
        if self.members[target].residents.is_none() {
            self.members[target].residents = Some(self.spill.new_list());
            self.target_count += 1;
        }

        // Each of these needs a tombstone. Refusing now limits the size of a group.
        for (what, count) in [
            ("the correction", self.source_count),
            ("the undo", self.target_count),
        ] {
            if count > TombstoneCount::MAX_PER_CORRECTION.tombstones {
                return Err(CorrectError::TooManyTombstones { what });
            }
        }

        let source_group = self.find_group(source);
        self.members[source_group].parent = self.find_group(target);
        Ok(())
    }

    fn find_group(&mut self, mut member: usize) -> usize {
        while self.members[member].parent != member {
            let grandparent = self.members[self.members[member].parent].parent;
            self.members[member].parent = grandparent;
            member = grandparent;
        }
        member
    }

    /// Reads what the targets have already.
    pub fn read_targets(&mut self, node: &mut Node, progress: &PointProgress) -> Result<()> {
        let mut targets: BTreeMap<&str, Vec<&Series>> = BTreeMap::new();
        for (series, member) in self.series.items.iter().zip(&self.members) {
            if member.residents.is_some() {
                targets.entry(&series.measurement).or_default().push(series);
            }
        }

        for table in &self.policy.tables {
            let Some(targets) = targets.get(table.measurement.as_str()) else {
                continue;
            };
            let selection = Selection {
                policy: &self.policy.name,
                measurement: &table.measurement,
                span: self.spans[&table.measurement],
                filter: target_filter(&table.tag_keys, targets),
            };

            node.read_points(&selection, &mut |series, points| {
                progress.add(points.len() as u64);

                let member = self.series.find(series);
                if let Some(list) = member.and_then(|member| self.members[member].residents) {
                    for point in &points {
                        self.spill.push(list, point).map_err(CorrectError::Spill)?;
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Turns all points into changes.
    pub fn resolve(
        mut self,
        types: &mut GroupTypes<'_>,
        packer: &mut Packer<'_>,
        progress: &PointProgress,
    ) -> Result<()> {
        progress.restart("planning", None);

        let mut groups: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for member in 0..self.members.len() {
            groups
                .entry(self.find_group(member))
                .or_default()
                .push(member);
        }

        for group in groups.values() {
            let mut heads = Heads::new();
            for &member in group {
                if let Some(list) = self.members[member].residents {
                    self.advance(&mut heads, View::Resident, member, list)?;
                }
                if let Some((_, list)) = self.members[member].selected {
                    self.advance(&mut heads, View::Selected, member, list)?;
                }
            }

            while let Some((&(time, ..), _)) = heads.first_key_value() {
                let mut edits = self.take_points(&mut heads, time, types)?;
                self.move_values(&mut edits, time)?;
                packer.add(&self.with_positions(edits, time))?;
                progress.add(1);
            }
        }

        progress.restart("reading", None);
        Ok(())
    }

    fn advance(
        &mut self,
        heads: &mut Heads,
        view: View,
        member: usize,
        list: ListId,
    ) -> Result<()> {
        let Some(point) = self.spill.pop(list).map_err(CorrectError::Spill)? else {
            return Ok(());
        };

        let time = match (view, &self.members[member].selected) {
            (View::Selected, Some((rule, _))) => rule
                .table
                .new_time(point.time)
                .map_err(|cause| self.point_error(member, point.time, cause))?,
            _ => point.time,
        };
        heads.insert((time, view, member), (list, point));
        Ok(())
    }

    fn point_error(&self, member: usize, time: i64, cause: PointError) -> CorrectError {
        CorrectError::Point {
            point: point_name(&self.policy.name, &self.series.items[member], time),
            cause,
        }
    }

    /// The points that end up at one time, as they are before any value arrives in them.
    fn take_points(
        &mut self,
        heads: &mut Heads,
        time: i64,
        types: &mut GroupTypes<'_>,
    ) -> Result<Edits> {
        let mut edits = BTreeMap::new();
        while let Some(head) = heads.first_entry().filter(|head| head.key().0 == time) {
            let ((_, view, member), (list, point)) = head.remove_entry();
            self.advance(heads, view, member, list)?;

            let edit = match (view, &mut self.members[member].selected) {
                (View::Selected, Some((rule, _))) => match rule.correct(&point) {
                    Ok(Verdict::Corrected(mut corrected)) => {
                        types.adopt(rule, &point, &mut corrected)?;
                        PointEdit::for_selected(rule, point, corrected)
                    }
                    Ok(_) => unreachable!("the same rule has corrected this point before"),
                    Err(cause) => return Err(self.point_error(member, point.time, cause)),
                },
                _ => PointEdit::for_target(self.series.items[member].clone(), time, point.fields),
            };
            edits.insert((member, edit.time), edit);
        }
        Ok(edits)
    }

    /// Adds the moved values to their targets. If several sources meet, they arrive in the order of their series.
    fn move_values(&mut self, edits: &mut Edits, time: i64) -> Result<()> {
        let mut arrivals: Vec<(Rc<Series>, Rc<Series>, Fields)> = Vec::new();
        for edit in edits.values() {
            if let Some(Corrected { series, fields, .. }) = &edit.corrected
                && (*series != edit.series || time != edit.time)
            {
                arrivals.push((edit.series.clone(), series.clone(), fields.clone()));
            }
        }
        arrivals.sort_by(|(one, ..), (other, ..)| one.cmp(other));

        for (_, target, fields) in arrivals {
            let member = self.member(&target);
            let edit = edits
                .entry((member, time))
                .or_insert_with(|| PointEdit::for_target(target, time, Fields::new()));
            self.check_target_stays(member, edit)
                .and_then(|()| receive(edit, fields, self.on_conflict))
                .map_err(|cause| self.point_error(member, time, cause))?;
        }
        Ok(())
    }

    /// Refuses a target that leaves its time in another change.
    fn check_target_stays(&mut self, member: usize, target: &PointEdit) -> Result<(), PointError> {
        let Some((rule, _)) = &mut self.members[member].selected else {
            return Ok(());
        };
        if target.corrected.is_some() || target.before.is_empty() {
            return Ok(());
        }

        let point = Point {
            time: target.time,
            position: 0,
            fields: target.before.clone(),
        };
        // The sample before a marker is not at hand, so the marker is assumed to follow it.
        let verdict = if rule.table.may_carry(&point) {
            rule.correct(&point)?
        } else {
            rule.apply(&point, None)?
        };
        match verdict {
            Verdict::Corrected(corrected) if corrected.time != point.time => {
                Err(PointError::MovingTarget)
            }
            _ => Ok(()),
        }
    }

    fn with_positions(&mut self, edits: Edits, time: i64) -> Vec<PointEdit> {
        let with_position = |((member, _), mut edit): ((usize, i64), PointEdit)| {
            let member = &mut self.members[member];
            if member.residents.is_none() {
                return edit;
            }

            if edit.time == time {
                edit.position = member.position;
                member.position += 1;
            } else if self.spans[&edit.series.measurement].contains(edit.time) {
                // By the time of its removal, a moved point may lie on either side of it, so it counts as a span.
                edit.position *= 2;
            }
            edit
        };
        edits.into_iter().map(with_position).collect()
    }
}

/// Moves values into a point. Where it has a value that stays, the source is removed only if that is still there.
fn receive(
    edit: &mut PointEdit,
    fields: Fields,
    on_conflict: Option<OnConflict>,
) -> Result<(), PointError> {
    for (name, content) in fields {
        if edit.before.contains_key(&name) {
            edit.guarded.push(name.clone());
        }

        if let Some(present) = edit.after.get(&name)
            && *present != content
        {
            edit.conflicts += 1;
            if !OnConflict::prefers_moved(on_conflict, &name, &content, present)? {
                continue;
            }
        }
        edit.after.insert(name, content);
    }
    Ok(())
}

/// A filter that accepts at least the targets.
fn target_filter(tag_keys: &[String], targets: &[&Series]) -> Option<TagFilter> {
    let key_filter = |key: &String| {
        let values: BTreeSet<&str> = targets
            .iter()
            .map(|target| target.tags.get(key).map_or("", String::as_str))
            .collect();
        let equal = |value: &&str| TagFilter::Equal(key.clone(), value.to_string());
        (values.len() <= MAX_FILTER_VALUES)
            .then(|| TagFilter::Or(values.iter().map(equal).collect()))
    };

    let filters: Vec<TagFilter> = tag_keys.iter().filter_map(key_filter).collect();
    (!filters.is_empty()).then_some(TagFilter::And(filters))
}
