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
/// Begins the suffix of a [`variant`]. In a name, this character is encoded.
const VARIANT_SEPARATOR: char = '~';
/// The least number of digits in the id of a data file.
const ID_DIGITS: usize = 12;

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

/// The path component for a name whose usual one differs only in case from that of another name.
#[must_use]
pub fn variant(name: &str) -> String {
    let digest = fnv1a(name.as_bytes());
    format!("{}{VARIANT_SEPARATOR}{digest:016x}", encode_name(name))
}

/// Turns a [`variant`] into the usual path component, and leaves any other as it is.
#[must_use]
pub fn usual_component(component: &str) -> &str {
    component
        .split_once(VARIANT_SEPARATOR)
        .map_or(component, |(usual, _)| usual)
}

/// FNV-1a, 64 bits: distinguishes long names with the same prefix. A collision does no harm, since files also have a
/// unique id and the catalog holds the full names.
fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Builds the path `{directory}/{YYYY-MM-DD}/{span}{id}.parquet`. The date is the day on which the file's
/// time range begins. `span` is the hour (`HH-`) if the file covers less than a day, the number of days (`8d-`) if it
/// covers more, and empty otherwise.
#[must_use]
pub fn data_file_path(directory: &str, from_ns: i64, partition_ns: i64, id: u64) -> String {
    let (year, month, day) = points::calendar::date_from_days(from_ns.div_euclid(DAY_NS));
    let span = if partition_ns < DAY_NS {
        format!("{:02}-", from_ns.rem_euclid(DAY_NS) / 3_600_000_000_000)
    } else if partition_ns > DAY_NS {
        format!("{}d-", partition_ns / DAY_NS)
    } else {
        String::new()
    };
    format!("{directory}/{year:04}-{month:02}-{day:02}/{span}{id:0ID_DIGITS$}.parquet")
}

/// The usual directory for the days of a table.
#[must_use]
pub fn table_directory(table: &TableName) -> String {
    [&table.database, &table.policy, &table.measurement]
        .map(|name| encode_name(name))
        .join("/")
}

/// The [`table_directory`] of a data file's table, even if the file lies in a [`variant`] of that directory.
#[must_use]
pub fn table_directory_of(path: &str) -> String {
    let directory = path.rsplitn(3, '/').last().unwrap_or(path);
    let components: Vec<&str> = directory.split('/').map(usual_component).collect();
    components.join("/")
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns true if a directory is named like those that hold the data files of a day.
#[must_use]
pub fn is_day_name(name: &str) -> bool {
    name.split('-').all(is_number) && name.split('-').map(str::len).eq([4, 2, 2])
}

/// Returns true if a file is named like the data file of a day, an hour or several days. Unfinished, evicted, orphaned
/// and corrupt files have further extensions.
#[must_use]
pub fn is_data_file_name(name: &str) -> bool {
    let (stem, extensions) = name.split_once('.').unwrap_or_default();
    let is_id = |id: &str| is_number(id) && id.len() >= ID_DIGITS;
    let is_span = |span: &str| match span.strip_suffix('d') {
        Some(days) => is_number(days),
        None => is_number(span) && span.len() == 2,
    };

    let has_id = match stem.split_once('-') {
        Some((span, id)) => is_span(span) && is_id(id),
        None => is_id(stem),
    };
    has_id && extensions.contains("parquet")
}

/// The path of a data file, with the next higher id.
#[must_use]
pub fn with_next_file_id(path: &str) -> String {
    let id = parse_file_id(path).unwrap_or(0).wrapping_add(1);
    let stem = path.strip_suffix(".parquet").unwrap_or(path);
    let prefix = stem.trim_end_matches(|character: char| character.is_ascii_digit());
    format!("{prefix}{id:0ID_DIGITS$}.parquet")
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
    fn data_file_names_need_the_widths_that_a_node_writes() {
        for (name, is_data_file) in [
            ("000000000001.parquet", true),
            ("1234567890123.parquet.orphan", true),
            ("07-000000000001.parquet.away", true),
            ("512d-000000000001.scratch.parquet.tmp", true),
            ("1.parquet", false),
            ("20260101.parquet", false),
            ("2026-000000000001.parquet", false),
            ("d-000000000001.parquet", false),
            ("-000000000001.parquet", false),
            ("000000000001.csv", false),
        ] {
            assert_eq!(is_data_file_name(name), is_data_file, "{name}");
        }
    }

    #[test]
    fn path_of_any_time_and_span_is_recognized() {
        let table = TableName {
            database: "d".into(),
            policy: "p".into(),
            measurement: "a/b".into(),
        };
        for from_ns in [i64::MIN, -1, 0, i64::MAX] {
            for partition_ns in [DAY_NS / 24, DAY_NS, 512 * DAY_NS] {
                let path = data_file_path(&table_directory(&table), from_ns, partition_ns, 9);
                let parts: Vec<&str> = path.split('/').collect();
                assert!(is_day_name(parts[3]), "{path}");
                assert!(is_data_file_name(parts[4]), "{path}");
                assert_eq!(table_directory_of(&path), table_directory(&table));

                let next = data_file_path(&table_directory(&table), from_ns, partition_ns, 10);
                assert_eq!(with_next_file_id(&path), next);
            }
        }
    }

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
