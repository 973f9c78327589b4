//! Finds the continuous queries whose results a correction outdates, and the statements that compute them again.

use std::collections::BTreeMap;

use correction_protocol::{ContinuousQueryDescription, DatabaseDescription};
use influxql::ast::{Expr, Fill, Measurement, MeasurementName, SelectStatement, Source, Statement};
use influxql::{MATH_FUNCTIONS, TIME_MAX, TIME_MIN, ensure_stack, parse_statement, quote_ident};
use points::TimeSpan;

use crate::node::rfc3339;
use crate::plan::Extent;
use crate::statement::SourcePattern;

const HOUR_NS: i64 = 3_600_000_000_000;
const LONGEST_MONTH_NS: i64 = 31 * 24 * HOUR_NS;

/// The result of these depends only on the points of its own interval.
const LOCAL_AGGREGATES: [&str; 16] = [
    "bottom",
    "count",
    "distinct",
    "first",
    "last",
    "max",
    "mean",
    "median",
    "min",
    "mode",
    "percentile",
    "sample",
    "spread",
    "stddev",
    "sum",
    "top",
];

/// A database and a retention policy.
type Place = (String, String);
/// The outdated times of each measurement.
type Outdated = BTreeMap<Place, BTreeMap<String, TimeSpan>>;

struct RollUp<'a> {
    query: &'a ContinuousQueryDescription,
    sources: Vec<(Place, SourcePattern)>,
    target_place: Place,
    /// `None` for `:MEASUREMENT`.
    target_name: Option<String>,
    /// The longest that one of its intervals can be.
    interval_ns: i64,
    /// How far before and after the interval of a point that point can change results.
    reach_before_ns: i64,
    reach_after_ns: i64,
}

/// One `BACKFILL` for each affected query. A query that reads the results of another comes after that one.
pub fn backfills(
    description: &DatabaseDescription,
    database: &str,
    extent: &Extent,
) -> Vec<String> {
    let roll_ups: Vec<RollUp<'_>> = description
        .continuous_queries
        .iter()
        .filter_map(RollUp::new)
        .collect();

    let mut outdated = Outdated::new();
    for (policy, tables) in &extent.tables {
        let spans = tables
            .iter()
            .map(|(name, table)| (name.clone(), table.span));
        outdated.insert((database.to_string(), policy.clone()), spans.collect());
    }

    let mut is_visited = vec![false; roll_ups.len()];
    let mut readers_first = Vec::new();
    for index in (0..roll_ups.len()).rev() {
        if !roll_ups[index].outdated_sources(&outdated).is_empty() {
            visit(&roll_ups, index, &mut is_visited, &mut readers_first);
        }
    }

    readers_first
        .into_iter()
        .rev()
        .filter_map(|index| roll_ups[index].backfill(&mut outdated))
        .collect()
}

fn visit(
    roll_ups: &[RollUp<'_>],
    index: usize,
    is_visited: &mut [bool],
    readers_first: &mut Vec<usize>,
) {
    if std::mem::replace(&mut is_visited[index], true) {
        return;
    }

    for (reader, other) in roll_ups.iter().enumerate().rev() {
        if other.may_read_results_of(&roll_ups[index]) {
            ensure_stack(|| visit(roll_ups, reader, is_visited, readers_first));
        }
    }
    readers_first.push(index);
}

impl<'a> RollUp<'a> {
    /// `None` for a query that does not parse, and so cannot run either.
    fn new(query: &'a ContinuousQueryDescription) -> Option<Self> {
        let Ok(Statement::CreateContinuousQuery(create)) = parse_statement(&query.text) else {
            return None;
        };
        let target = create.select.target.as_ref()?;

        let mut roll_up = Self {
            query,
            sources: Vec::new(),
            target_place: place_of(target, query),
            target_name: match &target.name {
                MeasurementName::Name(name) => Some(name.clone()),
                _ => None,
            },
            interval_ns: longest_interval_ns(&create.select),
            reach_before_ns: 0,
            reach_after_ns: 0,
        };
        roll_up.add_select(&create.select);
        Some(roll_up)
    }

    fn add_select(&mut self, select: &SelectStatement) {
        // A meter's reading also closes the interval before it, and counts until the next reading, however late that is.
        if depends_on_other_intervals(select) {
            self.reach_before_ns = self
                .reach_before_ns
                .saturating_add(longest_interval_ns(select));
            self.reach_after_ns = i64::MAX;
        }

        for source in &select.sources {
            match source {
                Source::Measurement(measurement) => {
                    if let Ok(pattern) = SourcePattern::new(measurement) {
                        self.sources
                            .push((place_of(measurement, self.query), pattern));
                    }
                }
                Source::Subquery(inner) => {
                    self.reach_before_ns = self
                        .reach_before_ns
                        .saturating_add(longest_interval_ns(inner));
                    self.add_select(inner);
                }
            }
        }
    }

    fn may_read_results_of(&self, writer: &Self) -> bool {
        self.sources.iter().any(|(place, pattern)| {
            *place == writer.target_place
                && writer
                    .target_name
                    .as_ref()
                    .is_none_or(|name| pattern.matches_name(name))
        })
    }

    /// The outdated measurements that the query reads, with the times for which it must run again.
    fn outdated_sources(&self, outdated: &Outdated) -> Vec<(String, TimeSpan)> {
        let mut found = Vec::new();
        for (place, pattern) in &self.sources {
            for (name, span) in outdated.get(place).into_iter().flatten() {
                if pattern.matches_name(name) {
                    found.push((
                        name.clone(),
                        widen(*span, self.reach_before_ns, self.reach_after_ns),
                    ));
                }
            }
        }
        found
    }

    /// The statement, if the query is affected. Its results then become outdated in their turn.
    fn backfill(&self, outdated: &mut Outdated) -> Option<String> {
        let sources = self.outdated_sources(outdated);
        let span = sources
            .iter()
            .map(|&(_, span)| span)
            .reduce(TimeSpan::hull)?;

        let targets = outdated.entry(self.target_place.clone()).or_default();
        for (source, span) in sources {
            // A result has the time at which its interval begins, or that of any point in the interval.
            let results = widen(span, self.interval_ns, self.interval_ns);
            let name = self.target_name.clone().unwrap_or(source);
            let known = targets.entry(name).or_insert(results);
            *known = known.hull(results);
        }

        let mut statement = format!(
            "BACKFILL CONTINUOUS QUERY {} ON {}",
            quote_ident(&self.query.name),
            quote_ident(&self.query.database)
        );
        let mut keyword = "WHERE";
        for (operator, time) in [(">=", span.first), ("<=", span.last)] {
            if TIME_MIN < time && time < TIME_MAX {
                statement.push_str(&format!(" {keyword} time {operator} '{}'", rfc3339(time)));
                keyword = "AND";
            }
        }
        Some(statement)
    }
}

/// The node stores a query with the policies of its measurements.
fn place_of(measurement: &Measurement, query: &ContinuousQueryDescription) -> Place {
    (
        measurement
            .database
            .as_ref()
            .unwrap_or(&query.database)
            .clone(),
        measurement.retention_policy.clone().unwrap_or_default(),
    )
}

fn widen(span: TimeSpan, before_ns: i64, after_ns: i64) -> TimeSpan {
    let last = if after_ns == i64::MAX {
        i64::MAX
    } else {
        span.last.saturating_add(after_ns)
    };
    TimeSpan::new(span.first.saturating_sub(before_ns), last)
}

fn longest_interval_ns(select: &SelectStatement) -> i64 {
    let Some(interval) = select.interval_at(0) else {
        return 0;
    };

    let length = match interval.months {
        0 => interval.every,
        months => LONGEST_MONTH_NS.saturating_mul(months.into()),
    };
    let clock_change = if select.timezone.is_some() {
        HOUR_NS
    } else {
        0
    };
    length.saturating_add(clock_change)
}

fn depends_on_other_intervals(select: &SelectStatement) -> bool {
    let is_local = |name: &str| LOCAL_AGGREGATES.contains(&name) || MATH_FUNCTIONS.contains(&name);
    let reaches_out = |part: &Expr| matches!(part, Expr::Call { name, .. } if !is_local(name));

    matches!(
        select.fill,
        Fill::Previous | Fill::Linear | Fill::Hold { .. }
    ) || select
        .fields
        .iter()
        .any(|field| field.expr.any(reaches_out))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::TableExtent;

    /// The statements after a correction of `d.raw.m` at half past ten on the second day of 1970.
    fn backfills_of(selects: &[(&str, &str)]) -> Vec<String> {
        let query = |&(name, select): &(&str, &str)| ContinuousQueryDescription {
            database: "d".to_string(),
            name: name.to_string(),
            text: format!("CREATE CONTINUOUS QUERY q ON d BEGIN SELECT {select} END"),
        };
        let description = DatabaseDescription {
            continuous_queries: selects.iter().map(query).collect(),
            ..DatabaseDescription::default()
        };

        let time = 69 * HOUR_NS / 2;
        let table = TableExtent {
            span: TimeSpan::new(time, time),
            fields: Default::default(),
            written: Default::default(),
        };
        let extent = Extent {
            tables: [("raw".to_string(), [("m".to_string(), table)].into())].into(),
            ..Extent::default()
        };
        backfills(&description, "d", &extent)
    }

    #[test]
    fn reader_of_outdated_results_comes_after_their_writer_and_others_get_no_backfill() {
        let statements = backfills_of(&[
            (
                "reader",
                "max(v) INTO d.old.n FROM d.old.m GROUP BY time(1d)",
            ),
            (
                "other",
                "max(v) INTO d.old.o FROM d.old.x, e.raw.m GROUP BY time(1d)",
            ),
            (
                "per hour",
                "max(v) INTO d.old.:MEASUREMENT FROM d.raw./.*/ GROUP BY time(1h)",
            ),
        ]);
        assert_eq!(
            statements,
            [
                "BACKFILL CONTINUOUS QUERY \"per hour\" ON d WHERE time >= '1970-01-02T10:30:00Z' AND time <= '1970-01-02T10:30:00Z'",
                "BACKFILL CONTINUOUS QUERY reader ON d WHERE time >= '1970-01-02T09:30:00Z' AND time <= '1970-01-02T11:30:00Z'",
            ]
        );
    }

    #[test]
    fn total_of_a_meter_is_computed_from_the_interval_before_and_without_an_end() {
        let statements = backfills_of(&[(
            "q",
            "increase(v) INTO d.raw.n FROM d.raw./.*/ GROUP BY time(1h)",
        )]);
        assert_eq!(
            statements,
            ["BACKFILL CONTINUOUS QUERY q ON d WHERE time >= '1970-01-02T09:30:00Z'"]
        );
    }
}
