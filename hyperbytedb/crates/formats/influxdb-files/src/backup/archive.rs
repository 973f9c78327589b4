//! The archive of a shard in one backup: a tar file of TSM files and tombstones, compressed if the backup is portable.
//!
//! TSM files need random access, so they are unpacked. They go into anonymous temporary files, so that nothing is left
//! behind even if the process crashes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use flate2::bufread::GzDecoder;

use crate::tombstones::Tombstones;
use crate::tsm::{TsmFile, TsmId};
use crate::{Corruption, CorruptionKind, Error};

/// The tar block size. Each member has a one-block header, and two zero blocks end the file.
const TAR_BLOCK_BYTES: u64 = 512;

#[derive(Debug, Clone)]
pub(crate) struct ShardArchive {
    pub path: PathBuf,
    /// The uncompressed size. An InfluxDB Enterprise manifest may list the compressed size instead.
    pub bytes: u64,
    /// Groups the archives that were made with the same backup options.
    pub backup_key: String,
    /// When the backup was taken, in nanoseconds since 1970.
    pub taken_at: i64,
    pub is_from_newest_backup: bool,
    /// Whether its sequence number shows that the previous archive of the shard has been removed.
    pub follows_gap: bool,
    pub head: ArchiveHead,
    /// The oldest known modification time of any file in the same backup. `-since` cannot have skipped a file that was
    /// modified after this time.
    pub oldest_in_backup: Option<u64>,
}

/// What an archive starts with. Its members are sorted by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ArchiveHead {
    Empty,
    Tsm(TsmIdentity),
    /// Tombstones for a TSM file that is not in the archive. This only happens with `-since`.
    Tombstones,
    /// The archive cannot be read; unpacking it will report the reason.
    Unreadable,
}

/// Identifies a TSM file across backups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TsmIdentity {
    pub id: TsmId,
    /// The modification time, in seconds since 1970.
    pub modified: u64,
    pub bytes: u64,
}

/// An unpacked TSM file.
#[derive(Debug)]
pub(super) struct UnpackedTsm {
    /// The path to show in messages.
    pub path: PathBuf,
    pub identity: TsmIdentity,
    pub file: File,
    pub tombstones: Tombstones,
}

impl UnpackedTsm {
    pub fn into_tsm(self) -> Result<TsmFile, Corruption> {
        TsmFile::new(self.path, self.file, self.tombstones)
    }
}

#[derive(Debug, Default)]
pub(super) struct UnpackedArchive {
    /// The TSM files, with their tombstones not yet attached.
    pub tsm: BTreeMap<TsmId, UnpackedTsm>,
    pub tombstones: BTreeMap<TsmId, (PathBuf, Tombstones)>,
    pub corruptions: Vec<Corruption>,
}

/// Why unpacking stopped.
enum UnpackError {
    Tar(io::Error),
    Scratch(io::Error),
    /// A member belongs to another shard; holds the member's directory.
    OtherShard(PathBuf),
}

impl From<io::Error> for UnpackError {
    fn from(error: io::Error) -> Self {
        Self::Tar(error)
    }
}

impl ArchiveHead {
    pub fn read(path: &Path) -> Self {
        Self::try_read(path).unwrap_or(Self::Unreadable)
    }

    fn try_read(path: &Path) -> io::Result<Self> {
        let mut tar = tar::Archive::new(TarStream::open(path)?);
        let mut first_id = None;
        for entry in tar.entries()? {
            let entry = entry?;
            let name = entry.path()?;
            let Some(id) = TsmId::parse(&name) else {
                continue;
            };
            if *first_id.get_or_insert(id) != id {
                break;
            }
            if name.extension().is_some_and(|extension| extension == "tsm") {
                return Ok(Self::Tsm(read_identity(id, &entry)?));
            }
        }
        if first_id.is_some() {
            return Ok(Self::Tombstones);
        }
        tar.into_inner().read_tar_end()?;
        Ok(Self::Empty)
    }

    pub fn identity(self) -> Option<TsmIdentity> {
        match self {
            Self::Tsm(identity) => Some(identity),
            _ => None,
        }
    }
}

impl ShardArchive {
    /// Whether the archive contains only its first TSM file.
    pub fn has_one_file(&self) -> bool {
        let block_count = |identity: TsmIdentity| identity.bytes.div_ceil(TAR_BLOCK_BYTES) + 3;
        self.head.identity().map(block_count) == Some(self.bytes / TAR_BLOCK_BYTES)
    }

    /// Unpacks the files of the shard `DATABASE/POLICY/ID`.
    ///
    /// A compressed archive is used only if it is fully intact, because the gzip checksum is the only thing that
    /// protects series names. If an uncompressed archive is corrupt, the files before the corruption are used.
    pub(super) fn unpack(
        &self,
        shard: &Path,
        scratch_dir: &Path,
    ) -> Result<UnpackedArchive, Error> {
        let path = self.path.clone();
        let stream = TarStream::open(&path).map_err(|error| match error.kind() {
            ErrorKind::NotFound => Error::ArchiveMissing { path: path.clone() },
            _ => Error::read(&path)(error),
        })?;

        let mut tar = tar::Archive::new(stream);
        let mut unpacked = UnpackedArchive::default();
        let mut offset = 0;
        let result = tar
            .entries()
            .map_err(UnpackError::Tar)
            .and_then(|mut entries| {
                entries.try_for_each(|entry| {
                    let mut entry = entry?;
                    offset = entry.raw_header_position();
                    unpacked.add(&mut entry, &path, shard, scratch_dir)
                })
            });

        let mut stream = tar.into_inner();
        let reason = match result.and_then(|()| Ok(stream.read_tar_end()?)) {
            Ok(()) if [stream.position, stream.file_bytes].contains(&self.bytes) => {
                return Ok(unpacked);
            }
            Ok(()) => format!(
                "its size is {} bytes, but the manifest lists {}",
                stream.position, self.bytes
            ),
            Err(UnpackError::Tar(error))
                if !stream.is_compressed && stream.file_bytes == self.bytes =>
            {
                let corruption = Corruption::for_file(path, classify_tar_error(error));
                unpacked.corruptions.push(Corruption {
                    offset,
                    ..corruption
                });
                return Ok(unpacked);
            }
            Err(UnpackError::Tar(error)) => error.to_string().escape_debug().to_string(),
            Err(UnpackError::OtherShard(other)) => {
                format!("it contains {other:?} instead of {shard:?}")
            }
            Err(UnpackError::Scratch(source)) => {
                return Err(Error::Unpack {
                    archive: path,
                    scratch_dir: scratch_dir.to_path_buf(),
                    source,
                });
            }
        };
        Err(Error::ArchiveCorrupt { path, reason })
    }
}

fn classify_tar_error(error: io::Error) -> CorruptionKind {
    match error.kind() {
        ErrorKind::Other | ErrorKind::InvalidData => CorruptionKind::InvalidTar,
        _ => error.into(),
    }
}

impl UnpackedArchive {
    fn add(
        &mut self,
        entry: &mut tar::Entry<'_, TarStream>,
        archive: &Path,
        shard: &Path,
        scratch_dir: &Path,
    ) -> Result<(), UnpackError> {
        let name = entry.path()?.into_owned();
        let Ok(name) = name.strip_prefix(shard) else {
            let directory = name.parent().unwrap_or(&name);
            return Err(UnpackError::OtherShard(directory.to_path_buf()));
        };

        let path = archive.join(name);
        match (
            TsmId::parse(name),
            name.extension().and_then(|extension| extension.to_str()),
        ) {
            (Some(id), Some("tsm")) => {
                let file = tempfile::tempfile_in(scratch_dir).map_err(UnpackError::Scratch)?;
                copy_entry(entry, &file)?;
                let member = UnpackedTsm {
                    path,
                    identity: read_identity(id, entry)?,
                    file,
                    tombstones: Tombstones::default(),
                };
                self.tsm.insert(id, member);
            }
            (Some(id), Some("tombstone")) => {
                let (tombstones, reason) = Tombstones::read(BufReader::new(entry));
                let to_corruption = |reason| Corruption::for_file(path.clone(), reason);
                self.corruptions.extend(reason.map(to_corruption));
                self.tombstones.insert(id, (path, tombstones));
            }
            // Indexes, which hold no points.
            _ if name.starts_with("index")
                || name.file_stem().is_some_and(|stem| stem == "fields") => {}
            _ => self
                .corruptions
                .push(Corruption::for_file(path, CorruptionKind::UnknownFile)),
        }
        Ok(())
    }
}

fn read_identity(id: TsmId, entry: &tar::Entry<'_, TarStream>) -> io::Result<TsmIdentity> {
    Ok(TsmIdentity {
        id,
        modified: entry.header().mtime()?,
        bytes: entry.size(),
    })
}

fn copy_entry(entry: &mut tar::Entry<'_, TarStream>, mut file: &File) -> Result<(), UnpackError> {
    let mut buffer = vec![0; 1 << 16];
    let mut remaining = entry.size();
    while remaining > 0 {
        let count = entry.read(&mut buffer)?;
        if count == 0 {
            return Err(UnpackError::Tar(ErrorKind::UnexpectedEof.into()));
        }
        file.write_all(&buffer[..count])
            .map_err(UnpackError::Scratch)?;
        remaining = remaining.saturating_sub(count as u64);
    }
    Ok(())
}

/// The bytes of a tar file, decompressed where needed.
struct TarStream {
    reader: Box<dyn Read>,
    is_compressed: bool,
    file_bytes: u64,
    position: u64,
}

impl TarStream {
    fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let file_bytes = file.metadata()?.len();
        let mut file = BufReader::with_capacity(1 << 16, file);
        let is_compressed = file.fill_buf()?.starts_with(&[0x1f, 0x8b]);
        let reader: Box<dyn Read> = if is_compressed {
            Box::new(GzDecoder::new(file))
        } else {
            Box::new(file)
        };
        Ok(Self {
            reader,
            is_compressed,
            file_bytes,
            position: 0,
        })
    }

    /// Reads and validates the rest of the stream after the first block of zeros. The tar library stops at that block,
    /// so gzip would never verify its checksum and length. The library also accepts a file that is truncated between
    /// two members.
    fn read_tar_end(&mut self) -> io::Result<()> {
        let start = self.position;
        for byte in BufReader::new(&mut *self).bytes() {
            if byte? != 0 {
                return Err(io::Error::other(
                    "there is data after the end of the tar file",
                ));
            }
        }
        if self.position - start < TAR_BLOCK_BYTES {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(())
    }
}

impl Read for TarStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        self.position += count as u64;
        Ok(count)
    }
}
