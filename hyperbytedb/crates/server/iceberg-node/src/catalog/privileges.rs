//! Decides who may read a table.
//!
//! A table keeps the name that its database had when it was exported, whereas privileges follow renames. The table's
//! database is therefore identified by its creation version. After a rename, its readers still see the tables under the
//! old name; the readers of a later database with that name do not. Rights on a single policy likewise belong to
//! its creation version.

use auth::Identity;
use iceberg::CatalogEntry;
use storage::{Action, Database};

struct DatabaseAccess {
    name: String,
    created: u64,
    default_policy: String,
    /// True if all policies may be read, also those that were dropped since the export.
    is_readable: bool,
    /// Names and creation versions.
    readable_policies: Vec<(String, u64)>,
}

/// A snapshot of what one user may read.
pub(super) struct ReadPrivileges {
    is_admin: bool,
    databases: Vec<DatabaseAccess>,
}

impl ReadPrivileges {
    pub fn new<'a>(user: &Identity, databases: impl IntoIterator<Item = &'a Database>) -> Self {
        let databases = databases.into_iter().map(|database| DatabaseAccess {
            name: database.name.clone(),
            created: database.created.0,
            default_policy: database.default_policy.clone(),
            is_readable: user.can_read(&database.name),
            readable_policies: database
                .buckets()
                .filter(|bucket| user.can_use_bucket(Action::Read, bucket))
                .map(|bucket| (bucket.policy.name.clone(), bucket.policy.created.0))
                .collect(),
        });
        Self {
            is_admin: user.is_admin(),
            databases: databases.collect(),
        }
    }

    /// Only admins may read the tables of a database that no longer exists.
    pub fn can_read(&self, entry: &CatalogEntry) -> bool {
        let is_source = |(name, created): &(String, u64)| {
            *name == entry.policy && Some(*created) == entry.policy_created
        };
        self.is_admin
            || self.owner(entry).is_some_and(|owner| {
                owner.is_readable || owner.readable_policies.iter().any(is_source)
            })
    }

    /// The policy that the name of the entry's database stands for: the default of the database that has the name now,
    /// unless it is hidden from the user, or else that of the entry's own database.
    pub fn default_policy(&self, entry: &CatalogEntry) -> Option<&str> {
        let current = self.named(&entry.database);
        let database = current
            .filter(|database| database.is_readable || !database.readable_policies.is_empty());
        Some(&database.or_else(|| self.owner(entry))?.default_policy)
    }

    /// The database from which a table was exported.
    fn owner(&self, entry: &CatalogEntry) -> Option<&DatabaseAccess> {
        let has_version = |database: &&DatabaseAccess| database.created == entry.database_created;
        let current = self.named(&entry.database).filter(has_version);
        // All databases of old catalogs have version 0.
        if current.is_some() || entry.database_created == 0 {
            return current;
        }
        let mut renamed = self.databases.iter().filter(has_version);
        let first = renamed.next()?;
        if renamed.next().is_some() {
            return None;
        }
        Some(first)
    }

    fn named(&self, name: &str) -> Option<&DatabaseAccess> {
        self.databases.iter().find(|database| database.name == name)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use auth::AuthenticatedUser;
    use storage::{Privilege, Version};

    use super::*;

    /// Checks the table of a database, given by name and version, against the node's databases.
    fn can_read(granted: &str, databases: &[(&str, u64)], name: &str, created: u64) -> bool {
        let mut user = AuthenticatedUser::unprivileged("reader");
        user.privileges.insert(granted.to_string(), Privilege::Read);
        let databases: Vec<_> = databases
            .iter()
            .map(|&(name, created)| Database {
                name: name.to_string(),
                created: Version(created),
                ..Database::default()
            })
            .collect();
        let entry = CatalogEntry {
            database: name.to_string(),
            database_created: created,
            policy: "autogen".to_string(),
            policy_created: None,
            measurement: "m".to_string(),
            is_empty: false,
        };
        ReadPrivileges::new(&Identity::User(Arc::new(user)), &databases).can_read(&entry)
    }

    #[test]
    fn table_follows_its_database_and_not_its_name() {
        let databases = [("renamed", 1), ("db", 2)];
        assert!(can_read("renamed", &databases, "db", 1));
        assert!(!can_read("db", &databases, "db", 1));
        assert!(!can_read("dropped", &databases, "dropped", 3));
    }

    #[test]
    fn databases_with_the_same_version_are_told_apart_by_name() {
        for version in [0, 7] {
            let databases = [("a", version), ("b", version)];
            assert!(can_read("a", &databases, "a", version));
            assert!(!can_read("a", &databases, "b", version));
            assert!(!can_read("a", &databases, "c", version));
        }
        assert!(!can_read("a", &[("a", 0)], "b", 0));
        assert!(!can_read("a", &[("a", 1)], "a", 0));
    }
}
