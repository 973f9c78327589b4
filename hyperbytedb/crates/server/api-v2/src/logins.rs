//! `/private/legacy/authorizations`: the logins for 1.x clients. Each is a user with permissions on single buckets. As for
//! tokens, each action needs a permission for the login and one for its owner.
//!
//! InfluxDB presents a login as a token whose text is the login's name. Here it is stored as a [`User`] with a
//! [`V1Login`]. Its *owner* is the regular user to whom it belongs, and with whom it is deleted.

use api_types::{
    Authorization, AuthorizationBody, AuthorizationList, AuthorizationUpdateBody, Links, Status,
};
use auth::Identity;
use services::login_names;
use storage::{
    Action, OrganizationChange, OrganizationError, Permission, ResourceId, ResourceType, Schema,
    StorageError, User, V1Login,
};

use crate::authorizations::{MAX_PERMISSIONS, parse_status};
use crate::organization::{check_organization_parameters, requesting_user, user_path};
use crate::permissions::{grant, is_for_one_bucket, permission_json};
use crate::request::{check_length, non_empty, unauthorized};
use crate::users::{self, require_all_user_rights};
use crate::{
    ApiError, ApiRequest, ApiResponse, ErrorCode, Management, check_organization, format_time,
    parse_id,
};

type Result<T> = std::result::Result<T, ApiError>;

const PATH: &str = "/private/legacy/authorizations";

/// A login with the user that stands for it.
#[derive(Clone, Copy)]
struct LoginUser<'a> {
    user: &'a User,
    login: &'a V1Login,
}

impl<'a> LoginUser<'a> {
    /// Returns `None` for a regular user.
    fn new(user: &'a User) -> Option<Self> {
        let login = user.login.as_deref()?;
        Some(Self { user, login })
    }
}

fn login_json(
    LoginUser { user, login }: LoginUser<'_>,
    schema: &Schema,
    reader: &Identity,
) -> Authorization {
    let permissions = login.permissions.iter();
    let permissions = permissions.map(|permission| permission_json(permission, schema, reader));
    let owner = schema.user_by_id(login.owner);
    let created_at = format_time(user.created.time_ns());
    Authorization {
        id: user.id().to_string(),
        token: login.name.clone(),
        status: Status::new(schema.may_log_in(user)),
        description: login.description.clone(),
        org_id: schema.organization.id().to_string(),
        org: schema.organization.name().to_string(),
        user_id: Some(login.owner.to_string()),
        user: owner.map(|owner| owner.name.clone()).unwrap_or_default(),
        permissions: permissions.collect(),
        links: Links {
            user: Some(user_path(login.owner)),
            ..Links::new(format!("{PATH}/{}", user.id()))
        },
        updated_at: created_at.clone(),
        created_at,
    }
}

fn require_owner(identity: &Identity, action: Action, owner: ResourceId) -> Result<()> {
    if identity.can_manage(action, ResourceType::Users, Some(owner)) {
        return Ok(());
    }
    Err(unauthorized(action, ResourceType::Users, Some(owner)))
}

/// Finds a login, and checks the permission for its owner. A change also needs every right that the login has.
fn find<'a>(
    id: ResourceId,
    action: Action,
    identity: &Identity,
    schema: &'a Schema,
) -> Result<LoginUser<'a>> {
    let login_user = schema.user_by_id(id).and_then(LoginUser::new);
    let LoginUser { user, login } = login_user.ok_or(OrganizationError::TokenNotFound)?;
    require_owner(identity, action, login.owner)?;
    if action == Action::Write {
        require_all_user_rights(user, identity)?;
    }
    Ok(LoginUser { user, login })
}

pub(crate) fn list(node: &Management, request: &ApiRequest) -> Result<ApiResponse> {
    let id = request.id_parameter("authID")?;
    let owner_id = request.id_parameter("userID")?;
    let name = request.parameter("token");
    let owner = request.parameter("user");
    node.read(request, |schema, identity| {
        check_organization_parameters(request, schema)?;
        let logins = schema.users.iter().filter_map(LoginUser::new);
        let mut logins: Vec<LoginUser<'_>> = logins.collect();
        logins.retain(|LoginUser { user, login }| {
            id.is_none_or(|id| id == user.id())
                && name.is_none_or(|name| name == login.name)
                && owner_id.is_none_or(|id| id == login.owner)
                && owner
                    .is_none_or(|name| schema.user(name).is_ok_and(|user| user.id() == login.owner))
                && identity.can_manage(Action::Read, ResourceType::Authorizations, Some(user.id()))
                && require_owner(identity, Action::Read, login.owner).is_ok()
        });
        if logins.is_empty() && (id.is_some() || name.is_some()) {
            return Err(OrganizationError::TokenNotFound.into());
        }
        logins.sort_by_key(|login| login.user.created);
        let logins = logins
            .into_iter()
            .map(|login| login_json(login, schema, identity));
        Ok(ApiResponse::ok(AuthorizationList {
            links: Links::new(PATH),
            authorizations: logins.collect(),
        }))
    })
}

pub(crate) fn get(node: &Management, request: &ApiRequest, id: ResourceId) -> Result<ApiResponse> {
    node.read(request, |schema, identity| {
        let login = find(id, Action::Read, identity, schema)?;
        Ok(ApiResponse::ok(login_json(login, schema, identity)))
    })
}

/// The login as it is after a change. Reporting the result of a change needs no right to read.
fn current_json(node: &Management, request: &ApiRequest, id: ResourceId) -> Result<Authorization> {
    node.read(request, |schema, identity| {
        Ok(login_json(
            find(id, Action::Write, identity, schema)?,
            schema,
            identity,
        ))
    })
}

/// Validates the body, and checks that `creator` may grant its permissions.
fn resolve(body: &AuthorizationBody, creator: &Identity, schema: &Schema) -> Result<V1Login> {
    // A login keeps its rights whatever becomes of its creator's, just like any user that an admin creates.
    let requester = requesting_user(creator, schema)?;
    if !requester.admin {
        let message = "only an admin, or an admin's token, may create a login for 1.x clients";
        return Err(ApiError::new(ErrorCode::Unauthorized, message));
    }

    check_organization(&schema.organization, non_empty(body.org_id.as_ref()))?;
    check_length("description", body.description.as_ref())?;

    let owner = non_empty(body.user_id.as_ref()).map_or(Ok(requester.id()), parse_id)?;
    require_owner(creator, Action::Write, owner)?;
    schema.user_by_id(owner).ok_or(StorageError::UserNotFound)?;

    let permissions = body.permissions.iter().flatten().take(MAX_PERMISSIONS + 1);
    let permissions = permissions.map(|permission| grant(permission, creator, schema));
    let permissions: Vec<Permission> = permissions.collect::<Result<_>>()?;
    if !(1..=MAX_PERMISSIONS).contains(&permissions.len())
        || !permissions.iter().all(is_for_one_bucket)
    {
        let message =
            format!("a login needs permissions, at most {MAX_PERMISSIONS}, each for one bucket");
        return Err(ApiError::invalid(message));
    }

    let name = users::valid_name("token", body.token.as_ref())?;
    if schema.user_by_login_name(name).is_some() {
        let message = format!("authorization with username {name:?} already exists");
        return Err(ApiError::new(ErrorCode::Conflict, message));
    }
    // Deleting such a twin, or changing its password, would leave the old password working.
    if schema.user(name).is_ok_and(users::may_be_migrated_login) {
        let message = format!(
            "the user {name:?} has rights only on single buckets, so it may be a migrated login: manage it with \
             `hyperbytedb influx user`, or remove it with DROP USER before you create the login"
        );
        return Err(ApiError::new(ErrorCode::Conflict, message));
    }

    Ok(V1Login {
        name: name.to_string(),
        owner,
        description: body.description.clone().unwrap_or_default(),
        is_active: parse_status(body.status.as_ref())?.unwrap_or(true),
        permissions,
    })
}

/// Stores a login. While it is inactive, its user has no permissions; the login keeps them for its activation.
fn store(node: &Management, request: &ApiRequest, user: &User, login: V1Login) -> Result<()> {
    node.apply(
        OrganizationChange::SetUserPermissions {
            user: user.name.clone(),
            id: user.given_id,
            permissions: if login.is_active {
                login.permissions.clone()
            } else {
                Vec::new()
            },
            login: Some(Box::new(login)),
        },
        &request.actor(),
    )
}

/// Creates the user and then its login, in two schema changes. The password is set by a later request.
pub(crate) fn create(node: &Management, request: &ApiRequest) -> Result<ApiResponse> {
    let body: AuthorizationBody = request.json()?;
    let (name, login) = node.read(request, |schema, identity| {
        let login = resolve(&body, identity, schema)?;
        let name = login_names::unused_name(&login.name, schema);
        Ok::<_, ApiError>((name, login))
    })?;
    let user = users::add(node, request, &name)?;
    store(node, request, &user, login).inspect_err(|_| {
        // If this fails too, what remains has neither a password nor a right.
        let _ignored = users::remove(node, request, name);
    })?;
    Ok(ApiResponse::created(current_json(
        node,
        request,
        user.id(),
    )?))
}

fn find_for_update(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<(User, V1Login)> {
    let (user, login) = node.read(request, |schema, identity| {
        let LoginUser { user, login } = find(id, Action::Write, identity, schema)?;
        Ok::<_, ApiError>((user.clone(), login.clone()))
    })?;
    login_names::drop_copies(&user, &node.engine, &node.changes, &request.actor())?;
    Ok((user, login))
}

pub(crate) fn update(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    let (user, mut login) = find_for_update(node, request, id)?;
    let body: AuthorizationUpdateBody = request.json()?;
    check_length("description", body.description.as_ref())?;
    login.is_active = parse_status(body.status.as_ref())?.unwrap_or(login.is_active);
    login.description = body.description.unwrap_or(login.description);
    store(node, request, &user, login)?;
    Ok(ApiResponse::ok(current_json(node, request, id)?))
}

pub(crate) fn delete(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    users::remove(node, request, find_for_update(node, request, id)?.0.name)?;
    Ok(ApiResponse::no_content())
}

pub(crate) fn set_password(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    users::store_password(node, request, find_for_update(node, request, id)?.0.name)
}
