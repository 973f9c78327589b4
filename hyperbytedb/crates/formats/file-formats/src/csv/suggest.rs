//! Guesses the options that a file needs from its first rows.
//!
//! The guesses are starting values for a user who sees the table. An import applies only one on its own, which is that of
//! [a date and its time of day](super::split_time).
//!
//! - The time is a column of dates or timestamps, with the time of day, AM/PM and the UTC offset if they have their own
//!   columns. It may also be the columns `year`, `month`, `day` and so on.
//! - The tags are the columns of short text whose values repeat, or all such columns if there are at most 20 rows. If rows
//!   would still overwrite each other, a column of text or integers that tells them apart becomes a tag too.
//! - If the first row is data rather than a header, the columns are named `column_1`, `column_2` and so on.

use std::collections::HashSet;

use super::CsvOptions;
use super::fields::FieldProfile;
use super::number::{NumberShape, is_digits};
use super::table::{ColumnRole, CsvColumn, is_time_name, with_plain_spaces};
use super::time::{TimeFormat, TimeQualifier, TimeZoneSpec};

/// Text that is longer than this is a message rather than the name of a series.
const MAX_TAG_BYTES: usize = 100;
/// So few rows cannot show whether the values of a column repeat.
const FEW_ROWS: usize = 20;
const TIME_PARTS: [&str; 6] = ["year", "month", "day", "hour", "minute", "second"];
/// Parts of the names of columns that hold a time.
const TIME_WORDS: [&str; 8] = [
    "time", "date", "epoch", "clock", "zeit", "datum", "heure", "hora",
];

/// The whole names, without their spaces, of columns that say when a row was measured.
const CLOCK_NAMES: [&str; 16] = [
    "time",
    "timestamp",
    "ts",
    "clock",
    "timeofday",
    "localtime",
    "utctime",
    "timeutc",
    "starttime",
    "endtime",
    "zeit",
    "uhrzeit",
    "startzeit",
    "endzeit",
    "heure",
    "hora",
];

/// Values for options that were not given. They have the meanings of those in [`CsvOptions`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SuggestedOptions {
    /// Empty if the time is found without the option, or if no column looks like a time.
    pub time: Vec<String>,
    /// `None` if the file or the options declare the tags.
    pub tags: Option<Vec<String>>,
    /// Names for the columns of a file without a header.
    pub columns: Vec<String>,
    /// The lines above the data of a file without a header.
    pub skip_rows: u64,
}

impl SuggestedOptions {
    pub(super) fn add_time(&mut self, columns: &[CsvColumn], rows: &[Vec<String>]) {
        let indexes = time_from_parts(columns)
            .unwrap_or_else(|| with_qualifiers(time_from_values(columns, rows), columns, rows));
        if indexes
            .iter()
            .any(|index| columns[*index].role != ColumnRole::Time)
        {
            self.time = names(columns, &indexes);
        }
    }

    /// Suggests the columns that identify a series. Call it after [`Self::add_time`].
    pub(super) fn add_tags(
        &mut self,
        columns: &[CsvColumn],
        rows: &[Vec<String>],
        options: &CsvOptions,
    ) {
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

        let is_unique = |key: &[usize]| count_distinct(rows, key) == rows.len();
        let repeats = |index: usize| count_distinct(rows, &[index]) * 2 <= rows.len();
        // As tags, prices and percentages would get no note that they are not stored as numbers.
        let is_amount = |index: usize| {
            let profile = FieldProfile::from_sample(rows, index, options);
            profile.number_with_sign().is_some()
        };
        let labels: Vec<usize> = fields
            .iter()
            .copied()
            .filter(|index| is_label_column(rows, *index, options))
            .collect();
        let mut tags: Vec<usize> = labels
            .iter()
            .copied()
            .filter(|index| !is_amount(*index))
            .filter(|index| rows.len() <= FEW_ROWS || repeats(*index))
            .collect();
        key.extend(&tags);

        // Rows with the same time and tags would overwrite each other, so look for a column that tells them apart.
        if has_time && !is_unique(&key) {
            let is_id = |index: &usize| repeats(*index) && cells(rows, *index).all(is_digits);
            let ids = fields.iter().copied().filter(is_id);
            let mut candidates = labels.iter().copied().chain(ids);
            tags.extend(candidates.find(|index| is_unique(&[key.as_slice(), &[*index]].concat())));
        }

        // A point needs a field.
        if tags.len() == fields.len() {
            tags.pop();
        }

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
    TimeFormat::detectable(None)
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

/// Accepts `Start Time` and `Time (UTC)`, but not `Sunrise time` or `Laufzeit`, which may be values.
pub(super) fn has_clock_name(column: &CsvColumn) -> bool {
    let letters: String = column
        .name
        .to_lowercase()
        .chars()
        .take_while(|symbol| !matches!(symbol, '(' | '['))
        .filter(|symbol| symbol.is_alphabetic())
        .collect();
    CLOCK_NAMES.contains(&letters.as_str())
}

pub(super) fn has_time_word(column: &CsvColumn) -> bool {
    let name = column.name.to_lowercase();
    name == "ts" || TIME_WORDS.iter().any(|word| name.contains(word))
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

/// The column that is most likely the time, followed by the column with its time of day if there is one.
pub(super) fn time_from_values(columns: &[CsvColumn], rows: &[Vec<String>]) -> Vec<usize> {
    // A column that is called `time` may have only the time of day.
    let fields = || {
        (0..columns.len())
            .filter(|index| matches!(columns[*index].role, ColumnRole::Field | ColumnRole::Time))
    };
    let is_timestamp = |index: &usize| {
        (*index == 0 || has_time_word(&columns[*index])) && is_mostly(rows, *index, is_time)
    };
    let date = (0..columns.len())
        .find(|index| {
            columns[*index].role == ColumnRole::Time && !is_mostly(rows, *index, is_time_of_day)
        })
        .or_else(|| {
            let named =
                fields().filter(|index| is_time_name(&columns[*index].name) && is_timestamp(index));
            // Of a date and a timestamp, take the finer one.
            named.max_by_key(|index| {
                (
                    count_distinct(rows, &[*index]),
                    columns[*index].name == "time",
                )
            })
        })
        .or_else(|| fields().find(|index| is_mostly(rows, *index, is_date)))
        .or_else(|| fields().find(is_timestamp));
    let Some(date) = date else {
        return Vec::new();
    };
    if cells(rows, date).any(|cell| cell.contains(':')) {
        return vec![date];
    }
    // A time of day beside unique dates may be a value, such as the time of sunrise.
    let has_repeated_dates = count_distinct(rows, &[date]) < rows.len();
    let time_of_day = fields().find(|index| {
        (has_repeated_dates || has_time_word(&columns[*index]))
            && is_mostly(rows, *index, is_time_of_day)
    });
    std::iter::once(date).chain(time_of_day).collect()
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
    for qualifier in [TimeQualifier::AmPm, TimeQualifier::Offset] {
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
