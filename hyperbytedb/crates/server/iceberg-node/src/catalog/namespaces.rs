//! Arranges the tables that one user may read in namespaces, and resolves the names in requests.
//!
//! As in SQL, `db` is the default policy of `db`, and `db/policy` is any policy. Listings show each policy once, under
//! its shorter name.
//!
//! Clients alter names. Trino puts them in lowercase. ClickHouse and pyiceberg take the last dot of `db.cpu.load` for
//! the end of the namespace. A request without an exact match therefore gets the table that such a client would name
//! this way, provided that there is only one. Hidden tables play no part in this, so no response depends on them.
//!
//! An emptied table is neither listed nor returned, but it still is an exact match. Otherwise, the readers of a dropped
//! `cpu` would go on with the points of `CPU`.

use std::collections::BTreeMap;

use iceberg::CatalogEntry;

use super::CatalogNamespace;
use super::privileges::ReadPrivileges;

/// The policy that the name of a dropped database stands for.
const DEFAULT_POLICY: &str = "autogen";
/// Bounds the work for a request that consists of dots. A namespace with more of them needs its exact name.
const MAX_NAMESPACE_DOTS: usize = 32;

/// The name of a database has no slash.
pub(super) fn database_name(namespace: &str) -> &str {
    namespace
        .split_once('/')
        .map_or(namespace, |(database, _)| database)
}

struct PolicyTables {
    listed_name: String,
    tables: BTreeMap<String, CatalogEntry>,
}

impl PolicyTables {
    fn has_points(&self) -> bool {
        self.tables.values().any(|entry| !entry.is_empty)
    }
}

pub(super) struct Namespaces {
    policies: Vec<PolicyTables>,
    /// Maps each name of a policy to its index in `policies`.
    names: BTreeMap<String, usize>,
}

impl Namespaces {
    pub fn new(mut entries: Vec<CatalogEntry>, privileges: &ReadPrivileges) -> Self {
        // An emptied policy must not take the name of its database from another one.
        entries.sort_by_key(|entry| entry.is_empty);
        let mut policies = Vec::new();
        let mut names = BTreeMap::new();
        for entry in entries {
            if !privileges.can_read(&entry) {
                continue;
            }
            let mut name = format!("{}/{}", entry.database, entry.policy);
            let index = *names.entry(name.clone()).or_insert(policies.len());
            if index == policies.len() {
                let default = privileges.default_policy(&entry).unwrap_or(DEFAULT_POLICY);
                if entry.policy == default && !names.contains_key(&entry.database) {
                    name.clone_from(&entry.database);
                    names.insert(name.clone(), index);
                }
                policies.push(PolicyTables {
                    listed_name: name,
                    tables: BTreeMap::new(),
                });
            }
            let tables = &mut policies[index].tables;
            tables.insert(entry.measurement.clone(), entry);
        }
        Self { policies, names }
    }

    pub fn listed_names(&self) -> Vec<String> {
        let names = self.names.iter();
        names
            .filter(|(name, index)| self.policies[**index].listed_name == **name)
            .filter(|(_, index)| self.policies[**index].has_points())
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// The namespace with exactly this name.
    pub fn namespace(&self, name: &str) -> Option<CatalogNamespace> {
        let policy = &self.policies[*self.names.get(name)?];
        let tables = policy.tables.values().filter(|entry| !entry.is_empty);
        policy.has_points().then(|| CatalogNamespace {
            name: name.to_string(),
            tables: tables.map(|entry| entry.measurement.clone()).collect(),
        })
    }

    /// The table with exactly these names.
    pub fn table(&self, namespace: &str, table: &str) -> Option<&CatalogEntry> {
        let entry = self.policies[*self.names.get(namespace)?].tables.get(table);
        entry.filter(|entry| !entry.is_empty)
    }

    pub fn resolve_namespace(&self, requested: &str) -> Option<CatalogNamespace> {
        self.namespace(self.resolve_policy(requested)?.0)
    }

    fn resolve_policy(&self, requested: &str) -> Option<(&String, &usize)> {
        resolve(&self.names, requested, |index| {
            self.policies[*index].has_points()
        })
    }

    pub fn resolve_table(&self, namespace: &str, table: &str) -> Option<&CatalogEntry> {
        let find = |namespace: &str, table: &str| {
            let tables = &self.policies[*self.resolve_policy(namespace)?.1].tables;
            Some(resolve(tables, table, |entry| !entry.is_empty)?.1)
        };
        let entry = find(namespace, table).or_else(|| {
            let ends = namespace.match_indices('.').take(MAX_NAMESPACE_DOTS);
            only(ends.filter_map(|(end, _)| {
                find(
                    &namespace[..end],
                    &format!("{}.{table}", &namespace[end + 1..]),
                )
            }))
        });
        entry.filter(|entry| !entry.is_empty)
    }
}

/// Finds the item with the requested name, or else the only one with points that has it in lowercase.
fn resolve<'a, T>(
    items: &'a BTreeMap<String, T>,
    requested: &str,
    has_points: impl Fn(&T) -> bool,
) -> Option<(&'a String, &'a T)> {
    items.get_key_value(requested).or_else(|| {
        let items = items.iter();
        only(items.filter(|(name, item)| name.to_lowercase() == requested && has_points(item)))
    })
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    let first = items.next()?;
    if items.next().is_some() {
        return None;
    }
    Some(first)
}

#[cfg(test)]
mod tests {
    use auth::Identity;
    use storage::{Database, Version};

    use super::*;

    /// The view of an admin. Each table is a database, a policy and a measurement. `!` marks an emptied table.
    fn namespaces(tables: &[[&str; 3]], databases: &[Database]) -> Namespaces {
        let entries = tables.iter().map(|[database, policy, name]| CatalogEntry {
            database: (*database).to_string(),
            database_created: 1,
            policy: (*policy).to_string(),
            policy_created: None,
            measurement: name.trim_start_matches('!').to_string(),
            is_empty: name.starts_with('!'),
        });
        let privileges = ReadPrivileges::new(&Identity::Server, databases);
        Namespaces::new(entries.collect(), &privileges)
    }

    fn resolved(namespaces: &Namespaces, namespace: &str, table: &str) -> Option<String> {
        let entry = namespaces.resolve_table(namespace, table)?;
        Some(format!("{} {}", entry.database, entry.measurement))
    }

    #[test]
    fn renamed_database_keeps_its_default_policy_under_the_old_name() {
        let database = Database {
            name: "new".to_string(),
            created: Version(1),
            default_policy: "week".to_string(),
            ..Database::default()
        };
        let all = namespaces(&[["db", "autogen", "a"], ["db", "week", "w"]], &[database]);
        assert_eq!(all.listed_names(), ["db", "db/autogen"]);
        for name in ["db", "db/week"] {
            assert_eq!(all.namespace(name).unwrap().tables, ["w"]);
        }
    }

    #[test]
    fn lowercase_name_resolves_only_if_it_is_unique() {
        let tables = [
            ["db", "CPU"],
            ["db", "cpu"],
            ["db", "Mem"],
            ["db", "DISK"],
            ["db", "Disk"],
            ["DB", "net"],
            ["Home", "Ä"],
        ];
        let all = namespaces(&tables.map(|[db, name]| [db, "autogen", name]), &[]);
        assert_eq!(resolved(&all, "db", "cpu").unwrap(), "db cpu");
        assert_eq!(resolved(&all, "db", "mem").unwrap(), "db Mem");
        assert_eq!(resolved(&all, "home/autogen", "ä").unwrap(), "Home Ä");
        for table in ["disk", "MEM", "net"] {
            assert_eq!(resolved(&all, "db", table), None, "{table}");
        }
    }

    #[test]
    fn name_of_an_emptied_table_or_namespace_resolves_to_no_other() {
        let tables = [
            ["db", "!cpu"],
            ["db", "CPU"],
            ["db", "!Mem"],
            ["db", "MEM"],
            ["db", "a.b"],
            ["db.a", "!b"],
            ["home", "!air"],
            ["Home", "air"],
        ];
        let all = namespaces(&tables.map(|[db, name]| [db, "autogen", name]), &[]);
        for (namespace, table) in [("db", "cpu"), ("db.a", "b"), ("home", "air")] {
            assert_eq!(resolved(&all, namespace, table), None, "{table}");
        }
        assert_eq!(resolved(&all, "db", "mem").unwrap(), "db MEM");
        assert_eq!(all.resolve_namespace("home"), None);
        assert_eq!(all.listed_names(), ["Home", "db"]);
        assert_eq!(all.namespace("db").unwrap().tables, ["CPU", "MEM", "a.b"]);
    }

    #[test]
    fn dotted_name_resolves_only_if_one_split_matches() {
        let tables = [["a", "b.c.d"], ["a.b", "c.d"], ["a.b", "x.y"], ["a", "B.e"]];
        let all = namespaces(&tables.map(|[db, name]| [db, "autogen", name]), &[]);
        assert_eq!(resolved(&all, "a.b", "c.d").unwrap(), "a.b c.d");
        assert_eq!(resolved(&all, "a.b.x", "y").unwrap(), "a.b x.y");
        assert_eq!(resolved(&all, "a.b", "e").unwrap(), "a B.e");
        assert_eq!(resolved(&all, "a.b.c", "d"), None);
    }
}
