//! The contents of a bucket, and the differences to the node.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use storage::backup::{Manifest, ManifestTable};
use storage::{FileEntry, TableName};

/// The data files in a bucket, by path.
#[derive(Debug, Default)]
pub struct Contents {
    /// Complete files.
    files: HashMap<String, Fingerprint>,
    /// Files whose upload started but was not confirmed, so they may exist.
    begun: HashSet<String>,
    /// The time ranges covered by the files of each measurement, in nanoseconds, both ends inclusive.
    spans: HashMap<TableName, Vec<(i64, i64)>>,
    /// Files that are no longer needed, and since when.
    unneeded: Vec<(Instant, String)>,
}

/// Tells files with the same path apart, which a node has after it was restored from the backup of another one.
#[derive(Debug, Clone)]
struct Fingerprint {
    bytes: u64,
    /// Empty for files of earlier versions.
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

impl Contents {
    /// Builds the contents from a listing of the bucket. Only files in the manifest are known to be complete; others
    /// were left by an interrupted node.
    pub fn found(
        listed: impl Iterator<Item = (String, u64)>,
        manifest: Option<&Manifest>,
        now: Instant,
    ) -> Self {
        let files = manifest.into_iter().flat_map(Manifest::files);
        let named: HashMap<&str, &FileEntry> =
            files.map(|file| (file.path.as_str(), file)).collect();
        let mut contents = Self {
            spans: manifest.map(spans).unwrap_or_default(),
            ..Self::default()
        };
        for (path, bytes) in listed {
            match named.get(path.as_str()) {
                Some(file) if file.bytes == bytes => {
                    contents.files.insert(path, Fingerprint::new(file));
                }
                _ => contents.unneeded.push((now, path)),
            }
        }
        contents
    }

    /// The files of a node that belong in the bucket: those whose last point is older than `before` (in nanoseconds),
    /// and those that overlap with mirrored files, because they may replace these.
    pub fn wanted(&self, manifest: &Manifest, before: i64) -> Manifest {
        let mut wanted = manifest.clone();
        for table in &mut wanted.tables {
            let spans = self.spans.get(&table.name).map_or(&[][..], Vec::as_slice);
            table.files.retain(|file| {
                let meets =
                    |(from, to): &(i64, i64)| *from <= file.max_time && *to >= file.min_time;
                file.max_time < before || spans.iter().any(meets)
            });
        }
        wanted.tables.retain(|table| !table.files.is_empty());
        wanted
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
                    .is_some_and(|there| there.matches(file))
            })
            .cloned()
            .collect()
    }

    /// Records that the upload of a file has started.
    pub fn begin(&mut self, file: &FileEntry) {
        self.begun.insert(file.path.clone());
    }

    /// Records that a file was uploaded.
    pub fn add(&mut self, file: &FileEntry) {
        self.begun.remove(&file.path);
        self.files.insert(file.path.clone(), Fingerprint::new(file));
    }

    /// Records that the manifest was uploaded. Files that it does not list are no longer needed.
    pub fn settle(&mut self, manifest: &Manifest, now: Instant) {
        self.spans = spans(manifest);
        let named: HashSet<&str> = manifest.files().map(|file| file.path.as_str()).collect();
        let is_gone = |path: &String| !named.contains(path.as_str());
        let gone = self.files.extract_if(|path, _| is_gone(path));
        let gone = gone.map(|(path, _)| path);
        let gone = gone.chain(self.begun.extract_if(is_gone));
        self.unneeded.extend(gone.map(|path| (now, path)));
    }

    /// The files to delete, because they have not been needed for `after`.
    pub fn due(&mut self, now: Instant, after: Duration) -> Vec<String> {
        // A restored node may have reused a file name.
        let files = &self.files;
        self.unneeded.retain(|(_, path)| !files.contains_key(path));
        let due = self.unneeded.iter();
        due.filter(|(since, _)| now.saturating_duration_since(*since) >= after)
            .map(|(_, path)| path.clone())
            .collect()
    }

    /// Records that a file was deleted.
    pub fn forget(&mut self, removed: &str) {
        self.unneeded.retain(|(_, path)| path != removed);
    }
}

fn spans(manifest: &Manifest) -> HashMap<TableName, Vec<(i64, i64)>> {
    let of_table = |table: &ManifestTable| {
        let files = table.files.iter();
        let spans = files.map(|file| (file.min_time, file.max_time));
        (table.name.clone(), spans.collect())
    };
    manifest.tables.iter().map(of_table).collect()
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
            db_id: 1,
            database: None,
            taken_ns: 0,
            version: Version(1),
            databases: Vec::new(),
            users: Vec::new(),
            tombstones: Vec::new(),
            last_runs: Vec::new(),
            migration: None,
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
    fn a_file_that_may_have_arrived_is_removed_when_it_is_not_needed() {
        let (node, now) = (manifest(&[("a", 1), ("b", 1)]), Instant::now());
        let mut contents = Contents::default();
        for file in node.files() {
            contents.begin(file);
        }
        // The bucket never learns of `b` when both files are compacted into another one.
        contents.add(node.files().next().unwrap());
        contents.settle(&node, now);
        assert_eq!(contents.due(now, Duration::ZERO), [""; 0]);
        contents.settle(&manifest(&[("c", 2)]), now);
        assert_eq!(contents.due(now, Duration::ZERO), ["a", "b"]);
    }

    #[test]
    fn young_files_stay_away_unless_they_replace_some() {
        let at = |path: &str, time: i64| {
            let mut manifest = manifest(&[(path, 1)]);
            let file = &mut manifest.tables[0].files[0];
            (file.min_time, file.max_time) = (time, time + 10);
            manifest
        };
        let mut node = at("old", 0);
        node.tables[0]
            .files
            .extend(at("young", 100).tables.remove(0).files);
        let mut contents = Contents::default();
        let wanted = |contents: &Contents, manifest| {
            let wanted = contents.wanted(manifest, 50);
            wanted
                .files()
                .map(|file| file.path.clone())
                .collect::<Vec<_>>()
        };
        assert_eq!(wanted(&contents, &node), ["old"]);
        contents.settle(&contents.wanted(&node, 50), Instant::now());
        let merged = at("merged", 5);
        assert_eq!(contents.wanted(&merged, 0).files().count(), 1);
        assert_eq!(contents.wanted(&at("next", 11), 0).files().count(), 0);
    }

    #[test]
    fn a_file_with_the_same_path_and_length_but_other_checksums_is_missing() {
        let with_checksum = |checksum| {
            let mut manifest = manifest(&[("a", 1)]);
            manifest.tables[0].files[0].crc32c = vec![checksum];
            manifest
        };
        let listed = [("a".to_string(), 1)].into_iter();
        let contents = Contents::found(listed, Some(&with_checksum(1)), Instant::now());
        assert_eq!(paths(&contents.missing(&with_checksum(1))), [""; 0]);
        assert_eq!(paths(&contents.missing(&with_checksum(2))), ["a"]);
    }

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn files_go_an_hour_after_the_last_manifest_that_names_them() {
        let now = Instant::now();
        let mut contents = Contents::default();
        let first = manifest(&[("a", 1), ("b", 2)]);
        for file in contents.missing(&first) {
            contents.add(&file);
        }
        contents.settle(&first, now);
        let second = manifest(&[("b", 2), ("c", 3)]);
        let missing = contents.missing(&second);
        assert_eq!(paths(&missing), ["c"]);
        contents.add(&missing[0]);
        contents.settle(&second, now);
        assert_eq!(contents.due(now, HOUR), [""; 0]);
        assert_eq!(contents.due(now + HOUR, HOUR), ["a"]);
        contents.forget("a");
        assert_eq!(contents.due(now + HOUR, HOUR), [""; 0]);
    }

    #[test]
    fn what_an_earlier_run_left_is_written_anew_or_removed() {
        let now = Instant::now();
        let before = manifest(&[("a", 1), ("b", 2)]);
        let listed = [("a", 1), ("b", 1), ("x", 9), ("y", 9)];
        let listed = listed.map(|(path, bytes)| (path.to_string(), bytes));
        let mut contents = Contents::found(listed.into_iter(), Some(&before), now);
        let next = manifest(&[("a", 1), ("b", 2), ("x", 9)]);
        let missing = contents.missing(&next);
        assert_eq!(paths(&missing), ["b", "x"]);
        missing.iter().for_each(|file| contents.add(file));
        assert_eq!(contents.due(now, Duration::ZERO), ["y"]);
    }
}
