//! `setup`, `orgs`, `me`, `labels` and `resources`.
//!
//! There is exactly one organization, so the one that a request names selects nothing and is only checked.

use api_types::{
    LabelList, Links, OrganizationBody, OrganizationList, RetentionRule, SetupBody, SetupResponse,
    SetupStatus, Status,
};
use auth::Identity;
use services::organization::{self, Setup, new_bucket};
use services::securing::OwnPoints;
use storage::{
    Action, Organization, OrganizationError, ResourceId, ResourceType, Schema, StorageError, User,
    Version,
};

use crate::authorizations::token_json;
use crate::buckets::{bucket_json, rule_options};
use crate::request::{check_length, non_empty, unauthorized};
use crate::{ApiError, ApiRequest, ApiResponse, ErrorCode, Management, Page, format_time};

/// The set-up is allowed for as long as there is no admin.
pub(crate) fn setup_status(node: &Management) -> ApiResponse {
    ApiResponse::ok(SetupStatus {
        is_allowed: !node.engine.with_schema(Schema::has_admin),
    })
}

/// Turns authentication on, creates the first admin with a bucket and a token, and names the organization.
pub(crate) fn set_up(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    // Checked first, so that strangers cannot make the node hash passwords.
    if node.engine.with_schema(Schema::has_admin) {
        return Err(OrganizationError::AlreadySetUp.into());
    }
    let setup = parse_setup(&request.json()?)?;
    let name = setup.user.clone();
    let actor = request.actor();
    let outcome = organization::set_up(setup, &node.engine, &node.changes, &actor, || {
        node.securing.secure(OwnPoints::All, &actor)
    })?;
    node.engine.with_schema(|schema| {
        let bucket = schema.bucket_by_id(outcome.bucket_id);
        let token = schema.organization.token(outcome.token_id);
        let mut token = token_json(
            token.ok_or(OrganizationError::TokenNotFound)?,
            schema,
            &Identity::Server,
        );
        token.token = outcome.token;
        Ok(ApiResponse::created(SetupResponse {
            user: user_json(schema.user(&name)?),
            org: organization_json(schema, None),
            bucket: bucket_json(&bucket.ok_or(OrganizationError::BucketNotFound)?, schema),
            auth: token,
        }))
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
        ..RetentionRule::default()
    };
    Ok(Setup {
        user: required("username", body.username.as_ref())?,
        password: non_empty(body.password.as_ref()).map(str::to_string),
        organization: required("org", body.org.as_ref())?,
        bucket: new_bucket(
            &required("bucket", body.bucket.as_ref())?,
            rule_options(&rule)?,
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
        let visible = may_read(identity, ResourceType::Orgs, organization.id())
            .then(|| organization_json(schema, request.parameter("org")));
        let (orgs, links) = page.select(visible, |_| organization.id());
        Ok(ApiResponse::ok(OrganizationList { links, orgs }))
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
        Ok(ApiResponse::ok(organization_json(schema, None)))
    })
}

/// Nothing can be changed, but tools that keep a declared state send the present values back.
pub(crate) fn update(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    let body: OrganizationBody = request.json()?;
    check_length("name", body.name.as_ref())?;
    let name = non_empty(body.name.as_ref());

    node.engine.with_schema(|schema| {
        check_organization_id(id, schema)?;
        let refusal = if name.is_some_and(|name| !schema.organization.accepts_name(name)) {
            "the organization cannot be renamed"
        } else if non_empty(body.description.as_ref()).is_some() {
            "the organization cannot have a description"
        } else {
            return Ok(ApiResponse::ok(organization_json(schema, name)));
        };
        Err(ApiError::new(ErrorCode::Unprocessable, refusal))
    })
}

/// There are no labels, but tools list them before they do anything else.
pub(crate) fn list_labels(
    node: &Management,
    request: &ApiRequest,
) -> Result<ApiResponse, ApiError> {
    node.engine
        .with_schema(|schema| check_organization_parameters(request, schema))?;
    Ok(ApiResponse::ok(LabelList {
        links: Links::new("/api/v2/labels"),
        labels: Vec::new(),
    }))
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
        .chain(ResourceType::OTHERS);
    ApiResponse::ok(types.collect::<Vec<_>>())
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

const NO_ADMIN: &str = "user not found: create an admin first, with a password of your own: \
    `hyperbytedb query \"CREATE USER admin WITH PASSWORD 'PASSWORD' WITH ALL PRIVILEGES\"`";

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
        .ok_or_else(|| ApiError::new(ErrorCode::NotFound, NO_ADMIN))
}

pub(crate) fn user_path(id: ResourceId) -> String {
    format!("/api/v2/users/{id}")
}

pub(crate) fn user_json(user: &User) -> api_types::User {
    api_types::User {
        links: Links::new(user_path(user.id())),
        id: user.id().to_string(),
        name: user.name.clone(),
        status: Status::Active,
        role: None,
    }
}

/// An organization without a name takes `requested_name`, since clients search for the name that they asked for.
fn organization_json(schema: &Schema, requested_name: Option<&str>) -> api_types::Organization {
    let organization = &schema.organization;
    let id = organization.id();
    let path = format!("/api/v2/orgs/{id}");
    let name = requested_name.filter(|name| organization.accepts_name(name));

    // No time is stored, so the organization is as old as its oldest user or database.
    let users = schema.users.iter().map(|user| user.created);
    let databases = schema.databases.values().map(|database| database.created);
    let created = users.chain(databases).min().unwrap_or(Version::ZERO);
    let created_at = Some(format_time(created.time_ns()));

    api_types::Organization {
        links: Links {
            buckets: Some(format!("/api/v2/buckets?orgID={id}")),
            members: Some(format!("{path}/members")),
            owners: Some(format!("{path}/owners")),
            tasks: Some(format!("/api/v2/tasks?orgID={id}")),
            ..Links::new(path)
        },
        id: id.to_string(),
        name: name.unwrap_or(organization.name()).to_string(),
        description: String::new(),
        updated_at: created_at.clone(),
        created_at,
    }
}
