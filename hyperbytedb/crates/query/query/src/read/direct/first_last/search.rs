//! Searches a part of a source for the first or last value of each series in each column.
//!
//! One row of each series is usually enough. Otherwise the search goes on in growing steps, and only for the series and
//! columns that still lack a value. Its cost thus depends on the age of the values, not on the size of the source. If a
//! series never has a number field that other series of its file have, its pages of nulls are skipped.

use std::collections::BTreeMap;

use storage::{ColumnId, ReadView, Rows, SeriesSet};

use super::found::SettledValues;
use super::{SeriesEnd, has_all_values};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::direct::pieces::RowVisitor;
use crate::read::direct::source_part::SourcePart;
use crate::read::direct::units::ScanUnits;

/// The rows of each series in the second step.
const SECOND_STEP_ROWS: u64 = 128;
/// Each further step reads this many times the rows of the one before.
const GROWTH_FACTOR: u64 = 4;

/// Some values, given by their columns and series.
type SeriesByColumn = BTreeMap<ColumnId, SeriesSet>;

/// The search in one source.
pub struct ValueSearch<'a> {
    pub units: &'a ScanUnits,
    pub view: &'a ReadView,
    pub end: SeriesEnd,
    pub columns: &'a [ColumnId],
    pub settled: &'a SettledValues,
    pub context: &'a QueryContext,
}

impl ValueSearch<'_> {
    /// Passes the rows with these values to `visit`, and possibly more. The rows may lack the other columns.
    ///
    /// # Errors
    /// When a file is missing or corrupt, the query must stop, or `visit` fails.
    pub fn read(
        &self,
        part: &impl SourcePart,
        visit: &mut RowVisitor<'_>,
    ) -> Result<(), QueryError> {
        let from_end = self.end == SeriesEnd::Last;
        let series_rows = part.series_rows();
        let ends = self.read_rows(&part.end_rows(from_end, |_, _| 1), self.columns)?;
        visit(&ends)?;
        if ends.len() == series_rows.len() && has_all_values(&ends, self.columns.len()) {
            return Ok(());
        }

        let longer_series = series_rows.iter().filter(|(_, rows)| *rows > 1);
        let mut missing =
            self.wanted_values(part, &longer_series.map(|(series, _)| *series).collect())?;
        let mut found = SeriesByColumn::new();
        self.find_values(&ends, &missing, &mut found);
        remove_found(&mut missing, found);

        let mut step_rows = SECOND_STEP_ROWS;
        while !missing.is_empty() {
            let open_series = missing
                .values()
                .fold(SeriesSet::new(), |all, series| all | series);
            let open = part.for_series(&open_series);

            // A step that is not much smaller than the last one would save little.
            let is_long = |(_, rows): &(_, u64)| *rows > step_rows * GROWTH_FACTOR;
            if !open.series_rows().iter().any(is_long) {
                return self.read_step(open, &mut missing, visit);
            }
            self.read_step(
                open.end_rows(from_end, |_, _| step_rows),
                &mut missing,
                visit,
            )?;
            step_rows *= GROWTH_FACTOR;
        }
        Ok(())
    }

    /// The values of some series that the source may have, and that are not settled.
    fn wanted_values(
        &self,
        part: &impl SourcePart,
        series: &SeriesSet,
    ) -> Result<SeriesByColumn, QueryError> {
        let mut wanted = SeriesByColumn::new();
        for &column in self.columns {
            let lacking = self.settled.lacking(column, series);
            if !lacking.is_empty() && part.has_column(self.view, column)? {
                wanted.insert(column, lacking);
            }
        }
        Ok(wanted)
    }

    fn read_step(
        &self,
        part: impl SourcePart,
        missing: &mut SeriesByColumn,
        visit: &mut RowVisitor<'_>,
    ) -> Result<(), QueryError> {
        let columns: Vec<ColumnId> = missing.keys().copied().collect();
        let time = part.source_time_span();
        let max_rows =
            self.units
                .piece_rows_for_columns(self.view, &columns, time, self.context)?;
        let part = part.skip_nulls(self.view, &columns)?;

        // A later piece of the same series may have a closer value, so a value counts only after the whole step.
        let mut found = SeriesByColumn::new();
        for piece in part.split(max_rows) {
            self.context.check()?;
            let rows = self.read_rows(&piece, &columns)?;
            let positions = self.find_values(&rows, missing, &mut found);
            if !positions.is_empty() {
                visit(&rows.take(&positions, None)?)?;
            }
        }

        remove_found(missing, found);
        Ok(())
    }

    fn read_rows(&self, part: &impl SourcePart, columns: &[ColumnId]) -> Result<Rows, QueryError> {
        let rows = part.read(self.view, columns)?;
        let budget = &self.context.scan_budget;
        budget.add(rows.len() as u64, rows.data_bytes() as u64);
        Ok(rows)
    }

    /// Adds the missing values that `rows` have to `found`. Returns their positions, ascending.
    fn find_values(
        &self,
        rows: &Rows,
        missing: &SeriesByColumn,
        found: &mut SeriesByColumn,
    ) -> Vec<u32> {
        let by_series: Vec<_> = rows.by_series().collect();
        let mut positions = Vec::new();
        for column in &rows.columns {
            let Some(lacking) = missing.get(&column.id) else {
                continue;
            };
            let found = found.entry(column.id).or_default();
            for (series, range) in &by_series {
                if lacking.contains(*series)
                    && let Some(row) = self.end.find_value(&column.values, range.clone())
                {
                    found.insert(*series);
                    positions.push(row as u32);
                }
            }
        }

        positions.sort_unstable();
        positions.dedup();
        positions
    }
}

fn remove_found(missing: &mut SeriesByColumn, found: SeriesByColumn) {
    for (column, series) in found {
        missing
            .entry(column)
            .and_modify(|lacking| *lacking -= series);
    }
    missing.retain(|_, lacking| !lacking.is_empty());
}
