//! The names of directories and files below the location. See docs/reference/format.md.
//!
//! Engines disagree on whether paths are percent-decoded, and some expand wildcards. So directory names use only
//! characters that no URL escapes.

use std::str::FromStr;

use chrono::NaiveDate;
use twox_hash::XxHash3_128;
use uuid::Uuid;

use crate::source::TableName;

/// File systems allow 255 bytes in a name, and S3 allows 1024 in a key.
const MAX_NAME_BYTES: usize = 120;
const HASH_DIGITS: usize = 32;
const DATA_EXTENSION: &str = "parquet";
const HINT_NAME: &str = "version-hint.text";
const METADATA_SUFFIX: &str = ".metadata.json";

/// The directory name for the name of a database, policy or measurement.
pub fn encode_name(name: &str) -> String {
    let mut encoded = String::new();
    for byte in name.bytes() {
        // Engines hide names that begin with `_` or `.`, which leaves those to our own files.
        let is_plain = byte.is_ascii_alphanumeric()
            || byte == b'-'
            || (matches!(byte, b'_' | b'.') && !encoded.is_empty());
        if is_plain {
            encoded.push(char::from(byte));
        } else {
            encoded.push_str(&format!("~{byte:02X}"));
        }
    }
    // Engines take a path with this ending for a metadata file.
    if let Some(stem) = encoded.strip_suffix(".json") {
        encoded = format!("{stem}~2Ejson");
    }
    if encoded.is_empty() || encoded.len() > MAX_NAME_BYTES {
        encoded.truncate(MAX_NAME_BYTES - HASH_DIGITS - 2);
        encoded.push_str(&format!("~~{:032x}", XxHash3_128::oneshot(name.as_bytes())));
    }
    encoded
}

/// Returns true if [`encode_name`] may have produced a directory's name.
pub fn is_encoded_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte);
    !name.is_empty() && !name.starts_with(['_', '.']) && name.bytes().all(is_allowed)
}

/// What the name of a file in a table's directory says about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileRole {
    /// The metadata of this version.
    Metadata(u64),
    /// A file that was written in an attempt to commit this version.
    WrittenFor(u64),
    Hint,
    PartialHint,
    Foreign,
}

/// The directory of one table. Paths of its files are relative to it, and keys are relative to the location.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableDirectory {
    pub database: String,
    pub policy: String,
    pub measurement: String,
}

impl TableDirectory {
    pub fn new(name: &TableName) -> Self {
        Self {
            database: encode_name(&name.database),
            policy: encode_name(&name.policy),
            measurement: encode_name(&name.measurement),
        }
    }

    pub fn prefix(&self) -> String {
        format!("{}/{}/{}", self.database, self.policy, self.measurement)
    }

    pub fn key(&self, path: &str) -> String {
        format!("{}/{path}", self.prefix())
    }
}

pub fn hint_path() -> String {
    format!("metadata/{HINT_NAME}")
}

pub fn metadata_path(version: u64) -> String {
    format!("metadata/v{version}{METADATA_SUFFIX}")
}

/// The kinds of files that a version adds to `metadata`, besides its own.
#[derive(Debug, Clone, Copy)]
pub enum MetadataFile {
    Manifest,
    ManifestList,
    State,
    /// Shows that the location can write a file conditionally.
    Probe,
}

impl MetadataFile {
    const ALL: [Self; 4] = [Self::Manifest, Self::ManifestList, Self::State, Self::Probe];

    fn label_and_extension(self) -> (&'static str, &'static str) {
        match self {
            Self::Manifest => ("manifest", "avro"),
            Self::ManifestList => ("snapshot", "avro"),
            Self::State => ("state", "json"),
            Self::Probe => ("probe", "text"),
        }
    }

    /// A new path for a file of this kind that `version` adds.
    pub fn unique_path(self, version: u64) -> String {
        let (label, extension) = self.label_and_extension();
        unique_path("metadata", version, label, extension)
    }
}

/// A new path for the data file of a day since 1970 that `version` adds.
pub fn unique_data_path(version: u64, day: i64) -> String {
    let date = i32::try_from(day).ok().and_then(NaiveDate::from_epoch_days);
    let date = date.unwrap_or_default().to_string();
    unique_path("data", version, &date, DATA_EXTENSION)
}

fn unique_path(directory: &str, version: u64, label: &str, extension: &str) -> String {
    let id = Uuid::new_v4().simple();
    format!("{directory}/{version}-{label}-{id}.{extension}")
}

/// Cleanup removes the files that have a role. So a name has one only if an export could have chosen exactly that name.
pub fn file_role(path: &str) -> FileRole {
    let Some((directory, name)) = path.split_once('/') else {
        return FileRole::Foreign;
    };
    let partial = name.strip_prefix('.').and_then(|name| {
        let (name, _random) = name.strip_suffix(".part")?.rsplit_once('.')?;
        Some(name)
    });
    match (name_role(directory, partial.unwrap_or(name)), partial) {
        (Some(FileRole::Metadata(version)), Some(_)) => FileRole::WrittenFor(version),
        (Some(FileRole::Hint), Some(_)) => FileRole::PartialHint,
        (role, _) => role.unwrap_or(FileRole::Foreign),
    }
}

fn name_role(directory: &str, name: &str) -> Option<FileRole> {
    if directory == "metadata" {
        if name == HINT_NAME {
            return Some(FileRole::Hint);
        }
        if let Some(stem) = name.strip_suffix(METADATA_SUFFIX) {
            return parse_exactly(stem.strip_prefix('v')?).map(FileRole::Metadata);
        }
    }
    let (version, rest) = name.split_once('-')?;
    let (stem, extension) = rest.rsplit_once('.')?;
    let (label, id) = stem.rsplit_once('-')?;
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let is_id = id.len() == HASH_DIGITS && id.bytes().all(is_digit);
    let is_kind = match directory {
        "data" => extension == DATA_EXTENSION && parse_exactly::<NaiveDate>(label).is_some(),
        "metadata" => MetadataFile::ALL
            .map(MetadataFile::label_and_extension)
            .contains(&(label, extension)),
        _ => false,
    };
    if !is_id || !is_kind {
        return None;
    }
    parse_exactly(version).map(FileRole::WrittenFor)
}

/// Parses a text only if the value is written in just this way, for example without leading zeros.
fn parse_exactly<T: FromStr + ToString>(text: &str) -> Option<T> {
    let value = text.parse().ok();
    value.filter(|value: &T| value.to_string() == text)
}

/// The highest version among the paths of a table's files.
pub fn latest_version<'a>(paths: impl Iterator<Item = &'a str>) -> Option<u64> {
    let versions = paths.filter_map(|path| match file_role(path) {
        FileRole::Metadata(version) => Some(version),
        _ => None,
    });
    versions.max()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn different_names_get_different_safe_directories(
            long in prop::bool::ANY,
            a in "[a~_./ü2F]{0,4}",
            b in "[a~_./ü2F]{0,4}",
        ) {
            let prefix = if long { "x".repeat(118) } else { String::new() };
            let encode = |name: &str| encode_name(&format!("{prefix}{name}"));
            prop_assert!(is_encoded_name(&encode(&a)) && encode(&a).len() <= MAX_NAME_BYTES);
            prop_assert_eq!(encode(&a) == encode(&b), a == b);
        }
    }

    #[test]
    fn only_files_of_an_export_have_a_role() {
        let data = unique_data_path(3, 20_000);
        let partial = format!("{}.aB3dEf.part", data.replace('/', "/."));
        for (path, role) in [
            (data.as_str(), FileRole::WrittenFor(3)),
            (&partial, FileRole::WrittenFor(3)),
            ("metadata/v12.metadata.json", FileRole::Metadata(12)),
            ("metadata/.v4.metadata.json.x.part", FileRole::WrittenFor(4)),
            ("metadata/version-hint.text", FileRole::Hint),
            ("metadata/.version-hint.text.x.part", FileRole::PartialHint),
            ("data/2026-01-31.parquet", FileRole::Foreign),
            (
                "data/00000-0-8a1f6c1e-3b0d-4f57-9d3e-0c2a5b7e9f11.parquet",
                FileRole::Foreign,
            ),
        ] {
            assert_eq!(file_role(path), role, "{path}");
        }
        for kind in MetadataFile::ALL {
            assert_eq!(file_role(&kind.unique_path(7)), FileRole::WrittenFor(7));
        }
    }

    #[test]
    fn name_that_only_resembles_those_of_an_export_has_no_role() {
        for pattern in [
            "data/1-part-ID.parquet",
            "data/1-2026-01-31-ID.orc",
            "data/1-2026-1-31-ID.parquet",
            "data/00001-2026-01-31-ID.parquet",
            "data/1-state-ID.json",
            "data/version-hint.text",
            "metadata/1-2026-01-31-ID.parquet",
            "metadata/1-manifest-ID.json",
            "metadata/v01.metadata.json",
            "other/1-state-ID.json",
        ] {
            let path = pattern.replace("ID", &"0a".repeat(HASH_DIGITS / 2));
            assert_eq!(file_role(&path), FileRole::Foreign, "{path}");
        }
    }
}
