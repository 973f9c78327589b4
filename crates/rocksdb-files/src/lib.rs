//! Checks files in RocksDB's log format, which its write-ahead log and its MANIFEST use. RocksDB's own reader skips
//! corrupt records silently, and one flipped bit can make it read the same record forever.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use rocksdb::{DBRecoveryMode, ErrorKind, InfoLogger, LogLevel};

/// Records are stored in blocks, and none crosses the end of a block.
const BLOCK_BYTES: usize = 32_768;
/// The length of a record's header: checksum, length and type.
const HEADER_BYTES: usize = 7;
/// The offset of the type byte. The checksum covers the record from here on.
const TYPE_OFFSET: usize = 6;
/// The record types used in recycled log files. HyperbyteDB does not recycle log files.
const RECYCLABLE_TYPES: [u8; 6] = [5, 6, 7, 8, 11, 131];
/// The type of a complete record.
const FULL_TYPE: u8 = 1;
/// The types of the fragments of a record that spans several blocks.
const FIRST_TYPE: u8 = 2;
const MIDDLE_TYPE: u8 = 3;
const LAST_TYPE: u8 = 4;
/// The types of complete records and of fragments.
const DATA_TYPES: std::ops::RangeInclusive<u8> = FULL_TYPE..=LAST_TYPE;
/// Added to each stored checksum, as RocksDB does for checksums that are stored with their data.
const CRC_MASK_DELTA: u32 = 0xA282_EAD8;
/// What stands before and after the number in the names of a database's files.
const NUMBERED_FILES: [(&str, &str); 7] = [
    ("", ".log"),
    ("", ".sst"),
    ("", ".blob"),
    ("", ".dbtmp"),
    ("MANIFEST-", ""),
    ("OPTIONS-", ""),
    ("OPTIONS-", ".dbtmp"),
];
/// The file name suffix of the copy of a corrupt file.
pub const CORRUPT_COPY_SUFFIX: &str = ".damaged";

/// The corruption found in a file.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LogCorruption {
    /// A corrupt record is followed by intact ones. Corruption at the end may be a write that a crash interrupted.
    pub is_mid_file: bool,
    /// The offsets of records that have a recyclable type although the file is not recycled. RocksDB 11 checks the type
    /// before the checksum, and loops forever on such a record.
    pub looping_offsets: Vec<u64>,
}

/// The result of reading one file.
struct FileCheck {
    corruption: LogCorruption,
    /// Its last record is incomplete or corrupt.
    ends_badly: bool,
}

/// The result of reading the logs and the MANIFEST of a database.
#[derive(Debug, Default)]
pub struct DirectoryCheck {
    pub corrupt_files: Vec<(PathBuf, LogCorruption)>,
    /// A log other than the newest one ends with an incomplete or a corrupt record.
    older_log_ends_badly: bool,
}

impl DirectoryCheck {
    /// The mode in which RocksDB replays all intact records of logs that are not corrupt, or else fails. Unlike the mode
    /// that skips corrupt records, it does not take a read error for the end of a log.
    #[must_use]
    pub fn lossless_mode(&self) -> DBRecoveryMode {
        if self.older_log_ends_badly {
            // Point-in-time mode would drop the later logs. This one fails unless the record is merely incomplete.
            DBRecoveryMode::TolerateCorruptedTailRecords
        } else {
            DBRecoveryMode::PointInTime
        }
    }
}

fn check_file(path: &Path) -> io::Result<FileCheck> {
    let mut file = File::open(path)?;
    let mut block = Vec::with_capacity(BLOCK_BYTES);
    let mut corruption = LogCorruption::default();
    let mut block_offset = 0_u64;
    let mut is_first = true;
    let mut saw_corrupt_record = false;
    let mut expects_fragment = false;
    loop {
        block.clear();
        let mut reader = (&mut file).take(BLOCK_BYTES as u64);
        if reader.read_to_end(&mut block)? == 0 {
            let ends_badly = saw_corrupt_record || expects_fragment;
            return Ok(FileCheck {
                corruption,
                ends_badly,
            });
        }

        let mut offset = 0;
        while let Some(header) = block.get(offset..offset + HEADER_BYTES) {
            if !is_first && RECYCLABLE_TYPES.contains(&header[TYPE_OFFSET]) {
                corruption
                    .looping_offsets
                    .push(block_offset + offset as u64);
            }
            is_first = false;
            let Some(length) = record_length(&block[offset..]) else {
                // RocksDB continues with the next block. If only a length is wrong, later records of this block may be
                // intact.
                saw_corrupt_record = true;
                let mut suffixes = (offset + 1..block.len()).map(|start| &block[start..]);
                corruption.is_mid_file |= suffixes.any(|bytes| {
                    let may_be_record = bytes
                        .get(TYPE_OFFSET)
                        .is_some_and(|record_type| DATA_TYPES.contains(record_type));
                    may_be_record && record_length(bytes).is_some()
                });
                break;
            };
            corruption.is_mid_file |= saw_corrupt_record;

            // A block that was written to the wrong place has valid checksums.
            let record_type = header[TYPE_OFFSET];
            saw_corrupt_record |=
                expects_fragment != matches!(record_type, MIDDLE_TYPE | LAST_TYPE);
            expects_fragment = matches!(record_type, FIRST_TYPE | MIDDLE_TYPE);
            offset += length;
        }

        // Only a whole block is padded. At the end of the file, the remaining bytes are the start of a header.
        saw_corrupt_record |= block.len() < BLOCK_BYTES && offset < block.len();
        block_offset += block.len() as u64;
    }
}

/// The length of an intact record with its header; `None` if the record is corrupt.
fn record_length(bytes: &[u8]) -> Option<usize> {
    let header = bytes.get(..HEADER_BYTES)?;
    let length = HEADER_BYTES + usize::from(u16::from_le_bytes([header[4], header[5]]));
    let checksummed = bytes.get(TYPE_OFFSET..length)?;
    let checksum = crc32c::crc32c(checksummed)
        .rotate_right(15)
        .wrapping_add(CRC_MASK_DELTA);
    header
        .starts_with(&checksum.to_le_bytes())
        .then_some(length)
}

/// The contents of the intact records of a log. As in RocksDB, a corrupt record costs the rest of its block.
#[must_use]
pub fn intact_records(log: &[u8]) -> Vec<Vec<u8>> {
    let mut records = Vec::new();
    let mut unfinished: Option<Vec<u8>> = None;
    for mut block in log.chunks(BLOCK_BYTES) {
        while let Some(length) = record_length(block) {
            let record_type = block[TYPE_OFFSET];
            if matches!(record_type, FULL_TYPE | FIRST_TYPE) {
                unfinished = Some(Vec::new());
            }
            if let Some(record) = &mut unfinished {
                record.extend_from_slice(&block[HEADER_BYTES..length]);
            }
            if matches!(record_type, FULL_TYPE | LAST_TYPE) {
                records.extend(unfinished.take());
            }
            block = &block[length..];
        }

        // Anything longer than the padding is corrupt, and may have been a fragment.
        if block.len() >= HEADER_BYTES {
            unfinished = None;
        }
    }
    records
}

/// Reads the logs and the MANIFEST of a database.
///
/// # Errors
/// When the directory or a file cannot be read. The message names the file.
pub fn check_directory(directory: &Path) -> io::Result<DirectoryCheck> {
    let mut corrupt_files = Vec::new();
    let mut log_ends = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let log_number = file_number(&name, "", ".log");
        if log_number.is_none() && file_number(&name, "MANIFEST-", "").is_none() {
            continue;
        }

        let check = check_file(&entry.path())
            .map_err(|error| io::Error::new(error.kind(), format!("{name}: {error}")))?;
        if let Some(number) = log_number {
            log_ends.insert(number, check.ends_badly);
        }
        if check.corruption != LogCorruption::default() {
            corrupt_files.push((entry.path(), check.corruption));
        }
    }

    log_ends.pop_last();
    Ok(DirectoryCheck {
        corrupt_files,
        older_log_ends_badly: log_ends.into_values().any(|ends_badly| ends_badly),
    })
}

/// The number in a name such as `000012.log`.
fn file_number(name: &str, prefix: &str, suffix: &str) -> Option<u64> {
    name.strip_prefix(prefix)?
        .strip_suffix(suffix)?
        .parse()
        .ok()
}

/// Removes the files of a database, and nothing else that its directory holds.
///
/// # Errors
/// When the directory cannot be read, or a file cannot be removed.
pub fn remove_database(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(is_database_file) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn is_database_file(name: &str) -> bool {
    matches!(name, "CURRENT" | "IDENTITY")
        || NUMBERED_FILES
            .iter()
            .any(|(prefix, suffix)| file_number(name, prefix, suffix).is_some())
}

/// Backs up a corrupt file, then patches the records on which RocksDB would loop forever so that it skips them.
///
/// # Errors
/// When the copy or the file cannot be written.
pub fn back_up_and_repair(path: &Path, corruption: &LogCorruption) -> io::Result<()> {
    let mut copy = path.as_os_str().to_owned();
    copy.push(CORRUPT_COPY_SUFFIX);
    fs::copy(path, &copy)?;
    // RocksDB removes the original once it has replayed it.
    File::open(copy)?.sync_all()?;

    let mut file = File::options().write(true).open(path)?;
    for offset in &corruption.looping_offsets {
        // With this type RocksDB checks the checksum, which no longer matches.
        file.seek(SeekFrom::Start(offset + TYPE_OFFSET as u64))?;
        file.write_all(&[FULL_TYPE])?;
    }
    file.sync_all()
}

/// Returns true if RocksDB rejects a database because its files are corrupt.
#[must_use]
pub fn is_corruption_error(error: &rocksdb::Error) -> bool {
    let message = error.to_string();
    // An I/O error with this text means that a file listed in the MANIFEST is missing. The lock file holds no data.
    let is_missing = message.contains("No such file or directory") && !message.contains("/LOCK: ");
    // RocksDB reports some failed reads as corruption, and then quotes their error.
    is_missing || error.kind() == ErrorKind::Corruption && !message.contains("IO error")
}

/// Returns true if the database is already open, in another process or in this one.
#[must_use]
pub fn is_lock_error(error: &rocksdb::Error) -> bool {
    let message = error.to_string();
    // The lock also fails if its file cannot be opened, or if the file system has no locks.
    let is_taken = message.contains("While lock file")
        && (message.ends_with("Resource temporarily unavailable")
            || message.ends_with("Permission denied"));
    let is_open_here = message.contains("lock hold by current process");

    error.kind() == ErrorKind::IOError && (is_taken || is_open_here)
}

/// Sends RocksDB's warnings and errors to the log of this process. Otherwise RocksDB writes its own log files, which
/// retain a few KB for each column family that ever existed.
#[must_use]
pub fn logger(database: &Path) -> InfoLogger {
    let database = database.display().to_string();
    InfoLogger::new_callback_logger(LogLevel::Warn, move |level, message| match level {
        LogLevel::Warn => tracing::warn!(database, "RocksDB: {message}"),
        LogLevel::Error | LogLevel::Fatal => tracing::error!(database, "RocksDB: {message}"),
        LogLevel::Debug | LogLevel::Info | LogLevel::Header => {}
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A record with a given type and length.
    fn record(record_type: u8, payload_len: usize) -> Vec<u8> {
        let mut checksummed = vec![7; payload_len + 1];
        checksummed[0] = record_type;
        let checksum = crc32c::crc32c(&checksummed)
            .rotate_right(15)
            .wrapping_add(CRC_MASK_DELTA);
        let length = u16::try_from(payload_len).unwrap();
        [
            &checksum.to_le_bytes()[..],
            &length.to_le_bytes(),
            &checksummed,
        ]
        .concat()
    }

    fn check_bytes(bytes: &[u8]) -> LogCorruption {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        fs::write(&path, bytes).unwrap();
        check_file(&path).unwrap().corruption
    }

    #[test]
    fn corruption_is_distinguished_from_torn_write() {
        // The rest of the block is too short for a header.
        let filler_len = BLOCK_BYTES - 2 * HEADER_BYTES - 100 - 3;
        let intact = [
            record(1, 100),
            record(2, filler_len),
            vec![0; 3],
            record(4, 9),
        ]
        .concat();
        assert_eq!(check_bytes(&intact), LogCorruption::default());
        assert_eq!(
            check_bytes(&intact[..107 + HEADER_BYTES + filler_len]),
            LogCorruption::default()
        );
        for length in [0, 3, 50, 107, 120, 5000] {
            assert_eq!(
                check_bytes(&intact[..length]),
                LogCorruption::default(),
                "{length}"
            );
        }
        // Flips a bit in the payload, in the checksum and in each byte of the length. With a wrong length, the header
        // no longer points to the start of the next record.
        for offset in [50, 1, 4, 5] {
            let mut flipped = intact.clone();
            flipped[offset] ^= 1;
            assert!(check_bytes(&flipped).is_mid_file, "{offset}");
        }
        let mut zeros = intact;
        zeros[..4096].fill(0);
        assert!(check_bytes(&zeros).is_mid_file);
    }

    #[test]
    fn records_are_joined_from_their_fragments_unless_one_is_corrupt() {
        let whole_block = BLOCK_BYTES - HEADER_BYTES;
        let mut log = [
            record(FULL_TYPE, 3),
            record(FIRST_TYPE, whole_block - HEADER_BYTES - 3),
            record(MIDDLE_TYPE, whole_block),
            record(LAST_TYPE, 10),
            record(FULL_TYPE, 5),
        ]
        .concat();
        let lengths = |log: &[u8]| intact_records(log).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(lengths(&log), [3, 2 * whole_block, 5]);

        log[BLOCK_BYTES + 100] ^= 1;
        assert_eq!(lengths(&log), [3, 5]);
    }

    #[test]
    fn fragment_without_its_start_is_corruption() {
        let misplaced = [record(1, 10), record(4, 10), record(1, 3)].concat();
        assert!(check_bytes(&misplaced).is_mid_file);
    }

    #[test]
    fn point_in_time_mode_is_chosen_only_if_all_older_logs_end_well() {
        let first_block = record(2, BLOCK_BYTES - HEADER_BYTES);
        let intact = [first_block, record(4, 9)].concat();
        let is_point_in_time = |older: &[u8], newest: &[u8]| {
            let directory = tempfile::tempdir().unwrap();
            // The names do not sort like the numbers.
            fs::write(directory.path().join("999999.log"), older).unwrap();
            fs::write(directory.path().join("1000000.log"), newest).unwrap();
            let mode = check_directory(directory.path()).unwrap().lossless_mode();
            mode == DBRecoveryMode::PointInTime
        };

        assert!(is_point_in_time(&intact, &intact));
        for length in [3, 50, BLOCK_BYTES, BLOCK_BYTES + 3, intact.len() - 1] {
            assert!(is_point_in_time(&intact, &intact[..length]), "{length}");
            assert!(!is_point_in_time(&intact[..length], &intact), "{length}");
        }
    }

    #[test]
    fn looping_record_is_found_and_repaired() {
        let recyclable = [record(1, 10), record(5, 10), record(1, 3)].concat();
        assert_eq!(check_bytes(&recyclable).looping_offsets, [17]);
        assert!(
            check_bytes(&record(5, 10)).looping_offsets.is_empty(),
            "a recycled file starts with such a record"
        );
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("000001.log");
        fs::write(&path, &recyclable).unwrap();
        let corrupt_files = check_directory(directory.path()).unwrap().corrupt_files;
        back_up_and_repair(&path, &corrupt_files[0].1).unwrap();
        assert_eq!(
            check_file(&path).unwrap().corruption.looping_offsets,
            Vec::<u64>::new()
        );
        assert_eq!(
            fs::read(directory.path().join("000001.log.damaged")).unwrap(),
            recyclable
        );
    }
}
