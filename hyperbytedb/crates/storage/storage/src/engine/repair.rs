//! The node's side of `hyperbytedb repair`: verifies the data files of a running single node, takes intact copies of the
//! damaged ones, and gives up those of which there is none.
//!
//! No step trusts an earlier one, since the owner or the S3 mirror may have put a file back meanwhile. A file is given up
//! only if it is damaged at that moment, and no better source of its points is known.

mod bucket;
mod error;
mod report;
mod upload;

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use plumbing::files::is_visible;

pub use self::error::{Obstacle, RepairError};
pub use self::report::{DamageReport, DamagedFile, VerifiedFiles};
use crate::catalog::file::FileEntry;
use crate::clock::Version;
use crate::damage::coverage::{Coverage, TableFile, wal_coverage};
use crate::damage::removals::Removals;
use crate::damage::{Damage, find_damage};
use crate::ddl::field::free_emptied_columns;
use crate::ddl::index_cleanup::remove_empty_series;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::files::{FileHandle, LocalStore};
use crate::parquet::access::DataFiles;
use crate::quarantine;
use crate::scrub::index_skipped_file;
use crate::state::EngineState;
use crate::table::Table;

/// One call verifies about this much, so that the caller can show progress.
const STEP_BYTES: u64 = 64 << 20;
/// A smaller file counts as this much, because the disk has to seek it.
const MIN_FILE_COST_BYTES: u64 = 256 << 10;

/// A damaged file, and what else has its points.
struct Finding {
    table: Arc<Table>,
    file: Arc<FileHandle>,
    damage: Damage,
    in_wal: Coverage,
    obstacle: Option<Obstacle>,
}

impl Engine {
    /// Verifies some of the local files whose ids are `first_id` or higher, and records the damaged ones.
    ///
    /// # Errors
    /// On a member of a cluster, when the data disk is not mounted, or when a file cannot be read for another reason
    /// than a bad sector.
    pub fn verify_files(&self, first_id: u64) -> std::result::Result<VerifiedFiles, RepairError> {
        let state = &self.state;
        check_can_repair(state)?;
        let mut files = listed_files(state, |file| file.id >= first_id);
        files.sort_unstable_by_key(|(_, file)| file.id);

        let uncached = uncached_files(state)?;
        let mut verified = VerifiedFiles::default();
        let mut cost = 0;
        for (table, file) in files {
            let is_evicted = state.data_files.is_evicted(&file);
            let local_bytes = if is_evicted { 0 } else { file.bytes };
            if cost >= STEP_BYTES {
                verified.next_id.get_or_insert(file.id);
                verified.remaining_bytes += local_bytes;
            } else if is_evicted {
                verified.evicted_files += 1;
            } else {
                let damage = examine(state, &uncached, &table, &file)?;
                verified.damaged_files += u64::from(damage.is_some());
                verified.files += 1;
                verified.bytes += file.bytes;
                cost += file.bytes.max(MIN_FILE_COST_BYTES);
            }
        }
        Ok(verified)
    }

    /// Describes the files that are recorded as damaged, and still are. A node with S3 first fetches those that its
    /// bucket has.
    ///
    /// # Errors
    /// As [`Engine::verify_files`], and when the WAL or the catalog cannot be read.
    pub fn report_damage(&self) -> std::result::Result<DamageReport, RepairError> {
        let state = &self.state;
        check_can_repair(state)?;

        let findings = survey(state, &state.data_files.corrupt_paths())?;
        Ok(DamageReport::new(state, &findings)?)
    }

    /// Verifies these files again, and takes the damaged ones out of the catalog. They stay on the disk as `….damaged`.
    /// Returns their paths.
    ///
    /// # Errors
    /// As [`Engine::report_damage`]. If one of the files has an [`Obstacle`], none is given up.
    pub fn give_up_files(&self, paths: &[String]) -> std::result::Result<Vec<String>, RepairError> {
        let state = &self.state;
        let mut upload = state.inventory.upload.lock();
        check_can_repair(state)?;

        let findings = survey(state, paths)?;
        for finding in &findings {
            if let Some(obstacle) = finding.obstacle.clone() {
                let path = finding.file.path.clone();
                return Err(RepairError::Obstructed { path, obstacle });
            }
        }
        // The disk may have gone while the files were read.
        state.check_data_disk_mounted()?;
        *upload = None;

        let mut given_up = Vec::new();
        for finding in &findings {
            let file = &finding.file;
            if quarantine::give_up_file(state, &finding.table, file, &finding.damage.reason)? {
                state.compaction.forget_unreadable_file(&file.path);
                given_up.push(file.path.clone());
            }
        }

        // This reads the other files of a table, so all its damaged ones must be gone first.
        for in_table in findings.chunk_by(|a, b| Arc::ptr_eq(&a.table, &b.table)) {
            if let Err(error) = clean_up_index(state, &in_table[0].table) {
                tracing::error!(%error, "cannot remove the series that only a damaged file had; they are still listed");
            }
        }
        Ok(given_up)
    }
}

/// While the data disk is not mounted, every file would seem to be missing, and a copy would land beneath that disk.
fn check_can_repair(state: &EngineState) -> std::result::Result<(), RepairError> {
    if state.replication.source.is_some() {
        return Err(RepairError::Member);
    }
    if state
        .tables()
        .iter()
        .all(|table| table.read().files.is_empty())
    {
        // The data directory of a new node is empty too.
        return Ok(());
    }
    Ok(state.check_data_disk_mounted()?)
}

/// The selected files of the catalog, table by table.
fn listed_files(
    state: &EngineState,
    is_selected: impl Fn(&FileEntry) -> bool,
) -> Vec<(Arc<Table>, Arc<FileHandle>)> {
    let mut files = Vec::new();
    for table in state.tables() {
        for file in table.files().into_iter().filter(|file| is_selected(file)) {
            files.push((table.clone(), file));
        }
    }
    files
}

fn uncached_files(state: &EngineState) -> Result<DataFiles> {
    let store = LocalStore::open_read_only(&state.config.data_dir)?;
    Ok(DataFiles::new(store, 0, 0))
}

/// Verifies a file, and brings the node's record of it up to date. Of an evicted file, only that record is known.
fn examine(
    state: &EngineState,
    uncached: &DataFiles,
    table: &Table,
    file: &FileEntry,
) -> Result<Option<Damage>> {
    let data = &state.data_files;
    let _pin = data.pin(file);
    let recorded = data.corruption_reason(&file.path);
    if data.is_evicted(file) && data.store().lacks(&file.path) {
        return Ok(recorded.map(|reason| Damage {
            reason,
            is_replaceable: true,
        }));
    }

    check_links(&data.local_path(file))?;
    let damage = find_damage(uncached, file, recorded.is_some())?;
    match &damage {
        Some(damage) => {
            let error = StorageError::CorruptFile {
                path: data.local_path(file),
                message: damage.reason.clone(),
            };
            data.record_failure(file, &error);
        }
        None if recorded.is_some() => take_into_use(state, table, file)?,
        None => {}
    }
    Ok(damage)
}

/// A folder may be a link to another disk. While that is not mounted, its intact files would seem to be missing.
fn check_links(path: &Path) -> Result<()> {
    match path
        .ancestors()
        .find(|part| part.is_symlink() && !is_visible(part))
    {
        Some(link) => Err(StorageError::io(
            "cannot follow the link",
            link,
            "its target is missing. Mount its disk, or remove the link if the files are lost",
        )),
        None => Ok(()),
    }
}

/// Lets readers and compactions use a file again whose verified copy is in its place.
fn take_into_use(state: &EngineState, table: &Table, file: &FileEntry) -> Result<()> {
    let data = &state.data_files;
    if data.is_skipped(&file.path) {
        index_skipped_file(state, table, file)?;
    } else {
        data.accept_copy(file);
    }

    state.compaction.forget_unreadable_file(&file.path);
    tracing::info!(
        file = file.path,
        "a data file that was damaged is intact again"
    );
    Ok(())
}

/// Verifies these files, and finds out what else has the points of the damaged ones.
fn survey(state: &EngineState, paths: &[String]) -> Result<Vec<Finding>> {
    let paths: HashSet<&str> = paths.iter().map(String::as_str).collect();
    let uncached = uncached_files(state)?;

    let mut findings = Vec::new();
    for (table, file) in listed_files(state, |file| paths.contains(file.path.as_str())) {
        if let Some(damage) = examine(state, &uncached, &table, &file)? {
            findings.push(Finding {
                table,
                file,
                damage,
                in_wal: Coverage::Nothing,
                obstacle: None,
            });
        }
    }

    let mut findings = bucket::consult(state, findings)?;
    consult_wal(state, &mut findings)?;
    Ok(findings)
}

fn consult_wal(state: &EngineState, findings: &mut [Finding]) -> Result<()> {
    // A flush would truncate the entries while they are read.
    let _no_flush = state.flush.running.lock();
    let files: Vec<TableFile<'_>> = findings
        .iter()
        .map(|finding| (&finding.table.stored_name, &**finding.file))
        .collect();
    let coverages = wal_coverage(&state.wal, &Removals::read(&state.catalog)?, &files)?;
    if coverages.iter().any(|in_wal| *in_wal != Coverage::Nothing) {
        // The start has done so only for the damage that it knew of.
        state.wal.keep_existing_entries();
    }

    let can_rebuild = !state.data_files.has_evicted_files();
    for (finding, in_wal) in findings.iter_mut().zip(coverages) {
        finding.in_wal = in_wal;
        if in_wal == Coverage::Whole && can_rebuild {
            finding.obstacle.get_or_insert(Obstacle::CoveredByWal);
        }
    }
    Ok(())
}

fn clean_up_index(state: &EngineState, table: &Table) -> Result<()> {
    let watch = table.write().watch(Version::ZERO);
    let series = table.read().series.live().clone();
    remove_empty_series(state, table, &watch, series)?;
    free_emptied_columns(state, table)
}
