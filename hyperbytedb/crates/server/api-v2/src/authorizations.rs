//! `authorizations`: the tokens. As in InfluxDB, each action needs a permission for the token and one for its user.
//!
//! Only the hash of a token is stored. Its text appears once, in the response that creates it, and is empty in all
//! others.

use api_types::{
    Authorization, AuthorizationBody, AuthorizationList, AuthorizationUpdateBody, Links, Status,
};
use auth::{Identity, generate_id, generate_token, hash_token};
use storage::{
    Action, OrganizationChange, OrganizationError, ResourceId, ResourceType, Schema, StorageError,
    Token, User,
};

use crate::organization::{check_organization_parameters, requesting_user, user_path};
use crate::permissions::{grant, narrow, permission_json, require_right_to_grant};
use crate::request::{check_length, non_empty, unauthorized};
use crate::{
    ApiError, ApiRequest, ApiResponse, ErrorCode, Management, check_organization, format_time,
    parse_id,
};

const PATH: &str = "/api/v2/authorizations";

/// The maximum number of permissions of a token. Each request with the token resolves them.
pub(crate) const MAX_PERMISSIONS: usize = 2000;

/// Returns whether the member `status` makes a token active; `None` if it is missing or empty.
pub(crate) fn parse_status(status: Option<&String>) -> Result<Option<bool>, ApiError> {
    match non_empty(status) {
        None => Ok(None),
        Some("active") => Ok(Some(true)),
        Some("inactive") => Ok(Some(false)),
        Some(_) => Err(ApiError::invalid("status must be active or inactive")),
    }
}

/// A token without its text. `reader` decides which names of buckets are shown.
pub(crate) fn token_json(token: &Token, schema: &Schema, reader: &Identity) -> Authorization {
    let permissions = token.permissions.iter();
    let permissions = permissions.map(|permission| permission_json(permission, schema, reader));
    let user_id = user_id(token, schema);
    Authorization {
        id: token.id.to_string(),
        token: String::new(),
        status: Status::new(token.is_active),
        description: token.description.clone(),
        org_id: schema.organization.id().to_string(),
        org: schema.organization.name().to_string(),
        user_id: user_id.map(|id| id.to_string()),
        user: token.user.clone(),
        permissions: permissions.collect(),
        links: Links {
            user: user_id.map(user_path),
            ..Links::new(format!("{PATH}/{}", token.id))
        },
        created_at: format_time(token.created_ns),
        updated_at: format_time(token.updated_ns),
    }
}

fn user_id(token: &Token, schema: &Schema) -> Option<ResourceId> {
    schema.user(&token.user).ok().map(User::id)
}

/// Checks the permission for the token and the one for its user. Users need none for themselves, but their tokens do.
fn require_token_access(
    identity: &Identity,
    action: Action,
    token: &Token,
    schema: &Schema,
) -> Result<(), ApiError> {
    let resource = ResourceType::Authorizations;
    if !identity.can_manage(action, resource, Some(token.id)) {
        return Err(unauthorized(action, resource, Some(token.id)));
    }
    if identity.is_user(&token.user) {
        return Ok(());
    }
    require_user_access(identity, action, token, schema)
}

fn require_user_access(
    identity: &Identity,
    action: Action,
    token: &Token,
    schema: &Schema,
) -> Result<(), ApiError> {
    let id = user_id(token, schema);
    if identity.can_manage(action, ResourceType::Users, id) {
        return Ok(());
    }
    Err(unauthorized(action, ResourceType::Users, id))
}

/// Finds a token on which `identity` may perform `action`.
fn find<'a>(
    id: ResourceId,
    action: Action,
    identity: &Identity,
    schema: &'a Schema,
) -> Result<&'a Token, ApiError> {
    let token = schema
        .organization
        .token(id)
        .ok_or(OrganizationError::TokenNotFound)?;
    require_token_access(identity, action, token, schema)?;
    Ok(token)
}

/// As in InfluxDB, the list has no pages.
pub(crate) fn list(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let id = request.id_parameter("id")?;
    let owner_id = request.id_parameter("userID")?;
    let owner = request.parameter("user");
    let hash = request.parameter("token").map(hash_token);
    node.read(request, |schema, identity| {
        check_organization_parameters(request, schema)?;
        let mut tokens: Vec<&Token> = schema.organization.tokens.values().collect();
        tokens.retain(|token| {
            id.is_none_or(|id| id == token.id)
                && owner.is_none_or(|owner| owner == token.user)
                && owner_id.is_none_or(|id| Some(id) == user_id(token, schema))
                && hash.as_ref().is_none_or(|hash| *hash == token.hash)
                && require_token_access(identity, Action::Read, token, schema).is_ok()
        });
        tokens.sort_by_key(|token| (token.created_ns, token.id));
        let tokens = tokens
            .into_iter()
            .map(|token| token_json(token, schema, identity));
        Ok(ApiResponse::ok(AuthorizationList {
            links: Links::new(PATH),
            authorizations: tokens.collect(),
        }))
    })
}

pub(crate) fn get(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    node.read(request, |schema, identity| {
        let token = find(id, Action::Read, identity, schema)?;
        Ok(ApiResponse::ok(token_json(token, schema, identity)))
    })
}

pub(crate) fn create(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let body: AuthorizationBody = request.json()?;
    check_length("description", body.description.as_ref())?;
    let is_active = parse_status(body.status.as_ref())?.unwrap_or(true);
    let permissions = body.permissions.as_deref().unwrap_or_default();
    if !(1..=MAX_PERMISSIONS).contains(&permissions.len()) {
        let message = format!("authorization must include permissions, at most {MAX_PERMISSIONS}");
        return Err(ApiError::invalid(message));
    }
    let text = generate_token();
    let now_ns = node.engine.now_ns();
    let (token, mut json) = node.read(request, |schema, identity| {
        check_organization(&schema.organization, non_empty(body.org_id.as_ref()))?;
        let (user, is_limited_by_user) = choose_user(&body, identity, schema)?;
        let permissions = permissions
            .iter()
            .map(|permission| grant(permission, identity, schema));
        let token = Token {
            id: generate_id(),
            hash: hash_token(&text),
            user: user.name.clone(),
            is_limited_by_user,
            is_active,
            description: body.description.clone().unwrap_or_default(),
            permissions: permissions.collect::<Result<_, _>>()?,
            created_ns: now_ns,
            updated_ns: now_ns,
        };
        require_token_access(identity, Action::Write, &token, schema)?;
        let json = token_json(&token, schema, identity);
        Ok::<_, ApiError>((token, json))
    })?;
    node.apply(OrganizationChange::PutToken(token), &request.actor())?;
    json.token = text;
    Ok(ApiResponse::created(json))
}

/// Returns the user of a new token, and whether that user's rights limit it. They do if the token's rights come from
/// that user, so that whoever loses a right cannot keep it in a token. Only an admin can give a token to another user.
fn choose_user<'a>(
    body: &AuthorizationBody,
    creator: &Identity,
    schema: &'a Schema,
) -> Result<(&'a User, bool), ApiError> {
    let requester = requesting_user(creator, schema);
    let user = match (
        non_empty(body.user_id.as_ref()),
        non_empty(body.user.as_ref()),
    ) {
        (Some(id), _) => schema.user_by_id(parse_id(id)?),
        (None, Some(name)) => schema.user(name).ok(),
        (None, None) => Some(requester.clone()?),
    };
    match (user, requester) {
        (Some(user), Ok(requester)) if user.name == requester.name => {
            let parent = creator
                .token_id()
                .and_then(|id| schema.organization.token(id));
            Ok((user, parent.is_none_or(|parent| parent.is_limited_by_user)))
        }
        _ if !creator.is_admin() => Err(ApiError::new(
            ErrorCode::Unauthorized,
            "only an admin may create a token for another user",
        )),
        (Some(user), _) => Ok((user, user.admin)),
        (None, _) => Err(StorageError::UserNotFound.into()),
    }
}

/// As in InfluxDB, the permissions of a token never change.
pub(crate) fn update(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    let body: AuthorizationUpdateBody = request.json()?;
    check_length("description", body.description.as_ref())?;
    let is_active = parse_status(body.status.as_ref())?;
    node.read(request, |schema, identity| {
        let token = find(id, Action::Write, identity, schema)?;
        if is_active != Some(true) || token.is_active {
            return Ok(());
        }
        // Such a token would keep its rights when its user loses them, so users cannot revive it for themselves.
        if !token.is_limited_by_user {
            require_user_access(identity, Action::Write, token, schema)?;
        }
        // To activate a token is to grant its permissions again.
        token.permissions.iter().try_for_each(|permission| {
            require_right_to_grant(identity, &narrow(*permission, schema))
        })
    })?;
    node.apply(
        OrganizationChange::UpdateToken {
            id,
            is_active,
            description: body.description,
            updated_ns: node.engine.now_ns(),
        },
        &request.actor(),
    )?;
    node.read(request, |schema, identity| {
        let token = schema
            .organization
            .token(id)
            .ok_or(OrganizationError::TokenNotFound)?;
        Ok(ApiResponse::ok(token_json(token, schema, identity)))
    })
}

pub(crate) fn delete(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    node.read(request, |schema, identity| {
        find(id, Action::Write, identity, schema).map(drop)
    })?;
    node.apply(OrganizationChange::DropToken(id), &request.actor())?;
    Ok(ApiResponse::no_content())
}
