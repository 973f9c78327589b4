//! Opens a scan: selects series in the series index, before any row is read.

use storage::{Engine, ReadView};

use super::cost::{FILE_OPEN_COST, SERIES_PER_COST_UNIT};
use crate::error::QueryError;
use crate::scan::{Condition, Predicate, Scan};
use crate::scan_budget::ScanBudget;

/// Opens the view of a measurement and narrows it to the series that match the filter. The flag is true if no row needs
/// to be filtered after that. `None` if the measurement does not exist.
///
/// # Errors
/// When the database or the policy does not exist, the measurement was renamed during the statement, or there are too
/// many series and files for a request that runs inline.
pub fn open_view(
    engine: &Engine,
    scan: &Scan,
    budget: &ScanBudget,
) -> Result<Option<(ReadView, bool)>, QueryError> {
    let view = if budget.reads_expired() {
        engine.read_view_with_expired(&scan.table, scan.time)?
    } else {
        engine.read_view(&scan.table, scan.time)?
    };
    if let Some(start) = budget.start() {
        engine.with_schema(|schema| schema.check_not_renamed(&scan.table, start))?;
    }
    if let Some(view) = &view {
        if view.has_evicted_files() {
            // Other requests must not wait for remote files, so an inline request fails here.
            budget.check(u64::MAX)?;
        }
        let series = view.table.series_count() as u64;
        budget.check(series / SERIES_PER_COST_UNIT + view.files.len() as u64 * FILE_OPEN_COST)?;
    }
    Ok(view.map(|mut view| {
        let fully_filtered = select_series(&mut view, scan.filter.as_ref());
        (view, fully_filtered)
    }))
}

/// Narrows the view to the series that match the filter. Returns true if no row needs to be filtered after that.
fn select_series(view: &mut ReadView, filter: Option<&Predicate>) -> bool {
    let Some(Predicate { condition, .. }) = filter else {
        return true;
    };
    if let Some(filter) = condition.series_filter() {
        let selected = view.table.select(&filter);
        view.select(selected);
    }
    matches!(condition, Condition::Tags(_))
}
