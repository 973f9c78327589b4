//! The test oracle. It computes the expected state from a list of acknowledged changes.
//!
//! A migration must end in the old server's final state, with the changes made by the node's clients applied on top.
//! The ledger therefore applies the old server's changes first and the node's changes second. It ignores migration
//! runs, crashes and shadow copies (writes that InfluxDB forwards to the node). The operator names the databases
//! that the old server has dropped, so that the migration removes them.
//!
//! A change on the node can refer to a database or policy that the old server later drops. That object must survive if
//! it holds points that clients wrote to the node, but its settings are then unspecified. If it is empty, it may or may
//! not survive. The ledger accepts any outcome in these unspecified cases.

use std::collections::{BTreeMap, BTreeSet};

use crate::migrate_model::change::{AUTOGEN, Change, Policy, PolicyChange, UserChange};
use crate::migrate_model::state::{self, Schema, Values};

#[derive(Debug, Clone, Default)]
pub struct Ledger {
    databases: BTreeMap<String, LedgerDatabase>,
    users: BTreeMap<String, LedgerUser>,
    pub values: Values,
}

#[derive(Debug, Clone, Default)]
struct LedgerDatabase {
    /// False if the database exists only because a client's change refers to it.
    is_required: bool,
    /// `None` if the default policy is unspecified.
    default_policy: Option<String>,
    /// The settings are `None` if a policy exists only because a client's change refers to it.
    policies: BTreeMap<String, Option<Policy>>,
}

#[derive(Debug, Clone)]
struct LedgerUser {
    password: String,
    privileges: state::User,
}

impl Ledger {
    pub fn from_changes<'a>(changes: impl IntoIterator<Item = &'a Change>) -> Self {
        let mut ledger = Self::default();
        changes.into_iter().for_each(|change| ledger.apply(change));
        ledger
    }

    pub fn apply(&mut self, change: &Change) {
        match change {
            Change::Write(write) => {
                let database = self.databases.entry(write.database.clone()).or_default();
                database.policies.entry(write.policy.clone()).or_default();
                self.values.extend(write.values());
            }
            Change::Delete(delete) => self.values.retain(|key, _| !delete.matches(key)),
            Change::CreateDatabase { name, existed } => self.create_database(name, *existed),
            Change::DropDatabase(name) => self.drop_database(name),
            Change::Policy {
                database,
                name,
                change,
            } => self.change_policy(database, name, change),
            Change::User { name, change } => self.change_user(name, change),
        }
    }

    fn create_database(&mut self, name: &str, existed: bool) {
        let is_required = (self.databases.get(name)).is_some_and(|database| database.is_required);
        if !existed && !is_required {
            // A migration run dropped the database, along with everything that clients had set for it.
            self.drop_database(name);
        }
        let database = self.databases.entry(name.to_string()).or_default();
        database.is_required = true;
        if !existed {
            database.default_policy = Some(AUTOGEN.to_string());
            (database.policies).insert(AUTOGEN.to_string(), Some(Policy::AUTOGEN));
        } else if !is_required {
            database.policies.entry(AUTOGEN.to_string()).or_default();
        }
    }

    fn drop_database(&mut self, name: &str) {
        self.databases.remove(name);
        self.values.retain(|key, _| key.database != name);
        for user in self.users.values_mut() {
            user.privileges.grants.remove(name);
        }
    }

    fn change_policy(&mut self, database_name: &str, name: &str, change: &PolicyChange) {
        let database = self.databases.entry(database_name.to_string()).or_default();
        match change {
            PolicyChange::Create(policy) => {
                let settings = database.is_required.then_some(*policy);
                database.policies.insert(name.to_string(), settings);
            }
            PolicyChange::SetDuration(hours) => {
                if let Some(policy) = database.policies.entry(name.to_string()).or_default() {
                    policy.duration = *hours;
                }
            }
            PolicyChange::MakeDefault => {
                let settings = database.policies.entry(name.to_string()).or_default();
                database.default_policy = settings.map(|_| name.to_string());
            }
            PolicyChange::Drop => {
                database.policies.remove(name);
                database.default_policy.take_if(|default| default == name);
                (self.values).retain(|key, _| key.database != database_name || key.policy != name);
            }
        }
    }

    fn change_user(&mut self, name: &str, change: &UserChange) {
        match (change, self.users.get_mut(name)) {
            (UserChange::Create { password, admin }, _) => {
                let privileges = state::User {
                    admin: *admin,
                    ..Default::default()
                };
                let password = password.clone();
                (self.users).insert(
                    name.to_string(),
                    LedgerUser {
                        password,
                        privileges,
                    },
                );
            }
            (UserChange::Drop, _) | (_, None) => drop(self.users.remove(name)),
            (UserChange::SetPassword(password), Some(user)) => user.password.clone_from(password),
            (UserChange::SetAdmin(admin), Some(user)) => user.privileges.admin = *admin,
            (
                UserChange::Grant {
                    database,
                    privilege,
                },
                Some(user),
            ) => drop(user.privileges.grants.insert(database.clone(), *privilege)),
            (
                UserChange::Revoke {
                    database,
                    privilege,
                },
                Some(user),
            ) => {
                let grants = &mut user.privileges.grants;
                *grants.entry(database.clone()).or_default() &= !privilege;
                grants.retain(|_, privilege| *privilege != 0);
            }
        }
    }

    pub fn has_database(&self, name: &str) -> bool {
        self.databases.contains_key(name)
    }

    pub fn password(&self, user: &str) -> Option<&str> {
        self.users.get(user).map(|user| user.password.as_str())
    }

    /// One line for each difference between the ledger and a server.
    pub fn differences(&self, schema: &Schema, values: &Values) -> Vec<String> {
        let expected = self.expected_schema(schema);
        [
            map_differences("database", &expected.databases, &schema.databases),
            map_differences("user", &expected.users, &schema.users),
            map_differences("value", &self.values, values),
        ]
        .concat()
    }

    /// Builds the expected schema, copying anything unspecified from `actual`. If a database or policy is missing
    /// although it holds points, the comparison of values detects that instead.
    fn expected_schema(&self, actual: &Schema) -> Schema {
        let mut expected = Schema::default();
        for (name, database) in &self.databases {
            let actual_database = actual.databases.get(name);
            if database.is_required || actual_database.is_some() {
                let database = database.expected(&actual_database.cloned().unwrap_or_default());
                expected.databases.insert(name.clone(), database);
            }
        }
        for (name, user) in &self.users {
            let mut user = user.privileges.clone();
            (user.grants).retain(|database, _| expected.databases.contains_key(database));
            expected.users.insert(name.clone(), user);
        }
        expected
    }
}

impl LedgerDatabase {
    fn expected(&self, actual: &state::Database) -> state::Database {
        let policies = self.policies.iter().filter_map(|(name, settings)| {
            let settings = settings.or(actual.policies.get(name).copied())?;
            Some((name.clone(), settings))
        });
        state::Database {
            default_policy: (self.default_policy.clone()).or(actual.default_policy.clone()),
            policies: policies.collect(),
        }
    }
}

fn map_differences<K: Ord + std::fmt::Display, V: PartialEq + std::fmt::Debug>(
    kind: &str,
    expected: &BTreeMap<K, V>,
    actual: &BTreeMap<K, V>,
) -> Vec<String> {
    let keys: BTreeSet<&K> = expected.keys().chain(actual.keys()).collect();
    let entries = (keys.into_iter()).map(|key| (key, expected.get(key), actual.get(key)));
    entries
        .filter(|(_, expected, actual)| expected != actual)
        .map(|(key, expected, actual)| {
            format!("{kind} {key}: expected {expected:?}, found {actual:?}")
        })
        .collect()
}
