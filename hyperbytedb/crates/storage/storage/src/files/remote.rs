//! Reads files that exist only in the S3 bucket, block by block. Each block is fetched once and kept in a local partial
//! file. That file is removed when it is closed, unless it was given its final path.

use std::collections::{HashMap, VecDeque};
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ownership::Writer;
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::ReadAt;
use super::checksum::BLOCK_BYTES;
use crate::catalog::file::FileEntry;

/// Part of the error for bytes from the bucket that are not those which were written.
pub const OBJECT_MISMATCH: &str = "checksum or length mismatch";

static NEXT_HANDLE_ID: AtomicU64 = AtomicU64::new(0);

/// The number of blocks that are fetched at once when a file is read sequentially.
const READ_AHEAD_BLOCKS: usize = 8;
/// The maximum number of pending prefetches over all files. A reader that stops early leaves its prefetch unused.
const MAX_PREFETCHES: usize = 4;

/// Prefetches, the oldest first.
static PREFETCHES: Mutex<VecDeque<Prefetch>> = Mutex::new(VecDeque::new());

struct Prefetch {
    /// The id of the [`RemoteFile`] that made the request.
    handle_id: u64,
    blocks: Range<usize>,
    response: PendingBytes,
}

/// The remote storage that holds evicted files.
pub trait RemoteStore: Send + Sync {
    /// Requests `length` bytes of a file, by its path in the catalog. The transfer runs in the background.
    fn request_range(&self, path: &str, offset: u64, length: u64) -> PendingBytes;

    /// The lengths of the files whose paths begin with `prefix`. Blocks.
    ///
    /// # Errors
    /// Unless the storage responds and belongs to `node` or its cluster, so that a file which it lacks is really gone.
    fn list_owned(&self, _prefix: &str, _node: &Writer) -> io::Result<HashMap<String, u64>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The files from which the node would be recovered. Blocks.
    ///
    /// # Errors
    /// When the storage does not respond, or its list of files is corrupt.
    fn list_mirrored(&self) -> io::Result<Vec<FileEntry>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Waits for requested bytes; fails if they do not arrive in time.
pub type PendingBytes = Box<dyn FnOnce() -> io::Result<Vec<u8>> + Send>;

/// Fails unless this many more bytes may be written to the disk.
pub type SpaceCheck = Box<dyn Fn(u64) -> io::Result<()> + Send + Sync>;

/// The properties of a file in a bucket.
#[derive(Debug, Clone)]
pub struct RemoteEntry {
    /// The path in the catalog.
    pub path: String,
    pub bytes: u64,
    /// The checksum of each block; empty for old files.
    pub crc32c: Vec<u32>,
}

/// A file in a bucket, with the blocks that have been read.
pub struct RemoteFile {
    remote: Arc<dyn RemoteStore>,
    entry: RemoteEntry,
    /// Unique among all files that are or were open.
    handle_id: u64,
    /// The file is at `partial_path` until [`RemoteFile::publish`] renames it to `final_path`.
    final_path: PathBuf,
    partial_path: PathBuf,
    file: File,
    check_space: SpaceCheck,
    blocks: Mutex<BlockMap>,
    /// Wakes readers that wait for blocks fetched by others.
    block_arrived: Condvar,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BlockState {
    Missing,
    /// Another reader is fetching the block.
    InFlight,
    Present,
}

struct BlockMap {
    states: Vec<BlockState>,
}

impl RemoteFile {
    /// `final_path` is the path of the complete file.
    ///
    /// # Errors
    /// When the file for the blocks cannot be created.
    pub fn open(
        remote: Arc<dyn RemoteStore>,
        entry: RemoteEntry,
        final_path: &Path,
        check_space: SpaceCheck,
    ) -> io::Result<Self> {
        // The path is unique per handle, because other readers of the same file keep their own blocks.
        let handle_id = NEXT_HANDLE_ID.fetch_add(1, Ordering::Relaxed);
        let partial_path = final_path.with_extension(format!("parquet.{handle_id}.part"));
        let mut options = File::options();
        let options = options.read(true).write(true).create(true).truncate(true);
        let file = options.open(&partial_path)?;
        let block_count = entry.bytes.div_ceil(BLOCK_BYTES as u64) as usize;
        Ok(Self {
            remote,
            entry,
            handle_id,
            final_path: final_path.to_path_buf(),
            partial_path,
            file,
            check_space,
            blocks: Mutex::new(BlockMap {
                states: vec![BlockState::Missing; block_count],
            }),
            block_arrived: Condvar::new(),
        })
    }

    /// Fetches all missing blocks.
    ///
    /// # Errors
    /// When a block cannot be fetched or is corrupt.
    pub fn fetch_all(&self) -> io::Result<()> {
        self.fetch(0, self.entry.bytes)
    }

    /// The disk space that the fetched blocks take.
    pub fn present_bytes(&self) -> u64 {
        let blocks = self.blocks.lock();
        (0..blocks.states.len())
            .filter(|index| blocks.states[*index] == BlockState::Present)
            .map(|index| self.byte_range(&(index..index + 1)).1)
            .sum()
    }

    pub fn is_complete(&self) -> bool {
        self.present_bytes() == self.entry.bytes
    }

    /// Gives a complete file its final path.
    ///
    /// # Errors
    /// When the file cannot be renamed.
    pub fn publish(&self) -> io::Result<()> {
        fs::rename(&self.partial_path, &self.final_path)
    }

    /// Returns a complete file without a name, which takes disk space only until it is closed.
    ///
    /// # Errors
    /// When the process has too many open files.
    pub fn into_unnamed(self) -> io::Result<File> {
        self.file.try_clone()
    }

    /// Makes sure that these bytes are on disk.
    fn fetch(&self, offset: u64, length: u64) -> io::Result<()> {
        let block_size = BLOCK_BYTES as u64;
        let mut blocks = self.blocks.lock();
        let end = ((offset + length).div_ceil(block_size) as usize).min(blocks.states.len());
        let mut index = (offset / block_size) as usize;
        while index < end {
            match blocks.states[index] {
                BlockState::Present => index += 1,
                BlockState::InFlight => self.block_arrived.wait(&mut blocks),
                BlockState::Missing => {
                    let (range, response, was_prefetched) =
                        self.next_request(&mut blocks, index, end);
                    let write_result =
                        MutexGuard::unlocked(&mut blocks, || self.write_blocks(&range, response));
                    let state = match write_result {
                        Ok(()) => BlockState::Present,
                        Err(_) => BlockState::Missing,
                    };
                    blocks.states[range].fill(state);
                    self.block_arrived.notify_all();
                    // A prefetch may have failed long ago, so its error is ignored and the block is requested again.
                    if !was_prefetched {
                        write_result?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns the range of blocks to wait for (starting at `index`), the pending response, and whether it was
    /// prefetched. Only the blocks before `end` are needed, but a sequential reader is likely to continue, so the
    /// following blocks are requested too.
    fn next_request(
        &self,
        blocks: &mut BlockMap,
        index: usize,
        end: usize,
    ) -> (Range<usize>, PendingBytes, bool) {
        let mut prefetches = PREFETCHES.lock();
        let covers = |prefetch: &Prefetch, index| {
            prefetch.handle_id == self.handle_id && prefetch.blocks.contains(&index)
        };
        let prefetch = prefetches
            .iter()
            .position(|prefetch| covers(prefetch, index));
        let prefetch = prefetch.and_then(|position| prefetches.remove(position));
        let was_prefetched = prefetch.is_some();

        let are_present =
            |states: &[BlockState]| states.iter().all(|state| *state == BlockState::Present);
        let (range, response) = match prefetch {
            Some(prefetch) => (prefetch.blocks, prefetch.response),
            None => {
                let is_sequential = index > 0 && are_present(&blocks.states[index - 1..index]);
                let request_end = if is_sequential {
                    index + READ_AHEAD_BLOCKS
                } else {
                    end
                };
                self.request_blocks(blocks, index, request_end)
            }
        };
        blocks.states[range.clone()].fill(BlockState::InFlight);

        let is_long_scan = index >= READ_AHEAD_BLOCKS
            && are_present(&blocks.states[index - READ_AHEAD_BLOCKS..index]);
        let is_next_missing = blocks.states.get(range.end) == Some(&BlockState::Missing);
        if is_long_scan
            && is_next_missing
            && !prefetches
                .iter()
                .any(|prefetch| covers(prefetch, range.end))
        {
            if prefetches.len() == MAX_PREFETCHES {
                prefetches.pop_front();
            }
            let (blocks, response) =
                self.request_blocks(blocks, range.end, range.end + READ_AHEAD_BLOCKS);
            prefetches.push_back(Prefetch {
                handle_id: self.handle_id,
                blocks,
                response,
            });
        }

        (range, response, was_prefetched)
    }

    /// Requests the missing blocks at the start of `from..to`, at most [`READ_AHEAD_BLOCKS`] of them.
    fn request_blocks(
        &self,
        blocks: &BlockMap,
        from: usize,
        to: usize,
    ) -> (Range<usize>, PendingBytes) {
        let end = to.min(from + READ_AHEAD_BLOCKS).min(blocks.states.len());
        let missing = blocks.states[from..end].iter();
        let missing = missing.take_while(|state| **state == BlockState::Missing);
        let range = from..from + missing.count();
        let (offset, length) = self.byte_range(&range);
        let response = self.remote.request_range(&self.entry.path, offset, length);
        (range, response)
    }

    /// The offset and length of blocks in bytes.
    fn byte_range(&self, blocks: &Range<usize>) -> (u64, u64) {
        let block_size = BLOCK_BYTES as u64;
        let offset = blocks.start as u64 * block_size;
        (
            offset,
            (blocks.end as u64 * block_size).min(self.entry.bytes) - offset,
        )
    }

    /// Waits for blocks and writes them if their checksums match.
    fn write_blocks(&self, blocks: &Range<usize>, response: PendingBytes) -> io::Result<()> {
        let (offset, length) = self.byte_range(blocks);
        let bytes = response()?;
        let is_valid = |(index, block): (usize, &[u8])| {
            let expected = self.entry.crc32c.get(blocks.start + index);
            expected.is_none_or(|checksum| *checksum == crc32c::crc32c(block))
        };
        let mut parts = bytes.chunks(BLOCK_BYTES).enumerate();
        if bytes.len() as u64 != length || !parts.all(is_valid) {
            let message = format!(
                "the copy of {} in the bucket has a {OBJECT_MISMATCH} between bytes {offset} and {}",
                self.entry.path,
                offset + length
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }

        (self.check_space)(length)?;
        // A disk without sparse files fills the file now, so this must not happen under the locks of `open`'s callers.
        self.file.set_len(self.entry.bytes)?;
        self.file.write_all_at(&bytes, offset)
    }
}

impl ReadAt for RemoteFile {
    fn read_exact_at(&self, out: &mut [u8], offset: u64) -> io::Result<()> {
        self.fetch(offset, out.len() as u64)?;
        FileExt::read_exact_at(&self.file, out, offset)
    }

    fn prepare(&self, offset: u64, length: u64) -> io::Result<()> {
        self.fetch(offset, length)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.entry.bytes)
    }
}

impl Drop for RemoteFile {
    fn drop(&mut self) {
        PREFETCHES
            .lock()
            .retain(|prefetch| prefetch.handle_id != self.handle_id);
        // A published file has been renamed, so there is nothing to remove.
        let _ignored = fs::remove_file(&self.partial_path);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use super::*;

    #[derive(Default)]
    struct MockRemote {
        bytes: Vec<u8>,
        requests: Mutex<Vec<(u64, u64)>>,
        should_fail: AtomicBool,
    }

    impl RemoteStore for MockRemote {
        fn request_range(&self, _path: &str, offset: u64, length: u64) -> PendingBytes {
            self.requests.lock().push((offset, length));
            if self.should_fail.load(Ordering::Relaxed) {
                return Box::new(|| Err(io::ErrorKind::TimedOut.into()));
            }
            let bytes = self.bytes[offset as usize..][..length as usize].to_vec();
            Box::new(|| Ok(bytes))
        }
    }

    const MIB: u64 = BLOCK_BYTES as u64;

    fn open_file(directory: &Path, length: u64) -> (Arc<MockRemote>, RemoteFile) {
        let bytes: Vec<u8> = (0..length).map(|index| (index * 7 % 251) as u8).collect();
        let entry = RemoteEntry {
            path: "d/1.parquet".into(),
            bytes: length,
            crc32c: bytes.chunks(BLOCK_BYTES).map(crc32c::crc32c).collect(),
        };
        let remote = Arc::new(MockRemote {
            bytes,
            ..MockRemote::default()
        });
        let path = directory.join("1.parquet");
        let file = RemoteFile::open(remote.clone(), entry, &path, Box::new(|_| Ok(()))).unwrap();
        (remote, file)
    }

    fn read(file: &RemoteFile, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut out = vec![0; length];
        file.read_exact_at(&mut out, offset).map(|()| out)
    }

    #[test]
    fn blocks_are_fetched_once_with_sequential_read_ahead() {
        let directory = tempfile::tempdir().unwrap();
        let (remote, file) = open_file(directory.path(), 20 * MIB + 5);
        let tail = read(&file, 20 * MIB, 5).unwrap();
        assert_eq!(tail, remote.bytes[20 * BLOCK_BYTES..]);
        let boundary_bytes = read(&file, 3 * MIB - 1, 2).unwrap();
        assert_eq!(boundary_bytes, remote.bytes[3 * BLOCK_BYTES - 1..][..2]);
        read(&file, 2 * MIB, 7).unwrap();
        read(&file, 4 * MIB, 7).unwrap();
        read(&file, 11 * MIB, 7).unwrap();
        let requests = std::mem::take(&mut *remote.requests.lock());
        assert_eq!(
            requests,
            [(20 * MIB, 5), (2 * MIB, 2 * MIB), (4 * MIB, 8 * MIB)]
        );
        let final_path = directory.path().join("1.parquet");
        assert!(!final_path.exists());
        assert_eq!(file.present_bytes(), 10 * MIB + 5);
        file.fetch_all().unwrap();
        assert!(file.is_complete());
        file.publish().unwrap();
        assert_eq!(fs::read(&final_path).unwrap(), remote.bytes);
        drop(file);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    /// Both checks run in one test, because the prefetch queue is global.
    #[test]
    fn sequential_reads_prefetch_blocks() {
        check_blocks_are_requested_once();
        check_prefetches_are_bounded_and_failures_retried();
    }

    fn check_blocks_are_requested_once() {
        let directory = tempfile::tempdir().unwrap();
        let (remote, file) = open_file(directory.path(), 40 * MIB);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for block in 0..25 {
                        let bytes = read(&file, block * MIB, 7).unwrap();
                        assert_eq!(bytes, remote.bytes[block as usize * BLOCK_BYTES..][..7]);
                    }
                });
            }
        });
        let expected = [(0, 1), (1, 8), (9, 8), (17, 8), (25, 8)];
        let expected = expected.map(|(from, length)| (from * MIB, length * MIB));
        assert_eq!(*remote.requests.lock(), expected);
    }

    fn check_prefetches_are_bounded_and_failures_retried() {
        let directories: Vec<_> = (0..6).map(|_| tempfile::tempdir().unwrap()).collect();
        let opened = directories
            .iter()
            .map(|directory| open_file(directory.path(), 40 * MIB));
        let files: Vec<_> = opened.collect();
        for (remote, file) in &files {
            for block in 0..9 {
                read(file, block * MIB, 7).unwrap();
            }
            remote.should_fail.store(true, Ordering::Relaxed);
            // This read also requests the blocks from 17 on.
            read(file, 9 * MIB, 7).unwrap_err();
            remote.should_fail.store(false, Ordering::Relaxed);
            assert!(PREFETCHES.lock().len() <= MAX_PREFETCHES);
        }
        for (remote, file) in &files {
            let bytes = read(file, 17 * MIB, 7).unwrap();
            assert_eq!(bytes, remote.bytes[17 * BLOCK_BYTES..][..7]);
        }
        let handle_ids: Vec<u64> = files.iter().map(|(_, file)| file.handle_id).collect();
        drop(files);
        let prefetches = PREFETCHES.lock();
        assert!(
            !prefetches
                .iter()
                .any(|prefetch| handle_ids.contains(&prefetch.handle_id))
        );
    }

    #[test]
    fn remote_read_rejects_bad_checksum() {
        let directory = tempfile::tempdir().unwrap();
        let (remote, mut file) = open_file(directory.path(), 2 * MIB);
        file.entry.crc32c[1] ^= 1;
        assert_eq!(read(&file, 0, 3).unwrap(), remote.bytes[..3]);
        let error = read(&file, MIB, 3).unwrap_err();
        assert!(error.to_string().contains("d/1.parquet"), "{error}");
        drop(file);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
