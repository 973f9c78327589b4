//! `hyperbytedb export --parquet`: a copy for programs that do not know HyperbyteDB.
//!
//! The copy has a file for each measurement and day. An export
//!
//! 1. removes the days that were deleted in the node, and marks those that expire there, which the copy keeps;
//! 2. downloads the days whose points have changed, and those whose columns no longer fit the measurement's
//!    [`Layout`], even outside of `--start` and `--end`;
//! 3. rewrites the files that do not fit and that the node cannot supply;
//! 4. fails if a file still does not fit, for instance because a type changed meanwhile.
//!
//! An export may be killed at any time. So the stored [`CopyState`] forgets what it knows of a file before the file is
//! replaced, and learns it again afterwards.

mod day;
mod layout;
mod listing;
mod rewrite;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use bytes::Bytes;
use chrono::Utc;
use hyper::Method;
use node::export::{ExportColumn, TimeUnit};

use self::day::{DayFile, directory_key};
use self::layout::Layout;
use self::listing::NodeListing;
use self::rewrite::{RewrittenFile, read_columns, rewrite};
use self::state::CopyState;
use super::{Export, LIMIT};
use crate::connection::{ConnectionError, Session};
use crate::output::{Failed, Partly, bytes, count, print, warn};
use crate::store::Store;

/// The number of files after which the state is written, so that an interrupted export can resume there.
const CHECKPOINT_FILES: usize = 256;

/// Days to download by key, with the state of their points; empty if it is unknown.
type Downloads = BTreeMap<String, (DayFile, String)>;

/// One run of the command.
struct CopyUpdate<'a> {
    export: &'a Export,
    store: Store,
    state: CopyState,
    /// The files of the database that exist in the copy, by key.
    files: BTreeMap<String, DayFile>,
    /// The node's tags and fields, by the directory of their measurement.
    node_columns: BTreeMap<String, Vec<ExportColumn>>,
    /// The keys of the files that this run has written, with their sizes.
    written: BTreeMap<String, u64>,
    /// The keys of the files for which an error was reported.
    failed: BTreeSet<String>,
}

/// Writes the days that are missing or have changed, and makes the files of each measurement agree on their columns.
///
/// # Errors
/// When the node refuses, or the location cannot be written. If a single day fails, the others are still written.
pub fn write(export: &Export, location: &str, config: Option<&Path>) -> Result<(), Failed> {
    let store = Store::open(location, config)?;
    let mut state = CopyState::read(&store)?;
    let mut session = export.connection.session()?;
    let path = format!("{}&format=days", export.request());
    let reply = session.send(Method::GET, &path, "", Bytes::new(), LIMIT)?;
    let body = session.accepted(reply)?;
    let listing: NodeListing = serde_json::from_slice(&session.read_whole(body)?)?;
    let database = &export.database;
    let created = state.databases.insert(database.clone(), listing.created);
    if created.is_some_and(|created| created != listing.created) {
        return Err(format!(
            "{location} has days of a database {database} that is gone; this is another one: export it to another place"
        )
        .into());
    }
    state.timestamps.clone_from(&export.timestamps);

    let short_policies = listing.too_short_policies(Utc::now().date_naive());
    let mut update = CopyUpdate::new(export, store, state, &listing)?;
    update.forget_missing_days(&listing)?;
    let mut downloads = update.plan_downloads(&listing);
    downloads.retain(|_, (file, _)| !short_policies.contains(&file.policy.as_str()));
    update.download_all(&mut session, downloads)?;
    update.rewrite_misfits()?;

    let files = count(update.written.len() as u64, "file");
    let size = bytes(update.written.values().sum());
    print(&format!("{files}, {size}\n"));
    for policy in &short_policies {
        warn(&format!(
            "{policy} keeps its points for less than two days: whole days cannot be exported"
        ));
    }
    if update.failed.is_empty() && short_policies.is_empty() {
        return Ok(());
    }
    let days = count(update.failed.len() as u64, "day");
    Err(Partly(format!("{days} could not be copied")).into())
}

impl Export {
    /// Returns true if the export selects the measurement of a file, whatever its date.
    fn selects_measurement(&self, file: &DayFile) -> bool {
        let matches =
            |wanted: &Option<String>, name| wanted.as_ref().is_none_or(|wanted| wanted == name);
        self.database == file.database
            && matches(&self.retention, &file.policy)
            && matches(&self.measurement, &file.measurement)
    }
}

impl<'a> CopyUpdate<'a> {
    fn new(
        export: &'a Export,
        store: Store,
        mut state: CopyState,
        listing: &NodeListing,
    ) -> Result<Self, Failed> {
        let directory = directory_key(&[&export.database]);
        let keys = store.list(directory.trim_end_matches('/'))?.into_keys();
        let files: BTreeMap<_, _> = keys
            .filter_map(|key| DayFile::from_key(&key).map(|file| (key, file)))
            .collect();
        let may_exist = |key: &str| !key.starts_with(&directory) || files.contains_key(key);
        state.columns.retain(may_exist);
        let node_columns = listing.measurements.iter().map(|listed| {
            let directory = directory_key(&[&export.database, &listed.policy, &listed.measurement]);
            (directory, listed.columns.clone())
        });
        Ok(Self {
            export,
            store,
            state,
            files,
            node_columns: node_columns.collect(),
            written: BTreeMap::new(),
            failed: BTreeSet::new(),
        })
    }

    /// Removes the days whose points were deleted. Marks days that expire, so that the points left in the node do not
    /// replace the complete copy.
    fn forget_missing_days(&mut self, listing: &NodeListing) -> Result<(), Failed> {
        let export = self.export;
        let expired = self.files.iter();
        let expired = expired.filter(|(_, file)| listing.has_expired(file));
        let expired = expired.map(|(key, _)| key.clone());
        self.state.expired.extend(expired);
        let days = listing.days.iter();
        let listed: BTreeSet<_> = days.map(|day| day.file(&export.database).key()).collect();
        let selects_all_days = export.start.is_none() && export.end.is_none();
        for (key, points) in self.state.days.clone() {
            let file = DayFile::from_key(&key).filter(|file| file.database == export.database);
            let Some(file) = file else {
                continue;
            };
            if listing.has_expired(&file) {
                self.state.days.remove(&key);
                // Otherwise the day was only planned, and what is left of it can still be copied.
                if !points.is_empty() {
                    self.state.expired.insert(key);
                }
            } else if self.state.expired.contains(&key) {
                self.state.days.remove(&key);
            } else if selects_all_days
                && export.selects_measurement(&file)
                && !listed.contains(&key)
            {
                self.remove_file(&key)?;
                self.state.days.remove(&key);
            }
        }
        Ok(())
    }

    fn remove_file(&mut self, key: &str) -> Result<(), Failed> {
        self.store.remove(key)?;
        self.files.remove(key);
        self.state.columns.remove(key);
        Ok(())
    }

    fn plan_downloads(&mut self, listing: &NodeListing) -> Downloads {
        let mut downloads = Downloads::new();
        let mut listed_states = BTreeMap::new();
        for day in &listing.days {
            let file = day.file(&self.export.database);
            let key = file.key();
            if !self.state.expired.contains(&key) && self.state.days.get(&key) != Some(&day.state) {
                self.state.columns.remove(&key);
                downloads.insert(key.clone(), (file, day.state.clone()));
            }
            listed_states.insert(key, &day.state);
        }
        let unreadable = self.read_footers(|key| !downloads.contains_key(key));
        let misfits = self.misfits().into_iter().flat_map(|(_, keys)| keys);
        for key in misfits.chain(unreadable.into_keys()) {
            let file = &self.files[&key];
            if self.state.days.contains_key(&key) && self.is_in_node(file) {
                let points = listed_states.get(&key).map(ToString::to_string);
                downloads.insert(key, (file.clone(), points.unwrap_or_default()));
            }
        }
        downloads
    }

    /// Returns true if the node has listed the columns of a file's measurement.
    fn is_in_node(&self, file: &DayFile) -> bool {
        self.node_columns
            .contains_key(&file.measurement_directory())
    }

    /// The columns of a file that the node writes now for the measurement in a directory.
    fn current_columns(&self, directory: &str) -> Vec<ExportColumn> {
        let time = ExportColumn::time(match self.export.timestamps.as_str() {
            "ns" => TimeUnit::Nanosecond,
            _ => TimeUnit::Microsecond,
        });
        let others = self.node_columns.get(directory).into_iter().flatten();
        [time].into_iter().chain(others.cloned()).collect()
    }

    /// Reads the columns of the wanted files that the state does not know. Returns the errors by key.
    fn read_footers(&mut self, is_wanted: impl Fn(&str) -> bool) -> BTreeMap<String, Failed> {
        let mut errors = BTreeMap::new();
        for (key, file) in &self.files {
            let is_known = self.state.columns.get(key).is_some();
            if is_known || !self.export.selects_measurement(file) || !is_wanted(key) {
                continue;
            }
            let current = self.current_columns(&file.measurement_directory());
            let columns = self.store.look(key, |directory, name| {
                Ok(read_columns(&directory.join(name), &current)?)
            });
            match columns {
                Ok(columns) => self.state.columns.insert(key, &columns),
                Err(error) => drop(errors.insert(key.clone(), error)),
            }
        }
        errors
    }

    /// The layouts of the selected measurements, each with the keys of the files that do not fit it.
    fn misfits(&self) -> Vec<(Layout, Vec<String>)> {
        let selected = self.files.values();
        let selected = selected.filter(|file| self.export.selects_measurement(file));
        let directories: BTreeSet<_> = selected.map(DayFile::measurement_directory).collect();
        let misfits = directories.iter().map(|directory| {
            let files = || self.state.columns.below(directory);
            let current = self.current_columns(directory);
            let layout = Layout::new(current, files().map(|(_, columns)| columns));
            let keys = files().filter(|(_, columns)| !layout.fits(columns));
            let keys = keys.map(|(key, _)| key.clone()).collect();
            (layout, keys)
        });
        misfits.collect()
    }

    fn download_all(&mut self, session: &mut Session, downloads: Downloads) -> Result<(), Failed> {
        for key in downloads.keys() {
            self.state.days.insert(key.clone(), String::new());
            self.state.columns.remove(key);
        }
        for (index, (key, (file, points))) in downloads.into_iter().enumerate() {
            if index % CHECKPOINT_FILES == 0 {
                self.state.write(&self.store)?;
            }
            match self.download(session, &key, file) {
                Ok(()) => drop(self.state.days.insert(key, points)),
                Err(error) if is_unreachable(&error) => return Err(error),
                Err(error) => self.report(key, &error),
            }
        }
        Ok(())
    }

    /// Writes the points of a day, or removes its file if there are none.
    fn download(&mut self, session: &mut Session, key: &str, file: DayFile) -> Result<(), Failed> {
        let current = self.current_columns(&file.measurement_directory());
        let mut downloaded = None;
        self.store.put(key, &mut |path| {
            let size = file.download(session, &self.export.timestamps, path)?;
            if size > 0 {
                downloaded = Some((size, read_columns(path, &current)?));
            }
            Ok(size > 0)
        })?;
        let Some((size, columns)) = downloaded else {
            return self.remove_file(key);
        };
        self.state.columns.insert(key, &columns);
        self.files.insert(key.to_string(), file);
        self.written.insert(key.to_string(), size);
        Ok(())
    }

    /// Rewrites the files that still do not fit, and stores the state.
    fn rewrite_misfits(&mut self) -> Result<(), Failed> {
        for (key, error) in self.read_footers(|_| true) {
            self.report(key, &error);
        }
        let mut rewrites = Vec::new();
        let misfits = self.misfits();
        for (layout, keys) in &misfits {
            for key in keys {
                if self.written.contains_key(key) && self.is_in_node(&self.files[key]) {
                    let error = "its columns disagree with those of other days, because the measurement changed \
                                 during the export; run the command again";
                    self.report(key.clone(), &error.into());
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
                let error = format!("its columns disagree with those of other days: {error}");
                self.report(key.clone(), &error.into());
            }
        }
        self.state.write(&self.store)
    }

    fn rewrite_file(
        &mut self,
        key: &str,
        columns: &[ExportColumn],
        layout: &Layout,
    ) -> Result<(), Failed> {
        let (mut rewritten, mut size) = (RewrittenFile::default(), 0);
        self.store.put(key, &mut |path| {
            rewritten = self.store.look(key, |directory, name| {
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

    fn report(&mut self, key: String, error: &Failed) {
        warn(&format!("{key}: {error}"));
        self.failed.insert(key);
    }
}

fn is_unreachable(error: &Failed) -> bool {
    matches!(
        error.downcast_ref(),
        Some(ConnectionError::Unreachable { .. })
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    fn export(more: &[&str]) -> Export {
        #[derive(Parser)]
        struct Command {
            #[command(flatten)]
            export: Export,
        }
        let required = ["x", "--parquet", "--to", "p", "--database", "a b"];
        Command::parse_from([&required[..], more].concat()).export
    }

    #[test]
    fn unlisted_day_is_removed_unless_expired_or_not_selected() {
        let key = |policy, date| directory_key(&["a b", policy, "m", date]) + "points.parquet";
        let listing = NodeListing {
            kept_since: [("r".into(), Some("2026-01-05".into())), ("s".into(), None)].into(),
            ..NodeListing::default()
        };
        let directory = tempfile::tempdir().unwrap();
        // Policy `t` was dropped together with its points.
        let keys = [
            key("r", "2026-01-06"),
            key("r", "2026-01-05"),
            key("s", "1970-01-01"),
            key("t", "1970-01-01"),
        ];
        let remaining_days = |more: &[&str]| {
            let days = keys.iter().map(|key| (key.clone(), "1-1 ".to_string()));
            let state = CopyState {
                days: days.collect(),
                ..CopyState::default()
            };
            let (export, store) = (export(more), Store::Directory(directory.path().into()));
            let mut update = CopyUpdate::new(&export, store, state, &listing).unwrap();
            update.forget_missing_days(&listing).unwrap();
            assert_eq!(update.state.expired, [keys[1].clone()].into());
            update.state.days.len()
        };
        assert_eq!(remaining_days(&[]), 0);
        assert_eq!(remaining_days(&["--retention", "s"]), 2);
        assert_eq!(remaining_days(&["--measurement", "n"]), 3);
        assert_eq!(remaining_days(&["--start", "2026-01-07T00:00:00Z"]), 3);
    }
}
