//! What a continuous query reads and writes, and how its results depend on the points.

use std::collections::BTreeSet;
use std::fmt;

use correction_protocol::ContinuousQueryDescription;
use influxql::ast::{
    Expr, Fill, Measurement, MeasurementName, SelectStatement, Source, Statement, WildcardKind,
};
use influxql::{Reach, TIME_MAX, TIME_MIN, parse_statement, quote_ident};
use points::TimeSpan;
pub use points::calendar::HOUR_NS;

use crate::node::rfc3339;
use crate::statement::{SourcePattern, compile_regex};

const LONGEST_MONTH_NS: i64 = 31 * 24 * HOUR_NS;

/// A retention policy of any database.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub database: String,
    pub policy: String,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Table {
    pub place: Place,
    pub measurement: String,
}

impl fmt::Display for Table {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [&self.place.database, &self.place.policy, &self.measurement];
        out.write_str(&parts.map(|part| quote_ident(part)).join("."))
    }
}

pub struct RollUp<'a> {
    query: &'a ContinuousQueryDescription,
    sources: Vec<(Place, SourcePattern)>,
    target_place: Place,
    /// `None` for `:MEASUREMENT`.
    target_name: Option<String>,
    dimensions: Vec<Expr>,
    /// The longest that one of its intervals can be.
    interval_ns: i64,
    /// How far before and after the interval of a point that point can change results.
    reach_before_ns: i64,
    reach_after_ns: i64,
    /// The tags and the fields in its conditions.
    pub compared_keys: BTreeSet<String>,
    /// Whether a result has the time of a point, and not that of its interval.
    pub has_selector: bool,
    /// Whether a function may give no result although the interval has values.
    pub has_filter: bool,
}

impl<'a> RollUp<'a> {
    /// `None` for a query that does not parse, and so cannot run either.
    pub fn new(query: &'a ContinuousQueryDescription) -> Option<Self> {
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
            dimensions: create.select.dimensions.clone(),
            interval_ns: longest_interval_ns(&create.select),
            reach_before_ns: 0,
            reach_after_ns: 0,
            compared_keys: BTreeSet::new(),
            has_selector: false,
            has_filter: false,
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

        self.has_selector |= select.has_function(|facts| facts.keeps_times_of_points);
        self.has_filter |= select.has_function(|facts| facts.leaves_out_values);
        if let Some(condition) = &select.condition {
            condition.walk(&mut |part| {
                if let Expr::VarRef { name, .. } = part
                    && !part.is_time()
                {
                    self.compared_keys.insert(name.clone());
                }
            });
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

    pub fn reads(&self, table: &Table) -> bool {
        self.sources.iter().any(|(place, pattern)| {
            *place == table.place && pattern.matches_name(&table.measurement)
        })
    }

    pub fn may_read_results_of(&self, writer: &Self) -> bool {
        self.sources.iter().any(|(place, pattern)| {
            *place == writer.target_place
                && writer
                    .target_name
                    .as_ref()
                    .is_none_or(|name| pattern.matches_name(name))
        })
    }

    pub fn target_of(&self, source: &Table) -> Table {
        let name = self.target_name.as_ref().unwrap_or(&source.measurement);
        Table {
            place: self.target_place.clone(),
            measurement: name.clone(),
        }
    }

    /// Returns true if the query may store results in `target` that come from another table than `source`.
    pub fn mixes_into(&self, target: &Table, source: &Table) -> bool {
        let is_other_source = |(place, pattern): &(Place, SourcePattern)| match &self.target_name {
            Some(name) => {
                let is_source = *place == source.place
                    && pattern.exact_name() == Some(source.measurement.as_str());
                *name == target.measurement && !is_source
            }
            None => {
                let is_source = *place == source.place && source.measurement == target.measurement;
                pattern.matches_name(&target.measurement) && !is_source
            }
        };
        self.target_place == target.place && self.sources.iter().any(is_other_source)
    }

    /// Returns true if the results have this tag of their points.
    pub fn groups_by(&self, tag: &str) -> bool {
        self.dimensions.iter().any(|dimension| match dimension {
            Expr::VarRef { name, .. } => name == tag,
            Expr::Wildcard(kind) => *kind != WildcardKind::Field,
            Expr::Regex(pattern) => compile_regex(pattern).is_ok_and(|regex| regex.is_match(tag)),
            _ => false,
        })
    }

    /// The times for which the query must run again if points have changed in `changed`.
    pub fn times_to_compute(&self, changed: TimeSpan) -> TimeSpan {
        widen(changed, self.reach_before_ns, self.reach_after_ns)
    }

    /// A result has the time at which its interval begins, or that of any point in the interval.
    pub fn times_of_results(&self, computed: TimeSpan) -> TimeSpan {
        widen(computed, self.interval_ns, self.interval_ns)
    }

    pub fn backfill(&self, span: TimeSpan) -> String {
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
        statement
    }
}

/// The node stores a query with the policies of its measurements.
fn place_of(measurement: &Measurement, query: &ContinuousQueryDescription) -> Place {
    let database = measurement.database.as_ref().unwrap_or(&query.database);
    Place {
        database: database.clone(),
        policy: measurement.retention_policy.clone().unwrap_or_default(),
    }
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
    matches!(select.fill, Fill::Previous | Fill::Linear)
        || select.has_function(|facts| facts.reach != Reach::OwnInterval)
}
