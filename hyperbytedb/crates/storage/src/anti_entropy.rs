//! The data that replicas compare with each other, and exchange where they differ.
//!
//! Anti-entropy compares sums over the values of a measurement, hour by hour: nodes with the same values have the same
//! sums, however their data is split into files. The sums cover the values that readers see, with their versions, and
//! only those in files: points in memory are on their way to the other nodes anyway, and their hours are reported as
//! busy. Sums of unchanged files are cached; the sums of files that have their hours to themselves are also kept in the
//! catalog.

mod cells;
mod kept;
mod rows;
mod spans;

pub use cells::{Cell, DigestQuery};
pub(crate) use cells::{busy_hours, cells, series_digests};
pub(crate) use rows::{batch_of, visit_points, visit_rows};

use std::sync::Arc;

use crate::catalog::record::ColumnDef;
use crate::digest::HOUR_NS;
use crate::error::Result;
use crate::files::FileHandle;
use crate::quarantine;
use crate::read::series_walk::{KeyTest, SeriesWalk, Walk};
use crate::rows::retyped::Retyped;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

/// The approximate number of rows that are read at once, and the bytes of memory they may take.
pub(crate) const PORTION: (u64, u64) = (1 << 16, 16 << 20);

/// The nanoseconds from the beginning of the first hour to the end of the last.
fn time_of(hours: (i64, i64)) -> (i64, i64) {
    let end = hours.1.saturating_add(1).saturating_mul(HOUR_NS);
    (hours.0.saturating_mul(HOUR_NS), end.saturating_sub(1))
}

/// The files of a measurement at one moment.
pub(crate) struct Compared<'a> {
    state: &'a EngineState,
    table: &'a Table,
    files: Vec<Arc<FileHandle>>,
    columns: Vec<ColumnDef>,
    /// For exports. Nodes compare and exchange values as they were written.
    retyped: Retyped,
    tombstones: Vec<Arc<DatabaseTombstone>>,
}

impl<'a> Compared<'a> {
    pub fn new(table: &'a Table, state: &'a EngineState) -> Self {
        let inner = table.read();
        let concerns = |stone: &Arc<DatabaseTombstone>| {
            let mut files = inner.files.iter();
            files.any(|file| stone.concerns_file(file))
        };
        let stones = inner.tombstones.iter().map(|held| held.stone.clone());
        let (columns, retyped) = inner.read_columns();
        Self {
            state,
            table,
            files: inner.files.clone(),
            columns,
            retyped,
            tombstones: stones.filter(concerns).collect(),
        }
    }

    /// Walks over the rows of `files` in a range of time (nanoseconds, both ends included).
    fn walk<'w>(
        &'w self,
        files: &'w [Arc<FileHandle>],
        time: (i64, i64),
        wants: Option<KeyTest<'w>>,
    ) -> Result<SeriesWalk<'w>> {
        SeriesWalk::new(Walk {
            data: &self.state.data,
            files,
            runs: &[],
            wants,
            columns: &self.columns,
            tombstones: &self.tombstones,
            time,
            rows_max: PORTION.0,
            bytes_max: PORTION.1,
        })
    }

    /// Fails when one of the files is damaged: otherwise a wrong value would spread to other nodes.
    fn verify(&self, files: &[Arc<FileHandle>]) -> Result<()> {
        let mut files = files.iter();
        files.try_for_each(|file| quarantine::verify(self.state, file))
    }

    /// The files that may have rows in a range of time.
    fn files_within(&self, time: (i64, i64)) -> Vec<Arc<FileHandle>> {
        let meets = |file: &&Arc<FileHandle>| file.min_time <= time.1 && file.max_time >= time.0;
        self.files.iter().filter(meets).cloned().collect()
    }
}
