//! Opens the engine's data at startup: catalog, WAL and orphaned files.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::catalog::file::FileEntry;
use crate::catalog::record::{TableName, Tombstone};
use crate::catalog::{CatalogTransaction, Identity, TableRecord, Visit};
use crate::clock::Version;
use crate::ddl::field::free_all_fields;
use crate::ddl::forget::forget_deleted_series;
use crate::engine::damaged_log::{self, MissingEntries, Place};
use crate::error::{Result, StorageError};
use crate::files::{AWAY, FileHandle, Purge, PurgeQueue};
use crate::flush::merger::merge_table;
use crate::memtable::run::SortedRun;
use crate::orphans;
use crate::quarantine;
use crate::rows::Versions;
use crate::rows::merge::Hide;
use crate::state::EngineState;
use crate::table::schema::Schema;
use crate::table::tombstone::DatabaseTombstone;
use crate::wal::{Entry, Ring};
use crate::write::admit::created;
use crate::write::prepare::{prepare, prepare_rows};

/// Reads the catalog, replays the WAL entries that are not in files yet, and removes orphaned files.
pub(crate) fn recover(state: &EngineState) -> Result<()> {
    let position = state.catalog.position()?;
    refuse_lost_catalog(state)?;
    let known_log = identify(state)?;
    let (applied, results) = state.catalog.applied()?;
    state.clock.observe(applied.version);
    state.applied.set(applied, results);
    state.applied.announce();
    *state.replication.watermarks.lock() = state.catalog.watermarks()?;
    let is_syncing = state.catalog.is_syncing()?;
    state
        .replication
        .syncing
        .store(is_syncing, Ordering::Relaxed);
    state.clock.observe(position.version);
    state
        .inventory
        .last_id
        .store(position.file_id, Ordering::Relaxed);
    let mut load = Load {
        schema: Schema::default(),
        newest: Version::ZERO,
        newest_in_files: Version::ZERO,
        highest_file: 0,
        highest_seq: 0,
        garbage: HashSet::new(),
        purge: state.inventory.purge.clone(),
    };
    for database in state.catalog.databases()? {
        let policies = database.policies.iter().map(|policy| policy.created);
        let queries = database.continuous_queries.iter();
        let created = policies.chain(queries.map(|query| query.created));
        load.newest = created.fold(load.newest.max(database.created), Version::max);
        load.schema
            .databases
            .insert(database.name.clone(), database);
    }
    load.schema.users = state.catalog.users()?;
    load.schema.migration = state.catalog.migration()?;
    if let Some(migration) = &load.schema.migration {
        load.newest = load
            .newest
            .max(migration.closed.unwrap_or(migration.opened));
    }
    for run in state.catalog.last_runs()? {
        let of = (run.database, run.name);
        load.schema.last_runs.insert(of, run.at_ns);
    }
    load.schema.forget_last_runs();
    for user in &load.schema.users {
        load.newest = load.newest.max(user.created);
    }
    state.catalog.visit(&mut load)?;
    if !load.garbage.is_empty() {
        // The garbage files may have held the last points of some series.
        for table in load.schema.tables(None) {
            table.note_lost_rows();
        }
    }
    state.clock.observe(load.newest);
    state.observe_foreign(load.newest_in_files);
    state
        .inventory
        .last_id
        .fetch_max(load.highest_file, Ordering::Relaxed);
    state
        .inventory
        .last_tombstone
        .store(load.highest_seq, Ordering::Relaxed);
    *state.schema.write() = load.schema;
    replay(state, position.flushed, known_log)?;
    state.resume_clock()?;
    quarantine::check_lengths(state)?;
    settle_deletes(state);
    orphans::sweep(state, &load.garbage)
}

/// Fails when the catalog is new although there are points already: otherwise all data files would be removed as
/// orphaned, and the WAL would drop its entries. A restored catalog has databases before it has an id.
fn refuse_lost_catalog(state: &EngineState) -> Result<()> {
    if state.catalog.identity()?.is_some() || !state.catalog.databases()?.is_empty() {
        return Ok(());
    }
    let is_data = |path: &String| {
        let file = path.strip_suffix(AWAY).unwrap_or(path);
        file.ends_with(".parquet")
    };
    let holds = if state.data.store().list()?.iter().any(is_data) {
        &state.config.data_dir
    } else if state.wal.last().is_some() {
        &state.config.wal_dir
    } else {
        return Ok(());
    };
    Err(StorageError::LostCatalog {
        meta: state.config.meta_dir.clone(),
        holds: holds.clone(),
    })
}

/// Removes series from the index whose points are all deleted, but which a crash left there. If a file cannot be read,
/// the deletes of its table stay pending until the file is gone.
fn settle_deletes(state: &EngineState) {
    let tables = state.tables();
    let mut unread: Vec<&TableName> = Vec::new();
    for table in tables.iter().filter(|table| table.read().tombstones.any()) {
        let freed = free_all_fields(state, table);
        if let Err(error) = freed.and_then(|()| forget_deleted_series(state, table)) {
            tracing::error!(%error, "cannot remove series without points after a delete; they are still listed");
            unread.push(&table.stored);
        }
    }
    let schema = state.schema.read();
    for database in schema.stored_names() {
        for stone in schema.tombstones(database) {
            let mut unread = unread.iter().filter(|name| name.database == *database);
            match unread.any(|name| stone.concerns_table(name)) {
                true => stone.hold_up(),
                false => stone.settle(),
            }
        }
    }
}

struct Load {
    schema: Schema,
    newest: Version,
    /// The version may come from another node.
    newest_in_files: Version,
    highest_file: u64,
    highest_seq: u64,
    /// Files that the purger removes as soon as it starts.
    garbage: HashSet<String>,
    purge: PurgeQueue,
}

impl Visit for Load {
    fn table(&mut self, table: TableName, record: TableRecord) -> Result<()> {
        let table = self.schema.table_or_new(&table);
        let mut inner = table.write();
        for column in record.columns {
            inner.restore_column(column);
        }
        Ok(())
    }

    fn series(&mut self, table: TableName, key: &[u8]) -> Result<()> {
        let table = self.schema.table_or_new(&table);
        let mut inner = table.write();
        inner.series.insert(key);
        inner.series.persisted = inner.series.ids_given();
        Ok(())
    }

    fn file(&mut self, table: TableName, file: FileEntry) -> Result<()> {
        self.newest_in_files = self.newest_in_files.max(file.max_version);
        self.highest_file = self.highest_file.max(file.id);
        // Forgotten tombstones had numbers, too.
        self.highest_seq = self.highest_seq.max(file.clean_seq);
        let table = self.schema.table_or_new(&table);
        let handle = FileHandle::new(file, self.purge.clone());
        table.write().files.push(Arc::new(handle));
        Ok(())
    }

    fn tombstone(&mut self, database: &str, tombstone: Tombstone) -> Result<()> {
        self.newest = self.newest.max(tombstone.version);
        self.highest_seq = self.highest_seq.max(tombstone.seq);
        let stone = Arc::new(DatabaseTombstone::new(tombstone)?);
        self.schema.push_tombstone(database, &stone);
        Ok(())
    }

    fn garbage(&mut self, file: FileEntry) -> Result<()> {
        self.highest_file = self.highest_file.max(file.id);
        self.garbage.insert(file.path.clone());
        let _stopped = self.purge.send(Purge::File(Box::new(file)));
        Ok(())
    }
}

/// Reads the ids of the catalog and the WAL, and creates missing ones. Returns false if the WAL does not belong to the
/// catalog: the catalog was replaced or created anew then, and the WAL's information on other nodes does not apply to
/// it.
fn identify(state: &EngineState) -> Result<bool> {
    let held = state.catalog.identity()?;
    let log = state.wal.id()?;
    let is_empty = state.wal.last().is_none();
    let identity = match (held, log) {
        (Some(held), Some(log)) if held.log_id == log => held,
        (held, _) => {
            if held.is_some() {
                tracing::warn!(
                    "the WAL in storage.wal_dir does not belong to the catalog: points that were not in a file \
                     yet are lost, unless other nodes have them"
                );
            }
            // A catalog that lost its WAL keeps its id; with the WAL of another catalog it gets a new one.
            let db_id = held
                .filter(|_| is_empty)
                .map_or_else(random_id, |held| held.db_id);
            let log_id = random_id();
            state.wal.set_id(log_id)?;
            let identity = Identity { db_id, log_id };
            let mut changes = CatalogTransaction::default();
            changes.identity(&identity);
            let is_new = held.is_none() && is_empty && state.catalog.databases()?.is_empty();
            changes.new_here(is_new);
            state.catalog.commit(changes)?;
            identity
        }
    };
    let known_log = held.map(|held| held.log_id) == log || is_empty;
    *state.identity.write() = identity;
    Ok(known_log)
}

/// A random, unique id.
pub(super) fn random_id() -> u64 {
    loop {
        // The keys of hash maps are the only source of randomness in the standard library.
        let id = RandomState::new().hash_one(std::process::id());
        // 0 stands for no WAL.
        if id != 0 {
            return id;
        }
    }
}

/// Replays the WAL from the flushed position on.
fn replay(state: &EngineState, flushed: u64, known_log: bool) -> Result<()> {
    let mut last = flushed;
    let mut own = 0;
    let mut entries = 0_u64;
    let mut missing = MissingEntries::default();
    // Without any earlier entry, the first one may have any number.
    let is_kept = state
        .wal
        .first_kept()?
        .is_some_and(|first| first <= flushed);
    let mut before = is_kept.then_some(Place {
        sequence: flushed,
        millis: 0,
    });
    state.wal.replay(flushed + 1, |sequence, entry| {
        last = sequence;
        entries += 1;
        let header = entry.header;
        let place = Place {
            sequence,
            millis: header.stamp.version.millis(),
        };
        if let Some(before) = before.replace(place) {
            missing.follow(before, place);
        }
        if !header.replicated {
            own = sequence;
        } else if known_log {
            state
                .replication
                .watermarks
                .lock()
                .replay(header.origin, entry.gap);
        }
        match header.replicated {
            true => state.observe_foreign(header.stamp.version),
            false => state.clock.observe(header.stamp.version),
        }
        replay_entry(state, entry);
        Ok(())
    })?;
    let last = last.max(state.wal.last().unwrap_or(0));
    if state.replication.feed.is_none() {
        // The last run may not have removed all flushed entries.
        state.wal.truncate(flushed)?;
    }
    let first = state.wal.first_kept()?;
    let mut positions = state.positions.lock();
    positions.visible = last;
    positions.durable = last;
    positions.own = own;
    positions.flushed = flushed;
    positions.truncated = first.map_or(flushed, |first| flushed.min(first.saturating_sub(1)));
    if let Some(feed) = &state.replication.feed {
        *feed.ring.lock() = Ring::new(feed.config.ring_bytes_max, last);
    }
    state.watched.send_replace(*positions);
    if entries > 0 {
        tracing::info!(entries, "WAL replayed");
    }
    drop(positions);
    damaged_log::report(state, &missing)
}

/// Replays one entry, unless its database or policy was dropped after it. Points that were deleted after it stay
/// deleted.
fn replay_entry(state: &EngineState, entry: Entry) {
    let created = created(state, &entry.database, &entry.policy);
    let Some(created) = created.filter(|created| *created < entry.header.stamp.version) else {
        return;
    };
    let version = entry.header.row_version();
    let names = (entry.database.as_str(), entry.policy.as_str());
    let prepared = match entry.versions {
        None => prepare(state, names, entry.batch, Some(version)),
        Some(versions) => prepare_rows(state, names, entry.batch, versions, created),
    };
    for prepared in prepared {
        let mut rows = prepared.rows;
        if rows.versions == Versions::One(Version::ZERO) {
            rows.versions = Versions::One(version);
        }
        // The merger is not running yet, and a table with very many runs is slow to fill.
        if let Some(run) = SortedRun::new(rows)
            && state.push(&prepared.table, run)
        {
            merge_table(state, &prepared.table);
        }
    }
}
