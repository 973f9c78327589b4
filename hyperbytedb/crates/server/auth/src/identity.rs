//! The identity behind a request.

use std::collections::BTreeMap;
use std::sync::Arc;

use influxql::quote_ident;
use query::context::DatabaseAccess;
use storage::{
    Action, Bucket, Engine, Permission, PermissionScope, Privilege, ResourceId, ResourceType,
    Schema, TaskOwner, Token, User, Version,
};

use super::rights::{Rights, privilege_allows};
use super::{CheckedPassword, Forbidden};

/// How a user was authenticated.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Login {
    /// By a password, the console's session or a JSON Web Token, or by the server on the user's behalf.
    #[default]
    Password,
    /// By a name and a password that are both the user's and those of this login for 1.x clients. The rights of both
    /// apply.
    SharedPassword { login_id: ResourceId },
    /// By the cookie of a session.
    Session,
    /// By a token, whose rights apply instead of the user's.
    Token { id: ResourceId, hash: String },
}

/// A user or a token, with the rights that it had when the request arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthenticatedUser {
    /// For a token, the user that it belongs to.
    pub name: String,
    pub admin: bool,
    pub privileges: BTreeMap<String, Privilege>,
    /// Distinguishes the user from a later one with the same name.
    pub created: Version,
    pub login: Login,
    pub password: CheckedPassword,
    pub rights: Rights,
}

impl AuthenticatedUser {
    /// A user that has no privileges and is not stored in the schema.
    #[must_use]
    pub fn unprivileged(name: &str) -> Self {
        Self {
            name: name.to_string(),
            admin: false,
            privileges: BTreeMap::new(),
            created: Version::ZERO,
            login: Login::Password,
            password: CheckedPassword::default(),
            rights: Rights::default(),
        }
    }

    pub(crate) fn for_user(user: &User, login: Login, schema: &Schema) -> Self {
        let mut authenticated = Self {
            name: user.name.clone(),
            admin: user.admin,
            privileges: user.privileges.clone(),
            created: user.created,
            login,
            password: CheckedPassword::default(),
            rights: Rights::for_user(user, schema),
        };
        if let Login::SharedPassword { login_id } = authenticated.login
            && let Some(namesake) = schema.user_by_id(login_id)
            && schema.may_log_in(namesake)
        {
            authenticated.add_rights(namesake, schema);
        }
        authenticated
    }

    fn add_rights(&mut self, other: &User, schema: &Schema) {
        self.admin |= other.admin;
        self.rights.add_user(other, schema);
        for (database, added) in &other.privileges {
            let privilege = self.privileges.entry(database.clone()).or_insert(*added);
            *privilege = match (*privilege, *added) {
                (Privilege::None, only) | (only, Privilege::None) => only,
                (first, second) if first == second => first,
                _ => Privilege::All,
            };
        }
    }

    /// Returns `None` if the token is inactive. Only an admin's operator token counts as an admin.
    pub(crate) fn for_token(token: &Token, schema: &Schema) -> Option<Self> {
        if !token.is_active {
            return None;
        }
        let user = schema.user(&token.user).ok()?;
        let rights = Rights::for_token(token, user, schema);
        Some(Self {
            name: user.name.clone(),
            admin: user.admin && Permission::operator().all(|wanted| rights.covers(&wanted)),
            privileges: BTreeMap::new(),
            created: user.created,
            login: Login::Token {
                id: token.id,
                hash: token.hash.clone(),
            },
            password: CheckedPassword::default(),
            rights,
        })
    }

    /// The same user or token with its current rights, or `None` if it has been dropped or deactivated.
    fn current(&self, schema: &Schema) -> Option<Self> {
        let current = match &self.login {
            Login::Token { hash, .. } => {
                Self::for_token(schema.organization.tokens.get(hash)?, schema)?
            }
            login => Self::for_user(schema.user(&self.name).ok()?, login.clone(), schema),
        };
        (current.created == self.created).then_some(current)
    }

    /// A shortcut for the usual case, which copies nothing.
    fn is_unchanged_user(&self, schema: &Schema) -> bool {
        matches!(self.login, Login::Password | Login::Session)
            && self.rights.is_empty()
            && schema.user(&self.name).is_ok_and(|user| {
                (user.created, user.admin, &user.privileges)
                    == (self.created, self.admin, &self.privileges)
                    && user.permissions.is_empty()
            })
    }
}

/// The identity for which a request is executed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Identity {
    /// Authentication is off, or the request comes from the server itself.
    Server,
    User(Arc<AuthenticatedUser>),
    /// Users cannot authenticate yet, because there is no admin.
    #[default]
    Anonymous,
}

impl Identity {
    /// Returns the same user with their current privileges. Privileges are stored by database name, so by the time a
    /// request is executed, the privileges captured on its arrival may refer to different databases.
    #[must_use]
    pub fn refreshed(&self, schema: &Schema) -> Self {
        let previous = match self {
            Identity::User(previous)
                if !previous.rights.is_current(schema) && !previous.is_unchanged_user(schema) =>
            {
                previous
            }
            _ => return self.clone(),
        };
        let mut current = previous
            .current(schema)
            .unwrap_or_else(|| AuthenticatedUser {
                created: previous.created,
                login: previous.login.clone(),
                ..AuthenticatedUser::unprivileged(&previous.name)
            });
        current.password = previous.password.clone();
        Identity::User(Arc::new(current))
    }

    /// Checks that the password or session of a request would still be accepted. Call it after catching up with the
    /// cluster, and only before the request's first change, which may be of that very password. A user who was dropped
    /// passes, and has no rights once [refreshed](Self::refreshed). May block.
    ///
    /// # Errors
    /// When the password has been replaced, or its login deactivated.
    pub fn check_password(&self, engine: &Engine) -> Result<(), Forbidden> {
        match self {
            Identity::User(user) if user.password.is_revoked(engine) => {
                Err(Forbidden::PasswordRevoked)
            }
            _ => Ok(()),
        }
    }

    /// Returns true if both are the same user or the same token, and not merely users with the same name.
    #[must_use]
    pub fn is_same_user(&self, other: &Self) -> bool {
        self.token_id() == other.token_id()
            && matches!((self, other), (Identity::User(a), Identity::User(b))
                if a.name == b.name && a.created == b.created)
    }

    /// Returns true for the user with this name, but not for that user's tokens.
    #[must_use]
    pub fn is_user(&self, name: &str) -> bool {
        self.token_id().is_none() && self.name() == Some(name)
    }

    #[must_use]
    pub fn is_admin(&self) -> bool {
        match self {
            Identity::Server => true,
            Identity::User(user) => user.admin,
            Identity::Anonymous => false,
        }
    }

    /// Returns true if all policies of the database may be read, including future ones.
    #[must_use]
    pub fn can_read(&self, database: &str) -> bool {
        self.can_use_database(Action::Read, database)
    }

    /// Returns true if all policies of the database may be written, including future ones.
    #[must_use]
    pub fn can_write(&self, database: &str) -> bool {
        self.can_use_database(Action::Write, database)
    }

    /// Returns true if the points of a policy may be read or written; for `None`, those of at least one policy.
    #[must_use]
    pub fn can_use_policy(&self, action: Action, database: &str, policy: Option<&str>) -> bool {
        self.can_use_database(action, database)
            || matches!(self, Identity::User(user) if user.rights.has_policy(action, database, policy))
    }

    /// Returns true if the points of a bucket may be read or written. The identity must have been refreshed under the
    /// same lock as the bucket was found.
    #[must_use]
    pub fn can_use_bucket(&self, action: Action, bucket: &Bucket<'_>) -> bool {
        self.can_use_policy(action, &bucket.database.name, Some(&bucket.policy.name))
    }

    /// Returns true for a token, and for a 1.x account of InfluxDB 2.x. Both have permissions, and no privileges.
    #[must_use]
    pub fn is_token_or_account(&self, schema: &Schema) -> bool {
        !self.is_admin() && (self.token_id().is_some() || self.is_login_for_v1_clients(schema))
    }

    /// The right that is missing to remove points of a policy, or for `None` to remove anything from the whole database.
    /// Devices get the right to write, so that alone only adds points.
    #[must_use]
    pub fn missing_right_to_remove(&self, database: &str, policy: Option<&str>) -> Option<Action> {
        let allows = |action| match policy {
            Some(_) => self.can_use_policy(action, database, policy),
            None => self.can_use_database(action, database),
        };
        [Action::Write, Action::Read]
            .into_iter()
            .find(|action| !allows(*action))
    }

    /// The statement that lets a user remove points from a database that the user may only write. `None` for anybody else.
    #[must_use]
    pub fn grant_to_remove(&self, database: &str, schema: &Schema) -> Option<String> {
        let lacks_only_read = self.missing_right_to_remove(database, None) == Some(Action::Read);
        let user = self
            .name()
            .filter(|_| lacks_only_read && !self.is_token_or_account(schema))?;
        Some(format!(
            "GRANT ALL ON {} TO {}",
            quote_ident(database),
            quote_ident(user)
        ))
    }

    /// Returns true if a permission names this very bucket by its id.
    #[must_use]
    pub fn has_right_by_id(&self, action: Action, bucket: &Bucket<'_>) -> bool {
        matches!(self, Identity::User(user)
            if user.rights.has_policy(action, &bucket.database.name, Some(&bucket.policy.name)))
    }

    /// Finds a bucket by its id or name, provided that the current rights allow the action on its points.
    #[must_use]
    pub fn find_bucket<'a>(
        &self,
        action: Action,
        id_or_name: &str,
        schema: &'a Schema,
    ) -> Option<Bucket<'a>> {
        let bucket = schema.bucket(id_or_name);
        bucket.filter(|bucket| self.refreshed(schema).can_use_bucket(action, bucket))
    }

    /// The buckets that the current rights allow to read. The database of the dashboards is not listed as one.
    #[must_use]
    pub fn readable_buckets<'a>(&self, schema: &'a Schema) -> Vec<Bucket<'a>> {
        let current = self.refreshed(schema);
        let buckets = schema.buckets();
        buckets
            .filter(|bucket| system_databases::has_buckets(&bucket.database.name))
            .filter(|bucket| current.can_use_bucket(Action::Read, bucket))
            .collect()
    }

    /// Returns true if the database may appear in listings such as `SHOW DATABASES`.
    #[must_use]
    pub fn can_see(&self, database: &str) -> bool {
        [Action::Read, Action::Write]
            .into_iter()
            .any(|action| self.can_use_policy(action, database, None))
    }

    /// Returns true if a resource may be read or changed on the management routes; without an id, if one may be created.
    #[must_use]
    pub fn can_manage(
        &self,
        action: Action,
        resource: ResourceType,
        id: Option<ResourceId>,
    ) -> bool {
        self.has_permission(&Permission {
            action,
            resource,
            scope: id.map_or(PermissionScope::Organization, PermissionScope::One),
        })
    }

    /// Like [`Identity::can_manage`], but a permission for any single resource of the type is enough.
    #[must_use]
    pub fn can_manage_any(&self, action: Action, resource: ResourceType) -> bool {
        self.is_admin()
            || matches!(self, Identity::User(user) if user.rights.covers_any(action, resource))
    }

    /// Returns true if the identity may do all that a permission allows, and so may pass it on.
    #[must_use]
    pub fn has_permission(&self, permission: &Permission) -> bool {
        self.is_admin() || matches!(self, Identity::User(user) if user.rights.covers(permission))
    }

    /// The username, for continuous queries that run with the privileges of their creator. For a token it is the name
    /// of its user, who may have more rights.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        match self {
            Identity::User(user) => Some(&user.name),
            Identity::Server | Identity::Anonymous => None,
        }
    }

    /// The user or token, for messages about missing rights.
    #[must_use]
    pub fn display_name(&self) -> String {
        match self.token_id() {
            Some(id) => format!("token {id}"),
            None => self.name().unwrap_or_default().to_string(),
        }
    }

    /// The id of the token that authenticated the request.
    #[must_use]
    pub fn token_id(&self) -> Option<ResourceId> {
        match self.login()? {
            Login::Token { id, .. } => Some(*id),
            Login::Password | Login::SharedPassword { .. } | Login::Session => None,
        }
    }

    /// Returns true if the credential was one of InfluxDB 2.x: a token or a session.
    #[must_use]
    pub fn has_v2_login(&self) -> bool {
        matches!(self.login(), Some(Login::Session | Login::Token { .. }))
    }

    /// Returns true if a session of the user with this name would have just the rights of this identity.
    #[must_use]
    pub fn equals_session_of(&self, name: &str) -> bool {
        self.login() == Some(&Login::Password) && self.name() == Some(name)
    }

    /// Returns true for one of InfluxDB 2.x's logins for 1.x clients.
    #[must_use]
    pub fn is_login_for_v1_clients(&self, schema: &Schema) -> bool {
        let is_login = |name: &str| schema.user(name).is_ok_and(|user| user.login.is_some());
        matches!(self.login(), Some(Login::SharedPassword { .. }))
            || self.name().is_some_and(is_login)
    }

    /// What a task stores to run with the rights of this identity; `None` for an anonymous client.
    #[must_use]
    pub fn task_owner(&self) -> Option<TaskOwner> {
        match (self, self.token_id()) {
            (_, Some(id)) => Some(TaskOwner::Token(id.0)),
            (Identity::User(user), None) => Some(TaskOwner::User {
                name: user.name.clone(),
                created: user.created,
            }),
            (Identity::Server, None) => Some(TaskOwner::Server),
            (Identity::Anonymous, None) => None,
        }
    }

    /// Returns true if rights must be checked for each policy instead of each database.
    pub(crate) fn has_bucket_rights(&self) -> bool {
        matches!(self, Identity::User(user) if !user.admin && !user.rights.is_empty())
    }

    fn login(&self) -> Option<&Login> {
        match self {
            Identity::User(user) => Some(&user.login),
            Identity::Server | Identity::Anonymous => None,
        }
    }

    pub(crate) fn can_use_database(&self, action: Action, database: &str) -> bool {
        match self {
            Identity::User(user) if !user.admin => {
                privilege_allows(user.privileges.get(database), action)
                    || user.rights.has_all_buckets(action)
                        && system_databases::has_buckets(database)
            }
            other => other.is_admin(),
        }
    }
}

impl DatabaseAccess for Identity {
    fn can_list(&self, database: &str) -> bool {
        Identity::can_see(self, database)
    }

    fn can_read(&self, database: &str) -> bool {
        Identity::can_read(self, database)
    }
}
