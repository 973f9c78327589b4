//! The undo file as a list of records with checksums. `docs/reference/format.md` specifies it.
//!
//! A kill can tear only the last record, which then does not count. Any other fault is damage, because a file that was
//! mistaken for a shorter one would have its correction made twice, or undone only in part.

use std::fs::{self, File, OpenOptions, Permissions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crc32c::crc32c;

use crate::error::FileError;

const MAGIC: &[u8; 16] = b"hyperbytedb undo";
/// The format of a sealed file.
const FORMAT: u32 = 2;
/// The format of every file until it is sealed. Older files that move no points in time were sealed with it too.
const FIRST_FORMAT: u32 = 1;
/// The place of the only byte that is ever overwritten. It is 1 from the moment when the first step may be sent.
const SEAL_OFFSET: usize = MAGIC.len() + size_of::<u32>();
pub const FIRST_RECORD: u64 = SEAL_OFFSET as u64 + 1;
/// The length of the payload, its checksum, and the checksum of these two.
const FRAME_BYTES: u64 = 12;
const OWNER_ONLY: u32 = 0o600;

pub struct RecordFile {
    file: File,
    path: PathBuf,
    is_new: bool,
    pub is_sealed: bool,
    /// The size of the file, which may end with a torn record.
    size: u64,
}

impl RecordFile {
    /// Opens and locks the file. With `creates`, it need not exist.
    pub fn open(path: &Path, creates: bool) -> Result<Self, FileError> {
        // Merely opening a pipe or a device can have an effect.
        let is_new = match fs::metadata(path) {
            Ok(metadata) if metadata.is_file() => false,
            Ok(_) => return Err(FileError::NotRegular),
            Err(error) if error.kind() == ErrorKind::NotFound && creates => true,
            Err(error) => return Err(error.into()),
        };
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(is_new)
            .mode(OWNER_ONLY)
            .open(path)?;

        file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => FileError::Locked,
            TryLockError::Error(error) => FileError::Io(error),
        })?;
        // The command that had the lock a moment ago may have removed the file.
        let metadata = file.metadata()?;
        if metadata.nlink() == 0 {
            return Err(FileError::Locked);
        }

        let mut opened = Self {
            file,
            path: path.to_path_buf(),
            is_new,
            is_sealed: false,
            size: metadata.len(),
        };
        opened.read_prefix()?;
        Ok(opened)
    }

    fn read_prefix(&mut self) -> Result<(), FileError> {
        let prefix = self.read_at(0, self.size.min(FIRST_RECORD))?;
        if unsealed_prefix().starts_with(&prefix) {
            return Ok(());
        }

        match prefix.strip_prefix(MAGIC) {
            Some(&[a, b, c, d, _]) => match u32::from_le_bytes([a, b, c, d]) {
                FIRST_FORMAT | FORMAT => self.is_sealed = true,
                other => return Err(FileError::Format(other)),
            },
            _ => return Err(FileError::Foreign),
        }
        Ok(())
    }

    fn read_at(&self, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
        self.file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    /// The payload of a record, and the offset of the next one. `None` at the end of the file, and for a torn record.
    pub fn read(&self, offset: u64) -> Result<Option<(Vec<u8>, u64)>, FileError> {
        let start = offset + FRAME_BYTES;
        if start > self.size {
            return Ok(None);
        }

        let frame = self.read_at(offset, FRAME_BYTES)?;
        let (words, _) = frame.as_chunks::<4>();
        let word = |index: usize| u32::from_le_bytes(words[index]);
        if crc32c(&frame[..8]) != word(2) {
            return self.torn_if_nothing_follows(offset, start);
        }

        let end = start + u64::from(word(0));
        if end > self.size {
            return Ok(None);
        }
        let payload = self.read_at(start, end - start)?;
        if crc32c(&payload) != word(1) {
            return self.torn_if_nothing_follows(offset, end);
        }
        Ok(Some((payload, end)))
    }

    /// After a power cut, a file may end with zeros in the place of what was written last.
    fn torn_if_nothing_follows<T>(&self, offset: u64, end: u64) -> Result<Option<T>, FileError> {
        const PIECE_BYTES: u64 = 1 << 16;
        for start in (end..self.size).step_by(PIECE_BYTES as usize) {
            let piece = self.read_at(start, PIECE_BYTES.min(self.size - start))?;
            if piece.iter().any(|&byte| byte != 0) {
                return Err(FileError::Damaged(offset));
            }
        }
        Ok(None)
    }

    /// Writes a record at `offset`, in the place of a torn one, and returns the offset of the next.
    pub fn write(&mut self, offset: u64, payload: &[u8]) -> io::Result<u64> {
        let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
        let mut record = [length.to_le_bytes(), crc32c(payload).to_le_bytes()].concat();
        record.extend(crc32c(&record).to_le_bytes());
        record.extend(payload);

        if self.size > offset {
            self.file.set_len(offset)?;
            self.sync()?;
        }
        self.size = offset + record.len() as u64;
        self.file.write_all_at(&record, offset)?;
        Ok(self.size)
    }

    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Makes this a file without records.
    pub fn clear(&mut self) -> io::Result<()> {
        // A share without modes may refuse the change, so it is made only for a file that somebody else has created.
        if !self.is_new && self.file.metadata()?.mode() & 0o777 != OWNER_ONLY {
            self.file
                .set_permissions(Permissions::from_mode(OWNER_ONLY))?;
        }

        self.file.set_len(0)?;
        self.size = FIRST_RECORD;
        self.file.write_all_at(&unsealed_prefix(), 0)
    }

    /// Makes the records and the file's name durable, and marks the plan as one that must never be replaced.
    pub fn seal(&mut self) -> io::Result<()> {
        self.sync()?;
        let path = fs::canonicalize(&self.path)?;
        let directory = File::open(path.parent().unwrap_or(&path));
        match directory.and_then(|directory| directory.sync_all()) {
            // Some network file systems cannot sync a directory, and the user may not be allowed to list it.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::InvalidInput | ErrorKind::Unsupported | ErrorKind::PermissionDenied
                ) => {}
            outcome => outcome?,
        }

        let format_and_seal = [FORMAT.to_le_bytes().as_slice(), &[1]].concat();
        self.file
            .write_all_at(&format_and_seal, MAGIC.len() as u64)?;
        self.is_sealed = true;
        self.sync()
    }

    /// Leaves nothing of a plan that was never begun. A file that the user has supplied stays, since it may be mounted.
    pub fn discard(self) -> io::Result<()> {
        if self.is_new {
            fs::remove_file(&self.path)
        } else {
            self.file.set_len(0)
        }
    }
}

fn unsealed_prefix() -> Vec<u8> {
    [MAGIC.as_slice(), &FIRST_FORMAT.to_le_bytes(), &[0]].concat()
}
