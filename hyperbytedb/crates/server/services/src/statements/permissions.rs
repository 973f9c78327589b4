//! Describes the rights that a user has through a role or on single buckets. `GRANT` and `REVOKE` do not change them,
//! so the statements about privileges must point them out.

use influxql::quote_ident;
use storage::{Action, Permission, PermissionScope, ResourceType, Schema, User};

use super::dependents::list_some;

/// Names the user's permissions for these actions on points, and the commands that remove them. With `database`, only
/// those that reach one of its buckets count. Returns `None` if there are none.
pub(super) fn describe(
    user: &User,
    actions: &[Action],
    database: Option<&str>,
    schema: &Schema,
) -> Option<String> {
    // An inactive login gets its permissions back when it is activated.
    let permissions = match &user.login {
        Some(login) => &login.permissions,
        None => &user.permissions,
    };
    let permissions: Vec<&Permission> = permissions
        .iter()
        .filter(|permission| permission.resource == ResourceType::Buckets)
        .filter(|permission| actions.contains(&permission.action))
        .collect();

    let sources = [
        describe_role(user, &permissions),
        describe_buckets(user, &permissions, database, schema),
    ];
    let sources: Vec<String> = sources.into_iter().flatten().collect();
    (!sources.is_empty()).then(|| sources.join(", and "))
}

fn describe_role(user: &User, permissions: &[&Permission]) -> Option<String> {
    let actions: Vec<&str> = permissions
        .iter()
        .filter(|permission| !matches!(permission.scope, PermissionScope::One(_)))
        .map(|permission| verb(permission.action))
        .collect();
    if actions.is_empty() {
        return None;
    }
    Some(format!(
        "{} all buckets through a role in the organization (`hyperbytedb influx org members remove --member {}` \
         removes it)",
        actions.join(" and "),
        user.id()
    ))
}

fn describe_buckets(
    user: &User,
    permissions: &[&Permission],
    database: Option<&str>,
    schema: &Schema,
) -> Option<String> {
    let mut rights = Vec::new();
    for permission in permissions {
        if let PermissionScope::One(id) = permission.scope
            && let Some(bucket) = schema.bucket_by_id(id)
            && database.is_none_or(|name| name == bucket.database.name)
        {
            rights.push(format!("{} {:?}", verb(permission.action), bucket.name()));
        }
    }
    if rights.is_empty() {
        return None;
    }

    let remedy = match user.login {
        Some(_) => format!(
            "`hyperbytedb influx v1 auth delete --id {}` removes them with the login",
            user.id()
        ),
        None => format!(
            "`DROP USER {}` removes them with the user, its tokens and its logins",
            quote_ident(&user.name)
        ),
    };
    Some(format!(
        "{} through permissions on single buckets ({remedy})",
        list_some(rights)
    ))
}

fn verb(action: Action) -> &'static str {
    match action {
        Action::Read => "read",
        Action::Write => "write",
    }
}
