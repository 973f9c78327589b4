//! Receives the intact copy of a damaged file, in pieces that go straight to the disk.
//!
//! The node writes the copy itself, so that it belongs to the node's user. It takes the file's place only once all of it
//! has passed the file's checksums. One upload runs at a time, and the next one discards an unfinished one.

use std::io::Write;

use super::{RepairError, check_can_repair, listed_files, take_into_use, uncached_files};
use crate::catalog::file::FileEntry;
use crate::damage::find_damage;
use crate::engine::Engine;
use crate::error::StorageError;
use crate::state::{EngineState, Upload};

impl Engine {
    /// Stores the bytes from `offset` on of the copy of a damaged file. The offset 0 begins a new upload. Returns true
    /// once the copy is complete, and has taken the file's place.
    ///
    /// # Errors
    /// When the node does not know the path as damaged, the disk has no room, the piece does not continue the upload,
    /// or the copy is not intact. The damaged file then stays as it is.
    pub fn upload_copy(&self, path: &str, offset: u64, piece: &[u8]) -> Result<bool, RepairError> {
        let state = &self.state;
        let mut unfinished = state.inventory.upload.lock();
        check_can_repair(state)?;
        let is_damaged = state.data_files.corruption(path).is_some();
        let (table, file) = listed_files(state, |file| is_damaged && file.path == path)
            .pop()
            .ok_or_else(|| RepairError::NotDamaged(path.to_string()))?;

        let mut upload = if offset == 0 {
            // The old upload may have the same temporary name, and removes it when it is dropped.
            *unfinished = None;
            begin(state, &file)?
        } else {
            unfinished
                .take_if(|upload| upload.path == path && upload.received_bytes == offset)
                .ok_or_else(|| RepairError::UnexpectedOffset {
                    path: path.to_string(),
                    offset,
                })?
        };

        append(&mut upload, &file, piece)?;
        if upload.received_bytes < file.bytes {
            *unfinished = Some(upload);
            return Ok(false);
        }

        publish(state, upload, &file)?;
        take_into_use(state, &table, &file)?;
        Ok(true)
    }
}

fn begin(state: &EngineState, file: &FileEntry) -> Result<Upload, RepairError> {
    if !state
        .disks
        .has_space_for(&state.config.data_dir, file.bytes)
    {
        return Err(RepairError::NoRoom {
            path: file.path.clone(),
            bytes: file.bytes,
        });
    }

    let (pending, out) = state.data_files.store().create(&file.path)?;
    Ok(Upload {
        path: file.path.clone(),
        received_bytes: 0,
        out,
        pending,
    })
}

fn append(upload: &mut Upload, file: &FileEntry, piece: &[u8]) -> Result<(), RepairError> {
    upload.received_bytes += piece.len() as u64;
    if upload.received_bytes > file.bytes {
        return Err(bad_copy(
            file,
            format!("it has more than {} bytes", file.bytes),
        ));
    }

    upload
        .out
        .write_all(piece)
        .map_err(|error| StorageError::io("cannot write file", upload.pending.target(), error))?;
    Ok(())
}

fn publish(state: &EngineState, upload: Upload, file: &FileEntry) -> Result<(), RepairError> {
    let copy = FileEntry {
        path: format!("{}.tmp", file.path),
        ..file.clone()
    };
    if let Some(damage) = find_damage(&uncached_files(state)?, &copy, false)? {
        return Err(bad_copy(file, damage.reason));
    }

    upload.pending.publish(&upload.out)?;
    let store = state.data_files.store();
    Ok(store.sync_directories(std::iter::once(file.path.as_str()))?)
}

fn bad_copy(file: &FileEntry, reason: String) -> RepairError {
    RepairError::BadCopy {
        path: file.path.clone(),
        reason,
    }
}
