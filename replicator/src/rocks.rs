//! Opens RocksDB databases.

use std::io;
use std::path::{Path, PathBuf};

use rocksdb::{DB, DBCompressionType, Options, WriteOptions};

/// The reason why a database cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum RocksOpenError {
    #[error("{}: {error}", path.display())]
    Directory { path: PathBuf, error: io::Error },
    #[error("another replicator is using {}: stop it first", .0.display())]
    InUse(PathBuf),
    #[error(transparent)]
    Database(#[from] rocksdb::Error),
}

/// Opens or creates a database. A corrupt database is replaced by an empty one: RocksDB would otherwise silently drop
/// all records after the corruption, and the content can be recovered from other nodes.
///
/// # Errors
/// When the directory cannot be used or read, or is in use by another process. Its content then stays.
pub fn open(
    path: &Path,
    write_buffer_bytes: usize,
    on_corruption: impl FnOnce() -> io::Result<()>,
) -> Result<DB, RocksOpenError> {
    let describe_error = |error| RocksOpenError::Directory {
        path: path.to_owned(),
        error,
    };
    std::fs::create_dir_all(path).map_err(describe_error)?;
    let check = rocksdb_files::check_directory(path).map_err(describe_error)?;
    let mut options = options(path, write_buffer_bytes);
    options.set_wal_recovery_mode(check.lossless_mode());

    let corruption = match check.corrupt_files.first() {
        Some((file, _)) => file.display().to_string(),
        None => match DB::open(&options, path) {
            Ok(database) => return Ok(database),
            Err(error) if rocksdb_files::is_corruption_error(&error) => error.to_string(),
            Err(error) if rocksdb_files::is_lock_error(&error) => {
                return Err(RocksOpenError::InUse(path.to_owned()));
            }
            Err(error) => return Err(error.into()),
        },
    };
    tracing::error!(path = %path.display(), damage = corruption, "database is corrupt; starting with an empty one");
    on_corruption()
        .and_then(|()| rocksdb_files::remove_database(path))
        .map_err(describe_error)?;
    Ok(DB::open(&options, path)?)
}

fn options(path: &Path, write_buffer_bytes: usize) -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_max_open_files(128);
    options.set_max_manifest_file_size(1 << 20);
    options.set_manifest_preallocation_size(64 << 10);
    options.set_write_buffer_size(write_buffer_bytes);
    options.set_max_write_buffer_number(4);
    options.set_max_total_wal_size(4 * write_buffer_bytes as u64);
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_info_logger(rocksdb_files::logger(path));
    options
}

/// Options for durable writes.
#[must_use]
pub fn sync_write_options() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.set_sync(true);
    options
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use process_tests::random::seeds_from_env;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const RECORDS: usize = 500;

    /// A database directory as `kill -9` leaves it.
    fn crashed_directory() -> tempfile::TempDir {
        let (live_dir, crashed_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let database = open(live_dir.path(), 1 << 20, || Ok(())).unwrap();
        for number in 0..RECORDS {
            let key = number.to_be_bytes();
            database
                .put_opt(key, [7; 100], &sync_write_options())
                .unwrap();
        }
        copy(live_dir.path(), crashed_dir.path());
        crashed_dir
    }

    fn copy(from: &Path, to: &Path) {
        for entry in std::fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            std::fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }

    /// Flips a random bit. It avoids the end of a file, where corruption is indistinguishable from a power loss.
    fn flip_random_bit(directory: &Path, rng: &mut StdRng) -> String {
        let files = std::fs::read_dir(directory).unwrap();
        let mut files: Vec<PathBuf> = files.map(|entry| entry.unwrap().path()).collect();
        files.retain(|file| {
            let name = file.file_name().unwrap().to_string_lossy();
            name.ends_with(".log") || name.starts_with("MANIFEST") || name == "CURRENT"
        });
        files.sort();
        let file = &files[rng.random_range(0..files.len())];
        let mut bytes = std::fs::read(file).unwrap();
        let offset = rng.random_range(0..bytes.len().saturating_sub(256).max(1));
        bytes[offset] ^= 1 << rng.random_range(0..8);
        std::fs::write(file, bytes).unwrap();
        format!("byte {offset} of {}", file.display())
    }

    #[test]
    fn older_log_with_an_incomplete_record_does_not_cost_the_later_log() {
        let directory = crashed_directory();
        let files = std::fs::read_dir(directory.path()).unwrap();
        let mut files = files.map(|entry| entry.unwrap().path());
        let log = files.find(|file| file.extension() == Some("log".as_ref()));
        let log = log.unwrap();

        // All records have one length, and a few of them fit into the first block.
        let bytes = std::fs::read(&log).unwrap();
        let record_bytes = 7 + usize::from(u16::from_le_bytes([bytes[4], bytes[5]]));
        std::fs::write(&log, &bytes[..3 * record_bytes - 1]).unwrap();
        let later = &bytes[3 * record_bytes..10 * record_bytes];
        std::fs::write(directory.path().join("000099.log"), later).unwrap();

        let database = open(directory.path(), 1 << 20, || Ok(())).unwrap();
        assert_eq!(database.iterator(rocksdb::IteratorMode::Start).count(), 9);
    }

    #[test]
    fn files_of_others_outlive_a_corrupt_database_and_are_not_taken_for_its_own() {
        let directory = crashed_directory();
        let others = [
            "notes.log",
            "MANIFEST.txt",
            "files/000001.sst",
            "app.log/1.parquet",
        ]
        .map(|name| directory.path().join(name));
        for path in &others {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            // In a log, these bytes would be corruption.
            std::fs::write(path, vec![5; 40_000]).unwrap();
        }
        let count_records = || {
            let database = open(directory.path(), 1 << 20, || Ok(())).unwrap();
            database.iterator(rocksdb::IteratorMode::Start).count()
        };
        assert_eq!(count_records(), RECORDS);

        std::fs::write(directory.path().join("CURRENT"), "corrupt").unwrap();
        assert_eq!(count_records(), 0);
        assert!(others.iter().all(|path| path.exists()));
    }

    /// `DAMAGE_SEEDS=1000` runs 1000 seeds. `make damage` selects this test by the word "damage" in its name.
    #[test]
    fn damaged_database_keeps_all_records_or_none() {
        let crashed_dir = crashed_directory();
        for seed in seeds_from_env("DAMAGE_SEEDS", 40) {
            let directory = tempfile::tempdir().unwrap();
            copy(crashed_dir.path(), directory.path());
            let description = flip_random_bit(directory.path(), &mut StdRng::seed_from_u64(seed));
            let was_reset = Cell::new(false);
            let on_corruption = || {
                was_reset.set(true);
                Ok(())
            };
            let database = open(directory.path(), 1 << 20, on_corruption).unwrap();
            let actual = database.iterator(rocksdb::IteratorMode::Start).count();
            let expected = if was_reset.get() { 0 } else { RECORDS };
            assert_eq!(actual, expected, "seed {seed}: {description}");
        }
    }
}
