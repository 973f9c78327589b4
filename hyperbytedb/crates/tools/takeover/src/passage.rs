//! Lets the node's user, and nobody else, pass through a private directory.
//!
//! The image of InfluxDB 2.x makes its volume private. Nothing else protects `influxd.sqlite`, which holds tokens.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use client::output::print;
use rustix::fs::{XattrFlags, getxattr, setxattr};
use rustix::io::Errno;

/// Linux keeps a file's access control list in this attribute: a version, and then a tag, permissions and an id for each
/// entry, in ascending order and little-endian.
const ACL_ATTRIBUTE: &str = "system.posix_acl_access";
const ACL_VERSION: [u8; 4] = 2_u32.to_le_bytes();
const MAX_ACL_BYTES: usize = 64 << 10;
const NO_ID: u32 = u32::MAX;
const OWNER: (u16, u32) = (0x01, NO_ID);
const USER_TAG: u16 = 0x02;
const GROUP: (u16, u32) = (0x04, NO_ID);
const MASK: (u16, u32) = (0x10, NO_ID);
const OTHERS: (u16, u32) = (0x20, NO_ID);
const SEARCH: u16 = 1;

pub(super) fn allow_passage(directory: &Path, user: u32) -> io::Result<()> {
    let metadata = fs::metadata(directory)?;
    if [0, metadata.uid()].contains(&user) || metadata.mode() & 0o011 == 0o011 {
        return Ok(());
    }
    let mut stored = vec![0; MAX_ACL_BYTES];
    let length = getxattr(directory, ACL_ATTRIBUTE, &mut stored[..]).unwrap_or(0);
    let acl = with_passage(&stored[..length], metadata.mode(), user);
    match setxattr(directory, ACL_ATTRIBUTE, &acl, XattrFlags::empty()) {
        Err(Errno::OPNOTSUPP) => open_to_all_but_close_entries(directory, metadata.mode())?,
        result => result?,
    }
    print(&format!(
        "user {user} may now pass through {}, which was private\n",
        directory.display()
    ));
    Ok(())
}

/// The list that lets `user` pass, and gives everybody else what they have now.
fn with_passage(stored: &[u8], mode: u32, user: u32) -> Vec<u8> {
    let bits = |shift: u32| (mode >> shift & 7) as u16;
    let mut entries = BTreeMap::from([(GROUP, bits(3))]);
    let (stored, _) = stored
        .get(ACL_VERSION.len()..)
        .unwrap_or_default()
        .as_chunks::<8>();
    for [tag_0, tag_1, permissions, _, id @ ..] in stored {
        // The mode's bits for the group are the mask, which is about to be widened.
        let key = (
            u16::from_le_bytes([*tag_0, *tag_1]),
            u32::from_le_bytes(*id),
        );
        entries.insert(key, u16::from(*permissions) & bits(3));
    }
    entries.extend([
        (OWNER, bits(6)),
        (MASK, bits(3) | SEARCH),
        (OTHERS, bits(0)),
    ]);
    *entries.entry((USER_TAG, user)).or_default() |= SEARCH;
    let mut acl = ACL_VERSION.to_vec();
    for ((tag, id), permissions) in entries {
        acl.extend([tag.to_le_bytes(), permissions.to_le_bytes()].concat());
        acl.extend(id.to_le_bytes());
    }
    acl
}

/// For a file system without such lists. Whoever could not pass before finds nothing that they may read.
fn open_to_all_but_close_entries(directory: &Path, mode: u32) -> io::Result<()> {
    let newly_open = [(0o010, 0o070), (0o001, 0o007)]
        .into_iter()
        .filter(|(search, _)| mode & search == 0);
    let closed_bits: u32 = newly_open.map(|(_, bits)| bits).sum();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        if !metadata.is_symlink() {
            fs::set_permissions(
                entry.path(),
                Permissions::from_mode(metadata.mode() & !closed_bits),
            )?;
        }
    }
    fs::set_permissions(directory, Permissions::from_mode(mode | 0o011))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_that_the_mask_has_disabled_stays_disabled() {
        // InfluxDB's image runs `chmod 700` at each start, which empties the mask.
        let acl = with_passage(&with_passage(&[], 0o750, 7), 0o700, 8);
        let entries = acl[4..]
            .chunks(8)
            .map(|entry| (entry[0], entry[4], entry[2]));
        let expected = [
            (1, 255, 7),
            (2, 7, 0),
            (2, 8, 1),
            (4, 255, 0),
            (16, 255, 1),
            (32, 255, 0),
        ];
        assert_eq!(entries.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn without_lists_the_entries_become_private() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("influxd.sqlite");
        fs::write(&file, "").unwrap();
        fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
        open_to_all_but_close_entries(directory.path(), 0o700).unwrap();
        let modes =
            [directory.path(), &file].map(|path| fs::metadata(path).unwrap().mode() & 0o777);
        assert_eq!(modes, [0o711, 0o600]);
    }
}
