//! Chooses the data files of a rebuilt catalog, among the node's files and its orphans.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::File;
use std::io::ErrorKind;
use std::path::PathBuf;

use super::columns::{PhysicalNames, are_in_conflict};
use super::file_entry::{describe_fault, parse_table_name, read_file_entry};
use super::old_catalog::{CatalogState, OldCatalog};
use super::policies::OldestPoints;
use crate::backup::ManifestTable;
use crate::catalog::file::FileEntry;
use crate::catalog::record::TableName;
use crate::compaction::set_aside::UNTRUSTED_SUFFIX;
use crate::error::{Result, StorageError};
use crate::files::{DirectoryListing, table_directory, table_directory_of};
use crate::orphans::name::{
    COPY_SUFFIX, ORPHAN_SUFFIXES, is_finished_data_file, original_path, rename,
};
use crate::parquet::access::DataFiles;

/// Keeps a start from taking a file for an orphan, and from advising another rebuild.
pub(crate) const UNREADABLE_SUFFIX: &str = ".unreadable";

/// See [`super::RecoveryReport`].
#[derive(Default)]
pub(super) struct FoundFiles {
    pub tables: Vec<ManifestTable>,
    pub given_up: Vec<String>,
    pub left_out: Vec<String>,
    pub unreadable: Vec<(PathBuf, String)>,
    pub new_checksums: usize,
    /// The tables with files that the old catalog did not list, each with the oldest points in those.
    pub taken_in: BTreeMap<TableName, OldestPoints>,
    /// The old catalog's garbage that is still on the disk, and is not needed.
    pub garbage: Vec<String>,
}

/// What to do with a file.
enum Verdict {
    /// The old catalog has described it.
    Known(TableName, FileEntry),
    New(TableName, FileEntry),
    Garbage,
    /// Its table seems to have been dropped, or its columns do not fit.
    SetAside,
    Unreadable(String),
}

impl FoundFiles {
    /// Also renames the files: orphans that it takes in lose their suffix, and those that it leaves out get one.
    /// `covered` says by path what is wrong with the corrupt files whose points the node has elsewhere.
    ///
    /// # Errors
    /// When a file of the old catalog has a read error, or a file cannot be renamed.
    pub fn collect(
        data: &DataFiles,
        listing: &DirectoryListing,
        old: &OldCatalog,
        covered: &HashMap<String, String>,
    ) -> Result<Self> {
        let given_up = missing_files(listing, old);
        let mut paths: Vec<&str> = listing.paths().collect();
        paths.retain(|path| is_finished_data_file(path));
        paths.sort_unstable();
        let mut verdicts = judge_all(data, listing, old, &paths, &given_up, covered)?;
        set_aside_conflicts(&mut verdicts, old);

        let mut found = Self::default();
        for directory in listing.forbidden_directories() {
            let reason = "this user may not read it".to_string();
            found.unreadable.push((directory, reason));
        }

        let mut files = Vec::new();
        for (path, verdict) in verdicts {
            if let Verdict::New(table, file) = &verdict {
                found.new_checksums += 1;
                OldestPoints::in_file(file).add_to(&mut found.taken_in, table.clone());
            }

            match verdict {
                Verdict::Known(table, file) | Verdict::New(table, file) => {
                    let path = rename(data.store(), path, "")?;
                    files.push((table, FileEntry { path, ..file }));
                }
                Verdict::Garbage => found.garbage.push(path.to_string()),
                Verdict::SetAside => {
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

/// The files of the old catalog that are on the disk under none of their names.
pub(super) fn missing_files(listing: &DirectoryListing, old: &OldCatalog) -> Vec<String> {
    old.files
        .values()
        .filter(|(_, file)| locate(listing, file).is_none())
        .map(|(_, file)| file.path.clone())
        .collect()
}

/// The present path of a file of the old catalog. A start with another catalog may have made it an orphan.
fn locate(listing: &DirectoryListing, file: &FileEntry) -> Option<String> {
    if !listing.is_missing(&file.path) {
        return Some(file.path.clone());
    }

    ORPHAN_SUFFIXES
        .iter()
        .map(|suffix| format!("{}{suffix}", file.path))
        .find(|path| listing.length(path) == Some(file.bytes))
}

/// The number of orphans that are not known to be copies, whether or not a start has renamed them.
pub(super) fn count_orphans(listing: &DirectoryListing, old: &OldCatalog) -> usize {
    listing
        .paths()
        .filter(|path| is_finished_data_file(path) && !path.ends_with(COPY_SUFFIX))
        .filter(|path| !old.files.contains_key(*path) && !old.garbage.contains(*path))
        .count()
}

/// Changes nothing, so that a read error leaves all as it was. Garbage is taken in if its table may lack a file.
fn judge_all<'a>(
    data: &DataFiles,
    listing: &DirectoryListing,
    old: &OldCatalog,
    paths: &[&'a str],
    given_up: &[String],
    covered: &HashMap<String, String>,
) -> Result<Vec<(&'a str, Verdict)>> {
    let mut verdicts = Vec::new();
    let mut unknown = Vec::new();
    for path in paths.iter().copied() {
        if let Some(reason) = covered.get(path) {
            let reason = format!("{reason}, but the WAL or other files have its points");
            verdicts.push((path, Verdict::Unreadable(reason)));
            continue;
        }

        // An orphan beside the file of its name is another one.
        let listed = old
            .files
            .get(original_path(path))
            .filter(|(_, file)| locate(listing, file).as_deref() == Some(path));
        match listed {
            Some((table, file)) => verdicts.push((path, judge_known(data, path, table, file)?)),
            None => unknown.push(path),
        }
    }

    let incomplete_tables: HashSet<String> = verdicts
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
        let is_complete = !old.is_doubtful() && !incomplete_tables.contains(&directory);
        if old.garbage.contains(path) && is_complete {
            verdicts.push((path, Verdict::Garbage));
        } else {
            check_permission(data, path)?;
            let table = tables.get(&directory).copied().cloned();
            verdicts.push((path, judge_unknown(data, old, path, table)));
        }
    }
    Ok(verdicts)
}

/// Fails for a file that another user could take in. It would otherwise be left out for good, like a corrupt one.
fn check_permission(data: &DataFiles, path: &str) -> Result<()> {
    let path = data.store().path(path);
    match File::open(&path) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            Err(StorageError::io("cannot open file", path, error))
        }
        _ => Ok(()),
    }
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
        Err(error @ StorageError::CorruptFile { .. }) => {
            Ok(Verdict::Unreadable(describe_fault(error)))
        }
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

    let (file, origin) = match read_file_entry(data, path) {
        Ok(described) => described,
        Err(reason) => return Verdict::Unreadable(reason),
    };

    // Beside a new catalog, or an old one with which the node has run since, all that it never knew looks dropped.
    let was_kept = path != original_path(path) && !path.ends_with(COPY_SUFFIX);
    let shares_history =
        !was_kept && origin.is_some_and(|origin| Some(origin.wal_id) == old.wal_id);
    if shares_history && old.is_dropped(&table, &file) {
        Verdict::SetAside
    } else {
        Verdict::New(table, file)
    }
}

/// Sets aside each file that has a column which conflicts with another column of its table.
///
/// If the old catalog is intact, its record of the table says which columns are right. Otherwise the files that the old
/// catalog lists are preferred to orphans. Of two listed files or two orphans that conflict, the one with the higher
/// version stays.
fn set_aside_conflicts(verdicts: &mut [(&str, Verdict)], old: &OldCatalog) {
    let is_intact = old.state == CatalogState::Intact;
    let mut by_precedence: Vec<&mut Verdict> =
        verdicts.iter_mut().map(|(_, verdict)| verdict).collect();
    by_precedence.sort_by_key(|verdict| match verdict {
        Verdict::Known(_, file) => Some((0, Reverse(file.max_version))),
        Verdict::New(_, file) => Some((1, Reverse(file.max_version))),
        _ => None,
    });

    let mut tables: BTreeMap<TableName, PhysicalNames> = BTreeMap::new();
    for verdict in by_precedence {
        let (table, file) = match &*verdict {
            Verdict::Known(table, file) if !is_intact => (table, file),
            Verdict::New(table, file) => (table, file),
            _ => continue,
        };

        let names = tables.entry(table.clone()).or_insert_with(|| {
            let recorded = old.tables.get(table).filter(|_| is_intact);
            PhysicalNames::new(recorded.into_iter().flatten())
        });
        if file
            .columns
            .iter()
            .any(|column| names.has_conflicting_column(column))
        {
            *verdict = Verdict::SetAside;
        } else {
            names.add(&file.columns);
        }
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
                // The record of a corrupt catalog may be outdated.
                table
                    .columns
                    .retain(|recorded| !are_in_conflict(recorded, column));
                table.columns.push(column.clone());
            }
        }
        table.files.push(FileEntry { id, ..file });
    }
    tables.into_values().collect()
}
