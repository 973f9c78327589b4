//! Finds the cells within which the rows of a scan cannot be told apart, except by their fields.
//!
//! A cell holds the rows with the same tags in one stretch of time. Any function of tags and constants has one value in
//! a cell. A comparison of `time` with a constant has one if a cell ends at that constant, and a rounded time has one if
//! the cell lies within its bucket. Only UTC is known here. The date in another zone is taken to have one value in each
//! hour, which `zones` checks afterwards.
//!
//! A filter may also require that a field is not null. It then passes a cell if any of its rows has the field.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use sql_protocol::Period;

use super::constant::{Constant, base_type};
use super::step::{kind, text};
use super::time::{self, Comparison, TimeExpression, rounding_step};

const SECOND: i64 = time::SECOND as i64;
const MILLISECOND: i64 = SECOND / 1000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
/// Outside the range from 1970 to this time, rounding wraps around or goes up.
const REGULAR_END: i64 = time::DATE_TIME_END as i64;
const CUTS_MAX: usize = 256;

/// How a column varies within a cell.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) enum Variation {
    #[default]
    Unknown,
    /// The field with this column index.
    Field(u32),
    /// Whether that field is null.
    IsNull(u32),
    HasValue(u32),
    /// A condition that fails where that field is null, and has one value in the other rows of each cell.
    Requires(u32),
    /// The time in UTC, rounded down to a multiple of this many nanoseconds.
    Time(i64),
    /// It has one value in each cell.
    Uniform,
    Constant(Constant),
    /// A constant interval, with what it does in `toStartOfInterval`.
    Interval(Rounding),
    /// A constant interval of milliseconds, in nanoseconds. It rounds down only a time without finer digits.
    Milliseconds(i64),
}

/// What a function makes of a time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Rounding {
    /// Its result changes only at multiples of this many nanoseconds.
    grid_ns: i64,
    /// Its result is the last such multiple.
    is_floor: bool,
    /// Its result depends only on the date, in whichever time zone.
    is_of_date: bool,
}

impl Rounding {
    const CALENDAR: Self = Self {
        grid_ns: DAY,
        is_floor: false,
        is_of_date: true,
    };
    const START_OF_DAY: Self = Self {
        is_floor: true,
        ..Self::CALENDAR
    };
    /// Its result changes only on the hour.
    const HOURLY: Self = Self {
        grid_ns: HOUR,
        is_floor: false,
        is_of_date: false,
    };

    fn floor(grid_ns: i64) -> Self {
        Self {
            grid_ns,
            is_floor: true,
            is_of_date: false,
        }
    }

    fn from_interval(unit: &str, length: i128) -> Option<Self> {
        let length = i64::try_from(length).ok().filter(|length| *length > 0)?;
        Some(match unit {
            "Second" | "Minute" => Self::floor(length),
            "Hour" if DAY % length == 0 => Self::floor(length),
            // These start again at midnight.
            "Hour" => Self::HOURLY,
            "Day" if length == DAY => Self::START_OF_DAY,
            "Day" | "Week" | "Month" | "Quarter" | "Year" => Self::CALENDAR,
            _ => return None,
        })
    }

    /// `others` are the function's arguments besides the time, which is a multiple of `inner_ns`.
    fn from_call(function: &str, inner_ns: i64, mut others: &[&Variation]) -> Option<Self> {
        if let [rest @ .., Variation::Constant(Constant::String(zone))] = others
            && zone == "UTC"
        {
            others = rest;
        }
        let length = match (function, others) {
            ("toStartOfInterval", [Variation::Interval(rounding)]) => return Some(*rounding),
            ("toStartOfInterval", [Variation::Milliseconds(length)]) if inner_ns == MILLISECOND => {
                return Some(Self::floor(*length));
            }
            ("toDateTime", []) | ("toDateTime64", [Variation::Constant(Constant::Integer(0))]) => {
                return Some(Self::floor(SECOND));
            }
            ("toDateTime64", [Variation::Constant(Constant::Integer(3))]) => {
                return Some(Self::floor(MILLISECOND));
            }
            ("CAST", [Variation::Constant(Constant::String(name))])
                if name.eq_ignore_ascii_case("date") || name == "Date32" =>
            {
                return Some(Self::CALENDAR);
            }
            ("toDate" | "toDate32", [])
            | ("toStartOfWeek", [Variation::Constant(Constant::Integer(_))]) => {
                return Some(Self::CALENDAR);
            }
            ("dateTrunc", [Variation::Constant(unit)]) => rounding_step(function, &[unit])?,
            (_, []) => rounding_step(function, &[])?,
            _ => return None,
        };
        match i64::try_from(length).ok()? {
            // The lengths of the shortest units are not exact.
            ..MINUTE => None,
            length @ MINUTE..DAY => Some(Self::floor(length)),
            DAY => Some(Self::START_OF_DAY),
            _ => Some(Self::CALENDAR),
        }
    }
}

/// Where cells begin.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Cells {
    /// At each multiple of this many nanoseconds; 0 for none.
    pub bucket_ns: i64,
    /// At each of these times.
    cuts: BTreeSet<i64>,
    /// Whether a time is rounded, which is understood only in the regular range.
    is_rounded: bool,
    /// The time zones whose days must begin on the hour.
    pub zones: BTreeSet<String>,
    /// The fields that a filter requires. Cells can serve only the aggregates that skip the rows without them.
    pub required_fields: BTreeSet<u32>,
}

impl Cells {
    /// Returns true if cells are large enough to make up for planning a second time.
    pub fn are_worthwhile(&self) -> bool {
        (self.bucket_ns == 0 || self.bucket_ns >= MINUTE) && self.cuts.len() <= CUTS_MAX
    }

    /// Makes these cells fit into the other ones, too.
    pub fn refine(&mut self, other: &Self) {
        self.bucket_ns = greatest_common_divisor(self.bucket_ns, other.bucket_ns);
        self.cuts.extend(&other.cuts);
        self.is_rounded |= other.is_rounded;
        self.zones.extend(other.zones.iter().cloned());
        self.required_fields.extend(&other.required_fields);
    }

    /// As [`Self::make_uniform`] for the condition of a filter, which may also require a field.
    pub fn fit_filter(&mut self, condition: &Variation) -> Option<()> {
        match condition {
            Variation::HasValue(field) | Variation::Requires(field) => {
                self.required_fields.insert(*field);
                Some(())
            }
            _ => self.make_uniform(condition),
        }
    }

    /// Makes the cells so small that a column has one value in each. Returns `None` if no size is known to do that.
    pub fn make_uniform(&mut self, column: &Variation) -> Option<()> {
        match column {
            Variation::Unknown
            | Variation::Field(_)
            | Variation::IsNull(_)
            | Variation::HasValue(_)
            | Variation::Requires(_) => return None,
            Variation::Time(grid_ns) => {
                self.bucket_ns = greatest_common_divisor(self.bucket_ns, *grid_ns);
            }
            Variation::Uniform
            | Variation::Constant(_)
            | Variation::Interval(_)
            | Variation::Milliseconds(_) => {}
        }
        Some(())
    }

    /// The result of a constant or a function in a plan. The cells shrink as far as it requires.
    pub fn compute(&mut self, action: &Json, arguments: &[&Variation]) -> Option<Variation> {
        let function = text(action, "Function");
        let result_type = text(action, "Result Type");

        if kind(action) == "COLUMN" {
            let unit = base_type(result_type).strip_prefix("Interval");
            let constant = match Constant::parse(text(action, "Result Name"), result_type) {
                // The constant counts each millisecond as a second.
                Some(Constant::Interval(length @ 1..)) if unit == Some("Millisecond") => {
                    i64::try_from(length / 1000)
                        .ok()
                        .map(Variation::Milliseconds)
                }
                Some(Constant::Interval(length)) => unit
                    .and_then(|unit| Rounding::from_interval(unit, length))
                    .map(Variation::Interval),
                constant => constant.map(Variation::Constant),
            };
            return Some(constant.unwrap_or(Variation::Uniform));
        }

        match (function, arguments) {
            (
                "getSubcolumn",
                [
                    Variation::Field(column),
                    Variation::Constant(Constant::String(name)),
                ],
            ) if name == "null" => {
                return Some(Variation::IsNull(*column));
            }
            ("isNull", [Variation::Field(column)]) => return Some(Variation::IsNull(*column)),
            ("not", [Variation::IsNull(column)]) | ("isNotNull", [Variation::Field(column)]) => {
                return Some(Variation::HasValue(*column));
            }
            ("and", _) => return self.conjunction(arguments),
            // Its effect depends on the number of rows.
            _ if function.starts_with("sleep") => return None,
            _ => {}
        }

        let known = self.compare(function, arguments);
        known
            .or_else(|| self.round(function, arguments, result_type))
            .or_else(|| {
                (arguments.iter()).try_for_each(|argument| self.make_uniform(argument))?;
                Some(Variation::Uniform)
            })
    }

    fn conjunction(&mut self, conditions: &[&Variation]) -> Option<Variation> {
        let mut required = None;
        for condition in conditions {
            match condition {
                Variation::HasValue(field) | Variation::Requires(field) => {
                    if *required.get_or_insert(*field) != *field {
                        return None;
                    }
                }
                _ => self.make_uniform(condition)?,
            }
        }
        Some(required.map_or(Variation::Uniform, Variation::Requires))
    }

    fn compare(&mut self, function: &str, arguments: &[&Variation]) -> Option<Variation> {
        let comparison = match function {
            "notEquals" => Comparison::Equal,
            _ => Comparison::from_function(function)?,
        };
        let (grid_ns, comparison, constant) = match arguments {
            [Variation::Time(grid_ns), Variation::Constant(constant)] => {
                (*grid_ns, comparison, constant)
            }
            [Variation::Constant(constant), Variation::Time(grid_ns)] => {
                (*grid_ns, comparison.flipped(), constant)
            }
            _ => return None,
        };
        let time = TimeExpression::column(false).exact_time(constant)?;
        let (start, end) = match (grid_ns, constant) {
            (1, _) => (time, time.checked_add(1)?),
            (SECOND, Constant::Instant(_)) if (0..REGULAR_END).contains(&time) => {
                (time - time % SECOND, time - time % SECOND + SECOND)
            }
            _ => return None,
        };
        match comparison {
            Comparison::Less | Comparison::GreaterOrEqual if start == time => {
                self.cuts.extend([start]);
            }
            Comparison::Equal => self.cuts.extend([start, end]),
            _ => self.cuts.extend([end]),
        }
        Some(Variation::Uniform)
    }

    fn round(
        &mut self,
        function: &str,
        arguments: &[&Variation],
        result_type: &str,
    ) -> Option<Variation> {
        let mut others = arguments.to_vec();
        let position = usize::from(function == "dateTrunc");
        let Variation::Time(inner_ns) = **arguments.get(position)? else {
            return None;
        };
        others.remove(position);
        let Rounding {
            grid_ns, is_floor, ..
        } = Rounding::from_call(function, inner_ns, &others)
            .or_else(|| self.round_to_local_date(function, inner_ns, &others))?;
        if grid_ns % inner_ns != 0 {
            return None;
        }
        self.is_rounded = true;
        let rounded = Variation::Time(grid_ns);
        if is_floor && base_type(result_type).starts_with("DateTime") {
            return Some(rounded);
        }
        self.make_uniform(&rounded).map(|()| Variation::Uniform)
    }

    /// As [`Rounding::from_call`], for a function of the date in the time zone that is its last argument.
    fn round_to_local_date(
        &mut self,
        function: &str,
        inner_ns: i64,
        others: &[&Variation],
    ) -> Option<Rounding> {
        let [rest @ .., Variation::Constant(Constant::String(zone))] = others else {
            return None;
        };
        // A time that is rounded to minutes already has one value in cells that are worthwhile, in any zone.
        if inner_ns >= MINUTE || !Rounding::from_call(function, inner_ns, rest)?.is_of_date {
            return None;
        }

        self.zones.insert(zone.clone());
        Some(Rounding::HOURLY)
    }

    pub fn periods(&self) -> Vec<Period> {
        let mut starts = self.cuts.clone();
        starts.insert(i64::MIN);
        if self.is_rounded {
            starts.extend([0, REGULAR_END]);
        }
        let ends = starts.iter().skip(1).map(|next| next - 1).chain([i64::MAX]);
        let period = |(&min_time, max_time): (&i64, i64)| {
            let is_regular = !self.is_rounded || (0..REGULAR_END).contains(&min_time);
            Period {
                min_time,
                max_time,
                bucket_ns: if is_regular { self.bucket_ns } else { 1 },
            }
        };
        starts.iter().zip(ends).map(period).collect()
    }
}

fn greatest_common_divisor(a: i64, b: i64) -> i64 {
    match b {
        0 => a,
        _ => greatest_common_divisor(b, a % b),
    }
}
