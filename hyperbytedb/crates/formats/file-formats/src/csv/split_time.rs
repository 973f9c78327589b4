//! Files that have the date in one column, and the time of day in another.
//!
//! The two are combined only if the file cannot be imported without that, or if its rows would overwrite each other. An
//! import that succeeds as it is must store the same points as ever, because it may be repeated every day.

use super::error::shell_quote_list;
use super::header::CsvLayout;
use super::number::is_digits;
use super::preview::TableSample;
use super::suggest::{
    cells, count_distinct, has_clock_name, has_time_word, is_date, is_label_column, is_mostly,
    is_time, is_time_of_day, names, time_from_values, with_qualifiers,
};
use super::table::{ColumnRole, CsvColumn};
use super::{CsvDialect, CsvError, CsvOptions};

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
    /// Whether it tells apart the rows that have the same date and series.
    separates_rows: bool,
    has_time_word: bool,
    /// False if it may as well be a value, such as the time of sunrise.
    is_surely_time: bool,
    is_tag: bool,
}

/// What to do about a [`SplitTime`].
pub(super) enum Decision {
    Keep,
    Warn(String),
    Combine { time: Vec<String>, note: String },
    Refuse(CsvError),
}

impl SplitTime {
    /// Examines the first rows of a file.
    pub(super) fn find(head: &str, options: &CsvOptions) -> Option<Self> {
        let layout = match CsvLayout::detect(head.as_bytes(), options) {
            Ok(layout) => layout,
            Err(_) => {
                CsvLayout::guess(head, options)
                    .filter(|(_, unnamed)| *unnamed == 0)?
                    .0
            }
        };
        if layout.dialect != CsvDialect::Plain || options.time.len() > 1 {
            return None;
        }

        // The first pass reports a text that cannot be read.
        let sample = TableSample::read(head, layout, options).ok()?;
        let TableSample { columns, rows, .. } = &sample;
        let clocks: Vec<usize> = (0..columns.len())
            .filter(|index| {
                may_be_clock(&columns[*index]) && is_mostly(rows, *index, is_time_of_day)
            })
            .collect();
        if clocks.is_empty() {
            return None;
        }

        let date = *time_from_values(columns, rows).first()?;
        if !is_mostly(rows, date, is_whole_day) || cells(rows, date).any(|cell| cell.contains(':'))
        {
            return None;
        }

        let mut key = series_columns(&sample, options);
        key.retain(|index| !clocks.contains(index));
        key.push(date);
        let days = count_distinct(rows, &key);
        let count_with = |other: usize| count_distinct(rows, &[key.as_slice(), &[other]].concat());
        let describe = |&clock: &usize| {
            let separated = count_with(clock) - days;
            let time = with_qualifiers(vec![date, clock], columns, rows);
            // A column such as the number of a station may be what tells the rows of a day apart.
            let has_rival = (0..columns.len()).any(|other| {
                !time.contains(&other)
                    && count_distinct(rows, &[other]) * 2 <= rows.len()
                    && count_with(other) >= days + separated
            });
            let is_daily = days * 2 > rows.len();
            ClockColumn {
                name: columns[clock].name.clone(),
                time: names(columns, &time),
                // A daily file may have a few dates twice by mistake.
                separates_rows: separated * 10 >= rows.len(),
                has_time_word: has_time_word(&columns[clock]),
                is_surely_time: has_clock_name(&columns[clock]) || !is_daily && !has_rival,
                is_tag: columns[clock].role == ColumnRole::Tag,
            }
        };

        Some(Self {
            date: columns[date].name.clone(),
            clocks: clocks.iter().map(describe).collect(),
            is_date_the_time: columns[date].role == ColumnRole::Time,
            has_time_option: !options.time.is_empty(),
        })
    }

    /// Decides for a file that can be imported as it is. `has_conflicts` says whether its rows overwrite each other.
    pub(super) fn after_success(&self, has_conflicts: bool) -> Decision {
        let clocks = self.fitting_clocks();
        if clocks.is_empty() {
            return Decision::Keep;
        }
        if has_conflicts && !clocks.iter().any(|clock| clock.is_tag) {
            return self.resolve(&clocks);
        }

        Decision::Warn(format!(
            "all points are at midnight, because column {:?} has only dates; to add their times of day, use {}, and leave \
             that column out of --tags",
            self.date,
            list_choices(&clocks)
        ))
    }

    /// Decides for a file that has been refused.
    pub(super) fn after_failure(&self, error: &CsvError) -> Decision {
        let clocks = self.fitting_clocks();
        let is_other_fault = matches!(
            error,
            CsvError::Read(_) | CsvError::UnknownColumn { .. } | CsvError::InvalidOption { .. }
        );
        if is_other_fault || clocks.iter().any(|clock| clock.is_tag) {
            return Decision::Keep;
        }
        if !clocks.is_empty() {
            return self.resolve(&clocks);
        }

        if let CsvError::TimeOfDayOrField { column, cell, .. } = error
            && let Some(clock) = self.clocks.iter().find(|clock| clock.name == *column)
        {
            return Decision::Refuse(CsvError::TimeOfDayOrField {
                column: column.clone(),
                cell: cell.clone(),
                time: Some(quote_names(&clock.time)),
            });
        }
        Decision::Keep
    }

    /// A time of day beside unique dates may be a value, such as the time of sunrise.
    fn fitting_clocks(&self) -> Vec<&ClockColumn> {
        self.clocks
            .iter()
            .filter(|clock| clock.separates_rows || clock.has_time_word && !self.is_date_the_time)
            .collect()
    }

    fn resolve(&self, clocks: &[&ClockColumn]) -> Decision {
        if let [clock] = clocks
            && clock.is_surely_time
            && !self.has_time_option
        {
            return Decision::Combine {
                time: clock.time.clone(),
                note: format!(
                    "the dates in column {:?} are combined with the times of day in column {:?}",
                    self.date, clock.name
                ),
            };
        }

        Decision::Refuse(CsvError::SplitTime {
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
        let mut as_values = format!("--types {}", quote_names(&types));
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

fn quote_names(names: &[String]) -> String {
    shell_quote_list(&names.iter().map(String::as_str).collect::<Vec<&str>>())
}

fn list_choices(clocks: &[&ClockColumn]) -> String {
    let choices: Vec<String> = clocks
        .iter()
        .map(|clock| format!("--time {}", quote_names(&clock.time)))
        .collect();
    choices.join(" or ")
}
