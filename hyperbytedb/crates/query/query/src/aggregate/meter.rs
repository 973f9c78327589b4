//! Decides what a meter has counted from one reading to the next.
//!
//! Many devices report zeros while they restart. Such zeros are a **dropout**, and are skipped, if the change across them
//! and the last two changes before them are each under a tenth of the **level**, which is the reading before the zeros.
//! Equal readings are no change, an earlier dropout counts with the change across it, and a new series needs only one
//! earlier change. A series without any must return exactly to a level of at least [`MIN_IDLE_LEVEL`]. All other zeros are
//! a restart.
//!
//! The verdict falls at the first reading after the zeros, which themselves add 0 either way. So no result depends on
//! later readings. It may depend on any number of earlier ones, which are searched only if the known ones leave it open.

use std::ops::{ControlFlow, Mul, Sub};

use influxql::ast::DataType;

use super::followed::{MeterChange, SeriesPoint, unplanned_type};
use crate::error::QueryError;
use crate::expression::value::Value;

/// Below this level, a series that only alternates between zero and one value is taken for pulses, such as 1, 0, 1.
const MIN_IDLE_LEVEL: u8 = 100;

/// Takes one reading after another, until it has seen enough.
pub(crate) type ReadingVisitor<'a> = dyn FnMut(&Value) -> Result<ControlFlow<()>, QueryError> + 'a;

/// All readings of one series that meet the statement's condition.
pub(crate) trait ReadingHistory {
    /// Visits the readings before a time, newest first.
    fn visit_before(&self, time: i64, visit: &mut ReadingVisitor<'_>) -> Result<(), QueryError>;
}

/// What a reading adds to its bucket.
pub(super) struct Counted {
    /// `None` for the first reading of a series.
    pub change: Option<MeterChange>,
    /// True if readings before the oldest stored one, which may have expired, could give another result.
    pub is_in_doubt: bool,
}

/// Follows the readings of one series.
pub(super) enum Meter {
    Float(Readings<f64>),
    Integer(Readings<i128>),
}

impl Meter {
    /// `input` is the type of the readings.
    pub fn new(input: Option<DataType>) -> Self {
        match input {
            Some(DataType::Float) => Self::Float(Readings::default()),
            _ => Self::Integer(Readings::default()),
        }
    }

    /// Begins with the last reading before the range.
    pub fn set_earlier_reading(&mut self, value: &Value) -> Result<(), QueryError> {
        match self {
            Self::Float(readings) => readings.set_earlier_reading(value),
            Self::Integer(readings) => readings.set_earlier_reading(value),
        }
    }

    /// Takes the next reading.
    #[inline]
    pub fn count(
        &mut self,
        reading: &SeriesPoint,
        history: &dyn ReadingHistory,
    ) -> Result<Counted, QueryError> {
        match self {
            Self::Float(readings) => readings.count(reading, history),
            Self::Integer(readings) => readings.count(reading, history),
        }
    }
}

/// The numbers in which readings are compared. Integers are wide enough for both signs, and for ten times any change.
pub(super) trait Amount:
    Copy + Default + PartialOrd + From<u8> + Mul<Output = Self> + Sub<Output = Self> + Into<MeterChange>
{
    fn of(value: &Value) -> Result<Self, QueryError>;

    fn is_zero(self) -> bool {
        self == Self::from(0)
    }

    fn distance(self, other: Self) -> Self {
        if self < other {
            other - self
        } else {
            self - other
        }
    }

    /// Returns true if a change of this size is under a tenth of the level. No change is small beside a negative level.
    fn is_small_beside(self, level: Self) -> bool {
        self * Self::from(10) < level
    }

    /// Returns true if this reading after some zeros makes them a dropout although the series has never changed.
    fn resumes_idle_level(self, level: Self) -> bool {
        self == level && level >= Self::from(MIN_IDLE_LEVEL)
    }
}

impl Amount for f64 {
    fn of(value: &Value) -> Result<Self, QueryError> {
        match value {
            Value::Float(number) => Ok(*number),
            _ => Err(unplanned_type()),
        }
    }
}

impl Amount for i128 {
    fn of(value: &Value) -> Result<Self, QueryError> {
        match value {
            Value::Integer(number) => Ok((*number).into()),
            Value::Unsigned(number) => Ok((*number).into()),
            _ => Err(unplanned_type()),
        }
    }
}

/// What a meter has counted between two readings. A fall to under 90 % is a restart from zero, as in Home Assistant.
/// Smaller falls and falls below zero are errors that a later reading corrects, so they are subtracted.
fn meter_change<T: Amount>(before: T, reading: T) -> T {
    let is_restart = reading >= T::from(0) && reading * T::from(10) < before * T::from(9);
    if is_restart {
        reading
    } else {
        reading - before
    }
}

/// The sizes of the last two changes, newest first.
#[derive(Default, Clone, Copy)]
struct RecentChanges<T> {
    sizes: [T; 2],
    count: usize,
    /// The number of leading sizes that do not depend on any unknown reading.
    certain_count: usize,
}

impl<T: Amount> RecentChanges<T> {
    fn push(&mut self, size: T) {
        if !size.is_zero() {
            self.sizes = [size, self.sizes[0]];
            self.count = 2.min(self.count + 1);
            self.certain_count = 2.min(self.certain_count + 1);
        }
    }

    fn are_small(&self, count: usize, level: T) -> bool {
        self.sizes[..count]
            .iter()
            .all(|size| size.is_small_beside(level))
    }
}

/// The verdict on some zeros.
struct Verdict<T> {
    /// The level if the zeros are a dropout; `None` for a restart.
    dropout_level: Option<T>,
    is_in_doubt: bool,
}

/// What is known of the readings so far.
#[derive(Default)]
pub(super) struct Readings<T> {
    latest: Option<T>,
    /// The latest reading that is not zero.
    level: Option<T>,
    changes: RecentChanges<T>,
    /// True if the series may have readings that the other fields do not reflect.
    has_unread_history: bool,
}

impl<T: Amount> Readings<T> {
    fn set_earlier_reading(&mut self, value: &Value) -> Result<(), QueryError> {
        let reading = T::of(value)?;
        self.latest = Some(reading);
        self.level = Some(reading).filter(|reading| !reading.is_zero());
        self.has_unread_history = true;
        Ok(())
    }

    #[inline]
    fn count(
        &mut self,
        point: &SeriesPoint,
        history: &dyn ReadingHistory,
    ) -> Result<Counted, QueryError> {
        let reading = T::of(&point.value)?;
        let mut before = self.latest.replace(reading);
        let mut is_in_doubt = before.is_none();

        if !reading.is_zero() {
            if before.is_some_and(T::is_zero) {
                let verdict = self.judge_zeros(reading, point.time, history)?;
                before = verdict.dropout_level.or(before);
                is_in_doubt = verdict.is_in_doubt;
            }
            if let Some(before) = before {
                self.changes.push(before.distance(reading));
            }
            if is_in_doubt {
                self.changes.certain_count = 0;
            }
            self.level = Some(reading);
        }

        Ok(Counted {
            change: before.map(|before| meter_change(before, reading).into()),
            is_in_doubt,
        })
    }

    /// Judges the zeros that precede the reading at `time`.
    #[cold]
    fn judge_zeros(
        &mut self,
        reading: T,
        time: i64,
        history: &dyn ReadingHistory,
    ) -> Result<Verdict<T>, QueryError> {
        let verdict = self.judge_by_known_readings(reading);
        if !verdict.is_in_doubt || !self.has_unread_history {
            return Ok(verdict);
        }

        let mut search = DropoutSearch::new(reading);
        history.visit_before(time, &mut |value| Ok(search.visit(T::of(value)?)))?;
        self.has_unread_history = false;
        self.changes = search.changes;
        Ok(search.verdict())
    }

    fn judge_by_known_readings(&self, reading: T) -> Verdict<T> {
        let changes = &self.changes;
        let could_be_dropout = self.level.is_none_or(|level| {
            level.distance(reading).is_small_beside(level)
                && changes.are_small(changes.certain_count, level)
        });
        let is_dropout = |level: &T| {
            could_be_dropout
                && (changes.count > 0 || reading.resumes_idle_level(*level))
                && changes.are_small(changes.count, *level)
        };

        Verdict {
            dropout_level: self.level.filter(is_dropout),
            is_in_doubt: could_be_dropout && changes.certain_count < 2,
        }
    }
}

/// Judges some zeros by walking back from the reading after them.
///
/// Earlier zeros that it meets must be a dropout too, because the rise after a restart is never small. So the search
/// only collects demands on the changes that are still to come, and ends when all are met or one is not.
struct DropoutSearch<T> {
    /// The oldest visited reading that is not zero.
    later: T,
    /// True if zeros precede `later`.
    is_in_zeros: bool,
    /// The level of the judged zeros.
    level: Option<T>,
    /// The level of the zeros that lack one small change, and of those that lack two.
    demands: [Option<T>; 2],
    /// True if some of the zeros that lack two changes are a restart unless they meet one.
    needs_change: bool,
    has_failed: bool,
    /// The changes before the judged zeros.
    changes: RecentChanges<T>,
}

impl<T: Amount> DropoutSearch<T> {
    fn new(reading: T) -> Self {
        Self {
            later: reading,
            is_in_zeros: true,
            level: None,
            demands: [None; 2],
            needs_change: false,
            has_failed: false,
            changes: RecentChanges::default(),
        }
    }

    fn visit(&mut self, reading: T) -> ControlFlow<()> {
        if reading.is_zero() {
            self.is_in_zeros = true;
            return ControlFlow::Continue(());
        }

        let size = reading.distance(self.later);
        if self.level.is_some() && !size.is_zero() {
            self.add_change(size);
        }
        if self.is_in_zeros {
            self.has_failed |= !size.is_small_beside(reading);
            self.needs_change |= !self.later.resumes_idle_level(reading);
            self.level.get_or_insert(reading);
            // Zeros that have not met a change yet all have the same level.
            self.demands[1] = Some(reading);
        }
        self.later = reading;
        self.is_in_zeros = false;

        if self.has_failed || self.has_met_all_demands() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    fn add_change(&mut self, size: T) {
        let mut levels = self.demands.iter().flatten();
        self.has_failed |= levels.any(|level| !size.is_small_beside(*level));
        self.demands = [self.demands[1], None];
        self.needs_change = false;

        let changes = &mut self.changes;
        if let Some(slot) = changes.sizes.get_mut(changes.count) {
            *slot = size;
            changes.count += 1;
            changes.certain_count += 1;
        }
    }

    fn has_met_all_demands(&self) -> bool {
        !self.is_in_zeros && self.demands.iter().all(Option::is_none)
    }

    fn verdict(&self) -> Verdict<T> {
        // If the series begins with zeros, they are a restart.
        let is_dropout = !self.has_failed && !self.is_in_zeros && !self.needs_change;
        Verdict {
            dropout_level: self.level.filter(|_| is_dropout),
            is_in_doubt: !self.has_failed && !self.has_met_all_demands(),
        }
    }
}
