//! `/api/v2/buckets` as InfluxDB 1.x answers it, for clients without a token. Each retention policy is presented as a
//! bucket whose name and id are `database/policy`.

use api_v2::{RetentionRule, V2_BUCKETS_HEADER, max_body_bytes, rule_options};
use auth::{Identity, authorize, may_use_policy};
use change_log::Actor;
use hyper::{Method, StatusCode};
use influxql::ast::{
    AlterRetentionPolicy, CreateDatabase, CreateRetentionPolicy, PolicyOptions, Query, Statement,
};
use percent_encoding::percent_decode_str;
use points::calendar::SECOND_NS;
use query::error::QueryError;
use serde::Deserialize;
use serde_json::{Value, json};
use services::statements::QueryService;
use storage::{Action, Bucket, Database, Engine, Policy, ResourceId};

use crate::http::common::client::ClientKind;
use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, ResponseBody, json};
use crate::http::common::target::RequestTarget;
use crate::http::route_table;

/// The default number of buckets in a response.
const DEFAULT_LIMIT: usize = 100;

/// The body of a request that creates or changes a bucket.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct BucketRequest {
    name: String,
    rp: String,
    retention_rules: Vec<RetentionRule>,
}

impl BucketRequest {
    async fn read(request: &mut HttpRequest) -> Result<Self, HttpError> {
        let body = request.body_within(max_body_bytes("buckets")).await?;
        api_v2::json::parse(&body)
            .map_err(|error| bucket_error(format!("cannot parse request body: {error}")))
    }

    /// Converts the first retention rule to policy options; clients never send more than one. If there is no rule, no
    /// option is set.
    fn options(&self) -> Result<PolicyOptions, HttpError> {
        let Some(rule) = self.retention_rules.first() else {
            return Ok(PolicyOptions::default());
        };
        let durations = rule_options(rule).map_err(|error| bucket_error(error.message))?;
        Ok(PolicyOptions {
            duration: durations.duration_ns.or(Some(0)),
            shard_duration: durations.shard_duration_ns,
            ..PolicyOptions::default()
        })
    }
}

/// Returns true if a request for buckets is answered here, and not by the management routes. An id of the form
/// `database/policy` exists only here.
pub fn serves(request: &HttpRequest, engine: &Engine) -> bool {
    let id = route_table::id_segment(request.uri.path());
    let expects_v1 =
        request.client == ClientKind::V1 && !request.headers.contains_key(V2_BUCKETS_HEADER);
    let has_slash = id.contains('/') || id.to_ascii_lowercase().contains("%2f");
    expects_v1 || (has_slash && !means_labels(id, engine))
}

/// Returns true if the end of a path is `ID/labels`, and not the policy `labels` of a database whose name looks like an
/// id.
fn means_labels(path_end: &str, engine: &Engine) -> bool {
    let Some((id, "labels")) = path_end.split_once('/') else {
        return false;
    };
    ResourceId::parse(id).is_some() && find_bucket(engine, id, "labels").is_err()
}

/// `GET /api/v2/buckets` and `POST /api/v2/buckets`.
///
/// # Errors
/// Like [`list`], and when a bucket cannot be created.
pub async fn handle_collection(
    service: &QueryService,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    if request.method != Method::POST {
        return list(&request.parameters, &request.identity, engine);
    }

    let spec = BucketRequest::read(request).await?;
    let (database, policy) = parse_bucket_id(&spec.name)?;
    if !spec.rp.is_empty() && spec.rp != policy {
        return Err(bucket_error(format!(
            "two retention policies specified: {policy:?} differs from {:?}",
            spec.rp
        )));
    }
    let options = spec.options()?;

    // The authorization error quotes the statement, so the choice of statement must not reveal that a database exists
    // if the user may not see it.
    let exists = request.identity.can_see(&database)
        && engine.with_schema(|schema| schema.database(&database).is_ok());
    let statement = if exists {
        Statement::CreateRetentionPolicy(CreateRetentionPolicy {
            name: policy.clone(),
            database: database.clone(),
            options: PolicyOptions {
                duration: options.duration.or(Some(0)),
                replication: Some(1),
                ..options
            },
            default: false,
        })
    } else {
        Statement::CreateDatabase(CreateDatabase {
            name: database.clone(),
            policy: Some(PolicyOptions {
                name: Some(policy.clone()),
                ..options
            }),
        })
    };

    check_privileges(&request.identity, &statement)?;
    execute(service, statement, request.actor()).await?;
    let created = find_bucket(engine, &database, &policy)?;
    Ok(json(StatusCode::CREATED, &created))
}

/// `GET`, `PATCH` and `DELETE` of the bucket in the path.
///
/// # Errors
/// When the bucket does not exist, or the change is not allowed.
pub async fn handle_item(
    service: &QueryService,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let id = route_table::id_segment(request.uri.path());
    let (database, policy) = parse_bucket_id(&percent_decode_str(id).decode_utf8_lossy())?;
    if request.method == Method::GET {
        may_use_policy(&request.identity, Action::Read, &database, Some(&policy))?;
        return Ok(json(
            StatusCode::OK,
            &find_bucket(engine, &database, &policy)?,
        ));
    }
    let statement = if request.method == Method::DELETE {
        Statement::DropRetentionPolicy {
            name: policy.clone(),
            database: database.clone(),
        }
    } else {
        let spec = BucketRequest::read(request).await?;
        Statement::AlterRetentionPolicy(AlterRetentionPolicy {
            name: policy.clone(),
            database: database.clone(),
            options: spec.options()?,
            default: false,
        })
    };
    check_privileges(&request.identity, &statement)?;
    find_bucket(engine, &database, &policy)?;
    execute(service, statement, request.actor()).await?;
    if request.method == Method::DELETE {
        return Ok(HttpResponse::new(ResponseBody::empty()));
    }
    Ok(json(
        StatusCode::OK,
        &find_bucket(engine, &database, &policy)?,
    ))
}

fn check_privileges(identity: &Identity, statement: &Statement) -> Result<(), HttpError> {
    let query = Query {
        statements: vec![statement.clone()],
    };
    Ok(authorize(identity, &query, "")?)
}

async fn execute(
    service: &QueryService,
    statement: Statement,
    actor: Actor,
) -> Result<(), HttpError> {
    let task = service
        .run_blocking(move |service| service.execute_change(&statement, &actor, String::new()));
    task.await.map_err(|error| match error {
        QueryError::Invalid(message)
        | QueryError::Conflict(_, message)
        | QueryError::WriteRejected(message) => bucket_error(message),
        other => HttpError::Query(other),
    })
}

fn bucket_error(message: String) -> HttpError {
    HttpError::Parameter(format!("buckets - {message}"))
}

/// Splits a bucket id into database and policy, both of which are required.
fn parse_bucket_id(id: &str) -> Result<(String, String), HttpError> {
    match RequestTarget::from_bucket_name(id) {
        Ok(RequestTarget {
            database,
            policy: Some(policy),
        }) => Ok((database, policy)),
        Ok(_) => Err(bucket_error(format!("illegal bucket name: {id:?}"))),
        Err(error) => Err(bucket_error(format!("illegal bucket name: {error}"))),
    }
}

fn find_bucket(engine: &Engine, database: &str, policy: &str) -> Result<Value, HttpError> {
    let json = engine.with_schema(|schema| {
        let database = schema.database(database).ok()?;
        let mut policies = database.policies.iter();
        let policy = policies.find(|candidate| candidate.name == policy)?;
        Some(bucket_json(database, policy))
    });
    json.ok_or_else(|| not_found(&format!("{database}/{policy}")))
}

fn not_found(name: &str) -> HttpError {
    HttpError::Bucket(format!("bucket not found: {name:?}"))
}

/// Lists all buckets that `identity` may see, or only the one given by `name` or `id`. Clients paginate with `limit`
/// and either `offset` or `after` (the id of the last bucket on the previous page).
fn list(
    parameters: &RequestParameters,
    identity: &Identity,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let filter = parameters.get("name").or(parameters.get("id"));
    let filter = filter.map(RequestTarget::from_bucket_name).transpose()?;
    let after = parameters.get("after");
    let cursor = after.map(RequestTarget::from_bucket_name).transpose()?;
    let offset = parse_count(parameters, "offset")?.unwrap_or(0);
    if cursor.is_some() && parameters.get("offset").is_some() {
        return Err(HttpError::Parameter(
            "list buckets cannot have both \"offset\" and \"after\" arguments".to_owned(),
        ));
    }

    let limit = match parse_count(parameters, "limit")? {
        None => DEFAULT_LIMIT,
        Some(0) => usize::MAX,
        Some(limit) => limit,
    };

    let buckets: Option<Vec<Value>> = engine.with_schema(|schema| {
        let databases = schema
            .databases
            .values()
            .filter(|database| system_databases::has_buckets(&database.name));
        let policies = databases.flat_map(|database| {
            let policies = database.policies.iter();
            policies.map(move |policy| (database, policy))
        });
        let mut policies = policies.filter(|(database, policy)| {
            let can_use =
                |action| identity.can_use_policy(action, &database.name, Some(&policy.name));
            can_use(Action::Read) || can_use(Action::Write)
        });

        if let Some(cursor) = &cursor {
            policies.find(|(database, policy)| matches_target(cursor, database, policy))?;
        }
        let page = policies
            .filter(|(database, policy)| {
                let mut filter = filter.iter();
                filter.all(|filter| matches_target(filter, database, policy))
            })
            .skip(offset)
            .take(limit);
        Some(
            page.map(|(database, policy)| bucket_json(database, policy))
                .collect(),
        )
    });

    // If the bucket named in `after` no longer exists, the start of the next page is unknown. Return an error, because
    // the client would take an empty page for the end of the list.
    let buckets = buckets.ok_or_else(|| not_found(after.unwrap_or_default()))?;
    Ok(json(StatusCode::OK, &json!({ "buckets": buckets })))
}

fn matches_target(target: &RequestTarget, database: &Database, policy: &Policy) -> bool {
    let name = target.policy.as_deref().unwrap_or(&database.default_policy);
    target.database == database.name && name == policy.name
}

fn bucket_json(database: &Database, policy: &Policy) -> Value {
    let bucket = Bucket { database, policy };
    json!({
        "id": format!("{}/{}", database.name, policy.name),
        "name": bucket.name(),
        "orgID": "",
        "rp": policy.name,
        "schemaType": "implicit",
        "type": "user",
        "retentionRules": [{
            "type": "expire",
            "everySeconds": policy.duration_ns / SECOND_NS,
            "shardGroupDurationSeconds": policy.shard_duration_ns / SECOND_NS,
        }],
    })
}

/// Parses a number. As in InfluxDB, a negative number counts as 0.
fn parse_count(parameters: &RequestParameters, name: &str) -> Result<Option<usize>, HttpError> {
    let Some(text) = parameters.get(name) else {
        return Ok(None);
    };
    let parsed = text.parse::<i64>().map_err(|error| {
        HttpError::Parameter(format!(
            "list buckets parameter is not an integer - {name}={text:?}: {error}"
        ))
    })?;
    Ok(Some(usize::try_from(parsed).unwrap_or(0)))
}
