//! RocksDB's options for the WAL and for the catalog.

use rocksdb::{BlockBasedOptions, DBCompressionType, DBRecoveryMode, Options};
use rocksdb_files::DirectoryCheck;

use crate::config::WAL_BUFFER_BYTES;

/// The purpose of a database, which decides its tuning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KvPurpose {
    /// Keys are appended in order, to one column family after another. A family is rarely read, and is dropped as a
    /// whole.
    Wal,
    /// Small records that are all read at startup.
    Metadata,
}

pub(super) fn options(purpose: KvPurpose) -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_max_manifest_file_size(1 << 20);
    options.set_max_open_files(256);
    // By default, opening starts 15 threads for each column family, which takes longer than opening its few files.
    options.set_max_file_opening_threads(1);
    // The default of 4 MiB is far more than a manifest with a few files needs.
    options.set_manifest_preallocation_size(64 << 10);
    match purpose {
        KvPurpose::Wal => {
            // Entries are truncated soon after they are written: compaction would only write everything once more.
            options.set_disable_auto_compactions(true);
            options.set_write_buffer_size(WAL_BUFFER_BYTES);
            options.set_max_write_buffer_number(8);
            options.set_level_zero_slowdown_writes_trigger(10_000);
            options.set_level_zero_stop_writes_trigger(20_000);
            options.set_compression_type(DBCompressionType::Lz4);
            options.set_max_total_wal_size(64 << 20);
            // If a column family is dropped while its memory is being flushed, it leaves a file behind that only a scan
            // of the whole directory finds. By default that scan runs every six hours.
            options.set_delete_obsolete_files_period_micros(0);
            let mut blocks = BlockBasedOptions::default();
            blocks.disable_cache();
            options.set_block_based_table_factory(&blocks);
        }
        KvPurpose::Metadata => {
            options.set_write_buffer_size(8 << 20);
            options.set_compression_type(DBCompressionType::Lz4);
        }
    }
    options
}

/// How RocksDB replays its logs, which it removes afterwards.
pub(super) fn recovery_mode(purpose: KvPurpose, check: &DirectoryCheck) -> DBRecoveryMode {
    match purpose {
        KvPurpose::Wal if check.corrupt_files.is_empty() => check.lossless_mode(),
        // In other modes, one bad sector loses everything written after it. But this one also skips a read error, and
        // with it the rest of that log.
        KvPurpose::Wal => DBRecoveryMode::SkipAnyCorruptedRecord,
        // It fails on a read error. If it stops at a corrupt record, the transaction count reveals the loss.
        KvPurpose::Metadata => DBRecoveryMode::PointInTime,
    }
}

impl KvPurpose {
    /// With less free disk space, a database is opened with [`save_space`]. The catalog reserves the space for its log
    /// as long as it can, since that lets data be dropped after the disk has filled up.
    pub(super) fn tight_disk_bytes(self) -> u64 {
        match self {
            Self::Wal => 128 << 20,
            Self::Metadata => 12 << 20,
        }
    }
}

/// Changes the options so that a database opens, and takes a few writes, in hardly any disk space.
pub(super) fn save_space(
    mut options: Options,
    purpose: KvPurpose,
) -> Result<Options, rocksdb::Error> {
    // RocksDB would reserve the size of a write buffer for its log, and take whatever is left if that fails.
    options.get_options_from_string(match purpose {
        KvPurpose::Wal => "allow_fallocate=false;avoid_flush_during_recovery=true",
        KvPurpose::Metadata => "allow_fallocate=false",
    })
}
