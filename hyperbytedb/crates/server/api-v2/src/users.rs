//! `users`, and the members and owners of the organization. These are the users of InfluxQL, and a role is a set of
//! permissions.
//!
//! Roles are not stored. A user has a role if its permissions cover those of the role, however it got them.

use api_types::{Links, UserBody, UserList};
use auth::Identity;
use services::login_names;
use storage::{
    Action, OrganizationChange, Permission, PermissionScope, Privilege, ResourceId, ResourceType,
    Schema, SchemaChange, StorageError, User,
};

use crate::organization::{check_organization_id, require_organization_access, user_json};
use crate::passwords::hash_new_password;
use crate::permissions::{is_for_one_bucket, require_right_to_grant};
use crate::request::{check_length, non_empty, unauthorized};
use crate::{ApiError, ApiRequest, ApiResponse, ErrorCode, Management, Page, parse_id};

type Result<T> = std::result::Result<T, ApiError>;

/// A user's role in the organization.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// May read everything in it.
    Member,
    /// May read and write everything in it.
    Owner,
}

impl Role {
    fn permissions(self) -> impl Iterator<Item = Permission> {
        Permission::for_role(self == Self::Owner)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Member => "member",
            Self::Owner => "owner",
        }
    }
}

/// The users without the logins for 1.x clients, oldest first.
fn regular_users(schema: &Schema) -> Vec<&User> {
    let mut users: Vec<&User> = schema
        .users
        .iter()
        .filter(|user| user.login.is_none())
        .collect();
    users.sort_by_key(|user| user.created);
    users
}

fn find(id: ResourceId, schema: &Schema) -> Result<&User> {
    let user = schema.user_by_id(id).filter(|user| user.login.is_none());
    Ok(user.ok_or(StorageError::UserNotFound)?)
}

/// Returns true if a regular user may in fact be a login. Earlier builds migrated logins as users with permissions on
/// single buckets only, and stored nothing that tells them from others.
pub(crate) fn may_be_migrated_login(user: &User) -> bool {
    user.login.is_none()
        && !user.admin
        && !user.permissions.is_empty()
        && user.permissions.iter().all(is_for_one_bucket)
}

/// Users may see themselves, but a token needs a permission even for its user.
fn is_visible(user: &User, identity: &Identity) -> bool {
    identity.can_manage(Action::Read, ResourceType::Users, Some(user.id()))
        || identity.is_user(&user.name)
}

pub(crate) fn list(node: &Management, request: &ApiRequest) -> Result<ApiResponse> {
    let page = Page::parse(request)?;
    let id = request.id_parameter("id")?;
    let name = request.parameter("name");
    node.read(request, |schema, identity| {
        let mut users = regular_users(schema);
        users.retain(|user| {
            is_visible(user, identity)
                && id.is_none_or(|id| id == user.id())
                && name.is_none_or(|name| name == user.name)
        });
        if users.is_empty() && (id.is_some() || name.is_some()) {
            return Err(StorageError::UserNotFound.into());
        }
        // Pages follow the ids, but clients take the first user for the one of the set-up.
        let (mut users, links) = page.select(users, |user| user.id());
        users.sort_by_key(|user| user.created);
        let users = users.into_iter().map(user_json).collect();
        Ok(ApiResponse::ok(UserList { links, users }))
    })
}

pub(crate) fn get(node: &Management, request: &ApiRequest, id: ResourceId) -> Result<ApiResponse> {
    node.read(request, |schema, identity| match find(id, schema)? {
        user if is_visible(user, identity) => Ok(ApiResponse::ok(user_json(user))),
        _ => Err(unauthorized(Action::Read, ResourceType::Users, Some(id))),
    })
}

pub(crate) fn create(node: &Management, request: &ApiRequest) -> Result<ApiResponse> {
    // Users belong to no organization, so a permission for one is not enough.
    let all_users = Permission {
        action: Action::Write,
        resource: ResourceType::Users,
        scope: PermissionScope::All,
    };
    if !request.identity.has_permission(&all_users) {
        return Err(unauthorized(Action::Write, ResourceType::Users, None));
    }
    let body: UserBody = request.json()?;
    let name = valid_name("name", body.name.as_ref())?;
    if non_empty(body.status.as_ref()).is_some_and(|status| status != "active") {
        return Err(ApiError::invalid("a user is always active"));
    }

    // The new user takes the name from a login, and with it the privileges that are granted to that name later.
    node.read(request, |schema, identity| match schema.user(name) {
        Ok(user) if user.login.is_some() => require_all_user_rights(user, identity),
        _ => Ok(()),
    })?;
    login_names::free_name(name, &node.engine, &node.changes, &request.actor())?;
    if node.engine.with_schema(|schema| schema.user(name).is_ok()) {
        let message = format!("user with name {name} already exists");
        return Err(ApiError::new(ErrorCode::Conflict, message));
    }
    Ok(ApiResponse::created(user_json(&add(node, request, name)?)))
}

pub(crate) fn valid_name<'a>(member: &str, name: Option<&'a String>) -> Result<&'a str> {
    check_length(member, name)?;
    let name = non_empty(name).filter(|name| !name.contains(char::is_control));
    name.ok_or_else(|| ApiError::invalid(format!("{member} is missing or is not a valid name")))
}

/// Creates a user without a password and without rights.
pub(crate) fn add(node: &Management, request: &ApiRequest, name: &str) -> Result<User> {
    node.changes.apply(
        &SchemaChange::CreateUser {
            name: name.to_string(),
            hash: User::NO_PASSWORD.to_string(),
            admin: false,
        },
        &request.actor(),
    )?;
    Ok(node
        .engine
        .with_schema(|schema| schema.user(name).cloned())?)
}

/// Checks that `identity` has every right that `user` has, including those of an inactive login. Whoever sets a user's
/// password gets all its rights, and whoever drops it can put another user in its place.
pub(crate) fn require_all_user_rights(user: &User, identity: &Identity) -> Result<()> {
    let has_privileges = user
        .privileges
        .iter()
        .all(|(database, privilege)| match privilege {
            Privilege::None => true,
            Privilege::Read => identity.can_read(database),
            Privilege::Write => identity.can_write(database),
            Privilege::All => identity.can_read(database) && identity.can_write(database),
        });
    if !has_privileges || user.admin && !identity.is_admin() {
        let message = format!("that needs every right that the user {:?} has", user.name);
        return Err(ApiError::new(ErrorCode::Forbidden, message));
    }
    let login_permissions = user.login.iter().flat_map(|login| &login.permissions);
    let mut permissions = user.permissions.iter().chain(login_permissions);
    permissions.try_for_each(|permission| require_right_to_grant(identity, permission))
}

/// Returns the name of a user that the sender may change.
fn find_for_update(node: &Management, request: &ApiRequest, id: ResourceId) -> Result<String> {
    node.read(request, |schema, identity| {
        let user = find(id, schema)?;
        require_all_user_rights(user, identity)?;
        Ok(user.name.clone())
    })
}

/// Drops a user with its tokens and its logins for 1.x clients.
pub(crate) fn delete(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    let name = find_for_update(node, request, id)?;
    let logins: Vec<String> = node.engine.with_schema(|schema| {
        schema.check_not_last_admin(&name)?;
        let owned = schema.users.iter().filter(|user| {
            let login = user.login.as_ref();
            login.is_some_and(|login| login.owner == id)
        });
        Ok::<_, StorageError>(owned.map(|user| user.name.clone()).collect())
    })?;
    std::iter::once(name)
        .chain(logins)
        .try_for_each(|name| remove(node, request, name))?;
    Ok(ApiResponse::no_content())
}

/// Drops a user. The last admin stays, since anybody could otherwise create the next one.
pub(crate) fn remove(node: &Management, request: &ApiRequest, name: String) -> Result<()> {
    let keeps_admin = true;
    Ok(node.changes.apply(
        &SchemaChange::DropUser { name, keeps_admin },
        &request.actor(),
    )?)
}

pub(crate) fn set_password(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse> {
    store_password(node, request, find_for_update(node, request, id)?)
}

/// Gives a user the password in the body of a request.
pub(crate) fn store_password(
    node: &Management,
    request: &ApiRequest,
    name: String,
) -> Result<ApiResponse> {
    let hash = hash_new_password(request)?;
    node.changes.apply(
        &SchemaChange::SetPassword {
            name,
            hash,
            expected_hash: None,
        },
        &request.actor(),
    )?;
    Ok(ApiResponse::no_content())
}

/// Returns true if a user has a role and no higher one. An admin counts as an owner.
fn has_role(user: &User, role: Role) -> bool {
    let has_rights = |role: Role| {
        user.admin
            || role.permissions().all(|wanted| {
                user.permissions
                    .iter()
                    .any(|granted| granted.covers(&wanted))
            })
    };
    has_rights(role) && (role == Role::Owner || !has_rights(Role::Owner))
}

fn member_json(user: &User, role: Role) -> api_types::User {
    api_types::User {
        role: Some(role.name().to_string()),
        ..user_json(user)
    }
}

pub(crate) fn list_role(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
    role: Role,
) -> Result<ApiResponse> {
    node.read(request, |schema, identity| {
        check_organization_id(id, schema)?;
        require_organization_access(identity, id)?;
        let mut users = regular_users(schema);
        users.retain(|user| has_role(user, role) && is_visible(user, identity));
        let users = users
            .into_iter()
            .map(|user| member_json(user, role))
            .collect();
        let links = Links::new(format!("/api/v2/{}", request.path));
        Ok(ApiResponse::ok(UserList { links, users }))
    })
}

/// Finds the user whose role is to change. The sender must have every permission of the role, also to remove it.
fn find_member(
    node: &Management,
    request: &ApiRequest,
    organization_id: ResourceId,
    user_id: ResourceId,
    role: Role,
) -> Result<User> {
    node.read(request, |schema, identity| {
        check_organization_id(organization_id, schema)?;
        role.permissions()
            .try_for_each(|permission| require_right_to_grant(identity, &permission))?;
        find(user_id, schema).cloned()
    })
}

fn store_permissions(node: &Management, request: &ApiRequest, user: User) -> Result<()> {
    node.apply(
        OrganizationChange::SetUserPermissions {
            user: user.name,
            id: user.given_id,
            permissions: user.permissions,
            login: None,
        },
        &request.actor(),
    )
}

pub(crate) fn add_role(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
    role: Role,
) -> Result<ApiResponse> {
    let user_id = parse_id(&request.json::<UserBody>()?.id.unwrap_or_default())?;
    let mut user = find_member(node, request, id, user_id, role)?;
    let json = member_json(&user, role);
    let missing = role
        .permissions()
        .filter(|permission| !user.permissions.contains(permission));
    let missing: Vec<Permission> = missing.collect();
    user.permissions.extend(missing);
    store_permissions(node, request, user)?;
    Ok(ApiResponse::created(json))
}

pub(crate) fn remove_role(
    node: &Management,
    request: &ApiRequest,
    organization_id: ResourceId,
    user_id: ResourceId,
    role: Role,
) -> Result<ApiResponse> {
    let mut user = find_member(node, request, organization_id, user_id, role)?;
    if !has_role(&user, role) {
        return Err(ApiError::new(
            ErrorCode::NotFound,
            "the user does not have this role",
        ));
    }
    if user.admin {
        let message = "an admin owns everything: use REVOKE ALL PRIVILEGES";
        return Err(ApiError::new(ErrorCode::Conflict, message));
    }
    user.permissions
        .retain(|granted| !role.permissions().any(|permission| permission == *granted));
    store_permissions(node, request, user)?;
    Ok(ApiResponse::no_content())
}
