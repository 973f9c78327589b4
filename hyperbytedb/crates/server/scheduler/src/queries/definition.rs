//! The parsed form of a continuous query.

use std::ops::Range;

use influxql::ast::{
    BinaryOp, Expr, Measurement, MeasurementName, SelectStatement, Source, Statement,
};
use influxql::{condition_without_time, ensure_stack, parse_statement};
use query::error::QueryError;
use storage::TableName;

use super::schedule::{Following, Schedule};
use crate::order::TableUsage;
use crate::pattern::MeasurementPattern;

/// The functions that read the interval before the one that they compute.
const LOOKBACK_FUNCTIONS: &[&str] = &[
    "derivative",
    "difference",
    "elapsed",
    "moving_average",
    "non_negative_derivative",
    "non_negative_difference",
];

/// The statement of a continuous query and its schedule.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryDefinition {
    pub schedule: Schedule,
    select: SelectStatement,
    /// The regular expressions in the query's `FROM` clauses.
    patterns: Vec<MeasurementPattern>,
}

impl QueryDefinition {
    /// Parses the text of a stored query. Returns `None` for a query without aggregates or intervals, which InfluxDB
    /// never runs. `now()` in a `GROUP BY time` offset is evaluated as `created_ns`, so that all runs use the same
    /// intervals.
    ///
    /// # Errors
    /// When the text is not a continuous query.
    pub fn parse(text: &str, created_ns: i64) -> Result<Option<Self>, QueryError> {
        let statement =
            parse_statement(text).map_err(|error| QueryError::Invalid(error.to_string()))?;
        let Statement::CreateContinuousQuery(create) = statement else {
            return Err(QueryError::Invalid(format!(
                "not a continuous query: {text}"
            )));
        };
        let Some(interval) = create.select.interval_at(created_ns) else {
            return Ok(None);
        };
        if !create.aggregates_by_time() {
            return Ok(None);
        }
        let mut select = *create.select;
        select.pin_offsets(created_ns);

        let lookbacks = select
            .fields
            .iter()
            .map(|field| previous_intervals(&field.expr));
        let schedule = Schedule {
            interval: interval.period(),
            offset: interval.offset,
            resample_every: create.resample_every,
            resample_for: create.resample_for,
            zone: select.zone(),
            previous_intervals: lookbacks.max().unwrap_or(0),
            following: select.following_feature().map(|_| Following {
                hold_limit_ns: select.fill.hold_limit_ns().unwrap_or(0),
            }),
        };
        let patterns = measurements(&select)
            .into_iter()
            .filter_map(|source| match &source.name {
                MeasurementName::Regex(text) => Some(MeasurementPattern::new(text)),
                _ => None,
            });
        Ok(Some(Self {
            schedule,
            patterns: patterns.collect(),
            select,
        }))
    }

    /// The approximate number of `GROUP BY time` intervals in a time range. Days and months differ in length.
    #[must_use]
    pub fn interval_count(&self, times: &Range<i64>) -> u64 {
        let length = times.end.saturating_sub(times.start);
        let interval = self.schedule.interval.mean_nanos();
        let rounded = length.saturating_add(interval / 2) / interval;
        u64::try_from(rounded).unwrap_or(0)
    }

    /// Builds the statement that computes `times`. This range replaces any time range in the query's own condition.
    ///
    /// # Errors
    /// When the condition is invalid.
    pub fn select_for_range(
        &self,
        times: &Range<i64>,
        now: i64,
    ) -> Result<SelectStatement, QueryError> {
        let other_condition =
            condition_without_time(self.select.condition.as_ref(), now, self.schedule.zone)
                .map_err(|error| QueryError::Invalid(error.to_string()))?;
        let bound = |op, time| binary(op, time_column(), Expr::Integer(time));
        let mut condition = binary(
            BinaryOp::And,
            bound(BinaryOp::GtEq, times.start),
            bound(BinaryOp::Lt, times.end),
        );
        if let Some(other_condition) = other_condition {
            condition = binary(
                BinaryOp::And,
                condition,
                Expr::Paren(Box::new(other_condition)),
            );
        }
        Ok(SelectStatement {
            condition: Some(condition),
            ..self.select.clone()
        })
    }

    /// The query's unmodified `SELECT` statement.
    #[must_use]
    pub fn statement(&self) -> &SelectStatement {
        &self.select
    }

    /// Returns true if its results have the times of points, as those of `top()` do, and not those of their intervals.
    #[must_use]
    pub fn selects_points(&self) -> bool {
        self.select
            .has_function(|facts| facts.keeps_times_of_points)
    }

    #[must_use]
    pub fn has_subquery(&self) -> bool {
        let mut sources = self.select.sources.iter();
        sources.any(|source| matches!(source, Source::Subquery(_)))
    }

    /// Returns true if the results for each source measurement depend on no other, and go to a measurement of that name.
    #[must_use]
    pub fn keeps_measurements_apart(&self) -> bool {
        self.target()
            .is_some_and(|target| target.name == MeasurementName::BackReference)
            && !self.has_subquery()
            && (self.select.slimit, self.select.soffset) == (0, 0)
    }

    /// Returns true if series that differ in a tag never share a result.
    #[must_use]
    pub fn groups_by(&self, key: &str) -> bool {
        let is_key = |dimension: &Expr| match dimension {
            Expr::Wildcard(_) => true,
            Expr::VarRef { name, .. } => name == key,
            _ => false,
        };
        !self.has_subquery() && self.select.dimensions.iter().any(is_key)
    }

    /// The same query over only some of its tables.
    #[must_use]
    pub fn with_sources<'a>(&self, tables: impl Iterator<Item = &'a TableName>) -> Self {
        let source = |table: &TableName| {
            Source::Measurement(Measurement {
                database: Some(table.database.clone()),
                retention_policy: Some(table.policy.clone()),
                name: MeasurementName::Name(table.measurement.clone()),
            })
        };
        Self {
            schedule: self.schedule,
            select: SelectStatement {
                sources: tables.map(source).collect(),
                ..self.select.clone()
            },
            patterns: Vec::new(),
        }
    }

    /// The measurement to which the query writes.
    #[must_use]
    pub fn target(&self) -> Option<&Measurement> {
        self.select.target.as_ref()
    }

    /// The measurements that the query reads, including those in subqueries.
    #[must_use]
    pub fn sources(&self) -> Vec<&Measurement> {
        measurements(&self.select)
    }

    #[must_use]
    pub fn usage(&self) -> TableUsage<'_> {
        TableUsage {
            reads: self.sources(),
            writes: self.target().into_iter().collect(),
            patterns: &self.patterns,
        }
    }
}

fn measurements(select: &SelectStatement) -> Vec<&Measurement> {
    let mut measurements = Vec::new();
    let mut pending = vec![select];
    while let Some(select) = pending.pop() {
        for source in &select.sources {
            match source {
                Source::Measurement(measurement) => measurements.push(measurement),
                Source::Subquery(subquery) => pending.push(subquery),
            }
        }
    }
    measurements
}

/// The number of preceding intervals that an expression reads.
fn previous_intervals(expr: &Expr) -> u32 {
    ensure_stack(|| match expr {
        Expr::Call { name, args } => {
            let args_lookback = args.iter().map(previous_intervals).max().unwrap_or(0);
            args_lookback + u32::from(LOOKBACK_FUNCTIONS.contains(&name.as_str()))
        }
        Expr::Binary { lhs, rhs, .. } => previous_intervals(lhs).max(previous_intervals(rhs)),
        Expr::Paren(inner) => previous_intervals(inner),
        _ => 0,
    })
}

fn time_column() -> Expr {
    Expr::VarRef {
        name: "time".to_string(),
        cast: None,
    }
}

fn binary(op: BinaryOp, lhs: Expr, rhs: Expr) -> Expr {
    Expr::Binary {
        op,
        lhs: Box::new(lhs),
        rhs: Box::new(rhs),
    }
}

#[cfg(test)]
mod tests {
    use influxql::Period;

    use super::*;

    const TEXT: &str = "CREATE CONTINUOUS QUERY c ON db RESAMPLE EVERY 30s FOR 2m BEGIN SELECT mean(v) INTO db.autogen.out FROM db.autogen.m WHERE h = 'a' AND time > now() - 1h GROUP BY time(1m, 5s) END";

    #[test]
    fn definition_is_parsed_into_a_schedule_and_a_select_statement() {
        let definition = QueryDefinition::parse(TEXT, 0).unwrap().unwrap();
        let schedule = definition.schedule;
        assert_eq!(schedule.interval, Period::Fixed(60_000_000_000));
        assert_eq!(schedule.offset, 5_000_000_000);
        assert_eq!(schedule.resample_every, Some(Period::Fixed(30_000_000_000)));
        assert_eq!(schedule.resample_for, Some(Period::Fixed(120_000_000_000)));
        let select = definition.select_for_range(&(10..20), 0).unwrap();
        let condition = select.condition.unwrap().to_string();
        assert_eq!(condition, "time >= 10 AND time < 20 AND (h = 'a')");
    }

    #[test]
    fn query_without_aggregates_never_runs() {
        let text = "CREATE CONTINUOUS QUERY c ON db BEGIN SELECT v INTO db.autogen.o FROM db.autogen.m GROUP BY time(1m) END";
        assert_eq!(QueryDefinition::parse(text, 0).unwrap(), None);
    }

    #[test]
    fn sources_of_subqueries_are_included() {
        let text = "CREATE CONTINUOUS QUERY c ON db BEGIN SELECT max(x) INTO db.autogen.o FROM (SELECT mean(v) AS x FROM db.autogen.a, db.autogen./b/ GROUP BY time(1m)) GROUP BY time(1h) END";
        let definition = QueryDefinition::parse(text, 0).unwrap().unwrap();
        let sources = definition.sources();
        let names: Vec<String> = sources.iter().map(ToString::to_string).collect();
        assert_eq!(names, ["db.autogen.a", "db.autogen./b/"]);
    }
}
