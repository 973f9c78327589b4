//! Finds the format that parses all times in a file, and tracks the order of these times.
//!
//! The format is not certain until the end of the file. Until then, each remaining candidate format tracks the order of
//! the times as it parses them, which avoids a second pass. Usually only one candidate survives the first row.

use chrono::{NaiveTime, Utc};

use super::date::DateOrder;
use super::improbable;
use super::period::PeriodDetector;
use super::year_first::YearFirstCheck;
use super::zone::{ParsedTime, TimeError, TimeZoneSpec};
use super::{RepeatedHours, SECOND_NS, TimeFormat, TimePattern, names_utc, plausible_coarse_unit};
use crate::csv::error::ExampleCell;
use crate::csv::overwrites::DuplicateFilter;
use crate::csv::row_buffer::RowBuffer;
use crate::csv::series::hash;
use crate::csv::table::CsvTable;
use crate::csv::{CsvError, CsvOptions};

/// Parses the times of a file.
pub struct TimeParser {
    /// The format from the options, or the detected one.
    format: TimeFormat,
    is_from_options: bool,
    /// The format of a `dateTime` column without a layout.
    annotated_default: TimeFormat,
}

impl TimeParser {
    /// The format that an annotation declares for a table, unless the options override it.
    fn declared_format<'a>(&'a self, table: &'a CsvTable) -> Option<&'a TimeFormat> {
        if self.is_from_options {
            return None;
        }
        match table.time_format()? {
            TimeFormat::DateOrUnix(_) => Some(&self.annotated_default),
            format => Some(format),
        }
    }

    fn assumes_day_first(&self) -> bool {
        !self.is_from_options && self.format == TimeFormat::Date(DateOrder::Dmy)
    }

    pub fn parse(&self, row: &RowBuffer<'_>) -> Result<ParsedTime, TimeError> {
        self.format_for(&row.table).parse(row.time(), row.zone)
    }

    fn format_for<'a>(&'a self, table: &'a CsvTable) -> &'a TimeFormat {
        self.declared_format(table).unwrap_or(&self.format)
    }
}

/// Facts about the times in a file, as interpreted in one format.
#[derive(Default)]
pub struct Timeline {
    pub duplicate_filter: DuplicateFilter,
    pub repeated_hours: RepeatedHours,
    pub has_time_of_day: bool,
    /// A warning about the first time that has another unit than the given one.
    pub note: Option<String>,
    /// The question about the first time that a guess has put decades ahead.
    pub doubt: Option<CsvError>,
    /// Whether the first valid time is read as UTC only because nothing names its zone.
    pub lacks_zone: Option<bool>,
    /// The first time whose zone abbreviation does not match the time zone.
    bad_abbreviation: Option<ExampleCell>,
    /// A hash of all times. Formats with the same digest interpret the file identically.
    digest: u64,
}

impl Timeline {
    fn record(&mut self, row: &RowBuffer<'_>, parsed: Result<ParsedTime, TimeError>) {
        self.digest = hash((self.digest, parsed));
        match parsed {
            Ok(time) => {
                self.duplicate_filter.observe(row.series.hash, time);
                if matches!(row.zone, TimeZoneSpec::Named(_)) {
                    self.repeated_hours
                        .observe(row.sequence_id(), row.record.line, time);
                }
                self.has_time_of_day = self.has_time_of_day
                    || row.zone.local(time.earliest()).time() != NaiveTime::MIN;
            }
            Err(TimeError::WrongAbbreviation) => {
                self.bad_abbreviation.get_or_insert_with(|| time_cell(row));
            }
            Err(TimeError::Unreadable | TimeError::Nonexistent) => {}
        }
    }
}

struct FormatCandidate {
    parser: TimeParser,
    timeline: Timeline,
    /// The time of the current row, parsed in this format.
    parsed: Result<ParsedTime, TimeError>,
    is_supported: bool,
    /// The first time that this format parses to an implausible value.
    implausible: Option<ExampleCell>,
}

impl FormatCandidate {
    /// Notes what is uncertain about the current row's time, unless the same was true of an earlier one.
    fn check_certainty(&mut self, row: &RowBuffer<'_>, now_ns: i64, has_precision: bool) {
        let Ok(time) = self.parsed else {
            return;
        };
        let format = self.parser.format_for(&row.table);
        let timeline = &mut self.timeline;

        timeline.lacks_zone.get_or_insert_with(|| {
            !row.has_given_zone
                && !names_utc(&row.table.time_name())
                && format.parse(row.time(), TimeZoneSpec::Fixed(3600)) != Ok(time)
        });
        if timeline.note.is_none() {
            let unit_option = if has_precision {
                "--precision"
            } else {
                "--time-format"
            };
            timeline.note = improbable::wrong_unit(format, row, time.earliest(), unit_option);
        }

        let is_named = self.parser.is_from_options
            || self.parser.declared_format(&row.table).is_some()
            || has_precision && matches!(format, TimeFormat::Unix(_));
        if timeline.doubt.is_none() && !is_named {
            timeline.doubt = improbable::far_ahead(format, row, time.earliest(), now_ns);
        }
    }
}

pub struct TimeDetector {
    candidates: Vec<FormatCandidate>,
    /// All formats that were candidates at the start.
    formats: Vec<TimeFormat>,
    has_precision: bool,
    now_ns: i64,
    /// True if times are checked for periods such as `06:00-06:15`. That is unnecessary if a pattern or
    /// `--period-start` already determines how to read the part after the dash.
    checks_periods: bool,
    supporting_rows: u64,
    periods: PeriodDetector,
    year_first: YearFirstCheck,
    first_time: Option<ExampleCell>,
    first_disagreement: Option<ExampleCell>,
    /// The first time that only fits a format that other rows have ruled out.
    first_contradiction: Option<ExampleCell>,
}

impl TimeDetector {
    pub fn new(options: &CsvOptions) -> Result<Self, CsvError> {
        let unit = options.explicit_unit()?;

        let explicit_format = options.explicit_format()?;
        if let (Some(TimeFormat::Unix(format_unit)), Some(unit), Some(name)) =
            (&explicit_format, unit, &options.precision)
            && *format_unit != unit
        {
            return Err(CsvError::invalid_option(
                "precision",
                name,
                "--time-format specifies another unit",
            ));
        }

        let formats = explicit_format
            .clone()
            .map(|format| vec![format])
            .unwrap_or_else(|| {
                let column_pattern =
                    TimePattern::from_column_names(options.time.iter().map(|name| name.trim()));
                column_pattern
                    .map(TimeFormat::Pattern)
                    .into_iter()
                    .chain(TimeFormat::detectable(unit, options.epoch()))
                    .collect()
            });

        let candidate = |format: &TimeFormat| FormatCandidate {
            parser: TimeParser {
                format: format.clone(),
                is_from_options: explicit_format.is_some(),
                annotated_default: TimeFormat::DateOrUnix(unit.unwrap_or(1)),
            },
            timeline: Timeline::default(),
            parsed: Err(TimeError::Unreadable),
            is_supported: false,
            implausible: None,
        };

        Ok(Self {
            candidates: formats.iter().map(candidate).collect(),
            formats,
            has_precision: unit.is_some(),
            now_ns: Utc::now().timestamp().saturating_mul(SECOND_NS),
            checks_periods: !options.period_start
                && !matches!(explicit_format, Some(TimeFormat::Pattern(_))),
            supporting_rows: 0,
            periods: PeriodDetector::default(),
            year_first: YearFirstCheck::default(),
            first_time: None,
            first_disagreement: None,
            first_contradiction: None,
        })
    }

    /// Records the time of a row. Returns false if no candidate can read it.
    pub fn observe(&mut self, row: &RowBuffer<'_>) -> Result<bool, CsvError> {
        if self.first_time.is_none() {
            self.first_time = Some(time_cell(row));
            // If an annotation declares the format, there is nothing to detect. Keep only the first candidate, which
            // requires ISO dates in any later table that has no annotations.
            if row.table.time_format().is_some() {
                self.candidates.truncate(1);
            }
        }

        let declared = self.candidates[0].parser.declared_format(&row.table);
        if !self.has_precision
            && matches!(declared, Some(TimeFormat::DateOrUnix(_)))
            && let Some(unit) = plausible_coarse_unit(row.time())
        {
            let choices = format!("--precision {unit} or --precision ns");
            return Err(CsvError::AmbiguousTime {
                column: row.table.time_name(),
                cell: time_cell(row),
                choices,
            });
        }

        let is_declared = declared.is_some();
        if self.checks_periods && !matches!(declared, Some(TimeFormat::Pattern(_))) {
            self.periods.observe(row.record.line, row.time());
        }

        for candidate in &mut self.candidates {
            let parser = &candidate.parser;
            candidate.parsed = parser.parse(row);
            let is_trusted = is_declared
                || parser.is_from_options
                || self.has_precision && matches!(parser.format, TimeFormat::Unix(_));
            candidate.is_supported = candidate.parsed != Err(TimeError::Unreadable)
                && (is_trusted || parser.format.is_supported_by(row.time(), &candidate.parsed));
        }

        self.eliminate(row);
        for candidate in &mut self.candidates {
            candidate.timeline.record(row, candidate.parsed);
            candidate.check_certainty(row, self.now_ns, self.has_precision);
            if candidate.parser.assumes_day_first()
                && let Ok(time) = candidate.parsed
            {
                self.year_first
                    .observe(row.time(), row.zone, time.earliest());
            }
        }

        Ok(self
            .candidates
            .iter()
            .any(|candidate| candidate.parsed != Err(TimeError::Unreadable)))
    }

    /// Drops the candidate formats that do not fit the row. If none of them fits, as in a row of totals, all are kept.
    fn eliminate(&mut self, row: &RowBuffer<'_>) {
        if self
            .candidates
            .iter()
            .any(|candidate| candidate.is_supported)
        {
            self.supporting_rows += 1;
            self.candidates.retain(|candidate| candidate.is_supported);
            if self
                .candidates
                .windows(2)
                .any(|pair| pair[0].parsed != pair[1].parsed)
            {
                self.first_disagreement
                    .get_or_insert_with(|| time_cell(row));
            }
            return;
        }
        for candidate in self
            .candidates
            .iter_mut()
            .filter(|candidate| candidate.parsed.is_ok())
        {
            candidate.implausible.get_or_insert_with(|| time_cell(row));
        }
        let supports = |format: &TimeFormat| {
            format.is_supported_by(row.time(), &format.parse(row.time(), row.zone))
        };
        if self.first_contradiction.is_none()
            && row.table.time_format().is_none()
            && self.formats.iter().any(supports)
        {
            self.first_contradiction = Some(time_cell(row));
        }
    }

    /// Chooses the format. `column` is the name of the time column.
    pub fn finish(mut self, column: String) -> Result<(TimeParser, Timeline), CsvError> {
        if let Some(cell) = self.periods.finish() {
            return Err(CsvError::LooksLikePeriod { column, cell });
        }

        let is_unknown = self.supporting_rows == 0
            || self.candidates[0].parser.format == TimeFormat::CompactShortYear;
        if is_unknown && let Some(cell) = self.first_time {
            return Err(CsvError::UnreadableTime { column, cell });
        }

        // Column names such as `year` and `month` are stronger evidence than the digits.
        let is_from_column_names =
            matches!(self.candidates[0].parser.format, TimeFormat::Pattern(_));
        let formats_disagree = self
            .candidates
            .windows(2)
            .any(|pair| pair[0].timeline.digest != pair[1].timeline.digest);
        if formats_disagree
            && !is_from_column_names
            && let Some(cell) = self.first_disagreement
        {
            let choice = |candidate: &FormatCandidate| {
                format!(
                    "--time-format '{}'",
                    candidate.parser.format.option_value(&cell.value)
                )
            };
            let choices = self
                .candidates
                .iter()
                .map(choice)
                .collect::<Vec<String>>()
                .join(" or ");
            return Err(CsvError::AmbiguousTime {
                column,
                cell,
                choices,
            });
        }

        let FormatCandidate {
            parser,
            mut timeline,
            implausible,
            ..
        } = self.candidates.swap_remove(0);
        // If only some values are plausible as spreadsheet dates, the column is more likely a counter.
        let implausible = if matches!(parser.format, TimeFormat::Days(_)) {
            implausible
        } else {
            None
        };
        if let Some(cell) = self.first_contradiction.or(implausible) {
            return Err(CsvError::MixedTimes { column, cell });
        }

        if parser.assumes_day_first()
            && self
                .year_first
                .is_ambiguous(timeline.has_time_of_day, self.now_ns)
            && let Some(cell) = self.first_time
        {
            let choices = "--time-format 'ymd' or --time-format 'dmy'".to_string();
            return Err(CsvError::AmbiguousTime {
                column,
                cell,
                choices,
            });
        }

        match timeline.bad_abbreviation.take() {
            Some(cell) => Err(CsvError::ZoneAbbreviation { column, cell }),
            None => Ok((parser, timeline)),
        }
    }
}

fn time_cell(row: &RowBuffer<'_>) -> ExampleCell {
    ExampleCell::new(row.record.line, row.time())
}
