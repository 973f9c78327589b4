//! Finds out whether cells of an hour can serve the dates of a time zone, and whether they are cheaper than rows.
//!
//! They can if every local day from 1970 to 2105 begins at a whole hour of UTC. ClickHouse itself is asked, because
//! other code could treat a change of the clocks in another way.
//!
//! A cell costs far more than a row, and a day has 24 of them. They are therefore used only if the node estimates that
//! each has several points. The same goes for cells with their first or last time, which cost more than other cells.

use std::collections::BTreeSet;

use sql_protocol::{ColumnType, EstimateRows, RowEstimate};
use sql_syntax::quote_string;

use super::aggregation::Aggregation;
use super::time::{DATE_TIME_END, DAY};
use super::{Planner, QueryRunner, ScanPlan};

/// A statement with more zones than this gets rows, since each zone takes a query.
const ZONES_MAX: usize = 8;
/// So many cells take about a millisecond, however few points they have.
const FEW_CELLS: u64 = 2000;
/// A cell that is sent costs about as much as five rows.
const POINTS_PER_CELL_MIN: u64 = 5;
/// Rows without tags are so cheap that finding the cell of each point costs more than sending the point.
const UNTAGGED_POINTS_PER_SERIES_BUCKET_MIN: u64 = 2;
/// Sending fewer rows takes less time than planning for the first and last times of their cells.
const ROWS_FOR_TIMES_MIN: u64 = 100_000;
/// Finding those times for one series in one time bucket costs about as much as sending twenty rows.
const POINTS_PER_SERIES_BUCKET_FOR_TIMES_MIN: u64 = 32;

/// Gives up the aggregations whose cells rely on a time zone or need their times, if the cells would have few points. It
/// also gives up those in whose zone a day begins within an hour.
pub(super) fn check_zones(plan: &mut ScanPlan, planner: &Planner<'_>) {
    for (&table_id, scan) in &mut plan.tables {
        let is_tag = |column: &u32| {
            planner.tables[&table_id].columns[*column as usize].column_type() == ColumnType::Tag
        };
        let tags: Vec<u32> = scan.columns.iter().copied().filter(is_tag).collect();
        let estimate = |aggregation: &Aggregation| {
            (planner.estimate)(EstimateRows {
                table_id,
                ranges: aggregation.rows.clone().into_ranges(),
                columns: tags.clone(),
                bucket_ns: aggregation.cells.bucket_ns,
            })
        };
        let is_dense = |estimate: RowEstimate| are_cells_cheaper(estimate, !tags.is_empty());
        let are_rows_cheaper = |aggregation: &Aggregation| {
            if aggregation.has_call_of_time() && !planner.ignores_costs {
                !estimate(aggregation).is_some_and(are_cells_with_times_cheaper)
            } else {
                !aggregation.cells.zones.is_empty() && !estimate(aggregation).is_some_and(is_dense)
            }
        };

        for aggregation in &mut scan.aggregations {
            aggregation.take_if(|aggregation| are_rows_cheaper(aggregation));
        }
    }

    let zones = hourly_zones(plan, planner);
    for aggregation in plan
        .tables
        .values_mut()
        .flat_map(|scan| &mut scan.aggregations)
    {
        aggregation.take_if(|aggregation| !aggregation.cells.zones.is_subset(&zones));
    }
}

fn are_cells_with_times_cheaper(estimate: RowEstimate) -> bool {
    // Without time buckets, the node counts only the series.
    let series_buckets = estimate.series_buckets.max(estimate.series);
    estimate.rows >= ROWS_FOR_TIMES_MIN
        && estimate.rows / POINTS_PER_SERIES_BUCKET_FOR_TIMES_MIN >= series_buckets
}

fn are_cells_cheaper(estimate: RowEstimate, has_tags: bool) -> bool {
    if estimate.series_buckets <= FEW_CELLS {
        return true;
    }

    let has_full_cells = estimate.rows / POINTS_PER_CELL_MIN >= estimate.cells;
    let has_dense_series =
        estimate.rows / UNTAGGED_POINTS_PER_SERIES_BUCKET_MIN >= estimate.series_buckets;
    has_full_cells && (has_tags || has_dense_series)
}

/// Those of the plan's zones whose days all begin on the hour.
fn hourly_zones(plan: &ScanPlan, planner: &Planner<'_>) -> BTreeSet<String> {
    let mut zones: BTreeSet<String> = plan
        .tables
        .values()
        .flat_map(|scan| scan.aggregations.iter().flatten())
        .flat_map(|aggregation| aggregation.cells.zones.iter().cloned())
        .collect();
    if zones.len() > ZONES_MAX {
        zones.clear();
    }

    // A failure is not remembered, because the statement's settings may have caused it.
    let mut known = planner.hourly_zones.borrow_mut();
    zones.retain(|zone| known.contains(zone) || days_begin_on_the_hour(zone, planner.runner));
    known.extend(zones.iter().cloned());
    zones
}

fn days_begin_on_the_hour(zone: &str, runner: &dyn QueryRunner) -> bool {
    // The days at both ends of the range begin up to a day earlier or later than in UTC.
    let days = DATE_TIME_END / DAY + 3;
    let midnight = format!(
        "toDateTime64(addDays(toDate32('1969-12-31'), number), 0, {})",
        quote_string(zone)
    );
    // The count shows that no limit among the statement's settings has cut the query short.
    let sql = format!("SELECT countIf(toInt64({midnight}) % 3600 = 0) FROM numbers({days})");
    runner
        .query(&sql, None)
        .is_some_and(|answer| answer.trim() == days.to_string())
}
