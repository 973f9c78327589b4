//! Files that are only in a bucket. They are read in blocks. Each block is fetched once and kept on disk until the file
//! is closed or complete.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::ReadAt;
use super::checksum::BLOCK_BYTES;

static OPENED: AtomicU64 = AtomicU64::new(0);

/// The number of blocks that are fetched at once when a file is read sequentially.
const AHEAD: usize = 8;
/// The maximum number of prefetches of this size over all files, since a reader that stops leaves some unused.
const ASKED_MAX: usize = 4;

/// Prefetches, the oldest first.
static ASKED: Mutex<VecDeque<Asked>> = Mutex::new(VecDeque::new());

struct Asked {
    /// The number of the open file.
    number: u64,
    blocks: Range<usize>,
    answer: Answer,
}

/// The store of files that are no longer on this disk.
pub trait Remote: Send + Sync {
    /// Requests `length` bytes of a file, by its path in the catalog. The transfer runs in the background.
    fn ask(&self, path: &str, offset: u64, length: u64) -> Answer;
}

/// Waits for requested bytes; fails if they do not arrive in time.
pub type Answer = Box<dyn FnOnce() -> io::Result<Vec<u8>> + Send>;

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
    remote: Arc<dyn Remote>,
    entry: RemoteEntry,
    /// Unique among all files that are or were open.
    number: u64,
    /// The path of the complete file, and below it the path of its blocks until then.
    place: PathBuf,
    part: PathBuf,
    file: File,
    when_whole: Box<dyn Fn() + Send + Sync>,
    blocks: Mutex<Blocks>,
    /// Wakes readers that wait for blocks fetched by others.
    came: Condvar,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Block {
    Missing,
    /// Somebody waits for the block and will write it.
    Awaited,
    Here,
}

struct Blocks {
    states: Vec<Block>,
    /// All blocks are here, and the file has its final path.
    are_placed: bool,
}

impl RemoteFile {
    /// `place` is the path of the complete file; `when_whole` is called once it is there.
    ///
    /// # Errors
    /// When there is no disk space for the blocks.
    pub fn open(
        remote: Arc<dyn Remote>,
        entry: RemoteEntry,
        place: &Path,
        when_whole: Box<dyn Fn() + Send + Sync>,
    ) -> io::Result<Self> {
        // Other readers that have the file open keep their own blocks.
        let number = OPENED.fetch_add(1, Ordering::Relaxed);
        let part = place.with_extension(format!("parquet.{number}.part"));
        let mut options = File::options();
        let options = options.read(true).write(true).create(true).truncate(true);
        let file = options.open(&part)?;
        file.set_len(entry.bytes)?;
        let count = entry.bytes.div_ceil(BLOCK_BYTES as u64) as usize;
        Ok(Self {
            remote,
            entry,
            number,
            place: place.to_path_buf(),
            part,
            file,
            when_whole,
            blocks: Mutex::new(Blocks {
                states: vec![Block::Missing; count],
                are_placed: false,
            }),
            came: Condvar::new(),
        })
    }

    /// Fetches all missing blocks, after which the file has its final path.
    ///
    /// # Errors
    /// When a block cannot be fetched or is corrupt.
    pub fn complete(&self) -> io::Result<()> {
        self.fetch(0, self.entry.bytes)
    }

    /// Makes sure that these bytes are on disk.
    fn fetch(&self, offset: u64, length: u64) -> io::Result<()> {
        let size = BLOCK_BYTES as u64;
        let mut blocks = self.blocks.lock();
        let end = ((offset + length).div_ceil(size) as usize).min(blocks.states.len());
        let mut at = (offset / size) as usize;
        while at < end {
            match blocks.states[at] {
                Block::Here => at += 1,
                Block::Awaited => self.came.wait(&mut blocks),
                Block::Missing => {
                    let (range, answer, was_asked) = self.next(&mut blocks, at, end);
                    let written = MutexGuard::unlocked(&mut blocks, || self.write(&range, answer));
                    let state = match written {
                        Ok(()) => Block::Here,
                        Err(_) => Block::Missing,
                    };
                    blocks.states[range].fill(state);
                    self.came.notify_all();
                    // The failure of a prefetch may be long past, so the block is requested again.
                    if !was_asked {
                        written?;
                    }
                }
            }
        }
        if !blocks.are_placed && blocks.states.iter().all(|state| *state == Block::Here) {
            fs::rename(&self.part, &self.place)?;
            blocks.are_placed = true;
            (self.when_whole)();
        }
        Ok(())
    }

    /// The blocks to wait for from `at` on, of which those up to `end` are needed. A reader that has read the previous
    /// blocks probably continues, so the next ones are requested, too. The flag tells whether the blocks had been
    /// prefetched.
    fn next(&self, blocks: &mut Blocks, at: usize, end: usize) -> (Range<usize>, Answer, bool) {
        let mut all = ASKED.lock();
        let has = |asked: &Asked, at| asked.number == self.number && asked.blocks.contains(&at);
        let asked = all.iter().position(|asked| has(asked, at));
        let asked = asked.and_then(|asked| all.remove(asked));
        let was_asked = asked.is_some();
        let is_here = |states: &[Block]| states.iter().all(|state| *state == Block::Here);
        let (range, answer) = match asked {
            Some(asked) => (asked.blocks, asked.answer),
            None => {
                let reads_on = at > 0 && is_here(&blocks.states[at - 1..at]);
                let wanted = if reads_on { at + AHEAD } else { end };
                self.ask(blocks, at, wanted)
            }
        };
        blocks.states[range.clone()].fill(Block::Awaited);
        let reads_far = at >= AHEAD && is_here(&blocks.states[at - AHEAD..at]);
        let is_next_missing = blocks.states.get(range.end) == Some(&Block::Missing);
        if reads_far && is_next_missing && !all.iter().any(|asked| has(asked, range.end)) {
            if all.len() == ASKED_MAX {
                all.pop_front();
            }
            let (blocks, answer) = self.ask(blocks, range.end, range.end + AHEAD);
            all.push_back(Asked {
                number: self.number,
                blocks,
                answer,
            });
        }
        (range, answer, was_asked)
    }

    /// Requests the missing blocks from `from` on, not beyond `to`, and at most [`AHEAD`] of them.
    fn ask(&self, blocks: &Blocks, from: usize, to: usize) -> (Range<usize>, Answer) {
        let last = to.min(from + AHEAD).min(blocks.states.len());
        let missing = blocks.states[from..last].iter();
        let missing = missing.take_while(|state| **state == Block::Missing);
        let range = from..from + missing.count();
        let (offset, length) = self.bytes_of(&range);
        let answer = self.remote.ask(&self.entry.path, offset, length);
        (range, answer)
    }

    /// The offset and length of blocks in bytes.
    fn bytes_of(&self, blocks: &Range<usize>) -> (u64, u64) {
        let size = BLOCK_BYTES as u64;
        let offset = blocks.start as u64 * size;
        (
            offset,
            (blocks.end as u64 * size).min(self.entry.bytes) - offset,
        )
    }

    /// Waits for blocks and writes them if their checksums match.
    fn write(&self, blocks: &Range<usize>, answer: Answer) -> io::Result<()> {
        let (offset, length) = self.bytes_of(blocks);
        let bytes = answer()?;
        let is_right = |(at, block): (usize, &[u8])| {
            let expected = self.entry.crc32c.get(blocks.start + at);
            expected.is_none_or(|sum| *sum == crc32c::crc32c(block))
        };
        let mut parts = bytes.chunks(BLOCK_BYTES).enumerate();
        if bytes.len() as u64 != length || !parts.all(is_right) {
            let message = format!(
                "the copy of {} in the bucket has a checksum or length mismatch between bytes {offset} and {}",
                self.entry.path,
                offset + length
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        self.file.write_all_at(&bytes, offset)
    }
}

impl ReadAt for RemoteFile {
    fn read_exact_at(&self, out: &mut [u8], offset: u64) -> io::Result<()> {
        self.fetch(offset, out.len() as u64)?;
        FileExt::read_exact_at(&self.file, out, offset)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.entry.bytes)
    }
}

impl Drop for RemoteFile {
    fn drop(&mut self) {
        ASKED.lock().retain(|asked| asked.number != self.number);
        // A complete file has no separate blocks any more.
        let _gone = fs::remove_file(&self.part);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use super::*;

    #[derive(Default)]
    struct Bytes {
        bytes: Vec<u8>,
        asked: Mutex<Vec<(u64, u64)>>,
        fails: AtomicBool,
    }

    impl Remote for Bytes {
        fn ask(&self, _path: &str, offset: u64, length: u64) -> Answer {
            self.asked.lock().push((offset, length));
            if self.fails.load(Ordering::Relaxed) {
                return Box::new(|| Err(io::ErrorKind::TimedOut.into()));
            }
            let bytes = self.bytes[offset as usize..][..length as usize].to_vec();
            Box::new(|| Ok(bytes))
        }
    }

    const MIB: u64 = BLOCK_BYTES as u64;

    fn opened(directory: &Path, length: u64) -> (Arc<Bytes>, RemoteFile) {
        let bytes: Vec<u8> = (0..length).map(|at| (at * 7 % 251) as u8).collect();
        let entry = RemoteEntry {
            path: "d/1.parquet".into(),
            bytes: length,
            crc32c: bytes.chunks(BLOCK_BYTES).map(crc32c::crc32c).collect(),
        };
        let bytes = Arc::new(Bytes {
            bytes,
            ..Bytes::default()
        });
        let place = directory.join("1.parquet");
        let file = RemoteFile::open(bytes.clone(), entry, &place, Box::new(|| ())).unwrap();
        (bytes, file)
    }

    fn read(file: &RemoteFile, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut out = vec![0; length];
        file.read_exact_at(&mut out, offset).map(|()| out)
    }

    #[test]
    fn blocks_are_fetched_once_and_more_of_them_when_a_file_is_read_on() {
        let directory = tempfile::tempdir().unwrap();
        let (bytes, file) = opened(directory.path(), 20 * MIB + 5);
        let tail = read(&file, 20 * MIB, 5).unwrap();
        assert_eq!(tail, bytes.bytes[20 * BLOCK_BYTES..]);
        let across = read(&file, 3 * MIB - 1, 2).unwrap();
        assert_eq!(across, bytes.bytes[3 * BLOCK_BYTES - 1..][..2]);
        read(&file, 2 * MIB, 7).unwrap();
        read(&file, 4 * MIB, 7).unwrap();
        read(&file, 11 * MIB, 7).unwrap();
        let asked = std::mem::take(&mut *bytes.asked.lock());
        assert_eq!(
            asked,
            [(20 * MIB, 5), (2 * MIB, 2 * MIB), (4 * MIB, 8 * MIB)]
        );
        let whole = directory.path().join("1.parquet");
        assert!(!whole.exists());
        file.complete().unwrap();
        assert_eq!(fs::read(&whole).unwrap(), bytes.bytes);
        drop(file);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    /// The tests run one after the other, since all files share the prefetches.
    #[test]
    fn what_follows_is_asked_for_before_it_is_needed() {
        it_is_asked_for_once();
        what_nobody_came_for_is_bounded_and_its_failure_harms_nobody();
    }

    fn it_is_asked_for_once() {
        let directory = tempfile::tempdir().unwrap();
        let (bytes, file) = opened(directory.path(), 40 * MIB);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for block in 0..25 {
                        let read = read(&file, block * MIB, 7).unwrap();
                        assert_eq!(read, bytes.bytes[block as usize * BLOCK_BYTES..][..7]);
                    }
                });
            }
        });
        let parts = [(0, 1), (1, 8), (9, 8), (17, 8), (25, 8)];
        let parts = parts.map(|(from, length)| (from * MIB, length * MIB));
        assert_eq!(*bytes.asked.lock(), parts);
    }

    fn what_nobody_came_for_is_bounded_and_its_failure_harms_nobody() {
        let directories: Vec<_> = (0..6).map(|_| tempfile::tempdir().unwrap()).collect();
        let opened = directories.iter().map(|own| opened(own.path(), 40 * MIB));
        let files: Vec<_> = opened.collect();
        for (bytes, file) in &files {
            for block in 0..9 {
                read(file, block * MIB, 7).unwrap();
            }
            bytes.fails.store(true, Ordering::Relaxed);
            // This read also requests the blocks from 17 on.
            read(file, 9 * MIB, 7).unwrap_err();
            bytes.fails.store(false, Ordering::Relaxed);
            assert!(ASKED.lock().len() <= ASKED_MAX);
        }
        for (bytes, file) in &files {
            let read = read(file, 17 * MIB, 7).unwrap();
            assert_eq!(read, bytes.bytes[17 * BLOCK_BYTES..][..7]);
        }
        let numbers: Vec<u64> = files.iter().map(|(_, file)| file.number).collect();
        drop(files);
        let asked = ASKED.lock();
        assert!(!asked.iter().any(|asked| numbers.contains(&asked.number)));
    }

    #[test]
    fn what_is_not_what_was_written_is_not_handed_on() {
        let directory = tempfile::tempdir().unwrap();
        let (bytes, mut file) = opened(directory.path(), 2 * MIB);
        file.entry.crc32c[1] ^= 1;
        assert_eq!(read(&file, 0, 3).unwrap(), bytes.bytes[..3]);
        let refused = read(&file, MIB, 3).unwrap_err();
        assert!(refused.to_string().contains("d/1.parquet"), "{refused}");
        drop(file);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
