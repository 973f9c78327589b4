//! Brings one table up to date: finds the days that differ from the node, writes their files, and commits them together.

use std::collections::BTreeSet;

use ownership::Basis;
use uuid::Uuid;

use crate::catalog::CatalogEntry;
use crate::columns::{FieldTypes, TIME_ID};
use crate::commit::{Location, StoredTable};
use crate::day::{BuiltDay, DayBuilder, PreviousFile};
use crate::export::{ExportOptions, ExportReport};
use crate::layout::{TableDirectory, unique_data_path};
use crate::retention::{Succession, check_owner, is_before, update_provenance};
use crate::source::{MeasurementInfo, Source, TableName};
use crate::state::{DataFile, DayState, SnapshotId, TableState};
use crate::{IcebergError, Result};

/// A tag or a type that appears during a pass makes the days before it stale again.
const MAX_PASSES: usize = 5;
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
    succession: Succession,
    /// The current cutoff of the policy from which the table's points came.
    cutoff_ns: i64,
    /// See [`crate::TableListing::warned_days`].
    warned_days: Vec<(i64, i64)>,
    /// The days that this run has read. Later writes to them wait for the next run.
    refreshed: BTreeSet<i64>,
}

/// Exports the table in a directory. `name` is its name if the node has it. Returns its entry, unless it is gone.
pub fn export_table(
    source: &mut dyn Source,
    location: &Location<'_>,
    directory: &TableDirectory,
    name: Option<&TableName>,
    options: &ExportOptions,
    report: &mut ExportReport,
) -> Result<Option<CatalogEntry>> {
    let Some(mut table) = StoredTable::open(location, directory, name.is_some())? else {
        return Ok(None);
    };
    let result = update(source, &mut table, name, options, report);
    match &result {
        Err(IcebergError::Store(error)) if error.is_unreachable() => {}
        _ => table.discard_uncommitted(),
    }
    let is_exported = result?;
    table.clean_up()?;
    if !is_exported {
        return Err(IcebergError::EarlierDatabase);
    }
    let state = table.latest.map(|latest| latest.state);
    let Some(state) = state.filter(|state| !state.is_obsolete()) else {
        return Ok(None);
    };
    report.tables += u64::from(!state.is_empty());
    Ok(Some(CatalogEntry::new(state)))
}

/// Returns true if [`export_table`] may take a table over from another member of the node's cluster.
pub fn may_take_over_from_peer(
    source: &mut dyn Source,
    location: &Location<'_>,
    directory: &TableDirectory,
    name: Option<&TableName>,
) -> Result<bool> {
    let table = StoredTable::open(location, directory, name.is_some())?;
    let Some(latest) = table.and_then(|table| table.latest) else {
        return Ok(false);
    };

    let name = name.unwrap_or(&latest.state.name);
    let was_moved_away = TableDirectory::new(name) != *directory;
    if was_moved_away {
        return Ok(false);
    }

    let provenance = &latest.state.provenance;
    let listing = source.describe(name, Some(provenance.database_created), provenance.mark())?;
    let verdict = check_owner(&latest.state, &listing, false);
    Ok(verdict.is_ok_and(Basis::may_follow_peer))
}

/// Commits the node's points. Returns false if they must not be exported; see [`Succession::Blocked`].
fn update(
    source: &mut dyn Source,
    table: &mut StoredTable<'_>,
    name: Option<&TableName>,
    options: &ExportOptions,
    report: &mut ExportReport,
) -> Result<bool> {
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
            return table.commit(nameless, snapshot, options.keep).map(|_| true);
        }
    };
    match name {
        // The operator may have moved the directory here, to keep its expired points after a rename.
        Some(name) => state.name = name.clone(),
        // The operator has moved the directory away, as several errors advise, so leave it unchanged.
        None if TableDirectory::new(&state.name) != *table.directory => {
            (table.latest, table.files) = Default::default();
            return Ok(true);
        }
        None => {}
    }
    let created = (table.latest.as_ref()).map(|_| state.provenance.database_created);
    let listing = source.describe(&state.name, created, state.provenance.mark())?;
    let basis = check_owner(&state, &listing, options.take_over)?;
    if basis == Basis::Peer && options.expects_no_peer {
        return Err(IcebergError::ConcurrentExport);
    }

    let succession = update_provenance(&mut state, &listing);
    let is_allowed = succession != Succession::Blocked;
    let mut export = TableExport {
        cutoff_ns: match succession {
            Succession::NewPolicy => i64::MIN,
            _ => state.provenance.cutoff_ns(listing.now_ns),
        },
        succession,
        measurement: if is_allowed {
            listing.measurement
        } else {
            None
        },
        warned_days: listing.warned_days,
        refreshed: BTreeSet::new(),
        source,
        table,
        state,
        snapshot,
    };
    let warnings = export.forget_missing_files()?;
    export.refresh_days()?;
    let mut state = export.state;

    let previous = table.latest.as_ref().map(|latest| &latest.state);
    let removed_files = previous.map_or(0, |previous| count_removed_files(previous, &state));
    // A newer mark alone is worth no commit, and would let an idle clone lock the original out.
    if basis != Basis::Continues || previous != Some(&state) {
        state.provenance.writer = Some(listing.history.writer);
        renew_mark(source, &mut state)?;
    }

    let added = state.data_files().filter(|file| file.added_in == snapshot);
    let sizes: Vec<u64> = added.map(|file| file.bytes).collect();
    report.changed_tables += u64::from(table.commit(state, snapshot, options.keep)?);
    report.files += sizes.len() as u64;
    report.bytes += sizes.iter().sum::<u64>();
    report.removed_files += removed_files;
    report.warnings.extend(warnings);
    Ok(is_allowed)
}

/// Records a mark that covers the days which were read after the listing. Fails if the node was replaced meanwhile.
fn renew_mark(source: &mut dyn Source, state: &mut TableState) -> Result<()> {
    let created = state.provenance.database_created;
    let listing = source.describe(&state.name, Some(created), state.provenance.mark())?;
    check_owner(state, &listing, false)?;
    state.provenance.writer = Some(listing.history.writer);
    Ok(())
}

/// The number of days that had a file, and no longer have one.
fn count_removed_files(before: &TableState, after: &TableState) -> u64 {
    let has_file = |state: &TableState, day| {
        state
            .days
            .get(day)
            .is_some_and(|day: &DayState| day.file.is_some())
    };
    let days = before.days.keys();
    days.filter(|day| has_file(before, *day) && !has_file(after, *day))
        .count() as u64
}

impl TableExport<'_, '_> {
    /// Forgets the days whose files are missing or truncated, so that the node supplies them again. Returns a warning
    /// for each day with expired points that the operator has given up by emptying its file.
    fn forget_missing_files(&mut self) -> Result<Vec<String>> {
        let mut warnings = Vec::new();
        let mut lost = Vec::new();
        for (day, state) in &self.state.days {
            let Some(file) = &state.file else { continue };
            let bytes = self.table.files.get(&file.path);
            if bytes == Some(&file.bytes) {
                continue;
            }
            if state.has_expired_points(self.cutoff_ns) {
                let key = self.table.directory.key(&file.path);
                if bytes != Some(&0) {
                    return Err(IcebergError::ExpiredPointsLost(key));
                }
                warnings.push(format!(
                    "{key} is empty, so the table no longer has the expired points of that day"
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
        for _ in 0..MAX_PASSES {
            self.remove_deleted_days();
            self.update_columns();
            let stale = self.stale_days();
            if stale.is_empty() {
                return Ok(());
            }
            stale.into_iter().try_for_each(|day| self.refresh(day))?;
        }
        Err(IcebergError::MeasurementChanged)
    }

    /// The time before which a day's points stay for now, even if the node lacks them.
    fn cutoff_ns(&self, day: i64) -> i64 {
        let mut warned = self.warned_days.iter();
        if warned.any(|(first, last)| (*first..=*last).contains(&day)) {
            return i64::MAX;
        }
        self.cutoff_ns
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
            self.node_fingerprint(*day).is_some() || state.has_expired_points(self.cutoff_ns(*day))
        });
        self.state.days = days;
    }

    /// Keeps the node's columns and those that expired points use. Without a measurement, the columns stay as they are.
    fn update_columns(&mut self) {
        let Some(measurement) = &self.measurement else {
            return;
        };
        let mut needed = BTreeSet::from([TIME_ID]);
        needed.extend(self.state.columns.set_current(&measurement.columns));
        let days = self.state.days.iter();
        let expired = days.filter(|(day, state)| state.has_expired_points(self.cutoff_ns(**day)));
        for file in expired.filter_map(|(_, state)| state.file.as_ref()) {
            needed.extend(file.content.used_columns.ids());
        }
        self.state.columns.retain(&needed);
    }

    fn stale_days(&self) -> BTreeSet<i64> {
        let field_types = self.field_types();
        let fits_columns = self.state.columns.file_check();
        let is_stale = |day: &i64| {
            let Some(state) = self.state.days.get(day) else {
                return true;
            };
            let file = state.file.as_ref();
            let cutoff_ns = state.cutoff_ns(self.cutoff_ns(*day));
            let differs = match self.node_fingerprint(*day) {
                Some(fingerprint) => {
                    let used = file.map(|file| &file.content.used_columns);
                    (state.fingerprint != Some(fingerprint) && !self.refreshed.contains(day))
                        || used.is_some_and(|used| field_types.hash(used) != state.field_types)
                }
                None => file.is_some_and(|file| !is_before(file.content.max_time_us, cutoff_ns)),
            };
            differs || file.is_some_and(|file| !fits_columns(&file.columns))
        };
        let node_days = self.measurement.iter().flat_map(|info| info.days.keys());
        let days = node_days.chain(self.state.days.keys()).copied();
        days.filter(is_stale).collect()
    }

    /// Builds a day's file, and stores it unless the table already has the same rows.
    fn refresh(&mut self, day: i64) -> Result<()> {
        let path = unique_data_path(self.snapshot.sequence_number, day);
        let store = self.table.store;
        let directory = self.table.directory;
        let staged = store.stage(&directory.key(&path))?;

        let old_state = self.state.days.remove(&day).unwrap_or_default();
        let cutoff_ns = old_state.cutoff_ns(self.cutoff_ns(day));
        let previous = old_state.file;
        let is_on_node = self.node_fingerprint(day).is_some();

        let mut builder = DayBuilder::new(
            &mut self.state.columns,
            &staged,
            previous.as_ref().map(|file| PreviousFile {
                key: directory.key(&file.path),
                content: &file.content,
                is_from_same_policy: self.succession != Succession::NewPolicy,
            }),
            self.measurement.as_ref().map(|info| info.identity),
            cutoff_ns,
        );
        if is_on_node {
            self.source.scan(&self.state.name, day, &mut builder)?;
        }

        let BuiltDay {
            content,
            columns,
            fingerprint,
            node_columns,
        } = builder.finish(store)?;
        if let (Some(measurement), Some(scanned)) = (&mut self.measurement, node_columns) {
            measurement.columns = scanned;
        }

        let field_types = self.field_types().hash(&content.used_columns);
        let fits_columns = self.state.columns.file_check();
        let file = match previous {
            _ if content.rows == 0 => None,
            Some(file) if file.content == content && fits_columns(&file.columns) => Some(file),
            _ => {
                self.table.add_uncommitted(&path)?;
                Some(DataFile {
                    bytes: store.publish(staged)?,
                    columns,
                    added_in: self.snapshot,
                    path,
                    content,
                })
            }
        };

        let state = DayState {
            fingerprint,
            field_types,
            expired_before_ns: old_state.expired_before_ns,
            file,
        };
        self.state.days.insert(day, state);
        self.refreshed.insert(day);
        Ok(())
    }
}
