//! Proposes the options that a file needs, from its first rows.
//!
//! The proposals are starting values for a user who sees the table, and follow the rules of an import.
//!
//! - The time is [the column that has times](super::time_columns), with the time of day, AM/PM and the UTC offset if they
//!   have their own columns. It may also be the columns `year`, `month`, `day` and so on.
//! - The tags are the columns without which many rows would overwrite each other. The user decides on other texts.
//! - If the first row is data rather than a header, the columns are named `column_1`, `column_2` and so on.

use std::collections::HashSet;

use super::CsvOptions;
use super::fields::FieldProfile;
use super::number::{NumberShape, is_digits};
use super::preview::TableSample;
use super::table::{ColumnRole, CsvColumn, with_plain_spaces};
use super::time::{EPOCH_FROM_1900, TimeFormat, TimeQualifier, TimeZoneSpec, names_utc};
use super::time_columns::{candidates, has_clock_name, has_hour_name};

/// Text that is longer than this is a message rather than the name of a series.
const MAX_TAG_BYTES: usize = 100;
const TIME_PARTS: [&str; 6] = ["year", "month", "day", "hour", "minute", "second"];

/// Values for options that were not given. They have the meanings of those in [`CsvOptions`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SuggestedOptions {
    /// Empty if the time is found without the option, or if no column looks like a time.
    pub time: Vec<String>,
    /// `None` if the file or the options declare the tags.
    pub tags: Option<Vec<String>>,
    /// The columns that may be tags, although most rows differ without them.
    pub undecided: Vec<String>,
    /// Names for the columns of a file without a header.
    pub columns: Vec<String>,
    /// The lines above the data of a file without a header.
    pub skip_rows: u64,
}

impl SuggestedOptions {
    pub(super) fn add_time(&mut self, sample: &TableSample) {
        let TableSample { columns, rows, .. } = sample;
        let indexes = time_from_parts(columns)
            .unwrap_or_else(|| with_qualifiers(time_from_values(sample), columns, rows));
        if indexes
            .iter()
            .any(|index| columns[*index].role != ColumnRole::Time)
        {
            self.time = names(columns, &indexes);
        }
    }

    /// Suggests the columns that identify a series. Call it after [`Self::add_time`].
    pub(super) fn add_tags(&mut self, sample: &TableSample, options: &CsvOptions) {
        let TableSample { columns, rows, .. } = sample;
        let is_time = |index: &usize| {
            columns[*index].role == ColumnRole::Time || self.time.contains(&columns[*index].name)
        };
        let is_field = |index: &usize| {
            let column = &columns[*index];
            column.role == ColumnRole::Field && column.field_type.is_none() && !is_time(index)
        };

        let fields: Vec<usize> = (0..columns.len()).filter(is_field).collect();
        let mut key: Vec<usize> = (0..columns.len()).filter(is_time).collect();
        let has_time = !key.is_empty();
        key.extend(
            (0..columns.len()).filter(|index| columns[*index].role == ColumnRole::Measurement),
        );

        let is_amount = |index: usize| {
            FieldProfile::from_sample(rows, index, options)
                .number_with_sign()
                .is_some()
        };
        let is_label = |index: &usize| {
            is_label_column(rows, *index, options)
                && !is_amount(*index)
                && !has_hour_name(&columns[*index])
        };
        let is_id = |index: &usize| {
            count_distinct(rows, &[*index]) * 2 <= rows.len() && cells(rows, *index).all(is_digits)
        };
        let is_clock = |index: &usize| {
            has_hour_name(&columns[*index]) || is_mostly(rows, *index, is_time_of_day)
        };
        let labels: Vec<usize> = fields.iter().copied().filter(is_label).collect();
        let ids = fields.iter().copied().filter(is_id);
        // A time of day that is not yet a part of the time must not make other columns look necessary.
        key.extend(fields.iter().copied().filter(is_clock));

        // A few rows with the same time are a repeated hour or a correction, and no second series.
        let mut tags = Vec::new();
        let mut doubtful = labels.clone();
        let mut distinct = count_distinct(rows, &key);
        for index in labels.iter().copied().chain(ids).filter(|_| has_time) {
            let with_column = count_distinct(rows, &[key.as_slice(), &[index]].concat());
            // A point needs a field.
            if with_column * 2 > distinct * 3
                && tags.len() + 1 < fields.len()
                && !sample.is_unique_text(index)
            {
                distinct = with_column;
                key.push(index);
                tags.push(index);
            } else if (with_column - distinct) * 10 >= rows.len() && !doubtful.contains(&index) {
                doubtful.push(index);
            }
        }

        let is_undecided = |index: &usize| {
            !tags.contains(index) && fields.len() > 1 && !sample.is_unique_text(*index)
        };
        self.undecided = names(
            columns,
            &doubtful
                .into_iter()
                .filter(is_undecided)
                .collect::<Vec<usize>>(),
        );
        tags.sort_unstable();
        self.tags = Some(names(columns, &tags));
    }
}

pub(super) fn names(columns: &[CsvColumn], indexes: &[usize]) -> Vec<String> {
    indexes
        .iter()
        .map(|index| columns[*index].name.clone())
        .collect()
}

/// The non-empty cells of a column.
pub(super) fn cells(rows: &[Vec<String>], index: usize) -> impl Iterator<Item = &str> {
    rows.iter()
        .map(move |row| row[index].trim())
        .filter(|cell| !cell.is_empty())
}

/// Returns true if most cells of a column match. The others may be units or totals.
pub(super) fn is_mostly(rows: &[Vec<String>], index: usize, predicate: fn(&str) -> bool) -> bool {
    cells(rows, index).filter(|cell| predicate(cell)).count() * 2 > rows.len()
}

pub(super) fn count_distinct(rows: &[Vec<String>], indexes: &[usize]) -> usize {
    let mut keys: HashSet<Vec<&str>> = HashSet::new();
    for row in rows {
        keys.insert(indexes.iter().map(|index| row[*index].as_str()).collect());
    }
    keys.len()
}

/// Returns true if a column has only short text that a tag can hold.
pub(super) fn is_label_column(rows: &[Vec<String>], index: usize, options: &CsvOptions) -> bool {
    let fits_tag =
        |cell: &str| cell.len() <= MAX_TAG_BYTES && !cell.contains('\n') && !cell.ends_with('\\');
    let profile = FieldProfile::from_sample(rows, index, options);
    profile.untyped_text().is_some()
        && cells(rows, index).all(fits_tag)
        && !is_mostly(rows, index, is_time)
        && !is_mostly(rows, index, is_time_of_day)
}

/// Returns true if the text is a time in one of the formats that an import detects.
pub(super) fn is_time(text: &str) -> bool {
    let text = &with_plain_spaces(text);
    TimeFormat::detectable(None, EPOCH_FROM_1900)
        .iter()
        .any(|format| format.is_supported_by(text, &format.parse(text, TimeZoneSpec::UTC)))
}

/// Like [`is_time`], but excludes numbers, since any large quantity can be read as a timestamp.
pub(super) fn is_date(text: &str) -> bool {
    NumberShape::detect(text).is_none() && is_time(text)
}

pub(super) fn is_time_of_day(text: &str) -> bool {
    text.split_once(':').is_some_and(|(hour, rest)| {
        (1..=2).contains(&hour.len()) && is_digits(hour) && rest.get(..2).is_some_and(is_digits)
    })
}

/// The columns `year`, `month`, `day` and so on, unless another column is already the time.
fn time_from_parts(columns: &[CsvColumn]) -> Option<Vec<usize>> {
    let find = |part: &&str| {
        columns
            .iter()
            .position(|column| column.name.eq_ignore_ascii_case(part))
    };
    let indexes: Vec<usize> = TIME_PARTS.iter().map_while(find).collect();
    let has_time = columns.iter().any(|column| column.role == ColumnRole::Time);
    (indexes.len() >= 3 && !has_time).then_some(indexes)
}

/// The only column that may be the time, followed by its time of day if one column is called so.
fn time_from_values(sample: &TableSample) -> Vec<usize> {
    let TableSample { columns, rows, .. } = sample;
    // A column that is called `time` may have only the time of day.
    let is_clock = |index: &usize| is_mostly(rows, *index, is_time_of_day);
    let given = (0..columns.len())
        .find(|index| columns[*index].role == ColumnRole::Time && !is_clock(index));
    let mut time = given.map_or_else(|| candidates(sample, is_date), |index| vec![index]);
    let [date] = time[..] else {
        return Vec::new();
    };

    let clocks: Vec<usize> = (0..columns.len()).filter(is_clock).collect();
    if let [clock] = clocks[..]
        && has_clock_name(&columns[clock])
        && !cells(rows, date).any(|cell| cell.contains(':'))
    {
        time.push(clock);
    }
    time
}

/// Appends the columns that hold AM or PM and the UTC offset to the time columns.
pub(super) fn with_qualifiers(
    mut time: Vec<usize>,
    columns: &[CsvColumn],
    rows: &[Vec<String>],
) -> Vec<usize> {
    let join = |row: &Vec<String>| {
        let parts: Vec<&str> = time.iter().map(|index| row[*index].trim()).collect();
        parts.join(" ")
    };
    let times: Vec<String> = rows.iter().map(join).collect();
    let is_utc = time.iter().any(|index| names_utc(&columns[*index].name));
    let offset = (!is_utc).then_some(TimeQualifier::Offset);
    for qualifier in [TimeQualifier::AmPm].into_iter().chain(offset) {
        time.extend((0..columns.len()).find(|index| {
            let cells = times
                .iter()
                .zip(rows)
                .map(|(time, row)| (time.as_str(), row[*index].trim()));
            columns[*index].role == ColumnRole::Field
                && qualifier.fits_column(&columns[*index].name, cells)
        }));
    }
    time
}
