//! Finds columns and headers that change the meaning of a time: AM or PM, a UTC offset, or a time zone.
//!
//! A time is valid without them, so leaving one out would store wrong times without any error.

use chrono::Timelike;
use time_zones::Zone;

use super::abbreviation::is_known_abbreviation;
use super::date::{DateOrder, parse_date_time};
use super::zone::{LocalTime, TimeZoneSpec};
use crate::csv::error::shell_quote_list;
use crate::csv::row_buffer::RowBuffer;
use crate::csv::table::ColumnRole;
use crate::csv::{CsvError, CsvOptions};

/// Abbreviations of time zones that are common, but not in the time zone database.
const INFORMAL_ABBREVIATIONS: [&str; 11] = [
    "ET", "CT", "MT", "PT", "MEZ", "MESZ", "BRT", "GST", "ICT", "MYT", "SGT",
];
/// Parts of the spoken names of zones, such as India Standard Time. The time zone database has the other names.
const ZONE_PHRASES: [&str; 7] = [
    "standard time",
    "daylight time",
    "daylight saving",
    "daylight savings",
    "summer time",
    "european",
    "beijing",
];
/// Names in the time zone database that mean something else in a header.
const ORDINARY_WORDS: [&str; 8] = [
    "center", "east", "general", "north", "oral", "south", "wake", "west",
];
const UTC_NAMES: [&str; 5] = ["gmt", "greenwich", "universal", "utc", "zulu"];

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

        let Some((_, zone)) = parse_any_order(row.time()) else {
            return;
        };
        if !row.time().contains(':') {
            return;
        }

        self.ends_with_zone = zone.is_some();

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

    /// Returns a question if the times may be in another zone than UTC. `lacks_zone` says that nothing names theirs.
    ///
    /// # Errors
    /// When a column contradicts the times as they are read.
    pub fn finish(&self, lacks_zone: bool) -> Result<Option<CsvError>, CsvError> {
        if let Some((column, time)) = self.find(TimeQualifier::AmPm) {
            return Err(CsvError::SeparateAmPm { column, time });
        }
        if !lacks_zone {
            return Ok(None);
        }
        if let Some((column, time)) = self.find(TimeQualifier::Offset) {
            return Err(CsvError::SeparateOffset { column, time });
        }

        let zones = self.find(TimeQualifier::ZoneName);
        let in_column = zones.map(|(column, time)| CsvError::SeparateOffset { column, time });
        Ok(in_column.or_else(|| {
            self.time_columns
                .iter()
                .find_map(|name| zone_in_header(name))
        }))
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

/// Returns true for a header such as `DateTimeUTC` or `Time (GMT)`, but not for `GMT-5` or `GMT/BST`.
pub fn names_utc(name: &str) -> bool {
    let lower = name.to_lowercase();
    let is_alone = |(_, rest): (&str, &str)| !rest.trim_start().starts_with(['+', '-', '\u{2212}']);
    let has_name = ["utc", "gmt"]
        .iter()
        .any(|utc| lower.split_once(utc).is_some_and(is_alone));
    has_name && zone_in_header(name).is_none()
}

/// The question for a header such as `Date Time, GMT-05:00`, `time (Europe/Berlin)`, `Start (CET/CEST)` or `Pacific Time`.
pub fn zone_in_header(name: &str) -> Option<CsvError> {
    let is_zone = |word: &&str| match TimeZoneSpec::from_name(word) {
        Some(TimeZoneSpec::Fixed(seconds)) => seconds != 0 && word.len() >= 5,
        Some(TimeZoneSpec::Named(_)) => !UTC_NAMES
            .iter()
            .any(|name| word.to_lowercase().ends_with(name)),
        None => false,
    };
    let mut words = name.split(|ch: char| !ch.is_alphanumeric() && !"+-:/_".contains(ch));
    let zone = words.find(is_zone).map(str::to_string);

    // Abbreviations and spoken names have several meanings, so no zone is proposed for them.
    let mut words = name.split(|ch: char| !ch.is_alphabetic());
    (zone.is_some() || words.any(is_abbreviation) || has_spoken_zone(name)).then(|| {
        CsvError::ZoneInHeader {
            header: name.to_string(),
            zone,
        }
    })
}

/// Returns true if a header names a zone other than UTC in words, such as `Eastern` or `New York`.
fn has_spoken_zone(header: &str) -> bool {
    let to_words = |text: &str| {
        text.to_lowercase()
            .replace(|ch: char| !ch.is_alphabetic(), " ")
    };
    let header = format!(" {} ", to_words(header));
    let has = |phrase: &str| header.contains(&format!(" {phrase} "));
    // Shorter names are abbreviations, or as likely to be something else.
    let mut places = Zone::all()
        .filter_map(|zone| zone.name().rsplit('/').next())
        .map(to_words)
        .filter(|place| place.len() > 3 && !ORDINARY_WORDS.contains(&place.as_str()));
    !UTC_NAMES.into_iter().any(has)
        && (ZONE_PHRASES.into_iter().any(has) || places.any(|place| has(&place)))
}

/// Returns true if a word is the abbreviation of a time zone other than UTC.
fn is_abbreviation(word: &str) -> bool {
    // In lower case, two letters are more likely a word.
    let word = if word.len() > 2 {
        word.to_uppercase()
    } else {
        word.to_string()
    };
    let word = word.as_str();
    (2..=5).contains(&word.len())
        && !["UTC", "GMT"].contains(&word)
        && (INFORMAL_ABBREVIATIONS.contains(&word) || is_known_abbreviation(word))
}
