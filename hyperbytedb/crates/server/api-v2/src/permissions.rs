//! Converts permissions from and to InfluxDB's JSON, and checks who may grant them.

use api_types::Resource;
use auth::Identity;
use storage::{Action, Permission, PermissionScope, ResourceType, Schema};

use crate::request::{describe_right, non_empty};
use crate::{ApiError, ErrorCode, check_organization, parse_id};

/// Resolves a permission that `grantor` wants to give to a token or a login, and checks that `grantor` has it.
pub(crate) fn grant(
    wanted: &api_types::Permission,
    grantor: &Identity,
    schema: &Schema,
) -> Result<Permission, ApiError> {
    let action = wanted.action;
    let resource = &wanted.resource;
    let organization = non_empty(resource.org_id.as_ref()).or(non_empty(resource.org.as_ref()));
    check_organization(&schema.organization, organization)?;

    let not_found =
        |name: &str| ApiError::new(ErrorCode::NotFound, format!("bucket {name:?} not found"));
    let is_bucket = resource.kind == ResourceType::Buckets;
    let id = match (
        non_empty(resource.id.as_ref()),
        non_empty(resource.name.as_ref()),
    ) {
        (Some(id), _) => Some(parse_id(id)?),
        (None, Some(name)) if is_bucket => {
            Some(schema.bucket(name).ok_or_else(|| not_found(name))?.id())
        }
        (None, Some(_)) => {
            return Err(ApiError::invalid(
                "only a bucket can be given by name: send its id",
            ));
        }
        (None, None) => None,
    };

    let permission = Permission {
        action,
        resource: resource.kind,
        scope: match (id, organization) {
            (Some(id), _) => PermissionScope::One(id),
            (None, Some(_)) => PermissionScope::Organization,
            (None, None) => PermissionScope::All,
        },
    };

    require_right_to_grant(grantor, &permission)?;
    match id {
        Some(id) if is_bucket && schema.bucket_by_id(id).is_none() => {
            Err(not_found(&id.to_string()))
        }
        _ => Ok(permission),
    }
}

pub(crate) fn is_for_one_bucket(permission: &Permission) -> bool {
    permission.resource == ResourceType::Buckets
        && matches!(permission.scope, PermissionScope::One(_))
}

/// An equivalent permission that more users may grant: to read all organizations is to read the only one.
pub(crate) fn narrow(mut permission: Permission, schema: &Schema) -> Permission {
    if permission.action == Action::Read
        && permission.resource == ResourceType::Orgs
        && permission.scope == PermissionScope::All
    {
        permission.scope = PermissionScope::One(schema.organization.id());
    }
    permission
}

/// Checks that nobody passes on more than they have.
pub(crate) fn require_right_to_grant(
    grantor: &Identity,
    permission: &Permission,
) -> Result<(), ApiError> {
    if grantor.has_permission(permission) {
        return Ok(());
    }
    let id = match permission.scope {
        PermissionScope::One(id) => Some(id),
        PermissionScope::All | PermissionScope::Organization => None,
    };
    let right = describe_right(permission.action, permission.resource, id);
    let message = format!("permission {right} is not allowed: {right} is unauthorized");
    Err(ApiError::new(ErrorCode::Forbidden, message))
}

/// A bucket's name is included if `reader` has a right on it.
pub(crate) fn permission_json(
    permission: &Permission,
    schema: &Schema,
    reader: &Identity,
) -> api_types::Permission {
    let mut resource = Resource::all(permission.resource);
    let is_in_organization = match permission.scope {
        PermissionScope::All => false,
        PermissionScope::Organization => true,
        PermissionScope::One(id) => {
            resource.id = Some(id.to_string());
            let bucket = schema.bucket_by_id(id).filter(|bucket| {
                permission.resource == ResourceType::Buckets
                    && [Action::Read, Action::Write]
                        .into_iter()
                        .any(|action| reader.can_use_bucket(action, bucket))
            });
            resource.name = bucket.map(|bucket| bucket.name());
            !matches!(
                permission.resource,
                ResourceType::Orgs | ResourceType::Users
            )
        }
    };
    if is_in_organization {
        resource.org_id = Some(schema.organization.id().to_string());
        resource.org = Some(schema.organization.name().to_string());
    }
    api_types::Permission {
        action: permission.action,
        resource,
    }
}
