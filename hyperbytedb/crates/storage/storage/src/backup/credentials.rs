//! The users and tokens that outlast the restore of a node's own backup.

use std::collections::BTreeMap;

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
}

impl Credentials {
    /// Reads those of a catalog that has the lineage of `manifest`.
    pub(super) fn read(catalog: &Catalog, manifest: &Manifest) -> Result<Self> {
        let mut users = catalog.users()?;
        let organization = catalog.organization()?;
        let databases = catalog.databases()?;

        // An interrupted restore has written no databases yet, but has already translated the privileges.
        let is_unfinished = databases.is_empty() && catalog.identity()?.is_none();
        if !is_unfinished {
            for user in &mut users {
                user.privileges = restored_privileges(user, &databases, manifest);
            }
        }

        Ok(Self {
            users,
            tokens: organization.tokens,
            profile: organization.profile,
        })
    }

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
        let present = databases.iter().find(|database| {
            database.created == restored.created && database.stored_name() == restored.stored_name()
        });
        let privilege = match present {
            Some(present) => user.privileges.get(&present.name),
            None => backed_up_user?.privileges.get(&restored.name),
        };
        Some((restored.name.clone(), *privilege?))
    };
    manifest.databases.iter().filter_map(privilege_on).collect()
}
