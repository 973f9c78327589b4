//! Reads data files so that every byte returned has passed a checksum.
//!
//! The catalog has one checksum for each MiB, which is too much to read for one page. So a block is read in full only
//! the first time. That also yields the running checksum at each 4 KiB of it, and these are cached. A later read needs
//! only the pieces that it overlaps, and still notices damage that has arisen since.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::sync::Cache;

use super::ReadAt;
use super::checksum::{BLOCK_BYTES, mismatch_message};
use crate::catalog::file::FileEntry;

/// The size of a memory page, so that verifying a read touches no further one.
const PIECE_BYTES: usize = 4 << 10;
/// The approximate memory of a cache entry in addition to its checksums.
const ENTRY_BYTES: usize = 96;
/// Enough for the files of one compaction or query, even if the caches are configured away.
const MIN_CACHE_BYTES: usize = 256 << 10;

/// The id of a file, the number of a block in it, and that block's checksum.
type BlockKey = (u64, usize, u32);
/// Element `n` is the checksum of the first `n` pieces of a block.
type RunningChecksums = Arc<[u32]>;

/// The running checksums of recently read blocks. Those of removed files stay until others displace them.
pub struct ChecksumCache(Cache<BlockKey, RunningChecksums, ByteWeighter>);

#[derive(Clone)]
struct ByteWeighter;

impl Weighter<BlockKey, RunningChecksums> for ByteWeighter {
    fn weight(&self, _key: &BlockKey, checksums: &RunningChecksums) -> u64 {
        (size_of_val(&**checksums) + ENTRY_BYTES) as u64
    }
}

impl ChecksumCache {
    #[must_use]
    pub fn new(max_bytes: usize) -> Self {
        let max_bytes = max_bytes.max(MIN_CACHE_BYTES);
        let blocks = max_bytes / (BLOCK_BYTES / PIECE_BYTES * size_of::<u32>());
        Self(Cache::with_weighter(blocks, max_bytes as u64, ByteWeighter))
    }
}

/// A data file whose reads fail with [`io::ErrorKind::InvalidData`] where it differs from what was written.
pub struct VerifiedFile {
    file: Arc<dyn ReadAt>,
    id: u64,
    bytes: u64,
    checksums: Vec<u32>,
    cache: Arc<ChecksumCache>,
}

impl VerifiedFile {
    /// Returns `file` itself if its entry has no checksums.
    #[must_use]
    pub fn wrap(
        file: Arc<dyn ReadAt>,
        entry: &FileEntry,
        cache: &Arc<ChecksumCache>,
    ) -> Arc<dyn ReadAt> {
        if entry.crc32c.is_empty() {
            return file;
        }
        Arc::new(Self {
            file,
            id: entry.id,
            bytes: entry.bytes,
            checksums: entry.crc32c.clone(),
            cache: cache.clone(),
        })
    }

    /// Fills `out` with the bytes of a block from `from` on.
    fn read_in_block(&self, block: usize, from: usize, out: &mut [u8]) -> io::Result<()> {
        let start = block as u64 * BLOCK_BYTES as u64;
        let length = (self.bytes - start).min(BLOCK_BYTES as u64) as usize;
        let mismatch = || io::Error::new(io::ErrorKind::InvalidData, mismatch_message(start));
        let read = |range: Range<usize>| {
            let mut bytes = vec![0; range.len()];
            match self
                .file
                .read_exact_at(&mut bytes, start + range.start as u64)
            {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(mismatch()),
                result => result.map(|()| bytes),
            }
        };
        let expected = *self.checksums.get(block).ok_or_else(mismatch)?;
        let key = (self.id, block, expected);
        let Some(running) = self.cache.0.get(&key) else {
            let bytes = read(0..length)?;
            let running = running_checksums(&bytes);
            if running.last() != Some(&expected) {
                return Err(mismatch());
            }
            self.cache.0.insert(key, running);
            out.copy_from_slice(&bytes[from..from + out.len()]);
            return Ok(());
        };
        let first = from / PIECE_BYTES;
        let end = (from + out.len()).div_ceil(PIECE_BYTES);
        let bytes = read(first * PIECE_BYTES..length.min(end * PIECE_BYTES))?;
        if crc32c::crc32c_append(running[first], &bytes) != running[end] {
            return Err(mismatch());
        }
        out.copy_from_slice(&bytes[from % PIECE_BYTES..][..out.len()]);
        Ok(())
    }
}

fn running_checksums(block: &[u8]) -> RunningChecksums {
    let after_pieces = block.chunks(PIECE_BYTES).scan(0, |checksum, piece| {
        *checksum = crc32c::crc32c_append(*checksum, piece);
        Some(*checksum)
    });
    std::iter::once(0).chain(after_pieces).collect()
}

impl ReadAt for VerifiedFile {
    fn read_exact_at(&self, mut out: &mut [u8], mut offset: u64) -> io::Result<()> {
        if offset.saturating_add(out.len() as u64) > self.bytes {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.file.prepare(offset, out.len() as u64)?;
        while !out.is_empty() {
            let block = (offset / BLOCK_BYTES as u64) as usize;
            let from = (offset % BLOCK_BYTES as u64) as usize;
            let count = out.len().min(BLOCK_BYTES - from);
            let (head, tail) = out.split_at_mut(count);
            self.read_in_block(block, from, head)?;
            out = tail;
            offset += count as u64;
        }
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::Write;
    use std::os::unix::fs::FileExt;

    use test_support::random::SeededRng;

    use super::*;
    use crate::files::ChecksumWriter;

    #[test]
    fn read_gives_the_written_bytes_unless_it_covers_damage() {
        let mut rng = SeededRng::new(1);
        let length = 2 * BLOCK_BYTES + 5000;
        let bytes: Vec<u8> = (0..length).map(|_| rng.next_u64() as u8).collect();
        let mut writer = ChecksumWriter::new(tempfile::tempfile().unwrap());
        writer.write_all(&bytes).unwrap();
        let (file, crc32c) = writer.finish();
        let file: Arc<File> = Arc::new(file);
        let entry = FileEntry {
            bytes: length as u64,
            crc32c,
            ..FileEntry::default()
        };
        for _ in 0..100 {
            let verified =
                VerifiedFile::wrap(file.clone(), &entry, &Arc::new(ChecksumCache::new(0)));
            let near = [0, BLOCK_BYTES, 2 * BLOCK_BYTES, rng.below(length)][rng.below(4)];
            let from = near.saturating_sub(rng.below(3 * PIECE_BYTES));
            let range = from..length.min(from + 1 + rng.below(6 * PIECE_BYTES));
            let read = || {
                let mut out = vec![0; range.len()];
                verified.read_exact_at(&mut out, from as u64).map(|()| out)
            };
            // Damage must be noticed both before and after the block's first read.
            for _ in 0..2 {
                let position = from + rng.below(range.len());
                file.write_all_at(&[bytes[position] ^ (1 << rng.below(8))], position as u64)
                    .unwrap();
                assert_eq!(read().unwrap_err().kind(), io::ErrorKind::InvalidData);
                file.write_all_at(&[bytes[position]], position as u64)
                    .unwrap();
                assert_eq!(read().unwrap(), bytes[range.clone()]);
            }
        }
    }
}
