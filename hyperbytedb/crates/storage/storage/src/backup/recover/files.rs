//! Chooses the data files of a rebuilt catalog, among the node's files and its orphans.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::PathBuf;

use super::file_entry::{parse_table_name, read_file_entry};
use super::old_catalog::{CatalogState, OldCatalog};
use crate::backup::ManifestTable;
use crate::catalog::file::FileEntry;
use crate::catalog::record::TableName;
use crate::compaction::set_aside::UNTRUSTED_SUFFIX;
use crate::error::{Result, StorageError};
use crate::files::{
    DirectoryListing, LocalStore, table_directory, table_directory_of, with_next_file_id,
};
use crate::orphans::ORPHAN_SUFFIX;
use crate::parquet::access::DataFiles;

/// Keeps a start from taking a file for an orphan, which it would remove in the end.
const UNREADABLE_SUFFIX: &str = ".unreadable";

/// See [`super::RecoveryReport`].
#[derive(Default)]
pub(super) struct FoundFiles {
    pub tables: Vec<ManifestTable>,
    pub given_up: Vec<String>,
    pub left_out: Vec<String>,
    pub unreadable: Vec<(PathBuf, String)>,
    pub new_checksums: usize,
}

/// What to do with a file.
enum Verdict {
    /// The old catalog has described it.
    Known(TableName, FileEntry),
    New(TableName, FileEntry),
    Dropped,
    Unreadable(String),
}

impl FoundFiles {
    /// Also renames the files: orphans that it takes in lose their suffix, and those that it leaves out get one.
    ///
    /// # Errors
    /// When a file of the old catalog has a read error, or a file cannot be renamed.
    pub fn collect(data: &DataFiles, listing: &DirectoryListing, old: &OldCatalog) -> Result<Self> {
        let is_gone = |path: &&String| {
            listing.is_missing(path) && listing.is_missing(&format!("{path}{ORPHAN_SUFFIX}"))
        };
        let given_up: Vec<String> = old.files.keys().filter(is_gone).cloned().collect();
        let mut paths: Vec<&str> = listing.paths().collect();
        paths.retain(|path| original_path(path).ends_with(".parquet"));
        paths.sort_unstable();
        let verdicts = judge_all(data, listing, old, &paths, &given_up)?;

        let mut found = Self::default();
        let mut files = Vec::new();
        for (path, verdict) in verdicts {
            let is_new = matches!(verdict, Verdict::New(..));
            match verdict {
                Verdict::Known(table, file) | Verdict::New(table, file) => {
                    let path = rename(data.store(), path, "")?;
                    found.new_checksums += usize::from(is_new);
                    files.push((table, FileEntry { path, ..file }));
                }
                // A node that has run since its start from an older catalog makes newer tables look dropped too.
                Verdict::Dropped => {
                    found
                        .left_out
                        .push(rename(data.store(), path, UNTRUSTED_SUFFIX)?)
                }
                Verdict::Unreadable(reason) => {
                    let path = rename(data.store(), path, UNREADABLE_SUFFIX)?;
                    found.unreadable.push((data.store().path(&path), reason));
                }
            }
        }

        found.tables = group_by_table(files, old);
        found.given_up = given_up;
        Ok(found)
    }
}

/// Changes nothing, so that a read error leaves all as it was. Garbage gets a verdict only if its table lacks a file.
fn judge_all<'a>(
    data: &DataFiles,
    listing: &DirectoryListing,
    old: &OldCatalog,
    paths: &[&'a str],
    given_up: &[String],
) -> Result<Vec<(&'a str, Verdict)>> {
    let mut verdicts = Vec::new();
    let mut unknown = Vec::new();
    for path in paths.iter().copied() {
        let original = original_path(path);
        // An orphan beside the file of its name is another one.
        let is_original = path == original || listing.is_missing(original);
        match old.files.get(original).filter(|_| is_original) {
            Some((table, file)) => verdicts.push((path, judge_known(data, path, table, file)?)),
            None => unknown.push(path),
        }
    }

    let incomplete_tables: HashSet<&str> = verdicts
        .iter()
        .filter(|(_, verdict)| matches!(verdict, Verdict::Unreadable(_)))
        .map(|(path, _)| *path)
        .chain(given_up.iter().map(String::as_str))
        .map(table_directory_of)
        .collect();
    // Long names are cut short in paths.
    let tables: HashMap<String, &TableName> = old
        .tables
        .keys()
        .map(|name| (table_directory(name), name))
        .collect();

    for path in unknown {
        let directory = table_directory_of(path);
        let is_garbage = old.garbage.contains(original_path(path));
        if !is_garbage || incomplete_tables.contains(directory) {
            let table = tables.get(directory).copied().cloned();
            verdicts.push((path, judge_unknown(data, old, path, table)));
        }
    }
    Ok(verdicts)
}

/// The file keeps its checksums, so that damage to it is still noticed. Its series are all that a rebuild reads.
fn judge_known(
    data: &DataFiles,
    path: &str,
    table: &TableName,
    file: &FileEntry,
) -> Result<Verdict> {
    let file = FileEntry {
        path: path.to_string(),
        ..file.clone()
    };
    let series = data
        .check_length(&file)
        .and_then(|()| data.footer_uncached(&file))
        .and_then(|footer| data.series_reader(&file, &footer));

    match series {
        Ok(_) => Ok(Verdict::Known(table.clone(), file)),
        Err(error @ StorageError::CorruptFile { .. }) => Ok(Verdict::Unreadable(error.to_string())),
        Err(error) => Err(error),
    }
}

fn judge_unknown(
    data: &DataFiles,
    old: &OldCatalog,
    path: &str,
    table: Option<TableName>,
) -> Verdict {
    let Some(table) = table.or_else(|| parse_table_name(path)) else {
        return Verdict::Unreadable("its path has a name that is not UTF-8".to_string());
    };

    match read_file_entry(data, path) {
        Ok(file) if old.is_dropped(&table, &file) => Verdict::Dropped,
        Ok(file) => Verdict::New(table, file),
        Err(reason) => Verdict::Unreadable(reason),
    }
}

fn original_path(path: &str) -> &str {
    path.strip_suffix(ORPHAN_SUFFIX).unwrap_or(path)
}

/// Gives a file its original name with a suffix, and another id if that name is taken. Returns the new path.
fn rename(store: &LocalStore, path: &str, suffix: &str) -> Result<String> {
    let mut name = original_path(path).to_string();
    loop {
        let target = format!("{name}{suffix}");
        if target == path || store.rename_if_free(path, &target)? {
            return Ok(target);
        }
        name = with_next_file_id(&name);
    }
}

/// Also numbers the files.
fn group_by_table(mut files: Vec<(TableName, FileEntry)>, old: &OldCatalog) -> Vec<ManifestTable> {
    // If files have no row versions, the later file wins.
    files.sort_by(|(_, a), (_, b)| (a.max_version, &a.path).cmp(&(b.max_version, &b.path)));

    let mut tables: BTreeMap<TableName, ManifestTable> = BTreeMap::new();
    for (id, (name, file)) in (1..).zip(files) {
        let recorded = old.tables.get(&name);
        let table = tables.entry(name.clone()).or_insert_with(|| ManifestTable {
            name,
            columns: recorded.cloned().unwrap_or_default(),
            files: Vec::new(),
        });

        // A column that a listed file has, but its table's intact record lacks, belongs to a dropped field.
        let is_described = old.state == CatalogState::Intact && old.files.contains_key(&file.path);
        for column in file.columns.iter().filter(|_| !is_described) {
            if !table.columns.contains(column) {
                table.columns.push(column.clone());
            }
        }
        table.files.push(FileEntry { id, ..file });
    }
    tables.into_values().collect()
}
