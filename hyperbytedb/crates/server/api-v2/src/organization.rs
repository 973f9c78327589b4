//! `setup`, `orgs`, `me` and `resources`.
//!
//! There is exactly one organization, so the one that a request names selects nothing and is only checked.

use auth::Identity;
use serde::Deserialize;
use serde_json::{Value, json};
use services::organization::{self, Setup, new_bucket};
use storage::{
    Action, Organization, OrganizationError, ResourceId, ResourceType, Schema, StorageError, User,
};

use crate::authorizations::token_json;
use crate::buckets::{RetentionRule, bucket_json};
use crate::request::{check_length, non_empty, unauthorized};
use crate::{ApiError, ApiRequest, ApiResponse, ErrorCode, Management, Page};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SetupBody {
    username: Option<String>,
    password: Option<String>,
    org: Option<String>,
    bucket: Option<String>,
    token: Option<String>,
    retention_period_seconds: Option<i64>,
    /// Despite its name, InfluxDB reads it as nanoseconds, and its clients send those.
    retention_period_hrs: Option<i64>,
}

/// The set-up is allowed for as long as there is no admin.
pub(crate) fn setup_status(node: &Management) -> ApiResponse {
    ApiResponse::ok(json!({ "allowed": !node.engine.with_schema(Schema::has_admin) }))
}

/// Creates the first admin with a bucket and a token, and names the organization.
pub(crate) fn set_up(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    // Checked first, so that strangers cannot make the node hash passwords.
    if node.engine.with_schema(Schema::has_admin) {
        return Err(OrganizationError::AlreadySetUp.into());
    }
    let setup = parse_setup(&request.json()?)?;
    let name = setup.user.clone();
    let outcome = organization::set_up(setup, &node.engine, &node.changes)?;
    node.engine.with_schema(|schema| {
        let bucket = schema.bucket_by_id(outcome.bucket_id);
        let token = schema.organization.token(outcome.token_id);
        let mut token = token_json(
            token.ok_or(OrganizationError::TokenNotFound)?,
            schema,
            &Identity::Server,
        );
        token["token"] = outcome.token.into();
        Ok(ApiResponse::created(json!({
            "user": user_json(schema.user(&name)?),
            "org": organization_json(&schema.organization),
            "bucket": bucket_json(&bucket.ok_or(OrganizationError::BucketNotFound)?, schema),
            "auth": token,
        })))
    })
}

fn parse_setup(body: &SetupBody) -> Result<Setup, ApiError> {
    let required = |member: &str, text: Option<&String>| {
        check_length(member, text)?;
        non_empty(text).map(str::to_string).ok_or_else(|| {
            let message = format!("onboarding failed: missing required fields [{member}]");
            ApiError::new(ErrorCode::Unprocessable, message)
        })
    };
    let token = non_empty(body.token.as_ref());
    if token.is_some_and(|token| token.trim() != token || token.contains(char::is_control)) {
        return Err(ApiError::invalid(
            "a header cannot carry this token: remove control characters and surrounding spaces",
        ));
    }
    let seconds = body
        .retention_period_seconds
        .filter(|seconds| *seconds != 0);
    // Rounded up, so that a number of hours is refused as too short instead of meaning forever.
    let from_nanoseconds = |ns: i64| ns / 1_000_000_000 + (ns % 1_000_000_000).signum();
    let rule = RetentionRule {
        every_seconds: seconds.or(body.retention_period_hrs.map(from_nanoseconds)),
        shard_group_duration_seconds: None,
    };
    Ok(Setup {
        user: required("username", body.username.as_ref())?,
        password: non_empty(body.password.as_ref()).map(str::to_string),
        organization: required("org", body.org.as_ref())?,
        bucket: new_bucket(
            &required("bucket", body.bucket.as_ref())?,
            rule.to_options()?,
        )?,
        token: token.map(str::to_string),
    })
}

/// Checks that a request means this organization, if it gives a name or an id. An organization without a name accepts
/// any.
///
/// # Errors
/// When it means another one.
pub fn check_organization(
    organization: &Organization,
    name_or_id: Option<&str>,
) -> Result<(), ApiError> {
    match name_or_id {
        Some(text)
            if !organization.accepts_name(text)
                && ResourceId::parse(text) != Some(organization.id()) =>
        {
            let message = format!("organization {text:?} not found");
            Err(ApiError::new(ErrorCode::NotFound, message))
        }
        _ => Ok(()),
    }
}

/// Checks the parameters `org` and `orgID`, and returns true if there is one.
pub(crate) fn check_organization_parameters(
    request: &ApiRequest,
    schema: &Schema,
) -> Result<bool, ApiError> {
    let given = ["org", "orgID"].map(|name| request.parameter(name));
    for text in given {
        check_organization(&schema.organization, text)?;
    }
    Ok(given.iter().any(Option::is_some))
}

/// Every user belongs to the organization, but a token needs a permission.
fn may_read(identity: &Identity, resource: ResourceType, id: ResourceId) -> bool {
    identity.token_id().is_none() || identity.can_manage(Action::Read, resource, Some(id))
}

pub(crate) fn list(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let page = Page::parse(request)?;
    node.read(request, |schema, identity| {
        check_organization_parameters(request, schema)?;
        let organization = &schema.organization;
        let visible = may_read(identity, ResourceType::Orgs, organization.id()).then(|| {
            let mut json = organization_json(organization);
            // Clients search the list for the name that they asked for.
            if let Some(name) = request
                .parameter("org")
                .filter(|name| organization.accepts_name(name))
            {
                json["name"] = name.into();
            }
            json
        });
        let (orgs, links) = page.select(visible, |_| organization.id());
        Ok(ApiResponse::ok(json!({ "links": links, "orgs": orgs })))
    })
}

pub(crate) fn get(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    node.read(request, |schema, identity| {
        check_organization_id(id, schema)?;
        require_organization_access(identity, id)?;
        Ok(ApiResponse::ok(organization_json(&schema.organization)))
    })
}

pub(crate) fn check_organization_id(id: ResourceId, schema: &Schema) -> Result<(), ApiError> {
    if id == schema.organization.id() {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::NotFound, "organization not found"))
}

pub(crate) fn require_organization_access(
    identity: &Identity,
    id: ResourceId,
) -> Result<(), ApiError> {
    if may_read(identity, ResourceType::Orgs, id) {
        return Ok(());
    }
    Err(unauthorized(Action::Read, ResourceType::Orgs, Some(id)))
}

/// Lists all types that a permission may name, including those that have no effect here.
pub(crate) fn resource_types() -> ApiResponse {
    let types = ResourceType::EFFECTIVE
        .into_iter()
        .chain(ResourceType::INEFFECTIVE);
    ApiResponse::ok(json!(types.collect::<Vec<_>>()))
}

pub(crate) fn me(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    node.read(request, |schema, identity| {
        let user = requesting_user(identity, schema)?;
        if !may_read(identity, ResourceType::Users, user.id()) {
            return Err(unauthorized(
                Action::Read,
                ResourceType::Users,
                Some(user.id()),
            ));
        }
        Ok(ApiResponse::ok(user_json(user)))
    })
}

/// The user behind a request. While authentication is off, that is the first admin.
pub(crate) fn requesting_user<'a>(
    identity: &Identity,
    schema: &'a Schema,
) -> Result<&'a User, ApiError> {
    if let Some(name) = identity.name() {
        return schema.user(name).map_err(StorageError::into);
    }
    schema
        .users
        .iter()
        .find(|user| user.admin)
        .ok_or_else(|| ApiError::new(ErrorCode::NotFound, "user not found: create an admin first"))
}

pub(crate) fn user_json(user: &User) -> Value {
    json!({
        "links": { "self": format!("/api/v2/users/{}", user.id()) },
        "id": user.id(),
        "name": user.name,
        "status": "active",
    })
}

fn organization_json(organization: &Organization) -> Value {
    let id = organization.id();
    json!({
        "links": {
            "self": format!("/api/v2/orgs/{id}"),
            "buckets": format!("/api/v2/buckets?orgID={id}"),
        },
        "id": id,
        "name": organization.name(),
        "description": "",
    })
}
