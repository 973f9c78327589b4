//! The users and tokens that outlast the restore of a node's own backup.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Manifest;
use crate::catalog::Catalog;
use crate::catalog::database::Database;
use crate::catalog::organization::{OrganizationProfile, Token};
use crate::catalog::record::{Privilege, User};
use crate::error::Result;

/// Who may use a node, in terms of the databases of one of its backups.
#[derive(Debug, Clone)]
pub struct Credentials {
    pub users: Vec<User>,
    /// By hash. They name buckets by id, so they need no translation.
    pub tokens: BTreeMap<String, Token>,
    /// Clients name the organization together with their token, and a backup leaves out tokens without it.
    profile: Option<OrganizationProfile>,
    pub lost_grants: Vec<LostGrant>,
}

/// A privilege on a database that was dropped and created again. The backup has the other database of that name.
#[derive(Debug, Clone)]
pub struct LostGrant {
    pub user: String,
    pub database: String,
    pub privilege: Privilege,
}

/// The credentials of a catalog, with the databases that its privileges refer to.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct StoredCredentials {
    users: Vec<User>,
    tokens: BTreeMap<String, Token>,
    profile: Option<OrganizationProfile>,
    databases: Vec<Database>,
}

impl StoredCredentials {
    pub fn read(catalog: &Catalog) -> Result<Self> {
        let organization = catalog.organization()?;
        Ok(Self {
            users: catalog.users()?,
            tokens: organization.tokens,
            profile: organization.profile,
            databases: catalog.databases()?,
        })
    }

    pub fn has_users(&self) -> bool {
        !self.users.is_empty()
    }

    /// `manifest` must have the lineage of their catalog.
    pub fn for_backup(&self, manifest: &Manifest) -> Credentials {
        let mut users = Vec::new();
        let mut lost_grants = Vec::new();
        for user in &self.users {
            let privileges = restored_privileges(user, &self.databases, manifest);
            let lost = user.privileges.iter().filter(|(name, privilege)| {
                **privilege != Privilege::None
                    && privileges.get(*name) != Some(*privilege)
                    && self.is_created_again(name, manifest)
            });
            lost_grants.extend(lost.map(|(name, privilege)| LostGrant {
                user: user.name.clone(),
                database: name.clone(),
                privilege: *privilege,
            }));
            users.push(User {
                privileges,
                ..user.clone()
            });
        }

        Credentials {
            users,
            tokens: self.tokens.clone(),
            profile: self.profile.clone(),
            lost_grants,
        }
    }

    /// Returns true if the backup's database of this name was dropped. The caller knows that the node has that name.
    fn is_created_again(&self, name: &str, manifest: &Manifest) -> bool {
        manifest
            .databases
            .iter()
            .any(|restored| restored.name == name && find_same(&self.databases, restored).is_none())
    }
}

impl Credentials {
    #[must_use]
    pub fn has_admin(&self) -> bool {
        self.users.iter().any(|user| user.admin)
    }

    /// Puts them in the place of those of a manifest.
    pub fn replace_in(&self, manifest: &mut Manifest) {
        manifest.users.clone_from(&self.users);
        manifest.organization.tokens.clone_from(&self.tokens);
        if self.profile.is_some() {
            manifest.organization.profile.clone_from(&self.profile);
        }
    }
}

/// A user's privileges on the databases of a backup. A drop has removed all privileges on a database, so those come from
/// the backup. Names do not identify a database, because it may have been renamed, or dropped and created again.
fn restored_privileges(
    user: &User,
    databases: &[Database],
    manifest: &Manifest,
) -> BTreeMap<String, Privilege> {
    let backed_up_user = manifest
        .users
        .iter()
        .find(|old| old.name == user.name && old.created == user.created);

    let privilege_on = |restored: &Database| {
        let privilege = match find_same(databases, restored) {
            Some(present) => user.privileges.get(&present.name),
            None => backed_up_user?.privileges.get(&restored.name),
        };
        Some((restored.name.clone(), *privilege?))
    };
    manifest.databases.iter().filter_map(privilege_on).collect()
}

fn find_same<'a>(databases: &'a [Database], restored: &Database) -> Option<&'a Database> {
    databases.iter().find(|database| {
        database.created == restored.created && database.stored_name() == restored.stored_name()
    })
}
