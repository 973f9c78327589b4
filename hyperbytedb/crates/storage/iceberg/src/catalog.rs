//! Finds the tables at a location.
//!
//! Each database's directory has an index of its tables, so that listing them takes one read. The
//! index is derived: an export rewrites it after committing the tables, and repairs it if it is wrong.

use std::collections::BTreeMap;

use file_store::FileStore;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::commit::read_latest_metadata;
use crate::layout::{TableDirectory, encode_name, is_encoded_name, metadata_path};
use crate::metadata::DATABASE_PROPERTY;
use crate::source::TableName;
use crate::state::TableState;
use crate::{IcebergError, Result};

const INDEX_NAME: &str = "_tables.json";

/// A table that has points, or whose old snapshots have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogEntry {
    /// The name that the database had when it was exported.
    pub database: String,
    /// See [`crate::DatabaseInfo::created`].
    pub database_created: u64,
    pub policy: String,
    /// The creation version of the policy from which all points came. `None` if there were several, or if an earlier
    /// release wrote the index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy_created: Option<u64>,
    pub measurement: String,
    /// An emptied table is hidden. Its entry stays, so that exports of a renamed database still clean it up, and its
    /// name is not taken for that of another table.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_empty: bool,
}

/// The latest version of a table.
#[derive(Debug, Clone)]
pub struct LoadedTable {
    pub metadata_location: String,
    pub metadata: Value,
}

#[derive(Serialize, Deserialize)]
struct IndexFile {
    tables: Vec<CatalogEntry>,
}

pub(crate) type DatabaseIndex = BTreeMap<TableDirectory, CatalogEntry>;

impl CatalogEntry {
    pub(crate) fn new(state: TableState) -> Self {
        let provenance = &state.provenance;
        Self {
            is_empty: state.is_empty(),
            database: state.name.database,
            database_created: provenance.database_created,
            policy: state.name.policy,
            policy_created: (!provenance.has_earlier_policy).then_some(provenance.policy_created),
            measurement: state.name.measurement,
        }
    }

    fn directory(&self) -> TableDirectory {
        TableDirectory::new(&TableName {
            database: self.database.clone(),
            policy: self.policy.clone(),
            measurement: self.measurement.clone(),
        })
    }
}

/// Lists the tables of all databases.
///
/// # Errors
/// When the location cannot be read, or an index is corrupt.
pub fn list_tables(store: &FileStore) -> Result<Vec<CatalogEntry>> {
    let mut entries = Vec::new();
    for database in list_directories(store, "")? {
        entries.extend(read_index(store, &database)?.into_values());
    }
    Ok(entries)
}

/// Lists the tables of one database, with a single read.
///
/// # Errors
/// When the location cannot be read, or the index is corrupt.
pub fn list_database_tables(store: &FileStore, database: &str) -> Result<Vec<CatalogEntry>> {
    let index = read_index(store, &encode_name(database))?;
    Ok(index.into_values().collect())
}

/// Loads a table. Returns `None` if it has no points by now, or belongs to another database than the entry says.
///
/// # Errors
/// When the location cannot be read, or the metadata is corrupt.
pub fn load_table(store: &FileStore, entry: &CatalogEntry) -> Result<Option<LoadedTable>> {
    let directory = entry.directory();
    let Some((version, metadata)) = read_latest_metadata(store, &directory)? else {
        return Ok(None);
    };
    let created = metadata["properties"][DATABASE_PROPERTY].as_str();
    if created.and_then(|text| text.parse().ok()) != Some(entry.database_created) {
        return Ok(None);
    }
    Ok(Some(LoadedTable {
        metadata_location: store.absolute_location(&directory.key(&metadata_path(version)))?,
        metadata,
    }))
}

/// The sorted names of the directories below a prefix that an export may have created.
pub(crate) fn list_directories(store: &FileStore, prefix: &str) -> Result<Vec<String>> {
    let mut names = store.list_directories(prefix)?;
    names.retain(|name| is_encoded_name(name));
    names.sort();
    Ok(names)
}

/// Reads the index in a database's directory. If that directory was moved aside, its entries no longer count.
pub(crate) fn read_index(store: &FileStore, database: &str) -> Result<DatabaseIndex> {
    let key = format!("{database}/{INDEX_NAME}");
    let Some(json) = store.read(&key)? else {
        return Ok(DatabaseIndex::new());
    };
    let index: IndexFile = serde_json::from_slice(&json).map_err(|error| {
        let reason = error.to_string();
        IcebergError::CorruptIndex { key, reason }
    })?;
    let entries = index.tables.into_iter();
    let entries = entries.map(|entry| (entry.directory(), entry));
    let entries = entries.filter(|(directory, _)| directory.database == database);
    Ok(entries.collect())
}

/// Sets or removes entries of a database's index, and keeps all others.
pub(crate) fn update_index(
    store: &FileStore,
    database: &str,
    changes: Vec<(TableDirectory, Option<CatalogEntry>)>,
) -> Result<()> {
    let previous = match read_index(store, database) {
        Err(IcebergError::CorruptIndex { .. }) => None,
        result => Some(result?),
    };
    let mut index = previous.clone().unwrap_or_default();
    for (directory, entry) in changes {
        match entry {
            Some(entry) => index.insert(directory, entry),
            None => index.remove(&directory),
        };
    }
    let key = format!("{database}/{INDEX_NAME}");
    // An unreadable file in a directory without tables may belong to another program.
    if previous.map_or(index.is_empty(), |previous| previous == index) {
        return Ok(());
    } else if index.is_empty() {
        store.remove(&key)?;
        store.remove_empty_directories(database);
        return Ok(());
    }
    let tables = index.into_values().collect();
    Ok(store.write(&key, &serde_json::to_vec(&IndexFile { tables })?)?)
}
