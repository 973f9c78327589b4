//! Reads InfluxDB's configuration files, and names the directories of an InfluxDB 1.x.

use std::path::{Path, PathBuf};
use std::{fs, io};

use toml::{Table, Value};

/// Reads a configuration file. Like InfluxDB, it takes UTF-16 after a byte-order mark, which PowerShell 5 writes for
/// `influxd config > influxdb.conf`.
///
/// # Errors
/// When the file cannot be read.
pub fn read_text(path: &Path) -> io::Result<String> {
    let bytes = fs::read(path)?;
    let (text, _encoding, _has_invalid_bytes) = encoding_rs::UTF_8.decode(&bytes);
    Ok(text.into_owned())
}

/// The three directories of an InfluxDB 1.x.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InfluxDbDirectories {
    pub meta: PathBuf,
    pub data: PathBuf,
    pub wal: PathBuf,
}

impl InfluxDbDirectories {
    /// The file with the schema and the list of shards.
    #[must_use]
    pub fn meta_db(&self) -> PathBuf {
        self.meta.join("meta.db")
    }
}

/// The directories that an `influxdb.conf` names, as they are written there. Only the caller knows the base of a relative
/// path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamedDirectories<'a> {
    pub meta: Option<&'a str>,
    pub data: Option<&'a str>,
    pub wal: Option<&'a str>,
}

impl<'a> NamedDirectories<'a> {
    #[must_use]
    pub fn find(conf: &'a Table) -> Self {
        let directory = |section: &str, key: &str| {
            find_key(find_key(conf, section)?.as_table()?, key)?.as_str()
        };
        Self {
            meta: directory("meta", "dir"),
            data: directory("data", "dir"),
            wal: directory("data", "wal-dir"),
        }
    }
}

/// Returns true if an `influxdb.conf` turns authentication on.
#[must_use]
pub fn requires_credentials(conf: &Table) -> bool {
    find_key(conf, "http")
        .and_then(|http| find_key(http.as_table()?, "auth-enabled")?.as_bool())
        .unwrap_or(false)
}

/// Looks up a key as the converter of `influxdb.conf` does, ignoring case and taking `_` for `-`.
fn find_key<'a>(table: &'a Table, key: &str) -> Option<&'a Value> {
    table
        .iter()
        .find(|(name, _)| name.replace('_', "-").eq_ignore_ascii_case(key))
        .map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_in_any_encoding_with_a_mark_names_the_same_directories() {
        let text = "\u{feff}[Meta]\r\ndir = 'k\u{f6}ln'\r\n[data]\r\nWAL_DIR = '/w'\r\n";
        let encodings: [Vec<u8>; 3] = [
            text.into(),
            text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ];
        let file = tempfile::NamedTempFile::new().unwrap();

        for bytes in encodings {
            fs::write(&file, bytes).unwrap();
            let conf: Table = read_text(file.path()).unwrap().parse().unwrap();

            let expected = NamedDirectories {
                meta: Some("k\u{f6}ln"),
                data: None,
                wal: Some("/w"),
            };
            assert_eq!(NamedDirectories::find(&conf), expected);
        }
    }
}
