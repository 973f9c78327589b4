//! The times of line protocol: supplies missing ones, and notices a wrong precision.

use std::time::{SystemTime, UNIX_EPOCH};

use client::output::CommandError;
use file_formats::csv::plausible_coarse_unit;
use points::calendar::DAY_NS;
use points::{Batch, DecodeOptions, Precision};

use super::ordering::line_timestamp;
use super::{DetectedInput, ImportCommand};

/// The current time in nanoseconds since 1970.
pub fn now_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    i64::try_from(now.unwrap_or_default().as_nanos()).unwrap_or(i64::MAX)
}

/// Returns true if a line has fields but no timestamp.
pub fn lacks_time(line: &[u8]) -> bool {
    let line = line.trim_ascii_end();
    let last_word = memchr::memrchr(b' ', line).map(|space| &line[space..]);
    last_word.is_some_and(|word| word.contains(&b'=') || word.ends_with(b"\""))
}

/// The precision of an import's lines, and the time of those that have none.
pub struct ImportClock {
    precision: Precision,
    /// The timestamp of lines that have none, after a space.
    suffix: String,
}

impl ImportClock {
    pub fn new(precision: &str, time_ns: i64) -> Self {
        let precision = Precision::parse(precision).unwrap_or_default();
        Self {
            precision,
            suffix: format!(" {}\n", time_ns / precision.nanoseconds()),
        }
    }

    /// Adds the time to the last line of `text`, which begins at `start`, if it has fields but no timestamp. A batch
    /// may be sent again, as a whole or in parts, and the node would give the line a new time each time.
    pub fn add_missing_time(&self, text: &mut Vec<u8>, start: usize) {
        if lacks_time(&text[start..]) {
            self.append_time(text);
        }
    }

    /// Adds the time to the last line of `text`, which [`lacks_time`].
    pub fn append_time(&self, text: &mut Vec<u8>) {
        text.truncate(text.trim_ascii_end().len());
        text.extend_from_slice(self.suffix.as_bytes());
    }

    pub fn decode(&self, text: &[u8]) -> Batch {
        let options = DecodeOptions {
            precision: self.precision,
            ..DecodeOptions::default()
        };
        points::decode(text, &options).batch
    }
}

/// Notices a timestamp that falls into 1970, but would be a plausible time in a coarser unit.
///
/// It refuses only the first timestamp, so that a file is read once, and one wrong clock stops no running pipe.
pub struct PrecisionCheck {
    /// The timestamps from 0 up to this one fall into 1970. `None` if there is nothing (more) to check.
    end_of_1970: Option<i64>,
    may_refuse: bool,
    /// How the command's `--precision` spells microseconds.
    microseconds: &'static str,
}

impl PrecisionCheck {
    pub fn new(input: &DetectedInput<'_>, command: &ImportCommand) -> Self {
        // The precision of an export is known, and the plan of a CSV file has its own warning.
        let is_known = input.is_own_export || input.plan.is_some();
        let precision = if is_known {
            None
        } else {
            Precision::parse(input.precision).ok()
        };
        Self {
            end_of_1970: precision.map(|precision| 365 * DAY_NS / precision.nanoseconds()),
            may_refuse: input.is_precision_guessed,
            microseconds: if command.bucket.is_some() { "us" } else { "u" },
        }
    }

    /// Notes that points have been sent, after which a refusal would no longer come first.
    pub fn only_warn(&mut self) {
        self.may_refuse = false;
    }

    /// An export of InfluxDB has nanoseconds, whatever its points look like.
    pub fn observe_comment(&mut self, text: &str) {
        self.may_refuse &= !text.starts_with("INFLUXDB EXPORT");
    }

    /// Returns a warning for the first such timestamp, or fails if that is the first of all.
    pub fn observe(
        &mut self,
        line_number: u64,
        line: &[u8],
    ) -> Result<Option<String>, CommandError> {
        let Some(end) = self.end_of_1970 else {
            return Ok(None);
        };
        let timestamp = line_timestamp(line.trim_ascii_end());
        let refuses = self.may_refuse;
        self.may_refuse = refuses && lacks_time(line);

        let unit = (0..end)
            .contains(&timestamp)
            .then(|| plausible_coarse_unit(&timestamp.to_string()));
        let unit = match unit.flatten() {
            None => return Ok(None),
            Some("us") => self.microseconds,
            Some(unit) => unit,
        };
        if refuses {
            return Err(format!(
                "line {line_number}: the timestamp {timestamp} would be a time in 1970; use --precision {unit} or --precision ns"
            )
            .into());
        }

        self.end_of_1970 = None;
        Ok(Some(format!(
            "line {line_number}: the timestamp {timestamp} is read as a time in 1970; if that is wrong, use --precision {unit}"
        )))
    }
}
