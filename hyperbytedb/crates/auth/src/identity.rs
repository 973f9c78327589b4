//! The identity behind a request.

use std::collections::BTreeMap;
use std::sync::Arc;

use query::context::Sees;
use storage::{Privilege, Schema, User, Version};

/// A user with the privileges at the time of the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Person {
    pub name: String,
    pub admin: bool,
    pub privileges: BTreeMap<String, Privilege>,
    /// Distinguishes the user from a later one with the same name.
    pub created: Version,
}

impl Person {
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

impl From<&User> for Person {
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
    /// Authentication is off, or the server itself acts.
    Server,
    Person(Arc<Person>),
    /// Users cannot authenticate yet, because there is no admin.
    #[default]
    Nobody,
}

impl Identity {
    /// The same user with their current privileges. Privileges are stored by database name, so a copy taken when a
    /// request arrived may refer to other databases by the time the request is executed.
    #[must_use]
    pub fn refreshed(&self, schema: &Schema) -> Self {
        let Identity::Person(person) = self else {
            return self.clone();
        };
        let user = schema.user(&person.name).ok();
        Identity::Person(match user.filter(|user| user.created == person.created) {
            Some(user) if (user.admin, &user.privileges) == (person.admin, &person.privileges) => {
                person.clone()
            }
            Some(user) => Arc::new(Person::from(user)),
            None => Arc::new(Person {
                admin: false,
                privileges: BTreeMap::new(),
                ..Person::clone(person)
            }),
        })
    }

    #[must_use]
    pub fn is_admin(&self) -> bool {
        match self {
            Identity::Server => true,
            Identity::Person(person) => person.admin,
            Identity::Nobody => false,
        }
    }

    #[must_use]
    pub fn reads(&self, database: &str) -> bool {
        self.holds(database, &[Privilege::Read, Privilege::All])
    }

    #[must_use]
    pub fn writes(&self, database: &str) -> bool {
        self.holds(database, &[Privilege::Write, Privilege::All])
    }

    /// Returns true if the database may appear in a list.
    #[must_use]
    pub fn sees(&self, database: &str) -> bool {
        self.reads(database) || self.writes(database)
    }

    /// The username, for continuous queries that run with the privileges of their creator.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        match self {
            Identity::Person(person) => Some(&person.name),
            Identity::Server | Identity::Nobody => None,
        }
    }

    fn holds(&self, database: &str, enough: &[Privilege]) -> bool {
        match self {
            Identity::Person(person) if !person.admin => person
                .privileges
                .get(database)
                .is_some_and(|held| enough.contains(held)),
            other => other.is_admin(),
        }
    }
}

impl Sees for Identity {
    fn sees(&self, database: &str) -> bool {
        Identity::sees(self, database)
    }

    fn reads(&self, database: &str) -> bool {
        Identity::reads(self, database)
    }
}
