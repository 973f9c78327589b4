//! Converts a column of timestamps, dates, numbers or texts to the times of points.

use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_schema::{DataType, Schema, TimeUnit};
use chrono::DateTime;
use points::calendar::DAY_NS;

use super::ColumnarError;
use super::series::RowSeries;
use super::values::{cast, with_texts};
use crate::csv::{
    DateOrder, ParsedTime, RepeatedHours, TimeError, TimeFormat, TimeOccurrence, TimeZoneSpec,
    excerpt, zone_in_header,
};
use crate::{CsvError, CsvOptions, RowError};

/// Spark writes instants in nanoseconds, in a type that does not say that they are in UTC.
const SPARK_KEY: &str = "org.apache.spark.version";

/// The time of each row, which means nothing for the rejected ones, and those with their numbers.
type RowTimes = (Vec<i64>, Vec<(u64, RowError)>);

enum Notation {
    /// Whole numbers of so many nanoseconds.
    Count(i64),
    Text(TimeFormat),
    /// Texts for which no option gives a format. Only a whole year at their start leaves no doubt about the order.
    YearFirst,
}

pub(super) struct TimeReader {
    column: String,
    notation: Notation,
    /// UTC if the times are instants.
    zone: TimeZoneSpec,
    repeated_hours: RepeatedHours,
    /// The occurrence of a repeated hour that the order of rows does not settle.
    default_occurrence: Option<TimeOccurrence>,
}

impl TimeReader {
    pub(super) fn new(
        schema: &Schema,
        index: usize,
        options: &CsvOptions,
    ) -> Result<Self, ColumnarError> {
        let field = schema.field(index);
        if field.extension_type_name() == Some("pandas.period") {
            return Err(ColumnarError::Periods(field.name().clone()));
        }
        let unit = options.explicit_unit()?;
        let format = options.explicit_format()?.or(unit.map(TimeFormat::Unix));

        let (notation, is_local) = match (field.data_type(), format) {
            (DataType::Timestamp(unit, zone), _) => {
                let is_spark_instant =
                    *unit == TimeUnit::Nanosecond && schema.metadata().contains_key(SPARK_KEY);
                (
                    Notation::Count(unit_ns(*unit)),
                    zone.is_none() && !is_spark_instant,
                )
            }
            (DataType::Date32, _) => (Notation::Count(DAY_NS), true),
            (DataType::Date64, _) => (Notation::Count(unit_ns(TimeUnit::Millisecond)), true),
            (integer, Some(TimeFormat::Unix(unit))) if integer.is_integer() => {
                (Notation::Count(unit), false)
            }
            (number, None) if number.is_numeric() => {
                return Err(ColumnarError::TimeUnit(field.name().clone()));
            }
            (_, Some(format)) => (Notation::Text(format), true),
            (_, None) => (Notation::YearFirst, true),
        };
        let lacks_zone =
            is_local && options.zone.is_none() && matches!(notation, Notation::Count(_));
        if let Some(doubt) = zone_in_header(field.name()).filter(|_| lacks_zone) {
            return Err(doubt.into());
        }

        Ok(Self {
            column: field.name().clone(),
            notation,
            zone: options
                .explicit_zone()?
                .filter(|_| is_local)
                .unwrap_or(TimeZoneSpec::UTC),
            repeated_hours: RepeatedHours::default(),
            default_occurrence: options.ambiguous_time,
        })
    }

    /// Returns true if [`Self::observe`] must see all rows before they are read, because clocks may be set back.
    pub(super) fn may_repeat(&self) -> bool {
        matches!(self.zone, TimeZoneSpec::Named(_)) || !matches!(self.notation, Notation::Count(_))
    }

    pub(super) fn observe(
        &mut self,
        array: &ArrayRef,
        series: &[u64],
        first_row: u64,
    ) -> Result<(), ColumnarError> {
        let mut hours = std::mem::take(&mut self.repeated_hours);
        self.parse(array, |row, time| {
            if let Ok(time) = time {
                hours.observe(series[row], first_row + row as u64, time);
            }
        })?;
        self.repeated_hours = hours;
        Ok(())
    }

    pub(super) fn check_repeated_hours(&self) -> Result<(), CsvError> {
        match self.repeated_hours.first_unresolved_line() {
            Some(line) if self.default_occurrence.is_none() => Err(CsvError::RepeatedHour { line }),
            _ => Ok(()),
        }
    }

    pub(super) fn read(
        &self,
        array: &ArrayRef,
        series: &RowSeries,
        first_row: u64,
    ) -> Result<RowTimes, ColumnarError> {
        let mut times = Vec::with_capacity(array.len());
        let mut rejected = Vec::new();
        let mut hashes = None;

        self.parse(array, |row, time| {
            let number = first_row + row as u64;
            times.push(match time {
                Ok(ParsedTime::Exact(time)) => time,
                Ok(ParsedTime::Repeated { earlier, later, .. }) => {
                    let series = hashes.get_or_insert_with(|| series.hashes())[row];
                    let occurrence = self
                        .repeated_hours
                        .occurrence(series, number)
                        .or(self.default_occurrence);
                    if occurrence == Some(TimeOccurrence::Later) {
                        later
                    } else {
                        earlier
                    }
                }
                Err(error) => {
                    rejected.push((number, error));
                    0
                }
            });
        })?;
        Ok((times, rejected))
    }

    /// Passes the time of each row to `consume`, with the row's index.
    fn parse(
        &self,
        array: &ArrayRef,
        mut consume: impl FnMut(usize, Result<ParsedTime, RowError>),
    ) -> Result<(), ColumnarError> {
        match &self.notation {
            Notation::Count(unit) => {
                let counts = cast(array, &DataType::Int64, &self.column)?;
                for (row, count) in counts.as_primitive::<Int64Type>().iter().enumerate() {
                    consume(
                        row,
                        count
                            .ok_or(RowError::NoTime)
                            .and_then(|count| self.resolve(count, *unit)),
                    );
                }
                Ok(())
            }
            text_notation => with_texts(array, &self.column, |texts| {
                for (row, text) in texts.iter().enumerate() {
                    let parse = |text: &str| {
                        let has_year = text.bytes().take_while(u8::is_ascii_digit).count() >= 4;
                        let parsed = match text_notation {
                            Notation::Text(format) => format.parse(text, self.zone),
                            _ if has_year => {
                                TimeFormat::Date(DateOrder::Ymd).parse(text, self.zone)
                            }
                            _ => Err(TimeError::Unreadable),
                        };
                        parsed.map_err(|error| row_error(error, text))
                    };
                    consume(
                        row,
                        text.map(str::trim).ok_or(RowError::NoTime).and_then(parse),
                    );
                }
            }),
        }
    }

    fn resolve(&self, count: i64, unit: i64) -> Result<ParsedTime, RowError> {
        let time = count.checked_mul(unit).ok_or(RowError::TimeOutOfRange)?;
        if self.zone == TimeZoneSpec::UTC {
            return Ok(ParsedTime::Exact(time));
        }
        let local = DateTime::from_timestamp_nanos(time).naive_utc();
        self.zone
            .resolve(local, None)
            .map_err(|error| row_error(error, &local.to_string()))
    }
}

fn row_error(error: TimeError, text: &str) -> RowError {
    match error {
        TimeError::Nonexistent => RowError::NonexistentTime(excerpt(text)),
        TimeError::Unreadable | TimeError::WrongAbbreviation => {
            RowError::InvalidTime(excerpt(text))
        }
    }
}

fn unit_ns(unit: TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => 1_000_000_000,
        TimeUnit::Millisecond => 1_000_000,
        TimeUnit::Microsecond => 1000,
        TimeUnit::Nanosecond => 1,
    }
}
