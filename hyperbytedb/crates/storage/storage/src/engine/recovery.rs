//! Opens the engine's data at startup: catalog, WAL and orphaned files.
//!
//! The data files are checked on another thread while the WAL is replayed. The replay touches no data file, no worker
//! runs yet, and the lock on the catalog keeps other nodes out, so the result is still current when it is used.
//!
//! Listing a large data directory takes longer than all the rest of a start. If the catalog is complete and all its
//! files are on this disk with the right lengths, and none is known to be corrupt, no result depends on the listing, so
//! it is left to a deferred sweep.

use std::panic::resume_unwind;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::catalog::file::FileEntry;
use crate::catalog::record::{PolicyName, TableName, Tombstone};
use crate::catalog::{CatalogVisitor, FlushPosition, TableRecord};
use crate::clock::Version;
use crate::ddl::resumed_cleanup::clean_up_deletes;
use crate::engine::corrupt_wal::{self, EntryPosition, MissingEntries};
use crate::engine::file_check::{check_files, check_reachable, purge_later};
use crate::engine::identity::{WalPairing, is_current_wal, load_or_create_identity};
use crate::engine::moved_node::check_data_dir_holds_no_node;
use crate::engine::progress::{StartupProgress, StartupStep};
use crate::error::{RepairSource, Result, StorageError};
use crate::files::{DirectoryListing, EVICTED_SUFFIX, FileHandle, PurgeQueue};
use crate::flush::merger::merge_table;
use crate::flush::truncate::truncate;
use crate::ids::random_id;
use crate::memtable::run::SortedRun;
use crate::orphans::{CatalogedPaths, DeferredSweep, Evidence};
use crate::parquet::origin::InputFile;
use crate::quarantine;
use crate::rows::Versions;
use crate::series::SeriesIndex;
use crate::series::keys::KeyBatch;
use crate::state::EngineState;
use crate::table::schema::Schema;
use crate::table::tombstone::DatabaseTombstone;
use crate::wal::{EntryRing, WalEntry};
use crate::write::admit::policy_creation_version;
use crate::write::group_commit::record_unflushed_entries;
use crate::write::prepare::{prepare, prepare_rows};

/// With fewer files, a sweep takes only a few milliseconds and is not deferred.
const MIN_FILES_TO_DEFER_SWEEP: usize = 500;

/// Reads the catalog, replays the WAL entries that are not in files yet, and sweeps the data directory. If it
/// returns a sweep, the caller must run it.
pub(crate) fn recover(
    state: &EngineState,
    progress: &StartupProgress,
) -> Result<Option<DeferredSweep>> {
    let position = state.catalog.flush_position()?;
    check_catalog_not_lost(state)?;

    let early_listing = if state.catalog.is_complete() && is_current_wal(state, position.flushed)? {
        None
    } else {
        // A start that is refused for evicted files must not make the WAL confirm this catalog first.
        let listing = state.data_files.store().listing()?;
        state.data_files.set_evicted(listing.evicted_files())?;
        Some(listing)
    };

    let garbage = load_catalog(state, position, progress)?;
    // A lost file that was put back is no orphan.
    let mut cataloged = CatalogedPaths::from_iter(quarantine::load_missing_points(state)?);

    let mut files = Vec::new();
    for table in state.tables() {
        files.extend_from_slice(&table.read().files);
    }
    warn_of_missing_checksums(&files);

    if let Some(listing) = &early_listing {
        // The WAL may be on the same unmounted disk. If the catalog took a new one now, the right one would be refused.
        check_reachable(state, listing, &files)?;
    }
    let pairing = load_or_create_identity(state, position.flushed)?;

    let (listing, replayed) = std::thread::scope(|scope| -> Result<_> {
        let thread = std::thread::Builder::new().spawn_scoped(scope, || match early_listing {
            Some(listing) => Ok(Some(listing)),
            None => list_if_needed(state, &files),
        });
        let thread = thread.map_err(|error| {
            StorageError::io("cannot list directory", &state.config.data_dir, error)
        })?;
        let replayed = replay(state, position.flushed, pairing, progress)?;
        progress.set(StartupStep::CheckingFiles);
        cataloged.extend(files.iter().map(|file| file.path.clone()));
        let listing = thread.join().unwrap_or_else(|panic| resume_unwind(panic))?;
        Ok((listing, replayed))
    })?;
    state.resume_clock()?;

    // An earlier release, or a rebuild of the catalog, has left no record of these entries.
    let wal_end = state.wal.end()?;
    if wal_end > position.flushed && state.catalog.wal_reached()? <= position.flushed {
        record_unflushed_entries(state, wal_end, true);
    }

    let evidence = Evidence {
        wal_id: state.identity.read().wal_id,
        flushed: position.flushed,
        replayed,
        files: files.iter().map(|file| InputFile::new(file)).collect(),
    };
    let sweep = match listing {
        Some(mut listing) => {
            let garbage_paths = garbage.iter().map(|file| &file.path);
            listing.adopt_spellings(cataloged.iter().chain(garbage_paths).map(String::as_str));
            check_files(state, &listing, &files, garbage, cataloged, evidence)?;
            None
        }
        None => {
            cataloged.extend(garbage.iter().map(|file| file.path.clone()));
            purge_later(state, garbage);
            Some(DeferredSweep::new(state, cataloged, evidence))
        }
    };
    if state.replication.source.is_none() {
        // The previous process may have stopped before it removed all flushed entries.
        truncate(state)?;
    }

    clean_up_deletes(state);
    Ok(sweep)
}

fn warn_of_missing_checksums(files: &[Arc<FileHandle>]) {
    let mut unprotected = files.iter().filter(|file| file.crc32c.is_empty());
    if let Some(first) = unprotected.next() {
        tracing::warn!(
            files = 1 + unprotected.count(),
            first = first.path,
            "data files of an early version have no checksums, so damage to them can give wrong values; to protect \
             their points, export and import them"
        );
    }
}

/// Lists the data directory, unless startup does not need the listing. `files` are those of a complete catalog.
fn list_if_needed(
    state: &EngineState,
    files: &[Arc<FileHandle>],
) -> Result<Option<DirectoryListing>> {
    let store = state.data_files.store();
    let can_defer = files.len() >= MIN_FILES_TO_DEFER_SWEEP
        && state.data_files.corrupt_paths().is_empty()
        && store.has_files(files.iter().map(|file| (file.path.as_str(), file.bytes)));
    (!can_defer).then(|| store.listing()).transpose()
}

/// Loads the catalog into the state. Returns the files that it lists as garbage.
fn load_catalog(
    state: &EngineState,
    position: FlushPosition,
    progress: &StartupProgress,
) -> Result<Vec<FileEntry>> {
    let (applied, results) = state.catalog.applied()?;
    state.clock.observe(applied.version);
    state.applied.set(applied, results);
    state.applied.notify_waiters();
    *state.replication.watermarks.lock() = state.catalog.watermarks()?;
    let replication = &state.replication;

    *replication.fence.write() = state.catalog.fence()?;
    replication
        .syncing_round
        .store(random_id(), Ordering::Relaxed);
    replication
        .runs_settled_ns
        .store(state.catalog.runs_settled_ns()?, Ordering::Relaxed);
    let version_ceiling = state.catalog.version_ceiling()?;
    *replication.version_ceiling.lock() = version_ceiling;
    state.clock.observe(version_ceiling);
    state.clock.observe(position.version);
    state
        .inventory
        .last_id
        .store(position.file_id, Ordering::Relaxed);
    let mut loader = CatalogLoader {
        schema: Schema::default(),
        max_version: Version::ZERO,
        max_file_version: Version::ZERO,
        max_file_id: 0,
        max_tombstone_seq: 0,
        garbage: Vec::new(),
        purge: state.inventory.purge.clone(),
        meta_dir: state.config.meta_dir.clone(),
        series_count: 0,
        progress,
    };
    loader.schema.series_bytes = state.series_bytes.clone();
    for database in state.catalog.databases()? {
        let policies = database.policies.iter().map(|policy| policy.created);
        let queries = database.continuous_queries.iter();
        let created = policies.chain(queries.map(|query| query.created));
        loader.max_version = created.fold(loader.max_version.max(database.created), Version::max);
        loader.schema.set_database(database);
    }
    loader.schema.users = state.catalog.users()?;
    loader.schema.organization = state.catalog.organization()?;
    // After a restart with a clock that was set back, new writes must not get versions that a stream has passed.
    let progress = loader.schema.streams().map(|(stream, _)| &stream.progress);
    let passed = progress.map(|progress| {
        progress
            .pass
            .as_ref()
            .map_or(progress.cursor, |pass| pass.end.max(progress.cursor))
    });
    loader.max_version = passed.fold(loader.max_version, Version::max);
    loader.schema.migration = state.catalog.migration()?;
    if let Some(migration) = &loader.schema.migration {
        loader.max_version = loader
            .max_version
            .max(migration.closed.unwrap_or(migration.opened));
    }
    for run in state.catalog.last_runs()? {
        let key = (run.database, run.name);
        loader.schema.last_runs.insert(key, run.at_ns);
    }
    loader.schema.prune_last_runs();
    for user in &loader.schema.users {
        loader.max_version = loader.max_version.max(user.created);
    }
    state.catalog.visit(&mut loader)?;
    if !loader.garbage.is_empty() {
        // The garbage files may have held the last points of some series.
        for table in loader.schema.tables(None) {
            table.mark_rows_expired();
        }
    }
    state.clock.observe(loader.max_version);
    state.observe_remote_version(loader.max_file_version);
    state
        .inventory
        .last_id
        .fetch_max(loader.max_file_id, Ordering::Relaxed);
    state
        .inventory
        .last_tombstone
        .store(loader.max_tombstone_seq, Ordering::Relaxed);
    state.schema.replace(loader.schema);
    Ok(loader.garbage)
}

/// Fails if the catalog is new but points already exist. Otherwise all data files would become orphans, and the
/// WAL would drop its entries. A restored or rebuilt catalog has no id yet, but it has databases or a lineage.
fn check_catalog_not_lost(state: &EngineState) -> Result<()> {
    if state.catalog.lineage()?.is_some() || !state.catalog.databases()?.is_empty() {
        return Ok(());
    }
    check_data_dir_holds_no_node(&state.config)?;

    let is_data = |path: &String| {
        let file = path.strip_suffix(EVICTED_SUFFIX).unwrap_or(path);
        file.ends_with(".parquet")
    };
    // After a single node's clean stop, only the truncated position shows that the node has points.
    let has_flushed_points = state.replication.source.is_none() && state.wal.end()? > 0;
    let data_path = if state.data_files.store().list()?.iter().any(is_data) {
        &state.config.data_dir
    } else if state.wal.last().is_some() || has_flushed_points {
        &state.config.wal_dir
    } else {
        return Ok(());
    };
    Err(StorageError::LostCatalog {
        meta_dir: state.config.meta_dir.clone(),
        data_path: data_path.clone(),
        repair: RepairSource::default(),
    })
}

struct CatalogLoader<'a> {
    schema: Schema,
    max_version: Version,
    /// Tracked separately, because a file's version may come from another node's clock.
    max_file_version: Version,
    max_file_id: u64,
    max_tombstone_seq: u64,
    garbage: Vec<FileEntry>,
    purge: PurgeQueue,
    meta_dir: PathBuf,
    series_count: usize,
    progress: &'a StartupProgress,
}

impl CatalogVisitor for CatalogLoader<'_> {
    fn visit_table(&mut self, table: TableName, record: TableRecord) -> Result<()> {
        let table = self.schema.get_or_create_table(&table);
        let mut inner = table.write();
        for column in record.columns {
            inner.restore_column(column);
        }
        Ok(())
    }

    fn visit_series(
        &mut self,
        table: TableName,
        keys: &mut dyn Iterator<Item = KeyBatch>,
    ) -> Result<()> {
        let table = self.schema.get_or_create_table(&table);
        let keys = keys.inspect(|batch| {
            self.series_count += batch.count();
            let loaded = self.series_count;
            self.progress.set(StartupStep::LoadingSeries { loaded });
        });
        let mut index = SeriesIndex::load(keys).map_err(|error| {
            StorageError::io("cannot load the series in", &self.meta_dir, error)
        })?;

        index.count_in(Some(self.schema.series_bytes.clone()));
        table.write().series = index;
        Ok(())
    }

    fn visit_file(&mut self, table: TableName, file: FileEntry) -> Result<()> {
        self.max_file_version = self.max_file_version.max(file.max_version);
        self.max_file_id = self.max_file_id.max(file.id);
        // The sequence numbers of purged tombstones must not be reused.
        self.max_tombstone_seq = self.max_tombstone_seq.max(file.clean_seq);
        let table = self.schema.get_or_create_table(&table);
        let handle = FileHandle::new(file, self.purge.clone());
        table.write().files.push(Arc::new(handle));
        Ok(())
    }

    fn visit_tombstone(&mut self, database: &str, tombstone: Tombstone) -> Result<()> {
        self.max_version = self.max_version.max(tombstone.version);
        self.max_tombstone_seq = self.max_tombstone_seq.max(tombstone.seq);
        let tombstone = Arc::new(DatabaseTombstone::new(tombstone)?);
        self.schema.push_tombstone(database, &tombstone);
        Ok(())
    }

    fn visit_garbage(&mut self, file: FileEntry) -> Result<()> {
        self.max_file_id = self.max_file_id.max(file.id);
        self.garbage.push(file);
        Ok(())
    }
}

/// Replays the WAL after the flushed position. Returns the position and the version of each entry.
fn replay(
    state: &EngineState,
    flushed: u64,
    pairing: WalPairing,
    progress: &StartupProgress,
) -> Result<Vec<(u64, Version)>> {
    let mut replayed = Vec::new();
    let mut last_local = 0;
    let mut missing = MissingEntries::default();

    // If the WAL retains no flushed entry, its first entry may have any position without indicating a loss.
    let has_earlier_entry = state
        .wal
        .first_retained()?
        .is_some_and(|first| first <= flushed);
    let mut previous = has_earlier_entry.then_some(EntryPosition {
        sequence: flushed,
        millis: 0,
    });

    let settled = state.resume_source_changes()?;
    let unflushed = state.wal.last().unwrap_or(0).saturating_sub(flushed);
    state.wal.replay(flushed + 1, |sequence, entry| {
        progress.set(StartupStep::ReplayingWal {
            replayed: replayed.len() as u64,
            entries: unflushed,
        });
        replayed.push((sequence, entry.header.stamp.version));

        let header = entry.header;
        let current = EntryPosition {
            sequence,
            millis: header.stamp.version.millis(),
        };
        if let Some(previous) = previous.replace(current) {
            missing.record_step(previous, current);
        }

        if !header.replicated {
            last_local = sequence;
        } else if pairing == WalPairing::SameCatalog {
            state
                .replication
                .watermarks
                .lock()
                .replay(header.origin, entry.gap);
        }

        if header.replicated {
            state.observe_remote_version(header.stamp.version);
        } else {
            state.clock.observe(header.stamp.version);
        }

        replay_entry(state, entry, sequence > settled && header.has_new_points())
    })?;

    let last = flushed.max(state.wal.last().unwrap_or(0));
    let first = state.wal.first_retained()?;
    let mut positions = state.positions.lock();
    positions.visible = last;
    positions.durable = last;
    positions.local = last_local;
    positions.flushed = flushed;
    positions.truncated = first.map_or(flushed, |first| flushed.min(first.saturating_sub(1)));
    if let Some(stream) = &state.replication.source {
        *stream.ring.lock() = EntryRing::new(stream.config.ring_bytes_max, last);
    }
    state.positions_sender.send_replace(*positions);

    if let Some((_, version)) = replayed.last() {
        let entries = replayed.len() as u64;
        tracing::info!(entries, "WAL replayed");
        let flush = &state.flush;
        flush.forbid_postponing();
        flush.last_version.store(version.0, Ordering::Relaxed);
        flush
            .absent_entries
            .store(unflushed - entries, Ordering::Relaxed);
    }
    drop(positions);
    corrupt_wal::report(state, &missing)?;
    Ok(replayed)
}

/// Replays one entry, unless its database or policy was dropped after it. Points that were deleted after it stay
/// deleted.
fn replay_entry(state: &EngineState, entry: WalEntry, is_unsettled: bool) -> Result<()> {
    let created = policy_creation_version(state, &entry.database, &entry.policy);
    let Some(created) = created.filter(|created| *created < entry.header.stamp.version) else {
        return Ok(());
    };
    let version = entry.header.row_version();
    let names = PolicyName {
        database: &entry.database,
        policy: &entry.policy,
    };
    let prepared = match entry.versions {
        None => prepare(state, names, entry.batch, Some(version)),
        Some(versions) => prepare_rows(state, names, entry.batch, versions, created),
    };
    for prepared in prepared? {
        let mut rows = prepared.rows;
        if rows.versions == Versions::Uniform(Version::ZERO) {
            rows.versions = Versions::Uniform(version);
        }
        let Some(run) = SortedRun::new(rows) else {
            continue;
        };
        if is_unsettled {
            let changes = &state.source_changes;
            changes.record_write(&prepared.table, &run.rows.times, run.time_span());
        }
        // Merge here, since the merger thread is not running yet and inserts slow down with very many runs.
        if state.push_run(&prepared.table, run) {
            merge_table(state, &prepared.table);
        }
    }
    Ok(())
}
