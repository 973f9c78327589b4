//! Reads the first or the last matching rows of each group: for `LIMIT`, and for a lone `first` or `last` that has a
//! filter or needs its whole row. A row matches if it passes the filter and has one of the required fields.
//!
//! Sources are opened starting with the one closest to the requested end, and read in rounds. A round takes the next
//! rows of each series that may still contribute, so no row is read twice. The more rows of a series have been searched,
//! the more the next round takes. After a few fruitless rounds, these are whole sources, several at a time, as in any
//! other scan. The values that are read thus depend on the age of the result, and not on the length of the history.

mod progress;
mod rounds;

use parking_lot::Mutex;
use storage::{ColumnId, ReadView, Rows};

use self::progress::GroupProgress;
use self::rounds::RowSearch;
use super::first_last::required_end;
use super::groups::SeriesGroups;
use super::units::ScanUnits;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::SINGLE_ROW_COST;
use crate::read::layout::ColumnLayout;
use crate::scan::{FieldRef, Scan, ScanOutput, SeriesEnd};

/// A scan that reads only the first or last `limit` matching rows of each group, and those with the same times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LimitScan {
    end: SeriesEnd,
    /// At least 1.
    limit: u64,
}

impl LimitScan {
    /// `limit` must be at least 1.
    #[must_use]
    pub fn new(end: SeriesEnd, limit: u64) -> Self {
        Self { end, limit }
    }

    /// Plans a limited read; `None` if the scan needs all rows, or if reading only the ends of its series would be no
    /// faster.
    #[must_use]
    pub fn for_scan(scan: &Scan, view: &ReadView, series_count: u64) -> Option<Self> {
        let (end, limit) = match &scan.output {
            // This pays even for short series, whose rows would otherwise all be sorted.
            ScanOutput::Rows {
                end_rows: Some(rows),
                ..
            } => {
                return Some(Self {
                    end: rows.end,
                    limit: 1,
                });
            }
            ScanOutput::Rows {
                limit: Some(limit @ 1..),
                top_n: None,
                ..
            } => {
                let end = if scan.descending {
                    SeriesEnd::Last
                } else {
                    SeriesEnd::First
                };
                (end, *limit)
            }
            ScanOutput::Aggregates { calls, .. } if calls.len() == 1 => {
                (required_end(&scan.output)?, 1)
            }
            _ => return None,
        };

        let cost = limit
            .saturating_add(SINGLE_ROW_COST)
            .saturating_mul(series_count);
        (cost < view.estimate_slice_rows(view.time)).then_some(Self { end, limit })
    }

    /// The maximum number of rows that each source contributes.
    #[must_use]
    pub fn max_rows(self, series_count: u64) -> u64 {
        self.limit.saturating_mul(series_count)
    }

    /// Passes the rows to `visit`, and possibly further matching ones.
    ///
    /// # Errors
    /// When a file is missing or corrupt, the scan reads too much for a request that runs inline, or `visit` fails.
    pub fn read(
        self,
        scan: &Scan,
        units: &ScanUnits,
        groups: &SeriesGroups,
        context: &QueryContext,
        visit: impl Fn(&Rows) -> Result<(), QueryError> + Sync,
    ) -> Result<(), QueryError> {
        let required = required_columns(&scan.output, &units.layout);
        let progress = Mutex::new(GroupProgress::new(self, groups, context)?);
        let mut searches: Vec<RowSearch<'_, '_>> = units
            .lists
            .iter()
            .map(|list| {
                RowSearch::new(
                    self,
                    &scan.output,
                    units,
                    &list.view,
                    &progress,
                    &required,
                    context,
                )
            })
            .collect();

        // The views take turns, because a group may have series in each of them.
        while let Some(search) = searches
            .iter_mut()
            .max_by_key(|search| search.next_priority())
            && let Some(priority) = search.next_priority()
        {
            progress.lock().mark_complete(priority);
            search.read_next_sources(&visit)?;
        }
        Ok(())
    }
}

/// The columns of which a matching row has at least one, sorted. Those that only the filter reads are not among them.
fn required_columns(output: &ScanOutput, layout: &ColumnLayout) -> Vec<ColumnId> {
    let fields: Vec<&FieldRef> = match output {
        ScanOutput::Rows {
            fields,
            end_rows: Some(rows),
            ..
        } => vec![&fields[rows.field]],
        ScanOutput::Rows { fields, .. } => fields.iter().collect(),
        ScanOutput::Aggregates { calls, .. } => calls.iter().map(|call| &call.field).collect(),
    };

    let mut columns: Vec<ColumnId> = fields
        .iter()
        .filter_map(|field| layout.field_index(&field.name, field.field_type))
        .flat_map(|index| &layout.fields[index].columns)
        .copied()
        .collect();
    columns.sort_unstable();
    columns
}
