//! Works out what the privileges of its user leave of a token's rights, now or after a change.

use storage::{Action, Bucket, ResourceType, Schema, Token, User};

use super::Rights;

const ACTIONS: [Action; 2] = [Action::Read, Action::Write];

fn allows(rights: &Rights, action: Action, bucket: &Bucket<'_>) -> bool {
    rights.has_all_buckets(action)
        || rights.has_policy(action, &bucket.database.name, Some(&bucket.policy.name))
}

fn as_admin(user: &User) -> User {
    User {
        admin: true,
        ..user.clone()
    }
}

/// Returns true if the token can do less once its user has changed from `before` to `after`.
#[must_use]
pub fn token_loses_rights(token: &Token, before: &User, after: &User, schema: &Schema) -> bool {
    let [old, new] = [before, after].map(|user| Rights::for_token(token, user, schema));

    let loses_points = schema.buckets().any(|bucket| {
        ACTIONS
            .into_iter()
            .any(|action| allows(&old, action, &bucket) && !allows(&new, action, &bucket))
    });
    // Privileges on databases can stand in for permissions on buckets, and those need no right on the organization.
    let loses_others = token
        .permissions
        .iter()
        .filter(|permission| {
            !matches!(
                permission.resource,
                ResourceType::Buckets | ResourceType::Orgs
            )
        })
        .any(|permission| old.covers(permission) && !new.covers(permission));
    loses_points || loses_others
}

/// Returns true if the token cannot use all its rights, because its user lacks some of them.
#[must_use]
pub fn is_token_held_back(token: &Token, schema: &Schema) -> bool {
    schema
        .user(&token.user)
        .is_ok_and(|user| !user.admin && token_loses_rights(token, &as_admin(user), user, schema))
}

/// Returns true if the token's own permissions cover a bucket, whatever its user may do.
#[must_use]
pub fn token_is_meant_for(
    token: &Token,
    action: Action,
    bucket: &Bucket<'_>,
    schema: &Schema,
) -> bool {
    schema.user(&token.user).is_ok_and(|user| {
        let rights = Rights::for_token(token, &as_admin(user), schema);
        allows(&rights, action, bucket)
    })
}
