//! What a correction does to one point, which it has selected or into which it moves values.

use std::rc::Rc;

use correction_protocol::Series;

use crate::batch::Value;
use crate::point::{Fields, Point};
use crate::statement::{Corrected, SeriesRule};

pub struct PointEdit {
    pub series: Rc<Series>,
    pub time: i64,
    /// As [`Point::position`], but counting the points that the correction adds to the series too.
    pub position: u64,
    pub before: Fields,
    pub after: Fields,
    /// The fields on which the correction relies. A client that overwrites one of them wins, although it does not change.
    pub guarded: Vec<Rc<str>>,
    /// What the statement makes of the point, if it selects it.
    pub corrected: Option<Corrected>,
    /// The moved values that have met a different one in this point.
    pub conflicts: u64,
}

impl PointEdit {
    /// A point that the statement does not select. It has no fields if it does not exist yet.
    pub fn for_target(series: Rc<Series>, time: i64, fields: Fields) -> Self {
        Self {
            series,
            time,
            position: 0,
            before: fields.clone(),
            after: fields,
            guarded: Vec::new(),
            corrected: None,
            conflicts: 0,
        }
    }

    pub fn for_selected(rule: &SeriesRule<'_>, point: Point, corrected: Corrected) -> Self {
        let after = if corrected.series == rule.series && corrected.time == point.time {
            corrected.fields.clone()
        } else {
            Fields::new()
        };
        Self {
            series: rule.series.clone(),
            time: point.time,
            position: point.position,
            before: point.fields,
            after,
            guarded: rule.table.read_fields.iter().cloned().collect(),
            conflicts: corrected.conflicts,
            corrected: Some(corrected),
        }
    }

    /// The values that change, and the conditions.
    pub fn values(&self) -> impl Iterator<Item = Value> {
        let added = self
            .after
            .keys()
            .filter(|field| !self.before.contains_key(*field));
        self.before.keys().chain(added).filter_map(|field| {
            let old = self.before.get(field);
            let new = self.after.get(field);
            (old != new || self.guarded.contains(field)).then(|| Value {
                series: self.series.clone(),
                time: self.time,
                field: field.clone(),
                old: old.cloned(),
                new: new.cloned(),
            })
        })
    }
}
