//! What a repair tells the command about the node's files. These types are the JSON of `/api/v1/repair`.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};

use super::Finding;
use crate::catalog::file::FileEntry;
use crate::catalog::record::TableName;
use crate::damage::coverage::Coverage;
use crate::error::Result;
use crate::files::table_directory_of;
use crate::ids::CatalogId;
use crate::parquet::corrupt_files::file_state;
use crate::state::EngineState;

/// The result of one step of a verification.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifiedFiles {
    pub files: u64,
    pub bytes: u64,
    /// How many of `files` are corrupt or missing.
    pub damaged_files: u64,
    /// The files that were passed over, because they are only in S3.
    pub evicted_files: u64,
    /// The size of the local files that later steps will read.
    pub remaining_bytes: u64,
    /// The id of the file with which the next step begins; `None` after the last step.
    pub next_id: Option<u64>,
}

/// The damaged files of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamageReport {
    /// The id by which backups are recognized as this node's.
    pub lineage: Option<CatalogId>,
    pub files: Vec<DamagedFile>,
}

/// A file of the catalog that is corrupt or missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamagedFile {
    pub entry: FileEntry,
    pub reason: String,
    pub stored_name: TableName,
    pub present_name: TableName,
    /// The old names whose writes still reach the measurement.
    pub forwarded_names: Vec<String>,
    /// False if a copy with the file's checksums would be damaged too.
    pub is_replaceable: bool,
    /// The paths of the node's other files that have rows of its times.
    pub overlapping_paths: Vec<String>,
    /// An older file has points of the same times, which this file may overwrite.
    pub overlaps_older_file: bool,
    /// The file has several checksums and its full length, so some of its blocks may be intact.
    pub may_have_intact_blocks: bool,
    /// The WAL has rows of the file's times that are no newer than the file.
    pub may_be_in_wal: bool,
    /// The file's table has orphans.
    pub may_be_in_orphans: bool,
    /// Why the file must not be given up, and what to do instead.
    pub obstacle: Option<String>,
}

impl DamageReport {
    pub(super) fn new(state: &EngineState, findings: &[Finding]) -> Result<Self> {
        let orphans = state.inventory.orphans.lock().clone();
        let tables_with_orphans: HashSet<String> =
            orphans.paths().map(table_directory_of).collect();

        let files = findings
            .iter()
            .map(|finding| DamagedFile::new(state, finding, &tables_with_orphans))
            .collect();
        Ok(Self {
            lineage: state.catalog.lineage()?,
            files,
        })
    }
}

impl DamagedFile {
    fn new(state: &EngineState, finding: &Finding, tables_with_orphans: &HashSet<String>) -> Self {
        let file = &finding.file;
        let present_name = TableName::clone(&finding.table.name());
        let mut overlapping = finding.table.files();
        overlapping.retain(|other| other.id != file.id && other.has_rows(file.time_span()));
        let overlaps_older_file = overlapping
            .iter()
            .any(|other| other.min_version <= file.max_version);
        let has_full_length = file_state(&state.data_files.local_path(file))
            .is_some_and(|found| found.bytes == file.bytes);

        Self {
            entry: FileEntry::clone(file),
            reason: finding.damage.reason.clone(),
            stored_name: finding.table.stored_name.clone(),
            forwarded_names: forwarded_names(state, &present_name),
            present_name,
            is_replaceable: finding.damage.is_replaceable,
            overlapping_paths: overlapping.iter().map(|other| other.path.clone()).collect(),
            overlaps_older_file,
            may_have_intact_blocks: has_full_length && file.crc32c.len() > 1,
            may_be_in_wal: finding.in_wal != Coverage::Nothing,
            may_be_in_orphans: tables_with_orphans.contains(&table_directory_of(&file.path)),
            obstacle: finding.obstacle.as_ref().map(ToString::to_string),
        }
    }
}

fn forwarded_names(state: &EngineState, present_name: &TableName) -> Vec<String> {
    let now_ns = state.clock.now_ns();
    let schema = state.schema.read();
    let Some(database) = schema.databases.get(&present_name.database) else {
        // It was dropped or renamed a moment ago.
        return Vec::new();
    };

    let names = &database.measurement_names;
    names
        .renames_from(0)
        .filter(|rename| {
            names.forwarded(&rename.from, now_ns) == Some(present_name.measurement.as_str())
        })
        .map(|rename| rename.from.clone())
        .collect()
}
