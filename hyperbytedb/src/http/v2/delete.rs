//! `POST /api/v2/delete`: deletes the points of a bucket by time range and tags.

mod predicate;

use api_v2::{ApiError, ErrorCode, check_organization, json, max_body_bytes, parse_id};
use auth::{Identity, may_write};
use chrono::DateTime;
use hyper::{Response, StatusCode};
use influxql::ast::{
    BinaryOp, DataType, DeleteSeries, Expr, Measurement, MeasurementName, Source, Statement,
};
use query::error::QueryError;
use serde::Deserialize;
use serde::de::IgnoredAny;
use services::statements::QueryService;
use storage::{Action, Bucket, Engine, OldNamePolicy, ResourceId};

use self::predicate::{Condition, PredicateError};
use crate::http::common::client::ClientKind;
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
/// What the manual of InfluxDB 1.x tells clients to send, because it has no organizations.
const ANY_ORGANIZATION: &str = "-";
/// The message of InfluxDB 2.x for a missing right.
const REFUSAL: &str = "insufficient permissions to delete";

/// The body of a request.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct DeleteRequest {
    /// RFC 3339, inclusive.
    start: String,
    /// RFC 3339.
    stop: String,
    /// `tag="value" AND …`; if empty, all points match.
    predicate: Option<String>,
}

/// The members that a request without a predicate may have. Any other could be a misspelled predicate. As in InfluxDB,
/// only the URL names the bucket, but clients repeat it.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct WholeRangeMembers {
    start: IgnoredAny,
    stop: IgnoredAny,
    predicate: IgnoredAny,
    org: IgnoredAny,
    #[serde(rename = "orgID")]
    org_id: IgnoredAny,
    bucket: IgnoredAny,
    #[serde(rename = "bucketID")]
    bucket_id: IgnoredAny,
}

impl DeleteRequest {
    fn parse(body: &[u8]) -> Result<Self, HttpError> {
        let invalid = |error| HttpError::Delete(format!("cannot parse request body: {error}"));
        let request: Self = json::parse(body).map_err(invalid)?;
        if request.predicate().is_empty() {
            json::parse::<WholeRangeMembers>(body).map_err(invalid)?;
        }
        Ok(request)
    }

    fn predicate(&self) -> &str {
        self.predicate.as_deref().unwrap_or_default()
    }
}

/// The version of InfluxDB whose meaning a delete has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeleteRules {
    /// `stop` is excluded, and a key that names a field is refused.
    V1,
    /// `stop` is included, and every key names a tag.
    V2,
}

/// Deletes points.
///
/// # Errors
/// When a check fails. The checks run in this order: privileges, bucket, body, times, predicate. The messages are those
/// of InfluxDB 1.12.
pub async fn handle(
    service: &QueryService,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    // Read first, so that nothing is awaited between finding the bucket and deleting from it.
    let body = request.body_within(max_body_bytes("delete")).await;
    let (target, rules) = check(
        &request.parameters,
        &request.identity,
        request.client,
        engine,
    )?;
    let spec = DeleteRequest::parse(&body?)?;
    let delete = build_statement(&spec, target.policy.as_deref(), rules)?;
    let statement = Statement::Delete(delete);
    let actor = request.actor();
    let database = target.database.clone();
    let result = service
        .run_blocking(move |service| service.execute_change(&statement, &actor, database))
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
    if rules == DeleteRules::V2 && request.client != ClientKind::V1 {
        *response.status_mut() = StatusCode::NO_CONTENT;
    }
    Ok(response)
}

/// Validates the head of a delete request, and returns its rules and its target, which is always one policy.
///
/// # Errors
/// When a check of the request head fails.
pub fn check(
    parameters: &RequestParameters,
    identity: &Identity,
    client: ClientKind,
    engine: &Engine,
) -> Result<(RequestTarget, DeleteRules), HttpError> {
    let (target, rules) = find_target(parameters, identity, client, engine)?;

    let policy = engine.with_schema(|schema| {
        let name = &target.database;
        let database = schema
            .database(name)
            .map_err(|_| HttpError::DeleteTarget(format!("database not found: {name:?}")))?;
        let bucket = database.bucket(target.policy.as_deref()).ok_or_else(|| {
            let policy = target.policy.as_deref().unwrap_or_default();
            HttpError::DeleteTarget(format!(
                "retention policy not found in {name:?}: {policy:?}"
            ))
        })?;

        let policy = bucket.policy.name.clone();
        if identity.missing_right_to_remove(name, Some(&policy)) == Some(Action::Read) {
            let message = match identity.grant_to_remove(name, schema) {
                Some(grant) => format!(
                    "{REFUSAL}: it needs READ too, which an administrator gives with `{grant}`"
                ),
                None => format!("{REFUSAL}: it needs read:buckets/{} too", bucket.id()),
            };
            return Err(ApiError::new(ErrorCode::Forbidden, message).into());
        }
        if !is_named_by_id(&bucket, parameters, identity) {
            for name in ["org", "orgID"] {
                let requested = parameters
                    .get(name)
                    .filter(|text| *text != ANY_ORGANIZATION);
                check_organization(&schema.organization, requested)?;
            }
        }
        Ok::<_, HttpError>(Some(policy))
    })?;
    Ok((RequestTarget { policy, ..target }, rules))
}

/// An id means the same bucket in every organization. The clients of all migrated organizations have rights by id, and
/// go on naming their old organization.
fn is_named_by_id(
    bucket: &Bucket<'_>,
    parameters: &RequestParameters,
    identity: &Identity,
) -> bool {
    let requested = parameters.get("bucketID").or(parameters.get("bucket"));
    requested.and_then(ResourceId::parse) == Some(bucket.id())
        || identity.has_right_by_id(Action::Write, bucket)
}

/// Finds what the parameters name, provided that the client may write to it.
fn find_target(
    parameters: &RequestParameters,
    identity: &Identity,
    client: ClientKind,
    engine: &Engine,
) -> Result<(RequestTarget, DeleteRules), HttpError> {
    if let Some(id) = parameters.get("bucketID") {
        return Ok((find_by_id(id, identity, engine)?, DeleteRules::V2));
    }
    let name = parameters.get("bucket").unwrap_or_default();
    if client == ClientKind::V2 {
        let target =
            RequestTarget::writable_bucket(name, identity, REFUSAL, OldNamePolicy::Reject, engine)?;
        return Ok((target, DeleteRules::V2));
    }
    let by_id = RequestTarget::writable_by_id(name, identity, engine);
    if let Some(target) = by_id.or_else(|| find_created_bucket(name, identity, engine)) {
        return Ok((target, DeleteRules::V2));
    }
    let target = RequestTarget::from_bucket_name(name).map_err(|error| match error {
        HttpError::Bucket(message) => HttpError::DeleteTarget(format!("bucket: {message}")),
        other => other,
    })?;
    // Checked first, so that users without the privilege cannot find out whether a database or policy exists.
    let policy = target.policy.as_deref();
    if policy.is_none() || !identity.can_use_policy(Action::Write, &target.database, policy) {
        may_write(identity, &target.database)?;
    }
    Ok((target, DeleteRules::V1))
}

/// Unlike the parameter `bucket`, `bucketID` never means a name.
fn find_by_id(text: &str, identity: &Identity, engine: &Engine) -> Result<RequestTarget, ApiError> {
    let id = parse_id(text)?;
    RequestTarget::writable_by_id(text, identity, engine).ok_or_else(|| {
        let may_learn = identity.token_id().is_some() || identity.is_admin();
        if may_learn && engine.with_schema(|schema| schema.bucket_by_id(id).is_none()) {
            ApiError::new(ErrorCode::NotFound, format!("bucket {text:?} not found"))
        } else {
            ApiError::new(ErrorCode::Forbidden, REFUSAL)
        }
    })
}

/// The bucket with this name, if it may be written and was not created by InfluxQL.
fn find_created_bucket(name: &str, identity: &Identity, engine: &Engine) -> Option<RequestTarget> {
    engine.with_schema(|schema| {
        let bucket = schema.bucket_by_name(name)?;
        let is_bucket = match name.split_once('/') {
            None | Some((_, "")) => bucket.database.began_as_bucket(),
            Some(_) => bucket.began_as_bucket(),
        };
        (is_bucket && identity.can_use_bucket(Action::Write, &bucket)).then(|| bucket.into())
    })
}

fn build_statement(
    spec: &DeleteRequest,
    policy: Option<&str>,
    rules: DeleteRules,
) -> Result<DeleteSeries, HttpError> {
    let before_stop = match rules {
        DeleteRules::V1 => BinaryOp::Lt,
        DeleteRules::V2 => BinaryOp::LtEq,
    };
    let start = parse_time("start", &spec.start)?;
    let stop = parse_time("stop", &spec.stop)?;
    let mut conditions = vec![
        comparison("time", None, BinaryOp::GtEq, time_literal(start)),
        comparison("time", None, before_stop, time_literal(stop)),
    ];

    let mut measurement = None;
    for condition in predicate::parse(spec.predicate()).map_err(|error| refusal(spec, &error))? {
        match condition {
            Condition::Time(op, time) => conditions.push(comparison("time", None, op, time)),
            Condition::Equal { key, value, .. } if key == MEASUREMENT_KEY => {
                if *measurement.get_or_insert_with(|| value.clone()) != value {
                    let message = "a predicate can name only one measurement";
                    return Err(HttpError::Delete(message.to_string()));
                }
            }
            Condition::Equal { key, .. } if key == FIELD_KEY => {
                let message = "delete by field is not supported; to remove the values of a field, give `hyperbytedb correct` \
                    a statement such as UPDATE measurement SET field = NULL WHERE …";
                return Err(ApiError::new(ErrorCode::NotImplemented, message).into());
            }
            Condition::Equal { key, value, is_tag } => {
                // An empty value matches every series without the tag, which nobody means who names a field.
                let is_tag = is_tag || rules == DeleteRules::V2 && !value.is_empty();
                let cast = is_tag.then_some(DataType::Tag);
                conditions.push(comparison(&key, cast, BinaryOp::Eq, Expr::String(value)));
            }
        }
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
        condition: Expr::chain(BinaryOp::And, conditions),
    })
}

/// As a number, a time around 1970 would be refused as a timestamp that has lost its unit. But a start such as
/// `1970-01-01T00:00:01Z` is a usual way to say "all".
fn time_literal(time: i64) -> Expr {
    if time != 0 && influxql::NEAR_1970.contains(&time) {
        Expr::String(points::calendar::rfc3339(time))
    } else {
        Expr::Integer(time)
    }
}

fn refusal(spec: &DeleteRequest, error: &PredicateError) -> HttpError {
    let start = &spec.start;
    let stop = &spec.stop;
    let predicate = spec.predicate();
    HttpError::Delete(match error {
        PredicateError::Operator => {
            format!("{error}. start: {start:?}, stop: {stop:?}, predicate: {predicate:?}")
        }
        _ => format!("cannot parse predicate {predicate:?}: {error}"),
    })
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

fn comparison(name: &str, cast: Option<DataType>, op: BinaryOp, value: Expr) -> Expr {
    let name = name.to_string();
    Expr::Binary {
        op,
        lhs: Box::new(Expr::VarRef { name, cast }),
        rhs: Box::new(value),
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
        };
        match build_statement(&spec, None, DeleteRules::V1) {
            Ok(delete) => Ok(Statement::Delete(delete).to_string()),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn predicate_converts_to_delete_statement() {
        assert_eq!(
            statement_for("_measurement=\"m\" AND (host='a' AND \"site\"=\"b c\")").unwrap(),
            "DELETE FROM m WHERE time >= 0 AND time < '1970-01-01T00:00:01.500Z' AND host = 'a' AND site = 'b c'"
        );
        assert_eq!(
            statement_for("").unwrap(),
            "DELETE FROM /^/ WHERE time >= 0 AND time < '1970-01-01T00:00:01.500Z'"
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
