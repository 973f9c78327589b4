//! Thins out a curve by the method of Ramer, Douglas and Peucker.
//!
//! The method connects the first and the last point by a chord, splits it at the point that is furthest from it, and
//! repeats that for both halves until no point is far enough. Distances treat nanoseconds and values as the same unit.

use super::Function;
use super::declare::declare;
use super::sequences::timed_values;
use crate::error::{Error, Result};
use crate::stream::{RunContext, Stream, each_table};
use crate::table::Column;
use crate::value::Name;
use crate::vector::{Type, Vector};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Keeps the points that lie `epsilon` or more off the simplified curve, or the `retention` percent that lie furthest off.
    tables: Stream |> "experimental/polyline.rdp"(
        valColumn: Name = "_value", timeColumn: Name = "_time", epsilon: Option<f64>, retention: Option<f64>
    ) => {
        let rule = match (epsilon, retention) {
            (None, None) => Threshold::Automatic,
            (Some(epsilon), None) if epsilon > 0.0 => Threshold::Distance(epsilon),
            (None, Some(percent)) if percent > 0.0 && percent <= 100.0 => Threshold::Share(percent / 100.0),
            _ => return Err(Error::script(
                "give either an epsilon above 0.0, or a retention above 0.0 and up to 100.0"
            )),
        };
        call.then(tables, each_table(move |table, run| {
            let points: Vec<_> = timed_values(&table, &timeColumn, &valColumn)?
                .into_iter()
                .filter_map(|(time, value)| Some((time, value?)))
                .collect();
            let (times, values): (Vec<_>, Vec<_>) = rule.apply(&points, run)?.into_iter().unzip();
            let rows = times.len();
            let times = Column::new(timeColumn.clone(), Vector::new(Type::Time, times, None)?);
            Ok(table.into_aggregate(
                vec![times, Column::new(valColumn.clone(), Vector::new(Type::Float, values, None)?)],
                rows
            ))
        }))
    };
};

/// Decides which points stay.
#[derive(Clone, Copy)]
enum Threshold {
    /// Those at least this far from their chord; the argument `epsilon`.
    Distance(f64),
    /// This fraction of the points, the furthest first; the argument `retention`.
    Share(f64),
    /// Those beyond a tolerance that depends on the chord.
    Automatic,
}

impl Threshold {
    /// The distance from a chord at which a point divides it.
    fn tolerance(self, width: f64, height: f64) -> f64 {
        match self {
            Self::Distance(distance) => distance,
            Self::Share(_) => f64::MIN_POSITIVE,
            // What rounding its ends to a grid can move a line (Prasad, Leung, Quek and Cho, 2012).
            Self::Automatic => {
                let length = width.hypot(height);
                let tilt = (width.abs() + height.abs()) / length / length;
                length * (tilt * (1.0 - tilt + tilt * tilt)).atan()
            }
        }
    }

    /// For each point, its distance from the chord that it divided, or 0.
    fn distances(self, points: &[(i64, f64)], run: RunContext<'_>) -> Result<Vec<f64>> {
        let mut distances = vec![0.0; points.len()];
        let mut chords = Vec::from_iter(points.len().checked_sub(1).map(|last| (0, last)));
        if let Some(&(first, last)) = chords.first() {
            distances[first] = f64::INFINITY;
            distances[last] = f64::INFINITY;
        }
        while let Some((first, last)) = chords.pop() {
            run.check()?;
            let offset = |index: usize| {
                (
                    points[index].0.abs_diff(points[first].0) as f64,
                    points[index].1 - points[first].1,
                )
            };
            let (width, height) = offset(last);
            let length = width.hypot(height);
            let distance = |index| {
                (
                    index,
                    (width * offset(index).1 - height * offset(index).0).abs() / length,
                )
            };
            let furthest = (first + 1..last)
                .rev()
                .map(distance)
                .max_by(|one, other| one.1.total_cmp(&other.1));
            if let Some((index, distance)) =
                furthest.filter(|(_, distance)| *distance >= self.tolerance(width, height))
            {
                distances[index] = distance;
                chords.extend([(first, index), (index, last)]);
            }
        }
        Ok(distances)
    }

    fn apply(self, points: &[(i64, f64)], run: RunContext<'_>) -> Result<Vec<(i64, f64)>> {
        let distances = self.distances(points, run)?;
        let least = match self {
            Self::Share(share) if !points.is_empty() => {
                let count = ((share * points.len() as f64) as usize).clamp(1, points.len());
                *distances
                    .clone()
                    .select_nth_unstable_by(count - 1, |one, other| other.total_cmp(one))
                    .1
            }
            _ => f64::MIN_POSITIVE,
        };
        Ok(points
            .iter()
            .zip(distances)
            .filter(|(_, distance)| *distance >= least)
            .map(|(point, _)| *point)
            .collect())
    }
}
