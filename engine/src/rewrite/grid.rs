//! The grid of a key of `WITH FILL`: the buckets to which it rounds the column `time`.
//!
//! ClickHouse computes every bucket here, since other code could treat a change of the clocks in another way. Times are
//! nanoseconds since 1970, and a date is its midnight in UTC.

use std::ops::Range;

use sql_protocol::EngineError;
use sql_syntax::quote_string;

use super::Rewriter;
use super::interval::{DAY, SECOND};
use super::key_search::{Search, TIME};
use super::outline::{Select, Span};

/// A bound of `WITH FILL`.
#[derive(Clone, Copy)]
pub(super) enum Bound {
    Instant(i64),
    /// A date without a time. It begins at midnight in the zone of the buckets.
    Date(i64),
}

pub(super) struct Grid {
    /// The key, as an expression of [`TIME`].
    rounding: String,
    /// A token at which the names in `rounding` are known.
    position: usize,
    /// `None` if the key is a date.
    zone: Option<String>,
    data_type: String,
    /// Bounds that the column keeps in all rows, as conditions on [`TIME`].
    conditions: Vec<String>,
}

impl Grid {
    /// Returns `None` unless the key does nothing but round the column.
    pub fn for_key(
        rewriter: &mut Rewriter<'_>,
        select: &Select,
        key: Span,
    ) -> Result<Option<Self>, EngineError> {
        let mut search = Search::new(rewriter, key.start);
        let Some(rounding) = search.expression(select, key) else {
            return Ok(None);
        };
        let mut grid = Self {
            rounding,
            position: search.position,
            conditions: search.conditions(select),
            zone: None,
            data_type: String::new(),
        };

        let Some(data_type) = grid.ask(rewriter, "toTypeName(_bucket)", &instant(DAY))? else {
            return Ok(None);
        };
        if data_type.contains("DateTime") {
            grid.zone = grid.ask(rewriter, "timezoneOf(_bucket)", &instant(DAY))?;
        }
        grid.data_type = data_type;
        Ok(Some(grid))
    }

    /// Selects something of `_bucket`, which is the bucket of each of `times`.
    fn ask(
        &self,
        rewriter: &mut Rewriter<'_>,
        selected: &str,
        times: &str,
    ) -> Result<Option<String>, EngineError> {
        let buckets = format!(
            "SELECT {} AS _bucket FROM (SELECT {times} AS {TIME})",
            self.rounding
        );
        let query = rewriter.query_at(self.position, &format!("{selected} FROM ({buckets})"));
        Ok(rewriter.ask(query)?.map(|row| row.trim_end().to_owned()))
    }

    fn bucket(&self, rewriter: &mut Rewriter<'_>, time: i64) -> Result<Option<i64>, EngineError> {
        let answer = self.ask(rewriter, &nanoseconds("_bucket"), &instant(time))?;
        Ok(answer.and_then(|text| text.parse().ok()))
    }

    /// Reads a constant bound. One with a time means what it means in a comparison with the column.
    pub fn bound(
        &self,
        rewriter: &mut Rewriter<'_>,
        span: Span,
    ) -> Result<Option<Bound>, EngineError> {
        let Some((data_type, text)) = rewriter.evaluate(span.clone())? else {
            return Ok(None);
        };
        let is_text = data_type.contains("String");
        let is_date = (data_type.contains("Date") && !data_type.contains("DateTime"))
            || (is_text && text.contains('-') && text.len() <= "2000-01-01".len());
        // A number counts days if the key is a date.
        if !is_text && !data_type.contains("Date") && self.zone.is_none() {
            return Ok(None);
        }

        let mut value = rewriter.text(span.clone());
        if is_date {
            let zone = quote_string(self.zone.as_deref().unwrap_or("UTC"));
            value = format!("toDateTime64(toDate32({value}), 9, {zone})");
        }
        let answer = rewriter.ask(rewriter.query_at(span.start, &nanoseconds(&value)))?;
        let time = answer.and_then(|row| row.trim().parse().ok());
        Ok(if is_date && self.zone.is_none() {
            time.map(Bound::Date)
        } else {
            time.map(Bound::Instant)
        })
    }

    /// The bucket that holds the bound.
    pub fn floor(
        &self,
        rewriter: &mut Rewriter<'_>,
        bound: Bound,
    ) -> Result<Option<i64>, EngineError> {
        match bound {
            Bound::Instant(time) => self.bucket(rewriter, time),
            // In any zone, the first or the last instant of a day in UTC has the same date.
            Bound::Date(date) => match self.bucket(rewriter, date.saturating_add(DAY - 1))? {
                Some(start) if start > date => self.bucket(rewriter, date),
                start => Ok(start),
            },
        }
    }

    /// A value of the key's type that lies after the same buckets as the bound does.
    pub fn ceiling(
        &self,
        rewriter: &mut Rewriter<'_>,
        bound: Bound,
    ) -> Result<Option<i64>, EngineError> {
        match bound {
            Bound::Date(date) => Ok(Some(date)),
            Bound::Instant(time) if self.zone.is_some() => {
                let resolution = resolution_ns(&self.data_type);
                let missing = (resolution - time.rem_euclid(resolution)) % resolution;
                Ok(time.checked_add(missing))
            }
            Bound::Instant(time) => {
                let last = self.bucket(rewriter, time.saturating_sub(1))?;
                Ok(last.and_then(|start| start.checked_add(DAY)))
            }
        }
    }

    /// The part of `times` in which the buckets of the rows lie, as far as the constant bounds in `WHERE` tell.
    pub fn times_of_rows(
        &self,
        rewriter: &mut Rewriter<'_>,
        mut times: Range<i64>,
    ) -> Result<Range<i64>, EngineError> {
        // A bound may be on a rounded time, so ClickHouse tries it on both ends of each day, and then of each half hour
        // in the days that are left.
        for cell in [DAY, 1800 * SECOND] {
            for condition in &self.conditions {
                let cells = format!(
                    "numbers({}, {})",
                    times.start / cell,
                    (times.end - times.start).max(0) / cell
                );
                let ends = format!("toInt64(number * {cell} + arrayJoin([0, {}]))", cell - 1);
                let samples = format!(
                    "SELECT number, fromUnixTimestamp64Nano({ends}, 'UTC') AS {TIME} FROM {cells}"
                );
                let query = format!(
                    "min(number), max(number) FROM ({samples}) WHERE {condition} HAVING count() > 0"
                );

                let answer = rewriter
                    .ask(rewriter.query_at(self.position, &query))?
                    .unwrap_or_default();
                let cells: Vec<i64> = answer.split_whitespace().flat_map(str::parse).collect();
                if let [first, last] = cells[..] {
                    times = first * cell..(last + 1) * cell;
                }
            }
        }

        let start = self.bucket(rewriter, times.start)?;
        Ok(start.unwrap_or(times.start)..times.end)
    }

    /// Returns true if a step that leads from bucket to bucket misses one between two times, because the clocks change.
    pub fn is_left_by(
        &self,
        rewriter: &mut Rewriter<'_>,
        step: &str,
        start: i64,
        end: i64,
    ) -> Result<bool, EngineError> {
        let Some(zone) = self.zone.as_deref().filter(|zone| *zone != "UTC") else {
            return Ok(false);
        };

        // Each half hour from two days before a change until two days after it.
        let offset = |day: &str| {
            format!(
                "timeZoneOffset(toDateTime64({day} * 86400, 0, {}))",
                quote_string(zone)
            )
        };
        let days = format!(
            "range({}, {})",
            (start / DAY - 2).max(0),
            (end / DAY + 2).max(0)
        );
        let changes = format!(
            "arrayFilter(day -> {} != {}, {days})",
            offset("day"),
            offset("(day + 1)")
        );
        let seconds = format!("arrayJoin({changes}) * 86400 + arrayJoin(range(-96, 144)) * 1800");
        let times = format!("toDateTime64({seconds}, 9, 'UTC')");

        let next = format!("toDateTime64(_bucket + ({step}), 9, 'UTC')");
        let is_on_grid = format!(
            "arrayMap({TIME} -> {} = {TIME}, [{next}])[1]",
            self.rounding
        );
        let is_filled = format!(
            "least({bucket}, {next}) >= {start} AND greatest({bucket}, {next}) <= {end} AND {next} != {end}",
            bucket = nanoseconds("_bucket"),
            next = nanoseconds(&next),
        );
        let verdict =
            format!("max({is_on_grid} AS _is_on_grid) AND max(NOT _is_on_grid AND {is_filled})");
        Ok(self.ask(rewriter, &verdict, &times)?.as_deref() == Some("1"))
    }
}

/// A constant of the type of the column.
pub(super) fn instant(time: i64) -> String {
    format!("fromUnixTimestamp64Nano(toInt64({time}), 'UTC')")
}

fn nanoseconds(time: &str) -> String {
    format!("toUnixTimestamp64Nano(toDateTime64({time}, 9, 'UTC'))")
}

/// The smallest step of a type. One that is unknown counts as a date.
pub(super) fn resolution_ns(data_type: &str) -> i64 {
    let scale = data_type.split_once("DateTime64(");
    match scale.and_then(|(_, rest)| rest.chars().next()?.to_digit(10)) {
        Some(digits) => SECOND / 10_i64.pow(digits),
        None if data_type.contains("DateTime") => SECOND,
        None => DAY,
    }
}
