//! Counts the rows that replace values of earlier rows, exactly and in bounded memory.
//!
//! The first pass tracks the time range of each series. A row outside that range is always a new point, so sorted files
//! need no further work. Any other row is a possible duplicate and sets a bit in a Bloom filter. The conversion pass
//! collects the values of all rows that match the filter, sorts them by series, time and line, and compares neighbours.

use std::collections::HashMap;
use std::fmt;
use std::ops::RangeInclusive;

use chrono::{Datelike, Timelike, Weekday};
use foldhash::fast::RandomState;
use points::calendar::HOUR_NS;
use points::line_protocol::FieldValue;

use super::CsvError;
use super::external_sort::{ExternalSorter, SortEntry};
use super::series::hash;
use super::time::{ParsedTime, TimeZoneSpec};

/// The maximum number of series whose time range is tracked. Every row of any other series is a possible duplicate.
const MAX_TRACKED_SERIES: usize = 1 << 17;
const FILTER_WORDS: usize = 1 << 18;
const SORTER_CAPACITY: usize = 1 << 17;

/// How the rows of a file overlap.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OverwriteStats {
    /// The number of rows with the series and time of an earlier row.
    pub merged_rows: u64,
    /// How many of the merged rows set a field that an earlier row already set.
    pub replacing_rows: u64,
    pub replaced_values: u64,
    /// The rows that replace a value with a different one, so that the earlier value is lost.
    pub conflicts: Option<RowConflicts>,
}

/// Rows that replace values of earlier rows with different ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowConflicts {
    pub rows: u64,
    /// The line numbers of the first such row and of the row that it replaces.
    first_lines: (u64, u64),
    pub(super) cause: ConflictCause,
}

/// The likely reason for conflicts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConflictCause {
    MissingTags,
    NoTimeOfDay,
    ClockChange,
}

impl fmt::Display for RowConflicts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (line, earlier_line) = self.first_lines;
        match self.rows {
            1 => write!(f, "1 row has")?,
            rows => write!(f, "{rows} rows have")?,
        }
        write!(
            f,
            " the time and tags of an earlier row but different values: line {line} replaces line {earlier_line}. "
        )?;
        f.write_str(match self.cause {
            ConflictCause::MissingTags => "If a column distinguishes these rows, name it with --tags",
            ConflictCause::NoTimeOfDay => {
                "All times are at midnight: if another column has the time of day, add it to --time, and if one identifies the series, add it to --tags"
            }
            ConflictCause::ClockChange => {
                "This looks like the hour that is repeated when clocks are set back: name the zone of the times with --timezone. If a column distinguishes these rows instead, name it with --tags"
            }
        })
    }
}

/// The set of points that may occur in more than one row. It has false positives, but no false negatives.
#[derive(Default)]
pub(super) struct DuplicateFilter {
    ranges: HashMap<u64, RangeInclusive<i64>, RandomState>,
    /// The Bloom filter. Empty until the first possible duplicate.
    filter: Vec<u64>,
}

impl DuplicateFilter {
    pub(super) fn observe(&mut self, series: u64, parsed_time: ParsedTime) {
        match parsed_time {
            ParsedTime::Exact(time) => self.observe_time(series, time),
            // It is not known until the end of the first pass which of the two times is meant.
            ParsedTime::Repeated { earlier, later, .. } => {
                self.insert(series, earlier);
                self.insert(series, later);
            }
        }
    }

    fn observe_time(&mut self, series: u64, time: i64) {
        let has_capacity = self.ranges.len() < MAX_TRACKED_SERIES;
        match self.ranges.get_mut(&series) {
            Some(range) if !range.contains(&time) => {
                *range = time.min(*range.start())..=time.max(*range.end());
            }
            None if has_capacity => drop(self.ranges.insert(series, time..=time)),
            _ => self.insert(series, time),
        }
    }

    fn insert(&mut self, series: u64, time: i64) {
        self.filter.resize(FILTER_WORDS, 0);
        let (word, bit) = filter_position(series, time);
        self.filter[word] |= bit;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.filter.is_empty()
    }

    pub(super) fn contains(&self, series: u64, time: i64) -> bool {
        let (word, bit) = filter_position(series, time);
        self.filter.get(word).is_some_and(|word| word & bit != 0)
    }
}

fn filter_position(series: u64, time: i64) -> (usize, u64) {
    let hash = hash((series, time));
    ((hash >> 6) as usize % FILTER_WORDS, 1 << (hash % 64))
}

/// Collects the values of possibly duplicate rows and counts the overwrites among them.
pub(super) struct OverwriteCounter(ExternalSorter);

impl OverwriteCounter {
    pub(super) fn new() -> Self {
        Self(ExternalSorter::new(SORTER_CAPACITY))
    }

    pub(super) fn push(
        &mut self,
        series: u64,
        time: i64,
        line: u64,
        values: &[(&str, FieldValue<'_>)],
    ) -> Result<(), CsvError> {
        for (field, value) in values {
            let value = match *value {
                FieldValue::Float(value) => hash((0_u8, value.to_bits())),
                FieldValue::Integer(value) => hash((1_u8, value)),
                FieldValue::Unsigned(value) => hash((2_u8, value)),
                FieldValue::Boolean(value) => hash((3_u8, value)),
                FieldValue::String(value) => hash((4_u8, value)),
            };
            let entry = [series, time.cast_unsigned(), line, hash(field), value];
            self.0.push(entry).map_err(CsvError::TemporaryFile)?;
        }
        Ok(())
    }

    /// Compares the rows. `has_time_of_day` is false if all times of the file are at midnight.
    pub(super) fn finish(
        self,
        zone: TimeZoneSpec,
        has_time_of_day: bool,
    ) -> Result<OverwriteStats, CsvError> {
        let mut comparison = RowComparison::default();
        self.0
            .finish(|entry| comparison.add(entry, zone))
            .map_err(CsvError::TemporaryFile)?;
        let cause = if !has_time_of_day {
            ConflictCause::NoTimeOfDay
        } else if comparison.has_unexplained_conflict || matches!(zone, TimeZoneSpec::Named(_)) {
            ConflictCause::MissingTags
        } else {
            ConflictCause::ClockChange
        };
        let rows = comparison.conflicting_rows;
        Ok(OverwriteStats {
            conflicts: comparison.first_conflict.map(|first_lines| RowConflicts {
                rows,
                first_lines,
                cause,
            }),
            ..comparison.counts
        })
    }
}

/// Compares values that arrive sorted by series, time and line.
#[derive(Default)]
struct RowComparison {
    counts: OverwriteStats,
    conflicting_rows: u64,
    first_conflict: Option<(u64, u64)>,
    /// True if there is a conflict that no clock change explains.
    has_unexplained_conflict: bool,
    point: Option<(u64, u64)>,
    /// The value and the line of each field of the current point.
    fields: HashMap<u64, (u64, u64), RandomState>,
    line: u64,
    last_replacing_line: u64,
    last_conflicting_line: u64,
    last_conflict: Option<Conflict>,
}

/// Two rows with different values for one field of a point.
#[derive(Clone, Copy)]
struct Conflict {
    series: u64,
    field: u64,
    time: u64,
    earlier_line: u64,
    line: u64,
}

impl Conflict {
    /// Returns true if two conflicts are in the same hour, but one is complete before the other begins. When clocks
    /// are set back, all times of the hour occur once before any of them occurs again.
    fn rules_out_clock_change(self, other: Self) -> bool {
        (self.series, self.field) == (other.series, other.field)
            && self.time.abs_diff(other.time) < HOUR_NS.cast_unsigned()
            && self.earlier_line.max(other.earlier_line) >= self.line.min(other.line)
    }
}

impl RowComparison {
    fn add(&mut self, [series, time, line, field, value]: SortEntry, zone: TimeZoneSpec) {
        if self.point.replace((series, time)) != Some((series, time)) {
            self.fields.clear();
            // `clear` takes time proportional to the capacity, so shrink the map after a point with very many fields.
            self.fields.shrink_to(1024);
        } else if line != self.line {
            self.counts.merged_rows += 1;
        }
        self.line = line;
        let Some((earlier_value, earlier_line)) = self.fields.insert(field, (value, line)) else {
            return;
        };
        self.counts.replaced_values += 1;
        if std::mem::replace(&mut self.last_replacing_line, line) != line {
            self.counts.replacing_rows += 1;
        }
        if value != earlier_value
            && std::mem::replace(&mut self.last_conflicting_line, line) != line
        {
            self.conflicting_rows += 1;
            let lines = (line, earlier_line);
            self.first_conflict = Some(self.first_conflict.map_or(lines, |first| first.min(lines)));
            let conflict = Conflict {
                series,
                field,
                time,
                earlier_line,
                line,
            };
            let previous = self.last_conflict.replace(conflict);
            self.has_unexplained_conflict |= !may_be_clock_change(zone.local(time.cast_signed()))
                || previous.is_some_and(|previous| previous.rules_out_clock_change(conflict));
        }
    }
}

/// Returns true if clocks may have been set back at this local time. Almost all countries do that early on a Sunday in
/// their autumn.
fn may_be_clock_change(local: chrono::NaiveDateTime) -> bool {
    local.weekday() == Weekday::Sun && local.hour() <= 3 && matches!(local.month(), 3 | 4 | 9..=11)
}
