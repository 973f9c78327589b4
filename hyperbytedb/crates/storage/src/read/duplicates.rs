//! Spares readers the merge of sources that overlap in time but have no point in common. That is the usual case: clients
//! write side by side, so each flush ends with some times that the next one begins with.

use crate::error::{Result, StorageError};
use crate::long_work;
use crate::read::view::ReadView;
use crate::rows::Rows;
use crate::series::SeriesId;
use crate::table::overlaps::{Overlap, SourceId};

/// The maximum number of rows that one reader examines; it cannot be cancelled meanwhile.
const EXAMINED_ROWS_MAX: u64 = 8_000_000;

impl ReadView {
    /// Removes the windows in which an earlier reader has found no point twice.
    pub fn skip_known_overlaps(&mut self) {
        let has_duplicates =
            |time: &(i64, i64)| self.table.overlaps.has_duplicates(&self.overlap(*time));
        let left = self
            .overlaps
            .iter()
            .copied()
            .filter(|time| has_duplicates(time) != Some(false));
        self.set_overlaps(left.collect());
    }

    /// Finds out for all readers whether a point occurs twice in the overlaps. For a reader of all rows that takes less
    /// time than merging them, since it reads no values. A view of only some series examines nothing. `check` is called
    /// with the number of rows before they are read.
    ///
    /// # Errors
    /// When a file is missing or damaged, or `check` fails.
    pub fn examine_overlaps<E: From<StorageError>>(
        &self,
        check: impl Fn(u64) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        if self.selection().is_some() {
            return Ok(());
        }
        let mut examined = 0;
        for time in &self.overlaps {
            let (overlap, (_, rows)) = (self.overlap(*time), self.extent(*time));
            if examined + rows <= EXAMINED_ROWS_MAX
                && self.table.overlaps.has_duplicates(&overlap).is_none()
            {
                examined += rows;
                check(examined)?;
                self.table
                    .overlaps
                    .note(overlap, self.has_duplicates(*time)?);
            }
        }
        Ok(())
    }

    fn overlap(&self, time: (i64, i64)) -> Overlap {
        let files = self.files_within(time).map(|file| SourceId::File(file.id));
        let runs = self.runs_within(time).map(|run| SourceId::Run(run.id));
        let mut sources: Vec<SourceId> = files.chain(runs).collect();
        sources.sort_unstable();
        Overlap { time, sources }
    }

    fn has_duplicates(&self, time: (i64, i64)) -> Result<bool> {
        for slice in self.slices_of(&[time]) {
            long_work::yield_if_due();
            if have_common_point(&self.read_slice(slice, &[])?) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn have_common_point(sources: &[impl AsRef<Rows>]) -> bool {
    let mut stretches: Vec<(SeriesId, &[i64])> = Vec::new();
    for rows in sources.iter().map(AsRef::as_ref) {
        stretches.extend(
            rows.by_series()
                .map(|(series, range)| (series, &rows.times[range])),
        );
    }
    stretches.sort_by_key(|(series, _)| *series);
    let mut times: Vec<i64> = Vec::new();
    let mut shared = stretches
        .chunk_by(|a, b| a.0 == b.0)
        .filter(|of_series| of_series.len() > 1);
    shared.any(|of_series| {
        times.clear();
        times.extend(of_series.iter().flat_map(|(_, own)| *own));
        // The stable sort takes advantage of the sorted stretches.
        times.sort();
        times.windows(2).any(|pair| pair[0] == pair[1])
    })
}
