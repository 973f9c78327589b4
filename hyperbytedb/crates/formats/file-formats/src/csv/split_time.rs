//! Files that have the date in one column, and the time of day in another.
//!
//! The two are combined only if the file cannot be imported without that, or if its rows would overwrite each other. An
//! import that succeeds as it is must store the same points as ever, because it may be repeated every day.

use super::error::shell_quote_list;
use super::number::is_digits;
use super::preview::TableSample;
use super::suggest::{
    cells, count_distinct, is_date, is_label_column, is_mostly, is_time, is_time_of_day, names,
    with_qualifiers,
};
use super::table::{ColumnRole, CsvColumn};
use super::time::TimePattern;
use super::time_columns::{Decision, candidates, has_clock_name, has_hour_name};
use super::{CsvError, CsvOptions};

/// Parts of the names of columns that hold a time.
const TIME_WORDS: [&str; 8] = [
    "time", "date", "epoch", "clock", "zeit", "datum", "heure", "hora",
];
/// Times of day without a colon need a pattern, so the question offers those of these that fit.
const CLOCK_PATTERNS: [&str; 4] = ["%Hh%M", "%H", "%H%M", "%H%M%S"];
const DATE_PATTERNS: [&str; 10] = [
    "%Y-%m-%d", "%Y/%m/%d", "%Y%m%d", "%d.%m.%Y", "%d.%m.%y", "%d-%m-%Y", "%d/%m/%Y", "%m/%d/%Y",
    "%d/%m/%y", "%m/%d/%y",
];

/// A column that has only dates, and the columns that may have their times of day.
pub(super) struct SplitTime {
    date: String,
    clocks: Vec<ClockColumn>,
    /// False if the date would not be the time without an option.
    is_date_the_time: bool,
    has_time_option: bool,
}

/// A column that has only times of day.
struct ClockColumn {
    name: String,
    /// The value of the option `time` that includes it.
    time: Vec<String>,
    /// The values of the option `time_format` that read that time, if it needs one.
    patterns: Vec<String>,
    /// Whether it tells apart the rows that have the same date and series.
    separates_rows: bool,
    has_time_word: bool,
    /// False if it may as well be a value, such as the time of sunrise.
    is_surely_time: bool,
    is_tag: bool,
}

impl SplitTime {
    /// Examines the first rows of a file.
    pub(super) fn find(sample: &TableSample, options: &CsvOptions) -> Option<Self> {
        let TableSample { columns, rows, .. } = sample;
        let is_given = |index: &usize| {
            columns[*index].role == ColumnRole::Time && !is_mostly(rows, *index, is_time_of_day)
        };
        let find_date = |is_evident: fn(&str) -> bool| {
            let mut found = candidates(sample, is_evident).into_iter();
            found.find(|index| is_mostly(rows, *index, is_evident))
        };
        let date = (0..columns.len())
            .find(is_given)
            .or_else(|| find_date(is_date))
            .or_else(|| find_date(is_whole_day))?;
        let has_only_dates = is_mostly(rows, date, is_whole_day)
            && !cells(rows, date).any(|cell| cell.contains(':'));
        if !has_only_dates || options.time.len() > 1 {
            return None;
        }

        let clocks: Vec<(usize, Vec<String>)> = (0..columns.len())
            .filter(|index| may_be_clock(&columns[*index]))
            .map(|index| (index, fitting_patterns(sample, date, index)))
            .filter(|(index, patterns)| {
                !patterns.is_empty() || is_mostly(rows, *index, is_time_of_day)
            })
            .collect();
        if clocks.is_empty() {
            return None;
        }

        let mut key = series_columns(sample, options);
        key.retain(|index| clocks.iter().all(|(clock, _)| clock != index));
        key.push(date);
        let days = count_distinct(rows, &key);
        let describe = |(clock, patterns): (usize, Vec<String>)| {
            let column = &columns[clock];
            let separated = count_distinct(rows, &[key.as_slice(), &[clock]].concat()) - days;
            let has_colons = patterns.is_empty();
            ClockColumn {
                name: column.name.clone(),
                time: names(columns, &with_qualifiers(vec![date, clock], columns, rows)),
                patterns,
                // A daily file may have a few dates twice by mistake.
                separates_rows: separated * 10 >= rows.len(),
                has_time_word: has_time_word(column),
                is_surely_time: has_colons && has_clock_name(column),
                is_tag: column.role == ColumnRole::Tag,
            }
        };

        Some(Self {
            date: columns[date].name.clone(),
            clocks: clocks.into_iter().map(describe).collect(),
            is_date_the_time: columns[date].role == ColumnRole::Time,
            has_time_option: !options.time.is_empty(),
        })
    }

    /// Decides for a file that can be imported as it is, or returns `None` if it should be. `has_conflicts` says whether
    /// its rows overwrite each other.
    pub(super) fn after_success(&self, has_conflicts: bool) -> Option<Result<Decision, CsvError>> {
        let clocks = self.fitting_clocks();
        let needs_clock =
            has_conflicts && !clocks.is_empty() && !clocks.iter().any(|clock| clock.is_tag);
        needs_clock.then(|| self.resolve(&clocks))
    }

    /// The warning for a file that is imported as it is.
    pub(super) fn warning(&self) -> Option<String> {
        let clocks = self.fitting_clocks();
        (!clocks.is_empty()).then(|| {
            format!(
                "all points are at midnight, because column {:?} has only dates; to add their times of day, use {}, and \
                 leave that column out of --tags",
                self.date,
                list_choices(&clocks)
            )
        })
    }

    /// Decides for a file that has been refused, or returns `None` if the refusal has another cause.
    pub(super) fn after_failure(&self, error: &CsvError) -> Option<Result<Decision, CsvError>> {
        let clocks = self.fitting_clocks();
        let is_other_fault = matches!(
            error,
            CsvError::Read(_) | CsvError::UnknownColumn { .. } | CsvError::InvalidOption { .. }
        );
        if is_other_fault || clocks.iter().any(|clock| clock.is_tag) {
            return None;
        }
        if !clocks.is_empty() {
            return Some(self.resolve(&clocks));
        }

        let CsvError::TimeOrField { column, cell, .. } = error else {
            return None;
        };
        let clock = self.clocks.iter().find(|clock| clock.name == *column)?;
        Some(Err(CsvError::TimeOrField {
            column: column.clone(),
            cell: cell.clone(),
            time: Some(shell_quote_list(&clock.time)),
        }))
    }

    /// A time of day beside unique dates may be a value, such as the time of sunrise.
    fn fitting_clocks(&self) -> Vec<&ClockColumn> {
        self.clocks
            .iter()
            .filter(|clock| clock.separates_rows || clock.has_time_word && !self.is_date_the_time)
            .collect()
    }

    fn resolve(&self, clocks: &[&ClockColumn]) -> Result<Decision, CsvError> {
        if let [clock] = clocks
            && clock.is_surely_time
            && !self.has_time_option
        {
            return Ok(Decision {
                time: clock.time.clone(),
                note: format!(
                    "the dates in column {:?} are combined with the times of day in column {:?}",
                    self.date, clock.name
                ),
            });
        }

        Err(CsvError::SplitTime {
            date: self.date.clone(),
            choices: list_choices(clocks),
            as_values: self.options_for_values(clocks),
        })
    }

    fn options_for_values(&self, clocks: &[&ClockColumn]) -> Option<String> {
        // No field can have this name.
        if clocks.iter().any(|clock| clock.name == "time") {
            return None;
        }

        let types: Vec<String> = clocks
            .iter()
            .map(|clock| format!("{}=string", clock.name))
            .collect();
        let mut as_values = format!("--types {}", shell_quote_list(&types));
        if !self.is_date_the_time {
            as_values = format!("--time {} {as_values}", shell_quote_list(&[&self.date]));
        }
        Some(as_values)
    }
}

/// A column that an option makes a field, or leaves out, is no part of the time.
fn may_be_clock(column: &CsvColumn) -> bool {
    matches!(column.role, ColumnRole::Time | ColumnRole::Tag)
        || column.is_undeclared_field() && column.field_type.is_none()
}

/// Accepts `20260131`, but no other numbers.
fn is_whole_day(text: &str) -> bool {
    is_date(text) || text.len() == 8 && is_digits(text) && is_time(text)
}

/// The columns that identify a series, or that may do so once the user has named the tags.
fn series_columns(sample: &TableSample, options: &CsvOptions) -> Vec<usize> {
    let identifies_series = |index: &usize| match sample.columns[*index].role {
        ColumnRole::Tag | ColumnRole::Measurement => true,
        ColumnRole::Field => {
            !sample.has_declared_tags && is_label_column(&sample.rows, *index, options)
        }
        _ => false,
    };
    (0..sample.columns.len())
        .filter(identifies_series)
        .collect()
}

fn has_time_word(column: &CsvColumn) -> bool {
    let name = column.name.to_lowercase();
    name == "ts" || TIME_WORDS.iter().any(|word| name.contains(word))
}

/// The patterns that read the dates together with times of day such as `0030`, `7` or `07h30`.
fn fitting_patterns(sample: &TableSample, date: usize, clock: usize) -> Vec<String> {
    if !has_hour_name(&sample.columns[clock]) {
        return Vec::new();
    }

    let rows = sample
        .rows
        .iter()
        .filter(|row| is_whole_day(row[date].trim()));
    let times: Vec<String> = rows
        .map(|row| format!("{} {}", row[date].trim(), row[clock].trim()))
        .collect();
    let fits = |text: &String| {
        let year_is_whole = |(local, _): (chrono::NaiveDateTime, _)| {
            local.and_utc().timestamp_nanos_opt().is_some()
        };
        TimePattern::from_option(text).is_ok_and(|pattern| {
            times
                .iter()
                .all(|time| pattern.parse(time).is_some_and(year_is_whole))
        })
    };
    let with_dates = |clock: &str| {
        DATE_PATTERNS
            .iter()
            .map(|date| format!("{date} {clock}"))
            .filter(fits)
            .collect()
    };
    let mut patterns = CLOCK_PATTERNS.into_iter().map(with_dates);
    patterns
        .find(|patterns: &Vec<String>| !patterns.is_empty())
        .unwrap_or_default()
}

fn list_choices(clocks: &[&ClockColumn]) -> String {
    let mut choices = Vec::new();
    for clock in clocks {
        let time = format!("--time {}", shell_quote_list(&clock.time));
        choices.extend(
            clock
                .patterns
                .iter()
                .map(|pattern| format!("{time} --time-format '{pattern}'")),
        );
        if clock.patterns.is_empty() {
            choices.push(time);
        }
    }
    choices.join(" or ")
}
