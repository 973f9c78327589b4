//! Random choices, and the values that several random tests draw from.

use process_tests::random::SeededRng;

use crate::request::escape_key;

pub const SECOND: i64 = 1_000_000_000;
pub const MINUTE: i64 = 60 * SECOND;
pub const HOUR: i64 = 60 * MINUTE;
pub const DAY: i64 = 24 * HOUR;

/// The empty string stands for a missing tag. The others imitate syntax that a reader of plans could trip over.
pub const HOSTS: [&str; 12] = [
    "a",
    "b",
    "ab",
    "A",
    "",
    "it's",
    "x, y",
    "back\\slash\\n",
    "Zürich 東京",
    "a'_String",
    "\"q\" (1) :: 2",
    "42",
];
pub const REGIONS: [&str; 4] = ["eu", "us", "a", ""];

pub trait Choose {
    fn pick<T: Clone>(&mut self, choices: &[T]) -> T;
    fn one_in(&mut self, count: usize) -> bool;
}

impl Choose for SeededRng {
    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }
}

/// The tags of a line of line protocol, with their leading comma.
pub fn tag_set(host: &str, region: &str) -> String {
    let tags = [("host", host), ("region", region)].into_iter();
    tags.filter(|(_, value)| !value.is_empty())
        .map(|(key, value)| format!(",{key}={}", escape_key(value)))
        .collect()
}

/// Formats nanoseconds since 1970 as `2021-03-28 01:00:00.000000000`, in UTC.
pub fn format_time(time: i64) -> String {
    // Counts in eras of 400 years, with years that begin in March so that leap days come last.
    let days = time.div_euclid(DAY) + 719_468;
    let (era, day_of_era) = (days / 146_097, days % 146_097);
    let year = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year + year / 4 - year / 100);
    let month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month + 2) / 5 + 1;
    let (year, month) = (era * 400 + year + month / 10, (month + 2) % 12 + 1);
    let clock = time.rem_euclid(DAY);
    let (hour, minute, second) = (clock / HOUR, clock / MINUTE % 60, clock / SECOND % 60);
    let fraction = clock % SECOND;
    format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}.{fraction:09}")
}
