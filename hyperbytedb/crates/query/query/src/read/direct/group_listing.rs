//! Lists the groups that have points, from the series index and the footers of files.

use storage::{Rows, SeriesId, SeriesSet, Version, Versions};

use super::filter::RowFilter;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::layout::ColumnLayout;
use crate::read::open::{ViewSource, open_view};
use crate::scan::{GroupVisitor, Scan};

/// The number of series that are grouped each time the table's lock is taken.
const SERIES_PER_LOCK: usize = 4_096;

/// Implements [`ScanReader::visit_groups`](crate::scan::ScanReader::visit_groups).
///
/// # Errors
/// When a file is missing or corrupt, or a limit of the query is reached.
pub fn visit_groups(
    views: &ViewSource,
    scan: &Scan,
    context: &QueryContext,
    visit: &mut GroupVisitor<'_>,
) -> Result<(), QueryError> {
    let Some((view, fully_filtered)) = open_view(views, scan, context)? else {
        return Ok(());
    };
    let budget = context.index_budget();
    let with_points = view.series_with_points_within(&view.series(), &budget)?;
    context.check_search(&budget)?;
    context.scan_budget.check(with_points.len())?;

    // The index cannot answer every condition on tags, such as a comparison of two.
    let layout = ColumnLayout::new(scan, &view);
    let filter = scan
        .filter
        .as_ref()
        .filter(|_| !fully_filtered)
        .map(|filter| RowFilter::new(&filter.condition, &layout, context));

    let ids: Vec<SeriesId> = with_points.iter().collect();
    for slice in ids.chunks(SERIES_PER_LOCK) {
        context.check()?;
        let series: SeriesSet = match &filter {
            Some(filter) => filter
                .mask(&empty_rows(slice), &view, &layout)?
                .set_indices()
                .map(|row| slice[row])
                .collect(),
            None => slice.iter().copied().collect(),
        };

        if !series.is_empty() {
            view.table.with_series(|index| {
                index.visit_groups(&series, &scan.dimensions, &mut |values, _| visit(values));
            });
        }
    }
    Ok(())
}

/// One row without fields for each series.
fn empty_rows(series: &[SeriesId]) -> Rows {
    Rows {
        series: series.to_vec(),
        times: vec![0; series.len()],
        versions: Versions::Uniform(Version::ZERO),
        columns: Vec::new(),
    }
}
