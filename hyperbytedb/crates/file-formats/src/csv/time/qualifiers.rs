//! Finds columns and headers that change the meaning of a time: AM or PM, a UTC offset, or a time zone.
//!
//! A time is valid without them, so leaving one out would store wrong times without any error.

use chrono::Timelike;

use super::date::{DateOrder, parse_date_time};
use super::zone::{LocalTime, TimeZoneSpec};
use crate::csv::error::shell_quote_list;
use crate::csv::row_buffer::RowBuffer;
use crate::csv::table::ColumnRole;
use crate::csv::{CsvError, CsvOptions};

/// What a column adds to a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeQualifier {
    AmPm,
    Offset,
    ZoneName,
}

impl TimeQualifier {
    /// Recognizes a cell of the column `name`.
    fn detect(name: &str, cell: &str) -> Option<Self> {
        if cell.eq_ignore_ascii_case("am") || cell.eq_ignore_ascii_case("pm") {
            return Some(Self::AmPm);
        }
        match TimeZoneSpec::from_name(cell)? {
            TimeZoneSpec::Named(_) => cell.contains('/').then_some(Self::ZoneName),
            TimeZoneSpec::Fixed(seconds) => {
                // `-3` is usually a quantity, and `Z` a code.
                let name = name.to_lowercase();
                let has_zone_name = ["zone", "tz", "utc"].iter().any(|word| name.contains(word));
                let is_distinctive = cell.contains(':')
                    || cell.starts_with(['U', 'G'])
                    || has_zone_name && (cell == "Z" || cell.len() == 5);
                (is_distinctive && seconds % 900 == 0).then_some(Self::Offset)
            }
        }
    }

    /// Returns whether a cell changes a time; `None` if the cell cannot belong to that time.
    fn changes(self, name: &str, cell: &str, (local, zone): LocalTime<'_>) -> Option<bool> {
        let found = Self::detect(name, cell)?;
        if (found == Self::AmPm) != (self == Self::AmPm) {
            return None;
        }
        if self == Self::AmPm {
            let is_wrong = cell.eq_ignore_ascii_case("pm") != (local.hour() == 12);
            return (1..=12).contains(&local.hour()).then_some(is_wrong);
        }
        zone.is_none()
            .then(|| TimeZoneSpec::from_name(cell) != Some(TimeZoneSpec::UTC))
    }

    /// Returns true if every cell of a column, given with the time of its row, is this kind of qualifier.
    pub fn fits_column<'a>(
        self,
        name: &str,
        cells: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> bool {
        let mut fits = cells
            .filter(|(time, cell)| time.contains(':') && !cell.is_empty())
            .filter_map(|(text, cell)| Some((text, parse_any_order(text)?, cell)))
            .map(|(text, time, cell)| {
                Self::detect(name, cell) == Some(self)
                    && !(self == Self::AmPm && text.ends_with(['M', 'm']))
                    && time.1.is_none()
                    && self.changes(name, cell, time).is_some()
            })
            .peekable();
        fits.peek().is_some() && fits.all(|is_fit| is_fit)
    }
}

/// Parses a time whose date does not matter.
fn parse_any_order(text: &str) -> Option<LocalTime<'_>> {
    [DateOrder::Ymd, DateOrder::Dmy, DateOrder::Mdy]
        .into_iter()
        .find_map(|order| parse_date_time(text, order))
}

/// A stored column whose cells have all been qualifiers so far.
struct Candidate {
    index: usize,
    name: String,
    /// `None` until the column has a value.
    qualifier: Option<TimeQualifier>,
    changes_time: bool,
}

/// Checks the first table of a file for qualifiers that are not part of the time.
#[derive(Default)]
pub struct QualifierCheck {
    /// The names of the time columns. Empty before the first row.
    time_columns: Vec<String>,
    candidates: Vec<Candidate>,
    /// True if the times have no zone and nothing sets one.
    assumes_utc: bool,
    /// True if the last time column holds the zone.
    ends_with_zone: bool,
}

impl QualifierCheck {
    /// Records a row that has a valid time.
    pub fn observe(&mut self, row: &RowBuffer<'_>, options: &CsvOptions) {
        if self.time_columns.is_empty() {
            self.start(row, options);
        }
        self.candidates.retain_mut(|candidate| {
            let column = row.table.columns.get(candidate.index);
            if column.is_none_or(|column| column.name != candidate.name) {
                return true;
            }
            let cell = row.record.cell(candidate.index).trim();
            if cell.is_empty() || row.is_missing(cell) {
                return true;
            }
            candidate.qualifier = candidate
                .qualifier
                .or_else(|| TimeQualifier::detect(&candidate.name, cell));
            let changes = candidate.qualifier.and_then(|qualifier| {
                qualifier.changes(&candidate.name, cell, parse_any_order(row.time())?)
            });
            candidate.changes_time |= changes == Some(true);
            changes.is_some()
        });
    }

    fn start(&mut self, row: &RowBuffer<'_>, options: &CsvOptions) {
        let table = &row.table;
        let names = table.time_columns.iter();
        self.time_columns = names
            .map(|index| table.columns[*index].name.clone())
            .collect();
        let time = parse_any_order(row.time()).filter(|_| row.time().contains(':'));
        let Some((_, zone)) = time else { return };
        self.ends_with_zone = zone.is_some();
        self.assumes_utc =
            zone.is_none() && options.zone.is_none() && row.zone == TimeZoneSpec::UTC;
        // A complete timestamp or a pattern leaves no doubt about the hour.
        let has_pattern = options
            .time_format
            .as_ref()
            .is_some_and(|format| format.contains('H'));
        if has_pattern || zone.is_some() && table.time_columns.len() == 1 {
            return;
        }
        let stored = table.columns.iter().enumerate();
        self.candidates = stored
            .filter(|(_, column)| matches!(column.role, ColumnRole::Tag | ColumnRole::Field))
            .map(|(index, column)| Candidate {
                index,
                name: column.name.clone(),
                qualifier: None,
                changes_time: false,
            })
            .collect();
    }

    /// Returns a note if the times may be in another zone than UTC.
    ///
    /// # Errors
    /// When a column contradicts the times as they are read.
    pub fn finish(&self) -> Result<Option<String>, CsvError> {
        if let Some((column, time)) = self.find(TimeQualifier::AmPm) {
            return Err(CsvError::SeparateAmPm { column, time });
        }
        if !self.assumes_utc {
            return Ok(None);
        }
        if let Some((column, time)) = self.find(TimeQualifier::Offset) {
            return Err(CsvError::SeparateOffset { column, time });
        }
        // A zone name often describes a place or a user rather than the time.
        let column_note = self.find(TimeQualifier::ZoneName).map(|(column, time)| {
            format!(
                "column {column:?} holds time zones, but the times are read as UTC; use --time {time} to apply them, or --timezone 'UTC' if the times are in UTC"
            )
        });
        Ok(column_note.or_else(|| self.time_columns.iter().find_map(|name| header_note(name))))
    }

    /// The column of this kind that changes a time, and the value of `--time` that includes it.
    fn find(&self, qualifier: TimeQualifier) -> Option<(String, String)> {
        let mut candidates = self.candidates.iter();
        let found =
            candidates.find(|found| found.changes_time && found.qualifier == Some(qualifier))?;
        let mut names: Vec<&str> = self.time_columns.iter().map(String::as_str).collect();
        names.insert(names.len() - usize::from(self.ends_with_zone), &found.name);
        Some((found.name.clone(), shell_quote_list(&names)))
    }
}

/// A note for a header such as `Date Time, GMT-05:00` or `time (Europe/Berlin)`.
fn header_note(name: &str) -> Option<String> {
    let is_zone = |word: &&str| match TimeZoneSpec::from_name(word) {
        Some(TimeZoneSpec::Fixed(seconds)) => seconds != 0 && word.len() >= 5,
        Some(TimeZoneSpec::Named(_)) => !word.contains("UTC"),
        None => false,
    };
    let zone = name
        .split(|ch: char| !ch.is_alphanumeric() && !"+-:/_".contains(ch))
        .find(is_zone)?;
    Some(format!(
        "the header {name:?} names a time zone, but the times are read as UTC; use --timezone '{zone}' to apply it"
    ))
}
