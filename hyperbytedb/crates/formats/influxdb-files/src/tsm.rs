//! A TSM file: checksummed blocks, followed by an index sorted by key.

pub(crate) mod index;

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::read_ahead::ReadAhead;
use crate::tombstones::Tombstones;
use crate::{Corruption, CorruptionKind};
use index::{IndexCursor, IndexEntry};

const MAGIC: [u8; 5] = [0x16, 0xd1, 0x16, 0xd1, 1];

/// For a block above this size, the checksum is verified before memory is allocated for the whole block.
const LARGE_BLOCK_BYTES: u32 = 16 << 20;

#[derive(Debug)]
pub(crate) struct TsmFile {
    /// The path to show in messages.
    pub path: PathBuf,
    file: File,
    block_buffer: ReadAhead,
    /// Where the blocks end and the index begins.
    blocks_end: u64,
    pub index: IndexCursor,
    pub tombstones: Tombstones,
}

impl TsmFile {
    pub fn new(path: PathBuf, file: File, tombstones: Tombstones) -> Result<Self, Corruption> {
        let (start, end) = match index_range(&file) {
            Ok(range) => range,
            Err(reason) => return Err(Corruption::for_file(path, reason)),
        };
        Ok(Self {
            path,
            file,
            block_buffer: ReadAhead::default(),
            blocks_end: start,
            index: IndexCursor::new(start, end),
            tombstones,
        })
    }

    /// Moves to the next key of the index. Corruption ends the iteration.
    pub fn next_key(&mut self) -> Result<(), Corruption> {
        self.index.advance(&self.file).map_err(|reason| Corruption {
            file: self.path.clone(),
            key: String::new(),
            offset: self.index.start(),
            times: None,
            reason,
        })
    }

    /// Reads `count` index entries at offset `start`.
    fn read_entries(&self, start: u64, count: u16) -> Result<Vec<IndexEntry>, CorruptionKind> {
        let mut bytes = vec![0; usize::from(count) * IndexEntry::SIZE];
        self.file.read_exact_at(&mut bytes, start)?;
        Ok(IndexEntry::read_all(&bytes).collect())
    }

    /// Reads a block, verifies its checksum, and returns it without the checksum.
    pub fn read_block(&mut self, entry: &IndexEntry) -> Result<&[u8], CorruptionKind> {
        let end = entry.offset.checked_add(u64::from(entry.size));
        if entry.size <= 4 || end.is_none_or(|end| end > self.blocks_end) {
            return Err(CorruptionKind::OutOfBounds);
        }
        if entry.size > LARGE_BLOCK_BYTES {
            self.verify_checksum(entry)?;
        }
        let size = u64::from(entry.size);
        let bytes = self
            .block_buffer
            .get(&self.file, entry.offset, size, self.blocks_end)?;
        let (checksum, block) = bytes.split_first_chunk().ok_or(CorruptionKind::Truncated)?;
        if crc32fast::hash(block) != u32::from_be_bytes(*checksum) {
            return Err(CorruptionKind::ChecksumMismatch);
        }
        Ok(block)
    }

    /// Verifies the checksum of a large block in chunks.
    fn verify_checksum(&self, entry: &IndexEntry) -> Result<(), CorruptionKind> {
        let mut checksum = [0; 4];
        self.file.read_exact_at(&mut checksum, entry.offset)?;
        let mut hasher = crc32fast::Hasher::new();
        let mut start = entry.offset + 4;
        let end = entry.offset + u64::from(entry.size);
        let mut chunk = vec![0; 1 << 20];
        while start < end {
            let length = chunk.len().min((end - start) as usize);
            self.file.read_exact_at(&mut chunk[..length], start)?;
            hasher.update(&chunk[..length]);
            start += length as u64;
        }
        if hasher.finalize() == u32::from_be_bytes(checksum) {
            Ok(())
        } else {
            Err(CorruptionKind::ChecksumMismatch)
        }
    }
}

/// The ID in the name of a TSM file and of its tombstone file. IDs order files by age. Each WAL flush starts a new
/// generation with sequence 1. A compaction's output has the generation of its last input and the next sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TsmId {
    pub generation: u64,
    sequence: u64,
}

impl TsmId {
    pub const FIRST: Self = Self {
        generation: 1,
        sequence: 1,
    };

    pub fn parse(path: &Path) -> Option<Self> {
        let (generation, sequence) = path.file_stem()?.to_str()?.split_once('-')?;
        Some(Self {
            generation: generation.parse().ok()?,
            sequence: sequence.parse().ok()?,
        })
    }

    pub fn is_compacted(self) -> bool {
        self.sequence > 1
    }

    /// The level by which InfluxDB plans compactions.
    pub fn level(self) -> u64 {
        self.sequence.min(4)
    }
}

/// The start and end offsets of the index. The last eight bytes of the file hold the start.
fn index_range(file: &File) -> Result<(u64, u64), CorruptionKind> {
    let length = file.metadata()?.len();
    let end = length.checked_sub(8).ok_or(CorruptionKind::NotTsm)?;
    let mut magic = [0; 5];
    file.read_exact_at(&mut magic, 0)?;
    let mut start = [0; 8];
    file.read_exact_at(&mut start, end)?;
    let start = u64::from_be_bytes(start);
    if magic != MAGIC || start < MAGIC.len() as u64 || start > end {
        return Err(CorruptionKind::NotTsm);
    }
    Ok((start, end))
}
