//! The exported file for one day of one measurement: builds its key and downloads it from the node.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;

use chrono::{DateTime, NaiveDate, Utc};
use client::connection::encode_parameter;
use client::output::CommandError;
use export_formats::{NO_POINTS, PARTITION_KEYS};
use percent_encoding::percent_decode_str;
use points::calendar::DAY_NS;

use crate::export::read_export;
use crate::export::session::ExportSession;

pub const FILE_NAME: &str = "points.parquet";
/// The last bytes of a Parquet file.
const MAGIC: &[u8] = b"PAR1";
/// The characters that Hive percent-encodes in directory names, in addition to control characters.
const ESCAPED_CHARS: &str = "\"#%'*/:=?\\{[]^";

/// Identifies a file in the exported copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DayFile {
    pub database: String,
    pub policy: String,
    pub measurement: String,
    /// Formatted as `2026-01-31`.
    pub date: String,
}

/// The key of a directory, with a slash at the end. `names` are the values of the first [`PARTITION_KEYS`].
pub fn directory_key(names: &[&str]) -> String {
    let mut key = String::new();
    for (partition_key, name) in PARTITION_KEYS.iter().zip(names) {
        key.extend([partition_key, "="]);
        for character in name.chars() {
            if character.is_ascii_control() || ESCAPED_CHARS.contains(character) {
                key.push_str(&format!("%{:02X}", u32::from(character)));
            } else {
                key.push(character);
            }
        }
        key.push('/');
    }
    key
}

/// The start of a date and of the next one, in nanoseconds, clamped to the range of timestamps.
pub fn day_range(date: &str) -> (i64, i64) {
    let days = i64::from(
        date.parse::<NaiveDate>()
            .unwrap_or_default()
            .to_epoch_days(),
    );
    (
        days.saturating_mul(DAY_NS),
        (days + 1).saturating_mul(DAY_NS),
    )
}

impl DayFile {
    /// Parses a file key. Returns `None` if the key does not have the form that an export writes.
    pub fn from_key(key: &str) -> Option<Self> {
        let mut names = key.split('/').map(|component| {
            let (_, name) = component.split_once('=')?;
            Some(percent_decode_str(name).decode_utf8().ok()?.into_owned())
        });
        let file = Self {
            database: names.next()??,
            policy: names.next()??,
            measurement: names.next()??,
            date: names.next()??,
        };
        (file.key() == key && file.date.parse::<NaiveDate>().is_ok()).then_some(file)
    }

    pub fn key(&self) -> String {
        directory_key(&[&self.database, &self.policy, &self.measurement, &self.date]) + FILE_NAME
    }

    /// The key of the directory with all days of the measurement.
    pub fn measurement_directory(&self) -> String {
        directory_key(&[&self.database, &self.policy, &self.measurement])
    }

    /// The start of the day and of the next one, in nanoseconds.
    pub fn time_range(&self) -> (i64, i64) {
        day_range(&self.date)
    }

    /// Saves the day's points to a path. Returns the size of the file, or 0 if there are no points.
    pub fn download(
        &self,
        session: &mut ExportSession,
        timestamps: &str,
        destination: &Path,
    ) -> Result<u64, CommandError> {
        let body = session.get(&self.request_path(timestamps))?;
        let mut out = BufWriter::new(File::create(destination)?);
        let mut length = 0;
        let mut tail = Vec::new();
        let failure_reason = read_export(&mut session.http, body, &mut |bytes| {
            length += bytes.len() as u64;
            tail.extend_from_slice(&bytes[bytes.len().saturating_sub(MAGIC.len())..]);
            let excess = tail.len().saturating_sub(MAGIC.len());
            tail.drain(..excess);
            out.write_all(bytes)
        })?;
        out.flush()?;
        match tail.as_slice() {
            MAGIC => Ok(length),
            _ if length == NO_POINTS.len() as u64 && NO_POINTS.ends_with(&tail) => Ok(0),
            _ => Err(match failure_reason {
                Some(reason) => format!("the node aborted the export: {reason}").into(),
                None => "the node aborted the export; see its log for the reason".into(),
            }),
        }
    }

    fn request_path(&self, timestamps: &str) -> String {
        let mut path = format!(
            "/api/v1/export?format=parquet&partitioned=true&db={}&rp={}&measurement={}&timestamps={timestamps}",
            encode_parameter(&self.database),
            encode_parameter(&self.policy),
            encode_parameter(&self.measurement),
        );
        for (name, time) in [("start", "00:00:00Z"), ("end", "23:59:59.999999999Z")] {
            let time = format!("{}T{time}", self.date);
            // On the first and last representable days, one bound is outside the timestamp range, so omit it.
            let parsed = time.parse::<DateTime<Utc>>();
            if parsed.is_ok_and(|time| time.timestamp_nanos_opt().is_some()) {
                path.push_str(&format!("&{name}={}", encode_parameter(&time)));
            }
        }
        path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_escaped_like_hive_and_parses_back() {
        let file = DayFile {
            database: "a b/ü%".into(),
            policy: "r".into(),
            measurement: "date=1".into(),
            date: "2026-01-31".into(),
        };
        let key = "db=a b%2Fü%25/rp=r/measurement=date%3D1/date=2026-01-31/points.parquet";
        assert_eq!(file.key(), key);
        assert_eq!(DayFile::from_key(key), Some(file));
        assert_eq!(DayFile::from_key(&format!("{key}.crc")), None);
    }
}
