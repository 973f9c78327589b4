//! A continuous query whose interval outlasts the points of its source would store only partial results.

use auth::Identity;
use influxql::ast::{SelectStatement, Statement};
use influxql::{Period, format_duration, parse_statement, quote_ident};
use points::calendar::DAY_NS;
use query::error::QueryError;
use storage::{MAX_KEPT_FOR_RUNS_NS, PolicyName, Schema};

use super::continuous_queries::sources;

/// Says which duration a source's policy needs, if the first points of an interval are gone before it ends. `select`
/// must be fully qualified.
#[must_use]
pub fn retention_shortfall(select: &SelectStatement, now: i64, schema: &Schema) -> Option<String> {
    let interval = select.interval_at(now)?.period();

    sources(select).iter().find_map(|source| {
        let database = schema.databases.get(source.database.as_deref()?)?;
        let policy = database.policy(source.retention_policy.as_deref()).ok()?;
        falls_short(policy.duration_ns, interval).then(|| {
            format!(
                "the retention policy {:?} keeps points for only {}, so a result for {interval} would lack the first \
                 of them; store shorter intervals and combine them when you query, or keep more points with ALTER \
                 RETENTION POLICY {} ON {} DURATION {}",
                policy.name,
                format_duration(policy.duration_ns),
                quote_ident(&policy.name),
                quote_ident(&database.name),
                format_duration(longest_ns(interval))
            )
        })
    })
}

/// Checks that a new duration of a policy causes no [`retention_shortfall`]. A query that has one already does not stand
/// in the way, because shortening is also the way to free a full disk.
///
/// # Errors
/// When it does. The error is about the query with the longest interval, and names it if `identity` may read its database.
pub fn check_shortening(
    name: PolicyName<'_>,
    duration_ns: Option<i64>,
    identity: &Identity,
    schema: &Schema,
) -> Result<(), QueryError> {
    // The change itself reports a policy that is missing.
    let shortened = schema
        .databases
        .get(name.database)
        .and_then(|database| database.policy(Some(name.policy)).ok())
        .filter(|policy| policy.is_shortened_by(duration_ns));
    let Some((policy, duration_ns)) = shortened.zip(duration_ns) else {
        return Ok(());
    };

    let affected = schema
        .databases
        .values()
        .flat_map(|database| {
            database.continuous_queries.iter().filter_map(|query| {
                let interval = interval_if_reading(&query.text, name)?;
                Some((&database.name, &query.name, interval))
            })
        })
        .filter(|(_, _, interval)| {
            falls_short(duration_ns, *interval) && !falls_short(policy.duration_ns, *interval)
        })
        .max_by_key(|(_, _, interval)| longest_ns(*interval));
    let Some((database, query, interval)) = affected else {
        return Ok(());
    };

    let remedy = if identity.can_read(database) {
        format!(
            "first drop that query with `DROP CONTINUOUS QUERY {} ON {}`, which keeps its results",
            quote_ident(query),
            quote_ident(database)
        )
    } else {
        "ask an administrator to drop that query".to_owned()
    };
    Err(QueryError::Invalid(format!(
        "a continuous query computes intervals of {interval} from the retention policy {:?}, and would store partial \
         results if that kept points for only {}; keep them for {}, or {remedy}",
        name.policy,
        format_duration(duration_ns),
        format_duration(longest_ns(interval))
    )))
}

/// The interval of a stored query, if it runs at all and reads this policy.
fn interval_if_reading(text: &str, name: PolicyName<'_>) -> Option<Period> {
    let Ok(Statement::CreateContinuousQuery(create)) = parse_statement(text) else {
        return None;
    };

    let reads_policy = sources(&create.select).iter().any(|source| {
        source.database.as_deref() == Some(name.database)
            && source.retention_policy.as_deref() == Some(name.policy)
    });
    // Only the offset depends on the time.
    let interval = create.select.interval_at(0)?.period();
    (reads_policy && create.aggregates_by_time()).then_some(interval)
}

fn falls_short(duration_ns: i64, interval: Period) -> bool {
    duration_ns != 0 && duration_ns.saturating_add(MAX_KEPT_FOR_RUNS_NS) < longest_ns(interval)
}

fn longest_ns(interval: Period) -> i64 {
    match interval {
        Period::Fixed(length_ns) => length_ns,
        Period::Months(months) => {
            let days = i64::from(months / 12) * 366 + i64::from(months % 12) * 31;
            days.saturating_mul(DAY_NS)
        }
    }
}
