//! Brings one table up to date: finds the days that differ from the node, writes their files, and commits them together.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::NaiveDate;
use file_store::FileStore;
use uuid::Uuid;

use crate::catalog::CatalogEntry;
use crate::columns::{FieldTypes, TIME_ID};
use crate::commit::StoredTable;
use crate::day::{BuiltDay, DayBuilder, PreviousFile};
use crate::export::ExportReport;
use crate::layout::{TableDirectory, unique_path};
use crate::retention::is_before;
use crate::source::{MeasurementInfo, Source, TableName};
use crate::state::{DataFile, DayState, SnapshotId, TableState};
use crate::{IcebergError, Result};

/// A tag or a type that appears during a pass makes the days before it stale again.
const PASSES_MAX: usize = 4;
/// JSON parsers that use floats keep only this many bits of an id.
const SNAPSHOT_ID_BITS: u32 = 53;

/// The export of one table.
struct TableExport<'a, 'b> {
    source: &'b mut dyn Source,
    table: &'b mut StoredTable<'a>,
    /// The state to commit.
    state: TableState,
    snapshot: SnapshotId,
    /// `None` if the node does not have the measurement. The columns are those of the latest scan.
    measurement: Option<MeasurementInfo>,
    /// Earlier points stay in the table.
    cutoff_ns: i64,
    /// The days that this run has read. Later writes to them wait for the next run.
    refreshed: BTreeSet<i64>,
}

/// Exports the table in a directory. `name` is its name if the node has it. Returns its entry, unless it has no points.
pub fn export_table(
    source: &mut dyn Source,
    store: &FileStore,
    (directory, name): (&TableDirectory, Option<&TableName>),
    keep: Duration,
    report: &mut ExportReport,
) -> Result<Option<CatalogEntry>> {
    let mut table = match StoredTable::open(store, directory) {
        Err(IcebergError::ForeignTable) if name.is_none() => return Ok(None),
        result => result?,
    };
    let result = update(source, &mut table, name, keep, report);
    match &result {
        Err(IcebergError::Store(error)) if error.is_unreachable() => {}
        _ => table.discard_uncommitted(),
    }
    result?;
    table.clean_up()?;
    let state = table.latest.map(|latest| latest.state);
    let state = state.filter(|state| !state.is_empty());
    report.tables += u64::from(state.is_some());
    Ok(state.map(|state| CatalogEntry::new(state.name, state.owner.database_created)))
}

fn update(
    source: &mut dyn Source,
    table: &mut StoredTable<'_>,
    name: Option<&TableName>,
    keep: Duration,
    report: &mut ExportReport,
) -> Result<()> {
    let snapshot = SnapshotId {
        id: (Uuid::new_v4().as_u64_pair().1 % (1 << SNAPSHOT_ID_BITS)).cast_signed(),
        sequence_number: table.next_version(),
    };
    let mut state = match (&table.latest, name) {
        (Some(latest), _) => latest.state.clone(),
        (None, Some(name)) => TableState::new(name.clone()),
        // A killed run may have left files for a measurement that is gone by now.
        (None, None) => {
            let nameless = TableState::new(TableName::default());
            return table.commit(nameless, snapshot, keep).map(drop);
        }
    };
    match name {
        // The operator may have moved the directory here, to keep its expired points after a rename.
        Some(name) => state.name = name.clone(),
        // It was moved aside, as several errors advise, and is no longer ours to change.
        None if TableDirectory::new(&state.name) != *table.directory => {
            (table.latest, table.files) = Default::default();
            return Ok(());
        }
        None => {}
    }
    let created = (table.latest.as_ref()).map(|_| state.owner.database_created);
    let listing = source.describe(&state.name, created)?;
    let files = state.data_files();
    let min_time_us = files.map(|file| file.content.min_time_us).min();
    state.owner = state.owner.next(&state.name, &listing, min_time_us)?;
    let mut export = TableExport {
        cutoff_ns: state.owner.cutoff_ns(listing.now_ns),
        measurement: listing.measurement,
        refreshed: BTreeSet::new(),
        source,
        table,
        state,
        snapshot,
    };
    let warnings = export.forget_missing_files()?;
    export.refresh_days()?;
    let state = export.finish();
    let added = state.data_files().filter(|file| file.added_in == snapshot);
    let sizes: Vec<u64> = added.map(|file| file.bytes).collect();
    report.changed_tables += u64::from(table.commit(state, snapshot, keep)?);
    report.files += sizes.len() as u64;
    report.bytes += sizes.iter().sum::<u64>();
    report.warnings.extend(warnings);
    Ok(())
}

impl TableExport<'_, '_> {
    /// Forgets the days whose files are missing or truncated, so that the node supplies them again. Returns a warning
    /// for each day that it cannot supply.
    fn forget_missing_files(&mut self) -> Result<Vec<String>> {
        let (mut warnings, mut lost) = (Vec::new(), Vec::new());
        for (day, state) in &self.state.days {
            let Some(file) = &state.file else { continue };
            let bytes = self.table.files.get(&file.path);
            if bytes == Some(&file.bytes) {
                continue;
            }
            if is_before(file.content.min_time_us, self.cutoff_ns) {
                let key = self.table.directory.key(&file.path);
                if bytes.is_some() {
                    return Err(IcebergError::corrupt(&key, "its length has changed"));
                }
                warnings.push(format!(
                    "{key} is missing, so the table no longer has the expired points of that day"
                ));
            }
            lost.push(*day);
        }
        for day in lost {
            self.state.days.remove(&day);
        }
        Ok(warnings)
    }

    fn refresh_days(&mut self) -> Result<()> {
        if let Some(measurement) = &self.measurement {
            self.state.columns.set_current(&measurement.columns);
        }
        for _ in 0..PASSES_MAX {
            self.remove_deleted_days();
            let stale = self.stale_days();
            if stale.is_empty() {
                return Ok(());
            }
            stale.into_iter().try_for_each(|day| self.refresh(day))?;
        }
        Err(IcebergError::MeasurementChanged)
    }

    fn node_fingerprint(&self, day: i64) -> Option<u64> {
        self.measurement.as_ref()?.days.get(&day).copied()
    }

    fn field_types(&self) -> FieldTypes {
        let node_columns = self.measurement.as_ref().map(|info| &info.columns[..]);
        FieldTypes::new(&self.state.columns, node_columns.unwrap_or_default())
    }

    /// Removes the days that the node lacks and that have no expired points.
    fn remove_deleted_days(&mut self) {
        let mut days = std::mem::take(&mut self.state.days);
        days.retain(|day, state| {
            let min_time_us = state.file.as_ref().map(|file| file.content.min_time_us);
            self.node_fingerprint(*day).is_some()
                || min_time_us.is_some_and(|time| is_before(time, self.cutoff_ns))
        });
        self.state.days = days;
    }

    fn stale_days(&self) -> BTreeSet<i64> {
        let (field_types, last_tag_id) = (self.field_types(), self.state.columns.last_tag_id());
        let is_stale = |day: &i64| {
            let Some(state) = self.state.days.get(day) else {
                return true;
            };
            let file = state.file.as_ref();
            let differs = match self.node_fingerprint(*day) {
                Some(fingerprint) => {
                    let used = file.map(|file| &file.content.used_columns);
                    (state.fingerprint != Some(fingerprint) && !self.refreshed.contains(day))
                        || used.is_some_and(|used| field_types.hash(used) != state.field_types)
                }
                None => {
                    file.is_some_and(|file| !is_before(file.content.max_time_us, self.cutoff_ns))
                }
            };
            differs || file.is_some_and(|file| file.last_column_id < last_tag_id)
        };
        let node_days = self.measurement.iter().flat_map(|info| info.days.keys());
        let days = node_days.chain(self.state.days.keys()).copied();
        days.filter(is_stale).collect()
    }

    /// Builds a day's file, and stores it unless the table already has the same rows.
    fn refresh(&mut self, day: i64) -> Result<()> {
        let date = i32::try_from(day).ok().and_then(NaiveDate::from_epoch_days);
        let date = date.unwrap_or_default().to_string();
        let path = unique_path("data", self.snapshot.sequence_number, &date, "parquet");
        let (store, directory) = (self.table.store, self.table.directory);
        let staged = store.stage(&directory.key(&path))?;
        let previous = self.state.days.remove(&day).and_then(|state| state.file);
        let is_on_node = self.node_fingerprint(day).is_some();
        let mut builder = DayBuilder::new(
            &mut self.state.columns,
            &staged,
            previous.as_ref().map(|file| PreviousFile {
                key: directory.key(&file.path),
                content: &file.content,
            }),
            self.measurement.as_ref().map(|info| info.identity),
            self.cutoff_ns,
        );
        if is_on_node {
            self.source.scan(&self.state.name, day, &mut builder)?;
        }
        let BuiltDay {
            content,
            fingerprint,
            node_columns,
        } = builder.finish(store)?;
        if let (Some(measurement), Some(columns)) = (&mut self.measurement, node_columns) {
            measurement.columns = columns;
        }
        let field_types = self.field_types().hash(&content.used_columns);
        let last_tag_id = self.state.columns.last_tag_id();
        let file = match previous {
            _ if content.rows == 0 => None,
            Some(file) if file.content == content && file.last_column_id >= last_tag_id => {
                Some(file)
            }
            _ => {
                self.table.add_uncommitted(&path);
                Some(DataFile {
                    bytes: store.publish(staged)?,
                    last_column_id: self.state.columns.last_id,
                    added_in: self.snapshot,
                    path,
                    content,
                })
            }
        };
        let state = DayState {
            fingerprint,
            field_types,
            file,
        };
        self.state.days.insert(day, state);
        self.refreshed.insert(day);
        Ok(())
    }

    /// Removes the retired columns that have no values. An emptied table keeps its columns, so that queries still run.
    fn finish(mut self) -> TableState {
        if !self.state.is_empty() {
            let mut needed = self.state.used_columns();
            needed.insert(TIME_ID);
            if let Some(measurement) = &self.measurement {
                needed.extend(self.state.columns.set_current(&measurement.columns));
            }
            self.state.columns.retain(&needed);
        }
        self.state
    }
}
