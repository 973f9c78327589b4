//! Reads the points with the highest or the lowest values of a field among all series.
//!
//! The units of files are read in the order of their pages' bounds, and a page is skipped if enough better values have
//! been read. The bounds only choose what to read, and never count as values: a newer point or a delete may hide the
//! value behind a bound. Rows in memory and rows that need a merge have no bounds, so they are always read.

use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef, ArrowPrimitiveType};
use points::FieldType;
use storage::{ColumnId, FilePart, PageBounds, ReadView, Rows};

use super::top::{PointOrder, TopPoints, with_fields};
use super::{PointReader, field_column, field_values};
use crate::error::QueryError;
use crate::read::cost::UNIT_ROWS;
use crate::read::direct::units::{ScanUnit, ScanUnits};
use crate::read::direct::winners::{float_score, integer_score};
use crate::scan::FieldRef;

/// For more points than this, each series is ranked by itself. Keeping their scores would cost more than sending rows.
const POINTS_MAX: usize = 1 << 16;

/// A score that no value of a unit exceeds, or `None` if it has no values, and the unit with the view of its list.
type RankedUnit<'a> = (Option<u64>, &'a ReadView, ScanUnit);

/// The search for the first points in the order of a field. Each value has a score, which is higher the earlier it comes.
pub(super) struct ExtremeSearch<'a> {
    top: &'a TopPoints,
    field: &'a FieldRef,
    /// The highest scores so far, at most `top.count` of them.
    best: BinaryHeap<Reverse<u64>>,
}

impl<'a> ExtremeSearch<'a> {
    /// Returns `None` unless the search can find these points.
    pub fn new(top: &'a TopPoints) -> Option<Self> {
        let PointOrder::Field(field) = &top.order else {
            return None;
        };
        let is_numeric = !matches!(field.field_type, FieldType::String | FieldType::Boolean);

        (top.is_across_series && is_numeric && top.count <= POINTS_MAX).then(|| Self {
            top,
            field,
            best: BinaryHeap::new(),
        })
    }

    /// As [`PointReader::read`], for these points and possibly more. The points of earlier calls compete too, so the
    /// views must not overlap.
    pub fn read(
        &mut self,
        reader: &PointReader<'_>,
        view: ReadView,
        mut visit: impl FnMut(&Rows, &ScanUnits) -> Result<bool, QueryError>,
    ) -> Result<bool, QueryError> {
        let has_evicted_files = view.has_evicted_files();
        let units = reader.list_units(view)?;
        let columns = &field_column(self.field, &units)?.columns;

        // Jumping between evicted files would download their pieces again and again. The best unit still comes first, because
        // it sets a threshold for the others.
        let mut ranked = self.score_units(reader, &units, columns)?;
        if has_evicted_files {
            move_best_to_front(&mut ranked);
        } else {
            ranked.sort_by_key(|(highest, _, _)| Reverse(*highest));
        }

        for (highest, view, unit) in ranked {
            if highest < self.threshold() {
                continue;
            }

            let unit = match (unit, self.threshold()) {
                (ScanUnit::File(part), Some(threshold)) => {
                    let reaches = |bounds| self.page_score(bounds) >= threshold;
                    let part = retain_pages(view, &part, columns, &reaches)?;
                    if part.rows == 0 {
                        continue;
                    }
                    ScanUnit::File(part)
                }
                (unit, _) => unit,
            };

            let goes_on = reader.read_unit(&units, view, &unit, |rows, units| {
                self.visit_candidates(rows, units, &mut visit)
            })?;
            if !goes_on {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The units in the order of their files, each with its highest score.
    fn score_units<'u>(
        &self,
        reader: &PointReader<'_>,
        units: &'u ScanUnits,
        columns: &[ColumnId],
    ) -> Result<Vec<RankedUnit<'u>>, QueryError> {
        let mut ranked = Vec::new();
        for (view, unit) in units.all() {
            reader.context.check()?;
            let ScanUnit::File(whole) = unit else {
                ranked.push((Some(u64::MAX), view, unit.clone()));
                continue;
            };

            // A unit has whole series, however long they are, and the first one is read without a threshold.
            for part in whole.split(UNIT_ROWS) {
                let highest = self.highest_score(view, &part, columns)?;
                ranked.push((highest, view, ScanUnit::File(part)));
            }
        }

        Ok(ranked)
    }

    /// The score that a point needs. `None` while there is room for any point, even one without a value.
    fn threshold(&self) -> Option<u64> {
        let Reverse(lowest) = self.best.peek()?;
        (self.best.len() >= self.top.count).then_some(*lowest)
    }

    /// A score that no value of a part exceeds; `None` if it has no values.
    fn highest_score(
        &self,
        view: &ReadView,
        part: &FilePart,
        columns: &[ColumnId],
    ) -> Result<Option<u64>, QueryError> {
        let highest = Cell::new(None);
        let without_bounds = retain_pages(view, part, columns, &|bounds| {
            highest.set(highest.get().max(Some(self.page_score(bounds))));
            false
        })?;

        Ok(if without_bounds.rows > 0 {
            Some(u64::MAX)
        } else {
            highest.get()
        })
    }

    /// A score that no value of a page exceeds.
    fn page_score(&self, bounds: PageBounds) -> u64 {
        let (low, high) = match (bounds, self.field.field_type) {
            (PageBounds::Float(low, high), FieldType::Float) => {
                (float_score(low), float_score(high))
            }
            // Converting integers to floats preserves their order.
            (PageBounds::Integer(low, high), FieldType::Float) => {
                (float_score(low as f64), float_score(high as f64))
            }
            (PageBounds::Integer(low, high), FieldType::Integer) => {
                (integer_score(low as i64), integer_score(high as i64))
            }
            (PageBounds::Integer(low, high), FieldType::Unsigned) => (low as u64, high as u64),
            _ => return u64::MAX,
        };
        self.directed(low).max(self.directed(high))
    }

    /// Turns a score that rises with the value into one for the requested direction.
    fn directed(&self, score: u64) -> u64 {
        if self.top.is_ascending { !score } else { score }
    }

    /// Notes the values of a batch, and passes on the rows that may still be among the first.
    fn visit_candidates(
        &mut self,
        rows: &Rows,
        units: &ScanUnits,
        mut visit: impl FnMut(&Rows, &ScanUnits) -> Result<bool, QueryError>,
    ) -> Result<bool, QueryError> {
        let complete = with_fields(rows, &self.top.required_fields, units)?;
        let rows = complete.as_ref().unwrap_or(rows);
        if rows.is_empty() {
            return Ok(true);
        }

        let values = field_values(rows, self.field, units)?;
        let scored = match self.field.field_type {
            FieldType::Integer => self.note::<Int64Type>(&values, |it| Some(integer_score(it))),
            FieldType::Unsigned => self.note::<UInt64Type>(&values, Some),
            // SQL sorts NaN after all numbers, in either direction.
            _ => self.note::<Float64Type>(&values, |it| (!it.is_nan()).then(|| float_score(it))),
        };
        let Some(threshold) = self.threshold() else {
            return visit(rows, units);
        };

        let positions: Vec<u32> = scored
            .into_iter()
            .filter(|(_, score)| *score >= threshold)
            .map(|(row, _)| row)
            .collect();
        Ok(positions.is_empty() || visit(&rows.take(&positions, None)?, units)?)
    }

    /// Adds values to the best ones. Returns the position and the score of each that has reached the threshold at its turn.
    fn note<T: ArrowPrimitiveType>(
        &mut self,
        values: &ArrayRef,
        rising_score: impl Fn(T::Native) -> Option<u64>,
    ) -> Vec<(u32, u64)> {
        let array = values.as_primitive::<T>();
        let mut threshold = self.threshold();
        let mut scored = Vec::new();
        for (row, value) in array.values().iter().enumerate() {
            let Some(score) = rising_score(*value).map(|score| self.directed(score)) else {
                continue;
            };
            if Some(score) < threshold || array.is_null(row) {
                continue;
            }

            scored.push((row as u32, score));
            if Some(score) > threshold {
                if threshold.is_some() {
                    self.best.pop();
                }
                self.best.push(Reverse(score));
                threshold = self.threshold();
            }
        }
        scored
    }
}

/// Units without bounds have the highest score, but say nothing about where the best values are.
fn move_best_to_front(ranked: &mut [RankedUnit<'_>]) {
    let best = ranked
        .iter()
        .enumerate()
        .filter(|(_, (highest, _, _))| *highest != Some(u64::MAX))
        .max_by_key(|(_, (highest, _, _))| *highest);

    if let Some((position, _)) = best {
        ranked[..=position].rotate_right(1);
    }
}

/// As [`ReadView::retain_pages`], for a field that takes each value from any one of its columns.
fn retain_pages(
    view: &ReadView,
    part: &FilePart,
    columns: &[ColumnId],
    may_match: &dyn Fn(PageBounds) -> bool,
) -> Result<FilePart, QueryError> {
    let parts: Vec<FilePart> = columns
        .iter()
        .map(|column| view.retain_pages(part, *column, may_match))
        .collect::<Result<_, _>>()?;
    Ok(part.within_any(&parts))
}
