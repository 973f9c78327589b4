//! Keeps files that could not be verified or were refused out of the manifest, without giving up what the bucket has of
//! their points.

use std::collections::HashSet;

use storage::backup::Manifest;
use storage::{Database, FileEntry};

/// Removes the files at the `unreadable` paths from a manifest. If a compaction has written one, its inputs in the
/// bucket are the only intact copy, so they are taken over from the `previous` manifest, together with their deletes.
pub fn leave_out(manifest: &mut Manifest, unreadable: &HashSet<&str>, previous: Option<&Manifest>) {
    let mut needed_tombstones = Vec::new();
    for table in &mut manifest.tables {
        let is_unreadable = |file: &mut FileEntry| unreadable.contains(file.path.as_str());
        let left_out: Vec<FileEntry> = table.files.extract_if(.., is_unreadable).collect();

        // The files of a dropped database must not reappear in a new one of the same name.
        let created = |databases: &[Database]| {
            let mut databases = databases.iter();
            let database = databases.find(|database| database.stored_name() == table.name.database);
            database.map(|database| database.created)
        };
        let has_inputs = |previous: &&Manifest| {
            !left_out.is_empty() && created(&previous.databases) == created(&manifest.databases)
        };
        let Some(previous) = previous.filter(has_inputs) else {
            continue;
        };

        let listed: HashSet<&str> = table.files.iter().map(|file| file.path.as_str()).collect();
        let is_input = |file: &&FileEntry| {
            let is_replaced_by = |output: &FileEntry| output.time_span().overlaps(file.time_span());
            let path = file.path.as_str();
            !listed.contains(path)
                && !unreadable.contains(path)
                && left_out.iter().any(is_replaced_by)
        };
        let previous_tables = previous
            .tables
            .iter()
            .filter(|other| other.name == table.name);
        let previous_files = previous_tables.flat_map(|other| &other.files);
        let inputs: Vec<FileEntry> = previous_files.filter(is_input).cloned().collect();

        // The node discards a tombstone once its own files are free of what it hides.
        let clean_seq = inputs.iter().map(|file| file.clean_seq).min();
        for (database, tombstone) in &previous.tombstones {
            if *database == table.name.database
                && clean_seq.is_some_and(|clean_seq| clean_seq < tombstone.seq)
            {
                needed_tombstones.push((database, tombstone));
            }
        }

        table.files.extend(inputs);
    }

    for (database, tombstone) in needed_tombstones {
        let mut listed = manifest.tombstones.iter();
        if !listed.any(|(name, other)| name == database && other.seq == tombstone.seq) {
            manifest
                .tombstones
                .push((database.clone(), tombstone.clone()));
        }
    }
    manifest.tables.retain(|table| !table.files.is_empty());
}
