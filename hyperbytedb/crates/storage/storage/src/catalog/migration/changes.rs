//! The effect of schema changes on the record of a migration. Does no I/O.

use super::{MigratedDatabase, MigratedPolicy, MigratedUser, Migration, Ownership, PrivilegeEdit};
use crate::catalog::change::SchemaChange;
use crate::catalog::database::{DEFAULT_POLICY, PolicyChange};
use crate::catalog::organization::OrganizationChange;
use crate::catalog::permission::ResourceId;
use crate::catalog::record::Privilege;
use crate::catalog::task::TaskChange;
use crate::error::{MigrationError, Result};

/// Who makes a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChangeAuthor {
    Client,
    /// The migration, following a plan made at this revision.
    Migration {
        revision: u64,
    },
}

impl Ownership {
    fn mark_created_by_client(&mut self) {
        if *self != Ownership::Dropped {
            *self = Ownership::Client;
        }
    }
}

impl PrivilegeEdit {
    /// Applies this edit to the privilege that the user has on the source server.
    #[must_use]
    pub fn apply(self, source: Privilege) -> Privilege {
        match self {
            PrivilegeEdit::Set(privilege) => privilege,
            PrivilegeEdit::Revoke(revoked) => source.without(revoked),
        }
    }

    fn then_revoke(self, revoked: Privilege) -> Self {
        match self {
            PrivilegeEdit::Set(privilege) => PrivilegeEdit::Set(privilege.without(revoked)),
            PrivilegeEdit::Revoke(previous) if previous == revoked => self,
            PrivilegeEdit::Revoke(_) => PrivilegeEdit::Revoke(Privilege::All),
        }
    }
}

impl PolicyChange {
    /// Returns these options, with each omitted one taken from `base`.
    #[must_use]
    pub fn with_defaults(&self, base: &PolicyChange) -> PolicyChange {
        PolicyChange {
            duration_ns: self.duration_ns.or(base.duration_ns),
            shard_duration_ns: self.shard_duration_ns.or(base.shard_duration_ns),
            future_limit_ns: self.future_limit_ns.or(base.future_limit_ns),
            past_limit_ns: self.past_limit_ns.or(base.past_limit_ns),
            replication: self.replication.or(base.replication),
            ..PolicyChange::default()
        }
    }
}

impl Migration {
    /// Returns the record as updated by `change`, or `None` if the change does not affect it.
    ///
    /// # Errors
    /// When the change must not be made now.
    pub(crate) fn after_change(
        &self,
        change: &SchemaChange,
        author: ChangeAuthor,
    ) -> Result<Option<Migration>> {
        // Each run of a task ends with a change, which must not copy the record.
        if matches!(change, SchemaChange::Task { .. } | SchemaChange::RollUp(_))
            && changed_resource(change).is_none()
        {
            return Ok(None);
        }
        let mut next = self.clone();
        match author {
            ChangeAuthor::Client => next.record_client_change(change)?,
            ChangeAuthor::Migration { revision } if revision == self.revision => {
                next.record_planned_change(change);
            }
            ChangeAuthor::Migration { .. } => return Err(MigrationError::SchemaChanged.into()),
        }
        if next == *self {
            return Ok(None);
        }
        // A user's permissions do not count. That cannot change, because a replayed Raft log must give the same revision.
        let is_counted = !matches!(
            change,
            SchemaChange::Organization(OrganizationChange::SetUserPermissions { .. })
        );
        next.revision += u64::from(author == ChangeAuthor::Client && is_counted);
        Ok(Some(next))
    }

    /// Like [`Migration::after_change`], for a client's change after the migration was closed. Only its users and
    /// resources matter then.
    pub(crate) fn after_later_change(&self, change: &SchemaChange) -> Option<Migration> {
        let user = match change {
            SchemaChange::CreateUser { name, .. }
            | SchemaChange::DropUser { name, .. }
            | SchemaChange::SetPassword { name, .. }
            | SchemaChange::Grant { user: name, .. }
            | SchemaChange::Revoke { user: name, .. } => Some(name),
            SchemaChange::DropDatabase { .. } | SchemaChange::RenameDatabase(_) => None,
            _ => changed_resource(change).map(|_| None)?,
        };
        if user.is_some_and(|name| {
            self.users.get(name).map(|user| user.ownership) != Some(Ownership::Migration)
        }) {
            return None;
        }
        let mut next = self.clone();
        next.record_client_user_change(change);
        next.record_client_resource_change(change);
        if let Some(name) = user.filter(|name| next.user(name).is_forgotten_on_cancel()) {
            next.users.remove(name);
        }
        (next != *self).then_some(next)
    }

    fn database(&mut self, name: &str) -> &mut MigratedDatabase {
        self.databases.entry(name.to_string()).or_default()
    }

    fn policy(&mut self, database: &str, name: &str) -> &mut MigratedPolicy {
        let policies = &mut self.database(database).policies;
        policies.entry(name.to_string()).or_default()
    }

    fn subscription(&mut self, database: &str, policy: &str, name: &str) -> &mut Ownership {
        let subscriptions = &mut self.policy(database, policy).subscriptions;
        subscriptions.entry(name.to_string()).or_default()
    }

    fn user(&mut self, name: &str) -> &mut MigratedUser {
        self.users.entry(name.to_string()).or_default()
    }

    fn record_client_change(&mut self, change: &SchemaChange) -> Result<()> {
        match change {
            SchemaChange::CreateDatabase { name, .. } => {
                self.database(name).ownership.mark_created_by_client();
            }
            SchemaChange::DropDatabase { name } => {
                self.database(name).ownership = Ownership::Dropped;
            }
            SchemaChange::CreatePolicy {
                database,
                name,
                policy,
            } => {
                self.policy(database, name)
                    .ownership
                    .mark_created_by_client();
                self.database(database).follows_default_policy &= !policy.default;
            }
            SchemaChange::AlterPolicy {
                database,
                name,
                policy,
            } => {
                let edits = &mut self.policy(database, name).edits;
                *edits = policy.with_defaults(edits);
                self.database(database).follows_default_policy &= !policy.default;
            }
            SchemaChange::DropPolicy { database, name } => {
                self.policy(database, name).ownership = Ownership::Dropped;
            }
            SchemaChange::CreateSubscription {
                database,
                subscription,
            } => {
                *self.subscription(database, &subscription.policy, &subscription.name) =
                    Ownership::Client;
            }
            SchemaChange::DropSubscription {
                database,
                policy,
                name,
            } => {
                *self.subscription(database, policy, name) = Ownership::Dropped;
            }
            SchemaChange::Organization(
                OrganizationChange::CreateBucket(bucket)
                | OrganizationChange::SetUp {
                    bucket: Some(bucket),
                    ..
                },
            ) => {
                // The database may exist already. If not, it stays unclaimed, which protects it just as well.
                self.policy(&bucket.database, &bucket.policy)
                    .ownership
                    .mark_created_by_client();
                self.database(&bucket.database).follows_default_policy &=
                    !bucket.label.has_plain_name;
            }
            SchemaChange::RenameDatabase(name) => {
                self.check_rename(&name.from)?;
                self.check_rename(&name.to)?;
            }
            SchemaChange::RenameMeasurement(rename) => self.check_rename(&rename.database)?,
            _ => {}
        }

        self.record_client_user_change(change);
        self.record_client_resource_change(change);
        Ok(())
    }

    fn record_client_resource_change(&mut self, change: &SchemaChange) {
        if let Some((id, is_drop)) = changed_resource(change)
            && let Some(ownership) = self.resources.get_mut(&id)
        {
            *ownership = if is_drop {
                Ownership::Dropped
            } else {
                Ownership::Client
            };
        }
    }

    /// Rejects renames in a linked database: the source server keeps using the old name for points and deletes.
    fn check_rename(&self, database: &str) -> Result<()> {
        match self.live_link(database) {
            Some(_) => Err(MigrationError::RenameDuringMigration(database.to_string()).into()),
            None => Ok(()),
        }
    }

    fn record_client_user_change(&mut self, change: &SchemaChange) {
        match change {
            SchemaChange::DropDatabase { name } => {
                for user in self.users.values_mut() {
                    user.privileges.remove(name);
                }
            }
            SchemaChange::RenameDatabase(name) => {
                for user in self.users.values_mut() {
                    let edit = user.privileges.remove(&name.from);
                    user.privileges
                        .extend(edit.map(|edit| (name.to.clone(), edit)));
                }
            }
            SchemaChange::CreateUser { name, .. } => self.user(name).reset(Ownership::Client),
            SchemaChange::Organization(OrganizationChange::SetUp { token, .. }) => {
                self.user(&token.user).reset(Ownership::Client);
            }
            SchemaChange::DropUser { name, .. } => self.user(name).reset(Ownership::Dropped),
            // If `expected_hash` is set, a login is only rehashing the same password, which is not a client change.
            SchemaChange::SetPassword {
                name,
                hash,
                expected_hash: None,
            } => {
                let user = self.user(name);
                user.hash.clone_from(hash);
                user.has_client_password = true;
            }
            SchemaChange::Grant {
                user,
                database: None,
                ..
            } => self.user(user).admin = Some(true),
            SchemaChange::Revoke {
                user,
                database: None,
                ..
            } => self.user(user).admin = Some(false),
            SchemaChange::Grant {
                user,
                database: Some(database),
                privilege,
            } => {
                let edits = &mut self.user(user).privileges;
                edits.insert(database.clone(), PrivilegeEdit::Set(*privilege));
            }
            SchemaChange::Revoke {
                user,
                database: Some(database),
                privilege,
                ..
            } => {
                let edit = self.user(user).privileges.entry(database.clone());
                edit.and_modify(|edit| *edit = edit.then_revoke(*privilege))
                    .or_insert(PrivilegeEdit::Revoke(*privilege));
            }
            _ => {}
        }
    }

    fn record_planned_change(&mut self, change: &SchemaChange) {
        // InfluxDB never uses an id again, so only an outdated source can have one that it has deleted.
        if let Some((id, is_drop)) = changed_resource(change) {
            let ownership = if is_drop {
                Ownership::Dropped
            } else {
                Ownership::Migration
            };
            self.resources.insert(id, ownership);
        }

        match change {
            SchemaChange::CreateDatabase { name, policy } => {
                let database = self.database(name);
                database.ownership = Ownership::Migration;
                database.follows_default_policy = true;
                let policy = policy.as_ref().map_or(DEFAULT_POLICY, |(name, _)| name);
                let policy = self.policy(name, policy);
                if policy.ownership != Ownership::Dropped {
                    policy.ownership = Ownership::Migration;
                }
            }
            // Keep the client changes, in case the source server recreates the database.
            SchemaChange::DropDatabase { name } => {
                let database = self.database(name);
                database.ownership = Ownership::Unclaimed;
                database.link = None;
                database.follows_default_policy = false;
                let policies = database.policies.values_mut();
                for policy in policies.filter(|policy| policy.ownership != Ownership::Dropped) {
                    policy.ownership = Ownership::Unclaimed;
                }
            }
            SchemaChange::CreatePolicy { database, name, .. } => {
                self.policy(database, name).ownership = Ownership::Migration;
            }
            SchemaChange::CreateSubscription {
                database,
                subscription,
            } => {
                *self.subscription(database, &subscription.policy, &subscription.name) =
                    Ownership::Migration;
            }
            SchemaChange::CreateUser { name, hash, .. }
            | SchemaChange::SetPassword { name, hash, .. } => {
                let user = self.user(name);
                user.ownership = Ownership::Migration;
                user.hash.clone_from(hash);
            }
            _ => {}
        }
    }
}

/// The bucket label, token, mapping, task or user's permissions that a change defines or drops, and whether it drops it.
fn changed_resource(change: &SchemaChange) -> Option<(ResourceId, bool)> {
    match change {
        SchemaChange::Organization(change) => match change {
            OrganizationChange::LabelBucket { label, .. } => Some((label.id, false)),
            OrganizationChange::PutToken(token) => Some((token.id, false)),
            OrganizationChange::UpdateToken { id, .. } => Some((*id, false)),
            OrganizationChange::SetUserPermissions { id, .. } => Some(((*id)?, false)),
            OrganizationChange::PutMapping(mapping) => Some((mapping.id, false)),
            OrganizationChange::DropToken(id) | OrganizationChange::DropMapping(id) => {
                Some((*id, true))
            }
            _ => None,
        },
        SchemaChange::Task { id, change } => match change {
            TaskChange::Create { .. } => Some((ResourceId(*id), false)),
            TaskChange::Drop => Some((ResourceId(*id), true)),
            _ => None,
        },
        _ => None,
    }
}
