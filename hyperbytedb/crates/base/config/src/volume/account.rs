//! The account to which the node of the image `drop-in` switches, since that image starts as root.

use std::fmt;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::{getegid, geteuid};
use rustix::thread::{CapabilitySet, capabilities};

use super::{has_store, is_on};
use crate::Config;

/// The variable that the image `drop-in` sets. Without it, a node that was started as root stays root.
const GIVE_UP_ROOT_VARIABLE: &str = "HYPERBYTEDB_GIVE_UP_ROOT";
/// The account of our images.
const IMAGE_ACCOUNT: Account = Account {
    user: 1500,
    group: 1500,
};
/// The permissions to write to a directory and to pass through it.
const CREATE_BITS: u32 = 0o3;

/// A numeric user and group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Account {
    pub user: u32,
    pub group: u32,
}

impl Account {
    /// The account of this process.
    #[must_use]
    pub fn current() -> Self {
        Self {
            user: geteuid().as_raw(),
            group: getegid().as_raw(),
        }
    }

    #[must_use]
    pub fn is_root(self) -> bool {
        self.user == 0
    }

    pub(super) fn may_create_in(self, directory: &Metadata) -> bool {
        let shift = if directory.uid() == self.user {
            6
        } else if directory.gid() == self.group {
            3
        } else {
            0
        };
        (directory.mode() >> shift) & CREATE_BITS == CREATE_BITS
    }
}

impl fmt::Display for Account {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.user, self.group)
    }
}

/// The account that a node should switch to; `None` unless it is root and was asked to give that up. The account is root's
/// if root owns the catalog.
#[must_use]
pub fn account_after_root(config: &Config) -> Option<Account> {
    for_catalog(&std::path::absolute(&config.storage.meta_dir).ok()?)
}

/// A node becomes the owner of its catalog. A new one becomes the owner of its volume, who can then back it up.
pub(super) fn for_catalog(meta_dir: &Path) -> Option<Account> {
    if !is_on(GIVE_UP_ROOT_VARIABLE) || !Account::current().is_root() {
        return None;
    }

    let nearest = meta_dir
        .ancestors()
        .find_map(|path| fs::metadata(path).ok())?;
    let owner = Account {
        user: nearest.uid(),
        group: nearest.gid(),
    };

    if owner.is_root() && !has_store(meta_dir) {
        Some(IMAGE_ACCOUNT)
    } else {
        Some(owner)
    }
}

/// Returns false if this process could not go on using a file that it has given to another user.
#[must_use]
pub fn may_give_files_away() -> bool {
    capabilities(None)
        .ok()
        .is_none_or(|sets| sets.effective.contains(CapabilitySet::DAC_OVERRIDE))
}
