//! Finds out whether cells of an hour can serve the dates of a time zone.
//!
//! They can if every local day from 1970 to 2105 begins at a whole hour of UTC. ClickHouse itself is asked, because
//! another copy of the zone's rules could differ from its own.

use std::collections::BTreeSet;

use sql_syntax::quote_string;

use super::time::{DATE_TIME_END, DAY};
use super::{QueryRunner, ScanPlan};

/// A statement with more zones than this gets rows, since each zone takes a query.
const ZONES_MAX: usize = 8;

/// Gives up the aggregations whose cells rely on a zone in which a day begins within an hour.
pub(super) fn check_zones(plan: &mut ScanPlan, runner: &dyn QueryRunner) {
    let mut zones: BTreeSet<String> = plan
        .tables
        .values()
        .flat_map(|scan| scan.aggregations.iter().flatten())
        .flat_map(|aggregation| aggregation.cells.zones.iter().cloned())
        .collect();
    if zones.len() > ZONES_MAX {
        zones.clear();
    }
    zones.retain(|zone| days_begin_on_the_hour(zone, runner));

    for aggregation in plan
        .tables
        .values_mut()
        .flat_map(|scan| &mut scan.aggregations)
    {
        aggregation.take_if(|aggregation| !aggregation.cells.zones.is_subset(&zones));
    }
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
