//! Database pins. Privileges are checked by database name, but another database may take that name before the request
//! uses it. A request therefore pins its names when it is authorized, and fails if one later denotes another database.

use crate::catalog::database::Database;
use crate::clock::Version;

/// The database that a name denoted at some moment. Equal on all nodes of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabasePin {
    pub name: String,
    /// Empty if there was no such database.
    pub stored_name: String,
    /// Distinguishes a database from a dropped one with the same stored name.
    pub created: Version,
}

impl DatabasePin {
    pub(crate) fn new(name: &str, database: Option<&Database>) -> Self {
        let (stored_name, created) = identify(database);
        Self {
            name: name.to_string(),
            stored_name: stored_name.to_string(),
            created,
        }
    }

    /// Returns true for the pinned database, whatever its name is now.
    pub(crate) fn matches(&self, database: Option<&Database>) -> bool {
        identify(database) == (self.stored_name.as_str(), self.created)
    }
}

fn identify(database: Option<&Database>) -> (&str, Version) {
    database.map_or(("", Version::ZERO), |database| {
        (database.stored_name(), database.created)
    })
}
