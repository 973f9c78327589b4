//! The names of directories and files below the location. See docs/format.md.
//!
//! Engines disagree on whether paths are percent-decoded, and some expand wildcards. So directory names use only
//! characters that no URL escapes.

use twox_hash::XxHash3_128;
use uuid::Uuid;

use crate::source::TableName;

/// File systems allow 255 bytes in a name, and S3 allows 1024 in a key.
const MAX_NAME_BYTES: usize = 120;
const HASH_DIGITS: usize = 32;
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

/// A new path for a file that `version` adds.
pub fn unique_path(directory: &str, version: u64, label: &str, extension: &str) -> String {
    let id = Uuid::new_v4().simple();
    format!("{directory}/{version}-{label}-{id}.{extension}")
}

pub fn file_role(path: &str) -> FileRole {
    let Some(("data" | "metadata", name)) = path.split_once('/') else {
        return FileRole::Foreign;
    };
    let partial = name.strip_prefix('.').and_then(|name| {
        let (name, _random) = name.strip_suffix(".part")?.rsplit_once('.')?;
        Some(name)
    });
    match (partial.map_or_else(|| name_role(name), name_role), partial) {
        (FileRole::Metadata(version), Some(_)) => FileRole::WrittenFor(version),
        (FileRole::Hint, Some(_)) => FileRole::PartialHint,
        (role, _) => role,
    }
}

fn name_role(name: &str) -> FileRole {
    let metadata = || {
        let version = name.strip_prefix('v')?.strip_suffix(METADATA_SUFFIX)?;
        Some(FileRole::Metadata(version.parse().ok()?))
    };
    let unique = || {
        let (version, rest) = name.split_once('-')?;
        let (_, id) = rest.rsplit_once('.')?.0.rsplit_once('-')?;
        let is_id = id.len() == HASH_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_id.then_some(FileRole::WrittenFor(version.parse().ok()?))
    };
    let hint = (name == HINT_NAME).then_some(FileRole::Hint);
    let role = hint.or_else(metadata).or_else(unique);
    role.unwrap_or(FileRole::Foreign)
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
        let data = unique_path("data", 3, "2026-01-31", "parquet");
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
    }
}
