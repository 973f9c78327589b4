//! Tells an evicted file whose object is lost from one that cannot be read because of an outage.
//!
//! A wrong verdict would have a node quarantine everything that it has evicted. So it takes two listings, or two reads,
//! that show the damage, from a bucket that still belongs to this node. Anything else is an outage and changes nothing.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::sync::Arc;

use ownership::Mark;

use crate::error::StorageError;
use crate::files::{FileHandle, OBJECT_MISMATCH, RemoteStore};
use crate::state::EngineState;

/// Looks at the objects of the files that readers could not read, and records those that are lost as corrupt.
pub(super) fn check_suspects(state: &EngineState) {
    // A comparison must not pass between the end of a suspicion and the record of the loss.
    let _checking = state.replication.checking_suspects.lock();
    let data = &state.data_files;
    let suspects = data.take_suspects();
    if suspects.is_empty() {
        return;
    }

    if let Err(error) = check(state, |path| suspects.contains_key(path), &suspects) {
        tracing::debug!(%error, "cannot check evicted files");
        // A failed read may have been due to the outage, but wrong bytes were not.
        for (path, _) in suspects.iter().filter(|(_, reads_content)| **reads_content) {
            data.suspect(path, true);
        }
    }
}

/// Checks that all evicted files have objects of the right length.
///
/// # Errors
/// When the bucket is unreachable or has another owner.
pub(crate) fn check_evicted_files(state: &EngineState) -> io::Result<()> {
    check(state, |_| true, &BTreeMap::new())
}

fn check(
    state: &EngineState,
    is_selected: impl Fn(&str) -> bool,
    reads_content: &BTreeMap<String, bool>,
) -> io::Result<()> {
    let data = &state.data_files;
    let Some(remote) = data.remote() else {
        return Ok(());
    };
    let mut files: Vec<Arc<FileHandle>> = Vec::new();
    for table in state.tables() {
        let selected = table.files().into_iter();
        files.extend(selected.filter(|file| is_selected(&file.path) && data.is_evicted(file)));
    }

    let lost = find_lost_objects(state, remote, &files)?;
    for file in &lost {
        record(
            state,
            file,
            "it was only in S3, where it is missing or has another length",
        );
    }

    let lost: HashSet<u64> = lost.iter().map(|file| file.id).collect();
    files.retain(|file| reads_content.get(&file.path) == Some(&true) && !lost.contains(&file.id));
    let mut returned_bytes = 0;
    for file in files.iter().take_while(|_| !state.scrub.is_stopped()) {
        // A whole bucket may have returned. The rest of it is suspected again once these files can be evicted.
        let is_skipped = data.is_skipped(&file.path);
        if is_skipped && returned_bytes > state.config.download_bytes_max {
            continue;
        }
        // A download beneath an unmounted disk would make its directory look mounted.
        state.check_data_disk_mounted().map_err(io::Error::other)?;
        check_content(state, file);
        if is_skipped && !data.is_evicted(file) {
            returned_bytes += file.bytes;
        }
    }
    Ok(())
}

fn check_content(state: &EngineState, file: &FileHandle) {
    match state.data_files.download(file) {
        // It counts as corrupt until `returned_files` has indexed its series.
        Ok(()) if state.data_files.is_skipped(&file.path) => {}
        Ok(()) => state.data_files.release(file),
        Err(error) if error.to_string().contains(OBJECT_MISMATCH) => {
            record(state, file, "it was only in S3, where it is corrupt");
        }
        Err(error) => tracing::debug!(%error, "cannot check an evicted file"),
    }
}

/// The files whose objects are missing, or have another length, in two listings.
///
/// # Errors
/// When the bucket is unreachable or has another owner.
pub(crate) fn find_lost_objects(
    state: &EngineState,
    remote: &dyn RemoteStore,
    files: &[Arc<FileHandle>],
) -> io::Result<Vec<Arc<FileHandle>>> {
    let wrong = find_wrong_lengths(state, remote, files)?;
    find_wrong_lengths(state, remote, &wrong)
}

fn find_wrong_lengths(
    state: &EngineState,
    remote: &dyn RemoteStore,
    files: &[Arc<FileHandle>],
) -> io::Result<Vec<Arc<FileHandle>>> {
    let paths = files.iter().map(|file| file.path.as_str());
    let Some(prefix) = paths.reduce(common_prefix) else {
        return Ok(Vec::new());
    };
    let lengths = remote.list_owned(prefix, &state.writer(Mark(0)))?;
    let is_wrong = |file: &&Arc<FileHandle>| lengths.get(&file.path) != Some(&file.bytes);
    Ok(files.iter().filter(is_wrong).cloned().collect())
}

fn common_prefix<'a>(first: &'a str, second: &'a str) -> &'a str {
    let pairs = first.chars().zip(second.chars());
    let common = pairs.take_while(|(one, other)| one == other);
    &first[..common.map(|(character, _)| character.len_utf8()).sum()]
}

fn record(state: &EngineState, file: &FileHandle, message: &str) {
    let error = StorageError::CorruptFile {
        path: state.data_files.local_path(file),
        message: message.to_string(),
    };
    state.data_files.record_corruption(file, &error);
}
