//! Opens a scan: selects series in the series index, before any row is read.

use std::sync::Arc;

use storage::{Engine, ReadView, TableName, TimeSpan};

use super::cost::FILE_OPEN_COST;
use super::snapshot::{Snapshot, present_view};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan::{Condition, Predicate, Scan};
use crate::scan_budget::SERIES_PER_COST_UNIT;
use crate::scan_budget::ScanBudget;

/// Where scans get their views.
#[derive(Clone)]
pub struct ViewSource {
    pub engine: Arc<Engine>,
    /// Without it, each scan reads its table as it is then.
    pub snapshot: Option<Snapshot>,
}

impl ViewSource {
    fn view(
        &self,
        table: &TableName,
        time: TimeSpan,
        budget: &ScanBudget,
    ) -> Result<Option<ReadView>, QueryError> {
        match &self.snapshot {
            Some(snapshot) => snapshot.view(&self.engine, table, time, budget),
            None => present_view(&self.engine, table, time, budget),
        }
    }
}

/// Opens the view of a measurement and narrows it to the series that match the filter. The flag is true if no row needs
/// to be filtered after that. `None` if the measurement does not exist.
///
/// # Errors
/// When the database or the policy does not exist, the measurement was renamed during the statement, or there are too
/// many series and files for a request that runs inline.
pub fn open_view(
    views: &ViewSource,
    scan: &Scan,
    context: &QueryContext,
) -> Result<Option<(ReadView, bool)>, QueryError> {
    let budget = &context.scan_budget;
    let view = views.view(&scan.table, scan.time, budget)?;
    if let Some(start) = budget.start() {
        views
            .engine
            .with_schema(|schema| schema.check_not_renamed(&scan.table, start))?;
    }
    let Some(mut view) = view else {
        return Ok(None);
    };
    view.check_indexed(view.time)?;
    if view.has_evicted_files() {
        // Other requests must not wait for remote files, so an inline request fails here.
        budget.check(u64::MAX)?;
    }
    let series = view.table_series_count();
    budget.check(series / SERIES_PER_COST_UNIT + view.files.len() as u64 * FILE_OPEN_COST)?;
    let Some(Predicate { condition, .. }) = &scan.filter else {
        return Ok(Some((view, true)));
    };
    if let Some(filter) = condition.series_filter() {
        view.select(context.select_series(&view, &filter)?);
    }
    Ok(Some((view, matches!(condition, Condition::Tags(_)))))
}
