//! Keeps a client's `INTO` from storing the result of a part of a time bucket. That result has the time of the whole
//! bucket, so it would replace a complete one, whose points may be gone. Continuous queries choose whole intervals themselves.

use influxql::ast::{BinaryOp, Expr, SelectStatement, Source};
use influxql::{Reach, TIME_MAX, TIME_MIN, TimeRange, split_condition};
use query::plan::is_series_call;
use query::window::{ALL_TIMES, TimeBuckets};
use storage::{Policy, Schema};

use crate::statements::continuous_queries::sources;

/// A statement that reads whole time buckets.
pub struct WholeBuckets {
    pub select: SelectStatement,
    /// Earlier results are left out, because their points have begun to expire.
    pub intact_from_ns: i64,
}

impl WholeBuckets {
    /// Widens the bounds of a fully qualified statement and of its subqueries. Returns `None` if it stores no time
    /// buckets, selects no time, or has an invalid condition, which the planner reports.
    pub fn new(select: &SelectStatement, now_ns: i64, schema: &Schema) -> Option<Self> {
        let buckets = stored_buckets(select, now_ns)?;
        let written = read_range(select, now_ns)?;
        if written.is_empty() {
            return None;
        }

        let mut select = select.clone();
        widen_conditions(&mut select, &buckets, now_ns)?;

        let intact_from_ns = sources(&select)
            .iter()
            .filter_map(|source| {
                let database = schema.databases.get(source.database.as_deref()?)?;
                let policy = database.policy(source.retention_policy.as_deref()).ok()?;
                intact_from_ns(policy, written, &buckets, now_ns)
            })
            .max()
            .unwrap_or(i64::MIN);
        Some(Self {
            select,
            intact_from_ns,
        })
    }
}

fn subqueries(select: &SelectStatement) -> impl Iterator<Item = &SelectStatement> {
    select.sources.iter().filter_map(|source| match source {
        Source::Subquery(inner) => Some(&**inner),
        Source::Measurement(_) => None,
    })
}

/// The time buckets of the results: those of the statement, or those that all its subqueries have, if it passes them on.
fn stored_buckets(select: &SelectStatement, now_ns: i64) -> Option<TimeBuckets> {
    if let Some(interval) = select.interval_at(now_ns) {
        return Some(TimeBuckets {
            every: interval.every,
            offset: interval.offset,
            months: interval.months,
            timezone: select.zone(),
            time: ALL_TIMES,
            ascending: true,
        });
    }
    if !keeps_times_of_rows(select) || subqueries(select).count() < select.sources.len() {
        return None;
    }

    let mut inner_buckets = subqueries(select).map(|inner| stored_buckets(inner, now_ns));
    let first = inner_buckets.next()??;
    inner_buckets
        .all(|other| other == Some(first))
        .then_some(first)
}

/// Returns true if the statement has no functions but those of single rows, and transformations such as `difference()`.
fn keeps_times_of_rows(select: &SelectStatement) -> bool {
    let is_raw = !select
        .fields
        .iter()
        .any(|field| field.expr.any(is_series_call));
    let transformation = select.find_function(|facts| facts.reach == Reach::WholeRange);
    is_raw || transformation.is_some_and(|name| name != "integral")
}

/// The times that the conditions of a statement and of its subqueries allow together.
fn read_range(select: &SelectStatement, now_ns: i64) -> Option<TimeRange> {
    let (_, own) = split_condition(select.condition.as_ref(), now_ns, select.zone()).ok()?;

    let mut hull: Option<TimeRange> = None;
    for source in &select.sources {
        let range = match source {
            Source::Subquery(inner) => read_range(inner, now_ns)?,
            Source::Measurement(_) => TimeRange::default(),
        };
        hull = Some(hull.map_or(range, |hull| TimeRange {
            min: hull.min.min(range.min),
            max: hull.max.max(range.max),
            has_min: hull.has_min && range.has_min,
            has_max: hull.has_max && range.has_max,
        }));
    }
    Some(own.intersect(hull?))
}

/// A bucket that has not ended is read only up to the present, as it is without an upper bound.
fn widen(range: TimeRange, buckets: &TimeBuckets, now_ns: i64) -> TimeRange {
    let mut widened = range;
    if range.has_min {
        widened.min = buckets.window(range.min).0.clamp(TIME_MIN, range.min);
    }
    if range.has_max {
        let last_ns = buckets.window(range.max).1.saturating_sub(1);
        widened.max = last_ns.min(now_ns).min(TIME_MAX).max(range.max);
    }
    widened
}

fn widen_conditions(
    select: &mut SelectStatement,
    buckets: &TimeBuckets,
    now_ns: i64,
) -> Option<()> {
    let (rest, range) = split_condition(select.condition.as_ref(), now_ns, select.zone()).ok()?;
    let widened = widen(range, buckets, now_ns);
    if widened != range && !range.is_empty() {
        select.condition = with_range(rest, widened);
    }

    for source in &mut select.sources {
        if let Source::Subquery(inner) = source {
            widen_conditions(inner, buckets, now_ns)?;
        }
    }
    Some(())
}

fn with_range(rest: Option<Expr>, range: TimeRange) -> Option<Expr> {
    let binary = |op, lhs, rhs| Expr::Binary {
        op,
        lhs: Box::new(lhs),
        rhs: Box::new(rhs),
    };
    let bound = |op, time_ns| {
        let time = Expr::VarRef {
            name: "time".to_owned(),
            cast: None,
        };
        binary(op, time, Expr::Integer(time_ns))
    };

    [
        range.has_min.then(|| bound(BinaryOp::GtEq, range.min)),
        range.has_max.then(|| bound(BinaryOp::LtEq, range.max)),
        rest.map(|rest| Expr::Paren(Box::new(rest))),
    ]
    .into_iter()
    .flatten()
    .reduce(|left, right| binary(BinaryOp::And, left, right))
}

/// The start of the first bucket to store, if a policy has lost points of earlier ones in the `written` range.
///
/// A job that rolls up yesterday from a policy of one day never has a whole bucket, and must not lose all its results.
/// So a bucket that the statement asks for in full is left out only if the range also has a later one that is complete.
fn intact_from_ns(
    policy: &Policy,
    written: TimeRange,
    buckets: &TimeBuckets,
    now_ns: i64,
) -> Option<i64> {
    let range = widen(written, buckets, now_ns);
    let mut cutoff_ns = policy.cutoff(now_ns);
    let is_widened = range.min < written.min;
    if is_widened && let Some(expired_before_ns) = policy.expired_before_ns {
        // Points from before a lengthening may have been imported again, so only the widened bucket is in doubt.
        cutoff_ns = cutoff_ns.max(expired_before_ns.min(written.min));
    }
    if cutoff_ns <= range.min {
        return None;
    }

    let intact_ns = buckets.window(cutoff_ns - 1).1;
    let has_complete_bucket = buckets.window(intact_ns).1 - 1 <= range.max.min(now_ns);
    (is_widened || has_complete_bucket).then_some(intact_ns)
}
