//! The names of data files.
//!
//! Names are percent-encoded except for letters, digits, `-`, `_` and inner dots, so that every name of a database or
//! measurement is valid and no two collide.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use points::calendar::DAY_NS;

use crate::catalog::record::TableName;

const ESCAPED_CHARS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
/// The maximum length of a path component that every file system accepts, leaving space for a suffix.
const MAX_COMPONENT_BYTES: usize = 200;

/// Encodes the name of a database, policy or measurement as a path component.
#[must_use]
pub fn encode_name(name: &str) -> String {
    let mut component = utf8_percent_encode(name, ESCAPED_CHARS).to_string();
    // "." and ".." are invalid names for directories, and hidden ones are easily overlooked.
    if component.starts_with('.') {
        component.replace_range(0..1, "%2E");
    }
    if component.is_empty() {
        component.push_str("%00empty");
    }
    if component.len() > MAX_COMPONENT_BYTES {
        let digest = fnv1a(name.as_bytes());
        let mut end = MAX_COMPONENT_BYTES - 20;
        while component[..end].ends_with('%') || component[..end - 1].ends_with('%') {
            end -= 1;
        }
        component.truncate(end);
        component.push_str(&format!("%7E{digest:016x}"));
    }
    component
}

/// FNV-1a, 64 bits: distinguishes long names with the same prefix. A collision does no harm, since files also have a
/// unique id and the catalog holds the full names.
fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Builds the path `{db}/{rp}/{measurement}/{YYYY-MM-DD}/{span}{id}.parquet`. The date is the day on which the file's
/// time range begins. `span` is the hour (`HH-`) if the file covers less than a day, the number of days (`8d-`) if it
/// covers more, and empty otherwise.
#[must_use]
pub fn data_file_path(table: &TableName, from_ns: i64, partition_ns: i64, id: u64) -> String {
    let (year, month, day) = points::calendar::date_from_days(from_ns.div_euclid(DAY_NS));
    let span = if partition_ns < DAY_NS {
        format!("{:02}-", from_ns.rem_euclid(DAY_NS) / 3_600_000_000_000)
    } else if partition_ns > DAY_NS {
        format!("{}d-", partition_ns / DAY_NS)
    } else {
        String::new()
    };
    format!(
        "{}/{}/{}/{year:04}-{month:02}-{day:02}/{span}{id:012}.parquet",
        encode_name(&table.database),
        encode_name(&table.policy),
        encode_name(&table.measurement),
    )
}

/// Parses the id of a file from the end of its path.
#[must_use]
pub fn parse_file_id(path: &str) -> Option<u64> {
    let name = path.rsplit('/').next()?.strip_suffix(".parquet")?;
    name.rsplit('-').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn distinct_names_get_distinct_paths() {
        let long = "x".repeat(5000);
        let longer = format!("{long}y");
        let names = [
            "cpu", "cpu.load", "cpu-load", "cpu_load", "CPU", "温度", "湿度", "a/b", "a%2Fb", ".",
            "..", "", "a:b", "°C", "%", " ", "\u{0}", &long, &longer,
        ];
        let paths: HashSet<String> = names.iter().map(|name| encode_name(name)).collect();
        assert_eq!(paths.len(), names.len());
        for path in paths {
            assert!(path.len() < 255 && !path.contains('/') && !path.starts_with('.'));
        }
    }
}
