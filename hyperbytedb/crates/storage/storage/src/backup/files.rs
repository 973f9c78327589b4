//! Builds a manifest from data files alone, after the catalog was lost.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::Path;
use std::sync::Arc;

use percent_encoding::percent_decode_str;
use points::FieldType;
use serde::Deserialize;

use super::{MANIFEST_FORMAT, Manifest, ManifestTable};
use crate::catalog::database::{DEFAULT_POLICY, Database, Policy};
use crate::catalog::file::{FileEntry, VERSION_COLUMN, tag_column};
use crate::catalog::organization::Organization;
use crate::catalog::record::{ColumnDef, TableName};
use crate::clock::Version;
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};
use crate::faults::NoFaults;
use crate::files::{ChecksumWriter, LocalStore};
use crate::parquet::access::DataFiles;
use crate::parquet::footer::Footer;
use crate::parquet::{COLUMNS_KEY, VERSIONS_KEY};
use crate::wal::{Wal, decode_names};

impl Manifest {
    /// Builds a manifest from a stopped engine's data files, except `excluded_paths`, and adds the databases and
    /// policies that have points in its WAL. Unreadable files are skipped and returned with their errors.
    ///
    /// # Errors
    /// When a directory cannot be read.
    pub(super) fn from_data_files(
        config: &EngineConfig,
        excluded_paths: &HashSet<String>,
    ) -> Result<(Self, Vec<(String, String)>)> {
        let mut policies = policies_in_wal(&config.wal_dir)?;
        let data = DataFiles::new(LocalStore::open_read_only(&config.data_dir)?, 0, 0);

        let mut files = Vec::new();
        let mut unreadable = Vec::new();
        for path in data.store().list()? {
            if !path.ends_with(".parquet") || excluded_paths.contains(&path) {
                continue;
            }
            let table_name =
                parse_table_name(&path).ok_or("it is not in a database directory".to_string());
            match table_name.and_then(|name| Ok((name, read_file_entry(&data, &path)?))) {
                Ok(file) => files.push(file),
                Err(reason) => unreadable.push((path, reason)),
            }
        }

        // If files have no row versions, the later file wins.
        files.sort_by(|(_, a), (_, b)| (a.max_version, &a.path).cmp(&(b.max_version, &b.path)));
        let mut tables: BTreeMap<TableName, ManifestTable> = BTreeMap::new();
        let mut version = Version::ZERO;
        for (id, (name, file)) in (1..).zip(files) {
            version = version.max(file.max_version);
            let table = tables.entry(name.clone()).or_insert_with(|| ManifestTable {
                name,
                columns: Vec::new(),
                files: Vec::new(),
            });
            for column in &file.columns {
                if !table.columns.contains(column) {
                    table.columns.push(column.clone());
                }
            }
            table.files.push(FileEntry { id, ..file });
        }

        let table_names = tables.keys();
        policies.extend(table_names.map(|name| (name.database.clone(), name.policy.clone())));
        let manifest = Self {
            format: MANIFEST_FORMAT,
            organization: Organization::default(),
            db_id: 0,
            lineage: None,
            database: None,
            taken_ns: 0,
            version,
            databases: databases_from_policies(&policies),
            users: Vec::new(),
            tombstones: Vec::new(),
            last_runs: Vec::new(),
            migration: None,
            tables: tables.into_values().collect(),
        };
        Ok((manifest, unreadable))
    }
}

/// Returns the (database, policy) pairs that have points in the WAL. They must be recreated, because replay skips
/// entries whose policy does not exist.
fn policies_in_wal(wal_dir: &Path) -> Result<BTreeSet<(String, String)>> {
    let wal = Wal::open(wal_dir, Arc::new(NoFaults))?;
    let mut policies = BTreeSet::new();
    wal.scan(0, |_, bytes| {
        // Skip marker entries, which have no names, and corrupt entries, which the next startup reports.
        let names = decode_names(bytes).filter(|(database, _)| !database.is_empty());
        policies.extend(names.map(|(database, policy)| (database.to_owned(), policy.to_owned())));
        Ok(true)
    })?;
    Ok(policies)
}

/// Creates the databases that contain these (database, policy) pairs.
fn databases_from_policies(policies: &BTreeSet<(String, String)>) -> Vec<Database> {
    let mut databases: BTreeMap<&str, Database> = BTreeMap::new();
    for (database, policy) in policies {
        let database = databases.entry(database).or_insert_with(|| Database {
            name: database.clone(),
            default_policy: policy.clone(),
            ..Database::default()
        });
        database.policies.push(Policy {
            name: policy.clone(),
            ..Policy::autogen(Version::ZERO)
        });
        if policy == DEFAULT_POLICY {
            database.default_policy.clone_from(policy);
        }
    }
    databases.into_values().collect()
}

/// Parses the table name from a file's path. Very long names are truncated in paths.
fn parse_table_name(path: &str) -> Option<TableName> {
    let mut parts = path.split('/').map(|part| match part {
        "%00empty" => Some(String::new()),
        part => Some(percent_decode_str(part).decode_utf8().ok()?.into_owned()),
    });
    let mut next = || parts.next().flatten();
    let name = TableName {
        database: next()?,
        policy: next()?,
        measurement: next()?,
    };
    // The remaining parts must be the day and the file.
    (parts.count() == 2).then_some(name)
}

/// The role of a column, as the footer describes it for other readers.
#[derive(Deserialize)]
struct ColumnRole {
    column: String,
    role: String,
    name: String,
    #[serde(default)]
    field_type: Option<String>,
}

fn read_file_entry(data: &DataFiles, path: &str) -> std::result::Result<FileEntry, String> {
    let path_only = FileEntry {
        path: path.to_string(),
        ..FileEntry::default()
    };
    let to_message = |error: StorageError| error.to_string();
    let footer = data.footer_uncached(&path_only).map_err(to_message)?;
    let mut file = FileEntry {
        min_time: i64::MAX,
        max_time: i64::MIN,
        ..path_only
    };
    read_columns(&mut file, &footer)?;
    let mut series = data.series_reader(&file, &footer).map_err(to_message)?;
    while let Some((_, span)) = series.current() {
        file.series += 1;
        file.rows += span.rows;
        file.min_time = file.min_time.min(span.min_time);
        file.max_time = file.max_time.max(span.max_time);
        series.advance().ok_or("its series list is corrupt")?;
    }
    let local_path = data.local_path(&file);
    let mut reader = std::fs::File::open(local_path).map_err(|error| error.to_string())?;
    let mut checksummer = ChecksumWriter::new(std::io::sink());
    file.bytes = std::io::copy(&mut reader, &mut checksummer).map_err(|error| error.to_string())?;
    file.crc32c = checksummer.finish().1;
    Ok(file)
}

fn read_columns(file: &mut FileEntry, footer: &Footer) -> std::result::Result<(), String> {
    let roles = footer
        .metadata_value(COLUMNS_KEY)
        .ok_or("its footer has no column metadata")?;
    let roles: Vec<ColumnRole> = serde_json::from_str(roles).map_err(|error| error.to_string())?;
    for role in roles {
        if role.role == "tag" {
            if role.column != tag_column(&role.name) {
                file.tag_columns.insert(role.name.clone(), role.column);
            }
            file.tag_keys.push(role.name);
            continue;
        }
        let field_type = role.field_type.as_deref().and_then(FieldType::from_name);
        file.columns.push(ColumnDef {
            field_type: field_type.ok_or("a field has an unknown type")?,
            name: role.name,
            physical: role.column,
        });
    }
    let versions = footer.metadata_value(VERSIONS_KEY).unwrap_or("[0,0]");
    let (min_version, max_version): (u64, u64) =
        serde_json::from_str(versions).map_err(|error| error.to_string())?;
    let schema = footer.metadata.metadata().file_metadata().schema_descr();
    let mut columns = schema.columns().iter();
    file.has_versions = columns.any(|column| column.name() == VERSION_COLUMN);
    file.max_version = Version(max_version);
    file.min_version = if file.has_versions {
        Version(min_version)
    } else {
        Version(max_version)
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::data_file_path;

    #[test]
    fn table_name_round_trips_through_path() {
        for name in ["cpu", "a/b", "..", "", "%00", "°C", "a b"] {
            let table = TableName {
                database: name.into(),
                policy: "p".into(),
                measurement: name.into(),
            };
            let path = data_file_path(&table, 0, 86_400_000_000_000, 1);
            assert_eq!(parse_table_name(&path), Some(table));
        }
        assert_eq!(parse_table_name("a/b/c.parquet"), None);
    }
}
