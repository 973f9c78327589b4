//! Finds the files to import, and where their points go. The directories of an export name that.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

use client::output::{CommandError, shell_quote};
use export_protocol::PARTITION_KEYS;
use file_formats::CsvOptions;
use file_formats::columnar::{ColumnarFile, ConvertedRows};
use percent_encoding::percent_decode_str;
use plumbing::files::walk_error;
use walkdir::{DirEntry, WalkDir};

use crate::ImportCommand;

/// A file that can be read several times.
pub struct PartFile {
    path: PathBuf,
    pub name: String,
    /// Takes the place of the path.
    pub copy: Option<File>,
    /// The database and the policy from which it was exported.
    origin: Option<(String, String)>,
    default_measurement: Option<String>,
}

/// The files that go to one retention policy.
pub struct FileGroup {
    /// `None` only in a dry run.
    pub database: Option<String>,
    pub policy: Option<String>,
    pub files: Vec<PartFile>,
}

impl PartFile {
    /// `stem` is the measurement of a file that lies in no export.
    pub fn new(path: &Path, name: String, stem: Option<String>) -> Self {
        let (origin, default_measurement) = match exported_names(path) {
            Some([database, policy, measurement]) => (Some((database, policy)), Some(measurement)),
            None => (None, stem),
        };
        Self {
            path: path.to_path_buf(),
            name,
            copy: None,
            origin,
            default_measurement,
        }
    }

    pub fn open(&self, command: &ImportCommand) -> Result<ColumnarFile, CommandError> {
        let options = CsvOptions {
            default_measurement: self.default_measurement.clone(),
            precision: command.precision.clone(),
            ..command.csv.options()
        };
        let file = self
            .copy
            .as_ref()
            .map_or_else(|| File::open(&self.path), File::try_clone);
        ColumnarFile::open(file.map_err(|error| self.error(error))?, &options)
            .map_err(|error| self.error(error))
    }

    /// Passes all rows of the opened file to `consume`.
    pub fn read(
        &self,
        file: &ColumnarFile,
        consume: &mut dyn FnMut(ConvertedRows) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        let mut batches = file.read().map_err(|error| self.error(error))?;
        batches.try_for_each(|rows| consume(rows.map_err(|error| self.error(error))?))
    }

    pub fn error(&self, error: impl std::fmt::Display) -> CommandError {
        format!("{}: {error}", self.name).into()
    }
}

/// The database, the policy and the measurement, if the directories above a file are those of an export.
fn exported_names(path: &Path) -> Option<[String; 3]> {
    let path = path.canonicalize().ok()?;
    let directories = path.ancestors().skip(1).zip(PARTITION_KEYS.iter().rev());
    let mut names = directories.map(|(directory, key)| {
        let value = directory
            .file_name()?
            .to_str()?
            .strip_prefix(key)?
            .strip_prefix('=')?;
        Some(percent_decode_str(value).decode_utf8().ok()?.into_owned())
    });
    let [_date, measurement, policy, database] = [(); 4].map(|()| names.next().flatten());
    Some([database?, policy?, measurement?])
}

/// The Parquet files below a directory, in the order of their names. Writers keep their unfinished files in directories
/// whose names begin with a dot or an underscore.
fn walk(directory: &Path) -> impl Iterator<Item = Result<DirEntry, walkdir::Error>> {
    let is_visible = |entry: &DirEntry| {
        entry.depth() == 0 || !entry.file_name().to_string_lossy().starts_with(['.', '_'])
    };
    let is_parquet = |entry: &DirEntry| {
        entry.file_type().is_file()
            && entry
                .path()
                .extension()
                .is_some_and(|extension| extension == "parquet")
    };
    WalkDir::new(directory)
        .follow_links(true)
        .sort_by_file_name()
        .into_iter()
        .filter_entry(is_visible)
        .filter(move |entry| entry.as_ref().map_or(true, is_parquet))
}

pub fn is_directory_of_files(path: &Path) -> bool {
    path.is_dir() && walk(path).next().is_some()
}

pub fn find(command: &ImportCommand) -> Result<Vec<FileGroup>, CommandError> {
    let directory = command.path();
    let stem = directory
        .canonicalize()?
        .file_stem()
        .map(|stem| stem.to_string_lossy().into_owned());

    let mut files = Vec::new();
    for entry in walk(directory) {
        let entry = entry.map_err(walk_error)?;
        let file = PartFile::new(
            entry.path(),
            entry.path().display().to_string(),
            stem.clone(),
        );
        let mut parents = entry.path().ancestors().take(entry.depth()).skip(1);
        let partition = parents.find_map(|parent| {
            Some((
                parent,
                parent
                    .file_name()?
                    .to_str()
                    .filter(|name| name.contains('='))?,
            ))
        });
        if let Some((parent, name)) = partition.filter(|_| file.origin.is_none()) {
            return Err(format!(
                "only the name of the directory {} has a value of its rows; import each such directory by itself, with \
                 --measurement, and add {} to --tags if it identifies the series",
                parent.display(),
                shell_quote(name)
            )
            .into());
        }
        files.push(file);
    }
    group(command, files)
}

/// Sorts files by their target. An option overrides the name in an export, but never merges several.
pub fn group(
    command: &ImportCommand,
    files: Vec<PartFile>,
) -> Result<Vec<FileGroup>, CommandError> {
    let origins = || files.iter().filter_map(|file| file.origin.as_ref());
    let measurements = files
        .iter()
        .filter_map(|file| file.default_measurement.as_ref());
    let overridden: [(&str, bool, BTreeSet<&String>); 3] = [
        (
            "db",
            command.database.is_some(),
            origins().map(|(database, _)| database).collect(),
        ),
        (
            "rp",
            command.retention_policy.is_some(),
            origins().map(|(_, policy)| policy).collect(),
        ),
        (
            "measurement",
            command.csv.options().measurement.is_some(),
            measurements.collect(),
        ),
    ];
    if let Some((key, ..)) = overridden
        .iter()
        .find(|(_, is_set, names)| *is_set && names.len() > 1)
    {
        return Err(format!(
            "the export has several directories {key}=NAME, whose points --{key} would mix; leave the option out, or import \
             one of those directories"
        )
        .into());
    }

    let mut groups: BTreeMap<_, Vec<PartFile>> = BTreeMap::new();
    for file in files {
        let (database, policy) = file.origin.clone().unzip();
        let database = command.database.clone().or(database);
        if database.is_none() && !command.dry_run {
            return Err(
                file.error("the file does not name a database; specify one with --database")
            );
        }
        groups
            .entry((database, command.retention_policy.clone().or(policy)))
            .or_default()
            .push(file);
    }

    let group = |((database, policy), files)| FileGroup {
        database,
        policy,
        files,
    };
    Ok(groups.into_iter().map(group).collect())
}
