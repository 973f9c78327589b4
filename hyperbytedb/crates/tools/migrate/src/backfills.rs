//! Backfills the results that InfluxDB's continuous queries could not compute: those after its stop, and those that lack
//! points which clients wrote to the node. Earlier results are left alone, because users may have corrected them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use client::connection::ConnectionError;
use client::output::{CommandError, format_time};
use client::rows::query_rows;
use influxql::ast::{CreateContinuousQuery, Measurement, MeasurementName, SelectStatement, Source};
use influxql::quote_ident;
use migration_protocol::{BackfillOutcome, BackfillStatus, DatabaseStatus, MigrationStatus};
use storage::migration::VerifyScope;
use storage::{PolicyName, TimeSpan};

use super::continuous_queries::{StartFailures, existing, parse, pending_statements};
use super::node_api::NodeApi;
use super::run::now_ns;
use super::selection::has_database;
use super::source::MigrationSource;
use super::verification::stored_digests;

/// How long after the end of an interval InfluxDB may not have computed it yet. It looks for due queries every second.
const INFLUXDB_LAG_NS: i64 = 2_000_000_000;
/// How long to wait for backfills that make no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Results that cannot be computed.
pub struct Hole {
    /// The node's name of the query's database.
    pub database: String,
    pub message: String,
}

/// Describes each pending query whose results may have a hole, because points that it would have to read have expired
/// on the node since the migration was opened.
pub fn find_holes(status: &MigrationStatus) -> Vec<Hole> {
    let intact_since = |measurement: &Measurement| {
        let PolicyName { database, policy } = policy_name(measurement)?;
        Some(
            status
                .databases
                .get(database)?
                .policies
                .get(policy)?
                .intact_since_ns,
        )
    };
    let queries = pending_statements(status).filter_map(|statement| parse(statement));
    let holes = queries.filter(CreateContinuousQuery::aggregates_by_time).filter_map(|query| {
        let until_ns = sources(&query.select).into_iter().filter_map(intact_since).max()?;
        // Results that would have expired too are not missed.
        let kept_since = query.select.target.as_ref().and_then(intact_since);
        let from_ns = status.opened_ns.max(kept_since)?;
        (from_ns < until_ns).then(|| Hole {
            database: query.database.clone(),
            message: format!(
                "the results of {:?} on {:?} from {} to {} cannot be computed, because their source points have expired",
                query.name,
                query.database,
                format_time(from_ns),
                format_time(until_ns)
            ),
        })
    });
    holes.collect()
}

/// The linked databases by their names on the node, without those that the final run's source lacks.
pub fn remaining_databases<'a>(
    status: &'a MigrationStatus,
    source: Option<&MigrationSource>,
) -> BTreeMap<&'a str, &'a DatabaseStatus> {
    status
        .linked_databases()
        .filter(|(source_name, ..)| {
            source.is_none_or(|source| has_database(source.schema(), source_name))
        })
        .map(|(_, name, database)| (name, database))
        .collect()
}

/// The time up to which the node has InfluxDB's results of a query. The node has capped the times of the runs at its own
/// clock.
///
/// The last run of a database that InfluxDB has dropped may be long ago, and says nothing about the others. Only the
/// source tells which were dropped, so without it the run that copied the query's results decides.
fn stop_time(
    status: &MigrationStatus,
    query: &CreateContinuousQuery,
    source: Option<&MigrationSource>,
) -> Option<i64> {
    let databases = remaining_databases(status, source);
    if source.is_none()
        && let Some(target) = query.select.target.as_ref().and_then(policy_name)
        && let Some(run) = databases
            .get(target.database)
            .and_then(|database| database.run)
    {
        return Some(run.as_of_ns);
    }

    databases
        .values()
        .filter_map(|database| Some(database.run?.as_of_ns))
        .chain(source.and_then(MigrationSource::as_of_ns))
        .min()
}

/// Runs the backfills to their end. `source` is that of the final run. Those that fail are added to `failures`.
pub fn run(
    api: &mut NodeApi,
    status: &MigrationStatus,
    queries: &[CreateContinuousQuery],
    source: Option<&MigrationSource>,
    failures: &mut StartFailures,
) -> Result<(), CommandError> {
    let computed_until = |query: &CreateContinuousQuery| {
        stop_time(status, query, source)
            .unwrap_or_else(now_ns)
            .saturating_sub(INFLUXDB_LAG_NS)
    };
    let Some(latest_ns) = queries.iter().map(computed_until).max() else {
        return Ok(());
    };

    let moved_ns = first_client_points(api, status, queries, latest_ns)?;
    let mut started: Vec<(&CreateContinuousQuery, i64)> = Vec::new();
    for query in writers_first(queries) {
        let policies = sources(&query.select).into_iter().filter_map(policy_name);
        let raw_times = policies.filter_map(|policy| moved_ns.get(&policy).copied());
        let writers = started
            .iter()
            .filter(|(writer, _)| writes_input_for(writer, query));
        let since_ns = raw_times
            .chain(writers.map(|(_, since_ns)| *since_ns))
            .fold(computed_until(query), i64::min);
        started.push((query, since_ns));
        // An interrupted `finish` may have started it already.
        if !backfill_of(status, query).is_some_and(is_running) {
            let result = query_rows(&mut api.session, &backfill_statement(query, since_ns));
            // A request that was repeated is refused if its first attempt has started the backfill.
            if let Err(error) = result
                && !backfill_of(&api.status(None)?, query).is_some_and(is_running)
            {
                match error {
                    ConnectionError::Rejected(reason) => failures.of_queries.push(format!(
                        "{reason}: the backfill of {:?} on {:?} was refused",
                        query.name, query.database
                    )),
                    error => failures.others.push(error.to_string()),
                }
            }
        }
    }
    wait_for_backfills(api, queries, failures)
}

/// For each policy that the queries read, finds the first time up to `until_ns` at which a client has written one of
/// their source measurements to the node.
fn first_client_points<'a>(
    api: &mut NodeApi,
    status: &MigrationStatus,
    queries: &'a [CreateContinuousQuery],
    until_ns: i64,
) -> Result<BTreeMap<PolicyName<'a>, i64>, CommandError> {
    // `None` stands for any measurement.
    let mut read_names: BTreeMap<PolicyName<'a>, BTreeSet<Option<&str>>> = BTreeMap::new();
    for source in queries.iter().flat_map(|query| sources(&query.select)) {
        let Some(policy) = policy_name(source) else {
            continue;
        };
        read_names
            .entry(policy)
            .or_default()
            .insert(match &source.name {
                MeasurementName::Name(name) => Some(name.as_str()),
                _ => None,
            });
    }

    let mut times = BTreeMap::new();
    for (name, names) in read_names {
        let Some(database) = status
            .databases
            .get(name.database)
            .filter(|database| database.policies.contains_key(name.policy))
        else {
            continue;
        };

        // Clients may have moved as soon as the database existed.
        let since_ns = database
            .created_ns
            .into_iter()
            .chain(status.opened_ns)
            .min();
        let first = first_time(
            TimeSpan::new(since_ns.unwrap_or(until_ns), until_ns),
            |time| {
                let scope = VerifyScope {
                    database: name.database.to_string(),
                    policy: name.policy.to_string(),
                    time,
                    source: database.source_version,
                };
                Ok(stored_digests(api, &scope)?
                    .iter()
                    .any(|(measurement, digests)| {
                        digests.client.values > 0
                            && (names.contains(&None)
                                || names.contains(&Some(measurement.as_str())))
                    }))
            },
        )?;
        times.extend(first.map(|first| (name, first)));
    }

    Ok(times)
}

/// Finds the time of the first point in a range by bisection. Together, the tests cover the range at most twice.
fn first_time(
    mut time: TimeSpan,
    mut has_points: impl FnMut(TimeSpan) -> Result<bool, CommandError>,
) -> Result<Option<i64>, CommandError> {
    if time.is_empty() || !has_points(time)? {
        return Ok(None);
    }
    while time.first < time.last {
        let middle = time.first.midpoint(time.last).min(time.last - 1);
        if has_points(TimeSpan::new(time.first, middle))? {
            time.last = middle;
        } else {
            time.first = middle + 1;
        }
    }
    Ok(Some(time.first))
}

/// A backfill waits only for backfills that already exist, so a query must start before those that read its output.
fn writers_first(queries: &[CreateContinuousQuery]) -> Vec<&CreateContinuousQuery> {
    let mut pending: Vec<&CreateContinuousQuery> = queries.iter().collect();
    let mut ordered = Vec::new();
    while !pending.is_empty() {
        let is_blocked = |query: &CreateContinuousQuery| {
            pending
                .iter()
                .any(|other| *other != query && writes_input_for(other, query))
        };
        let (mut blocked, mut ready): (Vec<&CreateContinuousQuery>, Vec<_>) =
            pending.iter().partition(|query| is_blocked(query));
        if ready.is_empty() {
            ready = std::mem::take(&mut blocked);
        }
        ordered.extend(ready);
        pending = blocked;
    }
    ordered
}

/// Stored queries always name the database and the policy.
pub fn policy_name(measurement: &Measurement) -> Option<PolicyName<'_>> {
    Some(PolicyName {
        database: measurement.database.as_deref()?,
        policy: measurement.retention_policy.as_deref()?,
    })
}

/// The measurements that a statement reads, including those in subqueries.
pub fn sources(select: &SelectStatement) -> Vec<&Measurement> {
    let sources = select.sources.iter().flat_map(|source| match source {
        Source::Measurement(measurement) => vec![measurement],
        Source::Subquery(inner) => sources(inner),
    });
    sources.collect()
}

/// Returns true if `reader` may read what `writer` writes.
fn writes_input_for(writer: &CreateContinuousQuery, reader: &CreateContinuousQuery) -> bool {
    let Some(target) = &writer.select.target else {
        return false;
    };
    sources(&reader.select).into_iter().any(|source| {
        policy_name(source) == policy_name(target)
            && match (&source.name, &target.name) {
                (MeasurementName::Name(read), MeasurementName::Name(written)) => read == written,
                _ => true,
            }
    })
}

fn backfill_statement(query: &CreateContinuousQuery, since_ns: i64) -> String {
    let resample = query
        .resample_for
        .map(|period| format!(" - {period}"))
        .unwrap_or_default();
    format!(
        "BACKFILL CONTINUOUS QUERY {} ON {} WHERE time >= {since_ns}{resample}",
        quote_ident(&query.name),
        quote_ident(&query.database)
    )
}

fn backfill_of<'a>(
    status: &'a MigrationStatus,
    query: &CreateContinuousQuery,
) -> Option<&'a BackfillStatus> {
    existing(status, query)?.backfill.as_ref()
}

fn is_running(backfill: &BackfillStatus) -> bool {
    backfill.outcome == BackfillOutcome::Running
}

/// Waits until none of the queries' backfills is running. Each unfinished one is added to `failures`.
fn wait_for_backfills(
    api: &mut NodeApi,
    queries: &[CreateContinuousQuery],
    failures: &mut StartFailures,
) -> Result<(), CommandError> {
    let mut progress = Vec::new();
    let mut progressed_at = Instant::now();
    loop {
        let status = api.status(None)?;
        let backfills = || {
            queries
                .iter()
                .filter_map(|query| Some((query, backfill_of(&status, query)?)))
        };
        let current: Vec<i64> = backfills().map(|(_, backfill)| backfill.done_ns).collect();
        if current != progress {
            progress = current;
            progressed_at = Instant::now();
        }
        if backfills().any(|(_, backfill)| is_running(backfill))
            && progressed_at.elapsed() < STALL_TIMEOUT
        {
            std::thread::sleep(POLL_INTERVAL);
            continue;
        }

        for (query, backfill) in backfills() {
            let list = if backfill.outcome == BackfillOutcome::Failed {
                &mut failures.of_queries
            } else {
                &mut failures.others
            };
            list.extend(describe_failure(query, backfill));
        }
        return Ok(());
    }
}

fn describe_failure(query: &CreateContinuousQuery, backfill: &BackfillStatus) -> Option<String> {
    let problem = match backfill.outcome {
        // The migration has lost nothing if all results would have expired.
        BackfillOutcome::Finished | BackfillOutcome::TooOld => return None,
        BackfillOutcome::Running => "is stalled: are continuous queries enabled on the node?",
        BackfillOutcome::Cancelled => "was cancelled",
        BackfillOutcome::Failed => "is incomplete",
    };
    let reason = backfill.error.as_ref().map(|error| format!("{error}: "));
    Some(format!(
        "{}the backfill of {:?} on {:?} {problem}",
        reason.unwrap_or_default(),
        query.name,
        query.database
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_time_is_the_earliest_point_in_the_range() {
        let points = [-7, -6, 0, 3, 9];
        for first in -10..10 {
            for last in -10..10 {
                let earliest = |time: TimeSpan| {
                    points
                        .into_iter()
                        .find(|point| (time.first..=time.last).contains(point))
                };
                let time = TimeSpan::new(first, last);
                let found = first_time(time, |time| Ok(earliest(time).is_some()));
                assert_eq!(found.unwrap(), earliest(time), "{time:?}");
            }
        }
    }
}
