//! Resolves permissions, which name buckets by id, to rights on the policies that have those ids now.

use std::collections::BTreeMap;

use storage::{
    Action, Bucket, Permission, PermissionScope, Privilege, ResourceType, Schema, Token, User,
};

/// What an identity may do apart from privileges on whole databases.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    /// What it may do on the management routes. Those for all buckets also apply to points.
    permissions: Vec<Permission>,
    /// The buckets whose points it may read or write, by the names of database and policy.
    policies: BTreeMap<String, BTreeMap<String, Vec<Action>>>,
    /// Whether the user is an admin. A token of that user need not be one.
    pub(crate) is_user_admin: bool,
    generation: Generation,
}

/// The [`Schema::generation`] from which rights were resolved. Rights are equal whenever they were resolved.
#[derive(Debug, Clone, Default, Eq)]
struct Generation(Option<u64>);

impl PartialEq for Generation {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// Returns true if a privilege on a database allows an action.
pub(crate) fn privilege_allows(privilege: Option<&Privilege>, action: Action) -> bool {
    matches!(
        (privilege, action),
        (Some(Privilege::All), _)
            | (Some(Privilege::Read), Action::Read)
            | (Some(Privilege::Write), Action::Write)
    )
}

impl Rights {
    fn none(user: &User, schema: &Schema) -> Self {
        Self {
            is_user_admin: user.admin,
            generation: Generation(schema.generation()),
            ..Self::default()
        }
    }

    /// Returns true if the schema has not changed since the rights were resolved.
    pub(crate) fn is_current(&self, schema: &Schema) -> bool {
        self.generation.0.is_some() && self.generation.0 == schema.generation()
    }

    /// The rights of a user who logs in. A permission for one bucket lets a user write its points but not rename or drop
    /// it, just as a privilege on a database does not.
    pub(crate) fn for_user(user: &User, schema: &Schema) -> Self {
        let mut rights = Self::none(user, schema);
        rights.add_user(user, schema);
        rights
    }

    pub(crate) fn add_user(&mut self, user: &User, schema: &Schema) {
        for permission in &user.permissions {
            self.add_points(permission, schema);
            let is_one_bucket = permission.resource == ResourceType::Buckets
                && matches!(permission.scope, PermissionScope::One(_));
            if !is_one_bucket {
                self.permissions.push(*permission);
            }
        }

        // A role covers the dashboards too, although the permissions that are stored for it do not name them.
        for (is_owner, action) in [(false, Action::Read), (true, Action::Write)] {
            if Permission::for_role(is_owner).all(|needed| user.permissions.contains(&needed)) {
                self.permissions.push(Permission {
                    action,
                    resource: ResourceType::Dashboards,
                    scope: PermissionScope::Organization,
                });
            }
        }
    }

    /// The rights of an active token of `user`.
    pub(crate) fn for_token(token: &Token, user: &User, schema: &Schema) -> Self {
        let limit = (token.is_limited_by_user && !user.admin).then(|| Self::for_user(user, schema));
        let mut rights = Self::none(user, schema);
        for permission in &token.permissions {
            match &limit {
                Some(limit) if !limit.covers(permission) => {
                    rights.add_points_within(permission, user, limit, schema);
                }
                _ => {
                    rights.add_points(permission, schema);
                    rights.permissions.push(*permission);
                }
            }
        }
        rights
    }

    fn add_points(&mut self, permission: &Permission, schema: &Schema) {
        if let (ResourceType::Buckets, PermissionScope::One(id)) =
            (permission.resource, permission.scope)
            && let Some(bucket) = schema.bucket_by_id(id)
        {
            self.add_bucket(&bucket, permission.action);
        }
    }

    /// Adds those buckets of a permission on which its user has the same right.
    fn add_points_within(
        &mut self,
        permission: &Permission,
        user: &User,
        limit: &Self,
        schema: &Schema,
    ) {
        let buckets: Vec<Bucket<'_>> = match (permission.resource, permission.scope) {
            (ResourceType::Buckets, PermissionScope::One(id)) => {
                schema.bucket_by_id(id).into_iter().collect()
            }
            (ResourceType::Buckets, _) => schema.buckets().collect(),
            _ => return,
        };
        let action = permission.action;
        for bucket in buckets {
            let database = &bucket.database.name;
            let policy = &bucket.policy.name;
            if privilege_allows(user.privileges.get(database), action)
                || limit.has_all_buckets(action)
                || limit.has_policy(action, database, Some(policy))
            {
                self.add_bucket(&bucket, action);
            }
        }
    }

    fn add_bucket(&mut self, bucket: &Bucket<'_>, action: Action) {
        if !system_databases::has_buckets(&bucket.database.name) {
            return;
        }

        let policies = self.policies.entry(bucket.database.name.clone());
        let actions = policies.or_default().entry(bucket.policy.name.clone());
        actions.or_default().push(action);
    }

    pub(crate) fn covers(&self, wanted: &Permission) -> bool {
        self.permissions
            .iter()
            .any(|granted| granted.covers(wanted))
    }

    pub(crate) fn covers_any(&self, action: Action, resource: ResourceType) -> bool {
        self.permissions
            .iter()
            .any(|granted| granted.action == action && granted.resource == resource)
    }

    pub(crate) fn has_all_buckets(&self, action: Action) -> bool {
        self.covers(&Permission {
            action,
            resource: ResourceType::Buckets,
            scope: PermissionScope::Organization,
        })
    }

    /// Returns true if a permission for one bucket allows the action on a policy, or on any policy for `None`.
    pub(crate) fn has_policy(&self, action: Action, database: &str, policy: Option<&str>) -> bool {
        let Some(policies) = self.policies.get(database) else {
            return false;
        };
        let allows = |actions: &Vec<Action>| actions.contains(&action);
        match policy {
            Some(policy) => policies.get(policy).is_some_and(allows),
            None => policies.values().any(allows),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.permissions.is_empty() && self.policies.is_empty()
    }
}
