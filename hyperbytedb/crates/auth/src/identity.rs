//! The identity behind a request.

use std::collections::BTreeMap;
use std::sync::Arc;

use query::context::DatabaseAccess;
use storage::{Privilege, Schema, User, Version};

/// A user, with the privileges that they had when the request arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthenticatedUser {
    pub name: String,
    pub admin: bool,
    pub privileges: BTreeMap<String, Privilege>,
    /// Distinguishes the user from a later one with the same name.
    pub created: Version,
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
        }
    }
}

impl From<&User> for AuthenticatedUser {
    fn from(user: &User) -> Self {
        Self {
            name: user.name.clone(),
            admin: user.admin,
            privileges: user.privileges.clone(),
            created: user.created,
        }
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
        let Identity::User(previous) = self else {
            return self.clone();
        };
        let user = schema.user(&previous.name).ok();
        Identity::User(match user.filter(|user| user.created == previous.created) {
            Some(user)
                if (user.admin, &user.privileges) == (previous.admin, &previous.privileges) =>
            {
                previous.clone()
            }
            Some(user) => Arc::new(AuthenticatedUser::from(user)),
            None => Arc::new(AuthenticatedUser {
                admin: false,
                privileges: BTreeMap::new(),
                ..AuthenticatedUser::clone(previous)
            }),
        })
    }

    /// Returns true if both are the same user, and not merely users with the same name.
    #[must_use]
    pub fn is_same_user(&self, other: &Self) -> bool {
        matches!((self, other), (Identity::User(a), Identity::User(b))
            if a.name == b.name && a.created == b.created)
    }

    #[must_use]
    pub fn is_admin(&self) -> bool {
        match self {
            Identity::Server => true,
            Identity::User(user) => user.admin,
            Identity::Anonymous => false,
        }
    }

    #[must_use]
    pub fn can_read(&self, database: &str) -> bool {
        self.has_privilege(database, &[Privilege::Read, Privilege::All])
    }

    #[must_use]
    pub fn can_write(&self, database: &str) -> bool {
        self.has_privilege(database, &[Privilege::Write, Privilege::All])
    }

    /// Returns true if the database may appear in listings such as `SHOW DATABASES`.
    #[must_use]
    pub fn can_see(&self, database: &str) -> bool {
        self.can_read(database) || self.can_write(database)
    }

    /// The username, for continuous queries that run with the privileges of their creator.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        match self {
            Identity::User(user) => Some(&user.name),
            Identity::Server | Identity::Anonymous => None,
        }
    }

    fn has_privilege(&self, database: &str, sufficient: &[Privilege]) -> bool {
        match self {
            Identity::User(user) if !user.admin => user
                .privileges
                .get(database)
                .is_some_and(|privilege| sufficient.contains(privilege)),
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
