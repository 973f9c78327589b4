//! Tracks the contents of a bucket and how they differ from the node's files.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::{Duration, Instant};

use storage::backup::{Manifest, ManifestTable};
use storage::{FileEntry, TableName, TimeSpan};

use super::refused::RefusedUploads;

/// The data files in a bucket, by path.
#[derive(Debug, Default)]
pub struct BucketContents {
    /// Complete files.
    files: HashMap<String, Fingerprint>,
    /// Files whose upload started but was not confirmed, so they may exist.
    unconfirmed: HashSet<String>,
    /// The time ranges covered by the files of each measurement, in nanoseconds, both ends inclusive.
    time_ranges: HashMap<TableName, Vec<TimeSpan>>,
    /// Files that are no longer needed, and since when.
    obsolete: BTreeMap<String, Instant>,
    pub refused: RefusedUploads,
}

/// Tells apart different files with the same path. Paths can collide after a restore from another node's backup.
#[derive(Debug, Clone)]
struct Fingerprint {
    bytes: u64,
    /// Empty for older files, which have no checksums.
    crc32c: Vec<u32>,
}

impl Fingerprint {
    fn new(file: &FileEntry) -> Self {
        Self {
            bytes: file.bytes,
            crc32c: file.crc32c.clone(),
        }
    }

    fn matches(&self, file: &FileEntry) -> bool {
        let is_comparable = !self.crc32c.is_empty() && !file.crc32c.is_empty();
        self.bytes == file.bytes && (!is_comparable || self.crc32c == file.crc32c)
    }
}

impl BucketContents {
    /// Builds the contents from a listing of the bucket. Only the files in the manifest and the evicted ones are known
    /// to be complete. Any others are leftovers from an interrupted node.
    pub fn from_listing<'a>(
        listing: impl Iterator<Item = (String, u64)>,
        manifest: Option<&'a Manifest>,
        evicted: impl Iterator<Item = &'a FileEntry>,
        now: Instant,
    ) -> Self {
        // If both have a path, the manifest knows what the object holds.
        let files = evicted.chain(manifest.into_iter().flat_map(Manifest::files));
        let manifest_files: HashMap<&str, &FileEntry> =
            files.map(|file| (file.path.as_str(), file)).collect();
        let mut contents = Self {
            time_ranges: manifest.map(table_time_ranges).unwrap_or_default(),
            ..Self::default()
        };
        for (path, bytes) in listing {
            match manifest_files.get(path.as_str()) {
                Some(file) if file.bytes == bytes => {
                    contents.files.insert(path, Fingerprint::new(file));
                }
                _ => {
                    contents.obsolete.insert(path, now);
                }
            }
        }
        contents
    }

    /// Takes over since when files have been obsolete. Otherwise daily listings would keep a longer delay from ending.
    pub fn continue_delays(&mut self, earlier: &Self) {
        for (path, since) in &mut self.obsolete {
            *since = earlier.obsolete.get(path).copied().unwrap_or(*since);
        }
    }

    /// Selects the node's files that belong in the bucket. A file is selected if its last point is older than `before`
    /// (in nanoseconds), or if it overlaps a mirrored file, which it may have replaced. So is one that the bucket has
    /// without listing it in the manifest, since it was evicted.
    pub fn select_for_upload(&self, manifest: &Manifest, before: i64) -> Manifest {
        let mut selected = manifest.clone();
        for table in &mut selected.tables {
            let time_ranges = self
                .time_ranges
                .get(&table.name)
                .map_or(&[][..], Vec::as_slice);
            table.files.retain(|file| {
                let overlaps = |time: &TimeSpan| time.overlaps(file.time_span());
                file.max_time < before
                    || self.files.contains_key(&file.path)
                    || time_ranges.iter().any(overlaps)
            });
        }
        selected.tables.retain(|table| !table.files.is_empty());
        selected
    }

    /// The paths of the complete files.
    pub fn paths(&self) -> HashSet<String> {
        self.files.keys().cloned().collect()
    }

    /// The files of a manifest that the bucket lacks.
    pub fn missing(&self, manifest: &Manifest) -> Vec<FileEntry> {
        let files = manifest.files();
        files
            .filter(|file| {
                !self
                    .files
                    .get(&file.path)
                    .is_some_and(|fingerprint| fingerprint.matches(file))
            })
            .cloned()
            .collect()
    }

    /// Takes objects for incomplete, so that their files are uploaded again or left out of the manifest.
    pub fn distrust(&mut self, paths: HashSet<String>) {
        for path in paths {
            if self.files.remove(&path).is_some() {
                self.unconfirmed.insert(path);
            }
        }
    }

    /// Records that the upload of a file has started.
    pub fn record_upload_started(&mut self, file: &FileEntry) {
        self.unconfirmed.insert(file.path.clone());
    }

    /// Records that a file was uploaded.
    pub fn record_uploaded(&mut self, file: &FileEntry) {
        self.unconfirmed.remove(&file.path);
        self.files.insert(file.path.clone(), Fingerprint::new(file));
    }

    /// Records that the manifest was uploaded. Files that it does not list are no longer needed.
    pub fn record_manifest(&mut self, manifest: &Manifest, now: Instant) {
        self.time_ranges = table_time_ranges(manifest);
        let manifest_paths: HashSet<&str> =
            manifest.files().map(|file| file.path.as_str()).collect();
        let is_obsolete = |path: &String| !manifest_paths.contains(path.as_str());
        let obsolete = self.files.extract_if(|path, _| is_obsolete(path));
        let obsolete = obsolete.map(|(path, _)| path);
        let obsolete = obsolete.chain(self.unconfirmed.extract_if(is_obsolete));
        self.obsolete.extend(obsolete.map(|path| (path, now)));
    }

    /// Returns the files that have been obsolete for at least `delay` and can now be deleted.
    pub fn due_for_deletion(&mut self, now: Instant, delay: Duration) -> Vec<String> {
        // A restored node may have reused a file name.
        let files = &self.files;
        self.obsolete.retain(|path, _| !files.contains_key(path));
        let due = self.obsolete.iter();
        due.filter(|(_, since)| now.saturating_duration_since(**since) >= delay)
            .map(|(path, _)| path.clone())
            .collect()
    }

    /// Starts the delay of all obsolete files anew.
    pub fn postpone_deletions(&mut self, now: Instant) {
        for since in self.obsolete.values_mut() {
            *since = now;
        }
    }

    /// Records that a file was deleted.
    pub fn record_deleted(&mut self, deleted_path: &str) {
        self.obsolete.remove(deleted_path);
        // There may be room now.
        self.refused.clear();
    }
}

fn table_time_ranges(manifest: &Manifest) -> HashMap<TableName, Vec<TimeSpan>> {
    let table_ranges = |table: &ManifestTable| {
        let files = table.files.iter();
        let ranges = files.map(|file| file.time_span());
        (table.name.clone(), ranges.collect())
    };
    manifest.tables.iter().map(table_ranges).collect()
}

#[cfg(test)]
mod tests {
    use storage::Version;

    use super::*;

    fn manifest(files: &[(&str, u64)]) -> Manifest {
        let file = |(path, bytes): &(&str, u64)| -> FileEntry {
            serde_json::from_value(serde_json::json!({
                "id": 1, "path": path, "rows": 1, "bytes": bytes, "min_time": 0, "max_time": 0,
                "min_version": 1, "max_version": 1, "has_versions": false, "columns": [],
                "tag_keys": [], "series": 1,
            }))
            .unwrap()
        };
        Manifest {
            format: 1,
            catalog_id: storage::CatalogId(1),
            lineage: None,
            database: None,
            taken_ns: 0,
            version: Version(1),
            databases: Vec::new(),
            users: Vec::new(),
            tombstones: Vec::new(),
            last_runs: Vec::new(),
            migration: None,
            organization: storage::Organization::default(),
            is_in_initial_sync: false,
            is_secured: false,
            tables: vec![ManifestTable {
                name: TableName {
                    database: "d".into(),
                    policy: "p".into(),
                    measurement: "m".into(),
                },
                columns: Vec::new(),
                files: files.iter().map(file).collect(),
            }],
        }
    }

    fn paths(files: &[FileEntry]) -> Vec<&str> {
        files.iter().map(|file| file.path.as_str()).collect()
    }

    #[test]
    fn unconfirmed_upload_is_deleted_when_obsolete() {
        let (node, now) = (manifest(&[("a", 1), ("b", 1)]), Instant::now());
        let mut contents = BucketContents::default();
        for file in node.files() {
            contents.record_upload_started(file);
        }
        // The upload of `b` is never confirmed before both files are compacted into `c`.
        contents.record_uploaded(node.files().next().unwrap());
        contents.record_manifest(&node, now);
        assert_eq!(contents.due_for_deletion(now, Duration::ZERO), [""; 0]);
        contents.record_manifest(&manifest(&[("c", 2)]), now);
        assert_eq!(contents.due_for_deletion(now, Duration::ZERO), ["a", "b"]);
    }

    #[test]
    fn recent_files_are_uploaded_only_if_they_overlap_mirrored_files() {
        let manifest_at = |path: &str, time: i64| {
            let mut manifest = manifest(&[(path, 1)]);
            let file = &mut manifest.tables[0].files[0];
            (file.min_time, file.max_time) = (time, time + 10);
            manifest
        };
        let mut node = manifest_at("old", 0);
        node.tables[0]
            .files
            .extend(manifest_at("young", 100).tables.remove(0).files);
        let mut contents = BucketContents::default();
        let selected_paths = |contents: &BucketContents, manifest| {
            let selected = contents.select_for_upload(manifest, 50);
            selected
                .files()
                .map(|file| file.path.clone())
                .collect::<Vec<_>>()
        };
        assert_eq!(selected_paths(&contents, &node), ["old"]);
        contents.record_manifest(&contents.select_for_upload(&node, 50), Instant::now());
        let compacted = manifest_at("merged", 5);
        assert_eq!(contents.select_for_upload(&compacted, 0).files().count(), 1);
        assert_eq!(
            contents
                .select_for_upload(&manifest_at("next", 11), 0)
                .files()
                .count(),
            0
        );
    }

    #[test]
    fn file_with_different_checksum_counts_as_missing() {
        let with_checksum = |checksum| {
            let mut manifest = manifest(&[("a", 1)]);
            manifest.tables[0].files[0].crc32c = vec![checksum];
            manifest
        };
        let listing = [("a".to_string(), 1)].into_iter();
        let contents = BucketContents::from_listing(
            listing,
            Some(&with_checksum(1)),
            [].iter(),
            Instant::now(),
        );
        assert_eq!(paths(&contents.missing(&with_checksum(1))), [""; 0]);
        assert_eq!(paths(&contents.missing(&with_checksum(2))), ["a"]);
    }

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn obsolete_files_are_deleted_after_delay() {
        let now = Instant::now();
        let mut contents = BucketContents::default();
        let first = manifest(&[("a", 1), ("b", 2)]);
        for file in contents.missing(&first) {
            contents.record_uploaded(&file);
        }
        contents.record_manifest(&first, now);
        let second = manifest(&[("b", 2), ("c", 3)]);
        let missing = contents.missing(&second);
        assert_eq!(paths(&missing), ["c"]);
        contents.record_uploaded(&missing[0]);
        contents.record_manifest(&second, now);
        assert_eq!(contents.due_for_deletion(now, HOUR), [""; 0]);
        assert_eq!(contents.due_for_deletion(now + HOUR, HOUR), ["a"]);
        contents.record_deleted("a");
        assert_eq!(contents.due_for_deletion(now + HOUR, HOUR), [""; 0]);
    }

    #[test]
    fn evicted_file_that_the_manifest_lacks_is_neither_missing_nor_deleted() {
        let now = Instant::now();
        let node = manifest(&[("evicted", 1)]);
        let listing = [("evicted".to_string(), 1)].into_iter();
        let mut contents = BucketContents::from_listing(listing, None, node.files(), now);
        assert_eq!(paths(&contents.missing(&node)), [""; 0]);
        contents.record_manifest(&node, now);
        assert_eq!(contents.due_for_deletion(now + HOUR, HOUR), [""; 0]);
    }

    #[test]
    fn evicted_file_that_the_manifest_lacks_is_selected_however_recent_it_is() {
        let node = manifest(&[("evicted", 1)]);
        let listing = [("evicted".to_string(), 1)].into_iter();
        let contents = BucketContents::from_listing(listing, None, node.files(), Instant::now());
        assert_eq!(
            contents.select_for_upload(&node, i64::MIN).files().count(),
            1
        );
    }

    #[test]
    fn new_listing_does_not_restart_the_delay_of_an_obsolete_file() {
        let list = |paths: &[&str], now| {
            let listing = paths.iter().map(|path| (path.to_string(), 1));
            BucketContents::from_listing(listing, None, [].iter(), now)
        };
        let now = Instant::now();
        let mut contents = list(&["old", "new"], now + HOUR);
        contents.continue_delays(&list(&["old", "gone"], now));
        assert_eq!(contents.due_for_deletion(now + HOUR * 2, HOUR * 2), ["old"]);
    }

    #[test]
    fn leftover_objects_are_uploaded_again_or_deleted() {
        let now = Instant::now();
        let before = manifest(&[("a", 1), ("b", 2)]);
        let listing = [("a", 1), ("b", 1), ("x", 9), ("y", 9)];
        let listing = listing.map(|(path, bytes)| (path.to_string(), bytes));
        let mut contents =
            BucketContents::from_listing(listing.into_iter(), Some(&before), [].iter(), now);
        let next = manifest(&[("a", 1), ("b", 2), ("x", 9)]);
        let missing = contents.missing(&next);
        assert_eq!(paths(&missing), ["b", "x"]);
        missing
            .iter()
            .for_each(|file| contents.record_uploaded(file));
        assert_eq!(contents.due_for_deletion(now, Duration::ZERO), ["y"]);
    }
}
