//! `hyperbytedb export --parquet`: exports Parquet files that other programs can read.
//!
//! The exported copy has one file for each measurement and day. Each run takes these steps:
//!
//! 1. Check that the node may change the copy. If another member may have written it last, wait for its points and
//!    list again. Record which exported points may have expired on the node. These are never removed from the copy.
//! 2. Download the days whose points have changed or are gone. Also download the days whose columns no longer fit the
//!    measurement's [`ColumnLayout`], even if they are outside `--start` and `--end`. A download replaces the day's
//!    file, but keeps its expired points.
//! 3. Rewrite the files that do not fit the layout and cannot be downloaded from the node again.
//! 4. Fail if a file still does not fit, for instance because a field's type changed during the run.
//!
//! An export may be killed at any time. So a file's entry is removed from the stored [`ExportState`] before the file
//! is replaced, and added again afterwards.

mod day;
mod layout;
mod listing;
mod merge;
mod owner;
mod rewrite;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use chrono::{DateTime, Utc};
use client::connection::{ConnectionError, encode_parameter};
use client::output::{CommandError, PartialFailure, format_count, print, warn};
use export_formats::{ExportColumn, TimeUnit};
use file_store::CaseConflicts;

use self::day::{DayFile, FILE_NAME, directory_key};
use self::layout::ColumnLayout;
use self::listing::NodeListing;
use self::merge::{RetainedRows, retain_expired_points};
use self::owner::{Claim, Refused};
use self::rewrite::{RewrittenFile, read_columns, rewrite};
use self::state::ExportState;
use super::session::{ExportSession, LastingOutage, NodeChanged};
use super::{ExportCommand, describe_changes};
use crate::store::{FileStore, open_destination};

/// The number of files after which the state is written, so that an interrupted export can resume there.
const CHECKPOINT_FILES: usize = 256;

/// Maps the file key of each day to download to its file and the fingerprint of its points (empty if unknown).
type Downloads = BTreeMap<String, (DayFile, String)>;

/// One run of the command.
struct ExportRun<'a> {
    command: &'a ExportCommand,
    listing: &'a NodeListing,
    store: FileStore,
    state: ExportState,
    claim: Claim,
    /// The database's files in the exported copy, by key. Includes files exported before the database was renamed.
    files: BTreeMap<String, DayFile>,
    /// The node's tags and fields, by the directory of their measurement.
    node_columns: BTreeMap<String, Vec<ExportColumn>>,
    /// The keys of the files that this run has written, with their sizes.
    written: BTreeMap<String, u64>,
    /// The number of files that this run has removed.
    removed_files: u64,
    /// The keys of the files in which this run has kept points that the node no longer has.
    retained: BTreeSet<String>,
    /// The keys of the files for which an error was reported.
    failed: BTreeSet<String>,
}

/// Writes the days that are missing or have changed, and makes the files of each measurement agree on their columns.
///
/// # Errors
/// When the node rejects a request, or the location cannot be written. If one day fails, the others are still written.
pub fn write(
    command: &ExportCommand,
    location: &str,
    config: Option<&Path>,
) -> Result<(), CommandError> {
    let store = open_destination(location, config)?;
    let mut session = ExportSession::open(&command.connection)?;
    let (mut state, mut listing, mut claim) = prepare(command, location, &store, &mut session)?;
    if claim.may_follow_peer && !command.take_over && session.can_wait_for_peers() {
        session.wait_for_peers()?;
        (state, listing, claim) = prepare(command, location, &store, &mut session)?;
    }

    let mut run = ExportRun::new(command, store, state, claim, &listing)?;
    // A dropped measurement must still be removed from the copy.
    if listing.unknown_measurement && !run.files.values().any(|file| command.selects(file)) {
        let name = command.measurement.as_deref().unwrap_or_default();
        return Err(format!("measurement not found: {name}").into());
    }
    let downloads = run.plan_downloads();
    run.download_all(&mut session, downloads)?;
    run.rewrite_mismatched_files()?;

    let bytes = run.written.values().sum();
    let changes = describe_changes(run.written.len() as u64, bytes, run.removed_files);
    print(&format!("{changes}\n"));
    if let Some(first) = run.retained.first() {
        let days = format_count(run.retained.len() as u64, "day");
        warn(&format!(
            "the export retains points of {days} that the node no longer has, because they may have expired rather than \
             been deleted, or were lost with a disk; the first file is {first}"
        ));
    }
    if run.failed.is_empty() {
        return Ok(());
    }
    let days = format_count(run.failed.len() as u64, "day");
    Err(PartialFailure(format!("{days} could not be copied")).into())
}

/// Reads the state of the copy and the node's days, and checks that the node may change the copy. Changes nothing.
fn prepare(
    command: &ExportCommand,
    location: &str,
    store: &FileStore,
    session: &mut ExportSession,
) -> Result<(ExportState, NodeListing, Claim), CommandError> {
    let database = command.database();
    let directory = directory_key(&[database]);
    CaseConflicts::find(store, [&directory])?
        .check(&directory)
        .map_err(|error| PartialFailure(error.to_string()))?;

    let mut state = ExportState::read(store)?;
    let path = format!("{}&format=days", command.request_path());
    let listing: NodeListing = session.get_json(&path)?;

    let created = state
        .databases
        .insert(database.to_string(), listing.created);
    if created.is_some_and(|created| created != listing.created) {
        return Err(format!(
            "{location} holds an export of an earlier database named {database}, which was dropped: export to another location"
        )
        .into());
    }
    state.timestamps.clone_from(&command.timestamps);

    let claim = Claim::new(command, session, &listing, &mut state, store)?;
    Ok((state, listing, claim))
}

impl ExportCommand {
    /// Returns true if the export selects the policy and measurement of a file, whatever its date.
    fn selects(&self, file: &DayFile) -> bool {
        let matches =
            |filter: &Option<String>, name| filter.as_ref().is_none_or(|filter| filter == name);
        matches(&self.retention, &file.policy) && matches(&self.measurement, &file.measurement)
    }

    /// Fetches the expiry cutoff of a file's retention policy, in nanoseconds. Older points may have expired.
    fn fetch_expiry_cutoff(
        &self,
        session: &mut ExportSession,
        file: &DayFile,
    ) -> Result<Option<i64>, CommandError> {
        let database = encode_parameter(self.database());
        let path = format!("/api/v1/export?format=expiry&db={database}");
        let by_policy: BTreeMap<String, i64> = session.get_json(&path)?;
        Ok(by_policy.get(&file.policy).copied())
    }

    /// Returns true if any part of a file's day falls between `--start` and `--end`, which the node has validated.
    fn selects_day(&self, file: &DayFile) -> bool {
        let nanoseconds = |text: &Option<String>| {
            let time = DateTime::parse_from_rfc3339(text.as_ref()?).ok()?;
            time.timestamp_nanos_opt()
        };
        let (start, end) = file.time_range();
        nanoseconds(&self.start).is_none_or(|first| first < end)
            && nanoseconds(&self.end).is_none_or(|last| last >= start)
    }
}

impl<'a> ExportRun<'a> {
    fn new(
        command: &'a ExportCommand,
        store: FileStore,
        mut state: ExportState,
        claim: Claim,
        listing: &'a NodeListing,
    ) -> Result<Self, CommandError> {
        let directories = state.database_directories(command.database(), listing.created);
        let mut files = BTreeMap::new();
        for directory in &directories {
            let directory = directory.trim_end_matches('/');
            store.remove_partial_files(directory, FILE_NAME)?;
            let keys = store.list(directory)?.into_keys();
            files.extend(keys.filter_map(|key| DayFile::from_key(&key).map(|file| (key, file))));
        }

        // Days whose files were removed are downloaded again, if the node still has them.
        state.retain(|key| {
            files.contains_key(key) || !directories.iter().any(|name| key.starts_with(name))
        });

        let now_ns = Utc::now().timestamp_nanos_opt().unwrap_or(i64::MAX);
        for file in files.values() {
            let lifetime = state.policies.get(&file.database);
            let lifetime = lifetime.and_then(|policies| policies.get(&file.policy));
            let drop_cutoff = lifetime
                .and_then(|lifetime| listing.expired_before_drop(&file.policy, *lifetime, now_ns));
            if let Some(before_ns) = drop_cutoff {
                state.record_expiry(file, before_ns);
            }
            if let Some(before_ns) = listing.expired_before(&file.policy) {
                state.record_node_expiry(listing, file, before_ns);
            }
        }

        for file in files.values() {
            state.policies.remove(&file.database);
        }
        state
            .policies
            .insert(command.database().to_string(), listing.policies.clone());

        let node_columns = listing.measurements.iter().map(|measurement| {
            let directory = directory_key(&[
                command.database(),
                &measurement.policy,
                &measurement.measurement,
            ]);
            let columns = [&measurement.other_columns[..], &measurement.columns[..]].concat();
            (directory, columns)
        });

        Ok(Self {
            command,
            listing,
            store,
            state,
            claim,
            files,
            node_columns: node_columns.collect(),
            written: BTreeMap::new(),
            removed_files: 0,
            retained: BTreeSet::new(),
            failed: BTreeSet::new(),
        })
    }

    /// Handles the selected files for days that the node no longer lists. Returns the days to download again because
    /// their points may have been deleted.
    fn plan_unlisted_days(&mut self, is_listed: impl Fn(&str) -> bool) -> Downloads {
        let mut downloads = Downloads::new();
        let is_listing_complete = self.command.start.is_none() && self.command.end.is_none();
        for (key, file) in &self.files {
            if is_listed(key) || !self.command.selects(file) || !self.command.selects_day(file) {
                continue;
            }
            if self.listing.is_warned(file) {
                self.retained.insert(key.clone());
            } else if self.state.expired.contains(key) {
                if self.state.days.remove(key).is_some() {
                    self.retained.insert(key.clone());
                }
            } else if self.state.suspect_cutoff(key) >= Some(file.time_range().1) {
                self.retained.insert(key.clone());
            } else if self.state.days.contains_key(key) {
                downloads.insert(key.clone(), (file.clone(), String::new()));
            } else if is_listing_complete && self.state.expired_before(key).is_none() {
                // The state was lost, so it is unknown whether these points expired or were deleted.
                self.state.record_expiry(file, i64::MAX);
                self.retained.insert(key.clone());
            }
        }
        downloads
    }

    fn plan_downloads(&mut self) -> Downloads {
        let mut downloads = Downloads::new();
        let mut fingerprints = BTreeMap::new();
        for day in &self.listing.days {
            let file = day.file(self.command.database());
            let key = file.key();
            if self.state.days.get(&key) != Some(&day.state) {
                self.state.columns.remove(&key);
                downloads.insert(key.clone(), (file, day.state.clone()));
            }
            fingerprints.insert(key, &day.state);
        }
        downloads.extend(self.plan_unlisted_days(|key| fingerprints.contains_key(key)));
        let unreadable = self.read_footers(|key| !downloads.contains_key(key));
        let mismatches = self
            .find_layout_mismatches()
            .into_iter()
            .flat_map(|(_, keys)| keys);
        for key in mismatches.chain(unreadable.into_keys()) {
            let file = &self.files[&key];
            if self.state.days.contains_key(&key) && self.exists_on_node(file) {
                let fingerprint = fingerprints.get(&key).map(ToString::to_string);
                downloads.insert(key, (file.clone(), fingerprint.unwrap_or_default()));
            }
        }
        downloads
    }

    /// Returns true if the node has listed the columns of a file's measurement.
    fn exists_on_node(&self, file: &DayFile) -> bool {
        self.node_columns
            .contains_key(&file.measurement_directory())
    }

    /// The columns that the node would export now for the measurement in a directory.
    fn current_columns(&self, directory: &str) -> Vec<ExportColumn> {
        let time = ExportColumn::time(match self.command.timestamps.as_str() {
            "ns" => TimeUnit::Nanosecond,
            _ => TimeUnit::Microsecond,
        });
        let tags_and_fields = self.node_columns.get(directory).into_iter().flatten();
        [time].into_iter().chain(tags_and_fields.cloned()).collect()
    }

    /// Reads the columns of each selected file from its footer, unless the state has cached them. Returns the errors
    /// by file key.
    fn read_footers(
        &mut self,
        is_selected: impl Fn(&str) -> bool,
    ) -> BTreeMap<String, CommandError> {
        let mut errors = BTreeMap::new();
        for (key, file) in &self.files {
            let is_cached = self.state.columns.get(key).is_some();
            if is_cached || !self.command.selects(file) || !is_selected(key) {
                continue;
            }
            let current = self.current_columns(&file.measurement_directory());
            let columns = self.store.with_local_file(key, |directory, name| {
                Ok(read_columns(&directory.join(name), &current)?)
            });
            match columns {
                Ok(columns) => self.state.columns.insert(key, &columns),
                Err(error) => drop(errors.insert(key.clone(), error)),
            }
        }
        errors
    }

    /// Returns the column layout of each selected measurement, with the keys of the files that do not fit that layout.
    fn find_layout_mismatches(&self) -> Vec<(ColumnLayout, Vec<String>)> {
        let selected = self.files.values();
        let selected = selected.filter(|file| self.command.selects(file));
        let directories: BTreeSet<_> = selected.map(DayFile::measurement_directory).collect();
        let mismatches = directories.iter().map(|directory| {
            let files = || self.state.columns.in_directory(directory);
            let current = self.current_columns(directory);
            let layout = ColumnLayout::new(current, files().map(|(_, columns)| columns));
            let keys = files().filter(|(_, columns)| !layout.fits(columns));
            let keys = keys.map(|(key, _)| key.clone()).collect();
            (layout, keys)
        });
        mismatches.collect()
    }

    fn download_all(
        &mut self,
        session: &mut ExportSession,
        downloads: Downloads,
    ) -> Result<(), CommandError> {
        let conflicts = CaseConflicts::find(&self.store, downloads.keys())?;
        for key in downloads.keys() {
            self.state.days.insert(key.clone(), String::new());
            self.state.columns.remove(key);
        }
        // After a rename, write the points under the new name before removing them under the old one.
        let mut downloads: Vec<_> = downloads.into_iter().collect();
        downloads.sort_by_key(|(_, (file, _))| !self.exists_on_node(file));
        for (index, (key, (file, fingerprint))) in downloads.into_iter().enumerate() {
            if index % CHECKPOINT_FILES == 0 {
                self.state.write(&self.store)?;
            }
            if let Err(error) = conflicts.check(&key) {
                self.report_failure(key, &error.into());
                continue;
            }

            let is_warned = self.listing.is_warned(&file);
            match self.download(session, &key, file) {
                // The day must be downloaded again once the warning has ended, or the clock is trusted.
                Ok(false) if is_warned || self.state.suspect_cutoff(&key).is_some() => {}
                Ok(true) => drop(self.state.days.insert(key, fingerprint)),
                Ok(false) => drop(self.state.days.remove(&key)),
                Err(error) if ends_run(&error) => return Err(error),
                Err(error) => self.report_failure(key, &error),
            }
        }
        Ok(())
    }

    /// Replaces a day's file with the node's current points plus the expired points of the old file. Removes the file
    /// if no points are left. Returns true if the node has points for that day.
    fn download(
        &mut self,
        session: &mut ExportSession,
        key: &str,
        file: DayFile,
    ) -> Result<bool, CommandError> {
        let current = self.current_columns(&file.measurement_directory());
        let mut has_points = false;
        let mut retained = RetainedRows::Nothing;
        let mut written = None;

        self.store.put(key, &mut |path| {
            has_points = file.database == self.command.database()
                && file.download(session, &self.command.timestamps, path)? > 0;
            self.claim.renew(session, &mut self.state, &self.store)?;

            if self.files.contains_key(key) {
                // Fetch the cutoff after the download, because more points may have expired since the listing.
                if let Some(before_ns) = self.command.fetch_expiry_cutoff(session, &file)? {
                    self.state
                        .record_node_expiry(self.listing, &file, before_ns);
                }
                let whole_day = self.listing.is_warned(&file).then_some(i64::MAX);
                if let Some(before_ns) = whole_day.or(self.state.expired_before(key)) {
                    retained = self.store.with_local_file(key, |directory, name| {
                        let old = directory.join(name);
                        Ok(retain_expired_points(
                            &old, before_ns, path, has_points, &current,
                        )?)
                    })?;
                }
            }

            if has_points || retained == RetainedRows::Partial {
                written = Some((path.metadata()?.len(), read_columns(path, &current)?));
            }
            Ok(written.is_some())
        })?;

        if retained != RetainedRows::Nothing {
            self.retained.insert(key.to_string());
        }
        if let Some((size, columns)) = written {
            self.state.columns.insert(key, &columns);
            self.files.insert(key.to_string(), file);
            self.written.insert(key.to_string(), size);
        } else if retained == RetainedRows::Nothing && self.files.contains_key(key) {
            self.store.remove(key)?;
            self.files.remove(key);
            self.removed_files += 1;
        }
        Ok(has_points)
    }

    /// Rewrites the files that still do not fit their measurement's column layout, and saves the state.
    fn rewrite_mismatched_files(&mut self) -> Result<(), CommandError> {
        for (key, error) in self.read_footers(|_| true) {
            self.report_failure(key, &error);
        }
        let mut rewrites = Vec::new();
        let mismatches = self.find_layout_mismatches();
        for (layout, keys) in &mismatches {
            for key in keys {
                let is_from_node = self.written.contains_key(key) && !self.retained.contains(key);
                if is_from_node && self.exists_on_node(&self.files[key]) {
                    let error = "its schema differs from that of other days, because the measurement changed \
                                 during the export; run the command again";
                    self.report_failure(key.clone(), &error.into());
                } else if let Some(columns) = self.state.columns.get(key) {
                    rewrites.push((key, columns.to_vec(), layout));
                    self.state.columns.remove(key);
                }
            }
        }
        if !rewrites.is_empty() {
            self.state.write(&self.store)?;
        }
        for (key, columns, layout) in rewrites {
            if let Err(error) = self.rewrite_file(key, &columns, layout) {
                let error = format!("its schema differs from that of other days: {error}");
                self.report_failure(key.clone(), &error.into());
            }
        }
        self.state.write(&self.store)
    }

    fn rewrite_file(
        &mut self,
        key: &str,
        columns: &[ExportColumn],
        layout: &ColumnLayout,
    ) -> Result<(), CommandError> {
        let mut rewritten = RewrittenFile::default();
        let mut size = 0;
        self.store.put(key, &mut |path| {
            rewritten = self.store.with_local_file(key, |directory, name| {
                Ok(rewrite(&directory.join(name), columns, layout, path)?)
            })?;
            size = path.metadata()?.len();
            Ok(true)
        })?;
        for column in &rewritten.new_fallbacks {
            warn(&format!(
                "{key}: the values of {} cannot be converted to its new type, and are now in the column {}",
                column.source.key(),
                column.name
            ));
        }
        self.state.columns.insert(key, &rewritten.columns);
        self.written.insert(key.to_string(), size);
        Ok(())
    }

    fn report_failure(&mut self, key: String, error: &CommandError) {
        warn(&format!("{key}: {error}"));
        self.failed.insert(key);
    }
}

fn ends_run(error: &CommandError) -> bool {
    let is_unreachable = matches!(
        error.downcast_ref(),
        Some(ConnectionError::Unreachable { .. } | ConnectionError::WrongServer { .. })
    );
    is_unreachable
        || error.is::<LastingOutage>()
        || error.is::<Refused>()
        || error.is::<NodeChanged>()
}
