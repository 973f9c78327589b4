//! Checks files in RocksDB's log format, which its write-ahead log and its MANIFEST use. RocksDB's own reader skips
//! corrupt records silently, and one flipped bit can make it read the same record forever.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use rocksdb::{ErrorKind, InfoLogger, LogLevel};

/// Records are stored in blocks, and none crosses the end of a block.
const BLOCK_BYTES: usize = 32_768;
/// The length of a record's header: checksum, length and type.
const HEAD_BYTES: usize = 7;
/// The offset of the type byte. The checksum covers the record from here on.
const TYPE: usize = 6;
/// Types of records in recycled files. HyperbyteDB has no such files.
const REUSED: [u8; 6] = [5, 6, 7, 8, 11, 131];
/// The type of a complete record.
const FULL: u8 = 1;
/// The types of complete records and of fragments.
const WRITTEN: std::ops::RangeInclusive<u8> = FULL..=4;
/// Added to each stored checksum, as RocksDB does for checksums that are stored with their data.
const MASK: u32 = 0xA282_EAD8;
/// The file name suffix of the copy of a corrupt file.
pub const DAMAGED: &str = ".damaged";

/// The corruption found in a file.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Damage {
    /// A corrupt record is followed by intact ones. Corruption at the end may be a write that a crash interrupted.
    pub is_within: bool,
    /// Offsets of records with a type of recycled files in a file that is not recycled. RocksDB 11 checks the type
    /// before the checksum, and reads such a record again and again.
    pub endless: Vec<u64>,
}

/// Checks a file for corruption.
///
/// # Errors
/// When the file cannot be read.
pub fn damage_of(path: &Path) -> io::Result<Damage> {
    let mut file = File::open(path)?;
    let mut block = Vec::with_capacity(BLOCK_BYTES);
    let mut damage = Damage::default();
    let (mut begin, mut is_first, mut is_broken) = (0_u64, true, false);
    loop {
        block.clear();
        let mut rest = (&mut file).take(BLOCK_BYTES as u64);
        if rest.read_to_end(&mut block)? == 0 {
            return Ok(damage);
        }
        let mut at = 0;
        while let Some(head) = block.get(at..at + HEAD_BYTES) {
            if !is_first && REUSED.contains(&head[TYPE]) {
                damage.endless.push(begin + at as u64);
            }
            is_first = false;
            let Some(length) = length_of(&block[at..]) else {
                // RocksDB continues with the next block. If only a length is wrong, later records of this block may be
                // intact.
                is_broken = true;
                let mut behind = (at + 1..block.len()).map(|at| &block[at..]);
                damage.is_within |= behind.any(|bytes| {
                    let may_begin = bytes.get(TYPE).is_some_and(|kind| WRITTEN.contains(kind));
                    may_begin && length_of(bytes).is_some()
                });
                break;
            };
            damage.is_within |= is_broken;
            at += length;
        }
        begin += block.len() as u64;
    }
}

/// The length of an intact record with its header; `None` if the record is corrupt.
fn length_of(bytes: &[u8]) -> Option<usize> {
    let head = bytes.get(..HEAD_BYTES)?;
    let length = HEAD_BYTES + usize::from(u16::from_le_bytes([head[4], head[5]]));
    let covered = bytes.get(TYPE..length)?;
    let sum = crc32c::crc32c(covered).rotate_right(15).wrapping_add(MASK);
    head.starts_with(&sum.to_le_bytes()).then_some(length)
}

/// The corrupt log files of a directory.
///
/// # Errors
/// When a file cannot be read.
pub fn damaged_in(directory: &Path) -> io::Result<Vec<(PathBuf, Damage)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let is_manifest = entry
            .file_name()
            .as_encoded_bytes()
            .starts_with(b"MANIFEST");
        let path = entry.path();
        if is_manifest || path.extension().is_some_and(|ending| ending == "log") {
            let damage = damage_of(&path)?;
            if damage != Damage::default() {
                found.push((path, damage));
            }
        }
    }
    Ok(found)
}

/// Copies a corrupt file, then changes the records that RocksDB would read forever, so that it skips them.
///
/// # Errors
/// When the copy or the file cannot be written.
pub fn keep_and_mend(path: &Path, damage: &Damage) -> io::Result<()> {
    let mut copy = path.as_os_str().to_owned();
    copy.push(DAMAGED);
    fs::copy(path, copy)?;
    let mut file = File::options().write(true).open(path)?;
    for at in &damage.endless {
        // With this type RocksDB checks the checksum, which no longer matches.
        file.seek(SeekFrom::Start(at + TYPE as u64))?;
        file.write_all(&[FULL])?;
    }
    file.sync_all()
}

/// Returns true if RocksDB rejects a database because its files are corrupt.
#[must_use]
pub fn reports_damage(error: &rocksdb::Error) -> bool {
    // An I/O error with this text concerns a file that the database's own list names.
    let is_missing = || error.to_string().contains("No such file or directory");
    error.kind() == ErrorKind::Corruption || is_missing()
}

/// Returns true if another process has the database open.
#[must_use]
pub fn reports_lock(error: &rocksdb::Error) -> bool {
    let message = error.to_string();
    error.kind() == ErrorKind::IOError && message.contains("/LOCK: ")
}

/// Sends RocksDB's warnings and errors to the log of this process. Otherwise RocksDB writes its own log files, which
/// keep some KB for each column family that ever existed.
#[must_use]
pub fn logger(database: &Path) -> InfoLogger {
    let database = database.display().to_string();
    InfoLogger::new_callback_logger(LogLevel::Warn, move |level, text| match level {
        LogLevel::Warn => tracing::warn!(database, "RocksDB: {text}"),
        LogLevel::Error | LogLevel::Fatal => tracing::error!(database, "RocksDB: {text}"),
        LogLevel::Debug | LogLevel::Info | LogLevel::Header => {}
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A record with a given type and length.
    fn record(kind: u8, bytes: usize) -> Vec<u8> {
        let mut covered = vec![7; bytes + 1];
        covered[0] = kind;
        let sum = crc32c::crc32c(&covered).rotate_right(15).wrapping_add(MASK);
        let length = u16::try_from(bytes).unwrap();
        [&sum.to_le_bytes()[..], &length.to_le_bytes(), &covered].concat()
    }

    fn look(bytes: &[u8]) -> Damage {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        fs::write(&path, bytes).unwrap();
        damage_of(&path).unwrap()
    }

    #[test]
    fn damage_is_told_from_a_write_that_was_broken_off() {
        // The rest of the block is too short for a header.
        let rest = BLOCK_BYTES - 2 * HEAD_BYTES - 100 - 3;
        let whole = [record(1, 100), record(2, rest), vec![0; 3], record(4, 9)].concat();
        assert_eq!(look(&whole), Damage::default());
        assert_eq!(look(&whole[..107 + HEAD_BYTES + rest]), Damage::default());
        for cut in [0, 3, 50, 107, 120, 5000] {
            assert_eq!(look(&whole[..cut]), Damage::default(), "{cut}");
        }
        // Corrupts the content, the checksum and the length. After a wrong length, the next record does not begin
        // where it seems to.
        for at in [50, 1, 4, 5] {
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            assert!(look(&flipped).is_within, "{at}");
        }
        let mut zeros = whole;
        zeros[..4096].fill(0);
        assert!(look(&zeros).is_within);
    }

    #[test]
    fn a_record_that_is_read_for_ever_is_found_and_mended() {
        let reused = [record(1, 10), record(5, 10), record(1, 3)].concat();
        assert_eq!(look(&reused).endless, [17]);
        assert!(
            look(&record(5, 10)).endless.is_empty(),
            "a recycled file starts with such a record"
        );
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("000001.log");
        fs::write(&path, &reused).unwrap();
        let found = damaged_in(directory.path()).unwrap();
        keep_and_mend(&path, &found[0].1).unwrap();
        assert_eq!(damage_of(&path).unwrap().endless, Vec::<u64>::new());
        assert_eq!(
            fs::read(directory.path().join("000001.log.damaged")).unwrap(),
            reused
        );
    }
}
