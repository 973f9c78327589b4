//! `POST /api/v2/delete`: deletes the points of a bucket by time range and tags.

use auth::{Identity, may_write};
use chrono::DateTime;
use hyper::{Response, StatusCode};
use influxql::ast::{
    BinaryOp, DeleteSeries, Expr, Measurement, MeasurementName, Source, Statement,
};
use influxql::deeper;
use influxql::parse_query;
use query::error::QueryError;
use serde::Deserialize;
use services::statements::QueryService;
use storage::Engine;

use crate::http::common::error::HttpError;
use crate::http::common::request::{Parameters, Received};
use crate::http::common::response::{Answer, AnswerBody};
use crate::http::common::target::Target;

/// The name of the measurement in predicates of InfluxDB 2.x.
const MEASUREMENT: &str = "_measurement";
/// A pattern that matches any measurement.
const ANY: &str = "^";

/// The body of a request.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct What {
    /// RFC 3339, inclusive.
    start: String,
    /// RFC 3339, exclusive.
    stop: String,
    /// `tag="value" AND …`; if empty, all points match.
    predicate: String,
}

/// Deletes points. A bucket with a policy selects that policy; one without selects all policies, like `DELETE`.
///
/// # Errors
/// When a check fails, with the messages of InfluxDB 1.12, in this order: privileges, bucket, body, times, predicate.
pub async fn handle(
    service: &QueryService,
    request: &mut Received,
    engine: &Engine,
) -> Result<Answer, HttpError> {
    let target = check(&request.parameters, &request.identity, engine)?;
    let body = request.body();
    let what: What = serde_json::from_slice(&body)
        .map_err(|error| HttpError::Delete(format!("cannot parse request body: {error}")))?;
    let delete = statement_of(&what, target.policy.as_deref())?;
    let (identity, database) = (request.identity.clone(), target.database.clone());
    let deleted = service
        .blocking(move |service| service.delete(&delete, &identity, database))
        .await;
    deleted.map_err(|error| match error {
        QueryError::Invalid(_) => HttpError::Delete(format!(
            "database: {:?}, retention policy: {:?}, start: {:?}, stop: {:?}, predicate: {:?}, error: {error}",
            target.database,
            target.policy.as_deref().unwrap_or_default(),
            what.start,
            what.stop,
            what.predicate,
        )),
        other => HttpError::Query(other),
    })?;
    let mut answer = Response::new(AnswerBody::empty());
    *answer.status_mut() = StatusCode::OK;
    Ok(answer)
}

/// The target of a request.
///
/// # Errors
/// When a check fails that does not need the body.
pub fn check(
    parameters: &Parameters,
    identity: &Identity,
    engine: &Engine,
) -> Result<Target, HttpError> {
    let target = Target::of_bucket(parameters).map_err(|error| match error {
        HttpError::Bucket(text) => HttpError::DeleteTarget(format!("bucket: {text}")),
        other => other,
    })?;
    // First, so that users without the privilege cannot find out whether a database or policy exists.
    may_write(identity, &target.database)?;
    check_target(&target, engine)?;
    Ok(target)
}

fn check_target(target: &Target, engine: &Engine) -> Result<(), HttpError> {
    let name = &target.database;
    engine.with_schema(|schema| {
        let database = schema
            .database(name)
            .map_err(|_| HttpError::DeleteTarget(format!("database not found: {name:?}")))?;
        let policy = target.policy.as_deref().unwrap_or(&database.default_policy);
        if database.policies.iter().any(|found| found.name == policy) {
            return Ok(());
        }
        Err(HttpError::DeleteTarget(format!(
            "retention policy not found in {name:?}: {:?}",
            target.policy.as_deref().unwrap_or_default()
        )))
    })
}

fn statement_of(what: &What, policy: Option<&str>) -> Result<DeleteSeries, HttpError> {
    let mut conditions = vec![
        time(BinaryOp::GtEq, instant("start", &what.start)?),
        time(BinaryOp::Lt, instant("stop", &what.stop)?),
    ];
    let mut measurement = None;
    if !what.predicate.is_empty() {
        let unreadable = |error: &dyn std::fmt::Display| {
            HttpError::Delete(format!(
                "cannot parse predicate {:?}: {error}",
                what.predicate
            ))
        };
        // Parsed as a whole request, so that text after the predicate is not overlooked.
        let parsed = parse_query(&format!("DELETE WHERE {}", what.predicate))
            .map_err(|error| unreadable(&error))?;
        let [Statement::Delete(delete)] = parsed.statements.as_slice() else {
            return Err(unreadable(&"unexpected text after the condition"));
        };
        let condition = delete.condition.clone();
        let condition = condition.ok_or_else(|| unreadable(&"expected a condition"))?;
        conjunction(condition, what, &mut measurement, &mut conditions)?;
    }
    let name = match measurement {
        Some(name) => MeasurementName::Name(name),
        None => MeasurementName::Regex(ANY.to_string()),
    };
    Ok(DeleteSeries {
        sources: vec![Source::Measurement(Measurement {
            database: None,
            retention_policy: policy.map(str::to_string),
            name,
        })],
        condition: conditions.into_iter().reduce(|lhs, rhs| Expr::Binary {
            op: BinaryOp::And,
            lhs: Box::new(lhs),
            rhs: Box::new(rhs),
        }),
    })
}

/// Splits a predicate into its conditions. InfluxDB allows only equality and `AND`.
fn conjunction(
    mut part: Expr,
    what: &What,
    measurement: &mut Option<String>,
    conditions: &mut Vec<Expr>,
) -> Result<(), HttpError> {
    match &mut part {
        Expr::Paren(inner) => deeper(|| conjunction(inner.take(), what, measurement, conditions)),
        Expr::Binary {
            op: BinaryOp::And,
            lhs,
            rhs,
        } => {
            deeper(|| conjunction(lhs.take(), what, measurement, conditions))?;
            deeper(|| conjunction(rhs.take(), what, measurement, conditions))
        }
        Expr::Binary {
            op: BinaryOp::Eq,
            lhs,
            rhs,
        } => {
            // In predicates of 2.x, double quotes enclose values; elsewhere they enclose names.
            if let Expr::VarRef { name, cast: None } = &mut **rhs {
                **rhs = Expr::String(std::mem::take(name));
            }
            match (lhs.as_ref(), rhs.as_ref()) {
                (Expr::VarRef { name, .. }, Expr::String(value)) if name == MEASUREMENT => {
                    if measurement.as_ref().is_some_and(|other| other != value) {
                        return Err(HttpError::Delete(
                            "a predicate can name only one measurement".to_string(),
                        ));
                    }
                    *measurement = Some(value.clone());
                }
                _ => conditions.push(part),
            }
            Ok(())
        }
        Expr::Binary {
            op: BinaryOp::Or | BinaryOp::NotEq | BinaryOp::EqRegex | BinaryOp::NotEqRegex,
            ..
        } => Err(HttpError::Delete(format!(
            "predicate only supports equality operators and conjunctions. start: {:?}, stop: {:?}, predicate: {:?}",
            what.start, what.stop, what.predicate
        ))),
        other => {
            conditions.push(other.take());
            Ok(())
        }
    }
}

fn instant(field: &str, text: &str) -> Result<i64, HttpError> {
    if text.is_empty() {
        return Err(HttpError::Delete(format!(
            "{field} field in RFC3339Nano format required"
        )));
    }
    let invalid = |error: &dyn std::fmt::Display| {
        HttpError::Delete(format!(
            "invalid format for {field} field {text:?}, please use RFC3339Nano: {error}"
        ))
    };
    let time = DateTime::parse_from_rfc3339(text).map_err(|error| invalid(&error))?;
    // Clients use the years 1 and 9999 to select everything, which is outside the range of nanoseconds.
    Ok(time
        .timestamp_nanos_opt()
        .unwrap_or(if time.timestamp() < 0 {
            i64::MIN
        } else {
            i64::MAX
        })
        .clamp(influxql::TIME_MIN, influxql::TIME_MAX))
}

fn time(op: BinaryOp, nanoseconds: i64) -> Expr {
    Expr::Binary {
        op,
        lhs: Box::new(Expr::VarRef {
            name: "time".to_string(),
            cast: None,
        }),
        rhs: Box::new(Expr::Integer(nanoseconds)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deleted(predicate: &str) -> Result<String, String> {
        let what = What {
            start: "1970-01-01T00:00:00Z".to_string(),
            stop: "1970-01-01T00:00:01.5Z".to_string(),
            predicate: predicate.to_string(),
        };
        match statement_of(&what, None) {
            Ok(delete) => Ok(Statement::Delete(delete).to_string()),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn a_predicate_becomes_a_statement() {
        assert_eq!(
            deleted("_measurement=\"m\" AND (host='a' AND \"site\"=\"b c\")").unwrap(),
            "DELETE FROM m WHERE time >= 0 AND time < 1500000000 AND host = 'a' AND site = 'b c'"
        );
        assert_eq!(
            deleted("").unwrap(),
            "DELETE FROM /^/ WHERE time >= 0 AND time < 1500000000"
        );
    }

    #[test]
    fn what_could_delete_more_than_was_meant_is_refused() {
        for predicate in [
            "host='a' OR host='b'",
            "host!='a'",
            "host=~/a/",
            "host='a') OR (host='b'",
            "host='a'; DROP DATABASE x",
            "host='a' nonsense",
            "_measurement='a' AND _measurement='b'",
            "host=",
        ] {
            assert!(deleted(predicate).is_err(), "{predicate}");
        }
    }

    #[test]
    fn times_beyond_all_points_mean_all_points() {
        assert_eq!(
            instant("start", "0001-01-01T00:00:00Z").unwrap(),
            influxql::TIME_MIN
        );
        assert_eq!(
            instant("stop", "9999-12-31T23:59:59Z").unwrap(),
            influxql::TIME_MAX
        );
        assert!(instant("stop", "").is_err());
        assert!(instant("stop", "yesterday").is_err());
    }
}
