//! Records what an exported copy contains, so that a repeated export can skip unchanged days.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::rc::Rc;

use client::output::CommandError;
use export_formats::{ExportColumn, PolicyLifetime};
use ownership::Writer;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::day::{DayFile, directory_key};
use super::listing::NodeListing;
use crate::store::FileStore;

/// The key of the state file. Other programs ignore files whose names start with an underscore.
const STATE_KEY: &str = "_export.json";

/// The contents of an export location.
#[derive(Default, Serialize, Deserialize)]
pub struct ExportState {
    /// The `--timestamps` of the last export. Nothing reads it, but the previous release fails without it. It goes with
    /// the next release.
    #[serde(default)]
    pub timestamps: String,
    /// The exported days by key, each with the fingerprint of its points at export time (empty if unknown).
    pub days: BTreeMap<String, String>,
    /// Days in which all points may have expired on the node. Their files keep their points.
    #[serde(default)]
    pub expired: BTreeSet<String>,
    /// Maps each partly expired day to a cutoff in nanoseconds. Points before the cutoff may have expired on the node,
    /// so the day's file keeps them.
    #[serde(default)]
    pub partly_expired: BTreeMap<String, i64>,
    /// Cutoffs from a clock that may be wrong. They apply to this run only, so that later deletes still reach young days.
    #[serde(skip)]
    suspect_cutoffs: BTreeMap<String, i64>,
    /// The creation versions of the exported databases.
    #[serde(default)]
    pub databases: BTreeMap<String, u64>,
    /// The policies at the time of the last export, by database and name.
    #[serde(default)]
    pub policies: BTreeMap<String, BTreeMap<String, PolicyLifetime>>,
    /// The node that last changed the files of each database, by the database's creation version.
    #[serde(default)]
    pub writers: BTreeMap<String, Writer>,
    #[serde(default)]
    pub columns: FileColumns,
}

/// Caches the columns in each file's footer, by file key. Identical column lists are stored only once, both in memory
/// and in the state file.
#[derive(Default)]
pub struct FileColumns {
    by_key: BTreeMap<String, Rc<[ExportColumn]>>,
    distinct: BTreeSet<Rc<[ExportColumn]>>,
}

#[derive(Serialize, Deserialize)]
struct FileGroup {
    columns: Vec<ExportColumn>,
    files: Vec<String>,
}

impl ExportState {
    pub fn read(store: &FileStore) -> Result<Self, CommandError> {
        let Some(text) = store.read(STATE_KEY)? else {
            return Ok(Self::default());
        };
        serde_json::from_slice(&text).map_err(|error| {
            format!("{STATE_KEY}: {error}; remove it to export everything again").into()
        })
    }

    /// The directories of a database under its present and earlier names. A rename keeps the creation version.
    pub fn database_directories(&self, database: &str, created: u64) -> Vec<String> {
        self.databases
            .iter()
            .filter(|(name, version)| *name == database || (**version == created && created != 0))
            .map(|(name, _)| directory_key(&[name]))
            .collect()
    }

    /// Records that a file's points before `before_ns` may have expired. A later change to the retention policy never
    /// moves this cutoff back.
    pub fn record_expiry(&mut self, file: &DayFile, before_ns: i64) {
        let key = file.key();
        let (start, end) = file.time_range();
        if before_ns >= end || self.expired.contains(&key) {
            self.partly_expired.remove(&key);
            self.expired.insert(key);
        } else if before_ns > start {
            let cutoff = self.partly_expired.entry(key).or_insert(before_ns);
            *cutoff = before_ns.max(*cutoff);
        }
    }

    /// Records a cutoff that the node has reported, for good unless it may stem from a wrong clock.
    pub fn record_node_expiry(&mut self, listing: &NodeListing, file: &DayFile, before_ns: i64) {
        if !listing.is_cutoff_suspect(&file.policy, before_ns) {
            self.record_expiry(file, before_ns);
        } else if before_ns > file.time_range().0 {
            let cutoff = self.suspect_cutoffs.entry(file.key()).or_insert(before_ns);
            *cutoff = before_ns.max(*cutoff);
        }
    }

    /// The time before which the points of a file only seem to have expired, by a clock that may be wrong.
    pub fn suspect_cutoff(&self, key: &str) -> Option<i64> {
        self.suspect_cutoffs.get(key).copied()
    }

    /// The time before which the points of a file must be kept, in nanoseconds; `None` if none have expired.
    pub fn expired_before(&self, key: &str) -> Option<i64> {
        let whole_day = self.expired.contains(key).then_some(i64::MAX);
        let recorded = whole_day.or_else(|| self.partly_expired.get(key).copied());
        recorded.max(self.suspect_cutoff(key))
    }

    /// Forgets the files for which `keep` returns false.
    pub fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.days.retain(|key, _| keep(key));
        self.expired.retain(|key| keep(key));
        self.partly_expired.retain(|key, _| keep(key));
        self.columns.retain(keep);
    }

    pub fn write(&self, store: &FileStore) -> Result<(), CommandError> {
        store.put(STATE_KEY, &mut |path| {
            fs::write(path, serde_json::to_vec(self)?)?;
            Ok(true)
        })
    }
}

impl FileColumns {
    pub fn get(&self, key: &str) -> Option<&[ExportColumn]> {
        self.by_key.get(key).map(Rc::as_ref)
    }

    pub fn insert(&mut self, key: &str, columns: &[ExportColumn]) {
        let shared = self.intern(columns);
        self.by_key.insert(key.to_string(), shared);
    }

    pub fn remove(&mut self, key: &str) {
        self.by_key.remove(key);
    }

    fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.by_key.retain(|key, _| keep(key));
    }

    /// Returns the files below `directory` in key order. `directory` must end with a slash.
    pub fn in_directory<'a>(
        &'a self,
        directory: &'a str,
    ) -> impl Iterator<Item = (&'a String, &'a [ExportColumn])> {
        let files = self.by_key.range(directory.to_string()..);
        files
            .take_while(move |(key, _)| key.starts_with(directory))
            .map(|(key, columns)| (key, columns.as_ref()))
    }

    fn intern(&mut self, columns: &[ExportColumn]) -> Rc<[ExportColumn]> {
        if let Some(shared) = self.distinct.get(columns) {
            return shared.clone();
        }
        let shared: Rc<[ExportColumn]> = columns.into();
        self.distinct.insert(shared.clone());
        shared
    }
}

impl Serialize for FileColumns {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut groups: BTreeMap<&Rc<[ExportColumn]>, Vec<String>> = BTreeMap::new();
        for (key, columns) in &self.by_key {
            groups.entry(columns).or_default().push(key.clone());
        }
        serializer.collect_seq(groups.into_iter().map(|(columns, files)| FileGroup {
            columns: columns.to_vec(),
            files,
        }))
    }
}

impl<'de> Deserialize<'de> for FileColumns {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut file_columns = Self::default();
        for group in Vec::<FileGroup>::deserialize(deserializer)? {
            let shared = file_columns.intern(&group.columns);
            let files = group.files.into_iter();
            file_columns
                .by_key
                .extend(files.map(|key| (key, shared.clone())));
        }
        Ok(file_columns)
    }
}
