//! `POST /api/v2/delete`: deletes the points of a bucket by time range and tags.

use api_v2::{ApiError, ErrorCode};
use auth::{Identity, may_write};
use chrono::DateTime;
use hyper::{Response, StatusCode};
use influxql::ast::{
    BinaryOp, DeleteSeries, Expr, Measurement, MeasurementName, Source, Statement,
};
use influxql::ensure_stack;
use influxql::parse_query;
use query::error::QueryError;
use serde::Deserialize;
use services::statements::QueryService;
use storage::{Action, Engine, OldNamePolicy};

use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, ResponseBody};
use crate::http::common::target::RequestTarget;

/// The key that refers to the measurement in InfluxDB 2.x predicates.
const MEASUREMENT_KEY: &str = "_measurement";
/// The key that refers to a field. InfluxDB 2.x cannot delete by it either.
const FIELD_KEY: &str = "_field";
/// A pattern that matches any measurement.
const MATCH_ALL_REGEX: &str = "^";

/// The body of a request.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct DeleteRequest {
    /// RFC 3339, inclusive.
    start: String,
    /// RFC 3339. Inclusive for clients of 2.x, otherwise exclusive.
    stop: String,
    /// `tag="value" AND …`; if empty, all points match.
    predicate: Option<String>,
    #[serde(skip)]
    is_v2_client: bool,
}

impl DeleteRequest {
    fn predicate(&self) -> &str {
        self.predicate.as_deref().unwrap_or_default()
    }
}

/// Deletes points. If the bucket name includes a policy, only that policy is affected. Otherwise all policies are, as
/// with `DELETE`; for a client of 2.x, a bucket is always one policy.
///
/// # Errors
/// When a check fails. The checks run in this order: privileges, bucket, body, times, predicate. The messages are those
/// of InfluxDB 1.12.
pub async fn handle(
    service: &QueryService,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let target = check(
        &request.parameters,
        &request.identity,
        request.is_v2_client,
        engine,
    )?;
    let body = request.take_body();
    let mut spec: DeleteRequest = serde_json::from_slice(&body)
        .map_err(|error| HttpError::Delete(format!("cannot parse request body: {error}")))?;
    spec.is_v2_client = request.is_v2_client;
    let delete = build_statement(&spec, target.policy.as_deref())?;
    let (identity, database) = (request.identity.clone(), target.database.clone());
    let result = service
        .run_blocking(move |service| service.delete(&delete, &identity, database))
        .await;
    result.map_err(|error| match error {
        QueryError::Invalid(_) => HttpError::Delete(format!(
            "database: {:?}, retention policy: {:?}, start: {:?}, stop: {:?}, predicate: {:?}, error: {error}",
            target.database,
            target.policy.as_deref().unwrap_or_default(),
            spec.start,
            spec.stop,
            spec.predicate(),
        )),
        other => HttpError::Query(other),
    })?;
    let mut response = Response::new(ResponseBody::empty());
    if request.is_v2_client {
        *response.status_mut() = StatusCode::NO_CONTENT;
    }
    Ok(response)
}

/// Validates the head of a delete request and returns its target.
///
/// # Errors
/// When a check of the request head fails.
pub fn check(
    parameters: &RequestParameters,
    identity: &Identity,
    is_v2_client: bool,
    engine: &Engine,
) -> Result<RequestTarget, HttpError> {
    if is_v2_client {
        let client = (identity, "insufficient permissions to delete");
        return RequestTarget::writable_bucket(parameters, client, OldNamePolicy::Reject, engine);
    }
    let target = RequestTarget::from_bucket_param(parameters).map_err(|error| match error {
        HttpError::Bucket(message) => HttpError::DeleteTarget(format!("bucket: {message}")),
        other => other,
    })?;
    // Checked first, so that users without the privilege cannot find out whether a database or policy exists.
    let policy = target.policy.as_deref();
    if policy.is_none() || !identity.can_use_policy(Action::Write, &target.database, policy) {
        may_write(identity, &target.database)?;
    }
    check_target_exists(&target, engine)?;
    Ok(target)
}

fn check_target_exists(target: &RequestTarget, engine: &Engine) -> Result<(), HttpError> {
    let name = &target.database;
    engine.with_schema(|schema| {
        let database = schema
            .database(name)
            .map_err(|_| HttpError::DeleteTarget(format!("database not found: {name:?}")))?;
        let policy = target.policy.as_deref().unwrap_or(&database.default_policy);
        if database
            .policies
            .iter()
            .any(|candidate| candidate.name == policy)
        {
            return Ok(());
        }
        Err(HttpError::DeleteTarget(format!(
            "retention policy not found in {name:?}: {:?}",
            target.policy.as_deref().unwrap_or_default()
        )))
    })
}

fn build_statement(spec: &DeleteRequest, policy: Option<&str>) -> Result<DeleteSeries, HttpError> {
    let before_stop = if spec.is_v2_client {
        BinaryOp::LtEq
    } else {
        BinaryOp::Lt
    };
    let mut conditions = vec![
        time_condition(BinaryOp::GtEq, parse_time("start", &spec.start)?),
        time_condition(before_stop, parse_time("stop", &spec.stop)?),
    ];
    let mut measurement = None;
    if !spec.predicate().is_empty() {
        let parse_error = |error: &dyn std::fmt::Display| {
            HttpError::Delete(format!(
                "cannot parse predicate {:?}: {error}",
                spec.predicate()
            ))
        };
        // Parse the predicate as part of a whole query, so that any trailing text is detected.
        let parsed = parse_query(&format!("DELETE WHERE {}", spec.predicate()))
            .map_err(|error| parse_error(&error))?;
        let [Statement::Delete(delete)] = parsed.statements.as_slice() else {
            return Err(parse_error(&"unexpected text after the condition"));
        };
        let condition = delete.condition.clone();
        let condition = condition.ok_or_else(|| parse_error(&"expected a condition"))?;
        split_conjunction(condition, spec, &mut measurement, &mut conditions)?;
    }
    let name = match measurement {
        Some(name) => MeasurementName::Name(name),
        None => MeasurementName::Regex(MATCH_ALL_REGEX.to_string()),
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
fn split_conjunction(
    mut expr: Expr,
    spec: &DeleteRequest,
    measurement: &mut Option<String>,
    conditions: &mut Vec<Expr>,
) -> Result<(), HttpError> {
    match &mut expr {
        Expr::Paren(inner) => {
            ensure_stack(|| split_conjunction(inner.take(), spec, measurement, conditions))
        }
        Expr::Binary {
            op: BinaryOp::And,
            lhs,
            rhs,
        } => {
            ensure_stack(|| split_conjunction(lhs.take(), spec, measurement, conditions))?;
            ensure_stack(|| split_conjunction(rhs.take(), spec, measurement, conditions))
        }
        Expr::Binary {
            op: BinaryOp::Eq,
            lhs,
            rhs,
        } => {
            // In 2.x predicates, double quotes enclose a string value, whereas in InfluxQL they enclose a name.
            if let Expr::VarRef { name, cast: None } = &mut **rhs {
                **rhs = Expr::String(std::mem::take(name));
            }
            match (lhs.as_ref(), rhs.as_ref()) {
                (Expr::VarRef { name, .. }, Expr::String(value)) if name == MEASUREMENT_KEY => {
                    if measurement.as_ref().is_some_and(|other| other != value) {
                        return Err(HttpError::Delete(
                            "a predicate can name only one measurement".to_string(),
                        ));
                    }
                    *measurement = Some(value.clone());
                }
                (Expr::VarRef { name, .. }, _) if name == FIELD_KEY && spec.is_v2_client => {
                    let message =
                        "delete by field is not supported: use ALTER MEASUREMENT … DROP FIELD";
                    return Err(ApiError::new(ErrorCode::NotImplemented, message).into());
                }
                _ => conditions.push(expr),
            }
            Ok(())
        }
        Expr::Binary {
            op: BinaryOp::Or | BinaryOp::NotEq | BinaryOp::EqRegex | BinaryOp::NotEqRegex,
            ..
        } => Err(HttpError::Delete(format!(
            "predicate only supports equality operators and conjunctions. start: {:?}, stop: {:?}, predicate: {:?}",
            spec.start,
            spec.stop,
            spec.predicate()
        ))),
        other => {
            conditions.push(other.take());
            Ok(())
        }
    }
}

fn parse_time(field: &str, text: &str) -> Result<i64, HttpError> {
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
    // Clients use the years 1 and 9999 to select everything. Those do not fit in `i64` nanoseconds, so clamp them.
    Ok(time
        .timestamp_nanos_opt()
        .unwrap_or(if time.timestamp() < 0 {
            i64::MIN
        } else {
            i64::MAX
        })
        .clamp(influxql::TIME_MIN, influxql::TIME_MAX))
}

fn time_condition(op: BinaryOp, nanoseconds: i64) -> Expr {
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

    fn statement_for(predicate: &str) -> Result<String, String> {
        let spec = DeleteRequest {
            start: "1970-01-01T00:00:00Z".to_string(),
            stop: "1970-01-01T00:00:01.5Z".to_string(),
            predicate: Some(predicate.to_string()),
            is_v2_client: false,
        };
        match build_statement(&spec, None) {
            Ok(delete) => Ok(Statement::Delete(delete).to_string()),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn predicate_converts_to_delete_statement() {
        assert_eq!(
            statement_for("_measurement=\"m\" AND (host='a' AND \"site\"=\"b c\")").unwrap(),
            "DELETE FROM m WHERE time >= 0 AND time < 1500000000 AND host = 'a' AND site = 'b c'"
        );
        assert_eq!(
            statement_for("").unwrap(),
            "DELETE FROM /^/ WHERE time >= 0 AND time < 1500000000"
        );
    }

    #[test]
    fn unsupported_predicates_are_rejected() {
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
            assert!(statement_for(predicate).is_err(), "{predicate}");
        }
    }

    #[test]
    fn out_of_range_times_are_clamped() {
        assert_eq!(
            parse_time("start", "0001-01-01T00:00:00Z").unwrap(),
            influxql::TIME_MIN
        );
        assert_eq!(
            parse_time("stop", "9999-12-31T23:59:59Z").unwrap(),
            influxql::TIME_MAX
        );
        assert!(parse_time("stop", "").is_err());
        assert!(parse_time("stop", "yesterday").is_err());
    }
}
