//! `buckets`. A bucket is a retention policy, so changing, renaming and deleting one are the usual schema changes.
//!
//! A bucket is named `database/policy`, or just `database` if it has a *plain name*. To rename a bucket is therefore to
//! rename its database, which is possible only if the bucket is the database's only policy.
//!
//! Changes are pinned to the database that was checked, so that they fail if a concurrent rename gives its name to
//! another.

use api_types::{BucketBody, BucketList, LabelList, Links, RetentionRule, RuleType};
use auth::Identity;
use plumbing::shell::shell_flag;
use points::calendar::SECOND_NS;
use services::organization::{new_bucket, split_bucket_name};
use services::statements::{check_shortening, rename_database};
use storage::{
    Action, Bucket, BucketLabel, DatabasePin, NewBucket, OrganizationChange, OrganizationError,
    PolicyChange, PolicyName, ResourceId, ResourceType, Schema, SchemaChange,
};

use crate::organization::check_organization_parameters;
use crate::request::{check_length, non_empty, unauthorized};
use crate::{
    ApiError, ApiRequest, ApiResponse, ErrorCode, Management, Page, check_organization, format_time,
};

/// The durations that a rule sets.
///
/// # Errors
/// When one is negative or too long.
pub fn rule_options(rule: &RetentionRule) -> Result<PolicyChange, ApiError> {
    let nanoseconds = |member: &str, seconds: Option<i64>| {
        let convert = |seconds: i64| {
            let duration = seconds.checked_mul(SECOND_NS).filter(|ns| *ns >= 0);
            duration
                .ok_or_else(|| ApiError::invalid(format!("{member} is out of range: {seconds}")))
        };
        seconds.map(convert).transpose()
    };
    // 0 lets the server choose.
    let shard_seconds = rule
        .shard_group_duration_seconds
        .filter(|seconds| *seconds != 0);
    Ok(PolicyChange {
        duration_ns: nanoseconds("everySeconds", rule.every_seconds)?,
        shard_duration_ns: nanoseconds("shardGroupDurationSeconds", shard_seconds)?,
        ..PolicyChange::default()
    })
}

fn parse_body(request: &ApiRequest) -> Result<BucketBody, ApiError> {
    let body: BucketBody = request.json()?;
    check_length("name", body.name.as_ref())?;
    check_length("description", body.description.as_ref())?;
    Ok(body)
}

fn body_options(body: &BucketBody) -> Result<PolicyChange, ApiError> {
    match body.retention_rules.as_deref().unwrap_or_default() {
        [] => Ok(PolicyChange::default()),
        [rule] => rule_options(rule),
        _ => Err(ApiError::new(
            ErrorCode::Unprocessable,
            "buckets cannot have more than one retention rule",
        )),
    }
}

pub(crate) fn bucket_json(bucket: &Bucket<'_>, schema: &Schema) -> api_types::Bucket {
    let id = bucket.id();
    let organization = schema.organization.id();
    let created_at = Some(format_time(bucket.policy.created.time_ns()));
    api_types::Bucket {
        id: id.to_string(),
        org_id: organization.to_string(),
        kind: "user".to_string(),
        name: bucket.name(),
        description: bucket.description().to_string(),
        retention_rules: vec![RetentionRule {
            kind: RuleType::Expire,
            every_seconds: Some(bucket.policy.duration_ns / SECOND_NS),
            shard_group_duration_seconds: Some(bucket.policy.shard_duration_ns / SECOND_NS),
        }],
        // The time of a change is not stored, but clients fail without this member.
        updated_at: created_at.clone(),
        created_at,
        links: Links {
            org: Some(format!("/api/v2/orgs/{organization}")),
            write: Some(format!("/api/v2/write?org={organization}&bucket={id}")),
            labels: Some(labels_path(id)),
            ..Links::new(format!("/api/v2/buckets/{id}"))
        },
        ..api_types::Bucket::default()
    }
}

fn labels_path(id: ResourceId) -> String {
    format!("/api/v2/buckets/{id}/labels")
}

/// Finds a bucket as applications do before they create it: a plain name is free unless a bucket occupies it.
fn find_by_name<'a>(name: &str, schema: &'a Schema) -> Option<Bucket<'a>> {
    let bucket = schema.bucket_by_name(name);
    bucket.filter(|bucket| name.contains('/') || bucket.occupies_plain_name())
}

pub(crate) fn list(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let page = Page::parse(request)?;
    let id = request.id_parameter("id")?;
    let name = request.parameter("name");
    node.read(request, |schema, identity| {
        let names_organization = check_organization_parameters(request, schema)?;
        let mut buckets: Vec<Bucket<'_>> = match name {
            Some(name) => find_by_name(name, schema).into_iter().collect(),
            None => identity.readable_buckets(schema),
        };
        // As in InfluxDB, a token learns that a bucket exists even if it may not read it. Agents that may only write
        // would otherwise try to create theirs.
        let exists = !buckets.is_empty() && identity.token_id().is_some();
        buckets.retain(|bucket| {
            identity.can_use_bucket(Action::Read, bucket) && id.is_none_or(|id| id == bucket.id())
        });
        if let Some(name) = name
            && names_organization
            && buckets.is_empty()
            && !exists
        {
            let message = format!("bucket {name:?} not found");
            return Err(ApiError::new(ErrorCode::NotFound, message));
        }
        let (buckets, links) = page.select(buckets, Bucket::id);
        let buckets = buckets.iter().map(|bucket| {
            let mut json = bucket_json(bucket, schema);
            // A default policy has two names, and applications search the list for the one that they asked for.
            if let Some(name) = name {
                json.name = name.to_string();
            }
            json
        });
        let buckets = buckets.collect();
        Ok(ApiResponse::ok(BucketList { links, buckets }))
    })
}

pub(crate) fn create(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let body = parse_body(request)?;
    let mut bucket = new_bucket(
        body.name.as_deref().unwrap_or_default(),
        body_options(&body)?,
    )?;
    node.engine.with_schema(|schema| {
        check_organization(&schema.organization, non_empty(body.org_id.as_ref()))
    })?;
    bucket.label.description = body.description.unwrap_or_default();
    let id = bucket.label.id;

    let change = OrganizationChange::CreateBucket(Box::new(bucket.clone()));
    if let Err(mut error) = node.apply(change, &request.actor()) {
        if error.code == ErrorCode::Conflict
            && let Some(advice) = node
                .engine
                .with_schema(|schema| rename_advice(&bucket, schema))
        {
            error.message = format!("{}; {advice}", error.message);
        }
        return Err(error);
    }

    Ok(ApiResponse::created(current_json(node, id)?))
}

/// The way out for an application that can neither find a plain name in the list nor create it, because the default
/// policy of that database is listed as `database/policy`.
fn rename_advice(new: &NewBucket, schema: &Schema) -> Option<String> {
    let existing = schema
        .databases
        .get(&new.database)?
        .buckets()
        .find(Bucket::is_default)?;
    let is_in_the_way = existing.occupies_plain_name() || existing.policy.name == new.policy;
    if !new.label.has_plain_name || existing.has_plain_name() || !is_in_the_way {
        return None;
    }

    let id = existing.id();
    let name_flag = shell_flag("name", &new.database);
    Some(format!(
        "to list it under the plain name, run `hyperbytedb influx bucket update --id {id} {name_flag}`"
    ))
}

/// The bucket as it is after a change. Reporting the result of a change needs no right to read.
fn current_json(node: &Management, id: ResourceId) -> Result<api_types::Bucket, ApiError> {
    node.engine
        .with_schema(|schema| Ok(bucket_json(&find(id, schema)?, schema)))
}

pub(crate) fn find(id: ResourceId, schema: &Schema) -> Result<Bucket<'_>, ApiError> {
    Ok(schema
        .bucket_by_id(id)
        .ok_or(OrganizationError::BucketNotFound)?)
}

/// The route has checked the permission for the bucket, but no such permission covers the database of the dashboards.
fn find_to_change<'a>(
    id: ResourceId,
    identity: &Identity,
    schema: &'a Schema,
) -> Result<Bucket<'a>, ApiError> {
    let bucket = find(id, schema)?;
    if !system_databases::has_buckets(&bucket.database.name) && !identity.is_admin() {
        return Err(unauthorized(Action::Write, ResourceType::Buckets, Some(id)));
    }
    Ok(bucket)
}

/// A token for single buckets belongs to a device or an application, which must not be able to end the bucket or its
/// points. It could also free a name that it has mapped, and so get the points of a later database. `change` says what is asked for.
fn require_right_to_remove(
    change: &str,
    identity: &Identity,
    bucket: &Bucket<'_>,
    schema: &Schema,
) -> Result<(), ApiError> {
    if !identity.is_token_or_account(schema) {
        return Ok(());
    }

    let checked = if identity.can_manage(Action::Write, ResourceType::Buckets, None) {
        require_bucket_access(identity, Action::Read, bucket)
    } else {
        Err(unauthorized(Action::Write, ResourceType::Buckets, None))
    };
    checked.map_err(|error| {
        let message = format!(
            "{}: to {change}, a token needs the rights to read that bucket and to write all buckets",
            error.message
        );
        ApiError::new(error.code, message)
    })
}

/// Checks that the points of a bucket may be read or written.
pub(crate) fn require_bucket_access(
    identity: &Identity,
    action: Action,
    bucket: &Bucket<'_>,
) -> Result<(), ApiError> {
    if identity.can_use_bucket(action, bucket) {
        return Ok(());
    }
    Err(unauthorized(
        action,
        ResourceType::Buckets,
        Some(bucket.id()),
    ))
}

pub(crate) fn get(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    node.read(request, |schema, identity| {
        let bucket = find(id, schema)?;
        require_bucket_access(identity, Action::Read, &bucket)?;
        Ok(ApiResponse::ok(bucket_json(&bucket, schema)))
    })
}

/// There are no labels, but Puppet's module for InfluxDB changes no bucket without this list.
pub(crate) fn list_labels(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    node.read(request, |schema, identity| {
        require_bucket_access(identity, Action::Read, &find(id, schema)?)?;
        Ok(ApiResponse::ok(LabelList {
            links: Links::new(labels_path(id)),
            labels: Vec::new(),
        }))
    })
}

/// How a refusal describes a change of the name.
const RENAME: &str = "rename a bucket";

/// The changes that a `PATCH` makes. All are checked before the first is made, but they are not atomic.
struct UpdatePlan {
    pin: DatabasePin,
    changes: Vec<SchemaChange>,
    /// The new name of the database. The rename comes last, because `changes` use the old name.
    new_database: Option<String>,
}

pub(crate) fn update(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    let mut body = parse_body(request)?;
    let now_ns = node.engine.now_ns();
    let plan = node.engine.with_schema(|schema| {
        let bucket = find_to_change(id, &request.identity, schema)?;
        // Clients send back the name by which they have found the bucket. A default policy has two, and listing it under
        // the other one changes the rules of its deletes, so only those who may rename it do that.
        let may_rename =
            require_right_to_remove(RENAME, &request.identity, &bucket, schema).is_ok();
        body.name.take_if(|name| {
            !may_rename && find_by_name(name, schema).is_some_and(|found| found.id() == id)
        });

        if let Some(change) = removing_change(&bucket, &body)? {
            require_right_to_remove(change, &request.identity, &bucket, schema)?;
        }
        plan_update(&bucket, &body, &request.identity, schema, now_ns)
    })?;
    let changes = node.changes.pinned(std::slice::from_ref(&plan.pin));
    for change in &plan.changes {
        changes.apply(change, &request.actor())?;
    }
    if let Some(to) = &plan.new_database {
        // The old name is free at once, since applications swap buckets by renaming them.
        rename_database(&plan.pin.name, to, 0, &changes, &request.actor())?;
    }
    Ok(ApiResponse::ok(current_json(node, id)?))
}

/// Says how the body would take points from the clients of the bucket, if it would.
fn removing_change(
    bucket: &Bucket<'_>,
    body: &BucketBody,
) -> Result<Option<&'static str>, ApiError> {
    Ok(
        if bucket
            .policy
            .is_shortened_by(body_options(body)?.duration_ns)
        {
            Some("shorten the retention of a bucket")
        } else {
            new_name(bucket, body).map(|_| RENAME)
        },
    )
}

fn new_name<'a>(bucket: &Bucket<'_>, body: &'a BucketBody) -> Option<&'a str> {
    non_empty(body.name.as_ref()).filter(|name| *name != bucket.name())
}

/// Compares the body with the bucket, and plans a change only for what differs.
fn plan_update(
    bucket: &Bucket<'_>,
    body: &BucketBody,
    identity: &Identity,
    schema: &Schema,
    now_ns: i64,
) -> Result<UpdatePlan, ApiError> {
    let database = &bucket.database.name;
    let policy = &bucket.policy.name;
    let mut changes = Vec::new();

    let mut options = body_options(body)?;
    if !bucket.policy.matches(&options) {
        // A shard group must not outlast the retention period. With 0, the server chooses a new duration.
        let is_shorter_than_shard = |ns: i64| ns != 0 && ns < bucket.policy.shard_duration_ns;
        if options.duration_ns.is_some_and(is_shorter_than_shard) {
            options.shard_duration_ns.get_or_insert(0);
        }
        let mut altered = bucket.database.clone();
        altered.alter_policy(policy, &options, now_ns)?;
        let name = PolicyName { database, policy };
        check_shortening(name, options.duration_ns, identity, schema)?;
        changes.push(SchemaChange::AlterPolicy {
            database: database.clone(),
            name: policy.clone(),
            policy: options,
        });
    }

    let new_name = new_name(bucket, body);
    let new_database = new_name
        .map(|name| check_rename(bucket, name, schema, now_ns))
        .transpose()?;

    let label = BucketLabel {
        id: bucket.id(),
        has_plain_name: new_name.map_or(bucket.has_plain_name(), |name| !name.contains('/')),
        description: body
            .description
            .as_deref()
            .unwrap_or(bucket.description())
            .to_string(),
    };
    if (label.has_plain_name, label.description.as_str())
        != (bucket.has_plain_name(), bucket.description())
    {
        changes.push(SchemaChange::Organization(
            OrganizationChange::LabelBucket {
                database: database.clone(),
                policy: policy.clone(),
                label,
            },
        ));
    }

    Ok(UpdatePlan {
        pin: schema.pin(database),
        changes,
        new_database: new_database
            .filter(|new| new != database)
            .map(str::to_string),
    })
}

/// Returns the name that the bucket's database must have. A policy can neither be renamed nor move to another database.
fn check_rename<'a>(
    bucket: &Bucket<'_>,
    name: &'a str,
    schema: &Schema,
    now_ns: i64,
) -> Result<&'a str, ApiError> {
    let (database, policy) = split_bucket_name(name)?;
    let moves = database != bucket.database.name;
    let is_taken = find_by_name(name, schema).is_some_and(|other| other.id() != bucket.id());
    if is_taken {
        return Err(ApiError::new(
            ErrorCode::Conflict,
            "bucket name is not unique",
        ));
    }
    let obstacle = if !policy.map_or(bucket.is_default(), |policy| policy == bucket.policy.name) {
        "a retention policy cannot be renamed"
    } else if moves && bucket.database.policies.len() > 1 {
        "its database has other retention policies, which would be renamed too"
    } else if moves
        && schema
            .write_target(database, now_ns)
            .is_ok_and(|other| other.name != bucket.database.name)
    {
        "another database has that name, or still receives the writes to it"
    } else if moves
        && schema
            .mappings_for_database(database)
            .any(|(_, other)| other.id() != bucket.id())
    {
        "a mapping gives that name to another bucket"
    } else {
        return Ok(database);
    };
    let message = format!(
        "cannot rename bucket {:?} to {name:?}: {obstacle}",
        bucket.name()
    );
    Err(ApiError::new(ErrorCode::Unprocessable, message))
}

/// Drops the retention policy, and its database too if that has no other policy and no continuous query.
pub(crate) fn delete(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    let (pin, change) = node.engine.with_schema(|schema| {
        let bucket = find_to_change(id, &request.identity, schema)?;
        require_right_to_remove("delete a bucket", &request.identity, &bucket, schema)?;

        let Bucket { database, policy } = bucket;
        // An empty database would keep the name from being taken by a rename.
        let change = if database.policies.len() == 1 && database.continuous_queries.is_empty() {
            SchemaChange::DropDatabase {
                name: database.name.clone(),
            }
        } else {
            SchemaChange::DropPolicy {
                database: database.name.clone(),
                name: policy.name.clone(),
            }
        };
        Ok::<_, ApiError>((schema.pin(&database.name), change))
    })?;
    node.changes
        .pinned(&[pin])
        .apply(&change, &request.actor())?;
    Ok(ApiResponse::no_content())
}
