//! `BACKFILL CONTINUOUS QUERY`, `KILL BACKFILL` and `SHOW BACKFILLS`. The crate `scheduler` does the work.

use std::collections::{HashMap, HashSet};

use auth::{Identity, authorize};
use change_log::Actor;
use influxql::ast::{CreateContinuousQuery, Expr, Query, Statement};
use influxql::{parse_statement, quote_ident, split_condition};
use points::calendar::rfc3339;
use query::error::QueryError;
use query::expression::value::Value;
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, count_cell, text_cell};
use replication::SchemaChanger;
use storage::{Backfill, BackfillRange, BackfillState, BackfillStep, Engine, Schema, SchemaChange};

use super::continuous_queries::visible_queries;

/// The beginning of `too_old_message`. The catalog stores the reason for missing results as text.
const TOO_OLD: &str =
    "nothing was written, because all results are too old for the target's retention policy";

/// Starts the backfill of an existing continuous query.
///
/// # Errors
/// When the query does not exist, never runs or is already being backfilled, the user lacks a privilege that it needs,
/// or the condition refers to anything but time.
pub fn start(
    database: &str,
    name: &str,
    condition: Option<&Expr>,
    identity: &Identity,
    now: i64,
    schema_changer: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    let create = authorized_query(database, name, identity, schema_changer)?;
    let step = BackfillStep::Start {
        range: time_range(&create, condition, now)?,
        if_never_run: false,
    };
    apply_step(database, name, step, schema_changer, actor)
}

/// Cancels the backfill of a continuous query.
///
/// # Errors
/// When there is no such query, the user lacks a privilege that the query needs, or it has no running backfill.
pub fn kill(
    database: &str,
    name: &str,
    identity: &Identity,
    schema_changer: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    authorized_query(database, name, identity, schema_changer)?;
    apply_step(database, name, BackfillStep::Cancel, schema_changer, actor)
}

/// Returns a stored continuous query if the user would be allowed to run its `SELECT … INTO` directly. A backfill runs
/// with the privileges of the query's owner, so without this check anyone who starts one could use those privileges.
///
/// # Errors
/// When there is no such query, or the user lacks a privilege. The error does not reveal the text of the query.
pub fn authorized_query(
    database: &str,
    name: &str,
    identity: &Identity,
    schema_changer: &SchemaChanger,
) -> Result<CreateContinuousQuery, QueryError> {
    if !identity.is_admin() {
        // Another node may have replaced the query.
        schema_changer.catch_up()?;
    }
    let stored = schema_changer.resolve(|schema| {
        let mut queries = schema.database(database)?.continuous_queries.iter();
        let query = queries.find(|query| query.name == name);
        query
            .map(|query| query.text.clone())
            .ok_or_else(|| storage::StorageError::ContinuousQueryNotFound(name.to_string()).into())
    })?;
    let Ok(Statement::CreateContinuousQuery(create)) = parse_statement(&stored) else {
        return Err(QueryError::Internal(format!(
            "the stored text of continuous query {name} is invalid: drop the query and create it again"
        )));
    };
    let select = Query {
        statements: vec![Statement::Select(create.select.clone())],
    };
    authorize(identity, &select, database).map_err(|_| {
        QueryError::Invalid(format!(
            "{} is not authorized to control backfills of continuous query {}: that requires READ on all databases \
             that the query reads and WRITE on the one that it writes",
            identity.name().unwrap_or_default(),
            quote_ident(name)
        ))
    })?;
    Ok(create)
}

/// The latest backfill of each query that has one, by database and query name.
#[must_use]
pub fn by_query(schema: &Schema) -> HashMap<(&str, &str), &Backfill> {
    let entries = schema.databases.values().flat_map(|database| {
        let backfills = database.backfills.iter();
        backfills.map(|backfill| ((database.name.as_str(), backfill.query.as_str()), backfill))
    });
    entries.collect()
}

/// The time range that a backfill of a query computes.
///
/// # Errors
/// When the query never runs, or the condition refers to anything but time.
pub fn time_range(
    create: &CreateContinuousQuery,
    condition: Option<&Expr>,
    now: i64,
) -> Result<BackfillRange, QueryError> {
    if !create.aggregates_by_time() {
        return Err(QueryError::Invalid(format!(
            "continuous query {} has no aggregate over GROUP BY time(…): there is nothing to backfill",
            create.name
        )));
    }
    let (other_condition, range) = split_condition(condition, now, create.select.zone())
        .map_err(|error| QueryError::Invalid(error.to_string()))?;
    if let Some(other_condition) = other_condition {
        return Err(QueryError::Invalid(format!(
            "BACKFILL accepts only conditions on time, such as time >= now() - 30d, not {other_condition}"
        )));
    }
    let to_ns = if range.has_max {
        range.max.saturating_add(1).min(now)
    } else {
        now
    };
    if range.has_min && range.min >= to_ns {
        return Err(QueryError::Invalid(
            "the time range of BACKFILL is empty or entirely in the future".to_string(),
        ));
    }
    Ok(BackfillRange {
        from_ns: range.has_min.then_some(range.min),
        to_ns,
    })
}

/// Applies a step of a backfill.
///
/// # Errors
/// When the schema refuses it, or the cluster cannot agree on it now.
pub fn apply_step(
    database: &str,
    query: &str,
    step: BackfillStep,
    schema_changer: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    Ok(schema_changer.apply(
        &SchemaChange::Backfill {
            database: database.to_string(),
            query: query.to_string(),
            step,
        },
        actor,
    )?)
}

/// One table for each database with backfills that `identity` may see.
pub fn show(engine: &Engine, identity: &Identity) -> Vec<SeriesChunk> {
    const COLUMNS: [&str; 8] = [
        "name",
        "state",
        "from",
        "to",
        "computed_until",
        "percent",
        "points_written",
        "error",
    ];
    // Checking privileges parses every query, so work on a copy to avoid holding the schema lock.
    let databases: Vec<_> =
        engine.with_schema(|schema| schema.databases.values().cloned().collect());
    let tables = databases.iter().filter_map(|database| {
        let mut rows = TableBuilder::new(&database.name, &COLUMNS);
        let visible_names: HashSet<&str> = visible_queries(database, identity)
            .map(|query| query.name.as_str())
            .collect();
        let backfills = database.backfills.iter();
        for backfill in backfills.filter(|backfill| visible_names.contains(backfill.query.as_str()))
        {
            let progress = &backfill.progress;
            let time =
                |time: Option<i64>| time.map_or(Value::Null, |time| text_cell(rfc3339(time)));
            rows.push(vec![
                text_cell(&backfill.query),
                text_cell(state(backfill)),
                time(progress.times.map(|(from, _)| from)),
                time(progress.times.map(|(_, to)| to)),
                time(progress.times.map(|_| progress.done_ns)),
                count_cell(percent(backfill)),
                count_cell(progress.points),
                error(backfill).as_deref().map_or(Value::Null, text_cell),
            ]);
        }
        (!rows.is_empty()).then(|| rows.finish())
    });
    tables.collect()
}

/// The state of a backfill in one word.
#[must_use]
pub fn state(backfill: &Backfill) -> &'static str {
    match (backfill.progress.state, backfill.progress.times) {
        (BackfillState::Running, None) => "waiting",
        (BackfillState::Running, Some(_)) => "running",
        (BackfillState::Finished, _) if backfill.progress.rejection.is_some() => "incomplete",
        (BackfillState::Finished, _) => "finished",
        (BackfillState::Cancelled, _) => "cancelled",
        (BackfillState::Failed, _) => "failed",
    }
}

/// Why a backfill does not advance, or why points are missing.
#[must_use]
pub fn error(backfill: &Backfill) -> Option<String> {
    let progress = &backfill.progress;
    let rejection = progress.rejection.as_deref().map(without_dropped_count);
    progress.error.clone().or(rejection)
}

/// A backfill keeps only the message of the first step that lost points, whose count would pass for that of all steps.
/// Advice may follow the count.
fn without_dropped_count(message: &str) -> String {
    let Some((reason, rest)) = message.rsplit_once(" dropped=") else {
        return message.to_string();
    };

    let (count, advice) = rest.split_at(rest.find(';').unwrap_or(rest.len()));
    if count.parse::<u64>().is_ok() {
        format!("{reason}{advice}")
    } else {
        message.to_string()
    }
}

/// The reason for a backfill whose target accepts only intervals from `writable_from_ns` on, and so none of its results.
#[must_use]
pub fn too_old_message(writable_from_ns: i64) -> String {
    format!(
        "{TOO_OLD}, which accepts intervals from {} on; lengthen that policy or write to another one",
        rfc3339(writable_from_ns)
    )
}

/// Returns true if the backfill ended with [`too_old_message`].
#[must_use]
pub fn is_too_old(backfill: &Backfill) -> bool {
    error(backfill).is_some_and(|reason| reason.starts_with(TOO_OLD))
}

/// How much of its time range a backfill has computed.
#[must_use]
pub fn percent(backfill: &Backfill) -> u64 {
    let progress = &backfill.progress;
    if progress.state == BackfillState::Finished {
        return 100;
    }
    let Some((from, to)) = progress.times else {
        return 0;
    };
    let done = progress.done_ns.abs_diff(from);
    let total = to.abs_diff(from).max(1);
    u64::try_from(u128::from(done) * 100 / u128::from(total)).unwrap_or(100)
}

#[cfg(test)]
mod tests {
    use storage::{BackfillProgress, Version};

    use super::*;

    const NOW: i64 = 1_000;

    fn parse_range(condition: &str, select: &str) -> Result<BackfillRange, String> {
        let text = format!(
            "CREATE CONTINUOUS QUERY c ON db BACKFILL {condition} BEGIN SELECT {select} INTO o FROM m GROUP BY time(1m) END"
        );
        let Ok(Statement::CreateContinuousQuery(create)) = parse_statement(&text) else {
            panic!("{text}");
        };
        let condition = create.backfill.as_ref().unwrap().condition.as_ref();
        time_range(&create, condition, NOW).map_err(|error| error.to_string())
    }

    #[test]
    fn conditions_are_translated_to_time_ranges_in_the_past() {
        let range = |from_ns, to_ns| Ok(BackfillRange { from_ns, to_ns });
        assert_eq!(parse_range("", "mean(v)"), range(None, NOW));
        let bounded = parse_range("WHERE time >= 5 AND time < 9", "mean(v)");
        assert_eq!(bounded, range(Some(5), 9));
        let future = parse_range("WHERE time > now() - 100u AND time < now() + 1d", "mean(v)");
        assert_eq!(future, range(Some(NOW - 99_999), NOW));
        for (condition, select, expected) in [
            ("WHERE host = 'a'", "mean(v)", "only conditions on time"),
            ("WHERE time > now()", "mean(v)", "entirely in the future"),
            ("", "v", "nothing to backfill"),
        ] {
            let error = parse_range(condition, select).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn progress_is_reported_in_percent() {
        let mut backfill = Backfill {
            query: "c".into(),
            created: Version::ZERO,
            range: BackfillRange {
                from_ns: None,
                to_ns: 9,
            },
            progress: BackfillProgress::default(),
        };
        assert_eq!((state(&backfill), percent(&backfill)), ("waiting", 0));
        backfill.progress.times = Some((i64::MIN, i64::MAX));
        backfill.progress.done_ns = 0;
        assert_eq!((state(&backfill), percent(&backfill)), ("running", 50));
        backfill.progress.state = BackfillState::Finished;
        assert_eq!((state(&backfill), percent(&backfill)), ("finished", 100));
    }
}
