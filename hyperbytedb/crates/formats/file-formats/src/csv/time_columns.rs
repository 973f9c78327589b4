//! Finds the column with the time by its cells, if no header simply calls it `time`.
//!
//! Names only break a tie. A plain number is a time only by its name, since a meter at 46,083 looks like a serial date.

use std::collections::BTreeSet;

use super::error::shell_quote_item;
use super::preview::TableSample;
use super::suggest::{is_date, is_mostly, is_time};
use super::table::{ColumnRole, CsvColumn};
use super::{CsvError, CsvOptions};

/// The whole names, without their spaces, of columns that say at what time a row was measured.
const CLOCK_NAMES: [&str; 20] = [
    "time",
    "timestamp",
    "ts",
    "clock",
    "timeofday",
    "localtime",
    "utctime",
    "timeutc",
    "timelocal",
    "timegmt",
    "logtime",
    "readingtime",
    "starttime",
    "endtime",
    "zeit",
    "uhrzeit",
    "startzeit",
    "endzeit",
    "heure",
    "hora",
];
/// Those that have more than a time of day.
const DATE_NAMES: [&str; 5] = ["date", "datetime", "datum", "epoch", "unixtime"];

/// A Unix time has at least so many digits.
const UNIX_DIGITS: usize = 10;

/// The columns that form the time although no option names them, and the note that says so.
pub(super) struct Decision {
    pub(super) time: Vec<String>,
    pub(super) note: String,
}

/// A name in lower case, without its unit and anything else that is no letter.
fn bare_name(column: &CsvColumn) -> String {
    let name = column.name.to_lowercase();
    let before_unit = name
        .chars()
        .take_while(|symbol| !matches!(symbol, '(' | '['));
    before_unit
        .filter(|symbol| symbol.is_alphabetic())
        .collect()
}

/// Accepts `Start Time` and `Time (UTC)`, but not `Sunrise time` or `Laufzeit`, which may be values.
pub(super) fn has_clock_name(column: &CsvColumn) -> bool {
    CLOCK_NAMES.contains(&bare_name(column).as_str())
}

/// Also accepts the names of columns that may have only the hour.
pub(super) fn has_hour_name(column: &CsvColumn) -> bool {
    has_clock_name(column) || ["hour", "hhmm", "stunde"].contains(&bare_name(column).as_str())
}

/// The columns that may be the time. `is_evident` accepts the cells that are times whatever their column is called.
pub(super) fn candidates(sample: &TableSample, is_evident: fn(&str) -> bool) -> Vec<usize> {
    let TableSample { columns, rows, .. } = sample;
    let is_named = |index: &usize| {
        has_clock_name(&columns[*index])
            || DATE_NAMES.contains(&bare_name(&columns[*index]).as_str())
    };
    let with_cells = |predicate: fn(&str) -> bool| {
        (0..columns.len()).filter(move |index| {
            let column = &columns[*index];
            let is_free = column.role == ColumnRole::Time
                || column.is_undeclared_field() && column.field_type.is_none();
            is_free && is_mostly(rows, *index, predicate)
        })
    };

    let evident: Vec<usize> = with_cells(is_evident).collect();
    let named: Vec<usize> = with_cells(is_time).filter(is_named).collect();
    if evident.is_empty() || matches!(named[..], [index] if evident.contains(&index)) {
        return named;
    }

    // Unix times are no time without a name, but a date beside them may be none either.
    let rivals = with_cells(|cell| cell.len() >= UNIX_DIGITS && is_time(cell));
    let all: BTreeSet<usize> = evident.into_iter().chain(named).chain(rivals).collect();
    all.into_iter().collect()
}

/// Finds the time of a file that has been refused with `error`, or else returns the best question.
pub(super) fn after_failure(
    sample: &TableSample,
    options: &CsvOptions,
    error: CsvError,
) -> Result<Decision, CsvError> {
    let others = candidates(sample, is_date)
        .into_iter()
        .map(|index| &sample.columns[index]);
    let names: Vec<&str> = others
        .filter(|column| column.role != ColumnRole::Time && options.time.is_empty())
        .map(|column| column.name.as_str())
        .collect();
    let choices: Vec<String> = names
        .iter()
        .map(|name| format!("--time {}", shell_quote_item(name)))
        .collect();
    let choices = choices.join(" or ");

    match (error, names.as_slice()) {
        (CsvError::NoTimeColumn { .. }, [name]) => Ok(Decision {
            time: vec![(*name).to_string()],
            note: format!("column {name:?} is the time"),
        }),
        (CsvError::NoTimeColumn { .. }, [_, ..]) => Err(CsvError::SeveralTimeColumns { choices }),
        // The column that is called `time` may be a value, or only have an unusual format.
        (error @ (CsvError::UnreadableTime { .. } | CsvError::NoValidRow { .. }), [_, ..]) => {
            Err(CsvError::OtherTimeColumn {
                cause: Box::new(error),
                choices,
            })
        }
        (error, _) => Err(sample.without_bad_tag(error)),
    }
}
