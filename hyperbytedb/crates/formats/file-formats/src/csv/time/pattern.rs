//! Time patterns in the notations of `strftime`, of Java and spreadsheets, and of Go.
//!
//! Every pattern is translated to `strftime`, and chrono parses its items one by one. Three items are parsed here
//! instead, because chrono rejects the hour 24, reads `%f` as a count of nanoseconds (`.5` is 5 ns), and skips `%Z`.

use chrono::format::{Fixed, Item, Numeric, Parsed, StrftimeItems, parse_and_remainder};
use chrono::{DateTime, NaiveDate};

use super::date::{TimeOfDay, TimeScanner};
use super::zone::{LocalTime, TimeZoneSpec, ZoneSuffix};

const UNKNOWN_FORMAT_MESSAGE: &str = "use s, ms, us, ns, days, mjd, labview, dmy, mdy, ymd, or a pattern with a year, such as %d.%m.%Y %H:%M or dd.MM.yyyy HH:mm";

/// The elements of Go time layouts. Each element is listed before any element that is a prefix of it.
const GO_ELEMENTS: [(&str, &str); 28] = [
    ("January", "%B"),
    ("Jan", "%b"),
    ("Monday", "%A"),
    ("Mon", "%a"),
    ("MST", "%Z"),
    ("2006", "%Y"),
    ("002", "%j"),
    ("01", "%m"),
    ("02", "%d"),
    ("03", "%I"),
    ("04", "%M"),
    ("05", "%S"),
    ("06", "%y"),
    ("15", "%H"),
    ("1", "%m"),
    ("2", "%d"),
    ("3", "%I"),
    ("4", "%M"),
    ("5", "%S"),
    ("PM", "%p"),
    ("pm", "%p"),
    ("Z07:00", "%#z"),
    ("Z0700", "%#z"),
    ("Z07", "%#z"),
    ("-07:00", "%#z"),
    ("-0700", "%#z"),
    ("-07", "%#z"),
    ("%", "%%"),
];

/// A time pattern that has been validated: none of its parts is ignored during parsing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimePattern {
    items: Vec<Item<'static>>,
    /// True for `ss:SSS` and the like. Loggers do not pad such a number, so `:5` is 5 ms, whereas `.5` is 500 ms.
    counts_milliseconds: bool,
}

impl TimePattern {
    /// Parses a pattern such as `%d.%m.%Y` or `dd.MM.yyyy`. The error is the reason why it is invalid.
    pub fn from_option(text: &str) -> Result<Self, &'static str> {
        if text.contains('%') {
            Self::from_strftime(&text.replace("'T'", "T").replace("'Z'", "Z"))
        } else {
            let (strftime, counts_milliseconds) = translate_letters(text);
            Ok(Self {
                counts_milliseconds,
                ..Self::from_strftime(&strftime)?
            })
        }
    }

    /// Parses a Go time layout, such as `2006-01-02 15:04`.
    pub fn from_go_layout(layout: &str) -> Result<Self, &'static str> {
        Self::from_strftime(&translate_go_layout(layout))
    }

    /// The pattern for columns that are named after the parts of a time, such as `year,month,day,hour`.
    pub fn from_column_names<'a>(names: impl Iterator<Item = &'a str>) -> Option<Self> {
        let item = |name: &str| match name.to_lowercase().as_str() {
            "year" => Some("%Y"),
            "month" => Some("%m"),
            "day" => Some("%d"),
            "hour" => Some("%H"),
            "minute" => Some("%M"),
            "second" => Some("%S"),
            _ => None,
        };
        let items: Vec<&str> = names.map(item).collect::<Option<_>>()?;
        Self::from_strftime(&items.join(" ")).ok()
    }

    fn from_strftime(text: &str) -> Result<Self, &'static str> {
        let pattern = Self {
            items: StrftimeItems::new(text)
                .parse_to_owned()
                .map_err(|_| UNKNOWN_FORMAT_MESSAGE)?,
            counts_milliseconds: false,
        };
        pattern.validate().map(|()| pattern)
    }

    /// Rejects a pattern with a part that would be ignored.
    fn validate(&self) -> Result<(), &'static str> {
        use Numeric::{
            Day, Hour, Hour12, IsoWeek, IsoYear, Minute, Month, Ordinal, Second, Timestamp, Year,
            YearMod100,
        };

        let has_numeric = |parts: &[Numeric]| {
            self.items
                .iter()
                .any(|item| matches!(item, Item::Numeric(part, _) if parts.contains(part)))
        };
        let has_fixed = |parts: &[Fixed]| {
            self.items
                .iter()
                .any(|item| matches!(item, Item::Fixed(part) if parts.contains(part)))
        };

        let has_month =
            has_numeric(&[Month]) || has_fixed(&[Fixed::ShortMonthName, Fixed::LongMonthName]);
        let has_week = has_numeric(&[IsoWeek, Numeric::WeekFromSun, Numeric::WeekFromMon]);
        let has_am_pm = has_fixed(&[Fixed::LowerAmPm, Fixed::UpperAmPm]);
        let has_hour = has_numeric(&[Hour, Hour12]);
        let has_year = has_numeric(&[Year, YearMod100, IsoYear, Numeric::IsoYearMod100]);

        if has_fixed(&[Fixed::RFC3339, Fixed::RFC2822]) {
            Ok(())
        } else if has_numeric(&[Timestamp]) {
            let has_other_parts =
                has_year || has_month || has_hour || has_numeric(&[Day, Minute, Second]);
            if has_other_parts {
                Err(
                    "%s is a complete timestamp and cannot be combined with a date or a time of day",
                )
            } else {
                Ok(())
            }
        } else if !has_year {
            Err(UNKNOWN_FORMAT_MESSAGE)
        } else if has_numeric(&[Hour12]) && !has_am_pm {
            Err("a 12-hour clock needs AM or PM; add %p, or use %H for a 24-hour clock")
        } else if (has_numeric(&[Minute]) || has_am_pm) && !has_hour {
            Err("the pattern has no hour; %m is the month and %M the minute")
        } else if has_numeric(&[Second]) && !has_numeric(&[Minute]) {
            Err("the pattern has seconds but no minute; %m is the month and %M the minute")
        } else if has_numeric(&[Day]) && !has_month
            || has_hour && !has_numeric(&[Day, Ordinal]) && !has_week
        {
            Err("the pattern lacks the month or the day")
        } else {
            Ok(())
        }
    }

    pub fn parse<'a>(&self, text: &'a str) -> Option<LocalTime<'a>> {
        let mut parsed = Parsed::new();
        let mut scanner = TimeScanner(text);
        let mut items = self.items.as_slice();
        let mut is_hour_24 = false;
        let mut suffix = None;

        while let [item, rest @ ..] = items {
            let follows_digit =
                text[..text.len() - scanner.0.len()].ends_with(|ch: char| ch.is_ascii_digit());
            let digits = scanner.0.bytes().take_while(u8::is_ascii_digit).count();
            // Reject a single digit directly after another number: `2026115` could be January 15 or November 5.
            if follows_digit
                && digits == 1
                && matches!(item, Item::Numeric(part, _) if is_zero_padded(part))
            {
                return None;
            }

            items = rest;
            match item {
                Item::Numeric(Numeric::Hour, _) => {
                    scanner.0 = scanner.0.trim_start();
                    let hour = if follows_digit && digits > 0 {
                        scanner.two_digits()?
                    } else {
                        parse_hour(&mut scanner, &mut items, &mut parsed)?
                    };
                    is_hour_24 = hour == 24;
                    parsed
                        .set_hour(if is_hour_24 { 0 } else { hour.into() })
                        .ok()?;
                }
                Item::Numeric(Numeric::Nanosecond, _)
                    if self.counts_milliseconds && digits <= 3 =>
                {
                    let milliseconds: i64 = scanner
                        .take_while(|byte| byte.is_ascii_digit())
                        .parse()
                        .ok()?;
                    parsed.set_nanosecond(milliseconds * 1_000_000).ok()?;
                }
                Item::Numeric(Numeric::Nanosecond, _) => {
                    parsed.set_nanosecond(scanner.fraction()?.into()).ok()?;
                }
                Item::Fixed(Fixed::TimezoneName) => {
                    let name = scanner.take_while(|byte| {
                        byte.is_ascii_alphanumeric() || b"/_+-:".contains(&byte)
                    });
                    suffix = Some(ZoneSuffix::parse(name)?);
                }
                _ => {
                    scanner.0 =
                        parse_and_remainder(&mut parsed, scanner.0, std::iter::once(item)).ok()?;
                }
            }
        }
        if !scanner.0.is_empty() {
            return None;
        }

        let nanosecond = parsed.nanosecond().unwrap_or(0);
        if let Some(seconds) = parsed.timestamp() {
            let utc = DateTime::from_timestamp(seconds, nanosecond)?.naive_utc();
            return Some((utc, Some(ZoneSuffix::Zone(TimeZoneSpec::UTC))));
        }

        // A fraction without seconds would be a fraction of a minute or an hour, which is not supported.
        if nanosecond > 0 && parsed.second().is_none() {
            return None;
        }

        let hour = parsed.hour_div_12().unwrap_or(0) * 12 + parsed.hour_mod_12().unwrap_or(0);
        let time = TimeOfDay {
            hour: if is_hour_24 { 24 } else { hour },
            minute: parsed.minute().unwrap_or(0),
            second: parsed.second().unwrap_or(0),
            nanosecond,
        };
        let offset = parsed
            .offset()
            .map(|offset_seconds| ZoneSuffix::Zone(TimeZoneSpec::Fixed(offset_seconds)));
        Some((
            time.on_date(complete_date(parsed)?)?,
            offset.or(suffix).or_else(|| self.literal_zone()),
        ))
    }

    /// A pattern that ends with a literal `Z` or `UTC` describes times in UTC.
    fn literal_zone(&self) -> Option<ZoneSuffix<'static>> {
        let is_utc = matches!(self.items.last()?, Item::OwnedLiteral(text) if matches!(&**text, "Z" | "UTC" | "GMT"));
        is_utc.then_some(ZoneSuffix::Zone(TimeZoneSpec::UTC))
    }
}

fn is_zero_padded(part: &Numeric) -> bool {
    use Numeric::{Day, Hour, Hour12, Minute, Month, Second, YearMod100};
    matches!(
        part,
        YearMod100 | Month | Day | Hour | Hour12 | Minute | Second
    )
}

/// Parses an hour at the start of a run of digits. For `%H%M` and `%H%M%S`, it also parses the minute and second,
/// because loggers and spreadsheets drop the leading zeros of such times: `115` is 01:15, and `30` is 00:30.
fn parse_hour(
    scanner: &mut TimeScanner<'_>,
    items: &mut &[Item<'static>],
    parsed: &mut Parsed,
) -> Option<u32> {
    let is_part = |(item, part): &(&Item<'_>, Numeric)| matches!(item, Item::Numeric(actual, _) if actual == part);
    let part_count = items
        .iter()
        .zip([Numeric::Minute, Numeric::Second])
        .take_while(is_part)
        .count();
    let mut lookahead = TimeScanner(scanner.0);
    let digits = lookahead.take_while(|byte| byte.is_ascii_digit());
    // The parts may come from separate columns, joined by spaces.
    let is_separate = digits.len() <= 2
        && lookahead
            .0
            .trim_start()
            .starts_with(|ch: char| ch.is_ascii_digit());
    if part_count == 0 || is_separate || digits.len() > 2 + 2 * part_count {
        return scanner.two_digits();
    }
    let mut clock_digits: u32 = digits.parse().ok()?;
    if part_count == 2 {
        parsed.set_second((clock_digits % 100).into()).ok()?;
        clock_digits /= 100;
    }
    parsed.set_minute((clock_digits % 100).into()).ok()?;
    *scanner = lookahead;
    *items = &items[part_count..];
    Some(clock_digits / 100)
}

/// Returns the parsed date. If only a year, quarter, month or ISO week was given, returns the first day of that period.
fn complete_date(mut parsed: Parsed) -> Option<NaiveDate> {
    let has_week = parsed.week_from_mon().or(parsed.week_from_sun()).is_some();
    if parsed.isoweek().is_some() {
        if parsed.weekday().is_none() && parsed.day().is_none() {
            parsed.set_weekday(chrono::Weekday::Mon).ok()?;
        }
    } else if parsed.day().is_none() && parsed.ordinal().is_none() && !has_week {
        let month = parsed
            .month()
            .or(parsed.quarter().map(|quarter| quarter * 3 - 2));
        parsed.set_month(month.unwrap_or(1).into()).ok()?;
        parsed.set_day(1).ok()?;
    }
    parsed.to_naive_date().ok()
}

/// Translates a pattern such as `yyyy-MM-dd'T'HH:mm` to `strftime`. Also returns whether its `%f` counts milliseconds.
fn translate_letters(pattern: &str) -> (String, bool) {
    let unquoted = || pattern.split('\'').step_by(2);
    let has_am_pm = unquoted().any(|part| part.contains(['a', 'A']) || part.contains("tt"));
    let mut out = String::new();
    let mut previous = "";
    let mut counts_milliseconds = false;

    for (index, mut rest) in pattern.split('\'').enumerate() {
        if index % 2 == 1 {
            out.push_str(if rest.is_empty() { "'" } else { rest });
            continue;
        }

        while let Some(letter) = rest.chars().next() {
            let (run, tail) = rest.split_at(rest.len() - rest.trim_start_matches(letter).len());
            rest = tail;
            let item = match (letter, run.len()) {
                ('y' | 'Y', 4) => "%Y",
                ('y' | 'Y', 2) => "%y",
                ('M' | 'm', 3..) => "%B",
                // Months and minutes are often written with the same letter.
                ('m' | 'M', _) if matches!(previous, "%H" | "%I") => "%M",
                ('m' | 'M', _) => "%m",
                ('D', 3) => "%j",
                ('E', _) | ('d', 3..) => "%A",
                ('d' | 'D', _) => "%d",
                ('h', _) if has_am_pm => "%I",
                ('H' | 'h', _) => "%H",
                ('S' | 's' | 'f', _) if previous == "%S" => "%f",
                ('s' | 'S', _) => "%S",
                ('a' | 'A', _) | ('t', 2) => "%p",
                ('X' | 'Z', _) => "%#z",
                ('z', _) => "%Z",
                _ => {
                    out.push_str(run);
                    continue;
                }
            };
            if item == "%f" && run == "SSS" {
                counts_milliseconds = !out.ends_with("%S") && !out.ends_with(['.', ',']);
            }
            out.push_str(item);
            previous = item;
        }
    }
    (out, counts_milliseconds)
}

fn translate_go_layout(mut layout: &str) -> String {
    let mut out = String::new();
    while let Some(ch) = layout.chars().next() {
        // `_2` is a day padded with a space, but `_2006` is an underscore before a year.
        if layout.starts_with("_2") && !layout.starts_with("_2006") {
            layout = &layout[1..];
        }
        let Some((element, item)) = GO_ELEMENTS
            .iter()
            .find(|(element, _)| layout.starts_with(element))
        else {
            out.push(ch);
            layout = &layout[ch.len_utf8()..];
            continue;
        };
        out.push_str(item);
        layout = &layout[element.len()..];
        if *item == "%S" {
            // Go accepts fractional seconds even if the layout has none.
            let is_comma = layout.starts_with(",0") || layout.starts_with(",9");
            if is_comma || layout.starts_with(".0") || layout.starts_with(".9") {
                layout = layout[1..].trim_start_matches(['0', '9']);
            }
            out.push_str(if is_comma { ",%f" } else { "%.f" });
        }
    }
    out
}
